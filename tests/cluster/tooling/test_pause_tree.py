"""Stall mode's pause_tree.py stops a whole tree of processes, and resumes only those that it has stopped.

In stall mode (STALL=1), the runner pauses servers and whole tests at random, to imitate a slow machine.
"""
import os
import signal
import subprocess
import sys
import unittest

import pause_tree
from waiting import wait_for


class PauseTreeTest(unittest.TestCase):
    def start(self, *argv, **options):
        process = self.enterContext(subprocess.Popen(argv, start_new_session=True, **options))
        self.addCleanup(self.end_session, process)
        return process

    def end_session(self, leader):
        if leader.poll() is None:
            os.killpg(leader.pid, signal.SIGKILL)

    def test_a_process_that_was_stopped_before_stays_stopped(self):
        parent = self.start("sh", "-c", "sleep 600 & echo $!; sleep 600 & echo $!; wait",
                            stdout=subprocess.PIPE)
        child = int(parent.stdout.readline())
        stopped_child = int(parent.stdout.readline())
        os.kill(stopped_child, signal.SIGSTOP)
        wait_for("one child has stopped", lambda: not pause_tree.is_running(stopped_child))

        # The pause reaches the parent and its other child. It would last 600 seconds.
        pauser = self.start(sys.executable, "-B", pause_tree.__file__, str(parent.pid), "600",
                            stderr=subprocess.DEVNULL)
        wait_for("the tree has stopped", lambda: not any(map(pause_tree.is_running, (parent.pid, child))))

        # When the pauser is interrupted, it resumes those two, but not the child that the test has stopped.
        pauser.terminate()
        pauser.wait()
        self.assertTrue(pause_tree.is_running(parent.pid))
        self.assertTrue(pause_tree.is_running(child))
        self.assertFalse(pause_tree.is_running(stopped_child))
