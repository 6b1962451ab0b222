"""Sends the examples."""

import json
from dataclasses import dataclass
from string import Template
from uuid import uuid4

from gateways import Answer, Caller, Json


@dataclass
class Exchange:
    method: str
    path: str
    headers: dict[str, str]
    body: Json
    answer: Answer


class Story:
    """Remembers the values that examples keep."""

    def __init__(self, gateways: dict[str, Caller], values: dict[str, str]) -> None:
        self.gateways, self.values = gateways, values

    def tell(self, route: Json) -> tuple[Exchange, list[tuple[str, Answer]]]:
        """The example of a route, and its errors with their causes."""
        for step in route.get("before", ()):
            self.succeed(step)
        example = self.succeed(route)
        errors = []
        for error in route.get("errors", ()):
            answer = self.send(route | {"key": str(uuid4()) if "key" in route else ""} | error).answer
            assert 400 <= answer.status < 500, (route["request"], error, answer.text)
            errors.append((error["when"], answer))
        return example, errors

    def succeed(self, step: Json) -> Exchange:
        exchange = self.send(step)
        assert exchange.answer.status == 200, (step["request"], exchange.answer.text)
        for name, path in step.get("keep", {}).items():
            value = exchange.answer.json
            for part in path.split("."):
                value = value[int(part) if part.isdigit() else part]
            self.values[name] = json.dumps(value)[1:-1]
        return exchange

    def send(self, step: Json) -> Exchange:
        method, path = self.filled(step["request"]).split()
        body = json.loads(self.filled(step.get("body", "null")))
        if "with" in step:
            changed = body | json.loads(self.filled(step["with"]))
            body = {name: value for name, value in changed.items() if value is not None}
        headers = ({"Idempotency-Key": step["key"]} if step.get("key") else {}) | step.get("headers", {})
        answer = self.gateways[step.get("at", "own")].ask(method, path.removeprefix("/v1/"), body, "", **headers)
        return Exchange(method, path, headers, body, answer)

    def filled(self, text: str) -> str:
        return Template(text).substitute(self.values)
