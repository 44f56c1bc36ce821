"""The larder command reaches a store of `larder server` through any disk that still works."""
import os
import re
import shutil
import subprocess

from access import file_with
from harness import SLOW, free_port, patience
from supervised import LARDER, ServerTest


def fail_reads(path):
    """Reading the start of a process's memory fails with EIO, like reading a broken disk."""
    path.unlink()
    path.symlink_to("/proc/self/mem")


class SurvivingDisks(ServerTest):
    def setUp(self):
        """The commands get copies of the disks, so that the server cannot undo the damage."""
        self.store = self.local_machine()
        self.store.start("a", "b", "--tls", "--credentials", file_with("admin password admin\n"))
        self.top = self.store.root / "copies"
        self.first, self.second = self.top / "a", self.top / "b"
        self.store.until("the second disk has its copies", lambda: all(
            (self.store / "b" / name).exists()
            for name in ("client.conf", "security-copy/secret", "security-copy/ca.pem")))
        self.copy_disks()

    def copy_disks(self, masters=""):
        """Each client.conf names the first disk's files, as those of the release d51e1cb do."""
        shutil.rmtree(self.top, ignore_errors=True)
        for disk, folder in ((self.first, "security"), (self.second, "security-copy")):
            (disk / folder).mkdir(parents=True)
            for name in ("secret", "ca.pem"):
                shutil.copy(self.store / disk.name / folder / name, disk / folder)
            (disk / "client.conf").write_text(
                f'master = {masters or self.store.url}\ntls-ca = "{self.first}/security/ca.pem"\n'
                f'secret = "{self.first}/security/secret"\n')
        (self.top / "server.conf").write_text(f"dir = {self.first}/,{self.second}\n")

    def larder(self, *args, package=True):
        env = dict(os.environ, LARDER_CONFIG_DIR=str(self.top) if package else "")
        return subprocess.run([LARDER, *args], env=env, input="v", text=True, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=60 * SLOW * patience())

    def test_status_works_without_the_first_disk(self):
        def fail(*names):
            return lambda: [fail_reads(self.first / name) for name in names]
        faults = {"unmounted": lambda: shutil.rmtree(self.first),
                  "empty": lambda: (shutil.rmtree(self.first), self.first.mkdir()),
                  "failing": fail("client.conf", "security/ca.pem", "security/secret"),
                  "partly failing": fail("security/ca.pem", "security/secret")}
        for name, fault in faults.items():
            with self.subTest(name):
                self.copy_disks()
                fault()
                self.assertIn("VOLUME", self.larder("status").stdout)
                self.assertIn("VOLUME", self.larder("--store", self.first, "status").stdout)
                self.assertIn("VOLUME", self.larder("--store", self.second, "status", package=False).stdout)
        said = self.larder("--store", self.first, "status", package=False).stdout
        self.assertRegex(said, re.escape("ca.pem could not be read (Input/output error)") + ".*another disk")

        # A store of many machines lists more masters than --master accepts.
        refusing = f"https://127.0.0.1:{free_port()}"
        self.copy_disks(",".join([refusing, self.store.url] + [refusing] * 20))
        self.store.until("the store is ready", lambda: self.larder("put", "k").returncode == 0)
        for command in (["get", "k"], ["ls"], ["stat", "k"], ["du"], ["status", "--json"], ["rm", "k"]):
            done = self.larder(*command)
            self.assertEqual(done.returncode, 0, done)
