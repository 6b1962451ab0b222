"""Times and periods, in the grammar of the command and the API (docs/reference/api-v2.md#times-and-periods)."""

import re
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from fractions import Fraction
from functools import cache
from zoneinfo import ZoneInfo, available_timezones

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_DAY_MS = 86_400_000
_PERIOD_SECONDS_MAX = 10_000 * 365 * 86_400
_FLAGS = re.ASCII | re.IGNORECASE

_OFFSET = r"[+-]\d\d(?::?[0-5]\d)?"
_CLOCK = r"(?:[01]\d|2[0-3]):\d\d(?::\d\d(?:[.,]\d{1,9})?)?"
_TIME = re.compile(rf"(\d{{4}}-\d\d-\d\d)(?:[T ]({_CLOCK})(Z|{_OFFSET})?)?(?:\[([\w/+:-]+)\])?", _FLAGS)

# Only the last number of a period can have a fraction.
_NUMBER = r"(\d+(?:\.\d{1,9}(?=\D*$))?)"
_DAY_UNITS = ("y|yrs?|years?", "mos?|months?", "w|wks?|weeks?", "d|days?")
_CLOCK_UNITS = ("h|hrs?|hours?", "m|mins?|minutes?", "s|secs?|seconds?", "ms|msecs?|millis?|milliseconds?")
_PERIOD = re.compile(
    "".join(rf"(?:(\d+) *(?:{it}) *)?" for it in _DAY_UNITS)
    + "".join(rf"(?:{_NUMBER} *(?:{it}) *)?" for it in _CLOCK_UNITS),
    _FLAGS,
)
_ISO_PERIOD = re.compile(
    r"P(?:(\d+)Y)?(?:(\d+)M)?(?:(\d+)W)?(?:(\d+)D)?"
    rf"(?:T(?=\d)(?:{_NUMBER}H)?(?:{_NUMBER}M)?(?:{_NUMBER}S)?)?",
    _FLAGS,
)
# From weeks to milliseconds.
_UNITS_MS = (7 * _DAY_MS, _DAY_MS, 3_600_000, 60_000, 1000, 1)


def instant_ms(value: datetime | date | str, *, end: bool = False) -> int:
    """Unix milliseconds. A day means its first one, or with `end` its last; without a zone it is in UTC."""
    if isinstance(value, datetime):
        if value.utcoffset() is None:
            raise ValueError(f"{value} needs a time zone, such as tzinfo=datetime.UTC")
        return max(0, _ms(value))
    if isinstance(value, date):
        return max(0, _day_ms(value, UTC, end))
    if not isinstance(value, str):
        raise TypeError(f"a time is a datetime, a date or a str, not {type(value).__name__}")
    try:
        return max(0, _parsed_ms(value.strip(), end))
    except ValueError as why:
        raise ValueError(f"{value!r} is no time: {why}") from None


def period_seconds(value: timedelta | int | str) -> int:
    """The length of a period, rounded up. An `int` is seconds. A year has 365 days, and a month has 30."""
    if isinstance(value, timedelta):
        seconds = -(-value // timedelta(seconds=1))
    elif isinstance(value, str):
        seconds = -(-_period_ms(value.strip()) // 1000)
    elif isinstance(value, int) and not isinstance(value, bool):
        seconds = value
    else:
        raise TypeError(f"a period is a timedelta, an int of seconds or a str, not {type(value).__name__}")
    if not 0 < seconds <= _PERIOD_SECONDS_MAX:
        raise ValueError(f"{value!r} is no period: it must be positive, and at most 10,000 years")
    return seconds


def _ms(moment: datetime) -> int:
    return (moment - _EPOCH) // timedelta(milliseconds=1)


def _day_ms(day: date, zone: tzinfo, end: bool) -> int:
    if not end:
        return _ms(datetime.combine(day, time.min, zone))
    if day == date.max:
        return _ms(datetime.combine(day, time.max, zone))
    return _day_ms(day + timedelta(days=1), zone, False) - 1


def _parsed_ms(text: str, end: bool) -> int:
    if re.fullmatch(r"[0-9]{13,15}", text):
        return int(text)
    if not (parts := _TIME.fullmatch(text)):
        raise ValueError("write 2026-12-31, 2026-12-31[Europe/Paris] or 2026-12-31T18:00+01:00")
    day, clock, offset, name = parts.groups()
    zone = _zone(name) if name else None
    # The offset suffices where the zone is unknown.
    if name and not zone and not offset:
        raise ValueError("the zone is unknown: correct it, give an offset, or install the package tzdata")
    if not clock:
        return _day_ms(date.fromisoformat(day), zone or UTC, end)
    moment = datetime.fromisoformat(f"{day}T{clock}{offset or ''}".upper())
    if not zone or offset in ("Z", "z"):
        if not offset:
            raise ValueError("a time of day needs a zone: add Z, +01:00 or [Europe/Paris]")
        return _ms(moment)
    # The second is later if the clocks repeat this time, and earlier if they skip it.
    first, second = (_ms(moment.replace(tzinfo=zone, fold=it)) for it in (0, 1))
    if not offset and first != second:
        raise ValueError("the clocks of that zone skip or repeat it: give an offset, such as +01:00")
    if offset and (second < first or _ms(moment) not in (first, second)):
        raise ValueError("that zone has another offset then: correct the offset, or leave it out")
    return _ms(moment) if offset else first


def _zone(name: str) -> tzinfo | None:
    if re.fullmatch(_OFFSET, name):
        return time.fromisoformat(f"00:00{name}").tzinfo
    if name.upper() == "UTC":
        return UTC
    known = _zone_names().get(name.lower())
    return ZoneInfo(known) if known else None


@cache
def _zone_names() -> dict[str, str]:
    return {name.lower(): name for name in available_timezones() - {"localtime"}}


def _period_ms(text: str) -> int:
    if not (parts := _PERIOD.fullmatch(text) or _ISO_PERIOD.fullmatch(text)):
        raise ValueError(f"{text!r} is no period: write 90s, 15m, 1h, 7d, 6mo or 10y")
    years, months, *rest = (Fraction(it or 0) for it in parts.groups())
    if parts.re is _PERIOD and (text.endswith("M") or (years and text.endswith("m"))):
        raise ValueError(f"{text!r} could mean months or minutes: write 6mo or 6min")
    days = (years + months // 12) * 365 + months % 12 * 30
    return int(days * _DAY_MS + sum(count * unit for count, unit in zip(rest, _UNITS_MS, strict=False)))
