"""The flags that the programs here have in common."""

import argparse
import os


def command_line(text: str) -> argparse.ArgumentParser:
    """Make a parser with the flags of all programs here."""
    parser = argparse.ArgumentParser(
        description=text, formatter_class=argparse.RawTextHelpFormatter
    )
    url = os.environ.get("CAIRN_URL", "http://127.0.0.1:9984")
    key = os.environ.get("CAIRN_KEY", "alice.key")
    parser.add_argument("--url", default=url, help="a validator")
    parser.add_argument("--key", default=key, help="a file of cairn key new")
    return parser
