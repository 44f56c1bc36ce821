"""The access log, `larder top` and the console show who uses the store, and who is refused.

The access log has the files "changes" for successful changes, and "other" for refused or failed requests. A
request that fails to authenticate only "claims" its access key.

Of the access keys, ROOT is an administrator, READER may only read, and ANN may read and write only below
/home/ann/. Each is a pair of a name and a secret key, which begins with "the-secret". self.s3 acts as ROOT,
and has already sent one request, which created self.bucket.
"""
import json
import pathlib
import re
import tempfile

from access import Secret, file_with
from access_logs import await_line, lines
from command_runner import run_larder
from console import Console
from console_user import User, text_of
from depositing import BODY, DepositTest
from harness import build_release, fetch, free_port, from_release
from replicas import metric
from s3 import S3Test, delete_document, endpoint_of, text, with_endpoint
from s3_stores import ANN, READER, ROOT, Guarded, basic, credentials
from sessions import Session, policy, statement
from shards import ShardsTest
from waiting import wait_for

PAGE = pathlib.Path(__file__).parents[3] / "tools/manual/larder-access-log.7.md"
RELEASE_1_4 = "7081097b"
SECRET = Secret().options  # The options for the cluster secret, which gives full access.


def top(cluster, *args, **options):
    return cluster.run_larder("top", "--json", "--minutes", "60", *args, **options).json()


def complete_top(cluster, *args):
    """Waits for a report of all masters. A master is left out if it does not respond within two seconds."""
    def report():
        finished = cluster.run_larder("top", "--json", "--minutes", "60", *args, exit_status=(0, 1))
        is_late = finished.exit_status == 1
        assert not is_late or "does not respond" in finished.stdout, finished
        return not is_late and finished.json()
    return wait_for("all masters report their requests", report, every=0.2)


def rows(report, group):
    """Returns the requests, the errors and the received bytes of each access key or bucket."""
    return {row["name"]: (row["requests"], row["errors"], row["received"]) for row in report[group]}


class OneMaster(S3Test):
    def setUp(self):
        self.log = self.enterContext(tempfile.TemporaryDirectory())
        self.cluster = self.start_s3_store(*credentials(self), *SECRET, "--access-log=changes", "--access-log-dir",
                                           self.log, account=ROOT, volumes=1, volume_options=SECRET)

    def run_as_admin(self, *args, **options):
        return self.cluster.run_larder(*args, *SECRET, **options)

    def new_key(self, name, *options):
        return name, self.run_as_admin("key", "add", name, "--json", *options).json()["secret_key"]

    def client(self, account, **options):
        return endpoint_of(self.cluster.master, account=account, **options)

    def await_log_line(self, response, **members):
        """Waits until the access log has a line with these members for the response, and returns it."""
        request = response.headers.get("x-amz-request-id") or response.headers["larder-request-id"]
        return await_line(self.log, "other", request_id=request, **members)

    def test_failed_authentication(self):
        key, url = self.bucket + "/k", self.cluster.master.url
        disabled = self.new_key("retired", "--status", "disabled")
        expired = self.new_key("visitor", "--expires", "2s")
        wait_for("the access key expires", lambda: self.client(expired).get(key).status == 403, every=0.2)

        # Every kind of request is logged with the access key that it claimed, and with the reason for the
        # refusal. An unknown access key is cut to four characters, because it may be a secret key, as in
        # the second row, which swaps the two.
        for account, claim, error, reason in (
                (("reader", "wrong"), "reader", "SignatureDoesNotMatch", "secret key is wrong"),
                (READER[::-1], "the-...", "InvalidAccessKeyId", "not known"),
                (disabled, "retired", "InvalidAccessKeyId", "disabled"),
                (expired, "visitor", "InvalidAccessKeyId", "expired")):
            # This is a browser's POST form. Its policy is "{}" in base64.
            fields = {"key": "k", "AWSAccessKeyId": account[0], "policy": "e30=", "signature": "x",
                      "file": ""}
            form = "".join(f'--b\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n'
                           for name, value in fields.items()) + "--b--\r\n"
            posted = self.client(None).post(self.bucket, form.encode(),
                                            {"Content-Type": "multipart/form-data; boundary=b"})
            self.await_log_line(posted, claimed_access_key=claim, status=403)
            for response in (self.client(account).get(key), self.client(account).put(key, b"", expires=60),
                             fetch("GET", url + key, None, basic(account)),
                             fetch("GET", url + "/admin/account", None, basic(account))):
                line = self.await_log_line(response, access_key=None, claimed_access_key=claim, error=error)
                self.assertIn(reason, line["reason"])

        # The first client's clock is an hour ahead. In the second request, the slash makes the signature's
        # credential malformed.
        self.await_log_line(self.client(READER, skew=3600).get(key), claimed_access_key="reader",
                            error="RequestTimeTooSkewed")
        self.await_log_line(self.client(("the-secret/with-a-slash", "x")).get(key),
                            claimed_access_key="the-...", status=400)

        # `larder top` shows the claims, reveals no secret key, and does not count a claim as a user.
        shown = self.run_as_admin("top", "--limit", "50").stdout
        self.assertIn(f"reader (claimed) at 127.0.0.1: GetObject {key[1:]}\n  SignatureDoesNotMatch: ", shown)
        self.assertNotIn("the-secret", shown + str(lines(self.log)))
        self.assertNotIn("reader", rows(top(self.cluster, *SECRET), "access_keys"))
        self.assertEqual([line for line in lines(self.log, "changes") if line["status"] >= 400], [])

    def test_policies(self):
        arn = f"arn:aws:s3:::{self.bucket[1:]}/"
        self.expect(self.s3.put(self.bucket, policy(
            statement("s3:DeleteObject", arn + "a", "Deny", Principal="*", Sid="KeepOriginals"),
            statement("s3:DeleteObject", arn + "b", "Deny", Principal="*")).encode(), policy=""), 204)
        for name, rule in (("viewing", statement("s3:GetObject", arn + "*")),
                           ("guarding", statement("s3:*", arn + "c", "Deny", Sid="KeepOut"))):
            self.run_as_admin("key", "policy", "set", name, file_with(policy(rule)))
        gallery = self.new_key("gallery", "--policy", "guarding,viewing")

        # Each way to delete logs the policy and the statement that denied it, but tells the client neither.
        # A cause is the policy and the statement's Sid, or its number if it has no Sid.
        for account, name, cause in ((READER, "d", (None, None)), (gallery, "d", ("guarding,viewing", None)),
                                     (gallery, "c", ("guarding", "KeepOut")),
                                     (ROOT, "b", ("(bucket policy)", "2")),
                                     (ROOT, "a", ("(bucket policy)", "KeepOriginals"))):
            key, client = f"{self.bucket}/{name}", self.client(account)
            for response in (client.post(self.bucket, delete_document([name]), delete=""), client.delete(key),
                             fetch("DELETE", self.cluster.master.url + key, None, basic(account))):
                line = self.await_log_line(response, access_key=account[0], status=403, error="AccessDenied",
                                           action="s3:DeleteObject")
                self.assertEqual((line.get("policy"), line.get("statement")), cause)
                self.assertNotRegex(f"{response.headers} {response.body}", "KeepO|guarding|s3:Delete")

        # The last line has the same members as the manual's example.
        sample = json.loads(re.search(r'{"time".*"statement".*', PAGE.read_text())[0])
        self.assertEqual((list(line), line["reason"]), (list(sample), sample["reason"]))

        # The log also names the inline policy of a temporary access key. If no policy is involved, as for
        # ANN, the client is told the reason.
        session = Session.of(self.s3, Policy=policy(statement("s3:PutObject", arn + "*")))
        self.await_log_line(session.get(self.bucket + "/d"), action="s3:GetObject", policy="(inline policy)")
        response = self.client(ANN).get(self.bucket + "/missing")
        reason = self.await_log_line(response, action="s3:GetObject")["reason"]
        self.assertEqual(text(response, "Message"), f"Access Denied ({reason})")

        shown = self.run_as_admin("top").stdout
        self.assertIn("/a (3 times)\n  AccessDenied: the bucket's policy denies this request\n"
                      "  Statement KeepOriginals of the bucket's policy denies s3:DeleteObject", shown)
        self.assertIn("No statement of the policies guarding,viewing allows s3:DeleteObject", shown)

    def test_viewing_an_object_is_no_refusal(self):
        """The console and `larder stat` also ask for locks and settings that may be absent or forbidden."""
        viewer = self.new_key("viewer", "--policy", "readonly")
        console = self.enterContext(Console(self.cluster, "--login"))
        for key in self.bucket + "/k", "/No_Bucket/k":
            self.expect(fetch("PUT", self.cluster.master.url + key, b"v", basic(ROOT)), 201)
            self.run_as_admin("stat", key)
            for account in ROOT, READER, viewer:
                self.expect(User(console, *account).get("/object?key=" + key), 200)
        self.expect(User(console, *READER).get(f"/bucket?prefix={self.bucket}/"), 200)

        report = complete_top(self.cluster, *SECRET)
        self.assertEqual(report["refusals"], [])
        self.assertEqual({row["errors"] for row in report["buckets"]}, {0})
        self.assertNotIn("event=refused", self.cluster.master.log_text())

    def test_the_commands_of_an_ordinary_access_key_are_no_refusal(self):
        writer = self.new_key("writer", "--bucket", self.bucket[1:])
        env = {"LARDER_ACCESS_KEY": writer[0], "LARDER_SECRET_KEY": writer[1], "LARDER_CONFIG_DIR": ""}

        for args in (["put", self.bucket + "/k"], ["ls", "-l", self.bucket + "/"], ["du", self.bucket],
                     ["uploads"]):
            run_larder(*args, "-m", self.cluster.master.url, env=env, data=b"v")

        self.assertEqual(complete_top(self.cluster, *SECRET)["refusals"], [])
        # The commands did ask for the status, and were denied. Only the access log shows that.
        await_line(self.log, "other", operation="GET /admin/status", status=403)

    def test_a_denied_lookup_stays_in_the_access_log(self):
        """The console looks up locks at /admin/buckets. `larder top` leaves out ANN's denied lookup there,
        but shows the one without an access key and the one through S3."""
        url = f"{self.cluster.master.url}/admin/buckets{self.bucket}/k?retention"
        self.await_log_line(fetch("GET", url, None, basic(ANN)), status=403, access_key=ANN[0])

        for response in fetch("GET", url), self.client(ANN).get(self.bucket + "/k", retention=""):
            self.await_log_line(response, status=403)
        self.assertEqual(len(complete_top(self.cluster, *SECRET)["refusals"]), 2)

    def test_invalid_and_unsupported_requests(self):
        key = self.bucket + "/k"
        for response, status, reason in (
                (self.s3.get(key, partNumber=0), 400, "partNumber"),
                (self.s3.get(self.bucket, inventory=""), 501, "'inventory'"),
                (fetch("DELETE", self.cluster.master.url + key + "?unlnk", None, basic(ROOT)), 400, "unlnk")):
            self.assertIn(reason, self.await_log_line(response, status=status)["reason"])
            self.assertIn(reason, self.run_as_admin("top").stdout)

        # `larder top` merges the same refusal for different objects into one entry.
        for name in "abb":
            self.await_log_line(self.s3.delete(f"{self.bucket}/{name}", {"x-amz-invented": "1"}), status=501)
        finished = self.run_as_admin("top")
        self.assertIn("/b and other objects (3 refusals in all)\n  NotImplemented: ", finished.stdout)

    def test_counts(self):
        url = self.cluster.master.url
        bucket = self.bucket[1:]
        reader = self.client(READER)
        self.ok(self.s3.put(self.bucket + "/k", bytes(5000)))
        self.expect(fetch("PUT", url + "/n%61tive/k", b"123", basic(ROOT)), 201)
        for _ in range(3):
            self.ok(reader.get(self.bucket + "/k"))
        self.ok(fetch("GET", url + self.bucket + "/k", None, basic(READER)))
        self.expect(reader.get(self.bucket + "/missing"), 404)
        self.expect(self.client(("<i>", "x")).get(self.bucket + "/k"), 403)
        self.expect(reader.get("/invented/k"), 404)
        self.ok(fetch("GET", url + "/invented/?list", None, basic(READER)))
        self.expect(self.s3.delete("/invented/k"), 404)
        self.expect(fetch("DELETE", url + "/invented/k", None, basic(ROOT)), 404)

        # A missing object is no error, and a bucket that does not exist gets no row.
        # The figures are (requests, errors, bytes received). Root's errors are its two DELETEs.
        report = top(self.cluster, *SECRET)
        self.assertEqual(list(rows(report, "access_keys").items()),
                         [("reader", (7, 0, 0)), ("root", (5, 2, 5003)), ("(not authenticated)", (1, 1, 0))])
        self.assertEqual(rows(report, "buckets"),
                         {bucket: (8, 1, 5000), "native": (1, 0, 3), "(all others)": (4, 2, 0)})
        # With room for only one row, the other 7 + 1 requests are summed up as "(all others)".
        finished = self.run_as_admin("top", "--sort", "received", "-n", "1")
        self.assertRegex(finished.stdout,
                         r"ACCESS KEY\n +5 +2 +4\.9K +\d+B  root\n +8 +1 +0B +1[56]K  \(all others\)\n\n")

        # The metrics name buckets, but no access keys.
        metrics = self.ok(fetch("GET", url + "/admin/metrics", None, basic(ROOT))).body.decode()
        self.assertIn(f'\nlarder_bucket_requests_total{{bucket="{bucket}"}} 8\n', metrics)
        self.assertNotRegex(metrics, '"reader"|invented')

        # Only an administrator of the whole store sees the traffic.
        local_admin = self.new_key("local", "--permissions", "admin", "--bucket", bucket)
        with Console(self.cluster, "--login", *SECRET) as console:
            page = User(console, *ROOT).get("/traffic")
            # "v-60" draws a bar of the graph's full height. The claimed name "<i>" must not become HTML.
            self.assertRegex(page.body.decode(), r"(?s)<svg.* v-60.*<td>reader<td>7<td>0")
            self.assertNotIn(b"<i>", page.body)
            self.assertIn("InvalidAccessKeyId", text_of(page))
            self.assertNotIn(b"reader", User(console, *local_admin).get("/").body)
            self.assertIn("denied access", text_of(User(console, *local_admin).get("/traffic")))

        for account in READER, local_admin, self.new_key("prometheus", "--permissions", "metrics"):
            self.expect(fetch("GET", url + "/admin/traffic?part", None, basic(account)), 403)
        # A report covers at most 60 minutes.
        self.expect(fetch("GET", url + "/admin/traffic?minutes=61", None, basic(ROOT)), 400)


class Followers(DepositTest):
    """A follower forwards a small upload to the leader. It deposits a large one, such as BODY, on the volumes
    itself, and the leader only commits it."""

    def test_a_request_counts_once_and_a_stopped_master_is_named(self):
        cluster = self.new_masters(master_options=[*credentials(self), "--relay"], volumes=1)
        self.use(cluster, account=ROOT)
        self.ok(self.s3.put("/home"))
        self.await_deposits()
        ann = endpoint_of(self.follower, account=ANN)
        self.ok(ann.put("/home/ann/forwarded", b"1"))
        self.ok(ann.put("/home/ann/deposited", BODY))
        self.ok(ann.get("/home/ann/forwarded"))
        self.expect(ann.delete("/home/bob"), 403)
        for query in "", "?redirect":
            self.expect(fetch("PUT", f"{self.follower.url}/home/native{len(query)}{query}", b"22"), 201)

        # A master counts a request only after it has sent the response.
        wait_for("all requests are counted",
                 lambda: rows(complete_top(cluster), "buckets")["home"][0] >= 7, every=0.2)

        # The bucket's 7 requests are its creation, ann's four, and the two native PUTs of 2 bytes each.
        for master in cluster.masters:
            report = complete_top(cluster, "-m", master.url)
            self.assertEqual(rows(report, "access_keys")["ann"], (4, 1, 1 + len(BODY)))
            self.assertEqual(rows(report, "buckets")["home"], (7, 1, 5 + len(BODY)))
            self.assertEqual([(refusal["count"], refusal["action"]) for refusal in report["refusals"]
                              if refusal.get("access_key") == "ann"], [(1, "s3:DeleteObject")])
        name = 'larder_bucket_requests_total{bucket="home"}'
        self.assertEqual(sum(metric(master, name) for master in cluster.masters), 7)

        self.follower.stop()
        wait_for("the follower has left", lambda: len(cluster.state(self.leader)["members"]) == 1)
        incomplete = cluster.run_larder("top", "-m", self.leader.url, exit_status=1)
        self.assertIn("  ann\n", incomplete.stdout)
        self.assertIn(f"{self.follower.address} are missing, because it does not respond", incomplete.stderr)


class Sharded(S3Test, ShardsTest):
    def test_a_request_counts_once(self):
        shared = [*credentials(self), *SECRET]
        store = self.new_store(Guarded, **with_endpoint(*shared, volumes=1, volume_options=SECRET))
        self.use_new_bucket(store.master, account=ROOT)
        other = store.join([*shared, "--s3", str(free_port())])
        for key in (store.key_of(master, self.bucket + "/k") for master in (store.master, other)):
            self.ok(self.s3.put(key, b"1234"))
            self.ok(self.s3.get(key))
            self.ok(fetch("GET", store.master.url + key, None, basic(READER)))
        self.ok(self.s3.get(self.bucket))
        self.ok(fetch("GET", f"{store.master.url}{self.bucket}/?list", None, basic(READER)))
        # Root has created and listed the bucket, and has written and read 4 bytes on each shard. The reader
        # has sent two GETs and a listing.
        for master in store.master, other:
            self.assertEqual(rows(complete_top(store, "-m", master.url, *SECRET), "access_keys"),
                             {"root": (6, 0, 8), "reader": (3, 0, 0)})

    def test_a_master_of_1_4_0_is_named(self):
        store = self.new_store(volumes=1)
        old = store.new_shard()
        old.argv = from_release(build_release(RELEASE_1_4), old.argv)
        old.start()
        store.wait_settled()
        why = "its release does not count requests; upgrade it"
        self.assertEqual(top(store, exit_status=1)["missing"], [{"master": old.address, "why": why}])
        self.assertIn("does not count requests", store.run_larder("top", "-m", old.url, exit_status=1).stderr)
        with Console(store) as console:
            self.assertIn(f"The requests of {old.address} are missing", console.text())
