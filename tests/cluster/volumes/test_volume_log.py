"""A volume server responds to requests whether or not anyone reads its log."""
import fcntl
import os
import pty
import re
import resource
import shutil
import signal
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path

from harness import SLOW, fetch, free_port, server_command
from http11 import temp_root
from waiting import wait_for

FILE_SIZE_LIMIT = 4096  # The server's file size limit in bytes. Each larger PUT fails, and is logged.
LONG_NAME = "n" * 200  # This makes the log lines long.


def failures_in(log):
    return Path(log).read_text().count("File too large")


class LogTest(unittest.TestCase):
    def setUp(self):
        self.dir = tempfile.mkdtemp(prefix="larder-log.", dir=temp_root())
        self.addCleanup(shutil.rmtree, self.dir, True)

    def start_volume(self, stderr):
        """Returns the process of a new volume server, and sets `self.url` to its URL."""
        port = free_port()
        volume = subprocess.Popen(
            server_command("larder-volume", "--port", str(port), "--dir", self.dir + "/v"),
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=stderr,
            preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (FILE_SIZE_LIMIT, FILE_SIZE_LIMIT)))
        self.addCleanup(volume.wait)
        self.addCleanup(volume.kill)
        self.url = "http://127.0.0.1:%d" % port

        def responds():
            self.assertIsNone(volume.poll())
            return fetch("GET", self.url + "/admin/health", timeout=5).status == 200

        wait_for("the volume responds", responds, ignoring=OSError)
        return volume

    def fail_puts(self, count):
        """Sends PUTs that fail, each of which adds a line to the log."""
        too_large = b"x" * 2 * FILE_SIZE_LIMIT
        for number in range(count):
            response = fetch("PUT", f"{self.url}/aa/bb/{LONG_NAME}{number:06}", too_large, timeout=20 * SLOW)
            self.assertEqual(response.status, 413)

    def assert_lost_lines_are_counted(self, volume, reader):
        """Logs far more than a pipe or a terminal holds while nobody reads, and then reads the log."""
        count = 1500
        self.fail_puts(count)
        self.assertEqual(fetch("PUT", self.url + "/aa/bb/good", b"x").status, 201)
        chunks = []

        def read():
            try:
                while data := os.read(reader, 65536):
                    chunks.append(data)
            except OSError:  # Reading a terminal fails once its other side is closed.
                pass

        def text():
            return b"".join(chunks).decode().replace("\r\n", "\n")

        # Once somebody reads, the server reports the loss, and logs further failures.
        thread = threading.Thread(target=read)
        thread.start()
        wait_for("the log reports lost lines", lambda: "lines_lost=" in text())
        self.fail_puts(1)
        volume.terminate()
        self.assertEqual(volume.wait(20 * SLOW), 0)
        thread.join(20 * SLOW)

        # Each failure was either logged or counted as lost.
        lost = sum(map(int, re.findall(r"lines_lost=(\d+)", text())))
        self.assertGreater(lost, 0)
        self.assertEqual(text().count("File too large") + lost, count + 1)
        self.assertIn("signal=15", text().splitlines()[-1])  # The line about SIGTERM is not lost.

    def test_a_pipe_that_nobody_reads_blocks_no_request(self):
        reader, writer = os.pipe()
        volume = self.start_volume(stderr=writer)
        os.close(writer)

        self.assert_lost_lines_are_counted(volume, reader)
        os.close(reader)

    def test_a_terminal_that_nobody_reads_blocks_no_request(self):
        reader, terminal = pty.openpty()
        volume = self.start_volume(stderr=terminal)
        # Other programs share the terminal, so the server must not change its flags.
        self.assertFalse(fcntl.fcntl(terminal, fcntl.F_GETFL) & os.O_NONBLOCK)
        os.close(terminal)

        self.assert_lost_lines_are_counted(volume, reader)
        os.close(reader)

    def test_the_server_stops_although_nobody_reads_its_log(self):
        reader, writer = os.pipe()
        volume = self.start_volume(stderr=writer)
        os.close(writer)
        self.fail_puts(400)  # These lines are more than the pipe holds.

        volume.terminate()

        self.assertEqual(volume.wait(timeout=15 * SLOW), 0)
        os.close(reader)

    def test_sighup_reopens_the_log_file(self):
        log = self.dir + "/log"
        with open(log, "ab") as stderr:
            volume = self.start_volume(stderr)
        self.fail_puts(1)
        wait_for("the failure is logged", lambda: failures_in(log))

        # After the log has been renamed, SIGHUP makes the server write to a new file.
        os.rename(log, log + ".1")
        volume.send_signal(signal.SIGHUP)
        wait_for("the file is there again", lambda: os.path.exists(log))
        self.fail_puts(1)
        wait_for("the failure is in the new file", lambda: failures_in(log))
        self.assertEqual(failures_in(log + ".1"), 1)

        # If the new log file cannot be opened, the server continues with the old file.
        os.rename(log, log + ".2")
        os.mkdir(log)
        volume.send_signal(signal.SIGHUP)
        wait_for("the server reports that it cannot reopen the log",
                 lambda: "again" in Path(log + ".2").read_text())
        self.fail_puts(1)
        wait_for("the failure is in the old file", lambda: failures_in(log + ".2") == 2)

        volume.terminate()
        self.assertEqual(volume.wait(20 * SLOW), 0)


if __name__ == "__main__":
    unittest.main()
