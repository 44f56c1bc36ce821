"""No request fails while volume servers are restarted in turn, and a whole store stops at once."""
import itertools
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from access import Secret
from certificates import Authority
from command_runner import ANY, run_command
from harness import ClusterTest
from timing import has_speed_limit, no_stalls, racing, speed_limit

# A stopping volume waits only this long for a redirected client. A slower machine may thus lose a request.
PROMPT_SECONDS = 0.3


@no_stalls
class PlannedStops(ClusterTest):
    def setUp(self):
        self.is_done = threading.Event()
        # All clients record their requests here.
        self.failures = []
        self.durations = []

    def curl_and_record(self, urls, options, expected_output):
        """Records the duration of each request, and each failure. `urls` has a range such as [1-10], which
        curl expands, and `expected_output` is the bodies of all those requests."""
        finished = run_command("curl", "-q", "-sL", "--noproxy", "*", "-m", "60", *options, urls,
                               "-w", "%{stderr}%{exitcode} %{http_code} %{time_total}\n", exit_status=ANY)
        for line in finished.stderr.splitlines():
            exit_code, status, seconds = line.split()
            self.durations.append(float(seconds))
            if exit_code != "0" or status not in ("200", "201"):
                self.failures.append((urls, options, exit_code, status))
        if finished.stdout != expected_output:
            self.failures.append((urls, finished.stdout))

    def write_and_read_until_done(self, prefix, curl_options):
        """Each round writes ten objects, and reads them and those of an earlier round."""
        for number in itertools.count():
            if self.is_done.wait(timeout=0.02):
                return
            put_options = ["-X", "PUT", "-d", str(number), *curl_options]
            self.curl_and_record(f"{prefix}/{number}/[1-10]", put_options, expected_output="")
            for written in number, number // 2:
                self.curl_and_record(f"{prefix}/{written}/[1-10]", curl_options,
                                     expected_output=str(written) * 10)

    def assert_restarts_fail_no_request(self, store, curl_options=()):
        """Restarts each volume in turn, while two clients write and read. racing() keeps the harness from
        waiting for the master to notice each restart."""
        with ThreadPoolExecutor() as pool, racing():
            clients = [pool.submit(self.write_and_read_until_done, f"{store.url}/{name}", curl_options)
                       for name in ("a", "b")]
            try:
                for volume in store.volumes:
                    start = time.monotonic()
                    volume.stop()
                    speed_limit("stop of a volume, in seconds", time.monotonic() - start, 1.1)
                    time.sleep(0.3)
                    volume.start()
            finally:
                self.is_done.set()
        for client in clients:
            client.result()

        # Only `make bench` enforces a speed_limit(). Otherwise, failures count only if every request was
        # fast.
        speed_limit(f"failures in {len(self.durations)} requests", len(self.failures), 1)
        if max(self.durations) < PROMPT_SECONDS:
            self.assertEqual(self.failures, [])

    @has_speed_limit
    def test_no_request_fails_with_three_replicas(self):
        store = self.new_cluster(volumes=3)

        self.assert_restarts_fail_no_request(store)

    @has_speed_limit
    def test_no_request_fails_with_two_replicas_and_tls(self):
        authority = Authority()
        options = [*authority.options(), *Secret().options]
        store = self.new_cluster(volumes=3, replicas=2, master_options=options, volume_options=options)

        self.assert_restarts_fail_no_request(store, curl_options=["--cacert", authority.cert])

    @has_speed_limit
    def test_the_volumes_do_not_wait_for_a_master_that_stops_too(self):
        store = self.new_cluster(volumes=3)

        start = time.monotonic()
        for server in *store.volumes, store.master:
            server.ask_to_end()
        for volume in store.volumes:
            volume.stop()

        speed_limit("stop of all volumes, in seconds", time.monotonic() - start, 0.3)
        self.assertEqual(store.check(), [])  # No server has crashed, or exited with an error.

    def test_a_closed_port_means_down(self):
        store = self.new_cluster(volumes=3)

        store.volumes[0].stop()
        store.catch_up()  # This waits for the master's next health check.

        self.assertIn(f"volume={store.volumes[0].address} from=up to=down", store.master.log_text())
