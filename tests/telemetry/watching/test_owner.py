"""The alert settings in a job's `meta`."""

import pytest

from telemetry.jobs.owner import Default, Owner, owner_of, problems


def test_job_meta_overrides_defaults_and_later_defaults_override_earlier_ones():
    """Defaults match by namespace and job pattern."""
    defaults = (
        Default(settings={"team": "platform", "down_after": "1m"}),
        Default(namespace="shop", settings={"team": "shop"}),
        Default(namespace="shop", job="pay-*", settings={"severity": "critical"}),
    )

    owner = owner_of("shop", "pay-api", {"outrider_severity": "ticket", "version": "3"}, defaults)

    assert Owner(team="shop", severity="warning", down_after_seconds=60.0) == owner
    assert "platform" == owner_of("default", "pay-api", {}, defaults).team


@pytest.mark.parametrize(
    ("name", "value", "wanted"),
    [
        ("severity", "urgent", "write critical, warning or info"),
        ("down_after", "soon", "is not a duration"),
        ("down_after", "2d", "up to a day"),
        ("alerts", "no", 'write "on" or "off"'),
        ("runbook", "see wiki", "the URL of a page"),
        ("team", " ", "the name of a team"),
        ("team", "a\nb", "the name of a team"),
        ("runbook", "https://wiki/a\nb", "the URL of a page"),
        ("owner", "me", "use one of outrider_team, outrider_severity, outrider_runbook, outrider_down_after"),
    ],
)
def test_an_invalid_value_is_ignored_and_reported(name, value, wanted):
    """The problem says which setting, its value and what to write."""
    meta = {f"outrider_{name}": value}

    [problem] = problems(meta)

    assert Owner() == owner_of("default", "web", meta)
    assert problem.startswith(f"outrider_{name} is ")
    assert wanted in problem


def test_valid_values_are_accepted():
    """Every setting once."""
    meta = {
        "outrider_team": "shop",
        "outrider_severity": "critical",
        "outrider_down_after": "2m",
        "outrider_alerts": "on",
        "outrider_runbook": "https://wiki/pay",
    }

    assert [] == problems(meta)
