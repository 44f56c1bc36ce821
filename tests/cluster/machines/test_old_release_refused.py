"""The `larder` command refuses the servers of a release before the previous one, and changes nothing.

start_old_store() gives two machines a store of release 0.1.0. Its first machine runs the only master.
"""
from command_runner import run_larder
from failover import FailoverTest
from harness import ClusterTest, build_release, from_release
from http11 import fetch
from supervised import LARDER, objects

OLD_RELEASE = "86706ca"  # release 0.1.0
REFUSAL = "it runs larder 0.1.0"
UPGRADE_STEP = "stop all machines, upgrade them, and start them again"


class OldReleaseTest(FailoverTest):
    def start_old_store(self):
        first, second = self.new_hosts(2)
        first.program = second.program = build_release(OLD_RELEASE) + "/larder"
        self.found_store(first)
        self.join(second, first)
        self.stored = self.fill(first, objects(3))
        return first, second

    def test_commands_name_the_upgrade_step(self):
        first, _ = self.start_old_store()
        first.program = LARDER  # The package has been upgraded, but the old servers still run.

        for command in (["status"], ["ls", "photos/"], ["rm", "photos/0"], ["key", "list"], ["scrub"]):
            with self.subTest(command):
                refusal = first.run_larder(*command, exit_status=2)
                self.assertIn(REFUSAL, refusal.stderr)
                self.assertIn(UPGRADE_STEP, refusal.stderr)
                self.assertEqual(refusal.stdout, "")
        self.assert_readable(first, self.stored)

    def test_a_new_machine_does_not_join(self):
        first, _ = self.start_old_store()
        (newcomer,) = self.new_hosts(1)
        self.copy_token(first, newcomer)

        self.assert_refused(newcomer, ["--token", "token", "a"], REFUSAL)
        self.assertEqual(len(first.volumes()), 2)

    def test_an_upgraded_machine_starts_only_when_the_old_master_has_stopped(self):
        first, second = self.start_old_store()
        second.stop()
        second.program = LARDER
        self.assert_refused(second, ["a"], REFUSAL)

        first.stop()
        first.program = LARDER
        first.start("a")
        second.start("a")
        self.assert_serves(first)

    def test_the_first_machine_of_a_cluster_does_not_start_beside_old_masters(self):
        """The first machine has no token to start from, so it finds its CA in another way."""
        machines = self.new_hosts(3)
        for machine in machines:
            machine.program = build_release(OLD_RELEASE) + "/larder"
        first, *_ = self.start_cluster(*machines)

        first.stop()
        first.program = LARDER
        self.assert_refused(first, ["a"], REFUSAL)


class SeparateServersTest(ClusterTest):
    def start_old_servers(self):
        programs = build_release(OLD_RELEASE)
        store = self.new_cluster()
        for server in [store.master, *store.volumes]:
            server.stop()
            server.argv = from_release(programs, server.argv)
        for server in [*store.volumes, store.master]:
            server.start()
        return store

    def test_a_command_skips_an_old_master_in_its_list(self):
        old, current = self.start_old_servers(), self.new_cluster()
        self.expect(fetch("PUT", current.master.url + "/photos/a", b"content"), 201)

        listing = run_larder("ls", "-m", f"{old.master.url},{current.master.url}", "photos/")
        self.assertIn("photos/a", listing.stdout)

    def test_a_rebuild_refuses_old_volume_servers(self):
        store = self.start_old_servers()
        store.master.stop()

        refusal = run_larder("rebuild", "--db", store.path("rebuilt"), "--volumes", ",".join(store.names()),
                             exit_status=1)
        self.assertIn(REFUSAL, refusal.stderr)
        self.assertNotIn("--without", refusal.stderr)
