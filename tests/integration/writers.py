"""Clients that write jobs while something goes wrong, and what the servers have of them afterwards."""

import threading

import requests

from tests.harness.agents import batch_job
from tests.harness.waiting import wait_until


class Writer:
    """Registers one job after another over HTTP, at whichever server answers, and keeps what was acknowledged."""

    def __init__(self, agents):
        self.acknowledged = []
        self.refused = []
        self._agents = agents
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._write, daemon=True)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._over.set()
        self._thread.join(30)

    def _write(self):
        number = 0
        while not self._over.is_set():
            number += 1
            id_ = f"job-{number:05}"
            agent = self._agents[number % len(self._agents)]
            try:
                answer = agent.put("/v1/jobs", batch_job(id_), timeout=12)
            except requests.RequestException:
                self._over.wait(0.05)
                continue
            if answer.status_code == 200:
                self.acknowledged.append(id_)
            else:
                self.refused.append((id_, answer.text))


def jobs(agent):
    """Return the ids and versions of the jobs that *agent* itself knows."""
    answer = agent.get("/v1/jobs?stale")
    return sorted((job["ID"], job["ModifyIndex"]) for job in answer.json())


def agreed(agents):
    """Return the jobs once all servers list the same."""
    return wait_until(lambda: len({tuple(jobs(agent)) for agent in agents}) == 1 and jobs(agents[0]), 20, "agreement")[
        1
    ]
