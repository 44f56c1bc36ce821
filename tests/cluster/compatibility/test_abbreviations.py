"""Checks that the abbreviations of options that earlier releases accepted still work."""
import re
import subprocess
import unittest

from harness import BIN, build_release

RELEASES = ("78e279e", "d0d497b", "d51e1cb", "86706ca", "48906a19", "bcd1197c", "7081097b", "4fd1e56f",
            "dd3da6e7")
# abbreviations.c says why these stay ambiguous.
UNSAFE = {"rm": "--n", "undo": "--n", "unlink": "--n", "server": "--f=/dev/null"}


def run(programs, command, *args):
    return subprocess.run([f"{programs}/{command[0]}", *command[1:], *args], capture_output=True, text=True,
                          stdin=subprocess.DEVNULL, timeout=300)


def commands_of(programs):
    listed = run(programs, ["larder", "help"]).stdout
    names = set(re.findall(r"^  ([a-z][a-z-]*) ", listed, re.M)) - {"help"}
    return [("larder-master",), ("larder-volume",), *(("larder", name) for name in names)]


def shortest_forms(programs, command):
    """Returns the shortest form of each option in --help, with a value if it needs one."""
    text = run(programs, command, "--help").stdout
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
        lines = set()
        for programs in map(build_release, RELEASES):
            commands = commands_of(programs)
            self.assertGreater(len(commands), 15, programs)
            for command in commands:
                forms = shortest_forms(programs, command)
                del forms["version"]
                last = forms.pop("help")  # The parser stops here, before it checks any value.
                lines.add((command, *sorted(set(forms.values()) - {UNSAFE.get(command[-1])}), last))
        for command, *args in lines:
            with self.subTest(command=command):
                done = run(BIN, command, *args)
                self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_unsafe_ones_are_refused(self):
        for name, form in [*UNSAFE.items(), ("cp", "-v"), ("status", "--v")]:
            done = run(BIN, ["larder", name], form, "--help")
            self.assertEqual(done.returncode, 2, (name, form))
            self.assertIn("is ambiguous", done.stderr)


if __name__ == "__main__":
    unittest.main()
