"""With --machines, all machines start with the same command, in any order."""
import http.client
import json
import ssl
import subprocess

from failover import FailoverTest, status
from harness import SLOW
from supervised import objects, snapshot, wipe
from timing import real_timeouts

SECRET = "0123456789abcdef" * 4 + "\n"
MACHINES = "10.9.0.3,10.9.0.1, 10.9.0.2:3000"
COMMAND = ["--machines", MACHINES, "--secret", "secret", "--root-user", "root",
           "--root-password-file", "password", "--buckets", "invoices", "a", "b"]


class SameCommand(FailoverTest):
    def prepared_hosts(self, count):
        machines = self.new_hosts(count)
        for machine in machines:
            (machine / "secret").write_text(SECRET)
            (machine / "password").write_text("a-long-password\n")
        self.stored = {}
        return machines

    def start_all(self, machines, *command):
        for machine in machines:
            machine.launch(*command)
        for machine in machines:
            machine.await_banner()
        self.await_cluster(*machines)

    def assert_waits(self, machine, text):
        machine.await_output(text)
        self.assertFalse((machine / "a/members.json").exists())
        connection = http.client.HTTPSConnection(machine.host, 3000, timeout=20 * SLOW,
                                                 context=ssl._create_unverified_context())
        self.addCleanup(connection.close)
        connection.request("GET", "/admin/ready")
        response = connection.getresponse()
        self.assertEqual((response.status, b"no store yet" in response.read()), (503, True))

    @real_timeouts
    def test_founding_and_refilling(self):
        first, second, third = machines = self.prepared_hosts(3)

        # A machine that is silent, or has another secret or another list, may have a store.
        first.launch(*COMMAND)
        second.launch(*COMMAND)
        self.assert_waits(first, "waiting for 10.9.0.3:3000")
        (third / "other").write_text(SECRET.upper())
        third.launch(*COMMAND, "--secret", "other")
        self.assert_waits(first, "this cluster secret. Check that all machines have the same --secret")
        third.stop()
        third.launch(*COMMAND, "--machines", "10.9.0.9")
        self.assert_waits(first, "was given other options")
        self.assert_waits(second, "was given other options")
        third.stop()

        # The first machine has disks for two replicas, but accepts no write without the cluster.
        self.give_etcd(third, 'case $1 in --version) echo "etcd Version: 3.5.0";; *) exit 1;; esac')
        third.launch(*COMMAND)
        first.home = first / "a"  # Its banner comes only after it has waited for the store to be ready.
        first.until("it has created the store", lambda: first.read_settings() or True)
        first.until("its master responds", lambda: status(first))
        first.until("all volumes are up", lambda: [v["state"] for v in first.volumes()] == ["up"] * 6)
        self.assertFalse(status(first)["ready"])
        self.assertIn(b"waiting for three machines", self.expect(first.request("PUT", "/k", b"v"), 503).body)
        third.stop()
        third.env = []
        third.start(*COMMAND)
        for machine in first, second:
            machine.await_banner()
        self.await_cluster(*machines)
        self.assertEqual(status(third)["replicas"], 3)
        self.assertIn(b"invoices", self.soon(lambda: second.s3().get("/"), 200).body)
        self.stored = self.fill(second, objects(8))
        store = first.record()["store"]

        # The machine that created the store loses all its disks, and the state file notices.
        guarded = [*COMMAND, "--state-file", first.root / "has-store"]
        first.restart(*guarded)
        first.stop()
        for disk in "ab":
            wipe(first / disk)
        self.assert_refused(first, guarded, "refill new disks from the other machines")
        self.assert_refused(first, [*guarded, "--replace", "a"], "this machine has had a store")

        # While the others are down, it creates no second store. When they return, it refills.
        second.stop()
        third.stop()
        first.launch(*COMMAND)
        self.assert_waits(first, "waiting for 10.9.0.2:3000")
        second.launch(*COMMAND)
        third.launch(*COMMAND)
        self.assertIn("is refilled from the other machines", first.await_banner())
        for machine in second, third:
            machine.await_banner()
        self.await_cluster(*machines)
        self.assertEqual(first.record()["store"], store)
        first.until("it has a replica of every object", lambda: set(self.stored)
                    == first.holds("a", self.stored) | first.holds("b", self.stored))
        third.stop()
        self.assert_serves(first)

    @real_timeouts
    def test_a_store_of_one_machine_grows(self):
        machines = self.prepared_hosts(3)
        common = ["--secret", "secret", "a"]
        for machine in machines[1:]:
            machine.env = ["MINIO_ROOT_USER=minioadmin", "MINIO_ROOT_PASSWORD=minioadmin"]
        self.assertIn("has created a new store", machines[0].start("--machines", "10.9.0.1", *common))
        self.stored = self.fill(machines[0], objects(3))
        machines[0].stop()
        self.start_all(machines, "--machines", MACHINES, *common)
        self.assert_serves(machines[2])
        self.assertIn("the store was not created with them", machines[2].output())
        self.assertNotIn("minioadmin", machines[0].larder("key", "list"))
        self.assertIn("--machines lists 1", machines[0].restart("--machines", "10.9.0.1", *common))

        # Only a first start that was interrupted, before its disk had a name, can do without the token.
        machines[1].stop()
        (machines[1] / "a/security/token").unlink()
        self.assert_refused(machines[1], ["--machines", MACHINES, *common], "its token is missing", 2)
        record = machines[1].record()
        record["disks"][0]["name"] = ""
        (machines[1] / "a/members.json").write_text(json.dumps(record))
        machines[1].start("--machines", MACHINES, *common)
        self.await_cluster(*machines)

    @real_timeouts
    def test_without_tls_and_with_a_certificate(self):
        machines = self.prepared_hosts(3)
        certificate = machines[0].root / "own.pem"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                        "-nodes", "-subj", "/CN=own", "-keyout", certificate, "-out", certificate, "-addext",
                        "subjectAltName=IP:10.9.0.1,IP:10.9.0.2,IP:10.9.0.3"],
                       check=True, capture_output=True)

        # In both setups, the machines form one store and accept MinIO's variables.
        for options in ["--no-tls", "plain"], ["--tls-cert", certificate, "own"]:
            for machine in machines:
                machine.env = ["MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=a-long-password"]
                machine.launch("--machines", MACHINES, "--secret", "secret", *options)
            for machine in machines:
                self.assertNotIn("are ignored", machine.await_banner())
            machines[1].until("a follower accepts a write", lambda: not machines[1].larder(
                "put", "greeting", data=b"hello", status=None))
            self.assertEqual(machines[0].larder("get", "greeting"), "hello")
            for machine in machines:
                machine.stop()

    def test_refusals(self):
        machine, = self.prepared_hosts(1)
        (machine / "short").write_text(SECRET[:20])
        three = ["a", "--secret", "secret", "--machines", MACHINES]
        for args, message, code in [
                (["a", "--machines", MACHINES], "needs '--secret FILE'", 2),
                ([*three, "--secret", "short"], "at least 32 random characters", 2),
                ([*three, "--secret", "absent"], "absent", 2),
                ([*three, "--machines", "10.9.0.1:3000"], "10.9.0.1:3000 twice", 2),
                ([*three, "--machines", "a/b"], "'a/b' is not valid", 2),
                ([*three[:-1], "store1;store2"], "at least three machines", 2),
                ([*three[:-1], ",".join(f"m{n}" for n in range(65))], "the limit is 64", 2),
                ([*three, "--no-failover"], "leave out --no-failover", 2),
                ([*three, "--setup-only"], "--setup-only", 2),
                ([*three, "--advertise", "store9"], "does not list store9", 1),
                ([*three[:-1], "10.9.0.7 10.9.0.8 10.9.0.9"], "cannot tell which", 1),
                ([*three[:-1], "10.9.0.1", "--replace", "a"], "nothing to refill", 1)]:
            with self.subTest(message):
                self.assert_refused(machine, args, message, code)
        self.give_etcd(machine, None)
        self.assert_refused(machine, three, "etcd is not installed", 2)

        # A machine finds itself by its host name, in any spelling, before that resolves.
        machine.env = []
        before = snapshot(machine.top)
        machine.launch(*three[:-1], "STORE1.example.,10.9.0.2,10.9.0.3")
        machine.await_output("waiting for 10.9.0.3:3000")
        self.assertNotIn("store1", machine.output())
        machine.stop()
        self.assertEqual(snapshot(machine.top), before)

        machine.start("a", "--listen", "0.0.0.0", "--secret", "secret")
        self.assertIn("needs --token to join it", machine.restart(*three))
