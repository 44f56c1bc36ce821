"""What the larder command shows on a terminal."""
import contextlib
import os
import pty
import re
import select
import subprocess
import time
from pathlib import Path

from harness import BIN, SLOW, ClusterTest

PROGRESS = rb": [\d.]+[BKM] of 32M \(\d+ %\), [\d.]+[BKMG]/s, [\d:]+ left"
HOLD = 0.7  # The command shows no remaining time before this many seconds.


class TerminalTest(ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1}

    def start(self, *args):
        """Starts a command on a new terminal, whose output read() collects in `self.screen`."""
        self.terminal, its = pty.openpty()
        self.addCleanup(os.close, self.terminal)
        self.screen = b""
        self.process = subprocess.Popen([BIN + "/larder", "-m", self.cluster.url, *args],
                                        stdin=its, stdout=its, stderr=its)
        self.addCleanup(self.process.wait)
        self.addCleanup(self.process.kill)
        os.close(its)

    def read(self, until=None):
        with contextlib.suppress(OSError):  # Reading fails when the command has ended.
            while not (until and re.search(until, self.screen)):
                self.assertTrue(select.select([self.terminal], [], [], 60 * SLOW)[0], self.screen)
                self.screen += os.read(self.terminal, 4096)

    def end(self, status=0):
        """Waits until the command has ended, and returns the screen."""
        self.read()
        self.assertEqual(self.process.wait(60 * SLOW), status, self.screen)
        return self.screen

    def test_put_reads_from_the_keyboard_until_ctrl_d(self):
        key = self.key()
        self.start("put", key)
        self.read(b"Ctrl-D")
        os.write(self.terminal, "grüß\n\x04".encode())
        self.end()

        self.start("get", key)
        self.assertEqual(self.end().decode(), "grüß\r\n")

    def test_a_long_listing_has_sizes_and_dates(self):
        key = self.key()
        self.expect(self.cluster.put(key, b"x" * 1234), 201)
        self.start("ls", "-l", key)
        self.assertRegex(self.end().decode(),
                         r"^STATE .* KEY\r\nlive +\d+ \w{32} +1 +1234 \d{4}-\d\d-\d\d [\d:]{8} /")

    def test_binary_data_reaches_a_terminal_only_on_request(self):
        key = self.key()
        self.expect(self.cluster.put(key, b"\x89PNG\x1a\0"), 201)
        self.start("get", key)
        self.assertIn(b"Add a FILE", self.end(status=1))
        self.assertNotIn(b"PNG", self.screen)

        self.start("get", key, "-")
        self.assertEqual(self.end(), b"\x89PNG\x1a\0")

    def assert_shows_progress(self, label, *args):
        """Pauses the volume until the command shows progress. A slow start of the command needs a longer
        pause, so each attempt doubles it. "TURN" in an argument stands for the attempt's number."""
        volume = self.cluster.volumes[0]
        for attempt in range(5):
            volume.pause()
            try:
                self.start(*[str(arg).replace("TURN", str(attempt)) for arg in args])
                time.sleep(HOLD * 2 ** attempt)
            finally:
                volume.resume()
            if re.search(label + PROGRESS, self.end()):
                return
        self.fail(self.screen)

    def test_progress(self):
        top = Path(self.cluster.path("files"))
        top.mkdir()
        (top / "large").write_bytes(bytes(32 << 20))

        self.assert_shows_progress(b"storing", "put", "oneTURN", top / "large")
        self.assertTrue(self.screen.endswith(b"\r\033[K"))  # The progress line is erased at the end.
        self.assert_shows_progress(b"storing", "put", "-r", top, "manyTURN/")
        self.assertIn(b"1 stored (32M), in ", self.screen)

        # The first attempts above have stored one0 and many0/.
        self.assert_shows_progress(b"reading", "get", "one0", top / "copy")
        self.assert_shows_progress(b"reading", "get", "-r", "many0/", top / "TURN")
