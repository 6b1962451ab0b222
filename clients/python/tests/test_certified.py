"""Certified reads: the shared vectors, and the federation of test.sh."""

import json
import os
from dataclasses import asdict
from pathlib import Path
from typing import Any

import httpx
import pytest

from cairn_client import Client, Create, Expected, InvalidAnswer, SigningKey, Trust, VerifyError

VECTORS = json.loads((Path(__file__).parents[3] / "docs/receipt-vectors/reads.json").read_bytes())


@pytest.mark.parametrize("it", VECTORS["reads"], ids=lambda it: it["name"])
def test_a_read_has_the_verdict_of_its_vector(it: dict[str, Any]) -> None:
    trust = Trust(VECTORS["trust"][it["trust"]].encode())
    try:
        proven = trust.verify_read(it["read"].encode(), Expected(**it["expected"]))
    except VerifyError as error:
        assert error.field == it["field"]
    else:
        assert asdict(proven) | {"valid": True} == it["verdict"]


def test_a_list_and_an_absence_are_proven_and_other_answers_are_passed_over(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    urls, trust = os.environ["CAIRN_URL"].split(","), Trust.read(f"{os.environ['FEDERATION']}/genesis.json")
    client, key = Client(urls, retries=100), SigningKey.generate()
    asset = client.create(Create({"a": 1}, to=[(key.public, it) for it in (1, 2, 3)]), key).asset
    rows = client.certified_items(
        f"/api/v2/outputs?asset_id={asset}", trust, limit=2, filter='asset.a != "ü ~*+"'
    )
    assert [it["amount"] for it in rows] == [1, 2, 3]
    absent = client.certified(f"assets/{'0' * 64}", trust)
    assert absent.value is None
    with pytest.raises(TypeError):
        client.asset(asset, certified=True)

    send = httpx.HTTPTransport.handle_request

    def lying(transport: httpx.HTTPTransport, request: httpx.Request) -> httpx.Response:
        is_first = str(request.url).startswith(urls[0])
        return httpx.Response(**lies[-1]) if is_first else send(transport, request)

    monkeypatch.setattr(httpx.HTTPTransport, "handle_request", lying)
    headers = {"cairn-height": "1"}
    lies = [{"status_code": 200, "content": absent.json, "headers": headers}]
    lies.append({"status_code": 404, "json": {"code": "NOT_FOUND"}, "headers": headers})
    while lies:
        with pytest.raises(InvalidAnswer):
            Client(urls[0]).certified(f"assets/{asset}", trust)
        assert Client(urls).certified(f"assets/{asset}", trust).value["amount"] == 6
        lies.pop()
