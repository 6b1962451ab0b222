"""Passports for diamonds, from the mine to the buyer. Run it in an empty directory, once for each chain."""

from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Literal

from cairn_client import (
    Create,
    Erase,
    ReaderKeys,
    SigningKey,
    Swap,
    Transfer,
    attachment,
)
from pydantic import BaseModel, ConfigDict, Field
from tutorial import refused, start, wait_until

client, trust, _ = start(__doc__)
registry, police, bank, laboratory = (SigningKey.generate() for _ in range(4))
mine, carrier, cutter, buyer, forger = (SigningKey.generate() for _ in range(5))


class Stone(BaseModel):  # type: ignore[misc, unused-ignore]
    model_config = ConfigDict(extra="forbid")
    serial: str = Field(pattern=r"^[RP]-\d{4}(-[A-Z])?$")
    carats: Decimal
    shape: Literal["rough", "round", "pear"]


def passport(serial: str, carats: str, shape: str = "rough") -> Create:
    stone = {"serial": serial, "carats": carats, "shape": shape}
    return Create(stone, class_="diamond")


print("1. A registry says who issues passports, what is in one, and who has authority")
diamond = {
    "name": "diamond",
    "issuers": [mine.public, cutter.public],
    "data_schema": Stone.model_json_schema(),
    "unique": ["serial"],
    "compare": "looks",
    "conserved_field": "carats",
    "custody": True,
    "authority": {"keys": [police.public], "may": ["freeze", "reassign"]},
}
client.declare_class(diamond, registry)
rough = client.create(passport("R-1001", "4.2"), mine).asset
with refused("CLASS_ISSUER"):
    client.create(passport("R-1002", "9"), forger)
with refused("CLASS_UNIQUE"):
    client.create(passport("R-1001", "4.2"), cutter)
with refused("CLASS_SCHEMA"):
    client.create(passport("1002", "1"), mine)
with refused("CLASS_SHARES"):
    two = Create(passport("R-1002", "1").data, class_="diamond", to={mine.public: 2})
    client.create(two, mine)

print("2. A mine that loses its certificate issues no more")
client.change_class("diamond", {"issuers": [cutter.public]}, registry)
with refused("CLASS_ISSUER"):
    client.create(passport("R-1002", "1"), mine)

print("3. A carrier has the stone, while the mine still owns it")
client.hand_over(rough, mine, to=carrier.public, data={"waybill": "W-7"})
assert client.standing(rough)["custodian"] == carrier.public
assert client.balance(mine.public, rough) == 1
client.hand_over(rough, carrier, to=cutter.public)
client.transfer(Transfer(rough, to={cutter.public: 1}), mine)

print("4. The stone is cut, and its parts cannot weigh more than it did")
cut, pear = Transfer(rough, retire=1), passport("P-1001-B", "0.6", "pear")
with refused("CLASS_CONSERVED"):
    client.split(cut, [passport("P-1001-A", "3.7", "round"), pear], cutter)
client.split(cut, [passport("P-1001-A", "1.5", "round"), pear], cutter)
stone = client.resolve("diamond/P-1001-A")
assert client.asset(stone)["parents"] == [rough]

print("5. A laboratory grades it. The ledger has the hash of the report")
report = attachment(Path(__file__).parents[1] / "diamonds/report.txt")
client.attest(stone, Create({"clarity": "VS1"}, files=[report]), laboratory)
assert client.verify_file(report, trust, asset=stone, signer=laboratory.public)

print("6. While the stone is reported as stolen, the buyer sees it, and no sale works")
client.declare_class({"name": "usd", "decimals": 2}, bank)
savings = {buyer.public: Decimal(20_000)}
usd = client.create(Create({"name": "US dollar"}, class_="usd", to=savings), bank).asset
price, soon = Decimal("8999.50"), datetime.now(UTC) + timedelta(hours=1)
sale = Swap(give={stone: 1}, get={usd: price})
purchase = Swap(give={usd: price}, get={stone: 1})
offer = client.offer(sale, cutter, to=buyer.public, until=soon)
client.freeze(stone, police, reason="Reported as stolen")
assert client.review(offer).standing[stone]["frozen_by"]
with refused("FROZEN"):
    client.accept(offer, purchase, buyer)
client.unfreeze(stone, police, reason="The report was a mistake")
client.accept(offer, purchase, buyer)
assert client.to_decimal(usd, client.balance(cutter.public, usd)) == Decimal("8999.50")

print("7. The buyer loses the key, and the authority gives the stone to a new one")
new_key = SigningKey.generate()
client.reassign(stone, police, from_=buyer.public, to=new_key.public, reason="Lost key")
assert client.balance(new_key.public, stone) == 1

print("8. Only the seller can read who its customer is, and it erases that on request")
reader = ReaderKeys.add_to("cutter.reader")
client.publish_reader_key(reader, cutter)
sealed = [{"field": "data.name", "readers": [cutter.public]}]
customers = {"name": "customer", "sealed": sealed, "erasure": {"by": ["issuer"]}}
client.declare_class(customers, cutter)
entry = Create({"name": "Sample Customer"}, class_="customer")
customer = client.attest(new_key.public, entry, cutter).id
assert "Sample" not in str(client.transaction(customer).data)
assert client.open(customer, reader)["data.name"].value == "Sample Customer"
[erasure] = client.erase(Erase(transactions=[customer]), cutter)
wait_until(lambda: client.erasure_status(erasure)["complete"], "the erasure")
assert client.transaction(customer).data is None
assert client.verify(customer, trust).is_committed
