"""Servers are found by SRV records, from a name server on loopback."""

import asyncio

import dns.asyncresolver
import dns.message
import dns.rrset

from agent.process import discovery
from tests.agent.config.test_config_load import load_text

NAME = "_rpc._tcp.nomad.example.org"


class NameServer(asyncio.DatagramProtocol):
    """Has no records for the first question."""

    records = ()

    def connection_made(self, transport):
        self.transport = transport

    def datagram_received(self, data, sender):
        answer = dns.message.make_response(dns.message.from_wire(data))
        answer.answer += self.records
        self.records = [
            dns.rrset.from_text(f"{NAME}.", 1, "IN", "SRV", "0 0 5647 b.example.org.", "0 0 4647 a.example.org.")
        ]
        self.transport.sendto(answer.to_wire(), sender)


async def test_it_asks_until_there_are_records(monkeypatch, caplog, tmp_path):
    """Each record gives a host and its port."""
    transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(NameServer, ("127.0.0.1", 0))
    resolver = dns.asyncresolver.Resolver(configure=False)
    resolver.port, resolver.nameservers = transport.get_extra_info("sockname")[1], ["127.0.0.1"]
    monkeypatch.setattr(dns.asyncresolver, "default_resolver", resolver)
    monkeypatch.setattr(discovery, "LOOK_SECONDS", 0.01)
    text = f'data_dir = "/d"\nclient {{ enabled = true server_join {{ retry_join = ["{NAME}"] }} }}'
    sources = discovery.sources_of(load_text(tmp_path, text).config, None)
    found = asyncio.Queue()
    looking = asyncio.create_task(discovery.discover(sources, lambda: False, found.put))

    assert ["a.example.org:4647", "b.example.org:5647"] == await found.get()
    assert f"no SRV records for {NAME}" in caplog.text
    looking.cancel()
    transport.close()
