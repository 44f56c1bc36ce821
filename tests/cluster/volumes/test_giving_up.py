"""`remove-volume --lost` saves the last replicas of a running volume, and counts those of a dead one."""
import os
import subprocess

from corruption import flip_in_file
from harness import fetch
from healing import wait_state
from shards import ShardsTest
from supervised import objects
from terminals import on_terminal


class GivingUp(ShardsTest):
    def fill(self, c):
        """Returns the volumes of each key."""
        self.stored = objects(20)
        for key, body in self.stored.items():
            self.expect(c.put(key, body), 201)
        return [set(map(c.volume_of, c.places_with(key))) for key in self.stored]

    def give_up(self, c, name, status=0, options=()):
        done = c.larder("remove-volume", "--lost", *options, name)
        self.assertEqual(done.returncode, status, done)
        return (done.stdout + done.stderr).decode()

    def kill(self, c, *volumes):
        for volume in volumes:
            volume.kill()
        for volume in volumes:
            wait_state(c, volume, "down")

    def assert_intact(self, c):
        for key, body in self.stored.items():
            self.assertEqual(self.expect(c.get(key), 200).body, body)

    def test_the_other_replica_is_down(self):
        c = self.new_cluster(volumes=3, replicas=2)
        holders = self.fill(c)
        running, dead = holders[0]
        self.kill(c, dead)
        self.expect(fetch("POST", c.url + "/admin/remove-volume?lost", running.address.encode()), 409)
        self.assertIn(f"last replica of {holders.count(holders[0])} object", self.give_up(c, running.address))
        self.assertNotIn("will be lost", self.give_up(c, dead.address))
        self.assert_intact(c)

    def give_up_after_damage(self, volumes, damage, is_refused=False):
        """The index does not know that the other replicas of the first volume's objects are bad."""
        c = self.new_cluster(volumes=volumes, replicas=2, subvolumes=1)
        self.fill(c)
        running, *others = c.volumes
        for volume in others:
            for name in set(c.files(volume)) & set(c.files(running)):
                damage(os.path.join(volume.dir, name))
        if is_refused:
            self.assertIn("larder verify --deep --repair", self.give_up(c, running.address, 1))
            c.larder("verify", "--deep", "--repair")
        self.give_up(c, running.address)
        running.kill()
        self.assert_intact(c)

    def test_the_other_replica_has_vanished(self):
        self.give_up_after_damage(2, os.unlink)

    def test_the_other_replica_is_corrupt(self):
        self.give_up_after_damage(3, lambda path: flip_in_file(path, 0))

    def test_the_other_replica_is_corrupt_and_no_volume_is_spare(self):
        self.give_up_after_damage(2, lambda path: flip_in_file(path, 0), is_refused=True)

    def test_recovery_after_the_route_has_trusted_the_index(self):
        """The steps are those of larder-by-hand(7), 'Copy files from an old disk with rsync'."""
        c = self.new_cluster(volumes=2, replicas=2, subvolumes=1)
        self.fill(c)
        old, other = c.volumes
        files = c.files(old)
        for name in c.files(other):
            os.unlink(os.path.join(other.dir, name))
        refusal = self.expect(fetch("POST", c.url + "/admin/remove-volume", old.address.encode()), 409)
        self.assertIn(b"'larder remove-volume --lost'", refusal.body)
        self.expect(fetch("POST", c.url + "/admin/remove-volume?lost", old.address.encode()), 200)
        self.assertEqual(c.larder("add-volume", c.new_volume().address).returncode, 0)
        self.assertEqual(c.larder("scrub", "--wait").returncode, 1)
        self.assertEqual(c.files(old), files)

        missing = c.larder("verify", "--missing-files", "--settle", "1ms").stdout
        subprocess.run(["rsync", "-aXu", "--files-from=-", old.dir, other.dir], input=missing, check=True)
        for command in "scrub", "repair":
            done = c.larder(command, "--wait")
            self.assertEqual(done.returncode, 0, done)
        old.kill()
        self.assert_intact(c)

    def test_the_scrub_fails_until_the_lost_keys_are_deleted(self):
        c = self.new_cluster(volumes=2, replicas=1)
        self.expect(c.put("/lost", "x"), 201)
        [dead] = map(c.volume_of, c.places_with("/lost"))
        self.kill(c, dead)
        self.give_up(c, dead.address, options=["--yes"])
        done = c.larder("scrub", "--wait")
        self.assertEqual(done.returncode, 1, done)
        self.assertIn(b"Recover objects from an old disk", done.stderr)
        self.soon(lambda: c.delete("/lost"), 204)
        self.assertEqual(c.larder("scrub", "--wait").returncode, 0)

    def test_an_object_without_any_replica_is_no_obstacle(self):
        c = self.new_cluster(volumes=3, replicas=2)
        self.expect(c.put("/gone", "x"), 201)
        holders = [volume for volume in c.volumes if c.files(volume)]
        for volume in holders:
            os.unlink(os.path.join(volume.dir, *c.files(volume)))
        self.give_up(c, holders[0].address)

    def test_one_replica_in_two_shards(self):
        c = self.new_store(shards=2, volumes=2, replicas=1)
        holders = self.fill(c)
        [running] = holders[0]
        said = self.give_up(c, running.address)
        self.assertIn(f"last replica of {holders.count(holders[0])} object", said)
        self.assertNotIn("is lost", said)
        self.assert_intact(c)

    def test_no_volume_can_accept_them(self):
        c = self.new_cluster(volumes=2, replicas=2)
        self.fill(c)
        self.assertRegex(self.give_up(c, "127.0.0.1", 1), "(?s)last replica of 20 objects.*was not removed")
        self.assert_intact(c)
        self.expect(c.put("/after", "the drain was canceled"), 201)

    def test_dead_volumes(self):
        c = self.new_cluster(volumes=4, replicas=2)
        holders = self.fill(c)
        first, second = holders[0]
        self.kill(c, first, second)
        warning = rf"(?s) {holders.count(holders[0])} objects? will be lost"
        status, screen = on_terminal(c, "remove-volume", "--lost", first.address, answer="n")
        self.assertEqual(status, 1)
        self.assertRegex(screen, warning + r".*\[y/N\].*nothing was changed")
        self.assertRegex(self.give_up(c, first.address, 1), warning + ".*nothing was changed.*--yes")
        first.start()
        wait_state(c, first, "up")
        self.assert_intact(c)

    def test_a_loss_needs_yes_without_a_terminal(self):
        c = self.new_cluster(volumes=2, replicas=1)
        [dead] = self.fill(c)[0]
        self.kill(c, dead)
        self.assertRegex(self.give_up(c, dead.address, 1), "(?s)will be lost.*add --yes")
        self.assertRegex(self.give_up(c, dead.address, options=["--yes"]), "(?s)is removed.*will be lost")
