"""The time of `larder offsite restore` against the rclone commands that it replaces, and its memory."""

import os
import pathlib
import shutil
import subprocess
import time

import means
from means import Failed
from rows import Row
from rows_import import new_store

OBJECTS = int(os.environ.get("RESTORE_OBJECTS", "100000"))
LIMIT_SECONDS = 1800


def write_copy(top):
    for number in range(OBJECTS):
        folder = top / "photos" / str(number // 1000)
        folder.mkdir(parents=True, exist_ok=True)
        (folder / f"{number}.jpg").write_bytes(os.urandom(1024))


def with_rclone(store, copy, environment):
    remote = f":s3,provider=Other,access_key_id=any,secret_access_key=any,endpoint='{store.s3_url}':"
    for words in ["copy", "--metadata"], ["check", "--download", "--one-way"]:
        means.run(["rclone", *words, "--no-unicode-normalization", copy, remote], LIMIT_SECONDS, environment)


def with_larder(store, copy, environment):
    """Returns the peak memory in MiB, without that of rclone."""
    argv = [means.BIN + "/larder", "offsite", "restore", "--local", "--yes", "--from", copy]
    peak, deadline = 0, time.monotonic() + LIMIT_SECONDS
    with subprocess.Popen(argv, env=environment | {"LARDER_MASTER": store.url}, stdout=subprocess.DEVNULL,
                          stderr=subprocess.DEVNULL) as process:
        while process.poll() is None:
            with open(f"/proc/{process.pid}/status") as status:
                peak = max([peak, *(int(line.split()[1]) for line in status if line.startswith("VmHWM"))])
            if time.monotonic() > deadline:
                process.kill()
            time.sleep(0.05)

    if process.returncode:
        raise Failed(f"larder offsite restore exited with {process.returncode}")
    return peak / 1024


def all_rows(b):
    if not b.wants("offsite-restore", "offsite-memory"):
        return
    home, results = pathlib.Path(b.folder("offsite-home")).resolve(), {}
    environment = {"PATH": os.environ["PATH"], "HOME": str(home), "LARDER_CONFIG_DIR": str(home)}
    write_copy(home / "copy")

    def seconds(restore):
        with new_store(b, "offsite-store") as store:
            began = time.monotonic()
            results[restore] = restore(store, str(home / "copy"), environment)
            return time.monotonic() - began

    def memory():
        if with_larder not in results:
            seconds(with_larder)
        return results[with_larder]

    what = f"a restore of {OBJECTS:,} objects of 1 KiB"
    how = {"turns": 1, "after": lambda: None, "need": None if shutil.which("rclone") else "rclone is missing"}
    b.row(Row("offsite-restore", "time of " + what, "rclone copy and check", 1.2, "s", "ratio most"),
          lambda: seconds(with_larder), lambda: seconds(with_rclone), **how)
    b.start_clock()
    b.row(Row("offsite-memory", "larder's peak memory in " + what, "", 64, "MiB", "most"), memory, **how)
    shutil.rmtree(home)
