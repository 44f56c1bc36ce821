"""How fast a store on simulated hard disks repairs the loss of one disk, alone and beside clients.
Each disk is one volume. Objects have 4 to 256 KiB and three replicas, and writes are synced. Every
measurement starts from the same contents, with nothing in the kernel's caches."""
import contextlib
import functools
import glob
import os
import re
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import hard_disks
import means
from means import Failed, fetch, load
from rows import Row
from waiting import wait_for

SECONDS = 12  # This is the period of the pauses in master/repair/repair_pace.c.
SHARE = 20  # This is the default of --repair-share.
OBJECTS = {"prefix": "/mixed/", "size": "4K-256K"}
# What clients read sorts after OBJECTS, so the repair does not reach it.
SMALL = {"prefix": "/small/", "size": "4K", "keys": 3000}
POPULAR = {"prefix": "/popular/", "size": "4K-256K", "keys": 150}
KEYS = {4: 3000, 12: 14000}  # The repair must not run out of these while it is measured.


def set_option(server, name, value):
    if name not in server.argv:
        server.argv += [name, ""]
    server.argv[server.argv.index(name) + 1] = value


@contextlib.contextmanager
def uncached(files):
    """Keeps evicting the files from the page cache, as the other objects of a large store would."""
    def evict():
        while not done.wait(0.03):
            for fd in fds:
                os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)

    done = threading.Event()
    with contextlib.ExitStack() as stack:
        with ThreadPoolExecutor(16) as pool:
            fds = [stack.enter_context(file).fileno() for file in pool.map(lambda f: open(f, "rb", 0), files)]
        thread = threading.Thread(target=evict)
        thread.start()
        stack.callback(thread.join)
        stack.callback(done.set)
        yield


class DamagedStore:
    """A filled store, whose first volume is left out whenever it is started."""

    def __init__(self, b, disks):
        self.disks, self.keys = disks, KEYS[len(disks)]
        self.note = lambda text: b.rows[-1].notes.append(text)
        self.store = store = means.Store(b.folder(f"repair{len(disks)}"), volumes=len(disks), subvolumes=1)
        for volume, disk in zip(store.volumes, disks):
            set_option(volume, "--dir", disk.path + "/volume")
        try:
            store.start()
            load(store.url, "put", 16, **POPULAR)
            self.popular_files = [file for disk in disks[1:]
                                  for file in glob.glob(disk.path + "/volume/**/??/??/*", recursive=True)]
            load(store.url, "put", 16, keys=self.keys, **OBJECTS)
            load(store.url, "put", 16, **SMALL)
        finally:
            store.stop(remove=False)
        os.rename(store.db, store.db + ".filled")
        del store.volumes[0]
        for server in (store.master, *store.volumes):
            set_option(server, "--sync", "full")

    @contextlib.contextmanager
    def running(self, share, evicted):
        """With a `share` of 0, the volume does not count as lost, and nothing is repaired."""
        store = self.store
        shutil.rmtree(store.db, ignore_errors=True)
        shutil.copytree(store.db + ".filled", store.db)
        self.disks.mount(slow=True, keep=False)
        set_option(store.master, "--down-after", "1s" if share else "1h")
        set_option(store.master, "--repair-share", str(share or SHARE))
        try:
            with uncached(evicted):
                store.start()
                if share:
                    wait_for("the repair is at full speed", lambda: self.repaired() >= 15 * len(self.disks))
                yield
        finally:
            store.stop(remove=False)

    def repaired(self):
        metrics = fetch("GET", self.store.url + "/admin/metrics").body.decode()
        return int(re.search(r"^larder_repairs_total (\d+)", metrics, re.M).group(1))

    def usage(self):
        """Returns the total accesses and busy seconds of the remaining disks."""
        disks = self.disks[1:]
        return sum(sum(disk.accesses()) for disk in disks), sum(disk.busy_seconds() for disk in disks)

    def trickle(self, seconds):
        return load(self.store.url, "get-follow", 64, seconds, rate=100, order="random", **SMALL)

    def saturate(self, seconds):
        return load(self.store.url, "get-follow", 32, seconds, order="random", **POPULAR)

    def measure(self, clients=None, share=SHARE, evicted=(), lead_seconds=0, seconds=SECONDS):
        """Returns the objects repaired per second, and the result of clients(seconds)."""
        with self.running(share, evicted):
            if lead_seconds:
                clients(lead_seconds)
            began, before, usage = time.monotonic(), self.repaired(), self.usage()
            result = clients(seconds) if clients else time.sleep(seconds)
            after = self.repaired()
            elapsed = time.monotonic() - began
            rate = (after - before) / elapsed
            accesses, busy = (new - old for new, old in zip(self.usage(), usage))
            # Accesses take far longer than ACCESS_MS if the machine is too busy to simulate the disks.
            self.note(f"{len(self.disks)} disks: {busy / elapsed / (len(self.disks) - 1):.0%} busy, "
                      f"{1000 * busy / max(accesses, 1):.1f} ms per access")
        if after >= self.keys * 3 / len(self.disks) * 0.9:
            raise Failed("the repair ran out of objects")
        return rate, result

    def measure_saturated(self, share):
        if not share:
            return self.measure(self.saturate, 0, self.popular_files, seconds=SECONDS / 2)
        # The repair began without clients, and needs some time to adapt to them.
        return self.measure(self.saturate, share, self.popular_files, lead_seconds=1.5 * SECONDS)


def all_rows(b):
    rows = scaling, trickle, busy, moving, shifted, modest = (
        Row("repair-disks", "repair after losing one of 12 hard disks", "one of 4", 2.5, "/s"),
        Row("repair-beside-reads", "repair on 12 hard disks, beside 100 small reads a second", "no clients",
            0.7, "/s"),
        Row("repair-busy-clients", "32 readers that saturate 4 hard disks, beside a repair", "no repair",
            0.7, "/s"),
        Row("repair-busy-moves", "repair beside those readers", "no clients", 0.1, "/s"),
        Row("repair-busy-share", "the same with --repair-share 60", "the default", 1.5, "/s"),
        Row("repair-busy-modest", "those readers, with --repair-share 10", "no repair", 0.8, "/s"))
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

        def saturated(share):
            return store(4).measure_saturated(share)

        def beside_trickle():
            rate, reads = store(12).measure(store(12).trickle)
            if reads["per_second"] < 90:
                raise Failed(f"the clients got only {reads['per_second']:.0f} reads a second")
            return rate

        def with_larger_share():
            rate, reads = saturated(60)
            shifted.notes.append(f"the readers got {reads['per_second']:.0f}/s")
            return rate

        def run(row, first, second):
            # With `after`, there is no turn for warming up, which a cold start would undo.
            b.row(row, first, second, turns=b.turns if b.full else 1, after=lambda: None)

        if not b.full:
            idle, saturated = functools.cache(idle), functools.cache(saturated)
        run(scaling, lambda: idle(12), lambda: idle(4))
        run(trickle, beside_trickle, lambda: idle(12))
        run(busy, lambda: saturated(SHARE)[1], lambda: saturated(0)[1])
        run(moving, lambda: saturated(SHARE)[0], lambda: idle(4))
        run(shifted, with_larger_share, lambda: saturated(SHARE)[0])
        run(modest, lambda: saturated(10)[1], lambda: saturated(0)[1])
