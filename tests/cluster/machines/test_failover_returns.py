"""Machines that return with an old past do not undo what the store has done since."""
import itertools
import json
import shutil
import signal

from failover import FailoverTest, status
from harness import file_path
from supervised import objects, snapshot
from timing import real_timeouts

REFUSAL = "has files from before the store"


def object_files(machine, name="volume"):
    top = machine / "a" / name
    return {path.relative_to(top): content for path, content in snapshot(top).items()
            if content is not None and ".larder" not in path.parts}


class Returns(FailoverTest):
    def delete(self, machine, keys):
        for key in keys:
            self.soon(lambda key=key: machine.request("DELETE", key), 204)
            del self.stored[key]

    def assert_has_only_stored(self, machine):
        self.assert_serves(machine)
        self.assertEqual(machine.admin("status")["restored"], False)
        listed = json.loads(self.expect(machine.request("GET", "/?list"), 200).body)["keys"]
        self.assertEqual(sorted(listed), sorted(self.stored))

    def await_refusal(self, machine, volume):
        machine.until(f"{volume} is refused", lambda: any(
            entry["name"] == volume and entry["state"] == "foreign" and REFUSAL in entry["why"]
            for entry in machine.admin("volumes")["volumes"]))

    def reuse(self, machine):
        """Follows the manual's procedure for a disk that has returned too late."""
        machine.stop()
        (machine / "a/volume").rename(machine / "volume.old")
        machine.run("a", "--setup-only", "--replace", "a")
        machine.start("a")

    @real_timeouts
    def test_the_last_writes_before_a_takeover_are_not_erased(self):
        """The lost volumes are killed before they have saved how far the index had come."""
        machines = self.new_hosts(3)
        for machine in machines:
            machine.more["master"].append("--orphan-after=1ms")
        first, second, third = self.start_cluster(*machines)
        third.stop()
        self.assert_serves(first)
        keys = map("/last{}".format, itertools.count())

        def write():
            """Uses a new key each time, because a failed attempt changes the name of the key's next file."""
            key = next(keys)
            return first.request("PUT", key, b"last").status == 201 and key
        last = first.until("the write is acknowledged", write)
        for machine in (first, second):
            machine.stop(signal.SIGKILL)
        third.run("a", "--sole-master", "--replicas", "1", "--setup-only")
        third.start("a")
        third.larder("verify", "--repair", "--without", "10.9.0.1:3001,10.9.0.2:3001", status=None)
        for machine in (first, second):
            machine.launch("a")
        third.until("all volumes are up", lambda: all(v["state"] == "up" for v in third.volumes()))
        third.until("an audit has ended",
                    lambda: "unreferenced" in third.larder("scrub", "--wait", status=None))
        for machine in (first, second):
            self.assertTrue(list(machine.top.glob("a/volume*" + file_path(last))), machine.host)

    @real_timeouts
    def test_after_a_takeover(self):
        first, second, third = self.start_cluster()

        # The survivor's index misses two deletions, and the others continue without the survivor.
        third.catch_up()
        third.stop()
        for name in ("index", "etcd"):
            shutil.copytree(third / "a" / name, third / name)
        third.start("a")
        self.await_cluster(first, second, third)
        first.until("all volumes are up", lambda: all(v["state"] == "up" for v in first.volumes()))
        missed = ["/photos/0", "/photos/1"]
        self.delete(first, missed)
        first.until("the deletions have left no trace",
                    lambda: all(first.request("GET", key + "?record").status == 404 for key in missed))
        self.assertEqual(third.holds("a", missed), set())
        third.stop()
        self.assert_serves(first)
        self.stored = {key: body for key, body in self.stored.items() if "through" not in key}
        first.until("the volumes have seen a later change", lambda: first.request(
            "PUT", "/far/side", b"only there").status == 201)
        for machine in (first, second):
            machine.stop()
        for name in ("index", "etcd"):
            shutil.rmtree(third / "a" / name)
            (third / name).rename(third / "a" / name)
        files = {machine: object_files(machine) for machine in (first, second)}

        third.run("a", "--sole-master", "--replicas", "1", "--setup-only")
        third.start("a")
        lost = ("10.9.0.1:3001", "10.9.0.2:3001")
        self.assertIn("revocations", third.larder("verify", "--repair", "--without", ",".join(lost)))
        self.assert_has_only_stored(third)

        # One machine is back before its disk is given up, and is there when the master next starts.
        self.delete(third, ["/photos/2", "/photos/3"])
        third.stop()
        first.launch("a")
        first.until("its volume server runs", lambda: "a" in first.parts())
        third.start("a")
        third.await_output("before the store went on without it")
        set_aside = first.until("the volume is set aside", lambda: list(first.top.glob("a/volume.old-*")))
        self.assertEqual(object_files(first, set_aside[0].name), files[first])
        self.assert_has_only_stored(third)

        third.larder("remove-volume", "--lost", lost[1])
        third.until("all volumes are up", lambda: all(v["state"] == "up" for v in third.volumes()))
        third.larder("repair", "--wait")
        self.assertRegex(third.larder("status"), "^ready")
        self.stored |= self.fill(third, {"/photos/3": b"rewritten"})

        # The other returns afterwards.
        second.launch("a")
        second.await_output(REFUSAL)
        self.assertIn("may also have writes that the store never received", second.output())
        self.assertNotIn("larder add-volume", second.output())
        self.assertIn(REFUSAL, third.larder("add-volume", lost[1], status=1))
        third.restart("a", "--replicas", "auto")
        third.larder("verify", "--repair", status=None)
        self.assert_has_only_stored(third)
        self.assertEqual(object_files(second), files[second])

        self.reuse(second)
        self.await_cluster(first, second, third)
        self.assert_has_only_stored(first)

    @real_timeouts
    def test_after_the_others_went_on_from_a_snapshot(self):
        first, second, third = self.start_cluster()
        third.catch_up()
        third.stop()
        second.stop()
        shutil.copytree(second / "a", second / "snapshot")
        second.start("a")
        kept = dict(self.stored)
        self.assert_serves(first)
        self.soon(lambda: first.request("DELETE", "/photos/0"), 204)
        self.fill(first, objects(10, "/abandoned/") | {"/photos/0": b"abandoned"})
        first.stop()
        second.stop()
        files = object_files(first)

        shutil.rmtree(second / "a")
        (second / "snapshot").rename(second / "a")
        second.launch("a")
        third.start("a")
        second.await_banner()
        self.stored = kept
        self.assert_serves(third)
        self.delete(third, ["/photos/0"])
        self.stored |= self.fill(third, objects(20, "/later/"))

        first.launch("a")
        first.await_output("this machine has changes that the store lacks")
        self.await_cluster(first, second, third)
        self.assertTrue((first / "a/index.old/CURRENT").exists())
        self.assert_has_only_stored(first)
        leader = next(machine for machine in (first, second, third)
                      if status(machine)["cluster"]["role"] == "writer")
        self.await_refusal(leader, "10.9.0.1:3001")
        self.assertEqual(object_files(first), files)
        third.larder("verify", "--masters")

        self.reuse(first)
        third.until("all volumes are up", lambda: all(v["state"] == "up" for v in third.volumes()))
        self.await_replicas(first, "a", self.stored)
