"""The steps that the tests of versions and locks share."""
import os
import random
import time

import means  # The import makes the harness available, so it comes first.

from store import FaultTest


class VersionedTest(FaultTest):
    maxDiff = None

    def begin(self, store, short, full):
        """Starts the store, and returns the number of rounds."""
        self.addCleanup(store.close, False)
        self.store = store
        self.rng = random.Random(self.seed)
        store.begin()
        return int(os.environ.get("FAULTS_ROUNDS") or means.rounds(short, full))

    def work(self, load, most=50):
        """Waits for a random number of acknowledged changes, from 10 to just below `most`."""
        self.assertTrue(load.more(self.rng.randrange(10, most)),
                        "%s\n%s" % (self.store.history.failures[:5], self.store.logs()))
        time.sleep(self.rng.random() * 0.02)

    def play(self, name, rounds, fault):
        """Calls fault() in each round, under load, restarts what has died, and ends with the final check."""
        with self.store.workload(self.seed) as load:
            for number in range(rounds):
                self.work(load)
                if number == 0 and self.store.has_one_master:
                    self.store.back_up()
                fault()
                self.store.start_again()
            self.work(load)
        self.end(self.store, name, rounds)
