"""Performs the operations of the clients' specification with the `cairn` command: one JSON line in, one out."""

import json
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from cairn_client import address_of

Step = dict[str, Any]

# The words of each operation. `{field}` stands for a field of the step, and the other fields are flags.
COMMANDS = {
    "create": "asset create",
    "issue": "asset issue {issue} {amount}",
    "transfer": "asset transfer",
    "retire": "asset retire {asset} {retire}",
    "escrow": "escrow create {asset} {amount}",
    "claim": "escrow claim {id}",
    "refund": "escrow refund {id}",
    "cancel": "escrow cancel {id}",
    "reverse": "asset reverse {id}",
    "move": "asset move {asset} {amount}",
    "split": "asset split {asset}:{retire}",
    "offer": "swap offer",
    "accept": "swap accept -",
    "declare": "class create {name}",
    "redeclare": "class update {name}",
    "accept_rules": "record accept {id}",
    "attest": "attest {subject} {about}",
    "revoke": "attest revoke {id}",
    "freeze": "authority freeze",
    "freeze_asset": "authority freeze --no-descendants",
    "unfreeze": "authority unfreeze",
    "recall": "authority freeze --descendants",
    "end_recall": "authority unfreeze --descendants",
    "reassign": "authority reassign",
    "withdraw": "authority withdraw",
    "hand_over": "custody hand-over",
    "update_record": "record update {id}",
    "delete_record": "record delete {id}",
    "record": "record get {id}",
    "publish": "reader publish",
    "open": "open {id}",
    "erase": "erase {id} --yes",
    "vote": "policy vote",
    "balance": "balance",
    "statements": "attest list",
    "assets": "query assets --issuer {signer}",
    "search": "query text assets {words}",
    "verify_file": "verify file {file}",
    "digest": "digest",
    "verify_inclusion": "verify receipt {receipt}",
    "verify_extension": "verify digest {digest}",
}
FLAGS = {
    "by": "key",
    "issuer": "key",
    "cosigner": "key",
    "add_editors": "add-editor",
    "remove_editors": "remove-editor",
    "key": "idempotency-key",
    "file": "attach",
    "parts": "part",
    "issuers": "issuer",
    "data_schema": "schema",
    "escrow_until": "deadline",
    "until": "deadline",
    "from": "owner",
    "ledger": "to-ledger",
    "receiver": "to",
}


def in_terms_of_flags(step: Step) -> Step:
    """The step as the command divides it into operations and arguments."""
    for field, do in {"issue": "issue", "escrow_until": "escrow", "retire": "retire"}.items():
        if field in step and step["do"] != "split":
            step["do"] = do
    if "to" in step:
        step["to"] = [(with_addresses(owner), amount) for owner, amount in step["to"]]
    if "receiver" in step:
        step["receiver"] = with_addresses(step["receiver"])
    if step["do"] == "freeze" and "owner" in step:
        step["owner"] = with_addresses(step["owner"])
    elif step["do"] == "freeze":
        step["do"] = "freeze_asset"
    if step["do"] in ("claim", "move", "reassign", "withdraw"):
        step.setdefault("amount", "all")
    if step["do"] in ("issue", "escrow", "split") and "to" in step:
        [(step["to"], step["amount"])] = step["to"]
    elif "to" in step:
        step["to"] = [f"{owner}:{amount}".replace(":everything", ":all") for owner, amount in step["to"]]
    if "give" in step:
        if "metadata" in step:
            step["metadata"] = f"{step['get' if 'with' in step else 'give'][0]}={json.dumps(step['metadata'])}"
        step |= {side: "{}:{}".format(*step[side]) for side in ("give", "get")}
    if "about" in step:
        step["subject"] = "key" if step["about"].strip("0123456789abcdef") else "asset"
    if "classes_only" in step:
        step["assets"] = "classes-only" if step.pop("classes_only") else "any"
    if "kms" in step:
        step["by"] = signer_file(Path(step["by"]), step.pop("kms"))
    if step["do"] == "balance" and "until" in step:
        step["at"] = step.pop("until")
    if authority := step.get("authority"):
        step |= {"authority": [with_addresses(it) for it in authority["keys"]], "authority_may": authority["may"]}
    if isinstance(step.get("receivers"), dict):
        step["receivers"] = f"attested:{step['receivers']['attested']}"
    step.pop("attestation", None)
    if editors := step.pop("editors", None):
        step |= {"editor": editors.get("keys", []), "issuers_edit": editors.get("issuers", False)}
    for name in step.keys() & {"issuers", "editor", "add_editors"}:
        step[name] = [with_addresses(it) for it in step[name]]
    step["erasable_by"] = step.pop("erasure", {}).get("by", [])
    return step | {"seal": [f"{field}={reader}" for field, reader in step.get("seal", {}).items()]}


def with_addresses(owners: str) -> str:
    """The command pays a new key only by its address."""
    return re.sub(r"\b\w{43,44}\b", lambda key: address_of(key[0]), owners)


def public_key(key: Path) -> str:
    return key.read_text().split("public key: ")[1].split()[0]


def signer_file(key: Path, works: bool) -> str:
    """A program with the key file stands in for a KMS."""
    signs = "import sys, cairn_client as c; sys.stdout.buffer.write(c.SigningKey.read(sys.argv[1]).sign(sys.stdin.buffer.read()))"
    command = [sys.executable, "-c", signs if works else "exit('the KMS is down')", str(key)]
    public, path = public_key(key), key.with_suffix(".signer")
    path.write_text(f'public_key = "{public}"\ncommand = {json.dumps(command)}\ntimeout_seconds = 300\n')
    return str(path)


def prepare_all(step: Step, connection: str) -> Step:
    def run(line: str, text: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run([sys.argv[1], *line.split()], input=text, capture_output=True, text=True, check=False)

    signed = []
    for it in step["steps"]:
        [(receiver, amount)] = it["to"]
        flags = f"--idempotency-key={it['key']}" if "key" in it else ""
        flags += f" --metadata={json.dumps(it['metadata'], separators=(',', ':'))}" if "metadata" in it else ""
        prepared = run(
            f"tx prepare {connection} {flags} --owner={public_key(Path(step['by']))} --asset={it['asset']} --to={with_addresses(receiver)}:{amount}"
        )
        if prepared.returncode:
            return {"error": prepared.stderr}
        signed.append(run(f"tx sign - --key={step['by']}", prepared.stdout).stdout.strip())
    reports = map(json.loads, run(f"tx send - {connection} --output=json", "\n".join(signed)).stdout.splitlines())
    results = [{"ids": [it["id"]]} if it["status"] == "committed" else {"error": json.dumps(it)} for it in reports]
    return {"results": results}


def perform(step: Step, connection: str) -> Step:
    if step["do"] == "prepare_all":
        return prepare_all(step, connection)
    if step["do"] == "together":
        with ThreadPoolExecutor(len(step["steps"])) as pool:
            return {"results": list(pool.map(lambda it: perform(it, connection), step["steps"]))}
    step.pop("cancel_ms", None)
    step = in_terms_of_flags(step)
    do, offer = step.pop("do"), step.pop("offer", "")
    line = [sys.argv[1], *(it.format(**step) for it in COMMANDS[do].split()), connection, "--output=json"]
    for name, values in step.items():
        for it in values if isinstance(values, list) else [values]:
            if name in ("records", "idempotent", "keep_version", "admits", "conserved_amounts"):
                line.append(f"--{name.replace('_', '-')}")
            elif f"{{{name}}}" not in COMMANDS[do]:
                line.append(
                    f"--{FLAGS.get(name, name).replace('_', '-')}={it if isinstance(it, str) else json.dumps(it)}"
                )
    ran = subprocess.run(line, input=offer, capture_output=True, text=True, check=False)
    if ran.returncode:
        return {"error": ran.stderr + ran.stdout}
    return (
        {"offer": ran.stdout}
        if do == "offer"
        else result(do, [json.loads(it) for it in re.split(r"(?m)^(?=\{)", ran.stdout) if it.strip()])
    )


def result(do: str, rows: list[Step]) -> Step:
    match do:
        case "balance":
            return {"value": sum(int(it["own"]) for it in rows)}
        case "statements" | "assets" | "search":
            return {"value": [it["id"] for it in rows]}
        case "verify_file":
            return {"value": [it["transaction_id"] for it in rows[0]["attachments"]]}
        case "digest" | "verify_extension":
            return {"value": rows[0]["digest"]}
        case "verify_inclusion":
            return {"value": rows[0]["transaction_id"]}
        case "open":
            return {"value": rows[0]["fields"][0]["value"]}
        case "vote":
            return {"value": rows[0]["in_force"]}
        case "freeze" | "freeze_asset" | "unfreeze" | "reassign" | "withdraw":
            return {"value": len(rows[0]["transactions"])}
        case "recall" | "end_recall":
            return {"value": len(rows[0]["frozen_descendants"])}
        case "accept_rules":
            return {"value": int(rows[0]["outcome"] == "committed")}
        case "hand_over":
            return {"value": int("transaction_id" in rows[0])}
        case "record":
            return {"value": [rows[0]["revision"], "deleted" if rows[0]["deleted"] else rows[0]["data"]]}
        case "move" | "publish" | "erase":
            return {}
    return {"ids": [it["transaction_id"] for it in rows[0].get("members", rows)]}


def main() -> None:
    connection = ""
    for step in map(json.loads, sys.stdin):
        if step["do"] == "connect":
            connection = f"--shards={step['shards']}" if "shards" in step else f"--url={step['urls']}"
        print(json.dumps({} if step["do"] == "connect" else perform(step, connection)), flush=True)


main()
