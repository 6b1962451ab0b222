"""Reads the steps of a page, and compares the output of a command with what the page shows.

The conventions are those of e2e/scenarios/guide.rs: commands begin with `$ ` in `console` blocks, output
is compared word by word, and `…` stands for any number of words. The comparison is stricter here. Of all
numbers only heights and times may differ, and an id or key of the page always stands for the same real one.
An id may be cut short, as `6b86b2…`. JSON may have any layout, and `"…"` stands for a value that is left out.
"""

import re
from dataclasses import dataclass, field
from textwrap import dedent

ID = re.compile(r"([0-9A-Za-z]{32,}|[0-9A-Za-z]+…)")
HEIGHT = re.compile(
    r'(\b[Bb]lock +|\bheight +|"(?:as_of|height)": ?)\d+|\b\d+(?= blocks)'
)
TIME = re.compile(
    r"\d{4}-\d\d-\d\dT[\d:.]+Z|\w{3}, \d+ \w{3} \d{4} [\d:]+ GMT|[+-]\d+\.\ds"
)
WORD = re.compile(r'[][{}:,"]|[^][{}:,"]+')
# A command ends with the first line feed outside of quotes.
COMMAND = re.compile(r"""((?:[^'"\n]|'[^']*'|"[^"]*")*)\n(.*)""", re.DOTALL)

# The real id or key for each one of the page.
Ids = dict[str, str]


@dataclass
class Command:
    """A command of a `console` block, with the lines that the page shows below it."""

    text: str
    output: list[str] = field(default_factory=list)


@dataclass
class Listing:
    """A block whose first line is `# FILE` or `# FILE, continued`. It is appended to that file."""

    file: str
    text: str


def read_steps(page: str) -> list[Command | Listing]:
    """Returns what the reader does, in order. A block without a file or commands is no step."""
    steps: list[Command | Listing] = []
    for language, indented in re.findall(
        r"^ *```(\w*)\n(.*?)^ *```$", page, re.MULTILINE | re.DOTALL
    ):
        block = dedent(indented)
        name = re.match(r"# (\S+\.\w+)(, continued)?\n", block)
        if language == "python" and not name:
            raise ValueError(f"this block does not name its file:\n{block}")
        if name:
            steps.append(Listing(name[1], block))
        elif language == "console":
            for transcript in re.split(
                r"^\$ ", block.replace("\\\n", ""), flags=re.MULTILINE
            )[1:]:
                command = COMMAND.match(transcript)
                if not command:
                    raise ValueError(f"this command has an open quote:\n{transcript}")
                steps.append(Command(command[1], command[2].splitlines()))
    return steps


def with_real_ids(text: str, ids: Ids) -> str:
    """Replaces the ids that a reader would copy from earlier output."""
    return ID.sub(lambda shown: ids.get(shown[0], shown[0]), text)


def compare(shown: list[str], output: list[str], ids: Ids) -> Ids | None:
    """Returns `ids` with those that the output introduces, or None if it is not what the page shows."""
    return _fit(_words(shown), _words(output), ids)


def _words(lines: list[str]) -> list[str]:
    words: list[str] = []
    height_column = None
    for line in lines:
        row = ID.sub(r" \1 ", TIME.sub("TIME", HEIGHT.sub(r"\1 HEIGHT", line))).split()
        if "height" in row and not any(map(str.isdigit, line)):
            height_column = row.index("height")
        elif (
            height_column is not None
            and height_column < len(row)
            and row[height_column].isdigit()
        ):
            row[height_column] = "HEIGHT"
        else:
            height_column = None
        for cell in row:
            words += WORD.findall(cell.replace('"…"', "…"))
    return words


def _fit(shown: list[str], output: list[str], ids: Ids) -> Ids | None:
    ids = dict(ids)
    for at, word in enumerate(shown):
        if word == "…":
            fits = (
                _fit(shown[at + 1 :], output[end:], ids)
                for end in range(at, len(output) + 1)
            )
            return next((fit for fit in fits if fit is not None), None)
        if at == len(output):
            return None
        if (
            ID.fullmatch(word)
            and ID.fullmatch(output[at])
            and output[at] not in ids.values()
        ):
            ids.setdefault(word, output[at])
        if ids.get(word, word) != output[at]:
            return None
    return ids if len(shown) == len(output) else None
