"""A copy of the source with the programs built, in which tests type what a user would."""
import os
import pathlib
import shutil
import tempfile
import unittest

from command_runner import ANY, run_command
from compiler import compiler
from harness import BIN, ROOT

# This prefix gives a script its own network, lets it write only below HOME, and ends its processes when the
# script or the test ends.
ISOLATE = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--pid", "--kill-child", "--mount-proc",
           *(["--map-root-user"] if os.getuid() else []), "sh", "-ec",
           'ip link set lo up; mount --bind "$HOME" "$HOME"; mount -o remount,bind,ro /; cd "$PWD"; "$@"',
           "sh"]


class CloneTest(unittest.TestCase):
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
        # That PATH may lack the compiler, and tools/start.sh would then install one.
        self.env["CC"] = " ".join(shutil.which(word) or word for word in compiler())

    def run_in_clone(self, script, prefix=(), **options):
        """Runs a script, which ends at the first command that fails. A failure shows the servers' logs."""
        try:
            return run_command(*prefix, "bash", "-exo", "pipefail", "-c", script, cwd=self.clone,
                               env=self.env, **options)
        except AssertionError as failure:
            logs = "".join(f"\n--- {log.name}\n{log.read_text()[-2000:]}" for log in self.clone.glob("*.log"))
            # The summary of a failure shows its first lines, so the script itself is left out.
            outcome = str(failure).rpartition("\nended with ")[2]
            last_lines = outcome.partition("\n--- stderr\n")[0].splitlines(keepends=True)[-3:]
            raise AssertionError("".join(last_lines) + f"\nThe script ended with {outcome}{logs}") from None

    def run_isolated(self, *steps, **options):
        """Runs the steps as one script in a private network, in which it can use the default ports."""
        probe = run_command(*ISOLATE, "true", cwd=self.clone, env=self.env, exit_status=ANY)
        if probe.exit_status != 0:
            self.skipTest("no namespaces here: " + probe.stderr)

        finished = self.run_in_clone("".join(steps), ISOLATE, **options)
        if os.environ.get("CLUSTER_VERBOSE"):
            print(finished.stdout)
        return finished
