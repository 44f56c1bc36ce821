"""The messages about operators' mistakes, such as a wrong port, another store's volume or a full disk."""
import contextlib
import http.server
import os
import shutil
import socket
import subprocess
import threading
import unittest

from harness import SLOW, ClusterTest, fetch, free_port
from healing import wait_state
from masters import MastersTest
from timing import racing, real_timeouts
from tool_cases import OperatorTest
from waiting import wait_for


class WrongAddressTest(OperatorTest):
    def test_a_master_is_no_volume(self):
        """A master is refused as a volume, both by add-volume and on the command line."""
        c = self.new_cluster(volumes=2, replicas=1)
        own = "127.0.0.1:%d" % c.port

        for options in [], ["--replace"]:
            self.assertIn("the server at %s is a master" % own, self.tool(c, 1, "add-volume", *options, own))
        self.assertIsNone(self.volume(c, own))

        # With the master in --volumes, the store reports the mistake and works with the real volumes.
        c.master.stop()
        c.master = c.new_master(volumes=c.names() + [own])
        c.start_master()
        c.client.close()
        wait_for("it says what that is", lambda: (
            lambda v: v["state"] == "foreign" and "the server is a master" in v["why"])(self.volume(c, own)))
        for i in range(20):
            self.expect(c.put("/k/%d" % i, "x"), 201)
        self.assertEqual(len(c.list()["keys"]), 20)

    def test_a_volume_that_fails_just_after_the_probe(self):
        c = self.new_cluster(volumes=1)
        volume = c.new_volume()
        listener = socket.create_server(("127.0.0.1", free_port()))
        self.addCleanup(listener.close)

        def relay_one_request():
            with listener, listener.accept()[0] as master, \
                    socket.create_connection(("127.0.0.1", volume.port)) as server:
                server.sendall(master.recv(65536).replace(b"\r\n", b"\r\nConnection: close\r\n", 1))
                master.sendall(server.makefile("rb").read())

        address = "127.0.0.1:%d" % listener.getsockname()[1]
        threading.Thread(target=relay_one_request, daemon=True).start()
        self.assertIn("added, but not used yet", self.tool(c, 0, "add-volume", address))

    def test_a_volume_of_another_store(self):
        """The command reports the other store and refuses --replace. That store can still use the volume."""
        other = self.new_cluster(volumes=1)
        self.expect(other.put("/k", "x"), 201)
        address = other.names()[0]
        other.master.stop()
        c = self.new_cluster(volumes=1)
        self.expect(c.put("/k", "x"), 201)
        self.assertIn("not used: %s belongs to store" % address, self.tool(c, 0, "add-volume", address))
        self.assertIn("belongs to store", self.tool(c, 1, "add-volume", "--replace", address))
        self.assertEqual(self.volume(c, address)["state"], "foreign")
        other.start_master()
        other.client.close()
        self.expect(other.put("/again", "x"), 201)


class Broken(http.server.BaseHTTPRequestHandler):
    """Responds to every request with `status`."""
    status = 503

    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length") or 0))
        self.send_response(self.status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_PUT = do_POST = do_HEAD = do_DELETE = do_GET

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def broken_server(status, port=0):
    handler = type("Handler", (Broken,), {"status": status})
    with http.server.ThreadingHTTPServer(("127.0.0.1", port), handler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield "127.0.0.1:%d" % server.server_address[1]
        finally:
            server.shutdown()
            thread.join()


class MovingTest(OperatorTest):
    """While a volume moves, the server at its old address may hang, fail, or be another volume."""

    def test_a_volume_answers_503(self):
        """A 503 says nothing about the server's kind or identity, so the master keeps both."""
        c = self.new_cluster(volumes=2)
        volume = c.volumes[0]
        before = self.volume(c, volume.address)
        self.assertEqual(before["kind"], "larder")
        volume.stop()
        with broken_server(503, volume.port):
            wait_state(c, volume, "down")
            after = self.volume(c, volume.address)
            self.assertEqual((after["kind"], after["id"]), ("larder", before["id"]))
        volume.start()
        wait_state(c, volume, "up")

    @real_timeouts
    def test_the_old_address_hangs(self):
        """The volume may still be running there, so the master refuses the move until it is down."""
        c = self.new_cluster(volumes=2, master_options=["--voltimeout", "2s"])
        volume, copy = c.volumes[0], c.path("copy")
        volume.stop()
        shutil.copytree(volume.dir, copy)
        volume.start()
        wait_state(c, volume, "up")
        moved = c.new_volume(directory=copy)

        # The move is refused while the old address hangs.
        volume.pause()
        answer = fetch("POST", c.url + "/admin/add-volume", moved.address.encode(), timeout=30 * SLOW)
        self.expect(answer, 503)
        self.assertIn(b"may still be running at", answer.body)

        # It is accepted once the volume counts as down.
        wait_state(c, volume, "down")
        self.assertIn("is now at " + moved.address, self.tool(c, 0, "add-volume", moved.address))
        volume.kill()

    def test_replaced_while_it_is_up_elsewhere(self):
        c = self.new_cluster(volumes=2)
        volume = c.volumes[0]
        volume.stop()
        moved = c.new_volume(directory=volume.dir)
        self.tool(c, 0, "add-volume", moved.address)
        wait_state(c, volume, "up")
        os.mkdir(c.path("other"))
        volume.argv[volume.argv.index("--dir") + 1] = c.path("other")
        volume.start()
        answer = fetch("POST", c.url + "/admin/add-volume?replace", volume.address.encode())
        self.expect(answer, 409)
        self.assertIn(b"is up at " + moved.address.encode(), answer.body)
        self.assertEqual(self.volume(c, volume.address)["address"], moved.address)


class ReconcileTest(ClusterTest):
    def test_bad_bodies(self):
        """No part of a bad body is applied, and the reconciliation can continue."""
        c = self.new_cluster(volumes=1)
        self.expect(c.put("/k", "x"), 201)

        def post(query="", body=b""):
            return fetch("POST", c.url + "/admin/reconcile" + query, body, timeout=30 * SLOW)
        self.expect(post("?begin"), 204)
        good = b'{"key":"/k","value":null,"work":null}'
        for body in (b"{", b"[]", b'{"records":[%s,{}]}' % good,
                     b'{"records":[%s,{"key":"/l","value":"L1 what is this"}]}' % good):
            with self.subTest(body):
                self.expect(post(body=body), 400)
        self.expect(post(body=b'{"records":[%s]}' % (b" " * (4 << 20))), 413)
        self.expect(post("?end"), 204)
        self.assertEqual(self.expect(c.get("/k"), 200).body, b"x")
        c.wait_master_ready()
        self.expect(c.put("/new", "x"), 201)


class WrongIndexTest(OperatorTest):
    def setUp(self):
        self.cluster = self.new_cluster(volumes=2)
        for i in range(20):
            self.expect(self.cluster.put("/k/%d" % i, "x"), 201)
        self.cluster.master.stop()

    def test_verify(self):
        """The command prints one message, and not one for each object."""
        c = self.cluster
        c.master.argv[c.master.argv.index("--db") + 1] = c.path("index-misspelt")
        c.start_master(ready=False)
        wait_for("the volumes were asked",
                 lambda: all(v["state"] == "foreign" for v in c.admin("/admin/volumes")["volumes"]))
        text = self.tool(c, 2, "verify")
        self.assertRegex(text, r"^larder: .*belongs to store .*is --db right\?.*\n$")

    def test_other_subvolumes(self):
        """The last line of the log also says that an option is the cause."""
        c = self.cluster
        c.master.argv[c.master.argv.index("--subvolumes") + 1] = "4"
        c.master.start(wait=False)
        self.assertNotEqual(c.master.process.wait(20 * SLOW), 0)
        c.master.process = None
        lines = c.master.log_text().splitlines()
        self.assertIn("--subvolumes 10", lines[-2])
        self.assertIn("an option is invalid", lines[-1])


class DeadVolumeTest(OperatorTest):
    def test_a_drain_says_how_to_remove_it(self):
        """The old replicas cannot be deleted from it, so only --lost removes it."""
        c = self.new_cluster(volumes=3, replicas=2)
        self.expect(c.put("/k", "x"), 201)
        c.wait_idle()
        dead = c.volume_of(c.record("/k")["volumes"][0])
        dead.kill()
        wait_state(c, dead, "down")
        self.assertIn("add --lost", self.tool(c, 0, "drain", "--wait", dead.address))
        self.tool(c, 1, "remove-volume", dead.address)
        self.tool(c, 0, "remove-volume", "--lost", dead.address)


class NoRoomTest(OperatorTest):
    def test_draining_without_others(self):
        c = self.new_cluster(volumes=3)
        self.expect(c.put("/k", "x"), 201)
        text = self.tool(c, 0, "drain", "--no-wait", c.names()[0])
        self.assertIn("--replicas 3 requires 3 other volumes, and the store has 2", text)
        self.assertIn("larder add-volume", text)
        self.assertIn("drain cannot finish", c.larder("status").stdout.decode())
        c.new_volume()
        with racing():  # The warning must end before the drain does.
            self.tool(c, 0, "add-volume", c.names()[3])
        self.assertNotIn("drain cannot finish", c.larder("status").stdout.decode())
        self.tool(c, 0, "drain", "--wait", c.names()[0])

    @unittest.skipUnless(os.getuid() == 0, "needs root to mount")
    def test_full_to_the_last_value(self):
        """PUTs fill the disks up to the reserve, but not beyond it."""
        base = "/tmp/larder-full.%d" % os.getpid()
        self.addCleanup(shutil.rmtree, base, True)
        with contextlib.ExitStack() as mounts:
            c = self.new_cluster(volumes=0, replicas=2, subvolumes=1, start=False)
            for i in range(2):
                path = "%s/%d" % (base, i)
                os.makedirs(path)
                done = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=20m", "larder-test", path],
                                      stderr=subprocess.PIPE)
                if done.returncode:
                    self.skipTest("no mount here: %s" % done.stderr.decode())
                mounts.callback(subprocess.run, ["umount", "-l", path], check=True)
                c.new_volume(directory=path, options=["--reserve", "8M"])
            c.master = c.new_master()
            c.start_master()
            for size in 1 << 20, 128 << 10:
                while self.expect(c.put(self.key(), b"x" * size), 201, 507).status == 201:
                    pass

            def stays_full(volume):
                """A volume can underestimate its free space for a second, which ends the loop early."""
                self.expect(fetch("PUT", volume.url + self.key(), b"x" * (128 << 10)), 201, 507)
                return (shutil.disk_usage(volume.dir).free < (8 << 20) * 17 // 16 and
                        c.admin("/admin/health", volume)["subvolumes"][""]["state"] == "full")
            for volume in c.volumes:
                wait_for("%s is full" % volume.name, lambda v=volume: stays_full(v))
            wait_for("the master knows of both",
                     lambda: b"2 volumes are full" in fetch("GET", c.url + "/admin/ready").body)
            text = self.tool(c, 1, "status")
            self.assertRegex(text, "^writes are refused: .*2 volumes are full ")
            c.close()

    def test_disk_of_the_index_is_full(self):
        """The message must not advise adding a volume, which would not help."""
        c = self.new_cluster(volumes=1, start=False)
        c.master.argv += ["--reserve", "4000T"]
        c.volumes[0].start()
        c.start_master(ready=False)
        wait_for("it looks for room", lambda: c.put("/k", "1").status == 507)
        done = c.larder("put", "/k", "-", data=b"x")
        self.assertIn(b"Free up space on that disk", done.stderr)
        self.assertNotIn(b"add a volume", done.stderr)


class SilentEtcdTest(MastersTest):
    def test_etcd_never_answered(self):
        """From the start, every refusal names the etcd that the master is waiting for."""
        c = self.new_masters(masters=1, volumes=1, start=False)
        c.etcds[0].kill()
        c.volumes[0].start()
        c.start_master(ready=False)

        def reason(text):
            return b"etcd" in text and c.etcds[0].address.encode() in text
        for name, ask in {"a PUT": lambda: c.put("/k", "x").body,
                          "a GET": lambda: c.get("/k").body,
                          "/admin/ready": lambda: fetch("GET", c.url + "/admin/ready").body,
                          "larder status": lambda: c.larder("status").stdout.split(b"\n")[0]}.items():
            with self.subTest(name):
                self.assertTrue(reason(ask()), ask())
        c.etcds[0].start()
        c.wait_master_ready()
        self.expect(c.put("/k", "x"), 201)

    def test_no_json_gateway(self):
        """etcd 3.4 behaves like this if it was started with a config file."""
        with broken_server(404) as address:
            c = self.new_cluster(volumes=1, start=False)
            c.volumes[0].start()
            c.master.argv += ["--cluster", "http://" + address]
            c.start_master(ready=False)
            for text in c.put("/k", "x").body, c.larder("status").stdout:
                self.assertIn(b"enable-grpc-gateway", text)
            c.close()


if __name__ == "__main__":
    unittest.main()
