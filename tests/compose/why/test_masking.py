"""`why`, and the web pages that show its answer, have no credentials from a job's URLs and commands."""

import time

import msgspec
import pytest

from compose.inspection.why.job import explain
from compose.serve.evidence.snapshots import snapshot_of
from compose.settings.jobs import read_job_defaults
from compose.settings.yaml_reader import read_sections
from telemetry.explaining.changes import changes_of
from telemetry.explaining.evidence import JobEvidence
from telemetry.jobs.jobs import settings_in
from telemetry.jobs.owner import problems
from telemetry.nomad.job_bodies import Job, TaskEvent
from telemetry.nomad.masking import masked
from tests.compose.why.bodies import NOW, allocation, diff, event, version
from tests.compose.why.test_causes import OLD, why
from tests.places import PLACE

SECRETS = ("S3CRETx77", "hunter")
ERRORS = (
    'failed to download artifact "git::https://ci:{0}@host:acme/a.git": relative paths require a module with a pwd',
    'failed to download artifact "https://ci:p@{0}@host/a.tgz": bad response code: 403',
    'failed to download artifact "https://host/a.tgz?sig={0}&x=1": Get "https://host/a.tgz?sig={0}": EOF',
    'exec: "/bin/sh /run.sh --password {0}": stat /bin/sh /run.sh --password {0}: no such file or directory',
    'starting container process caused "exec: \\"run --token {0}\\": executable file not found in $PATH"',
    'failed to start command path="/bin/db" --- args=["/bin/db" "-p" "{0}"]: fork/exec /bin/db: permission denied',
    'failed to start command path="/bin/db" --- args=["/bin/db" "-p{0}"]: fork/exec /bin/db: permission denied',
    'binary "db --api-key={0}" could not be found',
    "invalid environment variable: DB_PASSWORD={0}",
    "cannot read the token: db_password: {0}",
    "a cut message, password: 'my own: {0}",
)
SETTINGS = (
    ("GetterSource", "git::https://ci:{}@host/a.git"),
    ("GetterSource", "ci:{}@host:acme/a.git"),
    ("GetterOptions[aws_access_key_secret]", "{}"),
    ("GetterHeaders[Authorization]", "Bearer {}"),
    ("command", "/bin/sh run.sh --password {}"),
    ("args[1]", "curl -u me:{} https://host/"),
    ("args[1]", "PGPASSWORD={} psql"),
    ("auth[0][password]", "{}"),
    ("Env[DB_PASS]", "{}"),
    ("Env[DATABASE]", "postgres://app:{}@db/app"),
    ("EmbeddedTmpl", 'password = "{}"'),
)


@pytest.mark.parametrize("secret", SECRETS)
@pytest.mark.parametrize("error", ERRORS)
def test_the_cause_and_the_events_have_no_secret(error, secret):
    answer = why([OLD], allocation(100, [event("Driver Failure", 20, error.format(secret), FailsTask=True)]))

    assert "could not be started" in answer.cause
    assert secret not in repr(answer)


@pytest.mark.parametrize("secret", SECRETS)
@pytest.mark.parametrize(("name", "value"), SETTINGS)
def test_the_changes_have_no_secret(name, value, secret):
    answer = why([version(1, 100), OLD], diffs=(diff(name, "old", value.format(secret)),))

    assert name in answer.changed[1]
    assert secret not in repr(answer)


@pytest.mark.parametrize("error", ERRORS)
def test_an_event_is_masked_as_it_is_decoded_and_is_stored_unchanged_from_then(error):
    message = error.format("hunter")
    body = {"Type": "Driver Failure", "DisplayMessage": message, "Details": {"driver_error": message}}

    stored = msgspec.json.encode(msgspec.json.decode(msgspec.json.encode(body), type=TaskEvent))

    assert b"hunter" not in stored
    assert stored == msgspec.json.encode(msgspec.json.decode(stored, type=TaskEvent))


@pytest.mark.parametrize(
    ("given", "public"),
    [
        ("https://ops:hunter@wiki/web?page=3#top", "https://wiki/web?page=3#top"),
        ("https://hunter@wiki:8443/web", "https://wiki:8443/web"),
        ("https://ops:p@hunter@wiki/@team", "https://wiki/@team"),
        ("https://ops:a/b#hunter@wiki/web", "https://wiki/web"),
        ("https://wiki/web?access_token=hunter&spaceKey=OPS&sig=hunter", "https://wiki/web?spaceKey=OPS"),
        ("https://wiki:8443/@team/web?author=a@b", "https://wiki:8443/@team/web?author=a@b"),
        ("https://[::1]/@team", "https://[::1]/@team"),
    ],
)
def test_a_runbook_loses_its_credentials_and_stays_a_link(given, public):
    job = Job("web", "prod", "service", Meta={"outrider_runbook": given})
    sections = read_sections(f"jobs: [{{runbook: '{given}'}}]", "outrider.yaml")

    assert {"outrider_runbook": public} == settings_in(job)
    assert [{"runbook": public}] == [default.settings for default in read_job_defaults(sections)]


@pytest.mark.parametrize(
    "meta",
    [
        {"outrider_runbook": "ftp://ops:hunter@wiki/web"},
        {"outrider_runbook": "ops:hunter@wiki/web"},
        {"outrider_runbok": "https://ops:hunter@wiki/web"},
        {"outrider_token": "hunter"},
    ],
)
def test_the_complaint_about_a_setting_has_no_secret(meta):
    [problem] = problems(settings_in(Job("web", "prod", "service", Meta=meta)))

    assert "hunter" not in problem


@pytest.mark.parametrize("name", ["Env[STRIPE_SK]", "EmbeddedTmpl"])
@pytest.mark.parametrize(("kind", "old"), [("Edited", "S3CRETx77"), ("Added", "")])
def test_stored_evidence_has_no_value_of_an_environment_or_template(name, kind, old):
    changed = diff(name, old, "hunter")
    changed["TaskGroups"][0] = {"Name": "g", "Type": "Edited", "Objects": [changed["TaskGroups"][0] | {"Type": kind}]}
    evidence = JobEvidence(namespace="prod", name="web", now=NOW, versions=(version(1, 100), OLD), diffs=(changed,))

    stored = str(snapshot_of(lambda found: explain(found, PLACE, None), evidence, (1.0,), ()))

    assert [True, False, False] == [text in stored for text in (name, *SECRETS)]


@pytest.mark.parametrize(("name", "is_shown"), [("Meta[git_author]", True), ("Env[AUTHORIZATION]", False)])
def test_an_author_is_no_secret(name, is_shown):
    assert is_shown == ("ada" in str(changes_of(diff(name, "bob", "ada"))))


def test_an_argument_without_a_label_passes_only_if_it_is_a_word():
    [change] = changes_of(diff("args[2]", "S3CRETx77", "0therS3CRET"))

    assert 'group "g" > args[2]: a hidden value has changed' == str(change)


@pytest.mark.parametrize(
    "error",
    [
        'volumes are not enabled; cannot mount host paths: "/srv/data:/data"',
        'Get "http://10.0.0.1:8080/health": dial tcp 10.0.0.1:8080: connect: connection refused',
        "Failed to pull `reg:5000/shop:2@sha256:3b59`: manifest unknown",
        "Vault: failed to derive vault token: permission denied",
        'exec: "/bin/sh /app/run.sh --port 80": no such file or directory',
    ],
)
def test_an_error_without_a_secret_stays_whole(error):
    assert error == masked(error)


@pytest.mark.parametrize("part", ["a", "a:", "a/", "://", 'exec: "a ', "args=[", "a?", "token ", "."])
def test_a_huge_message_is_masked_at_once(part):
    began = time.process_time()

    masked(f"args=[{part * 100_000}")

    assert time.process_time() - began < 0.5
