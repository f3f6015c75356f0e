"""A refusal names an invisible character in its input, and never quotes a secret for that."""

import sys

import pytest

from agent.hcl.ast import HclError
from agent.hcl.lexer import tokenize
from compose.cli import main
from compose.serve.notify.urls import GivenUrl, services_of
from compose.settings.file import parse_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.tokens import TokenError, token_in
from telemetry.shared.invisible import invisible_in

NO_BREAK = "has an invisible character, U+00A0 (no-break space)"
SERVERS = "servers: [{name: s1, address: '127.0.0.1:4646'}]\n"


@pytest.mark.parametrize("character", "\xa0\xad\u200b\u202f\u2028\u202e\u3164\ufeff\x1b")
def test_an_invisible_character_is_named_by_its_code(character):
    assert f"U+{ord(character):04X} (" in invisible_in(f"a{character}b", "it")


def test_usual_spaces_and_letters_of_any_script_are_visible():
    assert "" == invisible_in("a b\tü\r\n日😀", "it")


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("# a\xa0comment\ncluster:\xa0a\n" + SERVERS, 2),
        ("cluster: a\nserve:\n\xa0\xa0port: 1\n" + SERVERS, 3),
        ("cluster: a\nservers:\n- name: s1\n\xa0\xa0address: 127.0.0.1:4646\n", 4),
    ],
)
def test_refused_settings_name_the_line_of_the_character(text, line):
    with pytest.raises(SettingsError) as refusal:
        parse_settings(text)

    assert f"line {line} {NO_BREAK}" in str(refusal.value)


@pytest.mark.parametrize(
    ("refused", "error"),
    [
        (lambda: token_in("hunter\xa02", "token"), TokenError),
        (lambda: services_of([GivenUrl("nt\u200bfy://hunter", "--notify number 1")]), SettingsError),
        (lambda: tokenize('a =\xa0"hunter"', "job.hcl"), HclError),
    ],
)
def test_a_refused_token_url_or_job_file_names_the_character_without_the_text(refused, error):
    with pytest.raises(error, match="has an invisible character") as refusal:
        refused()

    assert "hunter" not in str(refusal.value)


@pytest.mark.parametrize(("words", "is_named"), [(["ok-to-stop", "--wait", "5m\xa0"], True), (["-v", "\xa0"], False)])
def test_only_a_failed_command_names_its_arguments_and_variables(monkeypatch, capsys, words, is_named):
    monkeypatch.setattr(sys, "argv", ["outrider", *words])
    monkeypatch.setenv("NOMAD_REGION", "eu\xa0")

    with pytest.raises(SystemExit):
        main()

    printed = capsys.readouterr().err
    assert [is_named] * 2 == [f"{place} {NO_BREAK}" in printed for place in ("argument 3", "NOMAD_REGION")]
