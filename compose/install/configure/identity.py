"""Decides which cluster of outrider.yaml a running cluster is; pure."""

from collections.abc import Sequence

from compose.install.configure.found import ConfigureError, FoundCluster
from compose.settings.file import Settings
from telemetry.scrape.description import Region


def regions_by_cluster(settings: Settings | None) -> dict[str, list[Region]]:
    """Return the regions of each cluster, in the order of the file."""
    clusters: dict[str, list[Region]] = {}
    if settings is not None:
        for region in settings.description.regions:
            clusters.setdefault(settings.description.cluster_of(region), []).append(region)
    return clusters


def shares_server(cluster: FoundCluster, regions: Sequence[Region]) -> bool:
    """Return whether *regions* list a server of *cluster*. Addresses count only where an ID is missing."""
    listed = [server for region in regions for server in region.servers]
    for running in cluster.servers:
        addresses = {address.lower() for address in (running.address, *running.aliases)}
        for server in listed:
            if server.raft_id and running.raft_id:
                if server.raft_id == running.raft_id:
                    return True
            elif server.address.lower() in addresses:
                return True
    return False


def name_in_file(settings: Settings, cluster: FoundCluster, address: str, wanted: str, *, replaces: bool) -> str:
    """Return the name under which to write *cluster*, which answered at *address*. *wanted* is that of --cluster.

    Raises ConfigureError if that would overwrite another cluster, or list this cluster twice.
    """
    listed = regions_by_cluster(settings)
    known = [name for name, regions in listed.items() if shares_server(cluster, regions)]
    if len(known) > 1:
        raise ConfigureError(
            f"the cluster at {address} has servers of both {known[0]} and {known[1]}; list federated regions under one"
            " cluster"
        )
    if known:
        if wanted and wanted != known[0]:
            raise ConfigureError(
                f"the cluster at {address} is already listed as {known[0]}. If {wanted} is another cluster, give its"
                f" address with --nomad. To rename {known[0]}, change its name in the settings file"
            )
        return known[0]
    if wanted and wanted not in listed:
        if replaces:
            raise ConfigureError(
                f"--replace needs a listed cluster, but --cluster is {wanted}; choose from {', '.join(listed)}"
            )
        return wanted
    if not wanted and len(listed) > 1:
        raise ConfigureError(f"the cluster at {address} is none of {', '.join(listed)}; name it with --cluster NAME")
    name = wanted or settings.cluster
    if replaces:
        return name
    raise ConfigureError(
        f"the cluster at {address} shares no server with the listed cluster {name}, so nothing was changed. To add it,"
        f" give it another name with --cluster NAME. If it is {name} with other servers, add --replace"
    )
