"""Finds out whether processes have exited, for those that the test has not started itself."""
import os
import pathlib

# These are positions in /proc/PID/stat, counted from the field after the program's name.
STATE, START_TIME = 0, 19


def start_time_if_alive(pid):
    """Returns when the process started, or None if it has exited.

    A process keeps its ports and locks until its last thread has exited, even if it shows as a zombie.
    """
    try:
        fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()
        has_exited = fields[STATE] == "Z" and len(os.listdir(f"/proc/{pid}/task")) == 1
    except OSError:
        return None
    return None if has_exited else int(fields[START_TIME])


def watch_survivors(pids):
    """Returns a function that lists which of these processes are still alive. Call this before ending them.

    A busy machine soon gives a free ID to another process or thread, so the start times are compared too.
    """
    start_times = {pid: start_time_if_alive(pid) for pid in pids}

    def survivors():
        return [pid for pid, start_time in start_times.items()
                if start_time is not None and start_time_if_alive(pid) == start_time]

    return survivors
