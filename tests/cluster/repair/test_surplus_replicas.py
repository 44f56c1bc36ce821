"""A volume that is offline while its keys are repaired leaves no surplus replica behind."""
import unittest

from harness import ClusterTest, placement
from healing import wait_state
from waiting import wait_for


class SurplusTest(ClusterTest):
    def stop(self, c, *volumes):
        for volume in volumes:
            volume.kill()
        for volume in volumes:
            wait_state(c, volume, "down")

    def start(self, c, *volumes):
        for volume in volumes:
            volume.start()
        for volume in volumes:
            wait_state(c, volume, "up")

    def test_copy_that_was_not_seen(self):
        """The repair makes two replicas while a third volume is offline, so it cannot know yet that the
        fourth replica is not needed."""
        c = self.new_cluster(volumes=4, replicas=3, master_options=["--grace", "0s"])
        key = "/surplus"
        places = placement(key, c.names())
        first, second, third, fourth = (c.volume_of(p) for p in places)
        self.stop(c, first, third)
        self.expect(c.put(key, b"value"), 201)
        self.assertCountEqual(c.places_with(key), (places[1], places[3]))
        c.master.kill()
        c.start_master()
        c.client.close()

        # The repair has no source until both targets are up. Otherwise, it could be content with one.
        self.stop(c, second, fourth)
        self.start(c, first, third)
        self.start(c, fourth)
        wait_for("the repair has ended", lambda: len(c.record(key)["volumes"]) > 2, every=0.1)
        self.assertCountEqual(c.places_with(key), places)

        self.start(c, second)
        c.wait_idle()
        self.assertCountEqual(c.places_with(key), places[:3])
        self.assertEqual(c.record(key)["volumes"], places[:3])


if __name__ == "__main__":
    unittest.main()
