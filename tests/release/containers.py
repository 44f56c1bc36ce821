"""Runs shell commands that use podman."""
import os
import pathlib
import subprocess
import tempfile
import unittest

from harness import ROOT, patience

# The manual's `docker` is podman. Unlike Docker, it would keep /tmp and /run writable in a read-only root.
PRELUDE = """
. "$ROOT/tests/release/podman.sh"
docker()
{
    case $1 in
    run) podman run "${podman_flags[@]}" --pull never --read-only-tmpfs=false "${@:2}" ;;
    *) podman "$@" ;;
    esac
}
"""


class ContainerTest(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def attempt(self, script):
        return subprocess.run(["bash", "-eo", "pipefail", "-c", PRELUDE + script], cwd=self.dir,
                              env=dict(os.environ, ROOT=ROOT), stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, timeout=900 * patience())

    def shell(self, script):
        """Returns the script's output. Each of its commands must succeed."""
        done = self.attempt(script)
        self.assertEqual(done.returncode, 0, f"{script}\n{done.stdout[-4000:]}{done.stderr[-4000:]}")
        return done.stdout

    def succeeds(self, script):
        return self.attempt(script).returncode == 0

    def show(self, script):
        """Prints a log. The runner shows it if the test fails."""
        done = self.attempt(script)
        print(done.stdout + done.stderr, flush=True)
