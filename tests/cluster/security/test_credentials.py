"""Credentials on the native API, and volume servers that obey only their masters.

The servers share the cluster secret SECRET, and sign their requests with it: SECRET.sign() returns such a
header. A ticket is a signature in a URL, with which a client can follow a redirect: SECRET.proof() returns
one. `life` is the number of seconds for which either is valid. file_path() returns the path of an object's
replica on a volume.
"""
import base64
import hashlib
import hmac
import http.server
import os
import random
import signal
import threading
import time
import unittest
from unittest import mock

from access import Secret, basic, file_with
from command_runner import ANY, FAILURE, run_command
from harness import BIN, ClusterTest, curl, fetch, file_path, free_port, md5, start_together
from http11 import SIGNERS
from masters import MastersTest
from s3 import PART, parts_document, text
from waiting import wait_for, wait_for_log

# A line has an access key, its secret key, its permissions, and optionally the prefix that limits them.
ACCOUNTS = """root pw admin
app pw read,write /app/
reader pw read
writer pw write
local pw admin /a
anonymous - read /public/
"""
SECRET = Secret()
MASTER_OPTIONS = [*SECRET.options, "--credentials", file_with(ACCOUNTS)]
STORE = {"volumes": 2, "subvolumes": 1, "volume_options": SECRET.options, "master_options": MASTER_OPTIONS}
ANONYMOUS = None
CURL_AUTHENTICATION = {"Basic": [], "Signature Version 4": ["--aws-sigv4", "aws:amz:us-east-1:s3"]}
ODD_KEY = "/app/a b+%25"  # It has characters that a signed URL must escape.


def request_as(cluster, who, method, target, body=None, follow=True):
    """Sends a native request with the access key `who`, which may be ANONYMOUS."""
    headers = {} if who is ANONYMOUS else basic(who + ":pw")
    return fetch(method, cluster.url + target, body, headers, follow)


def replica_url_with_ticket(cluster, key, method="GET"):
    """Returns the URL to which the master redirects root."""
    return request_as(cluster, "root", method, key, follow=False).headers["location"]


def run_as(cluster, who, *args, password="pw", **options):
    """Runs `larder` with the access key `who`."""
    return cluster.run_larder(*args, variables={"LARDER_ACCESS_KEY": who, "LARDER_SECRET_KEY": password},
                              **options)


def get_as(cluster, who, *args):
    """Returns the content that `larder get` prints. The command must have no message."""
    finished = run_as(cluster, who, "get", *args)
    assert not finished.stderr, finished
    return finished.stdout_bytes


def presigned(host, path):
    """Returns the target of a GET that root has presigned with Signature Version 4."""
    date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    day, _ = date.split("T")
    scope = [day, "us-east-1", "s3", "aws4_request"]
    credential = "%2F".join(["root", *scope])
    query = (f"X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential={credential}&X-Amz-Date={date}"
             "&X-Amz-Expires=900&X-Amz-SignedHeaders=host")

    canonical_request = f"GET\n{path}\n{query}\nhost:{host}\n\nhost\nUNSIGNED-PAYLOAD"
    request_hash = hashlib.sha256(canonical_request.encode()).hexdigest()
    string_to_sign = "\n".join(["AWS4-HMAC-SHA256", date, "/".join(scope), request_hash])

    signing_key = b"AWS4pw"
    for part in scope:
        signing_key = hmac.digest(signing_key, part.encode(), "sha256")
    signature = hmac.digest(signing_key, string_to_sign.encode(), "sha256")
    return f"{path}?{query}&X-Amz-Signature={signature.hex()}"


class StoreTest(ClusterTest):
    """The tests share one store, whose two volumes both get a replica of each object."""

    OPTIONS = {**STORE, "master_options": [*MASTER_OPTIONS, "--cors", "*"]}

    def put_new_object(self):
        """Stores b"value" under a new key, and returns that key."""
        key = self.key()
        self.expect(request_as(self.cluster, "root", "PUT", key, b"value"), 201)
        return key

    def assert_forbidden(self, response, *, saying):
        self.expect(response, 403)
        self.assertIn(saying, response.body)

    def test_each_access_key_has_only_its_permissions(self):
        def check(who, method, target, status, body=None):
            with self.subTest(who=who, method=method, target=target):
                self.expect(request_as(self.cluster, who, method, target, body), status)

        # An upload needs the write permission for its key. The later paragraphs use these three objects.
        check("app", "PUT", "/app/a", 201, body=b"value")
        check("root", "PUT", "/other", 201, body=b"value")
        check("writer", "PUT", "/public/a", 201, body=b"value")
        check("app", "PUT", "/apple", 403, body=b"value")
        check("reader", "PUT", "/b", 403, body=b"value")
        check(ANONYMOUS, "PUT", "/public/b", 401, body=b"value")

        # Every kind of read needs the read permission for its key. %61 is "a".
        check("app", "GET", "/%61pp/a", 200)
        check("app", "HEAD", "/app/a", 200)
        check("app", "GET", "/app/a?record", 200)
        check("app", "GET", "/app/a?relay", 200)
        check("app", "GET", "/other", 403)
        check("app", "GET", "/other?record", 403)
        check("writer", "GET", "/other", 403)
        check("app", "GET", "/%zz", 400)

        # Anonymous clients read only the public prefix. An unknown access key does not count as anonymous.
        check(ANONYMOUS, "GET", "/public/a", 200)
        check(ANONYMOUS, "GET", "/other", 401)
        check(ANONYMOUS, "GET", "/missing", 401)
        check("nobody", "GET", "/public/a", 403)

        # A listing must stay within the prefix. "/app" without a slash would include "/apple".
        check("app", "GET", "/app/?list", 200)
        check("app", "GET", "/app?list", 403)
        check("app", "GET", "/?unlinked", 403)
        check("app", "GET", "/?watch", 403)
        check("reader", "GET", "/?list&sizes", 200)

        # The start parameter cannot move a listing out of the prefix.
        for query in ("list&start=/", "list&start=/other", "list&sizes&start=/o"):
            listing = request_as(self.cluster, "app", "GET", "/app/?" + query)
            self.assertNotIn(b"/other", listing.body)

        # A copy also needs the read permission for its source.
        check("app", "PUT", "/app/b?from=/app/a", 201)
        check("app", "PUT", "/app/c?from=other", 403)
        check("writer", "PUT", "/c?from=/other", 403)

        # Deleting needs the write permission, and rebalancing needs the admin permission.
        check("app", "DELETE", "/other", 403)
        check("reader", "UNLINK", "/other", 403)
        check("app", "REBALANCE", "/app/a", 403)
        check("root", "REBALANCE", "/app/a", 204)
        check("app", "DELETE", "/app/b", 204)

        # The probes are open. The other admin pages need the admin permission without a prefix.
        check(ANONYMOUS, "GET", "/admin/health", 200)
        check(ANONYMOUS, "GET", "/admin/ready", 200)
        check(ANONYMOUS, "GET", "/admin/status", 401)
        check(ANONYMOUS, "POST", "/admin/damaged", 401)
        check("reader", "GET", "/admin/keys", 403)
        check("local", "GET", "/admin/keys", 403)
        check("reader", "GET", "/admin/s3/x?record", 403)
        check("reader", "GET", "/%61dmin/s3/?list", 403)
        check("writer", "POST", "/admin/repair", 403)
        check("root", "GET", "/admin/metrics", 200)

    def test_cors_for_all_origins_does_not_lend_them_a_password(self):
        post = ("/admin/repair", "-X", "POST", "-u", "root:pw")
        self.expect(self.cluster.curl(*post), 204)
        self.expect(self.cluster.curl(*post, "-H", "Origin: http://other.test"), 403)

    def test_curl_can_use_basic_authentication_and_signature_version_4(self):
        for scheme, options in CURL_AUTHENTICATION.items():
            with self.subTest(scheme):
                key = self.key(" ü+?")

                upload = self.cluster.curl(key, *options, "-u", "root:pw", "-T", "-", data=b"value")
                self.expect(upload, 201)

                download = self.cluster.curl(key, *options, "-u", "reader:pw", "-L")
                self.assertEqual(download.body, b"value")
                self.expect(self.cluster.curl(key, *options, "-u", "reader:wrong"), 403)

    def test_a_client_without_credentials_is_asked_for_basic_authentication(self):
        response = self.cluster.curl(self.put_new_object())

        self.expect(response, 401)
        self.assertIn("Basic", response.headers["www-authenticate"])

    def test_a_cors_preflight_needs_no_credentials(self):
        key = self.put_new_object()

        self.expect(self.cluster.curl(key, "-X", "OPTIONS", "-H", "Origin: https://app.example"), 200)

    def test_version_2_is_refused(self):
        date = time.strftime("%a, %d %b %Y %H:%M:%S GMT", time.gmtime())
        mac = hmac.digest(b"pw", b"GET\n\n\n%s\n/a/b" % date.encode(), "sha1")
        authorization = "AWS root:" + base64.b64encode(mac).decode()

        response = self.cluster.get("/a/b", Date=date, Authorization=authorization)

        self.assert_forbidden(response, saying=b"version 2")

    def test_a_presigned_url_is_refused(self):
        host = "bucket.s3.test"  # To S3, these paths are keys in that bucket.
        for path in ("/admin/keys", self.put_new_object()):
            response = curl("-H", "Host: " + host, self.cluster.url + presigned(host, path))
            self.assert_forbidden(response, saying=b"presigned")

    def test_a_volume_refuses_unsigned_requests(self):
        volume = self.cluster.volumes[0]
        path = file_path(self.put_new_object())

        for method, target in (("GET", path), ("DELETE", path), ("PUT", "/new"), ("GET", "/"),
                               ("GET", "/admin/owner"), ("POST", "/admin/scrub")):
            self.assert_forbidden(fetch(method, volume.url + target), saying=b"--secret")

    def test_a_volume_shows_anyone_its_metrics_and_health_but_not_its_owners(self):
        volume = self.cluster.volumes[0]

        self.expect(fetch("GET", volume.url + "/admin/metrics"), 200)
        health = self.expect(fetch("GET", volume.url + "/admin/health?owners"), 200)
        self.assertNotIn(b"owner", health.body)

    def test_a_ticket_reads_one_path(self):
        key = self.put_new_object()
        url = replica_url_with_ticket(self.cluster, key, method="HEAD")
        replica_url, ticket = url.split("?")
        other_replica_url, _ = replica_url_with_ticket(self.cluster, self.put_new_object()).split("?")

        self.assertEqual(fetch("GET", url).body, b"value")
        self.expect(fetch("HEAD", url), 200)

        # The ticket allows no other method, query, path or server.
        self.expect(fetch("DELETE", url), 403)
        self.expect(fetch("PUT", url), 403)
        self.expect(fetch("GET", f"{replica_url}?meta&{ticket}"), 403)
        self.expect(fetch("GET", f"{other_replica_url}?{ticket}"), 403)
        self.expect(fetch("GET", f"{self.cluster.url}{file_path(key)}?{ticket}"), 403)

    def url_with_expired_ticket(self, method, key):
        ticket = SECRET.proof("volume", method, file_path(key), life=-5)
        return f"{self.cluster.volumes[0].url}{file_path(key)}?larder-ticket={ticket}"

    def test_a_read_with_an_expired_ticket_is_authorized_again(self):
        private_key = self.put_new_object()
        self.expect(request_as(self.cluster, "root", "PUT", "/public/video", b"value"), 201)

        public = fetch("GET", self.url_with_expired_ticket("GET", "/public/video"), None,
                       {"Range": "bytes=2-"}, follow=True)
        private = fetch("GET", self.url_with_expired_ticket("GET", private_key), follow=True)

        self.assertEqual(self.expect(public, 206).body, b"lue")
        self.expect(private, 401)

    def test_a_change_with_an_expired_ticket_is_refused(self):
        response = fetch("DELETE", self.url_with_expired_ticket("DELETE", self.put_new_object()))

        self.assert_forbidden(response, saying=b"expired")

    def test_a_browsers_player_gets_no_ticket_that_could_expire(self):
        for key, content_type in {"/public/film": "video/mp4", "/public/page": "text/html"}.items():
            headers = {**basic("root:pw"), "Content-Type": content_type}
            self.expect(fetch("PUT", self.cluster.url + key, b"value", headers), 201)

        # Each row has the key, what the browser loads it for, and the status.
        rows = [("/public/film", "video", 200),
                ("/public/film", "audio", 200),
                ("/public/film", "document", 200),
                ("/public/film", "empty", 302),
                ("/public/page", "document", 302),
                ("/public/missing", "document", 404)]
        for key, destination, status in rows:
            with self.subTest(key=key, destination=destination):
                headers = {"Sec-Fetch-Dest": destination}

                self.expect(fetch("GET", self.cluster.url + key, None, headers, follow=False), status)

    def test_an_altered_ticket_is_refused(self):
        url = replica_url_with_ticket(self.cluster, self.put_new_object(), method="HEAD")
        replica_url, ticket = url.split("?")

        rng = random.Random(1)
        for _ in range(200):
            offset = rng.randrange(len(ticket))
            inserted = rng.choice(["", *"019af.&=%-"])
            removed_count = rng.randrange(3)
            altered = ticket[:offset] + inserted + ticket[offset + removed_count:]

            response = self.cluster.client.request("GET", replica_url + "?" + altered)

            # A random edit may change nothing, or only add an empty parameter before the ticket.
            if altered in (ticket, "&" + ticket):
                self.expect(response, 200)
            else:
                self.expect(response, 403)

    def test_a_signature_is_for_one_request(self):
        volume, other_volume = self.cluster.volumes
        path = file_path(self.put_new_object())
        signed = SECRET.sign("GET", volume.address, path, headers={})

        self.expect(fetch("GET", volume.url + path, headers=signed), 200)

        # The signature allows no other method, path, server or header.
        self.expect(fetch("DELETE", volume.url + path, headers=signed), 403)
        self.expect(fetch("GET", volume.url + "/", headers=signed), 403)
        self.expect(fetch("GET", other_volume.url + path, headers=signed), 403)
        self.expect(fetch("GET", volume.url + path, headers={**signed, "Larder-Check": "none"}), 403)

    def test_a_signature_with_an_implausible_end_is_blamed_on_the_clock(self):
        volume = self.cluster.volumes[0]
        path = file_path(self.put_new_object())

        for case, life in {"it has expired": -5, "it ends too far in the future": 3600}.items():
            with self.subTest(case):
                signed = SECRET.sign("GET", volume.address, path, headers={}, life=life)
                self.assert_forbidden(fetch("GET", volume.url + path, headers=signed), saying=b"clock")

    def test_a_request_to_copy_a_replica_needs_a_signature_and_not_the_masters_address(self):
        volume, source = self.cluster.volumes
        path = file_path(self.put_new_object())
        os.unlink(volume.dir + path)
        headers = {"Larder-Copy-From": "%s %s" % (md5(b"value"), source.url + path),
                   "Larder-Copy-Timeout": "60000"}

        # This request comes from 127.0.0.1, as the master's requests do.
        self.expect(fetch("PUT", volume.url + path, b"", headers), 403)

        headers.update(SECRET.sign("PUT", volume.address, path, headers))
        header_options = [f"-H{name}: {value}" for name, value in headers.items()]
        self.expect(curl("--interface", "127.0.0.2", "-X", "PUT", volume.url + path, *header_options), 201)

    def test_a_reader_of_a_missing_replica_is_redirected_and_the_replica_is_repaired(self):
        path = file_path(self.put_new_object())
        volume = self.cluster.volumes[0]

        def volume_knows_master():
            signed = SECRET.sign("GET", volume.address, "/admin/health", headers={})
            health = fetch("GET", volume.url + "/admin/health", headers=signed)
            return self.cluster.master.address.encode() in health.body
        wait_for("the volume knows its master", volume_knows_master)
        os.unlink(volume.dir + path)
        ticket = SECRET.proof("volume", "GET", path, life=300)

        response = curl("-L", volume.url + path + "?larder-ticket=" + ticket)

        # The volume redirects to the master, and the master to the other volume.
        self.assertEqual(response.body, b"value")
        self.assertEqual(len(response.hops), 2)
        # A ticket begins with the time of its expiry, which a redirect must not extend.
        expiry, _ = ticket.split(".")
        for _status, headers in response.hops:
            self.assertIn("larder-ticket=" + expiry, headers["location"])
        wait_for("the replica is back", lambda: os.path.exists(volume.dir + path))


class ToolTest(ClusterTest):
    OPTIONS = STORE

    def test_commands_work_with_an_access_key(self):
        cluster = self.cluster

        run_as(cluster, "app", "put", ODD_KEY, "-", data=b"value")
        self.assertEqual(get_as(cluster, "app", ODD_KEY), b"value")
        self.assertIn("/app/a", run_as(cluster, "app", "ls", "/app/").stdout)
        run_as(cluster, "root", "status")
        run_as(cluster, "root", "backup", cluster.path("backup"))
        run_as(cluster, "app", "rm", ODD_KEY)
        run_as(cluster, "root", "bench", "--op", "cycle", "--count", "5", cluster.url)

    def test_commands_that_contact_volume_servers_need_the_cluster_secret(self):
        cluster = self.cluster
        run_as(cluster, "app", "put", ODD_KEY, "-", data=b"value")
        self.addCleanup(run_as, cluster, "app", "rm", ODD_KEY)

        for command in (["stat", ODD_KEY], ["verify"], ["scrub"]):
            without_secret = run_as(cluster, "root", *command, exit_status=ANY)
            # The hint may be part of the command's report, or an error message.
            self.assertIn("--secret", without_secret.stdout + without_secret.stderr)
            cluster.run_larder(*SECRET.options, *command)

        report = run_as(cluster, "root", "stat", "--json", ODD_KEY, exit_status=1)
        self.assertRegex(report.stdout, '"state":"unreachable","reason":"[^"]*--secret')

    def test_a_command_without_credentials_names_the_variable_to_set(self):
        large_file = file_with(bytes(8 << 20))
        commands = [
            ["ls"],
            ["watch"],
            ["status"],
            ["get", "/a"],
            ["backup", self.cluster.path("b")],
            ["put", "/a", large_file],
        ]
        for command in commands:
            with self.subTest(command[0]):
                refusal = self.cluster.run_larder(*command, exit_status=1)
                self.assertIn("LARDER_ACCESS_KEY", refusal.stderr)

    def test_the_report_of_a_bench_without_credentials_names_the_variable_to_set(self):
        report = self.cluster.run_larder("bench", "--count", "1", self.cluster.url, exit_status=1)

        self.assertIn("LARDER_ACCESS_KEY", report.stdout)

    def test_a_listing_outside_the_prefix_is_explained(self):
        refusal = run_as(self.cluster, "app", "ls", exit_status=1)
        self.assertIn("may not list the whole store", refusal.stderr)

        refusal = run_as(self.cluster, "app", "ls", "other/", exit_status=1)
        self.assertIn("may not read", refusal.stderr)

    def test_a_wrong_or_missing_secret_is_explained(self):
        refusal = run_as(self.cluster, "root", "ls", password="x", exit_status=1)
        self.assertIn("secret key is wrong", refusal.stderr)

        refusal = run_as(self.cluster, "root", "ls", password="", exit_status=2)
        self.assertIn("LARDER_SECRET_KEY is not set", refusal.stderr)

        refusal = self.cluster.run_larder("ls", *Secret().options, exit_status=1)
        self.assertIn("different cluster secret", refusal.stderr)

    def test_files_of_credentials_and_secrets_may_come_from_an_editor_on_windows(self):
        secret_on_two_lines = "%s\r\n%s\r\n" % (SECRET.text[:20], SECRET.text[20:])

        for encoding in ("ascii", "utf-8-sig", "utf-16"):
            for content in ("root:pw", "# mine\r\n\r\nanonymous - read\r\nroot  pw admin\r\n"):
                self.cluster.run_larder("ls", "--credentials", file_with(content.encode(encoding)))
            self.cluster.run_larder("ls", "--secret", file_with(secret_on_two_lines.encode(encoding)))

    def test_the_cluster_secrets_file_is_refused_as_credentials(self):
        refusal = self.cluster.run_larder("ls", "--credentials", SECRET.path, exit_status=2)

        self.assertIn("ACCESS-KEY SECRET", refusal.stderr)

    def test_the_servers_refuse_an_empty_or_missing_cluster_secret(self):
        reasons = {file_with(""): "fewer than 16", self.cluster.path("none"): "No such file"}

        for path, reason in reasons.items():
            for program in ("/larder-master", "/larder-volume"):
                refusal = run_command(BIN + program, "-p", "0", "-d", self.cluster.path("d"),
                                      "--secret", path, exit_status=2)
                self.assertIn(reason, refusal.stderr)


class EchoHandler(http.server.BaseHTTPRequestHandler):
    """Responds with the request's path and headers."""

    def do_GET(self):
        self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{self.path} {self.headers}".encode())


class SetUpTest(ClusterTest):
    def test_a_volume_can_be_added_to_a_store_with_credentials_but_no_cluster_secret(self):
        cluster = self.new_cluster(volumes=1, master_options=["--credentials", file_with(ACCOUNTS)])
        self.expect(request_as(cluster, "root", "PUT", "/a", b"value"), 201)

        # The volume cannot register itself, so an administrator adds it.
        volume = cluster.new_volume(options=["--master", cluster.url])
        wait_for_log(volume, "same --secret")
        run_as(cluster, "root", "add-volume", volume.url)

        # The master warns about the unprotected volumes only once.
        self.assertEqual(cluster.master.log_text().count("event=open-volumes"), 1)

    def test_sighup_replaces_the_credentials_only_if_the_file_is_valid(self):
        path = file_with(ACCOUNTS)
        cluster = self.new_cluster(volumes=1, master_options=["--credentials", path])
        self.expect(request_as(cluster, "root", "PUT", "/a", b"value"), 201)

        def rewrite_and_reload(content, *, logs):
            with open(path, "w") as file:
                file.write(content)
            # The changed file alone would cause one reload, so only a second one proves that SIGHUP works.
            for count in (1, 2):
                cluster.master.process.send_signal(signal.SIGHUP)
                wait_for_log(cluster.master, logs, count=count)

        # This line lacks its permissions.
        rewrite_and_reload("new pw", logs="bad-credentials")
        self.expect(request_as(cluster, "root", "GET", "/a"), 200)
        self.expect(request_as(cluster, "new", "GET", "/a"), 403)

        rewrite_and_reload("new pw read", logs="credentials-read")
        self.expect(request_as(cluster, "new", "GET", "/a"), 200)
        self.expect(request_as(cluster, "root", "GET", "/a"), 403)

        # A reload does not repeat the warning about the unprotected volume.
        self.assertEqual(cluster.master.log_text().count("event=open-volumes"), 1)

    def test_the_master_refuses_a_line_that_would_not_mean_what_its_author_expects(self):
        cluster = self.new_cluster(volumes=1, start=False)
        advice_for_line = {
            "me pw read /my files/": "%20",
            "me pw read /a/,/b/": "separated by spaces",
            "me pw read s3://a/": "without s3://",
            "me pw read /a/*.jpg": "'*'",
            'me "pw" read': "without quotes",
        }

        for line, advice in advice_for_line.items():
            refusal = run_command(*cluster.master.argv, "--credentials", file_with(line), exit_status=1)
            self.assertIn(advice, refusal.stderr)

    def start_mismatched_store(self, *, master_options, volume_options):
        """Starts a master and a volume server, without waiting until they accept each other."""
        cluster = self.new_cluster(volumes=1, master_options=master_options, volume_options=volume_options,
                                   start=False)
        cluster.volumes[0].start()
        cluster.master.start()
        return cluster

    def wait_until_log_and_status_say(self, cluster, message):
        wait_for_log(cluster.master, message)
        wait_for("the status names the problem",
                 lambda: message in cluster.run_larder("status", exit_status=ANY).stdout)

    def test_a_master_without_the_cluster_secret_is_reported(self):
        cluster = self.start_mismatched_store(master_options=[], volume_options=SECRET.options)

        self.wait_until_log_and_status_say(cluster, "only signed requests")
        registering = cluster.new_volume(options=["--master", cluster.url])
        wait_for_log(registering, "only signed requests")

    def test_different_cluster_secrets_are_reported(self):
        cluster = self.start_mismatched_store(master_options=SECRET.options, volume_options=Secret().options)

        self.wait_until_log_and_status_say(cluster, "different cluster secret")
        registering = cluster.new_volume(options=["--master", cluster.url])
        wait_for_log(registering, "different cluster secret")

    def test_a_volume_without_the_cluster_secret_is_reported(self):
        cluster = self.start_mismatched_store(master_options=SECRET.options, volume_options=[])

        self.wait_until_log_and_status_say(cluster, "open to anyone")

    def test_nginx_works_as_a_volume_but_gets_a_warning(self):
        cluster = self.new_cluster(**{**STORE, "volumes": 1}, nginx=True)

        self.expect(request_as(cluster, "root", "PUT", "/a", b"value"), 201)

        self.assertEqual(get_as(cluster, "reader", "/a"), b"value")
        # nginx cannot check signatures, so the master warns about that volume.
        wait_for_log(cluster.master, "event=open-volume ")

    def test_a_rebuild_and_a_rebalance_use_the_cluster_secret(self):
        cluster = self.new_cluster(**STORE)
        self.expect(request_as(cluster, "root", "PUT", "/a", b"value"), 201)
        cluster.master.stop()
        os.rename(cluster.path("index"), cluster.path("lost"))

        # `larder rebuild` asks for the cluster secret, which the master's own options already have.
        refusal = cluster.run_larder("rebuild", "--db", cluster.path("index"), "--replicas", "2",
                                     "--volumes", ",".join(cluster.names()), exit_status=FAILURE)
        self.assertIn("--secret", refusal.stderr)
        run_command(*cluster.master.argv, "rebuild")
        run_command(*cluster.master.argv, "rebalance")

        cluster.start_master()
        self.assertEqual(get_as(cluster, "reader", "/a"), b"value")

    def test_a_multipart_upload_completes_on_volumes_that_demand_signatures(self):
        endpoint = f"127.0.0.1:{free_port()}"
        cluster = self.new_cluster(**{**STORE, "master_options": [*MASTER_OPTIONS, "--s3", endpoint]})
        parts = {1: os.urandom(len(PART)), 2: b"end"}  # PART has the smallest size that S3 allows.

        def send_to_s3(method, target, body=b""):
            return self.expect(fetch(method, "http://" + endpoint + target, body, basic("root:pw")), 200)

        send_to_s3("PUT", "/bucket")
        upload = text(send_to_s3("POST", "/bucket/a?uploads"), "UploadId")
        for number, part in parts.items():
            send_to_s3("PUT", f"/bucket/a?partNumber={number}&uploadId={upload}", part)
        send_to_s3("POST", f"/bucket/a?uploadId={upload}", parts_document(parts.items()))

        download = request_as(cluster, "reader", "GET", "/bucket/a")
        self.assertEqual(md5(download.body), md5(parts[1] + parts[2]))

    def test_the_fallback_gets_no_signature(self):
        """The master redirects a request for a missing key to --fallback."""
        server = http.server.HTTPServer(("127.0.0.1", 0), EchoHandler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        master_options = [*MASTER_OPTIONS, "--fallback", f"127.0.0.1:{server.server_port}"]
        cluster = self.new_cluster(**{**STORE, "master_options": master_options})

        echoed = run_as(cluster, "root", "get", "/a", *SECRET.options)

        self.assertIn("Host: ", echoed.stdout)
        self.assertNotRegex(echoed.output, "Signature|ticket")


class SeveralMastersTest(MastersTest):
    def test_a_follower_redirects_only_authenticated_writes_to_the_leader(self):
        cluster = self.new_masters(masters=2, **STORE)
        # followers() sends requests to the masters, which the harness must sign.
        with mock.patch.dict(SIGNERS, {master.port: SECRET.sign for master in cluster.masters}):
            follower = cluster.followers()[0]

        # A redirect to the leader carries a ticket, which allows only that request.
        for key, scheme in {"/app/a": "Basic", "/app/b": "Signature Version 4"}.items():
            upload = curl(*CURL_AUTHENTICATION[scheme], "-L", "-u", "app:pw", "-T", file_with("value"),
                          follower.url + key + "?redirect")
            self.expect(upload, 201)
            redirect_status, redirect_headers = upload.hops[0]
            self.assertEqual(redirect_status, 307)
            self.expect(fetch("DELETE", redirect_headers["location"]), 403)

        # A program that has the cluster secret gets a redirect without asking.
        with mock.patch.dict(SIGNERS, {follower.port: SECRET.sign}):
            self.expect(cluster.put_at(follower, "/app/c", "value", follow=False), 307)

        # A client without credentials gets no redirect.
        self.expect(cluster.put_at(follower, "/app/c", "value", follow=False), 401)

        # The command line and a new volume server can also use the follower.
        run_as(cluster, "app", "put", "/app/c", "-", "-m", follower.url, data=b"other")
        self.assertEqual(get_as(cluster, "app", "/app/c", "-m", follower.url), b"other")
        volume = cluster.new_volume(options=["--master", follower.url])
        wait_for_log(volume, "result=registered")

    def test_a_master_fetches_the_index(self):
        cluster = self.new_masters(masters=2, start=False, **STORE)
        first, second = cluster.masters

        # The first master begins alone, and stores an object.
        argv_in_cluster = first.argv
        first.argv = argv_in_cluster[:argv_in_cluster.index("--cluster")]
        start_together([*cluster.volumes, first])
        cluster.wait_master_ready()
        self.expect(request_as(first, "root", "PUT", "/a", b"value"), 201)

        # Both then start as a cluster, so the second needs the index of the first.
        first.stop()
        first.argv = argv_in_cluster
        for master in cluster.masters:
            master.start()
            cluster.wait_master_ready()

        wait_for_log(second, "checkpoint-loaded")
        self.assertEqual(request_as(second, "reader", "GET", "/a").body, b"value")


if __name__ == "__main__":
    unittest.main()
