"""Tests what the status says about a coded store, and the drain and the removal of its volumes.

The erasure code K+M replaces the replicas of an object with K data and M parity fragments, of which any K
suffice. put_coded() stores and converts an object of LARGE bytes, and the background conversion is paused.

The census is the master's count of the keys. In it, `below` counts the keys that lack a replica or a
fragment, `coded_below` the coded ones among them that can still be read, and copies[N] the keys with N
available replicas. `survives` says how many zones or volumes can fail without a loss.
"""
import os
import unittest

from coding import LARGE, PAUSED, CodedTest, content, files_of, labels_of, wait_labels
from command_runner import ANY
from console import Console
from converting import ENCODE, PARITY_DATA, ConversionTest
from harness import fetch, start_together
from masters import Masters, have_etcd
from shards import ShardsTest
from waiting import wait_for, wait_for_log


def metrics(store):
    lines = fetch("GET", store.url + "/admin/metrics").body.decode().splitlines()
    return dict(line.rsplit(" ", 1) for line in lines if not line.startswith("#"))


def restart_master_replacing_erasure(store, new_options):
    """Restarts the master with `new_options` in place of --erasure and its value."""
    store.client.close()
    store.master.stop()
    at = store.master.argv.index("--erasure")
    store.master.argv[at:at + 2] = new_options
    store.master.start()
    store.wait_master_ready()


class StatusTest(CodedTest, ShardsTest):
    def zoned_store(self, code, zones):
        """Starts a store with one volume for each entry of `zones`, in that zone."""
        self.code = code  # put_coded() converts to this code.
        store = self.new_cluster(volumes=len(zones), subvolumes=1, start=False,
                                 master_options=["--erasure", code, "--grace", "0", *PAUSED])
        for volume, zone in zip(store.volumes, zones, strict=True):
            volume.argv += ["--zone", zone]
        start_together(store.volumes)
        store.start_master()
        return store

    def await_status(self, store, **wanted):
        """Waits for a complete census and for these values in the status, and returns the status. Each
        keyword names a section of /admin/status, and has the expected values of some of its members."""
        page = {}

        def current_values():
            page.update(store.admin("/admin/status"))
            values = {}
            for section, members in wanted.items():
                values[section] = {name: page.get(section, {}).get(name) for name in members}
            return values

        wait_for(f"the status has {wanted}", lambda: current_values() == wanted and page["census"]["whole"],
                 every=0.1, explain=current_values)
        return page

    def assert_mentions(self, text, *parts):
        for part in parts:
            self.assertIn(part, text)


LESS_SAFE = "large objects survive the loss of only 1 zone, whereas 3 replicas survive the loss of 2"


class Status(StatusTest):
    def store_with_three_objects(self):
        """Returns a 2+1 store in three zones, with a coded object, a large object that awaits its
        conversion, and an object that is too small for that."""
        store = self.zoned_store("2+1", zones=["a", "b", "c"])
        self.put_coded(store, "/coded")
        self.expect(store.put("/waiting", content(1)), 201)
        self.expect(store.put("/small", "x"), 201)
        self.await_status(store, census={"below": 0, "coded": 1, "copies": [0, 0, 0, 2]})
        return store

    def test_the_master_warns_of_a_code_that_is_less_safe_than_the_replicas(self):
        store = self.zoned_store("2+1", zones=["a", "b", "c"])

        self.await_status(store, survives={"zones": 1, "volumes": 1})
        wait_for_log(store.master, LESS_SAFE)

    def test_the_status_the_metrics_and_the_console_count_coded_and_waiting_objects(self):
        store = self.store_with_three_objects()
        summary = "2+1; 1 coded object, and 1 object (1.0M) awaiting conversion, counted "

        page = self.await_status(store, erasure={"awaiting_bytes": LARGE, "converted": 1, "waiting": ""})

        # An object takes 1.5 times its size with 2+1, and 3 times with replicas.
        self.assertAlmostEqual(page["room"]["fits_coded"] / page["room"]["fits"], 3 / 1.5, delta=0.1)

        finished = store.run_larder("status")
        self.assert_mentions(finished.stdout, LESS_SAFE, summary, "of large objects fit after conversion")
        self.assertEqual(metrics(store)["larder_conversion_awaiting_bytes"], str(LARGE))
        with Console(store) as console:
            console.wait_for_text(summary)
            console.wait_for_text(LESS_SAFE)

    def test_the_status_reports_a_coded_object_as_endangered_and_then_as_unreadable(self):
        store = self.store_with_three_objects()

        # With one volume down, the coded object has no fragment to spare.
        store.volumes[0].kill()
        self.await_status(store, census={"below": 3, "coded_below": 1, "unreadable": 0},
                          survives={"volumes": 0})
        status = store.run_larder("status", exit_status=1).stdout
        self.assert_mentions(status, "1 of 3 objects lack a fragment", "have no fragment to spare",
                             "Conversion waits: 2+1 needs 3 volumes, but 1 of the store's 3 cannot accept")

        # With two volumes down, it is unreadable, and each of the other objects has one replica.
        store.volumes[1].kill()
        self.await_status(store, census={"below": 3, "copies": [1, 2, 0, 0], "unreadable": 1})
        status = store.run_larder("status", exit_status=1).stdout
        self.assert_mentions(status, "too few fragments to be read", "do not erase, replace or give up")

    def test_coded_objects_count_without_the_option(self):
        store = self.zoned_store("4+2", zones=["a", "a", "b", "b", "c", "c"])
        self.put_coded(store, "/coded")

        restart_master_replacing_erasure(store, new_options=[])
        self.await_status(store, survives={"zones": 1, "volumes": 2}, erasure={"code": "", "coded_keys": 1})
        finished = store.run_larder("status")
        self.assertIn("not set, so objects stay as they are; 1 coded object in 4+2", finished.stdout)

        # Without its last coded object, the store is as safe as its replicas.
        self.soon(lambda: store.delete("/coded"), 204)
        self.await_status(store, survives={"zones": 2})
        self.assertNotIn("erasure", store.admin("/admin/status"))

    def test_an_unlinked_object_counts_for_what_the_store_survives(self):
        """UNLINK hides an object, but keeps its files."""
        store = self.zoned_store("2+1", zones=["a", "b", "c"])
        self.put_coded(store, "/coded")
        self.soon(lambda: store.request("UNLINK", "/coded"), 204)

        # Without --erasure, only the unlinked object can lower the number of zones from 2.
        restart_master_replacing_erasure(store, new_options=[])
        self.await_status(store, census={"keys": 0, "unlinked": 1}, survives={"zones": 1})

        store.volumes[0].kill()
        self.await_status(store, survives={"zones": 0})
        finished = store.run_larder("repair", "--wait", exit_status=1)
        self.assertIn("unlinked objects lack a fragment", finished.stderr)

    def test_the_status_suggests_a_smaller_code_if_the_store_has_too_few_volumes(self):
        store = self.coded_store("4+2", volumes=4)

        finished = store.run_larder("status")

        self.assert_mentions(finished.stdout, "4+2 needs 6 volumes, but the store has only 4",
                             "use --erasure 2+2")
        self.await_status(store, erasure={"warning": ""}, room={"fits_coded": 0})

    def test_an_nginx_volume_does_not_count_as_a_place_for_fragments(self):
        store = self.coded_store("2+1")
        value = self.put_coded(store, "/coded")
        nginx = store.new_volume(nginx=True)

        store.run_larder("add-volume", nginx.address)
        page = self.await_status(store, census={"coded": 1, "below": 0})
        self.assertIn("cannot store fragments", page["erasure"]["waiting"])

        # nginx cannot stand in for a volume that is drained.
        finished = store.run_larder("drain", store.volumes[0].address)
        self.assertIn("2+1 needs 3 volumes, and only 2 remain", finished.stdout)
        self.assertIn("the store has erasure-coded objects, but",
                      str(store.admin("/admin/status")["problems"]))
        self.assert_reads(store, "/coded", value)

    def test_the_status_adds_up_the_counts_of_all_shards(self):
        store = self.new_store(shards=2, subvolumes=1, master_options=["--erasure=2+1", "--grace=0", *PAUSED])

        def is_converted(key, shard):
            response = store.request("REBALANCE", key)
            return response.status == 204 and "labels" in store.admin(key + "?record", shard)

        # Each shard gets one coded object, and one that awaits conversion.
        for shard in store.shards:
            key = store.key_of(shard, prefix="/coded")
            waiting_key = store.key_of(shard, prefix="/waiting")
            self.expect(store.put(key, content(1)), 201)
            self.expect(store.put(waiting_key, content(1)), 201)
            wait_for("the object is converted", lambda key=key, shard=shard: is_converted(key, shard))
            wait_for("only the three fragments are left",
                     lambda key=key: len(files_of(store, key)) == 3, every=0.1)

        self.await_status(store, census={"coded": 2, "below": 0},
                          erasure={"awaiting_bytes": 2 * LARGE, "converted": 2, "stored_codes": ["2+1"]})

        # Each of the four objects has a file on every volume.
        store.volumes[0].kill()
        self.await_status(store, census={"coded_below": 2, "below": 4}, survives={"volumes": 0})


class Failures(ConversionTest):
    """A relay stands in front of each volume server, and trap() makes it disturb one kind of request."""

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_the_leader_and_a_follower_both_show_a_failed_conversion(self):
        store = self.relayed_store(kind=Masters, masters=1, etcds=1)
        follower = store.add_master(options=["--erasure", "2+1", *PAUSED])
        follower.start()
        store.settle()

        def assert_both_report_failure(key, warning):
            def leader_warns():
                store.request("REBALANCE", key)  # This tries to convert the object.
                return warning in str(store.admin("/admin/status")["problems"])

            def follower_reports():
                status = store.run_larder("status", "-m", follower.address, exit_status=ANY)
                return f"failure: {key} " in status.stdout

            wait_for("the leader warns", leader_warns, every=0.2)
            wait_for("the follower's status has the failure", follower_reports, every=0.2)

        # A relay flips a bit of the parity, so the conversion cannot prove that the fragments are right.
        self.expect(store.put("/wrong", content("/wrong")), 201)
        self.trap(PARITY_DATA, "/wrong", action="flip")
        assert_both_report_failure("/wrong", warning="failed the proof")

        # The server that should compute the parity seems to report that it cannot reach another.
        unreachable = (b"HTTP/1.1 502 Bad Gateway\r\nLarder-Unreachable: %s\r\nContent-Length: 0\r\n"
                       b"Connection: close\r\n\r\n" % store.volumes[0].address.encode())
        self.expect(store.put("/apart", content("/apart")), 201)
        self.trap(ENCODE, "/apart", action=unreachable)
        assert_both_report_failure("/apart", warning="could not reach another")


class Departures(StatusTest):
    def test_a_drain_finishes_with_the_code_that_it_names(self):
        store = self.zoned_store("3+1", zones=["a", "a", "a", "a"])
        value = self.put_coded(store, "/coded")
        name = store.volumes[0].address

        # The drain cannot finish with this code, and names one that would fit.
        drain = store.run_larder("drain", name)
        self.assertIn("the fragments cannot be recreated elsewhere", drain.stderr)
        self.assert_mentions(
            drain.stdout, "the drain cannot finish: the erasure code 3+1 needs 4 volumes, and only 3 remain",
            "use --erasure 2+1 or --erasure off")
        store.run_larder("remove-volume", name, exit_status=1)

        # With that code and the background conversion, the drain finishes.
        store.master.argv += ["--erasure-pause", "0"]
        restart_master_replacing_erasure(store, new_options=["--erasure", "2+1"])
        store.run_larder("drain", "--wait", name)
        wait_labels(store, "/coded", labels_of("2+1"))
        self.assertEqual(list(store.files(store.volumes[0])), [])
        self.assert_reads(store, "/coded", value)

    def test_a_drain_needs_enough_zones(self):
        store = self.zoned_store("2+1", zones=["a", "a", "b", "b", "c"])
        only_volume_of_zone_c = store.volumes[-1]
        self.put_coded(store, "/coded")

        drain = store.run_larder("drain", only_volume_of_zone_c.address)

        self.assertIn("the fragments cannot be recreated elsewhere", drain.stderr)
        self.assert_mentions(drain.stdout, "the drain cannot finish", "at most 1 in each zone",
                             "use --erasure 2+2")

    def test_a_volume_with_a_needed_fragment_can_be_given_up_only_once_it_is_down(self):
        store = self.coded_store()
        value = self.put_coded(store, "/coded")
        down, running, _ = store.volumes
        down.kill()

        # A running volume whose fragment is needed cannot be given up.
        refusal = store.run_larder("remove-volume", "--lost", running.address, exit_status=1)
        self.assertIn("too few of its fragments", refusal.stderr)
        self.expect(fetch("POST", store.url + "/admin/remove-volume?lost", running.address.encode()), 409)
        self.assert_reads(store, "/coded", value)

        # Once it is down too, the command accepts the loss.
        running.kill()
        finished = store.run_larder("remove-volume", "--lost", "--allow-loss", running.address)
        self.assertIn("1 object will be lost", finished.stderr)

    def test_a_volume_is_given_up_only_after_the_other_fragments_are_confirmed_on_disk(self):
        store = self.coded_store()
        value = self.put_coded(store, "/coded")

        # A fragment that is needed is corrupted without the index knowing.
        leaving, corrupt, _ = files_of(store, "/coded")
        with open(corrupt.path, "r+b") as file:
            before = os.stat(corrupt.path)
            file.write(b"rot")
        os.utime(corrupt.path, ns=(before.st_atime_ns, before.st_mtime_ns))
        self.await_status(store, census={"coded": 1})

        # The volume is given up only after that fragment has been repaired.
        command = ["remove-volume", "--lost", leaving.volume.address]
        attempt = store.run_larder(*command, exit_status=ANY)
        if attempt.exit_status != 0:  # Otherwise, repair must have replaced the fragment meanwhile.
            self.assertIn("could not confirm enough other fragments of /coded", attempt.stderr)
            store.run_larder("verify", "--deep", "--repair")
            second_attempt = store.run_larder(*command)
            self.assertIn("its fragments cannot be restored", second_attempt.stdout)

        # The object is still readable, but too few volumes are left to repair it.
        leaving.volume.kill()
        self.assert_reads(store, "/coded", value)
        store.run_larder("repair", "--wait", "--patience", "1s", exit_status=1)


if __name__ == "__main__":
    unittest.main()
