"""`larder status` follows a store of three machines from full health to the loss of its quorum."""
import os
import re
import signal
import unittest

from availability import await_status, failover_metrics
from masters import have_etcd
from namespaces import NetworkTest
from timing import real_timeouts

PROMISE = "\navailability: the store stays available if any one machine fails\n"


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class FailoverStatus(NetworkTest):
    def says(self, machine, *phrases):
        return await_status(lambda: machine.larder("status", status=None), *phrases)

    def await_metrics(self, machine, *values):
        def has_values():
            response = machine.request("GET", "/admin/metrics")
            return response.status == 200 and failover_metrics(response.body) == values
        machine.until(f"the metrics are {values}", has_values)

    @real_timeouts
    def test_the_promise_is_withdrawn_step_by_step(self):
        first, second, third = (self.host(f"store{number}") for number in (1, 2, 3))
        first.start("a", "--listen", "0.0.0.0")
        for machine in (second, third):
            self.copy_token(first, machine)
            machine.start("--token", "token", "a")
        a, b, c = (machine.host + ":3000" for machine in (first, second, third))
        for machine in (first, second, third):
            machine.until("every machine serves", lambda machine=machine: len(re.findall(
                r"(?m)^\S+:3000 +(leader|follower) +up$", self.says(machine, PROMISE))) == 3)
        self.await_metrics(first, 1, 1)

        os.kill(etcd := third.parts()["etcd"], signal.SIGSTOP)
        try:
            self.says(first, f"etcd on {c} is down, although its master serves", "could stop the store",
                      f"availability: the store stops if {a} or {b} fails\n")
            self.await_metrics(first, 1, 0)
        finally:
            os.kill(etcd, signal.SIGCONT)
        self.says(first, PROMISE)

        os.kill(master := third.parts()["master"], signal.SIGSTOP)
        try:
            self.says(first, f"Enough other masters are serving, but the master on {c} is down",
                      "'journalctl -u larder-server'")
        finally:
            os.kill(master, signal.SIGCONT)
        first.until("the master is back", lambda: "is down" not in self.says(first, PROMISE))

        first.stop(signal.SIGKILL)
        self.says(third, f"availability: the store stops if {b} or {c} fails\n", f"  {a} is down.",
                  f"\n{a:33} down       down\n")

        second.stop(signal.SIGKILL)
        text = self.says(third, "writes and reads are refused: ", "Bring a second machine",
                         "'larder take-over'", "it reaches no quorum", f"  {b} is down.")
        self.assertNotRegex(text, "etcdctl|--cluster|--session-ttl")
        self.says(third, f"\n{c:33} waiting    unknown\n")
        third.larder("status", status=1)
