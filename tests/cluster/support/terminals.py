"""Runs the `larder` command on a terminal."""
import pty

from command_runner import ANY, run_larder


def on_terminal(cluster, *args, answer=""):
    """Returns the exit status and the screen of a command for which `answer` has been typed."""
    ours, its = pty.openpty()
    with open(ours, "r+b", 0) as screen, open(its, "r+b", 0) as terminal:
        screen.write(answer.encode() + b"\n")
        finished = run_larder("-m", cluster.url, *args, stdin=terminal, stdout=terminal, stderr=terminal,
                              exit_status=ANY)
        terminal.write(b"<end>")
        shown = b""
        while not shown.endswith(b"<end>"):
            shown += screen.read(4096)
    return finished.exit_status, shown.decode().removesuffix("<end>")
