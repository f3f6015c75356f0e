"""`Batches` whose alerts are evaluated without a pause, as `serve` does."""

import msgspec

from telemetry.alerting.alerts import RUN_FAILED, RUN_OVERDUE
from telemetry.alerting.store import AlertStore
from telemetry.jobs.workload import Workload
from telemetry.nomad.job_bodies import Parameters
from tests.telemetry.watching.batch_life import START
from tests.telemetry.watching.busy_batches import Batches

MINUTE = 60
DAY = 86_400
LIMIT = {"outrider_succeeds_within": "10m"}
EACH = {"outrider_each": "customer"}


class ExpectedBatches(Batches):
    """*news* has the title of each record that is worth a message."""

    def __init__(self, defaults=(), thresholds=None):
        self.news, self._seen = [], set()
        super().__init__(defaults, thresholds)

    def parent(self, meta):
        self.submit("export", ParameterizedJob=Parameters(MetaRequired=["customer"], MetaOptional=["token"]), Meta=meta)
        self.wait(1)

    def dispatch(self, customer, code=0, seconds=12, key="customer"):
        self.count += 1
        meta = {key: customer, "day": str(self.count)}
        self.run(f"export/dispatch-{self.count}", code=code, seconds=seconds, ParentID="export", Meta=meta)

    def stop(self, name):
        self.index += 1
        self.jobs[name] = msgspec.structs.replace(self.jobs[name], Stop=True, JobModifyIndex=self.index)
        self._send("JobDeregistered", job=self.jobs[name])
        self.wait(1)

    def lose_state(self):
        """Restart with only the records, as they come from Alertmanager."""
        self.workload = Workload((), (), AlertStore(self.workload.alert_store.records()))
        self.configure(self.defaults, self.thresholds)
        self.list()

    def leap(self, seconds):
        self.now += seconds
        self.wait(30)

    def wait(self, seconds):
        end = self.now + seconds
        while self.now < end:
            self.now = min(end, self.now + (1 if end - self.now < 12 else 5))
            self.workload.evaluate(START + self.now)
            self._note_news()

    def record(self, alert=RUN_OVERDUE):
        [record] = self.workload.alert_store.open(alert).values()
        return record

    def state(self, alert=RUN_OVERDUE):
        """Return "open", or the last ending, or None."""
        if self.workload.alert_store.open(alert):
            return "open"
        ended = list(self.workload.alert_store.ended(alert, 0))
        return ended[-1].ending if ended else None

    def _note_news(self):
        store = self.workload.alert_store
        for record in (*store.open(RUN_FAILED).values(), *store.open(RUN_OVERDUE).values()):
            is_silent = record.evidence.each and not record.evidence.is_summary
            if (record.key, record.opened_at) not in self._seen and not is_silent:
                self.news.append(record.title or record.alert)
            self._seen.add((record.key, record.opened_at))
