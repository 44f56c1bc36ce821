#!/usr/bin/env python3
"""Checks the links in Markdown files, and the references to the manual in all files.

These forms are checked, also if they are wrapped over lines, comments or adjacent string literals:

    larder-api(7)                                    the page must exist
    larder-concepts(7), 'Terms'                      the page must have this heading
    larder-concepts(7), 'Terms' and 'Three machines' the page must have both
    'Terms' in larder-concepts(7)

In a Markdown file, a link must lead to a file and to its anchor, and any other text in single quotes outside
code must be a heading of that file. If a link's text is `NAME()`, its file must define that C function. The
manual's index must link to every page.
"""

import argparse
import bisect
import functools
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote

ROOT = Path(__file__).resolve().parents[2]
SOURCES = ("README.md", "Makefile", "common", "master", "tests", "tools", "volume")
MANUAL = ROOT / "tools/manual"
INDEX = MANUAL / "README.md"
INDEX_NAME = "larder-manual.7"

# A quotation may contain apostrophes, as in 'The master's disk'.
QUOTED = r"(?<!\w)'(?:[^'\n]|(?<=\w)'(?=\w))+'(?!\w)"
HEADINGS = rf"{QUOTED}(?:(?:,|,? and|,? or) (?='[A-Z])(?!{QUOTED} (?:in|of) \[?larder){QUOTED})*"
REFERENCE = re.compile(
    rf"(?:(?P<before>{HEADINGS}) (?:in|of) \[?)?"
    r"(?<![\w-])(?P<name>larder(?:-[a-z0-9]+)*)\((?P<section>[1-8])\)(?:\]\((?P<target>[^)]*)\))?"
    rf"(?:(?:,|:|,? under|, section) (?!{QUOTED} (?:in|of) \[?larder)(?P<after>{HEADINGS}))?"
)
LINK = re.compile(r"\]\(([^)\s]+)[^)]*\)")
WHOLE_LINK = re.compile(r"\[[^]]*\]\([^)]*\)")
FUNCTION_LINK = re.compile(r"\[`(?P<function>\w+)\(\)`\]\((?P<file>[^)#]+)\)")
CODE_BLOCK = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)
CODE_SPAN = re.compile(r"`[^`\n]*`")
COMMENT_MARK = re.compile(r"^(?:/?\*+|//|#+)(?: +|$)")
LITERAL_END = re.compile(r'(?:\\n)?" *[\\+]?$')
LITERAL_START = re.compile(r'^(?:\+ *|f)?"')

Problem = tuple[int, str]  # a line number and a message


class Unwrapped:
    """The text of a file, with each paragraph, comment and sequence of string literals on one line."""

    def __init__(self, text: str, markdown: bool) -> None:
        pieces: list[str] = []
        for line in map(str.strip, text.split("\n")):
            if not markdown:
                line = COMMENT_MARK.sub("", line)
                if pieces and LITERAL_START.match(line) and (end := LITERAL_END.search(pieces[-1][:-1])):
                    pieces[-1] = pieces[-1][: end.start()] + (" " if end[0].startswith("\\n") else "")
                    line = LITERAL_START.sub("", line)
            pieces.append(line + " " if line else "\n")
        self.text = "".join(pieces)
        self._starts = [0]
        for piece in pieces:
            self._starts.append(self._starts[-1] + len(piece))

    def line(self, offset: int) -> int:
        return bisect.bisect_right(self._starts, offset)


def blank(pattern: re.Pattern[str], text: str) -> str:
    """Replaces each match with spaces, so that offsets and line numbers stay the same."""
    return pattern.sub(lambda match: re.sub(r".", " ", match[0]), text)


@functools.cache
def headings(page: Path) -> list[str]:
    text = blank(CODE_BLOCK, page.read_text(encoding="utf-8"))
    return re.findall(r"^#+ +(.*?) *$", text.replace("`", ""), re.MULTILINE)


def anchors(page: Path) -> set[str]:
    """Returns the anchors that GitHub gives to the headings. It numbers those that are repeated."""
    names = [re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings(page)]
    return {f"{name}-{n}" if n else name for name in names for n in range(names.count(name))}


def missing_headings(page: Path, quotations: str) -> list[str]:
    found = re.findall(QUOTED, quotations.replace("`", ""))
    return [quoted for quoted in found if quoted[1:-1] not in headings(page)]


def page_file(name: str) -> Path:
    """Returns the source of the page NAME.SECTION. The file does not exist if there is no such page."""
    if name == INDEX_NAME:
        return INDEX
    candidates = [MANUAL / f"{name}.md", MANUAL / "internals" / f"{name}.md"]
    if command := re.fullmatch(r"larder-(.+)\.1", name):
        generated = MANUAL / "commands" / f"{command[1]}.md"
        # The options of `larder server` are part of its guide, which is in section 8.
        if not (MANUAL / f"larder-{command[1]}.8.md").exists():
            candidates.append(generated)
    if server := re.fullmatch(r"(larder-.+)\.8", name):
        candidates.append(MANUAL / "commands" / f"{server[1]}.md")
    return next(filter(Path.exists, candidates), candidates[0])


def check_references(path: Path, source: Unwrapped) -> Iterator[Problem]:
    for match in REFERENCE.finditer(source.text):
        line = source.line(match.start("name"))
        title = f"{match['name']}({match['section']})"
        name = f"{match['name']}.{match['section']}"
        page = page_file(name)
        if not page.is_file():
            yield line, f"there is no page {title}"
            continue
        if match["target"] and (path.parent / match["target"].partition("#")[0]).resolve() != page:
            yield line, f"the link {title} leads to {match['target']}"
        for quoted in missing_headings(page, f"{match['before'] or ''} {match['after'] or ''}"):
            yield line, f"{title} has no heading {quoted}"


def check_own_headings(path: Path, prose: Unwrapped) -> Iterator[Problem]:
    text = blank(REFERENCE, prose.text)
    for match in re.finditer(QUOTED, blank(CODE_SPAN, text)):
        for quoted in missing_headings(path, text[match.start() : match.end()]):
            yield prose.line(match.start()), f"this file has no heading {quoted}"


def check_links(path: Path, prose: Unwrapped) -> Iterator[Problem]:
    for match in LINK.finditer(blank(CODE_SPAN, prose.text)):
        if re.match(r"[a-z]+:", match[1]):
            continue
        name, _, anchor = unquote(match[1]).partition("#")
        target = path.parent / name if name else path
        if not target.exists():
            yield prose.line(match.start()), f"there is no file {name}"
        elif target.is_dir() and path.is_relative_to(MANUAL) and target.resolve().is_relative_to(MANUAL):
            yield prose.line(match.start()), f"{name} is a directory; link to a page in it"
        elif anchor and target.suffix == ".md" and anchor not in anchors(target):
            yield prose.line(match.start()), f"{target.name} has no anchor #{anchor}"


def check_function_links(path: Path, prose: Unwrapped) -> Iterator[Problem]:
    for match in FUNCTION_LINK.finditer(prose.text):
        target = path.parent / match["file"]
        if not target.is_file():
            continue  # check_links() reports it.
        definition = rf"^\w.*\b{match['function']}\("
        if not re.search(definition, target.read_text(encoding="utf-8"), re.MULTILINE):
            yield prose.line(match.start()), f"{match['file']} does not define {match['function']}()"


def check_bare_references(prose: Unwrapped) -> Iterator[Problem]:
    for match in REFERENCE.finditer(blank(WHOLE_LINK, blank(CODE_SPAN, prose.text))):
        yield prose.line(match.start("name")), f"make {match['name']}({match['section']}) a link"


def check_index(text: str) -> Iterator[Problem]:
    linked = {link.partition("#")[0] for link in LINK.findall(text)}
    for page in sorted(MANUAL.rglob("*.[1-8].md")):
        if (name := str(page.relative_to(MANUAL))) not in linked:
            yield 1, f"the index has no link to {name}"


def check_file(path: Path, links_only: bool) -> Iterator[Problem]:
    try:
        text = path.read_text(encoding="utf-8")
    except UnicodeDecodeError:
        return  # an image, or an input for a fuzzer
    markdown = path.suffix == ".md"
    yield from check_references(path, Unwrapped(text, markdown))
    if markdown:
        prose = Unwrapped(blank(CODE_BLOCK, text), markdown)
        yield from check_links(path, prose)
        yield from check_function_links(path, prose)
        yield from check_own_headings(path, prose)
        if links_only and path.is_relative_to(MANUAL):
            yield from check_bare_references(prose)
    if path == INDEX:
        yield from check_index(text)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("paths", nargs="*", type=Path, metavar="PATH", help="check only this file or folder")
    parser.add_argument("--links-only", action="store_true", help="in the manual, a reference must be a link")
    arguments = parser.parse_args()
    paths: list[Path] = arguments.paths
    for path in paths:
        if not path.exists():
            parser.error(f"{path} does not exist")
    failed = False
    for top in paths or [ROOT / name for name in SOURCES]:
        for path in filter(Path.is_file, [top, *sorted(top.rglob("*"))]):
            for line, message in sorted(check_file(path.resolve(), arguments.links_only)):
                print(f"{path if paths else path.relative_to(ROOT)}:{line}: {message}")
                failed = True
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
