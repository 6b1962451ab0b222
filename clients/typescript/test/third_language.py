"""The Python library as a command, for privacy.test.mjs. Usage: NAME seal DATA SEAL | NAME open ID..."""

import json
import os
import sys

from cairn_client import Client, Create, ReaderKeys, SigningKey

name, action, *arguments = sys.argv[1:]
client = Client(os.environ["CAIRN_URL"], retries=100)
if action == "seal":
    key, (data, seal) = SigningKey.read(f"{name}.key"), map(json.loads, arguments)
    client.publish_reader_key(ReaderKeys.add_to(f"{name}.reader"), key)
    print(
        json.dumps(
            client.create(Create(data, seal=seal, idempotency_key="sealed"), key).id
        )
    )
else:
    opened = [client.open(id, ReaderKeys.read(f"{name}.reader")) for id in arguments]
    print(
        json.dumps(
            [[it.value for it in fields.values() if not it.error] for fields in opened]
        )
    )
