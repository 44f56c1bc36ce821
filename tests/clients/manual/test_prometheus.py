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


class Prometheus(ShardsTest):
    def start_prometheus(self, store, example):
        """Starts Prometheus with an example configuration, and waits until it has scraped every server."""
        masters = [server.address for server in store.servers() if server not in store.volumes]
        config = (FILES / example).read_text().replace("15s", "500ms")
        config = config.replace('["localhost:3000"]', json.dumps(masters))
        config = config.replace('["localhost:3001"]', json.dumps(store.names()))
        pathlib.Path(store.path(example)).write_text(config)
        pathlib.Path(store.path("larder-alerts.yml")).write_text(re.sub(r"for: \w+", "for: 1s", RULES))
        port = free_port()
        argv = ["prometheus", "--config.file", store.path(example),
                "--storage.tsdb.path", store.path("tsdb"), "--web.listen-address", "127.0.0.1:%d" % port]
        self.prometheus = Server("prometheus", argv, port, "/-/ready", store.path("prometheus.log"))
        self.addCleanup(self.prometheus.kill)
        self.prometheus.start()
        self.wait_for_series("sum(up) == %d" % len(store.servers()))

    def query(self, query):
        """Returns the series whose value is a number."""
        answer = fetch("GET", self.prometheus.url + "/api/v1/query?" + urlencode({"query": query}))
        series = json.loads(self.expect(answer, 200).body)["data"]["result"]
        return [one for one in series if math.isfinite(float(one["value"][1]))]

    def wait_for_series(self, query, meanwhile=lambda: None):
        return wait_for(query, lambda: self.query(query) or meanwhile(), every=0.2)

    def wait_for_alert(self, store, text):
        """An alert disappears for a moment whenever a scrape times out."""
        wait_for("an alert says " + text,
                 lambda: text in str(store.admin("/api/v1/alerts", self.prometheus)))

    def test_dashboard_and_alerts(self):
        store = self.new_cluster(**with_endpoint("--webhooks", targets_file(hook=Receiver(self))))

        def write():
            self.expect(store.put(self.key(), b"value"), 201)

        # An offsite copy reports to this URL. `age` is the number of seconds since its last success.
        report = store.url + "/admin/offsite?name=usb&schedule=nightly&age="
        self.expect(fetch("POST", report + "0"), 200)
        write()

        # promtool accepts the configuration and the servers' metrics.
        run_command("promtool", "check", "config", FILES / "prometheus.yml")  # This checks the rules too.
        for server in (store.master, store.volumes[0]):
            metrics = fetch("GET", server.url + "/admin/metrics").body
            run_command("promtool", "check", "metrics", data=metrics)

        # Every query of the dashboard and of the alerts finds data, and no alert fires.
        self.start_prometheus(store, "prometheus.yml")
        for panel in json.loads((FILES / "larder-dashboard.json").read_text())["panels"]:
            for target in panel["targets"]:
                query = target["expr"].replace("$store", "main").replace("$__rate_interval", "1m")
                self.wait_for_series(query, write)
        # This store has no shards and no certificates. Other tests below cover those metrics.
        for selector in re.findall(r"larder_(?!shard|\w*expiry)\w+(?:{.*?})?|up{.*?}", RULES):
            self.wait_for_series(selector)
        # Two alerts are tolerated, because the test machine may really be full or slow.
        self.wait_for_series('absent(ALERTS{alertname!~"LarderRoomLow|LarderReadsSlow"})')

        # A nightly copy is overdue after 30 hours.
        self.expect(fetch("POST", report + str(31 * 3600)), 200)
        self.wait_for_alert(store, "The offsite copy usb is overdue")
        self.expect(fetch("POST", report.replace("age=", "failing")), 200)
        self.wait_for_alert(store, "The offsite copy usb keeps failing")

        store.volumes[0].kill()
        volume = store.names()[0]
        self.wait_for_series('ALERTS{alertname="LarderVolumeDown",alertstate="firing",volume="%s"}' % volume)
        self.wait_for_series('ALERTS{alertname="LarderCopiesMissing",alertstate="firing"}')
        self.wait_for_alert(store, "Volume %s is not up" % volume)

    def test_webhook_alerts(self):
        """promtool simulates the time, because these alerts need many minutes."""
        def expect(minutes, *names):
            return {"expr": 'count by (alertname, target) (ALERTS{alertstate="firing",target!=""})',
                    "eval_time": f"{minutes}m", "exp_samples": [
                        {"labels": f'{{alertname="{name}",target="hook"}}', "value": 1} for name in names]}

        # The oldest event ages for 15 minutes, and seven events are dropped in minute 14. LarderEventsLate
        # fires once the age has been above 300 seconds for 5 minutes, and LarderEventsDropped fires for an
        # hour after a drop.
        series = {"oldest_seconds": "0+60x15 0x90", "dropped_total": "0x13 7x90"}
        test = {"interval": "1m",
                "input_series": [{"series": f'larder_webhook_{name}{{store="main",target="hook"}}',
                                  "values": values} for name, values in series.items()],
                "promql_expr_test": [expect(10), expect(12, "LarderEventsLate"),
                                     expect(30, "LarderEventsDropped"), expect(90)]}

        with tempfile.NamedTemporaryFile("w") as file:
            json.dump({"rule_files": [str(FILES / "larder-alerts.yml")], "tests": [test]}, file)
            file.flush()
            run_command("promtool", "test", "rules", file.name)

    def test_shards_are_added_up(self):
        store = self.new_store(shards=2, volumes=1)
        for server in store.shards:
            self.expect(store.put(store.key_of(server), b"value"), 201)
        run_command("promtool", "check", "metrics", data=fetch("GET", store.url + "/admin/metrics").body)
        self.start_prometheus(store, "prometheus.yml")
        for selector in re.findall(r"larder_shard\w+", RULES):
            self.wait_for_series(selector)
        store.volumes[0].kill()
        # Each shard has lost one object, and the alert has the sum.
        self.wait_for_alert(store, "2 keys have no available replica")

    def test_credentials_and_tls(self):
        ca = Authority()
        store = self.new_cluster(volumes=1, master_options=ca.options(), volume_options=ca.options(),
                                 start=False)
        shutil.copy(ca.cert, store.path("larder-ca.pem"))
        for name, text in (("credentials", "prometheus only-for-this-test metrics"),
                           ("larder-password", "only-for-this-test"), ("secret", "sixteen-characters")):
            file = pathlib.Path(store.path(name))
            file.touch(0o600)
            file.write_text(text + "\n")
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
