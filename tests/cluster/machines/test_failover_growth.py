"""A store of `larder server` forms a cluster when it has three machines, and dissolves it again.

found_store() creates a store on a machine's disk "a", and join() adds a machine. Machine N is storeN at 10.9.0.N,
with its master on port 3000 and its first volume on 3001. parts() names the programs that a machine runs,
with each volume server under the name of its disk. The roster is the store's list of its machines. A machine
has a seat if it runs one of the three members of etcd. await_sole() waits until its first argument has the
only master.

`self.stored` has the objects that the store must have. assert_serves() writes one more object through a
machine, and reads them all back. give_etcd() makes a machine find a shell script, or nothing, as its etcd.
`machine.more` has further options for a machine's master and volume servers.
"""
import signal

from command_runner import ANY, FAILURE, run_command
from failover import ETCD, FailoverTest, roster, seats, status
from harness import fetch
from supervised import objects
from timing import no_stalls, racing
from waiting import wait_for


def await_replica_count(count, *machines):
    for machine in machines:
        wait_for(f"the master on {machine.host} keeps {count} replicas",
                 lambda machine=machine: status(machine).get("replicas") == count,
                 every=0.1, ignoring=OSError)


class Growth(FailoverTest):
    def test_from_one_machine_to_four(self):
        first, second, third, fourth = machines = self.new_hosts(4)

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
        self.assertEqual([first.record()["format"], second.record()["format"]], [1, 1])

        # The third machine completes the cluster. The fourth gets a master, but no member of etcd.
        self.join(third, first)
        self.await_cluster(first, second, third)
        self.join(fourth, second)
        self.await_cluster(*machines)
        # The permission "admin" does not allow managing access keys, so the first access key must stay.
        fourth.run_larder("key", "add", "monitor", "--permissions", "admin")
        self.assertIn("last access key that can manage",
                      fourth.run_larder("key", "remove", "admin", exit_status=1).stderr)
        self.assertEqual(["etcd" in machine.parts() for machine in machines], [True, True, True, False])

        # Every machine serves both APIs and the console, with the first machine's --no-overwrite.
        for machine in machines:
            self.assert_serves(machine)
            self.assertEqual(self.expect(machine.s3().get("/photos/0"), 200).body, self.stored["/photos/0"])
            self.expect(machine.request("PUT", "/photos/0", b"other"), 403)
            wait_for("the console responds",
                     lambda host=machine.host: fetch("GET", f"https://{host}:3080/").status < 500,
                     every=0.1, ignoring=OSError)
            self.assertEqual(machine.record()["format"], 2)  # This is members.json in a cluster.

    def test_etcd_admits_only_the_machines(self):
        first = self.start_cluster()[0]
        security = first.home / "security"
        # 2998 is etcd's port for clients.
        curl = [*first.prefix, "curl", "-sk", "-o", "/dev/null", "-w", "%{http_code}",
                "https://10.9.0.2:2998/version"]
        self.assertEqual(run_command(*curl, "--cert", security / "etcd.pem").stdout, "200")

        # Without that certificate, there is no HTTP response.
        for options in ([], ["--cert", security / "server.pem"]):
            self.assertEqual(run_command(*curl, *options, exit_status=FAILURE).stdout, "000")

    def test_options_belong_to_the_store(self):
        first, second, third = self.new_hosts(3)
        first.more["master"] = ["--protect", "--cors=https://app.example", "--repair-share=50"]
        self.start_cluster(first, second, third)
        self.assertEqual(roster(third)["options"],
                         {"protect": "true", "cors": "https://app.example", "repair-share": "50",
                          "client-keys": "true"})

        # Leaving an option out changes nothing, and a mistake stays on its machine.
        first.more["master"] = []
        first.restart("a")
        third.stop()
        third.more["master"] = ["--cors=not an origin"]
        self.assertIn("--cors", third.run("a", status=2))

        # New values on one machine reach all of them.
        third.more["master"] = ["--cors="]
        third.run("a", "--setup-only", "--replicas", "2")
        third.start("a", "--name", "store.example")
        await_replica_count(2, first, second, third)
        self.await_cluster(first, second, third)
        self.assertEqual(roster(first)["options"],
                         {"protect": "true", "cors": "", "name": "store.example", "repair-share": "50",
                          "client-keys": "true"})
        # --protect, which requires an UNLINK before a DELETE, is still in effect.
        self.expect(second.request("DELETE", "/photos/0"), 403)

        def is_certified(machine):
            curl = run_command(*first.prefix, "curl", "-s", "--cacert", first.home / "security/ca.pem",
                               "--resolve", f"store.example:3000:{machine.host}",
                               "https://store.example:3000/admin/health", exit_status=ANY)
            return curl.exit_status == 0

        for machine in (first, second, third):
            wait_for("the certificate has the name", lambda machine=machine: is_certified(machine), every=0.1)

        # A later choice on another machine wins.
        second.restart("a", "--replicas", "3")
        await_replica_count(3, first, second, third)

    def test_a_crash_at_any_step_of_forming(self):
        first, second, third = machines = self.new_hosts(3)
        self.found_store(first)
        self.stored = self.fill(first, objects(5))
        self.join(second, first)
        for machine in machines:
            machine.more["master"] = ["--session-ttl=3s"]
        self.copy_token(first, third)
        third.launch("--token", "token", "a")
        third.home = third / "a"

        # At each step, the machine that has just taken it is killed and restarted.
        steps = [(first, lambda: roster(first)["mode"] != "single"),  # Forming has begun.
                 (third, lambda: (third / "a/etcd").exists()),  # A member of etcd has started.
                 (first, lambda: roster(first)["mode"] == "cluster"),  # All three members are healthy.
                 (second, lambda: (second / "a/index").exists())]  # A follower has started.
        for machine, has_happened in steps:
            wait_for("the next step is taken", has_happened, every=0.005)
            machine.stop(signal.SIGKILL)
            machine.launch("a", "--listen", "0.0.0.0")

        for machine in machines:
            machine.await_banner()
        self.await_cluster(*machines)
        self.assert_serves(third)


class Shrinking(FailoverTest):
    def test_removing_the_first_machine(self):
        first, second, third = self.start_cluster()
        second.restart("a", "--replicas", "2")
        await_replica_count(2, first, second, third)
        self.await_cluster(first, second, third)

        # Without the first machine's volume, two machines are left, and the cluster dissolves.
        second.run_larder("drain", "--wait", "10.9.0.1:3001")
        second.run_larder("remove-volume", "10.9.0.1:3001")
        self.await_sole(second, first, third)
        self.assertEqual(len(roster(second)["machines"]), 2)
        self.assert_serves(second)
        self.assertIn("10.9.0.2", third.run_larder("status", exit_status=ANY).stdout)

    def test_no_failover_is_remembered(self):
        first, second, third = machines = self.start_cluster()
        third.restart("a", "--no-failover")
        self.await_sole(first, second, third)
        self.assert_serves(first)
        self.assertEqual(first.record()["format"], 1)  # Earlier releases can read members.json again.

        # A start without the option does not turn failover on again.
        third.restart("a")
        self.assertEqual((roster(third)["failover"], roster(third)["mode"]), (False, "single"))

        # With --failover, the cluster forms again. An index that was set aside earlier is kept.
        (third / "a/index.old").mkdir(exist_ok=True)
        (third / "a/index.old/earlier").touch()
        second.stop()
        self.assert_refused(second, ["--failover", "off", "a"], "takes no value", status=2)
        second.run("a", "--failover", "--setup-only")
        second.start("a")
        self.await_cluster(*machines)
        self.assert_serves(third)
        self.assertTrue((third / "a/index.old").exists())
        self.assertTrue(list(third.top.glob("a/index.old-*/earlier")))


class WithoutEtcd(FailoverTest):
    def test_etcd_is_installed_later(self):
        first, second, third = machines = self.new_hosts(3)
        self.give_etcd(third, None)
        self.found_store(first)
        self.stored = self.fill(first, objects(2))
        self.join(second, first)
        self.join(third, first)

        # The status says that etcd is missing, or too old, and the store keeps its single master.
        wait_for("the status names the cause",
                 lambda: "install the package etcd-server" in first.run_larder("status",
                                                                               exit_status=ANY).stdout,
                 every=0.1)
        self.give_etcd(third, "echo etcd Version: 3.3.25")
        wait_for("the status advises a later release than the package's",
                 lambda: "but 3.3.25; download a later release" in first.run_larder("status",
                                                                                    exit_status=ANY).stdout,
                 every=0.1)
        self.await_sole(first, second, third)

        # The cluster forms as soon as a suitable etcd appears, without a restart.
        self.give_etcd(third, f'exec {ETCD} "$@"')
        self.await_cluster(*machines)
        self.assert_serves(third)

    @no_stalls
    def test_a_firewall_blocks_etcd(self):
        """The first attempt is given up after a minute. The next uses a machine that has joined since."""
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

        # The attempt alone takes a minute.
        wait_for("the attempt is given up", lambda: roster(first).get("failure"), within=180, every=0.5)
        self.assertIn("etcd on 10.9.0.3 does not respond", first.run_larder("status", exit_status=ANY).stdout)
        self.await_sole(first, second, third)
        self.assert_serves(first)

        third.stop()
        self.join(fourth, first)
        first.restart("a")
        self.await_cluster(first, second, fourth)
        self.assertEqual(seats(first), ["10.9.0.1", "10.9.0.2", "10.9.0.4"])
