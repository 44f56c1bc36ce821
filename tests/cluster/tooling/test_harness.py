"""The shared harness notices a wrong exit status, a sanitizer's report, and a condition that never holds.

It also makes the first master the leader of a new store.
"""
import re
import socket
import types
import unittest
from unittest import mock

from command_runner import ANY, FAILURE, run_command
from masters import MastersTest
from tcp_relay import TcpRelay
from waiting import wait_for, wait_for_log

SANITIZER_STATUS = 66  # A sanitizer ends the process with this exit status.


class Commands(unittest.TestCase):
    def test_the_streams_stay_apart(self):
        finished = run_command("sh", "-c", "cat; echo complaint >&2", data="[1]")

        self.assertEqual(finished.json(), [1])
        self.assertEqual(finished.stderr, "complaint\n")

    def test_an_expected_exit_status_passes(self):
        run_command("sh", "-c", "exit 2", exit_status=2)
        run_command("sh", "-c", "exit 2", exit_status=(0, 2))
        run_command("sh", "-c", "exit 2", exit_status=FAILURE)
        run_command("sh", "-c", "kill $$", exit_status=ANY)

    def test_an_unexpected_exit_status_fails(self):
        with self.assertRaisesRegex(AssertionError, "expected exit status"):
            run_command("sh", "-c", "exit 2", exit_status=0)

        with self.assertRaisesRegex(AssertionError, "expected exit status"):
            run_command("sh", "-c", "exit 0", exit_status=FAILURE)

        # FAILURE does not include death by a signal.
        with self.assertRaisesRegex(AssertionError, "expected exit status"):
            run_command("sh", "-c", "kill $$", exit_status=FAILURE)

    def test_a_sanitizers_report_fails_whatever_status_is_expected(self):
        # The processes are mocks, because a real report would also make the runner fail this test.
        processes = {
            "its exit status": types.SimpleNamespace(returncode=SANITIZER_STATUS, stdout=b"", stderr=b""),
            "its message": types.SimpleNamespace(returncode=0, stdout=b"",
                                                 stderr=b"a.c:1: runtime error: overflow"),
        }

        for name, process in processes.items():
            with self.subTest(name), mock.patch("subprocess.run", return_value=process):
                with self.assertRaisesRegex(AssertionError, "a sanitizer"):
                    run_command("true", exit_status=ANY)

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
        with self.assertRaisesRegex(AssertionError, "The log ends with:\ntry 1"):
            wait_for_log(server, "try", count=3, within=0)

    def test_only_a_compiled_pattern_has_wildcards(self):
        server = types.SimpleNamespace(log_text=lambda: "try 1\ntry 2\n")

        wait_for_log(server, re.compile(r"try \d"))
        with self.assertRaisesRegex(AssertionError, "The log ends with:\ntry 1"):
            wait_for_log(server, "try .", within=0)


class Relays(unittest.TestCase):
    def test_a_bug_in_a_hook_fails_the_test(self):
        class Buggy(TcpRelay):
            def connect(self, connection):
                raise TypeError

        with self.assertRaisesRegex(AssertionError, "a hook of the relay has failed"), Buggy() as relay:
            with socket.create_connection(relay.server_address) as client:
                self.assertEqual(client.recv(1), b"")  # To the client, it looks like a lost connection.


class NewStores(MastersTest):
    def test_the_first_master_leads_before_the_second_starts(self):
        cluster = self.new_masters(masters=2, volumes=1, start=False)
        first, second = cluster.masters
        cluster.volumes[0].start()
        start_second = second.start

        def start_second_if_first_leads():
            self.assertEqual(cluster.state(first)["role"], "writer")
            start_second()

        with mock.patch.object(second, "start", start_second_if_first_leads):
            cluster.start_master()

        self.assertEqual(cluster.followers(), [second])
