"""Shards share their volumes. Each disk has one owner per shard, and each volume has the list of shards.

A shard is a master with its own index, which owns part of the keys. Its name is a number, starting at 1, and
`store.master` is shard 1. An epoch is one run of a master on its index. A master claims a disk for its epoch,
which the volume records in .larder/owner, or owner.N for shard N. Changes from any other epoch get 503, and a
refused claim gets 409. sv00 and sv01 are disks of a volume.

A claim with Larder-Empty requires an empty disk, and Larder-Saw names the owner to replace. That owner must
be inactive, which means that it has sent no request for a second.
"""
import glob
import http.client
import http.server
import json
import os
import pathlib
import shutil
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from command_runner import ANY, run_command
from harness import ClusterTest, fetch, free_port
from layout import file_path, md5
from shards import ShardsTest
from timing import racing
from waiting import wait_for

# These are the IDs of two stores.
STORE = "a" * 32
OTHER_STORE = "b" * 32


def owner_files(volume, disk=""):
    paths = glob.glob(os.path.join(volume.dir, disk, ".larder", "owner*"))
    return sorted(os.path.basename(path) for path in paths if not path.endswith(".new"))


class FakeMaster:
    """Sends the requests that a master would send to a volume server within one epoch."""

    def __init__(self, volume, shard, store=STORE, host="127.0.0.1"):
        self.volume = volume
        self.store = store
        self.host = host
        # The header Larder-Turn has the epoch's ID and the index's sequence number.
        self.epoch = os.urandom(16).hex() + " 1"
        self.fields = {"Turn": self.epoch}
        if shard:
            self.fields["Shard"] = shard

    def ask(self, method, path, body=None, **fields):
        """Returns the status, and keeps the response's body in `self.body`. Each field becomes a header that
        begins with "Larder-"."""
        headers = {"Larder-" + name.replace("_", "-"): value
                   for name, value in (self.fields | fields).items()}
        connection = http.client.HTTPConnection(self.volume.address, timeout=60,
                                                source_address=(self.host, 0))
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            self.body = response.read()
            return response.status
        finally:
            connection.close()

    def claim(self, **fields):
        """The owner line ends with the disk's location and the master's address, here both made up."""
        return self.ask("POST", "/admin/owner", Owner="%s %s v:1 m:1" % (self.store, self.epoch), **fields)

    def put(self, name="x", **fields):
        """The status is 201 for a new file, and 204 for a replaced one."""
        return self.ask("PUT", "/sv00/aa/bb/" + name, b"value", **fields)

    def send_shard_list(self, *, version, last, shards):
        """`last` is the highest name of a shard so far, and `shards` has NAME=ADDRESS for each shard."""
        return self.ask("POST", "/admin/shards", f"{self.store} {version} {last} {shards}")

    def health(self, **fields):
        self.ask("GET", "/admin/health?owners", **fields)
        return json.loads(self.body)


class FakeMastersTest(ClusterTest):
    def lone_volume(self, *options):
        return self.new_cluster(volumes=0, start=False).new_volume(options=options)

    def owners(self, volume, *shards):
        """Returns a fake master for each shard, which has claimed the volume and written a file."""
        masters = [FakeMaster(volume, shard) for shard in shards]
        for master in masters:
            self.assertEqual(master.claim(Empty=1), 200)
            self.assertIn(master.put(), (201, 204))
        return masters

    def test_each_shard_has_its_own_owner_file_which_survives_a_crash(self):
        volume = self.lone_volume()
        _, two = self.owners(volume, 1, 2)
        self.assertEqual(owner_files(volume, "sv00"), ["owner", "owner.2"])

        volume.kill()
        volume.start()

        health = two.health()
        self.assertEqual(health["shards"], [1, 2])
        self.assertIn(two.epoch, health["subvolumes"]["sv00"]["owner"])

    def test_the_terms_of_shard_2_neither_count_nor_disturb_shard_1(self):
        """A term numbers the leaders of a cluster. The volume refuses an outdated term only for shard 1."""
        volume = self.lone_volume()
        one, two = self.owners(volume, 1, 2)

        self.assertEqual(two.put(Term=900), 204)
        self.assertEqual(one.put(Term=5), 204)
        self.assertEqual(two.put(Term=1), 204)

    def test_a_new_epoch_replaces_only_its_own_shards_owner(self):
        volume = self.lone_volume()
        one, two = self.owners(volume, 1, 2)
        self.assertEqual(one.put(Term=5), 204)  # This term must not block the writes after the crash.
        volume.kill()  # The owners must be known from their files too.
        volume.start()
        two.health()
        successor = FakeMaster(volume, shard=2)

        # A master that does not name the owner is refused.
        self.assertEqual(successor.claim(), 409)
        self.assertEqual(successor.put(), 503)

        # The claim succeeds when the old owner is inactive, although shard 1 keeps writing.
        wait_for("shard 2 is inactive", lambda: one.put() == 204 and successor.claim(Saw=two.epoch) == 200)
        self.assertEqual(two.ask("PUT", "/aa/bb/y", b"late"), 503)
        self.assertEqual(one.put(), 204)

        # A client without an epoch cannot delete a file until both shards have left.
        file_url = volume.url + "/sv00/aa/bb/x"

        self.assertEqual(one.ask("POST", "/admin/owner", Owner="gone"), 200)
        self.expect(fetch("DELETE", file_url), 403)

        self.assertEqual(two.ask("POST", "/admin/owner", Owner="gone"), 200)
        self.expect(fetch("DELETE", file_url), 204)

    def test_all_shards_of_one_store_get_a_fresh_disk(self):
        volume = self.lone_volume()
        store_by_shard = {1: OTHER_STORE, 2: STORE, 3: OTHER_STORE, 4: STORE, 5: OTHER_STORE, 6: STORE}
        masters = [FakeMaster(volume, shard, store) for shard, store in store_by_shard.items()]

        with ThreadPoolExecutor(len(masters)) as pool:
            statuses = list(pool.map(lambda master: master.claim(Empty=1), masters))

        # All three masters of either store win, and the others are refused.
        self.assertIn(statuses, ([200, 409] * 3, [409, 200] * 3))

    def test_another_store_takes_an_empty_disk_from_all(self):
        volume = self.lone_volume()
        two, _ = self.owners(volume, 2, 3)
        self.assertEqual(two.send_shard_list(version=4, last=3, shards="2= 3="), 200)

        # The claim is refused at first because the owners are active, and then because of the object.
        other = FakeMaster(volume, shard=None, store=OTHER_STORE)
        wait_for("the object is in the way",
                 lambda: other.claim(Saw=two.epoch, Empty=1) == 409 and b"holds objects" in other.body)

        # Without the object, the claim removes both owners and their shard list.
        os.remove(volume.dir + "/sv00/aa/bb/x")
        self.assertEqual(other.claim(Saw=two.epoch, Empty=1), 200)
        self.assertEqual(owner_files(volume), ["owner"])
        self.assertNotIn("list", other.health())

    def test_invalid_shard_lists_and_names_are_refused(self):
        volume = self.lone_volume()
        one, two = self.owners(volume, 1, 2)

        owns_nothing = FakeMaster(volume, shard=3)
        self.assertEqual(owns_nothing.send_shard_list(version=9, last=3, shards="3="), 409)

        # This list has a name above its last name.
        self.assertEqual(two.send_shard_list(version=4, last=1, shards="2="), 400)

        oversized = STORE + " " + "x" * 600000
        self.assertEqual(two.ask("POST", "/admin/shards", oversized), 413)

        not_a_number = FakeMaster(volume, shard="two")
        self.assertEqual(not_a_number.claim(), 400)

        # No refused list has been stored, so shard 1 still writes, and version 4 is still accepted.
        self.assertEqual(one.put(), 204)
        self.assertEqual(two.send_shard_list(version=4, last=2, shards="2="), 200)

    def test_a_shard_that_has_left_owns_nothing(self):
        volume = self.lone_volume()
        one, two = self.owners(volume, 1, 2)

        # A list without shard 1 ends its ownership, and an older list does not bring it back.
        self.assertEqual(two.send_shard_list(version=4, last=2, shards="2="), 200)
        self.assertEqual(two.send_shard_list(version=3, last=2, shards="1= 2="), 409)
        self.assertEqual(one.put(), 503)
        self.assertEqual(two.put(), 204)
        wait_for("shard 2 is the only owner", lambda: two.health()["shards"] == [2])

        # After a crash, shard 1 is still refused, but a later shard may claim the volume. A master that
        # names no shard counts as shard 1.
        volume.kill()
        volume.start()
        self.assertEqual(FakeMaster(volume, shard=None).claim(), 409)
        self.assertEqual(FakeMaster(volume, shard=1).claim(), 409)
        self.assertEqual(FakeMaster(volume, shard=3).claim(), 200)

    def test_a_known_master_makes_the_others_known(self):
        first = f"127.0.0.1:{free_port()}"
        second_port = free_port()
        second = f"127.0.0.2:{second_port}"
        volume = self.lone_volume("--master", first)
        [one] = self.owners(volume, 1)
        two = FakeMaster(volume, shard=2, host="127.0.0.2")
        shards = f"1={first} 2={second}"
        path = file_path("/x")

        def copy():
            """The second master tells the volume to fetch a file from a URL, which only known masters may
            do."""
            return two.ask("PUT", "/sv01" + path, Copy_From=f"{md5(b'value')} {volume.url}/sv00{path}")

        # The second master cannot order a copy on the strength of its own list.
        self.assertEqual(two.claim(), 200)
        self.assertEqual(two.ask("PUT", "/sv00" + path, b"value"), 201)
        self.assertEqual(two.send_shard_list(version=2, last=2, shards=shards), 200)
        self.assertEqual(copy(), 403)

        # It can after the master in --master has sent the list, also after a crash.
        self.assertTrue(one.health()["tell"])  # The volume asks this master to send the list.
        self.assertEqual(one.send_shard_list(version=2, last=2, shards=shards), 200)
        self.assertEqual(copy(), 201)
        volume.kill()
        volume.start()
        self.assertEqual(copy(), 204)

        # When the second master announces only its port, the volume reports its full address.
        self.assertEqual(two.health(Master=f":{second_port}")["master"], second)

    def test_reports_find_their_shard(self):
        """A volume registers itself at /admin/add-volume, and reports corrupt files at /admin/damaged. Both
        arrive, although the master in --master is gone, each request is redirected three times, and the
        shard of the files named "down" is unavailable."""
        accepted = []

        class Master(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                if self.path.count("?") < 3:  # Each redirect appends a question mark.
                    status = 307
                elif b"down" in body:
                    status = 503
                else:
                    status = 200
                    accepted.append(self.path.strip("?"))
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

        volume = self.lone_volume("--master", "127.0.0.1:%d" % free_port())
        [two] = self.owners(volume, 2)
        shards = f"2=127.0.0.1:{master.server_port}"
        self.assertEqual(two.send_shard_list(version=4, last=2, shards=shards), 200)

        # Reading a truncated file causes a report. The master accepts only the last one.
        for name in ["down%d" % number for number in range(10)] + ["up"]:
            self.assertEqual(two.put(name), 201)
            os.truncate(volume.dir + "/sv00/aa/bb/" + name, 1)
            two.ask("GET", "/sv00/aa/bb/" + name, Internal=1)

        wait_for("both are accepted", lambda: sorted(accepted) == ["/admin/add-volume", "/admin/damaged"])


class SharedVolumesTest(ShardsTest):
    nginx = False

    def sharded_store(self, **options):
        return self.new_store(nginx=self.nginx, **{"volumes": 1, "subvolumes": 2, **options})

    def write_through(self, store, server):
        """Waits until the server's shard accepts a write, and returns the key."""
        key = store.key_of(server, self.key("-"))
        wait_for(server.name + " writes", lambda: fetch("PUT", server.url + key, b"value").status == 201)
        return key

    def wait_for_reason(self, store, server, text):
        """Waits until the master gives `text` as the reason why it does not use each volume."""
        wait_for("%s says %r" % (server.name, text),
                 lambda: all(text in volume["why"]
                             for volume in store.admin("/admin/volumes", server)["volumes"]))

    def wait_for_shard_list(self, volume, *, names):
        def listed():
            try:
                words = pathlib.Path(volume.dir, ".larder/shards").read_text().split()
            except FileNotFoundError:
                return []
            shards = words[3:]  # They follow the store's ID, the list's version and the last name.
            return [int(shard.split("=")[0]) for shard in shards]

        wait_for(f"the volume lists {names}", lambda: listed() == names)

    def test_a_shard_restarts_without_disturbing_the_other_and_leaves_no_trace(self):
        store = self.sharded_store(shards=2)
        first, second = store.shards
        self.write_through(store, first)
        self.write_through(store, second)

        # One shard's restart does not interrupt the other's writes.
        second.kill()
        with racing():  # The first shard must accept writes while the second claims the volume.
            second.start()

        def write_and_check_readiness():
            self.expect(store.put(store.key_of(first, self.key("-")), "more"), 201)
            return fetch("GET", second.url + "/admin/ready").status == 200

        wait_for("the second shard is ready again", write_and_check_readiness)
        self.write_through(store, second)
        self.wait_for_shard_list(store.volumes[0], names=[1, 2])

        # A shard that leaves disappears from the volume's list and from its owner files.
        store.remove(second)
        self.wait_for_shard_list(store.volumes[0], names=[1])
        wait_for("its owner is gone", lambda: owner_files(store.volumes[0]) == ["owner"])

    def test_an_older_copy_of_an_index_stops_only_its_own_shard(self):
        store = self.sharded_store(shards=2)
        second = store.shards[1]
        store.catch_up()
        second.stop()
        shutil.copytree(second.dir, store.path("copy"))
        store.client.close()
        second.start()
        self.write_through(store, second)  # The copy is now outdated.

        store.lose_index(second)
        os.rename(store.path("copy"), second.dir)
        with racing():  # The status stays partial until the index is repaired.
            second.start()

        self.wait_for_reason(store, second, "this index is older than")
        self.write_through(store, store.master)

    def test_an_index_from_before_the_shards_is_refused(self):
        """This holds even if its own shard has left, and the other shard is stopped."""
        store = self.sharded_store()
        store.catch_up()
        store.master.stop()
        shutil.copytree(store.path("index"), store.path("copy"))
        store.start_master()

        second = store.join()
        store.remove(store.master)
        self.write_through(store, second)
        self.wait_for_shard_list(store.volumes[0], names=[2])
        second.stop()

        # An empty index is told that the volume belongs to a store.
        store.lose_index(store.master)
        store.master.start()
        self.wait_for_reason(store, store.master, "belongs to store")

        # The old index refuses every request, and advises joining the store.
        store.lose_index(store.master)
        os.rename(store.path("copy"), store.path("index"))
        store.master.start()
        self.wait_for_reason(store, store.master, "--join URL")
        wait_for("it serves no key", lambda: fetch("GET", store.url + "/x").status == 503)
        for path in "/x", "/?list", "/?list&sizes":
            refusal = self.expect(fetch("GET", store.url + path), 503)
            self.assertIn(b"--join URL", refusal.body)
        self.expect(fetch("GET", store.url + "/x?relay"), 503)
        refusal = self.expect(fetch("POST", store.url + "/admin/reconcile?begin"), 409)
        self.assertIn(b"--join URL", refusal.body)
        self.assertIn("--join URL", store.admin("/admin/status")["problems"][0]["advice"])
        self.expect(fetch("PUT", store.url + "/x", b"value"), 503)

        # The real shard is unaffected.
        second.start()
        self.write_through(store, second)

    def test_removed_volume_has_no_owner(self):
        store = self.sharded_store(shards=2, volumes=2, replicas=1)
        leaving = store.volumes[0]
        wait_for("both own it", lambda: owner_files(leaving) == ["owner", "owner.2"])
        self.wait_for_shard_list(leaving, names=[1, 2])

        store.run_larder("drain", leaving.address)
        wait_for("it can be removed",
                 lambda: store.run_larder("remove-volume", leaving.address, exit_status=ANY).exit_status == 0)
        wait_for("it has no owner", lambda: not owner_files(leaving))
        self.wait_for_shard_list(leaving, names=[])

    def test_a_volume_is_added_after_the_first_shard_has_left(self):
        store = self.sharded_store(shards=2)
        second = store.shards[1]
        store.remove(store.master)
        new = store.new_volume(nginx=self.nginx)

        self.expect(fetch("POST", second.url + "/admin/add-volume", new.url.encode()), 200)

        self.wait_for_shard_list(new, names=[2])
        if self.nginx:  # Only an nginx volume also gets the file "owner".
            self.assertEqual(owner_files(new), ["owner", "owner.2"])
        else:
            self.assertEqual(owner_files(new), ["owner.2"])

    def test_a_store_that_was_rebuilt_into_one_index_can_be_sharded_again(self):
        store = self.sharded_store(shards=2)
        old = store.shards[1]
        volume = store.volumes[0]
        keys = [self.write_through(store, server) for server in store.shards]
        self.wait_for_shard_list(volume, names=[1, 2])

        # After a rebuild into one index, the former second shard owns nothing and is refused.
        for server in store.shards:
            server.stop()
        shutil.rmtree(store.path("index"))
        store.run_larder("rebuild", "--db", store.path("index"), "--volumes", volume.address,
                         "--replicas", "1", "--subvolumes", "2", master=False)
        store.start_master()
        wait_for("it is the only owner", lambda: owner_files(volume) == ["owner"])
        old.start()
        self.wait_for_reason(store, old, "does not know this master as shard 2")
        old.stop()

        # A new shard can join, and all objects are intact.
        new = store.join()
        keys.append(self.write_through(store, new))
        for key in keys:
            self.assertEqual(self.expect(fetch("GET", store.url + key), 200).body, b"value")


@unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx here")
class SharedPlainVolumesTest(SharedVolumesTest):
    """Repeats the tests with nginx as the volume server. The masters then write the owner files."""

    nginx = True

    def test_a_leaving_shard_deletes_its_owner_file_too(self):
        """Its last write may arrive after the other shard's deletion."""
        store = self.sharded_store(start=False)
        conf = pathlib.Path(store.path("volume1.nginx", "nginx.conf"))
        log = pathlib.Path(store.path("volume1.nginx", "requests"))
        conf.write_text(conf.read_text().replace("access_log off", f"access_log {log}"))
        store.volumes[0].start()
        store.start_master()
        second = store.join()
        self.write_through(store, second)
        self.wait_for_shard_list(store.volumes[0], names=[1, 2])

        store.remove(second)

        wait_for("both shards have deleted it",
                 lambda: log.read_text().count("DELETE /.larder/owner.2 ") >= 2)
        wait_for("its owner is gone", lambda: owner_files(store.volumes[0]) == ["owner"])

    def test_no_shard_can_join_if_nginx_allows_only_the_first_owner_file(self):
        store = self.sharded_store(start=False)
        conf = pathlib.Path(store.path("volume1.nginx", "nginx.conf"))
        conf.write_text(conf.read_text().replace(
            "location / {", r"location ~ /\.(?!larder/owner$) { deny all; } location / {"))
        store.volumes[0].start()
        store.start_master()

        refusal = run_command(*store.new_shard().argv, exit_status=1)
        self.assertIn("all files in /.larder/", refusal.stderr)
        self.assertEqual(store.map(store.master)["joins"], 0)  # No shard is joining.
        self.write_through(store, store.master)


if __name__ == "__main__":
    unittest.main()
