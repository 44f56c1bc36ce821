"""Admin clients other than mc are recognized as such, and see only what their access key may see.

MinIO's admin API is at PATH, /minio/admin/v3/, which is also a valid path of objects in a bucket "minio".
call() sends a request with mc's User-Agent. ROOT has the permission "keys", which may manage access keys, and
ADMIN has only "admin".
"""
import json

from access import Secret, file_with
from harness import curl, free_port
from masters import MastersTest
from mc_admin import PATH, call, decrypt, encrypt
from s3 import S3, S3Test
from s3_stores import ANN, ROOT, Guarded, S3Masters
from shards import ShardsTest
from waiting import wait_for

ADMIN = "operator", "the-secret-of-operator"
PYTHON = {"User-Agent": "MinIO (Linux; x86_64) minio-py/7.2.20"}
JAVA = {"User-Agent": "MinIO (Linux; amd64) minio-java/8.5.17"}
ENTITIES = "idp/builtin/policy-entities"
KEYS = "list-access-keys-bulk"


class ClientsTest(S3Test):
    def options(self):
        secret = Secret().options
        file = file_with("%s %s keys\n%s %s admin\n" % (*ROOT, *ADMIN))
        return {"volumes": 1, "master_options": ["--credentials", file, *secret], "volume_options": secret}

    def check_clients_are_told_apart(self):
        # While there is no bucket named "minio", every client reaches the admin API.
        user = encrypt(ROOT[1], json.dumps({"secretKey": ANN[1]}).encode())
        self.ok(self.s3.put(PATH + "add-user", user, accessKey="ann"))
        for agent in (PYTHON, {}):
            policies = self.ok(self.s3.get(PATH + "list-canned-policies", agent))
            self.assertIn("readonly", json.loads(policies.body))
        wait_for("the store is ready", lambda: call(self.s3, "GET", "info").status == 200)

        # Once that bucket exists, the same paths name its objects.
        def decided_response():
            response = self.s3.get(PATH + "info")
            return response.status != 503 and response

        self.ok(self.s3.put("/minio"))
        response = wait_for("the master knows the bucket", decided_response)
        self.assert_s3_error(response, 404, "NoSuchKey")
        for name in ("info", "add-service-account", "list-canned-policies"):
            self.ok(self.s3.put(PATH + name, b"an object"))
            self.assert_object(PATH + name, b"an object")
            upload = self.ok(self.s3.put(PATH + name, b"an object", PYTHON))
            self.assertIn("etag", upload.headers)
            download = self.ok(self.s3.get(PATH + name, PYTHON))
            self.assertEqual(download.body, b"an object")
        self.assert_s3_error(self.s3.delete(PATH + "remove-user", accessKey="ann"), 400, "InvalidRequest")

        # A MinIO SDK still reaches the admin API, because it signs those requests without a region.
        without_region = S3(self.s3.port, ROOT)
        without_region.region = ""
        self.assertEqual(self.ok(without_region.get(PATH + "info")).body, b"an object")
        for agent in (PYTHON, JAVA):
            info = self.ok(without_region.get(PATH + "info", agent))
            self.assertEqual(json.loads(info.body)["mode"], "online")
            self.ok(without_region.put(PATH + "set-user-status", None, agent, accessKey="ann",
                                       status="enabled"))
        self.ok(without_region.delete(PATH + "remove-user", PYTHON, accessKey="ann"))
        self.expect(call(self.s3, "GET", "user-info", accessKey="ann"), 404)

        for name in ("info", "add-service-account", "list-canned-policies"):
            self.expect(self.s3.delete(PATH + name), 204)
        self.expect(self.s3.delete("/minio"), 204)


class OneMaster(ClientsTest):
    def setUp(self):
        options = self.options()
        master_options = [*options.pop("master_options"), "--s3-domain", "s3.example"]
        self.cluster = self.start_s3_store(*master_options, account=ROOT, **options)

    def test_clients_are_told_apart(self):
        self.check_clients_are_told_apart()

    def test_with_the_bucket_in_the_host_the_path_names_an_object(self):
        by_host = S3(self.s3.port, ROOT, host=self.bucket[1:] + ".s3.example")

        self.assert_s3_error(by_host.get(PATH + "info"), 404, "NoSuchKey")

    def test_the_path_names_an_object_if_the_native_api_has_created_the_bucket(self):
        # The native API creates the bucket "minio" just by storing a key in it. mc still reaches the API.
        stored = curl("-u", ":".join(ROOT), "-X", "PUT", "-d", "v", self.cluster.url + PATH + "info")
        self.assertEqual(stored.status, 201)
        self.assert_object(PATH + "info", b"v")
        self.ok(call(self.s3, "PUT", "add-user", {"secretKey": ANN[1]}, accessKey="ann"))
        self.assert_s3_error(S3(self.s3.port, ANN).get(PATH + "info"), 403, "AccessDenied")
        self.ok(self.s3.put(PATH + "add-service-account", b"an object"))
        self.assert_object(PATH + "add-service-account", b"an object")

    def add_bob_and_ann_with_her_service_account_thumbs(self):
        for name in ("bob", "ann"):
            self.ok(call(self.s3, "PUT", "add-user", {"secretKey": ANN[1]}, accessKey=name))
        self.ok(call(self.s3, "PUT", "set-user-or-group-policy", userOrGroup="ann",
                     policyName="readonly,consoleAdmin"))
        self.ok(call(self.s3, "PUT", "add-service-account",
                     {"targetUser": "ann", "accessKey": "thumbs", "secretKey": ANN[1]}))

    def test_the_listings_show_users_policies_and_service_accounts(self):
        self.add_bob_and_ann_with_her_service_account_thumbs()

        def show(command, **query):
            return decrypt(ROOT[1], self.ok(call(self.s3, "GET", command, **query)).body)

        keys = {"serviceAccounts": [{"accessKey": "thumbs", "expiration": "1970-01-01T00:00:00Z"}]}
        self.assertEqual(show(KEYS, all="true", listType="all"),
                         {"ann": keys, "bob": {}, "root": {}, "operator": {}})
        self.assertEqual(show(KEYS, all="true", listType="svcacc-only"), {"ann": keys})
        self.assertEqual(show(KEYS, users="ann", listType="users-only"), {"ann": {}})
        self.assertEqual(show(KEYS, listType="all"), {"root": {}})
        self.assertEqual(show(ENTITIES, user="ann")["userMappings"],
                         [{"user": "ann", "policies": ["consoleAdmin", "readonly"]}])
        self.assertEqual(show(ENTITIES, policy="readonly")["policyMappings"],
                         [{"policy": "readonly", "users": ["ann"]}])
        details = show("info-access-key", accessKey="thumbs")
        self.assertEqual(details["parentUser"], "ann")
        self.assertNotIn(ANN[1], json.dumps(details))

    def test_only_the_keys_permission_shows_the_listings_and_the_admin_permission_shows_info(self):
        self.add_bob_and_ann_with_her_service_account_thumbs()
        listings = [(KEYS, {"all": "true"}), (KEYS, {}), (ENTITIES, {}),
                    ("info-access-key", {"accessKey": "thumbs"})]

        def check(account, status_of_info):
            client = S3(self.s3.port, account)
            self.expect(call(client, "GET", "info", metrics="false"), status_of_info)
            for command, query in listings:
                self.expect(call(client, "GET", command, **query), 403)
                self.expect(client.get(PATH + command, **query), 403)  # This lacks mc's User-Agent.

        check(account=None, status_of_info=403)
        check(account=ADMIN, status_of_info=200)
        check(account=ANN, status_of_info=403)
        check(account=("thumbs", ANN[1]), status_of_info=403)
        check(account=("root", "a-wrong-secret"), status_of_info=403)


class OpenStore(ClientsTest):
    def test_info_follows_readiness(self):
        cluster = self.start_s3_store(volumes=1)
        self.ok(call(self.s3, "GET", "info"))
        cluster.volumes[0].kill()
        wait_for("info fails", lambda: call(self.s3, "GET", "info").status == 503)


class SeveralMasters(ClientsTest, MastersTest):
    cluster_class = S3Masters

    def test_a_follower_tells_clients_apart(self):
        cluster = self.new_masters(masters=2, etcds=1, **self.options())
        self.use_new_bucket(cluster.only_follower(), account=ROOT)
        self.check_clients_are_told_apart()


class SeveralShards(ClientsTest, ShardsTest):
    def test_every_shard_tells_clients_apart(self):
        options = self.options()
        first_options = [*options["master_options"], "--s3", str(free_port())]
        store = self.new_store(Guarded, **{**options, "master_options": first_options})
        second = store.join([*options["master_options"], "--s3", str(free_port())])
        for master in (store.master, second):
            self.use_new_bucket(master, account=ROOT)
            self.check_clients_are_told_apart()
