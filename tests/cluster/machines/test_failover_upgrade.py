"""Upgrades of larder and etcd on the machines of `larder server`, and etcd's quota."""
import glob
import os

from failover import ETCD, FailoverTest, roster, status
from harness import build_release
from supervised import LARDER, objects

CACHE = os.path.join(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "larder-tests")


class Upgrades(FailoverTest):
    def test_an_existing_store_waits_for_its_operator(self):
        old = build_release("d51e1cb") + "/larder"
        first, second, third = machines = self.new_hosts(3)
        for machine in machines:
            machine.program = old
        self.found(first)
        self.join(second, first)
        self.join(third, first)
        self.stored = self.fill(first, objects(5))
        for machine in (second, first, third):
            machine.program = LARDER
            machine.restart("a", "--token", "token") if machine is not first else machine.restart("a")
            self.assert_serves(first)
        first.until("the status suggests failover",
                    lambda: "--failover" in first.larder("status", status=None))
        self.await_sole(first, second, third)

        third.restart("a", "--token", "token", "--failover")
        self.await_cluster(*machines)
        self.assert_serves(second)
        first.stop()
        first.program = old
        self.assert_refused(first, ["a"], "a newer release of larder wrote it")

    def test_etcd_is_upgraded_and_downgraded(self):
        newer = sorted(glob.glob(os.path.join(CACHE, "etcd-*[0-9]")))
        if len(newer) < 2:
            self.skipTest("tools/internal/etcds.sh has not built other versions of etcd")
        first, second, third = machines = self.start_cluster()
        for program in newer:
            version = program.rpartition("etcd-")[2]
            for machine in machines:
                self.give_etcd(machine, f'exec {program} "$@"')
                machine.restart("a")
                self.await_cluster(*machines)
            first.until("the cluster has the new version", lambda version=version: '"etcdcluster":"%s.0"' % (
                version.rpartition(".")[0]) in self.inside(
                    first, "curl", "-sk", "--cert", first.home / "security/etcd.pem",
                    "https://127.0.0.1:2998/version"))
            self.assert_serves(first)
        self.assertEqual({entry["etcd"] for entry in roster(third)["machines"]}, {version})

        self.give_etcd(third, f'exec {ETCD} "$@"')
        third.restart("a")
        third.await_output("[etcd] keeps failing")
        self.assert_serves(third)
        first.until("the status shows the lost member",
                    lambda: not all(member["healthy"] for member in status(first)["cluster"]["etcd"]))
        self.assertNotIn("any one machine", first.larder("status", status=None).replace("survives", ""))

    def test_the_cluster_secret_changes(self):
        first, second, third = machines = self.start_cluster()
        for machine in machines:
            (machine / "secret").write_text("a completely different cluster secret")
            (machine / "secret").chmod(0o600)
            machine.stop()
            (machine.home / "security/credentials").unlink()

        # The other machines can get the new secret from a token or from a file.
        old_token = (first.home / "security/token").read_bytes()
        first.launch("a", "--secret", "secret")
        first.until("the token is new", lambda: (first.home / "security/token").read_bytes() != old_token)
        self.copy_token(first, second)
        second.launch("a", "--token", "token")
        third.launch("a", "--secret", "secret")

        for machine in machines:
            machine.await_banner()
        self.await_cluster(*machines)
        self.assert_serves(third)

    def test_etcd_reaches_its_quota(self):
        machines = self.new_hosts(3)
        for machine in machines:
            self.give_etcd(machine, f'exec {ETCD} "$@" --quota-backend-bytes=4000000')
        first, second, _ = self.start_cluster(*machines)
        etcd = ["curl", "-sk", "--cert", first.home / "security/etcd.pem"]
        (first / "put").write_text('{"key":"anVuaw==","value":"%s"}' % ("QUFB" * 100000))
        first.until("etcd is full", lambda: "space exceeded" in self.inside(
            first, *etcd, "-d", f"@{first / 'put'}", "https://127.0.0.1:2998/v3/kv/put"))
        self.assert_serves(second)
        self.await_cluster(*machines)
