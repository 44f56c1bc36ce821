"""`larder server` does not mistake disks that are not mounted for a new store.

host() returns a simulated machine with its own mounts, inside() runs a command there, and seen() gives the
path at which the test finds one of its files. start() waits for the banner that says that the store is up,
whereas run() waits for the program to exit. Both return the output.
"""

from command_runner import run_command
from harness import BIN, ROOT
from namespaces import NetworkTest
from supervised import ServerTest, wipe
from waiting import wait_for


class FstabTest(NetworkTest):
    def setUp(self):
        super().setUp()
        self.store = self.host()
        self.disk = self.store / "my disk"
        self.disk.mkdir()
        # The machine gets a private /etc, which need not have had an fstab.
        self.inside(self.store, "mount", "-t", "tmpfs", "none", "/etc")

    def list_in_fstab(self, point, options="nofail"):
        escaped = str(point).replace(" ", r"\040")
        self.store.seen("/etc/fstab").write_text(
            f"# comment\nUUID=1 / ext4 defaults 0 1\nUUID=2 none swap sw\nUUID=3 {escaped} ext4 {options}\n")

    def assert_refused_as_unmounted(self, *args):
        self.assert_refused(self.store, [*args, "--setup-only"],
                            f"{self.disk} is in /etc/fstab, but is not mounted")

    def test_a_new_directory(self):
        store = self.store
        (store / "link").symlink_to("my disk")

        # No spelling of the mount point or of the directory is accepted while nothing is mounted.
        for point in self.disk, f"{self.disk}/", store / "link":
            self.list_in_fstab(point)
            self.assert_refused_as_unmounted("my disk/larder")
        self.assert_refused_as_unmounted("my disk")
        self.assert_refused_as_unmounted("link/a/b")

        # A directory whose name only begins like the mount point is accepted. Its store cannot grow onto the
        # unmounted disk, and still starts after that refusal.
        store.run("my disk 2", "--setup-only")
        self.assert_refused_as_unmounted("my disk 2", "my disk/larder")
        store.run("my disk 2", "--setup-only")

        # Binding the mount point onto itself does not count as mounting the disk.
        self.inside(store, "mount", "--bind", self.disk, self.disk)  # systemd does this for ReadWritePaths=.
        self.assert_refused_as_unmounted("my disk/larder")
        self.inside(store, "mount", "-t", "tmpfs", "none", self.disk)
        self.assertNotIn("fstab", store.run("my disk/larder", "--setup-only"))

    def test_other_kinds_of_mounts(self):
        store = self.store
        self.list_in_fstab(self.disk)
        # A file system that is mounted further down is accepted.
        (self.disk / "inner").mkdir()
        self.inside(store, "mount", "-t", "tmpfs", "none", self.disk / "inner")
        store.run("my disk/inner/larder", "--setup-only")

        # A bind mount counts if fstab asks for one.
        (store / "source").mkdir()
        self.list_in_fstab(self.disk, "bind")
        self.assert_refused_as_unmounted("my disk/larder")
        self.inside(store, "mount", "--bind", store / "source", self.disk)
        store.run("my disk/larder", "--setup-only")

    def test_a_known_disk_is_mounted_late(self):
        store = self.store
        (store / "device").mkdir()
        self.list_in_fstab(self.disk, "bind")
        self.inside(store, "mount", "--bind", store / "device", self.disk)
        args = ["a", "my disk/larder", "--listen", "0.0.0.0"]
        store.start(*args)
        store.stop()

        # The empty mount point is not accepted as a replacement, and the store starts without it.
        self.inside(store, "umount", self.disk)
        self.assert_refused(store, ["a", "--replace", "my disk/larder"], "but is not mounted")
        self.assertIn(f"{self.disk}/larder is not mounted", store.start(*args))

        # The disk is used once it is mounted, and nothing was written below the mount point.
        self.inside(store, "mount", "--bind", store / "device", self.disk)
        store.await_banner(2)
        wait_for("both disks are up", lambda: [volume["state"] for volume in store.volumes()] == ["up"] * 2,
                 every=0.1, ignoring=OSError)
        self.assertEqual(list(self.disk.iterdir()), [])  # The mount is not visible from here.

    def test_a_store_below_a_bare_mount_point_still_starts(self):
        self.store.run("my disk/larder", "--setup-only")
        self.list_in_fstab(self.disk)
        self.assertIn("would hide the objects", self.store.run("my disk/larder", "--setup-only"))


class ServiceTest(ServerTest):
    def test_the_service_remembers_its_store(self):
        """The service's memory is the file state/has-store, which says that this machine has had a store."""
        store = self.local_machine()
        (store / "state").mkdir()
        (store / "server.conf").write_text(
            f"dir = {store / 'a'}\nlisten = {store.host}\nport = {store.port}\ns3 = off\nconsole = off\n"
            "setup-only = true\n")

        def start_service(**options):
            return run_command(ROOT + "/tools/package/start-server.sh", BIN + "/larder", store.top,
                               env={"STATE_DIRECTORY": store / "state"}, **options)

        store.run("a", "--setup-only")  # The store is older than the service's memory.
        self.assertNotIn("--state-file", start_service().stderr)
        start_service()

        # An empty disk becomes a new store only after the service's memory has been deleted.
        wipe(store / "a")
        self.assertIn(f"delete {store / 'state/has-store'}", start_service(exit_status=1).stderr)
        self.assertEqual(list((store / "a").iterdir()), [])
        (store / "state/has-store").unlink()
        start_service()
