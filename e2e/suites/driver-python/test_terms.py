"""The official driver, unchanged, sends transactions with terms through API v1."""

import json
import time
import unittest
from hashlib import sha3_256
from typing import Any
from urllib.request import urlopen

from bigchaindb_driver.common.utils import serialize
from bigchaindb_driver.crypto import CryptoKeypair
from bigchaindb_driver.exceptions import BadRequest
from flows import ALICE, BOB, HERE, URLS, prepared_transfer, word

Transaction = dict[str, Any]

with urlopen(f"{URLS[0]}/api/v2/status", timeout=10) as status:
    CHAIN: str = json.load(status)["chain_id"]
UNTIL = int(time.time() + 3600) * 1000
A, B = ALICE.public_key, BOB.public_key


def metadata(terms: dict[str, object]) -> dict[str, object]:
    return {"$cairn": {"chain": CHAIN, **terms}}


def create(
    key: str, data: object, terms: dict[str, object], amount: int = 1
) -> Transaction:
    return HERE.transactions.prepare(
        signers=key,
        recipients=[([key], amount)],
        asset={"data": data},
        metadata=metadata(terms),
    )


def commit(transaction: Transaction, signer: CryptoKeypair) -> Transaction:
    return HERE.transactions.send_commit(
        HERE.transactions.fulfill(transaction, signer.private_key)
    )


def bind(members: list[Transaction]) -> None:
    """Makes a group of prepared transactions."""
    bodies = ""
    for index, member in enumerate(members):
        member["metadata"]["$cairn"]["group"] = {
            "hash": None,
            "index": index,
            "size": len(members),
        }
        body = {
            **member,
            "inputs": [{**spent, "fulfillment": None} for spent in member["inputs"]],
        }
        bodies += sha3_256(serialize(body).encode()).hexdigest()
    for member in members:
        member["metadata"]["$cairn"]["group"]["hash"] = sha3_256(
            bodies.encode()
        ).hexdigest()


class Terms(unittest.TestCase):
    def setUp(self) -> None:
        self.named = {"name": word("kwh-"), "version": 1}
        definition = {
            **self.named,
            "administrators": [A],
            "issuers": [A],
            "reissuable": True,
        }
        commit(create(A, definition, {"declares": "class"}), ALICE)
        self.asset = commit(
            create(A, {"source": "wind"}, {"class": self.named}, 100), ALICE
        )

    def assert_refused(
        self, transaction: Transaction, signer: CryptoKeypair, reason: str
    ) -> None:
        with self.assertRaises(BadRequest) as refusal:
            commit(transaction, signer)
        self.assertIn(reason, refusal.exception.info["message"])

    def test_only_an_issuer_creates_an_asset_of_a_class(self) -> None:
        self.assert_refused(
            create(B, {"source": "wind"}, {"class": self.named}), BOB, "has no issuer"
        )

    def test_more_is_issued_and_retired_shares_cannot_be_spent(self) -> None:
        issue = commit(
            create(A, None, {"class": self.named, "issue": self.asset["id"]}, 50), ALICE
        )
        retire = prepared_transfer(
            issue, 0, [([A], 20), ([A], 30)], metadata({"retire": 0})
        )
        retire["asset"]["id"] = self.asset["id"]
        self.assert_refused(
            prepared_transfer(commit(retire, ALICE), 0, [([B], 20)]),
            ALICE,
            "is retired",
        )

    def test_only_its_receiver_spends_an_escrow_before_the_deadline(self) -> None:
        terms = metadata({"escrow": [{"output": 0, "receiver": B, "until": UNTIL}]})
        escrow = commit(prepared_transfer(self.asset, 0, [([A, B], 100)], terms), ALICE)

        def taken(key: str) -> Transaction:
            transfer = prepared_transfer(escrow, 0, [([key], 100)])
            own = {"type": "ed25519-sha-256", "public_key": key}
            transfer["inputs"][0].update(owners_before=[key], fulfillment=own)
            return transfer

        self.assert_refused(taken(A), ALICE, "only its receiver")
        commit(taken(B), BOB)

    def test_a_statement_is_committed_before_its_deadline_and_not_after_it(
        self,
    ) -> None:
        about = {"asset": self.asset["id"]}
        commit(create(B, {"audited": True}, {"about": about, "until": UNTIL}), BOB)
        self.assert_refused(
            create(B, {"audited": True}, {"about": about, "until": 1000}),
            BOB,
            "never will be",
        )

    def test_the_members_of_a_group_are_posted_one_by_one_and_committed_in_one_block(
        self,
    ) -> None:
        coin = commit(create(B, {"currency": word("EUR")}, {}, 9), BOB)
        delivery = prepared_transfer(
            self.asset, 0, [([B], 100)], metadata({"until": UNTIL})
        )
        payment = prepared_transfer(coin, 0, [([A], 9)], metadata({"until": UNTIL}))
        bind([delivery, payment])
        held = HERE.transactions.send_sync(
            HERE.transactions.fulfill(payment, BOB.private_key)
        )
        self.assertIsNone(HERE.blocks.get(txid=held["id"]))
        height = HERE.blocks.get(txid=commit(delivery, ALICE)["id"])
        self.assertIn(held, HERE.blocks.retrieve(str(height))["transactions"])
