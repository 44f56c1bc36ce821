"""`larder status` follows a store of three machines from full health to the loss of its quorum.

await_phrases() is the check of each step: it fails unless the phrases appear. Machine N is storeN at
10.9.0.N, with its master on port 3000. parts() returns the process IDs of a machine's programs.
"""
import contextlib
import os
import re
import signal
import unittest
from functools import partial

from availability import failover_metrics
from command_runner import ANY
from masters import have_etcd
from namespaces import NetworkTest
from timing import real_timeouts
from waiting import wait_for

PROMISE = "\navailability: the store stays available if any one machine fails\n"


def table_row(address, *, master, etcd):
    """Returns the line of the status table with the states of a master and of its member of etcd."""
    return f"\n{address:33} {master:10} {etcd}\n"


@contextlib.contextmanager
def frozen(machine, program):
    pid = machine.parts()[program]
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class FailoverStatus(NetworkTest):
    def await_phrases(self, machine, *phrases):
        """Waits until the machine's status has all the phrases, and returns the finished command."""
        latest = None

        def has_all_phrases():
            nonlocal latest
            latest = machine.run_larder("status", exit_status=ANY)
            return all(phrase in latest.stdout for phrase in phrases)

        wait_for(f"the status says {phrases}", has_all_phrases, every=0.4, explain=lambda: latest)
        return latest

    def await_metrics(self, machine, wanted, ready):
        """Waits until the metrics say whether failover is wanted, and whether it is ready."""
        def has_values():
            response = machine.request("GET", "/admin/metrics")
            return response.status == 200 and failover_metrics(response.body) == (wanted, ready)

        wait_for(f"the metrics have {wanted=} and {ready=}", has_values, every=0.1, ignoring=OSError)

    @real_timeouts
    def test_the_promise_is_withdrawn_step_by_step(self):
        first = self.host("store1")
        second = self.host("store2")
        third = self.host("store3")
        first.start("a", "--listen", "0.0.0.0")
        for machine in (second, third):
            self.copy_token(first, machine)
            machine.start("--token", "token", "a")
        master1 = first.host + ":3000"
        master2 = second.host + ":3000"
        master3 = third.host + ":3000"

        # While all is well, every machine makes the promise.
        def lists_three_masters(machine):
            text = self.await_phrases(machine, PROMISE).stdout
            return len(re.findall(r"(?m)^\S+:3000 +(leader|follower) +up$", text)) == 3

        for machine in (first, second, third):
            wait_for("every machine serves", partial(lists_three_masters, machine), every=0.1)
        self.await_metrics(first, wanted=1, ready=1)

        # One member of etcd hangs.
        with frozen(third, "etcd"):
            self.await_phrases(first, f"etcd on {master3} is down, although its master serves",
                               "could stop the store",
                               f"availability: the store stops if {master1} or {master2} fails\n")
            self.await_metrics(first, wanted=1, ready=0)
        self.await_phrases(first, PROMISE)

        # One master hangs.
        with frozen(third, "master"):
            self.await_phrases(first,
                               f"Enough other masters are serving, but the master on {master3} is down",
                               "'journalctl -u larder-server'")
        wait_for("the master is back", lambda: "is down" not in self.await_phrases(first, PROMISE).output,
                 every=0.1)

        # One machine dies.
        first.stop(signal.SIGKILL)
        self.await_phrases(third, f"availability: the store stops if {master2} or {master3} fails\n",
                           f"  {master1} is down.", table_row(master1, master="down", etcd="down"))

        # The second machine dies, and the quorum is lost.
        second.stop(signal.SIGKILL)
        refusal = self.await_phrases(third, "writes and reads are refused: ", "Bring a second machine",
                                     "'larder take-over'", "it reaches no quorum", f"  {master2} is down.")
        # The advice names no tool or option that `larder server` manages for its user.
        self.assertNotRegex(refusal.output, "etcdctl|--cluster|--session-ttl")
        self.await_phrases(third, table_row(master3, master="waiting", etcd="unknown"))
        third.run_larder("status", exit_status=1)
