"""A command that could not do all of its work says so, names the cause, and does not hang.

files() returns the paths of a key's replicas, and places_with() the disks that have one. corrupt_start() overwrites
the first bytes of a file.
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

NO_REPLICA = "no intact replica"


class CopyTest(S3Test):
    def test_same_bytes_with_other_headers(self):
        cluster = self.start_s3_store(volumes=1)
        key = self.bucket + "/source"
        source = {"Content-Type": "a/b", "Cache-Control": "public", "x-amz-meta-a": "1", "x-amz-meta-b": "2"}
        # Each of these changes one header, adds one, or lacks some.
        others = [{**source, name: "c/d"} for name in (*source, "x-amz-meta-c")] + [{"Content-Type": "a/b"}]
        self.ok(self.s3.put(key, b"same", source))

        # `cp` and `mv` fail if the target has the same content but other headers, and the source remains.
        for number, headers in enumerate(others):
            self.ok(self.s3.put(key + str(number), b"same", headers))
            for command in ("cp", "mv"):
                refusal = cluster.run_larder(command, key, key + str(number), exit_status=1)
                self.assertIn("different headers", refusal.stderr)
        self.assert_object(key, b"same")

        # `put` fails if only the type differs.
        with open(cluster.path("source"), "wb") as file:
            file.write(b"same")
        cluster.run_larder("put", "-t", "a/b", file.name, self.bucket + "/")
        refusal = cluster.run_larder("put", "-t", "c/d", file.name, self.bucket + "/", exit_status=1)
        self.assertIn("different type", refusal.stderr)

        # The order of the headers does not matter.
        self.ok(self.s3.put(key + "-equal", b"same", dict(reversed(source.items()))))
        cluster.run_larder("cp", key, key + "-equal")
        cluster.run_larder("mv", key, key + "-equal")
        self.expect(cluster.get(key), 404)

    def test_a_lost_destination_does_not_replace_the_source(self):
        cluster = self.new_cluster(volumes=1)
        for key in ("/source", "/lost"):
            self.expect(cluster.put(key, b"same"), 201)
        os.unlink(*files(cluster, "/lost"))
        refusal = cluster.run_larder("mv", "source", "lost", exit_status=1)
        self.assertIn("existing destination /lost", refusal.stderr)
        self.assertEqual(cluster.get("/source").body, b"same")


class UnavailableTest(ClusterTest):
    def test_a_volume_is_down(self):
        cluster = self.new_cluster(volumes=3, replicas=2)
        keys = ["/%d" % number for number in range(12)]
        for key in keys:
            self.expect(cluster.put(key, b"value"), 201)
        victim = cluster.volume_of(cluster.places_with(keys[0])[0])
        under_replicated = {key for key in keys if victim in map(cluster.volume_of, cluster.places_with(key))}
        victim.kill()
        wait_for("status counts them",
                 lambda: cluster.admin("/admin/status")["census"]["below"] == len(under_replicated))

        # Listings mark the under-replicated keys, with "!" after the number of replicas or with "few".
        rows = [line.split() for line in cluster.run_larder("ls", "-l").stdout.splitlines()]
        self.assertEqual({key: copies for _, _, _, copies, key in rows},
                         {key: "1!" if key in under_replicated else "2" for key in keys})
        listed = cluster.run_larder("ls", "--json").json()["keys"]
        self.assertEqual({entry["key"] for entry in listed if entry["few"]}, under_replicated)

        # `rebalance` and `scrub` fail, and say what they could not do.
        for options in ((), ("--all",)):
            refusal = cluster.run_larder("rebalance", *options, exit_status=1)
            self.assertIn(" %d left" % len(under_replicated), refusal.stdout)
        for options in (("--wait", "--master-only"), ("--no-wait",)):
            refusal = cluster.run_larder("scrub", *options, exit_status=2)
            self.assertIn(victim.address + " is down", refusal.stderr)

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
        self.assertEqual(cluster.run_larder("scrub", "--wait").output.count(victim.address + " is lost"), 1)

    def test_a_disk_is_down(self):
        cluster = self.new_cluster(volumes=1, subvolumes=2)
        replicas.fill(cluster, 20)
        disk = cluster.volumes[0].dir + "/sv01"

        def disk_state():
            [volume] = cluster.admin("/admin/volumes")["volumes"]
            return volume["subvolumes"].get("sv01", {}).get("state")

        os.rename(disk, cluster.path("away"))
        self.addCleanup(os.rename, cluster.path("away"), disk)
        wait_for("the disk is down", lambda: disk_state() == "down")

        refusal = cluster.run_larder("scrub", "--wait", "--volumes-only", exit_status=2)
        self.assertIn("/sv01 is down", refusal.stderr)

    def test_volumes_refuse_the_scrub(self):
        """The master lets anyone in, but the volume demands the cluster secret, which the command lacks."""
        options = ["--secret", file_with("the-cluster-secret-of-this-test-store\n")]
        accounts = file_with("anonymous - admin\n")
        cluster = self.new_cluster(volumes=1, volume_options=options,
                                   master_options=[*options, "--credentials", accounts])
        refusal = cluster.run_larder("scrub", "--wait", "--volumes-only", exit_status=2)
        self.assertIn("is not scrubbed", refusal.stderr)

    @real_timeouts
    def test_stat_of_a_truncated_and_a_frozen_replica(self):
        cluster = self.new_cluster(volumes=1)
        self.expect(cluster.put("/key", b"x" * 1000), 201)
        path = files(cluster, "/key")[0]

        for name in os.listxattr(path):  # Without them, the volume cannot notice the truncation.
            os.removexattr(path, name)
        os.truncate(path, 500)
        refusal = cluster.run_larder("stat", "key", exit_status=1)
        self.assertRegex(refusal.stdout, "DAMAGED, 500 bytes instead of 1000|MISSING")

        cluster.volumes[0].pause()
        self.addCleanup(cluster.volumes[0].resume)
        refusal = cluster.run_larder("stat", "key", exit_status=1)
        self.assertRegex(refusal.stdout, "unreachable .*no response in time")


class LostReplicasTest(S3Test):
    def test_an_object(self):
        cluster = self.start_s3_store(volumes=2)
        for name, ruin_file in (("/missing", os.unlink), ("/corrupt", corrupt_start)):
            key = self.bucket + name
            self.ok(self.s3.put(key, b"some bytes"))
            for path in files(cluster, key):
                ruin_file(path)

            self.assertIn(NO_REPLICA, text(self.expect(self.s3.copy(key, key + "2"), 503), "Message"))
            self.assertIn(NO_REPLICA.encode(),
                          cluster.request("PUT", key + "2", b"", query="from=" + key).body)
            # A rebalance does not read the replicas, and the volumes quarantine them after responding.
            wait_for("the replicas are gone", lambda key=key: not cluster.places_with(key))
            self.assertIn(NO_REPLICA.encode(), self.soon(lambda: cluster.request("REBALANCE", key), 503).body)
        self.assertIn(NO_REPLICA, cluster.run_larder("get", key, exit_status=1).stderr)

    def test_a_part(self):
        cluster = self.start_s3_store(volumes=2)
        key, parts = self.bucket + "/joined", [os.urandom(5 << 20), b"the second part"]
        upload = self.begin_multipart(key, parts)

        # A missing or corrupt part is named, and the client can upload it again.
        for ruin_file in (os.unlink, corrupt_start):
            for path in files_of(cluster, "/admin/s3/p/"):  # Parts are stored under this prefix.
                if os.path.getsize(path) == len(parts[1]):
                    ruin_file(path)
            response = self.s3.complete(key, upload, parts)
            self.assertEqual(text(response, "Code"), "InvalidPart")
            self.assertRegex(text(response, "Message"), "Part 2 has no intact replica.*Upload it again")
            self.ok(self.s3.put(key, parts[1], uploadId=upload, partNumber=2))
            wait_for("the janitor is done with the parts",
                     lambda: all(record["key"] == key for record in cluster.work_left()))

        self.ok(self.s3.complete(key, upload, parts))
        self.assert_object(key, b"".join(parts))
