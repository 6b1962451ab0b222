"""Sends signed bytes until their outcome is known, or says that it is not."""

import random
from collections.abc import Sequence
from dataclasses import dataclass

from .canonical import Json, parse
from .effects import Flow, Request, Sleep
from .errors import CairnError, InvalidAnswer, OutcomeUnknown, Rejected, Transient
from .group import checked_hash
from .response import LOST, Response, answer_of
from .session import Session, last_answer
from .transaction import Parsed

_PATH = "transactions?wait=committed"
# The time of a validator for a second opinion, before the others get their turn.
_OPINION_S = 2.0
# For so long a pending transaction may hold the inputs.
_PENDING_S = 60.0
_PAUSE_MAX_S = 0.5
# The codes by which the ledger says that another transaction has come first.
CONFLICTS = frozenset({"DOUBLE_SPEND", "NUMBER_TAKEN", "REVISION_CONFLICT"})


@dataclass(frozen=True)
class Sent:
    """A transaction that one validator reports as committed. `verify` proves it."""

    id: str
    asset: str
    height: int
    index: int
    resubmitted: bool


def send(session: Session, transaction: bytes) -> Flow[Sent]:
    """Send a signed transaction, and wait for its block. Sending it again is safe."""
    return (yield from _Submission(session, [transaction]).run())[0]


def send_group(session: Session, members: Sequence[bytes]) -> Flow[list[Sent]]:
    """Send the signed members of a group, in their order. Sending them again is safe."""
    submission = _Submission(session, list(members))
    checked_hash(submission.members)
    return (yield from submission.run())


def send_once(session: Session, members: list[bytes], url: str, timeout: float) -> Flow[CairnError | None]:
    """One attempt at one validator, whose answer changes nothing in the session. Gives its error."""
    submission = _Submission(session, members)
    outcome = submission.outcome((yield Request(url, _PATH, timeout, submission.body)))
    return outcome if isinstance(outcome, CairnError) else None


def committed(report: Json, transaction: Parsed) -> Sent:
    if (report["id"], report["status"]) != (transaction.id, "committed"):
        raise ValueError(f"the report does not say that {transaction.id} is committed")
    return Sent(
        transaction.id,
        transaction.asset,
        int(report["height"]),
        int(report["index"]),
        bool(report.get("resubmitted")),
    )


class _Submission:
    def __init__(self, session: Session, texts: list[bytes]) -> None:
        self.session, self.texts = session, texts
        self.members = [Parsed.read(it) for it in texts]
        self.body = texts[0] if len(texts) == 1 else b"[" + b",".join(texts) + b"]"
        # Whether a validator may have taken the bytes without saying so.
        self.is_lost = False

    def run(self) -> Flow[list[Sent]]:
        try:
            sent = yield from self._until_known()
        except CairnError as error:
            if error.code == "CHAIN_MISMATCH":
                self.session.forget_chain()
            raise
        self.session.advance_to(sent[0].height)
        return sent

    def _until_known(self) -> Flow[list[Sent]]:
        pause, waited = 0.02, 0.0
        while True:
            answers = yield from self.session.request(_PATH, self.body)
            self.is_lost |= any(it.hides_outcome for it in answers)
            answer = last_answer(answers)
            outcome = self.outcome(answer)
            if isinstance(outcome, list):
                return outcome
            if answer.is_unavailable or answer.status in (401, 403):
                raise self._unknown(outcome) if self.is_lost else outcome
            if outcome.code != "INPUT_PENDING":
                return (yield from self._cross_check(answer, outcome))
            # The rival can still lose, and this validator may keep the bytes.
            self.is_lost = True
            if waited >= _PENDING_S:
                raise self._unknown(outcome)
            yield Sleep(pause * random.uniform(0.5, 1.5))
            if pause == _PAUSE_MAX_S:
                self.session.fail_over(answer.url)
            pause, waited = min(2 * pause, _PAUSE_MAX_S), waited + pause

    def _cross_check(self, first: Response, error: CairnError) -> Flow[list[Sent]]:
        """A validator can reject bytes and pass them on all the same.

        So the others get them too, until one commits them or two give the same rejection.
        """
        is_open = not isinstance(error, Rejected)
        heights = {} if is_open else {error.code: first.height}
        turns = [(url, False) for url in self.session.others(first.url)]
        while turns:
            url, is_last = turns.pop(0)
            timeout = self.session.request_timeout if is_last else _OPINION_S
            answer: Response = yield Request(url, _PATH, timeout, self.body)
            outcome = self.outcome(answer)
            if isinstance(outcome, list):
                self.session.fail_over(first.url)
                return outcome
            if answer.status == LOST and not is_last:
                turns.append((url, True))
            elif not isinstance(outcome, Rejected):
                is_open |= answer.hides_outcome or answer.is_success
            elif answer.status not in (401, 403) and outcome.code not in (None, "INPUT_PENDING"):
                if outcome.code in heights:
                    self.session.advance_to(min(answer.height, heights[outcome.code]))
                    raise outcome
                heights[outcome.code] = answer.height
        # Only a conflict in the ledger says what became of a lost request. That of a group is in its reports.
        if is_open or (self.is_lost and first.status != 409 and error.code not in CONFLICTS):
            raise self._unknown(error)
        self.session.advance_to(first.height)
        raise error

    def outcome(self, answer: Response) -> list[Sent] | CairnError:
        if not answer.is_success:
            return answer.error()
        try:
            with answer_of(answer.url):
                reports = parse(answer.body)
                if len(self.members) == 1:
                    reports = [reports]
                if any(it.get("reason") for it in reports):
                    return _group_error(reports)
                return [committed(*it) for it in zip(reports, self.members, strict=True)]
        except InvalidAnswer as error:
            return error

    def _unknown(self, cause: CairnError) -> OutcomeUnknown:
        first = self.members[0].id
        error = OutcomeUnknown(f"transaction {first} may still be committed: {cause}", cause.code)
        error.id, error.transactions = first, self.texts
        return error


def _group_error(reports: list[Json]) -> CairnError:
    reasons = [it["reason"] for it in reports if it.get("reason")]
    cause = min(reasons, key=lambda it: it["code"] in ("GROUP_REFUSED", "GROUP_INCOMPLETE"))
    code = str(cause["code"])
    is_settled = code == "BODY_DUPLICATE" or all(it["status"] == "refused" for it in reports)
    kind = Rejected if is_settled else Transient
    return kind(f"{code}: {cause['message']}", code, cause.get("field"))
