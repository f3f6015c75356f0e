"""The options that outrider.yaml remembers for the next `outrider configure`; pure.

The header of a file with one cluster has all options. With `clusters`, each entry has the options of its cluster.
"""

import shlex
from collections.abc import Mapping

from compose.install.configure.entries import command_of, has_entries
from compose.install.configure.renewal import command_in
from compose.settings.file import Settings

_OF_A_CLUSTER = frozenset(
    {"cluster", "nomad", "ca_cert", "client_cert", "client_key", "tls_server_name", "create_token"}
)


def remembered(text: str, settings: Settings | None, cluster: str) -> dict[str, str]:
    """Return the options for a run with --cluster *cluster*, which may be empty. *settings* are those in *text*."""
    header = command_in(text)
    shared = options_in(shared_part(header))
    if settings is not None and has_entries(text):
        return shared | options_in(command_of(text, cluster))
    if not cluster or (settings is not None and cluster == settings.cluster):
        return options_in(header)
    return shared


def options_in(command: str) -> dict[str, str]:
    """Return the options of a recorded *command*; none if an edit has broken its quotes."""
    try:
        words = shlex.split(command)[2:]
    except ValueError:
        return {}
    pairs = zip(words[::2], words[1::2], strict=False)
    return {option.removeprefix("--").replace("-", "_"): text for option, text in pairs}


def command_with(options: Mapping[str, str]) -> str:
    """Return the command line with those *options* that have a value."""
    words = ["outrider", "configure"]
    for name, text in options.items():
        if text:
            words += [f"--{name.replace('_', '-')}", text]
    return shlex.join(words)


def shared_part(command: str) -> str:
    """Return *command* with only the options that apply to all clusters."""
    return command_with({name: text for name, text in options_in(command).items() if name not in _OF_A_CLUSTER})


def cluster_part(command: str, cluster: str) -> str:
    """Return *command* with only the options that belong to its cluster, which is called *cluster*."""
    own = {name: text for name, text in options_in(command).items() if name in _OF_A_CLUSTER}
    return command_with(own | {"cluster": cluster})
