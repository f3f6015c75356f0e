"""A release must be able to tell from a file's number that it cannot read all of the file."""

import pytest

from telemetry.shared.formats import Format
from tests.releases import formats
from tests.unpacking import LAST_RELEASE


@pytest.mark.parametrize("form", Format, ids=lambda form: form.stem)
def test_a_format_changes_only_with_its_number(form):
    if difference := formats.difference(form):
        pytest.fail(difference, pytrace=False)


def test_the_released_numbers_are_those_of_the_last_release():
    assert LAST_RELEASE == formats.RELEASED_BY, "copy the numbers of `Format` to RELEASED in tests/releases/formats.py"


def test_a_new_value_in_a_released_format_asks_for_a_higher_number(monkeypatch):
    monkeypatch.setitem(formats.RELEASED, Format.OUTBOX, Format.OUTBOX.number)
    monkeypatch.setitem(formats.BY_NAME, "NomadIsOnFire", None)

    step, change = formats.difference(Format.OUTBOX).splitlines()

    assert "Raise the number of Format.OUTBOX" in step
    assert "+ alert = NomadIsOnFire" == change
