"""Stored text cannot send commands to a terminal; only its colours take effect."""
import contextlib
import os
import pty
import subprocess
import tty

from harness import BIN, SLOW, ClusterTest


class TerminalControlsTest(ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1}

    def screen(self, *args):
        """Runs a command on a terminal, and returns the bytes that the terminal gets."""
        ours, its = pty.openpty()
        self.addCleanup(os.close, ours)
        tty.setraw(its)
        process = subprocess.Popen([BIN + "/larder", "-m", self.cluster.url, *args],
                                   stdin=its, stdout=its, stderr=its)
        os.close(its)
        shown = b""
        with contextlib.suppress(OSError):  # Reading fails when the command has ended.
            while more := os.read(ours, 65536):
                shown += more
        self.assertEqual(process.wait(60 * SLOW), 0, shown)
        return shown

    def test_only_colours_pass(self):
        # Each pair has the stored bytes, and what a terminal gets instead, or None if they pass.
        pairs = [(b"\033[1;31mred\033[0m\t\r\n", None),
                 ("grüß €".encode(), None),
                 (b"\033]0;title\a", b"^[]0;title^G"),  # This sets the window's title.
                 (b"\033[2J\033[>4;2m", b"^[[2J^[[>4;2m"),  # The second ends in "m", but is no colour.
                 (b"\xc2\x9b6n \x9d0;t\x9c", b"<9B>6n <9D>0;t<9C>"),  # These are C1 controls.
                 (b"a\rb\b", b"a^Mb^H")]  # These would overwrite earlier text.
        # The text is long enough that sequences are split between reads. It ends with a colour and an
        # incomplete sequence, so the command must escape that sequence and reset the colour.
        text = b"".join(stored for stored, _ in pairs) * 20000 + b"\033[31m\033["
        shown = b"".join(shown or stored for stored, shown in pairs) * 20000 + b"\033[31m^[[\033[0m"
        key = self.key()
        self.expect(self.cluster.put(key, text), 201)

        self.assertTrue(self.screen("get", key) == shown)
        self.assertTrue(self.cluster.run_larder("get", key).stdout_bytes == text)

    def test_raw_keys(self):
        self.expect(self.cluster.put("/raw/\033]0;title\a", "x"), 201)
        self.assertEqual(self.screen("ls", "--raw", "raw/"), b"/raw/^[]0;title^G\n")

    def test_bidirectional_controls(self):
        # These are Unicode's embeddings, overrides and isolates, which reorder the text around them.
        controls = [*range(0x202a, 0x202f), *range(0x2066, 0x206a)]
        harmless = "\u2029\u202f\u2065\u206a\u302a\u05d0"  # Their neighbours, and a Hebrew letter.
        name = "".join(map(chr, controls)) + harmless
        shown = "".join("<U+%04X>" % code for code in controls) + harmless
        self.expect(self.cluster.put("/bidi/" + name, name.encode()), 201)

        for args, form in ((("ls", "--raw", "bidi/"), "/bidi/%s\n"), (("get", "bidi/" + name), "%s")):
            self.assertEqual(self.screen(*args).decode(), form % shown)
            self.assertEqual(self.cluster.run_larder(*args).stdout, form % name)
