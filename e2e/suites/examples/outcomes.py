"""Runs the examples of diamonds, energy and consignment, and checks what they leave in the ledger.

Usage: GATEWAY=ADDRESS outcomes.py DIRECTORY GENESIS
"""

import contextlib
import csv
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

EXAMPLES = Path(__file__).resolve().parents[3] / "examples"


def run(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{command}:\n{done.stdout}{done.stderr}"
    return done.stdout


def cairn(line: str, *more: str) -> Any:
    return json.loads(
        run("cairn", "--profile=profile.toml", "--output=json", *line.split(), *more)
    )


def key(name: str) -> str:
    return str(cairn(f"key show {name}.key")["public_key"])


def balance(owner: str, asset: str) -> list[int]:
    amounts = cairn(f"balance --owner {owner} --asset {asset}")
    return [int(amounts[part]) for part in ("own", "escrow_in", "escrow_out")]


def equal(found: object, expected: object) -> None:
    assert found == expected, f"found {found}, expected {expected}"


def check_refusals(said: str, causes: list[str]) -> None:
    refusals = [line for line in said.splitlines() if line.startswith("cairn: ")]
    for refusal, cause in zip(refusals, causes, strict=True):
        assert cause in refusal, f"not {cause}: {refusal}"


def diamonds(genesis: str) -> None:
    check_refusals(
        run(f"{EXAMPLES}/diamonds/run.sh"), ["CLASS_ISSUER", "CLASS_UNIQUE", "reader"]
    )
    equal(cairn("query assets --class diamond --count")["count"], 5)
    rough, cut = (
        cairn("asset show diamond/R-1001"),
        cairn("asset show diamond/P-1001-A"),
    )
    equal(
        (rough["issuers"], rough["holders"], len(rough["children"])),
        ([key("mine-a")], [], 2),
    )
    equal(cut["parents"], [rough["id"]])
    equal([held["public_keys"] for held in cut["holders"]], [[key("buyer")]])
    equal(balance("cutter", "usd"), [9000, 0, 0])
    equal(balance("buyer", "usd"), [11000, 0, 0])
    delivery, payment = (
        cut["last_transaction"],
        cairn("asset show usd")["last_transaction"],
    )
    equal(delivery["height"], payment["height"])

    certificate, appraisal = sorted(
        cut["statements"], key=lambda it: it["created"]["height"]
    )
    equal(
        (certificate["issuers"], certificate["data"]["clarity"]),
        ([key("laboratory")], "VS1"),
    )
    verify = f"verify file --transaction {certificate['id']} --genesis"
    equal(cairn(verify, genesis, f"{EXAMPLES}/diamonds/report.txt")["valid"], True)
    privacy(appraisal, genesis)


def privacy(appraisal: Any, genesis: str) -> None:
    readers = ["buyer", "cutter", "regulator"]
    slots = appraisal["data"]["value"]["readers"]
    equal({it["reader"] for it in slots}, set(map(key, readers)))
    for reader in readers:
        [field] = cairn(f"open {appraisal['id']} --key {reader}.key")["fields"]
        equal(field["value"], 9400)

    status = cairn("erasure status")
    equal((status["complete"], status["erasure"]["signers"]), (True, [key("cutter")]))
    [customer] = [it["transaction_id"] for it in status["erasure"]["targets"]]
    receipt = run("cairn", "asset", "receipt", customer)
    assert key("cutter") in receipt and "Sample Customer" not in receipt, receipt
    Path("receipt.json").write_text(receipt)
    equal(cairn("verify receipt receipt.json --genesis", genesis)["valid"], True)


def energy() -> None:
    check_refusals(
        run(f"{EXAMPLES}/energy/run.sh"), ["CLASS_ISSUER", "ESCROW_", "3800"]
    )
    supply = cairn("asset supply kwh/W-01")
    equal(
        [supply[it] for it in ("issued", "retired", "circulating")],
        ["17000", "1200", "15800"],
    )
    equal(balance("wind-park", "kwh/W-01"), [11500, 0, 500])
    equal(balance("buyer", "kwh/W-01"), [3800, 500, 0])
    equal(balance("wind-park", "eur"), [120, 0, 0])
    equal(balance("solar-farm", "kwh/S-01"), [3000, 0, 0])
    rows = csv.DictReader(
        Path("statement.csv").read_text(encoding="utf-8-sig").splitlines()
    )
    equal(
        [(row["kind"], int(row["own"]), int(row["escrow_in"])) for row in rows],
        [
            ("opening", 0, 0),
            ("received", 4000, 0),
            ("escrowed", 4000, 1000),
            ("claimed", 5000, 0),
            ("escrowed", 5000, 500),
            ("retired", 3800, 500),
            ("closing", 3800, 500),
        ],
    )


def answers(script: str) -> list[Any]:
    """What a gateway has answered to a script."""
    assert os.environ["GATEWAY"]
    lines = run(f"{EXAMPLES}/{script}").splitlines()
    return [json.loads(line) for line in lines if line.startswith("{")]


def recall() -> None:
    *_, made, freeze, stone, sale = answers("diamonds/recall.sh")
    holders = {
        row["data"]["serial"]: [holder["accounts"] for holder in row["holders"]]
        for row in made["items"]
    }
    equal(holders, {"R-7a": [], "P-7a": [["jeweller"]], "P-7b": [["collector"]]})
    equal(len(freeze["frozen_descendants"]), 3)
    equal((stone["status"], sale["code"]), ("frozen", "FROZEN"))


def admission() -> None:
    found = answers("energy/admission.sh")
    equal([row["code"] for row in found if "code" in row], ["CLASS_RECEIVER"] * 2)
    equal(found[-1]["items"][0]["amount"], "2.500")


def consignment() -> None:
    said = run(f"{EXAMPLES}/consignment/run.sh")
    causes = ["has a price", "is revoked", "119.50 left", "KEY_REPLACED", "replacement"]
    check_refusals(said, causes)
    money = [balance(it, "chf")[0] for it in ("artist", "gallery", "collector")]
    equal(money, [400_000 - 18_050, 100_000 + 18_050, 500_000])
    sold = cairn("balance --owner collector --asset", "artwork/Harbour at Dawn")
    equal(sold["own"], "1")
    equal(key("artist-2"), key("artist"))
    equal(
        cairn("key signer artist")["signer"], cairn("key show artist-2.key")["signer"]
    )
    listed = run(
        "cairn",
        "--profile=profile.toml",
        "--output=json",
        "asset",
        "allowance",
        "list",
        "--owner=artist",
    )
    found = [(it["status"], it["left"]) for it in map(json.loads, listed.splitlines())]
    ended = [("used_up", "0"), ("revoked", "0"), ("key_replaced", "0")]
    equal(found, [*ended, ("in_force", "1")])


def new_directory(name: str) -> Path:
    directory = Path(sys.argv[1], name)
    directory.mkdir()
    return directory


with contextlib.chdir(new_directory("diamonds")):
    diamonds(sys.argv[2])
with contextlib.chdir(new_directory("energy")):
    energy()
with contextlib.chdir(new_directory("consignment")):
    consignment()
recall()
admission()
