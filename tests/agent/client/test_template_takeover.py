"""An upgrade changes the text of a template without restarting its task, unless the data has changed too."""

import msgspec
import pytest

from agent.client.alloc_dir import AllocDir
from agent.client.environment import Words
from agent.client.task_files import TaskFiles
from agent.client.template.answers import Known, Query
from agent.client.template.files import TemplateFiles
from agent.client.template.orders import Order, Place, carry_out
from agent.client.template.sources import Sources
from agent.client.template.takeover import Takeover
from agent.config.schema import TemplateLimits
from agent.model.blocks import Template
from agent.model.node import Node
from agent.model.records import Variable
from agent.rpc import records as r

NOW, FORMER = (Words({"M": value}, Node(id="n"), "global") for value in ("s0", "s${NOMAD_ALLOC_INDEX}"))


def files_with(folder, text):
    (folder / "t").mkdir(exist_ok=True)
    (folder / "t/o").write_text(text)
    return TaskFiles(AllocDir(folder), "t")


@pytest.mark.parametrize(
    ("text", "written", "is_same"),
    [
        ('{{ env "M" }}', "other rules", True),
        ('{{ (nomadVar "old").a }}', "other rules", True),
        ('{{ (nomadVar "new").a }}', "former value", False),
        ('{{ env "M" }} {{ len nomadServices }}', "s${NOMAD_ALLOC_INDEX} 0", True),
        ('{{ env "M" }} {{ len nomadServices }}', "s${NOMAD_ALLOC_INDEX} 1", False),
    ],
)
def test_a_takeover_finds_the_files_whose_data_is_the_same(tmp_path, text, written, is_same):
    """A change while the agent was down still counts."""
    files, answers = files_with(tmp_path, written), [(Query(r.SERVICE_LIST.name, "default"), b"[]")]
    for path, at in (("old", 1), ("new", 2**62)):
        variable = Variable("default", path, {"a": "b"}, modify_time=at)
        answers.append((Query(r.VARIABLE_READ.name, "default", path), msgspec.json.encode([variable])))
    templates, known = [Template(dest_path="o", embedded_tmpl=text)], Known("global", "default", False, answers)

    result = carry_out(Order(TemplateLimits(), Place.of(files, NOW), templates, known, Place.of(files, FORMER)), id)

    assert (1, ["o"] * is_same) == (len(result.texts), result.same_data)


@pytest.mark.slow
async def test_only_the_first_agent_of_a_release_takes_over(tmp_path):
    """For a later one, another text means that the node has changed."""
    templates = [Template(dest_path="o", embedded_tmpl='{{ env "M" }}')]
    for changed in ([], templates):
        takeover, sources = Takeover(tmp_path / "mark", lambda: FORMER), Sources(None, "global", "default")
        files = TemplateFiles(templates, files_with(tmp_path, "other"), NOW, sources, takeover=takeover)

        assert (changed, "s0") == (await files.write(print), (tmp_path / "t/o").read_text())
