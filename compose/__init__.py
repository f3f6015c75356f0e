"""The `outrider` commands and the code behind them."""

from compose.former import FORMER_NAMES
from telemetry.former_names import keep_importable

keep_importable(__name__, FORMER_NAMES)
