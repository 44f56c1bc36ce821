"""A copy of the source with the programs built, in which tests type what a user would."""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

from harness import BIN, ROOT, patience

# This prefix gives a script its own network, lets it write only below HOME, and ends its processes when the
# script or the test ends.
APART = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--pid", "--kill-child", "--mount-proc",
         *(["--map-root-user"] if os.getuid() else []), "sh", "-ec",
         'ip link set lo up; mount --bind "$HOME" "$HOME"; mount -o remount,bind,ro /; cd "$PWD"; "$@"', "sh"]


class CloneTest(unittest.TestCase):
    SCRIPT_SECONDS = 180

    def setUp(self):
        # Avoid TMPDIR, from which programs may not be allowed to run.
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        self.clone = self.home / "clone"
        # The programs must be newer than the source.
        shutil.copytree(BIN, self.clone / "bin", copy_function=shutil.copy)
        for folder in "common", "master", "volume", "tools":
            shutil.copytree(os.path.join(ROOT, folder), self.clone / folder)
        for name in "Makefile", "README.md", "LICENSE":
            shutil.copy2(os.path.join(ROOT, name), self.clone)
        (self.clone / "tests").mkdir()
        (self.home / "tmp").mkdir()
        self.env = {"HOME": str(self.home), "TMPDIR": str(self.home / "tmp"), "LC_ALL": "C.UTF-8",
                    "PATH": "/usr/bin:/usr/sbin:/bin:/sbin", "LARDER_CONFIG_DIR": ""}

    def shell(self, script, before=()):
        """Runs a script, and returns its output. Each of its commands must succeed."""
        done = subprocess.run([*before, "bash", "-exo", "pipefail", "-c", script], cwd=self.clone,
                              env=self.env, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=self.SCRIPT_SECONDS * patience())
        logs = "".join(log.read_text()[-2000:] for log in self.clone.glob("*.log"))
        ending = "".join(done.stdout.splitlines(True)[-3:])  # The summary of a failure shows its first lines.
        self.assertEqual(done.returncode, 0, ending + logs + done.stdout[-6000:] + done.stderr[-3000:])
        return done.stdout

    def apart(self, script):
        """Works like shell(), but in a private network, so that the script can use the default ports."""
        tried = subprocess.run([*APART, "true"], cwd=self.clone, env=self.env, capture_output=True, text=True)
        if tried.returncode:
            self.skipTest("no namespaces here: " + tried.stderr)
        return self.shell(script, APART)
