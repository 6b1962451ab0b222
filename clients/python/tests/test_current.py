"""Validators that are not current, and recoveries, against small HTTP servers."""

import json
from contextlib import contextmanager
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from types import SimpleNamespace
from urllib.parse import parse_qs, urlsplit

import pytest

from cairn_client import CairnError, Client, Prepared, SigningKey, Transient, cautions, transport
from cairn_client.transaction import Share


@contextmanager
def validator(**given):
    node = SimpleNamespace(**{"is_current": True, "height": 9, "recovery": None, "decimals": 4} | given)
    node.refusals, node.posted = [], []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            query = parse_qs(urlsplit(self.path).query)
            definition = {"name": "usd", "version": 1, "decimals": node.decimals}
            status, body = 200, {"chain_id": "ab", "protocol": 6, "version": 1, "definition": definition}
            needs_quorum = "current" in query or not ("stale" in query or "/status" in self.path)
            if needs_quorum and not node.is_current:
                status, body = 503, {"code": "NOT_CURRENT"}
            elif int(query.get("min_height", [0])[0]) > node.height:
                status, body = 503, {"code": "HEIGHT_NOT_REACHED"}
            self.send_response(status)
            self.send_header("Cairn-Height", str(node.height))
            if node.recovery:
                self.send_header("Cairn-Recovery", node.recovery)
            if status == 503:
                node.refusals.append(body["code"])
                self.send_header("Retry-After", "1")
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            node.posted.append(self.path)
            self.send_error(400)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        node.url = f"http://127.0.0.1:{server.server_port}"
        yield node
        server.shutdown()


def test_a_read_goes_to_the_next_url_without_a_pause(monkeypatch):
    pauses = []
    monkeypatch.setattr(transport, "time", SimpleNamespace(sleep=pauses.append))
    with (
        validator(is_current=False) as first,
        validator() as second,
        Client([first.url, second.url]) as client,
    ):
        assert client.get("classes/usd")["version"] == 1
    assert (first.refusals, pauses) == (["NOT_CURRENT"], [])


def test_only_a_stale_client_reads_in_an_outage():
    with validator(is_current=False) as node:
        with Client(node.url, retries=0) as client, pytest.raises(Transient, match="NOT_CURRENT"):
            client.get("classes/usd")
        with Client(node.url, stale=True) as client:
            assert client.to_shares("usd", Decimal(1)) == 10_000


def test_a_write_asks_for_no_old_data():
    key = SigningKey.generate()
    signed = Prepared.create(None, None, [Share(key.public, 1)], [key.public]).sign(key).signed()
    with validator() as node, Client(node.url, stale=True, retries=0) as client, pytest.raises(CairnError):
        client.send(signed)
    assert node.posted == ["/api/v2/transactions?wait=committed"]


def test_the_first_call_after_a_recovery_uses_nothing_from_before():
    with validator() as node, Client(node.url) as client:
        assert client.to_shares("usd", Decimal(100)) == 1_000_000
        # A restore has undone the first recovery before the second one.
        for recovery, height, decimals in ("5:aa", 7, 2), ("5:bb", 6, 3):
            node.recovery, node.height, node.decimals = recovery, height, decimals
            assert client.to_shares("usd", Decimal(100)) == 100 * 10**decimals
    assert node.refusals == ["HEIGHT_NOT_REACHED"] * 2


def test_an_unchecked_asset_is_not_taken_to_be_in_force():
    with pytest.raises(StopIteration) as ended:
        next(cautions._of_state(None, "ab", {"parents_unchecked": True}))
    [caution] = ended.value.value
    assert "unchecked" in caution
