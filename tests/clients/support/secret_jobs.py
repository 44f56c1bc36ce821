"""The base of the tests that replace a store's secrets. Their scripts use secrets.sh."""
import pathlib

from jobs import JobsTest

# This is a quoted pattern for `says`. It matches the last message of `larder secrets replace`.
DONE = "\"Done: the store's secrets are replaced\\\\.\""


class SecretsTest(JobsTest):
    def setUp(self):
        super().setUp()
        # Every shell of the test reads machines.sh.
        with open(self.home / "machines.sh", "a") as functions:
            functions.write(pathlib.Path(__file__).with_name("secrets.sh").read_text())
