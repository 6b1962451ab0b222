"""Writes requests and answers for a page, the same in every run."""

import hashlib
import json
import re

from gateways import Json
from reference.story import Exchange

WIDTH = 110
# What differs between runs, and the form of its stand-in.
VARYING = {
    r"\b[0-9a-f]{48,64}\b": "{:.6}…",
    r"\bcairn1[0-9a-z]{50,}": "cairn1{:.4}…",
    r"\b[1-9A-HJ-NP-Za-km-z]{43,44}\b": "Fk{:.4}…",
    r'(?<=")[0-9a-f]{16}(?=")': "{:.16}",
}
TIME = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|\+00:00)"
FIXED = {
    "time": "2027-01-04T09:00:00.125Z",
    "height": 41,
    "cursor": "AQAA…",
    "next": "AQAB…",
    "offer": "…",
    "warning": "…",
}


class Samples:
    """An id has the same stand-in on all pages."""

    def __init__(self) -> None:
        self.seen: dict[str, str] = {}

    def request(self, exchange: Exchange) -> str:
        url = f"localhost:9980{exchange.path}"
        words = ["$ curl", *([f"-X {exchange.method}"] if exchange.method not in ("GET", "POST") else [])]
        words.append(f"'{url}'" if "?" in url else url)
        words += [f"-H '{name}: {value}'" for name, value in exchange.headers.items()]
        line = self.steady(" ".join(words))
        if exchange.body is None:
            return line
        body = self.shown(exchange.body, FIXED)
        whole = f"{line} --json '{laid_out(body, '')}'"
        return whole if len(whole) <= WIDTH else f"{line} --json \\\n    '{laid_out(body, ' ' * 5)}'"

    def answer(self, value: Json, shortened: list[str]) -> str:
        return laid_out(self.shown(value, FIXED | dict.fromkeys(shortened, "…")), "")

    def shown(self, value: Json, fixed: Json) -> Json:
        if isinstance(value, dict):
            return {name: fixed[name] if name in fixed else self.shown(it, fixed) for name, it in value.items()}
        if isinstance(value, list):
            return [self.shown(it, fixed) for it in value]
        return json.loads(self.steady(json.dumps(value)))

    def steady(self, text: str) -> str:
        for pattern, form in VARYING.items():
            for found in re.findall(pattern, text):
                made = form.format(hashlib.sha256(str(len(self.seen)).encode()).hexdigest())
                text = text.replace(found, self.seen.setdefault(found, made))
        return re.sub(TIME, "2027-01-11T09:00:00Z", text)


def laid_out(value: Json, indent: str, used: int = 0) -> str:
    """JSON that fills its lines. `used` is the width of the name before it."""
    line = json.dumps(value, ensure_ascii=False)
    if len(indent) + used + len(line) <= WIDTH or not isinstance(value, dict | list):
        return line
    if isinstance(value, list):
        inner = indent + "  "
        return "[\n" + ",\n".join(inner + laid_out(it, inner) for it in value) + "]"
    inner = indent + " "
    lines: list[str] = []
    for name, it in value.items():
        member = f'"{name}": {laid_out(it, inner, len(name) + 4)}'
        if lines and "\n" not in lines[-1] + member and len(inner + lines[-1] + member) + 3 <= WIDTH:
            lines[-1] += f", {member}"
        else:
            lines.append(member)
    return "{" + f",\n{inner}".join(lines) + "}"
