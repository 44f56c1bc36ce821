"""With the locks of NFS 4, a store starts, keeps other servers out, and can be restored and rebuilt."""
import os
import shutil

from command_runner import run_command
from harness import SUPPORT
from supervised import ServerTest, objects


class OnNfs(ServerTest):
    def test_start_restore_and_rebuild(self):
        machine, second = self.local_machine(), self.local_machine()
        backup, index = machine.root / "backup", machine / "a/index"

        # A preloaded library makes the locks behave as they do on NFS.
        library = machine.root / "nfs.so"
        run_command("cc", "-shared", "-fPIC", "-D_GNU_SOURCE", "-o", library, SUPPORT + "/nfs_locks.c")
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        machine.prefix = second.prefix = ["env", f"LD_PRELOAD={library}", "ASAN_OPTIONS=" + asan]

        machine.start("a")
        stored = self.fill(machine, objects(3))
        machine.run_larder("backup", backup)

        # The locks keep a second server and a restore away from the running store.
        self.assertIn("over NFS. Stop it first", second.run(machine / "a", status=1))
        self.assertIn("is in use", machine.run_larder("restore", backup, "--db", index, exit_status=1).stderr)

        # A lost index is restored.
        machine.stop()
        shutil.rmtree(index)
        machine.run_larder("restore", backup, "--db", index)
        machine.start("a")
        machine.run_larder("verify", "--repair")
        self.assert_readable(machine, stored)

        # A lost index is rebuilt.
        machine.stop()
        shutil.rmtree(index)
        machine.start("a", "--replace", "a")
        self.assert_readable(machine, stored)
