"""A process of `larder follow`."""
import contextlib
import ctypes
import signal
import subprocess
import time

from harness import SLOW, patience, poll


class Follower:
    def __init__(self, test, argv, env, stamp):
        self.test, self.stamp, self.log_file = test, stamp, stamp.with_suffix(".log")
        with open(self.log_file, "wb") as log:
            self.process = subprocess.Popen(argv, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            preexec_fn=lambda: ctypes.CDLL(None).prctl(1, signal.SIGKILL))
        test.addCleanup(self.kill)

    def log(self):
        return self.log_file.read_text(errors="replace")

    def comparisons(self):
        return self.log().count("event=comparing")

    def stamped(self):
        return self.stamp.stat().st_mtime if self.stamp.exists() else 0

    def wait(self, what, condition):
        try:
            return poll(what, 90 * SLOW, lambda: self.process.poll() is not None or condition(), every=0.2)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.log()}") from None
        finally:
            self.test.assertIsNone(self.process.poll(), self.log())

    def wait_for_stamp(self, moment):
        self.wait("the stamp is updated", lambda: self.stamped() >= moment)

    def wait_for_change(self, change):
        """Makes a change, and waits until the stamp vouches for it and for all earlier ones."""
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
