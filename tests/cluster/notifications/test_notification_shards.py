"""A key's sequencer rises across an upgrade, and when the key moves between shards."""
import threading
from concurrent.futures import ThreadPoolExecutor

from harness import build_release, from_release
from receivers import Receiver, targets_file
from shards import ShardsTest
from tool_cases import BackupTest

KEYS = ["/photos/%d" % number for number in range(12)]


class Sequencers(ShardsTest, BackupTest):
    def setUp(self):
        super().setUp()
        self.receiver, self.rounds = Receiver(self), 0
        options = ["--overwrite", "--webhooks", targets_file(app=self.receiver)]
        self.c = self.new_store(volumes=1, subvolumes=1, master_options=options)
        done = self.c.larder("bucket", "photos", "--create", "--notify", "app")
        self.assertEqual(done.returncode, 0, done)

    def write(self):
        """An object's size tells in which round it was written."""
        self.rounds += 1
        for key in KEYS:
            self.soon(lambda key=key: self.c.put(key, "v" * self.rounds), 201)

    def write_during(self, move, *args):
        moved = threading.Event()

        def keep_writing():
            for _ in range(100):
                if not moved.is_set():
                    self.write()
        with ThreadPoolExecutor(1) as thread:
            writing = thread.submit(keep_writing)
            result = move(*args)
            moved.set()
        writing.result()
        self.write()
        return result

    def check(self):
        events = sorted(self.receiver.wait(self.rounds * len(KEYS)), key=lambda e: e.object["sequencer"])
        self.assertEqual({len(event.object["sequencer"]) for event in events}, {16})
        for key in KEYS:
            self.assertEqual([event.object["size"] for event in events if event.key == key],
                             list(range(1, self.rounds + 1)))

    def test_a_shard_joins_and_leaves(self):
        self.write()
        shard = self.write_during(self.c.join)
        self.write_during(self.c.remove, shard)
        self.check()

    def test_a_shard_joins_a_restored_index(self):
        """Such an index has far higher sequence numbers than a new one."""
        self.write()
        path, _ = self.backup(self.c)
        self.lose_index(self.c)
        self.start_restored(self.c, path)
        self.repair(self.c)
        self.c.wait_master_ready()
        self.write()
        self.write_during(self.c.join)
        self.check()

    def test_events_that_were_queued_before_an_upgrade(self):
        self.receiver.status = 500
        shard = self.c.join()
        for argv in (from_release(build_release("48906a19"), shard.argv), shard.argv):
            shard.stop()
            self.c.client.close()
            shard.argv = argv
            shard.start()
            self.c.wait_connected()
            self.write()
        self.receiver.status = 200
        self.c.remove(shard)
        self.write()
        self.check()
