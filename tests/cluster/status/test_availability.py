"""`larder status`, the console and the metrics say which machines serve, and which failure would stop
the store.

The roster is the list of a store's machines, which `larder server` keeps in the master's index. Its "seats"
are the machines that run etcd, and its "mode" says whether they form a cluster.
"""
import json

from access import Secret
from availability import await_status, failover_metrics
from command_runner import ANY
from console import Console
from harness import fetch
from masters import MastersTest
from waiting import wait_for

ADDRESSES = ["127.0.0.%d:3000" % number for number in (11, 12, 13)]
IDS = [digit * 32 for digit in "123"]


class OneMaster(MastersTest):
    """The test writes the rosters itself, because a real store passes through most states quickly."""

    def setUp(self):
        self.secret = Secret()
        self.revision = 0
        self.cluster = self.new_cluster(subvolumes=1, master_options=self.secret.options,
                                        volume_options=self.secret.options)

    def store_roster(self, *extras, **fields):
        """Stores a roster with one machine for each of `extras`, which are further members of its entry."""
        columns = zip(IDS, ADDRESSES, self.cluster.names(), extras)
        machines = [{"id": machine_id, "address": address, "volumes": volume, **extra}
                    for machine_id, address, volume, extra in columns]
        # The PUT must name the log and the revision of the stored roster, or 0 for both if there is none.
        target = "/admin/machines?log=%d&revision=%d" % (self.revision > 0, self.revision)
        self.revision += 1
        roster = {"store": "f" * 32, "log": 1, "revision": self.revision, "mode": "single", "replicas": 3,
                  "founder": IDS[0], "machines": machines, **fields}
        headers = self.secret.sign("PUT", self.cluster.master.address, target, {})
        self.expect(fetch("PUT", self.cluster.url + target, json.dumps(roster).encode(), headers), 204)

    def status(self):
        """Returns the text of `larder status`. Callers wait for it to change, so any exit status will do."""
        return self.cluster.run_larder("status", "--secret", self.secret.path, exit_status=ANY).stdout

    def await_phrases(self, *phrases):
        return await_status(self.status, *phrases)

    def await_metrics(self, *, wanted, ready):
        def metrics():
            return failover_metrics(fetch("GET", self.cluster.url + "/admin/metrics").body)
        wait_for(f"the failover metrics are {wanted=} and {ready=}", lambda: metrics() == (wanted, ready))

    def test_each_state_has_its_advice(self):
        first, second, third = ADDRESSES

        # The status of a single machine does not mention availability.
        self.assertNotIn("availability", self.status())
        self.store_roster({"volumes": ",".join(self.cluster.names()), "no_etcd": "etcd is missing"},
                          failover=True)
        self.assertNotRegex(self.status(), "availability|MACHINE|etcd")

        # Two machines are too few for failover.
        self.store_roster({"volumes": ",".join(self.cluster.names()[::2])}, {}, failover=True)
        text = self.await_phrases(f"\navailability: the store stops if {first} fails\n",
                                  f"\n  Only {first} serves clients.\n", "needs a third machine")
        # Each row of the table of machines has the address, the master's role and the state of etcd.
        self.assertRegex(text, rf"\n{first} +single +none\n{second} +none +none\n")

        # Failover has not been chosen yet, or is turned off.
        self.store_roster({}, {})
        self.await_phrases("The volumes on 127.0.0.1 belong to an older release",
                           "'larder server --failover' once")
        self.await_metrics(wanted=0, ready=0)
        self.store_roster({}, {}, {}, failover=False)
        self.await_phrases("Failover is turned off")

        # Failover is wanted, but something prevents it.
        self.store_roster({}, {"no_etcd": "etcd is missing; install it"}, {"no_master": "its port is in use"},
                          failover=True, failure="a port is blocked")
        self.await_phrases("ready\n", f"{second} cannot run etcd: etcd is missing; install it.\n",
                           f"{third} cannot run a master: its port is in use.\n",
                           "will be repeated: a port is blocked.\n")
        self.await_metrics(wanted=1, ready=0)
        with Console(self.cluster, "--secret", self.secret.path) as console:
            console.wait_for_text(f"The store stops if {first} fails.")
            console.wait_for_text(f"{second} cannot run etcd")

        # The cluster is forming, is dissolving, or lacks a machine, whose volume is down.
        self.store_roster({}, {}, {}, failover=True, mode="forming", seats=IDS)
        self.assertRegex(self.await_phrases("forming a cluster"), rf"\n{third} +none +starting\n")
        self.store_roster({}, {"stopped": True}, {}, failover=False, mode="dissolving", seats=IDS)
        self.await_phrases(f"dissolving, and waits for the master on {third} to stop")
        self.store_roster({}, {}, {}, failover=True)
        self.cluster.volumes[2].kill()
        self.await_phrases(f"the store stops if {first} or {second} fails",
                           f"Start {third}, or replace a lost machine")


class HandMadeCluster(MastersTest):
    """The masters and etcd are started without `larder server`, so there is no roster."""

    def test_what_can_be_known_without_a_roster(self):
        cluster = self.new_masters(masters=2, etcds=1, volumes=1)

        def status():
            return cluster.run_larder("status", exit_status=ANY).stdout

        text = await_status(status, "availability: another master can take over, but",
                            "1 of the 1 members of etcd in --cluster is healthy", "etcd needs three members")
        self.assertNotIn("MACHINE", text)

        cluster.masters[1].stop()
        await_status(status, "the store stops if its only master with the index fails",
                     "No other master is known to be running")

        cluster.masters[1].argv.append("--protect")
        cluster.masters[1].start()
        await_status(status, "the masters' options differ: ", "--protect")

        cluster.etcds[0].kill()
        text = await_status(status, "reaches no quorum", "majority of etcd's nodes")
        self.assertNotIn("--sole-master", text)
