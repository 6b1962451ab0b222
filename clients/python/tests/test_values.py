"""Each value that a program can have is written as it was meant, or refused before anything is sent."""

import enum
import json
import os
from collections import OrderedDict
from dataclasses import dataclass
from datetime import UTC, date, datetime
from pathlib import Path
from types import MappingProxyType

import pydantic
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from sqlalchemy.ext.mutable import MutableDict
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

from cairn_client import (
    Client,
    Create,
    Escrow,
    NotFound,
    PaymentError,
    Rejected,
    SigningKey,
    Threshold,
    Transfer,
    address_of,
    public_key,
)
from cairn_client.canonical import canonical

KEY = SigningKey.generate()
REFUSED = object()


class Base(DeclarativeBase):
    pass


class Row(Base):
    __tablename__ = "orders"
    id: Mapped[int] = mapped_column(primary_key=True)


class Model(pydantic.BaseModel):
    price: int


@dataclass
class Record:
    price: int


Colour, Level = enum.Enum("Colour", {"RED": "red"}, type=str), enum.IntEnum("Level", {"HIGH": 3})


def all_meant(pairs, meant):
    return REFUSED if any(it is REFUSED for _, it in pairs) else meant


def as_list(kind, pairs):
    return kind(it for it, _ in pairs), all_meant(pairs, [it for _, it in pairs])


def as_object(kind, members):
    value, meant = ({name: it[at] for name, it in members.items()} for at in range(2))
    return kind(value), all_meant(members.values(), meant)


# Each strategy gives a value, and the JSON that it means.
PLAIN = (
    st.none()
    | st.booleans()
    | st.integers(-(2**200), 2**200)
    | st.floats(allow_nan=False, allow_infinity=False)
    | st.text()
)
FOREIGN = st.one_of(
    st.dates(),
    st.datetimes(),
    st.timedeltas(),
    st.decimals(),
    st.fractions(),
    st.uuids(),
    st.binary(),
    st.sets(st.integers()),
    st.sampled_from(
        [float("nan"), float("inf"), "\ud800", {1: 2}, Row(id=1), Model(price=1), Record(1), iter([])]
    ),
)
VALUES = st.recursive(
    st.one_of(
        PLAIN.map(lambda it: (it, it)),
        st.tuples(FOREIGN, st.just(REFUSED)),
        st.sampled_from([(Colour.RED, "red"), (Level.HIGH, 3)]),
    ),
    lambda inner: (
        st.builds(as_list, st.sampled_from([list, tuple]), st.lists(inner))
        | st.builds(
            as_object,
            st.sampled_from([dict, OrderedDict, MappingProxyType, MutableDict]),
            st.dictionaries(st.text("aé😀 "), inner),
        )
    ),
    max_leaves=6,
)


class Watched(Client):
    writes = 0

    def _arguments(self, request):
        self.writes += request.body is not None
        return super()._arguments(request)


client = Watched(os.environ["CAIRN_URL"], retries=100)


def teardown_module():
    client.close()


def refuses(call, *arguments):
    before = client.writes
    with pytest.raises((TypeError, ValueError)):
        call(*arguments)
    assert client.writes == before


@settings(max_examples=120, deadline=None, derandomize=True, suppress_health_check=list(HealthCheck))
@given(VALUES, st.sampled_from(["data", "metadata"]))
def test_a_value_is_written_as_meant_or_not_at_all(pair, part):
    asset, meant = Create(**{part: {"it": pair[0]}}), pair[1]
    if meant is REFUSED:
        return refuses(client.create, asset, KEY)
    found = getattr(client.transaction(client.create(asset, KEY).id), part)
    assert json.dumps(found, sort_keys=True) == json.dumps({"it": meant}, sort_keys=True)


@pytest.mark.parametrize("value", [Row(id=1), Model(price=1), Record(1), '{"price": 1}', [{"price": 1}], ""])
def test_data_and_metadata_are_objects(value):
    refuses(client.create, Create(value), KEY)
    refuses(client.create, Create(metadata=value), KEY)


def test_an_empty_or_vague_argument_is_refused():
    cycle = {}
    cycle["self"] = cycle
    for fields in (
        {"to": {}},
        {"to": None},
        {"to": {None: 1}},
        {"to": {Threshold(2, [KEY.public, "cairn1" + "q" * 37]): 1}},
        {"until": date.max},
        {"until": "31.12.2999"},
        {"data": cycle},
    ):
        refuses(client.create, Create(**fields), KEY)
    asset = client.create(Create(), KEY).asset
    for nothing in ([], ()):
        refuses(client.transfer, Transfer(asset, everything_to=KEY.public, spend=nothing), KEY)
    assert client.transfer(Transfer(asset, to={KEY.public: 1}, spend=[]), KEY).asset == asset
    refuses(list, client.outputs(public_key=set()))


def test_a_day_as_a_deadline_counts_until_its_end():
    found = client.prepare_create(Create(until="2999-12-28[Asia/Tokyo]"), KEY.address).terms["until"]
    assert found == datetime(2999, 12, 28, 15, tzinfo=UTC).timestamp() * 1000


def test_addresses_are_those_of_the_vectors():
    vectors = json.loads((Path(__file__).parents[2] / "address-vectors.json").read_text())
    for it in vectors["valid"]:
        assert (public_key(it["address"]), address_of(it["key"])) == (it["key"], it["address"].lower())
    for it in vectors["invalid"]:
        refuses(public_key, it["address"])


class IonType(enum.Enum):
    BOOL, INT, SYMBOL = range(3)


def of_ion(base, ion_type, value):
    """A stand-in for a value of `amazon.ion.simpleion`, which is a subclass with the attribute `ion_type`."""
    return type("IonPy", (base,), {"ion_type": ion_type})(value)


class ScalarBoolean(int):
    """A stand-in for that of ruamel.yaml."""


class Repeating(dict):
    """A stand-in for an Ion struct with a field twice, of which `[]` gives the last."""

    def __len__(self):
        return 2


def test_the_values_of_other_readers_keep_their_meaning():
    values = [
        of_ion(int, IonType.BOOL, 1),
        of_ion(int, IonType.INT, 1),
        of_ion(tuple, IonType.SYMBOL, ("red", None, None)),
        ScalarBoolean(0),
    ]
    assert canonical(values) == b'[true,1,"red",false]'
    refuses(client.create, Create(Repeating(a=1)), KEY)
    values[1].ion_annotations = ("USD",)
    refuses(client.create, Create({"price": values[1]}), KEY)


def test_an_error_names_the_remedy():
    with pytest.raises(ValueError, match="`resolve`"):
        client.balance(KEY.public, "points/Town points")
    with pytest.raises(NotFound, match="there is no asset 0000"):
        client.balance(KEY.public, "0" * 64)
    coin = client.create(Create(to={KEY.public: 2}), KEY).asset
    held = client.transfer(
        Transfer(coin, escrow=Escrow(SigningKey.generate().public, 1, "2099-01-01T00:00Z")), KEY
    )
    with pytest.raises(Rejected, match="ESCROW_LOCKED.*2099-01-01T00:00:00Z"):
        client.cancel(held.id, KEY)
    with pytest.raises(PaymentError, match="`reverse`"):
        client.refund(client.transfer(Transfer(coin, to={KEY.public: 1}), KEY).id, KEY)
    assert str(Rejected("has passed (4070908800000 ms since 1970)")) == "has passed (2099-01-01T00:00:00Z)"
