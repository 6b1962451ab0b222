"""An audit trail: events as log shippers send them, and the queries of an auditor."""

import gzip
import hashlib
import json
from pathlib import Path
from urllib.parse import urlencode

from gateways import Answer, Json, request, run
from test_registers import Base


class Shipping(Base):
    def ship(self, class_: str, body: str | bytes, ids: str | None = None, more: str = "", **headers: str) -> Answer:
        query = urlencode({"issuer": "office", "class": class_} | ({"id_fields": ids} if ids else {}))
        return self.api.ask("POST", f"events?{query}{more}", body, **headers)

    def counts(self, answer: Answer) -> list[int]:
        self.assertEqual(answer.status, 200, answer.text)
        return [answer.json[name] for name in ("written", "repeated", "failed")]

    def query(self, path: str = "assets", **parameters: str) -> Json:
        answer = request(self.ledger.ports[0], "GET", f"/api/v2/{path}?{urlencode(parameters)}")
        self.assertEqual(answer.status, 200, answer.text)
        return answer.json

    def items(self, path: str, **parameters: str) -> list[Json]:
        height = str(self.query("status", current="true")["height"])
        page = self.query(path, min_height=height, limit="1000", **parameters)
        self.assertIsNone(page.get("next_cursor"))
        return list(page["items"])

    def rows(self, class_: str, **parameters: str) -> list[Json]:
        return [row["data"] for row in self.items("assets", **parameters, **{"class": class_})]

    def stand_ins(self, class_: str) -> list[tuple[Json, Json]]:
        """The data of each stand-in for a class, and its member `stand_in`."""
        found = self.items("transactions", filter=f'metadata.stand_in.class = "{class_}"')
        whole = [self.query(f"transactions/{it['id']}")["transaction"] for it in found]
        return [(it["asset"]["data"], it["metadata"]["stand_in"]) for it in whole]

    def erase(self, asset: str) -> None:
        key = self.ledger.folder / "office.key"
        if not key.exists():
            exported = run("gateway", "export", "office", f"--config={self.config}", f"--out={key}")
            self.assertEqual(exported.returncode, 0, exported.stderr)
        erased = run("erase", asset, "--yes", "--wait-confirmed", f"--key={key}", f"--url={self.ledger.urls}")
        self.assertEqual(erased.returncode, 0, erased.stderr)


class Events(Shipping):
    def create(self, class_: str, **data: Json) -> str:
        return self.api.create("office", "1", **{"class": class_, "data": data})

    def test_data_has_any_name_but_cairns_own(self) -> None:
        self.declared("names")
        data = {"log.level": "info", "annotations": {"authorization.k8s.io/decision": "allow"}, "$schema": "x"}
        self.create("names", **data)
        for path in ('asset."log.level"', "asset.log.level"):
            self.assertEqual(self.rows("names", filter=f'{path} = "info"'), [data])
        refusal = self.api.ask("POST", "assets", {"issuer": "office", "data": {"a": {"$Cairn": 1}}})
        self.assertEqual(refusal.problem[1], "KEY_NAME")

    def test_a_name_with_dots_is_nested_and_sealed_or_refused(self) -> None:
        self.api.post("accounts/office/reader-key", {})
        sealed = [{"field": "data.deal.price", "readers": ["office"]}]
        self.declared("deals", sealed=sealed)
        for number, more in enumerate(({"class": "deals"}, {"seal": sealed})):
            creation = {"issuer": "office", "data": {"deal.price": "SECRET", "deal.id": 1}} | more
            first, again = (self.api.ask("POST", "assets", creation, f"deal {number}") for _ in range(2))
            self.assertEqual((first.status, again.text), (200, first.text))
            path = f"transactions/{first.json['asset_id']}"
            self.assertNotIn("SECRET", json.dumps(self.query(path)))
            self.assertEqual(self.api.get(f"{path}?reader=office")["data"], {"deal": {"price": "SECRET"}, "deal.id": 1})
            twice = creation | {"data": {"deal.price": "SECRET", "deal": {"price": 1}}}
            self.assertIn("would be sent in clear", self.api.ask("POST", "assets", twice).json["detail"])
        self.assertEqual(self.counts(self.ship("deals", '{"seq": 7, "deal": 1, "deal.price": "SECRET"}')), [0, 0, 1])
        self.assertNotIn("SECRET", json.dumps(self.stand_ins("deals")))
        self.assertEqual(self.counts(self.ship("deals", json.dumps({"seq": 8} | twice["data"]))), [0, 0, 1])
        self.assertEqual(len(self.rows("deals", filter="asset.seq = 8")), 1)

    def test_an_attribute_of_otlp_is_sealed_and_a_faulty_record_keeps_its_id(self) -> None:
        self.api.post("accounts/office/reader-key", {})
        self.declared("attributes", sealed=[{"field": "data.attributes.user.email", "readers": ["office"]}])

        def record(uid: str, **more: Json) -> Json:
            pairs = {"log.record.uid": uid, "user.email": "SECRET"}
            return {"attributes": [{"key": key, "value": {"stringValue": it}} for key, it in pairs.items()]} | more

        def ship(*records: Json) -> list[int]:
            logs = {"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]}
            return self.counts(self.ship("attributes", json.dumps(logs), "attributes.log.record.uid"))

        good, bad = record("a", severityNumber="SEVERITY_NUMBER_INFO"), record("b", traceId="zz")
        self.assertEqual([ship(good, bad), ship(bad), ship(good)], [[1, 0, 1], [0, 0, 1], [0, 1, 0]])
        self.assertEqual(self.counts(self.ship("attributes", "{}")), [0, 0, 0])
        rows = self.rows("attributes")
        self.assertEqual([row["attributes"]["log.record.uid"] for row in rows], ["a", "b"])
        self.assertEqual([row["attributes"]["user"]["email"]["sealed"] for row in rows], ["cairn/1"] * 2)
        self.assertNotIn("SECRET", json.dumps([rows, self.stand_ins("attributes")]))

    def test_a_bad_element_costs_one_event_and_a_broken_list_is_quoted_whole(self) -> None:
        self.declared("elements")
        events = [json.dumps({"seq": seq, "text": "x" * 400}) for seq in range(200)]
        array = "[" + ",".join([events[0], '{"seq": 1, "v": NaN}', *events[2:]]) + "]"
        self.assertEqual(self.counts(self.ship("elements", array, "seq")), [199, 0, 1])
        self.assertEqual(self.counts(self.ship("elements", f'{{"items": {array}}}', "seq", "&list=items")), [0, 199, 1])
        [(data, stand_in)] = self.stand_ins("elements")
        self.assertEqual((data["seq"], stand_in["events"], stand_in.get("estimated")), (1, 1, None))
        broken = ",".join(['{"seq": 1, "v": "cut', *events[2:]]) + "]"
        self.assertEqual(self.counts(self.ship("elements", f"[{events[0]},{broken}", "seq"))[:2], [0, 1])
        pieces = [it["original"]["text"] for _, it in self.stand_ins("elements") if it.get("estimated")]
        self.assertEqual(sum(map(len, pieces)), len(broken))

    def test_a_filter_is_refused_only_if_no_row_has_its_value(self) -> None:
        self.declared("roles", data_schema={"properties": {"user": {"properties": {"role": {"enum": ["a"]}}}}})
        self.assertEqual(self.counts(self.ship("roles", '{"user.role": "root"}')), [1, 0, 0])
        for path in ('asset."user.role"', "asset.user.role"):
            self.assertEqual(self.rows("roles", filter=f'{path} = "root"'), [{"user.role": "root"}])
        query = urlencode({"class": "roles", "filter": 'asset.user.role = "Root"'})
        self.assertEqual(request(self.ledger.ports[0], "GET", f"/api/v2/assets?{query}").status, 400)

    def test_a_certified_count_by_time_names_the_stand_ins_and_fails_for_an_illegible_time(self) -> None:
        timed = {"required": ["time"], "properties": {"time": {"type": "string", "format": "date-time"}}}
        trust = [f"--url={self.ledger.urls}", "--certified", f"--genesis={self.ledger.folder}/genesis.json"]
        for name, schema in (("declared-time", timed), ("undeclared-time", {})):
            self.declared(name, data_schema=schema)
            count = ["query", "assets", "--count", f"--class={name}", '--filter=asset.time > "2027-01-04T09:00:00Z"']
            self.ship(name, '{"time": "2027-01-04 09:30:00 +0000"}\n{"time": "2027-01-04 09:30:00 +0100"}\nx')
            self.rows(name)
            done = run(*count, *trust)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertRegex(done.stdout, r"^1\n.*stand-ins")
            self.ship(name, '{"time": "04/Jan/2027:09:30:00"}')
            self.rows(name)
            self.assertIn("malformed", run(*count, *trust).stderr)

    def test_arrays_lines_and_gzip_get_in(self) -> None:
        self.declared("forms")
        lines = "".join(json.dumps({"n": number}) + "\r\n" for number in (3, 4))
        self.assertEqual(self.counts(self.ship("forms", '[{"n": 1}, {"n": 2}]')), [2, 0, 0])
        self.assertEqual(self.counts(self.ship("forms", lines, Content_Type="application/x-ndjson")), [2, 0, 0])
        packed = gzip.compress(b'{"n": 5}\n{"n": 5}')
        self.assertEqual(self.counts(self.ship("forms", packed, Content_Encoding="gzip")), [2, 0, 0])
        self.assertCountEqual([row["n"] for row in self.rows("forms")], [1, 2, 3, 4, 5, 5])
        bomb = gzip.compress(b" " * (64 << 20))
        self.assertEqual(self.ship("forms", bomb, Content_Encoding="gzip").status, 413)

    def test_a_retry_makes_no_duplicate_and_equal_messages_stay_two(self) -> None:
        self.declared("once")
        events = [{"host": "a", "seq": number, "message": "login"} for number in range(3)]
        self.assertEqual(self.counts(self.ship("once", json.dumps(events[:2]), "host,seq")), [2, 0, 0])
        self.assertEqual(self.counts(self.ship("once", json.dumps(events + events[2:]), "host,seq")), [1, 3, 0])
        self.assertCountEqual(self.rows("once"), events)

    def test_a_bad_line_does_not_block_the_rest(self) -> None:
        self.declared("strict", data_schema={"type": "object", "required": ["actor"]})
        body = '{"actor": "ann", "seq": 1}\n{"actor": \n{"seq": 3}\n{"actor": "bob"}\n{"actor": "eve", "seq": 5}'
        answer = self.ship("strict", body, "seq")
        self.assertEqual(self.counts(answer), [3, 0, 2])
        self.assertEqual(answer.json["without_id"], 1)
        problems = [(problem["number"], problem["code"]) for problem in answer.json["problems"]]
        self.assertEqual(problems, [(2, "JSON_SYNTAX"), (3, "CLASS_SCHEMA")])
        self.assertEqual(self.counts(self.ship("strict", "not JSON")), [0, 0, 1])
        self.assertEqual(len(self.rows("strict")), 6)

    def test_a_stream_is_cut_between_its_values_and_an_envelope_gives_its_list(self) -> None:
        self.declared("cuts")
        self.assertEqual(self.counts(self.ship("cuts", '{"n":1}{"n":2}')), [2, 0, 0])
        indented = '{\n "n": %d,\n "parts": [\n  {"id": 1},\n  {"id": 2}\n ]\n}\n'
        self.assertEqual(self.counts(self.ship("cuts", indented % 3 + indented % 4)), [2, 0, 0])
        self.assertEqual(self.counts(self.ship("cuts", '[{"n":5},{"b":"cut,{"c":3},{"d":4}]')), [1, 0, 3])
        envelope = {"kind": "EventList", "items": [{"n": n, "text": "x" * 200} for n in range(6, 406)]}
        self.assertEqual(self.counts(self.ship("cuts", json.dumps(envelope), "n", "&list=items")), [400, 0, 0])
        self.assertCountEqual([row.get("n") for row in self.rows("cuts")], [None, *range(1, 406)])
        self.assertEqual(self.stand_ins("cuts")[0][1]["original"]["text"], '{"b":"cut,{"c":3},{"d":4}]')

    def test_each_record_of_otlp_is_an_event(self) -> None:
        self.declared("otlp")
        records = [{"body": {"stringValue": f"line {n}"}} for n in range(3)]
        logs = json.dumps({"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]})
        self.assertEqual(self.counts(self.ship("otlp", logs, "body")), [3, 0, 0])
        message = b"line 3"
        # From the inside: string_value, body, log_records, scope_logs, resource_logs.
        for field in (1, 5, 2, 2, 1):
            message = bytes([field << 3 | 2, len(message)]) + message
        protobuf = {"Content-Type": "application/x-protobuf"}
        answer = request(self.api.port, "POST", "/v1/events?issuer=office&class=otlp", message, protobuf)
        self.assertEqual((answer.status, answer.headers["Content-Type"], answer.text), (200, *protobuf.values(), ""))
        self.assertCountEqual(self.rows("otlp"), [{"body": f"line {n}"} for n in range(4)])

    def test_another_event_under_a_used_id_is_written_once_and_an_erased_one_never_again(self) -> None:
        self.declared("restart", erasure={"by": ["issuer"]})
        before = [{"host": "a", "seq": seq, "action": "login"} for seq in (1, 2, 3)]
        after = [{"host": "a", "seq": seq, "action": "export"} for seq in (1, 2, 3, 4)]
        self.ship("restart", json.dumps(before), "host,seq")
        self.assertEqual(self.counts(self.ship("restart", json.dumps(after), "host,seq")), [4, 0, 0])
        self.assertEqual(self.counts(self.ship("restart", json.dumps(after + before), "host,seq")), [0, 7, 0])
        self.assertCountEqual(self.rows("restart"), before + after)
        for condition in ('asset.seq = 1 and asset.action = "login"', 'asset.seq = 2 and asset.action = "export"'):
            self.erase(self.items("assets", filter=condition, **{"class": "restart"})[0]["id"])
        third = [{"host": "a", "seq": seq, "action": "logout"} for seq in (1, 2)]
        for counts in ([2, 7, 0], [0, 9, 0]):
            self.assertEqual(self.counts(self.ship("restart", json.dumps(before + after + third), "host,seq")), counts)
        readable = [row for row in self.rows("restart") if row]
        self.assertCountEqual(readable, [*before[1:], after[0], *after[2:], *third])

    def test_an_erased_event_does_not_return_in_a_broken_text(self) -> None:
        self.declared("quoted", erasure={"by": ["issuer"]})
        # The first one is longer than a piece of a broken text.
        users = ("SECRET" * 2000, "SECRET", "ann")
        long, short, new = (json.dumps({"seq": seq, "user": user}) for seq, user in enumerate(users))
        self.assertEqual(self.counts(self.ship("quoted", long + short, "seq")), [2, 0, 0])
        for row in self.items("assets", **{"class": "quoted"}):
            self.erase(row["id"])
        cut = f'{{"items": [{long}, {short}, {new}, {{"seq": 3, "us'
        record = {"attributes": [{"key": "user", "value": {"stringValue": "SECRET"}}]}
        otlp = json.dumps({"resourceLogs": [{"scopeLogs": [{"logRecords": [record]}]}]})[:-2]
        broken = [cut, f'[{{"seq": 4, "user": "cut, {short}, {new}]', f"[INFO] {short}", f"[[{short}]]"]
        for body in (*broken, short[:-1], json.dumps(short), otlp):
            self.assertEqual(self.counts(self.ship("quoted", body, "seq", "&list=items"))[:2], [0, 0])
        # The erased events have the rule of the first version.
        self.declared("quoted", version=2, remove=["erasure"])
        self.assertEqual(self.counts(self.ship("quoted", short[:-2], "seq")), [0, 0, 1])
        found = self.stand_ins("quoted")
        self.assertNotRegex(json.dumps(found), 'SECRET|"salt"')
        self.assertEqual(self.counts(self.ship("quoted", new, "seq")), [1, 0, 0])
        self.ship("quoted", cut, "seq", "&list=items")
        self.assertEqual(len(self.stand_ins("quoted")), len(found))

    def test_an_erased_stand_in_does_not_return_in_another(self) -> None:
        self.declared("refused", erasure={"by": ["issuer"]}, data_schema={"properties": {"level": {"enum": ["info"]}}})
        secret = json.dumps({"seq": 0, "level": "debug", "user": "SECRET"})
        self.ship("refused", secret, "seq")
        [row] = self.items("assets", **{"class": "refused"})
        self.erase(row["id"])
        others = "\n".join(json.dumps({"seq": seq, "level": "debug"}) for seq in range(1, 106))
        for body in (f"{others}\n{secret}", f"[INFO] {secret}") * 2:
            self.ship("refused", body, "seq")
        found = self.stand_ins("refused")
        self.assertEqual(len(found), 102)
        self.assertNotIn("SECRET", json.dumps(found))

    def test_an_erased_record_of_otlp_does_not_return_when_it_is_observed_again(self) -> None:
        self.declared("observed", erasure={"by": ["issuer"]})

        def ship(observed: int) -> list[int]:
            record = {"timeUnixNano": "1", "observedTimeUnixNano": str(observed), "body": {"stringValue": "bob"}}
            logs = {"resourceLogs": [{"scopeLogs": [{"logRecords": [record]}]}]}
            return self.counts(self.ship("observed", json.dumps(logs), "time"))

        self.assertEqual([ship(2), ship(3)], [[1, 0, 0], [0, 1, 0]])
        self.erase(self.items("assets", **{"class": "observed"})[0]["id"])
        self.assertEqual(ship(4), [0, 1, 0])

    def test_the_id_of_an_erased_event_of_the_last_release_leaves_a_stand_in_without_content(self) -> None:
        self.declared("former", erasure={"by": ["issuer"]})
        first, second, third = ({"seq": 1, "user": user} for user in ("SECRET", "ann", "eve"))
        # This is the write that 0.4.0 makes of an event.
        key = "event " + hashlib.sha256(b"former\n1").hexdigest()
        asset = self.api.post("assets", {"issuer": "office", "class": "former", "data": first}, key)["asset_id"]
        self.assertEqual(self.counts(self.ship("former", json.dumps([first, second]), "seq")), [1, 1, 0])
        self.erase(asset)
        for _ in range(2):
            self.assertEqual(self.counts(self.ship("former", json.dumps([first, second, third]), "seq")), [0, 1, 2])
        found = self.stand_ins("former")
        self.assertEqual([data for data, _ in found], [{"stand_in": "IDEMPOTENCY_KEY_USED"}] * 2)
        self.assertNotRegex(json.dumps(found), 'SECRET|"salt"')
        self.assertEqual(self.counts(self.ship("former", json.dumps(third), "seq,user")), [1, 0, 0])

    def test_nesting_just_below_the_limit_is_refused_clearly(self) -> None:
        self.declared("deep")
        self.declared("deep-records", records=True)

        def nested(depth: int) -> Json:
            return json.loads('{"a":' * depth + "1" + "}" * depth)

        lines = "\n".join(json.dumps(nested(depth)) for depth in (62, 63, 64, 65))
        self.assertEqual(self.counts(self.ship("deep", lines)), [1, 0, 3])
        for path, fields in (
            ("assets", {"issuer": "office"}),
            ("attestations", {"issuer": "office", "about": "office"}),
            ("records", {"owner": "office", "class": "deep-records"}),
        ):
            refusal = self.api.ask("POST", path, fields | {"data": nested(63)})
            self.assertEqual(refusal.status, 400, refusal.text)
            self.assertIn("62 levels", refusal.json["detail"])
        self.assertEqual(self.put(self.record("deep-records", a=1), '"1"', nested(63)).status, 400)
        key = self.ledger.folder / "deep.key"
        run("gateway", "export", "office", f"--config={self.config}", f"--out={key}")
        for data, metadata in ((63, 1), (64, 1), (1, 64)):
            parts = [f"--data={json.dumps(nested(data))}", f"--metadata={json.dumps(nested(metadata))}"]
            done = run("asset", "create", *parts, f"--key={key}", f"--url={self.ledger.urls}")
            self.assertNotIn(done.returncode, (0, 101), done.stderr)
            self.assertIn("nested too deeply", done.stderr)

    def test_declared_times_compare_and_sort_as_times(self) -> None:
        self.declared("timed", data_schema={"properties": {"ts": {"type": "string", "format": "date-time"}}})
        first, second, third = "2027-01-04T00:30:00+01:00", "2027-01-04T00:00:00.5Z", "2027-01-03T23:30:00-05:00"
        for time in (second, third, first):
            self.create("timed", ts=time)
        for parameters, expected in (
            ({"filter": 'asset.ts >= "2027-01-04T00:00:00Z"', "sort": "asset.ts"}, [second, third]),
            ({"filter": 'asset.ts = "2027-01-04T04:30:00Z"'}, [third]),
            ({"sort": "asset.ts"}, [first, second, third]),
            ({"sort": "-asset.ts"}, [third, second, first]),
        ):
            self.assertEqual([row["ts"] for row in self.rows("timed", **parameters)], expected, parameters)
        since = {"class": "timed", "filter": 'asset.ts >= "2027-01-04T00:00:00Z"'}
        self.assertNotIn("unseen", self.query(**since))
        self.create("timed", ts="yesterday", host="web-3")
        self.assertEqual(len(self.rows("timed", filter=since["filter"])), 2)
        self.assertTrue(self.query(**since)["unseen"]["malformed"])
        self.assertNotIn("unseen", self.query(**since | {"filter": since["filter"] + ' and asset.host = "web-1"'}))

    def test_a_proven_list_says_that_it_could_not_see_an_erased_row(self) -> None:
        self.declared("trail", erasure={"by": ["issuer"]})
        events = [self.create("trail", actor="bob", n=number) for number in range(4)]

        def verify(*flags: str) -> tuple[int, str]:
            query = urlencode({"class": "trail", "filter": 'asset.actor = "bob"', "certified": "true"})
            height = self.query("status", current="true")["height"]
            answer = request(self.ledger.ports[0], "GET", f"/api/v2/assets?{query}&min_height={height}")
            file = Path(self.ledger.folder, "read.json")
            file.write_text(answer.text)
            done = run("verify", "read", file, f"--genesis={self.ledger.folder}/genesis.json", "--max-age=1h", *flags)
            return done.returncode, done.stdout + done.stderr

        self.create("trail", actor="eve", sealed="cairn/1")
        self.assertEqual(verify()[0], 0)
        self.erase(events[0])
        status, said = verify()
        self.assertNotEqual(status, 0, said)
        self.assertIn("erased", said)
        self.assertEqual(verify("--allow-partial")[0], 0)
        self.assertNotIn("unseen", self.query(**{"class": "trail"}))

    def test_a_count_says_that_it_could_not_see_a_sealed_field(self) -> None:
        self.api.post("accounts/office/reader-key", {})
        self.declared("secret", sealed=[{"field": "data.actor", "readers": ["office"]}])
        self.create("secret", actor="bob", action="read")
        self.rows("secret")
        count = self.query("assets/count", filter='asset.actor = "bob"', **{"class": "secret"})
        self.assertEqual((count["count"], count.get("unseen")), (0, {"erased": False, "sealed": True}))
        self.assertNotIn("unseen", self.query("assets/count", filter='asset.action = "read"', **{"class": "secret"}))
