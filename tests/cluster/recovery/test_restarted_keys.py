"""A restore keeps what was written to a key after its deletion, whatever the clocks said."""
import os
import shutil

from clocks import Clock
from s3 import S3Test, files_of, with_endpoint
from tool_cases import BackupTest


class RestartedKeys(S3Test, BackupTest):
    def start(self, governed):
        self.c = c = self.new_cluster(**with_endpoint(volumes=1), start=False)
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
