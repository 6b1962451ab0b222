"""Performs the operations of the clients' specification with the Python library: one JSON line in, one out."""

import asyncio
import json
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import cairn_client as cairn

Step = dict[str, Any]


class Kms:
    """A stand-in for a KMS: the library sees only `public` and `sign`."""

    def __init__(self, key: cairn.SigningKey, works: bool) -> None:
        self.public, self._key, self._works = key.public, key, works

    def sign(self, message: bytes, /) -> bytes:
        if not self._works:
            raise ValueError("the KMS is down")
        return self._key.sign(message)


def having(ledger: Any, id: str | None) -> Any:
    """The shard with a transaction, or else the first or only ledger."""
    if not isinstance(ledger, cairn.Shards):
        return ledger
    return ledger.shard(ledger.having(id)) if id else ledger.first


def value(result: Any) -> Any:
    return result.value if isinstance(result, cairn.OnShard) else result


def ids(result: Any) -> Step:
    sent = value(result)
    return {"ids": [it.id for it in (sent if isinstance(sent, list) else [sent])]}


def counted(result: Any) -> Step:
    sent = value(result)
    return {"value": len(sent) if isinstance(sent, list) else int(sent is not None)}


def in_shares(ledger: Any, step: Step) -> Step:
    """The step with shares in place of each amount that has a decimal point."""
    for share in step.get("to", []):
        if "." in str(share[1]):
            share[1] = ledger.to_shares(step.get("class") or step["asset"], share[1])
    return step


def draft(step: Step) -> Step:
    return {
        "to": step.get("to", ()),
        "metadata": step.get("metadata"),
        "idempotency_key": json.dumps(step["data"]) if step.get("idempotent") else step.get("key"),
        "seal": {field: [reader] for field, reader in step.get("seal", {}).items()},
        "files": [cairn.attachment(step["file"])] if "file" in step else (),
    }


def create(step: Step) -> cairn.Create:
    return cairn.Create(step.get("data"), class_=step.get("class"), issue=step.get("issue"), **draft(step))


def transfer(ledger: Any, step: Step) -> cairn.Transfer:
    fields, (owner, amount) = draft(step), step.get("to", [("", 0)])[0]
    if "escrow_until" in step:
        fields |= {"to": (), "escrow": cairn.Escrow(owner, amount, step["escrow_until"])}
    elif amount == "everything":
        fields |= {"to": (), "everything_to": owner}
    asset = step["asset"] if len(step["asset"]) == 64 else ledger.resolve(step["asset"])
    return cairn.Transfer(asset, retire=step.get("retire", 0), merge_metadata=step.get("merge_metadata"), **fields)


def swap(step: Step, paid: str) -> cairn.Swap:
    metadata = {step[paid][0]: step["metadata"]} if "metadata" in step else {}
    return cairn.Swap(give=dict([step["give"]]), get=dict([step["get"]]), metadata=metadata)


def definition(step: Step) -> Step:
    own = ("do", "by", "seal", "kms", "cosigner", "add_editors", "remove_editors")
    sealed = [{"field": field, "readers": [it]} for field, it in step.get("seal", {}).items()]
    return {name: it for name, it in step.items() if name not in own} | ({"sealed": sealed} if sealed else {})


def redeclare(client: cairn.Client, step: Step, key: cairn.Signer) -> Step:
    changes = definition(step)
    name = changes.pop("name")
    if step.keys() & {"add_editors", "remove_editors"}:
        keys = client.class_to_change(name).get("editors", {}).get("keys", []) + step.get("add_editors", [])
        changes["editors"] = {"keys": [it for it in keys if it not in step.get("remove_editors", [])]}
    more = [cairn.SigningKey.read(step["cosigner"])] if "cosigner" in step else []
    return ids(client.change_class(name, changes, key, *more))


def keep_register(ledger: Any, step: Step, key: cairn.Signer) -> Step:
    def exchange_data(records: cairn.RecordTransaction) -> None:
        first, second = (records.get(step[it])["data"] or {} for it in ("id", "with"))
        records.set(step["id"], second)
        records.set(step["with"], first)

    match step["do"]:
        case "freeze" | "unfreeze" as name:
            target = step.get("class") or step["asset"]
            return counted(getattr(ledger, name)(target, key, reason=step["reason"], owner=step.get("owner")))
        case "recall" | "end_recall" as name:
            return {"value": len(getattr(ledger, name)(step["asset"], key, reason=step["reason"]).frozen)}
        case "reassign" | "withdraw" as name:
            names = {
                "from": "from_",
                "receiver": "to",
                "key": "idempotency_key",
                "reason": "reason",
                "amount": "amount",
            }
            taking = {"amount": "everything"} | {names[it]: step[it] for it in names if it in step}
            return counted(getattr(ledger, name)(step["asset"], key, **taking))
        case "hand_over":
            return counted(ledger.hand_over(step["asset"], key, to=step["receiver"]))
        case "update_record":
            keeps = step.get("keep_version", False)
            return ids(ledger.update_record(step["id"], step["revision"], step["data"], key, keep_version=keeps))
        case "accept_rules":
            return counted(ledger.accept_rules(step["id"], key))
        case "delete_record":
            return ids(ledger.delete_record(step["id"], step["revision"], key))
        case "exchange_data":
            return ids(having(ledger, step["id"]).transact(exchange_data, key)[1])
    raise NotImplementedError(step["do"])


def write(ledger: Any, step: Step, key: cairn.Signer) -> Step:
    if "/" in step.get("id", ""):
        step["id"] = ledger.resolve_for_change(step["id"])
    client, reader_file = having(ledger, step.get("id")), Path(step["by"]).with_suffix(".reader")
    match step["do"]:
        case "create":
            return ids(ledger.create(create(step), key))
        case "transfer":
            return ids(ledger.transfer(transfer(ledger, step), key))
        case "split":
            shared = {name: step[name] for name in ("class", "to") if name in step}
            parent = cairn.Transfer(step["asset"], retire=step["retire"], idempotency_key=step.get("key"))
            issuer = cairn.SigningKey.read(step["issuer"]) if "issuer" in step else None
            return ids(ledger.split(parent, [create(shared | {"data": it}) for it in step["parts"]], key, issuer))
        case "offer":
            return {
                "offer": value(ledger.offer(swap(step, "get"), key, to=step["with"], until=step["until"])).to_json()
            }
        case "accept":
            return ids(ledger.accept(cairn.Group.read(step["offer"]), swap(step, "give"), key))
        case "declare":
            return ids(client.declare_class(definition(step), key))
        case "redeclare":
            return redeclare(client, step, key)
        case "attest":
            return ids(ledger.attest(step["about"], create(step), key))
        case "claim":
            return ids(client.claim(step["id"], key, amount=step.get("amount", "everything")))
        case "reverse" if "cosigner" in step:
            return ids(client.reverse(step["id"], key, cairn.SigningKey.read(step["cosigner"])))
        case "revoke" | "refund" | "cancel" | "reverse":
            return ids(getattr(client, step["do"])(step["id"], key))
        case "open":
            return {"value": client.open(step["id"], cairn.ReaderKeys.read(reader_file))[step["field"]].value}
        case "vote":
            return {"value": client.vote_for_policy(key, classes_only=step["classes_only"], class_makers=None)}
        case "move":
            ledger.move(
                cairn.Move(
                    step["asset"],
                    to_ledger=step["ledger"],
                    to=step["receiver"],
                    amount=step["amount"],
                    metadata=step.get("metadata"),
                    idempotency_key=step.get("key"),
                ),
                key,
            )
        case "publish":
            client.publish_reader_key(cairn.ReaderKeys.add_to(reader_file), key)
        case "erase":
            client.erase(cairn.Erase(transactions=[step["id"]]), key)
        case _:
            return keep_register(ledger, step, key)
    return {}


def read(ledger: Any, step: Step) -> object:
    client = having(ledger, step.get("asset"))
    match step["do"]:
        case "balance":
            found = ledger.balance(
                step["owner"], step["asset"], **{it: step[it] for it in ("as_of", "until") if it in step}
            )
            return getattr(found, "total", found)
        case "record":
            found = value(ledger.record(step["id"]))
            return [found["revision"], "deleted" if found["deleted"] else found["data"]]
        case "statements":
            return [it["id"] for it in client.statements(about=step["asset"])]
        case "assets":
            return [it["id"] for it in client.assets(issuer=step["signer"])]
        case "search":
            return [it["id"] for it in client.search(step["words"]).items]
        case "first_event":
            return next(iter(client.stream(from_=1, public_key=step["owners"], events="transaction")))["id"]
        case "digest":
            return str(client.digest(cairn.Trust.read(step["trust"])).proven.digest)
        case "verify_inclusion":
            receipt, digest = Path(step["receipt"]).read_bytes(), cairn.Digest.parse(step["digest"])
            return client.verify_inclusion(receipt, digest).proven.transaction_id
        case "verify_extension":
            old, trust = cairn.Digest.parse(step["digest"]), cairn.Trust.read(step["trust"])
            return str(client.verify_extension(old, trust).proven.digest)
        case "verify_file":
            file, trust = cairn.attachment(step["file"]), cairn.Trust.read(step["trust"])
            return [
                it.proven.transaction_id
                for it in client.verify_file(file, trust, **{it: step[it] for it in ("asset", "signer") if it in step})
            ]
    raise NotImplementedError(step["do"])


def prepare_all(ledger: Any, step: Step) -> list[Step]:
    key, client = cairn.SigningKey.read(step["by"]), having(ledger, step["steps"][0]["asset"])
    prepared = [client.prepare_transfer(transfer(ledger, it), key.public) for it in step["steps"]]
    reports = client.send_all([it.sign(key).signed() for it in prepared])
    return [{"ids": [it["id"]]} if it["status"] == "committed" else {"error": it["reason"]["code"]} for it in reports]


async def cancelling(connection: Step, steps: list[Step]) -> list[Step]:
    """Only asyncio cancels a call. These steps are payments."""

    async def pay(step: Step) -> Step:
        call = ledger.transfer(transfer(ledger, step), cairn.SigningKey.read(step["by"]))
        try:
            return ids(await asyncio.wait_for(call, step["cancel_ms"] / 1000 if "cancel_ms" in step else None))
        except TimeoutError:
            return {"error": "cancelled"}
        except cairn.CairnError as error:
            return failure(error)

    ledger: Any = (
        cairn.AsyncShards(connection["shards"]) if "shards" in connection else cairn.AsyncClient(connection["urls"])
    )
    async with ledger:
        return await asyncio.gather(*map(pay, steps))


def failure(error: Exception) -> Step:
    return {"error": f"{type(error).__name__} {getattr(error, 'code', '')} {error}"}


def perform(ledger: Any, connection: Step, step: Step) -> Step:
    try:
        if step["do"] == "together" and any("cancel_ms" in it for it in step["steps"]):
            return {"results": asyncio.run(cancelling(connection, step["steps"]))}
        if step["do"] == "together":
            with ThreadPoolExecutor(len(step["steps"])) as pool:
                return {"results": list(pool.map(lambda it: perform(ledger, connection, it), step["steps"]))}
        if step["do"] == "prepare_all":
            return {"results": prepare_all(ledger, step)}
        if "by" in step:
            key = cairn.SigningKey.read(step["by"])
            return write(ledger, in_shares(ledger, step), Kms(key, step["kms"]) if "kms" in step else key)
        return {"value": read(ledger, step)}
    except (cairn.CairnError, ValueError, TypeError, AttributeError) as error:
        return failure(error)


def main() -> None:
    ledger: Any = None
    connection: Step = {}
    for step in map(json.loads, sys.stdin):
        if step["do"] == "connect":
            connection = step
            ledger = cairn.Shards(step["shards"]) if "shards" in step else cairn.Client(step["urls"])
        print(json.dumps({} if step is connection else perform(ledger, connection, step)), flush=True)


main()
