"""The values of a node that a job can name in constraints, affinities, spreads and `host_network`."""

from collections.abc import Callable

from agent.model.node import Node


def resolve(target: str, node: Node) -> str | None:
    """Return the value of one side of a constraint for *node*: literal text, or None if the reference has no value."""
    if not (target.startswith("${") and target.endswith("}")):
        return target
    name = target[2:-1]
    if name.startswith("attr."):
        return node.attributes.get(name[len("attr.") :])
    if name.startswith("meta."):
        return node.meta.get(name[len("meta.") :])
    read = _NODE_VALUES.get(name)
    return read(node) if read is not None else None


_NODE_VALUES: dict[str, Callable[[Node], str]] = {
    "node.unique.id": lambda node: node.id,
    "node.unique.name": lambda node: node.name,
    "node.datacenter": lambda node: node.datacenter,
    "node.class": lambda node: node.node_class,
    "node.pool": lambda node: node.node_pool,
}
