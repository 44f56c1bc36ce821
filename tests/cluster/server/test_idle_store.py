"""An idle store wakes up less often, and is prompt again as soon as it has work.

A master is idle after 20 seconds without work. Its janitor, the background job that repairs and cleans up,
then makes a round only every 15 seconds.
"""
import json
import os
import pathlib
import re
import signal
import time
import unittest

import settling
from access import basic
from command_runner import ANY
from failover import FailoverTest, status
from harness import fetch
from namespaces import NetworkTest
from timing import has_speed_limit, real_timeouts, speed_limit
from waiting import wait_for

ROUTINE = {"Larder-Routine": "1"}  # A request with this header does not count as work.
IDLE_PROBE_INTERVAL = 15  # in seconds
PERIOD = 6  # An idle store is watched for this many seconds.
# The limit is per second, for a machine with two disks. Release 1.4.0 needs about 125.
WAKEUPS_MAX = 70


def is_idle(machine):
    """Asks as another server of the store would, with the cluster secret."""
    sign = settling.signer(machine.seen(machine.settings["secret"]), None)
    address = machine.url.partition("//")[2]
    headers = ROUTINE | sign("GET", address, "/admin/health", ROUTINE)
    response = fetch("GET", machine.url + "/admin/health", None, headers)
    return "larder-idle" in map(str.lower, response.headers)


def read_without_waking(machine, page):
    """Returns an admin page without ending the store's idleness."""
    headers = basic(":".join(machine.account())) | ROUTINE
    return json.loads(fetch("GET", f"{machine.url}/admin/{page}", None, headers).body)


def janitor_rounds(machine):
    return read_without_waking(machine, "status")["repair"]["rounds"]


def overdue_hosts(machine):
    """Returns the hosts of the volumes that the master has not checked for two seconds, in order."""
    volumes = read_without_waking(machine, "volumes")["volumes"]
    overdue = [volume["address"] for volume in volumes if volume["check_age_ms"] > 2000]
    return sorted(address.partition(":")[0] for address in overdue)


def count_wakeups(machine):
    """Returns how often the threads of the supervisor and of its programs have gone to sleep."""
    total = 0
    for pid in [machine.server.pid, *machine.children()]:
        for thread_status in pathlib.Path(f"/proc/{pid}/task").glob("*/status"):
            total += int(re.search(r"(?m)^voluntary_ctxt_switches:\s+(\d+)", thread_status.read_text())[1])
    return total


@real_timeouts
class IdleStore(NetworkTest):
    def await_idleness(self, machine):
        """Probes and scrapes the store meanwhile, because that must not count as work."""
        def has_begun():
            for page in ("health", "ready", "metrics"):
                self.expect(machine.request("GET", "/admin/" + page), 200)
            self.expect(fetch("GET", machine.settings["s3"] + "/minio/health/live"), 200)
            return is_idle(machine)
        wait_for("the store is idle", has_begun, every=1)

    def await_quiet_period(self, machine):
        """One such period is enough, because a busy machine causes more wakeups."""
        def is_quiet():
            first_round = janitor_rounds(machine)
            began = time.monotonic()
            before = count_wakeups(machine)
            time.sleep(PERIOD)
            rate = (count_wakeups(machine) - before) / (time.monotonic() - began)
            print(f"{rate:.0f} wakeups per second")
            return rate < WAKEUPS_MAX and janitor_rounds(machine) - first_round <= 2
        wait_for("the store rests", is_quiet)

    def test_it_rests_until_it_has_work(self):
        # Each of these separate stores will get one kind of work. They share one test, so that their waits
        # for idleness overlap.
        machines = [self.host() for _ in range(6)]
        client, native, administrator, probed, editor, failing = machines
        for machine in machines:
            machine.start("a", "b", "--listen", "0.0.0.0")
        for machine in machines:
            self.await_idleness(machine)
        self.await_quiet_period(client)

        self.expect(client.s3().request("GET", "/"), 200)
        # The limit shows that it was the request that ended the idleness.
        wait_for("an S3 request ends the idleness", lambda: not is_idle(client), within=10)

        # Six rounds of an idle janitor would outlast the 20 seconds after which the store is idle again.
        goal = janitor_rounds(client) + 6
        wait_for("the janitor is prompt", lambda: janitor_rounds(client) >= goal, every=0.2)
        self.assertFalse(is_idle(client))

        # The other stores have had no work so far.
        for machine in (native, administrator, probed, editor, failing):
            self.assertTrue(is_idle(machine))

        # A request to the native API is work, even if it fails.
        self.expect(native.request("GET", "/absent"), 404)
        self.assertFalse(is_idle(native))

        # So is `larder status`.
        administrator.run_larder("status", exit_status=ANY)
        self.assertFalse(is_idle(administrator))

        # Unlike the other probes, this one counts as work.
        probed.request("GET", "/admin/ready?serving")
        self.assertFalse(is_idle(probed))

        os.utime(editor.settings["accounts"])  # This touches the credentials file.
        # The limit shows that it was the edit that ended the idleness.
        wait_for("an edit of the access keys ends the idleness", lambda: not is_idle(editor), within=10)

        # This is the volume server of disk "b".
        hung = failing.parts()["b"]
        os.kill(hung, signal.SIGSTOP)
        self.addCleanup(os.kill, hung, signal.SIGCONT)
        wait_for("a volume's failure ends the idleness", lambda: not is_idle(failing), every=0.2)


@real_timeouts
class IdleCluster(FailoverTest):
    @has_speed_limit
    def test_followers_check_less_until_they_have_work(self):
        machines = self.start_cluster()
        address = status(machines[0])["cluster"]["writer"]  # This is the leader's address.
        [leader] = [machine for machine in machines if machine.url.endswith(address)]
        follower, other = [machine for machine in machines if machine is not leader]

        wait_for("the follower checks only the leader's volume often",
                 lambda: overdue_hosts(follower) == sorted([follower.host, other.host]), every=0.3)
        wait_for("the leader checks all volumes often", lambda: not overdue_hosts(leader))

        # An idle follower probes etcd's members when the clock reaches a multiple of 15 seconds, so this
        # sleeps until just after a probe. The requests for its status are work, so it must probe again early.
        until_next_probe = IDLE_PROBE_INTERVAL - time.time() % IDLE_PROBE_INTERVAL
        time.sleep(until_next_probe + 1)
        member = other.parts()["etcd"]
        os.kill(member, signal.SIGSTOP)
        self.addCleanup(os.kill, member, signal.SIGCONT)
        began = time.monotonic()
        wait_for("the follower finds the frozen member",
                 lambda: not all(etcd["healthy"] for etcd in status(follower)["cluster"]["etcd"]), every=0.1)
        speed_limit("seconds until a busy follower finds a frozen member", time.monotonic() - began, 8)
        self.assertFalse(is_idle(follower))


if __name__ == "__main__":
    unittest.main()
