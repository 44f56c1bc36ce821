"""`larder take-over` without systemd, where it restarts `larder server` with a request.

start_cluster() starts three machines, each with the disk "a", and stores a few objects. assert_serves()
writes one more through a machine, and reads them all back. Pausing a machine's `server` stops only its
supervisor.
"""
import signal
import subprocess

from failover import FailoverTest, roster
from supervised import LARDER
from timing import real_timeouts


@real_timeouts
class TakeoverRequests(FailoverTest):
    def test_one_command_takes_over(self):
        first, second, third = self.start_cluster()
        self.assertIn("no takeover is needed", third.run_larder("take-over", "--yes", exit_status=1).stderr)
        first.stop(signal.SIGKILL)
        second.stop(signal.SIGKILL)

        verdict = third.run_larder("take-over", "--yes")

        self.assertIn("Done: the store accepts writes", verdict.stdout)
        self.assertNotRegex(verdict.output, "systemctl|journalctl|larder join")
        self.assertIn("The index is reconciled", (third / "a/jobs/take-over.log").read_text())
        self.assertFalse(list(third.top.glob("a/*.request")))
        self.await_sole(third)
        self.assert_serves(third)

    def test_the_request_of_a_killed_command_takes_nothing_over(self):
        first, second, third = self.start_cluster()
        log = roster(third)["log"]
        first.stop(signal.SIGKILL)
        second.stop(signal.SIGKILL)

        # The command and the machine die before the supervisor has seen the request.
        third.server.pause()
        argv = [*third.prefix, LARDER, "--store", third.home, "take-over", "--yes"]
        with subprocess.Popen(argv) as command:
            try:
                third.until("the command waits", (third / "a/restart.request").exists)
            finally:
                command.kill()
        third.stop(signal.SIGKILL)
        self.assertTrue((third / "a/take-over.request").exists())
        self.assertIn("is not running", third.run_larder("take-over", "--yes", exit_status=1).stderr)

        # That machine starts first, when no other master could object, and rejoins the same cluster.
        third.launch("a")
        third.await_output("take-over.request is ignored, because its command has ended")
        first.launch("a")
        second.launch("a")
        for machine in (first, second, third):
            machine.await_banner()
        self.await_cluster(first, second, third)
        self.assertEqual(roster(third)["log"], log)
        self.assert_serves(third)
