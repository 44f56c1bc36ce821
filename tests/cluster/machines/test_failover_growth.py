"""A store of `larder server` forms a cluster when it has three machines, and dissolves it again."""
import signal

from failover import ETCD, FailoverTest, roster, seats, status
from harness import fetch
from supervised import objects
from timing import no_stalls, racing
from waiting import wait_for


class Growth(FailoverTest):
    def test_from_one_machine_to_four(self):
        first, second, third, fourth = machines = self.new_hosts(4)
        self.give_etcd(first, f'echo "$1" >>{first.root}/calls; exec {ETCD} "$@"')
        first.env.append("ETCD_NAME=from-the-environment")
        self.found(first, "--no-overwrite")
        self.stored = self.fill(first, objects(5))
        self.assertFalse((first.root / "calls").exists())

        self.join(second, first)
        self.assertEqual(set(second.parts()), {"a"})
        self.assertNotIn("etcd", first.parts())
        self.assertEqual([first.record()["format"], second.record()["format"]], [1, 1])

        self.join(third, first)
        self.await_cluster(first, second, third)
        self.join(fourth, second)
        self.await_cluster(*machines)
        fourth.larder("key", "add", "monitor", "--permissions", "admin")
        self.assertIn("last access key that can manage", fourth.larder("key", "remove", "admin", status=1))
        self.assertEqual(["etcd" in machine.parts() for machine in machines], [True, True, True, False])
        for machine in machines:
            self.assert_serves(machine)
            self.assertEqual(self.expect(machine.s3().get("/photos/0"), 200).body, self.stored["/photos/0"])
            self.expect(machine.request("PUT", "/photos/0", b"other"), 403)
            machine.until("the console responds",
                          lambda host=machine.host: fetch("GET", f"https://{host}:3080/").status < 500)
            self.assertEqual(machine.record()["format"], 2)

    def test_etcd_admits_only_the_machines(self):
        first = self.start_cluster()[0]
        command = ["curl", "-sk", "-o", "/dev/null", "-w", "%{http_code}", "https://10.9.0.2:2998/version"]
        self.assertEqual(self.inside(first, *command, "--cert", first.home / "security/etcd.pem"), "200")
        for options in ("", f"--cert {first.home}/security/server.pem"):
            self.assertEqual(self.inside(first, "sh", "-c", f'"$@" {options}; true', "-", *command), "000")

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
        third.more["master"] = ["--cors="]
        third.run("a", "--setup-only", "--replicas", "2")
        third.start("a", "--name", "store.example")
        for machine in (first, second, third):
            machine.until("the master has the new options", lambda m=machine: status(m).get("replicas") == 2)
        self.await_cluster(first, second, third)
        self.assertEqual(roster(first)["options"],
                         {"protect": "true", "cors": "", "name": "store.example", "repair-share": "50",
                          "client-keys": "true"})
        self.expect(second.request("DELETE", "/photos/0"), 403)
        curl = f"curl -s --cacert {first.home}/security/ca.pem https://store.example:3000/admin/health"
        for machine in (first, second, third):
            machine.until("the certificate has the name", lambda host=machine.host: "yes" in self.inside(
                first, "sh", "-c", f"{curl} --resolve store.example:3000:{host} && echo yes; true"))

        second.restart("a", "--replicas", "3")
        for machine in (first, second, third):
            machine.until("the later choice wins", lambda m=machine: status(m).get("replicas") == 3)

    def test_a_crash_at_any_step_of_forming(self):
        first, second, third = machines = self.new_hosts(3)
        self.found(first)
        self.stored = self.fill(first, objects(5))
        self.join(second, first)
        for machine in machines:
            machine.more["master"] = ["--session-ttl=3s"]
        self.copy_token(first, third)
        third.launch("--token", "token", "a")
        third.home = third / "a"

        # At each step, the machine that has just taken it is killed and restarted.
        steps = [(first, lambda: roster(first)["mode"] != "single"),
                 (third, lambda: (third / "a/etcd").exists()),
                 (first, lambda: roster(first)["mode"] == "cluster"),
                 (second, lambda: (second / "a/index").exists())]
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
        for machine in (first, second, third):
            machine.until("the master keeps two replicas", lambda m=machine: status(m).get("replicas") == 2)
        self.await_cluster(first, second, third)
        second.larder("drain", "--wait", "10.9.0.1:3001")
        second.larder("remove-volume", "10.9.0.1:3001")
        self.await_sole(second, first, third)
        self.assertEqual(len(roster(second)["machines"]), 2)
        self.assert_serves(second)
        self.assertIn("10.9.0.2", third.larder("status", status=None))

    def test_no_failover_is_remembered(self):
        first, second, third = machines = self.start_cluster()
        third.restart("a", "--no-failover")
        self.await_sole(first, second, third)
        self.assert_serves(first)
        self.assertEqual(first.record()["format"], 1)
        third.restart("a")
        self.assertEqual((roster(third)["failover"], roster(third)["mode"]), (False, "single"))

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
        self.found(first)
        self.stored = self.fill(first, objects(2))
        self.join(second, first)
        self.join(third, first)

        # The status says that etcd is missing, or too old, and the store keeps its single master.
        first.until("the status names the cause",
                    lambda: "install the package etcd-server" in first.larder("status", status=None))
        self.give_etcd(third, "echo etcd Version: 3.3.25")
        first.until("the status advises a later release than the package's",
                    lambda: "but 3.3.25; download a later release" in first.larder("status", status=None))
        self.await_sole(first, second, third)

        # The cluster forms as soon as a suitable etcd appears, without a restart.
        self.give_etcd(third, f'exec {ETCD} "$@"')
        self.await_cluster(*machines)
        self.assert_serves(third)

    @no_stalls
    def test_a_firewall_blocks_etcd(self):
        """The first attempt is given up after a minute. The next uses a machine that has joined since."""
        first, second, third, fourth = self.new_hosts(4)
        self.inside(third, "nft", "add table inet t;"
                                  "add chain inet t c { type filter hook input priority 0; };"
                                  "add rule inet t c tcp dport 2998-2999 drop")
        self.found(first)
        self.stored = self.fill(first, objects(2))
        self.join(second, first)
        with racing():  # The store must serve while it tries to form a cluster.
            self.join(third, first)
        self.assert_serves(first)
        wait_for("the attempt is given up", lambda: roster(first).get("failure"), within=180, every=0.5)
        self.assertIn("etcd on 10.9.0.3 does not respond", first.larder("status", status=None))
        self.await_sole(first, second, third)
        self.assert_serves(first)

        third.stop()
        self.join(fourth, first)
        first.restart("a")
        self.await_cluster(first, second, fourth)
        self.assertEqual(seats(first), ["10.9.0.1", "10.9.0.2", "10.9.0.4"])
