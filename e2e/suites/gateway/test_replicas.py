"""64 callers pay from one account through two replicas, while replicas and a validator are killed."""

import http.client
import os
import random
import signal
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

from waiting import PATIENCE_S, until

from gateways import BASE_PORT, Caller, Ledger, Replica, configure, request, wait_until_ready

PORT = BASE_PORT + 100
CALLERS = 64
PAYMENTS = int(os.environ.get("PAYMENTS", "640"))
MEBIBYTES_MAX = 128


class Replicas(unittest.TestCase):
    def test_each_payment_is_there_once(self) -> None:
        stack = self.enterContext(ExitStack())
        ledger, config = Ledger(stack, PORT, 4), configure(stack)
        urls = [ledger.urls, ",".join(reversed(ledger.urls.split(",")))]
        replicas = [Replica(stack, config, PORT + 50 + 2 * at, it) for at, it in enumerate(urls)]
        api = Caller(replicas[0].port)
        asset = api.create("treasury", str(2 * PAYMENTS))
        paid: dict[int, str] = {}
        failures: list[str] = []

        def pay(order: int) -> None:
            body = {
                "asset": asset,
                "from": "treasury",
                "to": f"customers:{order}",
                "amount": "1",
                "metadata": {"order": order},
            }
            end = time.monotonic() + PATIENCE_S
            while order not in paid and not failures:
                with suppress(OSError, http.client.HTTPException):
                    answer = request(
                        random.choice(replicas).port,
                        "POST",
                        "/v1/transfers",
                        body,
                        {"Idempotency-Key": f"order-{order}"},
                    )
                    if answer.status == 200:
                        paid[order] = answer.json["transaction_id"]
                        return
                    if answer.status < 500 and answer.status != 429:
                        failures.append(answer.text)
                if time.monotonic() > end:
                    failures.append(f"order {order} has no outcome")
                time.sleep(0.05)

        victims = [replicas[0], ledger.validators[0], replicas[1]] * (1 + PAYMENTS // 5000)
        peaks = []
        with ThreadPoolExecutor(CALLERS) as pool:
            calls = pool.map(pay, range(PAYMENTS))
            for number, victim in enumerate(victims, 1):
                while len(paid) < number * PAYMENTS // (len(victims) + 2) and not failures:
                    time.sleep(0.01)
                peaks += [it.peak_mebibytes() for it in replicas]
                victim.stop(signal.SIGKILL)
                victim.start()
                for it in replicas:
                    wait_until_ready(it.port + 1)
            list(calls)
        self.assertEqual(failures, [])

        path = "accounts/treasury/statement?limit=1000"
        until("the statement can be read", lambda: api.ask("GET", path).status == 200)
        pages = [api.get(path)]
        while "next" in pages[-1]:
            pages.append(api.get(f"{path}&cursor={pages[-1]['next']}"))
        # The creation and merges of change have no metadata.
        rows = [it for page in pages for it in page["items"] if "metadata" in it]
        self.assertEqual(sorted((it["metadata"]["order"], it["transaction_id"]) for it in rows), sorted(paid.items()))
        self.assertEqual((len(rows), api.balances(asset, "treasury")), (PAYMENTS, [str(PAYMENTS)]))
        self.assertLessEqual(max(peaks), MEBIBYTES_MAX)
