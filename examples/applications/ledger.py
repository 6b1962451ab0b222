"""A small client of Cairn's API: keys, transactions, queries.

Transactions have the format of BigchainDB 2.x. Everything else is JSON over HTTP.
"""

from __future__ import annotations

import argparse
import base64
import hashlib
import json
import os
import secrets
import time
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

DIGITS = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"

# So many inputs fit into a transaction of 64 KiB.
INPUTS_MAX = 160

Json = dict[str, Any]


class Refused(Exception):
    """The ledger did not accept a request. The message says why."""

    def __init__(self, message: str, code: str = "") -> None:
        super().__init__(message)
        self.code = code


def base58(data: bytes) -> str:
    """Encode bytes as keys are written."""
    number, text = int.from_bytes(data), ""
    while number:
        number, digit = divmod(number, 58)
        text = DIGITS[digit] + text
    return "1" * (len(data) - len(data.lstrip(b"\0"))) + text


def from_base58(text: str) -> bytes:
    """Decode a key of 32 bytes."""
    number = 0
    for letter in text.strip():
        if letter not in DIGITS:
            raise ValueError(f"{text!r} is not a key")
        number = number * 58 + DIGITS.index(letter)
    if number >> 256:
        raise ValueError(f"{text!r} is too long for a key")
    return number.to_bytes(32)


class Key:
    """A private key, from a file of `cairn key new`."""

    def __init__(self, seed: bytes) -> None:
        self._private = Ed25519PrivateKey.from_private_bytes(seed)
        self.public_bytes = self._private.public_key().public_bytes_raw()
        self.public = base58(self.public_bytes)

    @classmethod
    def read(cls, path: str | Path) -> Key:
        """Read the only line of the file that is no comment."""
        lines = Path(path).read_text(encoding="utf-8-sig").splitlines()
        [line] = [line for line in lines if line.strip() and not line.startswith("#")]
        return cls(from_base58(line))

    def sign(self, message: bytes) -> str:
        """Sign a message. The result is a fulfillment as BigchainDB writes it."""
        signature = self._private.sign(hashlib.sha3_256(message).digest())
        der = b"\xa4\x64\x80\x20" + self.public_bytes + b"\x81\x40" + signature
        return base64.urlsafe_b64encode(der).decode().rstrip("=")


def canonical(value: Json) -> bytes:
    """Write JSON as ids are computed from it."""
    return json.dumps(
        value, sort_keys=True, separators=(",", ":"), ensure_ascii=False
    ).encode()


def unique(metadata: Json | None = None) -> Json:
    """Add a random value to metadata. Equal transactions have one id, and count once."""
    return {**(metadata or {}), "nonce": secrets.token_hex(16)}


def output(public_key: str, amount: int) -> Json:
    """Give an amount to the owner of a key."""
    fingerprint = hashlib.sha256(b"\x30\x22\x80\x20" + from_base58(public_key)).digest()
    digest = base64.urlsafe_b64encode(fingerprint).decode().rstrip("=")
    return {
        "amount": str(amount),
        "condition": {
            "details": {"public_key": public_key, "type": "ed25519-sha-256"},
            "uri": f"ni:///sha-256;{digest}?fpt=ed25519-sha-256&cost=131072",
        },
        "public_keys": [public_key],
    }


class Ledger:
    """A federation, seen through one of its validators."""

    def __init__(self, url: str, key: Key) -> None:
        self.url = url.rstrip("/")
        self.key = key
        # The highest block that a refusal has shown.
        self.height = 0

    def request(
        self, path: str, query: Json | None = None, body: bytes | None = None
    ) -> Json:
        """Send a request, and return the JSON of the response."""
        text = urllib.parse.urlencode(query or {})
        headers = {"Content-Type": "application/json"}
        request = urllib.request.Request(
            f"{self.url}/api/v2/{path}?{text}", body, headers
        )
        try:
            with urllib.request.urlopen(request, timeout=60) as response:
                answer: Json = json.load(response)
        except urllib.error.HTTPError as error:
            if error.code >= 500:
                raise
            self.height = max(self.height, int(error.headers.get("Cairn-Height", 0)))
            problem = json.load(error)
            why = problem.get("detail") or str(error)
            raise Refused(why, problem.get("code", "")) from error
        return answer

    def send(
        self,
        operation: str,
        asset: Json,
        spent: list[Json],
        outputs: list[Json],
        metadata: Json | None,
    ) -> str:
        """Sign a transaction, send it and wait for the decision. Return its id."""
        owner = {"owners_before": [self.key.public], "fulfillment": None}
        inputs: list[Json] = [{**owner, "fulfills": reference} for reference in spent]
        transaction: Json = {
            "asset": asset,
            "id": None,
            "inputs": inputs or [{**owner, "fulfills": None}],
            "metadata": metadata,
            "operation": operation,
            "outputs": outputs,
            "version": "2.0",
        }
        unsigned = canonical(transaction)
        for one in transaction["inputs"]:
            reference = one["fulfills"]
            end = (
                f"{reference['transaction_id']}{reference['output_index']}"
                if reference
                else ""
            )
            one["fulfillment"] = self.key.sign(unsigned + end.encode())
        transaction["id"] = hashlib.sha3_256(canonical(transaction)).hexdigest()
        self.commit(transaction)
        return str(transaction["id"])

    def commit(self, transaction: Json) -> None:
        """Send the same bytes until the transaction is committed or refused."""
        body, deadline = canonical(transaction), time.monotonic() + 60
        while time.monotonic() < deadline:
            try:
                self.request("transactions", {"wait": "committed"}, body)
                return
            except Refused as refusal:
                if refusal.code != "INPUT_PENDING":
                    raise
            except OSError:
                time.sleep(1)
            time.sleep(0.05)
        raise Refused(f"transaction {transaction['id']} may still be committed")

    def create(self, data: Json, amount: int = 1, metadata: Json | None = None) -> str:
        """Create an asset. Its id is that of the transaction."""
        return self.send(
            "CREATE", {"data": data}, [], [output(self.key.public, amount)], metadata
        )

    def transfer(
        self, asset: str, to: str, amount: int = 1, metadata: Json | None = None
    ) -> str:
        """Give an amount of an asset to another key. Each call pays once.

        It believes the validator that refuses a payment. An idempotency key would not have to.
        """
        for _ in range(100):
            spent, held = self.choose(asset, amount)
            outputs = [output(to, amount)]
            if held > amount:
                outputs.append(output(self.key.public, held - amount))
            try:
                return self.send(
                    "TRANSFER", {"id": asset}, spent, outputs, unique(metadata)
                )
            except Refused as refusal:
                # Only then a block has given an output to another payment.
                if refusal.code != "DOUBLE_SPEND":
                    raise
        raise Refused("other payments have spent the chosen outputs 100 times")

    def choose(self, asset: str, amount: int) -> tuple[list[Json], int]:
        """Choose own outputs for an amount, the largest first. Return them and their sum."""
        own = [one for one in self.unspent(asset_id=asset) if self.is_own(one)]
        own.sort(key=lambda one: int(one["amount"]), reverse=True)
        spent: list[Json] = []
        held = 0
        for one in own:
            if len(spent) == INPUTS_MAX:
                raise Refused(f"one transaction can pay at most {held} of this asset")
            spent.append(
                {name: one[name] for name in ("transaction_id", "output_index")}
            )
            held += int(one["amount"])
            if held >= amount:
                return spent, held
        raise Refused(f"{self.key.public} has only {held} of this asset")

    def unspent(self, **query: object) -> list[Json]:
        """List the unspent outputs that name this key, alone or with others."""
        query.update(public_key=self.key.public, min_height=self.height)
        return self.items("outputs", spent="false", **query)

    def is_own(self, one: Json) -> bool:
        """Say whether an output belongs to this key alone."""
        return bool(one["public_keys"] == [self.key.public])

    def items(self, path: str, **query: object) -> list[Json]:
        """Read a list with all its pages."""
        items: list[Json] = []
        while True:
            page = self.request(path, query)
            items += page["items"]
            if not page["next_cursor"]:
                return items
            query["cursor"] = page["next_cursor"]


def command_line(text: str) -> argparse.ArgumentParser:
    """Make a parser with the flags of all programs here."""
    parser = argparse.ArgumentParser(
        description=text, formatter_class=argparse.RawTextHelpFormatter
    )
    url = os.environ.get("CAIRN_URL", "http://127.0.0.1:9984")
    key = os.environ.get("CAIRN_KEY", "alice.key")
    parser.add_argument("--url", default=url, help="a validator")
    parser.add_argument("--key", default=key, help="a file of cairn key new")
    return parser
