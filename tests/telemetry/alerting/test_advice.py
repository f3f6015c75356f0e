"""The sentences and commands that `serve` writes for a record."""

import subprocess
from random import Random

import pytest

from telemetry.alerting.advice import shell_word
from telemetry.alerting.alerts import BY_NAME
from telemetry.alerting.records import TEXT_BYTES_MAX, AlertRecord
from telemetry.alerting.stored import unpacked
from tests.places import FOR_NOMAD, FOR_OUTRIDER, PLACE

LETTERS = "ab-./ `'\"\\$(){};*~#!=\n\t\x1bü\u202e😀"


def text(cause, argument="", job="web"):
    """Return the text of a record of release 0.4.0."""
    [record] = unpacked([AlertRecord("NomadJobDown", ("shop", job, "g"), 1, 1, cause=cause, argument=argument)])
    return record.text(PLACE)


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
def test_a_text_is_bounded_and_has_whole_commands(name):
    random, alert = Random(name), BY_NAME[name]
    for _ in range(30):
        word, cause = ("".join(random.choices(LETTERS, k=random.choice((1, 40, 500)))) for _ in range(2))
        record = AlertRecord(name, (word,) * len(alert.subject), 1, 1, cause=cause, argument=word)

        sentences = record.text(PLACE)

        assert len(sentences.encode()) <= TEXT_BYTES_MAX
        assert sentences.isprintable()
        assert sentences.endswith(".")
        assert 0 == sentences.count("`") % 2
