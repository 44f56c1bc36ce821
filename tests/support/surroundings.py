"""Keeps the user's settings away from the commands that tests run, and notices their sanitizers' reports."""
import os
import re
import subprocess

SANITIZER_REPORT = re.compile(r"==ERROR: \w+Sanitizer|WARNING: ThreadSanitizer|\d: runtime error:")
SANITIZER_STATUS = 66  # See tests/sanitizer_options.c.

USER_SETTING = re.compile(r"(LARDER|MINIO|AWS|RCLONE|MC|RESTIC|ETCD)_\w+|NO_COLOR|XDG_(CONFIG|STATE)_HOME")
TEST_SETTING = re.compile(r"LARDER_(BIN|PLANTED|PLANTED_BIN|ETCD|IMAGE|MINIO_IMAGE)")


def environment():
    """Returns this process's variables, except those that configure larder or its clients."""
    return {name: value for name, value in os.environ.items()
            if TEST_SETTING.fullmatch(name) or not USER_SETTING.fullmatch(name)}


def watch_commands(report):
    """Calls report(text) whenever a command of this process ends with a sanitizer's report.

    This covers every user of `subprocess`, including those that ignore the exit status or the output.
    """
    class WatchedProcess(subprocess.Popen):
        def communicate(self, *args, **options):
            streams = super().communicate(*args, **options)
            for text in map(os.fsdecode, filter(None, streams)):
                if complaint := SANITIZER_REPORT.search(text):
                    report(f"{self.args} printed:\n{text[complaint.start():][:4000]}")
            return streams

        def wait(self, timeout=None):
            status = super().wait(timeout)
            if status == SANITIZER_STATUS:
                report(f"{self.args} ended with the exit status of the sanitizers")
            return status

    subprocess.Popen = WatchedProcess
