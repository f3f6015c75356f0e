"""Reads the record of a random drill, and prints its judgement."""

from pathlib import Path

import click
import msgspec

from tests.drill.randomized.cascades import check_story
from tests.drill.randomized.judgement import judge
from tests.drill.randomized.record import Record, Story
from tests.drill.randomized.report import report


def judged(record: Record) -> int:
    """Print the judgement of a random drill and return the exit code."""
    if record.story is not Story.MIXED:
        result = check_story(record)
        click.echo("\n".join(result.lines))
        return 0 if result.is_kept else 1
    judgement = judge(record)
    for line in report(record, judgement):
        click.echo(line)
    return 0 if judgement.passes(record) else 1


def read_record(file: Path) -> Record:
    """Return the record in *file*. Raises UsageError."""
    try:
        return msgspec.json.decode(file.read_bytes(), type=Record)
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise click.UsageError(f"{file}: {error}; give the record.json from an earlier `drill --random`") from error
