"""On a terminal, `larder status` gives an outage one cause and one step, which ends it.

A story is the text above the status tables. The one test causes each outage in turn, waits for its story, and
then does what the story advises. Machine N is storeN at 10.9.0.N, with its master on port 3000 and its first
volume on 3001. A master is "sick" if it responds but cannot work.
"""
import os
import re
import shutil
import signal
from functools import partial

from command_runner import ANY, run_command
from failover import FailoverTest, status, without_descriptors
from supervised import objects
from terminals import screen_of
from timing import real_timeouts
from waiting import wait_for

HEALTHY = "ready\nsurvives: any two machines\navailability: the store stays available"
SINCE = r"since \d\d:\d\d \S+"
# A story must not have addresses, or advice for other kinds of stores.
UNWANTED_IN_STORY = r"shard|nginx|--down-after|--lost|--db|--sole-master|another master|10\.9\.0\."
MAX_LINES = 6
MAX_COLUMNS = 80
MIB = 1024 * 1024


class OutageStories(FailoverTest):
    def mount_tmpfs(self, path, *, size):
        path.mkdir()
        run_command("mount", "-t", "tmpfs", "-o", "size=" + size, "none", path)
        self.mounted.append(path)

    def _close(self, machine):
        """Extends the harness's cleanup, which can remove a machine's directory only without its mounts."""
        try:
            if machine.running():
                machine.stop()
        finally:
            for path in self.mounted:
                if path.parent == machine.top:
                    run_command("umount", "-l", path, exit_status=ANY)
            super()._close(machine)

    def await_story(self, machine, pattern):
        """Waits until the story, joined into one line, matches the pattern. Checks that it is short."""
        lines = []

        def matches():
            nonlocal lines
            story = screen_of(machine).partition("\n\n")[0]
            lines = story.splitlines()
            return re.fullmatch(pattern, " ".join(story.split()))

        wait_for("the status tells the story", matches, every=0.1, explain=lambda: "\n".join(lines))
        self.assertLessEqual(len(lines), MAX_LINES, lines)
        for line in lines:
            self.assertLessEqual(len(line), MAX_COLUMNS, line)
        self.assertNotRegex(" ".join(lines), UNWANTED_IN_STORY)

    def await_health(self):
        def reports_health(machine):
            return screen_of(machine).startswith(HEALTHY)

        self.await_cluster(*self.machines)
        for machine in self.machines:
            wait_for("the store is healthy", partial(reports_health, machine), every=0.1)

    def start_store(self):
        """Starts `self.machines`. Each has the disk "a", and the second also has a small disk "b"."""
        self.mounted = []
        self.machines = self.new_hosts(3)
        first, second, third = self.machines
        for machine in self.machines:
            self.mount_tmpfs(machine / "a", size="2g")
        self.mount_tmpfs(second / "b", size="64m")
        second.more["volume"] = ["--reserve=4M"]

        self.found_store(first)
        self.join(second, first, "b")
        self.join(third, first)
        self.await_cluster(*self.machines)
        self.stored = self.fill(first, objects(5))
        self.await_health()

    def check_full_disk(self):
        first, second, _ = self.machines
        with open(second / "b/filler", "wb") as filler:
            # This leaves 2 of the disk's 64 MiB, which is less than its --reserve.
            os.posix_fallocate(filler.fileno(), 0, 62 * MIB)
        self.await_story(first,
                         re.escape(f"The disk of {second / 'b'} on store2 is full. Your data is safe, and "
                                   "the store is serving") + r".* Free up space on it, [^.]*\.")

        os.unlink(second / "b/filler")
        self.await_health()

    def check_sick_leader(self):
        leader_address = status(self.machines[0])["cluster"]["writer"]
        leader = next(machine for machine in self.machines if machine.host + ":3000" == leader_address)
        leader_name = "store" + leader.host.removeprefix("10.9.0.")
        follower = next(machine for machine in self.machines if machine is not leader)

        with without_descriptors(leader):  # Its master cannot open any file.
            self.await_story(follower,
                             rf"The master on {leader_name} is sick: it cannot write to its index "
                             r"disk \(Too many open files\)\. Your data is safe, and the store is serving.* "
                             r"Check the disk and the kernel log on that machine\.")
        self.await_health()

    def check_dead_machines(self):
        first, second, third = self.machines

        # One machine dies.
        third.stop(signal.SIGKILL)
        advice = (r" Your data is safe, and the store is serving, but it cannot lose another machine\. "
                  r"Start store3, or see 'Replace a machine' in larder-disks\(7\) "
                  r"\(without systemd: 'The jobs' in larder-by-hand\(7\)\)\.")
        self.await_story(first, rf"store3 has been down {SINCE}\.{advice}")

        # The details are available with --verbose, and without a terminal.
        self.assertIn("also: ", screen_of(first, "--verbose"))
        piped = first.run_larder("status", exit_status=1).stdout
        self.assertRegex(piped, rf"\n  store3 has been down {SINCE}\. Start store3, or see 'Replace a")

        # A restarted master cannot know when the outage began.
        first.restart("a")
        self.await_story(first, rf"store3 has been down {SINCE} or earlier\.{advice}")

        # A second machine dies.
        second.stop(signal.SIGKILL)
        self.await_story(first,
                         rf"store2 and store3 have been down {SINCE}, so store1 has no quorum\. Until .* "
                         r"Start store2 and store3, or check the network\. Only if [^.]*\.")

        second.launch("a", "b")
        third.start("a")
        second.await_banner()
        self.await_health()

    def check_lost_indexes(self):
        for machine in self.machines:
            machine.stop(signal.SIGKILL)
        first, second, third = self.machines

        # Only the machines that have lost their indexes start again.
        for machine in first, third:
            shutil.rmtree(machine / "a/index")
            machine.launch("a")
        self.await_story(third, r"This master has not received the store's index yet\. It refuses [^.]*\. "
                         r"Start a machine that has the index, [^.]*\. If every index is lost, [^.]*\.")

        second.start("a", "b")
        self.await_health()

    @real_timeouts
    def test_the_advice_ends_each_outage(self):
        self.start_store()

        # A healthy store explains its promises only with --verbose.
        self.assertNotRegex(screen_of(self.machines[0]), "Surviving means|To stay available")
        self.assertIn("Surviving means", screen_of(self.machines[0], "--verbose"))

        self.check_full_disk()
        self.check_sick_leader()
        self.check_dead_machines()
        self.check_lost_indexes()
        self.assert_serves(self.machines[0])
