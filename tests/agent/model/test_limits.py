"""Unsupported settings of a job are refused if its tasks need them, and otherwise get a warning."""

import json
from pathlib import Path

import msgspec
import pytest

from agent.jobspec.parser import parse_job
from agent.model.canonical import canonicalize, with_shared_blocks
from agent.model.job import Job
from agent.model.limits import refusal, warnings

RECORDED = Path(__file__).parents[2] / "golden" / "nomad-2.0.5" / "api"


def job(of_job="", of_group="", of_task=""):
    """Return a job as its file is read, with more in each place."""
    text = f"""
job "x" {{
  {of_job}
  group "g" {{
    {of_group}
    task "t" {{
      driver = "raw_exec"
      config {{ command = "/bin/true" }}
      {of_task}
    }}
  }}
}}
"""
    posted = parse_job(text, "x.hcl", {})
    return canonicalize(with_shared_blocks(msgspec.convert(posted, Job), posted))


@pytest.mark.parametrize("name", ["job-web", "job-once", "job-failing", "job-unplaceable"])
def test_the_defaults_of_a_real_nomad_cause_no_warning(name):
    """The jobs recorded from a real Nomad, with all its defaults in them, get no word."""
    found = msgspec.convert(json.loads((RECORDED / f"{name}.json").read_text(encoding="utf-8")), Job)

    assert ("", "") == (refusal(found), warnings(found))


@pytest.mark.parametrize(
    ("place", "text", "wanted"),
    [
        ("of_task", 'vault { cluster = "other" }', "Vault cluster"),
        ("of_group", 'network {\n mode = "cni/mine"\n }', "cni/mine"),
        ("of_group", 'volume "v" {\n type = "csi"\n }', "csi"),
        ("of_task", 'resources {\n device "nvidia/gpu" {}\n }', "devices"),
    ],
)
def test_an_unsupported_setting_that_tasks_need_is_refused(place, text, wanted):
    """A job whose tasks would be wrong without something is refused with one sentence that names it."""
    found = refusal(job(**{place: text}))

    assert wanted in found
    assert found.startswith('job "x": ')
    assert "\n" not in found


@pytest.mark.parametrize(
    ("place", "text", "wanted"),
    [
        ("of_group", 'service {\n name = "x"\n }', "Consul services are not registered"),
        ("of_job", 'type = "system"\n update {\n canary = 1\n }', "update.canary"),
        ("of_group", "ephemeral_disk {\n migrate = true\n }", "ephemeral_disk.migrate acts as sticky"),
    ],
)
def test_a_setting_without_effect_gets_a_warning(place, text, wanted):
    """The warning names the setting, in Nomad's format."""
    found = job(**{place: text})

    assert "" == refusal(found)
    assert warnings(found).startswith("1 warning:\n\n* ")
    assert wanted in warnings(found)
