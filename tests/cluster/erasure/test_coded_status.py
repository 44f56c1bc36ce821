"""What the status says about a coded store, and what happens when its volumes are to leave."""
import os
import unittest

from coding import LARGE, PAUSED, CodedTest, content, files_of, labels_of, wait_labels
from console import Console
from converting import ENCODE, PARITY_DATA, ConversionTest
from harness import SLOW, fetch, poll, start_together
from masters import Masters, have_etcd
from shards import ShardsTest
from waiting import wait_for


def metrics(c):
    lines = fetch("GET", c.url + "/admin/metrics").body.decode().splitlines()
    return dict(line.rsplit(" ", 1) for line in lines if not line.startswith("#"))


def restart_master(c, *options):
    """Replaces --erasure and its value with the options."""
    c.client.close()
    c.master.stop()
    at = c.master.argv.index("--erasure")
    c.master.argv[at:at + 2] = options
    c.master.start()
    c.wait_master_ready()


class StatusTest(CodedTest, ShardsTest):
    def zoned_store(self, code, zones):
        """Each letter of `zones` is a volume in that zone."""
        self.code = code
        c = self.new_cluster(volumes=len(zones), subvolumes=1, start=False,
                             master_options=["--erasure", code, "--grace", "0", *PAUSED])
        for volume, zone in zip(c.volumes, zones, strict=True):
            volume.argv += ["--zone", zone]
        start_together(c.volumes)
        c.start_master()
        return c

    def await_status(self, c, **wanted):
        """Waits for a complete count with these values in the members of the status, and returns it."""
        page = {}

        def found():
            page.update(c.admin("/admin/status"))
            return {part: {name: page.get(part, {}).get(name) for name in wanted[part]} for part in wanted}
        try:
            wait_for(f"the status has {wanted}",
                     lambda: found() == wanted and page["census"]["whole"], within=30 * SLOW, every=0.1)
        except AssertionError as error:
            raise AssertionError("%s\n%s" % (error, found())) from error
        return page

    def says(self, c, args, status, *texts):
        done = c.larder(*args)
        output = (done.stdout + done.stderr).decode()
        self.assertEqual(done.returncode, status, output)
        for text in texts:
            self.assertIn(text, output)


class Status(StatusTest):
    def test_from_the_start_to_unreadable_objects(self):
        c = self.zoned_store("2+1", "abc")
        warning = "large objects survive the loss of only 1 zone, whereas 3 replicas survive the loss of 2"
        self.await_status(c, survives={"zones": 1, "volumes": 1})
        wait_for("the master logs the warning", lambda: warning in c.master.log_text())
        self.put_coded(c, "/coded")
        self.expect(c.put("/waiting", content(1)), 201)
        self.expect(c.put("/small", "x"), 201)
        page = self.await_status(c, census={"below": 0, "coded": 1, "copies": [0, 0, 0, 2]},
                                 erasure={"awaiting_bytes": LARGE, "converted": 1, "waiting": ""})
        self.assertAlmostEqual(page["room"]["fits_coded"] / page["room"]["fits"], 2, delta=0.1)
        summary = "2+1; 1 coded object, and 1 object (1.0M) awaiting conversion, counted "
        self.says(c, ["status"], 0, warning, summary, "of large objects fit after conversion")
        self.assertEqual(metrics(c)["larder_conversion_awaiting_bytes"], str(LARGE))
        with Console(c) as console:
            console.shows(summary)
            console.shows(warning)

        c.volumes[0].kill()
        self.await_status(c, census={"below": 3, "coded_below": 1, "unreadable": 0}, survives={"volumes": 0})
        self.says(c, ["status"], 1, "1 of 3 objects lack a fragment", "have no fragment to spare",
                  "Conversion waits: 2+1 needs 3 volumes, but 1 of the store's 3 cannot accept")
        c.volumes[1].kill()
        self.await_status(c, census={"below": 3, "copies": [1, 2, 0, 0], "unreadable": 1})
        self.says(c, ["status"], 1, "too few fragments to be read", "do not erase, replace or give up")

    def test_coded_objects_count_without_the_option(self):
        c = self.zoned_store("4+2", "aabbcc")
        self.put_coded(c, "/coded")
        restart_master(c)
        self.await_status(c, survives={"zones": 1, "volumes": 2}, erasure={"code": "", "coded_keys": 1})
        self.says(c, ["status"], 0, "not set, so objects stay as they are; 1 coded object in 4+2")
        self.soon(lambda: c.delete("/coded"), 204)
        self.await_status(c, survives={"zones": 2})
        self.assertNotIn("erasure", c.admin("/admin/status"))

    def test_an_unlinked_object_counts(self):
        c = self.zoned_store("2+1", "abc")
        self.put_coded(c, "/coded")
        self.soon(lambda: c.request("UNLINK", "/coded"), 204)
        restart_master(c)
        self.await_status(c, census={"keys": 0, "unlinked": 1}, survives={"zones": 1})
        c.volumes[0].kill()
        self.await_status(c, survives={"zones": 0})
        self.says(c, ["repair", "--wait"], 1, "unlinked objects lack a fragment")

    def test_a_code_that_does_not_fit(self):
        c = self.coded_store("4+2", volumes=4)
        self.says(c, ["status"], 0, "4+2 needs 6 volumes, but the store has only 4", "use --erasure 2+2")
        self.await_status(c, erasure={"warning": ""}, room={"fits_coded": 0})

    def test_nginx_joins_a_coded_store(self):
        c = self.coded_store()
        value = self.put_coded(c, "/coded")
        self.says(c, ["add-volume", c.new_volume(nginx=True).address], 0)
        page = self.await_status(c, census={"coded": 1, "below": 0})
        self.assertIn("cannot store fragments", page["erasure"]["waiting"])
        self.says(c, ["drain", c.volumes[0].address], 0, "2+1 needs 3 volumes, and only 2 remain")
        self.assertIn("the store has erasure-coded objects, but", str(c.admin("/admin/status")["problems"]))
        self.reads(c, "/coded", value)

    def test_shards_are_summed(self):
        c = self.new_store(shards=2, subvolumes=1, master_options=["--erasure=2+1", "--grace=0", *PAUSED])
        for shard in c.shards:
            for prefix in "/coded", "/waiting":
                self.expect(c.put(c.key_of(shard, prefix), content(1)), 201)
            key = c.key_of(shard, "/coded")
            wait_for("the object is converted", lambda key=key, shard=shard: (
                c.request("REBALANCE", key).status == 204 and "labels" in c.admin(key + "?record", shard)))
            poll("no replica is left to be taken back", 60 * SLOW, every=0.1,
                 condition=lambda key=key: len(files_of(c, key)) == 3)
        self.await_status(c, census={"coded": 2, "below": 0},
                          erasure={"awaiting_bytes": 2 * LARGE, "converted": 2, "stored_codes": ["2+1"]})
        c.volumes[0].kill()
        self.await_status(c, census={"coded_below": 2, "below": 4}, survives={"volumes": 0})


class Failures(ConversionTest):
    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_every_master_shows_them(self):
        c = self.relayed_store(kind=Masters, masters=1, etcds=1)
        follower = c.add_master(options=["--erasure", "2+1", *PAUSED])
        follower.start()
        c.settle()

        # A failed proof and an unreachable volume each appear in the status of both masters.
        unreachable = (b"HTTP/1.1 502 Bad Gateway\r\nLarder-Unreachable: %s\r\nContent-Length: 0\r\n"
                       b"Connection: close\r\n\r\n" % c.volumes[0].address.encode())
        for key, request, action, warning in [("/wrong", PARITY_DATA, "flip", "failed the proof"),
                                              ("/apart", ENCODE, unreachable, "could not reach another")]:
            self.expect(c.put(key, content(key)), 201)
            self.trap(request, key, action)
            poll("the leader warns", 60 * SLOW, every=0.2, condition=lambda key=key, warning=warning: (
                c.request("REBALANCE", key) and warning in str(c.admin("/admin/status")["problems"])))
            poll("the follower's status has the failure", 30 * SLOW, every=0.2, condition=lambda key=key: (
                f"failure: {key} " in c.larder("status", "-m", follower.address).stdout.decode()))


class Departures(StatusTest):
    def test_a_drain_finishes_with_the_code_that_it_names(self):
        c = self.zoned_store("3+1", "aaaa")
        value = self.put_coded(c, "/coded")
        name = c.volumes[0].address
        self.says(c, ["drain", name], 0, "the fragments cannot be recreated elsewhere",
                  "the drain cannot finish: the erasure code 3+1 needs 4 volumes, and only 3 remain",
                  "use --erasure 2+1 or --erasure off")
        self.says(c, ["remove-volume", name], 1)
        c.master.argv += ["--erasure-pause", "0"]
        restart_master(c, "--erasure", "2+1")
        self.says(c, ["drain", "--wait", name], 0)
        wait_labels(c, "/coded", labels_of("2+1"))
        self.assertEqual(list(c.files(c.volumes[0])), [])
        self.reads(c, "/coded", value)

    def test_a_drain_needs_enough_zones(self):
        c = self.zoned_store("2+1", "aabbc")
        self.put_coded(c, "/coded")
        self.says(c, ["drain", c.volumes[4].address], 0, "the fragments cannot be recreated elsewhere",
                  "the drain cannot finish", "at most 1 in each zone", "use --erasure 2+2")

    def test_giving_up_with_a_volume_down(self):
        c = self.coded_store()
        value = self.put_coded(c, "/coded")
        down, running, _ = c.volumes
        down.kill()
        self.says(c, ["remove-volume", "--lost", running.address], 1, "too few of its fragments")
        self.expect(fetch("POST", c.url + "/admin/remove-volume?lost", running.address.encode()), 409)
        self.reads(c, "/coded", value)
        running.kill()
        self.says(c, ["remove-volume", "--lost", "--yes", running.address], 0, "1 object will be lost")

    def test_giving_up_does_not_trust_the_index(self):
        c = self.coded_store()
        value = self.put_coded(c, "/coded")

        # A fragment that is needed is corrupted without the index knowing.
        leaving, corrupt, _ = files_of(c, "/coded")
        with open(corrupt.path, "r+b") as file:
            before = os.stat(corrupt.path)
            file.write(b"rot")
        os.utime(corrupt.path, ns=(before.st_atime_ns, before.st_mtime_ns))
        self.await_status(c, census={"coded": 1})

        # The volume is given up only after that fragment has been repaired.
        command = ["remove-volume", "--lost", leaving.volume.address]
        first = c.larder(*command)
        if first.returncode:  # Otherwise, repair must have replaced the fragment meanwhile.
            self.assertIn(b"could not confirm enough other fragments of /coded", first.stderr)
            self.says(c, ["verify", "--deep", "--repair"], 0)
            self.says(c, command, 0, "its fragments cannot be restored")

        # The object is still readable, but too few volumes are left to repair it.
        leaving.volume.kill()
        self.reads(c, "/coded", value)
        self.says(c, ["repair", "--wait", "--patience", "1s"], 1)


if __name__ == "__main__":
    unittest.main()
