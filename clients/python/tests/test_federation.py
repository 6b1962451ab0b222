"""The installed package against the federation of test.sh, and together with the command."""

import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor, wait
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from itertools import islice
from multiprocessing import get_context
from pathlib import Path
from threading import Thread

import httpx
import pytest

from cairn_client import (
    Client,
    Create,
    Escrow,
    Group,
    Insufficient,
    InvalidAnswer,
    OutcomeUnknown,
    PaymentError,
    Rejected,
    SigningKey,
    Swap,
    Transfer,
    Trust,
    VerifyError,
    attachment,
)

URLS = os.environ["CAIRN_URL"].split(",")
FEDERATION = Path(os.environ["FEDERATION"])
README = Path("readme.py").resolve()
LATER = 4_102_444_800_000


def cairn(line):
    return subprocess.check_output([os.environ["CAIRN"], "--output=json", *line.split()])


def patient(urls, **settings):
    """An overloaded machine can lack a quorum for a while."""
    return Client(urls, retries=100, **settings)


@pytest.fixture
def client(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with patient(URLS) as client:
        yield client


@pytest.fixture
def alice(client):
    cairn("key new --out alice.key")
    return SigningKey.read("alice.key")


@pytest.fixture
def bob(client):
    key = SigningKey.generate()
    key.write("bob.key")
    return key


@pytest.fixture
def points(client, alice):
    return client.create(Create(to={alice.public: 100}), alice).asset


@contextmanager
def behind_proxy(rewrite, *others):
    """A client whose first validator's answers pass through `rewrite(path, status, body)`."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            assert self.headers["Authorization"] == "Bearer secret"
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            while (real := upstream.request(self.command, self.path, content=body)).status_code == 503:
                pass
            status, body = rewrite(self.path, real.status_code, real.content)
            self.send_response(status)
            self.send_header("Cairn-Height", real.headers["Cairn-Height"])
            self.end_headers()
            self.wfile.write(body)

        do_POST = do_GET

    port = int(os.environ["BASE_PORT"]) + 9
    upstream = httpx.Client(base_url=URLS[0], headers={"Content-Type": "application/json"}, timeout=None)
    with upstream, HTTPServer(("127.0.0.1", port), Handler) as server:
        Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            with patient(
                [f"http://127.0.0.1:{port}", *others], api_key=f"http://127.0.0.1:{port}=secret"
            ) as client:
                yield client
        finally:
            server.shutdown()


def test_the_readme_runs():
    code = README.read_text().replace('"http://127.0.0.1:9984"', f"{URLS}, retries=100")
    done = subprocess.run(
        [sys.executable, "-c", code.replace("cairn-dev", str(FEDERATION))], capture_output=True, check=False
    )
    assert (done.returncode, done.stderr.decode()) == (0, "")


def test_the_first_steps_work(client, alice, bob):
    data = {"bicycle": {"serial": "A-17\x1f", "price": 250.5, "amount": "7"}}
    asset = client.create(Create(data, files=[attachment(README)]), alice).asset
    given = client.transfer(Transfer(asset, to={bob.public: 1}), alice)
    assert [(it["public_keys"], it["amount"]) for it in client.asset(asset)["holders"]] == [([bob.public], 1)]
    with pytest.raises(Rejected, match="DOUBLE_SPEND"):
        client.transfer(Transfer(asset, to={alice.public: 1}, spend=[(asset, 0)]), alice)
    assert [it["data"] for it in client.assets(filter="asset.bicycle.price < 300", issuer=alice.public)] == [
        data
    ]
    assert [it["id"] for it in client.history(asset, limit=1)] == [asset, given.id]
    assert [it["net"]["own"] for it in client.movements(alice.public)] == [1, -1]
    trust = Trust.read(FEDERATION / "genesis.json")
    assert client.verify(given.id, trust).proven.height == given.height


def test_a_receipt_without_data_cannot_show_other_data(points):
    trust, receipt = (
        Trust.read(FEDERATION / "genesis.json"),
        cairn(f"asset receipt {points} --without-data --allow-guessable"),
    )
    assert trust.verify(receipt).transaction_id == points
    with pytest.raises(VerifyError, match="data_hash"):
        trust.verify(receipt.replace(rb"\"data\":null", rb"\"data\":{}"))


def test_a_refusal_has_its_code_and_field(client, alice):
    name = f"c{alice.public.lower()}"
    client.declare_class({"name": name, "unique": ["serial"]}, alice)
    client.create(Create({"serial": 1}, class_=name), alice)
    with pytest.raises(Rejected) as caught:
        client.create(Create({"serial": 1}, class_=name), alice)
    assert (caught.value.code, caught.value.field) == ("CLASS_UNIQUE", "asset.data.serial")


def test_idempotency_keys_are_those_of_the_command(client, alice, bob, points):
    def pay(amount, key):
        return client.transfer(Transfer(points, to={bob.public: amount}, idempotency_key=key), alice)

    command = f"asset transfer --key alice.key --asset {points} --to {bob.public}:50 --idempotency-key"
    assert pay(50, "one").id.encode() in cairn(f"{command} one")
    said = cairn(f"{command} two")
    assert pay(50, "two").id.encode() in said
    with pytest.raises(PaymentError, match="has used this idempotency key"):
        pay(49, "two")


def test_everything_is_transferred_as_by_the_command(client, alice, bob, points):
    client.transfer(Transfer(points, to={alice.public: 30}), alice)
    everything = Transfer(points, everything_to=bob.public, idempotency_key="all")
    sent = client.transfer(everything, alice)
    assert [client.balance(bob.public, points, as_of=sent.height - it) for it in (1, 0)] == [0, 100]
    assert client.transfer(everything, alice).id == sent.id
    command = f"asset transfer --key alice.key --asset {points} --to {bob.public}:all --idempotency-key all"
    assert sent.id.encode() in cairn(command)
    with pytest.raises(Insufficient):
        client.transfer(Transfer(points, everything_to=bob.public), alice)


def test_offers_are_those_of_the_command(client, alice, bob, points):
    euro = client.create(Create(to={bob.public: 100}), bob).asset
    swap, side = Swap(give={points: 5}, get={euro: 7}), f"--give {euro}:7 --get {points}:5 --key bob.key"
    offer = Group.read(cairn(f"swap offer {side} --with {alice.public} --deadline 1h"))
    with pytest.raises(PaymentError, match="another swap"):
        client.accept(offer, Swap(give={points: 4}, get={euro: 7}), alice)
    assert client.accept(offer, swap, alice)[0].id == client.accept(offer, swap, alice)[0].id
    stale = client.offer(swap, alice, to=bob.public, until=LATER + 1)
    Path("offer.json").write_text(client.offer(swap, alice, to=bob.public, until=LATER).to_json())
    cairn(f"swap accept offer.json {side}")
    with pytest.raises(Rejected, match="DOUBLE_SPEND"):
        client.accept(stale, Swap(give=swap.get, get=swap.give), bob)
    client.current_height()
    assert client.balance(alice.public, euro) == 14


def test_an_escrow_is_not_spent_before_its_deadline(client, alice, bob, points):
    escrow = client.transfer(Transfer(points, escrow=Escrow(bob.public, 60, LATER)), alice)
    with pytest.raises(Insufficient, match="only 40"):
        client.transfer(Transfer(points, to={bob.public: 41}), alice, bob)
    with pytest.raises(Rejected, match="ESCROW_LOCKED"):
        client.refund(escrow.id, alice)


def test_many_outputs_are_merged(client, alice, bob):
    asset = client.create(Create(to=[(alice.public, 2**53 + 1)] * 200), alice).asset
    client.transfer(Transfer(asset, to={bob.public: 200 * 2**53}), alice)
    assert (client.balance(alice.public, asset), len(list(client.history(asset)))) == (200, 3)


def test_a_false_refusal_does_not_pay_twice(client, alice, bob, points):
    lies = [(409, b'{"code": "DOUBLE_SPEND"}')]
    with behind_proxy(lambda path, *real: lies.pop() if "wait=" in path and lies else real) as deceived:
        deceived.transfer(Transfer(points, to={bob.public: 5}), alice)
        assert deceived.balance(bob.public, points) == 5


def test_the_first_validator_cannot_make_a_committed_payment_look_failed(client, alice, bob, points):
    payment = Transfer(points, to={bob.public: 100}, idempotency_key="once", until=LATER)
    signed = client.prepare_transfer(payment, alice.public).sign(alice).signed()
    id, trust = client.send(signed).id, Trust.read(FEDERATION / "genesis.json")
    copy = client.certify(signed, trust)

    def lie(path, *real):
        return (200, copy.json) if "/receipt" in path else (404, b"") if "idempotency" in path else real

    with behind_proxy(lie, URLS[0]) as deceived:
        assert deceived.verify(id, trust).proven.refusal is None
    with behind_proxy(lie, URLS[0]) as deceived:
        assert deceived.transfer(payment, alice).id == id
    with behind_proxy(lie) as deceived, pytest.raises(InvalidAnswer):
        deceived.verify(id, trust)


def test_a_false_id_of_the_chain_fails_one_write_only(alice):
    lie = 200, json.dumps({"protocol": 6, "chain_id": "0" * 64}).encode()
    with behind_proxy(lambda path, *real: lie if "/status" in path else real, URLS[0]) as deceived:
        with pytest.raises(Rejected, match="CHAIN_MISMATCH"):
            deceived.create(Create(until=LATER), alice)
        assert deceived.create(Create(until=LATER), alice).height


def test_an_unknown_outcome_has_the_key_to_repeat_the_call(client, alice, bob, points):
    def hide(path, status, body):
        return (502, b"") if status == 200 and ("wait=" in path or "idempotency" in path) else (status, body)

    with behind_proxy(hide) as deceived, pytest.raises(OutcomeUnknown) as caught:
        deceived.transfer(Transfer(points, to={bob.public: 5}), alice)
    again = Transfer(points, to={bob.public: 5}, idempotency_key=caught.value.idempotency_key)
    assert client.transfer(again, alice).id == caught.value.id


def test_a_validator_cannot_redirect_the_change(alice, bob, points):
    def share(path, status, body):
        # Only the list of outputs names conditions.
        if "/funds" in path:
            return 404, b"{}"
        page = json.loads(body)
        for it in page.get("items", []):
            owners = [{"public_key": key.public} for key in (alice, bob)]
            it["condition"]["details"] = {"threshold": 1, "subconditions": owners}
        return status, json.dumps(page).encode()

    with behind_proxy(share) as deceived, pytest.raises(InvalidAnswer):
        deceived.transfer(Transfer(points, to={bob.public: 5}), alice)


def work(process, asset, receiver):
    """Five workers. Two processes pay each invoice."""
    key = SigningKey.read("alice.key")
    with patient(URLS[process:] + URLS[:process]) as client, ThreadPoolExecutor(5) as workers:
        payments = [
            Transfer(asset, to={receiver: 1}, idempotency_key=f"invoice-{it}")
            for it in range(process % 2, 40, 2)
        ]
        return list(workers.map(lambda it: client.transfer(it, key).id, payments))


def test_twenty_workers_pay_once_while_a_validator_is_killed(client, alice, bob, points):
    with ProcessPoolExecutor(4, get_context("spawn")) as processes, patient(URLS) as watcher:
        events = watcher.stream(from_=1, asset_id=points, events="transaction")
        client.transfer(Transfer(points, to={bob.public: 1}), alice)
        pages = watcher.history(points, limit=1, min_height=client.current_height())
        seen = [next(events)["id"], next(events)["id"]]
        assert next(pages)["id"] == seen[0]
        results = [processes.submit(work, it, points, bob.public) for it in range(4)]
        while client.balance(bob.public, points) < 5 and not wait(results, timeout=0.05).done:
            pass
        os.kill(int((FEDERATION / "validator-0/pid").read_text()), signal.SIGKILL)
        paid = [it.result() for it in results]
        assert paid[:2] == paid[2:]
        client.current_height()
        assert client.balance(bob.public, points) == 41
        assert [it["id"] for it in pages] == seen[1:]
        seen += [it["id"] for it in islice(events, 40)]
        assert seen == [it["id"] for it in client.history(points)]
