"""Stores with unequal machines and small disks are drawn from a seed, and must survive faults under load.

Their machines are killed and wiped, disks fail, fill up and are removed, bits flip, and the index is rebuilt.
Whenever all readiness probes pass, the files alone must show that every object would survive the loss of any
one machine. In the end, every object must be readable, and the idle store must come to rest, also while a
machine is down. At rest, it makes hardly any requests or writes for a minute. Begin reading at run_store().

`self.pods` has all machines, and the clients use those in `self.in_service`. A client's `expected` maps each
key to its content, or to None if it was deleted.

`make faults FAULTS=test_drawn_stores HOURS=0.5 REPEAT=2` draws new stores for half an hour, and prints their
seeds. To repeat a store, set FAULTS_FULL=1 and FAULTS_SEED. The seed does not fix the timing."""
import collections
import concurrent.futures
import contextlib
import math
import random
import re
import signal
import threading
import time
import unittest

import means  # The import makes the harness available, so it comes first.
from access import basic
from corruption import flip_in_file
from harness import SLOW, patience
from orchestrated import probe
from timing import real_timeouts

import resting
import table
from command_runner import ANY
from drawn_store import MIB, DrawnStoreTest, Layout
from survival import BLOCK, Inspector, can_restore, describe, files_needed
from waiting import wait_for
from write_once import Client

# These are names of methods. The soak, which is the long run of this suite, uses the `full` values.
FAULTS = means.rounds(
    short=("flipped_bits", "wiped", "removed_disk", "rebuilt"),
    full=("flipped_bits", "wiped") * 3 + ("dead_disk", "filled") * 2
    + ("killed", "restarted", "removed_disk", "rebuilt"))
PAUSE = means.rounds(short=1, full=0.2)  # The seconds between a client's steps.
WARNING_OUTLASTS = 15  # The seconds for which the probes fail after the last upload to one machine.
ADVICE_FOR_SPACE = re.compile(r"add a (disk|volume)|free (up |some )?space", re.IGNORECASE)


class SteadyClient(Client):
    """Keeps the size of its objects near a goal, so that the store stays as full as it was drawn.

    It never deletes the keys in `kept`, because a deletion would hide a loss, or end a wait that is stuck."""

    def __init__(self, test, number, goal):
        super().__init__(test, number)
        self.goal = goal
        self.steps = 0
        self.kept = set()

    def size(self):
        return sum(len(body) for body in self.expected.values() if body)

    def put_blocks(self):
        """Most of these objects are so large that even their fragments have block checksums."""
        least = files_needed(self.test.layout.code or "replica") * MIB if self.rng.random() < 0.75 else MIB
        put = self.rng.choice((self.put, self.put_large))
        put(size=least + self.rng.randrange(8 * BLOCK, MIB))

    def load(self):
        """A full store may refuse uploads, so the number of attempts is limited."""
        for _ in range(self.goal // MIB):
            self.put()
            if self.size() < self.goal:
                self.put_blocks()
        self.kept.update(self.rng.sample(list(self.expected), len(self.expected) // 2))

    def run(self, stopping):
        while not stopping.wait(PAUSE):
            self.put()
            if self.size() < self.goal and self.rng.random() < 0.3:
                self.put_blocks()
            self.check(self.rng.choice(list(self.expected)))
            live = [key for key, body in self.expected.items() if body and key not in self.kept]
            if len(live) > 5 and self.rng.random() < len(live) / 80:
                self.delete(self.rng.choice(live))
            self.steps += 1


@real_timeouts
class DrawnStores(DrawnStoreTest):
    """The keys in `corrupted` have flipped bits that no scrub has searched for. The probes need a moment
    to notice a newly found corrupt file, so such a key stays in `recovering` until it has been safe, or a
    machine has started."""

    maxDiff = None

    # --- What the files say ---

    def objects(self):
        return {key: body for client in self.clients for key, body in client.expected.copy().items() if body}

    def files(self, key, body):
        return self.inspector.files(self.all_disks(), key, body)

    def endangered(self, keys, losses):
        """Describes the objects that would be lost with one of `losses`, each of which is a list of disks."""
        found = {}
        for key, body in self.objects().items():
            if key in keys:
                files = self.files(key, body)
                remainders = [[file for file in files if file.disk not in lost] for lost in losses]
                if not all(map(can_restore, remainders)):
                    found[key] = describe(files)
        remaining = self.objects()  # A client forgets a key before it deletes the key.
        return {key: text for key, text in found.items() if key in remaining}

    # --- Waiting ---

    def await_safety(self):
        """Waits until all probes pass, and judges them by the files."""
        keys = set(self.objects()) - self.corrupted
        refusals = []
        unsafe_since = None

        def is_safe():
            nonlocal unsafe_since
            refusals.clear()
            for machine in self.pods:
                code, text = probe(machine)
                if code != 200:
                    refusals.append(f"{machine.host}: {text}")
            if refusals:
                unsafe_since = None
                return False
            unsafe = self.endangered(keys, [machine.disks for machine in self.pods])
            self.checks += 1
            unsafe_since = unsafe_since or time.monotonic()
            is_overdue = time.monotonic() > unsafe_since + 15 * SLOW * patience()
            wrong = [f"{key}: {text}" for key, text in unsafe.items()
                     if is_overdue or key not in self.recovering]
            if wrong:
                self.fail(f"all probes pass, but {len(wrong)} objects would be lost with one machine:\n"
                          + "\n".join(wrong[:10]))
            return not unsafe
        self.await_with_advice("all probes pass", is_safe, lambda: "".join(refusals))
        self.recovering -= keys

    def await_with_advice(self, what, condition, advice):
        """A wait must end, unless a disk is full or missing, and the advice says so. The test then makes
        space, once the files show that the repairs make no progress."""
        keys = set(self.objects())
        extra_seconds = 0
        try:
            for _ in range(3 * len(self.pods)):
                if self.await_end_or_lack_of_space(what, condition, advice, keys, extra_seconds) == "ended":
                    return
                print(advice())
                extra_seconds = WARNING_OUTLASTS if "recent uploads" in advice() else 0
                self.make_space()
            self.fail(f"more space does not end the wait until {what}")
        except AssertionError as error:
            free = {disk.name: disk.free() // MIB for disk in self.all_disks()}
            raise AssertionError(f"{error}\n{advice()}\nfree MiB: {free}\n{self.status()}") from error

    def await_end_or_lack_of_space(self, what, condition, advice, keys, extra_seconds):
        """Returns "ended" if the condition holds, or "full" if the repair of `keys` is stuck for space."""
        def time_of_next_count():
            return time.monotonic() + 2 * SLOW * min(4, patience())

        next_count = time_of_next_count() + extra_seconds
        endangered = math.inf

        def outcome():
            nonlocal next_count, endangered
            if condition():
                return "ended"

            lacks_space = self.has_full_disk() or self.machine_that_lacks_a_disk()
            if time.monotonic() < next_count or not lacks_space or not ADVICE_FOR_SPACE.search(advice()):
                return None

            next_count = time_of_next_count()
            endangered_before = endangered
            endangered = len(self.endangered(keys, [machine.disks for machine in self.pods]))
            return "full" if endangered >= endangered_before else None
        return wait_for(what, outcome, every=0.2)

    def has_full_disk(self):
        """A disk counts as full if the largest object does not fit."""
        return any(disk.free() < 6 * MIB for disk in self.all_disks())

    def make_space(self):
        filled = [disk for disk in self.all_disks() if disk.is_filled]
        if filled and not self.machine_that_lacks_a_disk():
            self.note("space freed")
            for disk in filled:
                disk.limit()
        else:
            machine = self.machine_that_lacks_a_disk() or min(
                self.pods, key=lambda pod: sum(max(0, disk.free()) for disk in pod.disks))
            self.note("disk added", machine.host)
            with self.stopped(machine):
                self.add_disk(machine)
        self.try_larder("repair")

    def try_larder(self, *args):
        """Runs a command on a machine that is running. It may fail, because the store may be full."""
        return self.pods[0].run_larder(*args, exit_status=ANY)

    def status(self):
        return self.try_larder("status")

    def problems(self):
        """Returns the problems and the advice with which the status begins."""
        return self.status().output.partition("\nsurvives:")[0]

    def await_steps(self, count):
        """Waits for the clients' attempts, because a full store may acknowledge nothing."""
        goals = [client.steps + count for client in self.clients]
        wait_for("the clients continue", every=0.1, condition=lambda: all(
            run.done() or client.steps >= goal for client, run, goal in zip(self.clients, self.runs, goals)))

    def await_readable(self, keys):
        """The clients note a wrong response."""
        def read(client, key):
            wait_for(f"{key} is readable or deleted", lambda: client.check(key), every=0.5)
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            for run in [pool.submit(read, client, key)
                        for client in self.clients for key in keys if key in client.expected]:
                run.result()

    def scrub(self):
        """Follows larder-by-hand(7), 'Scrub before a planned replacement'."""
        def is_clean():
            code = self.try_larder("scrub", "--wait", "--patience", "10s").exit_status
            self.await_readable(self.corrupted)
            return code == 0
        if self.corrupted:
            self.await_with_advice("a scrub leaves no problem", is_clean, self.problems)
            self.corrupted = set()
            self.await_safety()

    # --- Faults ---

    def note(self, event, detail=""):
        self.events[event] += 1
        print(f"{time.monotonic() - self.began:4.0f} s: {event} {detail}", flush=True)

    @contextlib.contextmanager
    def stopped(self, machine, how=signal.SIGTERM):
        self.in_service = [pod for pod in self.pods if pod is not machine]
        machine.stop(how)
        self.await_steps(2)
        yield
        self.recovering &= self.corrupted
        self.launch(machine)
        machine.await_banner()
        self.limit_first_disk(machine)
        self.in_service = self.pods

    def restarted(self, machine, how=signal.SIGTERM):
        with self.stopped(machine, how):
            pass

    def killed(self, machine):
        self.restarted(machine, signal.SIGKILL)

    def wiped(self, machine):
        self.scrub()
        with self.stopped(machine):
            self.wipe(machine)
        # The new disks get consecutive ports, so a removed disk can leave an old volume without a successor.
        # The first disk has port 3001.
        for volume in machine.volumes():
            host, _, port = volume["address"].rpartition(":")
            if host == machine.host and int(port) > 3000 + len(machine.disks):
                self.note("volume given up", volume["address"])
                wait_for("the old volume is given up", every=1, condition=lambda old=volume: (
                    self.try_larder("remove-volume", "--lost", old["address"]).exit_status == 0))

    def dead_disk(self, machine):
        """The disk fails without warning, unless the flipped bits have left an object no margin for that."""
        if self.endangered(self.corrupted, [[disk] for disk in self.all_disks()]):
            self.scrub()
        disk = self.rng.choice(machine.disks)
        print("      " + disk.name)
        disk.fail()
        self.await_steps(self.rng.choice((1, 6)))
        with self.stopped(machine, signal.SIGKILL):
            disk.exchange()
            self.accept_new_disk(disk)

    def removed_disk(self, _):
        """Removes a disk that has died, as in larder-by-hand(7), 'The jobs'."""
        if self.endangered(self.corrupted, [[disk] for disk in self.all_disks()]):
            self.scrub()
        disk = self.rng.choice([disk for disk in self.all_disks() if not disk.is_first])
        print("      " + disk.name)
        with self.stopped(disk.machine):
            self.forget(disk)

    def rebuilt(self, machine):
        """One object is corrupt beyond repair when every index is lost. Its loss is then acknowledged."""
        key, body = self.put_victim()
        for file in self.files(key, body):
            flip_in_file(file.path, 0)

        def is_quarantined():
            self.try_larder("scrub", "--wait", "--patience", "10s")
            return not self.files(key, body)
        wait_for("the corrupt files are in quarantine", is_quarantined, every=0.5)
        self.rebuild_on(machine)
        wait_for("the corrupt object is listed as lost",
                 lambda: key in self.try_larder("lost").output, every=1)
        self.assertNotIn(self.reader.ask("GET", key)[0], (200, 404))
        wait_for("the loss is acknowledged",
                 lambda: self.try_larder("lost", "--acknowledge", key).exit_status == 0, every=1)

    def put_victim(self):
        """Returns an object that no client changes or checks."""
        def is_stored():
            self.reader.put(5000)
            return self.reader.expected
        self.await_with_advice("the store accepts an object", is_stored, self.problems)
        return self.reader.expected.popitem()

    def filled(self, machine):
        """Other files fill the disks of all machines but this one."""
        for disk in self.all_disks():
            if disk.machine is not machine:
                disk.fill()
        self.await_steps(10)

    def flipped_bits(self, _):
        """Corrupts some objects of each size, and reads half of them."""
        objects = {key: body for key, body in self.objects().items() if key not in self.corrupted}
        for is_large in True, False:
            keys = [key for key, body in objects.items() if (len(body) > MIB) == is_large]
            for key in self.rng.sample(keys, min(4, len(keys))):
                self.corrupted.add(key)
                self.recovering.add(key)
                for client in self.clients:
                    client.kept.add(key)
                self.flip_bits_of(self.files(key, objects[key]), len(objects[key]))
                if self.rng.random() < 0.5:
                    status, body = self.reader.ask("GET", key)
                    self.assertTrue(status != 200 or body == objects[key], f"{key} is wrong")

    def flip_bits_of(self, files, size):
        """Flips a bit in as many of the files as it can, while their intact blocks determine the object."""
        if len({file.form for file in files}) != 1:
            return  # A conversion is about to remove some of the files.
        for position in self.rng.sample(range(len(files)), self.rng.choice((1, len(files), len(files)))):
            file = files[position]
            offset = self.rng.randrange(max(1, size // files_needed(file.form) - 8))
            changed = list(files)
            changed[position] = file._replace(bad=file.bad | {offset // BLOCK if file.blocks > 1 else 0})
            if can_restore(changed):
                files = changed
                with contextlib.suppress(FileNotFoundError):
                    flip_in_file(file.path, offset)
                    self.flips += 1

    # --- The test ---

    def prepare(self):
        self.in_service = self.build(self.layout)
        self.headers = basic(":".join(self.pods[0].account()))
        self.endpoints = {machine: machine.s3() for machine in self.pods}
        self.clients = [SteadyClient(self, number, self.layout.size_of_objects() // 2) for number in range(2)]
        self.reader = Client(self, len(self.clients))
        for client in self.clients:
            wait_for("the store accepts an object", lambda client=client: client.put() or client.expected)
        for client in self.clients:
            client.load()
        if self.layout.code:
            wait_for("an object is converted", every=0.5, condition=lambda: any(
                file.form != "replica" for item in self.objects().items() for file in self.files(*item)))

    def inject_faults_under_load(self):
        stopping = threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            self.runs = [pool.submit(client.run, stopping) for client in self.clients]
            try:
                for fault in self.rng.sample(self.faults, len(self.faults)):
                    self.await_safety()
                    machine = self.rng.choice(self.pods)
                    self.note(fault, machine.host)
                    getattr(self, fault)(machine)
                self.await_safety()
            finally:
                stopping.set()
        for run in self.runs:
            run.result()

    def assert_all_objects_are_intact(self):
        """No fault has left a block undetermined, so every object must be readable, even before a scrub."""
        self.await_readable({key for client in self.clients for key in client.expected})
        complaints = sorted({text for client in self.clients for text in client.complaints})
        self.assertEqual(complaints[:20], [])

        # After a scrub and its repairs, no corrupt file may be left.
        self.scrub()
        self.await_with_advice("the status reports no problem", lambda: self.status().exit_status == 0,
                               self.problems)
        self.await_safety()
        still_corrupt = []
        for key, body in self.objects().items():
            files = self.files(key, body)
            if any(file.bad for file in files):
                still_corrupt.append(f"{key}: {describe(files)}")
        self.assertEqual(still_corrupt, [])

    def assert_store_comes_to_rest(self):
        """The store must come to rest while it is healthy, and after deletions that a stopped machine
        misses."""
        print("      healthy:", resting.await_rest(self.pods))
        absent = max(self.pods, key=lambda machine: len(machine.disks))
        absent.stop()
        self.in_service = [pod for pod in self.pods if pod is not absent]
        for client in self.clients:
            for key in self.rng.sample(list(client.expected), len(client.expected) // 2):
                if client.expected[key]:
                    client.delete(key)
        print(f"      without {absent.host}:", resting.await_rest(self.in_service))

    def run_store(self, is_coded, fixed_seed, layout=None, faults=FAULTS):
        """Tests one store. It is drawn from `fixed_seed`, except in the soak or if FAULTS_SEED is set."""
        self.seed = means.seed(fixed_seed)
        self.began = time.monotonic()
        self.rng = random.Random(f"{self.seed} {is_coded}")
        self.layout = layout or Layout.draw(self.rng, is_coded)
        self.faults = faults
        print(f"FAULTS_SEED={self.seed}: {self.layout}", flush=True)

        self.inspector = Inspector()
        self.recovering = set()
        self.corrupted = set()
        self.runs = []  # This has a future for each client's thread.
        # These three counts are only for the report.
        self.events = collections.Counter()
        self.checks = 0
        self.flips = 0

        self.prepare()
        has_survived = False
        try:
            self.inject_faults_under_load()
            self.assert_all_objects_are_intact()
            self.assert_store_comes_to_rest()
            has_survived = True
        finally:
            self.add_row(has_survived)

    def add_row(self, has_survived):
        faults = sum(self.events[fault] for fault in set(FAULTS))
        complaints = {text for client in self.clients for text in client.complaints}
        lost = sum("is lost" in text for text in complaints)
        events = ", ".join(f"{count} {event}" for event, count in sorted(self.events.items()))
        table.add_row(f"a drawn store: {self.layout}", tried=faults, survived=faults if has_survived else 0,
                      operations=sum(client.operations for client in self.clients),
                      acknowledged=sum(client.acknowledged for client in self.clients),
                      lost=lost, wrong=len(complaints) - lost,
                      keys=sum(len(client.expected) for client in self.clients), seed=self.seed,
                      notes=f"{events}; {self.flips} bits; {self.checks} checks of the files; "
                            f"{time.monotonic() - self.began:.0f} s")

    def test_replicas(self):
        self.run_store(is_coded=False, fixed_seed=6)

    def test_an_erasure_coded_store_survives_the_faults(self):
        self.run_store(is_coded=True, fixed_seed=24)

    def test_a_store_without_a_spare_disk_comes_to_rest(self):
        """Most drawn stores can replace an absent machine's replicas. This one cannot."""
        one_disk_of_40_mib = [40]
        layout = Layout(machines=[one_disk_of_40_mib] * 3, replicas=3, code=None, fullness=0.3,
                        down_after="5s")
        self.run_store(is_coded=False, fixed_seed=1, layout=layout, faults=())


if __name__ == "__main__":
    unittest.main()
