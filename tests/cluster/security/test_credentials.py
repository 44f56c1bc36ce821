"""Credentials on the native API, and volume servers that obey only their masters.

A line of ACCOUNTS has an access key, its secret key, its permissions and optionally a prefix. The servers
share the cluster secret SECRET, and sign their requests with it: SECRET.sign() returns such a header. A
ticket is a signature in a URL, with which a client can follow a redirect: SECRET.proof() returns one. `life`
is the number of seconds for which either is valid.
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
from waiting import wait_for, wait_for_log

ACCOUNTS = """root pw admin
app pw read,write /app/
reader pw read
writer pw write
local pw admin /a
anonymous - read /public/
"""
SECRET = Secret()
CREDENTIALS = ["--credentials", file_with(ACCOUNTS)]
STORE = {"volumes": 2, "subvolumes": 1, "volume_options": SECRET.options,
         "master_options": [*SECRET.options, *CREDENTIALS]}
SIGV4 = ["--aws-sigv4", "aws:amz:us-east-1:s3"]


def request_as(cluster, who, method, target, body=None, follow=True):
    """Sends a native request with the access key `who`, or anonymously if that is empty."""
    return fetch(method, cluster.url + target, body, basic(who + ":pw") if who else {}, follow)


def location(cluster, key, method="GET"):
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
    """Returns the target of a GET that root has presigned."""
    date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    scope = [date[:8], "us-east-1", "s3", "aws4_request"]
    query = ("X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=%s&X-Amz-Date=%s&X-Amz-Expires=900"
             "&X-Amz-SignedHeaders=host" % ("%2F".join(["root", *scope]), date))
    request = "GET\n%s\n%s\nhost:%s\n\nhost\nUNSIGNED-PAYLOAD" % (path, query, host)
    lines = ["AWS4-HMAC-SHA256", date, "/".join(scope), hashlib.sha256(request.encode()).hexdigest()]
    mac = b"AWS4pw"
    for text in (*scope, "\n".join(lines)):
        mac = hmac.digest(mac, text.encode(), "sha256")
    return "%s?%s&X-Amz-Signature=%s" % (path, query, mac.hex())


class StoreTest(ClusterTest):
    OPTIONS = {**STORE, "master_options": STORE["master_options"] + ["--cors", "*"]}

    def put_new_object(self):
        key = self.key()
        self.expect(request_as(self.cluster, "root", "PUT", key, b"value"), 201)
        return key

    def test_each_access_key_has_only_its_permissions(self):
        # Each case has the access key ("-" for none), the method, the target and the expected status.
        for line in """
                app PUT /app/a 201, root PUT /other 201, writer PUT /public/a 201,
                app PUT /apple 403, reader PUT /b 403, - PUT /public/b 401, nobody GET /public/a 403,
                app GET /%61pp/a 200, app HEAD /app/a 200, app GET /app/a?record 200,
                app GET /app/a?relay 200, app GET /other 403, app GET /other?record 403,
                writer GET /other 403, - GET /public/a 200, - GET /other 401, - GET /missing 401,
                app GET /app/?list 200, app GET /app?list 403, app GET /?unlinked 403,
                app GET /?watch 403, reader GET /?list&sizes 200, app GET /%zz 400,
                app PUT /app/b?from=/app/a 201, app PUT /app/c?from=other 403,
                writer PUT /c?from=/other 403, app DELETE /other 403, reader UNLINK /other 403,
                app REBALANCE /app/a 403, root REBALANCE /app/a 204, app DELETE /app/b 204,
                - GET /admin/health 200, - GET /admin/ready 200, - GET /admin/status 401,
                - POST /admin/damaged 401, reader GET /admin/keys 403, local GET /admin/keys 403,
                reader GET /admin/s3/x?record 403, reader GET /%61dmin/s3/?list 403,
                writer POST /admin/repair 403, root GET /admin/metrics 200""".split(","):
            who, method, target, status = line.split()
            body = b"value" if method == "PUT" and "?" not in target else None
            with self.subTest(line.strip()):
                self.expect(request_as(self.cluster, who.strip("-"), method, target, body), int(status))

        # The start parameter cannot move a listing out of the permitted prefix.
        for query in ("list&start=/", "list&start=/other", "list&sizes&start=/o"):
            self.assertNotIn(b"/other", request_as(self.cluster, "app", "GET", "/app/?" + query).body)

    def test_cors_for_all_origins_does_not_lend_them_a_password(self):
        post = ("/admin/repair", "-X", "POST", "-u", "root:pw")
        self.expect(self.cluster.curl(*post), 204)
        self.expect(self.cluster.curl(*post, "-H", "Origin: http://other.test"), 403)

    def test_curl(self):
        cluster = self.cluster
        for how in ([], SIGV4):
            key = self.key(" ü+?")
            self.expect(cluster.curl(key, *how, "-u", "root:pw", "-T", "-", data=b"value"), 201)
            self.assertEqual(cluster.curl(key, *how, "-u", "reader:pw", "-L").body, b"value")
            self.expect(cluster.curl(key, *how, "-u", "reader:wrong"), 403)
        self.assertIn("Basic", self.expect(cluster.curl(key), 401).headers["www-authenticate"])
        self.expect(cluster.curl(key, "-X", "OPTIONS", "-H", "Origin: https://app.example"), 200)

    def test_version_2_is_refused(self):
        date = time.strftime("%a, %d %b %Y %H:%M:%S GMT", time.gmtime())
        mac = hmac.digest(b"pw", b"GET\n\n\n%s\n/a/b" % date.encode(), "sha1")
        answer = self.cluster.get("/a/b", Date=date,
                                  Authorization="AWS root:" + base64.b64encode(mac).decode())
        self.assertIn(b"version 2", self.expect(answer, 403).body)

    def test_a_presigned_url_is_refused(self):
        host = "bucket.s3.test"  # To S3, these paths are keys in that bucket.
        for path in ("/admin/keys", self.put_new_object()):
            answer = curl("-H", "Host: " + host, self.cluster.url + presigned(host, path))
            self.assertIn(b"presigned", self.expect(answer, 403).body)

    def test_volumes_refuse_the_unsigned(self):
        url, path = self.cluster.volumes[0].url, file_path(self.put_new_object())
        for method, target in (("GET", path), ("DELETE", path), ("PUT", "/new"), ("GET", "/"),
                               ("GET", "/admin/owner"), ("POST", "/admin/scrub")):
            self.assertIn(b"--secret", self.expect(fetch(method, url + target), 403).body)
        self.expect(fetch("GET", url + "/admin/metrics"), 200)
        self.assertNotIn(b"owner", self.expect(fetch("GET", url + "/admin/health?owners"), 200).body)

    def test_a_ticket_reads_one_path(self):
        cluster, key, other = self.cluster, self.put_new_object(), self.put_new_object()
        url = location(cluster, key, "HEAD")
        bare, _, ticket = url.partition("?")
        self.assertEqual(fetch("GET", url).body, b"value")
        self.expect(fetch("HEAD", url), 200)

        # The ticket allows no other method, query, path or server.
        for method, wrong in (("DELETE", url), ("PUT", url), ("GET", bare + "?meta&" + ticket),
                              ("GET", location(cluster, other).partition("?")[0] + "?" + ticket),
                              ("GET", cluster.url + file_path(key) + "?" + ticket)):
            self.expect(fetch(method, wrong), 403)

        # It expires, and no altered ticket is accepted.
        old = SECRET.proof("volume", "GET", file_path(key), life=-5)
        self.assertIn(b"expired", self.expect(fetch("GET", bare + "?larder-ticket=" + old), 403).body)
        rng = random.Random(1)
        for _ in range(200):
            offset = rng.randrange(len(ticket))
            changed = ticket[:offset] + rng.choice(["", *"019af.&=%-"]) + ticket[offset + rng.randrange(3):]
            self.expect(cluster.client.request("GET", bare + "?" + changed),
                        200 if changed in (ticket, "&" + ticket) else 403)

    def test_a_signature_is_for_one_request(self):
        (volume, other), path = self.cluster.volumes, file_path(self.put_new_object())
        signed = SECRET.sign("GET", volume.address, path, {})
        self.expect(fetch("GET", volume.url + path, None, signed), 200)
        self.expect(fetch("DELETE", volume.url + path, None, signed), 403)
        self.expect(fetch("GET", volume.url + "/", None, signed), 403)
        self.expect(fetch("GET", other.url + path, None, signed), 403)
        self.expect(fetch("GET", volume.url + path, None, {**signed, "Larder-Check": "none"}), 403)
        # A signature that has expired, or that ends too far in the future, suggests a wrong clock.
        for life in (-5, 3600):
            skewed = SECRET.sign("GET", volume.address, path, {}, life)
            self.assertIn(b"clock", self.expect(fetch("GET", volume.url + path, None, skewed), 403).body)

    def test_the_signature_decides_who_asks_for_copies(self):
        """A request to copy a replica is refused without a signature, even from the master's address. With a
        signature, it is accepted from another address."""
        (volume, other), path = self.cluster.volumes, file_path(self.put_new_object())
        os.unlink(volume.dir + path)
        fields = {"Larder-Copy-From": "%s %s" % (md5(b"value"), other.url + path),
                  "Larder-Copy-Timeout": "60000"}
        self.expect(fetch("PUT", volume.url + path, b"", fields), 403)
        fields.update(SECRET.sign("PUT", volume.address, path, fields))
        self.expect(curl("--interface", "127.0.0.2", "-X", "PUT", volume.url + path,
                         *("-H%s: %s" % field for field in fields.items())), 201)

    def test_a_reader_is_sent_back_and_the_copy_repaired(self):
        cluster, path = self.cluster, file_path(self.put_new_object())
        volume = cluster.volumes[0]

        def health():
            signed = SECRET.sign("GET", volume.address, "/admin/health", {})
            return fetch("GET", volume.url + "/admin/health", None, signed).body
        wait_for("the volume knows its master", lambda: cluster.master.address.encode() in health())

        os.unlink(volume.dir + path)
        proof = SECRET.proof("volume", "GET", path, life=300)
        answer = curl("-L", volume.url + path + "?larder-ticket=" + proof)
        self.assertEqual((answer.body, len(answer.hops)), (b"value", 2))
        for _, headers in answer.hops:  # A redirect does not extend the ticket's life.
            self.assertIn("larder-ticket=" + proof.partition(".")[0], headers["location"])
        wait_for("the copy is back", lambda: os.path.exists(volume.dir + path))


class ToolTest(ClusterTest):
    OPTIONS = STORE

    def test_commands(self):
        cluster = self.cluster
        run_as(cluster, "app", "put", "/app/a b+%25", "-", data=b"value")
        self.assertEqual(get_as(cluster, "app", "/app/a b+%25"), b"value")
        self.assertIn("/app/a", run_as(cluster, "app", "ls", "/app/").stdout)
        run_as(cluster, "root", "status")
        run_as(cluster, "root", "backup", cluster.path("backup"))

        # The commands that contact volume servers need the cluster secret.
        for command in (["stat", "/app/a b+%25"], ["verify"], ["scrub"]):
            self.assertIn("--secret", run_as(cluster, "root", *command, exit_status=ANY).output)
            cluster.run_larder(*SECRET.options, *command)
        self.assertRegex(run_as(cluster, "root", "stat", "--json", "/app/a b+%25", exit_status=1).stdout,
                         '"state":"unreachable","reason":"[^"]*--secret')

        run_as(cluster, "app", "rm", "/app/a b+%25")
        run_as(cluster, "root", "bench", "--op", "cycle", "--count", "5", cluster.url)

    def test_refusals_are_explained(self):
        cluster = self.cluster
        for command in (["ls"], ["watch"], ["status"], ["get", "/a"], ["backup", cluster.path("b")],
                        ["put", "/a", file_with(bytes(8 << 20))], ["bench", "--count", "1", cluster.url]):
            with self.subTest(command[0]):
                self.assertIn("LARDER_ACCESS_KEY", cluster.run_larder(*command, exit_status=1).output)
        self.assertIn("may not list the whole store", run_as(cluster, "app", "ls", exit_status=1).stderr)
        self.assertIn("may not read", run_as(cluster, "app", "ls", "other/", exit_status=1).stderr)
        self.assertIn("secret key is wrong",
                      run_as(cluster, "root", "ls", password="x", exit_status=1).stderr)
        self.assertIn("LARDER_SECRET_KEY is not set",
                      run_as(cluster, "root", "ls", password="", exit_status=2).stderr)
        self.assertIn("different cluster secret",
                      cluster.run_larder("ls", *Secret().options, exit_status=1).stderr)

    def test_files_of_credentials_and_secrets(self):
        cluster = self.cluster

        # The files may have any encoding and line ending that an editor on Windows produces.
        wrapped = "%s\r\n%s\r\n" % (SECRET.text[:20], SECRET.text[20:])
        for encoding in ("ascii", "utf-8-sig", "utf-16"):
            for text in ("root:pw", "# mine\r\n\r\nanonymous - read\r\nroot  pw admin\r\n"):
                cluster.run_larder("ls", "--credentials", file_with(text.encode(encoding)))
            cluster.run_larder("ls", "--secret", file_with(wrapped.encode(encoding)))

        # A wrong, empty or missing file is refused.
        self.assertIn("ACCESS-KEY SECRET",
                      cluster.run_larder("ls", "--credentials", SECRET.path, exit_status=2).stderr)
        for path, why in ((file_with(""), "fewer than 16"), (cluster.path("none"), "No such file")):
            for program in ("/larder-master", "/larder-volume"):
                refusal = run_command(BIN + program, "-p", "0", "-d", cluster.path("d"), "--secret", path,
                                      exit_status=2)
                self.assertIn(why, refusal.stderr)


class SetUpTest(ClusterTest):
    def test_credentials_alone_and_sighup(self):
        path = file_with(ACCOUNTS)
        cluster = self.new_cluster(volumes=1, master_options=["--credentials", path])
        self.expect(request_as(cluster, "root", "PUT", "/a", b"value"), 201)

        # Without a cluster secret, a volume can still be added.
        volume = cluster.new_volume(options=["--master", cluster.url])
        wait_for_log(volume, "same --secret")
        run_as(cluster, "root", "add-volume", volume.url)

        # SIGHUP keeps the old credentials if the file is invalid, and replaces them if it is valid.
        for text, event, good, bad in (("new pw", "bad-credentials", "root", "new"),
                                       ("new pw read", "credentials-read", "new", "root")):
            with open(path, "w") as file:
                file.write(text)
            for count in (1, 2):  # The changed file alone would cause one reload.
                cluster.master.process.send_signal(signal.SIGHUP)
                wait_for_log(cluster.master, event, count=count)
            self.expect(request_as(cluster, good, "GET", "/a"), 200)
            self.expect(request_as(cluster, bad, "GET", "/a"), 403)

        # The master warns about the unprotected volumes only once.
        self.assertEqual(cluster.master.log_text().count("event=open-volumes"), 1)

    def test_lines_that_would_mean_something_else(self):
        cluster = self.new_cluster(volumes=1, start=False)
        # Each row has a line of the credentials file, and a part of the master's reason for refusing it.
        for line, why in (("me pw read /my files/", "%20"),
                          ("me pw read /a/,/b/", "separated by spaces"),
                          ("me pw read s3://a/", "without s3://"),
                          ("me pw read /a/*.jpg", "'*'"),
                          ('me "pw" read', "without quotes")):
            refusal = run_command(*cluster.master.argv, "--credentials", file_with(line), exit_status=1)
            self.assertIn(why, refusal.stderr)

    def test_other_and_missing_secrets_are_named(self):
        # Each row has the master's options, the volume server's options, and the expected message.
        for master, volume, text in (([], SECRET.options, "only signed requests"),
                                     (SECRET.options, Secret().options, "different cluster secret"),
                                     (SECRET.options, [], "open to anyone")):
            cluster = self.new_cluster(volumes=1, master_options=master, volume_options=volume, start=False)
            cluster.volumes[0].start()
            cluster.master.start()
            wait_for_log(cluster.master, text)

            def status_names_it(cluster=cluster, text=text):
                return text in cluster.run_larder("status", exit_status=ANY).stdout
            wait_for("the status names the problem", status_names_it)
            if volume:
                wait_for_log(cluster.new_volume(options=["--master", cluster.url]), text)

    def test_nginx(self):
        cluster = self.new_cluster(**{**STORE, "volumes": 1}, nginx=True)
        self.expect(request_as(cluster, "root", "PUT", "/a", b"value"), 201)
        self.assertEqual(get_as(cluster, "reader", "/a"), b"value")
        # nginx cannot check signatures, so the master warns about that volume.
        wait_for_log(cluster.master, "event=open-volume ")

    def test_rebuild_and_rebalance(self):
        cluster = self.new_cluster(**STORE)
        self.expect(request_as(cluster, "root", "PUT", "/a", b"value"), 201)
        cluster.master.stop()
        os.rename(cluster.path("index"), cluster.path("lost"))

        # `larder rebuild` asks for the cluster secret, which the master's own options already have.
        refusal = cluster.run_larder("rebuild", "--db", cluster.path("index"), "--volumes",
                                     ",".join(cluster.names()),
                                     "--replicas", "2", exit_status=FAILURE)
        self.assertIn("--secret", refusal.stderr)
        for command in ("rebuild", "rebalance"):
            run_command(*cluster.master.argv, command)

        cluster.start_master()
        self.assertEqual(get_as(cluster, "reader", "/a"), b"value")

    def test_parts_are_joined(self):
        endpoint = "127.0.0.1:%d" % free_port()
        options = STORE["master_options"] + ["--s3", endpoint]
        cluster = self.new_cluster(**{**STORE, "master_options": options})

        def s3(method, target, body=b""):
            return self.expect(fetch(method, "http://" + endpoint + target, body, basic("root:pw")), 200)

        s3("PUT", "/bucket")
        upload = s3("POST", "/bucket/a?uploads").body.decode().split("UploadId>")[1][:-2]
        parts, listed = [os.urandom(5 << 20), b"end"], ""
        for number, part in enumerate(parts, 1):
            tag = s3("PUT", "/bucket/a?partNumber=%d&uploadId=%s" % (number, upload), part).headers["etag"]
            listed += "<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>" % (number, tag)
        s3("POST", "/bucket/a?uploadId=" + upload,
           b"<CompleteMultipartUpload>%s</CompleteMultipartUpload>" % listed.encode())
        self.assertTrue(request_as(cluster, "reader", "GET", "/bucket/a").body == b"".join(parts))

    def test_the_fallback_gets_no_signature(self):
        """The master redirects a request for a missing key to --fallback, which echoes what it receives."""
        class Echo(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.wfile.write(("HTTP/1.0 200 OK\r\n\r\n%s %s" % (self.path, self.headers)).encode())
        server = http.server.HTTPServer(("127.0.0.1", 0), Echo)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)

        cluster = self.new_cluster(**{**STORE, "master_options": STORE["master_options"] + [
            "--fallback", "127.0.0.1:%d" % server.server_port]})
        echoed = run_as(cluster, "root", "get", "/a", *SECRET.options)
        self.assertIn("Host: ", echoed.stdout)
        self.assertNotRegex(echoed.output, "Signature|ticket")


class SeveralMastersTest(MastersTest):
    def test_through_a_follower(self):
        cluster = self.new_masters(masters=2, **STORE)
        with mock.patch.dict(SIGNERS, {master.port: SECRET.sign for master in cluster.masters}):
            follower = cluster.followers()[0]

        # A redirect to the leader carries a ticket, which allows only that request.
        for key, how in (("/app/a", []), ("/app/b", SIGV4)):
            answer = curl(*how, "-L", "-u", "app:pw", "-T", file_with("value"), follower.url + key)
            self.assertEqual((answer.hops[0][0], answer.status), (307, 201))
        self.expect(fetch("DELETE", answer.hops[0][1]["location"]), 403)
        self.expect(cluster.put_at(follower, "/app/c", "value", follow=False), 401)

        run_as(cluster, "app", "put", "/app/c", "-", "-m", follower.url, data=b"other")
        self.assertEqual(get_as(cluster, "app", "/app/c", "-m", follower.url), b"other")
        wait_for_log(cluster.new_volume(options=["--master", follower.url]), "result=registered")

    def test_a_master_fetches_the_index(self):
        cluster = self.new_masters(masters=2, start=False, **STORE)
        first, second = cluster.masters

        # The first master begins alone, and stores an object.
        several, first.argv = first.argv, first.argv[:first.argv.index("--cluster")]
        start_together([*cluster.volumes, first])
        cluster.wait_master_ready()
        self.expect(request_as(first, "root", "PUT", "/a", b"value"), 201)

        # Both then start as a cluster, so the second needs the index of the first.
        first.stop()
        first.argv = several
        for master in cluster.masters:
            master.start()
            cluster.wait_master_ready()
        wait_for_log(second, "checkpoint-loaded")
        self.assertEqual(request_as(second, "reader", "GET", "/a").body, b"value")


if __name__ == "__main__":
    unittest.main()
