"""API keys and tokens, each with the URL that it belongs to. Another member that got one could act as the client."""

import re
from collections.abc import Callable, Sequence
from ipaddress import IPv6Address, ip_address
from urllib.parse import urlsplit

_WITHOUT_URL = "an API key belongs to one URL, and the client has several: give the keys as URL=KEY,URL=KEY"
_MALFORMED = (
    "the API keys are malformed: give one key, or one entry such as https://alice.example:9984=KEY "
    "for each URL, separated by commas or lines"
)


class ApiKeys:
    def __init__(self, given: str | Callable[[], str] | None, urls: Sequence[str], plaintext: bool) -> None:
        """`urls` are all that the client uses. One that ends with `/key/KEY` has its own key."""
        self._urls, self._plaintext = urls, plaintext
        self._source = given if callable(given) else None
        self._keys = self._parse(given) if isinstance(given, str) else {}
        self._in_urls = {_normalized(root): key for root, key in map(split_key, urls) if key}
        for url in urls:
            self._find(self._keys, split_key(url)[0])

    def key_for(self, url: str) -> str | None:
        """That of the same scheme, host and port, with the longest path that leads to this URL."""
        return self._find(self._parse(self._source()) if self._source else self._keys, url)

    def _find(self, given: dict[str, str], url: str) -> str | None:
        if not (keys := given | self._in_urls):
            return None
        root = _normalized(url)
        own = max((it for it in keys if f"{root}/".startswith(f"{it}/")), default=None)
        if own and not (self._plaintext or root.startswith("https:") or local_host(url)):
            raise ValueError(
                f"the API key for {url} would cross the network in clear: use https://, "
                "or allow it with the setting `plaintext`"
            )
        return keys[own] if own else None

    def _parse(self, text: str) -> dict[str, str]:
        if "://" not in text:
            keys = dict.fromkeys((_normalized(split_key(it)[0]) for it in self._urls), _checked(text))
            if len(keys) > 1:
                raise ValueError(_WITHOUT_URL)
            return keys
        keys = {}
        for entry in filter(str.strip, re.split("[,\n]", text)):
            url, _, written = entry.partition("=")
            root, key = _normalized(url), _checked(written)
            if not root or keys.setdefault(root, key) != key:
                raise ValueError(_MALFORMED)
        return keys


def split_key(url: str) -> tuple[str, str | None]:
    """A URL without its end `/key/KEY`, and that key."""
    found = re.fullmatch("(.*[^/])/key/([^/]+)/*", url.strip())
    return (found[1], found[2]) if found else (url.strip(), None)


def local_host(url: str) -> str | None:
    """The host of a URL, if it is on the loopback interface."""
    try:
        host = urlsplit(url).hostname or ""
        address = ip_address("127.0.0.1" if host == "localhost" else host)
    except ValueError:
        return None
    mapped = address.ipv4_mapped if isinstance(address, IPv6Address) else None
    return host if (mapped or address).is_loopback else None


def lack_of_keys(urls: Sequence[str]) -> str:
    return f"the API key for {', '.join(urls)} is missing or was refused: give one with the needed right as URL=KEY"


def _normalized(url: str) -> str:
    """One spelling for the URLs of the same API, with its port. It is empty for an invalid URL."""
    try:
        parts = urlsplit(url.strip())
        port = parts.port or {"http": 80, "https": 443}[parts.scheme]
    except (ValueError, KeyError):
        return ""
    path = parts.path.rstrip("/").removesuffix("/api/v2")
    is_valid = parts.hostname and parts.scheme in ("http", "https")
    return f"{parts.scheme}://{parts.hostname}:{port}{path}" if is_valid else ""


def _checked(text: str) -> str:
    """A key has `=` only at its end. Anything else is a mistyped list, with the keys of other URLs."""
    key = text.strip()
    if not (key.isascii() and key.isprintable()):
        raise ValueError("the API key contains invalid characters")
    if not key or re.search("[=,]", key.rstrip("=")):
        raise ValueError(_MALFORMED)
    return key
