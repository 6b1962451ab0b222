"""Each kind of write does the same alone, in a list and in an offer."""

import re
import unittest
from collections.abc import Callable
from contextlib import ExitStack
from itertools import count

from gateways import BASE_PORT, OPENAPI, Answer, Caller, Json, Ledger, Replica, configure, later

PORT = BASE_PORT + 170
ROUTES = {
    re.sub("([A-Z])", r"_\1", operation["operationId"]).lower(): (method.upper(), path.removeprefix("/v1/"))
    for path, operations in OPENAPI["paths"].items()
    for method, operation in operations.items()
}
# The ledger takes these in no group.
LONERS = ("declare_class", "freeze", "reassign", "withdraw")

# The name of a write, its fields, and the paths that show its effect.
Case = tuple[str, Json, list[str]]


def effect(shown: Json) -> Json:
    """An answer without what differs between equal writes on other assets and accounts."""
    kept = ("items", "amount", "held", "incoming", "joint", "status", "frozen", "revision", "deleted", "version")
    if isinstance(shown, list):
        return sorted(map(effect, shown), key=str)
    return {name: effect(shown[name]) for name in kept if name in shown} if isinstance(shown, dict) else shown


class Wrappers(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        cls.api = api = Caller(Replica(stack, configure(stack), PORT + 10, Ledger(stack, PORT, 1).urls).port)
        cls.numbers = count()
        authority = {"account": "office", "may": ["freeze", "reassign", "withdraw"]}
        api.post("classes", {"name": "coin", "administrator": "office", "reissuable": True, "authority": authority})
        api.post("classes", {"name": "box", "administrator": "office", "custody": True, "one_share": True})
        api.post("classes", {"name": "car", "administrator": "office", "records": True})
        api.post("accounts/reader/reader-key", {})
        cls.fee = api.create("buyer", "1000")
        cls.buyer = api.get("accounts/buyer")["address"]

    def cases(self) -> dict[str, Callable[[str, str], Case]]:
        """Each gets the names of two new accounts."""
        api = self.api

        def balances(*accounts: str) -> list[str]:
            return [f"accounts/{account}/balances" for account in accounts]

        def coin(owner: str | None, **more: Json) -> str:
            return api.create("office", "10", **{"class": "coin", "to": owner} | more)

        def paying(kind: str, **more: Json) -> Callable[[str, str], Case]:
            return lambda a, b: (kind, {"asset": coin(a), "from": a, "to": b, "amount": "4"} | more, balances(a, b))

        def jointly(a: str, b: str) -> Case:
            asset = coin(None, to_joint={"accounts": [a, b]})
            return "transfer", {"asset": asset, "from": a, "cosigners": [b], "to": a, "amount": "4"}, balances(a, b)

        def group(a: str, b: str) -> Case:
            return "transfer_group", {"transfers": [paying("")(a, b)[1], paying("")(b, a)[1]]}, balances(a, b)

        def merge(a: str, b: str) -> Case:
            parents = [{"asset": api.create(a, "10"), "amount": "3"} for _ in range(2)]
            return (
                "merge",
                {"from": a, "parents": parents, "parts": [{"data": {"n": 1}, "amount": "1", "to": b}]},
                balances(a, b),
            )

        def split(a: str, b: str) -> Case:
            fields = {
                "asset": api.create(a, "10"),
                "from": a,
                "amount": "3",
                "parts": [{"data": {"n": 1}, "amount": "1", "to": b}],
            }
            return "split", fields, balances(a, b)

        def ending(kind: str, **more: Json) -> Callable[[str, str], Case]:
            def case(a: str, b: str) -> Case:
                hold = api.post("holds", paying("", until=later(600))(a, b)[1])["transaction_id"]
                return kind, {"id": hold, "by": b} | more, balances(a, b)

            return case

        def refund(a: str, b: str) -> Case:
            paid = api.post("transfers", paying("")(a, b)[1])["transaction_id"]
            return "reverse", {"transaction_id": paid, "by": b, "amount": "1"}, balances(a, b)

        def revocation(a: str, b: str) -> Case:
            made = api.post("attestations", {"issuer": a, "about": b, "data": {"n": 1}})["asset_id"]
            return "revoke", {"id": made, "issuer": a}, [f"assets/{made}"]

        def revising(kind: str, **more: Json) -> Callable[[str, str], Case]:
            def case(a: str, _: str) -> Case:
                car = api.post("records", {"class": "car", "owner": "office", "data": {"n": a}})["asset_id"]
                return kind, {"id": car, "owner": "office", "if_match": '"1"'} | more, [f"records/{car}/revisions"]

            return case

        def handover(a: str, b: str) -> Case:
            box = api.create("office", "1", **{"class": "box", "to": a})
            return "hand_over", {"asset": box, "by": a, "to": b}, [f"assets/{box}"]

        act = {"authority": "office", "reason": "a ruling"}
        sealed = {"metadata": {"price": 7}, "seal": [{"field": "price", "readers": ["reader"]}]}
        return {
            "transfer": paying("transfer"),
            "everything": paying("transfer", amount="everything"),
            "sealed": paying("transfer", **sealed),
            "cosigners": jointly,
            "group": group,
            "hold": paying("hold", until=later(600)),
            "capture": ending("capture_hold", amount="3"),
            "cancel": ending("cancel_hold"),
            "refund": refund,
            "retire": lambda a, _: ("retire", {"asset": coin(a), "from": a, "amount": "4"}, balances(a)),
            "split": split,
            "merge": merge,
            "create": lambda a, b: ("create_asset", {"issuer": a, "data": {"n": 1}, "to": b} | sealed, balances(b)),
            "issue": lambda a, b: (
                "issue",
                {"asset": coin(a), "issuer": "office", "to": b, "amount": "4"},
                balances(b),
            ),
            "attest": lambda a, b: ("attest", {"issuer": a, "about": b, "data": {"n": 1}}, []),
            "revoke": revocation,
            "record": lambda a, _: ("create_record", {"class": "car", "owner": "office", "data": {"n": a}}, []),
            "update": revising("update_record", data={"n": 2}),
            "delete": revising("delete_record"),
            "class": lambda a, _: ("declare_class", {"name": a, "administrator": a}, [f"classes/{a}"]),
            "handover": handover,
            "freeze": lambda a, _: ("freeze", {"asset": coin(a)} | act, balances(a)),
            "reassign": paying("reassign", **act),
            "withdraw": lambda a, _: ("withdraw", {"asset": coin(a), "from": a, "amount": "4"} | act, balances(a)),
        }

    def alone(self, kind: str, fields: Json) -> Answer:
        method, path = ROUTES[kind]
        path = path.replace("{id}", fields.pop("id", ""))
        tag = {"If_Match": fields.pop("if_match")} if "if_match" in fields else {}
        if method == "DELETE":
            return self.api.ask(method, f"{path}?owner={fields['owner']}", **tag)
        return self.api.ask(method, path, fields, **tag)

    def listed(self, kind: str, fields: Json) -> Answer:
        return self.api.ask("POST", "writes", {"atomic": False, "writes": [{kind: fields}]})

    def atomic(self, kind: str, fields: Json, *others: Json) -> Answer:
        return self.api.ask("POST", "writes", {"atomic": True, "writes": [{kind: fields}, *others]})

    def grouped(self, kind: str, fields: Json) -> Answer:
        return self.atomic(kind, fields, {"create_asset": {"issuer": "bystander", "data": {"n": 1}}})

    def offered(self, kind: str, fields: Json) -> Answer:
        ask = {"asset": self.fee, "from_address": self.buyer, "to": "bystander", "amount": "1"}
        return self.api.ask("POST", "offers", {"writes": [{kind: fields}], "asks": [ask], "until": later(600)})

    def outcome(self, case: Callable[[str, str], Case], wrapper: Callable[[str, Json], Answer]) -> Json:
        """The effect of a write, or None if it is refused and has none."""
        kind, fields, paths = case(f"a{next(self.numbers)}", f"b{next(self.numbers)}")

        def shown() -> Json:
            return [effect(self.api.ask("GET", path).json) for path in paths]

        before, answer = shown(), wrapper(kind, fields)
        if kind in LONERS and wrapper in (self.grouped, self.offered):
            self.assertEqual((answer.status // 100, shown()), (4, before), answer.text)
            return None
        self.assertEqual(answer.status, 200, answer.text)
        if wrapper == self.offered:
            self.assertEqual(shown(), before)
            agreement = {"account": "buyer", "gives": [{"asset": self.fee, "amount": "1"}]}
            signed = self.api.post("offers/countersign", {"offer": answer.json["offer"], "accounts": [agreement]})
            self.assertEqual(signed["state"], "committed")
        return shown()

    def test_each_write_has_the_same_effect_in_each_wrapper(self) -> None:
        for name, case in self.cases().items():
            expected = self.outcome(case, self.alone)
            for wrapper in (self.listed, self.atomic, self.grouped, self.offered):
                with self.subTest(write=name, wrapper=wrapper.__name__):
                    self.assertIn(self.outcome(case, wrapper), (expected, None))
