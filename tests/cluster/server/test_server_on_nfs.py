"""With the locks of NFS 4, a store starts, keeps other servers out, and can be restored and rebuilt."""
import os
import shutil
import subprocess

from harness import SUPPORT
from supervised import ServerTest, objects


class OnNfs(ServerTest):
    def test_start_restore_and_rebuild(self):
        machine, second = self.local_machine(), self.local_machine()
        library, backup, index = machine.root / "nfs.so", machine.root / "backup", machine / "a/index"
        subprocess.run(["cc", "-shared", "-fPIC", "-D_GNU_SOURCE", "-o", library,
                        SUPPORT + "/nfs_locks.c"], check=True)
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        machine.prefix = second.prefix = ["env", f"LD_PRELOAD={library}", "ASAN_OPTIONS=" + asan]
        machine.start("a")
        stored = self.fill(machine, objects(3))
        machine.larder("backup", backup)

        self.assertIn("over NFS. Stop it first", second.run(machine / "a", status=1))
        self.assertIn("is in use", machine.larder("restore", backup, "--db", index, status=None))

        machine.stop()
        shutil.rmtree(index)
        machine.larder("restore", backup, "--db", index)
        machine.start("a")
        machine.larder("verify", "--repair")
        self.assert_readable(machine, stored)

        machine.stop()
        shutil.rmtree(index)
        machine.start("a", "--replace", "a")
        self.assert_readable(machine, stored)
