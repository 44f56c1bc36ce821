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

    def interrupt_conversion_at_each_step(self, store, edit):
        """For each step, stores an object, holds its conversion there, and calls edit(key). Checks that the
        conversion fails with 409. Returns the keys once the master has cleaned up."""
        steps = {"/at-cut": CUT, "/at-encode": ENCODE, "/at-prove": PROVE, "/at-seal": SEAL}
        for key, step in steps.items():
            self.expect(store.put(key, content(key)), 201)
            rebalance = self.stop_at(store, step, key, action="hold response")
            edit(key)
            self.expect(rebalance.result(), 409)

        self.release_all()
        store.wait_idle()
        return list(steps)

    def test_a_delete_ends_a_conversion_at_any_step_and_leaves_no_file(self):
        store = self.relayed_store("--overwrite")

        def delete(key):
            self.expect(store.delete(key), 204)

        keys = self.interrupt_conversion_at_each_step(store, delete)

        for key in keys:
            self.expect(store.get(key), 404)
            self.assertEqual(labels_on_disks(store, key), [], key)

    def test_an_overwrite_ends_a_conversion_at_any_step_and_leaves_no_fragment(self):
        store = self.relayed_store("--overwrite")

        def overwrite(key):
            self.expect(store.put(key, b"new"), 201)

        keys = self.interrupt_conversion_at_each_step(store, overwrite)

        for key in keys:
            self.assert_reads(store, key, b"new")
            self.assertEqual(labels_on_disks(store, key), REPLICAS, key)

    def test_the_background_job_holds_up_neither_the_delete_of_a_version_nor_a_shutdown(self):
        store = self.relayed_store()
        version = self.ok(self.s3.put(self.object_key, content(1))).headers["x-amz-version-id"]
        self.put()  # A newer, small version makes the first one noncurrent.
        self.expect(store.put("/other", content(2)), 201)

        # The background job starts, and both of its conversions are held.
        traps = [self.trap(PROVE, self.object_key), self.trap(PROVE, "/other")]
        with racing():  # The harness must not wait for the held conversions.
            self.restart_with(store, "--erasure", "2+1", *IMMEDIATE)
        for trap in traps:
            trap.wait()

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

        self.stop_at(store, DECODE, "/key", action="hold response")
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
        candidates = (f"/key{number}" for number in range(100))
        key = next(key for key in candidates if owner(key, [1, 2]) == 2)  # It will move to the second shard.
        self.expect(store.put(key, content(key)), 201)
        self.stop_at(store, PROVE, key)

        with racing():  # The harness must not wait for the held conversion.
            shard = store.join(["--grace", "0", *IMMEDIATE])
        self.assertIn(key, store.own_keys(shard))

        # The new shard has no --erasure of its own.
        self.release_all()
        wait_for("the shard converts the key", lambda: labels_on_disks(store, key) == labels_of("2+1"))
        self.assert_reads(store, key, content(key))


class ProofTest(ConversionTest):
    def test_a_wrong_fragment_removes_no_replica(self):
        """The proof does not read the first data fragment, and must still notice that it is wrong."""
        store = self.relayed_store()

        def assert_flipped_bit_is_caught(key, transfer, failed_proofs):
            self.expect(store.put(key, content(key)), 201)

            # The failed proof is reported.
            trap = self.trap(transfer, key, action="flip")
            rebalance = store.run_larder("rebalance", exit_status=1)
            self.assertRegex(rebalance.stderr, f"cannot convert {key}: .*MD5")
            self.assertIn("1 not converted", rebalance.stdout)
            self.assertEqual(store.admin("/admin/status")["erasure"]["failed_proofs"], failed_proofs)
            self.assertIn(key, store.run_larder("status", exit_status=ANY).stdout)

            # The replicas remain, and the fragments are removed.
            store.wait_idle()
            self.assertEqual(labels_in_record(store, key), REPLICAS)
            self.assertEqual(labels_on_disks(store, key), REPLICAS)

            # The next attempt succeeds and clears the report.
            trap.release()
            convert(store, key, "2+1")
            self.assert_reads(store, key, content(key))
            self.assertNotIn(key, store.run_larder("status", exit_status=ANY).stdout)

        # The status counts all failed proofs of the master's run.
        assert_flipped_bit_is_caught("/parity", PARITY_DATA, failed_proofs=1)
        assert_flipped_bit_is_caught("/data", FIRST_DATA, failed_proofs=2)
