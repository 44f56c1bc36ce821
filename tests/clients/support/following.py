"""A process of `larder follow`, and a test case with two stores for it."""
import contextlib
import ctypes
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import time
import unittest
from urllib.parse import unquote

from command_runner import run_command
from harness import SLOW, patience
from prerequisites import version_of
from s3 import S3Test, endpoint_of, with_endpoint
from shards import ShardsTest
from waiting import wait_for

# rclone takes an object's modification time from this header.
SAME_MTIME = 1700000000
SAME_TIME = {"x-amz-meta-mtime": str(SAME_MTIME)}
PR_SET_PDEATHSIG = 1


def end_with_parent():
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


class Follower:
    """A background process that copies a store, and touches the file `stamp` when the copy is complete."""

    def __init__(self, test, argv, env, stamp):
        self.test = test
        self.stamp = stamp
        self.log_file = stamp.with_suffix(".log")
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

    def comparison_count(self):
        return self.log().count("event=comparing")

    def stamp_time(self):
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
        self.wait("the stamp is updated", lambda: self.stamp_time() >= moment)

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

    def assert_exits(self, status, message=""):
        """Waits until the process exits, and checks its status, and that its log has the message."""
        self.test.assertEqual(self.exit_status(), status, self.log())
        self.test.assertIn(message, self.log())

    def stop(self):
        self.process.terminate()
        self.assert_exits(0)

    def kill(self):
        self.process.kill()
        self.process.wait()


@unittest.skipIf(version_of("rclone") < (1, 60), "needs rclone 1.60 or later")
class FollowCase(S3Test, ShardsTest):
    """The rclone remote store: is `self.source`, with the bucket photos, and copy: is `self.target`."""

    def start_stores(self, *master_options, release=None):
        self.source = self.new_store(**with_endpoint(*master_options, volumes=1), release=release)
        self.target = self.new_cluster(**with_endpoint(volumes=1), release=release)
        self.home = pathlib.Path(self.target.dir)
        self.s3 = endpoint_of(self.source.master)
        self.ok(self.s3.put("/photos"))

    def start_follower(self, *args, masters=None, **variables):
        """Starts `larder follow` without a stamp. It watches `masters`, by default the source's master."""
        env = {
            "HOME": str(self.home),
            "PATH": os.environ["PATH"],
            "LARDER_CONFIG_DIR": "",
            "LARDER_MASTER": masters or self.source.url,
            **variables,
        }
        for name, value in os.environ.items():
            if re.search("SAN_OPTIONS$|^GCOV_", name):
                env[name] = value
        for remote, store in ("STORE", self.source), ("COPY", self.target):
            env[f"RCLONE_CONFIG_{remote}_TYPE"] = "s3"
            env[f"RCLONE_CONFIG_{remote}_PROVIDER"] = "Other"
            env[f"RCLONE_CONFIG_{remote}_ENDPOINT"] = "http://" + endpoint_of(store.master).host

        stamp = self.home / "stamp"
        stamp.unlink(missing_ok=True)
        command = [self.source.programs + "/larder", "follow", "--stamp", stamp, *args]
        return Follower(self, command, env, stamp)

    def follow_until_complete(self, *args, **options):
        """Starts a follower, waits for its first stamp, and returns it while it keeps running."""
        follower = self.start_follower(*args, **options)
        follower.wait_for_stamp()
        return follower

    def path_with_rclone_script(self, script):
        """Returns a PATH in which rclone is this bash script. It can call the real program as $rclone."""
        file = self.home / "bin/rclone"
        file.parent.mkdir(exist_ok=True)
        file.write_text(f"#!/bin/bash\nrclone={shutil.which('rclone')}\n{script}\n")
        file.chmod(0o755)
        return f"{file.parent}:{os.environ['PATH']}"

    def replace_source_with_empty_store(self):
        """Starts a new store without any bucket, at the address of the source."""
        self.source.lose_index(self.source.master)
        self.source.master = self.source.new_master(volumes=[self.source.new_volume().address])
        self.source.start_master()
        self.source.client.close()
        self.s3 = endpoint_of(self.source.master)

    def history_file(self):
        """Returns the file in which the follower keeps its record of the source."""
        (file,) = (self.home / ".local/state/larder").iterdir()
        return file

    def simulate_reboot(self):
        """Makes the follower's record look like that of an earlier boot."""
        history = json.loads(self.history_file().read_text())
        history["boot"] = "earlier"
        self.history_file().write_text(json.dumps(history))

    def contents(self, store, prefix="/"):
        """Returns the objects by their names after `prefix`. An object that is deleted meanwhile has the
        text of an error. What the follower has moved aside is left out."""
        keys = [key for key in store.list(prefix)["keys"] if "/@larder/removed/" not in unquote(key)]
        return {key[len(prefix):]: store.get(key).body for key in keys}

    def put_photo(self, name, value=None, fields=None):
        """Writes an object to the source's bucket photos. By default, it has eight random bytes."""
        self.ok(self.s3.put("/photos/" + name, value or os.urandom(8), fields))

    def delete_photo(self, name):
        self.expect(self.s3.delete("/photos/" + name), 204)

    def churn(self, first):
        """Writes six objects with the same size and time from churn/FIRST on, and deletes the first."""
        for number in range(first, first + 6):
            self.put_photo(f"churn/{number}", fields=SAME_TIME)
        self.delete_photo(f"churn/{first}")

    def catch_up(self, follower):
        """Waits until the follower has copied all changes so far. It writes churn/last to find out."""
        value = os.urandom(8)
        follower.wait_for_change(lambda: self.put_photo("churn/last", value))

    def assert_copy_catches_up(self, follower):
        self.catch_up(follower)
        self.assertEqual(self.contents(self.target), self.contents(self.source), follower.log())
