"""Checks the examples in the --help of every command and server."""
import os
import re
import shlex
import unittest

from command_runner import run_command, run_larder
from harness import BIN, ClusterTest

PROGRAMS = "larder", "larder-master", "larder-volume"
WIDTH = 72  # A manual page has this much space for a command.
SHELL_OPERATORS = "|", "&&", "<", ">"

# An example consists of comment lines and then command lines, which are all indented by two spaces.
COMMENT_LINE = r"  # .+\n"
COMMAND_LINE = r"  [^# ].{,%d}\n" % (WIDTH - 1)
ONE_TO_THREE_EXAMPLES = rf"\A(({COMMENT_LINE})+({COMMAND_LINE})+){{1,3}}\Z"


def commands():
    """Returns the words that start each server and each command, such as ["larder", "put"]."""
    names = re.findall(r"(?m)^  ([a-z][a-z-]*) +\S", run_larder("help").stdout)
    subcommands = [["larder", name] for name in names if name != "help"]
    return [["larder-master"], ["larder-volume"], *subcommands]


def ask_for_help(program, *args):
    return run_command(f"{BIN}/{program}", *args, "--help")


def example_lines(command):
    """Returns the examples in a command's help, with their comments."""
    text = ask_for_help(*command).stdout.partition("\n\nOptions:\n")[0]
    return text.partition("\n\nExamples:\n")[2].splitlines()


def examples(command):
    return [line.strip() for line in example_lines(command) if not line.startswith("  # ")]


def calls_in_line(line):
    """Returns the words of each call of larder in a line of shell, which may be a pipeline."""
    words = shlex.shlex(line, posix=True, punctuation_chars=True)
    words.whitespace_split = True

    calls = []
    is_in_call = False
    for word in words:
        if word in SHELL_OPERATORS:
            is_in_call = False
        elif is_in_call:
            calls[-1].append(word)
        elif word in PROGRAMS:
            calls.append([word])
            is_in_call = True
    return calls


def calls_in_examples(command):
    return [call for line in examples(command) for call in calls_in_line(line)]


def with_empty_config_file(call):
    """Replaces the value of --config, because the example's file does not exist here."""
    words = list(call)
    for position, word in enumerate(call[:-1]):
        if word == "--config":
            words[position + 1] = "/dev/null"
    return words


class Form(unittest.TestCase):
    def test_every_command_has_one_to_three_explained_examples(self):
        # This fails if the pattern no longer finds the commands.
        self.assertGreater(len(commands()), 30)

        for command in commands():
            with self.subTest(command=command):
                text = "".join(line + "\n" for line in example_lines(command))
                self.assertRegex(text, ONE_TO_THREE_EXAMPLES)

    def test_every_command_is_called_in_its_own_examples(self):
        for command in commands():
            with self.subTest(command=command):
                called = [call[:len(command)] for call in calls_in_examples(command)]
                self.assertIn(command, called)

    def test_the_parser_accepts_every_example(self):
        for command in commands():
            for call in calls_in_examples(command):
                with self.subTest(call=call):
                    self.assert_parser_accepts(call)

    def assert_parser_accepts(self, call):
        # The parser checks the names of all options before --help, so the example need not run.
        finished = ask_for_help(*with_empty_config_file(call))
        self.assertEqual(finished.stderr, "")

        # The help lists each option under the very name that the example uses.
        for option in re.findall(r" --(?:no-)?([\w-]+)", " ".join(call)):
            self.assertRegex(finished.stdout, rf"(?m)^ +(-\w, )?--(no-)?{option}( |$)")


class AgainstAStore(ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1, "volume_options": ["--sync", "none"],
               "master_options": ["--sync", "none"]}
    # How many of a command's first examples need nothing but a healthy store. The others name
    # machines or files that do not exist here.
    RUNNABLE = {"status": 1, "confirm-clock": 1, "lost": 1, "verify": 3, "rebalance": 2, "repair": 1,
                "scrub": 2, "backup": 2, "restore": 1, "bench": 3, "top": 2}

    def test_examples_succeed(self):
        folder = self.cluster.path("examples")
        os.mkdir(folder)
        variables = {"LARDER_MASTER": self.cluster.url, "PATH": BIN + ":" + os.environ["PATH"]}
        self.expect(self.cluster.put("/photos/cat.jpg", b"cat"), 201)
        self.cluster.wait_idle()

        for name, count in self.RUNNABLE.items():
            lines = examples(["larder", name])[:count]
            self.assertEqual(len(lines), count, name)
            for line in lines:
                run_command("bash", "-o", "pipefail", "-c", line, cwd=folder, variables=variables)
