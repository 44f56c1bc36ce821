"""`larder server` on one machine: its services, its signals and the programs that it restarts.

`larder server` is a supervisor, which runs a master, a console, and a volume server for each disk. parts()
returns their process IDs by name, where a volume server has its disk's name. Arguments such as "a" and "b"
are the directories of disks, and `store / "a"` is such a directory's path. start() waits for the banner that
says that the store is up, whereas run() waits for the program to exit. Both return the output.
"""
import os
import signal
import socket
import time

from harness import SLOW, fetch
from supervised import ServerTest, objects
from timing import no_stalls, races
from waiting import wait_for

CONSOLE_OFFSET = 11  # local_machine() puts the console this far above the master's port.


class BasicsTest(ServerTest):
    @races  # Every service must work as soon as the banner appears.
    def test_a_new_store_serves_at_once_and_keeps_its_objects(self):
        store = self.local_machine(tls=False)  # This is the README's store.
        banner = store.start("new/data")
        self.assertIn("has created a new store, with 1 disk and 1 replica", banner)
        self.assertIn(f"curl -L -X PUT -d hello {store.url}/greeting", banner)

        # The native API, S3 and the console work. An object may be overwritten.
        self.expect(store.request("PUT", "/greeting", b"hello"), 201)
        self.expect(store.request("PUT", "/greeting", b"again"), 201, 204)
        self.expect(store.s3().put("/bucket"), 200)
        self.expect(store.s3().put("/bucket/key", b"through S3"), 200)
        console = f"http://{store.host}:{store.port + CONSOLE_OFFSET}"
        self.assertIn(console, banner)
        self.assertIn(b"greeting", self.expect(fetch("GET", console + "/keys"), 200).body)

        # The status advises more disks, and the volume's zone is the host's name.
        self.assertIn("give 'larder server' directories on further disks", store.run_larder("status").stdout)
        self.assertEqual([volume["zone"] for volume in store.volumes()], [socket.gethostname().lower()])

        # The objects survive a stop and a crash.
        for stop_signal in (signal.SIGINT, signal.SIGKILL):
            store.stop(stop_signal)
            self.assertIn("larder is running, with 1 disk", store.start("new/data"))
            self.assert_readable(store, {"/greeting": b"again", "/bucket/key": b"through S3"})

    def test_options_reach_the_programs(self):
        store = self.local_machine()
        (store / "server.conf").write_text("dir = a,b\r\nzone = Rack-1\r\nreplicas = 1\r\n")
        (store / "master.conf").write_text("cors = https://app.example\nreplicas = 3\n")
        store.start("--config", "server.conf", "--master-config", "master.conf", "--no-overwrite", "--relay",
                    "--s3", "off", "--console", "off")

        # No console runs. The job "rebalance" may or may not be running.
        self.assertEqual(set(store.parts()) - {"rebalance"}, {"master", "a", "b"})
        self.assertNotIn("s3", store.settings)

        # --no-overwrite applies.
        self.expect(store.request("PUT", "/key", b"one"), 201)
        self.expect(store.request("PUT", "/key", b"two"), 403)

        # With --relay, the master sends the object instead of a redirect. `cors` from its file applies.
        response = fetch("GET", store.url + "/key", None, {"Origin": "https://app.example"}, follow=False)
        self.assertEqual(response.body, b"one")
        self.assertIn("access-control-allow-origin", response.headers)

        # The zone and the number of replicas from server.conf are remembered.
        self.assertIn("2 disks and 1 replica", store.restart("a", "b"))
        self.assertEqual({volume["zone"] for volume in store.volumes()}, {"rack-1"})
        self.assertIn("2 disks and 2 replicas", store.restart("a", "b", "--replicas", "auto"))
        self.await_replicas(store, ["a", "b"], ["/key"])

    def test_programs_are_restarted(self):
        store = self.local_machine()
        store.start("a", "b")
        stored = self.fill(store, objects(5))

        # All four programs die, and are started again.
        before = {name: store.parts()[name] for name in ("master", "console", "a", "b")}
        for pid in before.values():
            os.kill(pid, signal.SIGKILL)
        store.await_output("starting it again in 0.1 s", count=len(before))
        wait_for("the store accepts writes", lambda: store.request("PUT", "/new", b"x").status == 201,
                 every=0.1, ignoring=OSError)
        wait_for("the console responds",
                 lambda: fetch("GET", f"https://{store.host}:{store.port + CONSOLE_OFFSET}/").status == 200,
                 every=0.1, ignoring=OSError)
        self.assert_readable(store, stored)
        for name in before:
            self.assertNotIn(store.parts()[name], before.values())

        # A volume server dies again, and is not restarted while its disk is missing. It would create a new,
        # empty volume at the disk's path.
        (store / "b").rename(store / "away")
        os.kill(store.parts()["b"], signal.SIGKILL)
        store.await_output("is not restarted until")
        self.assertFalse((store / "b").exists())

        (store / "away").rename(store / "b")
        wait_for("the volume server is back", lambda: "b" in store.parts(), ignoring=OSError)

    @no_stalls  # The test pauses the master itself.
    def test_a_second_interrupt_does_not_wait(self):
        store = self.local_machine()
        store.start("data")

        # The frozen master cannot exit, so the stop that the first interrupt begins must wait for it.
        os.kill(store.parts()["master"], signal.SIGSTOP)
        store.server.process.send_signal(signal.SIGINT)
        wait_for("the stop has begun", lambda: "console" not in store.parts(), ignoring=OSError)

        began = time.monotonic()
        store.stop(signal.SIGINT)
        self.assertLess(time.monotonic() - began, 10)

    def test_systemd_learns_of_the_start_and_the_stop_and_can_reload(self):
        store = self.local_machine()
        # This socket stands for systemd.
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        manager.bind(str(store.root / "notify"))
        manager.settimeout(60 * SLOW)

        (store / "accounts").write_text("owner first-secret admin\n")
        store.launch("data", "--credentials", "accounts", env=[f"NOTIFY_SOCKET={store.root}/notify"])
        self.assertEqual(manager.recv(100), b"READY=1")
        # The banner is printed before systemd is told that the store is ready.
        self.assertIn("Try it", store.output())
        store.await_banner()
        self.expect(store.request("PUT", "/key", b"x"), 201)

        # A reload applies a valid credentials file, and reports an invalid one.
        (store / "accounts").write_text("owner second-secret admin\n")
        store.run_larder("reload", store.server.pid)
        self.assert_readable(store, {"/key": b"x"})
        (store / "accounts").write_text("owner second-secret nonsense\n")
        refusal = store.run_larder("reload", store.server.pid, exit_status=1)
        self.assertIn("[master]", refusal.stderr)

        store.stop()
        self.assertEqual(manager.recv(100), b"STOPPING=1")

    def test_a_second_supervisor_is_refused(self):
        store = self.local_machine()
        second = self.local_machine()
        store.start("data")
        # The second supervisor can use neither the first one's disk nor its ports.
        self.assertRegex(second.run(store / "data", status=1),
                         f"another 'larder server' is using .* 'kill {store.server.pid}'")
        self.assert_refused(second, ["data", *store.options], f"cannot listen on port {store.port}")
        self.expect(store.request("PUT", "/key", b"x"), 201)

    def test_invalid_options_are_refused_and_do_not_prevent_a_later_start(self):
        store = self.local_machine()
        (store / "short").write_text("x\n")

        def assert_invalid(*args, says):
            with self.subTest(args):
                self.assert_refused(store, args, says, status=2)

        # An argument is missing or malformed.
        assert_invalid(says="at least one directory")
        assert_invalid("a", "--s3", "x", says="--s3")
        assert_invalid("a", "--replicas", "0", says="--replicas")
        assert_invalid("a", "--zone", "a b", says="--zone")
        assert_invalid("a", "--advertise", "http://a:1", says="without a scheme")
        assert_invalid("a", "--tls-key", "short", says="need --tls-cert")

        # A file does not exist, and the message names it.
        assert_invalid("a", "--tls-cert", "missing", says="missing")
        assert_invalid("a", "--tls-cert", "mistyped.pem", says="mistyped.pem")
        assert_invalid("a", "--token", "missing", says="missing")
        assert_invalid("a", "--secret", "missing", says="missing")
        assert_invalid("a", "--credentials", "missing", says="missing")

        # A file has unusable content.
        assert_invalid("a", "--tls-cert", "short", says="no certificate")
        assert_invalid("a", "--secret", "short", says="fewer than 16")
        assert_invalid("a", "--credentials", "short", says="line 1")

        # The S3 endpoint would use the master's port.
        self.assert_refused(store, ["a", "--s3", store.port], f"would use port {store.port}")

        # The master's file has an unknown option.
        (store / "master.conf").write_text("nonsense = 1\n")
        self.assertIn("nonsense", store.run("a", "--master-config", "master.conf", status=2))

        # None of the failures prevents a correct start.
        self.assertIn("1 disk and 1 replica", store.start("a"))
