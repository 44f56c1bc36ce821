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
MINUTE = 60
# These shifts of the clock lead into and out of the hours. They are too small for the master to distrust it.
INSIDE = 20 * MINUTE
OUTSIDE = 0


def wake_hours_option(start, end):
    """Returns the option for a range that begins and ends so many seconds from now."""
    def time_in(seconds):
        return time.strftime("%H:%M", time.localtime(time.time() + seconds))

    return f"--wake-hours={time_in(start)}-{time_in(end)}"


def problems(store):
    return [problem["problem"] + ". " + problem["advice"]
            for problem in store.admin("/admin/status")["problems"]]


def scrub_report(store):
    """In this report, "values" and "bytes" count the objects that the first volume's scrub has read."""
    return store.admin("/admin/scrub", store.volumes[0])


def audit_report(store):
    return store.admin("/admin/status")["audit"]


class Hours(ClusterTest):
    def setUp(self):
        self.clock = Clock(self.enterContext(tempfile.TemporaryDirectory()) + "/clock")

    def store_with_wake_hours(self, *master_options):
        """Starts a store that follows self.clock. Only its one volume server has --wake-hours."""
        hours = wake_hours_option(start=15 * MINUTE, end=45 * MINUTE)
        store = self.new_cluster(volumes=1, subvolumes=1, start=False, master_options=master_options,
                                 volume_options=["--scrub-days=30", hours])
        self.clock.apply_to(*store.servers())
        store.volumes[0].start()
        store.start_master()
        return store

    def test_a_drain_in_the_console_wakes_the_disks(self):
        def read_age():
            """Returns the seconds since the volume last tested its disk with a read."""
            return store.admin("/admin/volumes")["volumes"][0]["read_age_ms"] / 1000

        store = self.store_with_wake_hours()
        with Console(store) as console:
            wait_for("the disk rests", lambda: read_age() > 3, every=0.5)
            began = time.monotonic()
            self.expect(console.post("/drain?confirmed", volume=store.volumes[0].address), 303)
            # The last read is no older than the drain, with a second of tolerance.
            self.assertLess(read_age(), time.monotonic() - began + 1)

    def test_the_scrub_stops_within_a_file_and_continues_there(self):
        store = self.store_with_wake_hours()
        size = 16 * MIB

        def bytes_read():
            _, count, *_ = pathlib.Path(f"/proc/{store.volumes[0].pid}/io").read_text().split()
            return int(count)

        def has_paused():
            before = bytes_read()
            time.sleep(3)
            return bytes_read() - before < MIB // 4

        self.expect(store.put("/large", os.urandom(size)), 201)
        self.assertEqual(scrub_report(store)["bytes"], 0)

        # The scrub begins inside the hours, and pauses within the file when they end.
        start = bytes_read()
        self.clock.shift(INSIDE)
        wait_for("a part has been read", lambda: bytes_read() > start + 4 * MIB)
        self.clock.shift(OUTSIDE)
        wait_for("the scrub pauses", has_paused)
        self.assertIs(scrub_report(store)["running"], True)
        self.assertEqual(scrub_report(store)["values"], 0)
        self.assertEqual(problems(store), [])

        # It continues where it has paused, and does not read the file again.
        self.clock.shift(INSIDE)
        wait_for("the scrub finishes", lambda: scrub_report(store)["finished"])
        self.assertEqual(scrub_report(store)["bytes"], size)
        self.assertLess(bytes_read() - start, size + 3 * MIB)

    def test_the_audit_follows_the_hours_of_the_volumes(self):
        store = self.store_with_wake_hours("--audit-days=30")
        for number in range(100):
            self.expect(store.put(f"/{number}", b"content"), 201)

        # The audit begins inside the hours, and pauses when they end.
        self.clock.shift(INSIDE)
        wait_for("the audit begins", lambda: audit_report(store)["keys"], every=0.2)
        self.clock.shift(OUTSIDE)
        wait_for_log(store.master, "audit event=interrupted")
        self.assertIs(audit_report(store)["running"], True)
        self.assertEqual(audit_report(store)["skipped"], 0)
        self.assertEqual(problems(store), [])
        self.assertRegex(store.run_larder("status").stdout, "audit +paused until the wake hours")

        # It continues in the next hours.
        self.clock.shift(INSIDE)
        wait_for_log(store.master, "audit event=resumed")
        wait_for("each key has been checked once", lambda: audit_report(store)["keys"] == 100, every=0.2)

    def test_a_request_runs_at_once_and_a_late_scrub_is_reported(self):
        store = self.store_with_wake_hours()
        self.expect(store.put("/object", b"content"), 201)

        # The command runs the scrub and the audit outside the hours.
        store.run_larder("scrub", "--wait")
        self.assertEqual(scrub_report(store)["values"], 1)
        self.assertEqual(audit_report(store)["keys"], 1)

        # The scrub counts as behind only after it has missed a whole round of --scrub-days=30.
        self.clock.shift(31 * DAY)
        self.assertNotIn("behind", scrub_report(store))
        self.clock.shift(61 * DAY)  # As if the machine had been off during its hours.
        wait_for("the status says what to do",
                 lambda: any("too few for the scrub" in text and "--scrub-days" in text
                             for text in problems(store)))

    def test_a_scrub_that_never_reads_is_reported_after_restarts(self):
        store = self.store_with_wake_hours()
        self.expect(store.put("/object", b"content"), 201)
        self.assertRegex(store.run_larder("status").stdout, r"wake hours +[\d:]+-[\d:]+ .*may sleep")

        def restart_on_day(day):
            store.volumes[0].stop()
            self.clock.shift(day * DAY)
            store.volumes[0].start()
            wait_for("the round waits", lambda: scrub_report(store)["running"])

        # The clock is always outside the hours. A round is behind once it is older than --scrub-days=30.
        restart_on_day(0)
        self.assertNotIn("behind", scrub_report(store))
        restart_on_day(29)
        self.assertNotIn("behind", scrub_report(store))
        restart_on_day(31)
        self.assertIn("behind", scrub_report(store))

    def test_the_hours_of_a_volume_that_is_down_do_not_count(self):
        store = self.new_cluster(volumes=2, subvolumes=1, start=False, volume_options=["--wake-hours=2-6"])
        with_hours, without_hours = store.volumes
        with_hours.start()
        without_hours.argv.append("--wake-hours=off")
        without_hours.start()
        store.start_master()
        self.assertEqual(audit_report(store)["wake_minutes"], 4 * 60)

        with_hours.stop()

        wait_for("the hours end", lambda: "wake_minutes" not in audit_report(store))

    def test_different_hours_are_reported(self):
        hours_of_master = wake_hours_option(start=120 * MINUTE, end=150 * MINUTE)
        store = self.store_with_wake_hours(hours_of_master)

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
