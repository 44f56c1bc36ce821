"""`larder status` follows a store of three machines from full health to the loss of its quorum.

await_phrases() is the check of each step: it fails unless the phrases appear. The rows of the status table
have the address of a master, its state, and the state of its member of etcd.
"""
import os
import re
import signal
import unittest

from availability import failover_metrics
from command_runner import ANY
from masters import have_etcd
from namespaces import NetworkTest
from timing import real_timeouts
from waiting import wait_for

PROMISE = "\navailability: the store stays available if any one machine fails\n"


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class FailoverStatus(NetworkTest):
    def await_phrases(self, machine, *phrases):
        """Waits until the machine's status has all the phrases, and returns the finished command."""
        def status_if_complete():
            self.latest = machine.run_larder("status", exit_status=ANY)
            return all(phrase in self.latest.stdout for phrase in phrases) and self.latest

        return wait_for(f"the status says {phrases}", status_if_complete, every=0.4,
                        explain=lambda: self.latest)

    def await_metrics(self, machine, wanted, ready):
        """Waits until the metrics say whether failover is wanted, and whether it is ready."""
        def has_values():
            response = machine.request("GET", "/admin/metrics")
            return response.status == 200 and failover_metrics(response.body) == (wanted, ready)
        wait_for(f"the metrics have {wanted=} and {ready=}", has_values, every=0.1, ignoring=OSError)

    @real_timeouts
    def test_the_promise_is_withdrawn_step_by_step(self):
        first, second, third = (self.host(f"store{number}") for number in (1, 2, 3))
        first.start("a", "--listen", "0.0.0.0")
        for machine in (second, third):
            self.copy_token(first, machine)
            machine.start("--token", "token", "a")
        master1, master2, master3 = (machine.host + ":3000" for machine in (first, second, third))

        def lists_three_masters(machine):
            text = self.await_phrases(machine, PROMISE).stdout
            return len(re.findall(r"(?m)^\S+:3000 +(leader|follower) +up$", text)) == 3

        for machine in (first, second, third):
            wait_for("every machine serves", lambda machine=machine: lists_three_masters(machine), every=0.1)
        self.await_metrics(first, wanted=1, ready=1)

        # One member of etcd hangs.
        etcd = third.parts()["etcd"]
        os.kill(etcd, signal.SIGSTOP)
        try:
            self.await_phrases(first, f"etcd on {master3} is down, although its master serves",
                               "could stop the store",
                               f"availability: the store stops if {master1} or {master2} fails\n")
            self.await_metrics(first, wanted=1, ready=0)
        finally:
            os.kill(etcd, signal.SIGCONT)
        self.await_phrases(first, PROMISE)

        # One master hangs.
        master = third.parts()["master"]
        os.kill(master, signal.SIGSTOP)
        try:
            self.await_phrases(first,
                               f"Enough other masters are serving, but the master on {master3} is down",
                               "'journalctl -u larder-server'")
        finally:
            os.kill(master, signal.SIGCONT)
        wait_for("the master is back", lambda: "is down" not in self.await_phrases(first, PROMISE).output,
                 every=0.1)

        # One machine dies.
        first.stop(signal.SIGKILL)
        self.await_phrases(third, f"availability: the store stops if {master2} or {master3} fails\n",
                           f"  {master1} is down.", f"\n{master1:33} down       down\n")

        # The second machine dies, and the quorum is lost.
        second.stop(signal.SIGKILL)
        refusal = self.await_phrases(third, "writes and reads are refused: ", "Bring a second machine",
                                     "'larder take-over'", "it reaches no quorum", f"  {master2} is down.")
        self.assertNotRegex(refusal.output, "etcdctl|--cluster|--session-ttl")
        self.await_phrases(third, f"\n{master3:33} waiting    unknown\n")
        third.run_larder("status", exit_status=1)
