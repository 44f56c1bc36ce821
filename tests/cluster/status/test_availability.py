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

ADDRESSES = ["127.0.0.11:3000", "127.0.0.12:3000", "127.0.0.13:3000"]
FIRST, SECOND, THIRD = ADDRESSES
IDS = ["1" * 32, "2" * 32, "3" * 32]
PLAIN = {}  # A machine whose entry has only its ID, its address and one volume.


class OneMaster(MastersTest):
    """The test writes the rosters itself, because a real store passes through most states quickly."""

    def setUp(self):
        """Starts a master with three volumes, and no roster."""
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
        log = 1 if self.revision else 0
        target = f"/admin/machines?log={log}&revision={self.revision}"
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

    def test_the_status_of_a_single_machine_does_not_mention_availability(self):
        self.assertNotIn("availability", self.status())

        all_volumes = ",".join(self.cluster.names())
        self.store_roster({"volumes": all_volumes, "no_etcd": "etcd is missing"}, failover=True)

        self.assertNotRegex(self.status(), "availability|MACHINE|etcd")

    def test_two_machines_get_the_advice_that_fits_their_latest_roster(self):
        first_volume, _, third_volume = self.cluster.names()

        self.store_roster({"volumes": f"{first_volume},{third_volume}"}, PLAIN, failover=True)

        text = self.await_phrases(f"\navailability: the store stops if {FIRST} fails\n",
                                  f"\n  Only {FIRST} serves clients.\n", "needs a third machine")
        # Each row of the table of machines has the address, the master's role and the state of etcd.
        self.assertRegex(text, rf"\n{FIRST} +single +none\n{SECOND} +none +none\n")

        # A later roster has not chosen failover. The advice and the metrics follow it.
        self.store_roster(PLAIN, PLAIN)  # The third volume belongs to no machine of the roster.

        self.await_phrases("The volumes on 127.0.0.1 do not belong to 'larder server'",
                           "'larder server --failover' once")
        self.await_metrics(wanted=0, ready=0)

    def test_the_status_says_that_failover_is_turned_off(self):
        self.store_roster(PLAIN, PLAIN, PLAIN, failover=False)

        self.await_phrases("Failover is turned off")

    def test_everything_that_prevents_failover_is_named(self):
        self.store_roster(PLAIN, {"no_etcd": "etcd is missing; install it"},
                          {"no_master": "its port is in use"}, failover=True, failure="a port is blocked")

        self.await_phrases("ready\n", f"{SECOND} cannot run etcd: etcd is missing; install it.\n",
                           f"{THIRD} cannot run a master: its port is in use.\n",
                           "will be repeated: a port is blocked.\n")
        self.await_metrics(wanted=1, ready=0)
        with Console(self.cluster, "--secret", self.secret.path) as console:
            console.wait_for_text(f"The store stops if {FIRST} fails.")
            console.wait_for_text(f"{SECOND} cannot run etcd")

    def test_the_status_follows_a_cluster_that_forms_and_dissolves(self):
        self.store_roster(PLAIN, PLAIN, PLAIN, failover=True, mode="forming", seats=IDS)
        text = self.await_phrases("forming a cluster")
        self.assertRegex(text, rf"\n{THIRD} +none +starting\n")

        self.store_roster(PLAIN, {"stopped": True}, PLAIN, failover=False, mode="dissolving", seats=IDS)
        self.await_phrases(f"dissolving, and waits for the master on {THIRD} to stop")

        # The store has a single master again. A machine whose volume is down counts as missing.
        self.store_roster(PLAIN, PLAIN, PLAIN, failover=True)
        self.cluster.volumes[2].kill()
        self.await_phrases(f"the store stops if {FIRST} or {SECOND} fails",
                           f"Start {THIRD}, or replace a lost machine")


class HandMadeCluster(MastersTest):
    """The masters and etcd are started without `larder server`, so there is no roster."""

    def setUp(self):
        self.cluster = self.new_masters(masters=2, etcds=1, volumes=1)
        self.follower = self.cluster.masters[1]

    def status(self):
        return self.cluster.run_larder("status", exit_status=ANY).stdout

    def test_a_single_member_of_etcd_is_too_few(self):
        text = await_status(self.status, "availability: another master can take over, but",
                            "1 of the 1 members of etcd in --cluster is healthy", "etcd needs three members")

        self.assertNotIn("MACHINE", text)  # Without a roster, there is no table of machines.

    def test_a_follower_that_stops_and_returns_with_other_options_is_noticed(self):
        await_status(self.status, "availability: another master can take over, but")

        self.follower.stop()

        await_status(self.status, "the store stops if its only master with the index fails",
                     "No other master is known to be running")

        # It returns with another option.
        self.follower.argv.append("--protect")
        self.follower.start()
        await_status(self.status, "the masters' options differ: ", "--protect")

    def test_the_loss_of_etcd_is_reported_without_advising_sole_master(self):
        await_status(self.status, "1 of the 1 members of etcd in --cluster is healthy")

        self.cluster.etcds[0].kill()

        text = await_status(self.status, "reaches no quorum", "majority of etcd's nodes")
        self.assertNotIn("--sole-master", text)

        # The status recovers with etcd. Without etcd, a commit could also keep the leader from stopping.
        self.cluster.etcds[0].start()
        await_status(self.status, "1 of the 1 members of etcd in --cluster is healthy")
