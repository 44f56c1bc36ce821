"""The systemd units allow every system call that the programs make."""
import os
import pathlib
import re
import shutil
import unittest

from command_runner import run_command
from harness import BIN, ROOT, SANITIZED
from supervised import ServerTest, objects
from waiting import wait_for

LIBRARY_FUNCTIONS = {"gethostname", "syscall"}  # These are system calls only on other architectures.


@unittest.skipIf(SANITIZED, "runs in builds without a sanitizer, which would make system calls too")
@unittest.skipUnless(shutil.which("systemd-analyze"), "needs systemd-analyze")
class SystemCallTest(ServerTest):
    def setUp(self):
        """Sets `groups` to the members of each of systemd's groups of system calls."""
        # The listing has each group's name on a line, followed by its indented members.
        listing = re.sub(r"#.*", "", run_command("systemd-analyze", "syscall-filter").stdout)
        self.groups = {name: members.split()
                       for name, members in re.findall(r"(?m)^(@\S+)\n((?: .*\n)+)", listing)}

    def expand(self, names):
        """Replaces the names of systemd's groups, such as @file-system, by their system calls."""
        calls = set()
        for name in names:
            if "@" in name:
                calls |= self.expand(self.groups[name])
            else:
                calls.add(name)
        return calls

    def allowed(self, part):
        """Returns the calls that the unit "master", "volume" or "server" allows. One template has the filter
        lines of all units. A line may begin with the units to which it applies, and ~ removes calls."""
        calls = set()
        template = pathlib.Path(ROOT, "tools/package/larder.service.in").read_text()
        for parts, negated, names in re.findall(r"(?m)^(?:([a-z ]+): )?SystemCallFilter=(~?)(.*)", template):
            if parts and part not in parts.split():
                continue
            if negated:
                calls -= self.expand(names.split())
            else:
                calls |= self.expand(names.split())
        return calls

    def test_the_units_allow_the_calls_that_the_servers_are_linked_with(self):
        """This finds calls that only another kernel or file system needs."""
        for part in "master", "volume":
            symbols = run_command("nm", "-D", f"{BIN}/larder-{part}").stdout
            imported = set(re.findall(r" U (\w+)", symbols))
            calls = (imported & self.expand(["@known"])) - LIBRARY_FUNCTIONS
            self.assertIn("fsync", calls)  # This shows that the symbols were parsed.

            # A call through syscall() has no symbol, so it is found by its SYS_ constant in the source.
            for folder in part, "common":
                for source in pathlib.Path(ROOT, folder).rglob("*.c"):
                    calls.update(re.findall(r"\bSYS_([a-z]\w+)", source.read_text()))

            for unit in part, "server":
                self.assertEqual(calls - self.allowed(unit), set(), f"larder-{part} in the {unit} unit")

    @unittest.skipUnless(shutil.which("strace"), "needs strace")
    def test_the_units_allow_the_calls_of_a_running_store(self):
        store = self.local_machine()
        trace = store.root / "trace"
        store.prefix = ["strace", "-DD", "-ff", "-e", "raw=all", "-o", trace]
        (store / "secret").write_text("a cluster secret that is long enough\n")
        store.start("a", "--tls", "--secret", "secret")
        store.prefix = []  # The commands below are not traced.

        # The file gets a #revision line once the store has saved its access keys and copied them there.
        mirror = store.home / "security/credentials"
        wait_for("the access keys are stored", lambda: "#revision=" in mirror.read_text(), ignoring=OSError)

        # The store writes, reads, deletes, scrubs and reloads.
        stored = self.fill(store, {**objects(1), "/large": os.urandom(1 << 20)})
        self.assert_readable(store, stored)
        self.expect(store.request("DELETE", "/large"), 204)
        store.run_larder("scrub", "--wait")
        store.run_larder("reload", store.server.pid)

        # strace writes one file for each thread. The unit "server" must allow the calls of all of them.
        pids = store.parts()  # A volume server has the name of its disk here.
        threads = {"master": os.listdir(f"/proc/{pids['master']}/task"),
                   "volume": os.listdir(f"/proc/{pids['a']}/task")}
        store.stop()
        threads["server"] = [path.suffix[1:] for path in store.root.glob("trace.*")]

        # Each program's calls are among those that its unit allows.
        for part, numbers in threads.items():
            text = "".join(trace.with_suffix("." + number).read_text() for number in numbers)
            # An old strace does not know the name of cachestat().
            calls = set(re.findall(r"(?m)^(\w+)\(", text.replace("syscall_0x1c3(", "cachestat(")))
            self.assertIn("accept4", calls)  # This shows that the trace was parsed.
            self.assertEqual(calls - self.allowed(part), set(), part)
