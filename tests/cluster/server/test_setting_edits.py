"""A setting of the store follows its latest edit, and no start, join or takeover changes it.

CLUSTER_ROUNDS sets the number of random steps in each stage of the random test.

A "line" is a setting in a machine's server.conf, and "a" is its disk. start() starts or restarts a machine
with these lines. Machine N is at 10.9.0.N. found_store() and join() also start a machine.
"""
import json
import os
import pathlib
import random
import re
import shutil
import time

from access import basic
from command_runner import ANY
from failover import FailoverTest, roster
from fixtures import Fixture
from harness import fetch, seed
from store_secrets import ON_DISKS
from supervised import ServerTest
from waiting import wait_for

RELEASE_1_7 = "92c5e61c"
VALUES = {
    "cors": ["https://a.example", "https://b.example"],
    "max-value": ["1G", "2G"],
    "protect": ["on", "off"],
    "name": ["a.example", "b.example"],
}
DEFAULTS = {"cors": "none", "max-value": "no limit", "protect": "off", "name": "none"}
REMEMBERED = {"name"}  # Deleting a line does not reset these.


def write_lines(machine, lines):
    """Writes the machine's server.conf, and returns the option that names it."""
    (machine / "server.conf").write_text("".join(f"{name} = {value}\n" for name, value in lines.items()))
    return "--config=server.conf"


def start(machine, lines, *args, **how):
    if machine.running():
        machine.stop()
    return machine.start("a", write_lines(machine, lines), *args, **how)


def config(machine, *words, **how):
    return machine.run_larder("config", "--yes", *words, **how)


def reported(machine):
    """Returns the values that `larder config` shows."""
    return {row["name"]: row["value"] for row in machine.run_larder("config", "--json").json()}


def master_arguments(machine):
    """Returns the options of the machine's master, with the words of `larder config` for a flag."""
    words = pathlib.Path(f"/proc/{machine.parts().get('master')}/cmdline").read_text().split("\0")
    pairs = (word.removeprefix("--").partition("=") for word in words)
    return {name: {"true": "on", "false": "off"}.get(value, value) for name, _, value in pairs}


def await_values(machine, expected, has_master=True):
    """Waits until the machine reports these values, and its master has them."""
    def has_values():
        sources = [reported(machine)]
        if has_master:
            sources.append(DEFAULTS | master_arguments(machine))
        return all(source.get(name) == value for source in sources for name, value in expected.items())
    wait_for(f"{machine.host} has {expected}", has_values, ignoring=OSError, every=0.1)


class Rule:
    """The rule of larder-server(8), 'Settings'."""

    def __init__(self):
        self.values, self.commanded = dict(DEFAULTS), set()
        self.lines = {}

    def command(self, name, value):
        self.values[name] = value or DEFAULTS[name]
        self.commanded.add(name)

    def start(self, machine, lines):
        before = self.lines.get(machine, {})
        self.lines[machine] = lines
        for name in VALUES:
            if name in lines and lines[name] != before.get(name):
                self.values[name] = lines[name]
                self.commanded.discard(name)
            elif before.get(name) == self.values[name] and name not in REMEMBERED | self.commanded:
                if all(given.get(name) != self.values[name] for given in self.lines.values()):
                    self.values[name] = DEFAULTS[name]


class RandomEdits(FailoverTest):
    def random_lines(self):
        return {name: self.rng.choice(values) for name, values in VALUES.items() if self.rng.random() < 0.5}

    def check(self):
        for machine in self.machines:
            await_values(machine, self.rule.values, has_master=machine in self.masters)
        if len(self.masters) > 1:
            self.await_cluster(*self.machines)
        self.machines[0].catch_up()

    def take_random_step(self):
        machine, name = self.rng.choice(self.machines), self.rng.choice(list(VALUES))
        step = self.rng.choice(["set", "unset", "edit", "edit", "reboot"])
        print(machine.host, step, name, flush=True)

        if step == "set":
            value = self.rng.choice(VALUES[name])
            config(machine, "set", name, value)
            self.rule.command(name, value)
        elif step == "unset":
            if "already has its default" not in config(machine, "unset", name).stdout:
                self.rule.command(name, None)
        else:
            lines = self.random_lines() if step == "edit" else self.rule.lines[machine]
            start(machine, lines)
            self.rule.start(machine, lines)

    def take_random_steps(self):
        self.check()
        for _ in range(int(os.environ.get("CLUSTER_ROUNDS") or 6)):
            self.take_random_step()
            self.check()

    def test_every_machine_has_the_value_of_the_rule(self):
        self.rng, self.rule = random.Random(seed(119)), Rule()
        first, second, third = self.new_hosts(3)

        lines = self.random_lines()
        first.options += ["--listen", "0.0.0.0"]
        start(first, lines)
        self.rule.start(first, lines)
        self.machines = self.masters = [first]
        self.take_random_steps()

        # The second machine runs no master until the third has joined. A join only records the lines.
        for machine, masters in ((second, [first]), (third, [first, second, third])):
            self.rule.lines[machine] = self.random_lines()
            self.join(machine, first, write_lines(machine, self.rule.lines[machine]))
            self.machines, self.masters = [*self.machines, machine], masters
            self.take_random_steps()

        # Two machines are lost, and the third takes over with the lines that it had.
        first.stop()
        second.stop()
        start(third, self.rule.lines[third], "--sole-master")
        third.run_larder("verify", "--repair", "--without", "10.9.0.1:3001,10.9.0.2:3001", exit_status=ANY)
        for machine in (first, second):
            third.run_larder("remove-volume", "--lost", "--allow-loss", f"{machine.host}:3001")
            del self.rule.lines[machine]
        wait_for("the lost machines have left the roster", lambda: len(roster(third)["machines"]) == 1)
        self.machines = self.masters = [third]
        self.take_random_steps()


class SeveralMachines(FailoverTest):
    def test_a_reboot_keeps_the_replicas_that_another_machine_has_set(self):
        first, second, _ = machines = self.start_cluster()
        start(first, {"replicas": 2})
        await_values(second, {"replicas": "2"})
        self.await_cluster(*machines)
        config(second, "set", "replicas", "3")

        output = start(first, {"replicas": 2})

        self.assertRegex(output, r"'replicas' \(.*server.conf:1\) is ignored.* 'larder config' on 10.9.0.2")
        for machine in machines:
            await_values(machine, {"replicas": "3"})

    def test_a_set_on_a_stopped_machine_does_not_undo_a_later_one(self):
        first, second, _ = machines = self.start_cluster()
        first.stop()
        self.assertIn("Saved", config(first, "set", "max-value", "1G", "protect", "on").stdout)
        config(second, "set", "max-value", "2G")

        start(first, {})

        for machine in machines:
            await_values(machine, {"max-value": "2G", "protect": "on"})

    def test_set_turns_failover_off_and_on(self):
        first, second, third = machines = self.start_cluster()

        # A command that is killed leaves its request, and a second run waits until the change is complete.
        request = {"failover": {"value": "false", "time_ms": int(time.time() * 1000)}}
        (second / "a/edit.request").symlink_to(json.dumps(request))  # As in release 1.8.0.
        config(second, "set", "failover", "off")
        self.assertEqual(roster(second)["mode"], "single")
        self.await_sole(first, second, third)

        config(third, "set", "failover", "on")
        self.assertEqual(roster(third)["mode"], "cluster")
        self.await_cluster(*machines)

    def test_the_lines_of_all_machines_that_create_a_store_count(self):
        machines = self.new_hosts(3)
        lines = [{"protect": "on"}, {"max-value": "1G"}, {"cors": "https://a.example"}]
        for machine, own_lines in zip(machines, lines):
            (machine / "secret").write_text("0123456789abcdef" * 4)
            machine.launch("a", "--machines=10.9.0.1,10.9.0.2,10.9.0.3", "--secret=secret",
                           write_lines(machine, own_lines))

        for machine in machines:
            machine.await_banner()
            await_values(machine, lines[0] | lines[1] | lines[2])

    def test_a_store_that_grows_with_the_same_command_keeps_its_settings_and_root_access_key(self):
        first, second, third = machines = self.new_hosts(3)
        for machine in machines:
            (machine / "secret").write_text("0123456789abcdef" * 4)
            machine.env = ["LARDER_ROOT_USER=owner", f"LARDER_ROOT_PASSWORD=password-of-{machine.host}"]
        start(first, {}, "--machines=10.9.0.1", "--secret=secret")

        for machine in (second, third):
            machine.launch("a", "--machines=10.9.0.1,10.9.0.2,10.9.0.3", "--secret=secret",
                           write_lines(machine, {"max-value": "1G"}))
        for machine in (second, third):
            self.assertIn("does not have that root access key", machine.await_banner())
        self.await_cluster(*machines)

        for machine in machines:
            await_values(machine, {"max-value": "no limit"})
        response = fetch("GET", first.url + "/missing", None, basic("owner:password-of-10.9.0.1"))
        self.assertEqual(response.status, 404)

    def test_a_join_keeps_the_root_access_key(self):
        first, second = self.new_hosts(2)

        def give_password(machine, password):
            machine.env = ["LARDER_ROOT_USER=owner", f"LARDER_ROOT_PASSWORD={password}"]

        def status_with(password):
            return fetch("GET", first.url + "/missing", None, basic(f"owner:{password}")).status

        give_password(first, "the-first-password")
        self.found_store(first, ON_DISKS)
        give_password(second, "the-second-password")

        # Neither the join nor a restart applies the second machine's password.
        self.assertIn("does not have that root access key", self.join(second, first))
        self.assertIn("does not have that root access key", second.restart("a"))
        self.assertEqual(status_with("the-first-password"), 404)
        self.assertEqual(status_with("the-second-password"), 403)

        # An edit does.
        give_password(second, "the-third-password")
        second.restart("a")
        self.assertEqual(status_with("the-third-password"), 404)

    def test_an_upgrade_from_release_1_7_keeps_the_settings(self):
        def restart(machine, lines):
            start(machine, lines)
            self.await_cluster(*machines)

        fixture = Fixture(self, RELEASE_1_7, "settings-of-three-machines")
        first, second, third = machines = self.new_hosts(3)
        expected = {"cors": "https://b.example", "protect": "on"}
        if fixture.is_new:
            for machine in machines:
                machine.program = fixture.programs + "/larder"
            self.start_cluster(*machines)

            # In that release, the second machine's line overrides the first machine's.
            restart(first, {"cors": "https://a.example", "protect": "on"})
            restart(second, {"cors": "https://b.example"})
            await_values(first, expected)
        fixture.load(*machines)

        # The first machine's old line is no edit, but a line that changes with the upgrade is. So is the
        # variable of a setting that the earlier release does not know.
        first.env = ["LARDER_ALLOW_UNENCRYPTED=on"]
        write_lines(first, {"cors": "https://a.example", "protect": "on", "s3-domain": "a.example"})
        write_lines(third, {})
        self.upgrade_together(machines, "a", "--config=server.conf")

        expected |= {"s3-domain": "a.example", "allow-unencrypted": "on"}
        for machine in machines:
            await_values(machine, expected)


class OneMachine(ServerTest):
    def setUp(self):
        self.store = self.local_machine()

    def test_set_and_unset_restart_only_the_master(self):
        start(self.store, {})
        volume_server = self.store.parts()["a"]

        config(self.store, "set", "protect", "yes", "cors", "https://a.example, https://b.example")
        self.assertEqual(master_arguments(self.store)["cors"], "https://a.example,https://b.example")
        self.assertRegex(config(self.store, "protect").stdout, r"on +store, from 'larder config' on .* UTC")

        config(self.store, "unset", "cors")
        self.assertNotIn("cors", master_arguments(self.store))
        self.assertEqual(self.store.parts()["a"], volume_server)

        # The store has no roster, because it has no cluster secret. Its disk keeps the value.
        start(self.store, {})
        self.assertEqual(master_arguments(self.store)["protect"], "on")

    def test_unset_overrides_the_masters_own_file(self):
        self.store.more["master"] = ["--max-value=1", "--protect", "--cors=https://a.example"]
        start(self.store, {})
        self.expect(self.store.request("PUT", "/key", b"content"), 413)

        for name in ("max-value", "protect", "cors"):
            config(self.store, "unset", name)

        self.expect(self.store.request("PUT", "/key", b"content"), 201)
        self.expect(self.store.request("DELETE", "/key"), 204)
        response = fetch("GET", self.store.url + "/key", None, {"Origin": "https://a.example"})
        self.assertNotIn("access-control-allow-origin", response.headers)

    def test_a_stopped_store_gets_the_edits_at_its_start(self):
        start(self.store, {"max-value": "1G"})
        self.store.stop()

        self.assertIn("Saved", config(self.store, "set", "protect", "on").stdout)
        self.assertIn("Saved", config(self.store, "unset", "max-value").stdout)
        self.assertIn("'protect' is still pending", config(self.store).stderr)

        start(self.store, {"max-value": "1G"})
        await_values(self.store, {"protect": "on", "max-value": "no limit"})
        wait_for("nothing is pending", lambda: "pending" not in config(self.store).stderr, every=0.1)

    def test_a_dry_run_says_what_a_value_would_do(self):
        start(self.store, {"protect": "on"})

        for name, value, expected in (("protect", "yes", r"\Aprotect is already on.\n(?!.*restart)"),
                                      ("erasure", "OFF", r"\Aerasure is already off.\n(?!.*convert)"),
                                      ("erasure", "4+2", "needs 6 disks, but the store has only 1")):
            self.assertRegex(config(self.store, "--dry-run", "set", name, value).stdout, expected)

    def test_a_wrong_value_stops_nothing(self):
        start(self.store, {})
        programs = self.store.parts()

        for options in ([], ["--dry-run"]):
            for name, value, status, cause in (("cors", "app.example", 2, "with their scheme"),
                                               ("cors", "off", 2, "config unset cors"),
                                               ("replicas", "2", 1, "requires 2 disks"),
                                               ("min-replicas", "2", 1, "cannot be greater")):
                refusal = config(self.store, *options, "set", name, value, exit_status=status)
                self.assertIn(cause, refusal.stderr)

        self.assertEqual(self.store.parts(), programs)

    def test_a_refused_line_is_no_edit(self):
        start(self.store, {"cors": "https://a.example"})
        config(self.store, "set", "cors", "https://b.example")
        self.store.stop()

        option = write_lines(self.store, {"cors": "a.example"})
        self.assert_refused(self.store, ["a", option], "not a valid address", status=2)

        start(self.store, {"cors": "https://a.example"})
        await_values(self.store, {"cors": "https://b.example"})

    def test_a_missing_master_config_deletes_no_line(self):
        (self.store / "master.conf").write_text("max-value = 1G\n")
        start(self.store, {}, "--master-config=master.conf")
        config(self.store, "set", "max-value", "2G")
        self.store.stop()

        self.assert_refused(self.store, ["a", "--master-config=missing.conf"], "cannot read", status=2)

        start(self.store, {}, "--master-config=master.conf")
        await_values(self.store, {"max-value": "2G"})

    def test_a_lost_system_disk_resets_nothing(self):
        system = self.store / "system"
        system.mkdir()
        start(self.store, {"protect": "on"}, "--state-file=system/has-store")
        self.store.stop()
        shutil.rmtree(system)
        system.mkdir()

        # `larder join` first runs the setup, which does not get the service's variables.
        old_lines = {"max-value": "1G"}
        self.store.run("a", write_lines(self.store, old_lines), "--state-file=system/has-store",
                       "--setup-only")
        start(self.store, old_lines, "--state-file=system/has-store", env=["LARDER_ALLOW_UNENCRYPTED=on"])

        await_values(self.store, {"protect": "on", "max-value": "no limit"})
        self.assertEqual(reported(self.store)["allow-unencrypted"], "off")

    def test_an_upgrade_keeps_the_settings_and_follows_the_lines(self):
        lines = {"protect": "on", "max-value": "1G", "name": "a.example", "client-keys": "off"}
        for case, root_key in (("without-roster", []),
                               ("in-roster", ["LARDER_ROOT_USER=owner", "LARDER_ROOT_PASSWORD=password"])):
            with self.subTest(case):
                fixture = Fixture(self, RELEASE_1_7, "settings-" + case)
                store = self.local_machine()
                store.env = root_key
                if fixture.is_new:
                    store.program = fixture.programs + "/larder"
                    start(store, lines)
                fixture.load(store)

                # That release would have reset max-value, and remembered the name.
                output = start(store, {"protect": "on", "client-keys": "off"})

                await_values(store, lines | {"max-value": "no limit"})
                self.assertEqual(re.findall("is ignored", output), [])
                store.stop()
