"""Long lists end, are complete and have each item once, although Nomad compares page tokens as text."""

import json
import random
import uuid
from contextlib import closing

import msgspec
import pytest

from telemetry.apis.nomad_api import ApiMalformed, ApiSettings, NomadApi
from tests.telemetry.watching.fake_nomad import FakeNomad

NAMESPACES = ("12", "12-a", "13", "default", "prod", "prod-eu", "prod-eu-1", "staging")
JOBS = ("a", "a.b", "api", "api/periodic-1", "web", "web-2", "z")
ORDERS = {"jobs": ("Namespace", "ID"), "deployments": ("CreateIndex", "ID"), "nodes": ("ID",)}


class Item(msgspec.Struct):
    ID: str
    Namespace: str


class PagingNomad(FakeNomad):
    """Sorts a list by its fields, but starts a page at the first item whose token is not smaller as text."""

    def fill(self, items, fields, between_pages=lambda token: None):
        self.items = sorted(items, key=lambda item: [item[name] for name in fields])
        self.token = lambda item: ".".join(str(item[name]) for name in fields)
        self.between_pages = between_pages
        self.seen.clear()

    def answer(self, path, query):
        if len(self.seen) > 100:
            return 500, {}, b"the client does not stop"
        wanted = query.get("next_token", [""])[0]
        if wanted:
            self.between_pages(wanted)
        start = next((at for at, item in enumerate(self.items) if self.token(item) >= wanted), len(self.items))
        end = start + int(query.get("per_page", [len(self.items)])[0])
        more = {"X-Nomad-Nexttoken": self.token(self.items[end])} if end < len(self.items) else {}
        return 200, more, json.dumps(self.items[start:end]).encode()


@pytest.fixture
def server():
    with closing(PagingNomad("s1")) as found:
        yield found


@pytest.fixture
def api(server):
    with NomadApi(ApiSettings(address=server.url)) as found:
        yield found


def drawn(chance, kind):
    places = chance.sample([(namespace, job) for namespace in NAMESPACES for job in JOBS], chance.randrange(16))
    return [
        {
            "Namespace": namespace,
            "ID": job if kind == "jobs" else str(uuid.UUID(int=chance.getrandbits(128))),
            "CreateIndex": int(10 ** chance.uniform(0, 4)),
        }
        for namespace, job in places
    ]


def keys(items):
    return [(item["Namespace"], item["ID"]) for item in msgspec.to_builtins(list(items))]


@pytest.mark.parametrize("kind", ORDERS)
def test_every_item_comes_once(server, api, kind):
    """Each item that stays in the list comes once, also when the item that a token names is removed between pages."""
    for seed in range(60):
        chance = random.Random(seed)

        def remove(token, chance=chance):
            if chance.random() < 0.3:
                server.items = [item for item in server.items if server.token(item) != token]

        server.fill(drawn(chance, kind), ORDERS[kind], remove)
        decode = chance.choice([json.loads, msgspec.json.Decoder(list[Item]).decode])

        found = keys(api.pages(f"/v1/{kind}", per_page=chance.randint(1, 5), decode=decode))

        assert len(set(found)) == len(found), f"seed {seed}"
        assert set() == set(keys(server.items)) - set(found), f"seed {seed}"


def test_a_page_that_skips_items_loses_none(server, api):
    """Once prod.web is removed, its token skips prod-eu and leads to a job of the same name; nothing is lost."""
    jobs = [("prod", "api"), ("prod", "web"), ("prod-eu", "web"), ("staging", "web")]
    items = [{"Namespace": namespace, "ID": job} for namespace, job in jobs]
    server.fill(items, ORDERS["jobs"], lambda _: server.items.remove(items[1]))

    assert [jobs[0], *jobs[2:]] == keys(api.pages("/v1/jobs", per_page=1))


@pytest.mark.parametrize("kind", ORDERS)
def test_consistent_pages_need_no_read_of_the_whole_list(server, api, kind):
    """While tokens sort as the list does, every request asks for one page."""
    items = [{"Namespace": "prod", "ID": str(uuid.UUID(int=n)), "CreateIndex": 10 + n} for n in range(5)]
    server.fill(items, ORDERS[kind])

    assert items == list(api.pages(f"/v1/{kind}", per_page=2))
    assert [True] * 3 == ["per_page=2" in path for path in server.seen]


def test_an_answer_that_is_no_list_is_an_error():
    """An object in place of a list is an error, not a list of its keys."""
    with closing(FakeNomad("s1")) as server, NomadApi(ApiSettings(address=server.url)) as api:
        server.answers["/v1/jobs"] = (200, b'{"ID": "web"}')

        with pytest.raises(ApiMalformed, match="not a list"):
            list(api.pages("/v1/jobs"))
