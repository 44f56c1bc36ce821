"""With --wake-hours, an idle store leaves its disks alone, and a spin-up does no harm.

IDLE_SECONDS is the time for which the disks must stay untouched. By default, it covers the timers of
a minute; IDLE_SECONDS=3600 covers the hourly ones too.

The disks are simulated, and count their accesses. disk.spin_up(SECONDS) delays the next access by that time.
`machine.more` has further options for a machine's servers. A machine's master has port 3000, and its disks
have the ports from 3001 on. The status calls the leader "writer", and a failover changes its "term".
"""
import concurrent.futures
import contextlib
import functools
import os
import re
import shutil
import tempfile
import time
import unittest

import means  # noqa: F401  The import makes the harness available, so it comes first.
from coding import content
from failover import FailoverTest, status
from harness import SLOW
from supervised import objects
from timing import real_timeouts

import slow_disk
from command_runner import ANY, run_command
from waiting import wait_for

IDLE_SECONDS = int(os.environ.get("IDLE_SECONDS") or 65)
SPIN_UP = 15  # larder waits up to 20 seconds for a sleeping disk.
QUIET = 17  # Ten seconds until a disk rests, and five until ext4 has committed its journal.
SECONDS_BETWEEN_CHECKS = 13
TROUBLE = re.compile(r"(?m)^.*(?:to=(?:down|slow)|state=missing|event=hung|stalled|sick|error=).*$")


def distant_hours():
    """Returns wake hours that begin about six hours from now, so that no scrub or audit wakes the disks."""
    hour = time.localtime().tm_hour
    return f"--wake-hours={(hour + 6) % 24}-{(hour + 10) % 24}"


def accesses(disks):
    return [disk.counts() for disk in disks]


def terms_of(machines):
    return [status(machine).get("cluster", {}).get("term") for machine in machines]


def files_below(top):
    return [os.path.join(folder, name) for folder, _, names in os.walk(top) for name in names]


def evict(files):
    """Removes the files' contents from the page cache. A file may have been deleted meanwhile."""
    for file in files:
        with contextlib.suppress(FileNotFoundError):
            fd = os.open(file, os.O_RDONLY | os.O_NOATIME)
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            os.close(fd)


@real_timeouts
@unittest.skipIf(slow_disk.missing("ext4"), slow_disk.missing("ext4"))
class SleepingDisks(FailoverTest):
    def new_disks(self, count):
        """Call this before the machines are created, so that they stop before the disks go."""
        folder = tempfile.mkdtemp(prefix="larder-sleep.")
        self.addCleanup(shutil.rmtree, folder)
        return [self.enterContext(slow_disk.SlowDisk(folder, f"disk{number}", "ext4", megabytes=256))
                for number in range(count)]

    def new_machines(self, count):
        machines = self.new_hosts(count)
        for machine in machines:
            machine.more = {"master": ["--audit-days=30", "--erasure-pause=1d"],
                            "volume": ["--scrub-days=30"]}
        return machines

    def one_machine(self):
        """Returns the machine and its disks, except the first, which has the index and never sleeps."""
        disks = self.new_disks(3)
        machine, = self.new_machines(1)
        machine.start("--listen", "0.0.0.0", "--erasure", "2+1", distant_hours(),
                      *(disk.path + "/larder" for disk in disks))
        return machine, disks[1:]

    def three_machines(self):
        """The first machine, which has been the only master, has no wake hours. The others have a disk for
        the index, and a slow one."""
        disks = self.new_disks(2)
        machines = self.new_machines(3)
        first, *others = machines
        self.found_store(first, "--replicas", "3", "--erasure", "2+1")
        for machine, disk in zip(others, disks):
            self.join(machine, first, disk.path + "/larder", distant_hours())
        self.await_cluster(*machines)
        for machine in others:  # Otherwise, reads could avoid the slow disks.
            first.run_larder("drain", "--wait", machine.host + ":3001")
        self.assertEqual(status(first)["cluster"]["writer"], first.host + ":3000")
        return machines, disks

    def store_objects(self, machine):
        """Stores /photos/0 to /photos/11 as replicas, and /photos/coded0 to /photos/coded5 with erasure
        coding. Returns the content of each key."""
        self.expect(machine.s3().put("/photos"), 200)
        small = self.fill(machine, objects(12))
        coded = self.fill(machine, {f"/photos/coded{number}": content(number) for number in range(6)})
        for key in coded:  # REBALANCE converts an object to erasure coding at once.
            self.soon(lambda key=key: machine.request("REBALANCE", key), 204)
        machine.settle()
        return {**small, **coded}

    def await_rest(self, disks):
        def is_quiet():
            before = accesses(disks)
            time.sleep(QUIET)
            return accesses(disks) == before
        wait_for("the disks rest", is_quiet, within=180 * SLOW)

    def check_idle(self, machine, disks):
        """The administrator watches the store meanwhile."""
        files = [file for disk in disks for file in files_below(disk.path)]
        self.await_rest(disks)
        for disk in disks:  # Otherwise, the kernel writes earlier changes back, perhaps minutes later.
            run_command("sync", "--file-system", disk.path)
        evict(files)  # A machine that is short of memory would do this too.
        for disk in disks:
            run_command("blockdev", "--flushbufs", disk.device)
        before = accesses(disks)
        for second in range(0, IDLE_SECONDS, SECONDS_BETWEEN_CHECKS):
            verdict = machine.run_larder("status", exit_status=ANY).stdout.splitlines()[0]
            self.assertEqual(verdict, "ready")
            self.expect(machine.request("GET", "/admin/metrics"), 200)
            time.sleep(SECONDS_BETWEEN_CHECKS)
            self.assertEqual(accesses(disks), before, f"after {second} seconds")

    def send_to_sleeping_disks(self, disks, requests):
        """Lets the disks fall asleep, with no object in the cache, and then sends the requests at once."""
        evict(file for disk in disks for file in files_below(disk.path + "/larder/volume")
              if "/.larder/" not in file)
        self.await_rest(disks)
        for disk in disks:
            disk.spin_up(SPIN_UP)
        began = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(len(requests)) as pool:
            responses = list(pool.map(lambda request: request(), requests))
        self.assertGreater(time.monotonic() - began, SPIN_UP - 1, "no request has met a sleeping disk")
        return [self.expect(response, 200, 201, 204) for response in responses]

    def check_reads(self, machines, disks, stored):
        """Reads every object through both APIs of every machine."""
        keys = []
        reads = []
        for key in stored:
            for machine in machines:
                keys += [key, key]
                reads.append(functools.partial(machine.request, "GET", key))
                reads.append(functools.partial(machine.s3().get, key))

        responses = self.send_to_sleeping_disks(disks, reads)

        for key, response in zip(keys, responses):
            self.assertEqual(response.body, stored[key], key)

    def check_changes(self, machines, disks, stored):
        """Uploads, copies and deletes through each of up to three machines. No two requests share a key."""
        bodies = {"small": b"small", "large": content("large", 12 << 20)}
        written = {}
        changes = []
        for number, machine in enumerate(machines):
            s3 = machine.s3()
            for size, body in bodies.items():
                native_key = f"/photos/native-{size}{number}"
                changes.append(functools.partial(machine.request, "PUT", native_key, body))
                written[native_key] = body

                s3_key = f"/photos/s3-{size}{number}"
                changes.append(functools.partial(s3.put, s3_key, body))
                written[s3_key] = body

            for source in (f"/photos/{number + 6}", f"/photos/coded{number + 3}"):
                changes.append(functools.partial(s3.copy, source, source + "-copy"))
                written[source + "-copy"] = stored[source]

            changes.append(functools.partial(machine.request, "DELETE", f"/photos/{number}"))
            changes.append(functools.partial(s3.delete, f"/photos/{number + 3}"))
            changes.append(functools.partial(s3.delete, f"/photos/coded{number}"))

        self.send_to_sleeping_disks(disks, changes)

        machines[0].settle()
        self.assert_readable(machines[0], written)

    def check_spin_ups(self, machines, disks, stored):
        """Reads, and then changes, meet sleeping disks. All must succeed, without a repair, a failover or a
        complaint in the log."""
        log_offsets = [len(machine.output()) for machine in machines]
        terms_before = terms_of(machines)
        repairs_before = [self.repairs(machine) for machine in machines]

        self.check_reads(machines, disks, stored)
        self.check_changes(machines, disks, stored)

        self.assertEqual(status(machines[0])["verdict"], "ready")
        self.assertEqual([self.repairs(machine) for machine in machines], repairs_before)
        self.assertEqual(terms_of(machines), terms_before)
        for machine, offset in zip(machines, log_offsets):
            self.assertEqual(TROUBLE.findall(machine.output()[offset:]), [])

    def repairs(self, machine):
        metrics = machine.request("GET", "/admin/metrics").body
        return re.search(rb"(?m)^larder_repairs_total (\d+)", metrics)[1]

    def await_report_of_third_disk(self, machine):
        """The third disk is the second one that one_machine() returns."""
        machine.until("the disk is reported", lambda: machine.host + ":3003" in status(machine)["verdict"])

    def test_an_idle_machine_leaves_its_disks_alone(self):
        machine, disks = self.one_machine()
        self.store_objects(machine)
        self.check_idle(machine, disks)

    def test_an_idle_cluster_leaves_its_disks_alone(self):
        machines, disks = self.three_machines()
        self.store_objects(machines[0])
        self.check_idle(machines[0], disks)

    def test_spin_ups_do_no_harm_on_one_machine(self):
        machine, disks = self.one_machine()
        stored = self.store_objects(machine)
        self.check_spin_ups([machine], disks, stored)

    def test_spin_ups_do_no_harm_in_a_cluster(self):
        machines, disks = self.three_machines()
        stored = self.store_objects(machines[0])
        self.check_spin_ups(machines, disks, stored)

    def test_a_new_leader_waits_for_the_disks(self):
        (first, second, third), disks = self.three_machines()
        self.await_rest(disks)
        for disk in disks:
            disk.spin_up(SPIN_UP)

        first.stop()

        def has_new_leader():
            leader = status(second).get("cluster", {}).get("writer")
            return leader in (second.host + ":3000", third.host + ":3000")
        second.until("there is a new leader", has_new_leader)
        self.expect(second.request("PUT", "/object", b"content"), 201)

    def test_a_stop_waits_for_the_disks(self):
        machine, disks = self.one_machine()
        self.expect(machine.request("PUT", "/object", b"content"), 201)
        self.await_rest(disks)
        for disk in disks:
            disk.spin_up(SPIN_UP)
        offset = len(machine.output())
        machine.stop()
        self.assertNotRegex(machine.output()[offset:], "error=|cut-off|does not exit")

    def test_a_resting_disk_that_loses_its_identity_is_missing(self):
        machine, disks = self.one_machine()
        self.await_rest(disks[1:])
        # This file identifies the disk to the store.
        os.unlink(disks[1].path + "/larder/volume/.larder/id")
        self.await_report_of_third_disk(machine)

    def test_a_hung_disk_is_found_once_it_is_used(self):
        machine, disks = self.one_machine()
        self.await_rest(disks[1:])
        disks[1].spin_up(50)  # This is too long for a spin-up, so the disk counts as hung.
        self.expect(machine.request("PUT", "/object", b"content"), 201)
        self.await_report_of_third_disk(machine)
        machine.settle(seconds=120)
