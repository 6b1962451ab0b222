"""Changes classes, and votes for policies."""

from collections.abc import Sequence
from typing import cast

from . import models, reads
from .addresses import public_key
from .canonical import Json, canonical
from .creation import declaration, declare_class, sign_and_send
from .definitions import normalised
from .effects import Flow
from .errors import PaymentError, Rejected
from .keys import Signer
from .response import answer_of
from .rules import following, rules_in
from .sending import Sent
from .session import Session


def class_to_change(session: Session, name: str) -> Flow[Json]:
    """The current definition, if two of several validators have it. One alone could invent an issuer."""

    def current(at: Session) -> Flow[Json]:
        yield from at.current_height()
        return (yield from reads.current_class(at, name))

    return (yield from session.agreed(current, f"the current version of {name}"))


def change_class(session: Session, name: str, changes: Json, key: Signer, *more: Signer) -> Flow[Sent | None]:
    """Declare the next version; `None` removes a field. Gives `None` if the class is like that already."""
    if changes.keys() & {"name", "version"}:
        raise ValueError("the changes of a class have no name and no version")
    current = yield from class_to_change(session, name)
    removed = {field: None for field in rules_in(current) if changes.get(field, True) in (None, False)}
    wanted = normalised({field: it for field, it in (current | changes).items() if it is not None}) | removed
    if canonical(following(wanted, current)) == canonical(following(current, current)):
        return None
    return (yield from declare_class(session, wanted | {"version": current["version"] + 1}, key, *more))


def policy(session: Session, /, **query: object) -> Flow[models.Policy]:
    """The policy in force: who may create assets and classes."""
    answer = yield from session.read("policy", **query)
    with answer_of(session.url):
        return cast(models.Policy, answer["policy"])


def vote_for_policy(
    session: Session, member: Signer, *, classes_only: bool, class_makers: Sequence[str] | None
) -> Flow[bool]:
    """Vote with a member key, and put the policy in force if it has the votes. Gives whether it is in force.

    With `class_makers=None` anybody makes classes. Repeating the call adds nothing.
    """
    yield from session.chain_for_terms()
    makers = None if class_makers is None else sorted(set(map(public_key, class_makers)))

    def is_wanted(it: models.Policy) -> bool:
        keys = it["class_makers"]
        return (it["classes_only"], keys and sorted(keys)) == (classes_only, makers)

    yield from session.current_height()
    current = yield from policy(session)
    if is_wanted(current):
        return True
    data: Json = {"number": current["number"] + 1, "classes_only": classes_only}
    query = dict(data)
    if makers is not None:
        data["class_makers"], query["class_makers"] = makers, ",".join(makers)

    def declare(kind: str) -> Flow[Sent]:
        prepared = yield from declaration(session, kind, data, [member.public])
        return (yield from sign_and_send(session, prepared, [member]))

    votes = yield from session.read("policy/votes", **query)
    with answer_of(session.url):
        own = [it.get("vote") for it in votes["voters"] if it["member_key"] == member.public]
    if not own:
        raise PaymentError(f"{member.public} is not the member key of a validator", "POLICY_VOTER")
    try:
        if own[0] is None:
            yield from declare("policy_vote")
            votes = yield from session.read("policy/votes", **query)
        with answer_of(session.url):
            if votes["power"] < votes["needed_power"]:
                return False
        yield from declare("policy")
    except Rejected:
        # Another member may have put it in force meanwhile.
        if not is_wanted((yield from policy(session))):
            raise
    return True
