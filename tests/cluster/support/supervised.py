"""Runs `larder server` for the tests, and examines the store as its users would."""
import contextlib
import functools
import json
import os
import pathlib
import re
import shutil
import signal
import sys

import http11
import settling
import timing
from access import basic
from command_runner import run_larder
from harness import (BIN, COMPLAINTS, SLOW, ClusterTest, Raw, Server, fetch, file_path, free_port,
                     from_release, patience, temporary_directory)
from s3 import S3
from survivors import watch_survivors
from waiting import wait_for

LARDER = BIN + "/larder"


def objects(count, prefix="/photos/"):
    return {f"{prefix}{number}": f"content {prefix}{number}".encode() for number in range(count)}


def snapshot(top):
    """Returns the content of every file below a directory, and None for every directory. A running server
    may remove or rename its files meanwhile."""
    found = {}
    for folder, directories, files in os.walk(top):
        for name in directories + files:
            path = pathlib.Path(folder, name)
            with contextlib.suppress(FileNotFoundError):
                found[path] = path.read_bytes() if path.is_file() else None
    return found


def wipe(directory):
    """Leaves an empty directory, as an unmounted or a new disk does. A running server may add a file
    while the others are being removed, so this can take several attempts."""
    def is_removed():
        shutil.rmtree(directory, ignore_errors=True)
        return not directory.exists()
    wait_for(f"{directory} is removed", is_removed)
    directory.mkdir()


def common_part(roster):
    """Returns a roster without the members that release 1.8.0 drops from its copy."""
    if not roster:
        return roster
    dropped = {"settings": None, "secrets": None}
    return roster | {"machines": [entry | dropped for entry in roster["machines"]]}


class Endpoint(S3):
    """An S3 client for the endpoint at a URL."""

    def __init__(self, url, account):
        address = url.partition("//")[2]
        super().__init__(int(address.rpartition(":")[2]), account, address, tls=url.startswith("https:"))
        self.url = url

    def begin(self, *request, **query):
        connection = Raw(self.port, 60, self.host.rpartition(":")[0], tls=self.tls)
        return connection.send(self.request_head(*request, **query))

    def request(self, *request, **query):
        response = super().request(*request, **query)
        if response is None:
            raise ConnectionError("the connection was closed without a response")
        return response


class Machine:
    """One `larder server` at a time. Its working directory is `top`, so disks have short names.

    `options` are given at every start, and `prefix` is a command that runs it in a namespace. A test may
    also change `program`, `env`, and `more`, the further options of the master and the volume servers.
    """

    def __init__(self, options=(), prefix=()):
        self.root = pathlib.Path(temporary_directory("larder-server.")).resolve()
        self.top = self.root / "disks"
        self.top.mkdir()
        self.options, self.prefix = list(options), list(prefix)
        self.program, self.env, self.more = LARDER, [], {"master": [], "volume": []}
        self.server, self.runs, self.home, self.mounts = None, 0, None, ""
        self.host = None  # The address at which the test reaches the machine, if it has one.
        self.peers = [self]  # All machines of the test.
        self.has_banner = self.is_cut_off = False

    def __truediv__(self, name):
        return self.top / name

    def seen(self, path):
        """Returns the path under which the test finds a file, which may be on the machine's own mounts."""
        return pathlib.Path(f"{self.mounts}{path}")

    # --- The supervisor ---

    def defaults(self, part):
        """Writes the harness's default options to a file, and returns the option that names it."""
        path = self.root / f"{part}-defaults.conf"
        options = from_release(os.path.dirname(self.program), ["larder-" + part])
        path.write_text("".join(option[2:] + "\n" for option in options[1:] + self.more[part]))
        return [f"--{part}-config", path]

    def launch(self, *args, env=()):
        self.runs += 1
        self.has_banner = False
        argv = [*self.prefix, "env", "-C", self.top, *self.env, *env, self.program, "server",
                *self.defaults("master"), *self.defaults("volume"), *self.options, *args]
        self.server = Server("larder server", list(map(str, argv)), 0, None, self.root / f"{self.runs}.log")
        self.server.start(wait=False)

    def await_output(self, text, count=1):
        def has_appeared():
            running, found = self.server.running(), self.output().count(text) >= count
            assert found or running, "larder server has exited:\n" + self.output()
            return found
        wait_for(f"larder server prints '{text}'", has_appeared)

    def await_banner(self, count=1):
        """Waits until the store has started for the `count`th time, and returns the output."""
        self.await_output(" status\n", count)
        self.home = pathlib.Path(re.findall(r"--store (\S+) status\n", self.output())[-1])
        self.read_settings()
        self.has_banner = True
        return self.output()

    def read_settings(self):
        """Reads client.conf, which changes when the machine gets or loses a master."""
        text = self.seen(self.home / "client.conf").read_text()
        self.settings = dict(re.findall(r'(?m)^([\w-]+) = "?(.*?)"?$', text))
        self.url = self.settings["master"].split(",")[0]
        if "tls-ca" in self.settings:
            http11.TLS.load_verify_locations(self.seen(self.settings["tls-ca"]))

    def start(self, *args, **how):
        """Returns the output up to the end of the banner."""
        self.launch(*args, **how)
        banner = self.await_banner()
        self.catch_up()
        return banner

    def running(self):
        return bool(self.server and self.server.running())

    def restart(self, *args):
        self.stop()
        return self.start(*args)

    def await_exit(self, status, seconds=120):
        code = self.server.process.wait(seconds * SLOW * patience())
        assert code == status, f"the exit status is {code}, not {status}:\n{self.output()}"
        return self.output()

    def run(self, *args, status=0):
        """Runs a command that exits without a signal, and returns its output."""
        self.launch(*args)
        return self.await_exit(status)

    def stop(self, number=signal.SIGTERM):
        """Sends a signal to the supervisor, and checks that none of its programs is left."""
        if number == signal.SIGKILL:
            self.server.pause()  # Otherwise it might start another program after they were listed.
        survivors = watch_survivors(self.children())

        self.server.process.send_signal(number)
        self.await_exit(-number if number == signal.SIGKILL else 0)

        if number == signal.SIGKILL:
            wait_for("the programs have died", lambda: not survivors())
        left = survivors()
        assert not left, f"the processes {left} are still running:\n{self.output()[-4000:]}"

    def output(self):
        return self.server.log_text()

    def children(self):
        pid = self.server.pid
        return list(map(int, pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()))

    def parts(self):
        """Returns the process IDs by name: "master", "console", "etcd", a job's name or a disk's name."""
        found = {}
        for child in self.children():
            try:
                argv = pathlib.Path(f"/proc/{child}/cmdline").read_text().split("\0")
            except OSError:
                continue
            if len(argv) > 1:
                name = argv[1].split("/")[-2] if argv[1].startswith("--dir=") else argv[1]
                found[{"--db": "master", "--data-dir": "etcd"}.get(name.partition("=")[0], name)] = child
        return found

    def logs(self):
        return "".join(f"--- {self.root.name}, run {run}\n" + (self.root / f"{run}.log").read_text()
                       for run in range(1, self.runs + 1))

    def close(self):
        """The supervisor relays its programs' output, so this also sees their sanitizers' reports."""
        try:
            if self.running():
                self.stop()
            assert not COMPLAINTS.search(self.logs()), self.logs()
        finally:
            if getattr(self, "server", None):
                self.server.kill()
            shutil.rmtree(self.root, ignore_errors=True)

    # --- The barrier ---

    def _own_master(self):
        """Returns the machine's master, or None if it has none that the test can reach. The test's network
        has no IPv6."""
        self.read_settings()
        if self.url.partition("//")[2].rpartition(":")[0] != self.host:
            return None
        secret, accounts = (name in self.settings and self.seen(self.settings[name])
                            for name in ("secret", "accounts"))
        return settling.master_at(f"the master on {self.host}", self.url, secret, accounts)

    def _survey(self):
        """Describes the machines of this store for settling.wait(), once their rosters agree."""
        records = {machine: machine.record() for machine in self.peers
                   if machine.running() and machine.has_banner and not machine.is_cut_off
                   and machine.seen(machine.home / "members.json").exists()}
        if self not in records:
            return [], [], False
        records = {machine: record for machine, record in records.items()
                   if record["store"] == records[self]["store"]}
        roster = records[self].get("roster")
        all_running = not roster or ({entry["id"] for entry in roster["machines"]}
                                     == {record["machine"] for record in records.values()})
        copies = [record.get("roster", roster) for record in records.values()]
        if all_running and any(common_part(copy) != common_part(roster) for copy in copies):
            raise settling.Unsettled("the machines have different rosters")
        names = {disk["name"] for record in records.values() for disk in record["disks"]}
        volumes = [volume["address"] for volume in records[self]["volumes"] if volume["name"] in names]
        return list(filter(None, map(Machine._own_master, records))), volumes, all_running

    def catch_up(self):
        """Waits at the barrier of settling.py, unless the test races or has paused a machine."""
        if not timing.is_racing() and not any(peer.running() and peer.server.paused for peer in self.peers):
            settling.wait(self._survey, 60 * SLOW, healthy=False)

    def settle(self, seconds=60):
        """Waits until the machines of this store agree, its masters are ready, and no work is queued."""
        settling.wait(self._survey, seconds * SLOW, healthy=True)

    # --- The store ---

    def run_larder(self, *args, **options):
        """Runs `larder --store` of the machine's release on this machine; see command_runner.py."""
        if os.path.basename(self.program) == "larder":
            options.setdefault("programs", os.path.dirname(self.program))
        finished = run_larder("--store", self.home, *args, prefix=self.prefix, **options)
        if finished.exit_status == 0 and settling.follows(args):
            self.catch_up()
        return finished

    def account(self):
        """Returns the first access key and its secret key, or None if the store is open."""
        path = self.seen(self.settings["accounts"])
        lines = path.read_text().splitlines() if path.exists() else []
        return next((tuple(line.split()[:2]) for line in lines if line and line[0] != "#"), None)

    def request(self, method, key, body=None):
        account = self.account()
        return fetch(method, self.url + key, body, basic(":".join(account)) if account else None)

    def s3(self):
        return Endpoint(self.settings["s3"], self.account())

    def admin(self, page):
        response = self.request("GET", "/admin/" + page)
        assert response.status == 200, response
        return json.loads(response.body)

    def volumes(self):
        return self.admin("volumes")["volumes"]

    def record(self):
        """Returns the machine's members.json."""
        return json.loads(self.seen(self.home / "members.json").read_text())

    def holds(self, disk, keys):
        """Returns those of the keys of which the disk has a replica."""
        return {key for key in keys if os.path.exists(f"{self / disk}/volume{file_path(key)}")}

    def until(self, what, condition):
        """Polls a condition, during which the master may restart."""
        def holds():
            try:
                return condition()
            except OSError:
                return False
        try:
            return wait_for(what, holds, within=40 * SLOW, every=0.1)
        except AssertionError as error:
            if getattr(self, "server", None):
                raise AssertionError(f"{error}\n{self.server.log_tail()}") from error
            raise


class ServerTest(ClusterTest):
    @functools.cached_property
    def all_machines(self):
        return []

    def machine(self, *args, **how):
        machine = Machine(*args, **how)
        machine.peers = self.all_machines
        machine.peers.append(machine)
        self.addCleanup(self._close, machine)
        return machine

    def local_machine(self, tls=True):
        """Returns a machine whose loopback address no other test has, so that a row of ports is free.

        Its store uses TLS, like those of the manual. A test that turns TLS off says why.
        """
        port = free_port()
        host = "127.1.%d.%d" % divmod(port, 256)
        machine = self.machine(["--listen", host, "--port", port, "--s3", port + 10, "--console", port + 11])
        if tls:
            machine.options.append("--tls")
        machine.host, machine.port = host, port
        return machine

    def _show_logs(self):
        """Each machine prints its own logs."""

    def _close(self, machine):
        if self._has_failed():
            print(machine.logs(), file=sys.stderr)
        machine.close()

    def fill(self, machine, stored):
        """Stores the objects of a dictionary, and returns that dictionary."""
        for key, body in stored.items():
            self.soon(lambda key=key, body=body: machine.request("PUT", key, body), 201)
        return stored

    def upgrade_together(self, machines, *args):
        """Stops all machines, and starts them with the release under test."""
        for machine in machines:
            if machine.running():
                machine.stop()

        for machine in machines:
            machine.program = LARDER
            machine.launch(*args)
        for machine in machines:
            machine.await_banner()
        machines[0].catch_up()

    def assert_readable(self, machine, stored):
        for key, body in stored.items():
            self.assertEqual(self.expect(machine.request("GET", key), 200).body, body)

    def await_replicas(self, machine, disks, keys):
        """Waits until each of the disks has every key."""
        wait_for(f"{disks} have all objects",
                 lambda: all(machine.holds(disk, keys) == set(keys) for disk in disks), every=0.1)

    def assert_refused(self, machine, args, message, status=1):
        """Checks that a start fails with the message, and changes nothing in any directory."""
        before = snapshot(machine.top)
        self.assertIn(message, machine.run(*args, status=status))
        self.assertEqual(snapshot(machine.top), before)
