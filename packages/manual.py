"""Builds the manual as a site with mdBook, and checks its links.

Usage: manual.py MDBOOK OUT

The pages are written to be read in the repository. For the site, the chapters outside docs/ are gathered below
`repository/`, and a link to a file that is no part of the site leads to the repository on the web.
"""

import html
import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path
from urllib.parse import unquote

ROOT = Path(__file__).resolve().parent.parent
DOCS = ROOT / "docs"
SUMMARY = DOCS / "SUMMARY.md"
SETTINGS = (DOCS / "book.toml").read_text()
ON_WEB = tomllib.loads(SETTINGS)["output"]["html"]["git-repository-url"] + "/blob/main/"

# Matches code too, so that a link within code is left as it is.
CODE_OR_TARGET = re.compile(
    r"^ *```.*?^ *```|`[^`]*`|\]\((?P<target>[^)\s]+)\)", re.MULTILINE | re.DOTALL
)
CHAPTER = re.compile(r"^(?P<indent> *)(?:- )?\[.*\]\((?P<path>.+)\)$", re.MULTILINE)


def title(page: Path) -> str:
    return next(
        line[2:] for line in page.read_text().splitlines() if line.startswith("# ")
    )


def contents() -> str:
    """SUMMARY.md, in which the README of a folder below docs/ is followed by that folder's unlisted pages."""
    summary = SUMMARY.read_text()
    listed = {(DOCS / it["path"]).resolve() for it in CHAPTER.finditer(summary)}

    def with_pages(chapter: re.Match[str]) -> str:
        page = (DOCS / chapter["path"]).resolve()
        is_index = page.name == "README.md" and DOCS in page.parent.parents
        others = sorted(set(page.parent.glob("*.md")) - listed) if is_index else []
        return chapter[0] + "".join(
            f"\n{chapter['indent']}  - [{title(it)}]({it.relative_to(DOCS)})"
            for it in others
        )

    return CHAPTER.sub(with_pages, summary)


def place(file: Path) -> Path:
    """The path of a file of the repository among the sources of the site."""
    path = (
        file.relative_to(DOCS)
        if DOCS in file.parents
        else "repository" / file.relative_to(ROOT)
    )
    return path.with_name("index.md") if path.name == "README.md" else path


def with_site_links(text: str, page: Path, chapters: set[Path]) -> str:
    def link(found: re.Match[str]) -> str:
        target = found["target"] or "#"
        path, mark, anchor = target.removeprefix(ON_WEB).partition("#")
        if not path or ":" in path:
            return found[0]
        file = ((ROOT if target.startswith(ON_WEB) else page.parent) / path).resolve()
        if file / "README.md" in chapters:
            file /= "README.md"
        if file in chapters or (
            DOCS in file.parents and file.is_file() and file.suffix != ".md"
        ):
            return (
                f"]({os.path.relpath(place(file), place(page).parent)}{mark}{anchor})"
            )
        return f"]({ON_WEB}{file.relative_to(ROOT)}{mark}{anchor})"

    return CODE_OR_TARGET.sub(link, text)


def gather(book: Path) -> None:
    """Writes the sources of the site."""
    summary = contents()
    chapters = {(DOCS / it["path"]).resolve() for it in CHAPTER.finditer(summary)}
    for page in sorted(set(DOCS.rglob("*.md")) - chapters - {SUMMARY}):
        sys.exit(f"{page.relative_to(ROOT)} is no chapter: add it to docs/SUMMARY.md")
    shutil.copytree(DOCS, book, ignore=shutil.ignore_patterns("*.md"))
    for page, text in [(SUMMARY, summary), *((it, it.read_text()) for it in chapters)]:
        (book / place(page)).parent.mkdir(parents=True, exist_ok=True)
        (book / place(page)).write_text(with_site_links(text, page, chapters))


def dead_links(site: Path) -> list[str]:
    """mdBook and GitHub derive the anchor of a heading differently, so the links are checked again in the site."""
    pages = {it: it.read_text() for it in site.rglob("*.html")}
    anchors = {
        path: set(re.findall(r'\bid="([^"]+)"', text)) for path, text in pages.items()
    }
    dead = []
    for page, text in pages.items():
        chapter = text.partition("<main>")[2].partition("</main>")[0]
        for target in re.findall(
            r'<(?:a|img)\b[^>]*\b(?:href|src)="([^":]+)"', chapter
        ):
            path, _, anchor = unquote(html.unescape(target)).partition("#")
            file = (page.parent / path).resolve() if path else page
            if not file.exists() or (
                anchor and anchor not in anchors.get(file, {anchor})
            ):
                dead.append(f"{page.relative_to(site)}: {target}")
    return dead


def main() -> None:
    mdbook, site = sys.argv[1], Path(sys.argv[2]).resolve()
    with tempfile.TemporaryDirectory() as folder:
        book = Path(folder, "book")
        gather(book)
        subprocess.run([mdbook, "build", book, "--dest-dir", site], check=True)
    (site / "book.toml").unlink()
    if dead := dead_links(site):
        sys.exit("dead links in the site:\n" + "\n".join(dead))
    print(f"the manual is in {site}: open index.html")


if __name__ == "__main__":
    main()
