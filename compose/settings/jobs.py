"""The section `jobs` of outrider.yaml: alert defaults that the exporter uses unless a job's `meta` overrides them.

jobs:
  - {namespace: shop, team: shop, down_after: 1m}
  - {namespace: shop, job: "pay-*", severity: critical, runbook: "https://wiki/pay"}
  - {namespace: ci, rules: {NomadJobCrashLooping: {failures: 10, for: 5m}}}
"""

from pathlib import Path

from compose.settings.rules import job_rules
from compose.settings.topology import read_text
from compose.settings.yaml_reader import Section, read_sections
from telemetry.jobs.owner import SETTINGS, Default, problem_of, public_setting


def read_job_defaults(top: Section) -> tuple[Default, ...]:
    """Return the job defaults in file order. If several match a job, the last wins."""
    defaults = []
    for section in top.sections("jobs"):
        settings = {name: public_setting(name, section.text(name)) for name in SETTINGS if section.has(name)}
        for name, value in settings.items():
            problem = problem_of(name, value)
            if problem:
                raise section.error(name, problem)
        defaults.append(
            Default(
                namespace=section.optional_text("namespace") or "*",
                job=section.optional_text("job") or "*",
                settings=settings,
                rules=job_rules(section, top),
            )
        )
        section.finish()
    return tuple(defaults)


def load_job_defaults(path: Path, text: str = "") -> tuple[Default, ...]:
    """Return the job defaults from the file at *path*; raises SettingsError."""
    return read_job_defaults(read_sections(text or read_text(path), str(path)))
