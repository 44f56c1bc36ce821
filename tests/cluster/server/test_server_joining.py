"""`larder server --token`: the token file, and networks that are unusual or broken.

A token is a JSON file with the store's address, cluster secret and CA, with which a machine joins. host()
returns a simulated machine with its own network. The first has the address 10.9.0.1, the second 10.9.0.2, and
so on. launch() starts `larder server` without waiting for it.
"""
import base64
import json
import time

from command_runner import FAILURE, run_larder
from namespaces import NetworkTest
from supervised import snapshot
from timing import races


class JoiningTest(NetworkTest):
    @races  # Waiting for a settled store would add to the measured time, and one machine is unreachable.
    def test_each_failure_to_join_names_its_cause(self):
        """The cases share one test, so that their long waits overlap."""
        first = self.host()  # It runs the store.
        second = self.host()
        early = self.host()
        hidden = self.host()
        other = self.host()  # It has another store, at 10.9.0.5.

        # `early` has the token of a store that never starts.
        other.run("a", "--listen", "0.0.0.0", "--setup-only")
        foreign_token = (other / "a/security/token").read_text()
        began = time.monotonic()
        early.launch("--token", other / "a/security/token", "a")

        # `hidden` advertises an address at which the master cannot reach it.
        first.start("a", "--listen", "0.0.0.0")
        self.copy_token(first, hidden)
        hidden.launch("--token", "token", "a", "--advertise", other.host)

        # Meanwhile, `second` tries broken tokens, which are refused at once.
        token_text = (first / "a/security/token").read_text()
        token = json.loads(token_text)
        wrong_secret = base64.b64encode(b"x" * 64).decode()

        def assert_token_refused(content, message, status):
            (second / "token").write_text(content)
            self.assert_refused(second, ["--token", "token", "a"], message, status=status)
            self.assertNotIn("does not respond yet", second.output())

        truncated = token_text[:len(token_text) // 2]
        assert_token_refused(truncated, "not a complete token", status=2)
        assert_token_refused("", "not a complete token", status=2)
        newer_format = json.dumps({**token, "larder_token": 2})  # The current format is 1.
        assert_token_refused(newer_format, "newer release", status=2)
        with_wrong_secret = json.dumps({**token, "secret": wrong_secret})
        assert_token_refused(with_wrong_secret, "cannot join the store", status=1)
        with_loopback_address = token_text.replace(first.host, "127.0.0.1")
        assert_token_refused(with_loopback_address, "names a loopback address", status=1)
        with_foreign_ca = foreign_token.replace(other.host, first.host)
        assert_token_refused(with_foreign_ca, "certificate", status=1)

        # This banner must come before the next join, which restarts the master.
        self.assertIn("the master can reach their ports at " + other.host, hidden.await_banner())

        # A token still works after Windows has changed its encoding and line endings.
        (second / "token").write_bytes(token_text.replace("\n", "\r\n").encode("utf-16"))
        self.assertIn("has joined the store", second.start("--token", "token", "a"))

        # Commands work on the joined machine. Without --store, a command advises that option.
        self.assertIn("Added 'app'", second.run_larder("key", "add", "app").stdout)
        without_store = run_larder("status", prefix=first.prefix, exit_status=FAILURE)
        self.assertIn("use --store DIR", without_store.stderr)

        # A joined machine cannot name the credentials file, and another store's machine cannot join.
        second.stop()
        self.assert_refused(second, ["a", "--credentials", "token"], "only on the first machine", status=2)
        self.assert_refused(other, ["a", "--token", second / "token"], "different store", status=2)

        # `hidden` joins with its real address.
        self.assertIn("has joined the store", hidden.restart("a", "--advertise", ""))

        # `early` gives up after 30 seconds, and has written nothing.
        self.assertIn("cannot join the store at 10.9.0.5:3000", early.await_exit(status=1))
        self.assertGreater(time.monotonic() - began, 29)
        self.assertEqual(snapshot(early.top), {})
