"""Disk ownership: no master changes what another store, or a newer copy of its own index, has written."""
import json
import os
import shutil
import unittest

import minikeyvalue
from harness import ClusterTest, Server, fetch, file_path, free_port, mkv_path, placement, server_command
from timing import racing
from waiting import wait_for

FAST = ("--orphan-after", "1ms", "--grace", "100ms")


def owner(volume, disk=""):
    """Returns the words of a disk's owner line (store, epoch, number, location, master), or [] if it has
    none."""
    text = fetch("GET", volume.url + "/admin/owner?disk=" + disk).body.decode().split()
    return text if len(text) == 5 else []


class OwnersTest(ClusterTest):
    def master_beside(self, cluster, index, *options, ready=False):
        """Starts another master on the same volumes."""
        port = free_port()
        argv = server_command("larder-master", "--port", str(port), "--db", index, "--replicas",
                              str(cluster.replicas), "--volumes", ",".join(cluster.names()), *options)
        server = Server("second", argv, port, "/admin/health", cluster.path("second.log"))
        self.addCleanup(server.kill)
        server.start()
        if ready:
            self.wait_ready(server)
        return server

    def start_again(self, cluster):
        cluster.client.close()  # Its connections were to the previous master.
        cluster.start_master()

    def wait_ready(self, server):
        wait_for("it can write", lambda: fetch("GET", server.url + "/admin/ready").status == 200)

    def says(self, server, *texts):
        """Waits until the master's reason for not using each volume contains the texts. Returns the
        reasons."""
        def look():
            volumes = json.loads(fetch("GET", server.url + "/admin/volumes").body)["volumes"]
            whys = [v["why"] for v in volumes]
            return whys if all(t in w for w in whys for t in texts) and whys else None
        return wait_for("it says %r" % (texts,), look)

    def scrub(self, server):
        """Runs a complete audit at full speed."""
        rounds = json.loads(fetch("GET", server.url + "/admin/status").body)["audit"]["rounds"]
        self.expect(fetch("POST", server.url + "/admin/scrub"), 204)
        wait_for("an audit is over", lambda: json.loads(
            fetch("GET", server.url + "/admin/status").body)["audit"]["rounds"] > rounds)

    def fill(self, cluster, count=20, name="v"):
        values = {"/%s/%d" % (name, i): os.urandom(100) for i in range(count)}
        for key, value in values.items():
            self.expect(cluster.put(key, value), 201, 204)
        return values

    def check(self, cluster, values):
        for key, value in values.items():
            self.assertEqual(self.expect(cluster.get(key), 200).body, value)
            self.assertEqual(len(cluster.places_with(key)), cluster.replicas, key)

    def test_second_store(self):
        """A second master with its own index claims no volume that is in use, and names the volumes' store.
        That does not change when the first master stops."""
        cluster = self.new_cluster(master_options=FAST)
        values = self.fill(cluster)

        # While the first master runs, the second refuses writes and its scrub removes nothing.
        second = self.master_beside(cluster, cluster.path("other"), *FAST)
        store = owner(cluster.volumes[0])[0]
        whys = self.says(second, "belongs to store " + store, "is --db right?", "larder rebuild")
        self.assertIn("127.0.0.1:%d" % cluster.port, whys[0])
        self.expect(fetch("PUT", second.url + "/x/y", b"mine"), 503)
        self.scrub(second)
        self.check(cluster, values)

        # The same holds after the first master has stopped.
        cluster.master.stop()
        self.scrub(second)
        self.expect(fetch("PUT", second.url + "/x/y", b"mine"), 503)

        second.stop()
        self.start_again(cluster)
        self.check(cluster, values)

    def test_older_copy(self):
        """An older copy of the index starts after the master of the newer index was stopped or killed."""
        cluster = self.new_cluster(master_options=FAST)
        values = self.fill(cluster, name="before")
        cluster.catch_up()
        cluster.master.stop()
        shutil.copytree(cluster.path("index"), cluster.path("copy"))
        self.start_again(cluster)
        values.update(self.fill(cluster, name="after"))

        # The older copy reports that it is outdated and refuses a delete, so nothing is lost.
        for end in (cluster.master.stop, cluster.master.kill):
            end()
            old = self.master_beside(cluster, cluster.path("copy"), *FAST)
            self.says(old, "this index is older than", "verify --repair")
            wait_for("it counts as restored",
                     lambda: json.loads(fetch("GET", old.url + "/admin/status").body)["restored"])
            self.expect(fetch("DELETE", old.url + "/before/1"), 503)
            old.stop()
            self.start_again(cluster)
            self.check(cluster, values)

    def test_older_index_is_repaired(self):
        """The repair permanently recovers what the newer index wrote just before its master was killed."""
        cluster = self.new_cluster(master_options=(*FAST, "--overwrite"))
        values = self.fill(cluster, name="before")
        cluster.catch_up()
        cluster.master.stop()
        shutil.copytree(cluster.path("index"), cluster.path("copy"))

        with racing():  # The master must write and die soon after its start.
            self.start_again(cluster)
        values.update(self.fill(cluster, 30, "after"))
        cluster.master.kill()

        # The older copy replaces the index, and the repair finds the objects that it lacks.
        shutil.rmtree(cluster.path("index"))
        os.rename(cluster.path("copy"), cluster.path("index"))
        cluster.client.close()
        cluster.start_master(ready=False)
        wait_for("it counts as restored", lambda: cluster.admin("/admin/status")["restored"])
        done = cluster.larder("verify", "--repair")
        self.assertEqual(done.returncode, 0, done.stderr)
        cluster.wait_master_ready()
        self.check(cluster, values)

        # They are still there after a restart.
        cluster.master.stop()
        self.start_again(cluster)
        self.check(cluster, values)

    def test_copy_beside(self):
        """A master starts on a copy of the current index while the first master is running."""
        cluster = self.new_cluster(master_options=FAST)
        values = self.fill(cluster)
        cluster.catch_up()
        cluster.master.stop()
        shutil.copytree(cluster.path("index"), cluster.path("copy"))
        self.start_again(cluster)
        copy = self.master_beside(cluster, cluster.path("copy"), *FAST)
        self.expect(fetch("PUT", copy.url + "/x/y", b"mine"), 503)
        values.update(self.fill(cluster, name="more"))
        copy.stop()
        self.check(cluster, values)

    def test_restart(self):
        """The master reclaims its disks at once after a stop, and after a second of inactivity after a
        kill."""
        cluster = self.new_cluster()
        values = self.fill(cluster)
        turns = {owner(cluster.volumes[0])[1]}
        for end in (cluster.master.stop, cluster.master.kill, cluster.master.kill):
            end()
            with racing():  # It must serve as soon as it reports that it is ready.
                self.start_again(cluster)
            values.update(self.fill(cluster, 3, str(len(turns))))
            turns.add(owner(cluster.volumes[0])[1])
        self.assertEqual(len(turns), 4)
        self.check(cluster, values)

    def test_volume_restarts(self):
        cluster = self.new_cluster()
        values = self.fill(cluster)
        for volume in cluster.volumes:
            volume.kill()
            volume.start()
        wait_for("all volumes are up",
                 lambda: all(v["state"] == "up" for v in cluster.admin("/admin/volumes")["volumes"]))
        cluster.wait_master_ready()
        values.update(self.fill(cluster, name="more"))
        self.check(cluster, values)

    def test_values_without_owner(self):
        """A master starts with an empty index by mistake, on volumes that an earlier release has filled."""
        cluster = self.new_cluster(master_options=FAST)
        values = self.fill(cluster)

        # An earlier release wrote no owner files.
        cluster.master.stop()
        for volume in cluster.volumes:
            volume.stop()
            for folder, _, names in os.walk(volume.dir):
                if "owner" in names and folder.endswith(".larder"):
                    os.remove(os.path.join(folder, "owner"))
            volume.start()

        # The master with the empty index refuses writes, and its scrub removes nothing.
        empty = self.master_beside(cluster, cluster.path("empty"), *FAST)
        self.says(empty, "has objects but no owner", "larder rebuild")
        self.scrub(empty)
        self.expect(fetch("PUT", empty.url + "/x/y", b"mine"), 503)

        empty.stop()
        self.start_again(cluster)
        self.check(cluster, values)

    def test_without_a_turn(self):
        """A volume server accepts new files from requests without an epoch, and the audit never removes them.
        Such requests can change the store's own objects only while the master is stopped."""
        cluster = self.new_cluster(volumes=1, replicas=1, master_options=FAST)
        self.expect(cluster.put("/a/b", b"value"), 201)
        volume = cluster.volumes[0]
        ours = "http://" + cluster.record("/a/b")["volumes"][0] + file_path("/a/b")
        loose = volume.url + "/sv00" + file_path("/by/hand")

        # Files of other clients can be written, but the store's own files cannot be changed.
        self.expect(fetch("PUT", loose, b"by hand"), 201)
        self.expect(fetch("PUT", loose, b"by hand, too"), 204)
        for method in ("PUT", "DELETE", "UNLINK"):
            answer = self.expect(fetch(method, ours, b"other" if method == "PUT" else None), 403)
            self.assertIn(b"belongs to the store", answer.body)

        # The audit leaves both kinds of file alone.
        self.scrub(cluster.master)
        self.assertEqual(fetch("GET", loose).body, b"by hand, too")
        self.assertEqual(cluster.get("/a/b").body, b"value")

        # Both can be deleted once the master has stopped.
        cluster.master.stop()
        self.expect(fetch("DELETE", ours), 204)
        self.expect(fetch("DELETE", loose), 204)

    def test_own_orphans_go(self):
        """The audit still removes a file that this store has written and then forgotten."""
        cluster = self.new_cluster(volumes=1, replicas=1, master_options=FAST)
        self.expect(cluster.put("/a/b", b"value"), 201)

        # A copy with the same attributes looks like a file of this store that has no record.
        volume = cluster.volumes[0]
        source = os.path.join(volume.dir, cluster.files(volume)[0])
        orphan = os.path.join(volume.dir, "sv00") + file_path("/lost/one")
        os.makedirs(os.path.dirname(orphan))
        shutil.copyfile(source, orphan)
        for name in os.listxattr(source):
            os.setxattr(orphan, name, os.getxattr(source, name))

        wait_for("the disk is claimed", lambda: owner(volume, "sv00"))
        self.scrub(cluster.master)
        wait_for("the orphan is gone", lambda: not os.path.exists(orphan))
        self.assertEqual(cluster.get("/a/b").body, b"value")

    def test_taken_over_with_a_volume_away(self):
        """The master knows its volumes only from the command line, and one of them starts later."""
        cluster = self.new_cluster(volumes=3, start=False)
        values = {b"/mkv/%d" % i: b"value %d" % i for i in range(20)}
        records = {}
        for key, value in values.items():
            places = placement(key, cluster.names(), 10)
            records[key] = minikeyvalue.record(places, value)
            for place in places:
                path = cluster.volume_of(place).dir + "/" + place.partition("/")[2] + mkv_path(key)
                os.makedirs(os.path.dirname(path), exist_ok=True)
                with open(path, "wb") as f:
                    f.write(value)
        minikeyvalue.write_index(cluster.path("index"), records)

        # The first start finds only two of the three volumes.
        for volume in cluster.volumes[:2]:
            volume.start()
        cluster.start_master(ready=False)
        wait_for("two volumes are up",
                 lambda: [v["state"] for v in cluster.admin("/admin/volumes")["volumes"]].count("up") == 2)

        # The third volume is still accepted at the next start.
        cluster.master.stop()
        cluster.volumes[2].start()
        self.start_again(cluster)
        wait_for("all volumes are up",
                 lambda: [v["state"] for v in cluster.admin("/admin/volumes")["volumes"]].count("up") == 3)

    def test_removed_volume_is_free(self):
        """A volume that was drained and removed can join another store, unlike a volume with objects."""
        cluster = self.new_cluster(volumes=4, replicas=2, master_options=FAST)
        self.fill(cluster)

        # Removing the volume releases all of its disks.
        leaves = cluster.volumes[0]
        self.assertEqual(cluster.larder("drain", "--wait", leaves.address).returncode, 0)
        wait_for("it can be removed", lambda: cluster.larder("remove-volume", leaves.address).returncode == 0)
        disks = cluster.admin("/admin/health", leaves)["subvolumes"]  # They are released one by one.
        wait_for("it has no owner", lambda: not any(owner(leaves, disk) for disk in disks))

        # Another store can then claim it.
        port = free_port()
        argv = server_command("larder-master", "--port", str(port), "--db", cluster.path("other"),
                              "--replicas", "1", "--volumes", leaves.address)
        other = Server("other", argv, port, "/admin/health", cluster.path("other.log"))
        self.addCleanup(other.kill)
        other.start()
        self.wait_ready(other)
        self.expect(fetch("PUT", other.url + "/x/y", b"z"), 201)
        self.assertNotEqual(owner(leaves)[0], owner(cluster.volumes[1])[0])

    def test_disk_in_another_volume(self):
        """A disk that is mounted in the wrong volume is left alone, and reported."""
        cluster = self.new_cluster(volumes=2, replicas=1, master_options=FAST)
        values = self.fill(cluster)

        # One disk moves from the first volume to the second.
        first, second = cluster.volumes
        for volume in cluster.volumes:
            volume.stop()
        disk = next(d for d in sorted(os.listdir(first.dir)) if d.startswith("sv"))
        shutil.rmtree(os.path.join(second.dir, disk), ignore_errors=True)
        records = os.path.join(second.dir, ".larder", "subvolumes", disk)
        if os.path.exists(records):
            os.remove(records)
        shutil.move(os.path.join(first.dir, disk), os.path.join(second.dir, disk))
        count = len(cluster.files(second))
        for volume in cluster.volumes:
            volume.start()

        # The master says where the disk belongs, and the scrub removes none of its files.
        wait_for("it is said", lambda: any(
            "its location is %s/%s: mount it there" % (first.address, disk) in v["why"]
            for v in cluster.admin("/admin/volumes")["volumes"]))
        self.scrub(cluster.master)
        self.assertEqual(len(cluster.files(second)), count)
        self.assertTrue(values)


if __name__ == "__main__":
    unittest.main()
