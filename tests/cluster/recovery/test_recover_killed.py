"""Wherever `larder recover` is killed or delayed, it leaves no file that outlives its object's deletion.

The command prepares a temporary file, announces it to the master, and gives it its name with linkat(). The
master locks the key for five seconds after the announcement, so that a DELETE cannot miss the file. The tests
use strace to kill, stop or delay the command in a system call.

one_replica() starts a store with a single volume. put_random_objects() notes its objects in `self.values`,
and delete_and_wait() removes the note. survives_a_rebuild() reads all noted objects before and after a
rebuild of the index, and its arguments are keys that must stay absent. erase() deletes the directories that
the command's report permits to erase.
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

SUCCESS = 0  # With this exit status, the command permits erasing the old disk.


@unittest.skipUnless(shutil.which("strace"), "strace is not installed")
class Killed(OldDiskTest):
    def start_store_that_has_lost(self, *keys):
        """Returns the store, and a directory with the disk that had the only replicas of these keys."""
        store = self.one_replica()
        self.put_random_objects(*keys)
        self.wait_for_owners()  # The disk's owner file lets the command prove later deletions.
        mount_point = self.give_up(store.volumes[0])
        return store, mount_point

    def disk_with_only(self, key, mount_point):
        """Returns a new directory with just this object from the old disk below `mount_point`."""
        disk = self.cluster.path("only") + key
        os.makedirs(os.path.dirname(disk + file_path(key)))
        shutil.copy2(mount_point + "/larder/volume1" + file_path(key), disk + file_path(key))
        return disk

    def start_recover(self, disk, *options, call=None, fault=None):
        """Starts `larder recover`. If `call` names a system call, strace injects `fault` into it."""
        store = self.cluster
        argv = [BIN + "/larder", "recover", "-m", store.url, "--scratch", store.dir, *options, disk]
        if call:
            argv = ["strace", "-f", "-o", store.path("trace"), "-e", f"trace={call}",
                    "-e", f"inject={call}:{fault}", *argv]
        process = subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                   start_new_session=True)
        self.addCleanup(self.kill, process)
        return process

    def kill(self, process):
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        process.stdout.close()

    def kill_after_line(self, process, words):
        has_printed = any(words in line for line in process.stdout)
        self.assertTrue(has_printed, words)
        self.kill(process)

    def wait_until_strace_has_stopped_the_command(self):
        trace = pathlib.Path(self.cluster.path("trace"))
        wait_for("the command has stopped", lambda: trace.exists() and "stopped by" in trace.read_text())

    def test_a_kill_at_any_step_leaves_no_file_after_a_deletion(self):
        def kill_in_system_call(key, call):
            disk = self.disk_with_only(key, mount_point)
            process = self.start_recover(disk, call=call, fault="signal=KILL")
            self.assertEqual(process.wait(LIMIT), -signal.SIGKILL)

        def kill_once_the_file_has_its_name(key):
            disk = self.disk_with_only(key, mount_point)
            process = self.start_recover(disk, call="linkat", fault="delay_exit=600s")
            wait_for("the file has its name", lambda: files_of(store, key))
            self.kill(process)

        def kill_after_output(key, words):
            disk = self.disk_with_only(key, mount_point)
            process = self.start_recover(disk)
            self.kill_after_line(process, words)

        interruptions = {
            "mkdirat": lambda key: kill_in_system_call(key, "mkdirat"),
            "fsetxattr": lambda key: kill_in_system_call(key, "fsetxattr"),
            "linkat": lambda key: kill_in_system_call(key, "linkat"),
            "linked": kill_once_the_file_has_its_name,
            "Waiting": lambda key: kill_after_output(key, "Waiting"),
            "Reading": lambda key: kill_after_output(key, "Reading"),
        }
        kept_keys = [f"/kept-{step}" for step in interruptions]
        deleted_keys = [f"/deleted-{step}" for step in interruptions]
        store, mount_point = self.start_store_that_has_lost(*kept_keys, *deleted_keys)

        # Each step is interrupted for two objects. Deleting one of them must leave no file.
        for step, interrupt_recovery_of in interruptions.items():
            interrupt_recovery_of(f"/kept-{step}")
            interrupt_recovery_of(f"/deleted-{step}")
            self.delete_and_wait(f"/deleted-{step}")
            self.assertEqual(files_of(store, f"/deleted-{step}"), [])

        # A complete run then recovers the other objects.
        report = self.run_recover(SUCCESS, mount_point)
        self.erase(report)
        self.survives_a_rebuild(*deleted_keys)

    def test_a_second_run_finishes_an_unknown_object_without_the_option(self):
        # The rebuilt index does not know the object.
        store = self.one_replica()
        self.put_random_objects("/key")
        old_disk = self.copy_of(store.volumes[0])
        os.unlink(store.volumes[0].dir + file_path("/key"))
        self.rebuild(store)

        # The command is killed after it has given the index the record, but before the file has its name.
        process = self.start_recover(old_disk, "--all-unknown", call="linkat", fault="signal=KILL")
        self.assertEqual(process.wait(LIMIT), -signal.SIGKILL)
        self.assertEqual(files_of(store, "/key"), [])

        report = self.run_recover(SUCCESS, old_disk)
        self.erase(report)
        self.survives_a_rebuild()

    def test_the_master_refuses_a_file_that_is_announced_after_the_deletion(self):
        store, mount_point = self.start_store_that_has_lost("/key")
        disk = self.disk_with_only("/key", mount_point)
        # The command calls utimensat() before it announces the file.
        process = self.start_recover(disk, call="utimensat", fault="signal=STOP")
        self.wait_until_strace_has_stopped_the_command()

        self.delete_and_wait("/key")
        os.killpg(process.pid, signal.SIGCONT)

        self.kill_after_line(process, "does not confirm")
        self.assertEqual(files_of(store, "/key"), [])

    def test_a_file_that_appears_after_the_lock_has_ended_is_removed(self):
        store, mount_point = self.start_store_that_has_lost("/key")
        disk = self.disk_with_only("/key", mount_point)
        # The delay of eight seconds outlasts the lock.
        process = self.start_recover(disk, call="linkat", fault="delay_enter=8s:when=1")
        # The master notes an announced file as garbage, so that a deletion removes it.
        wait_for("the file is announced", lambda: store.record("/key").get("garbage"))

        self.delete_and_wait("/key")

        self.kill_after_line(process, "Waiting")
        self.assertEqual(files_of(store, "/key"), [])

    def test_the_file_is_withdrawn_after_a_crash_of_the_master(self):
        """The crash ends the lock, so the master's successor could have deleted the object."""
        store, mount_point = self.start_store_that_has_lost("/key")
        disk = self.disk_with_only("/key", mount_point)
        process = self.start_recover(disk, call="linkat", fault="signal=STOP")
        self.wait_until_strace_has_stopped_the_command()

        store.master.kill()
        self.addCleanup(store.start_master)
        os.killpg(process.pid, signal.SIGCONT)

        wait_for("the file is withdrawn", lambda: not files_of(store, "/key"))
