"""Runs the `larder` command on a terminal."""
import pty
import tty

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


def screen_of(machine, *options):
    """Returns the status on a terminal of unknown width, which counts as 80 columns."""
    screen_fd, terminal_fd = pty.openpty()
    tty.setraw(terminal_fd)
    with open(screen_fd, "rb", 0) as screen, open(terminal_fd, "wb", 0) as terminal:
        machine.run_larder("status", *options, stdout=terminal, stderr=terminal, exit_status=ANY)
        terminal.write(b"<end>")
        shown = b""
        while not shown.endswith(b"<end>"):
            shown += screen.read(4096)
    return shown.decode().removesuffix("<end>")
