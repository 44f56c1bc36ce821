"""Policies from MinIO grant no more than they did there, and never reach a master that cannot read them."""

import http.server
import json
import threading

import mc_admin
from access import Secret, file_with
from harness import build_release, fetch, free_port, from_release
from imported_users import SECRET, policy, statement
from importing import ImportTest, Relay
from masters import MastersTest
from s3 import S3, S3Test, endpoint_of, text, with_endpoint
from s3_stores import ANN, ROOT, Guarded, S3Masters, basic, credentials
from sessions import Session
from shards import ShardsTest
from timing import racing
from waiting import wait_for

EARLIER = "bcd1197c"
PUBLIC = {"x-amz-acl": "public-read"}
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
ACLS_ON = (b"<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>"
           b"</OwnershipControls>")
UNSIGNED = {"StringEquals": {"aws:PrincipalType": "Anonymous"}}


def for_all(effect, actions, resource, **more):
    return statement(effect, actions, resource, Principal={"AWS": ["*"]}, **more)


def by_tag(key):
    return {"StringEquals": {f"s3:{key}ObjectTag/k": ["secret"]}}


def check_denied_tag(test, sender, condition_key):
    """`sender` may do everything, except for a Deny with the condition by_tag(condition_key)."""
    def put_tags(value):
        body = f"<Tagging><TagSet><Tag><Key>k</Key><Value>{value}</Value></Tag></TagSet></Tagging>"
        return sender.put(key, body.encode(), tagging="")

    key, secret = test.bucket + "/tagged", {"x-amz-tagging": "k=secret"}
    test.ok(sender.put(key, b"v", {"x-amz-tagging": "k=plain"}))
    test.ok(sender.get(key))
    test.expect(sender.put(key, b"v", secret), 403)
    test.expect(put_tags("secret"), 403)
    if condition_key == "Existing":
        test.ok(put_tags("other"))
    test.ok(test.s3.put(key, b"v", secret))
    test.expect(sender.get(key), 403)


class Accounts(S3Test):
    def options(self):
        secret = Secret().options
        self.guard = ["--credentials", file_with("%s %s keys\n" % ROOT), *secret]
        return {"volumes": 1, "master_options": self.guard, "volume_options": secret}

    def post(self, **request):
        body = json.dumps({"action": "add", **request}).encode()
        return fetch("POST", self.master.url + "/admin/accounts", body, basic(ROOT), follow=True)

    def add_policy(self, name, *statements, **more):
        return self.post(policy=name, document=json.dumps(policy(*statements)), **more)


class Users(Accounts):
    def setUp(self):
        options = self.options()
        self.master = self.store(*options.pop("master_options"), account=ROOT, **options).master
        self.anonymous, self.name = S3(self.s3.port), self.bucket[1:]

    def user(self, name, *statements):
        self.ok(self.add_policy(name, *statements, dialect="minio"))
        self.ok(self.post(access_key=name, secret_key=SECRET, policies=[name]))
        return S3(self.s3.port, (name, SECRET))

    def test_an_edit_with_mc_keeps_the_meaning(self):
        before, after = (policy(statement("Allow", "DeleteObject"), *more)
                         for more in ([statement("Allow", "GetObject")], []))
        self.ok(self.s3.put(self.bucket, VERSIONING, versioning=""))

        for name, meaning, status in ("aws", {}, 403), ("minio", {"dialect": "minio"}, 204):
            job = name + "-job"
            self.ok(self.post(policy=name, document=json.dumps(before), **meaning))
            self.ok(self.post(access_key=name, secret_key=SECRET, policies=[name]))
            self.ok(self.post(access_key=job, secret_key=SECRET, parent=ROOT[0],
                              document=json.dumps(before), **meaning))

            self.ok(mc_admin.call(self.s3, "PUT", "add-canned-policy", json.dumps(after).encode(), name=name))
            self.expect(mc_admin.call(self.s3, "POST", "update-service-account", {"newPolicy": after},
                                      accessKey=job), 204)

            for sender in S3(self.s3.port, (name, SECRET)), S3(self.s3.port, (job, SECRET)):
                version = self.ok(self.s3.put(self.bucket + "/a", b"a")).headers["x-amz-version-id"]
                self.expect(sender.get(self.bucket + "/a"), 403)
                self.expect(sender.delete(self.bucket + "/a", versionId=version), status)

    def test_no_other_upload_publishes(self):
        grant = {"x-amz-grant-read": "uri=http://acs.amazonaws.com/groups/global/AllUsers"}
        original, key = self.bucket + "/original", self.bucket + "/a"
        self.ok(self.s3.put(self.bucket, ACLS_ON, ownershipControls=""))
        self.ok(self.s3.put(original, b"v", PUBLIC))
        user = self.user("careful", statement("Allow", "*"), statement("Deny", "PutBucketPolicy"))
        self.ok(self.post(access_key="job", secret_key=SECRET, parent="careful"))

        def stays_private(response):
            self.expect(response, 200, 201)
            self.expect(self.anonymous.get(key), 403)
            self.expect(self.s3.delete(key), 204)

        for sender in user, S3(self.s3.port, ("job", SECRET)), Session.of(user):
            for acl in PUBLIC, grant:
                stays_private(sender.put(key, b"v", acl))
                stays_private(sender.copy(original, key, acl))
                upload = text(self.ok(sender.post(key, None, acl, uploads="")), "UploadId")
                self.ok(sender.put(key, b"v", uploadId=upload, partNumber=1))
                stays_private(sender.complete(key, upload, [b"v"]))
        stays_private(fetch("PUT", f"{self.master.url}{key}?from={original}", b"", basic(user.account)))
        self.ok(self.anonymous.get(original))

    def test_a_condition_on_the_age_of_a_signature(self):
        key = self.bucket + "/a"
        self.ok(self.s3.put(key, b"v"))
        too_old = {"NumericGreaterThan": {"s3:signatureAge": 3600 * 1000}}
        user = self.user("fresh", statement("Allow", "*"), statement("Deny", "*", Condition=too_old))
        self.ok(user.get(key))
        self.ok(user.get(key, expires=86400))
        user.skew = -7200
        self.expect(user.get(key, expires=86400), 403)

    def test_both_keys_for_tags_test_the_same_tags(self):
        for key in "Existing", "Request":
            user = self.user(key, statement("Allow", "*"), statement("Deny", "*", Condition=by_tag(key)))
            check_denied_tag(self, user, key)

    def test_an_empty_policy_grants_nothing(self):
        self.expect(self.user("nothing").get(self.bucket), 403)


class MinioRelay(Relay):
    """Claims to be MinIO, and supplies a bucket policy that does not govern the real source."""

    def send_header(self, name, value):
        if name.lower() != "server":
            super().send_header(name, value)

    def end_headers(self):
        super().send_header("Server", "MinIO")
        super().end_headers()

    def do_GET(self):
        if not self.path.endswith("?policy="):
            return super().do_GET()
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(self.server.policy)))
        self.end_headers()
        self.wfile.write(self.server.policy)


class Translation(ImportTest):
    def setUp(self):
        self.store(volumes=1)
        self.source, self.source_bucket = self.s3, self.bucket
        self.master_url = self.store(*credentials(self), account=ROOT, volumes=1).url
        self.anonymous, self.name = S3(self.s3.port), self.source_bucket[1:]
        self.ok(self.s3.put(self.source_bucket))
        self.ok(self.s3.put(self.source_bucket, VERSIONING, versioning=""))
        self.open, self.private = self.source_bucket + "/open/a", self.source_bucket + "/private/a"
        self.ok(self.s3.put(self.open, b"v"))
        self.version = self.ok(self.s3.put(self.private, b"v")).headers["x-amz-version-id"]
        self.minio = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), MinioRelay))
        self.minio.source, self.minio.alter = self.source.host, lambda line, body: body
        threading.Thread(target=self.minio.serve_forever, args=(0.01,)).start()
        self.addCleanup(self.minio.shutdown)

    def carry(self, statements, *options, errors=0):
        """The status is always 1, because this source cannot search its drives for hidden objects."""
        self.minio.policy = json.dumps(policy(*statements)).encode()
        url = "http://127.0.0.1:%d" % self.minio.server_port
        return self.run_import(*options, url=url, status=1, errors=errors)

    def test_a_deny_stops_strangers_and_covers_versions(self):
        statements = [for_all("Allow", "*", self.name + "/*"),
                      for_all("Deny", "GetObject DeleteObject", self.name + "/private/*")]
        self.expect(self.s3.put(self.source_bucket, json.dumps(policy(*statements)).encode(), policy=""), 204)
        self.assertIn("larder's setting differs", self.carry(statements, errors=1))
        self.carry(statements, "--replace-settings")
        self.assertNotIn("the policy", self.carry(statements))
        self.ok(self.s3.get(self.private))
        self.ok(self.anonymous.get(self.open))
        self.expect(self.anonymous.put(self.open, None, PUBLIC, acl=""), 403)
        for stranger in self.anonymous, S3(self.s3.port, ANN):
            self.expect(stranger.get(self.private, versionId=self.version), 403)
            self.expect(stranger.delete(self.private, versionId=self.version), 403)

    def test_a_policy_that_locks_out_the_import_is_replaced(self):
        statements = [for_all("Deny", "*", self.name + "*")]
        self.expect(self.s3.put(self.source_bucket, json.dumps(policy(*statements)).encode(), policy=""), 204)
        self.expect(self.s3.get(self.source_bucket), 403)
        self.carry(statements, "--replace-settings")
        self.ok(self.s3.get(self.private))
        self.expect(self.anonymous.get(self.private), 403)

    def test_a_new_deny_precedes_the_objects_that_it_hides(self):
        everything, private = (for_all("Allow", "GetObject", self.name + path) for path in ("/*", "/priv*"))
        self.carry([everything], "--replace-settings")
        self.ok(self.source.put(self.source_bucket + "/private/new", b"v"))
        statuses = set()

        def probe(line, body):
            if line.endswith("/private/new"):
                statuses.add(S3(self.s3.port).get(self.private).status)
            return body

        self.minio.alter = probe
        self.carry([everything, {**private, "Effect": "Deny"}], "--replace-settings")
        self.assertEqual(statuses, {403})

    def test_a_refused_policy_leaves_the_earlier_deny(self):
        objects = self.name + "/*"
        earlier = policy(for_all("Allow", "GetObject", objects), for_all("Deny", "DeleteObject", objects))
        self.expect(self.s3.put(self.source_bucket, json.dumps(earlier).encode(), policy=""), 204)
        unencrypted = {"Null": {"s3:x-amz-server-side-encryption": [True]}}
        self.carry([for_all("Allow", "PutObject", objects, Condition=unencrypted)], "--replace-settings")
        self.expect(self.anonymous.get(self.open), 403)
        self.expect(self.s3.delete(self.open), 403)

    def test_addresses_count_only_if_they_are_trusted(self):
        local = {"aws:SourceIp": ["127.0.0.0/8"]}
        free, private = (for_all("Allow", "GetObject", self.name + path) for path in ("/open/*", "/priv*"))
        for limited in ([{**private, "Condition": {"IpAddress": local}}],
                        [private, {**private, "Effect": "Deny", "Condition": {"NotIpAddress": local}}]):
            self.assertIn("--trust-source-ip", self.carry([free, *limited], "--replace-settings", errors=1))
            self.ok(self.anonymous.get(self.open))
            self.expect(self.anonymous.get(self.private), 403)
            self.carry([free, *limited], "--replace-settings", "--trust-source-ip")
            self.ok(self.anonymous.get(self.private))


class MixedReleases(Accounts):
    COMMIT, RELEASE, CONDITION = EARLIER, "1.3.0", UNSIGNED

    def restart(self, master, argv):
        master.stop()
        master.argv = argv
        master.start()

    def keep_from_leading(self, other):
        """Only a cluster has elections."""

    def put_policy(self):
        document = policy(for_all("Deny", "*", self.bucket[1:] + "/*", Condition=self.CONDITION))
        return self.s3.put(self.bucket, json.dumps(document).encode(), policy="")

    def check_upgrade(self, other, key):
        """`other` runs the earlier release at first."""
        current, unsigned = other.argv, statement("Deny", "*", Condition=self.CONDITION)
        advice = b"after " + self.RELEASE.encode()
        self.restart(other, from_release(build_release(self.COMMIT), current))
        old = endpoint_of(other, account=ROOT)
        wait_for("the earlier release serves", lambda: old.put(key, b"v").status == 200)
        # The leader learns of the earlier release from its next announcement.
        number = iter(range(10000))

        def is_noticed():
            self.keep_from_leading(other)
            return advice in self.add_policy(f"unused{next(number)}", unsigned).body
        wait_for("the earlier release is noticed", is_noticed, every=0.2)
        self.assertIn(advice, self.expect(self.put_policy(), 501).body)
        self.ok(old.get(key))
        self.restart(other, current)
        wait_for("the policy is accepted", lambda: self.put_policy().status == 204)
        wait_for("the upgraded master serves", lambda: old.get(key).status == 200)
        self.ok(self.add_policy("unsigned", unsigned))


class Followers(MixedReleases, MastersTest):
    cluster_class = S3Masters

    def keep_from_leading(self, other):
        """A leader of the earlier release would refuse the policy itself, without the advice."""
        if self.cluster.leader_and_follower(ROOT)[0] is other:
            other.stop()
            wait_for("the current release leads", lambda: fetch(
                "DELETE", self.master.url + "/k", None, basic(ROOT), follow=False).status == 404)
            other.start()
            self.cluster.wait_master_ready()

    def test_new_conditions_wait_for_every_master(self):
        c = self.cluster = self.new_masters(masters=2, **self.options())
        self.master, follower = c.leader_and_follower(ROOT)
        self.enter(self.master, account=ROOT)
        self.check_upgrade(follower, self.bucket + "/k")


class Shards(MixedReleases, ShardsTest):
    def test_new_conditions_wait_for_every_shard(self):
        options = self.options()
        store = self.new_store(Guarded, **with_endpoint(*options.pop("master_options"), **options))
        self.master = store.master
        self.enter(self.master, account=ROOT)
        second = store.join([*self.guard, "--s3", str(free_port())])
        self.check_upgrade(second, store.key_of(second, self.bucket + "/k"))
        late = store.new_shard(self.guard)
        late.argv = from_release(build_release(self.COMMIT), late.argv)
        with racing():
            late.start(wait=False)
        wait_for("the earlier release cannot join", lambda: self.RELEASE + " cannot read" in late.log_text())


class ConditionalWrites:
    COMMIT, RELEASE, CONDITION = "7081097b", "1.4.0", {"Null": {"s3:if-match": "false"}}


class FollowersOfRelease14(ConditionalWrites, Followers):
    pass


class ShardsOfRelease14(ConditionalWrites, Shards):
    pass
