"""PUT /BUCKET?create-with-policy gives its policy only to the bucket that it creates.

`larder server --buckets` sends that request. The file also tests that no setting outlives its bucket, and
that If-Match and If-None-Match apply to a policy. To "open" a bucket is to let everyone read it.

A bucket's settings are stored together, with a serial number that each change advances. A conditional change
is refused unless that number is still the expected one. "Leftovers" are the settings of a bucket that no
longer exists. The tests plant them with PUT /admin/settings/BUCKET, the route through which shards pass
changes to each other.

start_s3_store() and use_new_bucket() point the S3 client `self.s3` at a master. A keyword argument of a request is a query
parameter, so policy="" sends ?policy.
"""
import hashlib
import json
import re
import shutil
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from access import Secret, file_with
from harness import SLOW, build_release, fetch, free_port
from masters import MastersTest
from s3 import S3Test, endpoint_of, files_of, with_endpoint
from s3_stores import ANN, READER, ROOT, credentials
from shards import ShardsTest, owner
from supervised import LARDER, ServerTest
from waiting import wait_for, wait_for_log

ROOT_KEY = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=root-password"]
RELEASE_1_3 = "bcd1197c"
SETTINGS_KEY = "/admin/s3/c"  # A bucket's settings are an object whose key is this plus the bucket's path.
EXISTS = 409, "BucketAlreadyOwnedByYou"
PUBLIC_ACL = (b'<AccessControlPolicy><AccessControlList><Grant><Grantee xsi:type="Group" '
              b'xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">'
              b"<URI>http://acs.amazonaws.com/groups/global/AllUsers</URI></Grantee>"
              b"<Permission>READ</Permission></Grant></AccessControlList></AccessControlPolicy>")

OTHER_SETTINGS = {
    "versioning": b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
    "lifecycle": b"<LifecycleConfiguration><Rule><Filter/><Status>Enabled</Status>"
                 b"<Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>"}


def policy(bucket, prefix=""):
    return json.dumps({"Version": "2012-10-17", "Statement": [{
        "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
        "Resource": f"arn:aws:s3:::{bucket[1:]}/{prefix}*"}]}).encode()


def settings_number(store, bucket):
    """Returns the highest serial number in the files of the bucket's settings, or 0 if there are none."""
    numbers = [0]
    for path in files_of(store, SETTINGS_KEY + bucket):
        with suppress(FileNotFoundError):  # An overwritten file is deleted in the background.
            numbers.append(int(re.search(rb'"number": ?(\d+)', Path(path).read_bytes())[1]))
    return max(numbers)


def create_with_policy(s3, bucket, prefix=""):
    return s3.put(bucket, policy(bucket, prefix), create_with_policy="")


class CreationTest(S3Test):
    def assert_no_policy(self, s3, bucket):
        self.assert_s3_error(s3.get(bucket, policy=""), 404, "NoSuchBucketPolicy")

    def delete_bucket(self, s3, bucket):
        self.expect(s3.delete(bucket), 204)

    def check_only_a_missing_bucket_is_opened(self, s3, bucket):
        # The request can be repeated, but not after the policy was changed or removed.
        for _ in range(2):
            self.ok(create_with_policy(s3, bucket))
            self.assertEqual(self.ok(s3.get(bucket, policy="")).body, policy(bucket))
        self.expect(s3.put(bucket, policy(bucket, "a/"), policy=""), 204)
        self.assert_s3_error(create_with_policy(s3, bucket), *EXISTS)
        self.assertEqual(s3.get(bucket, policy="").body, policy(bucket, "a/"))
        self.expect(s3.delete(bucket, policy=""), 204)
        self.assert_s3_error(create_with_policy(s3, bucket), *EXISTS)
        self.assert_no_policy(s3, bucket)

        # The same holds for a name that was used before, whose settings no longer have the number 0.
        self.delete_bucket(s3, bucket)
        self.ok(create_with_policy(s3, bucket))
        self.delete_bucket(s3, bucket)
        self.ok(s3.put(bucket))
        self.assert_s3_error(create_with_policy(s3, bucket), *EXISTS)
        self.assert_no_policy(s3, bucket)

    def check_one_winner(self, endpoints, bucket):
        """Of six simultaneous creations with different policies, exactly one succeeds."""
        def attempt(number):
            return create_with_policy(endpoints[number % len(endpoints)], bucket, str(number)).status

        with ThreadPoolExecutor(6) as pool:
            statuses = list(pool.map(attempt, range(6)))
        self.assertEqual(sorted(statuses), [200] + [409] * 5)
        self.assertEqual(endpoints[0].get(bucket, policy="").body, policy(bucket, str(statuses.index(200))))

    def check_late_grants(self, store, bucket):
        """A DeleteBucket overtakes a request that has found the bucket, and waits for its body."""
        master = store.master
        port = int(master.argv[master.argv.index("--s3") + 1].split(":")[-1])
        for setting, body in ("policy", policy(bucket)), ("acl", PUBLIC_ACL), *OTHER_SETTINGS.items():
            self.ok(self.s3.put(bucket))
            if setting == "acl":  # The first round has left settings.
                self.assertTrue(settings_number(store, bucket))

            held = socket.create_connection(("127.0.0.1", port), 30 * SLOW)
            with held, held.makefile("rb") as reply:
                held.sendall(f"PUT {bucket}?{setting} HTTP/1.1\r\nHost: 127.0.0.1\r\n"
                             f"Expect: 100-continue\r\nContent-Length: {len(body)}\r\n\r\n".encode())
                self.assertIn(b" 100 ", reply.readline() + reply.readline())
                self.expect(self.s3.delete(bucket), 204)
                deleted = settings_number(store, bucket)
                held.sendall(body)
                status = reply.readline()
            if deleted:  # The grant was never stored, so a crash cannot have left it behind.
                self.assertEqual(settings_number(store, bucket), deleted)

            # A native PUT creates the bucket again, without the late setting.
            self.expect(fetch("PUT", master.url + bucket + "/key", b"v", follow=True), 201)
            self.assert_private(bucket)
            self.assert_no_other_settings(bucket)
            self.assertIn(b" 404 ", status)
            self.expect(self.s3.delete(bucket + "/key"), 204)
            self.expect(self.s3.delete(bucket), 204)

    def check_leftovers(self, master, bucket):
        """A master has crashed after it stored settings for a deleted bucket."""
        leftover = json.dumps({"policy": policy(bucket).decode()}).encode()
        self.expect(fetch("PUT", master.url + "/admin/settings" + bucket, leftover), 204)
        self.ok(self.s3.put(bucket))
        self.assert_private(bucket)

        # CreateBucket does not remove the policy of a bucket that exists.
        self.expect(self.s3.put(bucket, policy(bucket), policy=""), 204)
        self.ok(self.s3.put(bucket))
        self.assertEqual(self.s3.get(bucket, policy="").body, policy(bucket))

    def check_incomplete_deletion(self, store, bucket):
        """A master has crashed before the last step of a DeleteBucket that a PutBucketPolicy overlapped."""
        leftover = json.dumps({"policy": policy(bucket).decode()}).encode()
        listed = f"<Name>{bucket[1:]}</Name>".encode()
        self.expect(fetch("PUT", store.master.url + "/admin/settings" + bucket, leftover), 204)
        # The leftover policy keeps the bucket visible, but the bucket accepts no further setting.
        self.ok(self.s3.head(bucket))
        self.assertEqual(self.ok(self.s3.get("/")).body.count(listed), 1)
        self.assert_s3_error(self.s3.put(bucket, OTHER_SETTINGS["versioning"], versioning=""), 404, "NoSuchBucket")
        self.assertEqual(self.s3.get(bucket, policy="").body, policy(bucket))

        self.expect(self.s3.delete(bucket), 204)
        self.expect(self.s3.head(bucket), 404)
        self.assertNotIn(listed, self.ok(self.s3.get("/")).body)
        # A repeated deletion also stops the requests that found the bucket before the first one.
        before = settings_number(store, bucket)
        self.assert_s3_error(self.s3.delete(bucket), 404, "NoSuchBucket")
        self.assertGreater(settings_number(store, bucket), before)
        self.expect(fetch("PUT", store.master.url + bucket + "/key", b"v", follow=True), 201)
        self.assert_private(bucket)

    def check_conditions(self, endpoints, bucket):
        def put(prefix, name, value, s3=self.s3):
            return s3.request("PUT", bucket, policy(bucket, prefix), {name: value}, policy="").status

        def delete(name, value):
            return self.s3.request("DELETE", bucket, None, {name: value}, policy="").status

        def etag():
            return self.ok(self.s3.get(bucket, policy="")).headers["etag"]

        # The bucket has no policy at first.
        self.ok(self.s3.put(bucket))
        self.assertEqual(put("a", "If-Match", "*"), 412)
        self.assertEqual(delete("If-Match", "*"), 412)
        self.assertEqual(delete("If-None-Match", "*"), 204)
        self.assertEqual(put("a", "If-None-Match", "*"), 204)

        # Now it has one, whose ETag is its MD5.
        self.assertEqual(put("b", "If-None-Match", "*"), 412)
        self.assertEqual(delete("If-None-Match", "*"), 412)
        first = etag()
        self.assertEqual(first, f'"{hashlib.md5(policy(bucket, "a")).hexdigest()}"')

        def replace_first(number):
            return put(str(number), "If-Match", first, endpoints[number % len(endpoints)])

        def replace_any(number):
            return endpoints[number % len(endpoints)].put(bucket, policy(bucket, str(number)),
                                                          policy="").status

        with ThreadPoolExecutor(6) as pool:
            # Of several requests with the same condition, exactly one succeeds.
            statuses = list(pool.map(replace_first, range(6)))
            self.assertEqual(sorted(statuses), [204] + [412] * 5)
            self.assertEqual(self.s3.get(bucket, policy="").body, policy(bucket, str(statuses.index(204))))

            # Requests without a condition all succeed, although they overtake each other.
            self.assertEqual(list(pool.map(replace_any, range(12))), [204] * 12)

        self.assertEqual(delete("If-Match", first), 412)
        self.assertEqual(delete("If-Match", etag()), 204)
        self.assert_no_policy(self.s3, bucket)

    def check_removals_overtake(self, store, bucket):
        """Replays the last step of a creation after a removal that has found nothing to remove."""
        def number():
            return settings_number(store, bucket)

        def store_if(expected, **settings):
            body = json.dumps({"number": expected, "conditional": True, **settings}).encode()
            return fetch("PUT", store.master.url + "/admin/settings" + bucket, body)

        # This advances the number from 0, because a removal advances only a number that is not 0.
        self.expect(store_if(0), 204)
        # The removal is first a DeleteBucketPolicy, and then a DeleteBucket.
        for query in {"policy": ""}, {}:
            self.ok(self.s3.put(bucket))
            before = number()
            self.expect(self.s3.delete(bucket, **query), 204)
            self.ok(self.s3.put(bucket))
            self.expect(store_if(before, policy=policy(bucket).decode()), 400)
            self.assert_private(bucket)
        self.expect(store_if(number(), policy=policy(bucket).decode()), 204)

    def assert_no_other_settings(self, bucket):
        self.assertNotIn(b"Enabled", self.ok(self.s3.get(bucket, versioning="")).body)
        self.expect(self.s3.get(bucket, lifecycle=""), 404)

    def assert_private(self, bucket):
        self.assert_no_policy(self.s3, bucket)
        self.assertNotIn(b"AllUsers", self.ok(self.s3.get(bucket, acl="")).body)


class OneMaster(CreationTest):
    def test_a_deleted_bucket_gets_no_grants(self):
        self.check_late_grants(self.start_s3_store(volumes=1), "/photos")

    def test_no_setting_outlives_a_simultaneous_deletion(self):
        self.start_s3_store(volumes=1)
        with ThreadPoolExecutor() as pool:
            for step, (setting, body) in enumerate(list(OTHER_SETTINGS.items()) * 20):
                self.ok(self.s3.put("/photos"))
                self.assert_no_other_settings("/photos")
                change = pool.submit(self.s3.put, "/photos", body, **{setting: ""})
                time.sleep(step / 4000)  # Each step tries another overlap.
                self.expect(self.s3.delete("/photos"), 204)
                self.expect(change.result(), 200, 404)

    def test_a_created_bucket_keeps_its_lock_beside_a_deletion(self):
        self.start_s3_store(volumes=1)
        lock = {"x-amz-bucket-object-lock-enabled": "true"}
        with ThreadPoolExecutor() as pool:
            for step in range(40):
                deletion = pool.submit(self.s3.delete, "/photos")
                time.sleep(step / 20000)  # Each step tries another overlap.
                created = self.expect(self.s3.request("PUT", "/photos", b"", lock), 200, 404, 409).status
                self.expect(deletion.result(), 204, 404)
                if created == 200 and self.s3.head("/photos").status == 200:
                    self.ok(self.s3.get("/photos", object_lock=""))
                self.expect(self.s3.delete("/photos"), 204, 404)

    def test_a_repeated_deletion_removes_all_leftovers(self):
        store = self.start_s3_store(volumes=1)
        for setting, body in OTHER_SETTINGS.items():
            body = body.decode().replace("<Rule>", "<Rule><ID>a</ID>")
            leftover = json.dumps({setting: body}).encode()
            self.expect(fetch("PUT", store.master.url + "/admin/settings/photos", leftover), 204)
            # Leftover lifecycle rules keep a bucket visible, but leftover versioning does not.
            self.expect(self.s3.delete("/photos"), 204 if setting == "lifecycle" else 404)
            self.ok(self.s3.put("/photos"))
            self.assert_no_other_settings("/photos")
            self.expect(self.s3.delete("/photos"), 204)

    def test_a_bucket_is_visible_while_its_policy_is_in_force(self):
        self.check_incomplete_deletion(self.start_s3_store(volumes=1), "/photos")

    def test_a_policy_can_be_changed_on_condition(self):
        self.start_s3_store(volumes=1)
        self.check_conditions([self.s3], "/photos")

    def test_a_new_bucket_inherits_no_policy(self):
        self.check_leftovers(self.start_s3_store(volumes=1).master, "/photos")

    def test_a_removal_stops_a_creation_in_progress(self):
        self.check_removals_overtake(self.start_s3_store(volumes=1), "/photos")

    def test_only_a_missing_bucket_gets_the_policy(self):
        store = self.start_s3_store(volumes=1)
        self.check_only_a_missing_bucket_is_opened(self.s3, "/photos")
        self.check_one_winner([self.s3], "/contested")
        # A bucket that a native PUT has created implicitly exists too.
        self.expect(fetch("PUT", store.master.url + "/native/key", b"v", follow=True), 201)
        self.assert_s3_error(create_with_policy(self.s3, "/native"), *EXISTS)
        self.assert_no_policy(self.s3, "/native")

    def test_both_permissions_are_needed(self):
        secret = Secret().options
        store = self.start_s3_store("--credentials", file_with("%s %s keys\n" % ROOT), *secret,
                                    volume_options=secret, account=ROOT, volumes=1)

        def run_key(*args, **options):
            root_key = {"LARDER_ACCESS_KEY": ROOT[0], "LARDER_SECRET_KEY": ROOT[1]}
            return store.run_larder("key", *args, variables=root_key, **options)

        for name, actions, status in (("creator", ["s3:CreateBucket"], 403),
                                      ("opener", ["s3:PutBucketPolicy"], 403),
                                      ("both", ["s3:CreateBucket", "s3:PutBucketPolicy"], 200)):
            statement = {"Effect": "Allow", "Action": actions, "Resource": "arn:aws:s3:::*"}
            run_key("policy", "set", name, "-",
                    data=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
            run_key("add", name, "--import-secret", "-", "--policy", name, data=ANN[1])
            self.expect(create_with_policy(endpoint_of(store.master, account=(name, ANN[1])), "/photos"),
                        status)
            self.expect(self.s3.head("/photos"), 200 if status == 200 else 404)

    def test_a_refused_request_creates_nothing(self):
        store = self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        # ANN may write only below /home/ann/, READER may only read, and None is anonymous.
        for account in ANN, READER, None:
            self.assert_s3_error(create_with_policy(endpoint_of(store.master, account=account), "/home"), 403,
                                 "AccessDenied")
        for body in b"", b"{", policy("/other"):
            self.assert_s3_error(self.s3.put("/home", body, create_with_policy=""), 400, "MalformedPolicy")
        self.expect(self.s3.head("/home"), 404)
        self.assert_s3_error(create_with_policy(self.s3, "/a_b"), 400, "InvalidBucketName")


class Sharded(CreationTest, ShardsTest):
    def test_every_shard_creates_buckets(self):
        store = self.new_store(**with_endpoint(volumes=1))
        self.use_new_bucket(store.master)
        second = store.join(["--s3", str(free_port())])
        endpoints = [self.s3, endpoint_of(second)]
        # `shard` stores the settings of the buckets in `names`, and `other` is the other shard's master.
        for shard, other in (1, second), (2, store.master):
            names = (name for name in map("/new-{}".format, range(999))
                     if owner(SETTINGS_KEY + name, [1, 2]) == shard)
            for s3 in endpoints:
                self.check_only_a_missing_bucket_is_opened(s3, next(names))
            self.check_late_grants(store, next(names))
            self.check_incomplete_deletion(store, next(names))
            self.check_conditions(endpoints, next(names))
            self.check_leftovers(store.master, next(names))
            self.check_removals_overtake(store, next(names))
            bucket = next(names)
            self.check_one_winner(endpoints, bucket)

            # This is the second step of a creation that a change of the policy has overtaken.
            late = json.dumps({"number": 0, "conditional": True, "policy": policy(bucket).decode()})
            response = self.expect(fetch("PUT", other.url + "/admin/settings" + bucket, late.encode()), 400)
            self.assertEqual(json.loads(response.body)["code"], "PreconditionFailed")
            self.assertNotEqual(self.ok(self.s3.get(bucket, policy="")).body, policy(bucket))

        # No bucket is created while a shard is down.
        second.stop()
        wait_for_log(store.master, "event=down")
        self.expect(create_with_policy(self.s3, "/later"), 503)
        second.start()
        wait_for("the bucket to be created", lambda: create_with_policy(self.s3, "/later").status == 200)

    def test_a_shard_of_1_3_0_still_stores_policies(self):
        store = self.new_store(**with_endpoint(volumes=1))
        self.use_new_bucket(store.master)
        second = store.join(["--s3", str(free_port())])
        second.stop()
        second.argv[0] = f"{build_release(RELEASE_1_3)}/larder-master"
        second.start()

        # The old shard is the one that stores this bucket's settings.
        bucket = next(name for name in map("/old-{}".format, range(999))
                      if owner(SETTINGS_KEY + name, [1, 2]) == 2)
        wait_for("both shards to serve", lambda: self.s3.put(bucket).status == 200)
        wait_for("the policy to be stored",
                 lambda: self.s3.put(bucket, policy(bucket), policy="").status == 204)

        # That shard cannot honour a condition.
        self.expect(self.s3.request("PUT", bucket, policy(bucket, "a"), {"If-Match": "*"}, policy=""), 503)
        self.assertEqual(self.s3.get(bucket, policy="").body, policy(bucket))

        # The policy ends with the bucket.
        self.expect(self.s3.delete(bucket), 204)
        self.ok(self.s3.put(bucket))
        self.assert_private(bucket)


class Followers(CreationTest, MastersTest):
    def delete_bucket(self, s3, bucket):
        """Up to a second after its election, a leader cancels the deletions that are in progress. It then
        refuses to delete the bucket until it has undone the cancelled deletion."""
        def says(reason):
            return response.status == 503 and reason.encode() in response.body

        def is_undone():
            nonlocal response
            response = s3.delete(bucket)
            return not says("another request is deleting the bucket. Try again")

        response = s3.delete(bucket)
        if says("the deletion took too long, or a master has restarted. Try again"):
            wait_for("the cancelled deletion is undone", is_undone, every=0.1)
        self.expect(response, 204)

    def test_a_follower_passes_the_request_on(self):
        store = self.new_masters(masters=2, volumes=1)
        for master in store.masters:
            master.stop()
            master.argv += ["--s3", str(free_port())]
        store.start_master()
        self.use_new_bucket(store.writer())
        follower = store.followers()[0]
        self.check_only_a_missing_bucket_is_opened(endpoint_of(follower), "/photos")
        self.ok(fetch("PUT", follower.url + "/admin/buckets/logs?create-with-policy", policy("/logs"),
                      follow=True))
        self.assertEqual(self.s3.get("/logs", policy="").body, policy("/logs"))


class Supervisor(ServerTest):
    """`larder server` creates the buckets in LARDER_BUCKETS. Its only disk is the directory "a"."""

    def assert_starts_private(self, store, reason):
        store.await_output("its permission is not applied, because " + reason)
        store.await_banner()
        # The file `pending` exists until `larder server` has dealt with the buckets that it must create.
        wait_for("the start is complete", lambda: not (store / "a/pending").exists())
        self.expect(store.s3().request("HEAD", "/photos"), 200)
        self.expect(fetch("GET", store.settings["s3"] + "/photos"), 403)

    def test_a_retry_does_not_open_the_bucket(self):
        def folders():
            return set((model / "a/volume").glob("[0-9a-f][0-9a-f]/[0-9a-f][0-9a-f]"))

        # Another store shows in which folder the bucket's settings will be.
        model, store = self.local_machine(), self.local_machine()
        model.start("a", env=ROOT_KEY)
        self.expect(model.s3().request("PUT", "/photos"), 200)
        before = folders()
        self.expect(model.s3().request("PUT", "/photos", policy("/photos"), policy=""), 204)
        (folder,) = folders() - before
        model.stop()

        # A file in place of the folder of the bucket's settings keeps the policy from being stored.
        store.start("a", env=ROOT_KEY)
        store.stop()
        obstacle = store / folder.relative_to(model.top)
        obstacle.parent.mkdir(exist_ok=True)
        obstacle.touch()
        store.launch("a", env=[*ROOT_KEY, "LARDER_BUCKETS=photos:public"])
        self.assert_starts_private(store, "an earlier attempt has failed")

    def test_a_master_of_1_3_0_leaves_the_bucket_private(self):
        earlier, store = build_release(RELEASE_1_3), self.local_machine()
        store.program = earlier + "/larder"  # A new store would give the old master --client-keys.
        store.env = ROOT_KEY
        store.run("a", "--setup-only")
        # The current `larder server` runs the old master and volume server, which lie beside it.
        store.program = shutil.copy(LARDER, store.root)
        for name in "larder-master", "larder-volume":
            (store.root / name).symlink_to(f"{earlier}/{name}")
        store.launch("a", env=[*ROOT_KEY, "LARDER_BUCKETS=photos:public"])
        self.assert_starts_private(store, "a master is too old")
