"""With --machines, all machines start with the same command, in any order.

Machine N is storeN at 10.9.0.N, with its master on port 3000 and its first volume on 3001. "a" and "b" are
its disks. launch() starts `larder server` without waiting, and await_banner() waits until its store has
started. give_etcd() makes a machine find a shell script as its etcd, until `machine.env` is reset.
assert_refused() checks that a start fails with a message, and changes no file.

`self.stored` has the objects that the store must have. assert_serves() writes one more object through a
machine, and reads them all back. holds() returns the keys of which a disk has a replica.
"""
import http.client
import json
import ssl

from command_runner import ANY, run_command
from failover import FailoverTest, status
from harness import SLOW
from supervised import objects, snapshot, wipe
from timing import real_timeouts
from waiting import wait_for

SECRET = "0123456789abcdef" * 4 + "\n"
MACHINES = "10.9.0.3,10.9.0.1, 10.9.0.2:3000"  # The order, a space and the default port must not matter.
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
        """Checks that the machine prints the text, creates no store, and reports that it is not ready."""
        machine.await_output(text)
        self.assertFalse((machine / "a/members.json").exists())

        connection = http.client.HTTPSConnection(machine.host, 3000, timeout=20 * SLOW,
                                                 context=ssl._create_unverified_context())
        self.addCleanup(connection.close)
        connection.request("GET", "/admin/ready")
        response = connection.getresponse()
        self.assertEqual(response.status, 503)
        self.assertIn(b"no store yet", response.read())

    @real_timeouts
    def test_founding_and_refilling(self):
        first, second, third = machines = self.prepared_hosts(3)

        # A machine that is unresponsive, or has another secret or another list, may have a store. The
        # others must therefore wait, and create none.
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

        # The first machine has disks for two replicas, but accepts no write without the cluster. The
        # cluster cannot form, because the third machine's etcd fails at every start.
        self.give_etcd(third, 'case $1 in --version) echo "etcd Version: 3.5.0";; *) exit 1;; esac')
        third.launch(*COMMAND)
        first.home = first / "a"  # Its banner comes only after it has waited for the store to be ready.
        wait_for("it has created the store", lambda: first.read_settings() or first.url, ignoring=OSError)
        wait_for("its master responds", lambda: status(first), every=0.1, ignoring=OSError)
        wait_for("all volumes are up", lambda: [volume["state"] for volume in first.volumes()] == ["up"] * 6,
                 every=0.1, ignoring=OSError)
        self.assertFalse(status(first)["ready"])
        self.assertIn(b"waiting for three machines", self.expect(first.request("PUT", "/k", b"v"), 503).body)

        # With a working etcd on the third machine, the cluster forms.
        third.stop()
        third.env = []
        third.start(*COMMAND)
        for machine in first, second:
            machine.await_banner()
        self.await_cluster(*machines)
        self.assertEqual(status(third)["replicas"], 3)
        self.assertIn(b"invoices", self.soon(lambda: second.s3().get("/"), 200).body)
        self.stored = self.fill(second, objects(8))
        store_id = first.record()["store"]

        # The machine that created the store loses all its disks, and the state file notices. That file is
        # outside the disks, and records that the machine has had a store.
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
        self.assertEqual(first.record()["store"], store_id)
        wait_for("it has a replica of every object",
                 lambda: set(self.stored) == first.holds("a", self.stored) | first.holds("b", self.stored))
        third.stop()
        self.assert_serves(first)

    @real_timeouts
    def test_a_store_of_one_machine_grows(self):
        first, second, third = machines = self.prepared_hosts(3)
        common = ["--secret", "secret", "a"]
        for machine in second, third:
            machine.env = ["MINIO_ROOT_USER=minioadmin", "MINIO_ROOT_PASSWORD=minioadmin"]
        self.assertIn("has created a new store", first.start("--machines", "10.9.0.1", *common))
        self.stored = self.fill(first, objects(3))

        # With a longer list, the new machines join, and their root user does not become the store's.
        first.stop()
        self.start_all(machines, "--machines", MACHINES, *common)
        self.assert_serves(third)
        self.assertIn("the store was not created with them", third.output())
        self.assertNotIn("minioadmin", first.run_larder("key", "list").output)
        self.assertIn("--machines lists 1", first.restart("--machines", "10.9.0.1", *common))

        # Only a first start that was interrupted, before its disk had a name, can do without the token.
        second.stop()
        (second / "a/security/token").unlink()
        self.assert_refused(second, ["--machines", MACHINES, *common], "its token is missing", status=2)
        record = second.record()
        record["disks"][0]["name"] = ""
        (second / "a/members.json").write_text(json.dumps(record))
        second.start("--machines", MACHINES, *common)
        self.await_cluster(*machines)

    @real_timeouts
    def test_without_tls_and_with_a_certificate(self):
        first, second, _ = machines = self.prepared_hosts(3)
        certificate = first.root / "own.pem"
        run_command("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                    "-nodes", "-subj", "/CN=own", "-keyout", certificate, "-out", certificate,
                    "-addext", "subjectAltName=IP:10.9.0.1,IP:10.9.0.2,IP:10.9.0.3")

        def put_succeeds():
            put = second.run_larder("put", "greeting", data=b"hello", exit_status=ANY)
            return put.exit_status == 0 and not put.output

        # In both setups, the machines form one store and accept MinIO's variables.
        for options in ["--no-tls", "plain"], ["--tls-cert", certificate, "own"]:
            for machine in machines:
                machine.env = ["MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=a-long-password"]
                machine.launch("--machines", MACHINES, "--secret", "secret", *options)
            for machine in machines:
                self.assertNotIn("are ignored", machine.await_banner())
            wait_for("a follower accepts a write", put_succeeds, every=0.1)
            self.assertEqual(first.run_larder("get", "greeting").stdout, "hello")
            for machine in machines:
                machine.stop()

    def test_refusals(self):
        [machine] = self.prepared_hosts(1)
        (machine / "short").write_text(SECRET[:20])
        up_to_list = ["a", "--secret", "secret", "--machines"]
        three = [*up_to_list, MACHINES]

        # A second --machines adds to the list. A wrong command line exits with 2, and one that does not suit
        # this machine exits with 1.
        for args, message, exit_status in [
                (["a", "--machines", MACHINES], "needs '--secret FILE'", 2),
                ([*three, "--secret", "short"], "at least 32 random characters", 2),
                ([*three, "--secret", "absent"], "absent", 2),
                ([*three, "--machines", "10.9.0.1:3000"], "10.9.0.1:3000 twice", 2),
                ([*three, "--machines", "a/b"], "'a/b' is not valid", 2),
                ([*up_to_list, "store1;store2"], "at least three machines", 2),
                ([*up_to_list, ",".join(f"m{number}" for number in range(65))], "the limit is 64", 2),
                ([*three, "--no-failover"], "leave out --no-failover", 2),
                ([*three, "--setup-only"], "--setup-only", 2),
                ([*three, "--advertise", "store9"], "does not list store9", 1),
                ([*up_to_list, "10.9.0.7 10.9.0.8 10.9.0.9"], "cannot tell which", 1),
                ([*up_to_list, "10.9.0.1", "--replace", "a"], "nothing to refill", 1)]:
            with self.subTest(message):
                self.assert_refused(machine, args, message, exit_status)
        self.give_etcd(machine, None)
        self.assert_refused(machine, three, "etcd is not installed", status=2)

        # A machine finds itself by its host name, in any spelling, before that resolves.
        machine.env = []
        before = snapshot(machine.top)
        machine.launch(*up_to_list, "STORE1.example.,10.9.0.2,10.9.0.3")
        machine.await_output("waiting for 10.9.0.3:3000")
        self.assertNotIn("store1", machine.output())
        machine.stop()
        self.assertEqual(snapshot(machine.top), before)

        # A machine with a store of its own does not join the listed ones.
        machine.start("a", "--listen", "0.0.0.0", "--secret", "secret")
        self.assertIn("needs --token to join it", machine.restart(*three))
