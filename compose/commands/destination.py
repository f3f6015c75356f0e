"""What the commands that read one region share on the command line."""

import click

from compose.locating.locate import locate
from compose.locating.request import Destination, NotLocated, Request
from telemetry.shared.terminal import fail, printable

CANNOT_TELL = 2
"""The exit code of these commands if they have no answer."""

cluster_option = click.option(
    "--cluster",
    default="",
    metavar="NAME",
    help="The cluster to ask, by its name in the settings. [default: the only one, or that of NOMAD_ADDR]",
)


def located(request: Request) -> Destination:
    """Return the region that *request* means, or exit with the reason why it is unclear."""
    try:
        return locate(request)
    except NotLocated as error:
        fail(f"Error: {printable(str(error))}", CANNOT_TELL)
