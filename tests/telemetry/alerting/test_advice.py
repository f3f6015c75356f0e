"""The sentences and commands that `serve` writes for a record."""

import subprocess
from random import Random

import pytest

from alert_rules.alerts import SPECS
from telemetry.alerting.advice import shell_word
from telemetry.alerting.alerts import BY_NAME
from telemetry.alerting.incidents import JOBS_BYTES_MAX
from telemetry.alerting.records import LABEL_BYTES_MAX, AlertRecord, SharedIncident
from telemetry.alerting.stored import unpacked
from telemetry.relay.series import labels_of
from tests.places import FOR_NOMAD, FOR_OUTRIDER, PLACE

LETTERS = "ab-./ `'\"\\$(){};*~#!=\n\t\x1bü\u202e😀"
TITLED = {spec.alert for spec in SPECS if spec.title}


def text(cause, argument="", job="web"):
    """Return the text of a record of release 0.4.0."""
    [record] = unpacked([AlertRecord("NomadJobDown", ("shop", job, "g"), 1, 1, cause=cause, argument=argument)])
    return labels_of(record, PLACE)[-1]


def test_the_advice_for_a_bad_version_has_the_why_revert_and_logs_commands():
    assert text("It failed. To go back, revert to version 4.", "app", "-a;b") == (
        rf"It failed. To go back, revert to version 4. `outrider why {FOR_OUTRIDER} -namespace shop -- -a\;b` shows the likely cause."
        rf" `nomad job revert {FOR_NOMAD} -namespace shop -- -a\;b 4` reverts the job."
        rf" `nomad alloc logs {FOR_NOMAD} -stderr -task app -namespace shop -job -- -a\;b` shows the logs."
    )


def test_a_task_that_never_ran_gets_no_logs_command():
    expected = f"Image ?x? does not exist. `outrider why {FOR_OUTRIDER} -namespace shop web` shows the likely cause."

    assert expected == text("Image `x` does not exist", "app")


def test_a_shell_reads_each_name_as_one_word(tmp_path):
    random = Random(1)
    names = ["".join(random.choices(LETTERS, k=random.randint(1, 5))) for _ in range(500)]

    command = "printf '%s\\0' " + " ".join(map(shell_word, names))

    assert names == subprocess.check_output(["bash", "-c", command], cwd=tmp_path).decode().split("\0")[:-1]


@pytest.mark.parametrize("name", BY_NAME)
def test_a_text_fits_into_a_label_with_whole_commands_and_all_affected_jobs(name):
    random, alert = Random(name), BY_NAME[name]
    for _ in range(30):
        word, cause = ("".join(random.choices(LETTERS, k=random.choice((1, 40, 500)))) for _ in range(2))
        jobs = "j" * random.choice((0, JOBS_BYTES_MAX)) * alert.can_share
        shared = SharedIncident("1", "title", "key", 1, 1, is_page=True, jobs=jobs) if jobs else None

        whole = labels_of(
            AlertRecord(name, (word,) * len(alert.subject), 1, 1, cause=cause, argument=word, shared_incident=shared),
            PLACE,
        )[-1]

        sentences = whole.partition("\t")[0]
        assert len(whole.encode()) <= LABEL_BYTES_MAX
        assert whole.endswith(jobs)
        assert bool(jobs or name in TITLED) == ("\t" in whole)
        assert sentences.isprintable()
        assert sentences.endswith(".")
        assert 0 == sentences.count("`") % 2
