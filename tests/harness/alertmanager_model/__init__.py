"""An Alertmanager on a simulated clock. It follows the real program, and knows nothing of Outrider's labels.

Source: Alertmanager 0.25.0 and 0.33.1. Each module names the files that it follows.
It is one replica with one integration for each receiver, which also gets resolved alerts. It has no time intervals.
`tests/harness/alertmanager_comparison/` compares it with both versions.
"""

from tests.harness.alertmanager_model.alerts import notification_order
from tests.harness.alertmanager_model.dispatcher import Flush, Timing
from tests.harness.alertmanager_model.routes import routes_of
from tests.harness.alertmanager_model.server import Alertmanager
from tests.harness.alertmanager_model.versions import VERSIONS

__all__ = ["VERSIONS", "Alertmanager", "Flush", "Timing", "notification_order", "routes_of"]
