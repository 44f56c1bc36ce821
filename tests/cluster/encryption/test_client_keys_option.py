"""A new store of `larder server` has the option --client-keys, unless the operator turns it off.

With that option, a client can send its own encryption key (SSE-C). Without it, such an upload gets 501 Not
Implemented.
"""
from client_keys import sse_c_headers
from command_runner import run_larder
from failover import FailoverTest
from supervised import ServerTest
from waiting import wait_for


def put_encrypted(machine):
    """Returns the status of an upload with SSE-C."""
    return machine.s3().put("/photos/k", b"confidential", sse_c_headers()).status


class OneMachine(ServerTest):
    def start_new_store(self):
        """Sets up a store in the directory "a", and starts it with the bucket "photos"."""
        store = self.local_machine()
        store.run("a", "--setup-only")
        store.start("a", "--buckets", "photos")
        return store

    def test_a_new_store_has_the_option(self):
        store = self.start_new_store()

        self.assertEqual(put_encrypted(store), 200)

    def test_the_option_stays_off_until_that_choice_is_unset(self):
        store = self.start_new_store()
        self.assertEqual(put_encrypted(store), 200)

        store.restart("a", "--no-client-keys")
        self.assertEqual(put_encrypted(store), 501)

        def is_choice_saved():
            saved_options = store.record().get("roster", {}).get("options", {})
            return saved_options.get("client-keys") != "true"

        # A restart without the option keeps the choice.
        wait_for("the choice is saved", is_choice_saved, ignoring=OSError)
        store.restart("a")
        self.assertRegex(store.run_larder("config").stdout, "client-keys +off")

        store.run_larder("config", "unset", "client-keys", "--yes")
        wait_for("encryption is on", lambda: put_encrypted(store) == 200, every=0.1, ignoring=OSError)

    def test_the_advice_of_the_refusals_turns_the_option_on(self):
        turn_on = "config set client-keys on"
        store = self.local_machine()
        store.run("a", "--setup-only", "--no-client-keys")

        # An empty LARDER_CONFIG_DIR hides the package's service, if this machine has it.
        too_early = run_larder("--store", store / "a", *turn_on.split(), exit_status=1,
                               variables={"LARDER_CONFIG_DIR": ""})
        self.assertIn("--store DIR, and start the store if it is stopped", too_early.stderr)

        store.start("a", "--no-client-keys", "--buckets", "photos")
        refusal = store.s3().put("/photos/k", b"confidential", sse_c_headers())
        self.assertIn(f"larder {turn_on}".encode(), refusal.body)

        store.run_larder(*turn_on.split())
        wait_for("encryption is on", lambda: put_encrypted(store) == 200, every=0.1, ignoring=OSError)


class Machines(FailoverTest):
    def test_every_machine_of_a_new_store_has_the_option(self):
        machines = self.start_cluster()
        self.expect(machines[0].s3().put("/photos"), 200, 409)  # The bucket may exist already.
        for machine in machines:
            wait_for("the object is stored", lambda machine=machine: put_encrypted(machine) == 200,
                     every=0.1, ignoring=OSError)
