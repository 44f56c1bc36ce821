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

TAB = "\t"
GO_TO_START_OF_LINE = "\x01"  # Ctrl-A
# `save_line WORD...` writes its arguments to ~/line. The backslashes keep the terminal's echo of this
# definition from looking like the function's output.
DEFINE_SAVE_LINE = r"""save_line() { echo "$*" >~/line; echo \<done\>; }"""


def type_and_read(terminal, keys):
    """Types keys that call save_line, and returns what the terminal shows until the next prompt."""
    os.write(terminal, keys.encode())

    shown = b""
    while not re.search(b"<done>.*<prompt>", shown, re.S):
        readable, _, _ = select.select([terminal], [], [], 60 * patience())
        assert readable, f"the shell shows no prompt after {shown}"
        shown += os.read(terminal, 65536)
    return shown.decode()


class CompletionTest(CloneTest):
    def start_shell(self, argv):
        """Starts an interactive shell, and returns the file descriptor of its terminal."""
        terminal, shell_side = os.openpty()
        self.addCleanup(os.close, terminal)
        process = self.enterContext(subprocess.Popen(
            ["setsid", "--ctty", *argv], stdin=shell_side, stdout=shell_side, stderr=shell_side,
            cwd=self.clone, env=dict(self.env, TERM="vt100", PS1="<prompt>")))
        self.addCleanup(process.kill)
        os.close(shell_side)
        return terminal

    def help_cases(self):
        """Returns a case that completes --help for each command that `larder help` lists before `help`."""
        help_text = self.run_in_clone("bin/larder help").stdout
        list_of_commands = help_text.partition("\n  help ")[0]
        commands = re.findall(r"^  ([a-z-]+) ", list_of_commands, re.M)
        return [(f"larder {command} --hel", "p") for command in commands]

    def assert_completes_every_case(self, *, shell, load_completion):
        self.run_in_clone("make install PREFIX=$HOME")
        terminal = self.start_shell(shell)
        type_and_read(terminal, f"{load_completion}; PATH=~/bin:$PATH; {DEFINE_SAVE_LINE}; save_line\n")

        for typed, added in CASES + self.help_cases():
            # With save_line in front of it, the completed line is saved instead of run.
            shown = type_and_read(terminal, typed + TAB + GO_TO_START_OF_LINE + "save_line \n")

            line = (self.home / "line").read_text().replace(str(self.home), "~")
            # A shell may append = to an option, and / to a directory.
            self.assertEqual(line.rstrip("=/\n"), typed + added, shown)

    def test_bash_completes_commands_options_and_files(self):
        self.assert_completes_every_case(
            shell=["bash", "--norc"],
            load_completion=". ~/share/bash-completion/completions/larder")

    def test_zsh_completes_commands_options_and_files(self):
        # `bindkey -e` selects the key bindings that include Ctrl-A.
        self.assert_completes_every_case(
            shell=["zsh", "-f"],
            load_completion="bindkey -e; fpath=(~/share/zsh/site-functions $fpath); "
                            "autoload compinit; compinit -u")
