"""A notary for files: it proves that a file existed at a time, and shows nothing of it.

python notary.py stamp contract.pdf                            writes contract.pdf.receipt.json
python notary.py check contract.pdf --genesis genesis.json     needs no ledger
"""

from __future__ import annotations

import hashlib
import json
from pathlib import Path

from cairn_client import CairnError, Client, Create, Parsed, SigningKey, Trust
from flags import command_line


def digest(path: Path) -> str:
    """Hash a file of any size."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def check(path: Path, genesis: str) -> None:
    """Verify the receipt, and that it is about this file."""
    proven = Trust.read(genesis).verify(Path(f"{path}.receipt.json").read_bytes())
    if proven.refusal:
        raise ValueError(f"the stamp was refused: {proven.refusal.text}")
    stamped = (Parsed.read(proven.transaction).data or {}).get("sha256")
    if stamped != digest(path):
        raise ValueError(f"{path} has changed: {stamped} was stamped")
    print(f"{path} existed when block {proven.height} was decided")


def main() -> None:
    """Run a command."""
    parser = command_line(str(__doc__))
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("stamp").add_argument("file", type=Path)
    checking = commands.add_parser("check")
    checking.add_argument("file", type=Path)
    checking.add_argument(
        "--genesis", required=True, help="the genesis of the ledger, from its members"
    )
    chosen = parser.parse_args()

    if chosen.command == "check":
        check(chosen.file, chosen.genesis)
        return
    client, key = Client(chosen.url), SigningKey.read(chosen.key)
    sha256 = digest(chosen.file)
    # A second stamp of the same file finds the first one, with its earlier time.
    stamp = client.create(Create({"sha256": sha256}, idempotency_key=sha256), key).id
    receipt = json.dumps(client.get(f"transactions/{stamp}/receipt"), indent=2)
    Path(f"{chosen.file}.receipt.json").write_text(receipt, encoding="utf-8")
    print(f"{chosen.file}.receipt.json proves it")


if __name__ == "__main__":
    try:
        main()
    except (CairnError, OSError, ValueError) as error:
        raise SystemExit(f"notary: {error}") from error
