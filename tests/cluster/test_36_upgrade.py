"""What an earlier release has stored opens whole, with its command lines. That release is built from git."""
import os
import subprocess
import unittest

from harness import BIN, ROOT, start_together
from masters import have_etcd
from shards import Groups, Shards, ShardsTest

EARLIER = "78e279e"  # index records 1, checkpoint 1, volume layout 1, log entries 1
VALUES = {**{"/k%02d" % n: b"value %d" % n for n in range(20)},
          "/ü /%41?": b"odd", "/" + "long" * 200: b"long", "/large": bytes(range(256)) * 8000}


class UpgradeTest(ShardsTest):
    @classmethod
    def setUpClass(cls):
        built = subprocess.run([ROOT + "/tools/build-commit.sh", EARLIER], stdout=subprocess.PIPE, text=True)
        if built.returncode == 2:
            raise unittest.SkipTest("this clone does not have commit " + EARLIER)
        built.check_returncode()
        cls.earlier = built.stdout.strip()

    def start(self, store, programs):
        for server in store.master, *store.volumes:
            server.stop()
            server.argv[0] = os.path.join(programs, os.path.basename(server.argv[0]))
        store.client.close()
        start_together(store.volumes)
        store.master.start()

    def old_store(self, kind=Shards, **options):
        store = self.new_store(kind, volumes=2, subvolumes=2, start=False,
                               master_options=["--overwrite", "--voltimeout", "10s"], **options)
        self.start(store, self.earlier)
        store.wait_master_ready()
        for key in "/k00", "/deleted", "/unlinked":
            self.expect(store.put(key, "before"), 201)
        for key, value in VALUES.items():
            self.soon(lambda key=key, value=value: store.put(key, value, Content_Type="text/odd"), 201)
        self.soon(lambda: store.delete("/deleted"), 204)
        self.soon(lambda: store.request("UNLINK", "/unlinked"), 204)
        return store

    def tool(self, store, *args):
        done = store.larder(*args)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def assert_whole(self, store):
        store.wait_master_ready()
        for key, value in VALUES.items():
            answer = self.expect(store.get(key), 200)
            self.assertEqual((answer.body, answer.headers["content-type"]), (value, "text/odd"), key)
        self.assertEqual(set(store.list()["keys"]), set(VALUES))
        self.assertEqual(store.list(what="unlinked")["keys"], ["/unlinked"])
        store.wait_idle()
        self.tool(store, "verify", "--deep")

    def test_index_and_volumes(self):
        store = self.old_store()
        self.start(store, BIN)
        self.assert_whole(store)
        self.assertTrue(store.own_keys(store.join()))
        self.assert_whole(store)

    def test_backup(self):
        store = self.old_store()
        subprocess.run([self.earlier + "/larder", "backup", "-m", store.url, store.path("backup")],
                       check=True)
        store.lose_index(store.master)
        self.tool(store, "restore", store.path("backup"), "--db", store.path("index"))
        self.start(store, BIN)
        self.tool(store, "verify", "--repair")
        self.assert_whole(store)

    @unittest.skipUnless(have_etcd(), "no etcd")
    def test_log_in_etcd(self):
        """A new master follows the old one, and takes over."""
        store = self.old_store(Groups, masters=1, etcds=1)
        self.soon(lambda: store.put("/k01", "meanwhile"), 201)
        new = store.add_master().start()
        store.wait_master_ready()
        self.soon(lambda: store.put("/k01", VALUES["/k01"], Content_Type="text/odd"), 201)
        store.master.stop()
        self.assertIs(store.writer(), new)
        store.url = new.url
        self.assert_whole(store)
