"""Checks the examples in the --help of every command and server."""
import itertools
import os
import re
import shlex
import unittest

from command_runner import run_command, run_larder
from harness import BIN, ClusterTest

PROGRAMS = "larder", "larder-master", "larder-volume"
WIDTH = 72  # A manual page has this much space for a command.


def commands():
    """Returns the first words of each server's and each command's line."""
    names = re.findall(r"(?m)^  ([a-z][a-z-]*) +\S", run_larder("help").stdout)
    return [["larder-master"], ["larder-volume"], *(["larder", name] for name in names if name != "help")]


def ask_for_help(program, *args):
    return run_command(f"{BIN}/{program}", *args, "--help")


def example_lines(command):
    """Returns the examples in a command's help, with their comments."""
    text = ask_for_help(*command).stdout.partition("\n\nOptions:\n")[0]
    return text.partition("\n\nExamples:\n")[2].splitlines()


def examples(command):
    return [line.strip() for line in example_lines(command) if not line.startswith("  # ")]


def calls(example):
    """Returns the words of each call of larder in a line of shell, which may be a pipeline."""
    words = shlex.shlex(example, posix=True, punctuation_chars=True)
    words.whitespace_split = True
    parts = itertools.groupby(words, lambda word: word in ("|", "&&", "<", ">"))
    found = (list(itertools.dropwhile(lambda word: word not in PROGRAMS, part)) for _, part in parts)
    return [call for call in found if call]


class Form(unittest.TestCase):
    def test_every_command_has_explained_examples(self):
        # This fails if the pattern no longer finds the commands.
        self.assertGreater(len(commands()), 30)
        for command in commands():
            with self.subTest(command=command):
                # There are one to three examples, each with a comment above it.
                self.assertRegex("".join(line + "\n" for line in example_lines(command)),
                                 r"\A((  # .+\n)+(  [^# ].{,%d}\n)+){1,3}\Z" % (WIDTH - 1))
                # At least one example calls the command itself.
                self.assertIn(command, [call[:len(command)] for line in examples(command)
                                        for call in calls(line)])

    def test_the_parser_accepts_every_example(self):
        for call in (call for command in commands() for line in examples(command) for call in calls(line)):
            with self.subTest(call=call):
                # The parser checks the names of all options before --help, but reads a config file.
                words = ["/dev/null" if before == "--config" else word
                         for before, word in zip(["", *call], call)]
                finished = ask_for_help(*words)
                self.assertEqual(finished.stderr, "")
                for option in re.findall(r" --(?:no-)?([\w-]+)", " ".join(call)):
                    self.assertRegex(finished.stdout, r"(?m)^ +(-\w, )?--(no-)?%s( |$)" % option)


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
