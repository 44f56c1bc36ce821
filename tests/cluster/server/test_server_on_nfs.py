"""With the locks of NFS 4, a store starts, keeps other servers out, and can be restored and rebuilt.

"a" is the directory of the store's only disk, and `machine / "a"` is its path.
"""
import os
import shutil

from compiler import compile_c
from harness import SUPPORT
from supervised import ServerTest, objects


class OnNfs(ServerTest):
    def machine_on_nfs(self):
        """Returns a machine on which a preloaded library makes the locks behave as they do on NFS."""
        machine = self.local_machine()
        library = machine.root / "nfs.so"
        compile_c("-shared", "-fPIC", "-D_GNU_SOURCE", "-o", library, SUPPORT + "/nfs_locks.c")
        # AddressSanitizer otherwise insists on being the first library that is loaded.
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        machine.prefix = ["env", f"LD_PRELOAD={library}", "ASAN_OPTIONS=" + asan]
        return machine

    def test_a_second_server_cannot_use_a_running_store(self):
        machine = self.machine_on_nfs()
        second = self.machine_on_nfs()
        machine.start("a")

        refusal = second.run(machine / "a", status=1)

        self.assertIn("over NFS. Stop it first", refusal)

    def test_an_index_is_restored_only_after_a_stop_and_can_then_be_rebuilt(self):
        machine = self.machine_on_nfs()
        backup = machine.root / "backup"
        index = machine / "a/index"
        machine.start("a")
        stored = self.fill(machine, objects(3))
        machine.run_larder("backup", backup)

        refusal = machine.run_larder("restore", backup, "--db", index, exit_status=1)
        self.assertIn("is in use", refusal.stderr)

        machine.stop()
        shutil.rmtree(index)
        machine.run_larder("restore", backup, "--db", index)
        machine.start("a")
        machine.run_larder("verify", "--repair")
        self.assert_readable(machine, stored)

        # The restored index is lost too, and is rebuilt.
        machine.stop()
        shutil.rmtree(index)
        machine.start("a", "--replace", "a")
        self.assert_readable(machine, stored)
