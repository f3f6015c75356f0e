"""The builder of printed commands."""

import subprocess
from random import Random

import pytest

from telemetry.alerting.advice import place_word
from telemetry.shared.commands import Place, command, shell_word, with_place
from tests.places import FOR_NOMAD, FOR_OUTRIDER, PLACE

LETTERS = "ab-.:/ `'\"\\$(){};*~#!=\n\x1bü"


@pytest.mark.parametrize("quote", [shell_word, place_word])
def test_a_shell_reads_the_place_and_the_arguments_as_they_are(quote, tmp_path):
    random, lines, expected = Random(1), [], []
    for _ in range(200):
        region, job = ("".join(random.choices(LETTERS, k=random.randint(1, 5))) for _ in range(2))
        lines.append(command(Place(region=region, address="http://[::1]:1"), "nomad job stop", "--", job, quote=quote))
        dashes = ["--"] if job.startswith("-") else []
        expected += ["job", "stop", "-address", "http://[::1]:1", "-region", region, *dashes, job]
    script = "\n".join(["nomad() { printf '%s\\0' \"$@\"; }", *lines])

    assert expected == subprocess.check_output(["bash", "-c", script], cwd=tmp_path).decode().split("\0")[:-1]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (
            "Run `outrider why`, or `nomad system gc`.",
            f"Run `outrider why {FOR_OUTRIDER}`, or `nomad system gc {FOR_NOMAD}`.",
        ),
        ("nomad agent-info -address URL; ls", "nomad agent-info -address URL -region eu; ls"),
        ("journalctl -u nomad -n 9; outrider build", "journalctl -u nomad -n 9; outrider build"),
    ],
)
def test_the_commands_in_a_text_get_the_place(text, expected):
    assert expected == with_place(text, PLACE)


def test_an_unknown_place_is_never_left_to_the_shell():
    assert "nomad system gc -address SERVER_URL -region REGION" == command(Place(), "nomad system gc")


def test_the_login_of_a_proxy_is_not_printed():
    place = Place(address="https://me:secret@nomad.example.com/a")

    assert "secret" not in f"{place} {command(place, 'outrider top')}"
