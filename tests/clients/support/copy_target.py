"""A test case with a store without TLS, a machine that copies it, and a directory for the copy."""
import contextlib
import re
import shutil
import textwrap

from command_runner import run_command
from offsite_drill import Host, new_directory
from supervised import ServerTest, objects, snapshot


def commands_of(readme):
    """Returns the indented blocks of a README.txt that follow its heading about doing without larder."""
    _, _, section = readme.read_text().partition(" without larder\n---")
    return [textwrap.dedent(block) for block in re.findall(r"(?m)(?:^    .*\n)+", section)]


class TargetTest(ServerTest):
    """`self.host` runs commands on the machine of `self.store`, which has the objects `self.stored`."""

    def setUp(self):
        super().setUp()
        self.host = Host(self).start_open_store()
        self.store = self.host.server
        self.stored = self.fill(self.store, objects(2))
        self.disk = new_directory(self)
        self.target = self.disk / "copy"

    def offsite(self, *args, host=None, **how):
        return (host or self.host).larder("offsite", *args, **how)

    def other_machine(self):
        """Returns a machine that can reach the store, and has no copy."""
        host = Host(self)
        host.env["LARDER_STORE"] = self.host.env["LARDER_STORE"]
        return host

    def assert_refused_unchanged(self, message, *args, exit_status=1, **how):
        """Checks that an action fails with the message, and changes nothing on the disk."""
        before = snapshot(self.disk)
        output = self.offsite(*args, exit_status=exit_status, **how)
        self.assertIn(message, output)
        self.assertEqual(snapshot(self.disk), before)

    @contextlib.contextmanager
    def script_before_rclone(self, script):
        """Runs these lines of shell before each rclone that `self.host` starts."""
        wrapper, path = new_directory(self) / "rclone", self.host.env["PATH"]
        wrapper.write_text(f'#!/bin/sh\n{script}\nexec {shutil.which("rclone")} "$@"\n')
        wrapper.chmod(0o755)
        self.host.env["PATH"] = f"{wrapper.parent}:{path}"
        yield
        self.host.env["PATH"] = path

    def run_shell(self, script, directory, **how):
        return run_command("sh", "-ec", script, cwd=directory, env=self.host.env, **how)
