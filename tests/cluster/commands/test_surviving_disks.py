"""The larder command reaches a store of `larder server` through any disk that still works.

The store has the disks a and b. Each disk has a client.conf with the masters' addresses. The CA and the
cluster secret are in a/security, and copies of them are in b/security-copy.
"""
import re
import shutil

from access import file_with
from command_runner import ANY, FAILURE, run_larder
from harness import free_port
from supervised import ServerTest
from waiting import wait_for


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
        self.first = self.top / "a"
        self.second = self.top / "b"
        copies = [self.store / "b" / name
                  for name in ("client.conf", "security-copy/secret", "security-copy/ca.pem")]
        wait_for("the second disk has its copies", lambda: all(path.exists() for path in copies))
        self.copy_disks()

    def copy_disks(self, masters=""):
        """Makes new, intact copies of the files that the command reads. Each client.conf names the first
        disk's CA and secret, as those of the release d51e1cb do."""
        shutil.rmtree(self.top, ignore_errors=True)
        for disk, folder in ((self.first, "security"), (self.second, "security-copy")):
            (disk / folder).mkdir(parents=True)
            for name in ("secret", "ca.pem"):
                shutil.copy(self.store / disk.name / folder / name, disk / folder)
            (disk / "client.conf").write_text(
                f'master = {masters or self.store.url}\ntls-ca = "{self.first}/security/ca.pem"\n'
                f'secret = "{self.first}/security/secret"\n')
        (self.top / "server.conf").write_text(f"dir = {self.first}/,{self.second}\n")

    def run_packaged(self, *args, **options):
        """Runs a command that finds the disks through server.conf, as with the package."""
        return run_larder(*args, variables={"LARDER_CONFIG_DIR": str(self.top)}, **options)

    def unmount_first_disk(self):
        shutil.rmtree(self.first)

    def empty_first_disk(self):
        shutil.rmtree(self.first)
        self.first.mkdir()

    def break_security_files(self):
        fail_reads(self.first / "security/ca.pem")
        fail_reads(self.first / "security/secret")

    def break_all_files(self):
        self.break_security_files()
        fail_reads(self.first / "client.conf")

    def test_status_works_without_the_first_disk(self):
        for fault in (self.unmount_first_disk, self.empty_first_disk, self.break_all_files,
                      self.break_security_files):
            with self.subTest(fault.__name__):
                self.copy_disks()
                fault()
                # The table shows that the store has responded, whether or not it is healthy yet.
                for finished in (self.run_packaged("status", exit_status=ANY),
                                 self.run_packaged("--store", self.first, "status", exit_status=ANY),
                                 run_larder("--store", self.second, "status", exit_status=ANY)):
                    self.assertIn("VOLUME", finished.stdout, finished)

    def test_without_server_conf_the_command_advises_another_disk(self):
        self.break_security_files()

        refusal = run_larder("--store", self.first, "status", exit_status=FAILURE)

        self.assertRegex(refusal.stderr,
                         re.escape("ca.pem could not be read (Input/output error)") + ".*another disk")

    def test_client_conf_may_list_more_masters_than_the_option_accepts(self):
        refusing = f"https://127.0.0.1:{free_port()}"  # Nothing listens there.
        self.copy_disks(masters=",".join([refusing, self.store.url] + [refusing] * 20))

        wait_for("the store is ready",
                 lambda: self.run_packaged("put", "k", data="v", exit_status=ANY).exit_status == 0, every=0.1)
        for command in (["get", "k"], ["ls"], ["stat", "k"], ["du"], ["status", "--json"], ["rm", "k"]):
            self.run_packaged(*command)
