"""Accounts with points, energy or anything else that is counted.

python points.py issue "Coffee points" 1000   new points, which belong to you
python points.py pay ID PUBLIC_KEY 25         transfer points to another key
python points.py balance                      what you have
"""

from __future__ import annotations

from collections import Counter

from ledger import Key, Ledger, Refused, command_line, unique


def main() -> None:
    """Run a command."""
    parser = command_line(str(__doc__))
    commands = parser.add_subparsers(dest="command", required=True)
    issue = commands.add_parser("issue")
    issue.add_argument("name")
    issue.add_argument("amount", type=int)
    pay = commands.add_parser("pay")
    pay.add_argument("id")
    pay.add_argument("to")
    pay.add_argument("amount", type=int)
    commands.add_parser("balance")
    chosen = parser.parse_args()
    ledger = Ledger(chosen.url, Key.read(chosen.key))

    if chosen.command == "issue":
        print(ledger.create({"name": chosen.name}, chosen.amount, unique()))
    elif chosen.command == "pay":
        print(ledger.transfer(chosen.id, chosen.to, chosen.amount))
    else:
        own: Counter[str] = Counter()
        joint: Counter[str] = Counter()
        for one in ledger.unspent():
            held = own if ledger.is_own(one) else joint
            held[one["asset_id"]] += int(one["amount"])
        for asset, _ in (own + joint).most_common():
            created = ledger.request(f"transactions/{asset}")["transaction"]
            data = (created["asset"] or {}).get("data") or {}
            more = f" (and {joint[asset]} jointly with others)" if joint[asset] else ""
            print(own[asset], data.get("name", asset), f"{asset}{more}")


if __name__ == "__main__":
    try:
        main()
    except (Refused, OSError, ValueError) as error:
        raise SystemExit(f"points: {error}") from error
