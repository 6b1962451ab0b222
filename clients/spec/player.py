"""Plays one scenario through the runner of one client, and checks each step."""

import json
import re
import secrets
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from cairn_client import Client, Prepared, Share, SigningKey, Threshold, Transfer, attachment
from cairn_client.transaction import OutputReference, Unspent
from waiting import until

from ledgers import Ledger
from processes import Process
from proxies import Network

Step = dict[str, Any]

ERRORS = tomllib.loads(Path(__file__).with_name("errors.toml").read_text())
EXPECTATIONS = ("as", "gives", "fails", "may_fail", "unsent", "fault", "strikes", "processes", "commits")


class Player:
    def __init__(self, ledger: Ledger, network: Network, processes: list[Process]) -> None:
        self.ledger, self.network, self.processes = ledger, network, processes
        # Scenarios share a ledger, so each has keys, files and a name for its class of its own.
        self.name = f"c{secrets.token_hex(6)}"
        self.folder = ledger.folder.with_name(self.name)
        self.folder.mkdir()
        self.values: Step = {"name": self.name, "in_an_hour": int(time.time() + 3600) * 1000}
        # By signer and idempotency key, the transaction of a concurrent call.
        self.keyed: dict[tuple[str, str], str] = {}
        network.sent.clear()

    def play(self, steps: list[Step]) -> None:
        for number, step in enumerate(steps, 1):
            try:
                filled = self.filled(step)
                filled.pop("clients", None)
                if filled.pop("if", True) and not filled.pop("unless", False):
                    (self.check if "check" in step else self.operate)(filled)
            except Exception as error:
                raise AssertionError(f"step {number}, {step}: {error}") from error

    def filled(self, value: Any) -> Any:
        """The value with results and keys in place of their names."""
        if isinstance(value, dict):
            return {name: self.filled(it) for name, it in value.items()}
        if isinstance(value, list):
            return [self.filled(it) for it in value]
        if isinstance(value, str) and " $" in value:
            value = re.sub(r"(?<= )\$(\w+)", lambda word: str(self.values.get(word[1], word[0])), value)
        if not isinstance(value, str) or not (found := re.fullmatch(r"\$(\w+)(\.address|\.mistyped)?", value)):
            return value.replace("$name", self.name) if isinstance(value, str) else value
        if found[1] in self.values:
            return self.values[found[1]]
        key = SigningKey.read(self.key_file(found[1]))
        mistyped = key.address[:20] + ("q" if key.address[20] != "q" else "p") + key.address[21:]
        return {".address": key.address, ".mistyped": mistyped}.get(found[2], key.public)

    def key_file(self, name: str) -> Path:
        path = self.ledger.folder / "members/validator-0.key" if name == "member" else self.folder / f"{name}.key"
        if not path.exists():
            SigningKey.generate().write(path)
        return path

    def operation(self, step: Step) -> Step:
        """The step as a runner takes it."""
        operation = {name: it for name, it in step.items() if name not in EXPECTATIONS}
        operation |= {name: str(self.key_file(step[name])) for name in ("by", "issuer", "cosigner") if name in step}
        if "steps" in step:
            operation["steps"] = [self.operation(it) for it in step["steps"]]
        if "to" in step:
            operation["to"] = step["to"] * operation.pop("outputs", 1)
        if "file" in step:
            (self.folder / "file").write_text(self.name + step["file"])
            operation["file"] = str(self.folder / "file")
        if "receipt" in step:
            [receipt] = self.ledger.read(f"transactions/{step['receipt']}/receipt")
            (self.folder / "receipt").write_text(json.dumps(receipt))
            operation["receipt"] = str(self.folder / "receipt")
        if operation.pop("other_root", False):
            operation["digest"] = step["digest"][:-64] + "0" * 64
        if step.get("do") in ("verify_file", "digest", "verify_extension"):
            operation["trust"] = str(self.ledger.folder / "genesis.json")
        return operation

    def operate(self, step: Step) -> None:
        if step["do"] == "prune":
            return self.ledger.prune(self.key_file("filler"))
        if step["do"] == "upgrade":
            return self.ledger.upgrade()
        if step["do"] == "replace":
            return self.replace(step)
        if step["do"] == "create_signed":
            return self.create_signed(step)
        if step["do"] == "deliver":
            return self.network.deliver()
        if step["do"] == "give_nested":
            return self.give_nested(step)
        if step["do"] == "attach_as_spender":
            return self.attach_as_spender(step)
        if step["do"] == "demand_seal":
            return self.demand_seal(step)
        if step["do"] == "connect":
            for process in self.processes:
                process.reconnect(with_list=step.get("shard_list", True))
            return
        if "steps" in step:
            step["steps"] = [copy for it in step["steps"] for copy in repetitions(it)]
        before = len(self.network.sent)
        self.arm(step)
        try:
            result = self.perform(step)
        finally:
            self.network.arm(None)
            self.ledger.restart_killed()
        assert not step.get("unsent") or len(self.network.sent) == before, "a transaction was sent"
        if "results" in result and "fails" not in step:
            self.expect_each(step, result["results"])
        else:
            self.expect(step, result)

    def arm(self, step: Step) -> None:
        kills = {"killed_validator": self.ledger.kill, "killed_client": lambda _: self.processes[0].kill()}
        self.network.arm(step.get("fault"), step.get("strikes", 1), kills.get(step.get("fault", "")))

    def perform(self, step: Step) -> Step:
        """With several processes, the steps of `together` go to them in turn."""
        operation, count = self.operation(step), step.get("processes", 1)
        if count == 1:
            return self.processes[0].perform(operation)
        parts = [operation | {"steps": operation["steps"][at::count]} for at in range(count)]
        with ThreadPoolExecutor(count) as pool:
            answers = list(pool.map(Process.perform, self.processes, parts))
        assert all("results" in it for it in answers), answers
        return {"results": [answers[at % count]["results"][at // count] for at in range(len(step["steps"]))]}

    def expect(self, step: Step, result: Step) -> None:
        if "error" in result:
            kind = step.get("fails") or step.get("may_fail")
            assert kind and re.search(ERRORS[kind], result["error"]), result["error"]
            return
        assert "fails" not in step, f"it succeeded: {result}"
        results = result.get("ids") or list(result.values())
        assert "gives" not in step or results[0] == step["gives"], f"it gave {results[0]}"
        if "as" in step:
            self.values |= dict(zip(step["as"].split(), results, strict=True))

    def expect_each(self, step: Step, results: list[Step]) -> None:
        """Each call has a transaction of its own, unless it repeats an idempotency key."""
        ids: dict[object, str] = {}
        for at, (call, result) in enumerate(zip(step["steps"], results, strict=True)):
            self.expect(call, result)
            if "ids" in result and "key" in call:
                name = call["by"], call["key"]
                ids[name] = self.keyed.setdefault(name, result["ids"][0])
                assert ids[name] == result["ids"][0], f"{name} has two transactions"
            elif "ids" in result:
                ids[at] = result["ids"][0]
        assert len(set(ids.values())) == len(ids), f"two calls have one transaction: {results}"
        assert step.get("commits", len(ids)) == len(ids), results

    def replace(self, step: Step) -> None:
        """Put a successor in the place of a key file, past the client that is tested."""
        file = self.key_file(step["by"])
        self.ledger.replace(file.rename(self.folder / f"{step['by']}_old.key"), file)
        if step.get("forgets"):
            file.write_text(re.sub(r"former: .*\n", "", file.read_text()))
        if step.get("forgets_last"):
            file.write_text(re.sub(r"former: .*\n(?!former: )", "", file.read_text()))

    def create_signed(self, step: Step) -> None:
        """Create an asset in any protocol, past the client that is tested."""
        key = SigningKey.read(self.key_file(step["by"]))
        creation = Prepared.create({"n": 1}, None, [Share(key.public, step["amount"])], [key.public])
        with Client(f"http://127.0.0.1:{self.ledger.ports[0]}") as client:
            self.values[step["as"]] = client.send(creation.sign(key).signed()).id

    def give_nested(self, step: Step) -> None:
        """Pay one share under the condition `1 of [1 of [owner]]`, past the client that is tested."""
        gift = Transfer(step["asset"], to=[(Threshold(1, [Threshold(1, [step["owner"]])]), 1)])
        with Client(f"http://127.0.0.1:{self.ledger.ports[0]}") as client:
            client.transfer(gift, SigningKey.read(self.key_file(step["by"])))

    def attach_as_spender(self, step: Step) -> None:
        """Attach a file to the use of an allowance, past the client that is tested."""
        owner, spender = (SigningKey.read(self.key_file(step[it])) for it in ("owner", "by"))
        for_owner = self.folder / "for-owner.key"
        for_owner.write_text(f"address: {owner.address}\n{self.key_file(step['by']).read_text()}")
        asset, files = step["asset"], [attachment(self.operation(step)["file"])]
        with Client(f"http://127.0.0.1:{self.ledger.ports[0]}") as client:
            made = client.transaction(asset)
            chain = {"chain": made.terms["chain"]}
            allow = {"asset": asset, "amount": "1", "until": self.values["in_an_hour"]}
            terms = chain | {"about": {"key": spender.public}, "allow": allow}
            given = Prepared.create(None, {"$cairn": terms}, [Share(owner.public, 1)], [owner.public])
            used = {"id": client.send(given.sign(owner).signed()).id, "spender": spender.public}
            terms = chain | {"allowance": used | {"number": 1, "total": "1"}, "files": files}
            spent = [Unspent(OutputReference(asset, 0), owner.public, 1)]
            use = Prepared.transfer(asset, {"$cairn": terms}, spent, [Share(spender.public, 1)])
            self.values[step["as"]] = client.send(use.sign(SigningKey.read(for_owner)).signed()).id

    def demand_seal(self, step: Step) -> None:
        """Declare the next version of a class with a sealed field, past the client that is tested."""
        sealed = [{"field": step["field"], "readers": [step["reader"]]}]
        with Client(f"http://127.0.0.1:{self.ledger.ports[0]}") as client:
            client.change_class(step["name"], {"sealed": sealed}, SigningKey.read(self.key_file(step["by"])))

    def check(self, step: Step) -> None:
        match step.pop("check"):
            case "balances":
                asset = step.pop("of")
                found: Step = {name: self.ledger.balance(self.filled(f"${name}"), asset) for name in step}
                assert found == step, found
            case "transaction":
                found = self.transaction(step.pop("of"))
                assert found | step == found, found
            case "standing":
                [found] = [it for it in self.ledger.read(f"assets/{step.pop('of')}/standing") if "rules" in it]
                assert found | step == found, found
            case "sent":
                bodies = {it for it in self.network.sent if step["text"].encode() in it}
                assert len(bodies) == step["times"], f"{len(bodies)} transactions have it"
            case "erased":
                until("it is erased", lambda: self.transaction(step["of"])["erased"])
                history = json.dumps(self.ledger.read(f"assets/{step['asset']}/history?limit=1000"))
                assert step["of"] in history and step["text"] not in history, "the history has a copy"
            case "distinct":
                assert len(set(step["ids"])) == len(step["ids"])
            case "remember_height":
                self.values[step["as"]] = self.network.height
            case other:
                raise NotImplementedError(other)

    def transaction(self, id: str) -> Step:
        [found] = [it["transaction"] for it in self.ledger.read(f"transactions/{id}") if "transaction" in it]
        metadata = found["metadata"] or {}
        terms = metadata.pop("$cairn", {})
        return {
            "data": (found["asset"] or {}).get("data"),
            "metadata": metadata,
            "class": terms.get("class", {}).get("name", ""),
            "about": terms.get("about"),
            "repays": terms.get("repays"),
            "signer": found["inputs"][0]["owners_before"][0],
            "erased": "erased" in found,
        }


def repetitions(step: Step) -> list[Step]:
    """`times` copies of a step. In their idempotency keys, `#` becomes the number of the copy."""
    count = step.pop("times", 1)
    return [step | ({"key": step["key"].replace("#", str(at))} if "key" in step else {}) for at in range(count)]
