"""How fast a store on simulated hard disks repairs the loss of one disk, alone and beside clients.
Each disk is one volume. Objects have 4 to 256 KiB and three replicas, and writes are synced. Every
measurement starts from the same contents, with nothing in the kernel's caches."""
import contextlib
import functools
import os
import re
import shutil
import time

import hard_disks
import means
from means import Failed, fetch, load, poll
from rows import Row

SECONDS = 12  # This is the period of the pauses in master/repair/repair_pace.c.
OBJECTS = {"prefix": "/mixed/", "size": "4K-256K"}
SMALL = {"prefix": "/small/", "size": "4K", "keys": 3000}
KEYS = {4: 2500, 12: 12000}  # The repair must not run out of these while it is measured.


def set_option(server, name, value):
    if name not in server.argv:
        server.argv += [name, ""]
    server.argv[server.argv.index(name) + 1] = value


class DamagedStore:
    """A filled store, whose first volume is left out whenever it is started."""

    def __init__(self, b, disks):
        self.disks, self.keys = disks, KEYS[len(disks)]
        self.store = store = means.Store(b.folder(f"repair{len(disks)}"), volumes=len(disks), subvolumes=1)
        for volume, disk in zip(store.volumes, disks):
            set_option(volume, "--dir", disk.path + "/volume")
        try:
            store.start()
            load(store.url, "put", 16, keys=self.keys, **OBJECTS)
            load(store.url, "put", 16, **SMALL)
        finally:
            store.stop(remove=False)
        os.rename(store.db, store.db + ".filled")
        del store.volumes[0]
        for server in (store.master, *store.volumes):
            set_option(server, "--sync", "full")

    @contextlib.contextmanager
    def running(self, repairs):
        store = self.store
        shutil.rmtree(store.db, ignore_errors=True)
        shutil.copytree(store.db + ".filled", store.db)
        self.disks.mount(slow=True, keep=False)
        set_option(store.master, "--down-after", "1s" if repairs else "1h")
        try:
            store.start()
            if repairs:
                poll("the repair is at full speed", 60, lambda: self.repaired() >= 15 * len(self.disks))
            yield
        finally:
            store.stop(remove=False)

    def repaired(self):
        metrics = fetch("GET", self.store.url + "/admin/metrics").body.decode()
        return int(re.search(r"^larder_repairs_total (\d+)", metrics, re.M).group(1))

    def trickle(self, seconds):
        return load(self.store.url, "get-follow", 64, seconds, rate=100, order="random", **SMALL)

    def saturate(self, seconds):
        return load(self.store.url, "get-follow", 32, seconds, keys=self.keys, order="random", **OBJECTS)

    def measure(self, clients=None, repairs=True, lead_seconds=0):
        """Returns the objects repaired per second, and the result of clients(SECONDS)."""
        with self.running(repairs):
            if lead_seconds:
                clients(lead_seconds)
            began, before = time.monotonic(), self.repaired()
            result = clients(SECONDS) if clients else time.sleep(SECONDS)
            after = self.repaired()
            rate = (after - before) / (time.monotonic() - began)
        if repairs and after >= (self.keys + SMALL["keys"]) * 3 / len(self.disks) * 0.9:
            raise Failed("the repair ran out of objects")
        return rate, result


def all_rows(b):
    rows = scaling, trickle, busy, moving = (
        Row("repair-disks", "repair after losing one of 12 hard disks", "one of 4", 2.5, "/s"),
        Row("repair-beside-reads", "repair on 12 hard disks, beside 100 small reads a second", "no clients",
            0.7, "/s"),
        Row("repair-busy-clients", "32 readers that saturate 4 hard disks, beside a repair", "no repair",
            0.7, "/s"),
        Row("repair-busy-moves", "repair beside those readers", "no clients", 0.1, "/s"))
    if not b.wants(*(row.name for row in rows)):
        return
    need = hard_disks.missing() or b.space(5)
    if need:
        for row in rows:
            b.row(row, need=need)
        return
    with contextlib.ExitStack() as stack:
        @functools.cache
        def store(count):
            disks = stack.enter_context(hard_disks.HardDisks(b.folder(f"repair-disks{count}"), count))
            return DamagedStore(b, disks)

        def idle(count):
            return store(count).measure()[0]

        def beside_trickle():
            rate, reads = store(12).measure(store(12).trickle)
            if reads["per_second"] < 90:
                raise Failed(f"the clients got only {reads['per_second']:.0f} reads a second")
            return rate

        def busy_clients(repairs):
            # The repair began without clients, and needs one period to notice them.
            rate, reads = store(4).measure(store(4).saturate, repairs, lead_seconds=SECONDS)
            if repairs:
                busy_rates.append(rate)
            return reads

        def busy_repair():
            if not busy_rates:
                busy_clients(True)
            return busy_rates.pop(0)

        def run(row, first, second):
            # With `after`, there is no turn for warming up, which a cold start would undo.
            b.row(row, first, second, turns=b.turns if b.full else 1, after=lambda: None)

        busy_rates = []
        if not b.full:
            idle = functools.cache(idle)
        run(scaling, lambda: idle(12), lambda: idle(4))
        run(trickle, beside_trickle, lambda: idle(12))
        run(busy, lambda: busy_clients(True), lambda: busy_clients(False))
        run(moving, busy_repair, lambda: idle(4))
