"""The header of a block in its signed layout."""

import hashlib

from .fields import Field

_SIZES = {b"cairn/header/1": 184, b"cairn/header/2": 272, b"cairn/header/3": 336}


class Header:
    """A field that its version lacks is empty."""

    def __init__(self, field: Field) -> None:
        data = field.digits()
        field.require(_SIZES.get(data[:14]) == len(data), "must be a header of version 1, 2 or 3")
        self.version = int(data[13:14])
        self.id = sha256(data)
        self.chain_id = data[14:46]
        self.height = int.from_bytes(data[46:54])
        self.time_ms = int.from_bytes(data[86:94])
        self.transactions = int.from_bytes(data[112:116])
        self.outcomes_root = data[120:152]
        self.state_root = data[152:184]
        self.next_federation = data[216:248]
        self.is_recovery = data[256:272] == b"cairn/recovery/1"
        self.voters = data[272:304]
        self.recoveries = data[304:336]


def sha256(*parts: bytes) -> bytes:
    return hashlib.sha256(b"".join(parts)).digest()


def sized(data: bytes) -> bytes:
    return len(data).to_bytes(4) + data
