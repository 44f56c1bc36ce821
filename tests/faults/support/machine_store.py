"""The workloads and the final check of the fault suite, for a store that three machines run."""
import contextlib
import time
import types

import means  # The import makes the harness available, so it comes first.
from harness import Cluster

import checker
import copies
import ledger
import secure
import table
from command_runner import run_larder
from faulty_machines import master_of
from history import History
from several import SeveralClient
from store import Store
from values import LEAST
from versioned import OPTIONS, Versioned, name_of
from versioned_workload import BUCKET, KEYS, SUSPENDING, VersionWorker, VersionWorkload
from workload import Worker, Workload

MASTER_OPTIONS = ["=".join(OPTIONS), "--grace=1s"]
PAUSE = means.rounds(short=0.3, full=0.05)  # The seconds between a client's requests.
NATIVE = "/f/"


class NativeWorker(Worker):
    """Stays with one machine, so that the survivors have clients while the victim's clients hang."""

    def __init__(self, load, number):
        super().__init__(load, number)
        self.client.entry = load.store.masters[number % 3]

    def step(self):
        time.sleep(PAUSE)
        return super().step()


class NativeWorkload(Workload):
    worker = NativeWorker


class S3Worker(VersionWorker):
    def __init__(self, load, number):
        super().__init__(load, number)
        self.entry = load.store.masters[number % 3]

    def master(self):
        return self.entry

    def step(self):
        time.sleep(PAUSE)
        return super().step()


class S3Workload(VersionWorkload):
    worker = S3Worker
    size = 6


class MachineStore(Versioned):
    overwrite = True
    replicas = 3
    larder = Store.larder
    read_back = Store.read_back
    verify = Store.verify

    def __init__(self, test):
        self.history = History()
        self.began = time.monotonic()
        self.test = test
        self.masters = [master_of(machine) for machine in test.machines]
        self.url = self.masters[0].url
        self.volumes = [types.SimpleNamespace(name=machine.host, address=machine.host + ":3001",
                                              dir=str(machine / "a/volume")) for machine in test.machines]
        self.create_buckets()

    def new_client(self, name="test", timeout=20):
        return SeveralClient(self, name, timeout)

    @contextlib.contextmanager
    def workload(self, seed):
        """The clients that only read keep asking a deposed leader, while its other clients wait."""
        with (S3Workload(self, seed) as load,
              NativeWorkload(self, seed, workers=3, keys=8, sizes=(LEAST + 100, 5000, 400000),
                             weights=(20, 20, 1), timeout=10),
              NativeWorkload(self, seed + 1, workers=3, keys=8, puts=0, deletes=0, timeout=3)):
            yield load

    def run_larder(self, *args, master=True, **options):
        if master:
            return run_larder("--store", self.test.machines[0].home, *args, **options)

        variables = {"LARDER_TLS_CA": self.test.ca, "LARDER_ACCESS_KEY": secure.ADMIN[0],
                     "LARDER_SECRET_KEY": secure.ADMIN[1]}
        return run_larder(*args, variables=variables, **options)

    def settle(self):
        self.test.await_recovery()
        self.test.machines[0].settle(120)

    def files(self, volume):
        return Cluster.files(self, volume)

    def check_native_files(self, listed):
        view = types.SimpleNamespace(
            history=self.history, replicas=self.replicas, volumes=self.volumes,
            files=lambda volume: [path for path in self.files(volume) if name_of(path)[0].startswith(NATIVE)])
        return copies.complaints_about(view, {key for key in listed if key.startswith(NATIVE)})

    def judge(self):
        """Every master must show the same versions, and the disks must hold exactly those."""
        complaints = []
        history = self.history
        try:
            self.settle()
            state, _ = self.contents()
            complaints += ledger.check(self.ledger, self.nulls, state)
            listings = []
            for _ in self.masters:
                self.masters = self.masters[1:] + self.masters[:1]  # ask() uses the first.
                listings.append([row for bucket in (BUCKET, SUSPENDING) for row in self.listed(bucket + "/")])
            if listings != listings[:1] * 3:
                complaints.append("the masters list different versions: %s" % listings)
            listed = self.read_back()
            complaints += self.verify() + self.check_files(state) + self.check_native_files(listed)
        except (AssertionError, OSError) as error:
            complaints.append(str(error))
        return (complaints + checker.check(history) + history.wrong[:20] + history.torn[:20]
                + history.failures[:20])

    def row(self, fault, tried, complaints, seed, notes=""):
        history = self.history
        lost = sum("is lost" in text or "no order explains" in text for text in complaints)
        table.add_row(fault, tried, survived=0 if complaints else tried,
                      operations=history.operations, acknowledged=history.acknowledged,
                      lost=lost, wrong=len(history.wrong), torn=len(history.torn),
                      keys=len(KEYS) + len(history.by_key), seed=seed,
                      notes="%s; %.0f s" % (notes, time.monotonic() - self.began))
