"""The master's side of a restore: claims to times and ETags, and the limits of the restore's access key.

`self.s3` and `self.native` are clients of the two ports of a store with TLS, and have the root access key.
`restorer` has the access key of `larder offsite token --restore`. claim() makes the header with which an
upload claims a time and an ETag. entry_of() returns a key's newest entry in the backup's listing.
"""
import datetime
import hashlib
from urllib.parse import parse_qsl, unquote

import kinds
from access import Secret, file_with
from backup_requests import account_of, versions
from client_keys import sse_c_headers
from kinds import GOVERNED, OLD_DATE, OLD_MS, PART, Kind, Sample, set_tags, succeeded, tighten_lock
from locks import BYPASS, HOLD, MODE, UNTIL, configuration, versioning
from masters import MastersTest
from offsite_drill import Host, configure, policy, statement, xml
from s3 import b64, delete_document, endpoint_of, texts, with_endpoint
from s3_stores import S3Masters
from shards import ShardsTest
from supervised import Endpoint, ServerTest

CLOSING_POLICY = (b'{"Statement":[{"Sid":"LarderOffsiteRestoreInProgress","Effect":"Deny",'
                  b'"Principal":{"AWS":"*"},"Action":"s3:*","Resource":"*"}]}')
ALL_USERS = xml("URI", "http://acs.amazonaws.com/groups/global/AllUsers")
ETAG = "0123456789abcdef0123456789abcdef-2"
LABEL = "x-amz-meta-larder-encrypted"


def claim(*parts, time_ms=OLD_MS):
    """`parts` is nothing, or an ETag and its runs."""
    return {"x-amz-larder-import": " ".join(["-", str(time_ms), *parts])}


def claim_of(entry):
    """Returns the claim to the time and the ETag that a listed version has."""
    time_ms = entry["headers"].get("Larder-Modified", entry["time"])
    if "Larder-Joined" not in entry["headers"]:
        return claim(time_ms=time_ms)

    etag, _, *runs = entry["headers"]["Larder-Joined"].split()
    return claim(etag, *(runs or ["?"]), time_ms=time_ms)


def legal_hold(status):
    return xml("LegalHold/Status", status).encode()


def acl_document(stored):
    """Translates a stored ACL, such as "OWNER READ:*all FULL_CONTROL:OWNER"."""
    owner, *grants = stored.split()
    listed = ""
    for permission, name in (grant.split(":") for grant in grants):
        kind, grantee = ("Group", ALL_USERS) if name == "*all" else ("CanonicalUser", xml("ID", name))
        listed += xml("Grant", '<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" '
                               f'xsi:type="{kind}">{grantee}</Grantee>' + xml("Permission", permission))

    content = xml("Owner/ID", unquote(owner)) + xml("AccessControlList", listed)
    return xml("AccessControlPolicy", content).encode()


def upload_headers(entry):
    """Returns the headers that bring back a listed version, except for its tags and its ACL."""
    stored = entry["headers"]
    headers = {name: value for name, value in stored.items() if not name.startswith("Larder-")}
    headers |= claim_of(entry) | {"Content-MD5": b64(bytes.fromhex(entry["md5"]))}

    if "Larder-Encrypted" in stored:
        headers[LABEL] = stored["Larder-Encrypted"]
    if "Larder-Legal-Hold" in stored:
        headers[HOLD] = stored["Larder-Legal-Hold"]
    if "Larder-Retention" in stored:
        mode, until_ms = stored["Larder-Retention"].split()
        until = datetime.datetime.fromtimestamp(int(until_ms) / 1000, datetime.timezone.utc)
        headers |= {MODE: mode, UNTIL: until.strftime("%Y-%m-%dT%H:%M:%SZ")}
    return headers


def restore_version(restorer, entry, content):
    key, stored = entry["key"], entry["headers"]
    if entry["marker"]:
        succeeded(restorer.delete(key, {"x-amz-larder-import": "-"}))
        return

    succeeded(restorer.put(key, content, upload_headers(entry)))
    if "Larder-Tags" in stored:
        succeeded(set_tags(restorer, key, dict(parse_qsl(stored["Larder-Tags"]))))
    if "Larder-Acl" in stored:
        succeeded(restorer.put(key, acl_document(stored["Larder-Acl"]), acl=""))


def lasting_facts(entry):
    """Leaves out the version ID, a marker's time, the checksum and the upload's ID."""
    if entry["marker"]:
        return entry["key"], "marker"

    headers = {name: value for name, value in entry["headers"].items()
               if name not in ("Larder-Modified", "Larder-Joined", "Larder-Checksum")}
    return entry["key"], entry["md5"], entry["size"], claim_of(entry), headers


class Store:
    """A store with TLS, and clients with the access keys that `larder offsite` creates."""

    def __init__(self, test):
        self.host = Host(test).start_store()
        self.s3 = self.host.s3
        self.native = self.native_as(self.s3.account)

        job = account_of(self.host.token())
        self.job, self.job_s3 = self.native_as(job), self.host.s3_as(job)

    def native_as(self, account):
        return Endpoint(self.host.server.url, account)

    def restorer(self):
        return self.host.s3_as(account_of(self.host.token("--restore")))

    def entry_of(self, key):
        return next(entry for entry in versions(self.job, key) if entry["key"] == key)


class Claims(ServerTest):
    def setUp(self):
        super().setUp()
        self.store = Store(self)
        self.s3, self.native = self.store.s3, self.store.native

    def test_a_native_upload_keeps_its_time_etag_and_metadata(self):
        headers = {"content-type": "text/plain", "x-amz-meta-colour": "blue"}
        response = self.native.put("/greeting", b"hello", headers | claim(ETAG, "1x3", "1x2"))
        self.expect(response, 201)
        self.assertEqual(response.headers["larder-modified"], str(OLD_MS))
        self.assertRegex(response.headers["larder-joined"], f"^{ETAG} [0-9a-f]{{32}} 1x3 1x2$")

        self.assertEqual(self.store.entry_of("/greeting")["headers"], {
            "Content-Type": "text/plain", "x-amz-meta-colour": "blue", "Larder-Modified": str(OLD_MS),
            "Larder-Joined": response.headers["larder-joined"]})
        read = succeeded(self.native.get("/greeting", relay=""))
        self.assertEqual((read.body, read.headers["last-modified"]), (b"hello", OLD_DATE))

    def test_a_response_does_not_report_a_time_that_was_not_kept(self):
        year_2140_ms = 5364662400000
        response = self.expect(self.native.put("/greeting", b"hello", claim(time_ms=year_2140_ms)), 201)

        self.assertNotIn("larder-modified", response.headers)
        self.assertEqual(self.store.entry_of("/greeting")["headers"], {})

    def test_a_native_claim_is_refused_unless_it_is_valid_and_permitted(self):
        writer = self.store.native_as(self.store.host.add_key("writer", "--permissions", "read,write"))
        self.expect(writer.put("/greeting", b"hello", claim()), 403)
        self.expect(self.store.job.put("/greeting", b"hello", claim()), 403)
        self.expect(self.native.put("/greeting", b"hello", claim(ETAG, "2x3")), 400)

        # Only an upload with a claim may have user metadata, and a copy cannot have a claim.
        self.expect(self.native.put("/original", b"hello"), 201)
        self.expect(self.native.put("/greeting", b"hello", {"x-amz-meta-colour": "blue"}), 501)
        self.expect(self.native.put("/greeting", None, claim(), **{"from": "/original"}), 501)

        self.assertEqual([entry["key"] for entry in versions(self.store.job)], ["/original"])

    def test_an_etag_is_kept_without_the_sizes_of_its_parts(self):
        configure(self.s3, "docs", {})
        succeeded(self.s3.put("/docs/x", b"hello", claim(ETAG, "?")))

        # The object has no stamp, which a later import would take for its own.
        read = succeeded(self.s3.get("/docs/x", {"x-amz-larder-import": "true"}))
        self.assertEqual((read.body, read.headers["etag"]), (b"hello", f'"{ETAG}"'))
        self.assertNotIn("larder-import", read.headers)

    def test_ciphertext_claims_the_plain_sizes_of_its_parts(self):
        configure(self.s3, "unversioned", {})
        admin = self.store.host.s3_as(self.store.host.add_key("admin", "--permissions", "admin,ciphertext"))

        for kind in Kind("joined", [PART, 3]), Kind("imported", [PART, 3], is_imported=True):
            with self.subTest(kind.name):
                sample = Sample(kind, is_encrypted=True)
                sample.store(self.s3)
                etag = self.s3.head(sample.key, sse_c_headers()).headers["etag"]
                entry = self.store.entry_of(sample.key)
                ciphertext = succeeded(self.store.job_s3.get(sample.key)).body
                succeeded(self.s3.delete(sample.key))

                label = {LABEL: entry["headers"]["Larder-Encrypted"]}
                stored_sizes = claim(ETAG, f"1x{PART}", f"1x{len(ciphertext) - PART}")
                self.expect(admin.put(sample.key, ciphertext, label | stored_sizes), 400)
                succeeded(admin.put(sample.key, ciphertext, label | claim_of(entry)))

                last_part = succeeded(self.s3.get(sample.key, sse_c_headers(), partNumber=2))
                self.assertEqual((last_part.body, last_part.headers["etag"]), (sample.parts[1], etag))


class RestoreKey(ServerTest):
    def setUp(self):
        super().setUp()
        self.store = Store(self)
        self.s3, self.restorer = self.store.s3, self.store.restorer()
        self.native_restorer = self.store.native_as(self.restorer.account)

    def create_closed(self, bucket, has_lock):
        succeeded(self.restorer.put(bucket, CLOSING_POLICY, create_with_policy=""))
        if has_lock:
            succeeded(self.restorer.put(bucket, versioning("Enabled"), versioning=""))
            succeeded(self.restorer.put(bucket, configuration(), object_lock=""))

    def assert_cannot_change(self, bucket, name):
        """Checks that the restore can change neither the time, the lock nor the history of an object."""
        key = f"{bucket}/{name}"
        before = versions(self.store.job, key)

        self.expect(self.restorer.put(key, b"x", claim()), 412)
        self.expect(self.restorer.put(key, b"x", claim() | {"If-None-Match": '"other"'}), 412)
        self.expect(self.restorer.put(key, b"x", GOVERNED), 403)
        self.expect(self.restorer.put(key, b"x", {HOLD: "ON"}), 403)
        self.expect(self.restorer.post(key, None, GOVERNED, uploads=""), 403)

        self.expect(tighten_lock(self.restorer, key), 403)
        self.expect(self.restorer.put(key, legal_hold("ON"), legal_hold=""), 403)
        self.expect(set_tags(self.restorer, key, {"a": "1"}), 403)
        self.expect(self.restorer.put(key, acl_document("owner READ:*all"), acl=""), 403)

        self.expect(self.restorer.delete(key, {"x-amz-larder-import": "-"}), 403)
        self.expect(self.restorer.delete(key, versionId=before[0]["version"]), 403)
        self.expect(self.native_restorer.delete(key), 403)
        document = delete_document([name])
        digest = {"Content-MD5": b64(hashlib.md5(document).digest())}
        deleted = self.restorer.post(bucket, document, digest, delete="")
        self.assertEqual(texts(deleted, "Error/Code"), ["AccessDenied"])

        # Nor can it close the bucket, which would give it those rights.
        self.expect(self.restorer.put(bucket, CLOSING_POLICY, policy=""), 403)
        self.expect(self.restorer.put(bucket, CLOSING_POLICY, create_with_policy=""), 409)
        self.assertEqual(versions(self.store.job, key), before)

    def test_every_kind_of_object_comes_back_into_closed_buckets(self):
        original = Store(self)
        kinds.create_buckets(original.s3)
        for sample in kinds.samples_of(kinds.SMALL_KINDS):
            sample.store(original.s3)
        entries = versions(original.job)

        self.create_closed(kinds.UNVERSIONED, has_lock=False)
        self.create_closed(kinds.VERSIONED, has_lock=True)
        for entry in reversed(entries):
            response = original.job_s3.get(entry["key"], versionId=entry["version"])
            restore_version(self.restorer, entry, response.body)

        # A repeated restore can see which versions have arrived.
        listing = succeeded(self.restorer.get(kinds.VERSIONED, versions=""))
        self.assertEqual(len(texts(listing, "DeleteMarker/Key")), 2)

        for bucket in kinds.BUCKETS:
            succeeded(self.restorer.delete(bucket, policy=""))
        restored = versions(self.store.job)
        self.assertEqual(list(map(lasting_facts, restored)), list(map(lasting_facts, entries)))

        # The rights end when the bucket is opened.
        self.assert_cannot_change(kinds.VERSIONED, "plain locked")

    def test_an_open_bucket_accepts_a_claim_only_for_an_absent_key(self):
        succeeded(self.s3.put("/docs", None, {"x-amz-bucket-object-lock-enabled": "true"}))
        succeeded(self.s3.put("/docs/present", b"newer"))
        succeeded(self.s3.put("/docs/deleted", b"saved"))
        succeeded(self.s3.delete("/docs/deleted"))
        default_retention = configuration(xml("Mode", "GOVERNANCE") + xml("Days", 1))
        succeeded(self.s3.put("/docs", default_retention, object_lock=""))

        self.assert_cannot_change("/docs", "present")

        # An upload keeps its time and tags. It neither evades the default retention, nor leaves a stamp.
        stamped = {"x-amz-larder-import": f"{0:032} {OLD_MS}", "x-amz-tagging": "a=1"}
        for key in "/docs/absent", "/docs/deleted":
            succeeded(self.restorer.put(key, b"saved", stamped))
            read = succeeded(self.s3.head(key, {"x-amz-larder-import": "true"})).headers
            self.assertEqual((read["last-modified"], read["x-amz-tagging-count"], read[MODE]),
                             (OLD_DATE, "1", "GOVERNANCE"))
            self.assertNotIn("larder-import", read)

        # The bucket's policy still applies.
        denies_tags = policy(statement("Deny", "PutObjectTagging", "docs/*"))
        succeeded(self.s3.put("/docs", denies_tags.encode(), policy=""))
        self.expect(self.restorer.put("/docs/denied", b"saved", stamped), 403)

    def test_a_request_whose_body_arrives_after_the_bucket_has_opened_is_refused(self):
        self.create_closed("/docs", has_lock=True)
        succeeded(self.restorer.put("/docs/x", b"saved"))
        requests = [("/docs/x", legal_hold("ON"), {"legal_hold": ""}),
                    ("/docs", CLOSING_POLICY, {"policy": ""})]
        delayed_bodies = {}
        for path, body, query in requests:
            connection = self.restorer.begin("PUT", path, body, {"Expect": "100-continue"}, **query)
            self.addCleanup(connection.close)
            self.expect(connection.answer(), 100)
            delayed_bodies[connection] = body

        succeeded(self.restorer.delete("/docs", policy=""))
        for connection, body in delayed_bodies.items():
            connection.send(body)
            self.expect(connection.answer(), 503)

        self.assertNotIn(HOLD, succeeded(self.s3.head("/docs/x")).headers)
        self.expect(self.s3.get("/docs", policy=""), 404)

    def test_an_upload_that_ends_after_the_bucket_has_opened_replaces_nothing(self):
        self.create_closed("/docs", has_lock=True)
        delayed_bodies = {}
        for body in b"saved", bytes(PART):
            headers = claim() | GOVERNED | {"Expect": "100-continue"}
            connection = self.restorer.begin("PUT", "/docs/x", body, headers)
            self.addCleanup(connection.close)
            self.expect(connection.answer(), 100)
            delayed_bodies[connection] = body

        succeeded(self.restorer.delete("/docs", policy=""))
        succeeded(self.s3.put("/docs/x", b"newer"))
        before = versions(self.store.job)

        for connection, body in delayed_bodies.items():
            connection.send(body)
            self.expect(connection.answer(), 503)
        self.assertEqual(versions(self.store.job), before)

    def test_it_cannot_keep_a_lock_for_later_in_a_multipart_upload(self):
        self.create_closed("/docs", has_lock=True)

        self.expect(self.restorer.post("/docs/x", None, GOVERNED, uploads=""), 403)
        self.expect(self.restorer.post("/docs/x", None, {HOLD: "ON"}, uploads=""), 403)
        succeeded(self.restorer.post("/docs/x", None, uploads=""))

    def test_it_cannot_lock_a_copy_which_could_end_after_the_bucket_has_opened(self):
        self.create_closed("/docs", has_lock=True)
        succeeded(self.restorer.put("/docs/x", b"saved"))
        source = {"x-amz-copy-source": "docs/x"}

        self.expect(self.restorer.put("/docs/y", b"", source | GOVERNED), 403)
        self.expect(self.restorer.put("/docs/y", b"", source | {HOLD: "ON"}), 403)
        succeeded(self.restorer.put("/docs/y", b"", source))

    def test_a_bucket_that_has_only_history_cannot_be_closed(self):
        self.expect(self.store.native.put("/docs/x", b"saved"), 201)
        succeeded(self.s3.put("/docs", versioning("Enabled"), versioning=""))
        succeeded(self.s3.delete("/docs/x"))

        self.expect(self.restorer.put("/docs", CLOSING_POLICY, create_with_policy=""), 409)

    def test_even_in_a_closed_bucket_it_destroys_no_version_and_lifts_no_lock(self):
        self.create_closed("/plain", has_lock=False)
        succeeded(self.restorer.put("/plain/x", b"saved"))
        self.expect(self.restorer.delete("/plain/x"), 403)
        succeeded(self.restorer.put("/plain", versioning("Suspended"), versioning=""))
        self.expect(self.restorer.delete("/plain/x"), 403)

        self.create_closed("/vault", has_lock=True)
        version = succeeded(self.restorer.put("/vault/x", b"saved", GOVERNED)).headers["x-amz-version-id"]
        succeeded(self.restorer.put("/vault/x", legal_hold("ON"), legal_hold=""))
        self.expect(self.restorer.put("/vault/x", legal_hold("OFF"), legal_hold=""), 403)
        self.expect(self.restorer.put("/vault/x", b"<Retention/>", BYPASS, retention=""), 403)
        self.expect(self.restorer.delete("/vault/x", BYPASS, versionId=version), 403)

    def test_it_restores_an_object_outside_buckets_but_no_access_key(self):
        self.expect(self.native_restorer.put("/greeting", b"saved", claim()), 201)
        read = succeeded(self.store.native.get("/greeting", relay=""))
        self.assertEqual((read.body, read.headers["last-modified"]), (b"saved", OLD_DATE))

        self.expect(self.native_restorer.get("/admin/accounts"), 403)


class SeveralMasters(ShardsTest, MastersTest):
    """A master that forwards a native request names its sender in a ticket."""

    cluster_class = S3Masters
    KEYS = [f"/key-{number}" for number in range(10)]

    def setUp(self):
        super().setUp()
        self.secret = Secret()
        accounts = file_with("owner pw keys\nwriter pw read,write\nanonymous - admin\n")
        self.access = [*self.secret.options, "--credentials", accounts, "--overwrite"]

    def check_claims_through(self, master):
        owner, writer = (Endpoint(master.url, (name, "pw")) for name in ("owner", "writer"))
        for key in self.KEYS:
            self.expect(writer.put(key, b"x", claim()), 403)
            response = self.expect(owner.put(key, b"x", claim()), 201)
            self.assertEqual(response.headers["larder-modified"], str(OLD_MS))

        host = Host(self)
        host.env |= {"LARDER_MASTER": master.url, "LARDER_SECRET_FILE": self.secret.path}
        restorer = account_of(host.token("--restore"))
        native, s3 = Endpoint(master.url, restorer), endpoint_of(master, account=restorer)
        succeeded(endpoint_of(master, account=("owner", "pw")).put("/open"))
        succeeded(s3.put("/closed", CLOSING_POLICY, create_with_policy=""))

        # The restore's first claim to each key succeeds, but a second one needs a closed bucket.
        places = (native, "/outside-", 412), (s3, "/open/", 412), (s3, "/closed/", 200)
        for client, prefix, second_status in places:
            for key in (prefix + str(number) for number in range(10)):
                response = self.expect(client.put(key, b"x", claim()), 200, 201)
                self.assertEqual(response.headers["larder-modified"], str(OLD_MS))
                self.expect(client.put(key, b"x", claim()), second_status)

    def test_claims_pass_through_a_follower(self):
        cluster = self.new_masters(masters=2, volumes=1, master_options=self.access,
                                   volume_options=self.secret.options)
        _, follower = cluster.leader_and_follower(("owner", "pw"))
        self.check_claims_through(follower)

    def test_claims_pass_through_another_shard(self):
        cluster = self.new_store(**with_endpoint(*self.access, volume_options=self.secret.options))
        cluster.join(self.access)
        self.assertEqual(len({cluster.owner(key) for key in self.KEYS}), 2)
        self.check_claims_through(cluster.master)
