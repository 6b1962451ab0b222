"""Makes a scenario of random operations from a seed. A model of the ledger gives the expected results."""

import random
from collections import Counter
from typing import Any

Step = dict[str, Any]

OWNERS = ("alice", "bob", "carol")
OPERATIONS = 25


class Model:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.balances: dict[str, Counter[str]] = {}
        self.classes: dict[str, str] = {}
        self.done: list[Step] = []
        self.chains = 0
        # Another client has paid from these holdings, so remembered change may be stale.
        self.contended: set[tuple[str, str]] = set()
        self.steps: list[Step] = [{"do": "declare", "by": "mint", "name": "$name", "reissuable": True}]

    def scenario(self) -> list[Step]:
        self.create()
        self.chain()
        for _ in range(OPERATIONS):
            self.random.choices([self.create, self.spend, self.repeat, self.chain], [1, 6, 2, 1])[0]()
        for asset, held in self.balances.items():
            self.steps.append({"check": "balances", "of": f"${asset}", "mint": 0} | {it: held[it] for it in OWNERS})
            self.steps.append({"check": "transaction", "of": f"${asset}", "class": self.classes[asset]})
        return self.steps

    def write(self, step: Step) -> None:
        """Add a step with an idempotency key. Half of them first meet a fault, and are then repeated."""
        step["key"] = f"key-{len(self.done)}"
        if fault := self.random.choice([None, None, None, "lost_request", "lost_answer", "outage"]):
            self.steps.append(step | {"fault": fault, "may_fail": "unknown_outcome"})
        self.steps.append(step)
        self.done.append(step)

    def repeat(self) -> None:
        self.steps.append(self.random.choice(self.done))

    def new_asset(self, class_: str, owner: str, amount: int) -> str:
        asset = f"asset{len(self.balances)}"
        self.balances[asset], self.classes[asset] = Counter({owner: amount}), class_
        return asset

    def create(self) -> None:
        owner, amount, class_ = (
            self.random.choice(OWNERS),
            self.random.randint(20, 99),
            self.random.choice(["", "$name", "$name"]),
        )
        step = {"do": "create", "by": "mint", "data": {"lot": 1}, "to": [[f"${owner}", amount]]}
        self.write(step | {"as": self.new_asset(class_, owner, amount)} | ({"class": class_} if class_ else {}))

    def chain(self) -> None:
        """Concurrent payments of one key, among them one that is refused. Most meet a fault, and are repeated."""
        holdings = [(asset, owner) for asset, held in self.balances.items() for owner in held if held[owner] >= 10]
        if not holdings:
            return self.create()
        asset, owner = self.random.choice(holdings)
        held = self.balances[asset]
        payment: Step = {"do": "transfer", "by": owner, "asset": f"${asset}"}
        overdraft = payment | {"to": [["$mint", held[owner] + 1]], "fails": "insufficient"}
        refused = payment | {"to": [["$mint", 1]], "metadata": {"$cairn.x": 1}, "fails": "key_name"}
        calls = []
        for at in range(self.random.randint(2, 4)):
            receiver, amount = self.random.choice(OWNERS), self.random.randint(1, 2)
            held[owner] -= amount
            held[receiver] += amount
            calls.append(payment | {"to": [[f"${receiver}", amount]], "key": f"chain-{self.chains}-{at}"})
        self.chains += 1
        self.contended.add((asset, owner))
        self.disturb(calls)
        self.done += calls
        calls.insert(self.random.randrange(len(calls)), self.random.choice([overdraft, refused]))
        self.steps.append({"do": "together", "steps": calls, "processes": self.random.choice([1, 2])})

    def disturb(self, calls: list[Step]) -> None:
        step: Step = {"do": "together", "strikes": self.random.choice([1, 2])}
        match self.random.choice([None, "lost_request", "lost_answer", "outage", "killed_client", "cancel"]):
            case "killed_client":
                self.steps.append(step | {"fault": "killed_client", "may_fail": "killed", "steps": list(calls)})
            case "cancel":
                cancelled = [it | {"cancel_ms": self.random.randint(1, 60), "may_fail": "cancelled"} for it in calls]
                self.steps.append(step | {"steps": cancelled})
            case str(fault):
                self.steps.append(step | {"fault": fault, "steps": [it | {"may_fail": "unreached"} for it in calls]})

    def spend(self) -> None:
        holdings = [(asset, owner) for asset, held in self.balances.items() for owner in +held]
        if not holdings:
            return self.create()
        (asset, owner), receiver = self.random.choice(holdings), self.random.choice(OWNERS)
        held, class_ = self.balances[asset], self.classes[asset]
        amount, to = self.random.randint(1, held[owner]), f"${receiver}" + self.random.choice(["", ".address"])
        step: Step = {"do": "transfer", "by": owner, "asset": f"${asset}"}
        match self.random.choice(["pay", "pay", "overdraw", "retire", "split", "issue"]):
            case "overdraw":
                unsent = (asset, owner) not in self.contended
                self.steps.append(step | {"to": [[to, held[owner] + 1]], "fails": "insufficient", "unsent": unsent})
            case "retire":
                held[owner] -= amount
                self.write(step | {"retire": amount})
            case "split":
                held[owner] -= 1
                names = " ".join(["retirement", *(self.new_asset(class_, owner, 1) for _ in range(2))])
                self.write(
                    step | {"do": "split", "issuer": "mint", "retire": 1, "parts": [{"part": 1}] * 2, "as": names}
                )
            case "issue" if class_:
                held[receiver] += amount
                self.write({"do": "create", "by": "mint", "issue": f"${asset}", "to": [[to, amount]]})
            case _:
                held[owner] -= amount
                held[receiver] += amount
                self.write(step | {"to": [[to, amount]]})
