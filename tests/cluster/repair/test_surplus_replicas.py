"""A volume that is offline while its keys are repaired leaves no surplus replica behind."""
import unittest

from harness import ClusterTest, placement
from healing import wait_state
from waiting import wait_for


class SurplusTest(ClusterTest):
    def kill_volumes(self, store, *volumes):
        for volume in volumes:
            volume.kill()
        for volume in volumes:
            wait_state(store, volume, "down")

    def start_volumes(self, store, *volumes):
        for volume in volumes:
            volume.start()
        for volume in volumes:
            wait_state(store, volume, "up")

    def test_a_surplus_replica_is_removed_when_the_offline_volume_returns(self):
        """The repair makes two replicas while a third volume is offline, so it cannot know yet that the
        fourth replica is not needed."""
        store = self.new_cluster(volumes=4, replicas=3, master_options=["--grace", "0s"])
        key = "/surplus"
        # These are the key's locations in order of preference, so the fourth is only a substitute.
        places = placement(key, store.names())
        first, second, third, fourth = (store.volume_of(place) for place in places)
        _, place_on_second, _, place_on_fourth = places
        preferred_places = places[:3]

        # The object is written while two of its three preferred volumes are down.
        self.kill_volumes(store, first, third)
        self.expect(store.put(key, b"value"), 201)
        self.assertCountEqual(store.places_with(key), [place_on_second, place_on_fourth])
        store.master.kill()
        store.start_master()
        store.client.close()

        # The repair has no source until both targets are up. Otherwise, it could be content with one.
        self.kill_volumes(store, second, fourth)
        self.start_volumes(store, first, third)
        self.start_volumes(store, fourth)
        wait_for("the repair has ended", lambda: len(store.record(key)["volumes"]) > 2, every=0.1)
        self.assertCountEqual(store.places_with(key), places)

        # When the last volume returns, the surplus replica is removed.
        self.start_volumes(store, second)
        store.wait_idle()
        self.assertCountEqual(store.places_with(key), preferred_places)
        self.assertEqual(store.record(key)["volumes"], preferred_places)


if __name__ == "__main__":
    unittest.main()
