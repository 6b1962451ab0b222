#!/usr/bin/env python3
"""Measures how long the pages of the explorer take on a large ledger.

  times.py rows COUNT    prints a table for `cairn asset import`
  times.py URL           requests each kind of page from a validator that has these assets

One client on one connection. The times include the client's, so they are an upper bound of the server's."""

import http.client
import random
import re
import sys
import time
import urllib.parse
from collections.abc import Callable

ROUNDS = 300
COLOURS = ["red", "green", "blue", "black", "white"]


def print_rows(count: int) -> None:
    print("serial,kind,colour,price")
    for number in range(count):
        print(
            f"S{number},bicycle,{COLOURS[number % len(COLOURS)]},{number * 7919 % 5000}"
        )


def measure(url: str) -> None:
    connection = http.client.HTTPConnection(urllib.parse.urlsplit(url).netloc)

    def get(path: str) -> str:
        connection.request("GET", f"/explorer{path}")
        answer = connection.getresponse()
        text = answer.read().decode()
        if answer.status != 200:
            sys.exit(f"times.py: /explorer{path} answered {answer.status}")
        return text

    def links(path: str, kind: str) -> list[str]:
        return re.findall(rf'href="[./]+explorer/{kind}/(\w+)', get(path))

    def search(words: str) -> str:
        return f"/search?q={urllib.parse.quote(words)}"

    height = max(map(int, links("/blocks", "blocks")))
    blocks = [f"/blocks/{random.randint(1, height)}" for _ in range(ROUNDS)]
    ids = [
        random.choice(found)
        for block in blocks
        if (found := links(block, "transactions"))
    ]
    key = links(f"/transactions/{ids[0]}", "keys")[0]
    pages: dict[str, Callable[[], str]] = {
        "the first page": lambda: "",
        "a block": lambda: f"/blocks/{random.randint(1, height)}",
        "a transaction": lambda: f"/transactions/{random.choice(ids)}",
        "an asset": lambda: f"/assets/{random.choice(ids)}",
        "a receipt": lambda: f"/receipts/{random.choice(ids)}",
        "the key that owns everything": lambda: f"/keys/{key}",
        "the federation": lambda: "/federation",
        "a word of one asset": lambda: search(f"S{random.randrange(1000)}"),
        "a word of a fifth": lambda: search(random.choice(COLOURS)),
        "a word of all": lambda: search("bicycle"),
        "two words": lambda: search(f"{random.choice(COLOURS)} bicycle"),
        "a condition": lambda: search(
            f'asset.colour = "red" and asset.price < {random.randrange(5000)}'
        ),
    }
    print("| page | p50, ms | p99, ms |\n|---|---|---|")
    for name, path in pages.items():
        times = []
        for _ in range(ROUNDS):
            begun = time.perf_counter()
            get(path())
            times.append((time.perf_counter() - begun) * 1000)
        times.sort()
        print(
            f"| {name} | {times[ROUNDS // 2]:.1f} | {times[ROUNDS * 99 // 100 - 1]:.1f} |"
        )


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["rows", count]:
            print_rows(int(count))
        case [url] if url.startswith("http://"):
            measure(url)
        case _:
            sys.exit(__doc__)
