"""A store of `larder server` survives upgrades of larder and etcd, a new cluster secret, and a full etcd.

found_store() creates a store on a machine's disk "a", join() adds a machine, and start_cluster() does both
for three machines. give_etcd() makes a machine find a shell script as its etcd. await_sole() waits until its
first argument has the only master. The roster is the store's list of its machines.

`self.stored` has the objects that the store must have. assert_serves() writes one more object through a
machine, and reads them all back.
"""
import base64
import glob
import json
import os

from command_runner import ANY
from failover import ETCD, FailoverTest, roster, status
from fixtures import Fixture
from supervised import objects
from waiting import wait_for

CACHE = os.path.join(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "larder-tests")
RELEASE_WITHOUT_FAILOVER = "d51e1cb"  # This is a commit.


class Upgrades(FailoverTest):
    def ask_etcd(self, machine, path, *curl_options):
        """Returns the response of the machine's own member of etcd."""
        return self.inside(machine, "curl", "-sk", "--cert", machine.home / "security/etcd.pem",
                           *curl_options, "https://127.0.0.1:2998" + path)

    def test_an_existing_store_waits_for_its_operator(self):
        fixture = Fixture(self, RELEASE_WITHOUT_FAILOVER, "three-machines")
        machines = self.new_hosts(3)
        first, second, third = machines
        if fixture.is_new:
            for machine in machines:
                machine.program = fixture.programs + "/larder"
            self.found_store(first)
            self.join(second, first)
            self.join(third, first)
            self.stored = self.fill(first, objects(5))
        fixture.load(*machines, remember=["stored"])

        # After the upgrade, the store suggests failover, but keeps its single master.
        self.upgrade_together(machines, "a")
        self.assert_serves(first)
        wait_for("the status suggests failover",
                 lambda: "--failover" in first.run_larder("status", exit_status=ANY).stdout, every=0.1)
        self.await_sole(first, second, third)

        # The operator turns failover on.
        third.restart("a", "--token", "token", "--failover")
        self.await_cluster(*machines)
        self.assert_serves(second)

    def test_the_store_serves_while_etcd_is_upgraded_and_downgraded(self):
        newer_etcds = sorted(glob.glob(os.path.join(CACHE, "etcd-*[0-9]")))  # Each is named etcd-VERSION.
        if len(newer_etcds) < 2:
            self.skipTest("tools/internal/etcds.sh has not built other versions of etcd")
        machines = self.start_cluster()
        first, _, third = machines

        def await_cluster_version(version):
            major_and_minor = version.rpartition(".")[0]
            expected = f'"etcdcluster":"{major_and_minor}.0"'
            wait_for("the cluster has the new version", lambda: expected in self.ask_etcd(first, "/version"),
                     every=0.1)

        # Each newer etcd is installed on one machine at a time.
        for program in newer_etcds:
            version = program.rpartition("etcd-")[2]
            for machine in machines:
                self.give_etcd(machine, f'exec {program} "$@"')
                machine.restart("a")
                self.await_cluster(*machines)
            await_cluster_version(version)
            self.assert_serves(first)
        versions_in_roster = {entry["etcd"] for entry in roster(third)["machines"]}
        self.assertEqual(versions_in_roster, {version})

        # A downgraded member cannot start. Its machine still serves, but the status withdraws its promise.
        self.give_etcd(third, f'exec {ETCD} "$@"')
        third.restart("a")
        third.await_output("[etcd] keeps failing")
        self.assert_serves(third)
        wait_for("the status shows the lost member",
                 lambda: not all(member["healthy"] for member in status(first)["cluster"]["etcd"]),
                 every=0.1, ignoring=OSError)
        self.assertNotIn("any one machine", first.run_larder("status", exit_status=ANY).output)

    def test_the_cluster_secret_changes(self):
        machines = self.start_cluster()
        first, second, third = machines

        # Every machine gets a file with the new secret, and stops.
        for machine in machines:
            (machine / "secret").write_text("a completely different cluster secret")
            (machine / "secret").chmod(0o600)
            machine.stop()
            (machine.home / "security/credentials").unlink()

        # The other machines can get the new secret from a token or from a file.
        old_token = (first.home / "security/token").read_bytes()
        first.launch("a", "--secret", "secret")
        wait_for("the token is new", lambda: (first.home / "security/token").read_bytes() != old_token,
                 ignoring=OSError)
        self.copy_token(first, second)
        second.launch("a", "--token", "token")
        third.launch("a", "--secret", "secret")

        for machine in machines:
            machine.await_banner()
        self.await_cluster(*machines)
        self.assert_serves(third)

    def test_the_store_frees_space_when_etcd_reaches_its_quota(self):
        machines = self.new_hosts(3)
        for machine in machines:
            self.give_etcd(machine, f'exec {ETCD} "$@" --quota-backend-bytes=4000000')
        first, second, _ = self.start_cluster(*machines)

        # The test overwrites one key until etcd is full of its old versions.
        request = first / "put"
        request.write_text(json.dumps({"key": base64.b64encode(b"junk").decode(),
                                       "value": base64.b64encode(b"A" * 300000).decode()}))
        wait_for("etcd is full",
                 lambda: "space exceeded" in self.ask_etcd(first, "/v3/kv/put", "-d", f"@{request}"),
                 every=0.1)

        self.assert_serves(second)
        self.await_cluster(*machines)
