"""Separate masters, shards and volume servers are upgraded from the previous release under load.

The servers restart one at a time. A Load writes new keys through one master, and remembers in `taken` those
that were acknowledged. test_server_upgrade.py does the same for the machines of `larder server`.
"""
import contextlib

from command_runner import ANY
from harness import BIN, build_release, fetch, from_release
from masters import Load, MastersTest
from shards import Groups, ShardsTest
from waiting import wait_for

PREVIOUS_RELEASE = "3ec691d9"  # release 1.8.0
WRITES_PER_STEP = 10


class RollingUpgrade(MastersTest, ShardsTest):
    def previous_store(self, **layout):
        return self.new_store(Groups, masters=2, etcds=1, volumes=3, replicas=2, subvolumes=1,
                              release=build_release(PREVIOUS_RELEASE), **layout)

    def await_writes(self, load):
        wanted = len(load.taken) + WRITES_PER_STEP
        wait_for(f"{load.master.name} accepts writes", lambda: len(load.taken) >= wanted)

    def await_note(self, store, master, is_expected):
        """Waits until the master's status does, or does not, name a server that is still to be upgraded."""
        def has_note():
            status = store.run_larder("status", master=master.url, programs=BIN, exit_status=ANY).stdout
            return "still runs the previous release" in " ".join(status.split())  # This joins wrapped lines.

        wait_for(f"the status of {master.name} is up to date", lambda: has_note() == is_expected, every=0.1)

    def upgrade_in_turn(self, store, servers):
        """Checks that every master accepts writes after each step, that the upgraded masters know whether
        the upgrade has finished, and that all writes survive."""
        masters = store.all_masters()
        self.assertCountEqual(servers, masters + store.volumes)

        with contextlib.ExitStack() as stack:
            loads = [stack.enter_context(Load(store, master, "/" + master.name)) for master in masters]
            for load in loads:
                self.await_writes(load)

            upgraded = []
            for server in servers:
                server.stop()
                server.argv = from_release(BIN, server.argv)
                server.start()
                upgraded.append(server)

                for load in loads:
                    self.await_writes(load)
                for master in set(masters) & set(upgraded):
                    self.await_note(store, master, is_expected=upgraded != servers)

        store.programs = BIN
        store.client.close()
        store.settle()
        for load in loads:
            for key, (value, _) in load.taken.items():
                self.assertEqual(self.expect(fetch("GET", store.url + key, follow=True), 200).body, value)
        store.run_larder("verify", "--deep")
        self.wait_same(store)

    def test_the_volume_servers_go_first_and_the_leader_last(self):
        store = self.previous_store()
        self.upgrade_in_turn(store, [*store.volumes, *store.followers(), store.writer()])

    def test_the_leader_goes_first_and_the_volume_servers_last(self):
        store = self.previous_store()
        self.upgrade_in_turn(store, [store.writer(), *store.followers(), *store.volumes])

    def test_each_release_has_a_shard(self):
        """The second shard is upgraded before the masters of the first shard, and the third after them."""
        store = self.previous_store(shards=3)
        second, third = store.joined
        self.upgrade_in_turn(store, [second, *store.masters, *store.volumes, third])
