"""Compares a database with the JSON of a validator's blocks. It shares no code with sink or resolver."""

import json
from collections import Counter, defaultdict
from typing import Any

import httpx

from harness import Database

Rows = dict[str, list[tuple[Any, ...]]]
QUERIES = {
    "blocks": "SELECT height, id, (extract(epoch FROM time) * 1000)::bigint FROM cairn.blocks",
    "refusals": "SELECT height, index, transaction_id, code FROM cairn.refusals",
    "transactions": "SELECT height, index, id, operation, asset_id, metadata FROM cairn.transactions",
    "declarations": "SELECT height, id, data FROM cairn.declarations",
    "assets": "SELECT height, id, data FROM cairn.assets",
    "outputs": "SELECT transaction_id, output_index, height, asset_id, amount, owner FROM cairn.outputs",
    "unspent": "SELECT transaction_id, output_index, height, asset_id, amount, owner FROM cairn.unspent",
    "spends": "SELECT transaction_id, output_index, height, spent_by FROM cairn.spends",
    "outbox": "SELECT key, transaction_id FROM cairn.outbox WHERE state <> 'failed'",
    "orders": "SELECT key, transaction_id, amount, state FROM orders WHERE state <> 'failed'",
}


class Ledger:
    """The rows that the blocks so far should have caused."""

    def __init__(self, url: str) -> None:
        self.url = url
        self.rows: Rows = defaultdict(list)

    def differences(self, database: Database) -> dict[str, list[str]]:
        """The rows that one side lacks, by table and side. A row that is there twice counts twice."""
        with database.connect() as db:
            db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
            [[height]] = db.execute("SELECT height FROM cairn.position")
            tables = {name: list(db.execute(query)) for name, query in QUERIES.items()}
        self._read(height)
        found = {}
        for name in QUERIES:
            wanted, stored = (
                Counter(json.dumps(row, sort_keys=True) for row in it[name]) for it in (self.rows, tables)
            )
            found[f"{name}: only in the ledger"] = list(wanted - stored)
            found[f"{name}: only in the database"] = list(stored - wanted)
        return {name: rows for name, rows in found.items() if rows}

    def _read(self, last: int) -> None:
        with httpx.Client(base_url=f"{self.url}/api", timeout=60) as http:
            for height in range(len(self.rows["blocks"]) + 1, last + 1):
                block = http.get(f"v2/blocks/{height}?min_height={height}").raise_for_status().json()
                whole = http.get(f"v1/blocks/{height}").raise_for_status().json()
                committed = {it["id"]: it for it in whole["transactions"]}
                self.rows["blocks"].append((height, block["header"]["id"], block["header"]["time_ms"]))
                for it in block["transactions"]:
                    if it["status"] == "committed":
                        self._add(height, it["index"], committed[it["id"]])
                    else:
                        self.rows["refusals"].append((height, it["index"], it["id"], it["reason"]["code"]))
        spent = {it[:2] for it in self.rows["spends"]}
        self.rows["unspent"] = [it for it in self.rows["outputs"] if it[:2] not in spent]

    def _add(self, height: int, index: int, transaction: dict[str, Any]) -> None:
        id, metadata, outputs = transaction["id"], transaction["metadata"], transaction["outputs"]
        rows, asset = self.rows, transaction["asset"].get("id", id)
        rows["transactions"].append((height, index, id, transaction["operation"], asset, metadata))
        if "declares" in metadata["$cairn"]:
            rows["declarations"].append((height, id, transaction["asset"]["data"]))
        elif asset == id:
            rows["assets"].append((height, id, transaction["asset"]["data"]))
        for at, it in enumerate(outputs):
            rows["outputs"].append((id, at, height, asset, int(it["amount"]), *it["public_keys"]))
        for it in filter(None, (it["fulfills"] for it in transaction["inputs"])):
            rows["spends"].append((it["transaction_id"], it["output_index"], height, id))
        if order := metadata.get("order"):
            rows["outbox"].append((order, id))
            rows["orders"].append((order, id, int(outputs[0]["amount"]), "committed"))
