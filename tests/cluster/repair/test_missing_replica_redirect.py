"""A volume server that has lost a replica redirects its readers to a running master."""
import os
import unittest

from harness import ClusterTest, fetch
from masters import MastersTest
from waiting import wait_for


def lose(c, volume, key):
    """Removes the volume's replica, and returns its URL and its location."""
    (place,) = [p for p in c.places_with(key) if p.startswith(volume.address)]
    (path,) = [f for f in c.files(volume) if os.path.dirname(f)]
    os.unlink(os.path.join(volume.dir, path))
    return volume.url + "/" + path, place


class HoleTest(ClusterTest):
    def test_a_volume_without_master(self):
        """A volume server without --master learns the master's address from the master itself."""
        c = self.new_cluster(volumes=2)
        self.expect(c.put("/k", "value"), 201)
        for volume in c.volumes:
            wait_for("%s knows its master" % volume.name,
                     lambda v=volume: c.admin("/admin/health", v).get("master") == c.url[7:])
        url, place = lose(c, c.volumes[0], "/k")
        answer = self.expect(fetch("GET", url, follow=False), 302)
        self.assertEqual(answer.headers["location"],
                         "%s/k?avoid=%s" % (c.url, place.replace(":", "%3A")))
        self.assertEqual(fetch("GET", url).body, b"value")

    def test_a_disk_that_has_just_gone(self):
        """The master has not noticed yet, so it may still send readers there."""
        c = self.new_cluster(volumes=2)
        self.expect(c.put("/k", "value"), 201)
        volume = c.volumes[0]
        wait_for("the volume knows its master", lambda: c.admin("/admin/health", volume).get("master"))
        (path,) = c.files(volume)
        disk = path.partition("/")[0]
        os.rename(os.path.join(volume.dir, disk), c.path("unmounted"))
        wait_for("the volume misses the disk",
                 lambda: c.admin("/admin/health", volume)["subvolumes"][disk]["state"] == "missing")
        self.assertEqual(self.expect(fetch("GET", volume.url + "/" + path), 200).body, b"value")


class MasterTest(MastersTest):
    def test_the_first_master_is_frozen(self):
        c = self.new_masters(masters=2, volumes=2)
        frozen, other = c.followers()[0], c.writer()
        for volume in c.volumes:
            volume.stop()
            volume.argv += ["--master", frozen.address + "," + other.address]
            volume.start()
        c.wait_master_ready()
        c.put_soon(other, "/k", "value")
        url, _ = lose(c, c.volumes[0], "/k")
        frozen.pause()
        self.addCleanup(frozen.resume)

        def redirect_to_other():
            location = fetch("GET", url, follow=False).headers.get("location", "")
            return location.startswith(other.url + "/k") and location

        # Follow this redirect, because the next may name the frozen master if a health check is late.
        location = wait_for("readers are sent to the other", redirect_to_other)
        self.assertEqual(fetch("GET", location).body, b"value")


if __name__ == "__main__":
    unittest.main()
