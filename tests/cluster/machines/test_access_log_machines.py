"""The manual's recipe says who deleted an object through a follower, also after a failover.

The recipe is the first shell block in larder-access-log(7). Each machine has two access logs: "changes" for
the changes to the store, and "other" for refused requests.

start_cluster() starts three machines, each with the disk "a", and stores /photos/0 to /photos/4. The
machines' own access key is "admin", and the status calls the leader "writer".
"""
import json
import pathlib
import re
import signal

from access_logs import await_line, lines
from command_runner import run_command
from failover import FailoverTest, status
from harness import fetch
from lifecycles import PAST, rule
from s3_stores import basic
from supervised import Endpoint
from timing import real_timeouts
from waiting import wait_for

PAGE = pathlib.Path(__file__).parents[3] / "tools/manual/larder-access-log.7.md"


def host_of(address):
    return address.rpartition(":")[0]


def leader_address(machine):
    members = status(machine).get("cluster", {}).get("members", [])
    return next((member["address"] for member in members if member["role"] == "writer"), None)


class WhoDeleted(FailoverTest):
    def deletions(self, machines, name):
        """Runs the manual's recipe on the machines. Returns the access key and the client's host of each
        successful deletion of the object."""
        recipe = re.search(r"```sh\n(.*?)```", PAGE.read_text(), re.S)[1]
        script = recipe.replace("cat.jpg", name).replace("DIR", "a")

        found = []
        for machine in machines:
            for line in run_command("sh", "-c", script, cwd=machine.top).stdout.splitlines():
                entry = json.loads(line)
                if (entry["operation"], entry["status"]) == ("DeleteObject", 204):
                    found.append((entry["access_key"], entry["client"] and host_of(entry["client"])))
        return found

    @real_timeouts
    def test_a_delete_through_a_follower_and_a_failover(self):
        machines = self.start_cluster()
        address = wait_for("there is a leader", lambda: leader_address(machines[0]),
                           every=0.1, ignoring=OSError)
        leader, follower, third = sorted(machines, key=lambda machine: address != machine.host + ":3000")
        added = leader.run_larder("key", "add", "reader", "--permissions", "read", "--json").json()
        reader = ("reader", added["secret_key"])
        self.fill(leader, {"/photos/cat.jpg": b"cat"})

        # A client deletes objects through a follower. The logs name that client, and not a machine.
        self.soon(lambda: follower.s3().delete("/photos/cat.jpg"), 204)
        self.soon(lambda: follower.request("DELETE", "/photos/0"), 204)
        # This object is already gone, so the logs mark the deletion as "absent", and the recipe skips it.
        self.soon(lambda: follower.s3().delete("/photos/cat.jpg"), 204)
        for machine in leader, follower:
            await_line(machine.home / "access-log", "changes", object="cat.jpg", absent=True)
        for machine, name in ((leader, "cat.jpg"), (leader, "0"), (follower, "cat.jpg")):
            line = await_line(machine.home / "access-log", "changes", operation="DeleteObject", object=name)
        client = host_of(line["client"])
        self.assertNotIn(client, [machine.host for machine in machines])

        # `larder top` on the third machine shows that traffic, by access key and by bucket.
        self.assertRegex(third.run_larder("top").stdout, r"(?s)  admin\n.*  photos\n")

        # The follower's log still has the deletion when the leader has died.
        leader.stop(signal.SIGKILL)
        self.assertEqual(self.deletions([follower, third], "cat.jpg"), [("admin", client)])

        # The new leader logs what a lifecycle rule deletes. This rule expires /photos/1 at once.
        rules = f"<LifecycleConfiguration>{rule(PAST, '1')}</LifecycleConfiguration>".encode()
        wait_for("a new leader accepts the rule",
                 lambda: third.s3().put("/photos", rules, lifecycle="").status == 200,
                 every=0.1, ignoring=OSError)
        wait_for("the rule's deletion is logged",
                 lambda: self.deletions(machines, "1") == [("(lifecycle rule)", None)],
                 every=0.1, ignoring=OSError)
        wait_for("the pass is logged at the default level",
                 lambda: " info lifecycle " in follower.output() + third.output())
        # The follower and the former leader have both logged the S3 deletion. The native deletion was
        # redirected, so only the leader has logged it as done.
        self.assertEqual(self.deletions(machines, "cat.jpg"), [("admin", client)] * 2)
        self.assertEqual(self.deletions(machines, "0"), [("admin", client)])

        # A master that takes two seconds to respond is also reported as missing.
        wait_for("only the former leader's traffic is missing",
                 lambda: [gap["master"] for gap in third.admin("traffic")["missing"]] == [address],
                 every=0.1, ignoring=OSError)

        # Without a quorum, a deletion fails before its permission is checked. The reader's attempts must
        # still stay out of the log of changes.
        self.soon(lambda: Endpoint(third.settings["s3"], reader).delete("/photos/2"), 403)
        follower.stop(signal.SIGKILL)
        wait_for("writes fail", lambda: third.request("DELETE", "/photos/absent").status == 503,
                 every=0.1, ignoring=OSError)
        log = third.home / "access-log"
        for sender, file in ((reader, "other"), (third.account(), "changes")):
            self.expect(fetch("DELETE", third.url + "/photos/native", None, basic(sender)), 503)
            self.expect(Endpoint(third.settings["s3"], sender).delete("/photos/s3"), 503)
            for name in ("native", "s3"):
                await_line(log, file, access_key=sender[0], object=name, status=503)
        self.assertNotIn("reader", [line["access_key"] for line in lines(log, "changes")])
