"""An audit of all assets of a ledger, which only reads. Give it the URL of your own observer, and run it in an empty directory."""

import json
from collections import Counter
from pathlib import Path

from cairn_client import VerifyError
from tutorial import sql, start

client, trust, database = start(__doc__)

print("1. The list of assets is complete, by the signatures of the validators")
height = client.current_height()
assets = [it["id"] for it in client.certified_items("assets", trust, as_of=height)]
if not assets:
    raise SystemExit("This ledger has no assets yet. Run diamonds.py first.")
print(f"   {len(assets)} assets after block {height}")


def holdings(asset: str, as_of: int) -> Counter[tuple[str, ...]]:
    """The proven amount of each owner, or of several joint ones."""
    held: Counter[tuple[str, ...]] = Counter()
    for it in client.certified_items(f"assets/{asset}/holders", trust, as_of=as_of):
        held[tuple(sorted(it["public_keys"]))] += it["amount"]
    return held


print("2. The holders of each asset have what was issued, less what has left")
now = {asset: holdings(asset, height) for asset in assets}
for asset, held in now.items():
    supply = client.certified(f"assets/{asset}/supply", trust, as_of=height).value
    assert supply
    gone = supply["retired"] + supply["moved_out"] - supply["moved_in"]
    assert held.total() == supply["circulating"] == supply["issued"] - gone

print("3. Past holdings are proven too: the oldest asset had its first owners")
creation = client.verify(assets[0], trust)
first = holdings(assets[0], creation.proven.height)
assert first.total() == sum(it.amount for it in client.transaction(assets[0]).outputs)
print(f"   after block {creation.proven.height}: {dict(first)}")

print("4. A receipt is verified without the ledger, and a changed one fails")
Path("receipt.json").write_bytes(creation.json)
assert trust.verify(Path("receipt.json").read_bytes()).transaction_id == assets[0]
changed = json.loads(creation.json)
changed["transaction"] = changed["transaction"].replace("CREATE", "CREATF")
try:
    trust.verify(json.dumps(changed).encode())
except VerifyError as error:
    print(f"   refused: {error}")
else:
    raise AssertionError("the changed receipt was accepted")

if database:
    print("5. The tables in SQL have the same holdings")
    query = "SELECT asset_id, owners, amount FROM cairn.holders_at(%s::bigint)"
    copied: dict[str, Counter[tuple[str, ...]]] = {it: Counter() for it in assets}
    for asset, owners, amount in sql(database, height, query, height):
        copied[asset][tuple(sorted(owners))] += int(amount)
    assert copied == now

    print("6. All that an authority has done is there, with its reason")
    acts = "SELECT height, act, reason FROM cairn.authority_acts ORDER BY height"
    for at, act, reason in sql(database, height, acts):
        print(f"   block {at}: {act}, {reason!r}")
