"""The ownership of a volume on a plain WebDAV server, which the master records in a file there.

The owner file names the store, and the epoch that may change the volume. An epoch is one run of a master on
its index. nginx cannot enforce that, so the master reads and renews the file itself, and leaves a volume
alone if another store has claimed it. It shows such a volume as "foreign".
"""
import json
import os
import pathlib
import shutil
import time
import unittest

from command_runner import ANY
from harness import ClusterTest, Server, fetch, free_port, server_command
from timing import racing
from waiting import wait_for, wait_for_log

# With these options, the master may remove unreferenced and replaced files almost at once.
QUICK_CLEANUP = ("--orphan-after", "1ms", "--grace", "100ms")
JANITOR_DELAY = 10  # The seconds after a claim in which the master's background jobs remove no file.


def owner_file(volume):
    return os.path.join(volume.dir, ".larder", "owner")


def owner(volume):
    """Returns the fields of the owner line by name, or {} if there is none."""
    try:
        with open(owner_file(volume)) as file:
            return dict(zip(("store", "epoch", "number", "location", "master"), file.read().split()))
    except FileNotFoundError:
        return {}


def edit_nginx_conf(cluster, old, new):
    conf = pathlib.Path(cluster.path("volume1.nginx", "nginx.conf"))
    conf.write_text(conf.read_text().replace(old, new))


@unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx here")
class PlainOwnersTest(ClusterTest):
    def nginx_cluster(self, volumes=2, **options):
        return self.new_cluster(volumes=volumes, nginx=True, master_options=QUICK_CLEANUP, **options)

    def start_second_master(self, cluster, index):
        """Starts another master on the same volumes."""
        port = free_port()
        argv = server_command("larder-master", "--port", str(port), "--db", index, "--replicas",
                              str(cluster.replicas), "--volumes", ",".join(cluster.names()), *QUICK_CLEANUP)
        server = Server("second", argv, port, "/admin/health", cluster.path("second.log"))
        self.addCleanup(server.kill)
        server.start()
        return server

    def volumes(self, server):
        return json.loads(fetch("GET", server.url + "/admin/volumes").body)["volumes"]

    def wait_until_foreign(self, server, *texts):
        """Waits until the master reports all its volumes as foreign, with the texts in each reason."""
        def is_foreign(volume):
            return volume["state"] == "foreign" and all(text in volume["why"] for text in texts)

        wait_for(f"each volume is foreign, with {texts}", lambda: all(map(is_foreign, self.volumes(server))))

    def start_master_again(self, cluster):
        cluster.client.close()  # Its connections were to the previous master.
        cluster.start_master()

    def put_objects(self, cluster, folder, count=10):
        """Stores random objects as /FOLDER/0, /FOLDER/1 and so on, and returns their contents by key."""
        values = {f"/{folder}/{number}": os.urandom(100) for number in range(count)}
        for key, value in values.items():
            self.expect(cluster.put(key, value), 201)
        return values

    def assert_intact(self, cluster, values):
        for key, value in values.items():
            self.assertEqual(self.expect(cluster.get(key), 200).body, value)
            self.assertEqual(len(cluster.places_with(key)), cluster.replicas, key)

    def test_second_store(self):
        """A second master claims nothing, whether or not the first is running, and names the volumes'
        store."""
        cluster = self.nginx_cluster()
        values = self.put_objects(cluster, folder="v")
        store_id = owner(cluster.volumes[0])["store"]

        # The second master says whether the first is running, and refuses writes in both cases.
        second = self.start_second_master(cluster, cluster.path("other"))
        self.wait_until_foreign(second, f"belongs to store {store_id} (master {cluster.master.address})")
        self.expect(fetch("PUT", second.url + "/x/y", b"mine"), 503)

        cluster.master.stop()
        self.wait_until_foreign(second, f"belongs to store {store_id} (master stopped)",
                                "remove .larder/owner there")
        self.expect(fetch("PUT", second.url + "/x/y", b"mine"), 503)

        # The volumes still belong to the first store.
        second.stop()
        self.assertEqual(owner(cluster.volumes[0])["store"], store_id)
        self.start_master_again(cluster)
        self.assert_intact(cluster, values)

    def assert_index_is_refused_as_older(self, cluster, index):
        """Runs a master on a fresh copy of this index, which must report its age, and refuse a delete."""
        shutil.rmtree(cluster.path("old"), ignore_errors=True)
        shutil.copytree(index, cluster.path("old"))
        old_master = self.start_second_master(cluster, cluster.path("old"))

        def reports_older_index():
            return all("this index is older than" in volume["why"] for volume in self.volumes(old_master))

        wait_for("the copy reports that it is older", reports_older_index)
        self.expect(fetch("DELETE", old_master.url + "/before/1"), 503)
        old_master.stop()

    def test_older_copy(self):
        """An older copy of the index changes nothing, whatever state the newer one's master is in."""
        cluster = self.nginx_cluster()
        values = self.put_objects(cluster, folder="before")
        cluster.catch_up()
        cluster.master.stop()
        older_index = shutil.copytree(cluster.path("index"), cluster.path("copy"))
        self.start_master_again(cluster)
        values.update(self.put_objects(cluster, folder="after"))

        # The master of the newer index is running.
        self.assert_index_is_refused_as_older(cluster, older_index)
        self.assert_intact(cluster, values)

        # It has stopped cleanly.
        cluster.master.stop()
        self.assert_index_is_refused_as_older(cluster, older_index)
        self.start_master_again(cluster)
        self.assert_intact(cluster, values)

        # It has crashed.
        cluster.master.kill()
        self.assert_index_is_refused_as_older(cluster, older_index)
        self.start_master_again(cluster)
        self.assert_intact(cluster, values)

    def test_two_at_once(self):
        """If two masters find a volume free at the same time, only one of them gets it."""
        cluster = self.nginx_cluster(volumes=1, start=False)
        cluster.volumes[0].start()
        with racing():  # Both masters must find the volume free.
            cluster.master.start()
        second = self.start_second_master(cluster, cluster.path("other"))

        masters = cluster.master, second

        def states():
            return sorted(volume["state"] for master in masters for volume in self.volumes(master))

        wait_for("one master has the volume",
                 lambda: any(fetch("GET", master.url + "/admin/ready").status == 200 for master in masters))
        wait_for("the other master counts it as foreign", lambda: states() == ["foreign", "up"])

    def test_a_restarted_master_reclaims_its_volumes_with_a_new_epoch(self):
        cluster = self.nginx_cluster()
        volume = cluster.volumes[0]
        values = self.put_objects(cluster, folder="v")
        first_epoch = owner(volume)["epoch"]

        # A clean stop releases the claim, which leaves "-" in place of the master's address.
        cluster.master.stop()
        self.assertEqual(owner(volume)["master"], "-")
        with racing():  # It must serve as soon as it reports that it is ready.
            self.start_master_again(cluster)
        values.update(self.put_objects(cluster, folder="after-the-stop"))
        second_epoch = owner(volume)["epoch"]

        # A crash leaves the claim, so the master must first see that nobody renews it.
        cluster.master.kill()
        self.assertNotEqual(owner(volume)["master"], "-")
        with racing():
            self.start_master_again(cluster)
        values.update(self.put_objects(cluster, folder="after-the-crash"))
        third_epoch = owner(volume)["epoch"]

        self.assertEqual(len({first_epoch, second_epoch, third_epoch}), 3)
        self.assert_intact(cluster, values)

    def test_who_stood_still(self):
        """A master that was paused finds that another master has claimed the volume, and leaves it alone."""
        cluster = self.nginx_cluster(volumes=1)
        self.put_objects(cluster, folder="v")

        def is_just_renewed():
            return time.time() - os.path.getmtime(owner_file(cluster.volumes[0])) < 0.5

        # A renewal in progress would overwrite the other master's claim. Renewals are a second apart.
        def pause_between_renewals():
            cluster.master.resume()
            wait_for("the master renews its claim", is_just_renewed)
            cluster.master.pause()
            return is_just_renewed()

        try:
            wait_for("the master pauses between two renewals", pause_between_renewals)
            # Without the owner file, another store can claim the volume.
            os.remove(owner_file(cluster.volumes[0]))
            second = self.start_second_master(cluster, cluster.path("other"))
            wait_for("the other has it", lambda: fetch("GET", second.url + "/admin/ready").status == 200)
        finally:
            cluster.master.resume()

        self.wait_until_foreign(cluster.master, "belongs to store " + owner(cluster.volumes[0])["store"])
        self.expect(fetch("PUT", second.url + "/x/y", b"mine"), 201)

    def test_a_server_that_denies_dot_files_is_used_without_an_owner_file(self):
        cluster = self.nginx_cluster(volumes=1, start=False)
        edit_nginx_conf(cluster, "location / {", "location ~ /\\. { deny all; }\n    location / {")

        cluster.volumes[0].start()
        cluster.start_master()
        values = self.put_objects(cluster, folder="v")
        self.assert_intact(cluster, values)

        # The master logs the problem only once.
        wait_for_log(cluster.master, "event=no-owner")
        time.sleep(1)  # The master gets time to repeat the message.
        self.assertEqual(cluster.master.log_text().count("event=no-owner"), 1)
        self.assertEqual(self.volumes(cluster.master)[0]["state"], "up")
        self.assertEqual(owner(cluster.volumes[0]), {})

    def test_nginx_and_a_larder_volume_can_replace_each_other(self):
        """Both servers use the same directory and port."""
        cluster = self.nginx_cluster(volumes=1)
        values = self.put_objects(cluster, folder="nginx")
        nginx = cluster.volumes[0]
        argv = server_command("larder-volume", "--port", str(nginx.port), "--dir", nginx.dir)
        larder = Server("larder", argv, nginx.port, "/admin/health", cluster.path("larder.log"))
        self.addCleanup(larder.kill)

        def assert_works_as(kind):
            """The master must recognize the kind of server, keep its objects, and store new ones."""
            def is_up_without_complaint():
                (volume,) = self.volumes(cluster.master)
                return volume["state"] == "up" and volume["kind"] == kind and volume["why"] == ""

            wait_for("the new server is used", is_up_without_complaint)
            cluster.wait_master_ready()
            values.update(self.put_objects(cluster, folder=kind))
            self.assert_intact(cluster, values)

        nginx.stop()
        larder.start()
        assert_works_as("larder")

        larder.stop()
        nginx.start()
        assert_works_as("plain")

        # The volume never counted as foreign.
        self.assertNotIn("foreign", cluster.master.log_text())
        self.assertNotIn("ERROR", larder.log_text())

    def test_a_removed_volume_loses_its_owner(self):
        cluster = self.nginx_cluster(volumes=2, replicas=1)
        leaving = cluster.volumes[0]
        self.assertTrue(owner(leaving))

        def try_to_remove():
            return cluster.run_larder("remove-volume", leaving.address, exit_status=ANY).exit_status == 0

        cluster.run_larder("drain", "--wait", leaving.address)
        wait_for("the volume can be removed", try_to_remove)

        wait_for("it has no owner", lambda: not owner(leaving))

    def test_garbage_stays_for_a_while(self):
        """The janitor waits for ten seconds after a claim, but a client's DELETE removes files at once."""
        cluster = self.nginx_cluster(volumes=2)
        self.put_objects(cluster, folder="v", count=2)

        # A delete while one volume is down leaves garbage on it: a file that the janitor, the master's
        # background job, must remove later.
        cluster.volumes[0].kill()
        self.expect(cluster.delete("/v/0"), 204)
        with racing():  # The janitor must not get to the garbage before the stop.
            cluster.volumes[0].start()
        cluster.master.stop()
        self.assertEqual(len(cluster.places_with("/v/0")), 1)

        # After the restart, a new delete takes effect at once, but the garbage stays for ten seconds.
        began = time.monotonic()
        with racing():  # The delete must come just after the claim.
            self.start_master_again(cluster)
        self.expect(cluster.delete("/v/1"), 204)
        self.assertEqual(cluster.places_with("/v/1"), [])
        self.assertEqual(len(cluster.places_with("/v/0")), 1)

        wait_for("the janitor has removed the garbage", lambda: not cluster.places_with("/v/0"))
        self.assertGreater(time.monotonic() - began, JANITOR_DELAY)

    def test_an_idle_master_sends_few_requests(self):
        """An idle master sends two requests per second, including health checks."""
        cluster = self.nginx_cluster(volumes=1, start=False)
        log = cluster.path("access.log")
        edit_nginx_conf(cluster, "access_log off;", f"access_log {log};")
        cluster.volumes[0].start()
        cluster.start_master()

        def requests_so_far():
            with open(log) as file:
                return sum(1 for _ in file)

        requests_before = requests_so_far()
        began = time.monotonic()
        time.sleep(4)
        requests = requests_so_far() - requests_before
        seconds = time.monotonic() - began

        self.assertGreater(requests, 0)
        self.assertLessEqual(requests, 2 * seconds + 1)  # One more may fall on the interval's edge.


if __name__ == "__main__":
    unittest.main()
