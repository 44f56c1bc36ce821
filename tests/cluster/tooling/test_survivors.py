"""watch_survivors() lists the processes that are still alive, and no process that has inherited an ID."""
import os
import subprocess
import unittest
from unittest import mock

from survivors import start_time_if_alive, watch_survivors


class Survivors(unittest.TestCase):
    def start_process(self):
        """Starts a process that runs until it is killed, or the test ends."""
        return self.enterContext(subprocess.Popen(["cat"], stdin=subprocess.PIPE))

    def test_only_the_running_process_is_listed(self):
        running, killed = self.start_process(), self.start_process()
        survivors = watch_survivors([running.pid, killed.pid])

        killed.kill()
        killed.wait()

        self.assertEqual(survivors(), [running.pid])

    def test_a_zombie_is_not_listed(self):
        process = self.start_process()
        survivors = watch_survivors([process.pid])

        process.kill()
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)  # WNOWAIT leaves the zombie in place.

        self.assertEqual(survivors(), [])

    def test_a_process_that_had_already_exited_is_not_listed(self):
        process = self.start_process()
        process.kill()
        process.wait()

        survivors = watch_survivors([process.pid])

        self.assertEqual(survivors(), [])

    def test_a_later_process_with_the_same_id_is_not_listed(self):
        process = self.start_process()

        # Only root can choose a process's ID, so the watch is shown an earlier process with this ID.
        earlier = start_time_if_alive(process.pid) - 1
        with mock.patch("survivors.start_time_if_alive", return_value=earlier):
            survivors = watch_survivors([process.pid])

        self.assertEqual(survivors(), [])
