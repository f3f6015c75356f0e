"""Templates that are wrong, too large, or aimed outside their task. The corpus has those that work."""

import contextlib
import io
import random

import pytest

from agent.client.alloc_dir import AllocDir
from agent.client.task_files import TaskFiles
from agent.client.template.files import read_env
from agent.client.template.functions import FUNCTIONS
from agent.client.template.parser import Parser, TemplateError
from agent.client.template.render import render


@pytest.fixture
def files(tmp_path):
    directory = AllocDir(tmp_path / "alloc-id")
    directory.build_shared()
    for name in ("t", "other"):
        directory.build(name, "")
    (directory.secrets("other") / "key").write_text("theirs")
    (directory.local("t") / "link").symlink_to(directory.secrets("other"))
    return TaskFiles(directory, "t")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a\n{{ if true }}\nb", "line 2: if has no end"),
        ('\n\n{{ key "x" }}', 'line 3: function "key" not defined'),
        ("{{ 1", "line 1: {{ is not closed"),
        ("{{ $x }}", 'undefined variable "$x"'),
        ('{{ ("a").__class__ }}', 'there is no field or key "__class__"'),
        ('{{ "swordfish" | parseInt }}', "error calling parseInt: it cannot use these arguments (text)"),
        ("{{ range 999999999999 }}{{ end }}", "more than 500000 steps"),
        ('{{ $a := "x" }}{{ range 99 }}{{ $a = print $a $a }}{{ end }}', "print gives more than"),
        ('{{ define "a" }}{{ template "a" }}{{ end }}{{ template "a" }}', "without end"),
        ("{{ " + "(" * 999 + "}}", "nested more than 50 deep"),
    ],
)
def test_a_wrong_template_gets_one_error(text, message):
    """The error names what is wrong."""
    with pytest.raises(TemplateError) as raised:
        render(Parser(text), {})

    assert message in str(raised.value)


@pytest.mark.parametrize("seed", range(4))
def test_any_template_renders_or_is_refused(seed):
    """No other exception escapes, and text outside the delimiters stays as it is."""
    rng = random.Random(seed)
    words = """if else end range with define template break and or ( ) | := = , $ $a . .x "a" "%d%" `(` 0 2 -1.5 nil /* */ - " (loop 2)""".split()  # noqa: SIM905
    for _ in range(3_000):
        actions = (
            " ".join([rng.choice(rng.choice([words, [*FUNCTIONS]])), *rng.choices(words, k=rng.randrange(4))])
            for _ in range(rng.randint(1, 2))
        )
        with contextlib.suppress(TemplateError):
            assert render(Parser("é} " + "".join(f"{{{{ {each} }}}}" for each in actions)), {}).startswith("é} ")


def test_an_environment_file_as_people_save_it():
    """It gives the same variables as a clean one."""
    text = '\ufeff# note\r\nexport A = 1 \r\n\r\nB="x\\n#y" # z\r\nC=\'a"b\'\r\nD=\r\n'

    assert {"A": "1", "B": "x\n#y", "C": 'a"b', "D": ""} == read_env(text, "env")
    with pytest.raises(ValueError, match=r"^env, line 2: expected NAME=value(?!.*swordfish)"):
        read_env('A=1\nB="swordfish', "env")


@pytest.mark.parametrize("path", ["../other/secrets/key", "local/link/key", "../../key", "../alloc/logs/t.stdout.0"])
def test_a_path_stays_in_its_task(files, path):
    """Neither dots nor a link reach the secrets of another task."""
    for use in (lambda: files.read(path, 99), lambda: files.write(path, io.BytesIO(b"mine"))):
        with pytest.raises((ValueError, NotADirectoryError)):
            use()
    assert "theirs" == (files.directory.secrets("other") / "key").read_text()


def test_every_user_can_write_to_a_tasks_folders_except_its_secrets(files):
    """Where the agent keeps folders or logs, a user can only replace its own files."""
    modes = dict.fromkeys(("alloc/data", "alloc/tmp", "t/local"), 0o777) | {"t/secrets": 0o700}
    modes |= dict.fromkeys(("alloc", "alloc/logs", "t", "t/tmp"), 0o1777)

    assert modes == {name: (files.directory.root / name).stat().st_mode & 0o7777 for name in modes}
