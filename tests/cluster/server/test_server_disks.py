"""`larder server`: adding, moving and removing disks, and the directories that it refuses.

Arguments such as "a" and "b" are the directories of disks, and `store / "a"` is such a directory's path. A
string such as "abc" stands for three disks. The first disk of a new store gets the index. holds() returns
those of the keys of which a disk has a replica. record() reads members.json, in which a machine remembers its
store, disks and volumes.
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


class DisksTest(ServerTest):
    def test_growing_and_shrinking(self):
        store = self.local_machine()
        store.start("a")
        stored = self.fill(store, objects(40))

        # Each new disk adds a replica, up to three.
        for disks in ("ab", "abc"):
            self.assertIn(f"{len(disks)} disks and {len(disks)} replicas", store.restart(*disks))
            self.await_replicas(store, disks, stored)

        # A fourth disk gets its share of the objects only when the store is rebalanced.
        self.assertIn("4 disks and 3 replicas", store.restart("d", "c", "b", "a", "--no-rebalance"))
        store.run_larder("repair", "--wait")
        self.assertEqual(store.holds("d", stored), set())
        store.restart("a", "b", "c", "d")
        wait_for("the rebalance has finished", lambda: "needs_rebalance" not in store.record(),
                 ignoring=OSError)
        self.assertGreater(len(store.holds("d", stored)), 15)  # Its share is about 30 of the 40.
        self.assert_readable(store, stored)

        # Disks are given up, with and without a drain. The number of replicas falls only on request.
        name = store.record()["disks"][1]["name"]  # This is the volume of "b".
        store.run_larder("drain", "--wait", name)
        self.assertIn("3 disks and 3 replicas", store.restart("a", "c", "d", "--forget", "b"))
        self.await_replicas(store, "acd", stored)
        self.assertIn("2 disks and 3 replicas", store.restart("a", "c", "--forget", "d"))
        self.assertIn("one more directory for 'larder server'",
                      store.run_larder("status", exit_status=ANY).stdout)
        self.assert_readable(store, stored)
        self.assertIn("2 disks and 2 replicas", store.restart("a", "c", "--replicas", "2"))
        self.fill(store, objects(2, "/later/"))

    def test_reading_objects_without_larder(self):
        store = self.local_machine()
        store.start("a")
        # The second key has a slash in base64, and the third is too long for one file name.
        stored = {"/photo": b"old", "/a/ab?cd": b"slash", "/" + "long" * 100: b"long"}
        for key, data in [*stored.items(), ("/photo", b"new")]:
            (store / "input").write_bytes(data)
            store.run_larder("put", "--raw", key, store / "input")
            stored[key] = data
        store.stop()

        # The manual's script finds the current file of every key.
        page = pathlib.Path(ROOT, "tools/manual/internals/larder-by-hand.7.md").read_text()
        script = page.split("## Read objects without larder")[1].split("```sh")[1].split("```")[0]
        output = run_command("sh", "-c", script.replace("DIR", "a"), cwd=store.top).stdout
        files = sorted(line.split() for line in output.splitlines())
        self.assertEqual({key: (store / "a/volume" / path).read_bytes() for path, key in files}, stored)

    def test_other_paths_and_running_without_a_disk(self):
        store = self.local_machine()
        store.start("a", "b", "c")
        stored = self.fill(store, objects(10))
        store.stop()

        # The disks are recognized at other paths, and in another order.
        (store / "a").rename(store / "moved")
        (store / "b").rename(store / "a")
        self.assertIn("3 disks and 3 replicas", store.start("c/", "./a", "moved"))
        self.assertEqual(store.home, store / "moved")
        self.assert_readable(store, stored)

        # A disk that was left out catches up when it returns.
        self.assertIn("NOT IN USE", store.restart("a", "c", "moved", "--without", "c"))
        self.assertEqual(store.admin("status")["replicas"], 3)
        stored |= self.fill(store, objects(5, "/later/"))
        self.assert_readable(store, stored)
        store.restart("a", "c", "moved")
        self.await_replicas(store, "c", stored)

    @real_timeouts
    @has_speed_limit
    def test_disks_that_fail_while_the_store_runs(self):
        store = self.local_machine()
        store.start("a", "b", "c")
        self.fill(store, objects(1))

        # The status does not wait long for volume servers that hang.
        frozen = [store.parts()[disk] for disk in "bc"]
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
                         r"(?s)server is running.*larder disk replace DIR.*--replace DIR.*"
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

    def test_a_key_creates_its_own_bucket(self):
        store = self.local_machine()
        store.start("a")
        store.run_larder("key", "add", "root", "--permissions", "admin")
        text = store.run_larder("key", "add", "shop", "--bucket", "invoices").output
        self.assertRegex(text, "creates no bucket.*aws s3 mb")
        shop = Endpoint(store.settings["s3"], ("shop", text.split("Secret key:")[1].split()[0]))
        wait_for("the key is in force",
                 lambda: shop.get("/other").status == 403 and shop.put("/invoices").status == 200,
                 every=0.1, ignoring=OSError)
        self.expect(shop.get("/invoices"), 200)

    def test_refused_directories(self):
        store = self.local_machine()
        self.assertIn("directories are ready", store.run("foreign", "--setup-only"))
        store.start("a", "b", "c")
        store.stop()

        shutil.copytree(store / "b", store / "copy")
        (store / "used").mkdir()
        (store / "used/letter").write_text("not an object")
        # The first three rows leave out a disk of the store. "foreign" is the disk of another store.
        for args, message in (("a b", "is not among the directories"),
                              ("b c", "is not among the directories"),
                              ("a b new", "is not among the directories"),
                              ("a b c foreign", "different stores"), ("a b c used", "is not empty"),
                              ("a b c copy", "copies of one disk"), ("a b c a/inner", "inside the other"),
                              ("a b c --without a", "holds the index"),
                              ("a b c --forget c", "still listed"),
                              ("a b c --replace new", "no disk of this machine is missing"),
                              ("--replace new", "nothing to refill them from"),
                              ("a b c e{1...4}", "no quotes: e{1..4}"),
                              ("a b c/volume", "separately started")):
            with self.subTest(args):
                self.assert_refused(store, args.split(), message)

        # The index is missing.
        (store / "a/index").rename(store / "index")
        self.assert_refused(store, "abc", "a/index is missing")
        (store / "index").rename(store / "a/index")

        # A disk's record is truncated, or comes from a newer release.
        record = (store / "b/members.json").read_text()
        for text, message in ((record[:50], "corrupt"),
                              (record.replace('"format":1', '"format":4'), "newer")):
            (store / "b/members.json").write_text(text)
            self.assert_refused(store, "abc", message)

        # A disk is empty, and then missing.
        wipe(store / "b")
        self.assert_refused(store, ["a", "b", "c", "--setup-only"], "but it is empty")
        (store / "b").rmdir()
        self.assert_refused(store, ["a", "b", "c", "--setup-only"], "but it does not exist")

        # A copy of a replaced disk does not return.
        store.run("a", "c", "--replace", "b", "--setup-only")
        self.assert_refused(store, ["a", "b", "c", "copy"], "has been replaced or forgotten")
        self.assertIn("only after you have run 'larder recover DIR'",
                      " ".join(store.output().split()))


class FileSystemsTest(NetworkTest):
    def machine_with_disks(self, **sizes):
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
        weights = {volume["address"]: volume["weight"] for volume in store.volumes()}
        self.assertEqual([round(weights[f"10.9.0.1:{port}"] * 1024) for port in range(3001, 3005)],
                         [1, 2, 2, 2])

    def test_a_full_and_a_read_only_disk(self):
        store = self.machine_with_disks(a="256m", b="256m", c="256m")
        args = ["a", "b", "c", "--listen", "0.0.0.0"]
        store.start(*args)
        stored = self.fill(store, objects(5))
        store.stop()

        # A full disk prevents the start only if it has the index.
        for disk in "ab":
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
        self.assertEqual(store.await_banner(2).count("MISSING"), 1)
