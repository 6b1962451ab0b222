"""Verifies receipts with the standard library, by the steps of docs/reference/receipt.md."""

from .digest import CertifiedDigest, Digest, Included
from .read import Expected, ProvenRead
from .trust import Proven, Trust

__all__ = ["CertifiedDigest", "Digest", "Expected", "Included", "Proven", "ProvenRead", "Trust"]
