"""A cluster secret can replace the CA, and no old token, machine or disk brings the old CA back.

The store has its own CA for TLS. A new cluster secret that begins with "larder-new-ca:" replaces that CA.
write_secret() writes a random secret with that prefix to each machine's file "secret", or an ordinary secret
if prefix="". `larder server` remembers options such as --secret from one start to the next.

A token is the file with which a machine joins, and contains the cluster secret and the CA's key. in_force()
returns the secrets that a machine uses. "a" and "b" are disks.
"""
import shutil
import signal

from failover import FailoverTest
from store_secrets import ON_DISKS, VARIABLES, in_force, private_files, write_secret
from supervised import ServerTest, objects, wipe
from timing import racing, real_timeouts
from waiting import wait_for

SECRET_OPTION = ["--secret", "secret"]


def ca_key(machine):
    return in_force(machine.home)["ca_key"]


class OneMachine(ServerTest):
    def test_only_a_request_replaces_the_ca(self):
        store = self.local_machine()
        store.start("a", "b", "--tls", ON_DISKS, env=VARIABLES)
        stored = self.fill(store, objects(2))
        old = ca_key(store)

        # An ordinary new cluster secret keeps the CA.
        leaked = write_secret(store, prefix="")
        self.assertIn("does not replace the CA", store.restart("a", "b", *SECRET_OPTION))
        self.assertEqual(ca_key(store), old)

        # The prefix cannot be put before the leaked secret. With a random secret, it replaces the CA even
        # though disk "a", which had the secrets, is lost.
        store.stop()
        (store / "secret").write_text("larder-new-ca:" + leaked)
        self.assert_refused(store, ["a", "b"], "a former secret follows", status=2)
        wipe(store / "a")
        write_secret(store)
        self.assertIn("has replaced the store's CA", store.start("--replace", "a", "b"))
        new = in_force(store.home)
        self.assertNotEqual(new["ca_key"], old)
        self.assertIn("Added 'app' to the store", store.run_larder("key", "add", "app").stdout)
        self.assertNotIn("has replaced", store.restart("a", "b"))
        store.stop()

        # The former secret and a short one are refused. A later ordinary secret keeps the new CA.
        message_for_secret = {
            leaked: "was revoked",
            "larder-new-ca:short": "32 random characters",
            "larder-new-ca:" + leaked: "a former secret follows",
        }
        for secret, message in message_for_secret.items():
            (store / "secret").write_text(secret)
            self.assert_refused(store, ["a", "b"], message, status=2)
        write_secret(store, prefix="")
        store.start("a", "b")
        self.assertEqual(in_force(store.home)["ca"], new["ca"])
        self.assert_readable(store, stored)

    def test_the_old_ca_is_revoked_without_its_files(self):
        store = self.local_machine()
        store.options += ["a", "--tls", "--secrets-dir", "keys", "--setup-only", *SECRET_OPTION]
        write_secret(store, prefix="")
        store.run()
        # The directory with the first CA is gone when the new secret arrives.
        (store / "keys").rename(store / "old")
        write_secret(store)
        self.assertIn("has replaced the store's CA", store.run())

        # The old CA cannot return, either through the TLS options or in a copy of its directory.
        own = ["--tls-cert", "old/security/server.pem", "--tls-ca", "old/security/ca.pem"]
        self.assertIn("has the CA that the new cluster secret revokes", store.run(*own, status=1))
        write_secret(store, prefix="")
        store.run("--tls-cert", "", "--tls-ca", "")
        shutil.copytree(store / "old", store / "keys", dirs_exist_ok=True)
        self.assert_refused(store, [], "missing or outdated", status=2)


class SeveralMachines(FailoverTest):
    def assert_share_a_new_ca(self, machines, *, old):
        keys = {ca_key(machine) for machine in machines}
        self.assertEqual(len(keys), 1)
        self.assertNotIn(old, keys)

    def restart_all(self, machines, *options):
        for machine in machines:
            if machine.running():
                machine.stop()
        for machine in machines:
            machine.launch("a", *options)
        for machine in machines:
            machine.await_banner()

    def test_old_tokens_and_disks(self):
        first, second, late = self.new_hosts(3)
        self.found_store(first, "--no-failover")
        self.join(second, first, "b")
        self.stored = self.fill(first, objects(2))  # assert_serves() reads these objects.
        old = ca_key(first)

        # One disk is offline while the CA and then the cluster secret are replaced.
        second.stop()
        (second / "a").rename(second / "away")
        for prefix in "larder-new-ca:", "":
            write_secret(first, second, prefix=prefix)
            first.restart("a", *SECRET_OPTION)
            second.start("a", "b", "--token", "token", *SECRET_OPTION)
            second.stop()

        # When the disk returns, the old CA's key is removed from it.
        (second / "away").rename(second / "a")
        self.assertIn("has revoked its secrets", second.start("a", "b", "--token", "token"))
        # The second line of the PEM text is the beginning of the key itself.
        key_line = old.splitlines()[1]
        for path in private_files(second / "a", second / "b"):
            self.assertNotIn(key_line, path.read_text(), path)

        # A machine that joins later has never had the old secrets, and refuses them too.
        self.join(late, first)
        self.assertIn("has revoked its secrets", late.restart("a", "--token", second / "token"))
        self.assert_share_a_new_ca([first, second, late], old=old)
        self.assert_serves(first)

    def test_the_master_gets_the_new_secret_from_a_token(self):
        first, second = self.new_hosts(2)
        self.found_store(first)
        self.join(second, first)
        first.stop()
        second.stop()
        old = ca_key(first)
        account = first.account()
        # Only the second machine is given the new secret. The first gets it from the second's token.
        write_secret(second)
        second.run("a", *SECRET_OPTION, "--setup-only")
        second.launch("a")
        self.join(first, second)
        # account() reads the mirror, the file to which the server copies the stored access keys.
        wait_for("the mirror is back", lambda: first.account() == account, ignoring=OSError)
        self.assert_share_a_new_ca([first, second], old=old)

    def test_without_tls_a_returning_machine_needs_the_new_secret_too(self):
        first, second = self.new_hosts(2)
        self.found_store(first, "--no-tls")
        self.join(second, first)
        second.stop()

        # The first machine gets a cluster secret while the second is offline. The second reports the
        # difference.
        write_secret(first, second)
        first.stop()
        first.launch("a", *SECRET_OPTION)
        second.launch("a")
        second.await_output("have different cluster secrets")

        # With the new secret, it works again.
        second.restart("a", *SECRET_OPTION)
        first.await_banner()
        first.settle()
        first.run_larder("put", "greeting", data=b"hello")
        download = second.run_larder("get", "greeting")
        self.assertEqual(download.stdout_bytes, b"hello")
        self.assertEqual(download.stderr, "")

        # It cannot go back to the former secret.
        second.stop()
        self.assert_refused(second, ["a", "--token", "token", "--secret", ""], "a former secret", status=2)

    @real_timeouts
    def test_a_machine_that_was_down_gets_the_new_ca_with_the_new_secret(self):
        machines = self.start_cluster()
        first, *others = machines
        old = ca_key(first)
        account = first.account()

        # The other machines replace the CA. The first needs the new cluster secret when it returns.
        first.stop(signal.SIGKILL)
        write_secret(*machines)
        self.restart_all(others, *SECRET_OPTION, "--secrets-dir", "keys")
        self.assert_serves(others[0])
        with racing():
            first.launch("a")
            first.await_output("give it the new cluster secret")
            first.restart("a", *SECRET_OPTION, "--secrets-dir", "keys")
        self.await_cluster(*machines)
        self.assert_share_a_new_ca(machines, old=old)
        self.assertEqual(first.account(), account)
        self.assert_serves(first)

        # All system disks are lost, but the operator has the cluster secret.
        for machine in machines:
            machine.stop()
            shutil.rmtree(machine / "keys")
        self.restart_all(machines)
        for machine in machines:
            wait_for("the mirror is back", lambda machine=machine: machine.account() == account,
                     ignoring=OSError)
            self.assertEqual(private_files(machine / "a"), [])
        self.await_cluster(*machines)
        self.assert_serves(first)
