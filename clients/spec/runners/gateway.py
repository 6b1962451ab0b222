"""Performs the operations of the clients' specification through `cairn gateway`: one JSON line in, one out.

The player's key files become existing accounts, so the gateway is started again when a step has a new signer.
"""

import hashlib
import http.client
import json
import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode
from uuid import uuid4

from cairn_client import SigningKey, address_of, attachment

Step = dict[str, Any]

# All processes need the same reader keys.
SECRET = "5e" * 32
MOVES_SHARES = re.compile(
    "issues|transfers|transfer-groups|reversals|retirements|splits|holds.*|reassignments|withdrawals|offers"
)
# A stand-in for a KMS.
SIGNER = "import sys, cairn_client as it; print(it.SigningKey.read(sys.argv[1]).sign(sys.stdin.buffer.read()).hex())"


class ProblemError(Exception):
    pass


class Gateway:
    def __init__(self, cairn: str, connection: Step) -> None:
        self.cairn, self.connection, self.port = cairn, connection, 0
        self.accounts: dict[str, str] = {}
        self.record_classes: set[str] = set()
        self.process: subprocess.Popen[bytes] | None = None

    def admit(self, steps: list[Step]) -> None:
        """Makes sure that it runs, and has the signers of these steps."""
        steps = steps + [write for step in steps for write in step.get("steps", ())]
        accounts = self.accounts | {account(it): key_file(it) for it in steps if "by" in it}
        further = [step[role] for step in steps for role in ("cosigner", "issuer") if role in step]
        accounts |= {account({"by": file}): file for file in further}
        if accounts == self.accounts and self.process:
            return
        self.stop()
        self.accounts = accounts
        folder = Path(next(iter(accounts.values()))).parent / f"gateway-{os.getpid()}"
        folder.mkdir(exist_ok=True)
        (folder / "secret").write_text(SECRET)
        lines = ['secret_file = "secret"', f'fingerprint = "{hashlib.sha256(SECRET.encode()).hexdigest()[:16]}"']
        lines += ["[api]", 'anonymous = ["read", "write"]']
        # A write starts the signer several times, which is slow on a busy machine.
        lines += ["[api.limits]", "request_timeout_s = 600"]
        lines += ["[accounts]", *(f'"{name}" = "{file}"' for name, file in accounts.items())]
        (folder / "gateway.toml").write_text("\n".join(lines))
        shards, urls = self.connection.get("shards"), self.connection["urls"]
        flags = [f"--config={folder}/gateway.toml", "--listen=127.0.0.1:0", "--profile=/dev/null"]
        flags.append(f"--shards={shards}" if shards else f"--url={urls}")
        with (folder / "log").open("w") as log:
            command = [self.cairn, "gateway", *flags]
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        while not (found := re.search(r"listens.*127\.0\.0\.1:(\d+)", said := (folder / "log").read_text())):
            assert self.process.poll() is None, said
            time.sleep(0.01)
        self.port = int(found[1])

    def shards(self) -> list[Step]:
        """For each shard, the parameters that let a read pass through to it."""
        if "shards" not in self.connection:
            return [{}]
        return [{"shard": shard["name"]} for shard in json.loads(Path(self.connection["shards"]).read_text())["shards"]]

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def call(self, method: str, path: str, body: Step | None = None, headers: Step | None = None) -> Step:
        given = {name: str(it) for name, it in (headers or {}).items() if it is not None}
        text = None if body is None else json.dumps(body)
        with closing(http.client.HTTPConnection("127.0.0.1", self.port)) as connection:
            connection.request(method, path, text, given | {"Content-Type": "application/json"})
            response = connection.getresponse()
            answer: Step = json.load(response)
        if response.status not in (200, 207):
            raise ProblemError(words(answer))
        return answer

    def post(self, path: str, step: Step, body: Step) -> Step:
        needs_key = body.get("atomic", bool(MOVES_SHARES.fullmatch(path)))
        key = key_of(step) if needs_key else step.get("key")
        return self.call("POST", f"/v1/{path}", body, {"Idempotency-Key": key})


def key_of(step: Step) -> str:
    """A step without an idempotency key is a new payment each time, but a hold ends once, and so does a payment."""
    is_once = step.get("do") in ("claim", "refund", "cancel", "reverse")
    return str(step.get("key", f"{step['do']} {step['id']} {step.get('amount')}" if is_once else uuid4()))


def words(problem: Step) -> str:
    return f"{problem['code']} {problem['detail']}"


def account(step: Step) -> str:
    path = Path(step["by"])
    return f"{path.parent.name}:{path.stem}"


def key_file(step: Step) -> str:
    if "kms" not in step:
        return str(step["by"])
    command = [sys.executable, "-c", SIGNER, step["by"]] if step["kms"] else ["false"]
    file = Path(step["by"]).with_suffix(f".signer-{step['kms']}")
    public = SigningKey.read(step["by"]).public
    file.write_text(f'public_key = "{public}"\ncommand = {json.dumps(command)}\ntimeout_seconds = 300\n')
    return str(file)


def seals(step: Step) -> list[Step]:
    return [{"field": field, "reader_addresses": [reader]} for field, reader in step.get("seal", {}).items()]


def notes(step: Step) -> Step:
    files = {"files": [attachment(step["file"])]} if "file" in step else {}
    merges = {"merge_metadata": step["merge_metadata"]} if "merge_metadata" in step else {}
    return {"metadata": step.get("metadata"), "seal": seals(step)} | files | merges


def class_of(step: Step) -> Step:
    return {"class": step["class"]} if "class" in step else {}


def recipients(step: Step) -> list[Step]:
    return [{"to_address": as_address(owner), "amount": str(amount)} for owner, amount in step.get("to", ())]


def as_address(owner: str) -> str:
    """An address stays as it is, because the gateway must find a mistyped one."""
    return owner if owner.startswith("cairn1") else address_of(owner)


def addresses(step: Step, name: str) -> list[str]:
    return [as_address(key) for key in step.get(name) or ()]


def ids(answer: Step) -> Step:
    return {"ids": [answer["transaction_id"]]}


def create(gateway: Gateway, step: Step) -> Step:
    issuer, to = account(step), recipients(step)
    if "issue" in step:
        return gateway.post("issues", step, {"asset": step["issue"], "issuer": issuer} | to[0] | notes(step))
    content = {"data": step["data"]} | class_of(step) | notes(step)
    if step.get("class") in gateway.record_classes:
        return gateway.post("records", step, content | {"owner": issuer})
    if len(to) < 2:
        return gateway.post("assets", step, content | {"issuer": issuer} | (to[0] if to else {}))
    # A creation has one recipient, so the issuer passes the shares on.
    made = gateway.post("assets", step, content | {"issuer": issuer, "amount": str(sum(it for _, it in step["to"]))})
    transfer(gateway, {"by": step["by"], "asset": made["asset_id"], "to": step["to"], "metadata": step.get("metadata")})
    return made


def transfer(gateway: Gateway, step: Step) -> Step:
    payment, to = {"asset": step["asset"], "from": account(step)} | notes(step), recipients(step)
    if "retire" in step:
        return gateway.post("retirements", step, payment | {"amount": str(step["retire"])})
    if "escrow_until" in step:
        return gateway.post("holds", step, payment | to[0] | {"until": time_text(step["escrow_until"])})
    if len(to) == 1:
        return gateway.post("transfers", step, payment | to[0])
    return dict(gateway.post("transfer-groups", step, {"transfers": [payment | it for it in to]})["items"][0])


def listed_transfer(step: Step) -> Step:
    """One transfer of a group or a list."""
    [recipient] = recipients(step)
    return {"asset": step["asset"], "from": account(step)} | recipient | notes(step)


def group(gateway: Gateway, step: Step) -> Step:
    done = gateway.post("transfer-groups", step, {"transfers": [listed_transfer(member) for member in step["steps"]]})
    return {"ids": [member["transaction_id"] for member in done["items"]]}


def write_list(gateway: Gateway, step: Step) -> Step:
    writes = [
        {"transfer": listed_transfer(write), "idempotency_key": None if step["atomic"] else key_of(write)}
        for write in step["steps"]
    ]
    items = gateway.post("writes", step, {"atomic": step["atomic"], "writes": writes})["items"]
    if step["atomic"]:
        return {"ids": [item["result"]["transaction_id"] for item in items]}
    return {"results": [ids(it["result"]) if "result" in it else {"error": words(it["problem"])} for it in items]}


def close(gateway: Gateway, step: Step) -> Step:
    answer = gateway.call("POST", f"/v1/accounts/{account(step)}/closed-keys", {"key": step["key"]})
    return {"closed": answer["closed"], "id": None if answer["closed"] else answer["transactions"][0]["transaction_id"]}


def split(gateway: Gateway, step: Step) -> Step:
    shared = class_of(step) | next(iter(recipients(step)), {"amount": "1"})
    body = {"asset": step["asset"], "from": account(step), "amount": str(step["retire"])}
    body |= {"issuer": account({"by": step.get("issuer", step["by"])})}
    made = gateway.post("splits", step, body | {"parts": [shared | {"data": data} for data in step["parts"]]})
    return {"ids": [member["transaction_id"] for member in made["retirements"] + made["parts"]]}


def leg(step: Step, side: str, paid: str) -> Step:
    """One asset of a swap. The side `paid` has the metadata."""
    asset, amount = step[side]
    notes = {"metadata": step["metadata"]} if side == paid and "metadata" in step else {}
    return {"asset": asset, "amount": str(amount)} | notes


def offer(gateway: Gateway, step: Step) -> Step:
    given = leg(step, "give", "get") | {"from": account(step), "to_address": address_of(step["with"])}
    asked = leg(step, "get", "get") | {"from_address": step["with"], "to": account(step)}
    body = {"writes": [{"transfer": given}], "asks": [asked], "until": time_text(step["until"])}
    return {"offer": gateway.post("offers", step, body)["offer"]}


def accept(gateway: Gateway, step: Step) -> Step:
    agreement = {"account": account(step), "gives": [leg(step, "give", "give")], "gets": [leg(step, "get", "give")]}
    signed = gateway.post("offers/countersign", step, {"offer": step["offer"], "accounts": [agreement]})
    return {"ids": [member["transaction_id"] for member in signed["items"]]}


def hand_over(gateway: Gateway, step: Step) -> int:
    """The number of transactions. The gateway refuses a handover that changes nothing."""
    try:
        gateway.post(
            "handovers", step, {"asset": step["asset"], "by": account(step), "to_address": address_of(step["receiver"])}
        )
    except ProblemError as error:
        if "is the custodian already" in str(error):
            return 0
        raise
    return 1


def exchange_data(gateway: Gateway, step: Step) -> Step:
    first, second = (gateway.call("GET", f"/v1/records/{step[name]}") for name in ("id", "with"))
    updates = [
        {"id": own["id"], "if_match": f'"{own["revision"]}"', "owner": account(step), "data": other["data"]}
        for own, other in ((first, second), (second, first))
    ]
    done = gateway.post("writes", step, {"atomic": True, "writes": [{"update_record": update} for update in updates]})
    return {"ids": [item["result"]["transaction_id"] for item in done["items"]]}


def time_text(unix_ms: int) -> str:
    return datetime.fromtimestamp(unix_ms / 1000, UTC).isoformat()


def declare(gateway: Gateway, step: Step) -> Step:
    own = ("do", "by", "seal", "issuers", "add_editors", "remove_editors")
    body = {name: it for name, it in step.items() if name not in own}
    body |= {"administrator": account(step), "issuer_addresses": addresses(step, "issuers"), "sealed": seals(step)}
    if "authority" in step:
        body["authority"] = {"address": as_address(step["authority"]["keys"][0]), "may": step["authority"]["may"]}
    if "editors" in step:
        body["editors"] = {"addresses": addresses(step["editors"], "keys"), "issuers": step["editors"].get("issuers")}
    if isinstance(step.get("receivers"), dict):
        body |= {"receivers": "attested", "attested_by": step["receivers"]["attested"]}
    if "cosigner" in step:
        body["cosigner"] = account({"by": step["cosigner"]})
    if step.get("records"):
        gateway.record_classes.add(step["name"])
    return gateway.post("classes", step, body)


def redeclare(gateway: Gateway, step: Step) -> Step:
    height = gateway.call("GET", "/api/v2/status?current=true")["height"]
    current = gateway.call("GET", f"/api/v2/classes/{step['name']}?min_height={height}")
    if "add_editors" in step or "remove_editors" in step:
        editors = current["definition"].get("editors", {}).get("keys", []) + step.get("add_editors", [])
        step["editors"] = {"keys": [it for it in editors if it not in step.get("remove_editors", [])]}
    return declare(gateway, step | {"version": current["version"] + 1})


def act(gateway: Gateway, step: Step) -> Step:
    body = {"authority": account(step), "reason": step["reason"], "asset": step.get("asset")}
    if "attestation" in step:
        return gateway.post(f"attestations/{body.pop('asset')}/withdraw", step, body)
    if "recall" in step["do"]:
        return gateway.post("freezes" if step["do"] == "recall" else "unfreezes", step, body | {"descendants": True})
    if "freeze" in step["do"]:
        owner = address_of(step["owner"]) if "owner" in step else None
        return gateway.post(f"{step['do']}s", step, body | {"class": step.get("class"), "account_address": owner})
    body |= {"from_address": step["from"], "amount": str(step.get("amount") or balance(gateway, step["from"], step))}
    if step["do"] == "withdraw":
        return gateway.post("withdrawals", step, body)
    return gateway.post("reassignments", step, body | {"to_address": address_of(step["receiver"])})


def balance(gateway: Gateway, owner: str, step: Step) -> int:
    """The player's owners are bare keys, so this passes through. The gateway keeps an asset's shares at its home."""
    asset = gateway.call("GET", f"/v1/assets/{quote(step['asset'], safe='')}")["asset_id"]
    return sum(balance_on(gateway, shard, owner, step | {"asset": asset}) for shard in gateway.shards())


def balance_on(gateway: Gateway, shard: Step, owner: str, step: Step) -> int:
    if "until" in step:
        query = urlencode(shard | {"asset_id": step["asset"], "until": step["until"]})
        return sum(
            int(row["own"]) for row in gateway.call("GET", f"/api/v2/accounts/{owner}/balances?{query}")["items"]
        )
    height = gateway.call("GET", f"/api/v2/status?{urlencode(shard | {'current': 'true'})}")["height"]
    query = urlencode(shard | {"public_key": owner, "asset_id": step["asset"], "spent": "false", "min_height": height})
    return sum(int(it["amount"]) for it in gateway.call("GET", f"/api/v2/outputs?{query}")["items"])


def opened(gateway: Gateway, step: Step) -> object:
    value = gateway.call("GET", f"/v1/transactions/{step['id']}?reader={account(step)}")
    for name in step["field"].split("."):
        value = value[name]
    if isinstance(value, dict) and "sealed" in value:
        raise ProblemError("the field is not sealed for this reader")
    return value


def perform(gateway: Gateway, step: Step) -> Step:
    record, revision = f"/v1/records/{quote(step.get('id', ''), safe='')}", {"If-Match": f'"{step.get("revision")}"'}
    match step["do"]:
        case "create":
            return ids(create(gateway, step))
        case "transfer":
            return ids(transfer(gateway, step))
        case "group":
            return group(gateway, step)
        case "list":
            return write_list(gateway, step)
        case "close":
            return close(gateway, step)
        case "split":
            return split(gateway, step)
        case "offer":
            return offer(gateway, step)
        case "accept":
            return accept(gateway, step)
        case "exchange_data":
            return exchange_data(gateway, step)
        case "revoke":
            return ids(gateway.post(f"attestations/{step['id']}/revoke", step, {"issuer": account(step)}))
        case "hand_over":
            return {"value": hand_over(gateway, step)}
        case "declare":
            return ids(declare(gateway, step))
        case "redeclare":
            return ids(redeclare(gateway, step))
        case "reverse":
            return ids(gateway.post("reversals", step, {"transaction_id": step["id"], "by": account(step)}))
        case "accept_rules":
            accepted = gateway.post(f"records/{step['id']}/accept", step, {"owner": account(step)})
            return {"value": int("transaction_id" in accepted)}
        case "attest":
            about = "about_asset" if re.fullmatch("[0-9a-f]{64}", step["about"]) else "about_address"
            body = {"issuer": account(step), about: step["about"], "data": step["data"]} | class_of(step)
            return ids(gateway.post("attestations", step, body | notes(step)))
        case "claim" | "refund" | "cancel":
            end = "capture" if step["do"] == "claim" else "cancel"
            part = {"amount": str(step["amount"])} if "amount" in step else {}
            return ids(gateway.post(f"holds/{step['id']}/{end}", step, {"by": account(step)} | part))
        case "freeze" | "unfreeze" | "reassign" | "withdraw":
            return {"value": int("transaction_id" in act(gateway, step))}
        case "recall" | "end_recall":
            return {"value": len(act(gateway, step).get("frozen_descendants", ()))}
        case "update_record":
            body = {"owner": account(step), "data": step["data"], "keep_version": step.get("keep_version")}
            return ids(gateway.call("PUT", record, body, revision))
        case "delete_record":
            return ids(gateway.call("DELETE", f"{record}?owner={account(step)}", None, revision))
        case "record":
            found = gateway.call("GET", record)
            return {"value": [found["revision"], "deleted" if found["deleted"] else found["data"]]}
        case "publish":
            gateway.post(f"accounts/{account(step)}/reader-key", step, {})
            return {}
        case "open":
            return {"value": opened(gateway, step)}
        case "balance":
            return {"value": balance(gateway, step["owner"], step)}
    raise NotImplementedError(step["do"])


def outcome(gateway: Gateway, step: Step) -> Step:
    try:
        return perform(gateway, step)
    except ProblemError as error:
        return {"error": str(error)}


def main() -> None:
    gateway = Gateway(sys.argv[1], {})
    try:
        for step in map(json.loads, sys.stdin):
            result: Step = {}
            if step["do"] == "connect":
                gateway.stop()
                gateway = Gateway(sys.argv[1], step)
            elif step["do"] == "together":
                gateway.admit(step["steps"])
                with ThreadPoolExecutor(len(step["steps"])) as pool:
                    result = {"results": list(pool.map(outcome, [gateway] * len(step["steps"]), step["steps"]))}
            else:
                gateway.admit([step])
                result = outcome(gateway, step)
            print(json.dumps(result), flush=True)
    finally:
        gateway.stop()


main()
