"""Times and periods: the vectors that all languages share, and Python's own types."""

import json
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from cairn_client.times import instant_ms, period_seconds

VECTORS = json.loads((Path(__file__).parents[2] / "time-vectors.json").read_text())


@pytest.mark.parametrize("case", VECTORS["times"] + VECTORS["unix_times"])
def test_a_time_equals_its_vector(case: dict[str, Any]) -> None:
    assert instant_ms(case["text"]) == case["first_ms"]
    assert instant_ms(case["text"], end=True) == case["last_ms"]


@pytest.mark.parametrize("case", VECTORS["periods"])
def test_a_period_equals_its_vector(case: dict[str, Any]) -> None:
    assert period_seconds(case["text"]) == case["seconds"]


@pytest.mark.parametrize("case", VECTORS["invalid_times"] + VECTORS["times_without_zone"])
def test_a_doubtful_time_is_refused(case: dict[str, Any]) -> None:
    with pytest.raises(ValueError, match="is no time"):
        instant_ms(case["text"])


@pytest.mark.parametrize("case", VECTORS["invalid_periods"])
def test_a_doubtful_period_is_refused(case: dict[str, Any]) -> None:
    with pytest.raises(ValueError, match=r"is no period|months or minutes"):
        period_seconds(case["text"])


def test_the_types_of_python_are_taken_if_they_have_one_meaning() -> None:
    assert instant_ms(date.max, end=True) == instant_ms(datetime.max.replace(tzinfo=UTC)) == 253402300799999
    assert period_seconds(timedelta(seconds=1.5)) == period_seconds(2) == 2
    with pytest.raises(ValueError, match="needs a time zone"):
        instant_ms(datetime.fromisoformat("2026-12-31T18:00"))
    with pytest.raises(TypeError):
        period_seconds(True)
