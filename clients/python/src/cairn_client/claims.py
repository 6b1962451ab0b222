"""The numbers under which a record takes its unique values."""

from collections.abc import Collection

from .canonical import Json, canonical
from .effects import Flow
from .fields import fields_of
from .response import answer_of
from .rules import paths_in
from .seal_paths import covering
from .session import Session, last_answer, with_query


def claims_of(
    session: Session,
    class_: Json,
    record: str | None,
    data: Json | None,
    sealed: Collection[str],
    *,
    is_current: bool = True,
) -> Flow[list[int]]:
    """The term `claims`. Only the unique fields are sent, because others may have to be sealed.

    Without `is_current`, a validator that lags can give numbers that the ledger refuses.
    """
    if not class_.get("unique"):
        return []
    body = {"class": class_["name"], "data": _unique_values(class_, data, sealed)} | (
        {"record": record} if record else {}
    )
    if is_current:
        yield from session.current_height()
    return (yield from _ask(session, body))


def next_claim(session: Session, class_: Json, field: str, values: Json) -> Flow[int]:
    """The number with which a new record would take these values, by their paths, in one unique field."""
    # The route needs a value in each field.
    fillers = {path: "0" for it in class_["unique"] for path in paths_in(it, class_)}
    claims = yield from _ask(session, {"class": class_["name"], "data": _nested(fillers | values)})
    with answer_of(session.url):
        return claims[sorted(class_["unique"]).index(field)]


def has_same_values(class_: Json, former: Json | None, data: Json, sealed: Collection[str]) -> bool:
    """Whether an update keeps all unique values, so that it needs no `claims`. `former` is `None` if unknown."""
    if not class_.get("unique"):
        return True
    values = canonical(_unique_values(class_, data, sealed))
    return former is not None and canonical(_unique_values(class_, former, ())) == values


def _ask(session: Session, body: Json) -> Flow[list[int]]:
    route = with_query("claims", {"min_height": session.height})
    answer = last_answer((yield from session.request(route, canonical(body, as_written=True))))
    with answer_of(answer.url):
        return [int(it) for it in answer.json()["claims"]]


def _unique_values(class_: Json, data: Json | None, sealed: Collection[str]) -> Json:
    values = fields_of({"asset": {"data": data}, "metadata": None})
    wanted: Json = {}
    for path in (it for field in class_["unique"] for it in paths_in(field, class_)):
        if covering(f"data.{path}", sealed):
            raise ValueError(f"{path} is unique, so the validators have to read it: it cannot be sealed")
        value = values.get(f"data.{path}")
        if isinstance(value, dict | list):
            raise ValueError(f"{path} must be an integer or a string, because it is unique")  # noqa: TRY004
        if value is not None:
            wanted[path] = value
    return _nested(wanted)


def _nested(values: Json) -> Json:
    data: Json = {}
    for path, value in values.items():
        *outer, name = path.split(".")
        parent = data
        for it in outer:
            parent = parent.setdefault(it, {})
        parent[name] = value
    return data
