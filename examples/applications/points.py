"""Accounts with points, energy or anything else that is counted.

python points.py issue "Coffee points" 1000   new points, which belong to you
python points.py pay ID PUBLIC_KEY 25         transfer points to another key
python points.py balance                      what you have
"""

from __future__ import annotations

from cairn_client import CairnError, Client, Create, SigningKey, Transfer
from flags import command_line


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
    client, key = Client(chosen.url), SigningKey.read(chosen.key)

    if chosen.command == "issue":
        points = Create({"name": chosen.name}, to={key.public: chosen.amount})
        print(client.create(points, key).asset)
    elif chosen.command == "pay":
        payment = Transfer(chosen.id, to={chosen.to: chosen.amount})
        print(client.transfer(payment, key).id)
    else:
        for held in client.balances(key.public):
            asset, joint = held["asset_id"], held["joint"]
            data = client.asset(asset)["data"] or {}
            more = f" (and {joint} jointly with others)" if joint else ""
            print(held["own"], data.get("name", asset), f"{asset}{more}")


if __name__ == "__main__":
    try:
        main()
    except (CairnError, OSError, ValueError) as error:
        raise SystemExit(f"points: {error}") from error
