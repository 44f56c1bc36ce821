"""A volume that is away while its keys are repaired leaves no copy too many behind."""
import unittest

from harness import SLOW, ClusterTest, placement, poll


class SurplusTest(ClusterTest):
    def wait_state(self, c, volumes, *states):
        def state(volume):
            return next(v["state"] for v in c.admin("/admin/volumes")["volumes"]
                        if v["name"] == volume.address)
        poll("%s: %s" % ([v.name for v in volumes], " or ".join(states)), 30 * SLOW,
             lambda: all(state(v) in states for v in volumes), every=0.1)

    def repaired_beside(self, c, key):
        """Stores the key on the second and the fourth volume; the second is away while the first and the
        third come back. The second one, which is still away."""
        first, second, third, fourth = (c.volume_of(p) for p in placement(key, c.names()))
        for volume in first, third:
            volume.kill()
        self.wait_state(c, (first, third), "down")
        self.expect(c.put(key, b"value"), 201)
        self.assertEqual([c.volume_of(p) for p in c.places_with(key)],
                         [v for v in c.volumes if v in (second, fourth)])
        for server in c.master, second:
            server.kill()
        for volume in first, third:
            volume.start()
        c.start_master()
        c.client.close()
        poll("another volume has a copy", 30 * SLOW, lambda: len(c.record(key)["volumes"]) > 2, every=0.1)
        return second

    def test_copy_that_was_not_seen(self):
        """The repair makes two copies while a third volume is away: nobody can say yet that the fourth is
        not needed."""
        c = self.new_cluster(volumes=4, replicas=3, master_options=["--grace", "0s"])
        both = False
        for attempt in range(20):  # the repair may meet only one of the two that come back, and is content
            if both:
                break
            key = "/surplus%d" % attempt
            second = self.repaired_beside(c, key)
            both = len(c.places_with(key)) == 4
            second.start()
            self.wait_state(c, c.volumes, "up")
        c.wait_idle()
        self.assertEqual(sorted(c.places_with(key)), sorted(placement(key, c.names())[:3]))
        self.assertEqual(c.record(key)["volumes"], placement(key, c.names())[:3])


if __name__ == "__main__":
    unittest.main()
