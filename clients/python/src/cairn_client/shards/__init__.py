"""Clients of several linked ledgers. They find the shard for a call, and merge reads."""

from .client import AsyncShards, Shards
from .listing import OnShard
from .merged import Merged

__all__ = ["AsyncShards", "Merged", "OnShard", "Shards"]
