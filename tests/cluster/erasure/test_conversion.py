"""What --erasure converts, in the background and by `larder rebalance`, and how the option can change.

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
from s3 import corrupt_start
from timing import no_stalls, real_timeouts
from waiting import wait_for
from watching import Watch

REPLICAS = ["replica"] * 3
SOON = ("--erasure-pause", "100ms")


class JobTest(ConversionTest):
    def test_only_large_objects_are_converted_and_no_event_appears(self):
        store = self.coded_store("2+1", *SOON)
        watch = Watch(store)
        self.addCleanup(watch.close)

        # Of a part, an object of 1 MiB and a slightly larger object, only the last is converted.
        self.begin_multipart(self.object_key, [content("part")])
        self.expect(store.put("/at-the-limit", content(1, 1 << 20)), 201)
        self.expect(store.put("/large", content(2, (1 << 20) + 1)), 201)
        wait_labels(store, "/large", labels_of("2+1"))
        self.assert_reads(store, "/large", content(2, (1 << 20) + 1))
        self.assertNotIn("to convert", store.run_larder("rebalance").stdout)
        self.assertEqual(sum("of2+1" in path for volume in store.volumes for path in store.files(volume)), 3)

        # The watch sees the three uploads, and nothing between them.
        self.expect(store.put("/last", b"x"), 201)
        self.assertEqual([data["key"] for _, _, data in watch.wait(3)], ["/at-the-limit", "/large", "/last"])

    @real_timeouts
    def test_conversion_waits_for_a_volume(self):
        store = self.coded_store("3+1", *SOON)
        store.volumes[0].stop()
        wait_state(store, store.volumes[0], "down")
        self.patiently(lambda: store.put("/key", content(1)), 201)
        self.assertIn("cannot convert /key: ", store.run_larder("rebalance", exit_status=1).stderr)
        self.assertEqual(set(labels_on_disks(store, "/key")), {"replica"})

        store.volumes[0].start()
        wait_labels(store, "/key", labels_of("3+1"))
        wait_for("nothing waits", lambda: not store.admin("/admin/status")["erasure"]["waiting"])

    def test_volumes_that_cannot_reach_each_other_are_reported_until_they_can(self):
        store = self.relayed_store(*SOON)
        source = store.volumes[0].address

        # The server that should compute the parity seems to report that it cannot reach `source`.
        trap = self.trap(ENCODE, "/key", b"HTTP/1.1 502 Bad Gateway\r\nLarder-Unreachable: %s\r\n"
                                         b"Content-Length: 0\r\nConnection: close\r\n\r\n" % source.encode())
        self.expect(store.put("/key", content(1)), 201)

        def is_reported():
            status = store.run_larder("status", exit_status=ANY)
            return "cannot reach " + source in " ".join(status.stdout.split())
        wait_for("the status reports it", is_reported, every=0.2)

        trap.release()
        wait_labels(store, "/key", labels_of("2+1"))
        self.assertFalse(is_reported())

    @no_stalls
    def test_the_job_pauses_for_clients_until_they_are_gone(self):
        """With a share of 1%, a second of conversion earns the clients a pause of 99 seconds."""
        store = self.relayed_store(*SOON, "--repair-share", "1")

        def keep_busy():
            for _ in range(20):
                self.expect(store.get("/absent"), 404)
                time.sleep(0.05)

        # The first conversion takes a second, during which clients are active.
        trap = self.trap(PROVE, "/first")
        self.expect(store.put("/first", content(1)), 201)
        trap.wait()
        self.expect(store.put("/second", content(2)), 201)
        keep_busy()
        trap.release()
        wait_labels(store, "/first", labels_of("2+1"))

        # The second conversion waits as long as the clients stay.
        keep_busy()
        self.assertEqual(labels_on_disks(store, "/second"), REPLICAS)

        # The limit is far below the pause, so the job must have noticed that the clients are gone.
        wait_for("the job continues",
                 lambda: labels_on_disks(store, "/second") == labels_of("2+1"), within=40 * SLOW)


class RebalanceTest(ConversionTest):
    def test_one_intact_replica_is_enough(self):
        store = self.coded_store()
        self.expect(store.put("/key", content(1)), 201)
        first, second = (store.volume_of(location) for location in store.record("/key")["volumes"][:2])
        paths = {file.volume: file.path for file in files_of(store, "/key")}

        # One replica is missing, and another is corrupt.
        os.unlink(paths[first])
        corrupt_start(paths[second])
        convert(store, "/key", "2+1")
        wait_labels(store, "/key", labels_of("2+1"))
        self.assert_reads(store, "/key", content(1))

    def test_a_multipart_object_keeps_its_etag_and_parts(self):
        store = self.coded_store()
        parts = [content(1, 5 << 20), content(2, 4 << 20)]
        self.put_in_parts(self.object_key, parts)
        etag = self.ok(self.s3.head(self.object_key)).headers["etag"]
        self.assertIn("1 to convert", store.run_larder("rebalance").stdout)
        self.assertEqual(labels_in_record(store, self.object_key), labels_of("2+1"))
        self.assert_object(self.object_key, b"".join(parts), {"etag": etag})
        self.assertTrue(self.expect(self.s3.get(self.object_key, partNumber=2), 206).body == parts[1])

    def test_the_option_is_forgotten_changed_and_turned_off(self):
        store = self.coded_store(volumes=4)
        value = self.put_coded(store, "/key", Content_Type="text/plain")
        self.put_coded(store, "/unlinked")
        self.expect(store.request("UNLINK", "/unlinked"), 204)

        def headers():
            return [store.get("/key").headers[name] for name in ("etag", "last-modified", "content-type")]
        before = headers()

        # Without the option, every object stays as it is.
        self.restart_with(store)
        self.expect(store.put("/new", content(1)), 201)
        store.run_larder("rebalance", "--all")
        self.assertEqual(labels_on_disks(store, "/key"), labels_of("2+1"))
        self.assertEqual(labels_on_disks(store, "/new"), REPLICAS)

        # Nothing is decoded for a code that does not fit.
        self.restart_with(store, "--erasure", "4+2")  # It needs six volumes, and the store has four.
        store.run_larder("rebalance", exit_status=1)
        self.assertEqual(labels_on_disks(store, "/key"), labels_of("2+1"))

        # With another code, the live object is converted again, and the unlinked one gets replicas.
        self.restart_with(store, "--erasure", "2+2")
        store.run_larder("rebalance")
        wait_labels(store, "/key", labels_of("2+2"))
        wait_labels(store, "/unlinked", REPLICAS)
        self.expect(store.get("/unlinked"), 404)
        self.assert_reads(store, "/key", value)

        # With "off", the background job decodes everything.
        self.restart_with(store, "--erasure", "OFF", *SOON)
        for key in "/key", "/new":
            wait_labels(store, key, REPLICAS)
        self.assert_reads(store, "/key", value)
        self.assertEqual(headers(), before)
        self.verify(store)
