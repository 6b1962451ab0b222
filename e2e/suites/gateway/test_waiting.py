"""Calls wait without a thread, share their reads, read no more than they return, and sign nothing after their end."""

import json
import socket
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

from waiting import until

from gateways import BASE_PORT, Caller, Ledger, Replica, configure, metric, request
from stand_ins import Link

PORT = BASE_PORT + 30
CALLS = 300


class Waiting(unittest.TestCase):
    ledger: Ledger

    @classmethod
    def setUpClass(cls) -> None:
        cls.ledger = Ledger(cls.enterClassContext(ExitStack()), PORT, 1)

    def setUp(self) -> None:
        stack = self.enterContext(ExitStack())
        self.link = Link(stack, PORT + 10, self.ledger.ports[0])
        self.replica = Replica(stack, configure(stack), PORT + 12, f"http://127.0.0.1:{PORT + 10}")
        stack.callback(self.link.flows.set)
        self.api = Caller(self.replica.port)

    def logged(self, text: str) -> int:
        return self.replica.log.read_text().count(text)

    def test_payments_to_new_accounts_wait_without_threads_and_share_their_requests(self) -> None:
        self.api.post("classes", {"name": "points", "administrator": "bank"})
        asset = self.api.create("bank", "1000", **{"class": "points"})
        payments = [{"asset": "points", "from": "bank", "to": f"users:{at}", "amount": "1"} for at in range(CALLS)]
        begun = self.logged("a write begins")
        requests = metric(PORT + 2, "cairn_http_requests_total")
        self.link.flows.clear()
        with ThreadPoolExecutor(CALLS) as pool:
            answers = pool.map(lambda body: self.api.post("transfers", body), payments)
            try:
                until("all calls wait", lambda: self.logged("a write begins") == begun + CALLS)
                threads = len(list(Path(f"/proc/{self.replica.child.pid}/task").iterdir()))
            finally:
                self.link.flows.set()
            self.assertEqual(len({it["transaction_id"] for it in answers}), CALLS)
        self.assertLess(threads, CALLS / 5)
        self.assertLess(metric(PORT + 2, "cairn_http_requests_total") - requests, CALLS)
        self.assertEqual(self.api.balances(asset, "bank"), [str(1000 - CALLS)])

    def test_a_sum_by_prefix_reads_no_more_among_ten_times_as_many_names(self) -> None:
        def enter(prefix: str, count: int) -> None:
            self.api.post("accounts", {"names": [f"{prefix}:{at}" for at in range(count)]})

        def bytes_of_sum() -> int:
            self.api.get("balances?prefix=shops:")
            # After a new block, the gateway has to look for new names.
            self.api.create("shops:0", "1")
            before = self.link.bytes_copied
            self.assertEqual(self.api.get("balances?prefix=shops:")["accounts"], 10)
            return self.link.bytes_copied - before

        enter("shops", 10)
        enter("first", 90)
        among_few = bytes_of_sum()
        for number in range(9):
            enter(f"more-{number}", 100)
        self.assertLess(bytes_of_sum(), 2 * among_few)
        listed = self.api.get("accounts?limit=1000")
        self.assertEqual(len({it["name"] for it in listed["items"]}), 1000)
        self.assertNotIn("next", listed)

    def test_calls_wait_for_a_final_balance_without_a_thread_each(self) -> None:
        self.api.create("ann", "1")
        time_ms = request(self.ledger.ports[0], "GET", "/api/v2/status?current=true").json["time_ms"]
        paths = ["accounts/ann/balances", "balances", "movements/sums"] * 50
        with ThreadPoolExecutor(len(paths)) as pool:
            codes = set(pool.map(lambda path: self.api.ask("GET", f"{path}?until={time_ms}").problem[1], paths))
        self.assertEqual(codes, {"NOT_FINAL"})
        self.assertLess(len(list(Path(f"/proc/{self.replica.child.pid}/task").iterdir())), 50)

    def test_no_route_signs_after_its_caller_has_left(self) -> None:
        def height() -> int:
            return int(request(self.ledger.ports[0], "GET", "/api/v2/status").json["height"])

        self.api.create("ann", "1")
        before = height()
        bodies = {"closed-keys": {"key": "order-1"}, "reader-key": {}, "erase-name": {"leave_shares": True}}
        for number, (route, body) in enumerate(bodies.items(), 2):
            self.link.flows.clear()
            with closing(self.api.connect()) as connection:
                headers = {"Content-Type": "application/json"}
                connection.request("POST", f"/v1/accounts/ann/{route}", json.dumps(body), headers)
                until("the write begins", lambda count=number: self.logged("a write begins") == count)
                connection.sock.shutdown(socket.SHUT_WR)
                self.assertEqual(connection.sock.recv(1), b"", "the gateway has noticed")
            self.link.flows.set()
            until("the write ends", lambda count=number: self.logged("a write has ended") == count)
            self.assertEqual(height(), before, route)
