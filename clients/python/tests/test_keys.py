"""Generated keys."""

from cairn_client import SigningKey


def test_a_key_that_is_too_short_for_transactions_is_not_generated(monkeypatch):
    short, usual = (number.to_bytes(4).ljust(32, b"\0") for number in (133_013, 7))
    assert len(SigningKey(short).public) == 42
    seeds = iter([short, usual])
    monkeypatch.setattr("os.urandom", lambda _: next(seeds))
    assert SigningKey.generate().public == SigningKey(usual).public
