"""An application that pays orders until it is killed. Usage: shop.py URLS DATABASE KEY_FILE ASSET LANE...

The name of a lane begins with its mode. After a start or an error a lane repeats its last order, and no
constraint of its own stops a second row.
"""

import os
import random
import sys
import threading
import time
import traceback
from dataclasses import replace
from typing import Any

import psycopg
from cairn_client import CairnError, Client, Create, Entry, Outbox, Rejected, SigningKey, Transfer

urls, database, key_file, asset, *lanes = sys.argv[1:]
outbox = Outbox(Client(urls, retries=1, decision_timeout=3), SigningKey.read(key_file))
CUSTOMER = os.environ["CUSTOMER"]


def order(db: psycopg.Connection[Any], lane: str, number: int) -> None:
    key, amount = f"{lane}-{number}", 1 + number % 9
    # The shop is no issuer of this class. Some deadlines fall into the time that a block takes.
    is_refused = number % 40 == 7
    lifetime = random.uniform(0.05, 0.5) if is_refused or random.random() < 0.1 else 3
    write = Transfer(asset) if number % 4 < 3 else Create(class_="closed" if is_refused else None)
    until = int((time.time() + lifetime) * 1000)
    write = replace(write, to={CUSTOMER: amount}, metadata={"order": key}, idempotency_key=key, until=until)

    def work(entry: Entry, state: str = "committed") -> None:
        db.execute(
            "INSERT INTO orders VALUES (%s, %s, %s, %s, %s, %s)", [key, lane, number, amount, entry.id, state]
        )

    try:
        if lane.startswith("prepared"):
            entry = outbox.commit_both(db, write, work)
        else:
            with db.transaction():
                if (entry := outbox.add(db, write)).is_new:
                    work(entry, "pending")
        if not entry.is_new:
            print("repeated", key, flush=True)
    except Rejected as error:
        print(key, error, flush=True)


def serve(lane: str) -> None:
    with psycopg.connect(database, autocommit=True) as db:
        [[number]] = db.execute("SELECT greatest(max(number), 0) FROM orders WHERE lane = %s", [lane])
        while True:
            order(db, lane, number)
            db.execute("CALL confirm()")
            number += 1
            time.sleep(0.02)


def repeat(lane: str) -> None:
    while True:
        try:
            serve(lane)
        except (psycopg.OperationalError, CairnError) as error:
            print(lane, repr(error), flush=True)
            time.sleep(0.2)


def crash(failure: threading.ExceptHookArgs) -> None:
    traceback.print_exception(failure.exc_value)
    os._exit(1)


threading.excepthook = crash
for name in lanes:
    threading.Thread(target=repeat, args=[name]).start()
