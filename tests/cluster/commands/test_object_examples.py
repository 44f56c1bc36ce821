"""The examples in the --help of the commands for objects, buckets and access keys work as printed.

`self.store` is a machine that runs `larder server`. The examples run in its working directory, in which
`self.store / NAME` is a path.
"""
import os
import re
import subprocess
import unittest

from command_runner import run_command
from harness import BIN
from supervised import ServerTest
from waiting import wait_for


class Examples(ServerTest):
    def setUp(self):
        self.store = self.local_machine()
        self.store.start("data")
        self.env = {**os.environ, "LARDER_STORE": "data", "PATH": f"{BIN}:{os.environ['PATH']}"}

    def examples(self, command):
        """Returns the command line below each comment in a command's help."""
        help_text = self.store.run_larder("help", command).stdout
        lines = re.findall(r"(?m)^  # .*\n  (.*)$", help_text)
        self.assertIn(len(lines), (1, 2, 3), command)
        return lines

    def run_examples(self, *commands):
        for command in commands:
            for line in self.examples(command):
                run_command("bash", "-o", "pipefail", "-c", line, cwd=self.store.top, env=self.env)

    def test_the_examples_for_objects_work_one_after_another(self):
        (self.store / "photos").mkdir()
        (self.store / "photos/cat.jpg").write_text("cat")
        (self.store / "report.pdf").write_text("report")

        # The order matters, because each command's examples use what the earlier examples have stored.
        self.run_examples("bucket", "put", "sync", "get", "ls", "du", "stat", "cp", "mv", "unlink")
        self.run_examples("find")
        self.store.run_larder("share", "docs/final.pdf")
        self.assertEqual((self.store / "restored/cat.jpg").read_text(), "cat")

        # The examples of `undo` need deleted objects.
        self.store.run_larder("rm", "docs/report.pdf", "docs/photos/cat.jpg")
        self.run_examples("undo", "rm")
        self.assertEqual(self.store.run_larder("ls").stdout.split(),
                         ["/docs/final.pdf", "/docs/photos.tar.gz", "/docs/photos/cat.jpg"])

    def test_each_example_of_watch_reports_an_upload(self):
        events = self.store / "events"

        def reports_a_new_upload():
            """Uploads at each attempt, because the watcher may not have connected yet."""
            self.store.run_larder("put", "docs/new", data=b"new")
            return "/docs/new" in events.read_text()

        for line in self.examples("watch"):
            with open(events, "w") as output:
                watcher = subprocess.Popen(line.split(), cwd=self.store.top, env=self.env,
                                           stdin=subprocess.DEVNULL, stdout=output, stderr=output)
            try:
                wait_for(f"{line!r} reports an upload", reports_a_new_upload)
            finally:
                watcher.kill()
                watcher.wait()

    def test_the_examples_of_key_and_share_work_with_access_keys(self):
        # The first access key makes the store restart, and print its banner for the second time.
        self.store.run_larder("key", "add", "admin", "--permissions", "keys")
        self.store.await_banner(count=2)
        self.store.catch_up()

        self.run_examples("key")

        listed = self.store.run_larder("key", "list").stdout
        # The columns are the name, the permissions, the expiry and the prefix.
        self.assertRegex(listed, r"\ngallery +read,write +never +/docs/\n")
        self.assertRegex(listed, r"\nauditor +read +\d{4}-")

        # Only a store with access keys has links that expire, and that can be revoked.
        self.store.run_larder("put", "docs/report.pdf", data=b"report")
        self.run_examples("share")


if __name__ == "__main__":
    unittest.main()
