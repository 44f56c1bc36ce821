"""Every kind of object survives each job of `larder disk` unchanged; see test_kinds_and_paths.py.

kinds_on_machine.py stores every kind of object with `fill`, and its `check` fails if any has changed.

on(HOST, ...) runs shell commands on a simulated machine, and the test fails at the first that fails. The
scripts use these functions (see support/jobs.py):

    plug IMAGE MOUNT                 mounts a disk in place of any other; a new IMAGE is an empty disk
    says PATTERN COMMAND             expects the status 0 and this output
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
