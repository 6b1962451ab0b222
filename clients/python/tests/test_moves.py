"""Moves while one validator lies, by the library and by the command."""

import json
import subprocess
import time
from contextlib import chdir, contextmanager
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import httpx
import pytest
from test_answers import DOWN, new_session, play
from test_shards import CAIRN, ENVIRONMENT, LIST, account, cairn, dev

from cairn_client import Client, Move, Moved, PaymentError, Sent, SigningKey, Transient, links, moves

MOVED = Moved("a" * 64, Sent("b" * 64, "c" * 64, 1, 0, False), 1, None, "other", "key")


@pytest.fixture(scope="module")
def shards(tmp_path_factory):
    """The link to the second shard has a cap."""
    with chdir(tmp_path_factory.mktemp("moves")), dev(2) as two:
        links = Path("cairn-shards/links.toml")
        links.write_text(links.read_text() + "cap = 1000\n")
        assert any(two.first.link("shard-1")["link"].get("cap") or time.sleep(0.1) for _ in range(600))
        yield two


def url_of(shard):
    return json.loads(LIST.read_text())["shards"][shard]["urls"][0]


def command(line, key):
    key.write(file := f"{key.public}.key")
    words = [CAIRN, *line.split(), "--key", file]
    return subprocess.run(words, env=ENVIRONMENT, capture_output=True, text=True, check=False)


@contextmanager
def false_tallies():
    """The URL of a proxy for the first shard."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            sent = self.rfile.read(int(self.headers.get("content-length", 0)))
            answer = validator.request(self.command, self.path, content=sent)
            body = answer.content
            if "/links/" in self.path and (link := answer.json()).get("tallies"):
                link["tallies"]["out"][0]["number"] += 7
                body = json.dumps(link).encode()
            self.send_response(answer.status_code)
            for name in {"content-type", "cairn-height", "retry-after"} & set(answer.headers):
                self.send_header(name, answer.headers[name])
            self.end_headers()
            self.wfile.write(body)

        do_POST = do_GET

    validator = httpx.Client(base_url=url_of(0), headers={"content-type": "application/json"}, timeout=150)
    with validator, ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@pytest.mark.parametrize(
    ("states", "timeout", "code"),
    [
        ("settled settled locked locked", 0, "UNDER_WAY"),
        ("settled settled down down", 0, "UNDER_WAY"),
        ("settled settled locked settled", 0, None),
        ("settled settled locked locked refunded refunded refunded", 600, "REFUNDED"),
        ("locked settled settled settled", 600, None),
    ],
)
def test_an_arrival_needs_a_second_validator(states, timeout, code):
    script = [DOWN if it == "down" else (200, {"state": it}) for it in states.split()]
    error, effects = play(moves.await_move(new_session(), MOVED, timeout), script)
    assert (error and error.code) == code
    # A validator that lags waits for the block.
    assert "min_height=3" in effects[-1].path


def test_a_false_tally_is_passed_over_or_named(shards, monkeypatch):
    key, asset = account(shards)
    move = Move(asset, to_ledger="shard-1", to=key.public, amount=1)
    with false_tallies() as liar:
        with Client([liar, url_of(0)], retries=100) as client:
            client.move(move, key)
        monkeypatch.setattr(moves, "_TALLIES_MAX", 2)
        with Client(liar, retries=100) as client, pytest.raises(Transient, match="a false one"):
            client.move(move, key)


def test_the_command_passes_over_a_false_tally(shards):
    key, asset = account(shards)
    with false_tallies() as liar:
        line = f"asset move {asset} 1 --to-ledger shard-1 --to {key.public} --url {liar},{url_of(0)}"
        done = command(line, key)
    assert done.returncode == 0, done.stderr


def test_the_command_issues_no_voucher(shards):
    key, asset = account(shards)
    shards.move(Move(asset, to_ledger="shard-1", to=key.public, amount=1), key)
    done = command(f"asset issue {shards.id_on('shard-1', asset)} 1 --url {url_of(1)}", key)
    assert f"only at its home: as asset {asset}" in done.stderr


def test_a_move_is_found_after_its_receiver_is_replaced(shards, monkeypatch):
    def no_shard(*arguments):
        found = yield from link(*arguments)
        return found | {"link": found["link"] | {"shard": False}}

    link, (key, asset), receiver = links.link, account(shards), SigningKey.generate()
    monkeypatch.setattr(links, "link", no_shard)
    move = Move(asset, to_ledger="shard-1", to=receiver.public, amount=1, idempotency_key="before")
    with Client(url_of(0), retries=100) as client:
        first = client.move(move, key)
        receiver.write("receiver.key")
        cairn("key replace --key receiver.key --successor successor.key")
        assert client.move(move, key).id == first.id
        with pytest.raises(PaymentError, match="is replaced here"):
            client.move(replace(move, idempotency_key="after"), key)
