"""PUT /BUCKET?create-with-policy gives its policy only to the bucket that it creates.

`larder server --buckets` sends that request. The file also tests that no setting outlives its bucket, and
that If-Match and If-None-Match apply to a policy.

A bucket's settings are stored together, with a serial number that each change advances. A conditional change
is refused unless that number is still the expected one. "Leftovers" are the settings of a bucket that no
longer exists. The tests plant them with PUT /admin/settings/BUCKET, the route through which shards pass
changes to each other.

start_s3_store() and use_new_bucket() point the S3 client `self.s3` at a master. A keyword argument of a
request is a query parameter, so policy="" sends ?policy. A bucket is named by its path, such as "/photos".
"""
import hashlib
import json
import re
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import cycle, islice
from pathlib import Path

from access import Secret, file_with
from harness import SLOW, fetch, free_port
from masters import MastersTest
from s3 import S3Test, endpoint_of, files_of, with_endpoint
from s3_stores import ANN, READER, ROOT, credentials
from shards import ShardsTest, owner
from supervised import ServerTest
from waiting import wait_for, wait_for_log

ROOT_KEY = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=root-password"]
SETTINGS_KEY = "/admin/s3/c"  # A bucket's settings are an object whose key is this plus the bucket's path.
SHARD_NUMBERS = [1, 2]  # The first master of a store is shard 1, and the master that joins it is shard 2.
PUBLIC_ACL = (b'<AccessControlPolicy><AccessControlList><Grant><Grantee xsi:type="Group" '
              b'xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">'
              b"<URI>http://acs.amazonaws.com/groups/global/AllUsers</URI></Grantee>"
              b"<Permission>READ</Permission></Grant></AccessControlList></AccessControlPolicy>")

VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
LIFECYCLE = (b"<LifecycleConfiguration><Rule><Filter/><Status>Enabled</Status>"
             b"<Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>")
RIVALS = 6  # This many requests compete for one change.


def policy(bucket, prefix=""):
    """Returns a policy that lets everyone read below the prefix. Prefixes tell policies apart."""
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
                 "Resource": f"arn:aws:s3:::{bucket.removeprefix('/')}/{prefix}*"}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()


def settings_number(store, bucket):
    """Returns the highest serial number in the files of the bucket's settings, or 0 if there are none."""
    numbers = [0]
    for path in files_of(store, SETTINGS_KEY + bucket):
        with suppress(FileNotFoundError):  # An overwritten file is deleted in the background.
            found = re.search(rb'"number": ?(\d+)', Path(path).read_bytes())
            numbers.append(int(found[1]))
    return max(numbers)


def create_with_policy(s3, bucket, prefix=""):
    return s3.put(bucket, policy(bucket, prefix), create_with_policy="")


def plant_settings(master, bucket, **members):
    """Sends a change of settings as another shard would, and returns the response."""
    return fetch("PUT", master.url + "/admin/settings" + bucket, json.dumps(members).encode())


def plant_policy_if(master, bucket, expected_number):
    """Sends the last step of a creation with a policy, which is a conditional change."""
    return plant_settings(master, bucket, number=expected_number, conditional=True,
                          policy=policy(bucket).decode())


def send_at_once(request, endpoints, count):
    """Calls request(s3, prefix) in parallel, with the endpoints in turn, and with a new prefix each time.

    Returns the status of each response by its prefix.
    """
    with ThreadPoolExecutor(max_workers=RIVALS) as pool:
        futures = {}
        for number, s3 in enumerate(islice(cycle(endpoints), count)):
            futures[str(number)] = pool.submit(request, s3, str(number))
    return {prefix: future.result().status for prefix, future in futures.items()}


def unused_buckets(stem, settings_shard):
    """Yields the paths of buckets whose settings would be stored by the shard with this number."""
    for number in range(999):
        bucket = f"{stem}-{number}"
        if owner(SETTINGS_KEY + bucket, SHARD_NUMBERS) == settings_shard:
            yield bucket


class CreationTest(S3Test):
    """The check_ methods are scenarios that run on several kinds of store. Each needs an unused bucket."""

    def assert_policy(self, s3, bucket, expected):
        self.assertEqual(self.ok(s3.get(bucket, policy="")).body, expected)

    def assert_no_policy(self, s3, bucket):
        self.assert_s3_error(s3.get(bucket, policy=""), 404, "NoSuchBucketPolicy")

    def assert_private(self, bucket):
        self.assert_no_policy(self.s3, bucket)
        self.assertNotIn(b"AllUsers", self.ok(self.s3.get(bucket, acl="")).body)

    def assert_no_versioning_or_lifecycle(self, bucket):
        self.assertNotIn(b"Enabled", self.ok(self.s3.get(bucket, versioning="")).body)
        self.expect(self.s3.get(bucket, lifecycle=""), 404)

    def assert_refused_as_existing(self, response):
        self.assert_s3_error(response, 409, "BucketAlreadyOwnedByYou")

    def assert_one_winner(self, statuses, *, success, failure):
        """Checks the result of send_at_once(), and returns the prefix of the successful request."""
        self.assertEqual(sorted(statuses.values()), [success] + [failure] * (RIVALS - 1))
        return next(prefix for prefix, status in statuses.items() if status == success)

    def delete_bucket(self, s3, bucket):
        self.expect(s3.delete(bucket), 204)

    def create_by_native_put(self, master, bucket):
        """Stores the object "key" through the native API, which creates the bucket without CreateBucket."""
        self.expect(fetch("PUT", master.url + bucket + "/key", b"v", follow=True), 201)

    def check_only_a_missing_bucket_gets_the_policy(self, s3, bucket):
        # The request can be repeated.
        for _ in range(2):
            self.ok(create_with_policy(s3, bucket))
            self.assert_policy(s3, bucket, policy(bucket))

        # It is refused after the policy was changed.
        self.expect(s3.put(bucket, policy(bucket, "a/"), policy=""), 204)
        self.assert_refused_as_existing(create_with_policy(s3, bucket))
        self.assert_policy(s3, bucket, policy(bucket, "a/"))

        # It is refused after the policy was removed.
        self.expect(s3.delete(bucket, policy=""), 204)
        self.assert_refused_as_existing(create_with_policy(s3, bucket))
        self.assert_no_policy(s3, bucket)

        # It works for a name that was used before, whose settings no longer have the number 0.
        self.delete_bucket(s3, bucket)
        self.ok(create_with_policy(s3, bucket))

        # It is refused if a plain CreateBucket has reused the name.
        self.delete_bucket(s3, bucket)
        self.ok(s3.put(bucket))
        self.assert_refused_as_existing(create_with_policy(s3, bucket))
        self.assert_no_policy(s3, bucket)

    def check_one_simultaneous_creation_wins(self, endpoints, bucket):
        statuses = send_at_once(lambda s3, prefix: create_with_policy(s3, bucket, prefix), endpoints, RIVALS)

        winning_prefix = self.assert_one_winner(statuses, success=200, failure=409)
        self.assert_policy(endpoints[0], bucket, policy(bucket, winning_prefix))

    def check_a_deleted_bucket_gets_no_late_setting(self, store, bucket):
        """A DeleteBucket overtakes a request that has found the bucket, and waits for its body."""
        port = endpoint_of(store.master).port
        documents = {"policy": policy(bucket), "acl": PUBLIC_ACL, "versioning": VERSIONING,
                     "lifecycle": LIFECYCLE}
        for setting, body in documents.items():
            self.ok(self.s3.put(bucket))
            if setting == "acl":  # The first round has left settings, so the numbers below are compared.
                self.assertGreater(settings_number(store, bucket), 0)

            connection = socket.create_connection(("127.0.0.1", port), timeout=30 * SLOW)
            with connection, connection.makefile("rb") as responses:
                connection.sendall(f"PUT {bucket}?{setting} HTTP/1.1\r\nHost: 127.0.0.1\r\n"
                                   f"Expect: 100-continue\r\nContent-Length: {len(body)}\r\n\r\n".encode())
                self.assertIn(b" 100 ", responses.readline())
                responses.readline()  # An empty line ends the interim response.

                self.expect(self.s3.delete(bucket), 204)
                number_after_deletion = settings_number(store, bucket)

                connection.sendall(body)
                self.assertIn(b" 404 ", responses.readline())

            # The setting was never stored, so a crash cannot have left it behind.
            if number_after_deletion > 0:
                self.assertEqual(settings_number(store, bucket), number_after_deletion)

            self.create_by_native_put(store.master, bucket)
            self.assert_private(bucket)
            self.assert_no_versioning_or_lifecycle(bucket)

            self.expect(self.s3.delete(bucket + "/key"), 204)
            self.expect(self.s3.delete(bucket), 204)

    def check_a_new_bucket_inherits_no_policy(self, master, bucket):
        """A master has crashed after it stored settings for a deleted bucket."""
        self.expect(plant_settings(master, bucket, policy=policy(bucket).decode()), 204)
        self.ok(self.s3.put(bucket))
        self.assert_private(bucket)

        # CreateBucket does not remove the policy of a bucket that exists.
        self.expect(self.s3.put(bucket, policy(bucket), policy=""), 204)
        self.ok(self.s3.put(bucket))
        self.assert_policy(self.s3, bucket, policy(bucket))

    def check_an_incomplete_deletion_can_be_repeated(self, store, bucket):
        """A master has crashed before the last step of a DeleteBucket that a PutBucketPolicy overlapped."""
        listing_entry = f"<Name>{bucket.removeprefix('/')}</Name>".encode()
        self.expect(plant_settings(store.master, bucket, policy=policy(bucket).decode()), 204)

        # The leftover policy keeps the bucket visible, but the bucket accepts no further setting.
        self.ok(self.s3.head(bucket))
        self.assertEqual(self.ok(self.s3.get("/")).body.count(listing_entry), 1)
        self.assert_s3_error(self.s3.put(bucket, VERSIONING, versioning=""), 404, "NoSuchBucket")
        self.assert_policy(self.s3, bucket, policy(bucket))

        self.expect(self.s3.delete(bucket), 204)
        self.expect(self.s3.head(bucket), 404)
        self.assertNotIn(listing_entry, self.ok(self.s3.get("/")).body)

        # A further deletion advances the number, which stops the requests that have found the bucket earlier.
        before = settings_number(store, bucket)
        self.assert_s3_error(self.s3.delete(bucket), 404, "NoSuchBucket")
        self.assertGreater(settings_number(store, bucket), before)

        self.create_by_native_put(store.master, bucket)
        self.assert_private(bucket)

    def check_conditions_apply_to_the_policy(self, endpoints, bucket):
        def put_policy(s3, prefix, headers=None):
            return s3.request("PUT", bucket, policy(bucket, prefix), headers, policy="")

        def delete_policy(headers):
            return self.s3.request("DELETE", bucket, None, headers, policy="")

        def current_etag():
            return self.ok(self.s3.get(bucket, policy="")).headers["etag"]

        # The bucket has no policy at first.
        self.ok(self.s3.put(bucket))
        self.expect(put_policy(self.s3, "a", {"If-Match": "*"}), 412)
        self.expect(delete_policy({"If-Match": "*"}), 412)
        self.expect(delete_policy({"If-None-Match": "*"}), 204)
        self.expect(put_policy(self.s3, "a", {"If-None-Match": "*"}), 204)

        # Now it has a policy, whose ETag is its MD5.
        self.expect(put_policy(self.s3, "b", {"If-None-Match": "*"}), 412)
        self.expect(delete_policy({"If-None-Match": "*"}), 412)
        first_etag = current_etag()
        policy_md5 = hashlib.md5(policy(bucket, "a")).hexdigest()
        self.assertEqual(first_etag, f'"{policy_md5}"')

        # Of several requests with the same condition, exactly one succeeds.
        if_first = {"If-Match": first_etag}
        statuses = send_at_once(lambda s3, prefix: put_policy(s3, prefix, if_first), endpoints, RIVALS)
        winning_prefix = self.assert_one_winner(statuses, success=204, failure=412)
        self.assert_policy(self.s3, bucket, policy(bucket, winning_prefix))

        # Requests without a condition all succeed, although they overtake each other.
        statuses = send_at_once(put_policy, endpoints, 2 * RIVALS)
        self.assertEqual(set(statuses.values()), {204})

        # A deletion needs the current ETag.
        self.expect(delete_policy(if_first), 412)
        self.expect(delete_policy({"If-Match": current_etag()}), 204)
        self.assert_no_policy(self.s3, bucket)

    def check_a_removal_stops_a_creation_in_progress(self, store, bucket):
        """Replays the last step of a creation after a removal that has found nothing to remove."""
        # This advances the number from 0, because a removal advances only a number that is not 0.
        self.expect(plant_settings(store.master, bucket, number=0, conditional=True), 204)

        delete_bucket_policy = {"policy": ""}
        delete_bucket = {}
        for removal_query in delete_bucket_policy, delete_bucket:
            self.ok(self.s3.put(bucket))
            number_before_removal = settings_number(store, bucket)
            self.expect(self.s3.delete(bucket, **removal_query), 204)
            self.ok(self.s3.put(bucket))

            self.expect(plant_policy_if(store.master, bucket, number_before_removal), 400)
            self.assert_private(bucket)

        # Only the outdated number has caused the refusals.
        self.expect(plant_policy_if(store.master, bucket, settings_number(store, bucket)), 204)


class OneMaster(CreationTest):
    def test_a_deleted_bucket_gets_no_grants(self):
        store = self.start_s3_store(volumes=1)
        self.check_a_deleted_bucket_gets_no_late_setting(store, "/photos")

    def test_no_setting_outlives_a_simultaneous_deletion(self):
        self.start_s3_store(volumes=1)
        changes = [("versioning", VERSIONING), ("lifecycle", LIFECYCLE)] * 20

        with ThreadPoolExecutor() as pool:
            for step, (setting, body) in enumerate(changes):
                # The new bucket has nothing from the previous step.
                self.ok(self.s3.put("/photos"))
                self.assert_no_versioning_or_lifecycle("/photos")

                change = pool.submit(self.s3.put, "/photos", body, **{setting: ""})
                time.sleep(step * 0.000_25)  # Each step tries another overlap, of up to 10 ms.
                self.expect(self.s3.delete("/photos"), 204)
                self.expect(change.result(), 200, 404)

    def test_a_created_bucket_keeps_its_lock_beside_a_deletion(self):
        self.start_s3_store(volumes=1)
        with_lock = {"x-amz-bucket-object-lock-enabled": "true"}

        with ThreadPoolExecutor() as pool:
            for step in range(40):
                deletion = pool.submit(self.s3.delete, "/photos")
                time.sleep(step * 0.000_05)  # Each step tries another overlap, of up to 2 ms.
                creation = self.s3.request("PUT", "/photos", b"", with_lock)
                self.expect(creation, 200, 404, 409)
                self.expect(deletion.result(), 204, 404)

                # Either request may win, but a bucket that was created and still exists must have its lock.
                if creation.status == 200 and self.s3.head("/photos").status == 200:
                    self.ok(self.s3.get("/photos", object_lock=""))
                self.expect(self.s3.delete("/photos"), 204, 404)

    def test_a_repeated_deletion_removes_all_leftovers(self):
        store = self.start_s3_store(volumes=1)

        # Leftover versioning does not keep a bucket visible, but the deletion removes it all the same.
        self.expect(plant_settings(store.master, "/photos", versioning=VERSIONING.decode()), 204)
        self.expect(self.s3.delete("/photos"), 404)
        self.ok(self.s3.put("/photos"))
        self.assert_no_versioning_or_lifecycle("/photos")
        self.expect(self.s3.delete("/photos"), 204)

        # Leftover lifecycle rules keep a bucket visible.
        rule_with_id = LIFECYCLE.decode().replace("<Rule>", "<Rule><ID>a</ID>")
        self.expect(plant_settings(store.master, "/photos", lifecycle=rule_with_id), 204)
        self.expect(self.s3.delete("/photos"), 204)
        self.ok(self.s3.put("/photos"))
        self.assert_no_versioning_or_lifecycle("/photos")
        self.expect(self.s3.delete("/photos"), 204)

    def test_a_bucket_is_visible_while_its_policy_is_in_force(self):
        store = self.start_s3_store(volumes=1)
        self.check_an_incomplete_deletion_can_be_repeated(store, "/photos")

    def test_a_policy_can_be_changed_on_condition(self):
        self.start_s3_store(volumes=1)
        self.check_conditions_apply_to_the_policy([self.s3], "/photos")

    def test_a_new_bucket_inherits_no_policy(self):
        store = self.start_s3_store(volumes=1)
        self.check_a_new_bucket_inherits_no_policy(store.master, "/photos")

    def test_a_removal_stops_a_creation_in_progress(self):
        store = self.start_s3_store(volumes=1)
        self.check_a_removal_stops_a_creation_in_progress(store, "/photos")

    def test_only_a_missing_bucket_gets_the_policy(self):
        self.start_s3_store(volumes=1)
        self.check_only_a_missing_bucket_gets_the_policy(self.s3, "/photos")

    def test_one_of_several_simultaneous_creations_wins(self):
        self.start_s3_store(volumes=1)
        self.check_one_simultaneous_creation_wins([self.s3], "/contested")

    def test_a_bucket_that_a_native_put_has_created_gets_no_policy(self):
        store = self.start_s3_store(volumes=1)
        self.create_by_native_put(store.master, "/native")

        self.assert_refused_as_existing(create_with_policy(self.s3, "/native"))

        self.assert_no_policy(self.s3, "/native")

    def test_both_permissions_are_needed(self):
        cluster_secret = Secret().options
        root_name, root_secret = ROOT
        store = self.start_s3_store("--credentials", file_with(f"{root_name} {root_secret} keys\n"),
                                    *cluster_secret, volume_options=cluster_secret, account=ROOT, volumes=1)

        def add_client(name, actions):
            """Adds an access key whose policy allows only these actions, and returns its client."""
            as_root = {"LARDER_ACCESS_KEY": root_name, "LARDER_SECRET_KEY": root_secret}
            _, secret_key = ANN
            statement = {"Effect": "Allow", "Action": actions, "Resource": "arn:aws:s3:::*"}
            document = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
            store.run_larder("key", "policy", "set", name, "-", data=document, variables=as_root)
            store.run_larder("key", "add", name, "--import-secret", "-", "--policy", name, data=secret_key,
                             variables=as_root)
            return endpoint_of(store.master, account=(name, secret_key))

        creator = add_client("creator", ["s3:CreateBucket"])
        self.expect(create_with_policy(creator, "/photos"), 403)
        self.expect(self.s3.head("/photos"), 404)

        policy_setter = add_client("opener", ["s3:PutBucketPolicy"])
        self.expect(create_with_policy(policy_setter, "/photos"), 403)
        self.expect(self.s3.head("/photos"), 404)

        both = add_client("both", ["s3:CreateBucket", "s3:PutBucketPolicy"])
        self.expect(create_with_policy(both, "/photos"), 200)
        self.expect(self.s3.head("/photos"), 200)

    def test_a_request_without_permission_creates_nothing(self):
        store = self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        accounts = {"may write only below /home/ann/": ANN, "may only read": READER, "anonymous": None}

        for name, account in accounts.items():
            with self.subTest(name):
                s3 = endpoint_of(store.master, account=account)
                self.assert_s3_error(create_with_policy(s3, "/home"), 403, "AccessDenied")

        self.expect(self.s3.head("/home"), 404)

    def test_an_invalid_request_creates_nothing(self):
        self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        bodies = {"no policy": b"", "invalid JSON": b"{", "another bucket's policy": policy("/other")}

        for name, body in bodies.items():
            with self.subTest(name):
                response = self.s3.put("/home", body, create_with_policy="")
                self.assert_s3_error(response, 400, "MalformedPolicy")
        self.expect(self.s3.head("/home"), 404)

        self.assert_s3_error(create_with_policy(self.s3, "/a_b"), 400, "InvalidBucketName")


class Sharded(CreationTest, ShardsTest):
    def check_all_scenarios(self, store, endpoints, settings_shard, other_master):
        """Uses buckets whose settings the shard `settings_shard` stores, which is not `other_master`."""
        buckets = unused_buckets("/new", settings_shard)
        for s3 in endpoints:
            self.check_only_a_missing_bucket_gets_the_policy(s3, next(buckets))
        self.check_a_deleted_bucket_gets_no_late_setting(store, next(buckets))
        self.check_an_incomplete_deletion_can_be_repeated(store, next(buckets))
        self.check_conditions_apply_to_the_policy(endpoints, next(buckets))
        self.check_a_new_bucket_inherits_no_policy(store.master, next(buckets))
        self.check_a_removal_stops_a_creation_in_progress(store, next(buckets))
        contested = next(buckets)
        self.check_one_simultaneous_creation_wins(endpoints, contested)

        # The last step of a creation that has lost is refused, even if it arrives at the other shard.
        refusal = self.expect(plant_policy_if(other_master, contested, expected_number=0), 400)
        self.assertEqual(json.loads(refusal.body)["code"], "PreconditionFailed")
        self.assertNotEqual(self.ok(self.s3.get(contested, policy="")).body, policy(contested))

    def test_every_shard_creates_buckets(self):
        store = self.new_store(**with_endpoint(volumes=1))
        self.use_new_bucket(store.master)
        second = store.join(["--s3", str(free_port())])
        endpoints = [self.s3, endpoint_of(second)]

        self.check_all_scenarios(store, endpoints, settings_shard=1, other_master=second)
        self.check_all_scenarios(store, endpoints, settings_shard=2, other_master=store.master)

        # No bucket is created while a shard is down.
        second.stop()
        wait_for_log(store.master, "event=down")
        self.expect(create_with_policy(self.s3, "/later"), 503)
        second.start()
        wait_for("the bucket to be created", lambda: create_with_policy(self.s3, "/later").status == 200)


def is_unavailable_because(response, reason):
    return response.status == 503 and reason.encode() in response.body


class Followers(CreationTest, MastersTest):
    def delete_bucket(self, s3, bucket):
        """Up to a second after its election, a leader cancels the deletions that are in progress. It then
        refuses to delete the bucket until it has undone the cancelled deletion."""
        cancelled = "the deletion took too long, or a master has restarted. Try again"
        not_yet_undone = "another request is deleting the bucket. Try again"

        def retry_deletion():
            nonlocal response
            response = s3.delete(bucket)
            return not is_unavailable_because(response, not_yet_undone)

        response = s3.delete(bucket)
        if is_unavailable_because(response, cancelled):
            wait_for("the cancelled deletion is undone", retry_deletion, every=0.1)
        self.expect(response, 204)

    def test_a_follower_passes_the_request_on(self):
        store = self.new_masters(masters=2, volumes=1)
        for master in store.masters:
            master.stop()
            master.argv += ["--s3", str(free_port())]
        store.start_master()
        self.use_new_bucket(store.writer())
        follower = store.followers()[0]

        self.check_only_a_missing_bucket_gets_the_policy(endpoint_of(follower), "/photos")

        # The request also works through the follower's native API.
        native_url = follower.url + "/admin/buckets/logs?create-with-policy"
        self.ok(fetch("PUT", native_url, policy("/logs"), follow=True))
        self.assert_policy(self.s3, "/logs", policy("/logs"))


class Supervisor(ServerTest):
    """`larder server` creates the buckets in LARDER_BUCKETS. Its only disk is the directory "a"."""

    def assert_starts_private(self, store, reason):
        store.await_output("its permission is not applied, because " + reason)
        store.await_banner()
        # The file `pending` exists until `larder server` has dealt with the buckets that it must create.
        wait_for("the start is complete", lambda: not (store / "a/pending").exists())
        self.expect(store.s3().request("HEAD", "/photos"), 200)
        self.expect(fetch("GET", store.settings["s3"] + "/photos"), 403)

    def find_folder_of_settings(self):
        """Returns the relative path of the folder in which a store keeps the settings of /photos.

        It sets a policy in a separate store, and sees which folder appears on the disk.
        """
        model = self.local_machine()

        def folders():
            return set((model / "a/volume").glob("[0-9a-f][0-9a-f]/[0-9a-f][0-9a-f]"))

        model.start("a", env=ROOT_KEY)
        self.expect(model.s3().request("PUT", "/photos"), 200)
        before = folders()
        self.expect(model.s3().request("PUT", "/photos", policy("/photos"), policy=""), 204)
        [folder] = folders() - before
        model.stop()
        return folder.relative_to(model.top)

    def test_a_retry_after_a_failure_leaves_the_bucket_private(self):
        folder = self.find_folder_of_settings()
        store = self.local_machine()
        store.start("a", env=ROOT_KEY)
        store.stop()

        # A file in place of the folder keeps the policy from being stored.
        obstacle = store / folder
        obstacle.parent.mkdir(exist_ok=True)
        obstacle.touch()

        store.launch("a", env=[*ROOT_KEY, "LARDER_BUCKETS=photos:public"])
        self.assert_starts_private(store, "an earlier attempt has failed")
