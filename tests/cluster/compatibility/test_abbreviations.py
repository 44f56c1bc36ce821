"""Checks that the abbreviations of options that earlier releases accepted still work."""
import re
import unittest

from command_runner import run_command, run_larder
from harness import BIN, build_release

# These are the commits of earlier releases, which build_release() builds from git.
RELEASES = ("78e279e", "d0d497b", "d51e1cb", "86706ca", "48906a19", "bcd1197c", "7081097b", "4fd1e56f",
            "dd3da6e7")
# These abbreviations stay ambiguous, because a user who means a newer option could lose data.
UNSAFE = {"rm": "--n", "undo": "--n", "unlink": "--n", "server": "--f=/dev/null"}


def run_from(programs, command, *args, **options):
    """Runs a command such as ("larder", "ls") from a release's directory of programs."""
    program, *subcommand = command
    return run_command(f"{programs}/{program}", *subcommand, *args, **options)


def commands_of(programs):
    listed = run_from(programs, ["larder", "help"]).stdout
    names = set(re.findall(r"^  ([a-z][a-z-]*) ", listed, re.M)) - {"help"}
    return [("larder-master",), ("larder-volume",), *(("larder", name) for name in names)]


def shortest_forms(programs, command):
    """Returns the shortest form of each option in --help, with a value if it needs one."""
    text = run_from(programs, command, "--help").stdout
    options = dict(re.findall(r"^ +(?:-\w, )?--([\w-]+)( \S)?", text, re.M))
    options |= {"no-" + name: "" for name, value in options.items()
                if not value and not name.startswith(("no-", "help", "version"))}
    forms = {}
    for name, value in options.items():
        prefixes = (name[:length] for length in range(1, len(name)))
        unique = (prefix for prefix in prefixes if sum(other.startswith(prefix) for other in options) == 1)
        forms[name] = "--" + next(unique, name) + ("=/dev/null" if value else "")
    return forms


class Abbreviations(unittest.TestCase):
    def test_earlier_releases(self):
        # Each command of each release gets one command line, with all of its shortest forms.
        command_lines = set()
        for programs in map(build_release, RELEASES):
            commands = commands_of(programs)
            self.assertGreater(len(commands), 15, programs)
            for command in commands:
                forms = shortest_forms(programs, command)
                del forms["version"]  # Its abbreviations may become ambiguous; see the next test.
                last = forms.pop("help")  # The parser stops here, before it checks any value.
                command_lines.add((command, *sorted(set(forms.values()) - {UNSAFE.get(command[-1])}), last))

        # This release accepts each of those command lines without a complaint.
        for command, *args in command_lines:
            with self.subTest(command=command):
                self.assertEqual(run_from(BIN, command, *args).stderr, "")

    def test_unsafe_ones_are_refused(self):
        # An abbreviation that could mean --version would make a command succeed without doing its job.
        for name, form in [*UNSAFE.items(), ("cp", "-v"), ("status", "--v")]:
            self.assertIn("is ambiguous", run_larder(name, form, "--help", exit_status=2).stderr)


if __name__ == "__main__":
    unittest.main()
