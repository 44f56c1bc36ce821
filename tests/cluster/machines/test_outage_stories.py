"""On a terminal, `larder status` gives an outage one cause and one step, which ends it."""
import os
import pty
import re
import shutil
import signal
import subprocess
import tty

from failover import FailoverTest, status, without_descriptors
from harness import SLOW, patience
from supervised import LARDER, objects
from timing import real_timeouts

SINCE = r"since \d\d:\d\d \S+"
FOREIGN_ADVICE = r"shard|nginx|--down-after|--lost|--db|--sole-master|another master|10\.9\.0\."


def screen_of(machine, *options):
    """Returns the status on a terminal of unknown width, which counts as 80 columns."""
    ours, its = pty.openpty()
    tty.setraw(its)
    with open(ours, "rb", 0) as screen, open(its, "wb", 0) as terminal:
        subprocess.run([*machine.prefix, LARDER, "--store", machine.home, "status", *options],
                       stdout=terminal, stderr=terminal, timeout=60 * SLOW * patience())
        terminal.write(b"<end>")
        shown = b""
        while not shown.endswith(b"<end>"):
            shown += screen.read(4096)
    return shown.decode().removesuffix("<end>")


class OutageStories(FailoverTest):
    def mount(self, path, size):
        path.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=" + size, "none", path], check=True)
        self.mounted.append(path)

    def _close(self, machine):
        try:
            if machine.running():
                machine.stop()
        finally:
            for path in self.mounted:
                if path.parent == machine.top:
                    subprocess.run(["umount", "-l", path], check=False)
            super()._close(machine)

    def tells(self, machine, pattern):
        """Waits until the text above the tables is exactly this story."""
        lines = []

        def matches():
            lines[:] = screen_of(machine).partition("\n\n")[0].splitlines()
            return re.fullmatch(pattern, " ".join(" ".join(lines).split()))
        try:
            machine.until("the status tells the story", matches)
        except AssertionError as error:
            raise AssertionError("\n".join([str(error), *lines])) from None
        self.assertLessEqual(len(lines), 6, lines)
        self.assertLessEqual(max(map(len, lines)), 80, lines)
        self.assertNotRegex(" ".join(lines), FOREIGN_ADVICE)

    def await_health(self):
        self.await_cluster(*self.machines)
        for machine in self.machines:
            machine.until("the store is healthy", lambda machine=machine: screen_of(machine).startswith(
                "ready\nsurvives: any two machines\navailability: the store stays available"))

    def start_store(self):
        self.mounted = []
        first, second, third = self.machines = self.new_hosts(3)
        for machine in self.machines:
            self.mount(machine / "a", "2g")
        self.mount(second / "b", "64m")
        second.more["volume"] = ["--reserve=4M"]
        self.found(first)
        self.join(second, first, "b")
        self.join(third, first)
        self.await_cluster(*self.machines)
        self.stored = self.fill(first, objects(5))
        self.await_health()

    def check_full_disk(self):
        first, second, _ = self.machines
        with open(second / "b/filler", "wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, 62 << 20)
        self.tells(first, re.escape(f"The disk of {second / 'b'} on store2 is full. Your data is safe, and "
                                    "the store is serving") + r".* Free up space on it, [^.]*\.")
        os.unlink(second / "b/filler")
        self.await_health()

    def check_sick_leader(self):
        leader = status(self.machines[0])["cluster"]["writer"]
        victim = next(machine for machine in self.machines if leader == machine.host + ":3000")
        other = next(machine for machine in self.machines if machine is not victim)
        with without_descriptors(victim):
            self.tells(other, rf"The master on store{victim.host[-1]} is sick: it cannot write to its index "
                              r"disk \(Too many open files\)\. Your data is safe, and the store is serving.* "
                              r"Check the disk and the kernel log on that machine\.")
        self.await_health()

    def check_dead_machines(self):
        first, second, third = self.machines
        third.stop(signal.SIGKILL)
        story = (r" Your data is safe, and the store is serving, but it cannot lose another machine\. "
                 r"Start store3, or run 'larder join' on a replacement; "
                 r"see 'Replace a machine' in larder-disks\(7\)\.")
        self.tells(first, rf"store3 has been down {SINCE}\.{story}")
        self.assertIn("also: ", screen_of(first, "--verbose"))
        self.assertRegex(first.larder("status", status=1), r"larder join.*:\d+ is /\S+/a on store3\.")
        first.restart("a")
        self.tells(first, rf"store3 has been down {SINCE} or earlier\.{story}")

        second.stop(signal.SIGKILL)
        self.tells(first, rf"store2 and store3 have been down {SINCE}, so store1 has no quorum\. Until .* "
                          r"Start store2 and store3, or check the network\. Only if [^.]*\.")
        second.launch("a", "b")
        third.start("a")
        second.await_banner()
        self.await_health()

    def check_lost_indexes(self):
        for machine in self.machines:
            machine.stop(signal.SIGKILL)
        first, second, third = self.machines
        for machine in first, third:
            shutil.rmtree(machine / "a/index")
            machine.launch("a")
        self.tells(third, r"This master has not received the store's index yet\. It refuses [^.]*\. "
                          r"Start a machine that has the index, [^.]*\. If every index is lost, [^.]*\.")
        second.start("a", "b")
        self.await_health()

    @real_timeouts
    def test_the_advice_ends_each_outage(self):
        self.start_store()
        self.assertNotRegex(screen_of(self.machines[0]), "Surviving means|To stay available")
        self.assertIn("Surviving means", screen_of(self.machines[0], "--verbose"))
        self.check_full_disk()
        self.check_sick_leader()
        self.check_dead_machines()
        self.check_lost_indexes()
        self.assert_serves(self.machines[0])
