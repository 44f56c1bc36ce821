"""The larder command does not wait for servers that accept connections but never respond."""
import os
import select
import signal
import subprocess
import threading
import time
import unittest

from harness import BIN, SLOW, ClusterTest, Server, free_port, patience, server_command
from masters import MastersTest
from timing import real_timeouts
from waiting import wait_for


def deadline(seconds=20):
    """Returns a deadline that allows for a busy machine. A command that hangs would wait for minutes."""
    return seconds * SLOW * patience()


class MasterTest(ClusterTest):
    def start_frozen_master(self, cluster):
        """Starts another master, and pauses it."""
        port = free_port()
        argv = server_command("larder-master", "--port", str(port), "--db", cluster.path("frozen"))
        server = Server("frozen", argv, port, "/admin/health", cluster.path("frozen.log"))
        server.start()
        self.addCleanup(server.kill)
        server.pause()
        return server

    def assert_commands_work(self, cluster, key, masters):
        for command in ["put", key, "-"], ["get", key], ["status"], ["backup", cluster.path("backup")]:
            finished = cluster.run_larder(*command, "-m", masters, data=b"value", timeout=deadline())
            self.assertEqual(finished.stderr, "", command)

    def test_a_frozen_master_is_skipped(self):
        cluster = self.new_cluster(volumes=1)
        frozen = self.start_frozen_master(cluster)

        self.assert_commands_work(cluster, "/frozen", masters=f"{frozen.url},{cluster.url}")

    def test_a_dead_master_is_skipped(self):
        cluster = self.new_cluster(volumes=1)
        dead = f"127.0.0.1:{free_port()}"

        self.assert_commands_work(cluster, "/dead", masters=f"{dead},{cluster.url}")

    def test_the_command_fails_with_advice_if_no_master_responds(self):
        cluster = self.new_cluster(volumes=1)
        frozen = self.start_frozen_master(cluster)
        dead = f"127.0.0.1:{free_port()}"

        refusal = cluster.run_larder("status", "-m", f"{frozen.url},{dead}", timeout=deadline(),
                                     exit_status=1)

        self.assertIn(f"{frozen.url}: no response in time", refusal.stderr)
        self.assertIn("-m URL", refusal.stderr)

    def test_the_only_master_is_waited_for(self):
        cluster = self.new_cluster(volumes=1)
        cluster.master.pause()
        # With no other master to try, the command must wait for the three seconds.
        thaw = threading.Timer(3, cluster.master.resume)
        thaw.start()
        self.addCleanup(thaw.join)

        self.assertEqual(cluster.run_larder("ls", "-m", cluster.url, timeout=deadline()).stderr, "")

    def test_a_signal_ends_the_command(self):
        """The signal arrives while the command is waiting for an object."""
        cluster = self.new_cluster(volumes=1, master_options=["--voltimeout", "10m"])  # The volume stays up.
        self.expect(cluster.put("/k", b"v" * 100), 201)
        cluster.volumes[0].pause()
        self.addCleanup(cluster.volumes[0].resume)
        file = cluster.path("got")

        def partial_files():
            return [name for name in os.listdir(cluster.dir) if name.startswith("got")]

        # Each signal ends the command, which leaves no partial file.
        for number in (signal.SIGTERM, signal.SIGINT):
            process = subprocess.Popen([BIN + "/larder", "get", "-m", cluster.url, "/k", file],
                                       stderr=subprocess.PIPE)
            self.addCleanup(process.stderr.close)
            wait_for("the download has begun", partial_files)
            time.sleep(0.5)  # The request has usually begun by now, but any moment will do.
            process.send_signal(number)
            self.assertEqual(process.wait(deadline()), 1)
            self.assertIn(b"interrupted", process.stderr.read())
            self.assertEqual(partial_files(), [])

    def test_a_signal_ends_the_command_while_its_output_pipe_is_full(self):
        cluster = self.new_cluster(volumes=1)
        self.expect(cluster.put("/k", bytes(5 << 20)), 201)
        with subprocess.Popen([BIN + "/larder", "get", "-m", cluster.url, "/k"], stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE) as process:
            def is_blocked():
                with open("/proc/%d/stat" % process.pid) as file:
                    state = file.read().rpartition(")")[2].split()[0]  # It follows "PID (NAME)".
                has_output, _, _ = select.select([process.stdout], [], [], 0)
                return state == "S" and has_output  # "S" means that the process sleeps.

            wait_for("the pipe is full", is_blocked, every=0.1)
            process.send_signal(signal.SIGINT)
            self.assertEqual(process.wait(deadline()), 1)
            self.assertIn(b"interrupted", process.stderr.read())


@real_timeouts
class WriterTest(MastersTest):
    def test_commands_outlast_a_frozen_leader(self):
        """A command that followers redirect to the frozen leader waits only until there is a new leader."""
        cluster = self.new_masters(master_options=["--overwrite"])
        leader = cluster.writer()
        followers = cluster.followers()
        leader.pause()
        self.addCleanup(leader.resume)

        # The commands know only a follower at first, and then the frozen leader and a follower.
        masters_for_key = {"/one": followers[0].url, "/two": f"{leader.url},{followers[1].url}"}
        for key, masters in masters_for_key.items():
            upload = cluster.run_larder("put", "-m", masters, key, "-", data=b"value", timeout=deadline(60))
            self.assertEqual(upload.stderr, "")
            removal = cluster.run_larder("rm", "-m", masters, key, timeout=deadline(60))
            self.assertEqual(removal.stderr, "")


if __name__ == "__main__":
    unittest.main()
