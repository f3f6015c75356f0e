"""Keeps clusters apart whose targets have no label `cluster`.

Such a cluster is named by the scrape job of its servers, in the label `scrape_job`. A cluster with a label has no
`scrape_job`, so its servers may be in several jobs. `targets` records the label, and this module adds it to the
groupings and matches of all other rules.
"""

from dataclasses import replace

from alert_rules.model.groups import Group
from alert_rules.queries import series
from alert_rules.queries.dialect import CLUSTER, INSTANCE, REGION
from alert_rules.queries.series import SCRAPE_JOB_LABEL
from alert_rules.queries.tree import Aggregation, Binary, Call, Node, Selector, operands, selectors, with_operands

JOB = "job"

_OF_THE_SCHEDULER = (Group.STARTING, Group.PLANS, Group.SCHEDULER)
_WITH_JOB = (series.SERVER_TARGET_UP.name, series.CLIENT_TARGET_UP.name, series.CLIENT_JOB.name)
"""The recorded series that have both `job` and `scrape_job`."""


def cluster_label_of(group: Group) -> str:
    """Return the label that tells unlabelled clusters apart in the rules of *group*.

    The scheduler's rules do not compare one server with another. So `job` will do, and saves them a join.
    """
    return JOB if group in _OF_THE_SCHEDULER else SCRAPE_JOB_LABEL


def for_each_cluster(node: Node, group: Group) -> Node:
    """Return the expression *node* of a rule in *group*, so that it never mixes two clusters."""
    node = with_operands(node, tuple(for_each_cluster(each, group) for each in operands(node)))
    if cluster_label_of(group) == JOB:
        return _also_by(JOB, node)
    match node:
        case Aggregation():
            return _also_by(SCRAPE_JOB_LABEL, replace(node, expr=_with_scrape_job(node.expr)))
        case Binary() if selectors(node.left) and selectors(node.right):
            return _matched(node)
    return node


def _matched(node: Binary) -> Node:
    """Return *node* so that it matches only series of the same cluster."""
    if INSTANCE in node.labels and _has_job(node.left) and _has_job(node.right):
        return _also_by(JOB, node)
    if node.matching and _is_scraped_from_clients(node.right):
        return node
    if not node.matching and _has_scrape_job(node.left) == _has_scrape_job(node.right):
        return node
    if _is_up_of_a_role(node):
        # The right side is 1, so the product has the value of the left side and the labels of the right side.
        return replace(node, operator="*", matching="ignoring", labels=(SCRAPE_JOB_LABEL,), group="group_right")
    joined = replace(node, left=_with_scrape_job(node.left), right=_with_scrape_job(node.right))
    return _also_by(SCRAPE_JOB_LABEL, joined)


def _also_by(label: str, node: Node) -> Node:
    """Return *node* with *label* in its `by` or `on`, if it has one."""
    if isinstance(node, Aggregation | Binary) and REGION in node.labels:
        after_region = node.labels.index(REGION) + 1
        return replace(node, labels=(*node.labels[:after_region], label, *node.labels[after_region:]))
    return node


def _with_scrape_job(node: Node) -> Node:
    """Return *node*, joined with the label `scrape_job` if it lacks it."""
    if _has_scrape_job(node):
        return node
    return Binary(
        "*",
        node,
        Selector(series.SCRAPE_JOB.name),
        matching="on",
        labels=(CLUSTER, REGION, JOB),
        group="group_left",
        included=(SCRAPE_JOB_LABEL,),
    )


def _has_scrape_job(node: Node) -> bool:
    source = _source_of_labels(node)
    if isinstance(source, Selector):
        return ":" in source.name and source.name != series.CLIENT_RETIRED.name
    return True


def _has_job(node: Node) -> bool:
    source = _source_of_labels(node)
    return isinstance(source, Selector) and (source.name in _WITH_JOB or not _has_scrape_job(source))


def _source_of_labels(node: Node) -> Node:
    """Return the selector, aggregation or join that gives the result of *node* its labels."""
    if isinstance(node, Selector | Aggregation):
        return node
    if isinstance(node, Binary) and node.group == "group_right":
        return _source_of_labels(node.right)
    if isinstance(node, Binary) and SCRAPE_JOB_LABEL in node.included:
        return node
    vectors = [each for each in operands(node) if selectors(each)]
    return _source_of_labels(vectors[0])


def _is_scraped_from_clients(node: Node) -> bool:
    """Return whether *node* has only the labels of a client's target. Its job need not be that of its servers."""
    names = [each.name for each in selectors(node)]
    return all(name.startswith("nomad_client_") or name == series.CLIENT_RETIRED.name for name in names)


def _is_up_of_a_role(node: Binary) -> bool:
    """Return whether *node* is a function of `up` for one role, as `targets.with_recorded_roles` writes it."""
    match node:
        case Binary("and", Call(_, (Selector("up"),)), Call("present_over_time", (Selector(name),))):
            return name in _WITH_JOB
    return False
