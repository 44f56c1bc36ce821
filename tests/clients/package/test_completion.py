"""The Tab key in real shells on a terminal, with the completion as it is installed."""
import os
import re
import select
import subprocess

from clone import CloneTest
from harness import patience

# What is typed, and what Tab adds to it. The shell's working directory is a copy of the source.
CASES = [
    ("larder rebal", "ance"),
    ("larder reti", "re"),
    ("larder remove-volume --y", "es"),
    ("larder help add-", "volume"),
    ("larder -m http://store:3000 veri", "fy"),
    ("larder --master=http://store:3000 status --js", "on"),
    ("larder --credentials LIC", "ENSE"),
    ("larder --vers", "ion"),
    ("larder put key READ", "ME.md"),
    ("larder put --no-md", "5"),
    ("larder put --type READ", ""),  # A content type is not a file, so README.md is not offered.
    ("larder bucket photos --public of", "f"),
    ("larder bucket photos --quo", "ta"),
    ("larder undo --dry", "-run"),
    ("larder rm --old", "-versions"),
    ("larder share --endp", "oint"),
    ("larder status --verb", "ose"),
    ("larder server --root-password-file LIC", "ENSE"),
    ("larder-master --min-r", "eplicas"),
    ("larder-master --fallb", "ack"),
    ("larder-master --sync n", "one"),
    ("larder-master --sync=f", "ull"),
    ("larder-master --relay --config LIC", "ENSE"),
    ("larder-volume -d comm", "on"),
    ("larder-volume --dir LIC", ""),  # LICENSE is not a directory.
    ("~/bin/larder-volume --scr", "ub-days"),
]


class CompletionTest(CloneTest):
    def type(self, keys):
        """Types the keys, and returns what appears before the next prompt."""
        os.write(self.terminal, keys.encode())
        seen = b""
        while not re.search(b"<done>.*<prompt>", seen, re.S):
            self.assertTrue(select.select([self.terminal], [], [], 60 * patience())[0], seen)
            seen += os.read(self.terminal, 65536)
        return seen.decode()

    def assert_completes(self, shell, setup):
        self.run_in_clone("make install PREFIX=$HOME")
        help_text = self.run_in_clone("bin/larder help").stdout
        commands = re.findall(r"^  ([a-z-]+) ", help_text.split("\n  help ")[0], re.M)

        self.terminal, shell_side = os.openpty()
        self.addCleanup(os.close, self.terminal)
        process = self.enterContext(subprocess.Popen(
            ["setsid", "--ctty", *shell], stdin=shell_side, stdout=shell_side, stderr=shell_side,
            cwd=self.clone, env=dict(self.env, TERM="vt100", PS1="<prompt>")))
        self.addCleanup(process.kill)
        os.close(shell_side)

        # Ctrl-A puts `show` in front of each completed line, so that the shell only saves it.
        self.type(setup + r"""; PATH=~/bin:$PATH; show() { echo "$*" >~/line; echo \<done\>; }; show""" "\n")
        for typed, added in CASES + [("larder %s --hel" % command, "p") for command in commands]:
            seen = self.type(typed + "\t\x01show \n")
            line = (self.home / "line").read_text().replace(str(self.home), "~")
            self.assertEqual(line.rstrip("=/\n"), typed + added, seen)

    def test_bash(self):
        self.assert_completes(["bash", "--norc"], ". ~/share/bash-completion/completions/larder")

    def test_zsh(self):
        self.assert_completes(["zsh", "-f"],
                      "bindkey -e; fpath=(~/share/zsh/site-functions $fpath); autoload compinit; compinit -u")
