"""Writes a detected cluster into the text of outrider.yaml, and verifies that the other clusters are unchanged; pure."""

from collections.abc import Collection, Iterable
from dataclasses import replace

from alert_rules.notifications.fragment import OWN_LABEL
from compose.install.configure.entries import TOPOLOGY, as_entries, has_entries, with_new_entry, with_renewed_entry
from compose.install.configure.found import ConfigureError, Found
from compose.install.configure.identity import regions_by_cluster
from compose.install.configure.remembered import cluster_part, shared_part
from compose.install.configure.renewal import NotOurs, Renewal, command_in, first, is_generated, parts_of, renewed
from compose.install.configure.text import (
    ACLS_ARE_ON,
    OWN_ALERTS,
    UNUSED_METRICS,
    Block,
    blocks,
    entry_blocks,
    shared_blocks,
)
from compose.settings.file import Settings
from compose.settings.yaml_lists import as_written, node_at, text_at
from compose.settings.yaml_loader import YamlError, load_nodes


def rewritten(old: str, before: Settings | None, found: Found, command: str, *, replaces: bool) -> Renewal:
    """Return the file *old*, whose settings are *before*, with the cluster *found*. Raises NotOurs, ConfigureError."""
    overwritten = TOPOLOGY if replaces else ()
    if before is not None and (found.others or has_entries(old)):
        try:
            return _with_entry(before, found, command, overwritten)
        except YamlError as error:
            raise NotOurs(f"has a YAML anchor that cannot be moved into `clusters` ({error})") from None
    texts = _texts(blocks(found))
    if OWN_LABEL in old or (found.alertmanager and not old.strip()):
        texts |= _texts([OWN_ALERTS])
    has_own_scrape_jobs = bool(found.prometheus and found.prometheus.scraping)
    if f"{UNUSED_METRICS.key}=" in old or not (old.strip() or has_own_scrape_jobs):  # Its fingerprint is in the file.
        texts |= _texts([UNUSED_METRICS])
    if not old.strip():
        return Renewal(first(texts, command), {})
    if is_generated(old) and (top := parts_of(old)).is_unedited("delivery"):
        texts["delivery"] = top.blocks["delivery"]
    return renewed(old, texts, command, overwritten)


def refuse_losses(before: Settings, after: Settings, found: Found) -> None:
    """Raise ConfigureError if the new settings change another cluster than the one *found*."""
    clusters = regions_by_cluster(after)
    for name, regions in found.others.items():
        for old, new in zip(regions, clusters[name], strict=True):
            has_same_access = before.description.access_of(old) == after.description.access_of(new)
            has_same_token = before.token_file_of(old) == after.token_file_of(new)
            if not (has_same_access and has_same_token and old.servers == new.servers):
                raise ConfigureError(
                    f"nothing was written, because the settings of cluster {name} would change; move its servers,"
                    " `token_file` and `scrape` into its entry of `clusters` by hand"
                )


def _with_entry(before: Settings, found: Found, command: str, overwritten: Collection[str]) -> Renewal:
    text = before.source
    own_command = cluster_part(command, found.name)
    listed = regions_by_cluster(before).get(found.name)
    if listed:
        found = replace(found, token_file=found.token_file or listed[0].token_file)
        entry = with_renewed_entry(text, found.name, _texts(entry_blocks(found)), own_command, overwritten)
        shared = _with_shared(entry.text, found, command)
        return Renewal(shared.text, {**entry.kept, **shared.kept})
    if not has_entries(text):
        _require_token_file(before)
        text = as_entries(before, cluster_part(command_in(text), before.cluster))
    added = _with_shared(with_new_entry(text, _texts(entry_blocks(found)), own_command), found, command)
    if found.prometheus and found.prometheus.scraping:
        _require_detected_targets(added, found.name)
    return added


def _require_detected_targets(added: Renewal, cluster: str) -> None:
    """Raise ConfigureError if an edit keeps the rules from selecting the operator's targets of the new *cluster*."""
    for key in ("labels", "selectors"):
        needed = as_written(node_at(load_nodes(added.kept.get(key, "")), key)) or {}
        for name, value in needed.items():
            if text_at(load_nodes(added.text), key, name) != value:
                raise ConfigureError(
                    f"you have edited `{key}`, so the rules may miss the targets of cluster {cluster}; set"
                    f" `{key}.{name}` to {value!r}, and run this command again"
                )


def _with_shared(text: str, found: Found, command: str) -> Renewal:
    """Return *text* with the blocks for all clusters renewed. A file that was written by hand keeps them."""
    # Clusters that were listed by hand may still use the token and the TLS files at the top level.
    texts = _texts(shared_blocks(found, text_at(load_nodes(text), "serve", "token_file")))
    if not is_generated(text):
        return Renewal(text, texts)
    top = parts_of(text)
    for key in ("scrape", "delivery", OWN_ALERTS.key, UNUSED_METRICS.key):
        if top.is_unedited(key):
            texts[key] = top.blocks[key]
    return renewed(text, {"clusters": top.blocks["clusters"], **texts}, shared_part(command))


def _require_token_file(before: Settings) -> None:
    """Raise ConfigureError if the only cluster needs a token that `serve` would no longer take from elsewhere."""
    if ACLS_ARE_ON in before.source and not before.token_file_of(before.description.regions[0]):
        raise ConfigureError(
            f"cluster {before.cluster} has ACLs but no token file, and with several clusters `outrider serve` reads"
            " tokens only from files. Run `outrider configure --create-token FILE` for that cluster, and set"
            " `serve.token_file` to FILE. Then run this command again"
        )


def _texts(found: Iterable[Block]) -> dict[str, str]:
    return {block.key: str(block) for block in found}
