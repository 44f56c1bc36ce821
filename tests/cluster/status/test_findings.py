"""The master remembers which replicas `larder verify` or a repair has found missing or corrupt.

A finding is such a mark in a key's record. replicas.fill() stores /object/0, /object/1 and so on.
replicas.assert_healthy() asserts that the status and the disks both show a healthy store.
"""
import glob
import os
import pathlib
import unittest

import replicas
from command_runner import ANY
from console import Console
from harness import ClusterTest, fetch, md5
from masters import MastersTest
from shards import ShardsTest
from timing import racing
from waiting import wait_for


def file_of(volume, data):
    """Returns the path of the volume's replica with this content."""
    # A file is named after its key in base64, which begins with "L2" for "/o".
    paths = map(pathlib.Path, glob.glob(volume.dir + "/**/L2*", recursive=True))
    return next(path for path in paths if path.is_file() and path.read_bytes() == data)


def flip_first_bit(path):
    with open(path, "r+b") as file:
        first = file.read(1)[0]
        file.seek(0)
        file.write(bytes([first ^ 1]))


def report_findings(cluster, key, *, digest, places, generation=0, corrupt=0b1):
    """Reports findings as `larder verify` does, and returns the response. A new key has generation 0, and
    `corrupt` has one bit for each replica, or is None to omit it. The master ignores a report unless
    `digest` and `places` are the MD5 and the replicas in the record."""
    fingerprint = md5("".join(line + "\n" for line in [digest, *places]).encode())
    url = f"{cluster.url}/admin/findings?key={key}&fingerprint={fingerprint}&generation={generation}"
    if corrupt is not None:
        url += f"&corrupt={corrupt}"
    return fetch("POST", url)


def verify_at_once(cluster, *args, **options):
    return cluster.run_larder("verify", *args, "--settle", "0s", **options)


def count_under_replicated(cluster):
    return cluster.run_larder("status", "--json").json()["status"]["census"]["below"]


def wait_unreadable(master):
    wait_for("%s counts the object as lost" % master.name,
             lambda: replicas.metric(master, "larder_keys_unreadable") == 1, every=0.1)


class VerifyTest(ClusterTest):
    def setUp(self):
        """Starts a store with five objects, each of which has a replica on all three volumes."""
        self.cluster = self.new_cluster(volumes=3, subvolumes=1)
        self.objects = replicas.fill(self.cluster, 5)

    def replica(self, key, volume=0):
        return file_of(self.cluster.volumes[volume], self.objects[key])

    def report_about(self, key, **changes):
        """Reports the key's first replica as corrupt. Without changes, the report matches the record."""
        matching = {"digest": md5(self.objects[key]), "places": self.cluster.record(key)["volumes"]}
        return report_findings(self.cluster, key, **(matching | changes))

    def test_findings_are_shown_until_they_are_repaired(self):
        cluster = self.cluster
        self.replica("/object/0").unlink()
        flip_first_bit(self.replica("/object/1"))

        # The status, the metrics and the console show what `verify` has found.
        first = verify_at_once(cluster, "--deep", exit_status=1)
        status = cluster.run_larder("status", exit_status=1)
        self.assertIn("2 of 5 objects have fewer than 3 available replicas", status.stdout)
        self.assertIn("Run 'larder repair --wait'", status.stdout)
        self.assertNotIn("is copying", status.output)
        self.assertEqual(replicas.metric(cluster.master, "larder_keys_below"), 2)
        with Console(cluster) as console:
            console.wait_for_text("2 of 5 objects have fewer than 3 available replicas")

        # The findings survive a crash of the master.
        cluster.master.kill()
        cluster.start_master()
        wait_for("the master still knows them", lambda: count_under_replicated(cluster) == 2)

        # A replica that is known to be corrupt is read even without --deep. The first two lines of the
        # output name the two findings.
        again = verify_at_once(cluster, exit_status=1)
        self.assertEqual(sorted(again.stdout.splitlines()[:2]), sorted(first.stdout.splitlines()[:2]))
        self.assertEqual(len(replicas.under_replicated(cluster, self.objects)), 2)

        # Only the repair removes them.
        cluster.run_larder("repair", "--wait")
        replicas.assert_healthy(cluster, self.objects)

    def test_findings_go_away_when_they_are_no_longer_true(self):
        cluster = self.cluster
        restored = self.replica("/object/0")
        flip_first_bit(restored)
        self.replica("/object/1").unlink()
        flip_first_bit(self.replica("/object/2"))
        verify_at_once(cluster, "--deep", exit_status=1)
        self.assertEqual(count_under_replicated(cluster), 3)

        # A check that skips the volume keeps its findings.
        verify_at_once(cluster, "--without", cluster.volumes[0].address)
        self.assertEqual(count_under_replicated(cluster), 3)

        # A finding ends when the replica is intact again, or when the object is deleted.
        flip_first_bit(restored)
        self.expect(cluster.delete("/object/1"), 204)
        del self.objects["/object/1"]
        verify_at_once(cluster, exit_status=1)
        self.assertEqual(count_under_replicated(cluster), 1)

        # A repair ends the last finding.
        with racing():  # The command must wait for the repair itself.
            verify_at_once(cluster, "--repair")
        replicas.assert_healthy(cluster, self.objects)

    def test_deep_repair_replaces_a_flipped_bit(self):
        flip_first_bit(self.replica("/object/0"))

        with racing():  # The command must wait for the repair itself.
            verify_at_once(self.cluster, "--deep", "--repair")

        replicas.assert_healthy(self.cluster, self.objects)

    def test_a_report_that_does_not_match_the_record_is_ignored(self):
        key = "/object/0"
        places = self.cluster.record(key)["volumes"]
        mismatches = {
            "replicas in another order": {"places": places[::-1]},
            "another content": {"digest": md5(b"an earlier object")},
            "another generation": {"generation": 7},
        }
        for case, mismatch in mismatches.items():
            with self.subTest(case):
                self.expect(self.report_about(key, **mismatch), 204)
                self.assertNotIn("corrupt", self.cluster.record(key))

    def test_a_malformed_report_is_refused(self):
        without_parameters = self.cluster.url + "/admin/findings"
        without_fingerprint = without_parameters + "?key=/object/0&generation=0&corrupt=1"

        self.expect(fetch("POST", without_parameters), 400)
        self.expect(fetch("POST", without_fingerprint), 400)
        self.expect(self.report_about("/object/0", generation="x", corrupt=None), 400)
        self.assertNotIn("corrupt", self.cluster.record("/object/0"))

    def test_a_wrong_report_that_every_replica_is_corrupt_destroys_nothing(self):
        cluster = self.cluster
        key = "/object/0"

        def change_times():
            return [self.replica(key, volume).stat().st_ctime_ns for volume in range(3)]

        times_before = change_times()

        self.expect(self.report_about(key, corrupt=0b11111111), 204)
        cluster.run_larder("repair", "--wait")  # It combines the replicas, whose blocks are all intact.

        self.assertNotEqual(change_times(), times_before)  # The repair has rewritten files.
        self.assertNotIn("corrupt", cluster.record(key))
        verify_at_once(cluster)
        replicas.assert_healthy(cluster, self.objects)

    def test_a_lost_object_is_reported_promptly_and_remembered(self):
        """The replica that is left looks intact until the master tries to copy it."""
        cluster = self.cluster
        self.replica("/object/0", volume=0).unlink()
        self.replica("/object/0", volume=1).unlink()
        last = self.replica("/object/0", volume=2)
        flip_first_bit(last)
        verify_at_once(cluster, exit_status=1)

        # The repair gives up at once, despite its patience.
        repair = cluster.run_larder("repair", "--wait", "--patience", "1h", exit_status=1).stderr
        self.assertIn("no intact replica", repair)
        self.assertIn("1 of 5 objects have no available replica", repair)

        # The master still knows about the loss after a crash.
        cluster.master.kill()
        cluster.start_master()
        wait_unreadable(cluster.master)
        self.assertNotIn("is copying", cluster.run_larder("status", exit_status=1).output)

        # The object is repaired if the replica becomes intact again.
        flip_first_bit(last)
        wait_for("the replica is good again, and is copied",
                 lambda: cluster.run_larder("repair", "--wait", exit_status=ANY).exit_status == 0)
        replicas.assert_healthy(cluster, self.objects)


class WithShardsTest(ShardsTest):
    def test_each_shard_learns_its_findings(self):
        cluster = self.new_store(shards=2, volumes=3, subvolumes=1)
        objects = replicas.fill(cluster, 20)
        for shard in cluster.shards:
            key = cluster.own_keys(shard)[0]
            file_of(cluster.volumes[0], objects[key]).unlink()

        verify_at_once(cluster, exit_status=1)
        finished = cluster.run_larder("status", exit_status=1)
        self.assertIn("2 of 20 objects have fewer than 3 available replicas", finished.stdout)
        cluster.run_larder("repair", "--wait")
        replicas.assert_healthy(cluster, objects)


class WithMastersTest(MastersTest):
    def test_a_follower_knows_that_an_object_is_lost(self):
        cluster = self.new_masters(masters=2, volumes=2, replicas=2)
        data = os.urandom(200)
        self.expect(cluster.put("/object", data), 201)
        cluster.wait_idle()
        for volume in cluster.volumes:
            file_of(volume, data).unlink()

        def is_suspect_after_a_read():
            cluster.get("/object")
            return cluster.record("/object").get("suspect")

        # A read that finds no file makes the master mark the record as suspect.
        wait_for("the object is suspect", is_suspect_after_a_read)

        [follower] = cluster.followers()
        wait_unreadable(follower)
        finished = cluster.run_larder("status", "-m", follower.url, exit_status=1)
        self.assertNotIn("is copying", finished.output)


if __name__ == "__main__":
    unittest.main()
