"""Wherever `larder recover` is killed or delayed, it leaves no file that outlives its object's deletion."""
import os
import pathlib
import shutil
import signal
import subprocess
import unittest

from coding import files_of
from harness import BIN, SLOW, file_path
from old_disks import OldDiskTest
from waiting import wait_for


@unittest.skipUnless(shutil.which("strace"), "strace is not installed")
class Killed(OldDiskTest):
    def lose(self, *keys):
        c = self.one_replica()
        self.upload(*keys)
        self.wait_for_owners()
        self.old = self.give_up(c.volumes[0])
        return c

    def only(self, key):
        """Returns an old disk that has just this object."""
        top = self.cluster.path("only") + key
        os.makedirs(os.path.dirname(top + file_path(key)))
        shutil.copy2(self.old + "/larder/volume1" + file_path(key), top + file_path(key))
        return top

    def start(self, old, call=None, fault=None, options=()):
        tracer = ["strace", "-f", "-o", self.cluster.path("trace"), "-e", f"trace={call}",
                  "-e", f"inject={call}:{fault}"] if call else []
        process = subprocess.Popen(
            [*tracer, BIN + "/larder", "recover", "-m", self.cluster.url, "--scratch", self.cluster.dir,
             *options, old],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, start_new_session=True)
        self.addCleanup(self.kill, process)
        return process

    def kill(self, process):
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        process.stdout.close()

    def kill_after(self, process, words):
        self.assertTrue(any(words in line for line in process.stdout), words)
        self.kill(process)

    def test_at_each_step(self):
        calls, lines = ("mkdirat", "fsetxattr", "linkat"), ("Waiting", "Reading")
        steps = (*calls, "linked", *lines)
        c = self.lose(*(f"/{fate}-{step}" for step in steps for fate in ("kept", "deleted")))

        # After each interruption, deleting the object leaves no file.
        for step in steps:
            for key in f"/kept-{step}", f"/deleted-{step}":
                if step in calls:
                    process = self.start(self.only(key), step, "signal=KILL")
                    self.assertEqual(process.wait(120 * SLOW), -signal.SIGKILL)
                elif step in lines:
                    self.kill_after(self.start(self.only(key)), step)
                else:
                    process = self.start(self.only(key), "linkat", "delay_exit=600s")
                    wait_for("the file has its name", lambda key=key: files_of(c, key))
                    self.kill(process)
            self.forget(key)
            self.assertEqual(files_of(c, key), [])

        # A complete run then recovers the other objects.
        self.erase(self.recovers(0, self.old))
        self.survives_a_rebuild(*("/deleted-" + step for step in steps))

    def test_between_an_unknown_record_and_its_file(self):
        c = self.one_replica()
        self.upload("/key")
        old = self.copy_of(c.volumes[0])
        os.unlink(c.volumes[0].dir + file_path("/key"))
        self.rebuild(c)

        process = self.start(old, "linkat", "signal=KILL", ["--all-unknown"])
        self.assertEqual(process.wait(120 * SLOW), -signal.SIGKILL)
        self.assertEqual(files_of(c, "/key"), [])
        self.erase(self.recovers(0, old))
        self.survives_a_rebuild()

    def test_a_deletion_overtakes_the_copy(self):
        """The command stops before it announces the file. The master must then refuse it."""
        c = self.lose("/key")
        process = self.start(self.only("/key"), "utimensat", "signal=STOP")
        trace = pathlib.Path(c.path("trace"))
        wait_for("it has stopped", lambda: trace.exists() and "stopped by" in trace.read_text())
        self.forget("/key")
        os.killpg(process.pid, signal.SIGCONT)
        self.kill_after(process, "does not confirm")
        self.assertEqual(files_of(c, "/key"), [])

    def test_the_file_appears_after_the_lock_has_ended(self):
        c = self.lose("/key")
        process = self.start(self.only("/key"), "linkat", "delay_enter=8s:when=1")
        wait_for("the file is announced", lambda: c.record("/key").get("garbage"))
        self.forget("/key")
        self.kill_after(process, "Waiting")
        self.assertEqual(files_of(c, "/key"), [])

    def test_a_crash_of_the_master_ends_the_lock(self):
        """The master's successor could have deleted the object, so the unconfirmed file must go."""
        c = self.lose("/key")
        process = self.start(self.only("/key"), "linkat", "signal=STOP")
        trace = pathlib.Path(c.path("trace"))
        wait_for("it has stopped", lambda: trace.exists() and "stopped by" in trace.read_text())
        c.master.kill()
        self.addCleanup(c.start_master)
        os.killpg(process.pid, signal.SIGCONT)
        wait_for("the file is withdrawn", lambda: not files_of(c, "/key"))
