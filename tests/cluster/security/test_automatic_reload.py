"""Servers reload changed credentials and certificates without a signal, and report the result."""
import os
import re
import shutil
import ssl
import time
from pathlib import Path

from access import basic, file_with
from certificates import Authority, openssl
from harness import ClusterTest, fetch
from waiting import wait_for, wait_for_log

EXPIRY = "certificate_expiry_timestamp_seconds"
QUIET = 2  # A server notices a change and finds the file quiet within this many seconds.


def metric(server, name):
    text = fetch("GET", server.url + "/admin/metrics", None, basic("root:pw")).body.decode()
    return int(re.search(r"^larder_(?:volume_)?%s (\d+)$" % name, text, re.MULTILINE)[1])


def expiry_of(path):
    line = openssl("x509", "-noout", "-enddate", "-in", path).decode()
    return ssl.cert_time_to_seconds(line.strip().partition("=")[2])


class AutomaticReloadTest(ClusterTest):
    def wait_metric(self, servers, name, value):
        wait_for("%s is %d" % (name, value), lambda: all(metric(server, name) == value for server in servers))

    def test_a_master_reloads_a_complete_credentials_file_and_keeps_its_accounts_until_then(self):
        path = Path(file_with("root pw admin\n"))
        cluster = self.new_cluster(volumes=1, master_options=["--credentials", str(path)])

        def status(user, key):
            return fetch("GET", cluster.url + key, None, basic(user + ":pw")).status

        # The incomplete file would let "app" read any key, so the master refuses it while it is open.
        # No key exists, so a permitted GET gets 404.
        with path.open("w") as file:
            print("root pw admin\napp pw read", end="", file=file, flush=True)
            self.wait_metric([cluster.master], "credentials_reload_failed", 1)
            self.assertEqual(status("app", "/private"), 403)
            file.write(" /app/")
        wait_for("the account may read only its prefix",
                 lambda: status("app", "/app/a") == 404 and status("app", "/private") == 403)
        self.wait_metric([cluster.master], "credentials_reload_failed", 0)

        # A missing file is reported once, and the old accounts stay in force.
        path.unlink()
        self.wait_metric([cluster.master], "credentials_reload_failed", 1)
        self.assertIn(b"credentials file could not be reloaded",
                      fetch("GET", cluster.url + "/admin/ready").body)
        wait_for_log(cluster.master, "No such file")
        time.sleep(QUIET)  # A repeated attempt would be logged in this time.
        self.assertEqual(cluster.master.log_text().count("No such file"), 1)
        self.assertEqual(status("app", "/app/a"), 404)

        # A file that is renamed into place is loaded.
        new = path.with_name(path.name + ".new")
        new.write_text("root pw admin\n")
        new.rename(path)
        self.wait_metric([cluster.master], "credentials_reload_failed", 0)
        self.assertEqual(status("app", "/app/a"), 403)

        def reloads():
            """Returns the number of successful reloads since the last failed one."""
            return cluster.master.log_text().rpartition("event=bad-credentials")[2].count("credentials-read")

        wait_for("the reload is logged", lambda: reloads() == 1)
        os.chown(path, os.getuid(), os.getgid())  # This changes neither the contents nor the mode.
        wait_for("chown causes a reload", lambda: reloads() == 2)

    def test_servers_reload_a_certificate_as_soon_as_it_matches_its_tls_key(self):
        ca = Authority()
        live = Path(ca.dir, "live")

        def publish(name, cert, key):
            """Swaps a link to a directory, as Kubernetes does."""
            directory = Path(ca.dir, name)
            directory.mkdir()
            for source, target in ((cert, "cert"), (key, "key"), (ca.cert, "ca")):
                shutil.copy(source, directory / target)
            Path(ca.dir, "next").symlink_to(name)
            Path(ca.dir, "next").rename(live)

        first_cert, first_key = ca.issue(days=2)
        second_cert, second_key = ca.issue(days=3)
        third_cert, third_key = ca.issue(days=400)
        publish("first", first_cert, first_key)
        tls = ["--tls-cert", str(live / "cert"), "--tls-key", str(live / "key"), "--tls-ca", str(live / "ca")]
        cluster = self.new_cluster(volumes=1, master_options=tls, volume_options=tls)

        def check_served(cert):
            for server in cluster.servers():
                served = ssl.get_server_certificate(("127.0.0.1", server.port))
                self.assertEqual(served, Path(cert).read_text())

        self.wait_metric(cluster.servers(), EXPIRY, expiry_of(first_cert))

        # A new certificate without its TLS key is reported, and the old one stays in use.
        shutil.copy(second_cert, live / "cert")
        self.wait_metric(cluster.servers(), "certificate_reload_failed", 1)
        self.assertIn(b"TLS files could not be reloaded", fetch("GET", cluster.url + "/admin/ready").body)
        self.wait_metric(cluster.servers(), EXPIRY, expiry_of(first_cert))
        check_served(first_cert)

        # It is served once its TLS key follows.
        shutil.copy(second_key, live / "key")
        self.wait_metric(cluster.servers(), "certificate_reload_failed", 0)
        self.wait_metric(cluster.servers(), EXPIRY, expiry_of(second_cert))
        check_served(second_cert)

        # The metric has the earliest expiry, which is first the CA's and then the certificate's.
        publish("third", third_cert, third_key)  # This certificate outlives its CA.
        self.wait_metric(cluster.servers(), EXPIRY, expiry_of(ca.cert))
        check_served(third_cert)

        shutil.copy(Authority().cert, live / "ca")
        self.wait_metric(cluster.servers(), EXPIRY, expiry_of(third_cert))
