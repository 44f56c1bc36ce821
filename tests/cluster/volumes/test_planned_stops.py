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
        self.is_done, self.failures, self.durations = threading.Event(), [], []
        self.trust = ()  # The options with which curl trusts the store's certificate.

    def curl(self, urls, *options, output=""):
        """Records the duration of each request, and each failure. `urls` has a range such as [1-10], which
        curl expands, and `output` is the expected bodies of all those requests."""
        options += self.trust
        finished = run_command("curl", "-q", "-sL", "--noproxy", "*", "-m", "60", *options, urls,
                               "-w", "%{stderr}%{exitcode} %{http_code} %{time_total}\n", exit_status=ANY)
        for code, status, seconds in map(str.split, finished.stderr.splitlines()):
            self.durations.append(float(seconds))
            if code != "0" or status not in ("200", "201"):
                self.failures.append((urls, options, code, status))
        if finished.stdout != output:
            self.failures.append((urls, finished.stdout))

    def write_and_read(self, prefix):
        for number in itertools.count():
            if self.is_done.wait(0.02):
                return
            self.curl(f"{prefix}/{number}/[1-10]", "-X", "PUT", "-d", str(number))
            for older in number, number // 2:
                self.curl(f"{prefix}/{older}/[1-10]", output=str(older) * 10)

    def restart_in_turn(self, store):
        with ThreadPoolExecutor() as pool, racing():
            clients = [pool.submit(self.write_and_read, f"{store.url}/{name}") for name in "ab"]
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
    def test_three_replicas(self):
        self.restart_in_turn(self.new_cluster(volumes=3))

    @has_speed_limit
    def test_two_replicas_with_tls(self):
        options = [*Authority().options(), *Secret().options]
        self.trust = "--cacert", options[options.index("--tls-ca") + 1]

        self.restart_in_turn(self.new_cluster(volumes=3, replicas=2, master_options=options,
                                              volume_options=options))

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
