"""Wherever `larder recover` is killed or delayed, it leaves no file that outlives its object's deletion.

The command prepares a temporary file, announces it to the master, and gives it its name with linkat(). The
master locks the key for five seconds after the announcement, so that a DELETE cannot miss the file. The tests
use strace to kill, stop or delay the command in a system call.

one_replica() starts a store with a single volume. put_random_objects() stores random objects and notes them in
`self.values`, and delete_and_wait() deletes an object and its note. is_intact() and survives_a_rebuild() read all
noted objects back, and the arguments of survives_a_rebuild() are keys that must stay absent.

recovers(STATUS, ...) runs `larder recover`, expects that exit status, and returns the output. Except in a dry
run, status 0 comes with the verdict "You may erase", and erase() deletes the directories that the verdict
names. give_up() replaces volumes with empty ones, and returns a directory that contains the old disks.
"""
import os
import pathlib
import shutil
import signal
import subprocess
import unittest

from coding import files_of
from harness import BIN, file_path
from old_disks import OldDiskTest
from waiting import LIMIT, wait_for


@unittest.skipUnless(shutil.which("strace"), "strace is not installed")
class Killed(OldDiskTest):
    def store_that_has_lost(self, *keys):
        store = self.one_replica()
        self.put_random_objects(*keys)
        self.wait_for_owners()
        self.old = self.give_up(store.volumes[0])
        return store

    def old_disk_with(self, key):
        """Returns an old disk that has just this object."""
        top = self.cluster.path("only") + key
        os.makedirs(os.path.dirname(top + file_path(key)))
        shutil.copy2(self.old + "/larder/volume1" + file_path(key), top + file_path(key))
        return top

    def start_recover(self, old, call=None, fault=None, options=()):
        """Starts `larder recover`. strace injects `fault` into the system call `call`."""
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

    def kill_after_line(self, process, words):
        self.assertTrue(any(words in line for line in process.stdout), words)
        self.kill(process)

    def test_at_each_step(self):
        """The command is killed in a system call, just after linkat(), or after a line of its output."""
        calls, lines = ("mkdirat", "fsetxattr", "linkat"), ("Waiting", "Reading")
        steps = (*calls, "linked", *lines)
        store = self.store_that_has_lost(*(f"/{fate}-{step}" for step in steps
                                           for fate in ("kept", "deleted")))

        # After each interruption, deleting the object leaves no file.
        for step in steps:
            for key in f"/kept-{step}", f"/deleted-{step}":
                if step in calls:
                    process = self.start_recover(self.old_disk_with(key), step, "signal=KILL")
                    self.assertEqual(process.wait(LIMIT), -signal.SIGKILL)
                elif step in lines:
                    self.kill_after_line(self.start_recover(self.old_disk_with(key)), step)
                else:
                    process = self.start_recover(self.old_disk_with(key), "linkat", "delay_exit=600s")
                    wait_for("the file has its name", lambda key=key: files_of(store, key))
                    self.kill(process)
            # After the loop, `key` is the "deleted" one.
            self.delete_and_wait(key)
            self.assertEqual(files_of(store, key), [])

        # A complete run then recovers the other objects.
        self.erase(self.run_recover(0, self.old))
        self.survives_a_rebuild(*("/deleted-" + step for step in steps))

    def test_between_an_unknown_record_and_its_file(self):
        """The command is killed after it has given the rebuilt index the object's record, but before the file
        has its name. A second run finishes the job without --all-unknown."""
        store = self.one_replica()
        self.put_random_objects("/key")
        old = self.copy_of(store.volumes[0])
        os.unlink(store.volumes[0].dir + file_path("/key"))
        self.rebuild(store)

        process = self.start_recover(old, "linkat", "signal=KILL", ["--all-unknown"])
        self.assertEqual(process.wait(LIMIT), -signal.SIGKILL)
        self.assertEqual(files_of(store, "/key"), [])
        self.erase(self.run_recover(0, old))
        self.survives_a_rebuild()

    def test_a_deletion_overtakes_the_copy(self):
        """The command stops before it announces the file. The master must then refuse it."""
        store = self.store_that_has_lost("/key")
        process = self.start_recover(self.old_disk_with("/key"), "utimensat", "signal=STOP")
        trace = pathlib.Path(store.path("trace"))
        wait_for("the command has stopped", lambda: trace.exists() and "stopped by" in trace.read_text())
        self.delete_and_wait("/key")
        os.killpg(process.pid, signal.SIGCONT)
        self.kill_after_line(process, "does not confirm")
        self.assertEqual(files_of(store, "/key"), [])

    def test_the_file_appears_after_the_lock_has_ended(self):
        store = self.store_that_has_lost("/key")
        # The delay of eight seconds outlasts the lock.
        process = self.start_recover(self.old_disk_with("/key"), "linkat", "delay_enter=8s:when=1")
        # The master notes an announced file as garbage, so that a deletion removes it.
        wait_for("the file is announced", lambda: store.record("/key").get("garbage"))
        self.delete_and_wait("/key")
        self.kill_after_line(process, "Waiting")
        self.assertEqual(files_of(store, "/key"), [])

    def test_a_crash_of_the_master_ends_the_lock(self):
        """The master's successor could have deleted the object, so the unconfirmed file must go."""
        store = self.store_that_has_lost("/key")
        process = self.start_recover(self.old_disk_with("/key"), "linkat", "signal=STOP")
        trace = pathlib.Path(store.path("trace"))
        wait_for("the command has stopped", lambda: trace.exists() and "stopped by" in trace.read_text())
        store.master.kill()
        self.addCleanup(store.start_master)
        os.killpg(process.pid, signal.SIGCONT)
        wait_for("the file is withdrawn", lambda: not files_of(store, "/key"))
