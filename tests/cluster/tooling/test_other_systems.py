"""tools/start.sh and tools/test.sh explain what a machine lacks, before they install or compile anything."""
import collections
import os
import pathlib
import pty
import shutil
import tempfile
import unittest

from command_runner import run_command
from compiler import compiler
from harness import ROOT

SCRIPTS = ("tools/start.sh", "tools/test.sh", "tools/deps.sh", "tools/internal/check-machine.sh",
           "tools/internal/check-requirements.sh", "tools/internal/build.sh",
           "tools/internal/make-with-progress.sh", "tools/internal/find-compiler.sh",
           "tools/internal/check-python.sh", "tools/internal/find-linker.sh", ".python-version")

FIND_COMPILER = "tools/internal/find-compiler.sh"
GCC_15, GCC_16 = "__GNUC__=15", "__GNUC__=16"
CLANG_21, CLANG_22 = "__clang_major__=21", "__clang_major__=22"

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

    def fake_compilers(self, **versions):
        """Each keyword, such as gcc_16, names a compiler. Its value has the macro that gives its version."""
        real = f'PATH="{os.environ["PATH"]}" exec {" ".join(compiler())} -w -U__GNUC__ -U__clang_major__'
        for name, macro in versions.items():
            self.fake(name.replace("_", "-"), f'{real} -D{macro} "$@"')

    def test_the_first_compiler_that_is_new_enough_is_chosen(self):
        cases = {"cc": {"cc": "__GNUC__=17", "gcc_16": GCC_16, "clang_22": CLANG_22},
                 "gcc-16": {"cc": GCC_15, "gcc_16": GCC_16, "clang_22": CLANG_22},
                 "clang-22": {"cc": CLANG_21, "gcc_16": GCC_15, "clang_22": CLANG_22}}

        for chosen, compilers in cases.items():
            with self.subTest(chosen):
                self.fake_compilers(**compilers)
                self.assertEqual(self.run_in_sandbox(FIND_COMPILER).stdout, chosen + "\n")

    def test_a_named_compiler_is_never_replaced(self):
        self.fake_compilers(cc=GCC_16, new=CLANG_22, old=GCC_15)
        self.assertEqual(self.run_in_sandbox(FIND_COMPILER, variables={"CC": "new"}).stdout, "new\n")

        self.fake("dpkg-query")
        self.fake("apt-get", "echo installing")
        refusal = self.run_in_sandbox("tools/deps.sh", "build", variables={"CC": "old"}, exit_status=1)
        self.assertRegex(refusal.stderr, r"\Alarder needs GCC 16 or clang 22.* CC names 'old'.*\n\Z")
        self.assertEqual(refusal.stdout, "")

    def test_make_asks_for_a_compiler_only_when_it_compiles(self):
        self.provide("make", "sed")
        self.fake_compilers(cc=GCC_15)
        shutil.copy(f"{ROOT}/Makefile", self.top)
        (self.top / "a.c").touch()

        self.run_in_sandbox("make", "--dry-run", "clean")

        refusal = self.run_in_sandbox("make", "build/release/a.o", exit_status=2)
        self.assertEqual(refusal.stderr.count("larder needs GCC 16 or clang 22"), 1)

    def fake_apt(self, offered):
        """Fakes a Debian that lacks only a compiler. apt-get fails for the compilers that are not offered.
        sudo runs only apt-get, so that deps.sh cannot change this machine."""
        self.fake_compilers(cc=GCC_15)
        self.fake("dpkg-query", "echo ii")
        self.fake("id", "echo 1000")
        self.fake("sudo", 'if [ $1 = env ]; then shift 2; "$@"; fi')
        lacking = {"gcc-16", "clang-22"} - set(offered)
        self.fake("apt-get", f'for last; do :; done; case " {" ".join(lacking)} " in *" $last "*) exit 100;; '
                  'esac; echo "apt-get $*"')

    def test_the_compiler_that_apt_offers_is_installed(self):
        for offered in ["gcc-16", "clang-22"], ["clang-22"]:
            with self.subTest(offered):
                self.fake_apt(offered)
                output = self.run_in_sandbox("tools/deps.sh", "build").stdout
                self.assertIn(f" install --no-install-recommends {offered[0]}\n", output)

    def test_nothing_is_installed_if_apt_offers_no_compiler(self):
        self.fake_apt(offered=[])

        refusal = self.run_in_sandbox("tools/deps.sh", "build", exit_status=1)

        self.assertEqual(refusal.stderr.count("needs GCC 16 or clang 22"), 1)
        self.assertNotIn("install", refusal.stdout)

    def test_an_old_python_gets_one_message(self):
        self.provide("bash", "mkdir", "fmt")
        self.fake("python3", '[ "$1" = --version ] && echo Python 3.14.8')

        for script in "tools/test.sh", "tools/deps.sh":
            with self.subTest(script):
                refusal = self.run_in_sandbox(script, exit_status=1)
                self.assertRegex(refusal.output, r"\Alarder's tests need Python 3.15 .* 3.14.8\. .*\n\Z")

    def test_a_linker_that_cannot_link_is_skipped(self):
        self.provide("mktemp", "rm")
        self.fake("cc", '[ "$1" = -fuse-ld=gold ]')

        for names, option in {"mold gold": "-fuse-ld=gold\n", "mold": ""}.items():
            with self.subTest(names):
                found = self.run_in_sandbox("tools/internal/find-linker.sh", names, "cc")
                self.assertEqual(found.stdout, option)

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
