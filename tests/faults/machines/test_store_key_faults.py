"""No order of power cuts, takeovers and restored indexes loses an encrypted object on three machines.

Before each mishap, a seeded choice of machine stores an encrypted object and a plain twin. Afterwards, every
machine must serve all pairs. A new cluster secret comes first, so that the oldest pair depends on the key
ring. The directory "system" has a machine's secrets, and loses its power together with the disk "a".
cluster/encryption/test_store_key_losses.py has the mishaps of a single machine.
"""
import random
import shutil
import unittest

import means  # The import makes the harness available, so it comes first.
from store_keys import AES256, ROOT, bytes_below
from store_secrets import write_secret
from supervised import Endpoint
from timing import real_timeouts

from faulty_machines import FaultyMachinesTest
from waiting import wait_for


@real_timeouts
class StoreKeyFaults(FaultyMachinesTest):
    def setUp(self):
        super().setUp()
        self.chance, self.pairs = random.Random(self.seed), {}
        for machine in self.machines:
            machine.options += ["--secrets-dir", "system"]

        first = self.machines[0]
        (first / "password").write_text(ROOT[1])
        first.options += ["--root-user", ROOT[0], "--root-password-file", "password"]
        self.found_store(first)
        for machine in self.others(first):
            shutil.copy(first / "system/security/token", machine / "token")
            machine.start("--token", "token", "a")
        self.await_recovery()

        # This backup has no key ring, because the store has not encrypted anything yet.
        self.send(first, "PUT", "/pairs")
        self.backup = first.root / "index.backup"
        first.run_larder("backup", self.backup)

    def send(self, machine, method, path, body=None, headers=None):
        """Repeats an S3 request until it succeeds, and returns the response."""
        def attempt():
            response = Endpoint(machine.settings["s3"], ROOT).request(method, path, body, headers)
            return response if response.status < 500 else None
        response = wait_for(f"{machine.host} accepts {method} {path}", attempt, ignoring=OSError, every=0.1)
        return self.expect(response, 200)

    def put_pair(self, machine):
        """The twins differ, so that a search of the disks can tell them apart."""
        name, size = len(self.pairs), self.chance.choice([100, 400_000])
        for twin, headers in ("plain", None), ("encrypted", AES256):
            key, content = f"/pairs/{twin}-{name}", self.chance.randbytes(size)
            self.send(machine, "PUT", key, content, headers)
            self.pairs[key] = content

    def assert_pairs(self, *machines):
        for machine in machines:
            for key, content in self.pairs.items():
                self.assertTrue(self.send(machine, "GET", key).body == content, key)

    def start_all(self):
        for machine in self.machines:
            machine.launch("a")
        for machine in self.machines:
            machine.await_banner()

    def cut_the_power(self, *machines):
        """Leaves the machines stopped, with what their disks had synced."""
        processes = [self.stop_processes(machine) for machine in machines]
        for machine in machines:
            machine.disk.cut()
        for machine, pids in zip(machines, processes, strict=True):
            self.kill_processes(machine, pids)
        for machine in machines:
            machine.disk.mount_copy()

    # --- The mishaps. Each leaves all machines running. ---

    def change_the_secret_and_cut_all_power(self):
        for machine in self.machines:
            machine.stop()
        write_secret(*self.machines, prefix="")
        for machine in self.machines:
            machine.options += ["--secret", "secret"]
            means.run("sync", "-f", str(machine / "secret"))
        self.start_all()

        self.put_pair(self.chance.choice(self.machines))
        self.cut_the_power(*self.machines)
        self.start_all()

    def cut_the_power_of_the_leader(self):
        leader = self.machines[0].until("there is a leader", lambda: self.leader(self.machines[0]))
        self.cut_the_power(leader)

        self.put_pair(self.others(leader)[0])
        self.assert_pairs(*self.others(leader))
        leader.start("a")

    def take_over(self):
        """The survivor first gets all objects, because a takeover cannot save those that it lacks."""
        survivor = self.chance.choice(self.machines)
        lost = self.others(survivor)
        survivor.settle(120)
        self.cut_the_power(*lost)

        survivor.stop()
        (survivor / "a/min-replicas").write_text("1\n")
        survivor.run("a", "--setup-only", "--sole-master")
        survivor.start("a")
        survivor.run_larder("verify", "--repair", "--without", ",".join(f"{x.host}:3001" for x in lost))
        self.put_pair(survivor)
        self.assert_pairs(survivor)

        for machine in lost:
            machine.start("a")

    def restore_the_oldest_index(self):
        chosen = self.chance.choice(self.machines)
        for machine in self.machines:
            machine.stop()
            shutil.rmtree(machine / "a/index")

        for machine in self.others(chosen):
            machine.launch("a")
            machine.until("the master runs", lambda machine=machine: "master" in machine.parts())
        chosen.run_larder("restore", self.backup, "--db", chosen / "a/index")
        chosen.start("a", "--sole-master")
        chosen.run_larder("verify", "--repair")
        for machine in self.others(chosen):
            machine.await_banner()

    # --- The test ---

    def test_every_object_survives(self):
        later = [self.cut_the_power_of_the_leader, self.take_over, self.restore_the_oldest_index,
                 self.change_the_secret_and_cut_all_power] * means.rounds(1, 3)
        self.chance.shuffle(later)

        for mishap in self.change_the_secret_and_cut_all_power, *later:
            print(mishap.__name__)
            self.put_pair(self.chance.choice(self.machines))
            mishap()
            self.await_recovery()
            self.assert_pairs(*self.machines)

        # The encrypted twins were really encrypted, and the same search finds the plain ones.
        stored = bytes_below(*(machine / "a/volume" for machine in self.machines))
        found = {key for key, content in self.pairs.items() if content[:50] in stored}
        self.assertEqual(found, {key for key in self.pairs if "plain" in key})


if __name__ == "__main__":
    unittest.main()
