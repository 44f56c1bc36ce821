"""Every command and option that a message advises exists.

The messages are the string literals of the source, and the options come from each command's --help.
"""
import functools
import re
import unittest
from pathlib import Path

from command_runner import FAILURE, run_command, run_larder
from harness import BIN, ROOT, free_port

STRING = r'"(?:[^"\\\n]|\\.)*"'
# A comment, a character, or (in the only group) a series of adjacent string literals.
TOKEN = re.compile(rf"/\*.*?\*/|'(?:[^'\\]|\\.)+'|((?:{STRING}[\s\\]*)+)", re.S)
OPTION = re.compile(r"(?<![\w-])--(?:no-)?([a-z][a-z0-9-]*[a-z0-9])(?![\w%*-])")
# A command line, with a quote, a colon, an indentation or sudo before it.
CALL = re.compile(r"(?:['`]|  |<code>|sudo |[Rr]un:? )larder ([a-z][a-z-]*)([^'`\n|<;]*)")
# A macro, a function or a static variable, as clang-format lays it out.
DEFINITION = re.compile(r"(?ms)^#define (\w+)(?:[^\n]*\\\n)*[^\n]*"
                        r"|^[a-z][^\n(=;{]*?(\w+)\([^;{]*\)\n\{.*?^\}"
                        r"|^static [^\n(=;{]*?(\w+)(?:\[\w*\])* =.*?;$")
SERVERS = ("larder-master", "larder-volume")

# These are options of aws, curl, mc, rclone, rsync, systemctl and umount. "oidc" stands for --oidc-*.
FOREIGN = {"aws-sigv4", "ca-bundle", "ca-cert", "data", "endpoint-url", "event", "files-from", "lazy",
           "metadata", "now", "oidc", "range", "sse", "sse-c"}
# Each row has commands, and options that their code mentions although they do not have them.
EXCUSED = [
    # The command shares code with another one, and never takes the branch with the message.
    ("bucket decrypt recover", "raw"),
    ("mv unlink", "version-id"),
    ("unlink", "versions old-versions yes"),
    ("repair", "master-only volumes-only"),
    ("stat rebalance scrub repair ok-to-stop", "without"),
    ("init secrets take-over token", "allow-loss"),
    ("add-volume drain remove-volume", "deep scratch without"),
    ("restore", "forget"),
    ("offsite", "allow-empty"),
    ("verify recover", "volumes"),
    # The command deals with unavailable volumes itself.
    ("recover retire", "without"),
    # The command runs the code of `server` or `verify`, and chooses these options itself.
    ("rebuild restore", "replace token"),
    ("restore", "without"),
    ("retire", "deep scratch"),
    # The literal is a part of another command's line.
    ("undo", "create versioning"),
    ("import", "group import-secret policy status"),
    ("recover", "deep"),
    ("rebuild restore", "sole-master"),
    # The message is about a setting of the store.
    ("status", "audit-days encrypted-disks webhooks"),
    ("share", "s3-url"),
    ("ok-to-stop", "min-replicas"),
    ("console import", "oidc-policies oidc-redirect-uri oidc-scopes oidc-subject trusted-proxy"),
    ("disk init join rebuild restore secrets take-over token", "machines"),
]


@functools.cache
def helps():
    """Returns the help of each command and server, by name."""
    names = re.findall(r"(?m)^  ([a-z][a-z-]*) +\S", run_larder("help").stdout)
    return ({name: run_larder("help", name).stdout for name in names}
            | {name: run_command(f"{BIN}/{name}", "--help").stdout for name in SERVERS})


@functools.cache
def options_of(command):
    """Returns the names and the letters of a command's options."""
    rows = re.findall(r"(?m)^  (?:-(\w), |    )--(?:no-)?([\w-]+)", helps()[command])
    return {name for row in rows for name in row if name}


@functools.cache
def sources():
    return {str(path.relative_to(ROOT)): path.read_text()
            for top in ("common", "master", "volume", "tools/larder")
            for path in Path(ROOT, top).rglob("*.[ch]")}


@functools.cache
def messages(code):
    """Returns the string literals that have several words. Adjacent literals are joined."""
    joined = ("".join(part[1:-1] for part in re.findall(STRING, parts))
              for parts in TOKEN.findall(code) if parts)
    return [text.replace("\\n", "\n") for text in joined if " " in text]


def all_messages():
    """Returns the file and the text of every message."""
    return [(file, text) for file, code in sources().items() for text in messages(code)]


@functools.cache
def definitions():
    """Returns the file and the code of each name in the command's source. A private name has its file."""
    found = {}
    for file, code in sources().items():
        for match in DEFINITION.finditer(code if file.startswith("tools/") else ""):
            is_private = file.endswith(".c") and match[0].startswith(("static", "#"))
            found[file if is_private else "", match[match.lastindex]] = file, match[0]
    return found


@functools.cache
def used_by(name):
    """Returns the definitions that a definition refers to."""
    file, code = definitions()[name]
    words = set(re.findall(r"(?<![.>\w])(?<!struct )\w+", TOKEN.sub(" ", code)))
    return {(file if (file, word) in definitions() else "", word) for word in words} & definitions().keys()


def messages_of(command):
    """Returns the file and the text of each message in the code that a command can reach."""
    # A command's entry point is the C function COMMAND_run().
    reached, new = set(), {("", command.replace("-", "_") + "_run")}
    while new:
        reached |= new
        new = set().union(*map(used_by, new)) - reached
    return [(file, text) for file, code in map(definitions().get, reached) for text in messages(code)]


@functools.cache
def own_options(text):
    """Returns the options in a message, except those of the other programs that it names."""
    named = set(re.findall(r"larder ([a-z-]+)", text)) & helps().keys()
    named |= {"larder-" + server for server in re.findall("master|volume", text)}
    return set(OPTION.findall(text)).difference(FOREIGN, *map(options_of, named))


class Advice(unittest.TestCase):
    def assert_none(self, faults):
        self.assertFalse(bool(faults), "\n" + "\n".join(sorted(faults)))

    def test_every_quoted_command_line_exists(self):
        calls = [(file, *call) for file, text in all_messages() for call in CALL.findall(text)]
        # This fails if the patterns no longer find the messages.
        self.assertGreater(len(calls), 300)

        faults = set()
        for file, command, rest in calls:
            options = {*OPTION.findall(rest), *re.findall(r" -(\w)\b", rest)}
            if command not in helps() or options - options_of(command):
                faults.add(f"{file}: larder {command}{rest}")
        self.assert_none(faults)

    def test_every_quoted_verb_exists(self):
        faults = set()
        for file, text in all_messages():
            for command, verb in re.findall(r"'larder (disk|key|offsite) ([a-z][a-z-]*)", text):
                if not re.search(rf"\b{verb}\b", helps()[command]):
                    faults.add(f"{file}: larder {command} {verb}")
        self.assert_none(faults)

    def test_some_program_has_every_option(self):
        known = FOREIGN.union(*map(options_of, helps()))
        self.assert_none({f"{file}: --{option}" for file, text in all_messages()
                          for option in set(OPTION.findall(text)) - known})

    def test_a_command_has_the_options_that_its_messages_advise(self):
        faults = set()
        # `config` runs the code of `server`, whose settings it shows.
        for command in helps().keys() - {"help", "config", *SERVERS}:
            excused = [options.split() for commands, options in EXCUSED if command in commands.split()]
            # `larder help` lists the options that may precede any command.
            known = options_of(command).union(options_of("help"), *excused)
            faults |= {f"larder {command} has no --{option}; {file}: {text[:150]!r}"
                       for file, text in messages_of(command) for option in own_options(text) - known}
        self.assert_none(faults)

    def test_raw_is_advised_only_where_it_exists(self):
        # "100%" is not valid percent-encoding. `get` has --raw, but `decrypt` does not.
        refusal = run_larder("get", "100%", "-m", f"127.0.0.1:{free_port()}", exit_status=FAILURE)
        self.assertIn("or use --raw", refusal.stderr)

        refusal = run_larder("decrypt", "--name", "100%", "key", "file", exit_status=FAILURE)
        self.assertRegex(refusal.stderr, "a literal %$")
