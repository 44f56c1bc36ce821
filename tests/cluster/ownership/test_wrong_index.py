"""If a master's index does not match its volumes, the operator gets an explanation and a remedy."""
import os
import shutil
import unittest

from harness import fetch, file_path
from timing import racing
from tool_cases import OperatorTest
from waiting import wait_for


class WrongIndexTest(OperatorTest):
    def advice(self, c):
        """Returns the line of `larder status` that says what to do."""
        return self.tool(c, 1, "status").splitlines()[1]

    def with_older_copy(self):
        """Returns a store with an outdated index, which has the deleted key /before, and lacks /after."""
        c = self.new_cluster(volumes=2, replicas=1)
        self.expect(c.put("/before", "x"), 201)
        c.catch_up()
        c.master.stop()
        shutil.copytree(c.path("index"), c.path("copy"))
        c.client.close()
        c.start_master()
        self.expect(c.put("/after", "x"), 201)
        self.soon(lambda: c.delete("/before"), 204)
        c.master.stop()
        shutil.rmtree(c.path("index"))
        os.rename(c.path("copy"), c.path("index"))
        c.client.close()
        c.start_master(ready=False)
        wait_for("it counts as restored", lambda: c.admin("/admin/status")["restored"])
        return c

    def test_nobody_waits_for_a_master_that_does_nothing(self):
        c = self.with_older_copy()
        for command in ["repair"], ["scrub", "--master-only"]:
            self.assertIn("index is restored or outdated", self.tool(c, 1, *command, "--wait"))

    def test_older_copy(self):
        c = self.with_older_copy()
        self.assertIn("newer index", self.advice(c))
        wait_for("the volume is not said to be away", lambda: b"outdated copy" in c.get("/before").body)

    def test_writes_are_taken_when_that_is_said(self):
        c = self.with_older_copy()
        with racing():  # The command itself must wait.
            self.assertIn("writes are accepted", self.tool(c, 0, "verify", "--repair"))
        self.expect(fetch("GET", c.url + "/admin/ready"), 200)

    def test_empty_index(self):
        """The volumes may be on the master's command line or not."""
        c = self.new_cluster(volumes=1)
        self.expect(c.put("/k", "x"), 201)
        for volumes in [], c.names():
            c.master.stop()
            shutil.rmtree(c.path("index"))
            c.master = c.new_master(volumes=volumes)
            c.start_master(ready=False)
            wait_for("it asks for the right index", lambda: "is --db right?" in self.advice(c))
        self.assertEqual(len(c.places_with("/k")), 1)

    def test_rebuild_with_many_tombstones(self):
        """The list of tombstones takes many reads, and no tombstone may be lost between two reads."""
        c = self.new_cluster(volumes=2, replicas=1, subvolumes=1, volume_options=["--sync", "none"])
        self.expect(c.put("/kept", "x"), 201)
        c.master.stop()

        # Each of the 400 files on one volume has a tombstone on the other.
        stale, buried = c.volumes
        for i in range(400):
            path = file_path("/%s/%d" % ("k" * 150, i))
            self.expect(c.client.request("PUT", stale.url + path, b"x"), 201)
            self.expect(c.client.request("DELETE", buried.url + path, None,
                                         {"Larder-Tombstone": "1"}), 204)

        # The rebuild brings none of them back.
        shutil.rmtree(c.path("index"))
        self.tool(c, 0, "rebuild", "--db", c.path("index"), "--volumes", ",".join(c.names()),
                  "--replicas", "1", "--subvolumes", "1")
        c.client.close()
        c.start_master()
        self.assertEqual(c.list()["keys"], ["/kept"])


if __name__ == "__main__":
    unittest.main()
