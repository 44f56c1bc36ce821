"""What --erasure converts, in the background and by `larder rebalance`, and how the option can change."""
import os
import time

from coding import content, convert, files_of, labels_in_record, labels_of, labels_on_disks, wait_labels
from converting import ENCODE, PROVE, ConversionTest
from healing import wait_state
from s3 import damage
from timing import no_stalls, real_timeouts
from waiting import wait_for
from watching import Watch

REPLICAS = ["replica"] * 3
SOON = ("--erasure-pause", "100ms")


class JobTest(ConversionTest):
    def test_only_large_objects_are_converted_and_no_event_appears(self):
        c = self.coded_store("2+1", *SOON)
        watch = Watch(c)
        self.addCleanup(watch.close)
        self.upload(self.object_key, [content("part")])
        self.expect(c.put("/at-the-limit", content(1, 1 << 20)), 201)
        self.expect(c.put("/large", content(2, (1 << 20) + 1)), 201)
        wait_labels(c, "/large", labels_of("2+1"))
        self.reads(c, "/large", content(2, (1 << 20) + 1))
        self.assertNotIn("to convert", self.run_tool(c, 0, "rebalance").stdout.decode())
        self.assertEqual(sum("of2+1" in path for volume in c.volumes for path in c.files(volume)), 3)
        self.expect(c.put("/last", b"x"), 201)
        self.assertEqual([data["key"] for _, _, data in watch.wait(3)], ["/at-the-limit", "/large", "/last"])

    @real_timeouts
    def test_conversion_waits_for_a_volume(self):
        c = self.coded_store("3+1", *SOON)
        c.volumes[0].stop()
        wait_state(c, c.volumes[0], "down")
        self.patiently(lambda: c.put("/key", content(1)), 201)
        self.assertIn("cannot convert /key: ", self.run_tool(c, 1, "rebalance").stderr.decode())
        self.assertEqual(set(labels_on_disks(c, "/key")), {"replica"})
        c.volumes[0].start()
        wait_labels(c, "/key", labels_of("3+1"))
        wait_for("nothing waits", lambda: not c.admin("/admin/status")["erasure"]["waiting"])

    def test_volumes_that_cannot_reach_each_other_are_reported_until_they_can(self):
        c = self.relayed_store(*SOON)
        source = c.volumes[0].address
        trap = self.trap(ENCODE, "/key", b"HTTP/1.1 502 Bad Gateway\r\nLarder-Unreachable: %s\r\n"
                                         b"Content-Length: 0\r\nConnection: close\r\n\r\n" % source.encode())
        self.expect(c.put("/key", content(1)), 201)

        def is_reported():
            return "cannot reach " + source in " ".join(c.larder("status").stdout.decode().split())
        wait_for("the status reports it", is_reported, every=0.2)
        trap.release()
        wait_labels(c, "/key", labels_of("2+1"))
        self.assertFalse(is_reported())

    @no_stalls
    def test_the_job_pauses_for_clients_until_they_are_gone(self):
        """With a share of 1%, a second of conversion earns the clients a pause of 99 seconds."""
        c = self.relayed_store(*SOON, "--repair-share", "1")

        def keep_busy():
            for _ in range(20):
                self.expect(c.get("/absent"), 404)
                time.sleep(0.05)
        trap = self.trap(PROVE, "/first")
        self.expect(c.put("/first", content(1)), 201)
        trap.wait()
        self.expect(c.put("/second", content(2)), 201)
        keep_busy()
        trap.release()
        wait_labels(c, "/first", labels_of("2+1"))
        keep_busy()
        self.assertEqual(labels_on_disks(c, "/second"), REPLICAS)
        wait_for("the job continues", lambda: labels_on_disks(c, "/second") == labels_of("2+1"))


class RebalanceTest(ConversionTest):
    def test_one_intact_replica_is_enough(self):
        c = self.coded_store()
        self.expect(c.put("/key", content(1)), 201)
        first, second = (c.volume_of(location) for location in c.record("/key")["volumes"][:2])
        paths = {file.volume: file.path for file in files_of(c, "/key")}
        os.unlink(paths[first])
        damage(paths[second])
        convert(c, "/key", "2+1")
        wait_labels(c, "/key", labels_of("2+1"))
        self.reads(c, "/key", content(1))

    def test_a_multipart_object_keeps_its_etag_and_parts(self):
        c = self.coded_store()
        parts = [content(1, 5 << 20), content(2, 4 << 20)]
        self.put_in_parts(self.object_key, parts)
        etag = self.ok(self.s3.head(self.object_key)).headers["etag"]
        self.assertIn("1 to convert", self.run_tool(c, 0, "rebalance").stdout.decode())
        self.assertEqual(labels_in_record(c, self.object_key), labels_of("2+1"))
        self.has(self.object_key, b"".join(parts), {"etag": etag})
        self.assertTrue(self.expect(self.s3.get(self.object_key, partNumber=2), 206).body == parts[1])

    def test_the_option_is_forgotten_changed_and_turned_off(self):
        c = self.coded_store(volumes=4)
        value = self.put_coded(c, "/key", Content_Type="text/plain")
        self.put_coded(c, "/unlinked")
        self.expect(c.request("UNLINK", "/unlinked"), 204)

        def headers():
            return [c.get("/key").headers[name] for name in ("etag", "last-modified", "content-type")]
        before = headers()

        self.restart_with(c)
        self.expect(c.put("/new", content(1)), 201)
        self.run_tool(c, 0, "rebalance", "--all")
        self.assertEqual(labels_on_disks(c, "/key"), labels_of("2+1"))
        self.assertEqual(labels_on_disks(c, "/new"), REPLICAS)

        self.restart_with(c, "--erasure", "4+2")  # Nothing is decoded for a code that does not fit.
        self.run_tool(c, 1, "rebalance")
        self.assertEqual(labels_on_disks(c, "/key"), labels_of("2+1"))

        self.restart_with(c, "--erasure", "2+2")
        self.run_tool(c, 0, "rebalance")
        wait_labels(c, "/key", labels_of("2+2"))
        wait_labels(c, "/unlinked", REPLICAS)
        self.expect(c.get("/unlinked"), 404)
        self.reads(c, "/key", value)

        self.restart_with(c, "--erasure", "OFF", *SOON)
        for key in "/key", "/new":
            wait_labels(c, key, REPLICAS)
        self.reads(c, "/key", value)
        self.assertEqual(headers(), before)
        self.verify(c)
