"""A process of `larder follow`, and a test case with two stores for it."""
import contextlib
import ctypes
import os
import pathlib
import re
import signal
import subprocess
import time
import unittest

from command_runner import run_command
from harness import BIN, SLOW, patience
from prerequisites import version_of
from s3 import S3Test, endpoint_of, with_endpoint
from shards import ShardsTest
from waiting import wait_for

SAME_TIME = {"x-amz-meta-mtime": "1700000000"}
PR_SET_PDEATHSIG = 1


def end_with_parent():
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


class Follower:
    """A background process that copies a store, and touches the file `stamp` when the copy is complete."""

    def __init__(self, test, argv, env, stamp):
        self.test, self.stamp, self.log_file = test, stamp, stamp.with_suffix(".log")
        self.env = env
        with open(self.log_file, "wb") as log:
            self.process = subprocess.Popen(argv, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            preexec_fn=end_with_parent)
        test.addCleanup(self.kill)

    def log(self):
        return self.log_file.read_text(errors="replace")

    def run_rclone(self, *args, **options):
        """Runs rclone with the follower's remotes."""
        return run_command("rclone", "--quiet", *args, env=self.env, **options)

    def comparisons(self):
        return self.log().count("event=comparing")

    def stamped(self):
        """Returns the time of the stamp, or 0 if there is none."""
        return self.stamp.stat().st_mtime if self.stamp.exists() else 0

    def wait(self, what, condition):
        """Works like wait_for(), but fails at once if the process exits."""
        result = wait_for(what, lambda: self.process.poll() is not None or condition(), every=0.2,
                          explain=self.log)
        self.test.assertIsNone(self.process.poll(), self.log())
        return result

    def wait_for_log(self, text, count=1):
        self.wait(f"the log has {text!r}", lambda: self.log().count(text) >= count)

    def wait_for_stamp(self, moment=1):
        """Waits until the stamp says that the copy was complete at `moment`, by default at any time."""
        self.wait("the stamp is updated", lambda: self.stamped() >= moment)

    def wait_for_change(self, change):
        """Makes a change twice, and waits until the stamp vouches for the first call and for all earlier
        changes. The target may still lack the result of the second call."""
        change()
        moment = time.time()
        change()  # The first event may have arrived before `moment`.
        self.wait_for_stamp(moment)

    @contextlib.contextmanager
    def paused(self):
        self.process.send_signal(signal.SIGSTOP)
        yield
        self.process.send_signal(signal.SIGCONT)

    def exit_status(self):
        return self.process.wait(60 * SLOW * patience())

    def stop(self):
        self.process.terminate()
        self.test.assertEqual(self.exit_status(), 0, self.log())

    def kill(self):
        self.process.kill()
        self.process.wait()


@unittest.skipIf(version_of("rclone") < (1, 60), "needs rclone 1.60 or later")
class FollowCase(S3Test, ShardsTest):
    """The rclone remote store: is `self.source`, with the bucket photos, and copy: is `self.target`."""

    def start_stores(self, *master_options):
        self.source = self.new_store(**with_endpoint(*master_options, volumes=1))
        self.target = self.new_cluster(**with_endpoint(volumes=1))
        self.home = pathlib.Path(self.target.dir)
        self.s3 = endpoint_of(self.source.master)
        self.ok(self.s3.put("/photos"))

    def follow(self, *args, masters=None, programs=BIN, **variables):
        env = {"HOME": str(self.home), "PATH": os.environ["PATH"], "LARDER_CONFIG_DIR": "",
               "LARDER_MASTER": masters or self.source.url, **variables,
               **{name: os.environ[name] for name in os.environ if re.search("SAN_OPTIONS$|^GCOV_", name)}}
        for name, store in ("STORE", self.source), ("COPY", self.target):
            url = "http://" + endpoint_of(store.master).host
            remote = {"TYPE": "s3", "PROVIDER": "Other", "ENDPOINT": url}
            env.update({f"RCLONE_CONFIG_{name}_{option}": value for option, value in remote.items()})
        stamp = self.home / "stamp"
        stamp.unlink(missing_ok=True)
        return Follower(self, [programs + "/larder", "follow", "--stamp", stamp, *args], env, stamp)

    def contents(self, store, prefix="/"):
        """An object that is deleted meanwhile has the text of an error."""
        return {key[len(prefix):]: store.get(key).body for key in store.list(prefix)["keys"]}

    def put(self, name, value=None, fields=None):
        self.ok(self.s3.put("/photos/" + name, value or os.urandom(8), fields))

    def churn(self, round_number):
        """Writes, overwrites and deletes objects that all have the same size and time."""
        for number in range(round_number, round_number + 6):
            self.put(f"churn/{number}", fields=SAME_TIME)
        self.expect(self.s3.delete(f"/photos/churn/{round_number}"), 204)

    def catch_up(self, follower):
        """Waits until the follower has copied all changes so far."""
        value = os.urandom(8)
        follower.wait_for_change(lambda: self.put("churn/last", value))

    def expect_equal(self, follower):
        self.catch_up(follower)
        self.assertEqual(self.contents(self.target), self.contents(self.source), follower.log())
