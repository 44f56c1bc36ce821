"""A conversion gives way to edits, shard moves and a shutdown, and a wrong fragment removes no replica.

A conversion cuts the data fragments from a replica, encodes the parity, proves that the fragments yield the
object, and seals each fragment with their MD5s. CUT, ENCODE, PROVE and SEAL match the requests of those
steps, and DECODE the request that turns fragments back into a replica. FIRST_DATA and PARITY_DATA match the
transfers of a new fragment's bytes.

A relay in front of each volume server lets trap() hold, corrupt or respond to the request of one step, until
the trap is released. stop_at() begins a conversion, and returns its future response once the trap has caught
it.
"""
from coding import IMMEDIATE, content, convert, labels_in_record, labels_of, labels_on_disks, wait_labels
from command_runner import ANY
from converting import CUT, DECODE, ENCODE, FIRST_DATA, PARITY_DATA, PROVE, SEAL, ConversionTest
from shards import Shards, owner
from timing import racing
from waiting import wait_for

REPLICAS = ["replica"] * 3


class YieldTest(ConversionTest):
    """The traps are released only after the other operation has ended, so it cannot have waited."""

    def test_edits_do_not_wait(self):
        store = self.relayed_store("--overwrite")

        # At each step, a DELETE or PUT succeeds and the conversion fails with 409.
        for n, step in enumerate([CUT, ENCODE, PROVE, SEAL]):
            for method, body, status in ("DELETE", None, 204), ("PUT", b"new", 201):
                key = "/%s/%d" % (method, n)
                self.expect(store.put(key, content(key)), 201)
                rebalance = self.stop_at(store, step, key, "hold response")
                self.expect(store.request(method, key, body), status)
                self.expect(rebalance.result(), 409)

        # The abandoned conversions leave no fragments.
        self.release_all()
        store.wait_idle()
        for n in range(4):
            self.expect(store.get("/DELETE/%d" % n), 404)
            self.assertEqual(labels_on_disks(store, "/DELETE/%d" % n), [])
            self.assert_reads(store, "/PUT/%d" % n, b"new")
            self.assertEqual(labels_on_disks(store, "/PUT/%d" % n), REPLICAS)

    def test_the_job_yields_a_noncurrent_version_and_stops_with_the_master(self):
        store = self.relayed_store()
        version = self.ok(self.s3.put(self.object_key, content(1))).headers["x-amz-version-id"]
        self.put()  # A newer, small version makes the first one noncurrent.
        self.expect(store.put("/other", content(2)), 201)
        traps = [self.trap(PROVE, self.object_key), self.trap(PROVE, "/other")]
        with racing():
            self.restart_with(store, "--erasure", "2+1", *IMMEDIATE)
        for trap in traps:
            trap.wait()

        # Conversions in progress hold up neither the delete of a version nor the master's shutdown.
        self.expect(self.s3.delete(self.object_key, versionId=version), 204)
        store.master.stop()
        self.assertNotIn("requests-cut-off", store.master.log_text())

        # The interrupted conversion finishes after the restart.
        self.release_all()
        store.start_master()
        wait_labels(store, self.object_key, REPLICAS)
        wait_labels(store, "/other", labels_of("2+1"))

    def test_a_delete_during_decoding_leaves_no_replica(self):
        store = self.relayed_store()
        self.put_coded(store, "/key")
        self.restart_with(store, "--erasure", "off")
        self.stop_at(store, DECODE, "/key", "hold response")
        self.expect(store.delete("/key"), 204)
        self.release_all()
        store.wait_idle()
        self.assertEqual(labels_on_disks(store, "/key"), [])

    def test_a_decoding_that_arrives_after_a_delete_stores_nothing(self):
        store = self.relayed_store()
        for key in "/deleted", "/reused":
            self.put_coded(store, key)
        self.restart_with(store, "--erasure", "off")

        # Both keys are deleted while their decoding is held, and one key is reused.
        for key in "/deleted", "/reused":
            self.stop_at(store, DECODE, key)
            self.expect(store.delete(key), 204)
        store.wait_idle()
        self.expect(store.put("/reused", b"new"), 201)

        # The late requests neither bring back the deleted object nor overwrite the new one.
        self.release_all()

        # A volume server logs the URL of a pull that fails, and that of a decoding has "?gather=".
        wait_for("the late pulls fail",
                 lambda: sum(volume.log_text().count("?gather=") for volume in store.volumes) >= 2)
        self.assertEqual(labels_on_disks(store, "/deleted"), [])
        self.assert_reads(store, "/reused", b"new")
        self.verify(store)

    def test_a_shard_move_does_not_wait_and_the_new_shard_adopts_the_code(self):
        store = self.relayed_store(kind=Shards)
        key = next(key for key in map("/key{}".format, range(100)) if owner(key, [1, 2]) == 2)
        self.expect(store.put(key, content(key)), 201)
        self.stop_at(store, PROVE, key)
        with racing():
            shard = store.join(["--grace", "0", *IMMEDIATE])
        self.assertIn(key, store.own_keys(shard))
        self.release_all()
        wait_for("the shard converts the key", lambda: labels_on_disks(store, key) == labels_of("2+1"))
        self.assert_reads(store, key, content(key))


class ProofTest(ConversionTest):
    def test_a_wrong_fragment_removes_no_replica(self):
        """The proof does not read the first data fragment, and must still notice that it is wrong."""
        store = self.relayed_store()

        for count, (key, transfer) in enumerate([("/parity", PARITY_DATA), ("/data", FIRST_DATA)], 1):
            self.expect(store.put(key, content(key)), 201)

            # The failed proof is reported, and the replicas remain.
            trap = self.trap(transfer, key, "flip")
            done = store.run_larder("rebalance", exit_status=1)
            self.assertRegex(done.stderr, "cannot convert %s: .*MD5" % key)
            self.assertIn("1 not converted", done.stdout)
            self.assertEqual(store.admin("/admin/status")["erasure"]["failed_proofs"], count)
            self.assertIn(key, store.run_larder("status", exit_status=ANY).stdout)
            store.wait_idle()
            self.assertEqual((labels_in_record(store, key), labels_on_disks(store, key)),
                             (REPLICAS, REPLICAS))

            # The next attempt succeeds and clears the report.
            trap.release()
            convert(store, key, "2+1")
            self.assert_reads(store, key, content(key))
            self.assertNotIn(key, store.run_larder("status", exit_status=ANY).stdout)
