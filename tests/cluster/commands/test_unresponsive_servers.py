"""The larder command does not wait for servers that accept connections but never respond."""
import os
import select
import signal
import subprocess
import threading
import time
import unittest

from harness import BIN, SLOW, ClusterTest, Server, free_port, server_command
from masters import MastersTest
from timing import real_timeouts
from waiting import wait_for

SOON = 20 * SLOW  # This allows for a busy machine. A command that hangs would wait for minutes.


class MasterTest(ClusterTest):
    def new_frozen(self, c):
        """Starts another master, and pauses it."""
        port = free_port()
        argv = server_command("larder-master", "--port", str(port), "--db", c.path("frozen"))
        server = Server("frozen", argv, port, "/admin/health", c.path("frozen.log"))
        server.start()
        self.addCleanup(server.kill)
        server.pause()
        return server

    def test_the_next_master_is_asked(self):
        c = self.new_cluster(volumes=1)
        frozen = self.new_frozen(c)
        dead = "127.0.0.1:%d" % free_port()
        for key, first in (("/frozen", frozen.url), ("/dead", dead)):
            masters = first + "," + c.url
            for command, data in ((["put", key, "-"], b"value"), (["get", key], None),
                                  (["status"], None), (["backup", c.path("backup")], None)):
                done = c.larder(command[0], "-m", masters, *command[1:], data=data, timeout=SOON)
                self.assertEqual((done.returncode, done.stderr), (0, b""), command)
        done = c.larder("status", "-m", frozen.url + "," + dead, timeout=SOON)
        self.assertEqual(done.returncode, 1)
        self.assertIn(b"%s: no response in time" % frozen.url.encode(), done.stderr)
        self.assertIn(b"-m URL", done.stderr)

    def test_the_only_master_is_waited_for(self):
        c = self.new_cluster(volumes=1)
        c.master.pause()
        thaw = threading.Timer(3, c.master.resume)
        thaw.start()
        self.addCleanup(thaw.join)
        done = c.larder("ls", "-m", c.url, timeout=SOON)
        self.assertEqual((done.returncode, done.stderr), (0, b""))

    def test_a_signal_ends_the_tool(self):
        """The signal arrives while the command is waiting for an object."""
        c = self.new_cluster(volumes=1, master_options=["--voltimeout", "10m"])  # The volume stays up.
        self.expect(c.put("/k", b"v" * 100), 201)
        c.volumes[0].pause()
        self.addCleanup(c.volumes[0].resume)
        file = c.path("got")

        # Each signal ends the command, which leaves no partial file.
        for number in (signal.SIGTERM, signal.SIGINT):
            tool = subprocess.Popen([BIN + "/larder", "get", "-m", c.url, "/k", file],
                                    stderr=subprocess.PIPE)
            self.addCleanup(tool.stderr.close)
            wait_for("the value is asked for",
                     lambda: any(n.startswith("got") for n in os.listdir(c.dir)), within=SOON)
            time.sleep(0.5)  # The request has usually begun by now, but any moment will do.
            tool.send_signal(number)
            self.assertEqual(tool.wait(SOON), 1)
            self.assertIn(b"interrupted", tool.stderr.read())
            self.assertFalse([n for n in os.listdir(c.dir) if n.startswith("got")])

    def test_a_signal_ends_the_tool_while_its_output_pipe_is_full(self):
        c = self.new_cluster(volumes=1)
        self.expect(c.put("/k", bytes(5 << 20)), 201)
        with subprocess.Popen([BIN + "/larder", "get", "-m", c.url, "/k"], stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE) as tool:
            def is_blocked():
                with open("/proc/%d/stat" % tool.pid) as file:
                    is_asleep = file.read().rpartition(")")[2].split()[0] == "S"
                return is_asleep and select.select([tool.stdout], [], [], 0)[0]
            wait_for("the pipe is full", is_blocked, within=SOON, every=0.1)
            tool.send_signal(signal.SIGINT)
            self.assertEqual(tool.wait(SOON), 1)
            self.assertIn(b"interrupted", tool.stderr.read())


@real_timeouts
class WriterTest(MastersTest):
    def test_a_writer_that_freezes(self):
        """A command that followers redirect to the frozen leader waits only until there is a new leader."""
        c = self.new_masters(master_options=["--overwrite"])
        writer, others = c.writer(), c.followers()
        writer.pause()
        self.addCleanup(writer.resume)
        for key, masters in (("/one", others[0].url), ("/two", writer.url + "," + others[1].url)):
            done = c.larder("put", "-m", masters, key, "-", data=b"value", timeout=60)
            self.assertEqual((done.returncode, done.stderr), (0, b""))
            done = c.larder("rm", "-m", masters, key, timeout=60)
            self.assertEqual((done.returncode, done.stderr), (0, b""))


if __name__ == "__main__":
    unittest.main()
