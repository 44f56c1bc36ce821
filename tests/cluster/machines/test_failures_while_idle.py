"""A store that has long been idle notices failures as quickly as a busy one.

TEST_IDLE_SECONDS sets the length of the idle time. The test also runs with an earlier release in LARDER_BIN.
The numbers in speed_limit() are seconds, and only `make bench` enforces them.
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
    volumes = json.loads(fetch("GET", machine.url + "/admin/volumes", None, headers).body)["volumes"]
    return any(part["state"] != "up" for volume in volumes
               for part in (volume, *volume["subvolumes"].values()))


def seconds_until(what, condition):
    began = time.monotonic()
    wait_for(what, condition, every=0.05)
    return time.monotonic() - began


@real_timeouts
class FailuresWhileIdle(FailoverTest):
    @has_speed_limit
    def test_failover_and_failed_disks(self):
        need_disks()
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="larder-disk.", dir=temp_root()))
        disk = Disk(folder)
        self.addCleanup(disk.close)
        # Otherwise, the page cache of the device's file would serve the reads that should hang.
        run_command("losetup", "--direct-io=on", disk.device)

        # Three stores become idle: a cluster, and two single machines whose second disks will fail.
        cluster = self.start_cluster()
        dying, hanging = self.new_hosts(2)
        hanging.more["volume"] = ["--reserve=0"]
        for machine, second_disk in (dying, "b"), (hanging, disk.path + "/b"):
            self.found_store(machine, second_disk)
            self.fill(machine, objects(5))
        address = status(cluster[0])["cluster"]["writer"]
        leader, follower, _ = sorted(cluster, key=lambda machine: not machine.url.endswith(address))
        time.sleep(IDLE_SECONDS)

        self.assertFalse(any(map(sees_failure, (dying, hanging, follower))))

        # One disk dies, which the test simulates by renaming its directory.
        os.rename(dying / "b/volume", dying / "b/gone")
        speed_limit("seconds until a dead disk is noticed",
                    seconds_until("the dead disk is noticed", lambda: sees_failure(dying)), 2)

        # Another disk stops responding.
        self.addCleanup(disk.go_on)
        disk.hang()
        speed_limit("seconds until a hung disk is noticed",
                    seconds_until("the hung disk is noticed", lambda: sees_failure(hanging)), 13)
        disk.go_on()

        # The cluster's leader loses its network.
        self.disconnect(leader)
        self.addCleanup(self.reconnect, leader)
        began = time.monotonic()
        speed_limit("seconds until a follower notices the leader's volume",
                    seconds_until("the volume is down", lambda: sees_failure(follower)), 3)
        wait_for("a write succeeds", lambda: follower.request("PUT", "/after", b"x").status in (201, 204),
                 every=0.1, ignoring=OSError)
        speed_limit("seconds until a write succeeds without the leader", time.monotonic() - began, 10)
        self.assert_readable(follower, self.stored)


if __name__ == "__main__":
    unittest.main()
