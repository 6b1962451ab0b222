"""The transport against a small HTTP server."""

import errno
import socket
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from cairn_client import Client


class Status(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Cairn-Height", "7")
        self.end_headers()


def test_a_read_is_repeated_if_the_pool_has_closed_its_connection(monkeypatch):
    errors = [OSError(errno.EBADF, "closed by another thread")]
    receive = socket.socket.recv

    def fail_once(connection, size):
        if errors:
            raise errors.pop()
        return receive(connection, size)

    monkeypatch.setattr(socket.socket, "recv", fail_once)
    with ThreadingHTTPServer(("127.0.0.1", 0), Status) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        with Client(f"http://127.0.0.1:{server.server_port}") as client:
            assert client.current_height() == 7
        server.shutdown()
    assert not errors
