"""Adds and removes shards, and injects faults at chosen moments while their keys move."""
import contextlib
import socket
import subprocess
import time

import means  # noqa: F401  The import makes the harness available, so it comes first.
import harness
from inject import Injection
from sharded import between
from shards import owner
from store import FaultTest
from waiting import wait_for

FAULTS_PER_MOVE = 4  # The number of faults during each move, unless the move ends first.
SENT = "with a batch sent"
TAKEN = "with a batch stored but not acknowledged"
ENDING = "as a move ends"
ANY_TIME = "at other moments"
MOMENTS = SENT, TAKEN, ENDING, ANY_TIME


def listens(server):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", server.port)) == 0


class Removal:
    """Runs `larder remove-shard` repeatedly until it succeeds."""

    def __init__(self, store, rng, leaver):
        self.store = store
        self.rng = rng
        self.leaver = leaver
        self.process = None

    def is_done(self):
        if self.process is None or self.process.poll():
            with open(self.store.path("remove-shard.log"), "ab") as log:
                self.process = subprocess.Popen(
                    [harness.BIN + "/larder", "remove-shard", self.leaver.writer.url, "--master",
                     self.rng.choice(self.store.masters).url],
                    stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        return self.process.returncode == 0

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()


class MovesTest(FaultTest):
    """A subclass sets `store`, `load`, `rng` and the counter `fault_counts`, and then calls
    add_and_remove_a_shard()."""

    # --- Faults. Each gets the servers that it hits. ---

    def kill(self, victims):
        for victim in victims:
            victim.process.kill()
        for victim in victims:
            victim.kill()

    def cut_power(self, victims):
        masters = [victim for victim in victims if victim in self.store.masters]
        self.store.disks.power_off(victims, self.rng, [master.disk for master in masters])

    def fail_syncs(self, victims):
        """A write whose sync has failed is still in the index's log, and appears later."""
        self.thaw()
        with contextlib.ExitStack() as injections:
            for master in [victim for victim in victims if victim in self.store.masters]:
                master.wait_ready()
                injections.enter_context(Injection(master.process, "fdatasync",
                                                   "error=EIO:when=%d" % self.rng.randint(1, 6)))
            time.sleep(0.5)

    def replace_leaders(self, victims):
        """Kills or freezes the leaders among the victims, and waits until each has been replaced."""
        writers = {s.writer: s for s in self.store.shards if len(s.masters) > 1 and s.writer in victims}
        frozen = [writer for writer in writers if self.rng.random() < 0.5]
        for writer in frozen:
            writer.pause()
        self.kill([victim for victim in victims if victim not in frozen])
        self.thaw(but=frozen)
        harness.start_together([etcd for etcd in self.store.etcds if not etcd.running()])
        for writer, shard in writers.items():
            # A new master cannot take over before it has reached its --join address, which may be a
            # victim too. It listens only after that.
            if any(listens(master) for master in shard.masters if master is not writer):
                wait_for("another master writes", lambda s=shard, w=writer: s.map(but=w))
        time.sleep(self.rng.random() * 0.5)

    def thaw(self, but=()):
        for master in self.store.masters:
            if master.running() and master not in but:
                master.resume()

    # --- The moments for faults ---

    def is_moving(self):
        """Returns whether the move is still in progress."""
        if self.store.rests(self.after):
            return False
        if self.removal and self.removal.is_done():
            wait_for("all shards respond", lambda: all(shard.map() for shard in self.after))
            self.assertTrue(self.store.rests(self.after), "remove-shard has ended too early")
        return True

    def hold_batch(self, senders, receiver):
        """Freezes the receiver. Returns (sender, begin, end) of a batch that then waits for it, or None."""
        sender = next((s for s in self.rng.sample(senders, len(senders)) if s.in_flight()), None)
        if not sender or not receiver.map():
            return None
        receiver.writer.pause()
        time.sleep(0.03)  # If the receiver has already responded, the next batch is held instead.
        batch = sender.in_flight()
        time.sleep(0.03)
        if batch and batch == sender.in_flight():
            return (sender, *batch)
        receiver.writer.resume()
        return None

    def aim(self, moment, senders, receiver):
        """Waits for a moment. Returns the moment that was reached and the sender, or None after the move."""
        if moment == ENDING:
            wait_for("all keys are sent", lambda: all(s.has_given() for s in senders) or not self.is_moving())
            time.sleep(self.rng.random() * 0.08)
            return ENDING, self.rng.choice(senders)
        if moment == ANY_TIME:
            time.sleep(self.rng.random() ** 2 * 0.6)
            return ANY_TIME, self.rng.choice(senders)

        held = wait_for("keys move",
                        lambda: self.hold_batch(senders, receiver) or not self.is_moving(), every=0.003)
        if held is True:
            return None
        sender, begin, end = held
        self.batch = begin, end
        self.load.hot = between(self.moving, begin, end)
        if moment == SENT:
            return SENT, sender
        sender.writer.pause()
        receiver.writer.resume()
        for _ in range(20):
            if receiver.taken(sender) == end:
                return TAKEN, sender
            time.sleep(0.005)
        return SENT, sender

    # --- Rounds ---

    def victims(self, sender, receiver):
        servers = self.store.servers()
        groups = ([sender], [receiver], [sender, receiver],
                  self.rng.sample(servers, 1), self.rng.sample(servers, 3), servers)
        return self.rng.choices(groups, weights=(4, 3, 1, 1, 1, 1))[0]

    def move(self, senders, receivers, after, inject_fault):
        store = self.store
        names = [shard.name for shard in self.store.shards]
        changing, = senders if self.removal else receivers
        self.after = after
        self.moving = [key for key in store.keys if owner(key, names) == changing.name]
        moments = self.rng.choices((SENT, TAKEN, ANY_TIME), (1, 2, 1), k=FAULTS_PER_MOVE - 1)
        for wanted in moments + [self.rng.choice((ENDING, ANY_TIME))]:
            receiver = self.rng.choice(receivers)
            aimed = self.is_moving() and self.aim(wanted, senders, receiver)
            if not aimed:
                break
            moment, sender = aimed
            victims = self.victims(sender.writer, receiver.writer)
            hits_the_batch = sender.writer in victims or receiver.writer in victims
            self.fault_counts[moment if hits_the_batch else ANY_TIME] += 1
            if self.removal and self.rng.random() < 0.3:
                self.removal.kill()
            inject_fault(victims)
            self.thaw()
            time.sleep(self.rng.random() * 0.3)
            store.start_again()
        wait_for("the move ends", lambda: not self.is_moving(), every=0.05)
        for master in store.masters:
            master.wait_ready()

    def add_and_remove_a_shard(self, number, inject_fault, masters):
        store = self.store
        rng = self.rng
        self.removal = None
        before = store.shards
        joiner = store.new_shard(rng.choice(store.masters), masters)
        self.move(before, [joiner], store.shards, inject_fault)
        # The first round removes the new shard if it is a cluster, and otherwise the first shard, so that a
        # short run covers these cases too.
        if number > 0:
            leaver = rng.choice(store.shards)
        elif masters > 1:
            leaver = joiner
        else:
            leaver = before[0]
        others = [shard for shard in store.shards if shard is not leaver]
        self.removal = Removal(store, rng, leaver)
        self.addCleanup(self.removal.kill)
        self.move([leaver], others, others, inject_fault)
        wait_for("remove-shard ends well", self.removal.is_done)
        self.assertEqual(store.retire(leaver), [])
        self.assertTrue(self.load.more(20), store.history.failures[:5])
