"""--wake-hours limits the scrub and the audit to some hours of the day.

The scrub reads every replica on a volume, and the audit compares the master's index with the disks. By
default, the tests' hours begin in 15 minutes and last for 30. A test enters and leaves them by shifting the
servers' clock. The fault suite has the tests with disks that sleep.
"""
import os
import pathlib
import tempfile
import time

from clocks import DAY, Clock
from command_runner import ANY, run_command
from console import Console
from harness import BIN, ClusterTest
from supervised import ServerTest
from waiting import wait_for, wait_for_log

MIB = 1 << 20
INSIDE, OUTSIDE = 1200, 0  # Shifts of the clock, which are too small for the master to distrust it.


def hours(start=900, end=2700):
    """Returns the option for a range that begins and ends so many seconds from now."""
    return "--wake-hours=" + "-".join(time.strftime("%H:%M", time.localtime(time.time() + seconds))
                                      for seconds in (start, end))


def problems(store):
    return [problem["problem"] + ". " + problem["advice"]
            for problem in store.admin("/admin/status")["problems"]]


class Hours(ClusterTest):
    def store_with_wake_hours(self, *master_options):
        """Only the volume server has the option."""
        self.clock = Clock(self.enterContext(tempfile.TemporaryDirectory()) + "/clock")
        store = self.new_cluster(volumes=1, subvolumes=1, start=False, master_options=master_options,
                                 volume_options=["--scrub-days=30", hours()])
        self.clock.apply_to(*store.servers())
        store.volumes[0].start()
        store.start_master()
        self.scrub_report = lambda: store.admin("/admin/scrub", store.volumes[0])
        return store

    def test_a_drain_in_the_console_wakes_the_disks(self):
        def read_age():
            """Returns the seconds since the volume last tested its disk with a read."""
            return store.admin("/admin/volumes")["volumes"][0]["read_age_ms"] / 1000

        store = self.store_with_wake_hours()
        with Console(store) as console:
            wait_for("the disk rests", lambda: read_age() > 3, every=0.5)
            began = time.monotonic()
            self.expect(console.post("/drain", volume=store.volumes[0].address), 303)
            self.assertLess(read_age(), time.monotonic() - began + 1)

    def test_the_scrub_stops_within_a_file_and_continues_there(self):
        store = self.store_with_wake_hours()
        size = 16 * MIB

        def bytes_read():
            return int(pathlib.Path(f"/proc/{store.volumes[0].pid}/io").read_text().split()[1])

        def has_paused():
            before = bytes_read()
            time.sleep(3)
            return bytes_read() - before < MIB // 4

        self.expect(store.put("/large", os.urandom(size)), 201)
        self.assertEqual(self.scrub_report()["bytes"], 0)

        # The scrub begins inside the hours, and pauses within the file when they end.
        start = bytes_read()
        self.clock.shift(INSIDE)
        wait_for("a part has been read", lambda: bytes_read() > start + 4 * MIB)
        self.clock.shift(OUTSIDE)
        wait_for("the scrub pauses", has_paused)
        self.assertEqual((self.scrub_report()["running"], self.scrub_report()["values"], problems(store)),
                         (True, 0, []))

        # It continues where it has paused, and does not read the file again.
        self.clock.shift(INSIDE)
        wait_for("the scrub finishes", lambda: self.scrub_report()["finished"])
        self.assertEqual(self.scrub_report()["bytes"], size)
        self.assertLess(bytes_read() - start, size + 3 * MIB)

    def test_the_audit_follows_the_hours_of_the_volumes(self):
        store = self.store_with_wake_hours("--audit-days=30")
        for number in range(100):
            self.expect(store.put(f"/{number}", b"content"), 201)

        def audit():
            return store.admin("/admin/status")["audit"]

        self.clock.shift(INSIDE)
        wait_for("the audit begins", lambda: audit()["keys"], every=0.2)
        self.clock.shift(OUTSIDE)
        wait_for_log(store.master, "audit event=interrupted")
        self.assertEqual((audit()["running"], audit()["skipped"], problems(store)), (True, 0, []))
        self.assertRegex(store.run_larder("status").stdout, "audit +paused until the wake hours")

        self.clock.shift(INSIDE)
        wait_for_log(store.master, "audit event=resumed")
        wait_for("each key has been checked once", lambda: audit()["keys"] == 100, every=0.2)

    def test_a_request_runs_at_once_and_a_late_scrub_is_reported(self):
        store = self.store_with_wake_hours()
        self.expect(store.put("/object", b"content"), 201)
        store.run_larder("scrub", "--wait")
        self.assertEqual((self.scrub_report()["values"], store.admin("/admin/status")["audit"]["keys"]),
                         (1, 1))

        # The scrub counts as behind only after it has missed a whole round of --scrub-days=30.
        self.clock.shift(31 * DAY)
        self.assertNotIn("behind", self.scrub_report())
        self.clock.shift(61 * DAY)  # As if the machine had been off during its hours.
        wait_for("the status says what to do",
                 lambda: any("too few for the scrub" in text and "--scrub-days" in text
                             for text in problems(store)))

    def test_a_scrub_that_never_reads_is_reported_after_restarts(self):
        store = self.store_with_wake_hours()
        self.expect(store.put("/object", b"content"), 201)
        self.assertRegex(store.run_larder("status").stdout, r"wake hours +[\d:]+-[\d:]+ .*may sleep")

        # The clock is always outside the hours. A round is behind once it is older than --scrub-days=30.
        for days, behind in ((0, False), (29, False), (31, True)):
            store.volumes[0].stop()
            self.clock.shift(days * DAY)
            store.volumes[0].start()
            wait_for("the round waits", lambda: self.scrub_report()["running"])
            self.assertEqual("behind" in self.scrub_report(), behind)

    def test_the_hours_of_a_volume_that_is_down_do_not_count(self):
        store = self.new_cluster(volumes=2, subvolumes=1, start=False, volume_options=["--wake-hours=2-6"])
        store.volumes[0].start()
        store.volumes[1].argv.append("--wake-hours=off")
        store.volumes[1].start()
        store.start_master()
        self.assertEqual(store.admin("/admin/status")["audit"]["wake_minutes"], 240)  # From 2:00 to 6:00.
        store.volumes[0].stop()
        wait_for("the hours end", lambda: "wake_minutes" not in store.admin("/admin/status")["audit"])

    def test_different_hours_are_reported(self):
        store = self.store_with_wake_hours(hours(7200, 9000))
        self.assertRegex("".join(problems(store)), "differ.*Give all servers the same --wake-hours")


class Option(ServerTest):
    """These tests run `larder server` on the directories a and b. Its parts are the processes that it
    starts."""

    def test_it_is_passed_on_but_not_remembered(self):
        machine = self.local_machine()

        def parts_with_option():
            return {name for name, pid in machine.parts().items()
                    if "--wake-hours=22 – 4" in pathlib.Path(f"/proc/{pid}/cmdline").read_text()}

        (machine / "server.conf").write_text("wake-hours = 22 – 4  # at night\n")
        machine.start("--config", "server.conf", "a", "b")
        self.assertEqual(parts_with_option(), {"master", "a", "b"})
        machine.restart("a", "b")
        self.assertEqual(parts_with_option(), set())

    def test_it_works_in_the_file_of_the_volume_servers(self):
        machine = self.local_machine()
        (machine / "volume.conf").write_text("wake-hours = 2-6\n")
        machine.start("--volume-config", "volume.conf", "a")
        wait_for("the hours are shown",
                 lambda: "02:00-06:00" in machine.run_larder("status", exit_status=ANY).stdout, every=0.1)

    def test_invalid_hours_are_refused_before_anything_is_created(self):
        machine = self.local_machine()
        self.assert_refused(machine, ["--wake-hours", "2", "-", "6", "a"], "leave out spaces", status=2)
        for program, option in (("larder-master", "--db"), ("larder-volume", "--dir")):
            refusal = run_command(f"{BIN}/{program}", option, machine / "a", "--wake-hours", "2am-6am",
                                  exit_status=2)
            self.assertIn("24-hour clock", refusal.stderr)
