"""Runs a procedure from a manual page exactly as the page has it.

A procedure is the numbered list below a heading. Its commands are in fenced blocks within the steps:

    ### Remove a volume
    1. Move its replicas to the other volumes.

       ```sh
       larder drain --wait VOLUME
       ```

A step that links to "#move-the-index-away" begins with the commands of that section.

The last step may show its output in a ```text block, in which `...` stands for omitted text.

A test supplies only what the page leaves to the reader:

    procedures.run(cluster, "tools/manual/larder-services.7.md", "Remove a volume",
                   fill={"VOLUME": volume.address},
                   instead={"systemctl stop larder-volume": volume.stop, 3: swap_the_disk})
"""
import os
import re
import shlex
import subprocess

from harness import BIN, ROOT, SLOW, patience


def _step_texts(page, heading):
    with open(os.path.join(ROOT, page)) as f:
        sections = re.split(r"^#+ +(.*)\n", f.read(), flags=re.M)
    found = [text for title, text in zip(sections[1::2], sections[2::2]) if title == heading]
    assert len(found) == 1, "%s has %d headings '%s'" % (page, len(found), heading)
    items = re.findall(r"^(\d+)\. (.*\n(?:(?: .*)?\n)*)", found[0], flags=re.M)
    numbers = [int(number) for number, _ in items]
    assert items and numbers == list(range(1, len(items) + 1)), \
        "'%s' must have one numbered list, but its steps are %s" % (heading, numbers)
    return [_moving_the_index() + text if "#move-the-index-away)" in text else text for _, text in items]


def _moving_the_index():
    with open(os.path.join(ROOT, "tools/manual/larder-recovery.7.md")) as f:
        return re.search(r"^### Move the index away\n(.*?)^#", f.read(), flags=re.M | re.S)[1]


def steps(page, heading):
    """The steps of the procedure below a heading, each as the list of its command lines."""
    return [[line.strip()
             for block in re.findall(r"```sh\n(.*?)```", text, flags=re.S)
             for line in block.replace("\\\n", " ").splitlines() if line.strip()]
            for text in _step_texts(page, heading)]


def assert_shown(page, heading, output):
    """Checks that `output` has the lines that the procedure's last step shows, with any numbers in them."""
    shown, = re.findall(r"```text\n(.*?)```", _step_texts(page, heading)[-1], flags=re.S)
    for line in map(str.strip, shown.splitlines()):
        pattern = re.sub(r"\d[\d,]*(?<!,)", r"[0-9,]+", ".*".join(map(re.escape, line.split("..."))))
        assert re.search("^%s$" % pattern, output, flags=re.M) or not line, \
            "'%s' shows '%s', but the output is:\n%s" % (heading, line, output)


def headings(page):
    """The headings of all procedures on a page, so that a test can check that it leaves none out."""
    with open(os.path.join(ROOT, page)) as f:
        sections = re.split(r"^#+ +(.*)\n", f.read(), flags=re.M)
    return [title for title, text in zip(sections[1::2], sections[2::2])
            if re.search(r"^1\. ", text, flags=re.M)]


def _shell(cluster, line, url, statuses):
    environment = dict(os.environ, LARDER_MASTER=url, PATH=BIN + os.pathsep + os.environ["PATH"])
    done = subprocess.run(["bash", "-o", "pipefail", "-c", line], env=environment, cwd=cluster.dir,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, errors="replace", timeout=120 * SLOW * patience())
    assert done.returncode in statuses, "'%s' exited with %d:\n%s" % (line, done.returncode, done.stdout)
    return done.stdout


def _quote(value):
    return shlex.quote(value) if isinstance(value, str) else shlex.join(value)


def run(cluster, page, heading, fill=None, instead=None, master=None, findings=False):
    """Runs every command in the cluster's directory, and returns the output of the last one.

    Every command must exit with 0, and the last step must have one.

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
    assert procedure[-1], "'%s' does not end with a command that confirms success" % heading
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
