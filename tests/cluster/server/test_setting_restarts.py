"""When `larder config set` says "Done", no master serves with the former value, and the objects follow.

The masters of a cluster restart in the order of their machines, two seconds apart.
"""
from failover import FailoverTest
from offsite_drill import Host
from supervised import ServerTest, objects
from timing import racing
from waiting import wait_for


class OneMachine(ServerTest):
    def test_a_tiny_max_value_limits_only_objects(self):
        host = Host(self).start_store()
        host.larder("config", "--yes", "set", "max-value", "1")

        host.larder("key", "add", "app")
        host.larder("bucket", "docs", "--create", "--versioning", "on")

        self.assertIn("413", host.larder("put", "docs/a", "-", data="ab", exit_status=1))


class Restarts(FailoverTest):
    def set_without_barrier(self, machine, name, value):
        with racing():
            self.assertIn("Done", machine.run_larder("config", "--yes", "set", name, value).stdout)

    def assert_refuses_large_upload(self, machine):
        """The first response of a master that serves counts."""
        def upload():
            response = machine.request("PUT", "/large", bytes(2048))
            return response if response.status < 500 else None

        self.expect(wait_for(f"{machine.host} serves", upload, ignoring=OSError), 413)

    def test_a_machine_without_a_master_waits_for_the_master(self):
        first, second = self.new_hosts(2)
        self.found_store(first)
        self.join(second, first)

        self.set_without_barrier(second, "max-value", "1K")

        self.assert_refuses_large_upload(first)

    def test_the_first_machine_waits_for_the_others_unless_they_are_down(self):
        first, _, third = machines = self.start_cluster()

        self.set_without_barrier(first, "max-value", "1K")
        for machine in reversed(machines):
            self.assert_refuses_large_upload(machine)

        self.await_cluster(*machines)
        third.stop()
        self.set_without_barrier(first, "max-value", "1G")

    def test_a_higher_number_of_replicas_reaches_existing_objects(self):
        first, *others = machines = self.new_hosts(3)
        self.found_store(first, "--replicas", "2")
        with racing():
            for machine in others:
                self.join(machine, first)
        self.await_cluster(*machines)
        stored = self.fill(first, objects(5))

        def has_rebalanced(machine):
            record = machine.record()
            return record["replicas"] == 3 and "needs_rebalance" not in record

        # The first machine to call its rebalance finished must be right, because it may stay the leader.
        self.set_without_barrier(first, "replicas", "3")
        wait_for("a rebalance has finished", lambda: any(map(has_rebalanced, machines)), every=0.1)
        for machine in machines:
            self.assertEqual(machine.holds("a", stored), set(stored))
