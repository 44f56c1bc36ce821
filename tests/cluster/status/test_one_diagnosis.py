"""The overview, `larder status` and an alert give the same cause and the same advice for an outage.

The store has three machines and TLS, like the manual's. The machine store2 has a second disk, "b", with XFS.
"""
import os
import re
import shutil
import signal
from types import SimpleNamespace

from alert_targets import WebTarget
from block_devices import can_mount, works
from command_runner import run_command
from console_user import User, text_of
from failover import FailoverTest
from namespaces import SWITCH_HOST
from terminals import screen_of
from test_alerts import Alerting, status_text
from timing import real_timeouts
from waiting import wait_for

SINCE = r"since \d\d:\d\d \S+"
MOUNT_IT = "Mount it, and larder uses it again, or see 'Replace a disk' in larder-disks(7)."


class OneDiagnosis(Alerting, FailoverTest):
    def start_store(self):
        self.first, self.second, self.third = self.machines = self.new_hosts(3)
        self.use_clock(*self.machines)
        self.image, self.disk = self.second.root / "image", self.second / "b"
        run_command("truncate", "-s", "320M", self.image)
        run_command("mkfs.xfs", "-q", self.image)
        self.disk.mkdir()
        self.mount()
        self.addCleanup(works, "umount", "--lazy", self.disk)

        self.found_store(self.first)
        self.join(self.second, self.first, "b")
        self.join(self.third, self.first)
        self.await_cluster(*self.machines)
        self.assertTrue(self.first.url.startswith("https://"))

        self.target = WebTarget(self, SWITCH_HOST)
        self.set_alert(self.first, self.target.url)
        self.user = User(SimpleNamespace(url=f"https://{self.first.host}:3080"), *self.first.account())

    def mount(self):
        run_command("mount", "-o", "loop", self.image, self.disk)

    def await_diagnosis(self, cause, advice):
        """The cause is followed by the time at which it began."""
        pattern = rf"{re.escape(cause)} {SINCE}\..*{re.escape(advice)}"
        reports = {"the overview": lambda: text_of(self.user.get("/")),
                   "the terminal": lambda: screen_of(self.first),
                   "the piped status": lambda: status_text(self.first),
                   "the alert": lambda: self.await_message(cause)}

        for name, report in reports.items():
            wait_for(f"{name} says: {cause}",
                     lambda report=report: re.search(pattern, " ".join(report().split())),
                     every=0.2, explain=lambda: status_text(self.first))

    def await_recovery(self):
        self.await_cluster(*self.machines)
        self.await_end()

    @real_timeouts
    def test_every_report_names_the_same_cause_and_step(self):
        if not can_mount() or not shutil.which("mkfs.xfs"):
            self.skipTest("needs root, mkfs.xfs and loop devices")
        self.start_store()
        disk_is_down = f"The disk of {self.disk} on store2 has been down"

        # A frozen server is no reason to replace its disk.
        server = self.second.parts()["b"]
        os.kill(server, signal.SIGSTOP)
        try:
            self.await_diagnosis(f"The volume server of {self.disk} on store2 has not responded",
                                 "Check whether its process is stopped or stuck")
            for report in text_of(self.user.get("/")), status_text(self.first):
                self.assertNotRegex(report, "Replace a|disk replace")
        finally:
            os.kill(server, signal.SIGCONT)
        self.await_recovery()

        # The disk is unmounted.
        run_command("umount", "--lazy", self.disk)
        self.await_diagnosis(disk_is_down, MOUNT_IT)
        self.mount()
        self.await_recovery()

        # A machine is lost.
        self.third.stop(signal.SIGKILL)
        self.await_diagnosis("store3 has been down", "Start store3, or see 'Replace a machine'")
        self.third.start("a")
        self.await_recovery()

        # The disk fails.
        run_command("xfs_io", "-x", "-c", "shutdown -f", self.disk)
        self.await_diagnosis(disk_is_down, MOUNT_IT)
        self.second.stop()
