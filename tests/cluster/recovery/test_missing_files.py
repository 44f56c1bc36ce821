"""The manual's procedure recovers last replicas from a disk that was given up, and nothing else."""
import os
import shutil

import procedures
from harness import file_path
from healing import HealingTest
from old_disks import RSYNC_STEPS
from waiting import wait_for

PAGE, HEADING = RSYNC_STEPS


class MissingFilesTest(HealingTest):
    def missing(self, c, status, *options):
        done = self.run_tool(c, status, "verify", "--missing-files", "--settle", "1ms", *options)
        return sorted(done.stdout.decode().splitlines())

    def follow(self, c, old, new):
        fill = {"OLD": old, "DIR": new.dir, "ASIDE": c.path("aside")}
        procedures.run(c, PAGE, HEADING, fill, findings=True)
        return c.larder("verify", "--missing-files").stderr.decode()

    def test_a_disk_that_was_given_up(self):
        c = self.new_cluster(volumes=1, subvolumes=1, master_options=["--grace", "0s", "--overwrite"])
        old = c.volumes[0]
        values = self.fill(c, 4) | {"/heal/3": b"second", "/???": b"slash", "/" + "long" * 100: b"long",
                                    "/large": os.urandom(2 << 20)}
        for key in list(values)[3:]:
            self.soon(lambda key=key: c.put(key, values[key]), 201, 204)
        self.soon(lambda: c.request("UNLINK", "/heal/2"), 204)
        c.settle()
        self.assertEqual(self.missing(c, 0), [])
        new = c.new_volume()
        self.run_tool(c, 0, "add-volume", new.address)
        old.stop()
        self.wait_state(c, old, "down")
        files = sorted(c.files(old))
        self.assertEqual(self.missing(c, 2), [])
        self.assertEqual(self.missing(c, 1, "--without", old.address), files)

        self.run_tool(c, 0, "remove-volume", "--lost", "--yes", old.address)
        for key in "/heal/0", "/heal/1":
            self.soon(lambda key=key: c.delete(key), 204)
            wait_for("the deletion has left no trace", lambda key=key: not c.record(key))
            files.remove(file_path(key)[1:])
        del values["/heal/0"], values["/heal/2"]
        values["/heal/1"] = b"rewritten"
        self.soon(lambda: c.put("/heal/1", b"rewritten"), 201)
        self.expect(c.get("/large"), 503)
        old.start()  # Its files do not count merely because its server responds.
        self.assertEqual(self.missing(c, 1), files)
        said = self.run_tool(c, 1, "verify", "--settle", "1ms").stdout.decode()
        self.assertRegex(said, "missing +/large on " + old.address)
        self.run_tool(c, 2, "verify", "--missing-files", "--repair")

        self.assertIn("larder: 0 keys that cannot be read\n", self.follow(c, old.dir, new))
        self.assertEqual(sorted(c.list()["keys"]), sorted(values))
        self.assertEqual(c.list(what="unlinked")["keys"], ["/heal/2"])
        for key, value in values.items():
            self.assertEqual(self.expect(c.get(key), 200).body, value)
        self.verify(c)

    def test_a_deleted_predecessor_does_not_stay(self):
        c = self.new_cluster(volumes=1, subvolumes=1, master_options=["--grace", "0s"])
        lost, path = c.volumes[0], file_path("/key")
        self.soon(lambda: c.put("/key", b"before"), 201)
        os.makedirs(os.path.dirname(c.path("old") + path))
        shutil.copy2(lost.dir + path, c.path("old") + path)

        # The key is deleted and reused, and the new object is then lost with its volume.
        self.soon(lambda: c.delete("/key"), 204)
        wait_for("the deletion has left no trace", lambda: not c.record("/key"))
        self.soon(lambda: c.put("/key", b"second"), 201)
        new = c.new_volume()
        self.run_tool(c, 0, "add-volume", new.address)
        lost.stop()
        self.run_tool(c, 0, "remove-volume", "--lost", "--yes", lost.address)

        # The old disk's file is set aside, because it belongs to the deleted object.
        self.assertIn("1 key that cannot be read", self.follow(c, c.path("old"), new))
        self.assertFalse(c.files(new))
        self.assertTrue(os.path.exists(c.path("aside") + path))
