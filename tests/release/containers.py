"""Runs shell commands that use podman."""
import pathlib
import tempfile
import unittest

from command_runner import ANY, run_command
from harness import ROOT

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

# build_package DIRECTORY: the test files run in parallel, and share the build directory.
build_package()
{
    flock "$ROOT/Makefile" make -C "$ROOT" -j"$(nproc)" deb DEBDIR="$1"
}
"""


class ContainerTest(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def run_script(self, script, **options):
        return run_command("bash", "-eo", "pipefail", "-c", PRELUDE + script, cwd=self.dir,
                           variables={"ROOT": ROOT}, **options)

    def shell(self, script):
        """Returns the script's output. Each of its commands must succeed."""
        return self.run_script(script).stdout

    def succeeds(self, script):
        return self.run_script(script, exit_status=ANY).exit_status == 0

    def show(self, script):
        """Prints a log. The runner shows it if the test fails."""
        print(self.run_script(script, exit_status=ANY).output, flush=True)
