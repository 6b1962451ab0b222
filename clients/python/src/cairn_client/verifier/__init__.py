"""Verifies receipts with the standard library, by the steps of docs/reference/receipt.md."""

from .trust import Proven, Trust

__all__ = ["Proven", "Trust"]
