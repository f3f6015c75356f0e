"""Brings a cluster into a state. Each step waits until the tasks, Nomad and Consul all show its result."""

from tests.integration.stops.job_files import LONGER_THAN_A_STATE, first_version, second_version
from tests.integration.stops.machines import consul, until
from tests.integration.stops.states import CLIENTS, SPARE, TARGET, Behaviour, Drain, Proving


class StagedJob:
    def __init__(self, job, cluster, traffic):
        self.job = job
        self._cluster = cluster
        self._traffic = traffic
        self._folder = traffic.folder_of(job)

    def register(self):
        """Place the copies in the order of their homes, because an update replaces the first copy first."""
        first, *others = self.job.homes
        self._folder.mkdir(parents=True)
        self._cluster.set_eligible(CLIENTS if self.job.kind == "system" else [first])
        self._cluster.api("jobs", {"Job": first_version(self.job, self._folder)})
        self._until(self._allocations, "has its first copy")
        self._cluster.set_eligible([first, *others])
        self._until(lambda: len(self._allocations()) == len(self.job.homes), "has all its copies")
        self._cluster.set_eligible(CLIENTS)

    def await_start(self):
        job = self.job
        if job.behaviour is Behaviour.CRASHED:
            self._until(lambda: self._crashes() == len(job.homes), "crashes")
        elif job.behaviour is Behaviour.SICK:
            self._await_copies(running=job.homes, answering=())
        else:
            self._await_copies(running=job.homes, answering=job.homes)
            self._until(self._is_deployed, "is deployed")

    def disturb(self):
        """Break a copy or start an update, if the job's situation has one."""
        if self.job.fault:
            self._break_first_copy()
        if self.job.update:
            self._update()

    def await_move(self):
        homes = [client for client in self.job.homes if client != TARGET]
        if self.job.can_move:
            homes.append(SPARE)
        if self.job.behaviour is Behaviour.GOOD:
            self._await_copies(running=homes, answering=homes)

    def await_shutdown_delay(self):
        self._until(lambda: any(copy["DesiredStatus"] == "stop" for copy in self._allocations()), "begins to stop")

    def _break_first_copy(self):
        first, *others = self.job.homes
        (self._folder / f"{self.job.fault.value}-on-{first}").touch()
        running = others if self.job.fault is Behaviour.CRASHED else self.job.homes
        self._await_copies(running=running, answering=others)

    def _update(self):
        update = self.job.update
        self._cluster.api("jobs", {"Job": second_version(self.job, self._folder)})
        self._until(self._new_copies, "runs its new version")
        if update.canary_on:
            new = update.canary_on
            old = self.job.homes
        else:
            new, *old = self.job.homes
        running = [new, *old]
        self._await_copies(running=running, answering=running if update.behaviour is Behaviour.GOOD else old)
        if update.proving is not Proving.DURING_THE_QUESTION:
            assert [new] == [copy["NodeName"] for copy in self._new_copies()], "the update replaced the wrong copy"
        if update.proving is Proving.BEFORE_THE_QUESTION:
            self._until(lambda: self._new_copies()[0]["DeploymentStatus"]["Healthy"], "has a healthy canary")

    def _await_copies(self, *, running, answering):
        self._until(lambda: self._traffic.clients(self.job) == sorted(answering), f"answers on {answering}")
        self._until(
            lambda: sorted(copy["NodeName"] for copy in self._running()) == sorted(running), f"runs on {running}"
        )
        if self.job.checks:
            self._until(self._are_checks_current, "has current checks")

    def _are_checks_current(self):
        answering = {response.allocation for response in self._traffic.responses(self.job)}
        for copy in self._running():
            expected = {"success", "passing"} if copy["ID"] in answering else {"failure", "critical"}
            if expected.isdisjoint(self._check_statuses(copy["ID"])):
                return False
        return True

    def _check_statuses(self, allocation):
        if self.job.checks == "nomad":
            checks = self._get(f"client/allocation/{allocation}/checks") or {}
            return [check["Status"] for check in checks.values()]
        checks = consul(f"health/checks/{self.job.name}")
        return [check["Status"] for check in checks if allocation in check["ServiceID"]]

    def _is_deployed(self):
        deployment = self._get(f"job/{self.job.name}/deployment")
        # Before Nomad 1.11, a system job has no deployment.
        return deployment is None or deployment["Status"] == "successful"

    def _crashes(self):
        return sum(_web_task(copy).get("Restarts", 0) for copy in self._allocations())

    def _new_copies(self):
        return [copy for copy in self._running() if copy["JobVersion"] == 1]

    def _running(self):
        return [copy for copy in self._allocations() if _web_task(copy).get("State") == "running"]

    def _allocations(self):
        return self._get(f"job/{self.job.name}/allocations")

    def _get(self, path):
        return self._cluster.api(path, namespace=self.job.namespace)

    def _until(self, condition, what):
        until(condition, f"{self.job.key} {what}")


def _web_task(allocation):
    tasks = allocation["TaskStates"] or {}
    return tasks.get("web", {})


def drain(cluster, main, bystanders):
    """Start the drain of the *main* job's situation, and wait until it has come as far as that says."""
    kind = main.job.drain
    client = SPARE if kind is Drain.OF_SPARE else TARGET
    cluster.api(f"node/{cluster.node(client)['ID']}/drain", {"DrainSpec": {"Deadline": LONGER_THAN_A_STATE}})
    if kind is Drain.FINISHED:
        until(lambda: not cluster.node(client)["Drain"], "the drain ends")
        for staged in (main, *bystanders):
            staged.await_move()
        return
    main.await_shutdown_delay()
    # Only the main job may still be moving, because the question can accept that job.
    for staged in bystanders:
        if staged.job.can_move:
            staged.await_move()
