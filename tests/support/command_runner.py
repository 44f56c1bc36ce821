"""Runs a command to its end, and fails the test on an unexpected exit status or a sanitizer's report.

    run_command("cp", "-a", disk, snapshot)
    keys = cluster.run_larder("ls", "--json").json()
    refusal = cluster.run_larder("drain", "nowhere:1", exit_status=1).stderr

Each kind of store has a method run_larder(), which adds the store's address, and calls run_larder() below.
"""
import dataclasses
import json
import os
import shlex
import subprocess

from built_programs import BIN
from surroundings import SANITIZER_REPORT, SANITIZER_STATUS

ANY = range(-64, 256)  # A negative status names the signal that ended the command.
FAILURE = range(1, 256)
LIMIT = 1200  # in seconds; it only ends a command that hangs


@dataclasses.dataclass(frozen=True, repr=False)
class Finished:
    argv: list
    exit_status: int
    stdout_bytes: bytes
    stderr_bytes: bytes

    @property
    def stdout(self):
        return self.stdout_bytes.decode(errors="backslashreplace")

    @property
    def stderr(self):
        return self.stderr_bytes.decode(errors="backslashreplace")

    @property
    def output(self):
        """Both streams, for a check that some text is in neither."""
        return self.stdout + self.stderr

    def json(self):
        return json.loads(self.stdout_bytes)

    def __repr__(self):
        return (f"{shlex.join(map(os.fsdecode, self.argv))}\nended with exit status {self.exit_status}\n"
                f"--- stdout\n{self.stdout[-8000:]}\n--- stderr\n{self.stderr[-8000:]}")


def as_completed_process(finished):
    """Converts the result of run_command() for the callers that expect `returncode`, and streams of bytes."""
    return subprocess.CompletedProcess(finished.argv, finished.exit_status, finished.stdout_bytes,
                                       finished.stderr_bytes)


def _environment(env, variables):
    merged = {**(os.environ if env is None else env), **(variables or {})}
    return {name: value for name, value in merged.items() if value is not None}


def run_command(*argv, exit_status=0, data=None, env=None, variables=None, timeout=LIMIT, **options):
    """Returns the finished command.

    exit_status  the expected status, or a collection of them, such as (0, 1), FAILURE or ANY
    data         text or bytes for the standard input, which is otherwise empty
    env          the whole environment, instead of this process's
    variables    changes to the environment, in which None removes a variable
    options      as for subprocess.Popen, such as `cwd`, or `stdout` for a file or a terminal
    """
    argv = [str(word) if isinstance(word, (int, float)) else word for word in argv]
    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    if data is None:
        streams["stdin"] = subprocess.DEVNULL
    else:
        streams["input"] = data.encode() if isinstance(data, str) else data

    process = subprocess.run(argv, env=_environment(env, variables), timeout=timeout, **streams | options)
    finished = Finished(argv, process.returncode, process.stdout or b"", process.stderr or b"")

    has_report = finished.exit_status == SANITIZER_STATUS or SANITIZER_REPORT.search(finished.stderr)
    assert not has_report, f"a sanitizer has found an error in {finished}"
    expected = [exit_status] if isinstance(exit_status, int) else exit_status
    assert finished.exit_status in expected, f"expected exit status {exit_status}, but {finished}"
    return finished


def run_larder(*args, programs=BIN, prefix=(), **options):
    """Runs the `larder` in the directory `programs`. `prefix` is a command such as nsenter."""
    return run_command(*prefix, os.path.join(programs, "larder"), *args, **options)
