"""The warning about a disconnected allocation says if Nomad will not replace it.

Source: Nomad 1.11.3 with a killed client; for `prevent_reschedule_on_lost`, the `group` documentation of Nomad 1.7.
"""

import pytest

from tests.telemetry.recovery.commands import why
from tests.telemetry.recovery.jobs import Job
from tests.telemetry.recovery.world import living

pytestmark = pytest.mark.slow

SIX_HOURS = 6 * 3_600 * 10**9
RESCHEDULES = {"ReschedulePolicy": {"Unlimited": True}}
NO_RESCHEDULE = {"ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}


def disconnected(world, settings, kind="service"):
    """Return a job with *settings* in its group, and its warning, after its client was cut off from the servers."""

    class Configured(Job):
        def _group(self, canaries):
            return super()._group(canaries) | {"Disconnect": None} | settings

    job = Configured(world.region, "checkout", kind, disconnects=True).submit()
    world.run(60)
    world.region.cut_client(job.live()[0].client)
    world.run(100)
    [warning] = world.records({"alert": "NomadJobAllocationsUnknown"})
    return job, warning


@pytest.mark.parametrize(
    ("settings", "rest"),
    [
        (
            {"Disconnect": {"LostAfter": SIX_HOURS, "Replace": False}} | RESCHEDULES,
            " for at least 6 hours after the disconnect: the group sets replace = false.",
        ),
        ({"Disconnect": {"Replace": False}}, ": the group sets replace = false."),
        ({"PreventRescheduleOnLost": True}, ": the group sets prevent_reschedule_on_lost."),
        (
            {"PreventRescheduleOnLost": True, "MaxClientDisconnect": SIX_HOURS} | NO_RESCHEDULE,
            ": the group sets prevent_reschedule_on_lost.",
        ),
        (
            {"Disconnect": {"LostAfter": SIX_HOURS, "Replace": True}} | NO_RESCHEDULE,
            " for at least 6 hours after the disconnect: the group turns rescheduling off.",
        ),
    ],
)
def test_the_warning_and_why_say_that_no_replacement_comes(settings, rest):
    with living(1) as world:
        job, warning = disconnected(world, settings)

        sentence = f"Nomad will not replace the allocation on client {job.live()[0].client.name}{rest}"
        assert warning.cause.startswith(sentence)
        assert f'Group "g": {sentence}' in why(job).notes
        assert not warning.shared_incident, "the message of the client's incident would hide the sentence"


def test_the_warning_about_a_system_job_does_not_mention_a_replacement():
    with living(1) as world:
        _, warning = disconnected(world, {"Disconnect": {"LostAfter": SIX_HOURS}}, "system")

        assert "will not replace" not in warning.cause


@pytest.mark.parametrize("settings", [{"Disconnect": {"LostAfter": SIX_HOURS}}, {"MaxClientDisconnect": SIX_HOURS}])
def test_an_allocation_that_nomad_replaces_stays_in_the_incident_of_its_client(settings):
    with living(1) as world:
        job, warning = disconnected(world, settings | RESCHEDULES)

        assert "will not replace" not in f"{warning.cause} {why(job).notes}"
        assert warning.shared_incident
