"""The examples in the --help of the commands for objects, buckets and access keys work as printed."""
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
        lines = re.findall(r"(?m)^  # .*\n  (.*)$", self.store.run_larder("help", command).output)
        self.assertIn(len(lines), (1, 2, 3), command)
        return lines

    def run_examples(self, *commands):
        for command in commands:
            for line in self.examples(command):
                run_command("bash", "-o", "pipefail", "-c", line, cwd=self.store.top, env=self.env)

    def test_objects(self):
        (self.store / "photos").mkdir()
        (self.store / "photos/cat.jpg").write_text("cat")
        (self.store / "report.pdf").write_text("report")

        # The order matters, because each command's examples use what the earlier examples have stored.
        self.run_examples("bucket", "put", "sync", "get", "ls", "du", "stat", "share", "cp", "mv", "unlink")
        self.run_examples("find")
        self.assertEqual((self.store / "restored/cat.jpg").read_text(), "cat")

        # The examples of `undo` need deleted objects.
        self.store.run_larder("rm", "docs/report.pdf", "docs/photos/cat.jpg")
        self.run_examples("undo", "rm")
        self.assertEqual(self.store.run_larder("ls").output.split(),
                         ["/docs/final.pdf", "/docs/photos.tar.gz", "/docs/photos/cat.jpg"])

    def test_watch(self):
        for line in self.examples("watch"):
            with open(self.store / "events", "w") as events:
                watcher = subprocess.Popen(line.split(), cwd=self.store.top, env=self.env,
                                           stdin=subprocess.DEVNULL, stdout=events, stderr=events)
            self.addCleanup(watcher.wait)
            self.addCleanup(watcher.kill)

            def reports_a_change():
                self.store.run_larder("put", "docs/new", data=b"new")
                return "/docs/new" in (self.store / "events").read_text()
            wait_for(line, reports_a_change)
            watcher.kill()

    def test_access_keys(self):
        # The first access key makes the store restart, and print its banner for the second time.
        self.store.run_larder("key", "add", "admin", "--permissions", "keys")
        self.store.await_banner(2)
        self.store.catch_up()

        self.run_examples("key")
        listed = self.store.run_larder("key", "list").stdout
        # The examples have added these two access keys.
        self.assertRegex(listed, r"\ngallery +read,write +never +/docs/\n")
        self.assertRegex(listed, r"\nauditor +read +\d{4}-")


if __name__ == "__main__":
    unittest.main()
