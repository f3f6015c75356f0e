"""The section `jobs` of outrider.yaml: alert defaults that the exporter uses unless a job's `meta` overrides them.

jobs:
  - {namespace: shop, team: shop, down_after: 1m}
  - {namespace: shop, job: "pay-*", severity: critical, runbook: "https://wiki/pay"}
  - {namespace: ci, rules: {NomadJobCrashLooping: {failures: 10, for: 5m}}}
"""

from compose.settings.rules import job_rules
from compose.settings.yaml_reader import Section
from telemetry.jobs.owner import SETTINGS, Default, problem_of, public_setting


def read_job_defaults(top: Section, *, keeps_history: bool = True) -> tuple[Default, ...]:
    """Return the job defaults in file order. If several match a job, the last wins."""
    defaults = []
    for section in top.sections("jobs"):
        settings = {name: public_setting(name, section.text(name)) for name in SETTINGS if section.has(name)}
        for name, value in settings.items():
            problem = problem_of(name, value)
            if problem:
                raise section.error(name, problem)
        if "target" in settings and not keeps_history:
            raise section.error("target", "needs the history; remove it, or remove `serve.history.enabled: false`")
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
