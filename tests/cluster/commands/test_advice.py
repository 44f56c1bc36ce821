"""Every command and option that a message advises exists.

The messages are the string literals of the C source, and the options come from each command's --help. To find
the messages that one command can print, the tests follow the names in the source from the command's entry
point to every function, macro and variable that it can reach.
"""
import functools
import re
import unittest
from pathlib import Path
from typing import NamedTuple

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
OTHER_TOOLS_OPTIONS = {"aws-sigv4", "ca-bundle", "ca-cert", "data", "endpoint-url", "event", "files-from",
                       "lazy", "metadata", "now", "oidc", "range", "sse", "sse-c"}


class Excuse(NamedTuple):
    """The code of these commands may mention these options, although the commands do not have them. Both
    members are lists of words."""

    commands: str
    options: str


EXCUSES = [
    # The command shares code with another one, and never takes the branch with the message.
    Excuse(commands="bucket decrypt recover", options="raw"),
    Excuse(commands="mv unlink", options="version-id"),
    Excuse(commands="unlink", options="versions old-versions yes"),
    Excuse(commands="repair", options="master-only volumes-only"),
    Excuse(commands="stat rebalance scrub repair ok-to-stop", options="without"),
    Excuse(commands="init secrets take-over token", options="allow-loss"),
    Excuse(commands="add-volume drain remove-volume", options="deep scratch without"),
    Excuse(commands="restore", options="forget"),
    Excuse(commands="offsite", options="allow-empty"),
    Excuse(commands="verify recover", options="volumes"),
    # The command deals with unavailable volumes itself.
    Excuse(commands="recover retire", options="without"),
    # The command runs the code of `server` or `verify`, and chooses these options itself.
    Excuse(commands="rebuild restore", options="replace token"),
    Excuse(commands="restore", options="without"),
    Excuse(commands="retire", options="deep scratch"),
    # The literal is a part of another command's line.
    Excuse(commands="undo", options="create versioning"),
    Excuse(commands="import", options="group import-secret policy status"),
    Excuse(commands="recover", options="deep"),
    Excuse(commands="rebuild restore", options="sole-master"),
    # The message is about a setting of the store.
    Excuse(commands="status", options="audit-days encrypted-disks webhooks"),
    Excuse(commands="share", options="s3-url"),
    Excuse(commands="ok-to-stop", options="min-replicas"),
    Excuse(commands="console import",
           options="oidc-policies oidc-redirect-uri oidc-scopes oidc-subject trusted-proxy"),
    Excuse(commands="disk init join rebuild restore secrets take-over token", options="machines"),
]


class Name(NamedTuple):
    """Identifies a C definition. `private_to` is the file of a static name, and otherwise None."""

    identifier: str
    private_to: str | None = None


class Definition(NamedTuple):
    file: str
    code: str


# The texts in this table are the --help of `larder server`. Other commands only look up settings in it.
SERVER_SETTINGS = Name("rows", private_to="tools/larder/server/settings/table.c")
# This function lets `larder server` check a file of settings, so its messages name that command's options.
SERVER_CHECK = Name("server_check_config")


@functools.cache
def helps():
    """Returns the help of each command and server, by name."""
    found = {}
    for command in re.findall(r"(?m)^  ([a-z][a-z-]*) +\S", run_larder("help").stdout):
        found[command] = run_larder("help", command).stdout
    for server in SERVERS:
        found[server] = run_command(f"{BIN}/{server}", "--help").stdout
    return found


@functools.cache
def options_of(command):
    """Returns the names and the letters of a command's options."""
    options = set()
    for letter, name in re.findall(r"(?m)^  (?:-(\w), |    )--(?:no-)?([\w-]+)", helps()[command]):
        options.add(name)
        if letter:
            options.add(letter)
    return options


def excused_options(command):
    options = set()
    for excuse in EXCUSES:
        if command in excuse.commands.split():
            options.update(excuse.options.split())
    return options


@functools.cache
def sources():
    """Returns the code of each of the product's files, by its path."""
    return {str(path.relative_to(ROOT)): path.read_text()
            for top in ("common", "master", "volume", "tools/larder")
            for path in Path(ROOT, top).rglob("*.[ch]")}


@functools.cache
def messages(code):
    """Returns the string literals that have several words. Adjacent literals are joined."""
    found = []
    for adjacent_literals in TOKEN.findall(code):
        unquoted = [literal[1:-1] for literal in re.findall(STRING, adjacent_literals)]
        text = "".join(unquoted)
        if " " in text:
            found.append(text.replace("\\n", "\n"))
    return found


def all_messages():
    """Returns the file and the text of every message."""
    return [(file, text) for file, code in sources().items() for text in messages(code)]


@functools.cache
def definitions():
    """Returns the Definition of each Name in the source of the larder command."""
    found = {}
    for file, source in sources().items():
        if not file.startswith("tools/"):
            continue
        for match in DEFINITION.finditer(source):
            code = match.group()
            identifier = match.group(match.lastindex)  # Each alternative of the pattern has one group.
            is_private = file.endswith(".c") and code.startswith(("static", "#"))
            found[Name(identifier, private_to=file if is_private else None)] = Definition(file, code)
    return found


@functools.cache
def names_used_by(name):
    """Returns the names that a definition refers to."""
    definition = definitions()[name]
    without_strings_and_comments = TOKEN.sub(" ", definition.code)
    # The pattern skips the members and the tags of structures.
    identifiers = re.findall(r"(?<![.>\w])(?<!struct )\w+", without_strings_and_comments)

    used = set()
    for identifier in set(identifiers):
        private_name = Name(identifier, private_to=definition.file)
        if private_name in definitions():
            used.add(private_name)
        elif Name(identifier) in definitions():
            used.add(Name(identifier))
    return used


def messages_of(command):
    """Returns the file and the text of each message in the code that a command can reach."""
    entry_point = Name(command.replace("-", "_") + "_run")
    reached = set()
    to_visit = [entry_point]
    while to_visit:
        name = to_visit.pop()
        if name not in reached and name != SERVER_CHECK:
            reached.add(name)
            to_visit.extend(names_used_by(name))
    if command != "server":
        reached.discard(SERVER_SETTINGS)

    found = []
    for name in reached:
        definition = definitions()[name]
        found += [(definition.file, text) for text in messages(definition.code)]
    return found


@functools.cache
def own_options(text):
    """Returns the options in a message, except those of the other programs that it names."""
    named_commands = set(re.findall(r"larder ([a-z-]+)", text)) & helps().keys()
    named_servers = {"larder-" + server for server in re.findall("master|volume", text)}

    options = set(OPTION.findall(text)) - OTHER_TOOLS_OPTIONS
    for program in named_commands | named_servers:
        options -= options_of(program)
    return options


class Advice(unittest.TestCase):
    def assert_no_faults(self, faults):
        self.assertFalse(bool(faults), "\n" + "\n".join(sorted(faults)))

    def test_every_quoted_command_line_exists(self):
        calls = [(file, *call) for file, text in all_messages() for call in CALL.findall(text)]
        # This fails if the patterns no longer find the messages.
        self.assertGreater(len(calls), 300)

        faults = set()
        for file, command, arguments in calls:
            long_options = set(OPTION.findall(arguments))
            letters = set(re.findall(r" -(\w)\b", arguments))
            if command not in helps() or (long_options | letters) - options_of(command):
                faults.add(f"{file}: larder {command}{arguments}")
        self.assert_no_faults(faults)

    def test_every_quoted_verb_exists(self):
        faults = set()
        for file, text in all_messages():
            for command, verb in re.findall(r"'larder (disk|key|offsite) ([a-z][a-z-]*)", text):
                if not re.search(rf"\b{verb}\b", helps()[command]):
                    faults.add(f"{file}: larder {command} {verb}")
        self.assert_no_faults(faults)

    def test_some_program_has_every_option(self):
        known = set(OTHER_TOOLS_OPTIONS)
        for program in helps():
            known |= options_of(program)

        faults = set()
        for file, text in all_messages():
            for option in set(OPTION.findall(text)) - known:
                faults.add(f"{file}: --{option}")
        self.assert_no_faults(faults)

    def test_a_command_has_the_options_that_its_messages_advise(self):
        # `config` runs the code of `server`, whose settings it shows.
        commands = helps().keys() - {"help", "config", *SERVERS}
        # `larder help` lists the options that may precede any command.
        common_options = options_of("help")

        faults = set()
        for command in commands:
            known = options_of(command) | common_options | excused_options(command)
            for file, text in messages_of(command):
                for option in own_options(text) - known:
                    faults.add(f"larder {command} has no --{option}; {file}: {text[:150]!r}")
        self.assert_no_faults(faults)

    def test_get_advises_raw_for_invalid_percent_encoding(self):
        refusal = run_larder("get", "100%", "-m", f"127.0.0.1:{free_port()}", exit_status=FAILURE)

        self.assertIn("or use --raw", refusal.stderr)

    def test_decrypt_does_not_advise_raw_because_it_lacks_that_option(self):
        refusal = run_larder("decrypt", "--name", "100%", "key", "file", exit_status=FAILURE)

        # The message ends where that of `get` continues with the advice.
        self.assertRegex(refusal.stderr, "a literal %$")
