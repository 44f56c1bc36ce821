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
    """`store` is a machine without a store yet, and `disk` is its empty mount point "my disk"."""

    def setUp(self):
        super().setUp()
        self.store = self.host()
        self.disk = self.store / "my disk"
        self.disk.mkdir()
        # The machine gets a private /etc, which need not have had an fstab.
        self.inside(self.store, "mount", "-t", "tmpfs", "none", "/etc")

    def list_in_fstab(self, point, options="nofail"):
        """Replaces the machine's fstab with one that lists this mount point after some unrelated lines."""
        escaped = str(point).replace(" ", r"\040")
        self.store.seen("/etc/fstab").write_text(
            f"# comment\nUUID=1 / ext4 defaults 0 1\nUUID=2 none swap sw\nUUID=3 {escaped} ext4 {options}\n")

    def list_link_in_fstab(self):
        """Lists the mount point under the name "link", which is a symbolic link to it."""
        (self.store / "link").symlink_to("my disk")
        self.list_in_fstab(self.store / "link")

    def assert_refused_as_unmounted(self, *args):
        self.assert_refused(self.store, [*args, "--setup-only"],
                            f"{self.disk} is in /etc/fstab, but is not mounted")

    def test_no_spelling_of_an_unmounted_mount_point_is_accepted(self):
        (self.store / "link").symlink_to("my disk")
        spellings = {"plain": self.disk, "trailing slash": f"{self.disk}/", "link": self.store / "link"}

        for name, point in spellings.items():
            with self.subTest(name):
                self.list_in_fstab(point)
                self.assert_refused_as_unmounted("my disk/larder")

    def test_no_spelling_of_a_directory_on_an_unmounted_disk_is_accepted(self):
        self.list_link_in_fstab()

        self.assert_refused_as_unmounted("my disk")
        self.assert_refused_as_unmounted("link/a/b")

    def test_a_store_beside_the_mount_point_starts_but_cannot_grow_onto_it(self):
        self.list_link_in_fstab()

        # This directory's name only begins like the mount point's.
        self.store.run("my disk 2", "--setup-only")
        self.assert_refused_as_unmounted("my disk 2", "my disk/larder")

        # The store still starts after that refusal.
        self.store.run("my disk 2", "--setup-only")

    def test_binding_the_mount_point_onto_itself_does_not_count_as_mounting(self):
        self.list_link_in_fstab()

        # systemd does this for ReadWritePaths=.
        self.inside(self.store, "mount", "--bind", self.disk, self.disk)
        self.assert_refused_as_unmounted("my disk/larder")

        # A real file system on top of that does count.
        self.inside(self.store, "mount", "-t", "tmpfs", "none", self.disk)
        output = self.store.run("my disk/larder", "--setup-only")
        self.assertNotIn("fstab", output)

    def test_a_file_system_below_the_unmounted_mount_point_is_accepted(self):
        self.list_in_fstab(self.disk)
        (self.disk / "inner").mkdir()
        self.inside(self.store, "mount", "-t", "tmpfs", "none", self.disk / "inner")

        self.store.run("my disk/inner/larder", "--setup-only", status=0)

        # That file system does not count for a directory beside it, even if fstab asks for a bind mount.
        self.list_in_fstab(self.disk, options="bind")
        self.assert_refused_as_unmounted("my disk/larder")

    def test_a_bind_mount_counts_if_fstab_asks_for_one(self):
        (self.store / "source").mkdir()
        self.list_in_fstab(self.disk, options="bind")
        self.assert_refused_as_unmounted("my disk/larder")

        self.inside(self.store, "mount", "--bind", self.store / "source", self.disk)

        self.store.run("my disk/larder", "--setup-only", status=0)

    def test_a_known_disk_is_used_when_it_is_mounted_after_the_start(self):
        store = self.store
        (store / "device").mkdir()
        self.list_in_fstab(self.disk, options="bind")
        self.inside(store, "mount", "--bind", store / "device", self.disk)
        args = ["a", "my disk/larder", "--listen", "0.0.0.0"]
        store.start(*args)
        store.stop()

        # The empty mount point is not accepted as a replacement, and the store starts without it.
        self.inside(store, "umount", self.disk)
        self.assert_refused(store, ["a", "--replace", "my disk/larder"], "but is not mounted")
        banner = store.start(*args)
        self.assertIn(f"{self.disk}/larder is not mounted", banner)

        # The disk is used once it is mounted, and nothing was written below the mount point.
        self.inside(store, "mount", "--bind", store / "device", self.disk)
        store.await_banner(count=2)  # The store restarts its programs, and prints the banner again.
        wait_for("both disks are up", lambda: [volume["state"] for volume in store.volumes()] == ["up"] * 2,
                 every=0.1, ignoring=OSError)
        self.assertEqual(list(self.disk.iterdir()), [])  # The mount is not visible from here.

    def test_a_store_below_a_bare_mount_point_still_starts(self):
        self.store.run("my disk/larder", "--setup-only")
        self.list_in_fstab(self.disk)

        output = self.store.run("my disk/larder", "--setup-only")

        self.assertIn("would hide the objects", output)


class ServiceTest(ServerTest):
    def test_options_for_one_start_are_refused_in_a_file(self):
        store = self.local_machine()
        store.run("a", "b", "--setup-only")
        wipe(store / "b")  # An unmounted disk looks the same.

        for line in "replace = b", "allow-loss":
            with self.subTest(line):
                (store / "server.conf").write_text(f"dir = a,b\n{line}\n")
                self.assert_refused(store, ["--config", "server.conf"],
                                    "cannot be set in a configuration file", status=2)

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
        self.assertNotIn("--state-file", store.start("a", "--state-file", store / "state/has-store"))
        store.stop()
        start_service()

        # An empty disk becomes a new store only after the service's memory has been deleted.
        wipe(store / "a")
        self.assertIn(f"delete {store / 'state/has-store'}", start_service(exit_status=1).stderr)
        self.assertEqual(list((store / "a").iterdir()), [])
        (store / "state/has-store").unlink()
        start_service()
