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
CTRL_D = b"\x04"
PROGRESS_DELAY = 0.7  # The command shows no remaining time before this many seconds.


class TerminalTest(ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1}

    def start(self, *args):
        """Starts a command on a new terminal, whose output read() collects in `self.screen`."""
        self.terminal, command_side = pty.openpty()
        self.addCleanup(os.close, self.terminal)
        self.screen = b""
        self.process = subprocess.Popen([BIN + "/larder", "-m", self.cluster.url, *args],
                                        stdin=command_side, stdout=command_side, stderr=command_side)
        self.addCleanup(self.process.wait)
        self.addCleanup(self.process.kill)
        os.close(command_side)

    def read(self, until=None):
        """Reads until the screen matches the pattern `until`, or until the command ends."""
        with contextlib.suppress(OSError):  # Reading fails when the command has ended.
            while not (until and re.search(until, self.screen)):
                readable, _, _ = select.select([self.terminal], [], [], 60 * SLOW)
                self.assertTrue(readable, self.screen)
                self.screen += os.read(self.terminal, 4096)

    def final_screen(self, exit_status=0):
        """Waits until the command has ended, and returns the screen."""
        self.read()
        self.assertEqual(self.process.wait(60 * SLOW), exit_status, self.screen)
        return self.screen

    def test_put_reads_from_the_keyboard_until_ctrl_d(self):
        key = self.key()
        self.start("put", key)
        self.read(until=b"Ctrl-D")
        os.write(self.terminal, "grüß\n".encode() + CTRL_D)
        self.final_screen()

        self.start("get", key)
        self.assertEqual(self.final_screen().decode(), "grüß\r\n")

    def test_a_long_listing_has_sizes_and_dates(self):
        key = self.key()
        self.expect(self.cluster.put(key, b"x" * 1234), 201)
        self.start("ls", "-l", key)
        self.assertRegex(self.final_screen().decode(),
                         r"^STATE .* KEY\r\nlive +\d+ \w{32} +1 +1234 \d{4}-\d\d-\d\d [\d:]{8} /")

    def test_binary_data_reaches_a_terminal_only_on_request(self):
        key = self.key()
        self.expect(self.cluster.put(key, b"\x89PNG\x1a\0"), 201)
        self.start("get", key)
        self.assertIn(b"Add a FILE", self.final_screen(exit_status=1))
        self.assertNotIn(b"PNG", self.screen)

        self.start("get", key, "-")
        self.assertEqual(self.final_screen(), b"\x89PNG\x1a\0")

    def assert_shows_progress(self, label, arguments):
        """Pauses the volume until a command shows progress, and returns the final screen.

        A slow start of the command needs a longer pause, so each attempt doubles it. `arguments` gets the
        attempt's number, so that each attempt can have a new destination.
        """
        volume = self.cluster.volumes[0]
        for attempt in range(5):
            volume.pause()
            try:
                self.start(*arguments(attempt))
                time.sleep(PROGRESS_DELAY * 2 ** attempt)
            finally:
                volume.resume()
            screen = self.final_screen()
            if re.search(label + PROGRESS, screen):
                return screen
        self.fail(screen)

    def new_directory_with_large_file(self, name):
        directory = Path(self.cluster.path(name))
        directory.mkdir()
        (directory / "large").write_bytes(bytes(32 << 20))  # PROGRESS expects these 32 MiB.
        return directory

    def test_put_and_get_show_progress(self):
        top = self.new_directory_with_large_file("single")

        screen = self.assert_shows_progress(b"storing", lambda n: ["put", f"one{n}", top / "large"])
        self.assertTrue(screen.endswith(b"\r\033[K"))  # The progress line is erased at the end.

        # The first attempt has stored "one0".
        self.assert_shows_progress(b"reading", lambda _: ["get", "one0", top / "copy"])

    def test_recursive_put_and_get_show_progress(self):
        top = self.new_directory_with_large_file("recursive")

        screen = self.assert_shows_progress(b"storing", lambda n: ["put", "-r", top, f"many{n}/"])
        self.assertIn(b"1 stored (32M), in ", screen)

        # The first attempt has stored "many0/".
        self.assert_shows_progress(b"reading", lambda n: ["get", "-r", "many0/", top / str(n)])
