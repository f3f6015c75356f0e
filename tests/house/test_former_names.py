"""The tables of former names: what each kind of entry does, and that the product itself needs none of them."""

import ast
import runpy
import subprocess
import sys
from dataclasses import replace
from importlib import import_module
from pathlib import Path

import pytest

from alert_rules.alerts import BY_NAME
from alert_rules.choices.settings import SHIPPED
from telemetry.former_names import _FINDER, keep_importable

ROOT = Path(__file__).parents[2]
TABLES = {
    name: import_module(name).FORMER_NAMES for name in ("agent", "alert_rules", "compose", "dashboards", "telemetry")
}
MOVED = {f"{package}.{old}" for package, table in TABLES.items() for old in table if ":" not in old}

SHOP = {
    "__init__": "",
    "hall/__init__": "",
    "hall/till": "TOTAL = 3\nclass Till:\n    def add(self, item):\n        return item\n",
    "hall/bell": "raise SystemExit(__name__)\n",
    "stock/__init__": "",
    "stock/shelves": "COUNT = 5\nclass Shelf: pass\n",
    "former": "size = property(lambda self: 7)\ndef add(self, name):\n    return self.add([name])\n",
}
SHOP_NAMES = {
    "cash": "front.till",
    "cash:SUM": "front.till:TOTAL",
    "cash:Till.add(name)": "former",
    "front.drawer": "front.till",
    "gone:TOTAL": "cash",
    "stock:Shelf.size": "former",
    "time": "..telemetry.shared.clock",
    # The moves of a later release, one entry each.
    "front": "hall",
    "stock:*": "stock.shelves",
}


@pytest.fixture
def shop(tmp_path, monkeypatch):
    """Make a package `shop` whose modules have moved twice."""
    for name, source in SHOP.items():
        (tmp_path / "shop" / name).parent.mkdir(exist_ok=True)
        (tmp_path / f"shop/{name}.py").write_text(source)
    monkeypatch.syspath_prepend(tmp_path)
    for name, value in vars(_FINDER).items():
        monkeypatch.setattr(_FINDER, name, value.copy())
    keep_importable("shop", SHOP_NAMES)
    yield
    for name in [name for name in sys.modules if name.partition(".")[0] == "shop"]:
        del sys.modules[name]


@pytest.mark.parametrize(
    ("code", "value", "warning"),
    [
        ("from shop.cash import TOTAL as found", 3, "shop.cash is deprecated; use shop.hall.till"),
        ("from shop.front.till import TOTAL as found", 3, "shop.front is deprecated; use shop.hall"),
        ("from shop.front import drawer; found = drawer.TOTAL", 3, "drawer is deprecated; use shop.hall.till"),
        ("from shop.cash import SUM as found", 3, "shop.cash.SUM is deprecated; use shop.hall.till.TOTAL"),
        ("from shop.gone import TOTAL as found", 3, "shop.gone.TOTAL is deprecated; use shop.hall.till.TOTAL"),
        ("from shop.stock import COUNT as found", 5, "shop.stock.COUNT is deprecated; use shop.stock.shelves.COUNT"),
        ("from shop.stock.shelves import Shelf; found = Shelf().size", 7, "Shelf.size is deprecated; see docs/"),
        ("from shop.hall.till import Till; found = Till().add('tea')", ["tea"], "Till.add(name) is deprecated"),
        ("from shop.hall.till import Till; found = Till().add(name='tea')", ["tea"], "Till.add(name) is deprecated"),
        ("import shop.time; found = shop.time.__spec__.name", "telemetry.shared.clock", "use telemetry.shared.clock"),
    ],
)
@pytest.mark.usefixtures("shop")
def test_a_former_name_works_and_warns_its_user(code, value, warning):
    """Also after later moves, which have one entry each. The warning points at the user's own line."""
    names = {}

    with pytest.warns(DeprecationWarning, match="is deprecated") as caught:
        exec(compile(code, "user.py", "exec"), names)  # noqa: S102

    assert value == names["found"]
    assert {"user.py"} == {each.filename for each in caught if warning in str(each.message)}


@pytest.mark.filterwarnings("error")
@pytest.mark.usefixtures("shop")
def test_todays_names_give_no_warning():
    """A function that also takes its former form is unchanged in today's form, and an unknown name stays an error."""
    from shop.hall import till
    from shop.stock import shelves

    assert [["tea"], ["tea"]] == [till.Till().add(["tea"]), till.Till().add(item=["tea"])]
    assert not hasattr(till, "NOTHING")
    assert not hasattr(sys.modules["shop.stock"], "NOTHING")
    assert 5 == shelves.COUNT


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_a_former_name_gives_the_module_itself():
    """Not a copy, whose classes would be others."""
    modules = {name: import_module(name) for name in MOVED}

    assert [] == [name for name, module in modules.items() if module is not sys.modules[module.__spec__.name]]
    assert not MOVED & {module.__spec__.name for module in modules.values()}


def test_the_product_imports_no_former_name():
    """Its users would get the warning."""
    former = MOVED | {f"{package}.{old.replace(':', '.')}" for package, table in TABLES.items() for old in table}
    found = [
        f"{path.relative_to(ROOT)}: {node.module}"
        for package in TABLES
        for path in (ROOT / package).rglob("*.py")
        for node in ast.parse(path.read_text()).body
        if isinstance(node, ast.ImportFrom)
        if former & {node.module, *(f"{node.module}.{each.name}" for each in node.names)}
    ]

    assert [] == found


@pytest.mark.slow
@pytest.mark.parametrize(
    ("package", "name"),
    [("alert_rules.recording", "series"), ("compose.local", "links"), ("compose.settings", "yaml_reader")],
)
def test_a_module_of_such_a_package_is_imported_alone(package, name):
    """It does not load the former module, which may import it in turn."""
    code = f"import sys; from {package} import {name}; print(*sys.modules)"

    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()

    assert not {"alert_rules.recording.rules", "compose.local.cluster", "compose.settings.file"} & set(loaded)


@pytest.mark.usefixtures("shop")
@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_python_m_runs_a_module_by_its_former_name():
    with pytest.raises(SystemExit, match="__main__"):
        runpy.run_module("shop.front.bell", run_name="__main__")


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_an_alert_spec_takes_its_released_arguments():
    spec = replace(BY_NAME["NomadCommitSlow"], hold_is_stated=True, counts_events=True)

    assert (True, 60) == (spec.hold_is_stated, spec.rule(SHIPPED, 60).stated_seconds)
    assert spec.same_onset_as == BY_NAME["NomadCommitSlow"].special.same_onset_as != ""
    with pytest.raises(TypeError, match="severity"):
        type(spec)(alert="Incomplete")
