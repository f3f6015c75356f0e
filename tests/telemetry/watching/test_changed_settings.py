"""A message names the settings that a bad version changed, and never their values."""

from types import SimpleNamespace

import pytest

from telemetry.alerting.evidence import BadVersion, ChangedSettings, ClusterEvidence
from telemetry.changes.changed_settings import changed_settings
from telemetry.jobs.alerts.briefs import brief_of
from telemetry.jobs.alerts.suspects import Suspect
from telemetry.jobs.statements import Statement, stated
from telemetry.nomad.job_bodies import JobVersions
from telemetry.watching.polling.version_reader import VersionReader
from tests.compose.why import bodies
from tests.telemetry.watching.test_quotes import broken, crash, record_of


def field(name, old="hunter1", new="hunter2"):
    return {"Name": name, "Old": old, "New": new}


def block(name, *parts, kind="Edited"):
    return {
        "Name": name,
        "Type": kind,
        "Fields": [part for part in parts if "Old" in part],
        "Objects": [part for part in parts if "Old" not in part],
    }


def diff_of(*parts, tasks=(), group="g"):
    return {"Type": "Edited", "TaskGroups": [block(group, *parts) | {"Tasks": tasks}]}


@pytest.mark.parametrize(
    ("change", "name"),
    [
        (field("User", old=""), "the task's user"),
        (field("Env[HUNTER]"), "the env"),
        (block("Config", field("args[1]", new="")), "the args"),
        (block("Config", field("auth[0][password]")), "the driver option auth"),
        (block("Config", field("hunter")), "the driver's config"),
        (block("Artifact", field("GetterSource", old=""), kind="Added"), "an artifact"),
        (
            block("Constraint", field("LTarget", "", "${attr.plugins.cni.version.bridge}"), field("Operand", "")),
            "a constraint on CNI plugins",
        ),
        (block("Constraint", field("LTarget", "", "${meta.hunter}")), "the constraints"),
        (block("Service", field("Name", "a", "a"), block("Check", field("PortLabel"))), "a check's port"),
        (block("Service", block("Check", block("CheckRestart", field("Grace")))), "check_restart"),
    ],
)
def test_a_setting_of_a_task_gets_a_fixed_name(change, name):
    assert ChangedSettings((name,)) == changed_settings(diff_of(tasks=[block("app", change)]), "g")


def test_the_equal_fields_of_a_replaced_block_are_no_change():
    added = block("Network", field("Mode", "", "host"), block("Static Port", field("Value", "", "81")), kind="Added")
    gone = block("Network", field("Mode", "host", ""), block("Static Port", field("Value", "80", "")), kind="Deleted")

    assert ChangedSettings(("a static port",)) == changed_settings(diff_of(added, gone), "g")


@pytest.mark.parametrize("diff", [{}, diff_of(field("Count")), diff_of(field("Meta[a]"), group="other")])
def test_scaling_and_other_groups_are_left_out(diff):
    assert ChangedSettings() == changed_settings(diff, "g")


def test_the_likeliest_cause_comes_first_and_an_unknown_field_has_no_name():
    task = block("app", field("Env[A]"), field("Hunter"), block("Config", field("image")))

    assert ChangedSettings(("the image", "the env"), has_unnamed=True) == changed_settings(diff_of(tasks=[task]), "g")


@pytest.mark.parametrize(
    ("changed", "sentence"),
    [
        (ChangedSettings(has_unnamed=True), "Version 1 has never worked."),
        (ChangedSettings(("a",)), "Version 1 changed a, and has never worked."),
        (ChangedSettings(("a",), has_unnamed=True), "Version 1 changed a and more, and has never worked."),
        (ChangedSettings(("a", "b", "c")), "Version 1 changed a, b and c, and has never worked."),
        (ChangedSettings(("a", "b", "c", "d")), "Version 1 changed a, b, c and more, and has never worked."),
    ],
)
def test_only_the_first_line_names_the_changes_and_the_error_stays_first(changed, sentence):
    evidence = ClusterEvidence()
    evidence.bad_versions = {("default", "shop"): {"g": BadVersion(1, 0, 1, changed)}}

    record = record_of(broken(*crash(ExitCode=1), evidence=evidence))

    assert f"Exit code 1. {sentence}" == record.brief.cause
    assert "Version 1 has never worked." in record.cause


def test_the_reader_takes_the_changes_from_the_versions_that_it_reads_anyway(monkeypatch):
    versions = [bodies.version(1, 100), bodies.version(0, 90_000, stable=True)]
    answers = {
        "/v1/job/web/versions": JobVersions(Versions=versions, Diffs=[bodies.diff("Env[A]")]),
        "/v1/job/web/allocations": [bodies.allocation(99, bodies.crash(98, 96))],
    }
    suspects = {("prod", "web"): Suspect(1, 1, {}, {})}
    state = SimpleNamespace(evidence=ClusterEvidence(), workload=SimpleNamespace(suspects=lambda _: suspects))
    reader = VersionReader(None, SimpleNamespace(region_state=state, clock=SimpleNamespace(wall=lambda: bodies.NOW)))
    monkeypatch.setattr(reader, "_find", lambda path, *_, **__: answers[path])

    reader.step()

    assert ("the env",) == state.evidence.bad_versions["prod", "web"]["g"].changed.names


@pytest.mark.parametrize(
    ("is_vague", "first_line"),
    [
        (True, "Version 1 changed the image. {error} Version 1 has never worked. Second."),
        (False, "{error} Version 1 changed the image, and has never worked. Second."),
    ],
)
def test_only_words_of_nomad_may_push_the_changes_off_the_lock_screen(is_vague, first_line):
    error = f"{'Long ' * 14}error."
    sentences = [Statement(error, error, is_vague=is_vague), stated("Second.")]

    brief = brief_of(sentences, None, BadVersion(1, 0, 1, ChangedSettings(("the image",))), "default", may_revert=True)

    assert first_line.format(error=error) == brief.cause


def test_the_repair_follows_as_evidence_if_the_step_is_a_revert():
    error = Statement("Error.", "Error.", step="Repair it.")

    brief = brief_of([error, "More."], None, BadVersion(1, 0, 1), "default", may_revert=True)

    assert ("", "Repair it. More.") == (brief.step, brief.evidence)
