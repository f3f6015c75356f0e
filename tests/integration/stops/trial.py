"""Tries one state: sets it up, asks `ok-to-stop`, stops the client whatever the answer is, and measures the harm."""

import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from tests.integration.stops.job_files import allowed_clients, volume_of
from tests.integration.stops.judge import Measured, harms, mistake
from tests.integration.stops.machines import Cluster, until
from tests.integration.stops.staging import StagedJob, drain
from tests.integration.stops.states import CLIENTS, SPARE, TARGET, Drain
from tests.integration.stops.traffic import Traffic

WATCH_SECONDS = 4
"""How long the requests go on after the last change."""


class Outcome(NamedTuple):
    """*code* is None if the trial itself failed."""

    code: int | None
    answer: str
    harms: list[str]
    mistake: str


def try_state(state, folder):
    cluster = _started_cluster(state, folder)
    traffic = Traffic(folder)
    main = StagedJob(state.main, cluster, traffic)
    bystanders = [StagedJob(job, cluster, traffic) for job in state.bystanders]
    # The main job comes last, because its situation may last only seconds.
    for staged in (*bystanders, main):
        staged.register()
    for staged in (*bystanders, main):
        staged.await_start()
        staged.disturb()
    if state.main.migrates:
        traffic.store_file(state.main, TARGET)
    # A drain is part of the stop: a job that it has taken down counts as harmed.
    before = traffic.answering(state.jobs)
    if state.main.drain:
        drain(cluster, main, bystanders)

    done = cluster.outrider("ok-to-stop", TARGET, *state.flags)
    assert "Traceback" not in done.stderr, done.stderr
    after = _stop_under_traffic(state, cluster, traffic)

    without_file = {job.key for job in state.jobs if job.migrates and not traffic.has_file(job)}
    measured = Measured(before=before, after=after, without_file=without_file)
    return Outcome(
        code=done.returncode,
        answer=" ".join((done.stdout or done.stderr).split()),
        harms=harms(state, measured),
        mistake=mistake(state, done.returncode, measured),
    )


def _started_cluster(state, folder):
    volumes = {client: [] for client in CLIENTS}
    for job in state.jobs:
        if job.has_volume:
            for client in allowed_clients(job):
                volumes[client].append(volume_of(job))
    cluster = Cluster(folder)
    cluster.start(volumes, has_consul=any(job.checks == "consul" for job in state.jobs))
    return cluster


def _stop_under_traffic(state, cluster, traffic):
    """Return the jobs that answered in each round of requests."""
    rounds = []
    with ThreadPoolExecutor(1) as thread:
        stopping = thread.submit(_stop, state, cluster, traffic)
        while not stopping.done():
            rounds.append(traffic.answering(state.jobs))
            time.sleep(0.2)
        stopping.result()
    rounds.append(traffic.answering(state.jobs))
    return rounds


def _stop(state, cluster, traffic):
    machine = cluster.clients[TARGET]
    if state.restarts:
        machine.stop_nomad()
        machine.start_nomad()
        until(lambda: cluster.is_connected(TARGET), "the agent is back")
    else:
        machine.switch_off()
    if state.main.drain is Drain.OF_SPARE:
        until(lambda: SPARE not in traffic.clients(state.main), "the drained copy stops")
    time.sleep(WATCH_SECONDS)
