"""The messages about operators' mistakes, such as a wrong port, another store's volume or a full disk.

A volume is "foreign" if it is not the disk that the store expects. The master does not use it. self.volume()
returns the master's description of a volume from /admin/volumes.
"""
import contextlib
import http.server
import os
import shutil
import threading
import unittest

from command_runner import ANY, FAILURE, run_command
from harness import SLOW, ClusterTest, fetch
from healing import wait_state
from http_relay import HttpRelay
from masters import MastersTest
from timing import racing, real_timeouts
from tool_cases import OperatorTest
from waiting import wait_for

KIB = 1 << 10
MIB = 1 << 20


def set_option(server, name, value):
    """Changes an option on the server's command line, for its next start."""
    server.argv[server.argv.index(name) + 1] = value


class FailsAfterOneRequest(HttpRelay):
    """Closes its port when the first request arrives, and forwards only that request."""

    def respond(self, request):
        self.shutdown()
        self.socket.close()
        return self.forward(request)


class WrongAddressTest(OperatorTest):
    def test_add_volume_refuses_the_address_of_a_master(self):
        cluster = self.new_cluster(volumes=2, replicas=1)
        master_address = cluster.master.address

        for options in ([], ["--replace"]):
            refusal = cluster.run_larder("add-volume", *options, master_address, exit_status=1)
            self.assertIn(f"the server at {master_address} is a master", refusal.stderr)

        self.assertIsNone(self.volume(cluster, master_address))

    def test_a_master_among_the_volumes_on_the_command_line_is_reported_and_not_used(self):
        cluster = self.new_cluster(volumes=2, replicas=1)
        master_address = cluster.master.address

        cluster.master.stop()
        cluster.master = cluster.new_master(volumes=[*cluster.names(), master_address])
        cluster.start_master()

        def is_called_a_master():
            volume = self.volume(cluster, master_address)
            return volume["state"] == "foreign" and "the server is a master" in volume["why"]
        wait_for("the master says what that server is", is_called_a_master)

        # The store works with the real volumes.
        for number in range(20):
            self.expect(cluster.put(f"/k/{number}", "x"), 201)
        self.assertEqual(len(cluster.list()["keys"]), 20)

    def test_a_volume_that_fails_just_after_the_probe_is_added_but_not_used(self):
        cluster = self.new_cluster(volumes=1)
        volume = cluster.new_volume()
        relay = self.enterContext(FailsAfterOneRequest(volume.address))

        finished = cluster.run_larder("add-volume", relay.address)

        self.assertIn("added, but not used yet", finished.stdout)

    def test_a_volume_of_another_store_is_neither_used_nor_replaced(self):
        other = self.new_cluster(volumes=1)
        self.expect(other.put("/k", "x"), 201)
        address = other.volumes[0].address
        other.master.stop()
        cluster = self.new_cluster(volumes=1)
        self.expect(cluster.put("/k", "x"), 201)

        finished = cluster.run_larder("add-volume", address)
        self.assertIn(f"not used: {address} belongs to store", finished.stdout)

        refusal = cluster.run_larder("add-volume", "--replace", address, exit_status=1)
        self.assertIn("belongs to store", refusal.stderr)
        self.assertEqual(self.volume(cluster, address)["state"], "foreign")

        # The other store can still use its volume.
        other.start_master()
        other.client.close()  # This drops the connection to the master's previous run.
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
    """Runs a server that responds to everything with `status`, and yields its address."""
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
        with broken_server(status=503, port=volume.port):
            wait_state(cluster, volume, "down")
            after = self.volume(cluster, volume.address)
            self.assertEqual(after["kind"], "larder")
            self.assertEqual(after["id"], before["id"])

        volume.start()
        wait_state(cluster, volume, "up")

    @real_timeouts
    def test_a_move_is_refused_while_the_old_address_hangs(self):
        """The volume may still be running there, so the master refuses the move until it is down."""
        cluster = self.new_cluster(volumes=2, master_options=["--voltimeout", "2s"])
        volume = cluster.volumes[0]

        # A second server runs on a copy of the volume's directory.
        copy = cluster.path("copy")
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
        finished = cluster.run_larder("add-volume", moved.address)
        self.assertIn("is now at " + moved.address, finished.stdout)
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
        set_option(volume, "--dir", cluster.path("other"))
        volume.start()

        response = fetch("POST", cluster.url + "/admin/add-volume?replace", volume.address.encode())
        self.expect(response, 409)
        self.assertIn(b"is up at " + moved.address.encode(), response.body)
        self.assertEqual(self.volume(cluster, volume.address)["address"], moved.address)


class ReconcileTest(ClusterTest):
    """`larder verify --repair` corrects a restored index by posting records to /admin/reconcile, between
    ?begin and ?end. This is called a reconciliation."""

    def test_no_part_of_a_bad_body_is_applied(self):
        cluster = self.new_cluster(volumes=1)
        self.expect(cluster.put("/k", "x"), 201)
        deletion = b'{"key":"/k","value":null,"work":null}'  # This valid record would remove /k.
        invalid_bodies = {
            "invalid JSON": b"{",
            "JSON without records": b"[]",
            "the deletion, and a record without a key": b'{"records":[%s,{}]}' % deletion,
            "the deletion, and an unparsable value":
                b'{"records":[%s,{"key":"/l","value":"L1 what is this"}]}' % deletion,
        }
        oversized_body = b'{"records":[%s]}' % (b" " * (4 * MIB))  # The limit is 4 MiB.

        def post(query="", body=b""):
            return fetch("POST", cluster.url + "/admin/reconcile" + query, body, timeout=30 * SLOW)

        self.expect(post("?begin"), 204)
        for name, body in invalid_bodies.items():
            with self.subTest(name):
                self.expect(post(body=body), 400)
        self.expect(post(body=oversized_body), 413)

        # The reconciliation ends normally, and the store still has /k.
        self.expect(post("?end"), 204)
        self.assertEqual(self.expect(cluster.get("/k"), 200).body, b"x")
        cluster.wait_master_ready()
        self.expect(cluster.put("/new", "x"), 201)


class WrongIndexTest(OperatorTest):
    def store_with_a_stopped_master(self):
        cluster = self.new_cluster(volumes=2, subvolumes=10)
        for number in range(20):
            self.expect(cluster.put(f"/k/{number}", "x"), 201)
        cluster.master.stop()
        return cluster

    def test_verify_suspects_a_wrong_db_option(self):
        """A misspelt --db creates a new index. `larder verify` says so once, and not for each object."""
        cluster = self.store_with_a_stopped_master()
        set_option(cluster.master, "--db", cluster.path("index-misspelt"))
        cluster.start_master(ready=False)
        wait_for("the volumes are foreign",
                 lambda: {self.volume(cluster, name)["state"] for name in cluster.names()} == {"foreign"})

        refusal = cluster.run_larder("verify", exit_status=2)

        self.assertEqual(refusal.stdout, "")
        self.assertRegex(refusal.stderr, r"^larder: .*belongs to store .*is --db right\?.*\n$")

    def test_a_changed_number_of_subvolumes_is_refused(self):
        """The index was made with --subvolumes 10. The log names that number, and then blames an option."""
        cluster = self.store_with_a_stopped_master()
        set_option(cluster.master, "--subvolumes", "4")

        refusal = run_command(*cluster.master.argv, exit_status=FAILURE)

        *_, cause, verdict = refusal.stderr.splitlines()
        self.assertIn("--subvolumes 10", cause)
        self.assertIn("an option is invalid", verdict)


class DeadVolumeTest(OperatorTest):
    def test_a_drain_says_how_to_remove_it(self):
        """The old replicas cannot be deleted from it, so only --lost removes it."""
        cluster = self.new_cluster(volumes=3, replicas=2)
        self.expect(cluster.put("/k", "x"), 201)
        cluster.wait_idle()
        dead = cluster.volume_of(cluster.record("/k")["volumes"][0])
        dead.kill()
        wait_state(cluster, dead, "down")

        drain = cluster.run_larder("drain", "--wait", dead.address)

        self.assertIn("add --lost", drain.stdout)
        cluster.run_larder("remove-volume", dead.address, exit_status=1)
        cluster.run_larder("remove-volume", "--lost", dead.address)


class NoRoomTest(OperatorTest):
    def test_a_drain_warns_until_enough_other_volumes_exist(self):
        cluster = self.new_cluster(volumes=3, replicas=3)
        self.expect(cluster.put("/k", "x"), 201)
        drained = cluster.volumes[0]

        drain = cluster.run_larder("drain", "--no-wait", drained.address)
        self.assertIn("--replicas 3 requires 3 other volumes, and the store has 2", drain.stdout)
        self.assertIn("larder add-volume", drain.stdout)
        self.assertIn("drain cannot finish", cluster.run_larder("status", exit_status=ANY).stdout)

        # The warning must end before the drain does. racing() keeps the harness from waiting for the drain.
        fourth = cluster.new_volume()
        with racing():
            cluster.run_larder("add-volume", fourth.address)
        self.assertNotIn("drain cannot finish", cluster.run_larder("status", exit_status=ANY).stdout)
        cluster.run_larder("drain", "--wait", drained.address)

    def put_until_refused(self, cluster, size):
        while True:
            response = self.expect(cluster.put(self.key(), b"x" * size), 201, 507)
            if response.status == 507:
                return

    @unittest.skipUnless(os.getuid() == 0, "needs root to mount")
    def test_disks_that_puts_have_filled_are_reported_as_full(self):
        """PUTs fill the disks up to the reserve, but not beyond it."""
        base = "/tmp/larder-full.%d" % os.getpid()
        self.addCleanup(shutil.rmtree, base, ignore_errors=True)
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

            self.put_until_refused(cluster, size=MIB)
            self.put_until_refused(cluster, size=128 * KIB)

            def top_up_and_is_full(volume):
                """A volume can underestimate its free space for a second, and so refuse a PUT too early."""
                self.expect(fetch("PUT", volume.url + self.key(), b"x" * (128 * KIB)), 201, 507)
                # A full disk stays full until its free space exceeds the reserve by a sixteenth.
                reserve = 8 * MIB
                if shutil.disk_usage(volume.dir).free >= reserve + reserve // 16:
                    return False
                only_disk = cluster.admin("/admin/health", volume)["subvolumes"][""]
                return only_disk["state"] == "full"

            for volume in cluster.volumes:
                wait_for("%s is full" % volume.name, lambda volume=volume: top_up_and_is_full(volume))
            wait_for("the master knows of both",
                     lambda: b"2 volumes are full" in fetch("GET", cluster.url + "/admin/ready").body)

            text = cluster.run_larder("status", exit_status=1).stdout
            self.assertRegex(text, "^writes are refused: .*2 volumes are full ")
            cluster.close()

    def test_a_full_index_disk_is_not_blamed_on_the_volumes(self):
        cluster = self.new_cluster(volumes=1, start=False)
        cluster.master.argv += ["--reserve", "4000T"]  # No disk has that much free space.
        cluster.volumes[0].start()
        cluster.start_master(ready=False)
        wait_for("uploads are refused", lambda: cluster.put("/k", "1").status == 507)

        errors = cluster.run_larder("put", "/k", "-", data=b"x", exit_status=1).stderr
        self.assertIn("Free up space on that disk", errors)
        self.assertNotIn("add a volume", errors)


class SilentEtcdTest(MastersTest):
    def test_refusals_name_an_etcd_that_has_never_responded(self):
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

    def test_refusals_advise_enabling_the_json_gateway(self):
        """A server that responds with 404 stands in for etcd 3.4 without its JSON gateway, which is off if
        etcd was started with a config file."""
        with broken_server(status=404) as address:
            cluster = self.new_cluster(volumes=1, start=False)
            cluster.volumes[0].start()
            cluster.master.argv += ["--cluster", "http://" + address]
            cluster.start_master(ready=False)

            refusal = cluster.put("/k", "x")
            status = cluster.run_larder("status", exit_status=1)

            self.assertIn(b"enable-grpc-gateway", refusal.body)
            self.assertIn("enable-grpc-gateway", status.stdout)
            cluster.close()


if __name__ == "__main__":
    unittest.main()
