"""Runs the `larder` command on a terminal."""
import pty
import subprocess

from harness import BIN, SLOW, patience


def on_terminal(cluster, *args, answer=""):
    """Returns the exit status and the screen of a command for which `answer` has been typed."""
    ours, its = pty.openpty()
    with open(ours, "r+b", 0) as screen, open(its, "r+b", 0) as terminal:
        screen.write(answer.encode() + b"\n")
        done = subprocess.run([BIN + "/larder", "-m", cluster.url, *args], stdin=terminal, stdout=terminal,
                              stderr=terminal, timeout=120 * SLOW * patience())
        terminal.write(b"<end>")
        shown = b""
        while not shown.endswith(b"<end>"):
            shown += screen.read(4096)
    return done.returncode, shown.decode().removesuffix("<end>")
