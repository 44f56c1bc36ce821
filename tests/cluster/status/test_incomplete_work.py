"""A command that could not do all of its work says so, names the cause, and does not hang."""
import json
import os

import replicas
from access import file_with
from corruption import files
from harness import ClusterTest
from s3 import S3Test, damage, files_of, text
from timing import real_timeouts
from tool_cases import run
from waiting import wait_for

NO_REPLICA = "no intact replica"


class CopyTest(S3Test):
    def test_same_bytes_with_other_headers(self):
        c = self.store(volumes=1)
        key = self.bucket + "/source"
        source = {"Content-Type": "a/b", "Cache-Control": "public", "x-amz-meta-a": "1", "x-amz-meta-b": "2"}
        others = [{**source, name: "c/d"} for name in (*source, "x-amz-meta-c")] + [{"Content-Type": "a/b"}]
        self.ok(self.s3.put(key, b"same", source))

        # `cp` and `mv` fail if the target has the same content but other headers, and the source remains.
        for number, headers in enumerate(others):
            self.ok(self.s3.put(key + str(number), b"same", headers))
            for command in ("cp", "mv"):
                self.assertIn("different headers", run(self, c, 1, command, key, key + str(number)))
        self.has(key, b"same")

        # `put` fails if only the type differs.
        with open(c.path("source"), "wb") as file:
            file.write(b"same")
        run(self, c, 0, "put", "-t", "a/b", file.name, self.bucket + "/")
        self.assertIn("different type", run(self, c, 1, "put", "-t", "c/d", file.name, self.bucket + "/"))

        # The order of the headers does not matter.
        self.ok(self.s3.put(key + "-equal", b"same", dict(reversed(source.items()))))
        run(self, c, 0, "cp", key, key + "-equal")
        run(self, c, 0, "mv", key, key + "-equal")
        self.expect(c.get(key), 404)

    def test_a_lost_destination_does_not_replace_the_source(self):
        c = self.new_cluster(volumes=1)
        for key in ("/source", "/lost"):
            self.expect(c.put(key, b"same"), 201)
        os.unlink(*files(c, "/lost"))
        self.assertIn("existing destination /lost", run(self, c, 1, "mv", "source", "lost"))
        self.assertEqual(c.get("/source").body, b"same")


class UnavailableTest(ClusterTest):
    def test_a_volume_is_down(self):
        c = self.new_cluster(volumes=3, replicas=2)
        keys = ["/%d" % number for number in range(12)]
        for key in keys:
            self.expect(c.put(key, b"value"), 201)
        victim = c.volume_of(c.places_with(keys[0])[0])
        short = {key for key in keys if victim in map(c.volume_of, c.places_with(key))}
        victim.kill()
        wait_for("status counts them", lambda: c.admin("/admin/status")["census"]["below"] == len(short))

        # Listings mark the under-replicated keys.
        rows = [line.split() for line in run(self, c, 0, "ls", "-l").splitlines()]
        self.assertEqual({row[4]: row[3] for row in rows},
                         {key: "1!" if key in short else "2" for key in keys})
        listed = json.loads(run(self, c, 0, "ls", "--json"))["keys"]
        self.assertEqual({entry["key"] for entry in listed if entry["few"]}, short)

        # `rebalance` and `scrub` fail, and say what they could not do.
        for options in ((), ("--all",)):
            self.assertIn(" %d left" % len(short), run(self, c, 1, "rebalance", *options))
        for options in (("--wait", "--master-only"), ("--no-wait",)):
            self.assertIn(victim.address + " is down", run(self, c, 2, "scrub", *options))

    def test_a_lost_volume_does_not_fail_the_scrub(self):
        c = self.new_cluster(volumes=2, replicas=1, master_options=["--down-after", "1s", "--grace", "0s"])
        victim = c.volumes[0]
        victim.kill()
        wait_for("the volume is lost",
                 lambda: "lost" in [volume["state"] for volume in c.admin("/admin/volumes")["volumes"]])
        wait_for("the scrub succeeds", lambda: c.larder("scrub", "--no-wait").returncode == 0)
        self.assertEqual(run(self, c, 0, "scrub", "--wait").count(victim.address + " is lost"), 1)

    def test_a_disk_is_down(self):
        c = self.new_cluster(volumes=1, subvolumes=2)
        replicas.fill(c, 20)
        disk = c.volumes[0].dir + "/sv01"
        state = lambda: c.admin("/admin/volumes")["volumes"][0]["subvolumes"].get("sv01", {}).get("state")
        os.rename(disk, c.path("away"))
        self.addCleanup(os.rename, c.path("away"), disk)
        wait_for("the disk is down", lambda: state() == "down")
        self.assertIn("/sv01 is down", run(self, c, 2, "scrub", "--wait", "--volumes-only"))

    def test_volumes_refuse_the_scrub(self):
        options = ["--secret", file_with("the-cluster-secret-of-this-test-store\n")]
        accounts = file_with("anonymous - admin\n")
        c = self.new_cluster(volumes=1, volume_options=options,
                             master_options=[*options, "--credentials", accounts])
        self.assertIn("is not scrubbed", run(self, c, 2, "scrub", "--wait", "--volumes-only"))

    @real_timeouts
    def test_stat_of_a_truncated_and_a_frozen_replica(self):
        c = self.new_cluster(volumes=1)
        self.expect(c.put("/key", b"x" * 1000), 201)
        path = files(c, "/key")[0]
        for name in os.listxattr(path):  # Without them, the volume cannot notice the truncation.
            os.removexattr(path, name)
        os.truncate(path, 500)
        self.assertRegex(run(self, c, 1, "stat", "key"), "DAMAGED, 500 bytes instead of 1000|MISSING")
        c.volumes[0].pause()
        self.addCleanup(c.volumes[0].resume)
        self.assertRegex(run(self, c, 1, "stat", "key"), "unreachable .*no response in time")


class LostReplicasTest(S3Test):
    def test_an_object(self):
        c = self.store(volumes=2)
        for name, spoil in (("/missing", os.unlink), ("/corrupt", damage)):
            key = self.bucket + name
            self.ok(self.s3.put(key, b"some bytes"))
            for path in files(c, key):
                spoil(path)
            self.assertIn(NO_REPLICA, text(self.expect(self.s3.copy(key, key + "2"), 503), "Message"))
            self.assertIn(NO_REPLICA.encode(), c.request("PUT", key + "2", b"", query="from=" + key).body)
            # A rebalance does not read the replicas, and the volumes quarantine them after responding.
            wait_for("the replicas are gone", lambda key=key: not c.places_with(key))
            self.assertIn(NO_REPLICA.encode(), self.soon(lambda: c.request("REBALANCE", key), 503).body)
        self.assertIn(NO_REPLICA, run(self, c, 1, "get", key))

    def test_a_part(self):
        c = self.store(volumes=2)
        key, parts = self.bucket + "/joined", [os.urandom(5 << 20), b"the second part"]
        upload = self.upload(key, parts)

        # A missing or corrupt part is named, and the client can upload it again.
        for spoil in (os.unlink, damage):
            for path in files_of(c, "/admin/s3/p/"):
                if os.path.getsize(path) == len(parts[1]):
                    spoil(path)
            answer = self.s3.complete(key, upload, parts)
            self.assertEqual(text(answer, "Code"), "InvalidPart")
            self.assertRegex(text(answer, "Message"), "Part 2 has no intact replica.*Upload it again")
            self.ok(self.s3.put(key, parts[1], uploadId=upload, partNumber=2))
            wait_for("the janitor is done with the parts",
                     lambda: all(record["key"] == key for record in c.work_left()))

        self.ok(self.s3.complete(key, upload, parts))
        self.has(key, b"".join(parts))
