"""Every kind of object survives each job of `larder disk` unchanged; see test_kinds_and_paths.py.

support/jobs.py explains the shell functions, such as `says`, `refuses` and `plug`.
"""
import pathlib
import shutil

from harness import HERE, ROOT, SUPPORT
from jobs import JobsTest
from simulated_machines import on

KINDS = "python3 $TOP/support/kinds_on_machine.py"


class DiskJobs(JobsTest):
    def test_add_replace_and_remove(self):
        """The first disk has the index, which a removal moves, and a replacement rebuilds."""
        # A machine's own /root may hide the repository.
        support = shutil.copytree(SUPPORT, self.home / "support")
        for module in *pathlib.Path(HERE).glob("*.py"), *pathlib.Path(ROOT, "tests/support").glob("*.py"):
            shutil.copy(module, support)
        shutil.copy(pathlib.Path(__file__).with_name("kinds_on_machine.py"), support)

        self.run_isolated(
            self.new_store("store1", disks=3, settings=["replicas=2", "erasure=2+1"]),
            on("store1", f"""
                {KINDS} fill
                larder rebalance

                plug added /mnt/disk4
                larder disk add /mnt/disk4/larder
                {KINDS} check

                plug second /mnt/disk2
                larder disk replace /mnt/disk2/larder
                {KINDS} check

                says 'You may erase' larder disk remove /mnt/disk1/larder
                rm -r /mnt/disk1/larder
                {KINDS} check

                plug first /mnt/disk2
                says rebuild larder disk replace /mnt/disk2/larder
                {KINDS} check
                says 'all is well' larder verify --deep"""))
