"""A volume that was given up stays out while it has its old files, however it returns."""
import json
import os
import pathlib
import shutil

from healing import HealingTest
from masters import MastersTest
from tool_cases import BackupTest
from waiting import wait_for

REFUSAL = "has files from before the store"


def member_list(volume):
    return pathlib.Path(volume.dir, ".larder/members")


class GivenUpTest(HealingTest, BackupTest):
    def give_up(self, c, lost):
        """Gives up a volume that has every key, and then deletes one key and rewrites another."""
        self.values = self.fill(c, 4)
        self.files = c.files(lost)
        self.assertEqual(len(self.files), 4)
        wait_for("the volumes have the member list",
                 lambda: all(member_list(volume).exists() for volume in c.volumes))
        lost.kill()
        c.volumes.remove(lost)
        self.run_tool(c, 0, "remove-volume", "--lost", lost.address)
        for key in "/heal/0", "/heal/1":
            self.soon(lambda key=key: c.delete(key), 204)
            del self.values[key]
        wait_for("the deletions have left no trace",
                 lambda: not c.record("/heal/0") and not c.record("/heal/1"))
        self.values["/heal/1"] = b"rewritten"
        self.soon(lambda: c.put("/heal/1", b"rewritten"), 201)
        wait_for("the volumes know of the loss", lambda: all(
            json.loads(member_list(volume).read_text()).get("given_up") for volume in c.volumes))

    def assert_stays_out(self, c, lost, *options):
        said = self.run_tool(c, 1, "add-volume", *options, lost.address).stderr.decode()
        self.assertRegex(said, REFUSAL + ".*nothing on it is erased.*A disk returns too late")
        self.assertEqual(sorted(c.list()["keys"]), sorted(self.values))
        for key, value in self.values.items():
            self.assertEqual(self.expect(c.get(key), 200).body, value)
        self.assertEqual(c.files(lost), self.files)

    def rebuild(self, c, status, *args):
        return self.run_tool(c, status, "rebuild", "--db", c.path("index"), "--replicas", "3",
                             "--subvolumes", str(c.subvolumes), *args).stderr.decode()

    def test_at_any_address_and_after_a_rebuild(self):
        c = self.new_cluster(volumes=3, replicas=3, master_options=["--grace", "0s", "--min-replicas", "2"])
        lost = c.volumes[0]
        self.give_up(c, lost)
        members = c.names()
        c.volumes.append(lost)
        lost.start()
        self.assert_stays_out(c, lost)
        self.assert_stays_out(c, lost, "--replace")

        lost.stop()
        moved = c.new_volume(directory=lost.dir, options=["--master", c.master.address])
        wait_for("its own log says why", lambda: REFUSAL in moved.log_text())
        self.assert_stays_out(c, moved)

        c.client.close()
        c.master.stop()
        c.master = c.new_master(volumes=[*members, moved.address])
        c.start_master(ready=False)
        self.wait_state(c, moved, "foreign")
        wait_for("the member list names it", lambda: moved.address in member_list(c.volumes[0]).read_text())
        self.assertIn(REFUSAL, self.run_tool(c, 2, "verify", "--repair").stderr.decode())
        self.repair(c, "--adopt")
        self.assert_stays_out(c, moved)

        c.client.close()
        c.master.stop()
        self.assertIn("has given up the volume",
                      self.rebuild(c, 1, "--volumes", ",".join([*members, moved.address])))
        self.rebuild(c, 0, "--volumes", ",".join(members))  # The old index does not ask for it.
        shutil.rmtree(c.path("index"))
        self.rebuild(c, 0, "--volumes", ",".join([*members, lost.address]), "--without", lost.address)
        c.master = c.new_master(volumes=[*members, lost.address])
        c.start_master()
        self.assertEqual(sorted(self.states(c)), sorted(members))
        self.assert_stays_out(c, moved)

        # An empty directory takes its place, and the old one still stays out.
        lost.argv += ["--dir", c.path("empty")]
        lost.start()
        self.run_tool(c, 0, "add-volume", lost.address)
        self.wait_state(c, lost, "up")
        self.assert_stays_out(c, moved)

    def test_after_a_backup_was_restored(self):
        """The backup has never had the volume, which registers before the index is reconciled."""
        c = self.new_cluster(volumes=2, replicas=3, master_options=["--grace", "0s", "--min-replicas", "2"])
        path, _ = self.backup(c)
        lost = c.new_volume(options=["--master", c.master.address])
        self.wait_state(c, lost, "up")
        self.give_up(c, lost)
        self.lose_index(c)
        self.start_restored(c, path)
        c.volumes.append(lost)
        lost.start()
        wait_for("it has registered", lambda: lost.address in self.states(c))
        self.repair(c)
        self.assert_stays_out(c, lost)

        # Follow the refusal's advice.
        lost.stop()
        os.rename(lost.dir, lost.dir + ".old")
        lost.start()
        self.run_tool(c, 0, "add-volume", "--replace", lost.address)
        self.assertRegex(c.larder("recover", lost.dir + ".old").stdout.decode(), r"unknown +/heal/0")

        # The master may have counted during the repair, and counts again only after a pause.
        wait_for("the status succeeds", lambda: c.larder("status").returncode == 0, every=0.2)
        self.wait_healed(c, self.values, 3)


class DivergedTest(MastersTest):
    def test_an_index_from_an_abandoned_history(self):
        """etcd and two masters go back to a snapshot, and then pass the third master's sequence number."""
        c = self.new_masters()
        (etcd,) = c.etcds
        ahead, *others = c.masters
        self.expect(c.put_soon(ahead, "/before", "x"), 201)
        c.catch_up()
        for server in (*c.masters, etcd):
            server.stop()
        restored = [c.path("etcd1"), *(master.dir for master in others), *(v.dir for v in c.volumes)]
        for volume in c.volumes:
            volume.stop()
        for directory in restored:
            shutil.copytree(directory, directory + ".snapshot")
        for server in (*c.volumes, etcd):
            server.start()
        c.start_master()
        self.expect(c.put_soon(ahead, "/abandoned", "x"), 201)
        self.wait_same(c)
        sequence = c.state(ahead)["applied"]
        for server in (*c.masters, etcd, *c.volumes):
            server.stop()
        for directory in restored:
            shutil.rmtree(directory)
            os.rename(directory + ".snapshot", directory)
        for server in (*c.volumes, etcd, *others):
            server.start()
        for number in range(sequence):
            self.expect(c.put_soon(others[0], f"/later/{number}", "x", seconds=30), 201)

        self.refuse(ahead, "the store has gone on without them")
        os.rename(ahead.dir, ahead.dir + ".old")
        ahead.start()
        self.wait_same(c)
        self.expect(c.get_at(ahead, "/later/0"), 200)
