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
from typing import NamedTuple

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

WRONG_COMMAND_LINE = 2  # This is an exit status.
WRONG_MACHINE = 1  # This is the exit status for a command line that does not suit this machine.


class Refusal(NamedTuple):
    options: list
    message: str
    exit_status: int = WRONG_COMMAND_LINE


class SameCommand(FailoverTest):
    def setUp(self):
        super().setUp()
        self.stored = {}

    def hosts_with_secrets(self, count):
        """Returns new machines that have the files "secret" and "password"."""
        machines = self.new_hosts(count)
        for machine in machines:
            (machine / "secret").write_text(SECRET)
            (machine / "password").write_text("a-long-password\n")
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
    def test_the_machines_found_one_store_together_and_refill_a_wiped_one(self):
        machines = self.hosts_with_secrets(3)
        first, second, third = machines

        # A machine that is unresponsive may have a store. The others must therefore wait, and create none.
        first.launch(*COMMAND)
        second.launch(*COMMAND)
        self.assert_waits(first, "waiting for 10.9.0.3:3000")

        # They also wait for a machine that has another secret.
        (third / "other").write_text(SECRET.upper())
        third.launch(*COMMAND, "--secret", "other")
        self.assert_waits(first, "this cluster secret. Check that all machines have the same --secret")
        third.stop()

        # They also wait for a machine that has another list.
        third.launch(*COMMAND, "--machines", "10.9.0.9")
        self.assert_waits(first, "was given other options")
        self.assert_waits(second, "was given other options")
        third.stop()

        # The first machine has disks for two replicas, but accepts no write without the cluster. The
        # cluster cannot form, because the third machine's etcd fails at every start.
        self.give_etcd(third, 'case $1 in --version) echo "etcd Version: 3.5.0";; *) exit 1;; esac')
        third.launch(*COMMAND)
        first.home = first / "a"  # Its banner comes only after it has waited for the store to be ready.

        def has_published_its_url():
            first.read_settings()
            return first.url

        wait_for("it has created the store", has_published_its_url, ignoring=OSError)
        wait_for("its master responds", lambda: status(first), every=0.1, ignoring=OSError)
        volume_count = 2 * len(machines)
        wait_for("all volumes are up",
                 lambda: [volume["state"] for volume in first.volumes()] == ["up"] * volume_count,
                 every=0.1, ignoring=OSError)
        self.assertFalse(status(first)["ready"])
        refusal = self.expect(first.request("PUT", "/k", b"v"), 503)
        self.assertIn(b"waiting for three machines", refusal.body)

        # With a working etcd on the third machine, the cluster forms.
        third.stop()
        third.env = []
        third.start(*COMMAND)
        for machine in first, second:
            machine.await_banner()
        self.await_cluster(*machines)
        self.assertEqual(status(third)["replicas"], 3)
        buckets = self.soon(lambda: second.s3().get("/"), 200)
        self.assertIn(b"invoices", buckets.body)
        self.stored = self.fill(second, objects(8))
        store_id = first.record()["store"]

        # The machine that created the store loses all its disks, and the state file notices. That file is
        # outside the disks, and records that the machine has had a store.
        guarded = [*COMMAND, "--state-file", first.root / "has-store"]
        first.restart(*guarded)
        first.stop()
        wipe(first / "a")
        wipe(first / "b")
        self.assert_refused(first, guarded, "refill new disks from the other machines")
        self.assert_refused(first, [*guarded, "--replace", "a"], "this machine has had a store")

        # Without the state file it starts, but creates no second store while the others are down.
        second.stop()
        third.stop()
        first.launch(*COMMAND)
        self.assert_waits(first, "waiting for 10.9.0.2:3000")

        # When they return, it is refilled.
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
        machines = self.hosts_with_secrets(3)
        first, second, third = machines
        common = ["--secret", "secret", "a"]
        for machine in second, third:
            machine.env = ["MINIO_ROOT_USER=minioadmin", "MINIO_ROOT_PASSWORD=minioadmin"]

        # A machine that is alone in its list creates a store.
        banner = first.start("--machines", "10.9.0.1", *common)
        self.assertIn("has created a new store", banner)
        self.stored = self.fill(first, objects(3))

        # With a longer list, the new machines join, and their root user does not become the store's.
        first.stop()
        self.start_all(machines, "--machines", MACHINES, *common)
        self.assert_serves(third)
        self.assertIn("the store was not created with them", third.output())
        self.assertNotIn("minioadmin", first.run_larder("key", "list").output)

        # A start with the shorter list points out the difference.
        banner = first.restart("--machines", "10.9.0.1", *common)
        self.assertIn("--machines lists 1", banner)

        # A machine that has joined does not start without its token.
        second.stop()
        (second / "a/security/token").unlink()
        self.assert_refused(second, ["--machines", MACHINES, *common], "its token is missing",
                            status=WRONG_COMMAND_LINE)

        # The exception is a first start that was interrupted before its disk had a name.
        record = second.record()
        record["disks"][0]["name"] = ""
        (second / "a/members.json").write_text(json.dumps(record))
        second.start("--machines", MACHINES, *common)
        self.await_cluster(*machines)

    def check_forms_store_with_minios_variables(self, machines, *options):
        first, second, _ = machines
        for machine in machines:
            machine.env = ["MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=a-long-password"]
            machine.launch("--machines", MACHINES, "--secret", "secret", *options, "a")
        for machine in machines:
            banner = machine.await_banner()
            self.assertNotIn("are ignored", banner)

        def put_succeeds_silently():
            put = second.run_larder("put", "greeting", data=b"hello", exit_status=ANY)
            return put.exit_status == 0 and not put.output

        wait_for("a follower accepts a write", put_succeeds_silently, every=0.1)
        self.assertEqual(first.run_larder("get", "greeting").stdout, "hello")

    @real_timeouts
    def test_the_machines_form_a_store_without_tls(self):
        machines = self.hosts_with_secrets(3)

        self.check_forms_store_with_minios_variables(machines, "--no-tls")

    @real_timeouts
    def test_the_machines_form_a_store_with_their_own_certificate(self):
        machines = self.hosts_with_secrets(3)
        certificate = machines[0].root / "own.pem"
        run_command("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                    "-nodes", "-subj", "/CN=own", "-keyout", certificate, "-out", certificate,
                    "-addext", "subjectAltName=IP:10.9.0.1,IP:10.9.0.2,IP:10.9.0.3")

        self.check_forms_store_with_minios_variables(machines, "--tls-cert", certificate)

    def test_a_list_without_a_secret_is_refused(self):
        [machine] = self.hosts_with_secrets(1)

        self.assert_refused(machine, ["a", "--machines", MACHINES], "needs '--secret FILE'",
                            status=WRONG_COMMAND_LINE)

    def test_wrong_options_are_refused(self):
        [machine] = self.hosts_with_secrets(1)
        (machine / "short").write_text(SECRET[:20])
        sixty_five_machines = ",".join(f"m{number}" for number in range(65))

        # A second --secret replaces the first, but a second --machines adds to the list.
        cases = {
            "a short secret": Refusal(
                options=["--machines", MACHINES, "--secret", "short"],
                message="at least 32 random characters"),
            "a missing secret file": Refusal(
                options=["--machines", MACHINES, "--secret", "absent"], message="absent"),
            "a repeated machine": Refusal(
                options=["--machines", MACHINES, "--machines", "10.9.0.1:3000"],
                message="10.9.0.1:3000 twice"),
            "an invalid name": Refusal(
                options=["--machines", MACHINES, "--machines", "a/b"], message="'a/b' is not valid"),
            "two machines": Refusal(
                options=["--machines", "store1;store2"], message="at least three machines"),
            "too many machines": Refusal(
                options=["--machines", sixty_five_machines], message="the limit is 64"),
            "no failover": Refusal(
                options=["--machines", MACHINES, "--no-failover"], message="leave out --no-failover"),
            "only the setup": Refusal(
                options=["--machines", MACHINES, "--setup-only"], message="--setup-only"),
            "an unlisted name for this machine": Refusal(
                options=["--machines", MACHINES, "--advertise", "store9"],
                message="does not list store9", exit_status=WRONG_MACHINE),
            "a list without this machine": Refusal(
                options=["--machines", "10.9.0.7 10.9.0.8 10.9.0.9"],
                message="cannot tell which", exit_status=WRONG_MACHINE),
            "a replaced disk on the only machine": Refusal(
                options=["--machines", "10.9.0.1", "--replace", "a"],
                message="nothing to refill", exit_status=WRONG_MACHINE),
        }
        for case, refusal in cases.items():
            with self.subTest(case):
                self.assert_refused(machine, ["a", "--secret", "secret", *refusal.options], refusal.message,
                                    status=refusal.exit_status)

    def test_a_list_of_three_is_refused_without_etcd(self):
        [machine] = self.hosts_with_secrets(1)
        self.give_etcd(machine, script=None)

        self.assert_refused(machine, ["a", "--secret", "secret", "--machines", MACHINES],
                            "etcd is not installed", status=WRONG_COMMAND_LINE)

    def test_a_machine_finds_itself_by_its_host_name_before_that_resolves(self):
        [machine] = self.hosts_with_secrets(1)
        files_before = snapshot(machine.top)

        machine.launch("a", "--secret", "secret", "--machines", "STORE1.example.,10.9.0.2,10.9.0.3")

        # It waits for the others, but not for itself, and writes nothing meanwhile.
        machine.await_output("waiting for 10.9.0.3:3000")
        self.assertNotIn("store1", machine.output())
        machine.stop()
        self.assertEqual(snapshot(machine.top), files_before)

    def test_a_machine_with_its_own_store_does_not_join_the_listed_ones(self):
        [machine] = self.hosts_with_secrets(1)
        machine.start("a", "--listen", "0.0.0.0", "--secret", "secret")

        banner = machine.restart("a", "--secret", "secret", "--machines", MACHINES)

        self.assertIn("needs --token to join it", banner)
