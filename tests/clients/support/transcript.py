"""Extracts the commands from a page of the manual, and compares their output with what the page shows.

Commands are in ```sh blocks, or follow `$ ` in ```console blocks. Output is in ```text blocks, or in the
other lines of ```console blocks. The line `...` stands for output that the page leaves out.
"""
import re
import shlex
import textwrap

# `start COMMAND...` stands for a second terminal, in which a store runs until `stop`.
TERMINAL = """
start() {
    : >store.log
    "$@" >store.log 2>&1 & store=$!
    until grep -q ' status$' store.log; do kill -0 $store; sleep 0.05; done
    cat store.log
}
stop() { kill $store; wait $store; }
"""
SECRET_KEY = "awk '/Secret key:/ {print $3}'"
# What differs from run to run, or from machine to machine.
VARIABLE = [(r"\S*/(larder|clone)/data\b", "DATA"),
            (r"(Secret key:) +\w+", r"\1"),
            (r"\d{4}-\d\d-\d\d[ T][\d:]+Z?( +\d+)?", "TIME"),
            (r"\b[\d.]+[KMGT%](?!\w)", "AMOUNT"),
            (r"\b[\d,]+ (keys|files|bytes)\b", r"N \1"),
            (r"sequence \d+", "sequence N"),
            (r"\b(leader|follower)\b", "ROLE"),
            (r"^objects: .*", "objects:")]


def fenced(markdown):
    """Returns the kind and the text of each fenced block, including those within numbered steps."""
    return [(kind, textwrap.dedent(text))
            for kind, text in re.findall(r"^ *```(\w+)\n(.*?)^ *```", markdown, re.M | re.S)]


def on_terminal(command):
    """Returns a line of shell that prints what the command shows on a terminal."""
    return "NO_COLOR=1 script -qec %s /dev/null </dev/null" % shlex.quote("stty -onlcr; " + command)


def as_typed(script):
    """Supplies what a reader has: a terminal for the status, and SECRET from the last new access key."""
    script = re.sub(r"^larder status$", "NO_COLOR=1 script -qec 'stty cols 80; larder status' /dev/null",
                    script, flags=re.M)
    script = re.sub(r"^larder key add .*[^\\\n]$", r'\g<0> | tee "${TOP:-$HOME}/new-key"', script, flags=re.M)
    return script.replace("=SECRET\n", '=$(%s "${TOP:-$HOME}/new-key")\n' % SECRET_KEY)


def commands(markdown):
    """Returns a script with all commands, for use after TERMINAL."""
    script = ""
    for kind, text in fenced(markdown):
        if kind == "sh":
            script += text
        elif kind == "console":
            script += "".join(re.findall(r"^\$ (.*\n)", text, re.M))
    return as_typed(re.sub(r"^(?=tools/start\.sh)", "start ", script, flags=re.M))


def _stable(line):
    for pattern, replacement in VARIABLE:
        line = re.sub(pattern, replacement, line)
    return " ".join(line.split())


def assert_shown(printed, markdown):
    """Checks that the page's outputs were printed, in the page's order.

    The lines of one output may come in any order, as the machines in a table do.
    """
    rest = "\n".join(map(_stable, printed.splitlines()))
    outputs = [text for kind, text in fenced(markdown) if kind in ("text", "console")]
    assert outputs, "the page shows no output"
    for output in outputs:
        lines = [_stable(line) for line in output.splitlines()
                 if line.strip() not in ("", "...") and not line.startswith("$ ")]
        for number, line in enumerate(lines):
            assert line in rest, "the page shows '%s', but the remaining output is:\n%s" % (line, rest)
            if number == 0:
                rest = rest.partition(line)[2]
