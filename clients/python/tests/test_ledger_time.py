"""The time from which deadlines count, against small HTTP servers."""

import json
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import pytest

from cairn_client import Client, PaymentError, moves

AHEAD_MS = 10**13
HOUR_MS = 3_600_000


@pytest.fixture
def validators():
    """Starts a server for each time of a last block. It is unavailable while its time is `None`."""
    servers = []

    def start(times):
        class Status(BaseHTTPRequestHandler):
            def do_GET(self):
                time_ms = times[servers.index(self.server)]
                self.send_response(502 if time_ms is None else 200)
                self.end_headers()
                self.wfile.write(json.dumps({"time_ms": time_ms}).encode())

        for _ in times:
            servers.append(ThreadingHTTPServer(("127.0.0.1", 0), Status))
            Thread(target=servers[-1].serve_forever, args=(0.01,), daemon=True).start()
        return [f"http://127.0.0.1:{server.server_port}" for server in servers]

    yield start
    for server in servers:
        server.shutdown()
        server.server_close()


def test_a_liar_does_not_confirm_itself_after_a_failover(validators):
    times = [AHEAD_MS, None]
    with Client(validators(times)) as client:
        assert client.ledger_time_ms() == AHEAD_MS
        times[:] = None, 7
        client.current_height()
        times[0] = AHEAD_MS
        assert client.ledger_time_ms() < AHEAD_MS


def test_a_lagging_validator_does_not_hide_that_the_ledger_is_ahead(validators):
    times = [AHEAD_MS, 7, 7]
    with Client(validators(times)) as client:
        assert client.ledger_time_ms() < AHEAD_MS
        times[2] = AHEAD_MS
        assert client.ledger_time_ms() == AHEAD_MS


def test_the_deadline_of_a_move_counts_from_the_later_ledger_within_a_day():
    now_ms = int(time.time() * 1000)
    assert moves.default_deadline(now_ms, 0) == now_ms + HOUR_MS // 4
    assert moves.default_deadline(now_ms, now_ms + HOUR_MS) == now_ms + HOUR_MS + HOUR_MS // 4
    with pytest.raises(PaymentError, match="the destination's time is"):
        moves.default_deadline(now_ms, now_ms + 24 * HOUR_MS)
