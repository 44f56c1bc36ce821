"""--wake-hours limits the scrub and the audit to some hours of the day. The fault suite has the tests
with disks that sleep."""
import os
import pathlib
import subprocess
import tempfile
import time

from clocks import DAY, Clock
from console import Console
from harness import BIN, ClusterTest
from supervised import ServerTest
from waiting import wait_for

MIB = 1 << 20
INSIDE, OUTSIDE = 1200, 0  # Shifts of the clock, which are too small for the master to distrust it.


def hours(start=900, end=2700):
    """Returns the option for a range that begins and ends so many seconds from now."""
    return "--wake-hours=" + "-".join(time.strftime("%H:%M", time.localtime(time.time() + seconds))
                                      for seconds in (start, end))


def problems(c):
    return [problem["problem"] + ". " + problem["advice"] for problem in c.admin("/admin/status")["problems"]]


class Hours(ClusterTest):
    def store(self, *master_options):
        """Only the volume server has the option."""
        self.clock = Clock(self.enterContext(tempfile.TemporaryDirectory()) + "/clock")
        c = self.new_cluster(volumes=1, subvolumes=1, start=False, master_options=master_options,
                             volume_options=["--scrub-days=30", hours()])
        self.clock.govern(*c.servers())
        c.volumes[0].start()
        c.start_master()
        self.scrub = lambda: c.admin("/admin/scrub", c.volumes[0])
        return c

    def test_a_drain_in_the_console_wakes_the_disks(self):
        def read_age():
            return c.admin("/admin/volumes")["volumes"][0]["read_age_ms"] / 1000

        c = self.store()
        with Console(c) as console:
            wait_for("the disk rests", lambda: read_age() > 3, every=0.5)
            began = time.monotonic()
            self.expect(console.post("/drain", volume=c.volumes[0].address), 303)
            self.assertLess(read_age(), time.monotonic() - began + 1)

    def test_the_scrub_stops_within_a_file_and_continues_there(self):
        c = self.store()
        size = 16 * MIB

        def bytes_read():
            return int(pathlib.Path(f"/proc/{c.volumes[0].pid}/io").read_text().split()[1])

        def has_paused():
            before = bytes_read()
            time.sleep(3)
            return bytes_read() - before < MIB // 4

        self.expect(c.put("/large", os.urandom(size)), 201)
        self.assertEqual(self.scrub()["bytes"], 0)
        start = bytes_read()
        self.clock.shift(INSIDE)
        wait_for("a part has been read", lambda: bytes_read() > start + 4 * MIB)
        self.clock.shift(OUTSIDE)
        wait_for("the scrub pauses", has_paused)
        self.assertEqual((self.scrub()["running"], self.scrub()["values"], problems(c)), (True, 0, []))
        self.clock.shift(INSIDE)
        wait_for("the scrub finishes", lambda: self.scrub()["finished"])
        self.assertEqual(self.scrub()["bytes"], size)
        self.assertLess(bytes_read() - start, size + 3 * MIB)

    def test_the_audit_follows_the_hours_of_the_volumes(self):
        c = self.store("--audit-days=30")
        for number in range(100):
            self.expect(c.put(f"/{number}", b"content"), 201)

        def audit():
            return c.admin("/admin/status")["audit"]

        self.clock.shift(INSIDE)
        wait_for("the audit begins", lambda: audit()["keys"], every=0.2)
        self.clock.shift(OUTSIDE)
        wait_for("the audit pauses", lambda: "audit event=interrupted" in c.master.log_text())
        self.assertEqual((audit()["running"], audit()["skipped"], problems(c)), (True, 0, []))
        self.assertRegex(c.larder("status").stdout.decode(), "audit +paused until the wake hours")
        self.clock.shift(INSIDE)
        wait_for("the audit continues", lambda: "audit event=resumed" in c.master.log_text(), every=1)
        wait_for("each key has been checked once", lambda: audit()["keys"] == 100, every=0.2)

    def test_a_request_runs_at_once_and_a_late_scrub_is_reported(self):
        c = self.store()
        self.expect(c.put("/object", b"content"), 201)
        self.assertEqual(c.larder("scrub", "--wait").returncode, 0)
        self.assertEqual((self.scrub()["values"], c.admin("/admin/status")["audit"]["keys"]), (1, 1))
        self.clock.shift(31 * DAY)
        self.assertNotIn("behind", self.scrub())
        self.clock.shift(61 * DAY)  # As if the machine had been off during its hours.
        wait_for("the status says what to do", lambda: any(
            "too few for the scrub" in text and "--scrub-days" in text for text in problems(c)))

    def test_a_scrub_that_never_reads_is_reported_after_restarts(self):
        c = self.store()
        self.expect(c.put("/object", b"content"), 201)
        self.assertRegex(c.larder("status").stdout.decode(), r"wake hours +[\d:]+-[\d:]+ .*may sleep")
        for days, behind in ((0, False), (29, False), (31, True)):
            c.volumes[0].stop()
            self.clock.shift(days * DAY)
            c.volumes[0].start()
            wait_for("the round waits", lambda: self.scrub()["running"])
            self.assertEqual("behind" in self.scrub(), behind)

    def test_the_hours_of_a_volume_that_is_down_do_not_count(self):
        c = self.new_cluster(volumes=2, subvolumes=1, start=False, volume_options=["--wake-hours=2-6"])
        c.volumes[0].start()
        c.volumes[1].argv.append("--wake-hours=off")
        c.volumes[1].start()
        c.start_master()
        self.assertEqual(c.admin("/admin/status")["audit"]["wake_minutes"], 240)
        c.volumes[0].stop()
        wait_for("the hours end", lambda: "wake_minutes" not in c.admin("/admin/status")["audit"])

    def test_different_hours_are_reported(self):
        c = self.store(hours(7200, 9000))
        self.assertRegex("".join(problems(c)), "differ.*Give all servers the same --wake-hours")


class Option(ServerTest):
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
        machine.until("the hours are shown", lambda: "02:00-06:00" in machine.larder("status", status=None))

    def test_invalid_hours_are_refused_before_anything_is_created(self):
        machine = self.local_machine()
        self.assert_refused(machine, ["--wake-hours", "2", "-", "6", "a"], "leave out spaces", status=2)
        for program, option in (("larder-master", "--db"), ("larder-volume", "--dir")):
            done = subprocess.run([f"{BIN}/{program}", option, machine / "a", "--wake-hours", "2am-6am"],
                                  capture_output=True, text=True, timeout=60)
            self.assertEqual(done.returncode, 2)
            self.assertIn("24-hour clock", done.stderr)
