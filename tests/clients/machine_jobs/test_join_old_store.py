"""`larder join` refuses a store whose release is older than the previous one.

on(HOST, ...) runs shell commands on a simulated machine. `refuses PATTERN COMMAND` expects the status 1, this
output, and an unchanged machine.
"""
import shutil

from harness import build_release
from jobs import JobsTest
from simulated_machines import on

OLD_RELEASE = "86706ca"  # release 0.1.0


class OldStore(JobsTest):
    def test_join_names_the_upgrade_step_and_changes_nothing(self):
        shutil.copytree(build_release(OLD_RELEASE), self.home / "old")

        self.run_isolated(
            self.new_machine("store1", disks=1),
            on("store1", """
                $TOP/old/larder server --listen 0.0.0.0 /mnt/disk1/larder </dev/null >/dev/null 2>&1 &
                await $TOP/old/larder --store /mnt/disk1/larder status"""),
            self.new_machine("store2", disks=1),
            on("store2", """
                ssh store1 cat /mnt/disk1/larder/security/token >token
                refuses 'it runs larder 0.1.0.*stop all machines' \
                    larder join --token token /mnt/disk1/larder"""))
