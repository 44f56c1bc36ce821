"""tools/start.sh and tools/test.sh explain what a machine lacks, before they install or compile anything."""
import collections
import os
import pathlib
import pty
import shutil
import tempfile
import unittest

from command_runner import run_command
from harness import ROOT

SCRIPTS = ("tools/start.sh", "tools/test.sh", "tools/deps.sh", "tools/internal/check-machine.sh",
           "tools/internal/check-requirements.sh", "tools/internal/build.sh",
           "tools/internal/make-with-progress.sh")

# `bits` is the size of a long. A `glibc` of None means another C library.
Machine = collections.namedtuple("Machine", "system processor bits glibc")

SUPPORTED = Machine("Linux", "x86_64", bits=64, glibc="2.35")
UNSUPPORTED = {
    "macOS": (Machine("Darwin", "arm64", bits=64, glibc=None),
              "needs Linux, and this system is Darwin.\nRun it in a container"),
    "another C library": (Machine("Linux", "x86_64", bits=64, glibc=None),
                          "such as musl.\nRun it in a container"),
    "a 32-bit kernel": (Machine("Linux", "armv7l", bits=32, glibc="2.36"),
                        "has 32 bits.\nInstall a 64-bit system"),
    "a 32-bit system on a 64-bit kernel": (Machine("Linux", "aarch64", bits=32, glibc="2.36"),
                                           "has 32 bits.\nThe kernel has 64 bits"),
    "an old glibc": (Machine("Linux", "x86_64", bits=64, glibc="2.31"),
                     "older than Debian 12 and Ubuntu 22.04.\nRun it in a container"),
}


class OtherSystems(unittest.TestCase):
    """The scripts find only a few harmless programs, and those that a test fakes."""

    def setUp(self):
        # Programs may not be allowed to run below TMPDIR.
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        (self.top / "tools/internal").mkdir(parents=True)
        for script in SCRIPTS:
            shutil.copy(f"{ROOT}/{script}", self.top / script)

        (self.top / "path").mkdir()
        self.provide("dirname", "readlink", "tr")
        self.pretend(SUPPORTED)

    def provide(self, *names):
        """Puts these real programs on the scripts' PATH."""
        for name in names:
            (self.top / "path" / name).symlink_to(shutil.which(name))

    def fake(self, name, script=""):
        """Puts a shell script on the scripts' PATH. By default, it succeeds and prints nothing."""
        (self.top / "path" / name).write_text("#!/bin/sh\n" + script)
        (self.top / "path" / name).chmod(0o755)

    def pretend(self, machine):
        """Fakes uname and getconf, so that they describe this Machine."""
        version = f"echo glibc {machine.glibc}" if machine.glibc else "false"
        self.fake("uname", f"if [ $1 = -s ]; then echo {machine.system}; else echo {machine.processor}; fi")
        self.fake("getconf", f"if [ $1 = LONG_BIT ]; then echo {machine.bits}; else {version}; fi")

    def run_in_sandbox(self, *argv, **options):
        return run_command(*argv, cwd=self.top, env={"PATH": f"{self.top}/path"}, **options)

    def test_an_unsupported_system_is_told_what_works(self):
        self.fake("apt-get", "echo installing")  # An attempt to install would show in the output.
        for name, (machine, message) in UNSUPPORTED.items():
            self.pretend(machine)
            for script in "tools/start.sh", "tools/test.sh", "tools/deps.sh":
                with self.subTest(name, script=script):
                    refusal = self.run_in_sandbox(script, exit_status=1)
                    self.assertIn(message, refusal.stderr)
                    self.assertEqual(refusal.stdout, "")

    def test_a_failed_sudo_is_not_repeated(self):
        # No package seems to be installed, and the user is not root.
        self.fake("dpkg-query")
        self.fake("apt-get")
        self.fake("id", "echo 1000")
        self.fake("sudo", "echo wrong password >&2; false")

        errors = self.run_in_sandbox("tools/deps.sh", "build", exit_status=1).stderr
        self.assertEqual(errors.count("wrong password"), 1)
        self.assertIn("Run as root: apt-get install", errors)

    def test_a_missing_static_leveldb_is_explained(self):
        # The machine has no apt, and make names the one library that is missing.
        self.fake("cc")
        self.fake("pkg-config")
        self.fake("make", "echo libleveldb.a")

        errors = self.run_in_sandbox("tools/deps.sh", "build", exit_status=1).stderr
        self.assertRegex(errors, "(?s)cmake -B.* container")

    def test_a_build_shows_its_progress_only_on_a_terminal(self):
        self.provide("make", "grep", "nproc", "echo")
        (self.top / "tools/deps.sh").write_text("#!/bin/sh\n")
        (self.top / "Makefile").write_text('all: a b\na b:\n\t@echo "  CC   $@.c"\n')

        piped = self.run_in_sandbox("tools/internal/build.sh")
        self.assertNotIn("Compiling", piped.stdout)

        screen, terminal = pty.openpty()
        with open(screen, "rb") as shown:
            self.run_in_sandbox("tools/internal/build.sh", stdout=terminal)
            os.close(terminal)
            self.assertIn(b"Building", shown.readline())
            self.assertEqual(shown.readline(), b"\rCompiling file 1 of 2\rCompiling file 2 of 2\r\n")

    @unittest.skipUnless(shutil.which("git"), "needs git")
    def test_git_keeps_the_line_ends_of_scripts(self):
        self.provide("git")
        shutil.copy(f"{ROOT}/.gitattributes", self.top)

        # With core.autocrlf, git writes CRLF unless .gitattributes forbids it.
        self.run_in_sandbox("git", "init")
        self.run_in_sandbox("git", "add", ".gitattributes", "tools")
        self.run_in_sandbox("git", "-c", "core.autocrlf=true", "checkout-index", "-a", "--prefix=clone/")

        self.assertNotIn(b"\r", (self.top / "clone/tools/start.sh").read_bytes())
