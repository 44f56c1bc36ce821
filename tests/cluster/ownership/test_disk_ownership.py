"""Disk ownership: no master changes what another store, or a newer copy of its own index, has written.

Each disk has an owner file, which names its store and the epoch that may change it. An epoch is one run of a
master on its index. A master must claim a disk by writing that file before it uses the disk.

An orphan is a file that no record in the index refers to. The master's audit removes orphans, so a master
with the wrong index could destroy objects. The tests run that audit with scrub().
"""
import json
import os
import shutil
import unittest

import minikeyvalue
from command_runner import ANY
from harness import ClusterTest, Server, fetch, file_path, free_port, mkv_path, placement, server_command
from timing import racing
from waiting import wait_for

# With these options, the master may remove unreferenced and replaced files almost at once.
QUICK_CLEANUP = ("--orphan-after", "1ms", "--grace", "100ms")


def owner(volume, disk=""):
    """Returns the fields of a disk's owner line by name, or None if the disk has no owner."""
    words = fetch("GET", volume.url + "/admin/owner?disk=" + disk).body.decode().split()
    fields = "store", "epoch", "number", "location", "master"
    return dict(zip(fields, words)) if len(words) == len(fields) else None


def admin_page(master, name):
    return json.loads(fetch("GET", f"{master.url}/admin/{name}").body)


def volumes_up(cluster):
    return sum(volume["state"] == "up" for volume in cluster.admin("/admin/volumes")["volumes"])


class OwnersTest(ClusterTest):
    def start_second_master(self, cluster, index, *options):
        """Starts another master on the same volumes."""
        port = free_port()
        argv = server_command("larder-master", "--port", str(port), "--db", index, "--replicas",
                              str(cluster.replicas), "--volumes", ",".join(cluster.names()), *options)
        server = Server("second", argv, port, "/admin/health", cluster.path("second.log"))
        self.addCleanup(server.kill)
        server.start()
        return server

    def start_master_again(self, cluster):
        cluster.client.close()  # Its connections were to the previous master.
        cluster.start_master()

    def wait_ready(self, server):
        wait_for("the master can write", lambda: fetch("GET", server.url + "/admin/ready").status == 200)

    def wait_for_reasons(self, server, *texts):
        """Waits until the master's reason for not using each volume has all texts. Returns the reasons."""
        def matching_reasons():
            reasons = [volume["why"] for volume in admin_page(server, "volumes")["volumes"]]
            return all(text in reason for reason in reasons for text in texts) and reasons

        return wait_for(f"each volume's reason has {texts}", matching_reasons)

    def scrub(self, server):
        """Runs a complete audit at full speed."""
        rounds = admin_page(server, "status")["audit"]["rounds"]
        self.expect(fetch("POST", server.url + "/admin/scrub"), 204)
        wait_for("an audit is over", lambda: admin_page(server, "status")["audit"]["rounds"] > rounds)

    def fill(self, cluster, count=20, name="v"):
        values = {"/%s/%d" % (name, number): os.urandom(100) for number in range(count)}
        for key, value in values.items():
            self.expect(cluster.put(key, value), 201, 204)
        return values

    def assert_intact(self, cluster, values):
        for key, value in values.items():
            self.assertEqual(self.expect(cluster.get(key), 200).body, value)
            self.assertEqual(len(cluster.places_with(key)), cluster.replicas, key)

    def test_second_store(self):
        """A second master with its own index claims no volume that is in use, and names the volumes' store.
        That does not change when the first master stops."""
        cluster = self.new_cluster(master_options=QUICK_CLEANUP)
        values = self.fill(cluster)

        # While the first master runs, the second refuses writes and its scrub removes nothing.
        second = self.start_second_master(cluster, cluster.path("other"), *QUICK_CLEANUP)
        store = owner(cluster.volumes[0])["store"]
        reasons = self.wait_for_reasons(second, "belongs to store " + store, "is --db right?",
                                        "larder rebuild")
        self.assertIn("127.0.0.1:%d" % cluster.port, reasons[0])
        self.expect(fetch("PUT", second.url + "/x/y", b"mine"), 503)
        self.scrub(second)
        self.assert_intact(cluster, values)

        # The same holds after the first master has stopped.
        cluster.master.stop()
        self.scrub(second)
        self.expect(fetch("PUT", second.url + "/x/y", b"mine"), 503)

        second.stop()
        self.start_master_again(cluster)
        self.assert_intact(cluster, values)

    def test_older_copy(self):
        """An older copy of the index starts after the master of the newer index was stopped or killed."""
        cluster = self.new_cluster(master_options=QUICK_CLEANUP)
        values = self.fill(cluster, name="before")
        cluster.catch_up()
        cluster.master.stop()
        shutil.copytree(cluster.path("index"), cluster.path("copy"))
        self.start_master_again(cluster)
        values.update(self.fill(cluster, name="after"))

        # The older copy reports that it is outdated and refuses a delete, so nothing is lost.
        for end in (cluster.master.stop, cluster.master.kill):
            end()
            old = self.start_second_master(cluster, cluster.path("copy"), *QUICK_CLEANUP)
            self.wait_for_reasons(old, "this index is older than", "verify --repair")
            wait_for("the index counts as restored", lambda: admin_page(old, "status")["restored"])
            self.expect(fetch("DELETE", old.url + "/before/1"), 503)
            old.stop()
            self.start_master_again(cluster)
            self.assert_intact(cluster, values)

    def test_older_index_is_repaired(self):
        """The repair permanently recovers what the newer index wrote just before its master was killed."""
        cluster = self.new_cluster(master_options=(*QUICK_CLEANUP, "--overwrite"))
        values = self.fill(cluster, name="before")
        cluster.catch_up()
        cluster.master.stop()
        shutil.copytree(cluster.path("index"), cluster.path("copy"))

        with racing():  # The master must write and die soon after its start.
            self.start_master_again(cluster)
        values.update(self.fill(cluster, 30, "after"))
        cluster.master.kill()

        # The older copy replaces the index, and the repair finds the objects that it lacks.
        shutil.rmtree(cluster.path("index"))
        os.rename(cluster.path("copy"), cluster.path("index"))
        cluster.client.close()
        cluster.start_master(ready=False)
        wait_for("the index counts as restored", lambda: cluster.admin("/admin/status")["restored"])
        cluster.run_larder("verify", "--repair")
        cluster.wait_master_ready()
        self.assert_intact(cluster, values)

        # They are still there after a restart.
        cluster.master.stop()
        self.start_master_again(cluster)
        self.assert_intact(cluster, values)

    def test_a_copy_of_the_current_index_refuses_writes(self):
        """A master starts on a copy of the current index while the first master is running."""
        cluster = self.new_cluster(master_options=QUICK_CLEANUP)
        values = self.fill(cluster)
        cluster.catch_up()
        cluster.master.stop()
        shutil.copytree(cluster.path("index"), cluster.path("copy"))
        self.start_master_again(cluster)

        copy = self.start_second_master(cluster, cluster.path("copy"), *QUICK_CLEANUP)
        self.expect(fetch("PUT", copy.url + "/x/y", b"mine"), 503)
        values.update(self.fill(cluster, name="more"))

        copy.stop()
        self.assert_intact(cluster, values)

    def test_a_restarted_master_reclaims_its_disks(self):
        """The master reclaims its disks at once after a stop, and after a second of inactivity after a
        kill."""
        cluster = self.new_cluster()
        values = self.fill(cluster)
        epochs = {owner(cluster.volumes[0])["epoch"]}

        for end in (cluster.master.stop, cluster.master.kill, cluster.master.kill):
            end()
            with racing():  # It must serve as soon as it reports that it is ready.
                self.start_master_again(cluster)
            values.update(self.fill(cluster, 3, str(len(epochs))))
            epochs.add(owner(cluster.volumes[0])["epoch"])

        # Each start has begun a new epoch.
        self.assertEqual(len(epochs), 4)
        self.assert_intact(cluster, values)

    def test_the_master_uses_restarted_volumes_again(self):
        cluster = self.new_cluster()
        values = self.fill(cluster)

        for volume in cluster.volumes:
            volume.kill()
            volume.start()
        wait_for("all volumes are up", lambda: volumes_up(cluster) == len(cluster.volumes))
        cluster.wait_master_ready()

        values.update(self.fill(cluster, name="more"))
        self.assert_intact(cluster, values)

    def test_an_empty_index_claims_no_unowned_disk_with_objects(self):
        """A master starts with an empty index by mistake, on volumes that an earlier release has filled."""
        cluster = self.new_cluster(master_options=QUICK_CLEANUP)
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
        empty = self.start_second_master(cluster, cluster.path("empty"), *QUICK_CLEANUP)
        self.wait_for_reasons(empty, "has objects but no owner", "larder rebuild")
        self.scrub(empty)
        self.expect(fetch("PUT", empty.url + "/x/y", b"mine"), 503)

        empty.stop()
        self.start_master_again(cluster)
        self.assert_intact(cluster, values)

    def test_requests_without_an_epoch(self):
        """A volume server accepts new files from requests without an epoch, and the audit never removes them.
        Such requests can change the store's own objects only while the master is stopped."""
        cluster = self.new_cluster(volumes=1, replicas=1, master_options=QUICK_CLEANUP)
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

    def test_the_audit_removes_the_stores_own_orphans(self):
        """The audit still removes a file that this store has written and then forgotten."""
        cluster = self.new_cluster(volumes=1, replicas=1, master_options=QUICK_CLEANUP)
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

    def test_a_volume_is_offline_during_the_takeover_from_minikeyvalue(self):
        """The master knows its volumes only from the command line, and one of them starts later."""
        cluster = self.new_cluster(volumes=3, start=False)

        # Lay out the files and the index as minikeyvalue would have left them.
        values = {b"/mkv/%d" % number: b"value %d" % number for number in range(20)}
        records = {}
        for key, value in values.items():
            places = placement(key, cluster.names(), 10)
            records[key] = minikeyvalue.record(places, value)
            for place in places:
                path = cluster.volume_of(place).dir + "/" + place.partition("/")[2] + mkv_path(key)
                os.makedirs(os.path.dirname(path), exist_ok=True)
                with open(path, "wb") as file:
                    file.write(value)
        minikeyvalue.write_index(cluster.path("index"), records)

        # The first start finds only two of the three volumes.
        for volume in cluster.volumes[:2]:
            volume.start()
        cluster.start_master(ready=False)
        wait_for("two volumes are up", lambda: volumes_up(cluster) == 2)

        # The third volume is still accepted at the next start.
        cluster.master.stop()
        cluster.volumes[2].start()
        self.start_master_again(cluster)
        wait_for("all volumes are up", lambda: volumes_up(cluster) == 3)

    def test_removed_volume_is_free(self):
        """A volume that was drained and removed can join another store, unlike a volume with objects."""
        cluster = self.new_cluster(volumes=4, replicas=2, master_options=QUICK_CLEANUP)
        self.fill(cluster)

        # Removing the volume releases all of its disks.
        leaving = cluster.volumes[0]
        cluster.run_larder("drain", "--wait", leaving.address)
        wait_for("it can be removed", lambda: cluster.run_larder("remove-volume", leaving.address,
                                                                 exit_status=ANY).exit_status == 0)
        disks = cluster.admin("/admin/health", leaving)["subvolumes"]  # They are released one by one.
        wait_for("it has no owner", lambda: not any(owner(leaving, disk) for disk in disks))

        # Another store can then claim it.
        port = free_port()
        argv = server_command("larder-master", "--port", str(port), "--db", cluster.path("other"),
                              "--replicas", "1", "--volumes", leaving.address)
        other = Server("other", argv, port, "/admin/health", cluster.path("other.log"))
        self.addCleanup(other.kill)
        other.start()
        self.wait_ready(other)
        self.expect(fetch("PUT", other.url + "/x/y", b"z"), 201)
        self.assertNotEqual(owner(leaving)["store"], owner(cluster.volumes[1])["store"])

    def test_a_disk_in_the_wrong_volume_is_left_alone(self):
        """A disk that is mounted in the wrong volume is left alone, and reported."""
        cluster = self.new_cluster(volumes=2, replicas=1, master_options=QUICK_CLEANUP)
        self.fill(cluster)

        # One disk moves from the first volume to the second.
        first, second = cluster.volumes
        for volume in cluster.volumes:
            volume.stop()
        disk = next(name for name in sorted(os.listdir(first.dir)) if name.startswith("sv"))
        shutil.rmtree(os.path.join(second.dir, disk), ignore_errors=True)
        # This file has the ID of the disk that the second volume expects under that name.
        records = os.path.join(second.dir, ".larder", "subvolumes", disk)
        if os.path.exists(records):
            os.remove(records)
        shutil.move(os.path.join(first.dir, disk), os.path.join(second.dir, disk))
        self.assertTrue(any(path.startswith(disk + "/") for path in cluster.files(second)))
        count = len(cluster.files(second))
        for volume in cluster.volumes:
            volume.start()

        # The master says where the disk belongs, and the scrub removes none of its files.
        advice = f"its location is {first.address}/{disk}: mount it there"
        wait_for("the master says where the disk belongs",
                 lambda: any(advice in volume["why"]
                             for volume in cluster.admin("/admin/volumes")["volumes"]))
        self.scrub(cluster.master)
        self.assertEqual(len(cluster.files(second)), count)


if __name__ == "__main__":
    unittest.main()
