"""A store of `larder server` forms a cluster when it has three machines, and dissolves it again.

found_store() creates a store on a machine's disk "a", join() adds a machine, and start_cluster() does both
for three machines. Machine N is storeN at 10.9.0.N, with its master on port 3000 and its first volume on
3001. parts() names the programs that a machine runs, with each volume server under the name of its disk.
await_sole() waits until its first argument has the only master.

The roster is the store's list of its machines. A machine has a seat if it runs one of the three members of
etcd. `self.stored` has the objects that the store must have. assert_serves() writes one more object through a
machine, and reads them all back. give_etcd() makes a machine find a shell script, or nothing, as its etcd.
`machine.more` has further options for a machine's master and volume servers.
"""
import signal
from functools import partial

from command_runner import ANY, FAILURE, run_command
from failover import ETCD, FailoverTest, roster, seats, status
from harness import fetch
from supervised import objects
from timing import no_stalls, racing
from waiting import wait_for

# The formats of a machine's members.json, which record() returns.
FORMAT_OF_EARLIER_RELEASES = 1
CLUSTER_FORMAT = 2


def await_replica_setting(*machines, replicas):
    def has_setting(machine):
        return status(machine).get("replicas") == replicas

    for machine in machines:
        wait_for(f"the master on {machine.host} keeps {replicas} replicas", partial(has_setting, machine),
                 every=0.1, ignoring=OSError)


def status_text(machine):
    return machine.run_larder("status", exit_status=ANY).stdout


def console_responds(machine):
    return fetch("GET", f"https://{machine.host}:3080/").status < 500


class Growth(FailoverTest):
    def test_a_store_grows_from_one_machine_to_four(self):
        machines = self.new_hosts(4)
        first, second, third, fourth = machines

        # A single machine never calls etcd. A variable for etcd must not disturb the cluster later.
        self.give_etcd(first, f'echo "$1" >>{first.root}/calls; exec {ETCD} "$@"')
        first.env.append("ETCD_NAME=from-the-environment")
        self.found_store(first, "--no-overwrite")
        self.stored = self.fill(first, objects(5))
        self.assertFalse((first.root / "calls").exists())

        # The second machine runs only its volume, and the records keep the format of earlier releases.
        self.join(second, first)
        self.assertEqual(set(second.parts()), {"a"})
        self.assertNotIn("etcd", first.parts())
        self.assertEqual(first.record()["format"], FORMAT_OF_EARLIER_RELEASES)
        self.assertEqual(second.record()["format"], FORMAT_OF_EARLIER_RELEASES)

        # The third machine completes the cluster.
        self.join(third, first)
        self.await_cluster(first, second, third)

        # The fourth gets a master, but no member of etcd.
        self.join(fourth, second)
        self.await_cluster(*machines)
        for machine in (first, second, third):
            self.assertIn("etcd", machine.parts())
        self.assertNotIn("etcd", fourth.parts())

        # It manages access keys. The permission "admin" does not allow that, so the store's first access
        # key, which is named "admin", must stay.
        fourth.run_larder("key", "add", "monitor", "--permissions", "admin")
        refusal = fourth.run_larder("key", "remove", "admin", exit_status=1)
        self.assertIn("last access key that can manage", refusal.stderr)

        # Every machine serves both APIs and the console, with the first machine's --no-overwrite.
        for machine in machines:
            self.assert_serves(machine)
            download = self.expect(machine.s3().get("/photos/0"), 200)
            self.assertEqual(download.body, self.stored["/photos/0"])
            self.expect(machine.request("PUT", "/photos/0", b"other"), 403)
            wait_for("the console responds", partial(console_responds, machine), every=0.1, ignoring=OSError)
            self.assertEqual(machine.record()["format"], CLUSTER_FORMAT)

    def test_etcd_admits_only_the_machines(self):
        first, _, _ = self.start_cluster()
        security = first.home / "security"

        def http_status_from_etcd(*curl_options, exit_status=0):
            """Asks the second machine's etcd, on its port for clients. "000" means no HTTP response."""
            curl = run_command(*first.prefix, "curl", "-sk", "-o", "/dev/null", "-w", "%{http_code}",
                               "https://10.9.0.2:2998/version", *curl_options, exit_status=exit_status)
            return curl.stdout

        self.assertEqual(http_status_from_etcd("--cert", security / "etcd.pem"), "200")
        self.assertEqual(http_status_from_etcd("--cert", security / "server.pem", exit_status=FAILURE), "000")
        self.assertEqual(http_status_from_etcd(exit_status=FAILURE), "000")

    def test_options_belong_to_the_store(self):
        first, second, third = self.new_hosts(3)

        # The first machine's options reach the others through the roster.
        first.more["master"] = ["--protect", "--cors=https://app.example", "--repair-share=50"]
        self.start_cluster(first, second, third)
        self.assertEqual(roster(third)["options"],
                         {"protect": "true", "cors": "https://app.example", "repair-share": "50",
                          "client-keys": "true"})

        # Deleting the last line of a setting restores its default, and a mistake stays on its machine.
        first.more["master"] = ["--protect", "--cors=https://app.example"]
        first.restart("a")
        third.stop()
        third.more["master"] = ["--cors=not an origin"]
        refusal = third.run("a", status=2)
        self.assertIn("--cors", refusal)

        # New values on one machine reach all of them.
        third.more["master"] = ["--cors="]
        third.run("a", "--setup-only", "--replicas", "2")
        third.start("a", "--name", "store.example")
        await_replica_setting(first, second, third, replicas=2)
        self.await_cluster(first, second, third)
        self.assertEqual(roster(first)["options"],
                         {"protect": "true", "cors": "", "name": "store.example", "client-keys": "true"})
        # --protect, which requires an UNLINK before a DELETE, is still in effect.
        self.expect(second.request("DELETE", "/photos/0"), 403)

        # Each machine's certificate gets the new name.
        def is_certified(machine):
            curl = run_command(*first.prefix, "curl", "-s", "--cacert", first.home / "security/ca.pem",
                               "--resolve", f"store.example:3000:{machine.host}",
                               "https://store.example:3000/admin/health", exit_status=ANY)
            return curl.exit_status == 0

        for machine in (first, second, third):
            wait_for("the certificate has the name", partial(is_certified, machine), every=0.1)

        # A later choice on another machine wins.
        second.restart("a", "--replicas", "3")
        await_replica_setting(first, second, third, replicas=3)

    def test_the_cluster_forms_despite_a_crash_at_each_step(self):
        machines = self.new_hosts(3)
        first, second, third = machines
        self.found_store(first)
        self.stored = self.fill(first, objects(5))
        self.join(second, first)
        for machine in machines:
            machine.more["master"] = ["--session-ttl=3s"]
        self.copy_token(first, third)
        third.launch("--token", "token", "a")
        third.home = third / "a"  # The harness would learn this only from the banner.

        def crash_as_soon_as(machine, step, has_happened):
            wait_for(step, has_happened, every=0.005)
            machine.stop(signal.SIGKILL)
            machine.launch("a", "--listen", "0.0.0.0")

        # At each step, the machine that has just taken it is killed and restarted.
        crash_as_soon_as(first, "forming has begun", lambda: roster(first)["mode"] != "single")
        crash_as_soon_as(third, "a member of etcd has started", (third / "a/etcd").exists)
        crash_as_soon_as(first, "all three members are healthy", lambda: roster(first)["mode"] == "cluster")
        crash_as_soon_as(second, "a follower has started", (second / "a/index").exists)

        for machine in machines:
            machine.await_banner()
        self.await_cluster(*machines)
        self.assert_serves(third)


class Shrinking(FailoverTest):
    def test_removing_the_first_machine_leaves_one_master(self):
        first, second, third = self.start_cluster()

        # With three replicas, none of the three volumes could be drained.
        second.restart("a", "--replicas", "2")
        await_replica_setting(first, second, third, replicas=2)
        self.await_cluster(first, second, third)

        # Without the first machine's volume, two machines are left, and the cluster dissolves.
        second.run_larder("drain", "--wait", "10.9.0.1:3001")
        second.run_larder("remove-volume", "10.9.0.1:3001")
        self.await_sole(second, first, third)
        self.assertEqual(len(roster(second)["machines"]), 2)
        self.assert_serves(second)
        self.assertIn(second.host, status_text(third))

    def test_no_failover_is_remembered_until_failover_is_given(self):
        first, second, third = self.start_cluster()

        # With --no-failover on any machine, the cluster dissolves.
        third.restart("a", "--no-failover")
        self.await_sole(first, second, third)
        self.assert_serves(first)
        self.assertEqual(first.record()["format"], FORMAT_OF_EARLIER_RELEASES)

        # A start without the option does not turn failover on again.
        third.restart("a")
        self.assertIs(roster(third)["failover"], False)
        self.assertEqual(roster(third)["mode"], "single")

        # The third machine gets an index that was set aside earlier, with a file that identifies it.
        (third / "a/index.old").mkdir(exist_ok=True)
        (third / "a/index.old/earlier").touch()

        # "--failover off" is refused, because it would do the opposite of what it says.
        second.stop()
        self.assert_refused(second, ["--failover", "off", "a"], "takes no value", status=2)

        # With --failover, the cluster forms again.
        second.run("a", "--failover", "--setup-only")
        second.start("a")
        self.await_cluster(first, second, third)
        self.assert_serves(third)

        # The third machine has set another index aside, and has kept the earlier one under a new name.
        self.assertTrue((third / "a/index.old").exists())
        self.assertTrue(list(third.top.glob("a/index.old-*/earlier")))


class WithoutEtcd(FailoverTest):
    def test_the_cluster_forms_when_etcd_is_installed_later(self):
        first, second, third = self.new_hosts(3)
        self.give_etcd(third, script=None)
        self.found_store(first)
        self.stored = self.fill(first, objects(2))
        self.join(second, first)
        self.join(third, first)

        # The status says that etcd is missing, or too old, and the store keeps its single master.
        wait_for("the status names the cause",
                 lambda: "install the package etcd-server" in status_text(first), every=0.1)
        self.give_etcd(third, "echo etcd Version: 3.3.25")
        wait_for("the status advises a later release than the package's",
                 lambda: "but 3.3.25; download a later release" in status_text(first), every=0.1)
        self.await_sole(first, second, third)

        # The cluster forms as soon as a suitable etcd appears, without a restart.
        self.give_etcd(third, f'exec {ETCD} "$@"')
        self.await_cluster(first, second, third)
        self.assert_serves(third)

    @no_stalls
    def test_the_cluster_forms_without_a_machine_whose_firewall_blocks_etcd(self):
        first, second, third, fourth = self.new_hosts(4)
        # The third machine drops all packets for etcd's two ports.
        self.inside(third, "nft", "add table inet t;"
                                  "add chain inet t c { type filter hook input priority 0; };"
                                  "add rule inet t c tcp dport 2998-2999 drop")

        self.found_store(first)
        self.stored = self.fill(first, objects(2))
        self.join(second, first)
        with racing():  # The store must serve while it tries to form a cluster.
            self.join(third, first)
        self.assert_serves(first)

        # The store gives up the attempt after a minute, says why, and keeps its single master.
        wait_for("the attempt is given up", lambda: roster(first).get("failure"), within=180, every=0.5)
        self.assertIn("etcd on 10.9.0.3 does not respond", status_text(first))
        self.await_sole(first, second, third)
        self.assert_serves(first)

        # The next attempt uses a machine that has joined since.
        third.stop()
        self.join(fourth, first)
        first.restart("a")
        self.await_cluster(first, second, fourth)
        self.assertEqual(seats(first), [first.host, second.host, fourth.host])
