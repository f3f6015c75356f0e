"""The drill's command line: injects faults into a disposable cluster and reports which notifications arrived."""

import os
import random
import signal
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, nullcontext
from itertools import count
from pathlib import Path
from types import FrameType
from typing import Any

import click
import msgspec

from alert_rules.rule_set import rule_set
from compose.commands.shared import tools_option
from compose.lab.local.cluster import LocalError
from compose.settings.yaml_reader import SettingsError
from compose.tools import ToolError
from telemetry.apis.nomad_api import ApiFailure
from telemetry.scrape.duration import format_duration
from telemetry.shared.clock import SystemClock
from telemetry.shared.whole_files import File, write_files
from tests.drill import html, markdown, text
from tests.drill.churn import Churn
from tests.drill.churn import summary as churn_summary
from tests.drill.containers import CLIENTS as CONTAINER_CLIENTS
from tests.drill.containers import SERVERS as CONTAINER_SERVERS
from tests.drill.containers import ContainerSettings, ContainerStage, check_docker
from tests.drill.drill import Drill, DrillSettings, Job, jobs_of
from tests.drill.fault import SIZES, WITH_EXPORTER, Fault, Setup, Unable
from tests.drill.grading import Arrival, Grade, promised
from tests.drill.local_stage import LocalStage, StageSettings
from tests.drill.matrix import FAULTS, LATER, find, rule_settings
from tests.drill.nomad import version_of
from tests.drill.pause import Pause, Stopped
from tests.drill.ports import NoPorts, PortBlocks
from tests.drill.randomized.firewall import own_network
from tests.drill.randomized.record import Story
from tests.drill.randomized.run import RandomDrill
from tests.drill.randomized.stage import StageSettings as RandomStageSettings
from tests.drill.recorded import judged, read_record
from tests.drill.runner import FaultRunner, Unquiet, times_of
from tests.drill.scoreboard import Run, Scoreboard, from_json, joined, to_json, waiting
from tests.drill.stacks.table import STACKS
from tests.drill.stand_ins import StandIns

PROCESSES = "processes"
COMPOSE = "compose"
OUT = Path(".outrider/drill")
LANES = 5
"""Concurrent clusters. Drills mostly wait, and five idle servers with six clients use a twentieth of a core."""
LANES_MAX = 16
PORT_BASE = 28_000
CLIENTS = 6
"""Enough that a third of the clients is more than one client."""
CLIENTS_MAX = 8
RANDOM_MINUTES = 35.0
_OF_RANDOM = frozenset({"random_seed", "plan", "minutes", "nomad", "out", "port_base", "tools", "stacks"})
_OF_STANDALONE = _OF_RANDOM - {"stacks", "plan"} | {"standalone"}
"""The options that go with --random."""
_FAST_RESEND_SECONDS = 1.0
_SWITCH_SECONDS = 0.0005
"""The relays wait this long for each turn while another lane builds its rules. Python's 5 ms can add up to a Raft timeout."""
_INTERRUPTED = 130


@click.command("drill")
@click.argument("names", metavar="[FAULT]...", nargs=-1)
@click.option("--list", "lists", is_flag=True, help="List the faults, and the alerts that should fire for each fault.")
@click.option(
    "--servers",
    type=click.Choice([str(size) for size in SIZES]),
    help="Test only clusters with this number of servers.",
)
@click.option(
    "--clients", type=click.IntRange(3, CLIENTS_MAX), default=CLIENTS, show_default=True, help="Clients per cluster."
)
@click.option(
    "--fast/--shipped",
    default=False,
    help="--fast shortens the scrape, evaluation and notification intervals to a few seconds. --shipped uses the"
    " default intervals. --fast does not change the alert thresholds.",
    show_default="shipped",
)
@click.option("--repeat", type=click.IntRange(1), default=1, help="How many times to run each fault.")
@click.option(
    "--churn",
    type=click.FloatRange(min=0.0, min_open=True),
    metavar="MINUTES",
    help="Make harmless changes to the cluster instead of causing faults. The drill fails if an alert fires.",
)
@click.option(
    "--random",
    "random_seed",
    type=int,
    metavar="SEED",
    help="Run random Nomad jobs while making random changes and causing random faults. The drill checks every"
    " page against what really happened.",
)
@click.option(
    "--plan",
    type=click.Choice([each.value for each in Story]),
    help="What --random draws: overlapping faults of all kinds (mixed, the default), causes that break several jobs"
    " (cascades), or routine work that must send nothing (working-day).",
)
@click.option(
    "--minutes",
    type=click.FloatRange(1, 24 * 60),
    default=RANDOM_MINUTES,
    show_default=True,
    help="How long --random runs.",
)
@click.option(
    "--judge",
    "record",
    type=click.Path(path_type=Path, dir_okay=False, exists=True),
    help="The record.json of an earlier --random drill. Evaluates the recorded results again.",
)
@click.option(
    "--seed",
    type=int,
    help="Repeat the random choices of an earlier drill. Use the seed that the earlier drill printed.",
)
@click.option(
    "--lanes",
    type=click.IntRange(1, LANES_MAX),
    default=LANES,
    show_default=True,
    help="Number of clusters to run at the same time.",
)
@click.option(
    "--out",
    type=click.Path(path_type=Path, file_okay=False),
    default=OUT,
    show_default=True,
    help="Directory for the results.",
)
@click.option(
    "--into",
    "earlier",
    type=click.Path(path_type=Path, dir_okay=False, exists=True),
    help="An earlier scoreboard.json to update. New results replace the earlier results of the same test. All"
    " other results are kept.",
)
@click.option(
    "--add",
    "adds",
    is_flag=True,
    help="With --into: add the new results to the scoreboard without replacing earlier results.",
)
@click.option("--json", "as_json", is_flag=True, help="Print the results as JSON. Progress messages go to stderr.")
@click.option(
    "--markdown", "page", type=click.Path(path_type=Path, dir_okay=False), help="Also write the results as Markdown."
)
@click.option(
    "--via",
    type=click.Choice([PROCESSES, COMPOSE]),
    default=PROCESSES,
    show_default=True,
    help="How to run the clusters.",
)
@click.option(
    "--nomad",
    type=click.Path(path_type=Path, dir_okay=False, exists=True, resolve_path=True),
    help="A Nomad binary to run the test clusters with. By default, the clusters run Outrider's built-in agent.",
)
@click.option(
    "--upgrade-from",
    "older_nomad",
    type=click.Path(path_type=Path, dir_okay=False, exists=True, resolve_path=True),
    help="An older Nomad binary, used by the rolling-upgrade fault.",
)
@click.option(
    "--stack",
    "stacks",
    type=click.Choice(list(STACKS)),
    multiple=True,
    callback=lambda _context, _option, names: tuple(STACKS[name] for name in dict.fromkeys(names)),
    help="The monitoring stack to test. Can be repeated. Results are reported per stack.",
)
@click.option("--without-serve", is_flag=True, help="Test the alerts that work on Nomad's metrics alone.")
@click.option("--standalone", is_flag=True, help="With --random: test `outrider serve --notify`.")
@click.option("--keep", is_flag=True, help="Keep each cluster's directory, which contains the logs and notifications.")
@click.option("--port-base", default=PORT_BASE, show_default=True, help="First port to use.")
@tools_option()
def drill_command(
    names: tuple[str, ...],
    *,
    lists: bool,
    churn: float | None,
    earlier: Path | None,
    adds: bool,
    page: Path | None,
    as_json: bool,
    **options: Any,
) -> None:
    """Test the alerts: cause faults on temporary clusters, and check that the expected notifications arrive.

    Without FAULT, the drill runs all faults on clusters of 3 and 5 servers, with ACLs and `outrider serve`. The results
    are written to the --out directory as scoreboard.json, .html and .txt. The exit code is 0 only if every result is
    ok or a known limit. The drill does not affect a cluster that you started with `outrider up`.
    """
    if options["record"] is not None:
        _refuse_others("--judge", frozenset({"record"}))
        sys.exit(judged(read_record(options["record"])))
    if options["random_seed"] is not None:
        _refuse_others("--random", _OF_RANDOM | {"standalone"})
        sys.exit(_random(options))
    for name in filter(options.get, ("plan", "standalone")):
        raise click.UsageError(f"--{name} needs --random SEED")
    if "minutes" in _given():
        raise click.UsageError("--minutes needs --random SEED; to run a drill without faults, use --churn MINUTES")
    faults = _for_monitoring(_faults(names, via=options["via"]), names, options, churn=churn)
    options["seed"] = seed = (
        options["seed"] if options["seed"] is not None else random.SystemRandom().randrange(1_000_000)
    )
    if adds and earlier is None:
        raise click.UsageError("--add needs --into FILE, where FILE is the scoreboard.json to update")
    kept = None if earlier is None else _read(earlier)
    if lists:
        for line in listing(faults):
            click.echo(line)
        return
    if churn is not None:
        sys.exit(_churn(churn, options))
    options["version"] = _version(options["nomad"], via=options["via"])
    sizes = SIZES if options["servers"] is None else (int(options["servers"]),)
    if options["via"] == COMPOSE:
        _check_compose(sizes)
        # compose.yaml has three servers, and one copy at a time is enough load for a machine.
        sizes, options["lanes"], options["clients"] = sizes[:1], 1, len(CONTAINER_CLIENTS)
    faults = [each.for_agents(is_nomad=bool(options["version"])) for each in faults]
    jobs = jobs_of(faults, sizes, options["repeat"])
    if not jobs:
        raise click.UsageError(
            f"none of the selected faults can run in a cluster of {sizes[0]} servers; see `python -m tests.drill --list`"
        )
    say = _printer(to_stderr=as_json)
    agents = f" on Nomad {options['version']}" if options["version"] else ""
    say(f"Testing {len(jobs)} faults{agents} with seed {seed}. The results will be in {options['out']}")
    say(text.header())
    board, failure = _run(jobs, say, options)
    whole = board if kept is None else _joined(kept, board, earlier, adds=adds)
    _write(whole, options["out"], page)
    for line in text.summary(whole):
        say(line)
    if as_json:
        click.echo(to_json(whole).decode(), nl=False)
    if failure is not None:
        with _explained():
            raise failure
    sys.exit(exit_code(board, len(jobs) * max(len(options["stacks"]), 1)))


def exit_code(board: Scoreboard, wanted: int) -> int:
    """Return 0 if every verdict is ok or a known limit, 130 if the drill was interrupted, else 1."""
    if len(board.runs) < wanted:
        return _INTERRUPTED
    return 0 if board.verdict in {Grade.OK, Grade.LIMIT} else 1


def listing(faults: Sequence[Fault]) -> list[str]:
    """List each fault and cluster size with its default promises, then the faults that cannot be injected yet."""
    lines = []
    for fault in faults:
        for size in fault.sizes:
            arrivals = "; ".join(_arrival(arrival, fault, size) for arrival in fault.arrives[size])
            lines.append(f"{fault.name:<27}{size}  {arrivals or 'nothing'}")
            if fault.arrives_on_nomad:
                real = "; ".join(_arrival(each, fault, size) for each in fault.arrives_on_nomad[size])
                lines[-1] += f" (on a real Nomad: {real or 'nothing'})"
        lines.append(f"{'':30}{fault.what}")
    return [*lines, *(f"{later.name:<30}not yet: needs {later.needs}" for later in LATER)]


def _arrival(arrival: Arrival, fault: Fault, servers: int) -> str:
    settings = rule_settings(fault, servers)
    found = promised(arrival, rule_set(settings), settings.times, settings.regions[0].name, settings)
    alerts = [*found.alerts, *(f"({alert})" for alert in found.absent)]
    return " or ".join(alerts) + (f" within {format_duration(round(found.within_seconds))}" if found.alerts else "")


def _faults(names: Sequence[str], *, via: str) -> tuple[Fault, ...]:
    """Return the faults called *names*. Without names, return all faults that this kind of drill supports."""
    try:
        chosen = tuple(find(name) for name in names)
    except KeyError as error:
        raise click.UsageError(
            f"unknown fault name {error.args[0]!r}; `python -m tests.drill --list` shows the valid names"
        ) from None
    known = tuple(fault for fault in FAULTS if via != COMPOSE or fault.in_containers)
    unknown = [fault.name for fault in chosen if via == COMPOSE and not fault.in_containers]
    if unknown:
        core = ", ".join(fault.name for fault in known)
        raise click.UsageError(
            f"the fault {unknown[0]} cannot run in containers; the faults that can run in containers are: {core}"
        )
    return chosen or known


def _for_monitoring(
    faults: Sequence[Fault], names: Sequence[str], options: dict[str, Any], *, churn: float | None
) -> Sequence[Fault]:
    """Return those of *faults* that can run with `--stack` or `--without-serve`. Refuse others that are in *names*."""
    others = {"--churn": churn is not None, "--via compose": options["via"] == COMPOSE}
    if options["stacks"]:
        option, able = "--stack", [each for each in faults if each.has_serve]
        others |= {"--fast": options["fast"], "--without-serve": options["without_serve"]}
    elif options["without_serve"]:
        option, able = "--without-serve", [each.without_serve() for each in faults if each.setup not in WITH_EXPORTER]
    else:
        return faults
    others |= {f"the fault {name}": all(each.name != name for each in able) for name in names}
    for other, is_given in others.items():
        if is_given:
            raise click.UsageError(f"{other} cannot be combined with {option}: leave one of them out")
    return able


def _version(nomad: Path | None, *, via: str) -> str:
    """Return the version of the real Nomad under test, or "" for our own agent."""
    if nomad is None:
        return ""
    if via == COMPOSE:
        raise click.UsageError("--nomad cannot be combined with --via compose: leave one of them out")
    try:
        return version_of(nomad)
    except Unable as error:
        raise click.UsageError(str(error)) from error


def _check_compose(sizes: Sequence[int]) -> None:
    if sizes[0] != len(CONTAINER_SERVERS):
        raise click.UsageError(f"compose.yaml has {len(CONTAINER_SERVERS)} servers: leave --servers out")
    try:
        check_docker()
    except Unable as error:
        raise click.ClickException(str(error)) from error


def _run(
    jobs: Sequence[Job], say: Callable[[str], None], options: dict[str, Any]
) -> tuple[Scoreboard, BaseException | None]:
    """Run *jobs*. After an interrupt or an error, stop cleanly and return the results so far."""
    clock = SystemClock()
    pause = Pause(clock)
    stages = _Stages(pause, options)
    sys.setswitchinterval(_SWITCH_SECONDS)
    settings = DrillSettings(
        make=stages.containers if options["via"] == COMPOSE else stages.of_job,
        via=options["via"],
        times=stages.times,
        clients=options["clients"],
        seed=options["seed"],
        lanes=options["lanes"],
        nomad=options["version"],
        stacks=tuple(stack.name for stack in options["stacks"]),
        progress=_printer(to_stderr=True),
    )

    def finished(run: Run) -> None:
        if run.stack:
            say(f"stack {run.stack}:")
        for line in text.run_lines(run):
            say(line)

    drill = Drill(settings, finished, pause, clock)
    with _interruptible(pause, say):
        return drill.run(jobs, waiting(LATER)), drill.failure


def _churn(minutes: float, options: dict[str, Any]) -> int:
    """Make harmless changes for *minutes* and return the exit code."""
    clock, seed = SystemClock(), options["seed"]
    pause = Pause(clock)
    say = _printer(to_stderr=False)
    say(f"{minutes:g} minutes of harmless changes, seed {seed}")
    stage = _Stages(pause, options).make(int(options["servers"] or SIZES[0]), Setup.TEST_JOB)
    with _interruptible(pause, say), _explained():
        try:
            stage.open()
            FaultRunner(stage, clock).prepare()
            stage.observer.begin(clock.wall())
            result = Churn(stage, random.Random(seed), say, clock).run(minutes)
        except Stopped:
            return _INTERRUPTED
        finally:
            stage.close()
    for line in churn_summary(result, seed):
        say(line)
    if result.was_stopped:
        return _INTERRUPTED
    return 0 if result.is_ok else 1


def _given() -> dict[str, str]:
    """Map each parameter that the user gave to its spelling on the command line."""
    context = click.get_current_context()
    return {
        each.name: each.opts[0] if isinstance(each, click.Option) else "FAULT"
        for each in context.command.params
        if each.name
        and context.get_parameter_source(each.name) is click.core.ParameterSource.COMMANDLINE
        and context.params[each.name] != ()
    }


def _refuse_others(option: str, allowed: frozenset[str]) -> None:
    for name, written in _given().items():
        if name not in allowed:
            raise click.UsageError(f"{written} cannot be combined with {option}: leave one of them out")


def _random(options: dict[str, Any]) -> int:
    """Run a random drill and return the exit code."""
    if options["standalone"]:
        _refuse_others("--standalone", _OF_STANDALONE)
    clock, seed = SystemClock(), options["random_seed"]
    pause = Pause(clock)
    version = _version(options["nomad"], via=PROCESSES)
    folder = options["out"].absolute() / f"random-{seed}"
    seconds = options["minutes"] * 60
    click.echo(
        f"Running a random drill for {options['minutes']:g} minutes with seed {seed}. The logs, the Prometheus data"
        f" and record.json will be in {folder}"
    )
    story = Story(options["plan"] or Story.MIXED)
    with (
        _interruptible(pause, click.echo),
        _explained(),
        own_network() as firewall,
        nullcontext() if story is Story.MIXED else closing(StandIns()) as stand_ins,
    ):
        if story is not Story.MIXED and not (firewall and version):
            raise click.UsageError(f"--plan {story.value} needs --nomad PROGRAM, root, nft, ip and setpriv")
        ports = PortBlocks(options["port_base"])
        settings = RandomStageSettings(
            directory=folder / "cluster",
            ports=ports.take(),
            stacks=options["stacks"],
            stack_ports=ports.take() if options["stacks"] else 0,
            tools=options["tools"],
            nomad=options["nomad"],
            firewall=firewall,
            is_standalone=options["standalone"],
            story=story,
            stand_ins=stand_ins,
        )
        drill = RandomDrill(seed, seconds, version, settings, pause, clock)
        try:
            record = drill.run(folder / "record.json", click.echo)
        except Stopped:
            return _INTERRUPTED
    code = max(judged(each) for each in drill.by_stack(record))
    if record.failure:
        return code
    return code if record.seconds >= record.watched + seconds else _INTERRUPTED


@contextmanager
def _interruptible(pause: Pause, say: Callable[[str], None]) -> Iterator[None]:
    """Make SIGINT and SIGTERM cancel the waits instead of raising mid-operation, so that clusters stop cleanly."""

    def interrupt(_number: int, _frame: FrameType | None) -> None:
        if not pause.is_stopped:
            say("stopping the clusters")
            pause.stop()

    before = {number: signal.signal(number, interrupt) for number in (signal.SIGINT, signal.SIGTERM)}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


@contextmanager
def _explained() -> Iterator[None]:
    """Turn errors that keep a cluster from running into a short message."""
    try:
        yield
    except (LocalError, ToolError, SettingsError, NoPorts, Unquiet, ApiFailure) as error:
        raise click.ClickException(str(error)) from error
    except OSError as error:
        raise click.ClickException(f"no cluster can be started: {str(error) or repr(error)}") from error


class _Stages:
    """Creates stages, each with separate ports and a separate folder."""

    def __init__(self, pause: Pause, options: dict[str, Any]) -> None:
        self.times = times_of(fast=options["fast"])
        self._pause = pause
        self._options = options
        self._folder = options["out"].absolute() / "clusters" / str(os.getpid())
        self._ports = PortBlocks(options["port_base"])
        self._numbers = count(1)

    def containers(self, _job: Job) -> ContainerStage:
        """Return a stage of containers that is not open yet."""
        settings = ContainerSettings(
            directory=self._folder / str(next(self._numbers)), times=self.times, keep=self._options["keep"]
        )
        return ContainerStage(settings, random.Random(), self._pause, SystemClock())

    def of_job(self, job: Job) -> LocalStage:
        """Return a stage of processes for *job*."""
        return self.make(job.servers, job.fault.setup, has_serve=job.fault.has_serve, rules=job.fault.rules)

    def make(self, servers: int, setup: Setup, **more: Any) -> LocalStage:
        """Return a stage that is not open yet; raises NoPorts."""
        options = self._options
        blocks = [self._ports.take() for _ in range(2 if options["stacks"] else 1)]

        def give_back() -> None:
            for first in blocks:
                self._ports.give_back(first)

        settings = StageSettings(
            directory=self._folder / str(next(self._numbers)),
            ports=blocks[0],
            stacks=options["stacks"],
            stack_ports=blocks[-1],
            servers=servers,
            clients=options["clients"],
            times=self.times,
            resend_delay_seconds=_FAST_RESEND_SECONDS if options["fast"] else None,
            setup=setup,
            tools=options["tools"],
            nomad=options["nomad"],
            older_nomad=options["older_nomad"],
            keep=options["keep"],
            ended=give_back,
            **more,
        )
        return LocalStage(settings, random.Random(options["seed"]), self._pause, SystemClock())


def _read(file: Path) -> Scoreboard:
    try:
        return from_json(file.read_bytes())
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise click.UsageError(f"{file}: {error}; give the scoreboard.json from an earlier drill") from error


def _joined(kept: Scoreboard, board: Scoreboard, file: Path | None, *, adds: bool) -> Scoreboard:
    """Merge the two scoreboards. If they are incompatible, return *board* alone, so that its runs are not lost."""
    try:
        return joined(kept, board, adds=adds)
    except ValueError as error:
        click.echo(f"{file} was not changed: {error}", err=True)
        return board


def _write(board: Scoreboard, out: Path, page: Path | None) -> None:
    """Write the scoreboard in every format."""
    files = [
        File(out / "scoreboard.json", to_json(board)),
        File(out / "scoreboard.html", html.board_html(board)),
        File(out / "scoreboard.txt", text.board_text(board)),
    ]
    write_files(files if page is None else [*files, File(page, markdown.board_markdown(board))])


def _printer(*, to_stderr: bool) -> Callable[[str], None]:
    def say(line: str) -> None:
        click.echo(line, err=to_stderr)

    return say
