"""Verifies receipts with the standard library, by the steps of docs/reference/receipt.md."""

from .read import Expected, ProvenRead
from .trust import Proven, Trust

__all__ = ["Expected", "Proven", "ProvenRead", "Trust"]
