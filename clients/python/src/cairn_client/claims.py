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
    height = (yield from session.current_height()) if is_current else session.height
    route = with_query("claims", {"min_height": height})
    answer = last_answer((yield from session.request(route, canonical(body, as_written=True))))
    with answer_of(answer.url):
        return [int(it) for it in answer.json()["claims"]]


def has_same_values(class_: Json, former: Json | None, data: Json, sealed: Collection[str]) -> bool:
    """Whether an update keeps all unique values, so that it needs no `claims`. `former` is `None` if unknown."""
    if not class_.get("unique"):
        return True
    values = canonical(_unique_values(class_, data, sealed))
    return former is not None and canonical(_unique_values(class_, former, ())) == values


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
            *outer, name = path.split(".")
            parent = wanted
            for it in outer:
                parent = parent.setdefault(it, {})
            parent[name] = value
    return wanted
