"""The jobs on which the runbooks of jobs are tried. All are in the namespace `shop`, and most have a sidecar."""

from tests.drill.jobs import NOT_DEPLOYED, SECOND

NAMESPACE, GROUP, TASK = "shop", "api", "server"
_FAIL = "echo 'error: cannot connect to db.internal:5432' >&2; exit 1"
_RUN = "exec sleep 3600"
_ONCE = {"Attempts": 0, "Delay": SECOND, "Interval": 60 * SECOND, "Mode": "fail"}
_NO_RESCHEDULING = {"Attempts": 0, "Unlimited": False}


def _task(name, script, cpu=1, **fields):
    config = {"command": "/bin/sh", "args": ["-c", script]}
    return {"Name": name, "Driver": "raw_exec", "Config": config, "Resources": {"CPU": cpu, "MemoryMB": 32}, **fields}


def _sidecar(script=f"echo 'proxy is ready'; {_RUN}", **fields):
    return _task("proxy", script, Lifecycle={"Hook": "prestart", "Sidecar": True}, **fields)


def _job(name, *tasks, job=(), **group):
    groups = [{"Name": GROUP, "Count": 1, "Tasks": tasks, "RestartPolicy": _ONCE, **group}]
    return {"ID": name, "Namespace": NAMESPACE, "Type": "service", "TaskGroups": groups, **dict(job)}


def web(broken_by):
    """Return a service of two groups. The main task of the first one fails while the file *broken_by* exists."""
    task = _task(TASK, f"while test ! -e '{broken_by}'; do sleep 1; done; {_FAIL}")
    job = _job("web", _sidecar(), task, job={"Update": {"MinHealthyTime": SECOND, "MaxParallel": 1}})
    job["TaskGroups"].append({"Name": "api-cache", "Count": 1, "Tasks": [_task("cache", _RUN)]})
    return job


def broken():
    """Return one job for each kind of trouble."""
    plain, batch, runs = {"Update": NOT_DEPLOYED}, {"Type": "batch"}, _task(TASK, _RUN)
    yearly = batch | {"Periodic": {"Enabled": True, "SpecType": "cron", "Spec": "0 0 1 1 *"}}
    waits = _ONCE | {"Attempts": 2, "Delay": 600 * SECOND, "Interval": 3_600 * SECOND, "Mode": "delay"}
    check = {"Name": "listens", "Type": "tcp", "Interval": 2 * SECOND, "Timeout": SECOND}
    template = {"EmbeddedTmpl": '{{ with nomadVar "nomad/jobs/mail" }}{{ .key }}{{ end }}', "DestPath": "local/key"}
    hasty = {
        "MaxParallel": 1,
        "MinHealthyTime": 3 * SECOND,
        "HealthyDeadline": 8 * SECOND,
        "ProgressDeadline": 9 * SECOND,
    }
    return [
        _job(
            "checkout",
            _sidecar(),
            runs,
            job=plain,
            Networks=[{"DynamicPorts": [{"Label": "http"}]}],
            Services=[{"Name": "checkout", "Provider": "nomad", "PortLabel": "http", "Checks": [check]}],
            Scaling={"Min": 0, "Max": 1, "Enabled": True, "Policy": {"cooldown": "1m"}},
        ),
        _job("cart", _sidecar(f"sleep 5; {_FAIL}", RestartPolicy=waits), runs, job=plain),
        _job("search", _task(TASK, _RUN, cpu=1_000_000), job=plain),
        _job("mail", _task(TASK, _RUN, Templates=[template]), job=plain),
        _job("orders", _sidecar(), _task(TASK, _FAIL), job={"Update": hasty}, ReschedulePolicy=_NO_RESCHEDULING),
        _job("prices", runs, job={"Update": {"MaxParallel": 1, "HealthCheck": "manual"}}),
        _job("logs", _task(TASK, _FAIL), job={"Type": "system"}),
        _job("report", _sidecar(), _task(TASK, _FAIL), job=yearly, ReschedulePolicy=_NO_RESCHEDULING),
        _job("export", _sidecar(), _task(TASK, f"echo 'error: the table is locked'; {_RUN}"), job=yearly),
        _job("import", _task(TASK, _RUN, cpu=1_000_000), job=batch),
    ]
