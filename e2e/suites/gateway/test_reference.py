"""The reference of the routes shows what a gateway answers. With UPDATE_GOLDENFILES=1, the test writes its pages."""

import json
import os
import secrets
import unittest
from contextlib import ExitStack
from pathlib import Path

from gateways import BASE_PORT, Caller, Ledger, Replica, configure, later, run
from reference import pages
from reference.story import Story

PORT = BASE_PORT + 170
FOLDER = Path(__file__).resolve().parents[3] / "docs/reference/routes"


class Reference(unittest.TestCase):
    maxDiff = None

    def test_each_route_has_an_example_and_its_real_answer(self):
        stack = self.enterContext(ExitStack())
        ledger = Ledger(stack, PORT, 1)
        own, partner = configure(stack, '[successors]\ntreasury = ["own.key"]\n'), configure(stack)
        own.with_name("later").write_text(secrets.token_hex(32))
        own.write_text('later_secret_files = ["later"]\n' + own.read_text())
        values = {
            "signer": json.loads(run("key", "new", "--out", own.with_name("own.key"), "-o", "json").stdout)[
                "public_key"
            ],
            "fingerprint": json.loads(run("key", "show", own.with_name("later"), "-o", "json").stdout)["fingerprint"],
            "next_week": later(7 * 86400)[:19] + "Z",
            "unknown": "0" * 64,
        }
        gateways = {
            "own": Caller(Replica(stack, own, PORT + 10, ledger.urls).port),
            "partner": Caller(Replica(stack, partner, PORT + 12, ledger.urls).port),
        }
        written = pages.write(Story(gateways, values))
        if os.environ.get("UPDATE_GOLDENFILES"):
            for name, text in written.items():
                (FOLDER / name).write_text(text)
        self.assertEqual({it.name for it in FOLDER.iterdir()}, set(written))
        for name, text in written.items():
            with self.subTest(name):
                self.assertEqual((FOLDER / name).read_text(), text, "`make routes` writes the page anew")
