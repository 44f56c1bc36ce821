"""The messages about operators' mistakes, such as a wrong port, another store's volume or a full disk.

A volume is "foreign" if it is not the disk that the store expects. The master does not use it. self.volume()
returns the master's description of a volume from /admin/volumes.
"""
import contextlib
import http.server
import os
import shutil
import socket
import threading
import unittest

from command_runner import ANY, FAILURE, run_command
from harness import SLOW, ClusterTest, fetch, free_port
from healing import wait_state
from masters import MastersTest
from timing import racing, real_timeouts
from tool_cases import OperatorTest
from waiting import wait_for


class WrongAddressTest(OperatorTest):
    def test_a_master_is_no_volume(self):
        """A master is refused as a volume, both by add-volume and on the command line."""
        cluster = self.new_cluster(volumes=2, replicas=1)
        own = "127.0.0.1:%d" % cluster.port

        for options in [], ["--replace"]:
            refusal = cluster.run_larder("add-volume", *options, own, exit_status=1)
            self.assertIn("the server at %s is a master" % own, refusal.stderr)
        self.assertIsNone(self.volume(cluster, own))

        # With the master in --volumes, the store reports the mistake and works with the real volumes.
        cluster.master.stop()
        cluster.master = cluster.new_master(volumes=cluster.names() + [own])
        cluster.start_master()
        cluster.client.close()

        def is_called_a_master():
            volume = self.volume(cluster, own)
            return volume["state"] == "foreign" and "the server is a master" in volume["why"]
        wait_for("the master says what that server is", is_called_a_master)

        for number in range(20):
            self.expect(cluster.put("/k/%d" % number, "x"), 201)
        self.assertEqual(len(cluster.list()["keys"]), 20)

    def test_a_volume_that_fails_just_after_the_probe_is_added_but_not_used(self):
        """The address passes only the master's first request on to a real volume, and then closes its
        port."""
        cluster = self.new_cluster(volumes=1)
        volume = cluster.new_volume()
        listener = socket.create_server(("127.0.0.1", free_port()))
        self.addCleanup(listener.close)

        def relay_one_request():
            with listener, listener.accept()[0] as master, \
                    socket.create_connection(("127.0.0.1", volume.port)) as server:
                server.sendall(master.recv(65536).replace(b"\r\n", b"\r\nConnection: close\r\n", 1))
                master.sendall(server.makefile("rb").read())

        address = "127.0.0.1:%d" % listener.getsockname()[1]
        threading.Thread(target=relay_one_request, daemon=True).start()
        self.assertIn("added, but not used yet", cluster.run_larder("add-volume", address).stdout)

    def test_a_volume_of_another_store(self):
        """The command reports the other store and refuses --replace. That store can still use the volume."""
        other = self.new_cluster(volumes=1)
        self.expect(other.put("/k", "x"), 201)
        address = other.names()[0]
        other.master.stop()
        cluster = self.new_cluster(volumes=1)
        self.expect(cluster.put("/k", "x"), 201)

        finished = cluster.run_larder("add-volume", address)
        self.assertIn("not used: %s belongs to store" % address, finished.stdout)
        refusal = cluster.run_larder("add-volume", "--replace", address, exit_status=1)
        self.assertIn("belongs to store", refusal.stderr)
        self.assertEqual(self.volume(cluster, address)["state"], "foreign")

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

    def test_a_volume_that_responds_with_503_is_down(self):
        """A 503 says nothing about the server's kind or identity, so the master keeps both."""
        cluster = self.new_cluster(volumes=2)
        volume = cluster.volumes[0]
        before = self.volume(cluster, volume.address)
        self.assertEqual(before["kind"], "larder")
        volume.stop()
        with broken_server(503, volume.port):
            wait_state(cluster, volume, "down")
            after = self.volume(cluster, volume.address)
            self.assertEqual((after["kind"], after["id"]), ("larder", before["id"]))
        volume.start()
        wait_state(cluster, volume, "up")

    @real_timeouts
    def test_the_old_address_hangs(self):
        """The volume may still be running there, so the master refuses the move until it is down."""
        cluster = self.new_cluster(volumes=2, master_options=["--voltimeout", "2s"])
        volume, copy = cluster.volumes[0], cluster.path("copy")
        volume.stop()
        shutil.copytree(volume.dir, copy)
        volume.start()
        wait_state(cluster, volume, "up")
        moved = cluster.new_volume(directory=copy)

        # The move is refused while the old address hangs.
        volume.pause()
        response = fetch("POST", cluster.url + "/admin/add-volume", moved.address.encode(), timeout=30 * SLOW)
        self.expect(response, 503)
        self.assertIn(b"may still be running at", response.body)

        # It is accepted once the volume counts as down.
        wait_state(cluster, volume, "down")
        self.assertIn("is now at " + moved.address, cluster.run_larder("add-volume", moved.address).stdout)
        volume.kill()

    def test_replace_is_refused_while_the_volume_is_up_elsewhere(self):
        cluster = self.new_cluster(volumes=2)
        volume = cluster.volumes[0]
        volume.stop()
        moved = cluster.new_volume(directory=volume.dir)
        cluster.run_larder("add-volume", moved.address)
        wait_state(cluster, volume, "up")

        # An empty volume starts at the old address, which is still the name of the volume that has moved.
        os.mkdir(cluster.path("other"))
        volume.argv[volume.argv.index("--dir") + 1] = cluster.path("other")
        volume.start()

        response = fetch("POST", cluster.url + "/admin/add-volume?replace", volume.address.encode())
        self.expect(response, 409)
        self.assertIn(b"is up at " + moved.address.encode(), response.body)
        self.assertEqual(self.volume(cluster, volume.address)["address"], moved.address)


class ReconcileTest(ClusterTest):
    """`larder verify --repair` corrects a restored index by posting records to /admin/reconcile, between
    ?begin and ?end. This is called a reconciliation."""

    def test_bad_bodies(self):
        """No part of a bad body is applied, and the reconciliation can continue."""
        cluster = self.new_cluster(volumes=1)
        self.expect(cluster.put("/k", "x"), 201)

        def post(query="", body=b""):
            return fetch("POST", cluster.url + "/admin/reconcile" + query, body, timeout=30 * SLOW)

        self.expect(post("?begin"), 204)
        deletion = b'{"key":"/k","value":null,"work":null}'  # This valid record would remove /k.
        # The bodies are invalid JSON, JSON without records, and the deletion followed by a record that has no
        # key or an unparsable value.
        for body in (b"{", b"[]", b'{"records":[%s,{}]}' % deletion,
                     b'{"records":[%s,{"key":"/l","value":"L1 what is this"}]}' % deletion):
            with self.subTest(body):
                self.expect(post(body=body), 400)
        self.expect(post(body=b'{"records":[%s]}' % (b" " * (4 << 20))), 413)  # The limit is 4 MiB.

        self.expect(post("?end"), 204)
        self.assertEqual(self.expect(cluster.get("/k"), 200).body, b"x")
        cluster.wait_master_ready()
        self.expect(cluster.put("/new", "x"), 201)


class WrongIndexTest(OperatorTest):
    def setUp(self):
        self.cluster = self.new_cluster(volumes=2)
        for number in range(20):
            self.expect(self.cluster.put("/k/%d" % number, "x"), 201)
        self.cluster.master.stop()

    def test_verify_suspects_a_wrong_db_option(self):
        """A misspelt --db creates a new index. `larder verify` says so once, and not for each object."""
        cluster = self.cluster
        cluster.master.argv[cluster.master.argv.index("--db") + 1] = cluster.path("index-misspelt")
        cluster.start_master(ready=False)
        wait_for("the volumes are foreign",
                 lambda: {self.volume(cluster, name)["state"] for name in cluster.names()} == {"foreign"})
        refusal = cluster.run_larder("verify", exit_status=2)
        self.assertEqual(refusal.stdout, "")
        self.assertRegex(refusal.stderr, r"^larder: .*belongs to store .*is --db right\?.*\n$")

    def test_a_changed_number_of_subvolumes_is_refused(self):
        """The index was made with --subvolumes 10. The log names that number, and then blames an option."""
        cluster = self.cluster
        cluster.master.argv[cluster.master.argv.index("--subvolumes") + 1] = "4"

        refusal = run_command(*cluster.master.argv, exit_status=FAILURE)

        lines = refusal.stderr.splitlines()
        self.assertIn("--subvolumes 10", lines[-2])
        self.assertIn("an option is invalid", lines[-1])


class DeadVolumeTest(OperatorTest):
    def test_a_drain_says_how_to_remove_it(self):
        """The old replicas cannot be deleted from it, so only --lost removes it."""
        cluster = self.new_cluster(volumes=3, replicas=2)
        self.expect(cluster.put("/k", "x"), 201)
        cluster.wait_idle()
        dead = cluster.volume_of(cluster.record("/k")["volumes"][0])
        dead.kill()
        wait_state(cluster, dead, "down")
        self.assertIn("add --lost", cluster.run_larder("drain", "--wait", dead.address).stdout)
        cluster.run_larder("remove-volume", dead.address, exit_status=1)
        cluster.run_larder("remove-volume", "--lost", dead.address)


class NoRoomTest(OperatorTest):
    def test_a_drain_warns_until_enough_other_volumes_exist(self):
        cluster = self.new_cluster(volumes=3)
        self.expect(cluster.put("/k", "x"), 201)

        text = cluster.run_larder("drain", "--no-wait", cluster.names()[0]).stdout
        self.assertIn("--replicas 3 requires 3 other volumes, and the store has 2", text)
        self.assertIn("larder add-volume", text)
        self.assertIn("drain cannot finish", cluster.run_larder("status", exit_status=ANY).stdout)

        cluster.new_volume()
        with racing():  # The warning must end before the drain does.
            cluster.run_larder("add-volume", cluster.names()[3])
        self.assertNotIn("drain cannot finish", cluster.run_larder("status", exit_status=ANY).stdout)
        cluster.run_larder("drain", "--wait", cluster.names()[0])

    @unittest.skipUnless(os.getuid() == 0, "needs root to mount")
    def test_disks_that_puts_have_filled_are_reported_as_full(self):
        """PUTs fill the disks up to the reserve, but not beyond it."""
        base = "/tmp/larder-full.%d" % os.getpid()
        self.addCleanup(shutil.rmtree, base, True)
        with contextlib.ExitStack() as mounts:
            cluster = self.new_cluster(volumes=0, replicas=2, subvolumes=1, start=False)
            for number in range(2):
                path = "%s/%d" % (base, number)
                os.makedirs(path)
                mount = run_command("mount", "-t", "tmpfs", "-o", "size=20m", "larder-test", path,
                                    exit_status=ANY)
                if mount.exit_status:
                    self.skipTest("no mount here: " + mount.stderr)
                mounts.callback(run_command, "umount", "-l", path)
                cluster.new_volume(directory=path, options=["--reserve", "8M"])
            cluster.master = cluster.new_master()
            cluster.start_master()

            for size in 1 << 20, 128 << 10:
                while self.expect(cluster.put(self.key(), b"x" * size), 201, 507).status == 201:
                    pass

            def stays_full(volume):
                """A volume can underestimate its free space for a second, which ends the loop early."""
                self.expect(fetch("PUT", volume.url + self.key(), b"x" * (128 << 10)), 201, 507)
                # A full disk stays full until its free space exceeds the reserve by a sixteenth.
                return (shutil.disk_usage(volume.dir).free < (8 << 20) * 17 // 16 and
                        cluster.admin("/admin/health", volume)["subvolumes"][""]["state"] == "full")

            for volume in cluster.volumes:
                wait_for("%s is full" % volume.name, lambda volume=volume: stays_full(volume))
            wait_for("the master knows of both",
                     lambda: b"2 volumes are full" in fetch("GET", cluster.url + "/admin/ready").body)

            text = cluster.run_larder("status", exit_status=1).stdout
            self.assertRegex(text, "^writes are refused: .*2 volumes are full ")
            cluster.close()

    def test_disk_of_the_index_is_full(self):
        """The message must not advise adding a volume, which would not help."""
        cluster = self.new_cluster(volumes=1, start=False)
        cluster.master.argv += ["--reserve", "4000T"]  # No disk has that much free space.
        cluster.volumes[0].start()
        cluster.start_master(ready=False)
        wait_for("uploads are refused", lambda: cluster.put("/k", "1").status == 507)

        errors = cluster.run_larder("put", "/k", "-", data=b"x", exit_status=1).stderr
        self.assertIn("Free up space on that disk", errors)
        self.assertNotIn("add a volume", errors)


class SilentEtcdTest(MastersTest):
    def test_etcd_never_answered(self):
        """From the start, every refusal names the etcd that the master is waiting for."""
        cluster = self.new_masters(masters=1, volumes=1, start=False)
        cluster.etcds[0].kill()
        cluster.volumes[0].start()
        cluster.start_master(ready=False)

        refusals = {"a PUT": cluster.put("/k", "x").body.decode(),
                    "a GET": cluster.get("/k").body.decode(),
                    "/admin/ready": fetch("GET", cluster.url + "/admin/ready").body.decode(),
                    "larder status": cluster.run_larder("status", exit_status=1).stdout.splitlines()[0]}
        for name, refusal in refusals.items():
            with self.subTest(name):
                self.assertIn("etcd", refusal)
                self.assertIn(cluster.etcds[0].address, refusal)

        cluster.etcds[0].start()
        cluster.wait_master_ready()
        self.expect(cluster.put("/k", "x"), 201)

    def test_no_json_gateway(self):
        """A server that responds with 404 stands in for etcd 3.4 without its JSON gateway, which is off if
        etcd was started with a config file."""
        with broken_server(404) as address:
            cluster = self.new_cluster(volumes=1, start=False)
            cluster.volumes[0].start()
            cluster.master.argv += ["--cluster", "http://" + address]
            cluster.start_master(ready=False)
            for text in cluster.put("/k", "x").body, cluster.run_larder("status", exit_status=1).stdout_bytes:
                self.assertIn(b"enable-grpc-gateway", text)
            cluster.close()


if __name__ == "__main__":
    unittest.main()
