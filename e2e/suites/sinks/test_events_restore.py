"""Webhooks and NATS after the chain was restored to an earlier block."""

from pathlib import Path

from events import Issuer, Nats, Receiver, ids
from harness import Federation, cairn


def test_both_sinks_stop_and_rewind_with_a_notice(tmp_path: Path, federation: Federation) -> None:
    with Federation(tmp_path / "own") as own, Receiver(tmp_path) as receiver, Nats(tmp_path) as nats:
        sinks = [[*it.sink, "--url", own.url, "--once"] for it in (receiver, nats)]
        with own.client() as client:
            issuer = Issuer(client, own.url)
            kept, height = issuer.create(2), client.current_height()
            cairn("backup", "create", "--to", tmp_path / "backup", "--admin", own.admin_urls[0])
            lost = issuer.create(4)
        receiver.answer = lambda event: 422 if event["data"].get("id") == lost[3] else 204
        assert "dead-letters" in cairn(*sinks[0], "--attempts", 1, check=False).stderr
        cairn(*sinks[1])

        own.restore(tmp_path / "backup")
        for sink in sinks:
            assert "--rewind" in cairn(*sink, check=False).stderr

        with own.client() as client:
            new = Issuer(client, own.url).create(5)
        for sink in sinks * 2:
            cairn(*sink, "--rewind")
        for events, void in [(receiver.accepted, lost[:3]), (nats.events(), lost)]:
            notice = events.pop(len(kept + void))
            assert (notice["type"], notice["data"]) == ("io.cairndb.chain.restored", {"height": height})
            recovery = events.pop(len(kept + void))
            assert (recovery["data"]["height"], recovery["data"]["index"]) == (height + 1, 0)
            assert ids(events) == kept + void + new
            assert len({it["id"] for it in events}) == len(events)
        receiver.sink[receiver.sink.index(receiver.url)] = f"{receiver.url}/second-chain"
        for target in receiver, nats:
            assert "each chain its own" in cairn(*target.sink, "--url", federation.url, check=False).stderr
        assert "second-chain" not in (receiver.state / "endpoint.json").read_text()
