"""`larder server`: adding, moving and removing disks, and the directories that it refuses.

Arguments such as "a" and "b" are the directories of disks, and `store / "a"` is such a directory's path. The
first disk of a new store gets the index. start() and restart() return the output of the start. holds()
returns those of the keys of which a disk has a replica. record() reads members.json, in which a machine
remembers its store, disks and volumes.
"""
import os
import pathlib
import shutil
import signal
import time

from command_runner import ANY, run_command
from harness import ROOT
from namespaces import NetworkTest
from supervised import Endpoint, ServerTest, objects, wipe
from timing import has_speed_limit, real_timeouts, speed_limit
from waiting import wait_for

DISKS = ["a", "b", "c"]
GIB_PER_TIB = 1024


class DisksTest(ServerTest):
    def test_the_replicas_follow_as_disks_are_added_and_given_up(self):
        store = self.local_machine()
        store.start("a")
        stored = self.fill(store, objects(40))

        # Each new disk adds a replica, up to three.
        self.assertIn("2 disks and 2 replicas", store.restart("a", "b"))
        self.await_replicas(store, ["a", "b"], stored)
        self.assertIn("3 disks and 3 replicas", store.restart("a", "b", "c"))
        self.await_replicas(store, ["a", "b", "c"], stored)

        # A fourth disk gets its share of the objects only when the store is rebalanced.
        self.assertIn("4 disks and 3 replicas", store.restart("d", "c", "b", "a", "--no-rebalance"))
        store.run_larder("repair", "--wait")
        self.assertEqual(store.holds("d", stored), set())
        store.restart("a", "b", "c", "d")
        wait_for("the rebalance has finished", lambda: "needs_rebalance" not in store.record(),
                 ignoring=OSError)
        self.assertGreater(len(store.holds("d", stored)), 15)  # Its share is about 30 of the 40.
        self.assert_readable(store, stored)

        # "b" is given up after a drain.
        volume_of_b = store.record()["disks"][1]["name"]
        store.run_larder("drain", "--wait", volume_of_b)
        self.assertIn("3 disks and 3 replicas", store.restart("a", "c", "d", "--forget", "b"))
        self.await_replicas(store, ["a", "c", "d"], stored)

        # "d" is given up without a drain. The number of replicas falls only on request.
        self.assertIn("2 disks and 3 replicas", store.restart("a", "c", "--forget", "d"))
        self.assertIn("one more directory for 'larder server'",
                      store.run_larder("status", exit_status=ANY).stdout)
        self.assert_readable(store, stored)
        self.assertIn("2 disks and 2 replicas", store.restart("a", "c", "--replicas", "2"))
        self.fill(store, objects(2, "/later/"))

    def test_the_script_in_the_manual_finds_the_current_file_of_every_key(self):
        store = self.local_machine()
        store.start("a")

        def put(key, data):
            (store / "input").write_bytes(data)
            store.run_larder("put", "--raw", key, store / "input")

        long_key = "/" + "long" * 100  # It is too long for one file name.
        put("/photo", b"old")
        put("/a/ab?cd", b"slash")  # The base64 of this key has a slash.
        put(long_key, b"long")
        put("/photo", b"new")
        store.stop()

        page = pathlib.Path(ROOT, "tools/manual/internals/larder-by-hand.7.md").read_text()
        section = page.split("## Read objects without larder")[1]
        script = section.split("```sh")[1].split("```")[0]
        output = run_command("sh", "-c", script.replace("DIR", "a"), cwd=store.top).stdout

        found = {}
        for path, key in sorted(line.split() for line in output.splitlines()):
            found[key] = (store / "a/volume" / path).read_bytes()
        self.assertEqual(found, {"/photo": b"new", "/a/ab?cd": b"slash", long_key: b"long"})

    def test_renamed_disks_are_recognized_and_one_can_be_left_out(self):
        store = self.local_machine()
        store.start("a", "b", "c")
        stored = self.fill(store, objects(10))
        store.stop()

        # The disks are recognized at other paths, and in another order.
        (store / "a").rename(store / "moved")
        (store / "b").rename(store / "a")
        self.assertIn("3 disks and 3 replicas", store.start("c/", "./a", "moved"))
        self.assertEqual(store.home, store / "moved")  # The banner advises this directory for --store.
        self.assert_readable(store, stored)

        # A disk that was left out catches up when it returns.
        self.assertIn("NOT IN USE", store.restart("a", "c", "moved", "--without", "c"))
        self.assertEqual(store.admin("status")["replicas"], 3)
        stored |= self.fill(store, objects(5, "/later/"))
        self.assert_readable(store, stored)
        store.restart("a", "c", "moved")
        self.await_replicas(store, ["c"], stored)

    @real_timeouts
    @has_speed_limit
    def test_the_status_explains_disks_that_fail_while_the_store_runs(self):
        store = self.local_machine()
        store.start("a", "b", "c")
        self.fill(store, objects(1))

        # The status does not wait long for volume servers that hang.
        frozen = [store.parts()["b"], store.parts()["c"]]  # These are process IDs.
        try:
            for pid in frozen:
                os.kill(pid, signal.SIGSTOP)
            began = time.monotonic()
            store.run_larder("status", exit_status=ANY)
            speed_limit("seconds for a status with two frozen volumes", time.monotonic() - began, 8)
        finally:
            for pid in frozen:
                os.kill(pid, signal.SIGCONT)

        # It names a disk that has vanished, and says how to replace it.
        wipe(store / "b")
        wait_for("the disk is down", lambda: "but 1 disk is down" in store.admin("status")["verdict"],
                 every=0.1, ignoring=OSError)
        self.assertRegex(store.run_larder("status", exit_status=1).stdout,
                         r"(?s)server is running.*larder disk replace DIR.*larder disk remove DIR.*"
                         r":\d+ is /\S+/b/volume on \S+.*"
                         r":\d+ +disk-down +larder .*\n  \(its disk\) +down")

        # When the disk with the index vanishes too, the status and every write name that cause.
        wipe(store / "a")
        store.home = store / "c"  # run_larder() passes this directory as --store.
        self.assertRegex(store.run_larder("status", exit_status=1).stdout,
                         "^writes are refused: the index dir.* is missing")
        wait_for("a write names the cause", lambda: b"/index) is" in store.request("PUT", "/k", b"x").body,
                 every=0.1, ignoring=OSError)
        # The write fails at the index (500) until the master notices that too few disks are left (503).
        self.assertRegex(store.run_larder("put", "/k", "-", data=b"x", exit_status=1).stderr,
                         r"with 50[03] .* is missing.*larder-recovery\(7\)")

    def test_an_access_key_creates_its_own_bucket(self):
        store = self.local_machine()
        store.start("a")
        store.run_larder("key", "add", "root", "--permissions", "admin")

        added = store.run_larder("key", "add", "shop", "--bucket", "invoices")
        self.assertRegex(added.stderr, "creates no bucket.*aws s3 mb")

        secret_key = added.stdout.split("Secret key:")[1].split()[0]
        shop = Endpoint(store.settings["s3"], ("shop", secret_key))
        wait_for("the key is in force",
                 lambda: shop.get("/other").status == 403 and shop.put("/invoices").status == 200,
                 every=0.1, ignoring=OSError)
        self.expect(shop.get("/invoices"), 200)

    def stopped_store(self):
        """Returns a stopped store with the disks in DISKS."""
        store = self.local_machine()
        store.start(*DISKS)
        store.stop()
        return store

    def test_a_wrong_list_of_directories_is_refused(self):
        store = self.stopped_store()
        self.assertIn("directories are ready", store.run("foreign", "--setup-only"))
        shutil.copytree(store / "b", store / "copy")
        (store / "used").mkdir()
        (store / "used/letter").write_text("not an object")

        cases = {
            "a disk is left out": ("a b", "is not among the directories"),
            "the disk with the index is left out": ("b c", "is not among the directories"),
            "a new directory stands in for a disk": ("a b new", "is not among the directories"),
            "a disk of another store": ("a b c foreign", "different stores"),
            "a directory with other files": ("a b c used", "is not empty"),
            "a copy of a disk": ("a b c copy", "copies of one disk"),
            "a directory inside a disk": ("a b c a/inner", "inside the other"),
            "running without the index": ("a b c --without a", "holds the index"),
            "forgetting a listed disk": ("a b c --forget c", "still listed"),
            "a needless replacement": ("a b c --replace new", "no disk of this machine is missing"),
            "only a replacement": ("--replace new", "nothing to refill them from"),
            "a range in MinIO's syntax": ("a b c e{1...4}", "no quotes: e{1..4}"),
            "the directory of a volume": ("a b c/volume", "separately started"),
        }
        for case, (arguments, message) in cases.items():
            with self.subTest(case):
                self.assert_refused(store, arguments.split(), message)

    def test_a_missing_index_is_refused(self):
        store = self.stopped_store()
        (store / "a/index").rename(store / "index")
        self.assert_refused(store, DISKS, "a/index is missing")

    def test_a_truncated_or_newer_record_is_refused(self):
        store = self.stopped_store()
        path = store / "b/members.json"
        record = path.read_text()

        path.write_text(record[:50])
        self.assert_refused(store, DISKS, "corrupt")

        path.write_text(record.replace('"format":1', '"format":4'))
        self.assert_refused(store, DISKS, "newer")

    def test_a_lost_disk_must_be_replaced_and_cannot_return_afterwards(self):
        store = self.stopped_store()
        shutil.copytree(store / "b", store / "copy")

        wipe(store / "b")
        self.assert_refused(store, [*DISKS, "--setup-only"], "but it is empty")
        (store / "b").rmdir()
        self.assert_refused(store, [*DISKS, "--setup-only"], "but it does not exist")

        store.run("a", "c", "--replace", "b", "--setup-only")
        self.assert_refused(store, [*DISKS, "copy"], "has been replaced or forgotten")
        unwrapped_output = " ".join(store.output().split())
        self.assertIn("only after you have run 'larder recover DIR'", unwrapped_output)


class FileSystemsTest(NetworkTest):
    def machine_with_disks(self, **sizes):
        """Returns a machine at 10.9.0.1, on which each named directory is a file system of that size."""
        store = self.host()
        for name, size in sizes.items():
            (store / name).mkdir()
            self.inside(store, "mount", "-t", "tmpfs", "-o", "size=" + size, "none", store / name)
        return store

    def test_weights_follow_the_sizes(self):
        store = self.machine_with_disks(a="1g", b="2g", c="4g")
        self.assertIn("same file system", store.start("a", "b", "c/one", "c/two", "--listen", "0.0.0.0"))

        # A weight is a size in TiB. The two directories on "c" share that disk's 4 GiB. The volumes have
        # the ports from 3001 on, in the order of their directories.
        gibibytes = {volume["address"]: round(volume["weight"] * GIB_PER_TIB) for volume in store.volumes()}
        self.assertEqual(gibibytes,
                         {"10.9.0.1:3001": 1, "10.9.0.1:3002": 2, "10.9.0.1:3003": 2, "10.9.0.1:3004": 2})

    def test_the_store_starts_despite_a_full_or_read_only_disk_without_the_index(self):
        store = self.machine_with_disks(a="256m", b="256m", c="256m")
        args = ["a", "b", "c", "--listen", "0.0.0.0"]
        store.start(*args)
        stored = self.fill(store, objects(5))
        store.stop()

        # A full disk prevents the start only if it has the index.
        for disk in ("a", "b"):
            # cat must fail, because it writes until the disk is full.
            self.inside(store, "sh", "-c", '! cat /dev/zero > "$0"', store / disk / "filler")
        self.assertIn("index has no space left", store.run(*args, status=1))
        self.inside(store, "rm", store / "a/filler")
        # The new zone makes the store write members.json, which fails on "b".
        self.assertIn("cannot write", store.start(*args, "--zone", "changed"))
        self.assert_readable(store, stored)
        store.stop()

        # A read-only disk counts as missing until it is writable again.
        self.inside(store, "rm", store / "b/filler")
        self.inside(store, "mount", "-o", "remount,ro", store / "c")
        self.assertIn(f"{store / 'c'} is read-only", store.start(*args))
        stored |= self.fill(store, objects(2, "/later/"))
        self.assert_readable(store, stored)
        self.inside(store, "mount", "-o", "remount,rw", store / "c")
        # Only the first of the two banners lists the disk as missing.
        self.assertEqual(store.await_banner(count=2).count("MISSING"), 1)
