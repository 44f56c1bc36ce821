#!/usr/bin/env python3
"""Writes tools/manual/commands/ from the programs' --help, or checks that it is up to date."""

import argparse
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import groupby
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
MANUAL = ROOT / "tools/manual"
FOLDER = MANUAL / "commands"
NOTICE = "<!-- `make commands` writes this file from --help. Edit the program's help text instead. -->"
SERVERS = {
    "larder-master": "run a master on its own",
    "larder-volume": "run a volume server on its own",
}

USAGE = re.compile(r"(?:Usage|   or): (.*)")
COMMAND = re.compile(r"  ([a-z][a-z-]*) +(\S.*)")
OPTION = re.compile(r" +((?:-\w, )?--[\w-]+(?: \S+)?)(?: +(\S.*))?")
# The parts of a sentence that need markup.
MARKED = re.compile(
    r"(?P<page>larder(?:-[a-z0-9]+)*\([1-8]\))(?:, '(?P<heading>[A-Z][^']*)')?"
    r"|(?<![\w'])'(?P<quoted>(?:[^' ][^']*)?)'(?!\w)"
    r"|(?P<literal>(?<![\w-])--?[a-z][a-z0-9-]*|\b[A-Za-z]+(?:_[A-Za-z0-9]+)+|\b[a-z0-9]+://[^ ,;)]*[^ ,;).])"
    r"|(?P<special>[*\\`<])"
)


@dataclass
class Options:
    rows: list[tuple[str, str]]  # Each has an option and its meaning.
    notes: list[str]  # The lines that follow the options.
    headings: dict[str, str] = field(default_factory=dict)  # The heading of each option, or "".


def run_help(bin_dir: Path, program: str, *arguments: str) -> list[str]:
    # With a fixed environment, the text cannot depend on the user's settings.
    done = subprocess.run([bin_dir / program, *arguments], env={"LC_ALL": "C"},
                          check=True, stdout=subprocess.PIPE, encoding="utf-8")
    return [line.rstrip() for line in done.stdout.splitlines()]


def link(citation: str, heading: str | None) -> str:
    name = citation.replace("(", ".").replace(")", ".md")
    if (MANUAL / "internals" / name).exists():
        name = f"internals/{name}"
    if not heading:
        return f"[{citation}](../{name})"
    anchor = re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
    return f"[{heading}](../{name}#{anchor})"


def mark_up(text: str) -> str:
    def replacement(match: re.Match[str]) -> str:
        if match["page"]:
            return link(match["page"], match["heading"])
        if match["special"]:
            return "&lt;" if match[0] == "<" else "\\" + match[0]
        return f"`{match['quoted'] or match[0]}`"

    return MARKED.sub(replacement, text)


def table(headings: tuple[str, str], rows: list[tuple[str, str]]) -> str:
    lines = [" | ".join(cell.replace("|", "\\|") for cell in row) for row in (headings, *rows)]
    lines.insert(1, "--- | ---")
    return "\n".join(f"| {line} |" for line in lines)


def text_block(lines: list[str]) -> str:
    return "\n".join(["```text", *lines, "```"])


def prose(lines: list[str]) -> Iterator[str]:
    """Yields paragraphs and blocks. Indented lines keep their layout, and a full stop ends a paragraph."""
    for indented, group in groupby(filter(None, lines), lambda line: line.startswith(" ")):
        if indented:
            yield text_block([line.removeprefix("  ") for line in group])
        else:
            for paragraph in re.split(r"(?<=\.)\n|(?<=})\n(?=[A-Z])", "\n".join(group)):
                yield mark_up(paragraph.replace("\n", " "))


def usage(lines: list[str]) -> Iterator[str]:
    yield "## Usage"
    yield text_block([match[1] for line in lines if (match := USAGE.fullmatch(line))])
    yield from prose([line for line in lines if not USAGE.fullmatch(line)])


def parse_options(help_lines: list[str]) -> Options:
    lines = help_lines[help_lines.index("Options:") + 1 :]
    end = max(n for n, line in enumerate(lines) if line.startswith(" ")) + 1
    rows: list[tuple[str, str]] = []
    heading, headings = "", {}
    for line in filter(None, lines[:end]):
        # A description starts in a fixed column, on the next line if the option is too long.
        if line.startswith(" " * 8):
            rows[-1] = rows[-1][0], f"{rows[-1][1]} {line.strip()}".strip()
        elif match := OPTION.fullmatch(line):
            rows.append((match[1], match[2] or ""))
            headings[match[1]] = heading
        elif line.endswith(":"):
            heading = line.removesuffix(":")
        else:
            raise ValueError(f"this line of a help text is not an option: {line}")
    return Options(rows, list(filter(None, lines[end:])), headings)


def find_common(commands: list[Options]) -> Options:
    """Returns the options and notes that most commands have in the same words."""
    rows = Counter(row for command in commands for row in command.rows)
    notes = Counter(note for command in commands for note in command.notes)
    half = len(commands) / 2
    return Options(sorted((row for row in rows if rows[row] > half), key=long_name),
                   [note for note in notes if notes[note] > half])


def long_name(row: tuple[str, str]) -> str:
    return next(word for word in row[0].split() if word.startswith("--"))


def option_table(rows: list[tuple[str, str]]) -> str:
    return table(("Option", "Meaning"), [(f"`{name}`", mark_up(meaning)) for name, meaning in rows])


def options(own: Options, common: Options) -> Iterator[str]:
    """Explains a command's own options, and only names those that the index page explains."""
    yield "## Options"
    rows = [row for row in own.rows if row not in common.rows]
    for heading, group in groupby(rows, lambda row: own.headings[row[0]]):
        if heading:
            yield "### " + heading.replace("'", "")
        yield option_table(list(group))
    yield from prose([note for note in own.notes if note not in common.notes])
    if names := [f"`{long_name(row)}`" for row in own.rows if row in common.rows]:
        yield f"The command has these [common options](README.md#common-options): {', '.join(names)}."


def examples(lines: list[str]) -> Iterator[str]:
    """Yields each comment as a paragraph, and the commands that follow it as a block."""
    if lines:
        yield "## Examples"
    for comment, group in groupby(filter(None, map(str.strip, lines)), lambda line: line.startswith("# ")):
        if comment:
            yield mark_up(" ".join(line.removeprefix("# ") for line in group))
        else:
            yield "\n".join(["```sh", *group, "```"])


def page(name: str, summary: str, blocks: list[str]) -> str:
    return "\n\n".join([f"# {name} - {summary}", NOTICE, *blocks]) + "\n"


def command_page(name: str, summary: str, lines: list[str], common: Options) -> str:
    split = lines.index("Options:")
    end = lines.index("Examples:") if "Examples:" in lines else split
    # man.sh appends the sections to the guide, and leaves out the sentence that precedes them.
    guides = [f"Explanations and more examples are in [the guide to this command](../{guide.name})."
              for guide in MANUAL.glob(f"{name}.[18].md")]
    if name in SERVERS:
        guides = ["[Run the servers separately](../internals/larder-services.7.md) explains the setup."]
    sections = [*usage(lines[:end]), *examples(lines[end + 1 : split])]
    return page(name, summary, [*guides, *sections, *options(parse_options(lines), common)])


def index_page(lines: list[str], common: Options) -> str:
    def row(line: str) -> tuple[str, str]:
        name, summary = line.split(maxsplit=1)
        return f"`{name}`" if name == "help" else f"[{name}]({name}.md)", mark_up(summary)

    first = next(n for n, line in enumerate(lines) if COMMAND.fullmatch(line)) - 1
    blocks = ["For examples, see [the guide to the command](../larder.1.md).", *usage(lines[:first])]
    blocks.append("## Commands")
    for listed, group in groupby(lines[first:], lambda line: bool(COMMAND.fullmatch(line))):
        if listed:
            blocks.append(table(("Command", "Purpose"), [row(line) for line in group]))
        else:
            blocks += prose([line for line in group if line != "Commands:"])
    blocks += ["## Common options", option_table(common.rows), *prose(common.notes)]
    servers = [(f"[{name}]({name}.md)", summary) for name, summary in SERVERS.items()]
    blocks += ["## Other programs", table(("Program", "Purpose"), servers)]
    return page("larder", "all commands and their options", blocks)


def generate(bin_dir: Path) -> dict[str, str]:
    overview = run_help(bin_dir, "larder", "help")
    listed = [match.groups() for line in overview if (match := COMMAND.fullmatch(line))]
    commands = {name: summary for name, summary in listed if name != "help"}
    texts = {name: run_help(bin_dir, "larder", name, "--help") for name in commands}
    common = find_common([parse_options(lines) for lines in texts.values()])

    pages = {"README.md": index_page(overview, common)}
    for name, summary in commands.items():
        pages[f"{name}.md"] = command_page(f"larder-{name}", summary, texts[name], common)
    for name, summary in SERVERS.items():
        pages[f"{name}.md"] = command_page(name, summary, run_help(bin_dir, name, "--help"), common)
    return pages


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="change nothing, and fail if a page is outdated")
    parser.add_argument("bin", type=Path, help="the directory of the programs")
    arguments = parser.parse_args()
    wanted = generate(arguments.bin.resolve())
    present = {path.name: path.read_text(encoding="utf-8") for path in FOLDER.glob("*.md")}
    outdated = sorted(name for name in wanted | present if wanted.get(name) != present.get(name))
    if arguments.check:
        for name in outdated:
            print(f"{FOLDER.relative_to(ROOT)}/{name} does not match --help. Run 'make commands'.")
        return int(bool(outdated))
    FOLDER.mkdir(exist_ok=True)
    for name in outdated:
        if name in wanted:
            (FOLDER / name).write_text(wanted[name], encoding="utf-8")
        else:
            (FOLDER / name).unlink()
    return 0


if __name__ == "__main__":
    sys.exit(main())
