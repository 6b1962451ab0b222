"""Sends many signed transactions in few requests."""

from collections.abc import Iterator, Sequence

from .canonical import parse
from .effects import Flow
from .errors import CairnError, OutcomeUnknown
from .models import Report
from .response import answer_of
from .session import Session, last_answer
from .transaction import Parsed

# Below the limits of a request by the size of one group, so that none is divided.
_COUNT_MAX = 1000 - 16
_BYTES_MAX = 2 << 20


def send_all(session: Session, transactions: Sequence[bytes]) -> Flow[list[Report]]:
    """One validator's report on each transaction, in order. Sending all again is safe."""
    reports: list[Report] = []
    may_be_sent = False
    for batch in list(_batches(session, transactions)):
        body = b"[" + b",".join(text for _, text in batch) + b"]"
        answers = yield from session.request("transactions?wait=committed", body)
        may_be_sent |= any(it.is_success or it.hides_outcome for it in answers)
        answer = last_answer(answers)
        try:
            if not answer.is_success:
                raise answer.error()
            with answer_of(answer.url):
                for report, (id, _) in zip(parse(answer.body), batch, strict=True):
                    if report["id"] != id and (report["id"], report["status"]) != (None, "refused"):
                        raise ValueError(f"the report is not about {id}")
                    reports.append(report)
        except CairnError as cause:
            if not may_be_sent:
                raise
            error = OutcomeUnknown(f"some transactions may be committed: {cause}", cause.code)
            error.id, error.transactions = batch[0][0], list(transactions)
            raise error from cause
        session.advance_to(answer.height)
    return reports


def _batches(session: Session, transactions: Sequence[bytes]) -> Iterator[list[tuple[str, bytes]]]:
    batch: list[tuple[str, bytes]] = []
    size = 0
    for text in transactions:
        parsed = Parsed.read(text)
        if (len(batch) >= _COUNT_MAX or size >= _BYTES_MAX) and not parsed.terms.get("group", {}).get(
            "index"
        ):
            yield batch
            batch, size = [], 0
        batch.append((parsed.id, text))
        for output in parsed.spends:
            session.taken.put(output, True)
        size += len(text)
    if batch:
        yield batch
