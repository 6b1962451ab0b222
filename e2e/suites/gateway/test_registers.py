"""Classes, records, custody and authorities through the gateway."""

import unittest
from contextlib import ExitStack
from hashlib import sha256
from pathlib import Path

from waiting import until

from gateways import BASE_PORT, Answer, Caller, Json, Ledger, Replica, configure, request, run, wait_until_ready


class Base(unittest.TestCase):
    ledger: Ledger
    config: Path
    api: Caller

    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        cls.ledger = Ledger(stack, BASE_PORT, 1)
        cls.config = configure(stack)
        replica = Replica(stack, cls.config, BASE_PORT + 10, cls.ledger.urls)
        wait_until_ready(replica.port + 1)
        cls.api = Caller(replica.port)

    def declare(self, name: str, **fields: Json) -> Answer:
        return self.api.ask("POST", "classes", {"name": name, "administrator": "office"} | fields)

    def declared(self, name: str, **fields: Json) -> Json:
        """The definition that the validator has afterwards."""
        answer = self.declare(name, **fields)
        self.assertEqual(answer.status, 200, answer.text)
        return request(self.ledger.ports[0], "GET", f"/api/v2/classes/{name}").json["definition"]

    def record(self, name: str, **data: Json) -> str:
        return str(self.api.post("records", {"class": name, "owner": "office", "data": data})["asset_id"])

    def put(self, record: str, tags: str, data: Json, key: str | None = None, **more: Json) -> Answer:
        return self.api.ask("PUT", f"records/{record}", {"owner": "office", "data": data} | more, key, If_Match=tags)

    def assert_repeats(self, first: Answer, again: Answer) -> None:
        self.assertEqual(first.status, 200, first.text)
        self.assertEqual((again.text, again.headers["ETag"]), (first.text, first.headers["ETag"]))
        self.assertEqual([it.headers["Idempotent-Replayed"] for it in (first, again)], [None, "true"])


class Registers(Base):
    def test_a_class_is_declared_whole_and_read_in_the_same_fields(self) -> None:
        fields = {
            "description": "Timber",
            "threshold": 2,
            "one_share": True,
            "custody": True,
            "unique": ["lot"],
            "compare": "compact",
            "expires_field": "until",
            "conserved_field": "kg",
            "salted": True,
            "metadata_schema": {"type": "object", "maxProperties": 9},
            "erasure": {"by": ["issuer", "owner"], "retention_seconds": 3600},
        }
        authority = {"accounts": ["judge1", "judge2"], "threshold": 1, "may": ["freeze"]}
        parties = {"administrators": ["office", "board"], "sealed": [{"field": "data.price"}], "authority": authority}
        first = self.declared("timber", **fields, **parties)
        self.assertEqual({name: first[name] for name in fields}, fields)
        self.assertEqual([len(first["administrators"]), len(first["authority"]["keys"])], [2, 2])

        shown = self.api.get("classes/timber")
        self.assertEqual({name: shown[name] for name in fields}, fields)
        del shown["transaction_id"], shown["name"]
        self.assertEqual(self.declared("copy", **shown), first | {"name": "copy"})

        change = {"version": 2, "unsealed": ["data.price"], "remove": ["erasure.by", "expires_field"]}
        self.assertEqual(self.declare("timber", **change).problem[1], "CLASS_ADMINISTRATOR")
        wanted = {name: it for name, it in first.items() if name not in ("sealed", "expires_field")}
        self.assertEqual(
            self.declared("timber", cosigners=["board"], **change),
            wanted | {"version": 2, "erasure": {"retention_seconds": 3600}},
        )
        self.assertEqual(self.api.get("classes/timber?version=1")["expires_field"], "until")
        self.assertEqual(self.api.ask("GET", "classes/timber?version=3").status, 404)
        for wrong, field in (
            ({"unsealed": ["data.prize"]}, "unsealed"),
            ({"remove": ["erasure"], "erasure": {"by": ["owner"]}}, "remove"),
            ({"home": "shard-1"}, "home"),
        ):
            refusal = self.declare("timber", version=3, cosigners=["board"], **wrong)
            self.assertEqual(refusal.problem[::2], (400, field), refusal.text)
        self.assertIn("threshold", self.declare("timber", version=3, cosigners=["board"], threshold=3).json["detail"])

    def test_a_version_keeps_what_it_leaves_out_within_an_object(self) -> None:
        first = self.declared("desk", records=True, editors={"accounts": ["clerk1", "clerk2"]})
        second = self.declared("desk", version=2, editors={"issuers": True})
        self.assertEqual(second["editors"], first["editors"] | {"issuers": True})
        self.assertEqual(self.declared("desk", version=3, remove=["editors.accounts"])["editors"], {"issuers": True})

    def test_a_version_that_changes_nothing_is_refused(self) -> None:
        self.declared("idle", unique=["n"], compare="looks")
        self.assertEqual(
            self.declare("idle", version=2, issuers=[], compare="looks").problem, (400, "FIELD_VALUE", "version")
        )
        self.assertEqual(self.declared("idle", version=2, remove=["issuers"])["issuers"], [])

    def test_a_declaration_is_repeated_without_a_key(self) -> None:
        authority = {"account": "judge", "may": ["freeze", "withdraw"]}
        first = self.declare("again", authority=authority)
        self.assert_repeats(first, self.declare("again", authority=authority))
        self.assertEqual(self.declare("again").problem[1], "CLASS_EXISTS")
        weaker = authority | {"may": [], "dropped": ["withdraw", "freeze"]}
        version = {"name": "again", "administrator": "office", "version": 2, "cosigner": "judge", "authority": weaker}
        second = self.api.ask("POST", "classes", version)
        self.declared("again", version=3, administrators=["heir"])
        for key in (None, "a key that the first request lacked"):
            self.assert_repeats(second, self.api.ask("POST", "classes", version, key))

    def test_a_signer_leaves_the_administrators_only_on_request(self) -> None:
        others = {"administrator_addresses": [run("key", "new").stdout.split()[1] for _ in range(3)], "threshold": 3}
        self.assertEqual(self.declare("board", **others).problem, (400, "FIELD_VALUE", "administrator_addresses"))
        self.assertEqual(len(self.declared("board", administrators=["office"], **others)["administrators"]), 4)
        self.declared("gift")
        self.assertEqual(self.declare("gift", version=2, **others).status, 400)
        self.assertEqual(len(self.declared("gift", version=2, resign=True, **others)["administrators"]), 3)

    def test_the_end_of_an_admission_names_another_that_remains(self) -> None:
        self.declared("trader", admits=True, authority={"account": "judge", "may": ["withdraw"]})
        admission = {"issuer": "office", "class": "trader", "about": "buyer", "data": {"licence": 1}}
        first, second, third = (self.api.post("attestations", admission)["asset_id"] for _ in range(3))
        ruling = {"authority": "judge", "reason": "licence ended"}
        ends = [
            (f"{third}/withdraw", ruling),
            (f"{second}/revoke", {"issuer": "office"}),
            (f"{first}/withdraw", ruling),
        ]
        answers = [self.api.post(f"attestations/{path}", body) for path, body in ends]
        self.assertEqual([answer.get("still_admitted_by") for answer in answers], [second, first, None])

    def test_a_second_asset_of_a_class_stops_only_the_accounts_that_have_it(self) -> None:
        self.declared("franc")
        francs = self.api.create("office", "9", **{"class": "franc", "to": "shop"})
        other = self.api.create("office", "9", **{"class": "franc"})
        payment = {"asset": "franc", "from": "shop", "to": "ann", "amount": "9"}
        self.assertEqual(self.api.post("transfers", payment)["asset_id"], francs)
        self.api.post("transfers", payment | {"asset": other, "from": "office", "to": "shop"})
        self.assertEqual(self.api.ask("POST", "transfers", payment).problem, (409, "ASSET_AMBIGUOUS", "asset"))

    def test_a_key_that_is_sealed_confirms_no_guess_and_writes_once(self) -> None:
        self.api.post("accounts/auditor/reader-key", {})
        asset, seal = self.api.create("payer", "9"), [{"field": "invoice", "readers": ["auditor"]}]
        payment = {"asset": asset, "from": "payer", "to": "ann", "amount": "1"}

        def sealed(key: str) -> Json:
            return payment | {"metadata": {"invoice": key}, "seal": seal}

        note = {"create_asset": {"issuer": "ann", "data": {"n": 1}}}
        for key, path, body in [
            ("INV-1", "transfers", sealed("INV-1")),
            ("INV-2", "writes", {"atomic": True, "writes": [note, {"transfer": sealed("inv 2")}]}),
            ("INV-3", "assets", {"issuer": "payer", "data": {"invoice": "INV-3"}, "seal": seal}),
        ]:
            first = self.api.ask("POST", path, body, key)
            self.assertEqual(first.status, 200, first.text)
            for account in ("payer", "ann"):
                address = self.api.get(f"accounts/{account}")["address"]
                guess = f"/api/v2/idempotency-keys/{address}/{sha256(key.encode()).hexdigest()}"
                self.assertEqual(request(self.ledger.ports[0], "GET", guess).status, 404, path)
            self.assertEqual(self.api.ask("POST", path, body, key).headers["Idempotent-Replayed"], "true")
            self.assertEqual(self.api.ask("POST", "transfers", payment, key).problem[1], "IDEMPOTENCY_KEY_USED")
            self.assertFalse(self.api.post("accounts/payer/closed-keys", {"key": key})["closed"])
        both = [{"transfer": it, "idempotency_key": "INV-4"} for it in (sealed("INV-4"), payment)]
        self.assertEqual(self.api.post("writes", {"atomic": False, "writes": both})["failed"], 1)
        self.assertEqual(self.api.balances(asset, "ann"), ["3"])

    def test_a_name_means_its_asset(self) -> None:
        self.declared("gem", unique=["serial"])
        gem = self.api.create("office", "1", **{"class": "gem", "data": {"serial": "A/1"}})
        for name in ("gem", "gem%2FA%2F1", "Gem%2Fserial=a%2F1"):
            self.assertEqual(self.api.get(f"assets/{name}")["asset_id"], gem)
        payment = {"asset": "gem", "from": "office", "to": "ann", "amount": "1"}
        paid = self.api.ask("POST", "transfers", payment, "gem")
        self.api.create("office", "1", **{"class": "gem", "data": {"serial": "B"}})
        self.assertEqual(self.api.ask("POST", "transfers", payment).problem, (409, "ASSET_AMBIGUOUS", "asset"))
        for name in ("gem/C", "germ/B"):
            refusal = self.api.ask("POST", "transfers", payment | {"asset": name})
            self.assertEqual(refusal.problem, (404, "NOT_FOUND", "asset"))
        self.assert_repeats(paid, self.api.ask("POST", "transfers", payment, "gem"))

    def test_a_repetition_by_name_is_answered_after_the_name_has_gone_or_moved(self) -> None:
        self.declared("van", records=True, unique=["plate"])
        self.record("van", plate="B1")
        first = self.put("van%2FB1", '"1"', {"plate": "B2"}, "van")
        self.assertEqual(self.api.ask("GET", "records/van%2FB1").status, 404)
        self.assert_repeats(first, self.put("van%2FB1", '"1"', {"plate": "B2"}, "van"))
        other = self.record("van", plate="B1")
        self.assert_repeats(first, self.put("van%2FB1", '"1"', {"plate": "B2"}, "van"))
        self.assertEqual(self.put("van%2FB1", '"1"', {"plate": "B3"}).problem, (409, "NOT_POSSIBLE", "id"))
        self.assertEqual([it["id"] for it in self.api.get("records/van%2FB1/revisions")["items"]], [other])

    def test_any_tag_of_if_match_counts(self) -> None:
        self.declared("page", records=True)
        page = self.record("page", n=1)
        first = self.put(page, '"1", "2"', {"n": 2}, "page")
        self.assertEqual((first.status, first.headers["ETag"]), (200, '"2"'), first.text)
        self.assert_repeats(first, self.put(page, 'W/"2","1"', {"n": 2}, "page"))
        self.assertEqual(self.put(page, '"1", "2"', {"n": 3}).headers["ETag"], '"3"')
        self.assertEqual(self.put(page, '"1", "2"', {"n": 4}).problem, (412, "REVISION_CONFLICT", "If-Match"))
        self.assertEqual(self.put(page, '"x,3,y"', {"n": 4}).status, 428)

    def test_an_atomic_list_exchanges_values_if_what_it_has_read_is_unchanged(self) -> None:
        self.declared("seat", records=True, unique=["place"])
        one, two, three, rule = (self.record("seat", place=it) for it in "1234")

        def change(revision: int) -> Answer:
            read = {"unchanged": [{"id": rule, "revision": revision}]}
            own = {"owner": "office", "if_match": '"1"'}
            writes = [
                {"update_record": own | {"id": "seat/1", "data": {"place": "2"}} | read},
                {"update_record": own | {"id": "seat/2", "data": {"place": "1"}}},
                {"create_record": {"class": "seat", "owner": "office", "data": {"place": "3"}}},
                {"delete_record": own | {"id": three}},
            ]
            return self.api.ask("POST", "writes", {"atomic": True, "writes": writes}, "seats")

        self.assertEqual(self.put(rule, '"1"', {"place": "4", "closed": True}).status, 200)
        self.assertEqual(change(1).problem[1], "REVISION_CONFLICT")
        stale = self.put(one, '"1"', {"place": "9"}, unchanged=[{"id": "seat/4", "revision": 1}])
        self.assertEqual(stale.problem, (412, "REVISION_CONFLICT", "unchanged[0]"))
        first = change(2)
        self.assertEqual(first.status, 200, first.text)
        self.assertEqual([self.api.get(f"records/seat%2F{it}")["id"] for it in "12"], [two, one])
        self.assertEqual(change(2).json["items"][0]["result"], first.json["items"][0]["result"])

    def test_a_later_version_keeps_the_readers_that_a_seal_leaves_out(self) -> None:
        self.declared("secret", sealed=[{"field": "data.price", "readers": ["auditor"]}])
        self.declared("secret", version=2, description="later", sealed=[{"field": "data.price"}])
        self.assertEqual(self.api.get("classes/secret")["sealed"][0].get("readers"), ["auditor"])

    def test_an_acceptance_is_made_once_for_its_key(self) -> None:
        self.declared("plot", records=True)
        path, body = f"records/{self.record('plot', n=1)}/accept", {"owner": "office"}
        self.assertEqual(self.api.post(path, body), {"version": 1})
        idle = self.api.ask("POST", path, body, "idle")
        self.declared("plot", version=2, custody=True)
        self.assert_repeats(idle, self.api.ask("POST", path, body, "idle"))
        first = self.api.ask("POST", path, body, "accept")
        self.assertEqual((idle.json, first.json.keys()), ({"version": 1}, {"version", "transaction_id", "height"}))
        self.declared("plot", version=3, description="later")
        self.assert_repeats(first, self.api.ask("POST", path, body, "accept"))
        self.assertEqual([first.json["version"], self.api.post(path, body)["version"]], [2, 3])

    def test_an_owner_or_a_custodian_hands_over(self) -> None:
        self.declared("crate", custody=True)
        crate = self.api.create("office", "1", **{"class": "crate"})
        handover = {"asset": "crate", "by": "office", "to": "depot", "data": {"seal": "whole"}}
        first = self.api.ask("POST", "handovers", handover, "crate")
        self.assertEqual(self.api.ask("POST", "handovers", handover).problem, (409, "NOT_POSSIBLE", "to"))
        self.assertEqual(self.api.ask("POST", "handovers", handover | {"by": "thief", "to": "den"}).status, 400)
        self.api.post("handovers", {"asset": crate, "by": "depot", "to": "ship"})
        self.assert_repeats(first, self.api.ask("POST", "handovers", handover, "crate"))
        shown = self.api.get(f"assets/{crate}")
        self.assertEqual(shown["custodian_address"], self.api.get("accounts/ship")["address"])

    def test_several_keys_of_an_authority_act_together(self) -> None:
        authority = {"accounts": ["j1", "j2", "j3"], "threshold": 2, "may": ["freeze", "reassign"]}
        self.declared("eur", decimals=2, authority=authority)
        asset = self.api.create("office", "200.00", to="shop", **{"class": "eur"})
        alone = {"authority": "j1", "asset": "eur", "reason": "ruling"}
        both = alone | {"cosigners": ["j3"]}
        for route in ("unfreezes", "freezes"):
            self.assertEqual(self.api.ask("POST", route, alone).problem[1:], ("AUTHORITY_SIGNER", "authority"))
        self.assertEqual(self.api.post("unfreezes", both, "thaw"), {"frozen": False})
        self.assertIn("transaction_id", self.api.post("freezes", both, "freeze"))
        taken = {"from": "shop", "to": "ann", "amount": "200.01"}
        lack = self.api.ask("POST", "reassignments", both | taken)
        self.assertEqual(lack.problem, (409, "INSUFFICIENT_FUNDS", "amount"))
        self.assertIn("200.00", lack.json["detail"])
        taken["amount"] = "0.50"
        self.assertEqual(self.api.ask("POST", "reassignments", alone | taken).problem[1], "AUTHORITY_SIGNER")
        self.api.post("reassignments", both | taken)
        self.assertEqual(self.api.balances(asset, "shop", "ann"), ["199.50", "0.50"])
        owner = {"authority": "j1", "cosigners": ["j2"], "reason": "ruling", "class": "eur", "account": "ann"}
        done = self.api.post("writes", {"atomic": False, "writes": [{"freeze": both}, {"freeze": owner}]})
        self.assertEqual(["transaction_id" in it["result"] for it in done["items"]], [False, True])


class Pruned(Base):
    def prune(self) -> None:
        """Makes the validator drop all blocks so far."""
        [port], [validator], folder = self.ledger.ports, self.ledger.validators, self.ledger.folder
        # A node keeps its last 16 blocks.
        heights = [self.api.post("assets", {"issuer": "filler", "data": {"n": it}})["height"] for it in range(17)]
        for command in (
            ("create", "--to", folder / "backup", "--admin", f"http://127.0.0.1:{port + 2}"),
            ("verify", folder / "backup", "--genesis", folder / "genesis.json"),
        ):
            ended = run("backup", *command)
            self.assertEqual(ended.returncode, 0, ended.stderr)
        validator.stop()
        config = folder / "validator-0" / "cairn.toml"
        config.write_text(config.read_text() + f'\n[retention]\nage = "1s"\nbackup = "{folder}/backup"\n')
        validator.start()
        wait_until_ready(port + 2)

        def pruned_to() -> int:
            return int(request(port, "GET", "/api/v2/status").json.get("pruning", {}).get("pruned_to", 0))

        until("the blocks are pruned", lambda: pruned_to() >= heights[0] - 1)

    def test_the_state_answers_for_pruned_blocks(self) -> None:
        self.declared("eur", decimals=2)
        self.declared("car", records=True, unique=["vin"])
        euros, plain = self.api.create("office", "5.00", **{"class": "eur"}), self.api.create("office", "1")
        car = self.record("car", vin="W1")
        self.assertEqual(self.put(car, '"1"', {"vin": "W1", "km": 1}).status, 200)
        self.prune()

        for asset, rules in ((euros, {"class": "eur", "decimals": 2}), (plain, {"decimals": 0})):
            shown = self.api.get(f"assets/{asset}")
            self.assertEqual(shown, {"asset_id": asset, "status": "unchecked", "pruned": True} | rules)
        self.assertEqual(self.api.ask("GET", f"assets/{'0' * 64}").status, 404)
        self.assertEqual(self.api.get("classes/eur")["decimals"], 2)
        for path in (f"records/{car}", f"records/{car}/revisions"):
            self.assertEqual(self.api.ask("GET", path).problem[:2], (410, "PRUNED"), path)
        self.assertEqual(self.api.ask("GET", "assets/eur").problem, (409, "NOT_POSSIBLE", "id"))
        old = self.api.get("assets/car%2FW1")
        self.assertEqual((old["revision"], old["pruned"]), (2, True))
        data = {"vin": "W1", "km": 2}
        self.assertEqual(self.put("car%2FW1", '"2"', data).status, 200)
        self.assertEqual([self.api.get(f"{it}/{car}")["data"] for it in ("assets", "records")], [data, data])
