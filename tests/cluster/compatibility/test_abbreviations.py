"""Checks that the abbreviations of options that earlier releases accepted still work."""
import re
import unittest

from command_runner import run_command, run_larder
from harness import BIN, build_release

# These are the commits of earlier releases, which build_release() builds from git.
RELEASES = ("78e279e", "d0d497b", "d51e1cb", "86706ca", "48906a19", "bcd1197c", "7081097b", "4fd1e56f",
            "dd3da6e7")
# Each of these commands has an abbreviation that stays ambiguous, because a user who means a newer option
# could lose data.
UNSAFE = {"rm": "--n", "undo": "--n", "unlink": "--n", "server": "--f=/dev/null"}


def run_from(programs, command, *args, **options):
    """Runs a command such as ("larder", "ls") from a release's directory of programs."""
    program, *subcommand = command
    return run_command(f"{programs}/{program}", *subcommand, *args, **options)


def commands_of(programs):
    listed = run_from(programs, ["larder", "help"]).stdout
    names = set(re.findall(r"^  ([a-z][a-z-]*) ", listed, re.M)) - {"help"}
    return [("larder-master",), ("larder-volume",), *(("larder", name) for name in names)]


def shortest_abbreviation(name, all_names):
    for length in range(1, len(name)):
        prefix = name[:length]
        matches = [other for other in all_names if other.startswith(prefix)]
        if len(matches) == 1:
            return prefix
    return name


def shortest_forms(programs, command):
    """Maps each option in --help to its shortest form, with a value if it needs one."""
    help_text = run_from(programs, command, "--help").stdout
    # In "  -m, --master URL  text", the name of a value follows the option after a single space.
    needs_value = {name: bool(value)
                   for name, value in re.findall(r"^ +(?:-\w, )?--([\w-]+)( \S)?", help_text, re.M)}

    # A switch can also be negated, which the help does not list.
    for name in list(needs_value):
        if not needs_value[name] and not name.startswith(("no-", "help", "version")):
            needs_value["no-" + name] = False

    forms = {}
    for name in needs_value:
        forms[name] = "--" + shortest_abbreviation(name, needs_value)
        if needs_value[name]:
            forms[name] += "=/dev/null"
    return forms


def abbreviated_arguments(programs, command):
    """Returns arguments with all shortest forms that must still work."""
    forms = shortest_forms(programs, command)
    del forms["version"]  # Its abbreviations may become ambiguous; see the last test.
    help_form = forms.pop("help")  # The parser stops here, before it checks any value.
    safe_forms = set(forms.values()) - {UNSAFE.get(command[-1])}
    return (*sorted(safe_forms), help_form)


class Abbreviations(unittest.TestCase):
    def test_the_abbreviations_of_earlier_releases_are_accepted(self):
        command_lines = set()
        for release in RELEASES:
            programs = build_release(release)
            commands = commands_of(programs)
            self.assertGreater(len(commands), 15, programs)  # The list of commands has been parsed.
            for command in commands:
                command_lines.add((command, abbreviated_arguments(programs, command)))

        for command, arguments in command_lines:
            with self.subTest(command=command):
                self.assertEqual(run_from(BIN, command, *arguments).stderr, "")

    def assert_ambiguous(self, command, abbreviation):
        refusal = run_larder(command, abbreviation, "--help", exit_status=2)
        self.assertIn("is ambiguous", refusal.stderr)

    def test_abbreviations_that_could_lose_data_are_refused(self):
        for command, abbreviation in UNSAFE.items():
            self.assert_ambiguous(command, abbreviation)

    def test_abbreviations_that_could_mean_version_are_refused(self):
        """--version would make a command succeed without doing its job."""
        self.assert_ambiguous("cp", "-v")
        self.assert_ambiguous("status", "--v")


if __name__ == "__main__":
    unittest.main()
