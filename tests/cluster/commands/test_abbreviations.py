"""An abbreviated option is refused if the wrong guess would do harm."""
import unittest

from command_runner import run_larder

# With each of these abbreviations, a user who means another option could lose data.
UNSAFE = {"rm": "--n", "undo": "--n", "unlink": "--n", "server": "--f=/dev/null"}


class Abbreviations(unittest.TestCase):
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
