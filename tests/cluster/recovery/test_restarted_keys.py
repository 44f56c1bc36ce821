"""A restore keeps what was written to a key after its deletion, whatever the clocks said."""
import os
import shutil

from clocks import Clock
from harness import SLOW, poll
from s3 import S3Test, files_of, with_endpoint
from tool_cases import BackupTest

HIDDEN = ": a file that is not served may be newer"


class RestartedKeys(S3Test, BackupTest):
    def start(self, governed, **options):
        self.c = c = self.new_cluster(**with_endpoint(volumes=1, **options), start=False)
        self.clock = Clock(c.path("clock"))
        self.clock.govern(governed(c))
        c.volumes[0].start()
        c.start_master()
        self.enter(c.master)

    def write(self, key, *values):
        for value in values:
            self.ok(self.s3.put(key, value))

    def back_up_and_delete(self, *keys):
        self.c.settle()
        backup, _ = self.backup(self.c)
        for key in keys:
            self.expect(self.s3.delete(key), 204)
        self.c.settle()
        return backup

    def check_restore(self, backup, *keys, status=0):
        self.c.settle()
        self.lose_index(self.c)
        self.start_restored(self.c, backup)
        self.repair(self.c, status=status)
        self.verify(self.c)
        for key in keys:
            self.has(key, b"last")

    def test_the_masters_clock_was_ahead_for_one_overwrite(self):
        self.start(lambda c: c.master)
        key = self.b + "/k"
        self.write(key, b"first")
        self.clock.shift(600)
        self.write(key, b"second")
        self.c.settle()
        self.clock.shift(0)
        backup = self.back_up_and_delete(key)
        self.write(key, b"third", b"last")
        self.check_restore(backup, key)

    def test_a_restored_index_does_not_serve_the_earlier_object(self):
        self.c = c = self.store(volumes=2, replicas=2)
        gone, left = keys = self.b + "/gone", self.b + "/left"
        for key in keys:
            self.write(key, b"first", b"second")
        c.settle()
        path = max(files_of(c, left), key=len)
        shutil.copy2(path, c.path("second"))
        backup = self.back_up_and_delete(*keys)
        for key in keys:
            self.write(key, b"last")
        self.lose_index(c)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        shutil.copy2(c.path("second"), path)
        self.start_restored(c, backup)
        for key in (gone, left):
            self.expect(c.get(key), 503)
            self.expect(self.s3.get(key), 503)

    def test_the_volumes_clock_is_slow(self):
        self.start(lambda c: c.volumes[0])
        self.clock.shift(-600)
        overwritten, unlinked = self.b + "/overwritten", self.b + "/unlinked"
        self.write(overwritten, b"first", b"second")
        self.write(unlinked, b"first")
        self.expect(self.c.request("UNLINK", unlinked), 204)
        backup = self.back_up_and_delete(overwritten, unlinked)
        for key in (overwritten, unlinked):
            self.write(key, b"last")
        self.check_restore(backup, overwritten, unlinked, status=1)

    def rewrite(self, dated, backdated):
        """Stores both keys again. Not even the master's time shows that the second object is new."""
        for key in dated, backdated:
            self.write(key, b"last")
        for path in files_of(self.c, backdated):
            os.utime(path, (1e9, 1e9))

    def restore_and_reconcile(self, backup, status, *options):
        self.lose_index(self.c)
        self.start_restored(self.c, backup)
        return self.run_tool(self.c, status, "verify", "--repair", *options).stderr.decode()

    def add_volume(self):
        volume = self.c.new_volume()
        self.run_tool(self.c, 0, "add-volume", volume.address)
        return volume

    def test_an_unlinked_object_is_stored_again_with_a_slow_clock(self):
        self.start(lambda c: c.volumes[0])
        self.clock.shift(-600)
        dated, backdated, untouched = keys = [self.b + name for name in ("/a", "/b", "/c")]
        for key in keys:
            self.write(key, b"last")
            self.expect(self.c.request("UNLINK", key), 204)
        backup = self.back_up_and_delete(dated, backdated)
        self.rewrite(dated, backdated)
        said = self.restore_and_reconcile(backup, 1)
        self.has(dated, b"last")
        self.assertIn(backdated + HIDDEN, said)
        self.assertNotIn(untouched, said)
        self.expect(self.c.get(untouched), 404)

    def test_a_slow_clock_and_a_volume_that_is_left_out(self):
        """The backup lists generation 0 as garbage, and the new objects get that generation."""
        self.start(lambda c: c.volumes[0], replicas=1)
        c = self.c
        self.clock.shift(-600)
        dated, backdated = keys = self.b + "/a", self.b + "/b"
        for key in keys:
            self.write(key, b"first")
        c.volumes[0].stop()
        for key in keys:
            self.expect(c.delete(key), 503)
        backup, _ = self.backup(c)
        c.volumes[0].start()
        poll("the deletions have ended", 30 * SLOW, lambda: not any(map(c.record, keys)))
        self.rewrite(*keys)
        said = self.restore_and_reconcile(backup, 1, "--without", self.add_volume().address)
        c.settle()
        self.has(dated, b"last")
        self.assertIn(backdated + HIDDEN, said)
        self.expect(c.get(backdated), 404)
        self.assertTrue(files_of(c, backdated))

    def test_the_new_object_is_only_on_a_volume_that_is_left_out(self):
        self.c = c = self.store(volumes=2, replicas=1)
        key = self.b + "/k"
        self.write(key, b"first")
        holder = c.volume_of(c.record(key)["volumes"][0])
        holder.stop()
        self.expect(c.delete(key), 204)
        backup, _ = self.backup(c)
        holder.start()
        poll("the deletion has ended", 30 * SLOW, lambda: not c.record(key))
        self.write(key, b"last")
        self.assertIn(key + HIDDEN, self.restore_and_reconcile(backup, 1, "--without", holder.address))
        c.settle()
        self.repair(c, "--adopt")
        self.has(key, b"last")

    def test_a_deleted_object_on_an_older_disk_does_not_erase_its_successor(self):
        self.c = c = self.store(volumes=1)
        key = self.b + "/k"
        self.write(key, b"first", b"second")
        c.settle()
        [old] = files_of(c, key)
        shutil.copy2(old, c.path("second"))
        self.back_up_and_delete(key)
        self.write(key, b"last")
        [new] = files_of(c, key)
        self.lose_index(c)
        shutil.copy2(c.path("second"), old)
        done = self.run_tool(c, 1, "rebuild", "--db", c.path("index"), "--replicas", "1",
                             "--subvolumes", str(c.subvolumes), "--volumes", c.volumes[0].address)
        c.start_master()
        c.settle()
        self.assertIn(new, files_of(c, key))
        self.assertIn(key + HIDDEN, done.stderr.decode())
