"""A store of `larder server` whose machines, disks, redundancy and fullness follow from a seed."""
import collections
import itertools
import os
import pathlib
import shutil
import string

import means  # The import makes the harness available, so it comes first.
from failover import roster, seats
from orchestrated import OrchestratedTest
from supervised import wipe

import secure
from command_runner import run_command
from power import disks_for

MIB = 1 << 20
RESERVE = 24 * MIB
CAPACITIES = 12, 16, 24, 40  # The MiB that a disk has for objects, beside its reserve.
ADDED_CAPACITY = 48
FULLNESS = 0.3, 0.6, 0.8, 1  # The share of all disks that the objects ask for. Small machines fill up first.
MASTER_OPTIONS = "--grace=1s", "--erasure-pause=1s", "--reserve=3M"


class Layout(collections.namedtuple("Layout", "machines replicas code fullness down_after")):
    """`machines` has the capacities of each machine's disks."""

    @classmethod
    def draw(cls, rng, is_coded):
        """A value that is repeated among the choices is more likely. The order of the draws is part of what
        a seed means."""
        code = rng.choice(("2+1", "4+2")) if is_coded else None
        disk_choices = (2, 2, 3) if code == "4+2" else (1, 1, 2)
        ordinary_machines = rng.choice((2, 2, 3))
        disk_counts = [rng.choice(disk_choices) for _ in range(ordinary_machines)]
        machines = [[rng.choice(CAPACITIES) for _ in range(count)] for count in disk_counts]

        # One further machine has only large disks.
        position = rng.randrange(3)
        large_disks = rng.choice((2, 3, 3))
        machines.insert(position, [rng.choice(CAPACITIES[2:]) for _ in range(large_disks)])

        replicas = 3 if code else rng.choice((2, 3, 3))
        return cls(machines, replicas, code, fullness=rng.choice(FULLNESS),
                   down_after=rng.choice(("5s", "10m")))

    def size_of_objects(self):
        overhead = 1.5 if self.code else self.replicas
        return int(self.fullness * sum(map(sum, self.machines)) * MIB / overhead)

    def __str__(self):
        disks = ", ".join("+".join(map(str, machine)) for machine in self.machines)
        return (f"disks of {disks} MiB; {self.code or f'{self.replicas} replicas'}; "
                f"{self.fullness:.0%} full; down after {self.down_after}")


class StoreDisk:
    """A file system with one directory of `larder server`, at `path`.

    A machine gets a seat in etcd only while its first disk has 256 MiB free, which would dwarf the objects.
    The file system is therefore large, and the kernel withholds most of its blocks, even from root."""

    numbers = itertools.count()

    def __init__(self, images, machine, letter, capacity):
        self.images = images
        self.machine = machine
        self.capacity = capacity
        self.name = f"{machine.host}:{letter}"
        self.image_name = f"disk{next(self.numbers)}"
        self.path = pathlib.Path(images.folder, self.image_name, letter)
        self.is_first = letter == "a"
        self.format()

    def format(self):
        """ext3 keeps etcd from preallocating 64 MiB at each start."""
        self.images.place(self.image_name, f"{30 * self.capacity}M", "ext3" if self.is_first else "ext4")
        self.path.mkdir()
        device = run_command("findmnt", "-n", "-o", "SOURCE", self.path.parent).stdout.split()[0]
        self.control = pathlib.Path("/sys/fs/ext4", os.path.basename(device), "reserved_clusters")
        if not os.access(self.control, os.W_OK):
            means.skip("needs to write to /sys/fs/ext4")
        self.withhold(0)
        self.surplus = self.free() - self.capacity * MIB
        self.is_filled = False
        if not self.is_first:
            self.limit()

    def withhold(self, size):
        self.withheld = size
        self.control.write_text(str(size // os.statvfs(self.path).f_bsize))

    def free(self):
        return shutil.disk_usage(self.path).free - RESERVE

    def limit(self):
        """Gives the disk its capacity, or as much more as its files already take."""
        self.withhold(min(self.surplus, self.withheld + max(0, self.free())))
        self.is_filled = False

    def fill(self):
        self.withhold(self.withheld + max(0, self.free()))
        self.is_filled = True

    def fail(self):
        self.images.disks[self.image_name].cut()

    def unplug(self):
        disk = self.images.disks.pop(self.image_name)
        disk.close()
        os.rmdir(disk.path)

    def exchange(self):
        self.unplug()
        self.format()


class DrawnStoreTest(OrchestratedTest):
    def setUp(self):
        super().setUp()
        secure.leave_out(self)

    def build(self, layout):
        self.images = disks_for(self, "ext4")
        means.need_tools("mkfs.ext3")
        machines = self.new_pods(len(layout.machines))
        for machine, capacities in zip(machines, layout.machines):
            machine.disks = []
            machine.letters = iter(string.ascii_lowercase)
            for capacity in capacities:
                self.add_disk(machine, capacity)
            machine.options = ["--erasure", layout.code] if layout.code else ["--replicas", layout.replicas]
            machine.more = {"master": [*MASTER_OPTIONS, "--down-after=" + layout.down_after],
                            "volume": [f"--reserve={RESERVE}"]}
        self.install(machines)
        for machine in machines:
            self.limit_first_disk(machine)
        return machines

    def limit_first_disk(self, machine):
        def has_etcd_or_no_seat():
            holders = seats(machine) if roster(machine) else []
            needs_none = len(holders) == 3 and machine.host not in holders
            return needs_none or (machine.home / "etcd/member").exists()
        if not machine.disks[0].withheld:
            machine.until(f"{machine.host} has etcd, or needs none", has_etcd_or_no_seat)
            machine.disks[0].limit()

    def wipe(self, machine):
        for disk in machine.disks:
            wipe(disk.path)
            disk.limit()
        machine.disks[0].withhold(0)

    def add_disk(self, machine, capacity=ADDED_CAPACITY):
        machine.disks.append(StoreDisk(self.images, machine, next(machine.letters), capacity))

    def machine_that_lacks_a_disk(self):
        """Returns a machine that needs a further disk before the code can survive any machine, or None."""
        if not self.layout.code:
            return None
        data, parity = map(int, self.layout.code.split("+"))
        suffice = sum(min(parity, len(machine.disks)) for machine in self.pods) >= data + parity
        return None if suffice else min(self.pods, key=lambda machine: len(machine.disks))

    def all_disks(self):
        return [disk for machine in self.pods for disk in machine.disks]

    def launch(self, *machines, options=()):
        for machine in machines:
            self.DISKS = [*options, *(disk.path for disk in machine.disks)]
            super().launch(machine)

    def accept_new_disk(self, disk):
        """Replaces a disk as in larder-by-hand(7), 'The jobs'."""
        if len(disk.machine.disks) > 1:
            self.launch(disk.machine, options=["--setup-only", "--replace", disk.path])
            disk.machine.await_exit(0)

    def forget(self, disk):
        """Removes a disk as in larder-by-hand(7), 'The jobs', while the disk's machine is stopped."""
        disk.machine.disks.remove(disk)
        disk.unplug()
        self.launch(disk.machine, options=["--setup-only", "--forget", disk.path])
        disk.machine.await_exit(0)

    def rebuild_on(self, chosen):
        """Deletes every index, and follows larder-recovery(7), 'The index is corrupt or lost'."""
        for machine in self.pods:
            machine.stop()
        for machine in self.pods:
            shutil.rmtree(machine.home / "index", ignore_errors=True)
            machine.disks[0].withhold(0)
        for machine in self.pods:
            if machine is not chosen:
                self.launch(machine)
                machine.until("its volumes run", lambda pod=machine: len(pod.parts()) > len(pod.disks))
        self.launch(chosen, options=["--sole-master"])
        for machine in self.pods:
            machine.await_banner()
        self.await_cluster(*self.pods)
        for machine in self.pods:
            machine.disks[0].limit()
