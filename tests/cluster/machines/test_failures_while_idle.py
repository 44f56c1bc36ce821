"""A store that has long been idle notices failures as quickly as a busy one.

TEST_IDLE_SECONDS sets the length of the idle time. The test also runs with an earlier release in LARDER_BIN.
Only `make bench` enforces the limits in speed_limit(). found_store() creates a store on a machine's disk "a",
and on any further disk that it is given. start_cluster() starts three machines, and stores `self.stored`.
"""
import json
import os
import tempfile
import time
import unittest

from access import basic
from block_devices import Disk, need_disks
from command_runner import run_command
from failover import FailoverTest, status
from harness import fetch
from http11 import temp_root
from supervised import objects
from timing import has_speed_limit, real_timeouts, speed_limit
from waiting import wait_for

IDLE_SECONDS = float(os.environ.get("TEST_IDLE_SECONDS", "30"))


def sees_failure(machine):
    """Returns whether the master has a volume or disk that is not up, without ending its idleness."""
    # A master does not count a request with Larder-Routine as work.
    headers = basic(":".join(machine.account())) | {"Larder-Routine": "1"}
    response = fetch("GET", machine.url + "/admin/volumes", headers=headers)

    states = []
    for volume in json.loads(response.body)["volumes"]:
        states.append(volume["state"])
        states.extend(disk["state"] for disk in volume["subvolumes"].values())
    return any(state != "up" for state in states)


def seconds_until_failure_is_seen(machine):
    began = time.monotonic()
    wait_for(f"{machine.host} notices the failure", lambda: sees_failure(machine), every=0.05)
    return time.monotonic() - began


@real_timeouts
class FailuresWhileIdle(FailoverTest):
    @has_speed_limit
    def test_idle_stores_notice_a_dead_disk_a_hung_disk_and_a_lost_leader(self):
        need_disks()
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="larder-disk.", dir=temp_root()))
        disk = Disk(folder)
        self.addCleanup(disk.close)
        # Otherwise, the page cache of the device's file would serve the reads that should hang.
        run_command("losetup", "--direct-io=on", disk.device)

        # Three stores become idle: a cluster, and two single machines whose second disks will fail.
        cluster = self.start_cluster()
        dying, hanging = self.new_hosts(2)
        self.found_store(dying, "b")
        self.fill(dying, objects(5))
        hanging.more["volume"] = ["--reserve=0"]  # Its second disk is small.
        self.found_store(hanging, disk.path + "/b")
        self.fill(hanging, objects(5))

        leader_address = status(cluster[0])["cluster"]["writer"]
        [leader] = [machine for machine in cluster if machine.url.endswith(leader_address)]
        follower = next(machine for machine in cluster if machine is not leader)
        time.sleep(IDLE_SECONDS)
        for machine in (dying, hanging, follower):
            self.assertFalse(sees_failure(machine), machine.host)

        # One disk dies, which the test simulates by renaming its directory.
        os.rename(dying / "b/volume", dying / "b/gone")
        seconds = seconds_until_failure_is_seen(dying)
        speed_limit("seconds until a dead disk is noticed", seconds, limit=2)

        # Another disk stops responding.
        self.addCleanup(disk.go_on)
        disk.hang()
        seconds = seconds_until_failure_is_seen(hanging)
        speed_limit("seconds until a hung disk is noticed", seconds, limit=13)
        disk.go_on()

        # The cluster's leader loses its network.
        self.disconnect(leader)
        self.addCleanup(self.reconnect, leader)
        began = time.monotonic()
        seconds = seconds_until_failure_is_seen(follower)
        speed_limit("seconds until a follower notices the leader's volume", seconds, limit=3)

        # Another master becomes the leader.
        wait_for("a write succeeds", lambda: follower.request("PUT", "/after", b"x").status in (201, 204),
                 every=0.1, ignoring=OSError)
        speed_limit("seconds until a write succeeds without the leader", time.monotonic() - began, limit=10)
        self.assert_readable(follower, self.stored)


if __name__ == "__main__":
    unittest.main()
