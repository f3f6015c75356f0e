"""Commands and helpers that read job files with their variables, validate them, and write an example."""

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import click

from agent.cli.session import World, exit_on_error, uses_api
from agent.errors import ConfigError
from telemetry.apis.nomad_api import NomadApi
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.saved_text import NoText, decode_saved
from telemetry.shared.terminal import fail, say, say_lines
from telemetry.shared.whole_files import File, NotWritten, Way, write_files

JOB_BYTES_MAX = 4 * 1024 * 1024
"""The largest job file that an agent accepts."""

EXAMPLE = "example.nomad.hcl"
_VARIABLE = "NOMAD_VAR_"


def names_job_file(command: Callable[..., None]) -> Callable[..., None]:
    """Add the FILE argument and the options of `read_job` to *command*."""
    for option in (
        click.option("--json", "as_json", is_flag=True, help="The file is JSON."),
        click.option("--var-file", "var_files", multiple=True, metavar="FILE", help="File of variables; repeatable."),
        click.option(
            "--var", "variables", multiple=True, metavar="NAME=VALUE", help="Value of a variable; repeatable."
        ),
        click.argument("file", type=click.Path(dir_okay=False, allow_dash=True)),
    ):
        command = option(command)
    return command


@click.command(cls=DashedCommand)
@names_job_file
@uses_api
def validate(api: NomadApi, _world: World, *, file: str, **reading: Any) -> None:
    """Check the job in FILE. Nothing is changed."""
    spec = read_job(file, **reading)
    with exit_on_error("Error validating job"):
        answer = api.put("/v1/validate/job", {"Job": spec}).value
    problems = answer.get("ValidationErrors") or ([answer["Error"]] if answer.get("Error") else [])
    if problems:
        lines = "\n".join(f"  * {problem}" for problem in problems)
        fail(f"Job validation errors:\n{lines}")
    if answer.get("Warnings"):
        say_lines(f"Job Warnings:\n{answer['Warnings']}\n")
    say("Job validation successful")


@click.command(cls=DashedCommand)
@click.argument("file", type=click.Path(dir_okay=False), default=EXAMPLE)
@click.option("--short", "brief", is_flag=True, help="Leave the comments out.")
def init(*, file: str, brief: bool) -> None:
    """Write an example job file."""
    # Imported lazily: the other commands do not need it.
    from agent.cli.job_example import JOB  # noqa: PLC0415

    lines = [line for line in JOB.splitlines(keepends=True) if not (brief and line.lstrip().startswith("#"))]
    try:
        write_files([File(Path(file), "".join(lines), Way.CREATE)])
    except NotWritten as error:
        fail(f"Job '{file}' already exists" if os.path.lexists(file) else str(error))
    say(f"Example job file written to {file}")


def read_job(
    file: str, *, variables: tuple[str, ...], var_files: tuple[str, ...], as_json: bool, code: int = 1
) -> dict[str, Any]:
    """Return the job in *file*. On an error, print its position and exit with *code*."""
    return read_submission(file, variables=variables, var_files=var_files, as_json=as_json, code=code)[0]


def read_submission(
    file: str, *, variables: tuple[str, ...], var_files: tuple[str, ...], as_json: bool, code: int = 1
) -> tuple[dict[str, Any], dict[str, Any]]:
    """As `read_job`, and also return the texts that the servers keep for `job inspect -hcl`."""
    # Imported lazily: the other commands do not need the parser.
    from agent.hcl.files import FILE_FUNCTIONS  # noqa: PLC0415
    from agent.jobspec.parser import parse_job  # noqa: PLC0415
    from agent.jobspec.variables import Machine, values_in  # noqa: PLC0415

    name = "standard input" if file == "-" else file
    given: dict[str, str] = {}
    inherited = {key.removeprefix(_VARIABLE): value for key, value in os.environ.items() if key.startswith(_VARIABLE)}
    try:
        text, texts, flags = _text(file), {each: _text(each) for each in var_files}, _assignments(variables)
        for each in var_files:
            given |= values_in(texts[each], each)
        is_json = text.lstrip().startswith("{")
        if is_json or not as_json:
            job = parse_job(text, name, given | flags, Machine(FILE_FUNCTIONS, inherited))
            submission = {"Source": text, "Format": "json" if is_json else "hcl2"}
            return job, submission | {"VariableFlags": flags, "Variables": "\n".join(texts.values())}
    except ConfigError as error:
        fail(f"Error getting job struct: {error}", code)
    return fail(f"Error getting job struct: {name}: with -json the file must hold a JSON object", code)


def _text(file: str) -> str:
    """Return the text in *file*, "-" for standard input; raises ConfigError."""
    name = "standard input" if file == "-" else file
    try:
        with click.open_file(file, "rb") if file == "-" else Path(file).open("rb") as source:
            data = source.read(JOB_BYTES_MAX + 1)
        text = decode_saved(data)
    except OSError as error:
        raise ConfigError(f"{name}: {error.strerror or error}") from error
    except NoText as error:
        raise ConfigError(f"{name}: the file {error}") from error
    if len(data) > JOB_BYTES_MAX:
        raise ConfigError(f"{name}: the file is larger than {JOB_BYTES_MAX} bytes")
    return text


def _assignments(variables: tuple[str, ...]) -> dict[str, str]:
    """Return the variables by name; raises ConfigError for a malformed assignment."""
    pairs = [text.partition("=") for text in variables]
    for text, (name, equals, _) in zip(variables, pairs, strict=True):
        if not equals or not name:
            raise ConfigError(f"-var {text!r} is no assignment; write -var NAME=VALUE")
    return {name: value for name, _, value in pairs}
