"""One status for assets and attestations, provenance, recalls, and who may receive."""

import json
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime, timedelta
from urllib.request import urlopen

from gateways import BASE_PORT, Caller, Json, Replica, request, run, wait_until_ready
from stand_ins import WithDamagedBlocks, WithoutStatuses, serve
from test_registers import Base

AUTHORITY = {"account": "agency", "may": ["freeze", "withdraw"]}


def in_seconds(seconds: int) -> str:
    return (datetime.now(UTC) + timedelta(seconds=seconds)).isoformat(timespec="seconds")


class Lots(Base):
    def lot(self, class_: str, name: str, amount: str, **data: Json) -> str:
        return self.api.create("office", amount, **{"class": class_, "data": {"name": name} | data})

    def split(self, asset: str, amount: str, **parts: str) -> list[str]:
        body = {"asset": asset, "from": "office", "amount": amount}
        made = [{"data": {"name": name}, "amount": part} for name, part in parts.items()]
        return [part["asset_id"] for part in self.api.post("splits", body | {"parts": made})["parts"]]

    def pay(self, asset: str, payer: str, payee: str, amount: str = "1") -> str | None:
        """The code of the refusal, if there is one."""
        answer = self.api.ask("POST", "transfers", {"asset": asset, "from": payer, "to": payee, "amount": amount})
        return None if answer.status == 200 else answer.problem[1]

    def v2(self, path: str) -> Json:
        answer = request(self.ledger.ports[0], "GET", f"/api/v2/{path}")
        self.assertEqual(answer.status, 200, answer.text)
        return answer.json

    def page(self, path: str) -> str:
        with urlopen(f"{self.ledger.urls}/explorer/{path}") as answer:
            return str(answer.read().decode())

    def command(self, *arguments: str) -> Json:
        done = run(*arguments, f"--url={self.ledger.urls}", "--output=json")
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)

    def assert_status(self, asset: str, status: str) -> None:
        shown = {
            "gateway": self.api.get(f"assets/{asset}"),
            "API": self.v2(f"assets/{asset}"),
            "command": self.command("asset", "show", asset),
        }
        self.assertEqual({name: answer.get("status") for name, answer in shown.items()}, dict.fromkeys(shown, status))


class Status(Lots):
    def certificate(self, class_: str, lot: str, until: str) -> str:
        body = {"issuer": "office", "about_asset": lot, "class": class_, "data": {"valid_until": until}}
        return str(self.api.post("attestations", body)["transaction_id"])

    def test_an_expired_certificate_is_not_in_force(self) -> None:
        self.declared("organic", expires_field="valid_until")
        lot = self.api.create("office", "1")
        old = self.certificate("organic", lot, "2020-01-01")
        self.assertNotIn("Statements in force", self.page(f"assets/{lot}"))
        new = self.certificate("organic", lot, "2999-01-01")
        listed = {row["id"]: row.get("status") for row in self.v2(f"statements?about={lot}")["items"]}
        self.assertEqual(listed, {old: "expired", new: "in_force"})
        self.assert_status(old, "expired")
        self.api.post(f"attestations/{new}/revoke", {"issuer": "office"})
        self.assert_status(new, "retired")

    def test_the_authority_withdraws_a_certificate(self) -> None:
        self.declared("fair", expires_field="valid_until", authority=AUTHORITY)
        lot = self.api.create("office", "1")
        certificate = self.certificate("fair", lot, "2999-01-01")
        path, act = f"attestations/{certificate}/withdraw", {"authority": "agency", "reason": "fraud"}
        self.assertEqual(self.api.ask("POST", path, act | {"authority": "office"}).status // 100, 4)
        self.assert_repeats(self.api.ask("POST", path, act, "once"), self.api.ask("POST", path, act, "once"))
        self.assert_status(certificate, "withdrawn")
        self.assertIn("Statements that an authority has withdrawn", self.page(f"assets/{lot}"))

    def test_flour_from_frozen_wheat_does_not_look_clean(self) -> None:
        self.declared("grain", authority=AUTHORITY)
        wheat = self.lot("grain", "wheat", "100")
        [flour] = self.split(wheat, "100", flour="80")
        freeze = self.api.post("freezes", {"authority": "agency", "asset": wheat, "reason": "ergot"})
        self.assertEqual(freeze.get("unreached"), [flour])
        self.assert_status(wheat, "frozen")
        self.assert_status(flour, "tainted")
        self.assertEqual(self.api.get(f"assets/{flour}")["tainted_by"], [wheat])
        self.assertEqual(self.api.get(f"accounts/office/balances?asset={flour}")["items"][0]["status"], "tainted")
        self.api.post("unfreezes", {"authority": "agency", "asset": wheat, "reason": "tested"})
        self.assert_status(flour, "in_force")
        self.assert_status(wheat, "retired")

    @contextmanager
    def gateway_of(self, stand_in: type[WithoutStatuses]) -> Iterator[Caller]:
        with ExitStack() as stack:
            replica = Replica(stack, self.config, BASE_PORT + 20, serve(stack, stand_in, BASE_PORT + 22))
            wait_until_ready(replica.port + 1)
            yield Caller(replica.port)

    def test_an_earlier_validator_shows_nothing_as_in_force_that_has_ended(self) -> None:
        kept, retired = (self.api.create("office", "5") for _ in range(2))
        body = {"issuer": "office", "about_asset": kept, "data": {"grade": "A"}}
        valid, revoked = (self.api.post("attestations", body)["transaction_id"] for _ in range(2))
        self.api.post(f"attestations/{revoked}/revoke", {"issuer": "office"})
        self.api.post("retirements", {"asset": retired, "from": "office", "amount": "5"})
        with self.gateway_of(WithoutStatuses) as gateway:
            statuses = [gateway.get(f"assets/{asset}")["status"] for asset in (kept, retired, valid, revoked)]
        self.assertEqual(statuses, ["in_force", "unchecked", "in_force", "retired"])

    def test_balances_from_an_earlier_validator_need_no_block(self) -> None:
        for _ in range(3):
            self.api.create("collector", "5")
        with self.gateway_of(WithDamagedBlocks) as gateway:
            balances = gateway.get("accounts/collector/balances")["items"]
        self.assertEqual([(row["amount"], row["status"]) for row in balances], [("5", "unchecked")] * 3)
        self.assertEqual(WithDamagedBlocks.reads, 1)

    def test_a_balance_from_an_earlier_validator_does_not_look_clean(self) -> None:
        self.declared("rye", authority=AUTHORITY)
        rye = self.lot("rye", "rye", "100")
        [flour] = self.split(rye, "100", flour="80")
        self.api.post("freezes", {"authority": "agency", "asset": rye, "reason": "ergot"})
        with self.gateway_of(WithoutStatuses) as gateway:
            [balance] = gateway.get(f"accounts/office/balances?asset={flour}")["items"]
        self.assertEqual(balance.get("status"), "tainted")

    def test_withdrawn_shares_are_told_from_retired_ones(self) -> None:
        self.declared("green", authority=AUTHORITY)
        power = self.lot("green", "wind", "1000")
        self.api.post("retirements", {"asset": power, "from": "office", "amount": "150"})
        act = {"authority": "agency", "asset": power, "from": "office", "reason": "a faulty meter"}
        self.api.post("withdrawals", act | {"amount": "200"})
        for supply in (self.v2(f"assets/{power}/supply"), self.command("asset", "supply", power)):
            self.assertEqual([supply.get(part) for part in ("retired_by_owners", "withdrawn")], ["150", "200"])
        [rest] = self.split(power, "50", rest="50")
        self.api.post("withdrawals", act | {"amount": "600"})
        self.assert_status(power, "withdrawn")
        self.assert_status(rest, "tainted")

    def test_a_withdrawal_counts_whoever_retires_the_last_share(self) -> None:
        self.declared("spelt", authority=AUTHORITY)
        spelt = self.lot("spelt", "spelt", "1000")
        [flour] = self.split(spelt, "400", flour="400")
        self.pay(spelt, "office", "friend")
        act = {"authority": "agency", "asset": spelt, "from": "office", "amount": "599", "reason": "ergot"}
        self.api.post("withdrawals", act)
        self.assert_status(flour, "in_force")
        self.api.post("retirements", {"asset": spelt, "from": "friend", "amount": "1"})
        self.assert_status(spelt, "withdrawn")
        self.assert_status(flour, "tainted")
        self.assertEqual(json.loads(self.v2(f"assets/{flour}?certified=true")["result"])["status"], "tainted")

    def test_a_further_issue_clears_no_part(self) -> None:
        self.declared("oats", authority=AUTHORITY, reissuable=True)
        oats = self.lot("oats", "oats", "10")
        [flakes] = self.split(oats, "4", flakes="4")
        act = {"authority": "agency", "asset": oats, "from": "office", "amount": "6", "reason": "ergot"}
        self.api.post("withdrawals", act)
        self.api.post("issues", {"asset": oats, "issuer": "office", "to": "office", "amount": "1"})
        self.assert_status(flakes, "tainted")

    def test_a_receipt_is_judged_at_its_own_block(self) -> None:
        self.declared("dated", expires_field="until")
        until = in_seconds(15)
        power = self.lot("dated", "sun", "10", until=until)
        retirement = {"asset": power, "from": "office", "amount": "1"}
        timely = self.api.post("retirements", retirement)
        time.sleep(max(0, datetime.fromisoformat(until).timestamp() - time.time() + 0.1))
        late = self.api.post("retirements", retirement)
        times_ms = {step["id"]: step["time_ms"] for step in self.v2(f"assets/{power}/history")["items"]}
        for receipt in (timely, late):
            is_late = times_ms[receipt["transaction_id"]] >= datetime.fromisoformat(until).timestamp() * 1000
            page = self.page(f"receipts/{receipt['transaction_id']}")
            self.assertEqual("expired" in page, is_late)
            self.assertIn("Certificate of retirement", page)
        self.assert_status(power, "expired")


class Provenance(Lots):
    def relatives(self, path: str) -> list[Json]:
        rows, cursor = [], ""
        while cursor is not None:
            page = self.api.get(f"assets/{path}?limit=2" + (f"&cursor={cursor}" if cursor else ""))
            self.assertLessEqual(len(page["items"]), 2)
            rows, cursor = rows + page["items"], page.get("next")
        return rows

    def test_one_read_traces_a_lot_both_ways_and_one_act_recalls_it(self) -> None:
        self.declared("food", authority=AUTHORITY)
        wheat, rye = self.lot("food", "wheat", "100"), self.lot("food", "rye", "100")
        flour, bran, germ = self.split(wheat, "100", flour="70", bran="20", germ="10")
        parents = [{"asset": asset, "amount": "10"} for asset in (flour, bran, rye)]
        merge = {"from": "office", "parents": parents, "parts": [{"data": {"name": "bread"}, "amount": "30"}]}
        bread = self.api.post("merges", merge)["parts"][0]["asset_id"]
        self.assertIsNone(self.pay(bread, "office", "shop", "30"))

        made = self.relatives(f"{wheat}/descendants")
        self.assertCountEqual([row["asset_id"] for row in made], [flour, bran, germ, bread])
        [holder] = next(row["holders"] for row in made if row["asset_id"] == bread)
        self.assertEqual((holder["accounts"], holder["amount"]), (["shop"], "30"))
        origins = [row["asset_id"] for row in self.relatives(f"{bread}/ancestors")]
        self.assertCountEqual(origins, [flour, bran, rye, wheat])

        self.api.post("retirements", {"asset": bread, "from": "shop", "amount": "2"})
        [user] = next(row["used_by"] for row in self.relatives(f"{wheat}/descendants") if row["asset_id"] == bread)
        self.assertEqual((user["accounts"], user["amount"]), (["shop"], "2"))

        self.api.post("freezes", {"authority": "agency", "asset": germ, "reason": f"mould [recall of {wheat}]"})
        act = {"authority": "agency", "asset": wheat, "reason": "ergot", "descendants": True}
        for _ in range(2):
            self.assertCountEqual(self.api.post("freezes", act)["frozen_descendants"], [flour, bran, germ, bread])
        self.assertEqual(self.pay(bread, "shop", "ann"), "FROZEN")
        self.assertEqual([self.api.get(f"assets/{part}").get("recall") for part in (bread, germ)], [wheat, None])
        self.assertIn("<h2>Recalled</h2>", self.page(f"assets/{bread}"))
        self.assertIsNone(self.pay(rye, "office", "ann"))
        ended = self.api.post("unfreezes", act)
        self.assertEqual((ended["frozen_descendants"], ended["changed_descendants"]), ([germ], 3))
        self.assertIsNone(self.pay(bread, "shop", "ann"))

    def test_the_end_of_a_recall_leaves_no_part_frozen_in_silence(self) -> None:
        self.declared("oats", authority=AUTHORITY)
        oats = self.lot("oats", "oats", "10")
        [flakes] = self.split(oats, "5", flakes="5")
        act = {"authority": "agency", "asset": oats, "reason": "ergot"}
        self.api.post("freezes", act | {"descendants": True})
        key = self.config.with_name("recalling.key")
        run("gateway", "export", "agency", f"--config={self.config}", f"--out={key}").check_returncode()
        end = ["authority", "unfreeze", f"--asset={oats}", "--reason=tested", f"--key={key}"]
        refused = run(*end, f"--url={self.ledger.urls}")
        self.assertEqual((refused.returncode, "--no-descendants" in refused.stderr), (1, True))
        self.assert_status(oats, "frozen")
        self.assertEqual(self.api.post("unfreezes", act).get("unreached"), [flakes])
        self.command(*end, "--no-descendants")
        self.assert_status(flakes, "frozen")
        self.command(*end, "--descendants")
        self.assert_status(flakes, "in_force")

    def test_a_recall_names_what_it_cannot_stop(self) -> None:
        self.declared("milk", authority=AUTHORITY)
        self.declared("cheese")
        milk = self.lot("milk", "milk", "10")
        parts = [{"data": {"name": "cheese"}, "class": "cheese", "amount": "1"}]
        cheese = self.api.post("splits", {"asset": milk, "from": "office", "amount": "10", "parts": parts})["parts"][0]
        recall = self.api.post("freezes", {"authority": "agency", "asset": milk, "reason": "x", "descendants": True})
        self.assertEqual(recall["unreached"], [cheese["asset_id"]])

    def test_a_class_conserves_amounts(self) -> None:
        self.declared("cereal", conserved_amounts=True, decimals=3)
        wheat, oats = self.lot("cereal", "wheat", "1"), self.lot("cereal", "oats", "2")
        parts = [{"data": {"name": "flour"}, "amount": "50000"}]
        split = {"asset": wheat, "from": "office", "amount": "0.001", "parts": parts}
        self.assertEqual(self.api.ask("POST", "splits", split).problem[1], "CLASS_CONSERVED")
        self.split(wheat, "0.5", flour="0.4", bran="0.1")
        merge = {"from": "office", "parents": [{"asset": wheat, "amount": "0.5"}, {"asset": oats, "amount": "2"}]}
        for amount, status in (("2.501", 400), ("2.5", 200)):
            parts = [{"data": {"name": "muesli"}, "amount": amount}]
            self.assertEqual(self.api.ask("POST", "merges", merge | {"parts": parts}).status, status)


class Receivers(Lots):
    def test_a_receiver_must_accept(self) -> None:
        self.declared("crate", receivers="signing")
        crate = self.lot("crate", "apples", "10")
        self.assertEqual(self.pay(crate, "office", "shop"), "CLASS_RECEIVER")
        hold = {"asset": crate, "from": "office", "to": "shop", "amount": "4", "until": in_seconds(3600)}
        self.api.post(f"holds/{self.api.post('holds', hold)['transaction_id']}/capture", {"by": "shop", "amount": "3"})
        self.assertEqual(self.api.balances(crate, "office", "shop"), ["7", "3"])

    def test_only_admitted_holders_receive(self) -> None:
        self.declared("member", admits=True, expires_field="until", authority=AUTHORITY)
        self.declared("kwh", receivers="attested", attested_by="member")
        self.assertEqual(self.api.get("classes/kwh")["attested_by"], "member")
        power = self.lot("kwh", "wind", "100")

        def admit(account: str, until: str = "2999-01-01") -> str:
            body = {"issuer": "office", "about": account, "class": "member", "data": {"until": until}}
            return str(self.api.post("attestations", body)["transaction_id"])

        admit("lapsed", "2020-01-01")
        admitted, revoked, withdrawn = map(admit, ("trader", "left", "banned"))
        self.api.post(f"attestations/{revoked}/revoke", {"issuer": "office"})
        self.api.post(f"attestations/{withdrawn}/withdraw", {"authority": "agency", "reason": "fraud"})
        for account in ("stranger", "lapsed", "left", "banned"):
            self.assertEqual(self.pay(power, "office", account), "CLASS_RECEIVER", account)
        self.assertIsNone(self.pay(power, "office", "trader", "10"))
        admit("left")
        self.api.post(f"attestations/{admitted}/revoke", {"issuer": "office"})
        # One who is no longer admitted keeps its change.
        self.assertIsNone(self.pay(power, "trader", "left", "4"))
        self.assertEqual(self.api.balances(power, "trader", "left"), ["6", "4"])
