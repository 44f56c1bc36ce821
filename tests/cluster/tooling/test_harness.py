"""The shared harness notices a wrong exit status, a sanitizer's report, and a condition that never holds."""
import re
import socket
import types
import unittest
from unittest import mock

from command_runner import ANY, FAILURE, run_command
from tcp_relay import TcpRelay
from waiting import wait_for, wait_for_log

SANITIZER_STATUS = 66  # A sanitizer ends the process with this exit status.


class Commands(unittest.TestCase):
    def test_the_streams_stay_apart(self):
        finished = run_command("sh", "-c", "cat; echo complaint >&2", data="[1]")

        self.assertEqual(finished.json(), [1])
        self.assertEqual(finished.stderr, "complaint\n")

    def test_only_the_expected_exit_status_passes(self):
        # FAILURE accepts any exit status but 0. Only ANY also accepts death by a signal ("kill $$").
        for script, expected in ("exit 2", 2), ("exit 2", (0, 2)), ("exit 2", FAILURE), ("kill $$", ANY):
            run_command("sh", "-c", script, exit_status=expected)

        for script, expected in ("exit 2", 0), ("exit 0", FAILURE), ("kill $$", FAILURE):
            with self.assertRaisesRegex(AssertionError, "expected exit status"):
                run_command("sh", "-c", script, exit_status=expected)

    def test_a_sanitizers_report_fails_whatever_status_is_expected(self):
        # A real process with such a report would also make the runner fail this test.
        for status, errors in (SANITIZER_STATUS, b""), (0, b"a.c:1: runtime error: overflow"):
            process = types.SimpleNamespace(returncode=status, stdout=b"", stderr=errors)
            with mock.patch("subprocess.run", return_value=process):
                self.assertRaisesRegex(AssertionError, "a sanitizer", run_command, "true", exit_status=ANY)

    def test_variables_are_added_and_removed(self):
        finished = run_command("/usr/bin/env", env={"KEPT": "1", "GONE": "2"},
                               variables={"GONE": None, "NEW": "3"})

        self.assertEqual(finished.stdout.split(), ["KEPT=1", "NEW=3"])


class Waits(unittest.TestCase):
    def test_the_first_true_result_is_returned(self):
        condition = mock.Mock(side_effect=[None, ConnectionError(), "up"])

        self.assertEqual(wait_for("it is up", condition, ignoring=OSError), "up")

    def test_another_exception_ends_the_wait(self):
        condition = mock.Mock(side_effect=KeyError())

        self.assertRaises(KeyError, wait_for, "it is up", condition, ignoring=OSError)

    def test_a_log_must_have_the_text_often_enough(self):
        server = types.SimpleNamespace(log_text=lambda: "try 1\ntry 2\n")
        wait_for_log(server, "try", count=2)
        wait_for_log(server, re.compile(r"try \d"))

        # The log has "try" only twice, and a string is literal text, so "." is no wildcard.
        for expected, count in ("try", 3), ("try .", 1):
            with self.assertRaisesRegex(AssertionError, "The log ends with:\ntry 1"):
                wait_for_log(server, expected, count=count, within=0)


class Relays(unittest.TestCase):
    def test_a_bug_in_a_hook_fails_the_test(self):
        class Buggy(TcpRelay):
            def connect(self, connection):
                raise TypeError

        with self.assertRaisesRegex(AssertionError, "a hook of the relay has failed"), Buggy() as relay:
            with socket.create_connection(relay.server_address) as client:
                self.assertEqual(client.recv(1), b"")  # To the client, it looks like a lost connection.
