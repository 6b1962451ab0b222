"""Events that cannot be stored as they are, and the assets that take their place."""

import hashlib
import json
import os
import random

from gateways import Json, metric
from test_events import Shipping

TIMED = {"required": ["time"], "properties": {"time": {"type": "string", "format": "date-time"}}}
TIME = "2027-01-04T09:00:00Z"


def event(seq: int, **more: Json) -> bytes:
    return json.dumps({"seq": seq, "time": TIME, "user": "bob"} | more).encode()


def faulty(seq: int) -> dict[str, bytes]:
    """An event for each code, with a legible id."""
    return {
        "JSON_DUPLICATE_KEY": event(seq)[:-1] + b', "user": "bob"}',
        "JSON_SYNTAX": event(seq, name="M?ller").replace(b"?", b"\xfc"),
        "TX_TOO_LARGE": event(seq, text="x" * 66_000),
        "KEY_NAME": event(seq, **{"$cairn": 1}),
        "FIELD_VALUE": event(seq, deep=json.loads("[" * 62 + "]" * 62)),
        "CLASS_SCHEMA": event(seq, time=7),
    }


class StandIns(Shipping):
    def counted(self) -> float:
        return metric(self.api.port + 1, 'cairn_gateway_events_total{outcome="stand_in"}')

    def test_a_stand_in_has_the_cause_the_hash_and_the_short_fields(self) -> None:
        self.declared("kinds", data_schema=TIMED, erasure={"by": ["issuer"]})
        events, before = faulty(1), self.counted()
        body = b"\n".join([*events.values(), event(2)])
        self.assertEqual(self.counts(self.ship("kinds", body, "seq")), [1, 0, len(events)])
        self.assertEqual(self.counts(self.ship("kinds", body, "seq")), [0, 1, len(events)])
        self.assertEqual(self.counted() - before, len(events))
        found = self.stand_ins("kinds")
        self.assertCountEqual([it["code"] for _, it in found], events)
        for data, stand_in in found:
            sent, original = events[stand_in["code"]], stand_in["original"]
            salted = original["salt"] + hashlib.sha256(sent).hexdigest()
            self.assertEqual(stand_in["hash"], hashlib.sha256(salted.encode()).hexdigest())
            self.assertEqual(original["text"][:1000], sent.decode(errors="backslashreplace")[:1000])
            self.assertEqual(stand_in.get("placeholders"), None if data["time"] == TIME else ["time"])
        bobs = self.items("assets", filter='asset.user = "bob"', **{"class": "kinds"})
        self.assertEqual(len(bobs), len(events) + 1)
        self.erase(next(it["id"] for it in bobs if "stand_in" in it["data"]))
        self.ship("kinds", body, "seq")
        self.assertEqual(len(self.stand_ins("kinds")), len(events) - 1)

    def test_one_stand_in_covers_the_faults_beyond_a_hundred(self) -> None:
        self.declared("many")
        body = "".join(f"line {number}\n" for number in range(250)) + '{"seq": 1}'
        for written in (1, 0):
            answer = self.ship("many", body, "seq")
            self.assertEqual((self.counts(answer), len(answer.json["problems"])), ([written, 1 - written, 250], 100))
        found = [it for _, it in self.stand_ins("many")]
        self.assertEqual(sorted(it["events"] for it in found), [1] * 100 + [150])
        texts = "\n".join(it["original"]["text"] for it in found)
        self.assertCountEqual(texts.split("\n"), body.split("\n")[:-1])

    def test_nothing_that_must_be_sealed_is_in_clear(self) -> None:
        for reader in ("office", "auditor"):
            self.api.post(f"accounts/{reader}/reader-key", {})
        body = b"\n".join(
            [b'{"card": "SECRET", "cut', b'{"Card": "SECRET"}', b'{"card": "SECRET", "n": 1, "n": 2}', b"card SECRET"]
        )
        for name, other_reader in (("one-reader", "office"), ("two-readers", "auditor")):
            sealed = [{"field": "data.card", "readers": ["office"]}, {"field": "data.pin", "readers": [other_reader]}]
            self.declared(name, sealed=sealed)
            self.assertEqual(self.counts(self.ship(name, body)), [0, 0, 4])
            found = self.stand_ins(name)
            self.assertEqual((len(found), len(self.rows(name))), (4, 4))
            self.assertNotRegex(json.dumps(found), 'SECRET|"salt"')
            self.assertEqual({"original" in it for _, it in found}, {other_reader == "office"})
        for row in self.items("assets", **{"class": "one-reader"}):
            opened = self.api.get(f"transactions/{row['id']}?reader=office")
            self.assertIn("SECRET", opened["metadata"]["stand_in"]["original"]["text"])

    def test_a_record_of_otlp_that_cannot_be_decoded_has_nothing_in_clear(self) -> None:
        self.api.post("accounts/office/reader-key", {})
        self.declared("sealed-otlp", sealed=[{"field": "data.body.card", "readers": ["office"]}])
        body = {"kvlistValue": {"values": [{"key": "card", "value": {"stringValue": "SECRET"}}]}}
        logs = {"resourceLogs": [{"scopeLogs": [{"logRecords": [{"traceId": "no digits", "body": body}]}]}]}
        self.assertEqual(self.counts(self.ship("sealed-otlp", json.dumps(logs))), [0, 0, 1])
        [found] = self.stand_ins("sealed-otlp")
        self.assertNotIn("SECRET", json.dumps(found))

    def test_strict_classes_get_stand_ins_too(self) -> None:
        properties = {"id": {"type": "string"}, "action": {"enum": ["login", "logout"]}}
        schema = {"required": ["id", "action"], "properties": properties, "additionalProperties": False}
        self.declared("closed", data_schema=schema, unique=["id"])
        good = '{"id": "a", "action": "login"}\n'
        self.assertEqual(self.counts(self.ship("closed", good + good + '{"id": "b", "action": "?"}\nx')), [1, 0, 3])
        self.assertEqual(self.counts(self.ship("closed", good.replace('"a"', '"b"'))), [1, 0, 0])
        self.assertEqual(len(self.rows("closed")), 5)

    def test_each_stand_in_has_its_own_value_for_a_unique_field_of_any_form(self) -> None:
        forms = {
            "uuid": {"type": "string", "pattern": "^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$"},
            "short": {"type": "string", "maxLength": 10},
            "int32": {"type": "integer", "maximum": 2**31},
        }
        for name, form in forms.items():
            self.declared(name, data_schema={"required": ["id"], "properties": {"id": form}}, unique=["id"])
        self.declared("nested", unique=["host.name+host.seq"], compare="compact")
        for name in (*forms, "nested"):
            with self.subTest(name):
                self.assertEqual(self.counts(self.ship(name, "x\ny\nz")), [0, 0, 3])
                self.assertEqual(len(self.rows(name)), 3)

    def test_a_batch_is_sent_again_until_its_class_takes_the_stand_in(self) -> None:
        self.declared("no-metadata", metadata_schema={"additionalProperties": False})
        self.assertEqual(self.counts(self.ship("no-metadata", '{"seq": 1}', "seq")), [1, 0, 0])
        body = '{"seq": 2}\n{"seq": 3, "seq": 3}'
        refusal = self.ship("no-metadata", body, "seq")
        self.assertEqual((*refusal.problem[:2], self.stand_ins("no-metadata")), (503, "CLASS_SCHEMA", []))
        self.assertIn("event 2 has the fault JSON_DUPLICATE_KEY, and its class takes no stand-in", refusal.text)
        self.declared("no-metadata", version=2, metadata_schema={"type": "object"})
        self.assertEqual(self.counts(self.ship("no-metadata", body, "seq")), [0, 1, 1])
        self.assertEqual(len(self.rows("no-metadata")), 3)

    def test_an_event_in_the_form_of_an_upgrade_blocks_no_other(self) -> None:
        self.declared("forms")
        self.assertEqual(self.counts(self.ship("forms", '{"protocol": 7, "consents": []}{"n": 1}')), [1, 0, 1])
        self.assertEqual(len(self.rows("forms")), 2)

    def test_random_batches_with_repetitions_account_for_each_event(self) -> None:
        """SEED=N tries another mix."""
        seed = int(os.environ.get("SEED", "1"))
        chance = random.Random(seed)
        self.declared("mixed", data_schema=TIMED)
        # Few ids, so many events share one.
        good = [event(chance.randrange(40), n=n) for n in range(120)]
        bad = [chance.choice(list(faulty(chance.randrange(40)).values()))[:-1] + b', "n": %d}' % n for n in range(30)]
        # The id of these is not legible, so each body with one of them has a stand-in of its own.
        cut = [b'{"n": %d, "cut' % n for n in range(10)]
        log = chance.sample(good + bad + cut, k=160)
        bodies, cut_lines, at = [], {}, 0
        while at < len(log):
            batch = log[max(0, at - chance.choice([0, 0, 5, 20])) : (at := at + chance.randint(1, 30))]
            is_whole = set(batch).isdisjoint(cut)
            body = chance.choice(
                [b"\n".join(batch), b"[" + b",".join(batch) + b"]", b"".join(batch)][: 1 + 2 * is_whole]
            )
            bodies += [(body, len(batch))] * chance.choice([1, 1, 2])
            cut_lines[body] = [line for line in batch if line in cut]
        written = 0
        for body, events in chance.sample(bodies, k=len(bodies)):
            counts = self.counts(self.ship("mixed", body, "seq"))
            self.assertEqual(sum(counts), events, f"seed {seed}")
            written += counts[0]
        stored = [row for row in self.rows("mixed") if "stand_in" not in row]
        self.assertCountEqual(stored, map(json.loads, good), f"seed {seed}")
        self.assertEqual(written, len(good), f"seed {seed}")
        unclaimed = bad + [line for lines in cut_lines.values() for line in lines]
        for _, stand_in in self.stand_ins("mixed"):
            salted = {stand_in["original"]["salt"] + hashlib.sha256(line).hexdigest(): line for line in unclaimed}
            lines = [
                line for text, line in salted.items() if hashlib.sha256(text.encode()).hexdigest() == stand_in["hash"]
            ]
            self.assertEqual(len(lines), 1, f"seed {seed}: {stand_in}")
            unclaimed.remove(lines[0])
        self.assertEqual(unclaimed, [], f"seed {seed}")
