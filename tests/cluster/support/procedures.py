"""Runs a procedure from a manual page exactly as the page has it.

A procedure is the numbered list below a heading. Its commands are in fenced blocks within the steps:

    ### Move or rename a volume
    1. Stop the server.

       ```sh
       systemctl stop larder-volume
       ```

In a section without a numbered list, each block of commands is a step. A procedure can also be a row of a
table, whose first cell is its name. Its one step is then the `larder` commands in that row.

A procedure may show its output in a ```text block, in which `...` stands for omitted text.

A test supplies only what the page leaves to the reader:

    procedures.run(cluster, "tools/manual/internals/larder-services.7.md", "Move or rename a volume",
                   fill={"NEW": new.address},
                   instead={"systemctl stop larder-volume": volume.stop, 2: new.start})
"""
import os
import re
import shlex
import subprocess

from command_runner import run_command
from harness import BIN, ROOT


def _sections(page):
    """Returns the heading and the text of each section."""
    with open(os.path.join(ROOT, page)) as f:
        parts = re.split(r"^#+ +(.*)\n", f.read(), flags=re.M)
    return list(zip(parts[1::2], parts[2::2]))


def _section(page, heading):
    found = [text for title, text in _sections(page) if title == heading]
    assert len(found) == 1, "%s has %d headings '%s'" % (page, len(found), heading)
    return found[0]


def _step_texts(page, heading):
    section = _section(page, heading)
    items = re.findall(r"^(\d+)\. (.*\n(?:(?: .*)?\n)*)", section, flags=re.M)
    numbers = [int(number) for number, _ in items]
    assert numbers == list(range(1, len(items) + 1)), \
        "'%s' must have one numbered list, but its steps are %s" % (heading, numbers)
    texts = [text for _, text in items] or re.findall(r"```sh\n.*?```", section, flags=re.S)
    assert texts, "'%s' has neither steps nor commands" % heading
    return texts


def rows(page, heading):
    """The rows of a section's table, as a dictionary from the first cell to the code in the other cells."""
    cells = re.findall(r"^\| (.*?) \|(.*)", _section(page, heading), flags=re.M)
    return {name: re.findall(r"`(.*?)`", others) for name, others in cells[1:]}


def steps(page, heading):
    """The steps of a procedure, each as the list of its command lines.

    For a row of a table, `heading` is a pair: the heading of the section, and the row's first cell.
    """
    if isinstance(heading, tuple):
        section, name = heading
        return [[code for code in rows(page, section)[name] if code.startswith("larder ")]]
    return [[line.strip()
             for block in re.findall(r"```sh\n(.*?)```", text, flags=re.S)
             for line in block.replace("\\\n", " ").splitlines() if line.strip()]
            for text in _step_texts(page, heading)]


def assert_shown(page, heading, output):
    """Checks that `output` has the lines of the procedure's last output, with any numbers in them."""
    shown = re.findall(r"```text\n(.*?)```", _section(page, heading), flags=re.S)[-1]
    for line in map(str.strip, shown.splitlines()):
        pattern = re.sub(r"\d[\d,]*(?<!,)", r"[0-9,]+", ".*".join(map(re.escape, line.split("..."))))
        assert re.search("^%s$" % pattern, output, flags=re.M) or not line, \
            "'%s' shows '%s', but the output is:\n%s" % (heading, line, output)


def headings(page, blocks=False):
    """The headings of all numbered procedures on a page, so that a test can check that it leaves none out.

    With `blocks`, a section with a block of commands counts too.
    """
    return [title for title, text in _sections(page)
            if re.search(r"^1\. ", text, flags=re.M) or blocks and "```sh" in text]


def _shell(cluster, line, url, statuses):
    """Returns both streams in the order of writing, as the reader's terminal shows them."""
    variables = {"LARDER_MASTER": url, "PATH": BIN + os.pathsep + os.environ["PATH"]}
    return run_command("bash", "-o", "pipefail", "-c", line, variables=variables, cwd=cluster.dir,
                       stderr=subprocess.STDOUT, exit_status=statuses).stdout


def _quote(value):
    return shlex.quote(value) if isinstance(value, str) else shlex.join(value)


def run(cluster, page, heading, fill=None, instead=None, master=None, findings=False):
    """Runs every command in the cluster's directory, and returns the output of the last one.

    Every command must exit with 0.

    A command that the page runs as the user `larder` runs as the test's user, who owns the cluster.

    fill:    placeholders, which are whole words in capitals, and their values. A list is several arguments.
    instead: functions for what a test cannot run. The key is either a command line as the page has it,
             or the number of a step that has no command. Each `systemctl` line needs one, so that no
             test touches the services of the machine that it runs on.
    master:  the URL for LARDER_MASTER; the default is that of the cluster.
    findings: lets a `larder` command exit with 1, which means that it has found problems.
    """
    fill, instead = fill or {}, instead or {}
    procedure = steps(page, heading)
    unused, output = set(instead), None
    for number, commands in enumerate(procedure, 1):
        for line in commands or [number]:
            if line in instead:
                unused.discard(line)
                instead[line]()
                continue
            assert commands and "systemctl" not in line, \
                "the test has nothing to do for step %d of '%s': %s" % (number, heading, commands)
            filled = re.sub(r"\b[A-Z][A-Z0-9_]*\b",
                            lambda word: _quote(fill[word[0]]) if word[0] in fill else word[0],
                            line.removeprefix("runuser -u larder -- "))
            statuses = (0, 1) if findings and line.startswith("larder ") else (0,)
            output = _shell(cluster, filled, master or cluster.url, statuses)
    assert not unused, "'%s' no longer has these steps: %s" % (heading, unused)
    return output
