"""--erasure changes while old files remain, and across shards that restart one at a time."""
import os

from coding import PAUSED, content, files_of, labels_in_record, labels_of, labels_on_disks
from converting import ConversionTest
from harness import BIN, build_release, from_release
from shards import Shards, owner
from timing import racing
from waiting import wait_for

EARLIER = "48906a19"
REPLICAS = ["replica"] * 3
KEYS = [next(key for key in map("/key{}".format, range(100)) if owner(key, [1, 2]) == n) for n in (1, 2)]


class ChangeTest(ConversionTest):
    def test_files_in_their_grace_period_are_not_in_the_way(self):
        c = self.coded_store("2+1", "--grace", "1h")
        parts = [content(1, 5 << 20), content(2)]
        self.put_in_parts(self.object_key, parts)
        self.expect(c.put("/plain", content(3)), 201)
        for code in "2+1", "off", "2+1":
            self.restart_with(c, "--erasure", code)
            for key, value in (self.object_key, b"".join(parts)), ("/plain", content(3)):
                self.expect(c.request("REBALANCE", key), 204)
                self.assertEqual(labels_in_record(c, key), REPLICAS if code == "off" else labels_of(code))
                self.reads(c, key, value)


class ShardTest(ConversionTest):
    def sharded_store(self, *options):
        c = Shards(volumes=4, subvolumes=1, master_options=["--grace", "0", *PAUSED, *options])
        self.addCleanup(self._close, c)
        for key in KEYS:
            self.expect(c.put(key, content(key)), 201)
        return c

    def restart_shard(self, c, shard, release):
        c.client.close()
        shard.stop()
        shard.argv = from_release(release, shard.argv)
        shard.start()
        c.wait_connected()
        c.wait_ready(shard)

    def have(self, c, labels):
        self.run_tool(c, 0, "rebalance")
        for key in KEYS:
            wait_for("only these files are left", lambda key=key: labels_on_disks(c, key) == labels)
            self.reads(c, key, content(key))

    def test_rolling_restarts_set_change_and_forget_the_code(self):
        c = self.sharded_store()
        shard = c.join(["--grace", "0"])

        # A shard that runs an earlier release holds up the conversion.
        self.restart_with(c, "--erasure", "2+1")
        self.restart_shard(c, shard, build_release(EARLIER))
        self.assertIn("shard 2", c.request("REBALANCE", KEYS[0]).headers["larder-unconverted"])
        self.reads(c, KEYS[1], content(KEYS[1]))

        # The code is set and then changed. It stays in force when the option is omitted.
        for options, code in (["--erasure", "2+1"], "2+1"), (["--erasure", "3+1"], "3+1"), ([], "3+1"):
            self.restart_with(c, *options)
            self.restart_shard(c, shard, BIN)
            self.assertEqual("--erasure" in c.report(shard)["settings"], bool(options))
            self.have(c, labels_of(code))

        # The remembered code also survives a repair and the removal of a shard.
        os.remove(files_of(c, KEYS[1])[0].path)
        c.catch_up()
        c.larder("scrub", "--wait")
        self.have(c, labels_of("3+1"))
        c.remove(shard)
        self.have(c, labels_of("3+1"))

    def test_an_earlier_master_joins_a_coded_store_only_after_its_upgrade(self):
        c = self.sharded_store("--erasure", "2+1")
        self.have(c, labels_of("2+1"))
        self.restart_with(c)
        shard = c.new_shard([])
        shard.argv = from_release(build_release(EARLIER), shard.argv)
        shard.start()
        wait_for("it is refused", lambda: "erasure coding" in shard.log_text())
        self.assertFalse(c.map(c.master)["joins"])
        with racing():
            self.restart_shard(c, shard, BIN)
        c.wait_settled()
        self.assertEqual(c.own_keys(shard), KEYS[1:])
        self.have(c, labels_of("2+1"))
