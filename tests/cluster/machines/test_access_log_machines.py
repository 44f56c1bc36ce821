"""The manual's recipe says who deleted an object through a follower, also after a failover."""
import json
import pathlib
import re
import signal
import subprocess

from access_logs import await_line, lines
from failover import FailoverTest, status
from harness import fetch
from lifecycles import PAST, rule
from s3_stores import basic
from supervised import Endpoint
from timing import real_timeouts

PAGE = pathlib.Path(__file__).parents[3] / "tools/manual/larder-access-log.7.md"


class WhoDeleted(FailoverTest):
    def deletions(self, machines, name):
        recipe = re.search(r"```sh\n(.*?)```", PAGE.read_text(), re.S)[1].replace("cat.jpg", name)
        found = [json.loads(line) for machine in machines for line in subprocess.run(
            ["sh", "-c", recipe.replace("DIR", "a")], cwd=machine.top, stdout=subprocess.PIPE,
            check=True).stdout.splitlines()]
        return [(line["access_key"], line["client"] and line["client"].rpartition(":")[0])
                for line in found if (line["operation"], line["status"]) == ("DeleteObject", 204)]

    @real_timeouts
    def test_a_delete_through_a_follower_and_a_failover(self):
        machines = self.start_cluster()
        address = machines[0].until("there is a leader", lambda: next(
            (member["address"] for member in status(machines[0]).get("cluster", {}).get("members", [])
             if member["role"] == "writer"), None))
        leader, follower, third = sorted(machines, key=lambda machine: address != machine.host + ":3000")
        added = json.loads(leader.larder("key", "add", "reader", "--permissions", "read", "--json"))
        reader = ("reader", added["secret_key"])
        self.fill(leader, {"/photos/cat.jpg": b"cat"})
        self.soon(lambda: follower.s3().delete("/photos/cat.jpg"), 204)
        self.soon(lambda: follower.request("DELETE", "/photos/0"), 204)
        self.soon(lambda: follower.s3().delete("/photos/cat.jpg"), 204)  # The recipe must skip this one.
        for machine in leader, follower:
            await_line(machine.home / "access-log", "changes", object="cat.jpg", absent=True)
        for machine, name in ((leader, "cat.jpg"), (leader, "0"), (follower, "cat.jpg")):
            line = await_line(machine.home / "access-log", "changes", operation="DeleteObject", object=name)
        client = line["client"].rpartition(":")[0]
        self.assertNotIn(client, [machine.host for machine in machines])

        self.assertRegex(third.larder("top"), r"(?s)  admin\n.*  photos\n")
        leader.stop(signal.SIGKILL)
        self.assertEqual(self.deletions([follower, third], "cat.jpg"), [("admin", client)])
        rules = f"<LifecycleConfiguration>{rule(PAST, '1')}</LifecycleConfiguration>".encode()
        third.until("a new leader accepts the rule",
                    lambda: third.s3().put("/photos", rules, lifecycle="").status == 200)
        third.until("the rule's deletion is logged",
                    lambda: self.deletions(machines, "1") == [("(lifecycle rule)", None)])
        third.until("the pass is logged at the default level",
                    lambda: " info lifecycle " in follower.output() + third.output())
        self.assertEqual(self.deletions(machines, "cat.jpg"), [("admin", client)] * 2)
        self.assertEqual(self.deletions(machines, "0"), [("admin", client)])

        # A master that takes two seconds to respond is also reported as missing.
        third.until("only the former leader's traffic is missing",
                    lambda: [gap["master"] for gap in third.admin("traffic")["missing"]] == [address])

        # Without a quorum, a deletion fails before its permission is checked.
        self.soon(lambda: Endpoint(third.settings["s3"], reader).delete("/photos/2"), 403)
        follower.stop(signal.SIGKILL)
        third.until("writes fail", lambda: third.request("DELETE", "/photos/absent").status == 503)
        log = third.home / "access-log"
        for sender, file in ((reader, "other"), (third.account(), "changes")):
            self.expect(fetch("DELETE", third.url + "/photos/native", None, basic(sender)), 503)
            self.expect(Endpoint(third.settings["s3"], sender).delete("/photos/s3"), 503)
            for name in ("native", "s3"):
                await_line(log, file, access_key=sender[0], object=name, status=503)
        self.assertNotIn("reader", [line["access_key"] for line in lines(log, "changes")])
