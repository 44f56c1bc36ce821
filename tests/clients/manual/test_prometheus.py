"""Prometheus with the files of tools/monitoring; only their addresses and times are changed."""
import json
import math
import pathlib
import re
import shutil
import tempfile
from urllib.parse import urlencode

from certificates import Authority
from command_runner import run_command
from harness import ROOT, Server, fetch, free_port
from receivers import Receiver, targets_file
from s3 import with_endpoint
from shards import ShardsTest
from waiting import wait_for

FILES = pathlib.Path(ROOT, "tools/monitoring")
RULES = (FILES / "larder-alerts.yml").read_text()


def firing_at(*, minute, alerts):
    """Returns a check for `promtool test rules`: exactly these alerts fire for the webhook target "hook"."""
    return {"expr": 'count by (alertname, target) (ALERTS{alertstate="firing",target!=""})',
            "eval_time": f"{minute}m",
            "exp_samples": [{"labels": f'{{alertname="{name}",target="hook"}}', "value": 1}
                            for name in alerts]}


def write_private_file(path, line):
    file = pathlib.Path(path)
    file.touch(0o600)
    file.write_text(line + "\n")


class Prometheus(ShardsTest):
    def start_prometheus(self, store, example):
        """Starts Prometheus with an example configuration, and waits until it has scraped every server."""
        # Prometheus scrapes twice a second, and every alert fires after one second.
        masters = [server.address for server in store.servers() if server not in store.volumes]
        config = (FILES / example).read_text().replace("15s", "500ms")
        config = config.replace('["localhost:3000"]', json.dumps(masters))
        config = config.replace('["localhost:3001"]', json.dumps(store.names()))
        pathlib.Path(store.path(example)).write_text(config)
        pathlib.Path(store.path("larder-alerts.yml")).write_text(re.sub(r"for: \w+", "for: 1s", RULES))

        port = free_port()
        argv = ["prometheus", "--config.file", store.path(example),
                "--storage.tsdb.path", store.path("tsdb"), "--web.listen-address", "127.0.0.1:%d" % port]
        self.prometheus = Server("prometheus", argv, port, ready="/-/ready", log=store.path("prometheus.log"))
        self.addCleanup(self.prometheus.kill)
        self.prometheus.start()
        self.wait_for_series("sum(up) == %d" % len(store.servers()))

    def query(self, query):
        """Returns the series whose value is a number."""
        response = fetch("GET", self.prometheus.url + "/api/v1/query?" + urlencode({"query": query}))
        result = json.loads(self.expect(response, 200).body)["data"]["result"]
        # The member "value" has a time and a number, which may be NaN.
        return [series for series in result if math.isfinite(float(series["value"][1]))]

    def wait_for_series(self, query, meanwhile=None):
        """Waits until the query finds data, and calls meanwhile() after each attempt that finds none."""
        def finds_data():
            if self.query(query):
                return True
            if meanwhile:
                meanwhile()
            return False

        wait_for(query, finds_data, every=0.2)

    def assert_promtool_accepts_metrics(self, url):
        metrics = fetch("GET", url + "/admin/metrics").body
        run_command("promtool", "check", "metrics", data=metrics)

    def wait_for_alert(self, store, text):
        """An alert disappears for a moment whenever a scrape times out."""
        wait_for("an alert says " + text,
                 lambda: text in str(store.admin("/api/v1/alerts", self.prometheus)))

    def test_promtool_accepts_the_configuration_and_its_rules(self):
        run_command("promtool", "check", "config", FILES / "prometheus.yml")

    def test_every_query_finds_data_and_failures_raise_alerts(self):
        # Some metrics exist only if the store has an S3 endpoint, a webhook target and an offsite copy.
        store = self.new_cluster(**with_endpoint("--webhooks", targets_file(hook=Receiver(self))))

        def put_an_object():
            self.expect(store.put(self.key(), b"value"), 201)

        def report_as_offsite_copy(state):
            """In the state, `age` is the number of seconds since the copy's last success."""
            self.expect(fetch("POST", f"{store.url}/admin/offsite?name=usb&schedule=nightly&{state}"), 200)

        report_as_offsite_copy("age=0")
        put_an_object()
        self.assert_promtool_accepts_metrics(store.url)
        self.assert_promtool_accepts_metrics(store.volumes[0].url)

        # Every query of the dashboard finds data. The queries for rates need requests between the scrapes.
        self.start_prometheus(store, "prometheus.yml")
        for panel in json.loads((FILES / "larder-dashboard.json").read_text())["panels"]:
            for target in panel["targets"]:
                query = target["expr"].replace("$store", "main").replace("$__rate_interval", "1m")
                self.wait_for_series(query, meanwhile=put_an_object)

        # Every metric that an alert uses exists. The pattern skips the metrics of shards and certificates,
        # which this store lacks, and which the tests below cover.
        for selector in re.findall(r"larder_(?!shard|\w*expiry)\w+(?:{.*?})?|up{.*?}", RULES):
            self.wait_for_series(selector)

        # No alert fires. Two are tolerated, because the test machine may really be full or slow.
        self.wait_for_series('absent(ALERTS{alertname!~"LarderRoomLow|LarderReadsSlow"})')

        # A nightly copy is overdue after 30 hours.
        report_as_offsite_copy(f"age={31 * 3600}")
        self.wait_for_alert(store, "The offsite copy usb is overdue")
        report_as_offsite_copy("failing")
        self.wait_for_alert(store, "The offsite copy usb keeps failing")

        # A dead volume raises one alert for itself, and another for its replicas.
        store.volumes[0].kill()
        volume = store.names()[0]
        self.wait_for_series('ALERTS{alertname="LarderVolumeDown",alertstate="firing",volume="%s"}' % volume)
        self.wait_for_series('ALERTS{alertname="LarderCopiesMissing",alertstate="firing"}')
        self.wait_for_alert(store, "Volume %s is not up" % volume)

    def test_late_and_dropped_webhook_events_raise_alerts(self):
        """promtool simulates the time, because these alerts need many minutes."""
        # There is one sample a minute. AxN repeats A for N more minutes, and A+BxN adds B in each of them.
        input_series = [
            # The oldest event ages for 15 minutes, and then the queue is empty.
            {"series": 'larder_webhook_oldest_seconds{store="main",target="hook"}', "values": "0+60x15 0x90"},
            # Seven events are dropped in minute 14.
            {"series": 'larder_webhook_dropped_total{store="main",target="hook"}', "values": "0x13 7x90"},
        ]
        checks = [
            # LarderEventsLate fires once the age has been above 300 seconds for 5 minutes.
            firing_at(minute=10, alerts=[]),
            firing_at(minute=12, alerts=["LarderEventsLate"]),
            # LarderEventsDropped fires for an hour after a drop.
            firing_at(minute=30, alerts=["LarderEventsDropped"]),
            firing_at(minute=90, alerts=[]),
        ]
        test = {"interval": "1m", "input_series": input_series, "promql_expr_test": checks}

        with tempfile.NamedTemporaryFile("w") as file:
            json.dump({"rule_files": [str(FILES / "larder-alerts.yml")], "tests": [test]}, file)
            file.flush()
            run_command("promtool", "test", "rules", file.name)

    def test_an_alert_adds_up_the_shards(self):
        """Each shard is a master for a part of the keys. Both shards keep one object on the only volume."""
        store = self.new_store(shards=2, volumes=1)
        for shard in store.shards:
            self.expect(store.put(store.key_of(shard), b"value"), 201)
        self.assert_promtool_accepts_metrics(store.url)

        # Every metric of shards that an alert uses exists.
        self.start_prometheus(store, "prometheus.yml")
        for selector in re.findall(r"larder_shard\w+", RULES):
            self.wait_for_series(selector)

        store.volumes[0].kill()
        self.wait_for_alert(store, "2 keys have no available replica")

    def test_a_secured_store_is_scraped_and_raises_alerts_about_its_certificates(self):
        ca = Authority()
        store = self.new_cluster(volumes=1, master_options=ca.options(), volume_options=ca.options(),
                                 start=False)

        # prometheus-secure.yml names these two files.
        shutil.copy(ca.cert, store.path("larder-ca.pem"))
        write_private_file(store.path("larder-password"), "only-for-this-test")

        # The store has an access key with the permission `metrics`, and a cluster secret.
        write_private_file(store.path("credentials"), "prometheus only-for-this-test metrics")
        write_private_file(store.path("secret"), "sixteen-characters")
        store.master.argv += ["--credentials", store.path("credentials")]
        for server in store.servers():
            server.argv += ["--secret", store.path("secret")]
            server.start()

        # The metrics need credentials, which the configuration supplies.
        self.expect(fetch("GET", store.url + "/admin/metrics"), 401)
        self.start_prometheus(store, "prometheus-secure.yml")

        # The certificates of both servers are valid for two days, and the alert's limit is 14 days.
        self.wait_for_series('count(ALERTS{alertname="LarderCertificateExpiring",alertstate="firing"}) == 2')

        # A corrupt CA file raises an alert for both servers.
        pathlib.Path(ca.cert).write_text("not a certificate")
        self.wait_for_series('count(ALERTS{alertname="LarderReloadFailed",alertstate="firing"}) == 2')
