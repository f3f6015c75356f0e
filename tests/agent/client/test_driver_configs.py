"""What the registration says about a task's `config` is what its driver does."""

import random
from pathlib import Path

import pytest

from agent.client.drivers.base import DriverError, TaskSpec
from agent.client.drivers.docker_config import container
from agent.config.schema import DockerSettings
from agent.model import limits
from agent.model.driver_configs import DRIVERS, DockerConfig, read_config
from agent.model.job import Job, Task, TaskGroup

NOMAD = {
    "raw_exec": "args cgroup_v1_override cgroup_v2_override command denied_envvars oom_score_adj work_dir",
    "exec": "args cap_add cap_drop command ipc_mode pid_mode work_dir",
    "mock_driver": """driver_advertise driver_ip driver_port_map exec_command exit_code exit_err_msg exit_signal
        kill_after plugin_exit_after run_for signal_error start_block_for start_error start_error_recoverable
        stderr_repeat stderr_repeat_duration stderr_string stdout_repeat stdout_repeat_duration stdout_string""",
    "docker": """advertise_ipv6_address args auth auth_soft_fail cap_add cap_drop cgroupns command
        container_exists_attempts cpu_cfs_period cpu_hard_limit cpuset_cpus devices dns_options dns_search_domains
        dns_servers entrypoint extra_hosts force_pull group_add healthchecks hostname image image_pull_timeout init
        interactive ipc_mode ipv4_address ipv6_address isolation labels load logging mac_address memory_hard_limit mount
        mounts network_aliases network_mode oom_score_adj pid_mode pids_limit port_map ports privileged readonly_rootfs
        runtime security_opt shm_size storage_opt sysctl tty ulimit userns_mode uts_mode volume_driver volumes work_dir""",
}
"""The keys of Nomad 1.11.3."""

REQUIRED = {"raw_exec": {"command": "x"}, "exec": {"command": "x"}, "mock_driver": {}, "docker": {"image": "x"}}
VALUES = (None, True, -1, 7, 1.5, 10**30, "", "7", "text", [], ["a"], [1.5], {}, {"a": "b"}, [{"target": "/a"}])


def warned(driver, config):
    task = Task(name="t", driver=driver, config=REQUIRED.get(driver, {}) | config)
    return limits.warnings(Job(id="j", task_groups=[TaskGroup(name="g", tasks=[task])]))


def fails(driver, config):
    try:
        read_config(DRIVERS[driver].config, REQUIRED[driver] | config)
    except ValueError:
        return True
    return False


def test_every_key_of_nomad_works_or_is_named():
    """Of the keys that do not work, only those that protect or choose an image or a volume fail the task."""
    missing = [
        (driver, key)
        for driver, keys in NOMAD.items()
        for key in keys.split()
        if key not in DRIVERS[driver].config.__struct_fields__
    ]

    assert [] == [key for driver, key in missing if f'"{key}"' not in warned(driver, {key: "x"})]
    assert ["load", "runtime", "security_opt", "storage_opt", "volume_driver"] == [
        key for driver, key in missing if fails(driver, {key: "x"})
    ]


@pytest.mark.parametrize("driver", NOMAD)
def test_the_registration_announces_exactly_the_failures(driver):
    """For random keys and values, the task fails if and only if a warning says so."""
    rng = random.Random(1)
    for _ in range(500):
        config = {key: rng.choice(VALUES) for key in rng.sample([*NOMAD[driver].split(), "argz"], 2)}

        assert fails(driver, config) == ("will fail" in warned(driver, config)), config


@pytest.mark.parametrize(
    ("driver", "config", "text"),
    [
        ("raw_exec", {"oom_score_adj": 100, "denied_envvars": ["A*"]}, ""),
        ("raw_exec", {"oom_score_adj": "${meta.score}"}, ""),
        ("mock_driver", {"exit_code": "${meta.code}"}, ""),
        ("java", {"jar_path": "x"}, ""),
        (
            "raw_exec",
            {"argz": [], "a\x1b": 1},
            'these keys in config have no effect: "a\\u001b", "argz"; did you mean "args"?',
        ),
        ("exec", {"pid_mode": "host"}, 'these keys in config have no effect: "pid_mode"'),
        ("docker", {"oom_score_adj": -1}, "oom_score_adj has no effect: set a whole number from 0 to 1000"),
        ("exec", {"argz": []}, 'the task will fail: remove "argz" from config: not supported, and not safe to ignore'),
        (
            "raw_exec",
            {"denied_envvars": ["A"] * 129},
            'the task will fail: correct "denied_envvars" in config: Expected `array` of length <= 128',
        ),
    ],
)
def test_a_warning_names_the_task_and_the_key(driver, config, text):
    """Keys that work, references and other drivers get no warning."""
    assert (text and f'1 warning:\n\n* group "g": task "t": {text}') == warned(driver, config)


def test_a_container_gets_its_oom_score_and_mounts():
    """`mounts` is another spelling of `mount`."""
    config = {"image": "x", "oom_score_adj": 5, "mounts": [{"type": "tmpfs", "target": "/scratch"}]}
    spec = TaskSpec("a/t/0", "t", config, {}, "", *[Path("/a/t")] * 4)

    host = container(spec, read_config(DockerConfig, config), DockerSettings())["HostConfig"]

    assert 5 == host["OomScoreAdj"]
    assert "/scratch" in [mount["Target"] for mount in host["Mounts"]]


def test_a_link_in_place_of_the_shared_data_opens_no_mount(tmp_path):
    """A container that runs as root can put it there."""
    (tmp_path / "a/alloc").mkdir(parents=True)
    (tmp_path / "a/alloc/data").symlink_to(tmp_path)
    config = {"image": "x", "volumes": [f"{tmp_path}/theirs:/theirs"]}
    spec = TaskSpec("a/t/0", "t", config, {}, "", *[tmp_path / "a/t"] * 4)

    with pytest.raises(DriverError, match="volumes are not enabled"):
        container(spec, read_config(DockerConfig, config), DockerSettings())
