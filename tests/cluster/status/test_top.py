"""The access log, `larder top` and the console show who uses the store, and who is refused.

The access log has the files "changes" for successful changes, and "other" for refused or failed requests. A
request that fails to authenticate only "claims" its access key.

Of the access keys, ROOT is an administrator, READER may only read, and ANN may read and write only below
/home/ann/. Each is a pair of a name and a secret key, which begins with "the-secret". self.s3 acts as ROOT,
and has already sent one request, which created self.bucket. A shard is a master that owns a share of the
keys.
"""
import collections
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
from harness import fetch, free_port
from replicas import metric
from s3 import S3Test, delete_document, endpoint_of, text, with_endpoint
from s3_stores import ANN, READER, ROOT, Guarded, basic, credentials
from sessions import Session, policy, statement
from shards import ShardsTest
from waiting import wait_for

PAGE = pathlib.Path(__file__).parents[3] / "tools/manual/larder-access-log.7.md"
SECRET = Secret().options  # The options for the cluster secret, which gives full access.

# A row of `larder top`. `received` is the number of bytes that clients have sent.
Usage = collections.namedtuple("Usage", "requests errors received")
# A request that fails to authenticate as `account`, and what the access log says about it.
FailedLogin = collections.namedtuple("FailedLogin", "account claim error reason")
# A delete of the object `name` that is denied, and the policy and the statement that the access log blames.
DeniedDelete = collections.namedtuple("DeniedDelete", "account name policy statement")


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
    """Returns the Usage of each name in the group "access_keys" or "buckets", in the report's order."""
    return {row["name"]: Usage(row["requests"], row["errors"], row["received"]) for row in report[group]}


class OneMaster(S3Test):
    """Each test has its own store, self.cluster, which writes its access log to the directory self.log."""

    def setUp(self):
        self.log = self.enterContext(tempfile.TemporaryDirectory())
        options = [*credentials(self), *SECRET, "--access-log=changes", "--access-log-dir", self.log]
        self.cluster = self.start_s3_store(*options, account=ROOT, volumes=1, volume_options=SECRET)
        self.bucket_name = self.bucket.removeprefix("/")

    def native(self, method, path, account, body=None):
        """Sends a request to the native API."""
        return fetch(method, self.cluster.master.url + path, body, basic(account))

    def post_form(self, access_key):
        """Sends a browser's upload form with a wrong signature. Its policy is "{}" in base64."""
        fields = {"key": "k", "AWSAccessKeyId": access_key, "policy": "e30=", "signature": "x", "file": ""}
        form = ""
        for name, value in fields.items():
            form += f'--b\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n'
        form += "--b--\r\n"
        headers = {"Content-Type": "multipart/form-data; boundary=b"}
        return self.client(account=None).post(self.bucket, form.encode(), headers)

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

    def test_a_failed_authentication_is_logged_with_its_claim_and_reason(self):
        key = self.bucket + "/k"
        disabled = self.new_key("retired", "--status", "disabled")
        expired = self.new_key("visitor", "--expires", "2s")
        wait_for("the access key expires", lambda: self.client(expired).get(key).status == 403, every=0.2)
        access_key, secret_key = READER
        cases = {
            "a wrong secret key": FailedLogin(
                account=("reader", "wrong"), claim="reader",
                error="SignatureDoesNotMatch", reason="secret key is wrong"),
            # An unknown access key is cut to four characters, because it may be a secret key.
            "the access key and the secret key are swapped": FailedLogin(
                account=(secret_key, access_key), claim="the-...",
                error="InvalidAccessKeyId", reason="not known"),
            "a disabled access key": FailedLogin(
                account=disabled, claim="retired", error="InvalidAccessKeyId", reason="disabled"),
            "an expired access key": FailedLogin(
                account=expired, claim="visitor", error="InvalidAccessKeyId", reason="expired"),
        }

        for name, case in cases.items():
            with self.subTest(name, request="a POST form"):
                claimed_key, _ = case.account
                self.await_log_line(self.post_form(claimed_key), claimed_access_key=case.claim, status=403)

            responses = {
                "a signed GET": self.client(case.account).get(key),
                "a presigned PUT": self.client(case.account).put(key, b"", expires=60),
                "a native GET": self.native("GET", key, case.account),
                "an admin page": self.native("GET", "/admin/account", case.account),
            }
            for request, response in responses.items():
                with self.subTest(name, request=request):
                    line = self.await_log_line(response, access_key=None, claimed_access_key=case.claim,
                                               error=case.error)
                    self.assertIn(case.reason, line["reason"])

        # This client's clock is an hour ahead.
        response = self.client(READER, skew=3600).get(key)
        self.await_log_line(response, claimed_access_key="reader", error="RequestTimeTooSkewed")

        # The slash makes the signature's credential malformed.
        response = self.client(("the-secret/with-a-slash", "x")).get(key)
        self.await_log_line(response, claimed_access_key="the-...", status=400)

        # `larder top` shows the claims, but does not count a claim as a user.
        shown = self.run_as_admin("top", "--limit", "50").stdout
        self.assertIn(f"reader (claimed) at 127.0.0.1: GetObject {self.bucket_name}/k\n"
                      "  SignatureDoesNotMatch: ", shown)
        self.assertNotIn("reader", rows(top(self.cluster, *SECRET), "access_keys"))

        # None of these requests has revealed a secret key, or was logged as a change.
        self.assertNotIn("the-secret", shown)
        self.assertNotIn("the-secret", str(lines(self.log)))
        self.assertEqual([line for line in lines(self.log, "changes") if line["status"] >= 400], [])

    def test_a_denial_is_logged_with_its_policy_and_statement(self):
        arn = f"arn:aws:s3:::{self.bucket_name}/"
        bucket_policy = policy(
            statement("s3:DeleteObject", arn + "a", "Deny", Principal="*", Sid="KeepOriginals"),
            statement("s3:DeleteObject", arn + "b", "Deny", Principal="*"))
        self.expect(self.s3.put(self.bucket, bucket_policy.encode(), policy=""), 204)

        viewing = policy(statement("s3:GetObject", arn + "*"))
        guarding = policy(statement("s3:*", arn + "c", "Deny", Sid="KeepOut"))
        self.run_as_admin("key", "policy", "set", "viewing", file_with(viewing))
        self.run_as_admin("key", "policy", "set", "guarding", file_with(guarding))
        gallery = self.new_key("gallery", "--policy", "guarding,viewing")

        cases = {
            "the access key lacks the permission":
                DeniedDelete(READER, name="d", policy=None, statement=None),
            "no policy of the access key allows it":
                DeniedDelete(gallery, name="d", policy="guarding,viewing", statement=None),
            "a policy of the access key denies it":
                DeniedDelete(gallery, name="c", policy="guarding", statement="KeepOut"),
            "a statement without a Sid is named by its number":
                DeniedDelete(ROOT, name="b", policy="(bucket policy)", statement="2"),
            "the bucket's policy denies it":
                DeniedDelete(ROOT, name="a", policy="(bucket policy)", statement="KeepOriginals"),
        }

        # Each way to delete logs the policy and the statement that denied it, but tells the client neither.
        for name, case in cases.items():
            key = f"{self.bucket}/{case.name}"
            client = self.client(case.account)
            access_key, _ = case.account
            responses = {
                "DeleteObjects": client.post(self.bucket, delete_document([case.name]), delete=""),
                "DeleteObject": client.delete(key),
                "a native DELETE": self.native("DELETE", key, case.account),
            }
            for request, response in responses.items():
                with self.subTest(name, request=request):
                    line = self.await_log_line(response, access_key=access_key, status=403,
                                               error="AccessDenied", action="s3:DeleteObject")
                    self.assertEqual(line.get("policy"), case.policy)
                    self.assertEqual(line.get("statement"), case.statement)
                    self.assertNotRegex(f"{response.headers} {response.body}", "KeepO|guarding|s3:Delete")

        # The last of those lines has the same members and the same reason as the manual's example.
        example = json.loads(re.search(r'{"time".*"statement".*', PAGE.read_text())[0])
        self.assertEqual(list(line), list(example))
        self.assertEqual(line["reason"], example["reason"])

        # The log also names the inline policy of a temporary access key.
        session = Session.of(self.s3, Policy=policy(statement("s3:PutObject", arn + "*")))
        response = session.get(self.bucket + "/d")
        self.await_log_line(response, action="s3:GetObject", policy="(inline policy)")

        # If no policy causes the denial, the client is told the reason.
        response = self.client(ANN).get(self.bucket + "/missing")
        line = self.await_log_line(response, action="s3:GetObject")
        self.assertEqual(text(response, "Message"), f"Access Denied ({line['reason']})")

        # `larder top` explains the denials. It counts the three ways to delete "a" together.
        shown = self.run_as_admin("top").stdout
        self.assertIn("/a (3 times)\n  AccessDenied: the bucket's policy denies this request\n"
                      "  Statement KeepOriginals of the bucket's policy denies s3:DeleteObject", shown)
        self.assertIn("No statement of the policies guarding,viewing allows s3:DeleteObject", shown)

    def test_viewing_an_object_is_not_reported_as_a_refusal(self):
        """The console and `larder stat` also ask for locks and settings that may be absent or forbidden."""
        viewer = self.new_key("viewer", "--policy", "readonly")
        console = self.enterContext(Console(self.cluster, "--login"))

        for key in self.bucket + "/k", "/No_Bucket/k":
            self.expect(self.native("PUT", key, ROOT, body=b"v"), 201)
            self.run_as_admin("stat", key)
            for account in ROOT, READER, viewer:
                self.expect(User(console, *account).get("/object?key=" + key), 200)
        self.expect(User(console, *READER).get(f"/bucket?prefix={self.bucket}/"), 200)

        report = complete_top(self.cluster, *SECRET)
        self.assertEqual(report["refusals"], [])
        self.assertEqual({row["errors"] for row in report["buckets"]}, {0})
        self.assertNotIn("event=refused", self.cluster.master.log_text())

    def test_the_commands_of_an_ordinary_access_key_are_not_reported_as_refusals(self):
        access_key, secret_key = self.new_key("writer", "--bucket", self.bucket_name)
        env = {"LARDER_ACCESS_KEY": access_key, "LARDER_SECRET_KEY": secret_key, "LARDER_CONFIG_DIR": ""}

        for args in (["put", self.bucket + "/k"], ["ls", "-l", self.bucket + "/"], ["du", self.bucket],
                     ["uploads"]):
            run_larder(*args, "-m", self.cluster.master.url, env=env, data=b"v")

        self.assertEqual(complete_top(self.cluster, *SECRET)["refusals"], [])
        # The commands did ask for the status, and were denied. Only the access log shows that.
        await_line(self.log, "other", operation="GET /admin/status", status=403)

    def test_a_denied_lookup_stays_in_the_access_log(self):
        """The console looks up locks at /admin/buckets. `larder top` leaves out ANN's denied lookup there,
        but shows the one without an access key and the one through S3."""
        path = f"/admin/buckets{self.bucket}/k?retention"

        as_the_console_does = self.native("GET", path, ANN)
        anonymous = fetch("GET", self.cluster.master.url + path)
        through_s3 = self.client(ANN).get(self.bucket + "/k", retention="")

        self.await_log_line(as_the_console_does, status=403, access_key="ann")
        self.await_log_line(anonymous, status=403)
        self.await_log_line(through_s3, status=403)
        self.assertEqual(len(complete_top(self.cluster, *SECRET)["refusals"]), 2)

    def assert_logged_and_shown(self, response, status, reason):
        line = self.await_log_line(response, status=status)
        self.assertIn(reason, line["reason"])
        self.assertIn(reason, self.run_as_admin("top").stdout)

    def test_invalid_and_unsupported_requests_are_reported_with_their_reasons(self):
        key = self.bucket + "/k"

        invalid_number = self.s3.get(key, partNumber=0)
        self.assert_logged_and_shown(invalid_number, status=400, reason="partNumber")

        unsupported = self.s3.get(self.bucket, inventory="")
        self.assert_logged_and_shown(unsupported, status=501, reason="'inventory'")

        misspelt_query = self.native("DELETE", key + "?unlnk", ROOT)
        self.assert_logged_and_shown(misspelt_query, status=400, reason="unlnk")

        # `larder top` merges the same refusal for different objects into one entry, without those above.
        for name in ("a", "b", "b"):
            response = self.s3.delete(f"{self.bucket}/{name}", {"x-amz-invented": "1"})
            self.await_log_line(response, status=501)
        shown = self.run_as_admin("top").stdout
        self.assertIn("/b and other objects (3 refusals in all)\n  NotImplemented: ", shown)

    def send_sample_traffic(self):
        """Sends 12 requests. With the creation of the bucket, ROOT has then sent 5, and READER 7."""
        key = self.bucket + "/k"
        reader = self.client(READER)

        # ROOT uploads 5000 bytes to self.bucket, and 3 to the bucket "native", whose name is escaped here.
        self.ok(self.s3.put(key, bytes(5000)))
        self.expect(self.native("PUT", "/n%61tive/k", ROOT, body=b"123"), 201)

        # READER sends five requests to self.bucket, and the unknown access key "<i>" sends one.
        for _ in range(3):
            self.ok(reader.get(key))
        self.ok(self.native("GET", key, READER))
        self.expect(reader.get(self.bucket + "/missing"), 404)
        self.expect(self.client(("<i>", "x")).get(key), 403)

        # READER and ROOT each send two requests to a bucket that does not exist.
        self.expect(reader.get("/invented/k"), 404)
        self.ok(self.native("GET", "/invented/?list", READER))
        self.expect(self.s3.delete("/invented/k"), 404)
        self.expect(self.native("DELETE", "/invented/k", ROOT), 404)

    def test_top_counts_the_requests_of_each_access_key_and_bucket(self):
        self.send_sample_traffic()

        # Reading a missing object is no error. Root's errors are its two DELETEs.
        report = top(self.cluster, *SECRET)
        self.assertEqual(list(rows(report, "access_keys").items()), [
            ("reader", Usage(requests=7, errors=0, received=0)),
            ("root", Usage(requests=5, errors=2, received=5000 + 3)),
            ("(not authenticated)", Usage(requests=1, errors=1, received=0))])

        # A bucket that does not exist gets no row of its own.
        self.assertEqual(rows(report, "buckets"), {
            self.bucket_name: Usage(requests=8, errors=1, received=5000),
            "native": Usage(requests=1, errors=0, received=3),
            "(all others)": Usage(requests=4, errors=2, received=0)})

        # With only one row, the other 7 + 1 requests are summed up as "(all others)". The columns are the
        # requests, the errors, the bytes received and the bytes sent.
        finished = self.run_as_admin("top", "--sort", "received", "-n", "1")
        self.assertRegex(finished.stdout,
                         r"ACCESS KEY\n +5 +2 +4\.9K +\d+B  root\n +8 +1 +0B +1[56]K  \(all others\)\n\n")

        # The metrics have the same count. They name existing buckets, but no access keys.
        metrics = self.ok(self.native("GET", "/admin/metrics", ROOT)).body.decode()
        self.assertIn(f'\nlarder_bucket_requests_total{{bucket="{self.bucket_name}"}} 8\n', metrics)
        self.assertNotRegex(metrics, '"reader"|invented')

    def test_the_console_shows_the_traffic_only_to_an_administrator_of_the_whole_store(self):
        self.send_sample_traffic()
        bucket_admin = self.new_key("local", "--permissions", "admin", "--bucket", self.bucket_name)
        console = self.enterContext(Console(self.cluster, "--login", *SECRET))

        # "v-60" draws a bar of the graph's full height. The claimed name "<i>" must not become HTML.
        page = User(console, *ROOT).get("/traffic")
        self.assertRegex(page.body.decode(), r"(?s)<svg.* v-60.*<td>reader<td>7<td>0")
        self.assertNotIn(b"<i>", page.body)
        self.assertIn("InvalidAccessKeyId", text_of(page))

        overview = User(console, *bucket_admin).get("/")
        self.assertNotIn(b"reader", overview.body)
        refusal = User(console, *bucket_admin).get("/traffic")
        self.assertIn("denied access", text_of(refusal))

    def test_the_master_reports_its_traffic_only_to_an_administrator_of_the_whole_store(self):
        accounts = {
            "a reader": READER,
            "a bucket's admin": self.new_key("local", "--permissions", "admin", "--bucket", self.bucket_name),
            "a reader of metrics": self.new_key("prometheus", "--permissions", "metrics"),
        }

        for name, account in accounts.items():
            with self.subTest(name):
                self.expect(self.native("GET", "/admin/traffic?part", account), 403)

    def test_a_report_covers_at_most_60_minutes(self):
        self.expect(self.native("GET", "/admin/traffic?minutes=61", ROOT), 400)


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
        self.expect(fetch("PUT", self.follower.url + "/home/native0", b"22"), 201)
        self.expect(fetch("PUT", self.follower.url + "/home/native9?redirect", b"22"), 201)

        # The bucket's requests are its creation, ann's four, and the two native PUTs of 2 bytes each.
        ann_usage = Usage(requests=4, errors=1, received=1 + len(BODY))
        bucket_usage = Usage(requests=1 + 4 + 2, errors=1, received=ann_usage.received + 2 * 2)

        # A master counts a request only after it has sent the response.
        wait_for("all requests are counted",
                 lambda: rows(complete_top(cluster), "buckets")["home"].requests >= bucket_usage.requests,
                 every=0.2)

        # Each master reports the requests of all masters, but has only its own in its metrics.
        for master in cluster.masters:
            report = complete_top(cluster, "-m", master.url)
            self.assertEqual(rows(report, "access_keys")["ann"], ann_usage)
            self.assertEqual(rows(report, "buckets")["home"], bucket_usage)
            [refusal] = [entry for entry in report["refusals"] if entry.get("access_key") == "ann"]
            self.assertEqual(refusal["count"], 1)
            self.assertEqual(refusal["action"], "s3:DeleteObject")
        name = 'larder_bucket_requests_total{bucket="home"}'
        self.assertEqual(sum(metric(master, name) for master in cluster.masters), bucket_usage.requests)

        # The report says whose requests it lacks.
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

        # All requests go to the first shard, even if the other shard owns the key.
        for master in store.master, other:
            key = store.key_of(master, prefix=self.bucket + "/k")
            self.ok(self.s3.put(key, b"1234"))
            self.ok(self.s3.get(key))
            self.ok(fetch("GET", store.master.url + key, headers=basic(READER)))
        self.ok(self.s3.get(self.bucket))
        self.ok(fetch("GET", f"{store.master.url}{self.bucket}/?list", headers=basic(READER)))

        # Root has created and listed the bucket, and has written and read 4 bytes on each shard. The reader
        # has sent two GETs and a listing.
        for master in store.master, other:
            report = complete_top(store, "-m", master.url, *SECRET)
            self.assertEqual(rows(report, "access_keys"), {
                "root": Usage(requests=6, errors=0, received=2 * 4),
                "reader": Usage(requests=3, errors=0, received=0)})
