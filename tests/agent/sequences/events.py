"""Follows an agent's events, and says what a reader learns from them about each job."""

import contextlib
import http.client
import json
import threading

from tests.harness.agents import ROOT


def stream(agent, query):
    """Yield the events of each line; none for a heartbeat."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", agent.ports.http, timeout=120)) as connection:
        connection.request("GET", f"/v1/event/stream?{query}", headers={"X-Nomad-Token": ROOT})
        for line in connection.getresponse():
            yield json.loads(line).get("Events", [])


class Follower:
    """Ends with its agent. `fields` has the JSON types of all values that were not null, by topic and field."""

    def __init__(self, agent):
        self.fields, self._jobs = {}, {}
        threading.Thread(target=self._follow, args=(agent,), daemon=True).start()

    def of(self, job_id):
        """Return the bodies of the events that registered, stopped or purged a job, or placed its allocations."""
        return dict(self._jobs.get(job_id, {}))

    def _follow(self, agent):
        topics = "&".join(f"topic={each}" for each in ("Job", "Allocation", "Evaluation", "Deployment", "Service"))
        with contextlib.suppress(OSError, ValueError, http.client.HTTPException):
            for events in stream(agent, topics):
                for event in events:
                    self._note(event, event["Topic"], event["Payload"][event["Topic"]])

    def _note(self, event, topic, body):
        for holder, prefix in ((event, "event"), (event["Payload"], "payload"), (body, topic)):
            self.fields |= {
                f"{prefix}.{name}": type(value).__name__ for name, value in holder.items() if value is not None
            }
        found = self._jobs.setdefault(body["ID" if topic == "Job" else "JobID"], {})
        if topic == "Job" and event["Type"] in {"JobRegistered", "JobDeregistered"}:
            shown = [body.get(name) for name in ("Name", "Type", "Stop", "Priority")]
            counts = [each["Count"] for each in body.get("TaskGroups") or ()]
            found[f"events/{event['Type']} {shown} {counts} deleted={bool(event['Payload'].get('Deleted'))}"] = True
        elif (topic, event["Type"]) == ("Allocation", "PlanResult") and body["CreateIndex"] == event["Index"]:
            found[
                f"events/placed {body['Name']} {body['ClientStatus']} {event['Namespace']} {event['FilterKeys'][0]}"
            ] = True
