"""Machines fall sick, or return from a snapshot, in a random order under S3 and native load.

The history must be linearizable, and no acknowledged write, delete or revocation of an access key may be
undone. A machine is sick if its master runs but cannot do its job, for example because its disk hangs. Each
name in CAUSES is a context manager that causes such trouble. `victim / "a"` is the machine's directory.
"""
import itertools
import json
import random
import shutil
import unittest

import means  # The import makes the harness available, so it comes first.
from access import basic
from harness import fetch
from timing import real_timeouts

from command_runner import ANY, run_command
from machine_store import MASTER_OPTIONS, MachineStore
from sick import CAUSES, SickMachinesTest


def status_for(machine, user):
    """Returns the status of a read with the access key, or None if the master cannot serve it."""
    status = fetch("GET", machine.url + "/?list&limit=1", None, basic(user)).status
    return status if status < 500 else None


@real_timeouts
class SickHistory(SickMachinesTest):
    maxDiff = None

    # --- Access keys. A `user` is an access key and its secret key, joined by a colon. ---

    def add_key(self, machine):
        """Each attempt has a new name, because a failed one may have taken effect."""
        def attempt():
            name = f"user{next(self.numbers)}"
            lines = machine.run_larder("key", "add", name, "--json", exit_status=ANY).stdout.splitlines()
            added = [json.loads(line) for line in lines if line.startswith("{")]
            return added and f"{name}:{added[0]['secret_key']}"
        user = machine.until("an access key is added", attempt)
        self.is_key_valid[user] = True
        return user

    def revoke(self, machine, user):
        """An attempt whose response was lost may have removed the access key."""
        def is_revoked():
            text = machine.run_larder("key", "remove", user.partition(":")[0], exit_status=ANY).output
            return "from the store" in text or status_for(machine, user) == 403
        machine.until("an access key is revoked", is_revoked)
        self.is_key_valid[user] = False

    def assert_every_machine_knows_the_keys(self):
        """Every machine must accept the valid access keys, and refuse the revoked ones."""
        for machine in self.machines:
            for user, is_valid in self.is_key_valid.items():
                status = machine.until(f"{machine.host} responds", lambda m=machine, u=user: status_for(m, u))
                self.assertEqual(status, 200 if is_valid else 403, (machine.host, user))

    # --- The rounds ---

    def await_ten_changes(self, load):
        """Waits until ten more changes have been acknowledged."""
        self.assertTrue(load.more(10), load.store.history.failures[:5])

    def revoke_one_key_and_add_another(self, witness, key_to_revoke):
        self.revoke(witness, key_to_revoke)
        self.add_key(witness)

    def fall_sick(self, load, victim, fault):
        witness = self.others(victim)[0]
        key_to_revoke = self.add_key(witness)
        with getattr(self, fault)(victim):
            self.await_others_work_without(victim, fault)
            self.revoke_one_key_and_add_another(witness, key_to_revoke)
            self.await_ten_changes(load)

    def return_from_snapshot(self, load, victim):
        """The snapshot is that of a running machine, as a hypervisor would take it."""
        witness = self.others(victim)[0]
        key_to_revoke = self.add_key(witness)
        _, _, secret_key = key_to_revoke.partition(":")
        credentials = victim.home / "security/credentials"
        victim.until("the victim's disk has the access key", lambda: secret_key in credentials.read_text())

        with self.frozen(victim):
            run_command("cp", "-a", victim / "a", victim / "snapshot")
        self.await_health()

        # The snapshot lacks these changes.
        self.revoke_one_key_and_add_another(witness, key_to_revoke)
        self.await_ten_changes(load)

        with self.killed(victim):
            shutil.rmtree(victim / "a")
            (victim / "snapshot").rename(victim / "a")
            self.await_failover(victim)
            self.await_ten_changes(load)

    def test_no_acknowledged_change_is_undone(self):
        self.is_key_valid = {}
        self.numbers = itertools.count()
        rng = random.Random(self.seed)
        faults = rng.sample(sorted(CAUSES), means.rounds(short=1, full=len(CAUSES)))
        faults += ["snapshot"] * means.rounds(short=1, full=4)
        rng.shuffle(faults)

        for machine in self.machines:
            machine.more["master"] = [*MASTER_OPTIONS, "--orphan-after=1s"]
        self.start_all()

        store = MachineStore(self)
        with store.workload(self.seed) as load:
            for fault in faults:
                self.await_ten_changes(load)
                victim = self.choose(leading=rng.random() < 0.6)
                print(fault, victim.host)
                if fault == "snapshot":
                    self.return_from_snapshot(load, victim)
                else:
                    self.fall_sick(load, victim, fault)
                self.await_recovery()
                self.assert_every_machine_knows_the_keys()

        # The manual advises a repair for a disk from a snapshot, and the audit removes its old files.
        store.settle()
        store.run_larder("verify", "--repair", exit_status=ANY)
        self.machines[0].run_larder("scrub", "--wait")

        complaints = store.judge()
        store.row("one of three machines is sick, or returns from a snapshot", len(faults), complaints,
                  self.seed, ", ".join(faults))
        self.assertEqual(complaints, [])


if __name__ == "__main__":
    unittest.main()
