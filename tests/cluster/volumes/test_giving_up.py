"""`remove-volume --lost` saves the last replicas of a running volume, and counts those of a dead one.

To give a volume up is to tell the store that it will not return. The command first checks that no object
depends on a running volume. Its HTTP route, /admin/remove-volume?lost, only consults the index.
"""
import os

from command_runner import run_command
from corruption import flip_in_file
from harness import fetch
from healing import wait_state
from shards import ShardsTest
from supervised import objects
from terminals import on_terminal

OBJECTS = objects(20)  # The content of each object, by its key.


def flip_first_byte(path):
    flip_in_file(path, at=0)


class GivingUp(ShardsTest):
    def fill(self, store):
        """Stores OBJECTS. Returns a list that has, for each object, the set of volumes with its replicas."""
        for key, body in OBJECTS.items():
            self.expect(store.put(key, body), 201)
        return [set(map(store.volume_of, store.places_with(key))) for key in OBJECTS]

    def give_up(self, store, *args, **options):
        return store.run_larder("remove-volume", "--lost", *args, **options)

    def kill_and_wait_until_down(self, store, *volumes):
        for volume in volumes:
            volume.kill()
        for volume in volumes:
            wait_state(store, volume, "down")

    def assert_intact(self, store):
        for key, body in OBJECTS.items():
            self.assertEqual(self.expect(store.get(key), 200).body, body)

    def test_the_other_replica_is_down(self):
        store = self.new_cluster(volumes=3, replicas=2)
        holders = self.fill(store)
        running, dead = holders[0]
        self.kill_and_wait_until_down(store, dead)

        # The route refuses to lose the last available replicas.
        self.expect(fetch("POST", store.url + "/admin/remove-volume?lost", running.address.encode()), 409)

        # The command copies them first.
        last_replicas = holders.count({running, dead})
        removal = self.give_up(store, running.address)
        self.assertIn(f"last replica of {last_replicas} object", removal.stderr)

        # Nothing depends on the dead volume any more.
        removal = self.give_up(store, dead.address)
        self.assertNotIn("will be lost", removal.output)
        self.assert_intact(store)

    def store_that_depends_on_one_volume(self, volumes, damage):
        """Calls damage(path) for the other replicas of the first volume's objects, which the index does not
        notice. Returns the store and that volume."""
        store = self.new_cluster(volumes=volumes, replicas=2, subvolumes=1)
        self.fill(store)
        running, *others = store.volumes
        for volume in others:
            for name in set(store.files(volume)) & set(store.files(running)):
                damage(os.path.join(volume.dir, name))
        return store, running

    def test_an_object_is_saved_if_its_other_replica_has_vanished(self):
        store, running = self.store_that_depends_on_one_volume(volumes=2, damage=os.unlink)

        self.give_up(store, running.address)

        running.kill()
        self.assert_intact(store)

    def test_an_object_is_saved_if_its_other_replica_is_corrupt(self):
        store, running = self.store_that_depends_on_one_volume(volumes=3, damage=flip_first_byte)

        self.give_up(store, running.address)

        running.kill()
        self.assert_intact(store)

    def test_the_other_replica_is_corrupt_and_no_volume_is_spare(self):
        store, running = self.store_that_depends_on_one_volume(volumes=2, damage=flip_first_byte)

        refusal = self.give_up(store, running.address, exit_status=1)
        self.assertIn("larder verify --deep --repair", refusal.stderr)

        # After the advised command, the volume can be given up without a loss.
        store.run_larder("verify", "--deep", "--repair")
        self.give_up(store, running.address)
        running.kill()
        self.assert_intact(store)

    def test_recovery_after_the_route_has_trusted_the_index(self):
        """The steps are those of larder-by-hand(7), 'Copy files from an old disk with rsync'."""
        store = self.new_cluster(volumes=2, replicas=2, subvolumes=1)
        self.fill(store)
        old, other = store.volumes
        files = store.files(old)
        for name in store.files(other):
            os.unlink(os.path.join(other.dir, name))

        # Without ?lost, the route refuses, and advises the command.
        refusal = self.expect(fetch("POST", store.url + "/admin/remove-volume", old.address.encode()), 409)
        self.assertIn(b"'larder remove-volume --lost'", refusal.body)

        # With ?lost, it trusts the index, and so gives up the only files that are left.
        self.expect(fetch("POST", store.url + "/admin/remove-volume?lost", old.address.encode()), 200)
        store.run_larder("add-volume", store.new_volume().address)
        store.run_larder("scrub", "--wait", exit_status=1)  # The scrub notices the loss.
        self.assertEqual(store.files(old), files)

        # The missing files are copied back from the old disk.
        missing = store.run_larder("verify", "--missing-files", "--settle", "1ms", exit_status=1).stdout_bytes
        run_command("rsync", "-aXu", "--files-from=-", old.dir, other.dir, data=missing)
        store.run_larder("scrub", "--wait")
        store.run_larder("repair", "--wait")
        old.kill()
        self.assert_intact(store)

    def test_the_scrub_fails_until_the_lost_keys_are_deleted(self):
        store = self.new_cluster(volumes=2, replicas=1)
        self.expect(store.put("/lost", "x"), 201)
        [dead] = map(store.volume_of, store.places_with("/lost"))
        self.kill_and_wait_until_down(store, dead)
        self.give_up(store, "--allow-loss", dead.address)

        scrub = store.run_larder("scrub", "--wait", exit_status=1)
        self.assertIn("Recover objects from an old disk", scrub.stderr)

        self.soon(lambda: store.delete("/lost"), 204)
        store.run_larder("scrub", "--wait")

    def test_an_object_without_any_replica_is_no_obstacle(self):
        store = self.new_cluster(volumes=3, replicas=2)
        self.expect(store.put("/gone", "x"), 201)
        holders = [volume for volume in store.volumes if store.files(volume)]
        for volume in holders:
            [name] = store.files(volume)
            os.unlink(os.path.join(volume.dir, name))

        self.give_up(store, holders[0].address, exit_status=0)

    def test_the_only_replicas_of_both_shards_are_saved(self):
        store = self.new_store(shards=2, volumes=2, replicas=1)
        holders = self.fill(store)
        [running] = holders[0]
        removal = self.give_up(store, running.address)
        self.assertIn(f"last replica of {holders.count({running})} object", removal.stderr)
        self.assertNotIn("is lost", removal.output)
        self.assert_intact(store)

    def test_nothing_is_removed_if_no_volume_can_accept_the_last_replicas(self):
        store = self.new_cluster(volumes=2, replicas=2)
        self.fill(store)
        refusal = self.give_up(store, "127.0.0.1", exit_status=1)  # This names both volumes.
        self.assertRegex(refusal.stderr, "(?s)last replica of 20 objects.*was not removed")
        self.assert_intact(store)
        self.expect(store.put("/after", "the drain was canceled"), 201)

    def test_a_dead_volume_with_last_replicas_stays_without_a_confirmation(self):
        store = self.new_cluster(volumes=4, replicas=2)
        holders = self.fill(store)
        first, second = holders[0]
        self.kill_and_wait_until_down(store, first, second)

        # The command counts the objects that would be lost, and changes nothing without a confirmation.
        warning = rf"(?s) {holders.count({first, second})} objects? will be lost"
        status, screen = on_terminal(store, "remove-volume", "--lost", first.address, answer="n")
        self.assertEqual(status, 1)
        self.assertRegex(screen, warning + r".*\[y/N\].*nothing was changed")
        refusal = self.give_up(store, first.address, exit_status=1)
        self.assertRegex(refusal.stderr, warning + ".*nothing was changed.*--allow-loss")

        # The volume still belongs to the store.
        first.start()
        wait_state(store, first, "up")
        self.assert_intact(store)

    def test_a_loss_needs_allow_loss_without_a_terminal(self):
        store = self.new_cluster(volumes=2, replicas=1)
        [dead] = self.fill(store)[0]
        self.kill_and_wait_until_down(store, dead)

        refusal = self.give_up(store, "--yes", dead.address, exit_status=1)
        self.assertRegex(refusal.stderr, "(?s)will be lost.*add --allow-loss")

        removal = self.give_up(store, "--allow-loss", dead.address)
        self.assertIn("is removed", removal.stdout)
        self.assertIn("will be lost", removal.stderr)
