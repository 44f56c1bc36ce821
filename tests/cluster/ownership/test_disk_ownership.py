"""Disk ownership: no master changes what another store, or a newer copy of its own index, has written.

Each disk has an owner file, which names its store and the epoch that may change it. An epoch is one run of a
master on its index. A master must claim a disk by writing that file before it uses the disk.

An orphan is a file that no record in the index refers to. The master's audit removes orphans, so a master
with the wrong index could destroy objects. catch_up() waits until the master has seen the current state of
its volumes.
"""
import json
import os
import pathlib
import shutil
import unittest
from concurrent.futures import ThreadPoolExecutor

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

    def run_audit(self, master):
        """Runs a complete audit at full speed."""
        rounds = admin_page(master, "status")["audit"]["rounds"]
        self.expect(fetch("POST", master.url + "/admin/scrub"), 204)
        wait_for("an audit is over", lambda: admin_page(master, "status")["audit"]["rounds"] > rounds)

    def put_objects(self, cluster, folder="v", count=20):
        """Stores random objects as /FOLDER/0, /FOLDER/1 and so on, and returns their contents by key."""
        values = {f"/{folder}/{number}": os.urandom(100) for number in range(count)}
        for key, value in values.items():
            self.expect(cluster.put(key, value), 201, 204)
        return values

    def restart_and_copy_index(self, cluster):
        """Stops the master, copies its index, and starts it again. Returns the path of the copy."""
        cluster.catch_up()
        cluster.master.stop()
        copy = shutil.copytree(cluster.path("index"), cluster.path("copy"))
        self.start_master_again(cluster)
        return copy

    def assert_intact(self, cluster, values):
        for key, value in values.items():
            self.assertEqual(self.expect(cluster.get(key), 200).body, value)
            self.assertEqual(len(cluster.places_with(key)), cluster.replicas, key)

    def test_a_second_store_claims_no_volume_of_the_first(self):
        cluster = self.new_cluster(master_options=QUICK_CLEANUP)
        values = self.put_objects(cluster)
        store_id = owner(cluster.volumes[0])["store"]

        # A master with a new index names the volumes' store and its master.
        second = self.start_second_master(cluster, cluster.path("other"), *QUICK_CLEANUP)
        reasons = self.wait_for_reasons(second, "belongs to store " + store_id, "is --db right?",
                                        "larder rebuild")
        self.assertIn(cluster.master.address, reasons[0])

        # While the first master runs, the second refuses writes and its audit removes nothing.
        self.expect(fetch("PUT", second.url + "/x/y", b"mine"), 503)
        self.run_audit(second)
        self.assert_intact(cluster, values)

        # The same holds after the first master has stopped.
        cluster.master.stop()
        self.run_audit(second)
        self.expect(fetch("PUT", second.url + "/x/y", b"mine"), 503)

        second.stop()
        self.start_master_again(cluster)
        self.assert_intact(cluster, values)

    def assert_index_is_refused_as_older(self, cluster, index):
        """Runs a master on this index, which must report that it is outdated, and refuse a delete."""
        old_master = self.start_second_master(cluster, index, *QUICK_CLEANUP)
        self.wait_for_reasons(old_master, "this index is older than", "verify --repair")
        wait_for("the index counts as restored", lambda: admin_page(old_master, "status")["restored"])
        self.expect(fetch("DELETE", old_master.url + "/before/1"), 503)
        old_master.stop()

    def test_an_older_copy_of_the_index_changes_nothing(self):
        cluster = self.new_cluster(master_options=QUICK_CLEANUP)
        values = self.put_objects(cluster, folder="before")
        older_index = self.restart_and_copy_index(cluster)
        values |= self.put_objects(cluster, folder="after")

        # The copy starts after a clean stop of the newer index.
        cluster.master.stop()
        self.assert_index_is_refused_as_older(cluster, older_index)
        self.start_master_again(cluster)
        self.assert_intact(cluster, values)

        # It starts again after a crash of the newer index.
        cluster.master.kill()
        self.assert_index_is_refused_as_older(cluster, older_index)
        self.start_master_again(cluster)
        self.assert_intact(cluster, values)

    def test_the_repair_of_an_older_index_finds_what_was_written_just_before_a_crash(self):
        cluster = self.new_cluster(master_options=(*QUICK_CLEANUP, "--overwrite"))
        values = self.put_objects(cluster, folder="before")
        cluster.catch_up()
        cluster.master.stop()
        shutil.copytree(cluster.path("index"), cluster.path("copy"))

        with racing():  # The master must write and die soon after its start.
            self.start_master_again(cluster)
        values.update(self.put_objects(cluster, folder="after", count=30))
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

    def copy_running_index(self, cluster):
        """Copies the index as `cp` would. Returns the disks' owner files as they are at that moment."""
        cluster.master.pause()
        shutil.copytree(cluster.path("index"), cluster.path("copy"))
        owners = self.read_owner_files(cluster)
        cluster.master.resume()
        return owners

    def read_owner_files(self, cluster):
        owner_files = pathlib.Path(cluster.volumes[0].dir).rglob(".larder/owner")
        return {path: path.read_bytes() for path in owner_files}

    def lose_power_and_restore_copy(self, cluster, owners):
        """The power fails while the disks have these owner files. The copy then replaces the index."""
        [volume] = cluster.volumes
        cluster.master.kill()
        volume.kill()
        for path in pathlib.Path(volume.dir).rglob(".larder/owner"):
            path.unlink()
        for path, line in owners.items():
            path.write_bytes(line)
        volume.start()

        shutil.rmtree(cluster.path("index"))
        os.rename(cluster.path("copy"), cluster.path("index"))

    def lose_power_and_start_on_copy(self, cluster, owners):
        self.lose_power_and_restore_copy(cluster, owners)
        self.start_master_again(cluster)

    def recover_set_aside(self, cluster):
        directories = pathlib.Path(cluster.volumes[0].dir).rglob(".larder/set-aside")
        cluster.run_larder("recover", "--all-unknown", *directories)

    def test_a_copy_that_passes_for_the_index_sets_the_newer_files_aside(self):
        cluster = self.new_cluster(volumes=1, replicas=1, master_options=QUICK_CLEANUP)
        values = self.put_objects(cluster, folder="before", count=3)
        cluster.settle()
        owners = self.copy_running_index(cluster)
        newer = self.put_objects(cluster, folder="after", count=3)
        self.lose_power_and_start_on_copy(cluster, owners)

        # The copy is accepted, and its audit finds files that it does not know.
        self.expect(cluster.get("/after/0"), 404)
        self.run_audit(cluster.master)
        self.assertEqual(len(cluster.files(cluster.volumes[0])), len(values))
        self.assertRegex(cluster.master.log_text(), "event=set-aside .* key=/after/0")

        self.recover_set_aside(cluster)
        self.assert_intact(cluster, values | newer)

    def test_a_copy_from_during_an_upload_sets_that_upload_aside(self):
        cluster = self.new_cluster(volumes=1, replicas=1, master_options=QUICK_CLEANUP)
        [volume] = cluster.volumes
        self.put_objects(cluster, count=1)
        cluster.settle()

        # The upload waits for the frozen volume server, so the copy has only its intent.
        with racing(), ThreadPoolExecutor() as pool:
            volume.pause()
            upload = pool.submit(fetch, "PUT", cluster.key_url("/report"), b"acknowledged")
            wait_for("the intent is committed", cluster.work_left)
            owners = self.copy_running_index(cluster)
            volume.resume()
            self.expect(upload.result(), 201)
        self.lose_power_and_start_on_copy(cluster, owners)

        cluster.wait_idle()
        self.expect(cluster.get("/report"), 404)
        self.assertRegex(cluster.master.log_text(), "event=set-aside .* key=/report")

        self.recover_set_aside(cluster)
        self.assert_intact(cluster, {"/report": b"acknowledged"})

    def test_a_copy_does_not_delete_a_new_file_with_the_name_of_its_garbage(self):
        cluster = self.new_cluster(volumes=1, replicas=1, master_options=QUICK_CLEANUP)
        [volume] = cluster.volumes
        self.expect(cluster.put("/report", b"first"), 201)
        first_files = cluster.files(volume)
        cluster.settle()

        # The deletion waits for the frozen volume server, so the copy lists the file as garbage.
        with racing(), ThreadPoolExecutor() as pool:
            volume.pause()
            deletion = pool.submit(fetch, "DELETE", cluster.key_url("/report"))
            wait_for("the deletion is committed", cluster.work_left)
            self.copy_running_index(cluster)
            volume.resume()
            self.expect(deletion.result(), 204)
        cluster.wait_idle()

        self.expect(cluster.put("/report", b"second"), 201)
        owners = self.read_owner_files(cluster)
        self.assertEqual(cluster.files(volume), first_files)

        self.lose_power_and_restore_copy(cluster, owners)
        cluster.client.close()
        cluster.start_master(ready=False)
        wait_for("the index counts as restored", lambda: cluster.admin("/admin/status")["restored"])
        repair = cluster.run_larder("verify", "--repair", exit_status=1)
        self.assertIn("/report: kept, but it may be an object that was deleted", repair.stderr)
        cluster.wait_master_ready()
        cluster.wait_idle()
        self.assert_intact(cluster, {"/report": b"second"})

    def test_a_copy_of_the_current_index_refuses_writes(self):
        """A master starts on a copy of the current index while the first master is running."""
        cluster = self.new_cluster(master_options=QUICK_CLEANUP)
        values = self.put_objects(cluster)
        copied_index = self.restart_and_copy_index(cluster)

        second = self.start_second_master(cluster, copied_index, *QUICK_CLEANUP)
        self.expect(fetch("PUT", second.url + "/x/y", b"mine"), 503)

        # The first master can still write.
        values.update(self.put_objects(cluster, folder="more"))
        second.stop()
        self.assert_intact(cluster, values)

    def test_a_restarted_master_reclaims_its_disks(self):
        """The master reclaims its disks at once after a stop, and after a second of inactivity after a
        kill."""
        cluster = self.new_cluster()
        values = self.put_objects(cluster)
        epochs = {owner(cluster.volumes[0])["epoch"]}

        endings = {
            "stop": cluster.master.stop,
            "first-kill": cluster.master.kill,
            "second-kill": cluster.master.kill,
        }
        for name, end_master in endings.items():
            end_master()
            with racing():  # It must serve as soon as it reports that it is ready.
                self.start_master_again(cluster)
            values.update(self.put_objects(cluster, folder=name, count=3))
            epochs.add(owner(cluster.volumes[0])["epoch"])

        # Each start has begun a new epoch.
        self.assertEqual(len(epochs), 1 + len(endings))
        self.assert_intact(cluster, values)

    def test_the_master_uses_restarted_volumes_again(self):
        cluster = self.new_cluster()
        values = self.put_objects(cluster)

        for volume in cluster.volumes:
            volume.kill()
            volume.start()
        wait_for("all volumes are up", lambda: volumes_up(cluster) == len(cluster.volumes))
        cluster.wait_master_ready()

        values.update(self.put_objects(cluster, folder="more"))
        self.assert_intact(cluster, values)

    def test_an_empty_index_claims_no_unowned_disk_with_objects(self):
        """A master starts with an empty index by mistake, on volumes that an earlier release has filled."""
        cluster = self.new_cluster(master_options=QUICK_CLEANUP)
        values = self.put_objects(cluster)

        # An earlier release wrote no owner files.
        cluster.master.stop()
        for volume in cluster.volumes:
            volume.stop()
            for folder, _, names in os.walk(volume.dir):
                if "owner" in names and folder.endswith(".larder"):
                    os.remove(os.path.join(folder, "owner"))
            volume.start()

        # The master with the empty index refuses writes, and its audit removes nothing.
        empty = self.start_second_master(cluster, cluster.path("empty"), *QUICK_CLEANUP)
        self.wait_for_reasons(empty, "has objects but no owner", "larder rebuild")
        self.run_audit(empty)
        self.expect(fetch("PUT", empty.url + "/x/y", b"mine"), 503)

        empty.stop()
        self.start_master_again(cluster)
        self.assert_intact(cluster, values)

    # A request has no epoch if it comes from a client such as curl, and not from a master.

    def test_a_file_that_was_written_without_an_epoch_is_left_to_its_client(self):
        cluster = self.new_cluster(volumes=1, replicas=1, master_options=QUICK_CLEANUP)
        self.expect(cluster.put("/a/b", b"value"), 201)
        url = cluster.volumes[0].url + "/sv00" + file_path("/by/hand")

        self.expect(fetch("PUT", url, b"by hand"), 201)
        self.expect(fetch("PUT", url, b"by hand, too"), 204)

        # The index has no record of the file, but the audit does not take it for an orphan.
        self.run_audit(cluster.master)
        self.assertEqual(fetch("GET", url).body, b"by hand, too")

        cluster.master.stop()
        self.expect(fetch("DELETE", url), 204)

    def test_a_request_without_an_epoch_changes_the_stores_file_only_while_the_master_is_stopped(self):
        cluster = self.new_cluster(volumes=1, replicas=1, master_options=QUICK_CLEANUP)
        self.expect(cluster.put("/a/b", b"value"), 201)
        (place,) = cluster.record("/a/b")["volumes"]
        url = "http://" + place + file_path("/a/b")

        for method, body in ("PUT", b"other"), ("DELETE", None), ("UNLINK", None):
            refusal = self.expect(fetch(method, url, body), 403)
            self.assertIn(b"belongs to the store", refusal.body)
        self.run_audit(cluster.master)
        self.assertEqual(cluster.get("/a/b").body, b"value")

        cluster.master.stop()
        self.expect(fetch("DELETE", url), 204)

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
        self.run_audit(cluster.master)
        wait_for("the orphan is gone", lambda: not os.path.exists(orphan))
        self.assertEqual(cluster.get("/a/b").body, b"value")

    def test_a_volume_that_misses_the_migration_from_minikeyvalue_is_accepted_later(self):
        """The master knows its volumes only from the command line, and one of them starts later."""
        cluster = self.new_cluster(volumes=3, start=False)

        # Lay out the files and the index as minikeyvalue would have left them.
        values = {b"/mkv/%d" % number: b"value %d" % number for number in range(20)}
        records = {}
        for key, value in values.items():
            places = placement(key, cluster.names(), cluster.subvolumes)
            records[key] = minikeyvalue.record(places, value)
            for place in places:
                _address, _, disk = place.partition("/")
                path = cluster.volume_of(place).dir + "/" + disk + mkv_path(key)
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

    def test_a_drained_and_removed_volume_can_join_another_store(self):
        cluster = self.new_cluster(volumes=4, replicas=2, master_options=QUICK_CLEANUP)
        self.put_objects(cluster)

        # Removing the volume releases all of its disks.
        leaving = cluster.volumes[0]
        cluster.run_larder("drain", "--wait", leaving.address)

        def try_to_remove():
            return cluster.run_larder("remove-volume", leaving.address, exit_status=ANY).exit_status == 0

        wait_for("the volume can be removed", try_to_remove)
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
        cluster = self.new_cluster(volumes=2, replicas=1, master_options=QUICK_CLEANUP)
        self.put_objects(cluster)

        # One disk moves from the first volume to the second.
        first, second = cluster.volumes
        for volume in cluster.volumes:
            volume.stop()
        disk = next(name for name in sorted(os.listdir(first.dir)) if name.startswith("sv"))
        shutil.rmtree(os.path.join(second.dir, disk), ignore_errors=True)
        # This file has the ID of the disk that the second volume expects under that name.
        id_file = os.path.join(second.dir, ".larder", "subvolumes", disk)
        if os.path.exists(id_file):
            os.remove(id_file)
        shutil.move(os.path.join(first.dir, disk), os.path.join(second.dir, disk))
        self.assertTrue(any(path.startswith(disk + "/") for path in cluster.files(second)))
        files_before = cluster.files(second)
        for volume in cluster.volumes:
            volume.start()

        # The master says where the disk belongs, and the audit removes none of its files.
        advice = f"its location is {first.address}/{disk}: mount it there"
        wait_for("the master says where the disk belongs",
                 lambda: any(advice in volume["why"]
                             for volume in cluster.admin("/admin/volumes")["volumes"]))
        self.run_audit(cluster.master)
        self.assertEqual(len(cluster.files(second)), len(files_before))


if __name__ == "__main__":
    unittest.main()
