"""The manual's recipe says who deleted an object through a follower, also after a failover.

The recipe is the first shell block in larder-access-log(7). Each machine has two access logs: "changes" for
the changes to the store, and "other" for refused requests.

start_cluster() starts three machines, each with the disk "a", and stores /photos/0 to /photos/4. The
machines' own access key is "admin", and the status calls the leader "writer". request() uses a machine's
native API, and s3() its S3 endpoint. soon() repeats a request while it gets 409, because the key is busy.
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
    """Returns the leader's HOST:PORT according to this machine, or None."""
    for member in status(machine).get("cluster", {}).get("members", []):
        if member["role"] == "writer":
            return member["address"]
    return None


def await_log_line(machine, log_name, **fields):
    return await_line(machine.home / "access-log", log_name, **fields)


def who_deleted(name, machines):
    """Runs the manual's recipe on the machines. Returns the access key and the client's host of each
    successful deletion of the object."""
    recipe = re.search(r"```sh\n(.*?)```", PAGE.read_text(), re.S)[1]
    script = recipe.replace("cat.jpg", name).replace("DIR", "a")

    deletions = []
    for machine in machines:
        for line in run_command("sh", "-c", script, cwd=machine.top).stdout.splitlines():
            entry = json.loads(line)
            if entry["operation"] == "DeleteObject" and entry["status"] == 204:
                client_host = host_of(entry["client"]) if entry["client"] else entry["client"]
                deletions.append((entry["access_key"], client_host))
    return deletions


class WhoDeleted(FailoverTest):
    def check_unavailable_deletes_are_logged(self, machine, account, *, log_name):
        """Sends a DELETE to each API, expects 503, and waits until the named log has both requests."""
        self.expect(fetch("DELETE", machine.url + "/photos/native", headers=basic(account)), 503)
        self.expect(Endpoint(machine.settings["s3"], account).delete("/photos/s3"), 503)

        access_key, _ = account
        await_log_line(machine, log_name, access_key=access_key, object="native", status=503)
        await_log_line(machine, log_name, access_key=access_key, object="s3", status=503)

    @real_timeouts
    def test_the_logs_name_the_client_of_a_delete_through_a_follower_and_after_a_failover(self):
        machines = self.start_cluster()
        first_leader_address = wait_for("there is a leader", lambda: leader_address(machines[0]),
                                        every=0.1, ignoring=OSError)
        [leader] = [machine for machine in machines if machine.host + ":3000" == first_leader_address]
        follower, third = [machine for machine in machines if machine is not leader]
        added = leader.run_larder("key", "add", "reader", "--permissions", "read", "--json").json()
        reader = ("reader", added["secret_key"])
        self.fill(leader, {"/photos/cat.jpg": b"cat"})

        # A client deletes two objects through a follower.
        self.soon(lambda: follower.s3().delete("/photos/cat.jpg"), 204)
        self.soon(lambda: follower.request("DELETE", "/photos/0"), 204)

        # It repeats one deletion. The logs mark the object as "absent", and the recipe skips that line.
        self.soon(lambda: follower.s3().delete("/photos/cat.jpg"), 204)
        await_log_line(leader, "changes", object="cat.jpg", absent=True)
        await_log_line(follower, "changes", object="cat.jpg", absent=True)

        # The logs name the client, and not a machine.
        await_log_line(leader, "changes", operation="DeleteObject", object="cat.jpg")
        await_log_line(leader, "changes", operation="DeleteObject", object="0")
        line = await_log_line(follower, "changes", operation="DeleteObject", object="cat.jpg")
        client = host_of(line["client"])
        self.assertNotIn(client, [machine.host for machine in machines])
        by_the_client = ("admin", client)

        # `larder top` on the third machine shows that traffic, by access key and by bucket.
        self.assertRegex(third.run_larder("top").stdout, r"(?s)  admin\n.*  photos\n")

        # The follower's log still has the deletion when the leader has died.
        leader.stop(signal.SIGKILL)
        self.assertEqual(who_deleted("cat.jpg", [follower, third]), [by_the_client])

        # The new leader logs what a lifecycle rule deletes. This rule expires /photos/1 at once.
        rules = f"<LifecycleConfiguration>{rule(PAST, prefix='1')}</LifecycleConfiguration>".encode()
        wait_for("a new leader accepts the rule",
                 lambda: third.s3().put("/photos", rules, lifecycle="").status == 200,
                 every=0.1, ignoring=OSError)
        wait_for("the rule's deletion is logged",
                 lambda: who_deleted("1", machines) == [("(lifecycle rule)", None)],
                 every=0.1, ignoring=OSError)
        wait_for("the pass is logged at the default level",
                 lambda: " info lifecycle " in follower.output() + third.output())

        # The follower and the former leader have both logged each deletion.
        self.assertEqual(who_deleted("cat.jpg", machines), [by_the_client, by_the_client])
        self.assertEqual(who_deleted("0", machines), [by_the_client, by_the_client])

        # The traffic report names the dead master. This needs a wait, because a master that takes two
        # seconds to respond is also reported as missing.
        def missing_masters():
            return [gap["master"] for gap in third.admin("traffic")["missing"]]

        wait_for("only the former leader's traffic is missing",
                 lambda: missing_masters() == [first_leader_address], every=0.1, ignoring=OSError)

        # Without a quorum, a deletion fails before its permission is checked. The reader's attempts must
        # still stay out of the log of changes.
        self.soon(lambda: Endpoint(third.settings["s3"], reader).delete("/photos/2"), 403)
        follower.stop(signal.SIGKILL)
        wait_for("writes fail", lambda: third.request("DELETE", "/photos/absent").status == 503,
                 every=0.1, ignoring=OSError)
        self.check_unavailable_deletes_are_logged(third, reader, log_name="other")
        self.check_unavailable_deletes_are_logged(third, third.account(), log_name="changes")
        changes = lines(third.home / "access-log", "changes")
        self.assertNotIn("reader", [change["access_key"] for change in changes])
