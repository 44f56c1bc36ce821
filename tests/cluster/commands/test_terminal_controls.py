"""Stored text cannot send commands to a terminal; only its colours take effect."""
import contextlib
import os
import pty
import subprocess
import tty

from harness import BIN, SLOW, ClusterTest


class TerminalControlsTest(ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1}

    def run_on_terminal(self, *args):
        """Runs a command on a terminal, and returns the bytes that the terminal gets."""
        screen, terminal = pty.openpty()
        self.addCleanup(os.close, screen)
        tty.setraw(terminal)
        process = subprocess.Popen([BIN + "/larder", "-m", self.cluster.url, *args],
                                   stdin=terminal, stdout=terminal, stderr=terminal)
        os.close(terminal)
        shown = b""
        with contextlib.suppress(OSError):  # Reading fails when the command has ended.
            while more := os.read(screen, 65536):
                shown += more
        self.assertEqual(process.wait(60 * SLOW), 0, shown)
        return shown

    def test_only_colours_pass(self):
        colours = b"\033[1;31mred\033[0m\t\r\n"
        utf_8 = "grüß €".encode()
        shown_for_stored = {
            colours: colours,
            utf_8: utf_8,
            b"\033]0;title\a": b"^[]0;title^G",  # This sets the window's title.
            b"\033[2J\033[>4;2m": b"^[[2J^[[>4;2m",  # The second sequence ends in "m", but is no colour.
            b"\xc2\x9b6n \x9d0;t\x9c": b"<9B>6n <9D>0;t<9C>",  # These are C1 controls.
            b"a\rb\b": b"a^Mb^H",  # These would overwrite earlier text.
        }
        repeats = 20000  # The text is then so long that sequences are split between reads.
        stored = b"".join(shown_for_stored.keys()) * repeats
        shown = b"".join(shown_for_stored.values()) * repeats

        # The text ends with a colour and an incomplete sequence. The command must escape that sequence, and
        # reset the colour.
        stored += b"\033[31m\033["
        shown += b"\033[31m^[[\033[0m"
        key = self.key()
        self.expect(self.cluster.put(key, stored), 201)

        self.assertTrue(self.run_on_terminal("get", key) == shown)
        self.assertTrue(self.cluster.run_larder("get", key).stdout_bytes == stored)  # A pipe gets every byte.

    def test_keys_are_escaped_even_with_raw(self):
        self.expect(self.cluster.put("/raw/\033]0;title\a", "x"), 201)
        self.assertEqual(self.run_on_terminal("ls", "--raw", "raw/"), b"/raw/^[]0;title^G\n")

    def test_bidirectional_controls_are_escaped_only_on_a_terminal(self):
        # These are Unicode's embeddings, overrides and isolates, which reorder the text around them.
        controls = [*range(0x202a, 0x202f), *range(0x2066, 0x206a)]
        harmless = "\u2029\u202f\u2065\u206a\u302a\u05d0"  # Their neighbours, and a Hebrew letter.
        name = "".join(map(chr, controls)) + harmless
        shown = "".join("<U+%04X>" % code for code in controls) + harmless
        self.expect(self.cluster.put("/bidi/" + name, name.encode()), 201)

        self.assertEqual(self.run_on_terminal("ls", "--raw", "bidi/").decode(), f"/bidi/{shown}\n")
        self.assertEqual(self.run_on_terminal("get", "bidi/" + name).decode(), shown)

        self.assertEqual(self.cluster.run_larder("ls", "--raw", "bidi/").stdout, f"/bidi/{name}\n")
        self.assertEqual(self.cluster.run_larder("get", "bidi/" + name).stdout, name)
