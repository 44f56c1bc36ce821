"""Tests what --erasure converts, in the background and by `larder rebalance`, and changes of the option.

The erasure code K+M replaces the replicas of an object with K data and M parity fragments, of which any K
suffice. A file's label is "replica", or names a fragment, as in "1of2+1". coded_store() uses 2+1 by default,
and pauses the background job unless it gets SOON. restart_with() restarts the master with the given options
in place of its --erasure.

In a relayed_store(), trap() holds or responds to the request of one step of a conversion: ENCODE computes the
parity, and PROVE checks that the fragments yield the object.
"""
import os
import time

from coding import content, convert, files_of, labels_in_record, labels_of, labels_on_disks, wait_labels
from command_runner import ANY
from converting import ENCODE, PROVE, ConversionTest
from harness import SLOW
from healing import wait_state
from s3 import MIB, corrupt_start
from timing import no_stalls, real_timeouts
from waiting import wait_for
from watching import Watch

REPLICAS = ["replica"] * 3
SOON = ("--erasure-pause", "100ms")


class JobTest(ConversionTest):
    def test_only_large_objects_are_converted_and_no_event_appears(self):
        store = self.coded_store("2+1", *SOON)
        watch = Watch(store)  # It receives the store's change events.
        self.addCleanup(watch.close)
        large = content(2, MIB + 1)

        # Of a part, an object of 1 MiB and a slightly larger object, only the last is converted.
        self.begin_multipart(self.object_key, parts=[content("part")])
        self.expect(store.put("/at-the-limit", content(1, MIB)), 201)
        self.expect(store.put("/large", large), 201)
        wait_labels(store, "/large", labels_of("2+1"))
        self.assert_reads(store, "/large", large)
        rebalance = store.run_larder("rebalance")
        self.assertNotIn("to convert", rebalance.stdout)
        fragments = [path for volume in store.volumes for path in store.files(volume) if "of2+1" in path]
        self.assertEqual(len(fragments), len(labels_of("2+1")))

        # The watch sees the three uploads, and no event for the conversion before the last upload.
        self.expect(store.put("/last", b"x"), 201)
        events = watch.wait(3)
        self.assertEqual([data["key"] for _, _, data in events], ["/at-the-limit", "/large", "/last"])

    @real_timeouts
    def test_conversion_waits_for_a_volume(self):
        store = self.coded_store("3+1", *SOON)
        store.volumes[0].stop()
        wait_state(store, store.volumes[0], "down")

        # With three of the four volumes, the object keeps its replicas.
        self.patiently(lambda: store.put("/key", content(1)), 201)
        rebalance = store.run_larder("rebalance", exit_status=1)
        self.assertIn("cannot convert /key: ", rebalance.stderr)
        self.assertEqual(set(labels_on_disks(store, "/key")), {"replica"})

        # The background job converts it when the volume returns.
        store.volumes[0].start()
        wait_labels(store, "/key", labels_of("3+1"))
        wait_for("nothing waits", lambda: not store.admin("/admin/status")["erasure"]["waiting"])

    def test_volumes_that_cannot_reach_each_other_are_reported_until_they_can(self):
        store = self.relayed_store(*SOON)
        source = store.volumes[0].address

        # The server that should compute the parity seems to report that it cannot reach `source`.
        unreachable = (b"HTTP/1.1 502 Bad Gateway\r\nLarder-Unreachable: %s\r\n"
                       b"Content-Length: 0\r\nConnection: close\r\n\r\n" % source.encode())
        trap = self.trap(ENCODE, "/key", action=unreachable)
        self.expect(store.put("/key", content(1)), 201)

        def is_reported():
            status = store.run_larder("status", exit_status=ANY)
            unwrapped = " ".join(status.stdout.split())
            return "cannot reach " + source in unwrapped
        wait_for("the status reports it", is_reported, every=0.2)

        trap.release()
        wait_labels(store, "/key", labels_of("2+1"))
        self.assertFalse(is_reported())

    @no_stalls
    def test_the_job_pauses_for_clients_until_they_are_gone(self):
        """With a share of 1%, a second of conversion earns the clients a pause of 99 seconds."""
        store = self.relayed_store(*SOON, "--repair-share", "1")

        def send_requests_for_a_second():
            for _ in range(20):
                self.expect(store.get("/absent"), 404)
                time.sleep(0.05)

        # The first conversion takes a second, during which clients are active.
        trap = self.trap(PROVE, "/first")
        self.expect(store.put("/first", content(1)), 201)
        trap.wait()
        self.expect(store.put("/second", content(2)), 201)
        send_requests_for_a_second()
        trap.release()
        wait_labels(store, "/first", labels_of("2+1"))

        # The second conversion waits as long as the clients stay.
        send_requests_for_a_second()
        self.assertEqual(labels_on_disks(store, "/second"), REPLICAS)

        # The limit is far below the pause, so the job must have noticed that the clients are gone.
        wait_for("the job continues",
                 lambda: labels_on_disks(store, "/second") == labels_of("2+1"), within=40 * SLOW)


class RebalanceTest(ConversionTest):
    def test_one_intact_replica_is_enough(self):
        store = self.coded_store()
        self.expect(store.put("/key", content(1)), 201)
        first_location, second_location, _ = store.record("/key")["volumes"]
        path_on = {file.volume: file.path for file in files_of(store, "/key")}

        # The record's first replica is missing, and its second is corrupt.
        os.unlink(path_on[store.volume_of(first_location)])
        corrupt_start(path_on[store.volume_of(second_location)])

        convert(store, "/key", "2+1")

        wait_labels(store, "/key", labels_of("2+1"))
        self.assert_reads(store, "/key", content(1))

    def test_a_multipart_object_keeps_its_etag_and_parts(self):
        store = self.coded_store()
        parts = [content(1, 5 * MIB), content(2, 4 * MIB)]
        self.put_in_parts(self.object_key, parts)
        etag = self.ok(self.s3.head(self.object_key)).headers["etag"]

        rebalance = store.run_larder("rebalance")

        self.assertIn("1 to convert", rebalance.stdout)
        self.assertEqual(labels_in_record(store, self.object_key), labels_of("2+1"))
        self.assert_object(self.object_key, b"".join(parts), {"etag": etag})
        second_part = self.expect(self.s3.get(self.object_key, partNumber=2), 206)
        self.assertTrue(second_part.body == parts[1])

    def store_with_coded_objects(self):
        """Returns a 2+1 store of four volumes, and the bytes of its coded object /key. The store also has
        the coded object /unlinked, which UNLINK has hidden without removing its files."""
        store = self.coded_store("2+1", volumes=4)
        value = self.put_coded(store, "/key", Content_Type="text/plain")
        self.put_coded(store, "/unlinked")
        self.expect(store.request("UNLINK", "/unlinked"), 204)
        return store, value

    def test_without_the_option_every_object_stays_as_it_is(self):
        store, _ = self.store_with_coded_objects()
        self.restart_with(store)  # The master has no --erasure now.
        self.expect(store.put("/new", content(1)), 201)

        store.run_larder("rebalance", "--all")

        self.assertEqual(labels_on_disks(store, "/key"), labels_of("2+1"))
        self.assertEqual(labels_on_disks(store, "/new"), REPLICAS)

    def test_nothing_is_decoded_for_a_code_that_does_not_fit(self):
        store, _ = self.store_with_coded_objects()
        self.expect(store.put("/new", content(1)), 201)
        self.restart_with(store, "--erasure", "4+2")  # It needs six volumes, and the store has four.

        store.run_larder("rebalance", exit_status=1)

        self.assertEqual(labels_on_disks(store, "/key"), labels_of("2+1"))

    def test_an_object_keeps_its_content_and_headers_through_a_series_of_changes_of_the_option(self):
        store, value = self.store_with_coded_objects()
        headers_before = store.get("/key").headers

        # The option is omitted, and then names a code that does not fit. Neither may hinder a later change.
        self.restart_with(store)
        self.expect(store.put("/new", content(1)), 201)
        store.run_larder("rebalance", "--all")
        self.restart_with(store, "--erasure", "4+2")
        store.run_larder("rebalance", exit_status=1)
        self.assertEqual(labels_on_disks(store, "/key"), labels_of("2+1"))

        # With another code, the live object is converted again, and the unlinked one gets replicas.
        self.restart_with(store, "--erasure", "2+2")
        store.run_larder("rebalance")
        wait_labels(store, "/key", labels_of("2+2"))
        wait_labels(store, "/unlinked", REPLICAS)
        self.expect(store.get("/unlinked"), 404)
        self.assert_reads(store, "/key", value)

        # With "off", in any letter case, the background job decodes everything.
        self.restart_with(store, "--erasure", "OFF", *SOON)
        wait_labels(store, "/key", REPLICAS)
        wait_labels(store, "/new", REPLICAS)
        self.assert_reads(store, "/key", value)

        headers_after = store.get("/key").headers
        for name in "etag", "last-modified", "content-type":
            self.assertEqual(headers_after[name], headers_before[name], name)
        self.verify(store)
