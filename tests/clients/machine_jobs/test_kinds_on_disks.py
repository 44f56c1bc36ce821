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
    def copy_test_modules(self):
        """Copies kinds_on_machine.py and its imports to $TOP/support.

        The machines cannot use the repository, because a machine's own /root may hide it.
        """
        support = shutil.copytree(SUPPORT, self.home / "support")
        for folder in pathlib.Path(HERE), pathlib.Path(ROOT, "tests/support"):
            for module in folder.glob("*.py"):
                shutil.copy(module, support)
        shutil.copy(pathlib.Path(__file__).with_name("kinds_on_machine.py"), support)

    def test_every_kind_survives_adding_replacing_and_removing_disks(self):
        self.copy_test_modules()

        self.run_isolated(
            self.new_store("store1", disks=3, settings=["replicas=2", "erasure=2+1"]),
            on("store1", f"""
                {KINDS} fill
                larder rebalance

                # Add a fourth disk.
                plug added /mnt/disk4
                larder disk add /mnt/disk4/larder
                {KINDS} check

                # Replace a disk that has only objects.
                plug second /mnt/disk2
                larder disk replace /mnt/disk2/larder
                {KINDS} check

                # Remove disk 1. Its index moves to disk 2.
                says 'You may erase' larder disk remove /mnt/disk1/larder
                rm -r /mnt/disk1/larder
                {KINDS} check

                # Replace disk 2 again, which now means rebuilding the index.
                plug third /mnt/disk2
                says rebuild larder disk replace /mnt/disk2/larder
                {KINDS} check
                says 'all is well' larder verify --deep"""))
