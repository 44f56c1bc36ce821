"""`larder status`, the console and the metrics say which machines serve, and which failure would stop
the store."""
import json

from access import Secret
from availability import await_status, failover_metrics
from console import Console
from harness import fetch
from masters import MastersTest
from waiting import wait_for

ADDRESSES = ["127.0.0.%d:3000" % number for number in (11, 12, 13)]
IDS = [digit * 32 for digit in "123"]


class OneMaster(MastersTest):
    """The test writes the rosters itself, because a real store passes through most states quickly."""

    def setUp(self):
        self.secret, self.revision = Secret(), 0
        self.cluster = self.new_cluster(subvolumes=1, master_options=self.secret.options,
                                        volume_options=self.secret.options)

    def store_roster(self, *extras, **fields):
        """There is one machine for each of `extras`, which are further members of its entry."""
        machines = [{"id": id, "address": address, "volumes": volume, **extra}
                    for id, address, volume, extra in zip(IDS, ADDRESSES, self.cluster.names(), extras)]
        target = "/admin/machines?log=%d&revision=%d" % (self.revision > 0, self.revision)
        self.revision += 1
        roster = {"store": "f" * 32, "log": 1, "revision": self.revision, "mode": "single", "replicas": 3,
                  "founder": IDS[0], "machines": machines, **fields}
        headers = self.secret.sign("PUT", self.cluster.master.address, target, {})
        self.expect(fetch("PUT", self.cluster.url + target, json.dumps(roster).encode(), headers), 204)

    def status(self):
        return self.cluster.larder("status", "--secret", self.secret.path).stdout.decode()

    def says(self, *phrases):
        return await_status(self.status, *phrases)

    def await_metrics(self, *values):
        wait_for(f"the metrics are {values}",
                 lambda: failover_metrics(fetch("GET", self.cluster.url + "/admin/metrics").body) == values)

    def test_each_state_has_its_advice(self):
        first, second, third = ADDRESSES
        self.assertNotIn("availability", self.status())
        self.store_roster({"volumes": ",".join(self.cluster.names()), "no_etcd": "etcd is missing"},
                          failover=True)
        self.assertNotRegex(self.status(), "availability|MACHINE|etcd")

        self.store_roster({"volumes": ",".join(self.cluster.names()[::2])}, {}, failover=True)
        text = self.says(f"\navailability: the store stops if {first} fails\n",
                         f"\n  Only {first} serves clients.\n", "needs a third machine")
        self.assertRegex(text, rf"\n{first} +single +none\n{second} +none +none\n")

        self.store_roster({}, {})
        self.says("The volumes on 127.0.0.1 belong to an older release", "'larder server --failover' once")
        self.await_metrics(0, 0)
        self.store_roster({}, {}, {}, failover=False)
        self.says("Failover is turned off")

        self.store_roster({}, {"no_etcd": "etcd is missing; install it"}, {"no_master": "its port is in use"},
                          failover=True, failure="a port is blocked")
        self.says("ready\n", f"{second} cannot run etcd: etcd is missing; install it.\n",
                  f"{third} cannot run a master: its port is in use.\n",
                  "will be repeated: a port is blocked.\n")
        self.await_metrics(1, 0)
        with Console(self.cluster, "--secret", self.secret.path) as console:
            console.shows(f"The store stops if {first} fails.")
            console.shows(f"{second} cannot run etcd")

        self.store_roster({}, {}, {}, failover=True, mode="forming", seats=IDS)
        self.assertRegex(self.says("forming a cluster"), rf"\n{third} +none +starting\n")
        self.store_roster({}, {"stopped": True}, {}, failover=False, mode="dissolving", seats=IDS)
        self.says(f"dissolving, and waits for the master on {third} to stop")
        self.store_roster({}, {}, {}, failover=True)
        self.cluster.volumes[2].kill()
        self.says(f"the store stops if {first} or {second} fails",
                  f"Start {third}, or replace a lost machine")


class HandMadeCluster(MastersTest):
    def test_what_can_be_known_without_a_roster(self):
        c = self.new_masters(masters=2, etcds=1, volumes=1)

        def status():
            return c.larder("status").stdout.decode()
        text = await_status(status, "availability: another master can take over, but",
                            "1 of the 1 members of etcd in --cluster is healthy", "etcd needs three members")
        self.assertNotIn("MACHINE", text)
        c.masters[1].stop()
        await_status(status, "the store stops if its only master with the index fails",
                     "No other master is known to be running")
        c.masters[1].argv.append("--protect")
        c.masters[1].start()
        await_status(status, "the masters' options differ: ", "--protect")
        c.etcds[0].kill()
        text = await_status(status, "reaches no quorum", "majority of etcd's nodes")
        self.assertNotIn("--sole-master", text)
