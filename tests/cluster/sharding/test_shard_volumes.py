"""Shards share their volumes. Each disk has one owner per shard, and each volume has the list of shards."""
import glob
import http.client
import http.server
import json
import os
import pathlib
import shutil
import subprocess
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import SLOW, ClusterTest, fetch, free_port
from layout import file_path
from shards import ShardsTest
from timing import racing
from waiting import wait_for

STORE, OTHER = "a" * 32, "b" * 32


def owner_files(volume, disk=""):
    return sorted(os.path.basename(p) for p in glob.glob(
        os.path.join(volume.dir, disk, ".larder", "owner*")) if not p.endswith(".new"))


class Turn:
    """Sends the requests that a master would send to a volume server within one epoch."""

    def __init__(self, volume, shard, store=STORE, host="127.0.0.1"):
        self.volume, self.store, self.host = volume, store, host
        self.turn = os.urandom(16).hex() + " 1"
        self.fields = {"Turn": self.turn, **({"Shard": shard} if shard else {})}

    def ask(self, method, path, body=None, **fields):
        connection = http.client.HTTPConnection(self.volume.address, timeout=60,
                                                source_address=(self.host, 0))
        try:
            connection.request(method, path, body, {
                "Larder-" + k.replace("_", "-"): v for k, v in {**self.fields, **fields}.items()})
            answer = connection.getresponse()
            self.body = answer.read()
            return answer.status
        finally:
            connection.close()

    def claim(self, **fields):
        return self.ask("POST", "/admin/owner", Owner="%s %s v:1 m:1" % (self.store, self.turn),
                        **fields)

    def put(self, name="x", **fields):
        return self.ask("PUT", "/sv00/aa/bb/" + name, b"value", **fields)

    def tell(self, text):
        return self.ask("POST", "/admin/shards", self.store + " " + text)

    def health(self, **fields):
        self.ask("GET", "/admin/health?owners", **fields)
        return json.loads(self.body)


class PlayedMastersTest(ClusterTest):
    def volume(self, *options):
        return self.new_cluster(volumes=0, start=False).new_volume(options=options)

    def owners(self, volume, *shards):
        turns = [Turn(volume, shard) for shard in shards]
        for turn in turns:
            self.assertEqual(turn.claim(Empty=1), 200)
            self.assertIn(turn.put(), (201, 204))
        return turns

    def test_each_shard_has_its_turn(self):
        v = self.volume()
        one, two = self.owners(v, 1, 2)

        # Each shard has its own owner file and term, and they survive a crash.
        self.assertEqual(owner_files(v, "sv00"), ["owner", "owner.2"])
        self.assertEqual([two.put(Term=900), one.put(Term=5), two.put(Term=1)], [204] * 3)
        v.kill()
        v.start()
        health = two.health()
        self.assertEqual(health["shards"], [1, 2])
        self.assertIn(two.turn, health["subvolumes"]["sv00"]["owner"])

        # A new claim for shard 2 succeeds only when the old owner is inactive, and does not affect shard 1.
        again = Turn(v, 2)
        self.assertEqual([again.claim(), again.put()], [409, 503])
        wait_for("shard 2 is silent", lambda: one.put() == 204 and again.claim(Saw=two.turn) == 200)
        self.assertEqual([two.ask("PUT", "/aa/bb/y", b"late"), one.put()], [503, 204])

        # The files stay protected until both owners have left.
        for turn, status in ((one, 403), (two, 204)):
            self.assertEqual(turn.ask("POST", "/admin/owner", Owner="gone"), 200)
            self.expect(fetch("DELETE", v.url + "/sv00/aa/bb/x"), status)

    def test_all_shards_of_one_store_get_a_fresh_disk(self):
        v = self.volume()
        turns = [Turn(v, shard, (STORE, OTHER)[shard % 2]) for shard in range(1, 7)]
        with ThreadPoolExecutor(6) as pool:
            self.assertIn(list(pool.map(lambda t: t.claim(Empty=1), turns)),
                          ([200, 409] * 3, [409, 200] * 3))

    def test_another_store_takes_an_empty_disk_from_all(self):
        v = self.volume()
        two, _ = self.owners(v, 2, 3)
        self.assertEqual(two.tell("4 3 2= 3="), 200)
        other = Turn(v, None, OTHER)
        wait_for("values are in the way",
                 lambda: other.claim(Saw=two.turn, Empty=1) == 409 and b"holds objects" in other.body)
        os.remove(v.dir + "/sv00/aa/bb/x")
        self.assertEqual(other.claim(Saw=two.turn, Empty=1), 200)
        self.assertEqual(owner_files(v), ["owner"])
        self.assertNotIn("list", other.health())

    def test_who_has_left_owns_nothing(self):
        v = self.volume()
        one, two = self.owners(v, 1, 2)
        self.assertEqual([Turn(v, 3).tell("9 3 3="), two.tell("4 1 2="), two.tell("x" * 600000),
                          Turn(v, "two").claim()], [409, 400, 413, 400])
        self.assertEqual([two.tell("4 2 2="), two.tell("3 2 1= 2=")], [200, 409])
        self.assertEqual([one.put(), two.put()], [503, 204])
        wait_for("its lines are gone", lambda: two.health()["shards"] == [2])
        v.kill()
        v.start()
        self.assertEqual([Turn(v, shard).claim() for shard in (None, 1, 3)], [409, 409, 200])

    def test_a_known_master_makes_the_others_known(self):
        first, second = ("127.0.0.%d:%d" % (i, free_port()) for i in (1, 2))
        v = self.volume("--master", first)
        (one,), two = self.owners(v, 1), Turn(v, 2, host="127.0.0.2")
        shards = "2 2 1=%s 2=%s" % (first, second)
        path = file_path("/x")

        def copy():
            return two.ask("PUT", "/sv01" + path, Copy_From="%s %s/sv00%s" % (
                "2063c1608d6e0baf80249c42e2be5804", v.url, path))
        self.assertEqual([two.claim(), two.ask("PUT", "/sv00" + path, b"value"), two.tell(shards), copy()],
                         [200, 201, 200, 403])
        self.assertTrue(one.health()["tell"])
        self.assertEqual([one.tell(shards), copy()], [200, 201])
        v.kill()
        v.start()
        self.assertEqual(copy(), 204)
        self.assertEqual(two.health(Master=":" + second.split(":")[1])["master"], second)

    def test_reports_find_their_shard(self):
        """The master in --master is gone, each report is redirected three times, and one shard is down."""
        taken = []

        class Master(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                status = 307 if self.path.count("?") < 3 else 503 if b"down" in body else 200
                if status == 200:
                    taken.append(self.path.strip("?"))
                self.send_response(status)
                self.send_header("Location", "http://%s%s?" % (self.headers["Host"], self.path))
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_):
                pass
        master = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Master)
        threading.Thread(target=master.serve_forever, daemon=True).start()
        self.addCleanup(master.server_close)
        self.addCleanup(master.shutdown)
        v = self.volume("--master", "127.0.0.1:%d" % free_port())
        (two,) = self.owners(v, 2)
        self.assertEqual(two.tell("4 2 2=127.0.0.1:%d" % master.server_port), 200)
        for name in ["down%d" % i for i in range(10)] + ["up"]:
            self.assertEqual(two.put(name), 201)
            os.truncate(v.dir + "/sv00/aa/bb/" + name, 1)
            two.ask("GET", "/sv00/aa/bb/" + name, Internal=1)
        wait_for("both are taken", lambda: sorted(taken) == ["/admin/add-volume", "/admin/damaged"])


class SharedVolumesTest(ShardsTest):
    nginx = False

    def store(self, **options):
        return self.new_store(nginx=self.nginx, **{"volumes": 1, "subvolumes": 2, **options})

    def writes(self, c, server):
        key = c.key_of(server, self.key("-"))
        wait_for(server.name + " writes", lambda: fetch("PUT", server.url + key, b"value").status == 201)
        return key

    def says(self, c, server, text):
        wait_for("%s says %r" % (server.name, text),
                 lambda: all(text in v["why"] for v in c.admin("/admin/volumes", server)["volumes"]))

    def lists(self, volume, *names):
        def listed():
            try:
                with open(volume.dir + "/.larder/shards") as f:
                    return tuple(int(word.split("=")[0]) for word in f.read().split()[3:])
            except FileNotFoundError:
                return ()
        wait_for("the volume lists %r" % (names,), lambda: listed() == names)

    def test_a_shard_restarts_and_leaves(self):
        c = self.store(shards=2)
        first, second = c.shards
        self.writes(c, first)
        self.writes(c, second)

        # One shard's restart does not interrupt the other's writes.
        second.kill()
        with racing():  # The first shard must accept writes while the second claims the volume.
            second.start()
        wait_for("it is ready again",
                 lambda: self.expect(c.put(c.key_of(first, self.key("-")), "more"), 201)
                 and fetch("GET", second.url + "/admin/ready").status == 200)
        self.writes(c, second)
        self.lists(c.volumes[0], 1, 2)

        # A shard that leaves disappears from the volume's list and from its owner files.
        c.remove(second)
        self.lists(c.volumes[0], 1)
        wait_for("its owner is gone", lambda: owner_files(c.volumes[0]) == ["owner"])

    def test_older_copy_of_a_shard(self):
        c = self.store(shards=2)
        second = c.shards[1]
        c.catch_up()
        second.stop()
        shutil.copytree(second.dir, c.path("copy"))
        c.client.close()
        self.writes(c, second.start())
        c.lose_index(second)
        os.rename(c.path("copy"), second.dir)
        with racing():  # The status stays partial until the index is repaired.
            self.says(c, second.start(), "this index is older than")
        self.writes(c, c.master)

    def test_index_from_before_the_shards(self):
        """The index is refused even if its own shard has left, and the other shard is stopped."""
        c = self.store()
        c.catch_up()
        c.master.stop()
        shutil.copytree(c.path("index"), c.path("copy"))
        c.start_master()

        second = c.join()
        c.remove(c.master)
        self.writes(c, second)
        self.lists(c.volumes[0], 2)
        second.stop()

        # An empty index is told that the volume belongs to a store.
        c.lose_index(c.master)
        c.master.start()
        self.says(c, c.master, "belongs to store")

        # The old index refuses every request, and advises joining the store.
        c.lose_index(c.master)
        os.rename(c.path("copy"), c.path("index"))
        c.master.start()
        self.says(c, c.master, "--join URL")
        wait_for("it serves no key", lambda: fetch("GET", c.url + "/x").status == 503)
        for path in "/x", "/?list", "/?list&sizes":
            self.assertIn(b"--join URL", self.expect(fetch("GET", c.url + path), 503).body)
        self.expect(fetch("GET", c.url + "/x?relay"), 503)
        self.assertIn(b"--join URL", self.expect(fetch("POST", c.url + "/admin/reconcile?begin"), 409).body)
        self.assertIn("--join URL", c.admin("/admin/status")["problems"][0]["advice"])
        self.expect(fetch("PUT", c.url + "/x", b"value"), 503)

        # The real shard is unaffected.
        self.writes(c, second.start())

    def test_removed_volume_has_no_owner(self):
        c = self.store(shards=2, volumes=2, replicas=1)
        leaves = c.volumes[0]
        wait_for("both own it", lambda: owner_files(leaves) == ["owner", "owner.2"])
        self.lists(leaves, 1, 2)
        self.assertEqual(c.larder("drain", leaves.address).returncode, 0)
        wait_for("it can be removed", lambda: c.larder("remove-volume", leaves.address).returncode == 0)
        wait_for("it has no owner", lambda: not owner_files(leaves))
        self.lists(leaves)

    def test_volume_comes_when_the_first_shard_has_left(self):
        c = self.store(shards=2)
        second = c.shards[1]
        c.remove(c.master)
        new = c.new_volume(nginx=self.nginx)
        self.expect(fetch("POST", second.url + "/admin/add-volume", new.url.encode()), 200)
        self.lists(new, 2)
        self.assertEqual(owner_files(new), ["owner"] * self.nginx + ["owner.2"])

    def test_rebuilt_as_one_and_sharded_anew(self):
        c = self.store(shards=2)
        old, volume = c.shards[1], c.volumes[0]
        keys = [self.writes(c, server) for server in c.shards]
        self.lists(volume, 1, 2)

        # After a rebuild into one index, the former second shard owns nothing and is refused.
        for server in c.shards:
            server.stop()
        shutil.rmtree(c.path("index"))
        done = c.larder("rebuild", "--db", c.path("index"), "--volumes", volume.address,
                        "--replicas", "1", "--subvolumes", "2", master=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        c.start_master()
        wait_for("it is the only owner", lambda: owner_files(volume) == ["owner"])
        self.says(c, old.start(), "does not know this master as shard 2")
        old.stop()

        # A new shard can join, and all objects are intact.
        keys.append(self.writes(c, c.join()))
        for key in keys:
            self.assertEqual(self.expect(fetch("GET", c.url + key), 200).body, b"value")


@unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx here")
class SharedPlainVolumesTest(SharedVolumesTest):
    nginx = True

    def test_a_leaving_shard_deletes_its_owner_file_too(self):
        """Its last write may arrive after the other shard's deletion."""
        c = self.store(start=False)
        conf, log = (pathlib.Path(c.path("volume1.nginx", name)) for name in ("nginx.conf", "requests"))
        conf.write_text(conf.read_text().replace("access_log off", f"access_log {log}"))
        c.volumes[0].start()
        c.start_master()
        second = c.join()
        self.writes(c, second)
        self.lists(c.volumes[0], 1, 2)
        c.remove(second)
        wait_for("both shards have deleted it",
                 lambda: log.read_text().count("DELETE /.larder/owner.2 ") >= 2)
        wait_for("its owner is gone", lambda: owner_files(c.volumes[0]) == ["owner"])

    def test_no_join_where_only_the_first_owner_is_allowed(self):
        c = self.store(start=False)
        conf = pathlib.Path(c.path("volume1.nginx", "nginx.conf"))
        conf.write_text(conf.read_text().replace(
            "location / {", r"location ~ /\.(?!larder/owner$) { deny all; } location / {"))
        c.volumes[0].start()
        c.start_master()
        done = subprocess.run(c.new_shard().argv, capture_output=True, text=True, timeout=20 * SLOW)
        self.assertIn("all files in /.larder/", done.stderr)
        self.assertEqual(c.map(c.master)["joins"], 0)
        self.writes(c, c.master)


if __name__ == "__main__":
    unittest.main()
