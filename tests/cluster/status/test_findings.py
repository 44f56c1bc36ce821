"""The master remembers which replicas `larder verify` or a repair has found missing or corrupt."""
import glob
import json
import os
import pathlib
import unittest

import replicas
from console import Console
from harness import ClusterTest, fetch, md5
from masters import MastersTest
from shards import ShardsTest
from timing import racing
from waiting import wait_for


def file_of(volume, data):
    paths = map(pathlib.Path, glob.glob(volume.dir + "/**/L2*", recursive=True))
    return next(path for path in paths if path.is_file() and path.read_bytes() == data)


def flip(path):
    with open(path, "r+b") as f:
        first = f.read(1)[0]
        f.seek(0)
        f.write(bytes([first ^ 1]))


def report_url(c, key, digest, places):
    fingerprint = md5("".join(line + "\n" for line in [digest, *places]).encode())
    return "%s/admin/findings?key=%s&fingerprint=%s&generation=" % (c.url, key, fingerprint)


class Checks:
    def run_tool(self, c, code, *args):
        done = c.larder(*args, *(["--settle", "0s"] if args[0] == "verify" else []))
        text = (done.stdout + done.stderr).decode()
        self.assertEqual(done.returncode, code, text)
        return text

    def below(self, c):
        return json.loads(c.larder("status", "--json").stdout)["status"]["census"]["below"]

    def wait_unreadable(self, master):
        wait_for("%s counts the object as lost" % master.name,
                 lambda: replicas.metric(master, "larder_keys_unreadable") == 1, every=0.1)


class VerifyTest(Checks, ClusterTest):
    def setUp(self):
        self.cluster = self.new_cluster(volumes=3, subvolumes=1)
        self.objects = replicas.fill(self.cluster, 5)

    def file(self, number, volume=0):
        return file_of(self.cluster.volumes[volume], self.objects["/object/%d" % number])

    def test_findings_are_shown_until_they_are_repaired(self):
        c = self.cluster
        self.file(0).unlink()
        flip(self.file(1))

        # The status, the metrics and the console show what `verify` has found.
        first = self.run_tool(c, 1, "verify", "--deep")
        status = self.run_tool(c, 1, "status")
        self.assertIn("2 of 5 objects have fewer than 3 available replicas", status)
        self.assertIn("Run 'larder repair --wait'", status)
        self.assertNotIn("is copying", status)
        self.assertEqual(replicas.metric(c.master, "larder_keys_below"), 2)
        with Console(c) as console:
            console.shows("2 of 5 objects have fewer than 3 available replicas")

        # The findings survive a crash of the master.
        c.master.kill()
        c.start_master()
        wait_for("the master still knows them", lambda: self.below(c) == 2)
        # A replica that is known to be corrupt is read even without --deep.
        again = self.run_tool(c, 1, "verify")
        self.assertEqual(sorted(again.splitlines()[:2]), sorted(first.splitlines()[:2]))
        self.assertEqual(len(replicas.short(c, self.objects)), 2)

        # Only the repair removes them.
        self.run_tool(c, 0, "repair", "--wait")
        replicas.confirm(c, self.objects)

    def test_findings_go_away_when_they_are_no_longer_true(self):
        c = self.cluster
        restored = self.file(0)
        flip(restored)
        self.file(1).unlink()
        flip(self.file(2))
        self.run_tool(c, 1, "verify", "--deep")
        self.assertEqual(self.below(c), 3)

        # A check that skips the volume keeps its findings.
        self.run_tool(c, 0, "verify", "--without", c.volumes[0].address)
        self.assertEqual(self.below(c), 3)

        # A finding ends when the replica is intact again, or when the object is deleted.
        flip(restored)
        self.expect(c.delete("/object/1"), 204)
        del self.objects["/object/1"]
        self.run_tool(c, 1, "verify")
        self.assertEqual(self.below(c), 1)

        # A repair ends the last finding.
        with racing():  # The command must wait for the repair itself.
            self.run_tool(c, 0, "verify", "--repair")
        replicas.confirm(c, self.objects)

    def test_deep_repair_replaces_a_flipped_bit(self):
        flip(self.file(0))
        with racing():  # The command must wait for the repair itself.
            self.run_tool(self.cluster, 0, "verify", "--deep", "--repair")
        replicas.confirm(self.cluster, self.objects)

    def test_a_report_about_other_replicas_is_ignored(self):
        c, key = self.cluster, "/object/0"
        digest, places = md5(self.objects[key]), c.record(key)["volumes"]
        for seen in (digest, places[::-1]), (md5(b"an earlier object"), places):
            self.expect(fetch("POST", report_url(c, key, *seen) + "0&corrupt=1"), 204)
            self.assertNotIn("corrupt", c.record(key))
        self.expect(fetch("POST", c.url + "/admin/findings?key=%s&generation=0&corrupt=1" % key), 400)

    def test_a_wrong_report_destroys_nothing(self):
        c = self.cluster
        url = report_url(c, "/object/0", md5(self.objects["/object/0"]), c.record("/object/0")["volumes"])
        self.expect(fetch("POST", url + "x"), 400)
        self.expect(fetch("POST", c.url + "/admin/findings"), 400)
        self.expect(fetch("POST", url + "7&corrupt=1"), 204)
        self.assertNotIn("corrupt", c.record("/object/0"))
        changed = [self.file(0, place).stat().st_ctime_ns for place in range(3)]
        self.expect(fetch("POST", url + "0&corrupt=255"), 204)
        self.run_tool(c, 0, "repair", "--wait")  # It combines the replicas, whose blocks are all intact.
        self.assertNotEqual([self.file(0, place).stat().st_ctime_ns for place in range(3)], changed)
        self.assertNotIn("corrupt", c.record("/object/0"))
        self.run_tool(c, 0, "verify")
        replicas.confirm(c, self.objects)

    def test_a_lost_object_is_reported_promptly_and_remembered(self):
        """The replica that is left looks intact until the master tries to copy it."""
        c = self.cluster
        self.file(0, 0).unlink()
        self.file(0, 1).unlink()
        last = self.file(0, 2)
        flip(last)
        self.run_tool(c, 1, "verify")

        # The repair gives up at once, despite its patience.
        repair = self.run_tool(c, 1, "repair", "--wait", "--patience", "1h")
        self.assertIn("no intact replica", repair)
        self.assertIn("1 of 5 objects have no available replica", repair)

        # The master still knows about the loss after a crash.
        c.master.kill()
        c.start_master()
        self.wait_unreadable(c.master)
        self.assertNotIn("is copying", self.run_tool(c, 1, "status"))

        # The object is repaired if the replica becomes intact again.
        flip(last)
        wait_for("the replica is good again, and is copied",
                 lambda: c.larder("repair", "--wait").returncode == 0)
        replicas.confirm(c, self.objects)


class WithShardsTest(Checks, ShardsTest):
    def test_each_shard_learns_its_findings(self):
        c = self.new_store(shards=2, volumes=3, subvolumes=1)
        objects = replicas.fill(c, 20)
        for shard in c.shards:
            file_of(c.volumes[0], objects[c.own_keys(shard)[0]]).unlink()
        self.run_tool(c, 1, "verify")
        self.assertIn("2 of 20 objects have fewer than 3 available replicas", self.run_tool(c, 1, "status"))
        self.run_tool(c, 0, "repair", "--wait")
        replicas.confirm(c, objects)


class WithMastersTest(Checks, MastersTest):
    def test_a_follower_knows_that_an_object_is_lost(self):
        c = self.new_masters(masters=2, volumes=2, replicas=2)
        data = os.urandom(200)
        self.expect(c.put("/object", data), 201)
        c.wait_idle()
        for volume in c.volumes:
            file_of(volume, data).unlink()
        wait_for("the object is suspect", lambda: c.get("/object") and c.record("/object").get("suspect"))
        self.wait_unreadable(c.followers()[0])
        self.assertNotIn("is copying", self.run_tool(c, 1, "status", "-m", c.followers()[0].url))


if __name__ == "__main__":
    unittest.main()
