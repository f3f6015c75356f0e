"""The handlers of release 0.1.0 answer on their routes."""

import pytest

from agent.http import names, server
from agent.http.reply import Route, get
from agent.model.records import Namespace
from agent.rpc import records


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_the_former_handlers_of_namespaces_read_todays_records(agent, ask, monkeypatch):
    """Their routes call the namespace `name`, and refuse writes."""
    one = Route("/v1/namespace/{name}", {"GET": names.namespace, "PUT": names.unchangeable})
    monkeypatch.setattr(server, "ROUTES", (get("/v1/namespaces", names.namespaces), one))
    agent.answer(records.NAMESPACE_LIST, records.Found(index=1, records=[Namespace(name="a"), Namespace(name="b")]))

    assert ["a", "b"] == [each["Name"] for each in ask("GET", "/v1/namespaces").json]
    assert "b" == ask("GET", "/v1/namespace/b").json["Name"]
    assert [404, 501] == [ask(method, "/v1/namespace/c").status for method in ("GET", "PUT")]
