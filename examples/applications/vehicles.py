"""A vehicle registration, as one would keep it in Amazon QLDB. Run it in an empty directory, once for each chain."""

from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path

from cairn_client import Create, Digest, Erase, Parsed, RecordTransaction, SigningKey
from pydantic import BaseModel, Field
from tutorial import refused, sql, start, wait_until

client, trust, database = start(__doc__)
office = SigningKey.generate()


class Vehicle(BaseModel):  # type: ignore[misc, unused-ignore]
    vin: str = Field(pattern="^[A-Z0-9]{4,17}$")
    plate: str | None
    city: str
    keeper: str
    valid_until: date = date(2030, 12, 31)
    fee: Decimal = Field(Decimal("26.30"), json_schema_extra={"format": "decimal"})


def register(vin: str, plate: str, city: str, keeper: str) -> str:
    vehicle = Vehicle(vin=vin, plate=plate, city=city, keeper=keeper)
    record = Create(vehicle.model_dump(mode="json"), class_="vehicle")
    return client.create(record, office).asset


print("1. A table is a class of records. No VIN and no plate occurs twice")
table = {"records": True, "erasure": {"by": ["issuer"]}}
client.declare_class({"name": "keeper", **table}, office)
schema = Vehicle.model_json_schema(mode="serialization")
rules = {"data_schema": schema, "unique": ["vin", "plate?"], "compare": "looks"}
client.declare_class({"name": "vehicle", **table, **rules}, office)
taxis = client.create(Create({"name": "Sample Taxis"}, class_="keeper"), office).asset
car = register("WVW1", "BN-A 1", "Bonn", taxis)
van = register("WDB2", "BN-B 2", "Bonn", taxis)
with refused("CLASS_UNIQUE"):
    register("WBA3", "bn-a  1", "Bonn", taxis)

print("2. An update names the revision that it replaces, so that none is lost")
read = client.record(client.resolve("vehicle/WVW1"))
moved = (read["data"] or {}) | {"city": "Mainz"}
update = client.update_record(car, read["revision"], moved, office)
with refused("REVISION_CONFLICT"):
    client.update_record(car, read["revision"], moved | {"city": "Kiel"}, office)

print("3. Queries see the present, and SQL joins tables")
in_bonn = client.records(class_="vehicle", filter='asset.city = "Bonn"')
assert [it["id"] for it in in_bonn] == [van]
assert client.count_records(class_="vehicle", filter="asset.fee > 9.5") == 2
if database:
    join = """SELECT v.data->>'vin', k.data->>'name'
              FROM cairn.records v JOIN cairn.records k ON k.id = v.data->>'keeper'
              WHERE v.class = 'vehicle' AND v.data->>'city' = %s"""
    assert sql(database, update.height, join, "Mainz") == [("WVW1", "Sample Taxis")]

print("4. Two vehicles exchange their plates: both records change, or neither")


def exchange_plates(transaction: RecordTransaction) -> None:
    first, second = (transaction.get(id)["data"] or {} for id in (car, van))
    transaction.set(car, first | {"plate": second["plate"]})
    transaction.set(van, second | {"plate": first["plate"]})


client.transact(exchange_plates, office)
assert client.resolve("vehicle/BN-A 1") == van

print("5. A deleted record frees its VIN and its plate, and keeps its history")
client.delete_record(van, client.record(van)["revision"], office)
assert client.count_records(class_="vehicle") == 1
assert register("WDB2", "BN-A 1", "Kiel", taxis) != van
assert [it["deleted"] for it in client.record_history(van)] == [False, False, True]

print("6. The history of a record, in a period")
second = client.record(car, revision=2)
since = datetime.fromtimestamp(second["decided"]["time_ms"] / 1000, UTC)
assert [it["revision"] for it in client.record_history(car, since=since)] == [2, 3]

print("7. A digest that was saved proves a revision, even against the operator")
Path("digest.txt").write_text(str(client.digest(trust).proven.digest))
client.update_record(taxis, 1, {"name": "Sample Taxis Ltd"}, office)

saved = Digest.parse(Path("digest.txt").read_text())
receipt = client.verify(second["revision_id"], trust).json
proof = client.verify_inclusion(receipt, saved).json
included = saved.verify_receipt(receipt, proof)  # This needs no node, and no key.
assert included.refusal is None
assert Parsed.read(included.transaction).metadata["document"] == moved
assert client.verify_extension(saved, trust).proven.digest.size > saved.size

print("8. A revision is redacted, and the digest still binds it")
[erasure] = client.erase(Erase(transactions=[taxis]), office)
wait_until(lambda: client.erasure_status(erasure)["complete"], "the erasure")
names = [it["data"] for it in client.record_history(taxis)]
assert names == [None, {"name": "Sample Taxis Ltd"}]
redacted = client.verify(taxis, trust).json
assert client.verify_inclusion(redacted, saved).proven.refusal is None
