"""The NKeys and JWTs that the tools of NATS would make."""

import json
from base64 import b32encode, urlsafe_b64encode
from binascii import crc_hqx

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey


def _with_checksum(data: bytes) -> str:
    return b32encode(data + crc_hqx(data, 0).to_bytes(2, "little")).decode().rstrip("=")


def _base64(data: bytes) -> str:
    return urlsafe_b64encode(data).decode().rstrip("=")


class NKey:
    """The key of an operator, an account or a user. Its text begins with the first letter of that kind."""

    def __init__(self, kind: str) -> None:
        self.kind, self.key = kind, Ed25519PrivateKey.generate()
        letter, seed = (ord(it[0]) - ord("a") for it in (kind, "seed"))
        self.public = _with_checksum(bytes([letter << 3]) + self.key.public_key().public_bytes_raw())
        self.seed = _with_checksum((seed << 11 | letter << 6).to_bytes(2) + self.key.private_bytes_raw())

    def jwt(self, subject: "NKey", **claims: object) -> str:
        body = {
            "iss": self.public,
            "sub": subject.public,
            "nats": {"type": subject.kind, "version": 2, **claims},
        }
        signed = ".".join(
            _base64(json.dumps(it).encode()) for it in ({"typ": "JWT", "alg": "ed25519-nkey"}, body)
        )
        return f"{signed}.{_base64(self.key.sign(signed.encode()))}"

    def creds(self, jwt: str) -> str:
        parts = {"NATS USER JWT": jwt, "USER NKEY SEED": self.seed}
        return "\n".join(
            f"-----BEGIN {name}-----\n{it}\n------END {name}------\n" for name, it in parts.items()
        )
