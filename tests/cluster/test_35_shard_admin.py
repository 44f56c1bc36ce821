"""The tool and the operator's pages, at any master of a store with shards."""
import os
import pathlib
from unittest import mock

from access import Secret, file_with
from harness import SLOW, poll
from shards import ShardsTest

SMALL = dict(volumes=1, subvolumes=1)


class Operated(ShardsTest):
    def tool(self, store, master, *args, status=0, **how):
        """All that it says."""
        done = store.larder("-m", master.url, *args, **how)
        said = (done.stdout + done.stderr).decode()
        self.assertEqual(done.returncode, status, said)
        return said


class Keys(Operated):
    def test_commands_find_the_shard_and_stay_with_their_master(self):
        store = self.new_store(shards=3, **SMALL)
        first, second, third = store.shards
        piped, filed, value = store.key_of(second), store.key_of(third), "v" * 3_000_000
        pathlib.Path(store.path("file")).write_text(value)
        self.tool(store, first, "put", piped, data=value.encode())
        self.tool(store, first, "put", filed, store.path("file"))
        for key in piped, filed:
            self.assertTrue(self.tool(store, first, "get", key) == value)
            self.assertIn("there", self.tool(store, first, "stat", key))
        second.kill()
        self.assertIn("shard 2 (%s)" % second.address, self.tool(store, first, "rm", piped, filed, status=1))
        self.expect(store.get(filed), 404)

    def test_who_may_only_write_finds_it_too(self):
        secret = Secret().options
        accounts = file_with("root pw admin\nwriter pw write /in/\n")
        store = self.new_store(master_options=[*secret, "--credentials", accounts], volume_options=secret, **SMALL)
        second = store.new_shard().start()
        poll("it has joined", 30 * SLOW, lambda: "number=2" in second.log_text())
        with mock.patch.dict(os.environ, LARDER_ACCESS_KEY="writer", LARDER_SECRET_KEY="pw"):
            for n in range(6):
                self.tool(store, second, "put", "/in/%d" % n, data=b"x")
            self.assertIn("may not write", self.tool(store, second, "put", "/out", data=b"x", status=1))
