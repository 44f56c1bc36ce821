"""A volume server that has lost a replica redirects its readers to a running master."""
import os
import unittest

from harness import ClusterTest, fetch
from masters import MastersTest
from waiting import wait_for


def remove_replica(store, volume, key):
    """Removes the volume's replica, and returns its URL and its location."""
    (place,) = [place for place in store.places_with(key) if place.startswith(volume.address)]
    (path,) = [name for name in store.files(volume) if os.path.dirname(name)]
    os.unlink(os.path.join(volume.dir, path))
    return volume.url + "/" + path, place


class OneMaster(ClusterTest):
    def test_a_volume_without_the_master_option_redirects_to_its_master(self):
        """A volume server without --master learns the master's address from the master itself."""
        store = self.new_cluster(volumes=2)
        self.expect(store.put("/k", "value"), 201)

        def all_volumes_know_the_master():
            reports = [store.admin("/admin/health", volume) for volume in store.volumes]
            return all(report.get("master") == store.master.address for report in reports)

        wait_for("the volumes know their master", all_volumes_know_the_master)

        # The volume sends the reader back to the master, and names the location to avoid.
        url, place = remove_replica(store, store.volumes[0], "/k")
        redirect = self.expect(fetch("GET", url, follow=False), 302)
        encoded_place = place.replace(":", "%3A")
        self.assertEqual(redirect.headers["location"], f"{store.url}/k?avoid={encoded_place}")
        self.assertEqual(fetch("GET", url).body, b"value")

    def test_a_reader_of_a_disk_that_has_just_gone_gets_another_replica(self):
        """The master has not noticed yet, so it may still send readers there."""
        store = self.new_cluster(volumes=2)
        self.expect(store.put("/k", "value"), 201)
        volume = store.volumes[0]
        wait_for("the volume knows its master", lambda: store.admin("/admin/health", volume).get("master"))

        # The disk with the replica is unmounted.
        (path,) = store.files(volume)
        disk = path.partition("/")[0]
        os.rename(os.path.join(volume.dir, disk), store.path("unmounted"))
        wait_for("the volume misses the disk",
                 lambda: store.admin("/admin/health", volume)["subvolumes"][disk]["state"] == "missing")

        response = self.expect(fetch("GET", volume.url + "/" + path), 200)
        self.assertEqual(response.body, b"value")


class TwoMasters(MastersTest):
    def test_the_redirect_avoids_a_frozen_master(self):
        store = self.new_masters(masters=2, volumes=2)
        frozen = store.followers()[0]
        other = store.writer()  # This is the leader.

        # The master that will freeze comes first in the volumes' list.
        for volume in store.volumes:
            volume.stop()
            volume.argv += ["--master", frozen.address + "," + other.address]
            volume.start()
        store.wait_master_ready()
        store.put_soon(other, "/k", "value")

        url, _ = remove_replica(store, store.volumes[0], "/k")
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
