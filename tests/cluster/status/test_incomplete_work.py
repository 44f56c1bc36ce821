"""A command that could not do all of its work says so, names the cause, and does not hang.

start_s3_store() provides the S3 client self.s3 and an empty self.bucket. files() returns the paths of a key's
replicas, and places_with() the disks that have one. The janitor is the master's background job that finishes
writes and removes obsolete files.
"""
import os

import replicas
from access import file_with
from command_runner import ANY
from corruption import files
from harness import ClusterTest
from s3 import S3Test, corrupt_start, files_of, text
from timing import real_timeouts
from waiting import wait_for

KEYS = [f"/{number}" for number in range(12)]
NO_REPLICA = "no intact replica"
SOURCE_HEADERS = {"Content-Type": "a/b", "Cache-Control": "public", "x-amz-meta-a": "1", "x-amz-meta-b": "2"}
PARTS_PREFIX = "/admin/s3/p/"  # The parts of multipart uploads are stored under this prefix.

# Two ways to ruin a replica, each of which is called with the path of its file.
DAMAGES = {"missing": os.unlink, "corrupt": corrupt_start}


class CopyTest(S3Test):
    def test_cp_and_mv_refuse_a_target_with_the_same_bytes_but_other_headers(self):
        cluster = self.start_s3_store(volumes=1)
        source = self.bucket + "/source"
        self.ok(self.s3.put(source, b"same", SOURCE_HEADERS))
        targets = {
            "other-type": {**SOURCE_HEADERS, "Content-Type": "c/d"},
            "other-cache-control": {**SOURCE_HEADERS, "Cache-Control": "c/d"},
            "other-first-metadata": {**SOURCE_HEADERS, "x-amz-meta-a": "c/d"},
            "other-second-metadata": {**SOURCE_HEADERS, "x-amz-meta-b": "c/d"},
            "additional-metadata": {**SOURCE_HEADERS, "x-amz-meta-c": "c/d"},
            "only-the-type": {"Content-Type": "a/b"},
        }

        for name, headers in targets.items():
            target = f"{self.bucket}/{name}"
            self.ok(self.s3.put(target, b"same", headers))
            for command in ("cp", "mv"):
                with self.subTest(name, command=command):
                    refusal = cluster.run_larder(command, source, target, exit_status=1)
                    self.assertIn("different headers", refusal.stderr)

        self.assert_object(source, b"same")

    def test_put_refuses_a_target_that_differs_only_in_its_type(self):
        cluster = self.start_s3_store(volumes=1)
        self.ok(self.s3.put(self.bucket + "/source", b"same", SOURCE_HEADERS))
        with open(cluster.path("source"), "wb") as file:
            file.write(b"same")

        # With the object's own type, the command succeeds.
        cluster.run_larder("put", "-t", "a/b", file.name, self.bucket + "/")

        refusal = cluster.run_larder("put", "-t", "c/d", file.name, self.bucket + "/", exit_status=1)
        self.assertIn("different type", refusal.stderr)

    def test_cp_and_mv_ignore_the_order_of_the_headers(self):
        cluster = self.start_s3_store(volumes=1)
        source = self.bucket + "/source"
        target = self.bucket + "/source-equal"
        self.ok(self.s3.put(source, b"same", SOURCE_HEADERS))
        self.ok(self.s3.put(target, b"same", dict(reversed(SOURCE_HEADERS.items()))))

        cluster.run_larder("cp", source, target)
        cluster.run_larder("mv", source, target)

        self.expect(cluster.get(source), 404)

    def test_mv_keeps_the_source_if_the_equal_destination_has_lost_its_replica(self):
        cluster = self.new_cluster(volumes=1)
        self.expect(cluster.put("/source", b"same"), 201)
        self.expect(cluster.put("/lost", b"same"), 201)
        [only_replica] = files(cluster, "/lost")
        os.unlink(only_replica)

        refusal = cluster.run_larder("mv", "source", "lost", exit_status=1)

        self.assertIn("existing destination /lost", refusal.stderr)
        self.assertEqual(cluster.get("/source").body, b"same")


class UnavailableTest(ClusterTest):
    def store_with_a_dead_volume(self):
        """Stores 12 objects with two replicas, and kills a volume that has some of them. Returns the store,
        that volume, and the keys that are now under-replicated."""
        cluster = self.new_cluster(volumes=3, replicas=2)
        for key in KEYS:
            self.expect(cluster.put(key, b"value"), 201)
        dead = cluster.volume_of(cluster.places_with(KEYS[0])[0])
        under_replicated = {key for key in KEYS if dead in map(cluster.volume_of, cluster.places_with(key))}

        dead.kill()
        wait_for("the master has counted the under-replicated keys",
                 lambda: cluster.admin("/admin/status")["census"]["below"] == len(under_replicated))
        return cluster, dead, under_replicated

    def test_listings_mark_under_replicated_keys(self):
        cluster, _, under_replicated = self.store_with_a_dead_volume()

        # The long listing has "!" after the number of replicas.
        replica_counts = {}
        for line in cluster.run_larder("ls", "-l").stdout.splitlines():
            _size, _date, _time, count, key = line.split()
            replica_counts[key] = count
        self.assertEqual(replica_counts, {key: "1!" if key in under_replicated else "2" for key in KEYS})

        # The JSON has the flag "few".
        listed = cluster.run_larder("ls", "--json").json()["keys"]
        self.assertEqual({entry["key"] for entry in listed if entry["few"]}, under_replicated)

    def test_rebalance_and_scrub_say_what_a_dead_volume_has_prevented(self):
        cluster, dead, under_replicated = self.store_with_a_dead_volume()

        for options in ([], ["--all"]):
            refusal = cluster.run_larder("rebalance", *options, exit_status=1)
            self.assertIn(f" {len(under_replicated)} left", refusal.stdout)

        for options in (["--wait", "--master-only"], ["--no-wait"]):
            refusal = cluster.run_larder("scrub", *options, exit_status=2)
            self.assertIn(dead.address + " is down", refusal.stderr)

    def test_a_lost_volume_does_not_fail_the_scrub(self):
        """A volume counts as lost once it has been down for --down-after."""
        cluster = self.new_cluster(volumes=2, replicas=1,
                                   master_options=["--down-after", "1s", "--grace", "0s"])
        victim = cluster.volumes[0]
        victim.kill()
        wait_for("the volume is lost",
                 lambda: "lost" in [volume["state"] for volume in cluster.admin("/admin/volumes")["volumes"]])
        wait_for("the scrub succeeds",
                 lambda: cluster.run_larder("scrub", "--no-wait", exit_status=ANY).exit_status == 0)

        scrub = cluster.run_larder("scrub", "--wait")
        self.assertEqual(scrub.stderr.count(victim.address + " is lost"), 1)

    def test_the_scrub_fails_and_names_a_disk_that_is_down(self):
        cluster = self.new_cluster(volumes=1, subvolumes=2)
        replicas.fill(cluster, count=20)
        disk = cluster.volumes[0].dir + "/sv01"

        def disk_state():
            [volume] = cluster.admin("/admin/volumes")["volumes"]
            return volume["subvolumes"].get("sv01", {}).get("state")

        os.rename(disk, cluster.path("away"))
        self.addCleanup(os.rename, cluster.path("away"), disk)
        wait_for("the disk is down", lambda: disk_state() == "down")

        refusal = cluster.run_larder("scrub", "--wait", "--volumes-only", exit_status=2)
        self.assertIn("/sv01 is down", refusal.stderr)

    def test_the_scrub_fails_if_a_volume_refuses_it(self):
        """The master lets anyone in, but the volume demands the cluster secret, which the command lacks."""
        options = ["--secret", file_with("the-cluster-secret-of-this-test-store\n")]
        accounts = file_with("anonymous - admin\n")
        cluster = self.new_cluster(volumes=1, volume_options=options,
                                   master_options=[*options, "--credentials", accounts])
        refusal = cluster.run_larder("scrub", "--wait", "--volumes-only", exit_status=2)
        self.assertIn("is not scrubbed", refusal.stderr)

    @real_timeouts
    def test_stat_reports_a_truncated_replica_and_then_its_frozen_volume(self):
        cluster = self.new_cluster(volumes=1)
        self.expect(cluster.put("/key", b"x" * 1000), 201)
        [path] = files(cluster, "/key")

        # Without the file's attributes, the volume cannot notice the truncation.
        for name in os.listxattr(path):
            os.removexattr(path, name)
        os.truncate(path, 500)
        refusal = cluster.run_larder("stat", "key", exit_status=1)
        self.assertRegex(refusal.stdout, "DAMAGED, 500 bytes instead of 1000|MISSING")

        # The command does not hang if the volume server does.
        cluster.volumes[0].pause()
        self.addCleanup(cluster.volumes[0].resume)
        refusal = cluster.run_larder("stat", "key", exit_status=1)
        self.assertRegex(refusal.stdout, "unreachable .*no response in time")


class LostReplicasTest(S3Test):
    def test_requests_for_an_object_say_that_it_has_no_intact_replica(self):
        cluster = self.start_s3_store(volumes=2)

        for name, ruin_file in DAMAGES.items():
            with self.subTest(name):
                key = f"{self.bucket}/{name}"
                target = key + "2"
                self.ok(self.s3.put(key, b"some bytes"))
                for path in files(cluster, key):
                    ruin_file(path)

                s3_copy = self.expect(self.s3.copy(key, target), 503)
                self.assertIn(NO_REPLICA, text(s3_copy, "Message"))

                native_copy = cluster.request("PUT", target, b"", query="from=" + key)
                self.assertIn(NO_REPLICA.encode(), native_copy.body)

                # A rebalance does not read the replicas, and the volumes remove corrupt ones only after
                # responding. soon() retries while the janitor has locked the key.
                wait_for("the replicas are gone", lambda key=key: not cluster.places_with(key))
                rebalance = self.soon(lambda key=key: cluster.request("REBALANCE", key), 503)
                self.assertIn(NO_REPLICA.encode(), rebalance.body)

        refusal = cluster.run_larder("get", self.bucket + "/corrupt", exit_status=1)
        self.assertIn(NO_REPLICA, refusal.stderr)

    def test_a_lost_part_is_named_and_can_be_uploaded_again(self):
        cluster = self.start_s3_store(volumes=2)
        key = self.bucket + "/joined"
        first_part = os.urandom(5 << 20)  # Only the last part may be smaller than 5 MiB.
        second_part = b"the second part"
        parts = [first_part, second_part]
        upload = self.begin_multipart(key, parts)

        for name, ruin_file in DAMAGES.items():
            for path in files_of(cluster, PARTS_PREFIX):
                if os.path.getsize(path) == len(second_part):
                    ruin_file(path)

            refusal = self.s3.complete(key, upload, parts)
            self.assertEqual(text(refusal, "Code"), "InvalidPart", name)
            self.assertRegex(text(refusal, "Message"), "Part 2 has no intact replica.*Upload it again", name)

            self.ok(self.s3.put(key, second_part, uploadId=upload, partNumber=2))
            wait_for("the janitor is done with the parts",
                     lambda: all(record["key"] == key for record in cluster.work_left()))

        self.ok(self.s3.complete(key, upload, parts))
        self.assert_object(key, first_part + second_part)
