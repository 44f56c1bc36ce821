"""GET /PREFIX?list&versions&headers gives a backup all that a restore needs, and reveals nothing else.

`job` is a client of the native port with the access key of `larder offsite token`. versions() returns the
entries of all pages, and states() says for each key whether its headers were sent.
"""
import hashlib
from urllib.parse import parse_qsl

import kinds
from access import Secret, file_with
from backup_requests import account_of, pages, states, versions
from client_keys import sse_c_headers
from harness import BIN, build_release, from_release
from kinds import LARGEST_TAGS, OLD_MS, set_tags, succeeded
from masters import MastersTest
from offsite_drill import VERSIONING, Host, configure, policy, statement
from s3 import endpoint_of, joined_etag, with_endpoint
from s3_stores import S3Masters
from shards import ShardsTest
from supervised import Endpoint, ServerTest

PREVIOUS_RELEASE = "3ec691d9"  # release 1.8.0
OWNER = "owner", "pw"


class OneMachine(ServerTest):
    def setUp(self):
        super().setUp()
        self.host = Host(self).start_store()
        self.s3 = self.host.s3
        self.job = self.native_as(account_of(self.host.token()))

    def native_as(self, account):
        return Endpoint(self.host.server.url, account)

    def test_each_kind_of_object_has_its_current_headers(self):
        kinds.create_buckets(self.s3)
        samples = {sample.label: sample for sample in kinds.samples_of(kinds.SMALL_KINDS)}
        for sample in samples.values():
            sample.store(self.s3)
        self.expect(self.host.server.request("PUT", "/greeting", b"hello"), 201)

        entries = versions(self.job)
        self.assertEqual({entry["state"] for entry in entries}, {"complete"})
        self.assertEqual(versions(self.job, limit=1), entries)

        # Each key's oldest version is listed last.
        oldest = {entry["key"]: entry for entry in entries}
        finished = [sample for sample in samples.values() if sample.kind.is_finished]
        self.assertCountEqual(oldest, ["/greeting", *(sample.key for sample in finished)])
        self.assertEqual(oldest["/greeting"]["md5"], hashlib.md5(b"hello").hexdigest())
        self.assertEqual([entry["key"] for entry in entries if entry["marker"]],
                         ["/versioned/encrypted deleted version", "/versioned/plain deleted version"])

        for sample in finished:
            with self.subTest(sample.label):
                self.check_entry(sample, oldest[sample.key])

        def headers_of(label):
            return oldest[samples[label].key]["headers"]

        self.assertIn("Larder-Acl", headers_of("plain public"))
        self.assertEqual(headers_of("plain locked")["Larder-Legal-Hold"], "ON")
        self.assertRegex(headers_of("plain changed lock")["Larder-Retention"], "^COMPLIANCE ")

        imported = headers_of("plain imported part")
        etag = joined_etag(samples["plain imported part"].parts).strip('"')
        self.assertEqual(imported["Larder-Modified"], str(OLD_MS))
        self.assertRegex(imported["Larder-Joined"], f"^{etag} .* 1x100$")
        self.assertNotIn("Larder-Import", imported)

    def check_entry(self, sample, entry):
        headers = {name.lower(): value for name, value in entry["headers"].items()}
        for name in sample.kind.headers.keys() & {*kinds.HEADERS, "x-amz-meta-m"}:
            self.assertEqual(headers[name], sample.kind.headers[name])

        tags = sample.kind.later_tags
        if tags is None:
            tags = dict(parse_qsl(sample.kind.headers.get("x-amz-tagging", "")))
        self.assertEqual(dict(parse_qsl(headers.get("larder-tags", ""))), tags)

        self.assertEqual(entry["size"], len(sample.content))
        self.assertEqual("larder-encrypted" in headers, bool(sample.client_key))
        self.assertEqual("encrypted_size" in entry, bool(sample.client_key))

    def test_large_headers_end_a_page_early(self):
        configure(self.s3, "docs", {"versioning": VERSIONING})
        stored = []
        for _ in range(30):
            stored.append(succeeded(self.s3.put("/docs/x", b"x")).headers["x-amz-version-id"])
            succeeded(set_tags(self.s3, "/docs/x", LARGEST_TAGS))

        self.assertGreater(len(list(pages(self.job))), 1)
        self.assertEqual([entry["version"] for entry in versions(self.job)], stored[::-1])

    def test_headers_are_withheld_from_whoever_may_not_read_them(self):
        configure(self.s3, "docs", {})
        for name in "plain", "unreadable", "secret-tags", "secret-acl":
            succeeded(self.s3.put("/docs/" + name, b"x", {"x-amz-meta-owner": "ann"}))
        succeeded(self.s3.put("/docs/encrypted", b"x", sse_c_headers()))
        succeeded(self.s3.put("/docs/tagged", b"x", {"x-amz-tagging": "class=secret"}))

        is_secret = {"StringEquals": {"s3:ExistingObjectTag/class": "secret"}}
        denials = policy(statement("Deny", "GetObject", "docs/unreadable"),
                         statement("Deny", "GetObject", "docs/*", Condition=is_secret),
                         statement("Deny", "GetObjectTagging", "docs/secret-tags"),
                         statement("Deny", "GetObjectAcl", "docs/secret-acl"))
        succeeded(self.s3.put("/docs", denials.encode(), policy=""))

        # The backup gets the headers of all that it may read.
        denied = [key for key, state in states(self.job).items() if state != "complete"]
        self.assertEqual(denied, ["/docs/tagged", "/docs/unreadable"])

        # An ordinary reader lacks the permission for ciphertext, and the policy hides properties from it.
        reader = self.native_as(self.host.add_key("reader", "--permissions", "read"))
        entries = versions(reader)
        self.assertEqual([entry["key"] for entry in entries if entry["headers"]], ["/docs/plain"])
        self.assertEqual([entry["state"] for entry in entries].count("denied"), 5)

        # The listing itself needs the usual permission.
        writer = self.native_as(self.host.add_key("writer", "--permissions", "write"))
        self.expect(writer.get("/", list="", versions="", headers=""), 403)
        self.expect(self.native_as(None).get("/", list="", versions="", headers=""), 401)
        self.expect(self.job.get("/", list="", versions="", headers="", delimiter="/"), 400)


class SeveralMasters(ShardsTest, MastersTest):
    cluster_class = S3Masters
    KEYS = [f"/docs/{number:02}" for number in range(20)]

    def setUp(self):
        super().setUp()
        self.secret = Secret()
        self.access = [*self.secret.options, "--credentials", file_with("owner pw keys\nanonymous - admin\n")]

    def stock(self, master):
        """Gives each key a version whose tags are in a sidecar, and a delete marker on top of it."""
        s3 = endpoint_of(master, account=OWNER)
        succeeded(s3.put("/docs"))
        self.patiently(lambda: s3.put("/docs", VERSIONING.encode(), versioning=""), 200)
        for key in self.KEYS:
            succeeded(s3.put(key, b"x", {"x-amz-meta-key": key}))
            succeeded(set_tags(s3, key, {"a": "1"}))
            succeeded(s3.delete(key))

    def job_at(self, master):
        host = Host(self)
        host.env |= {"LARDER_MASTER": master.url, "LARDER_SECRET_FILE": self.secret.path}
        return Endpoint(master.url, account_of(host.token()))

    def check_listing(self, job):
        wanted = [(key, "complete", headers) for key in self.KEYS
                  for headers in ({}, {"x-amz-meta-key": key, "Larder-Tags": "a=1"})]
        listed = [(entry["key"], entry["state"], entry["headers"]) for entry in versions(job, limit=7)]
        self.assertEqual(listed, wanted)

    def two_shards(self, **options):
        cluster = self.new_store(**with_endpoint(*self.access, volume_options=self.secret.options, **options))
        second_shard = cluster.join(self.access)
        self.assertEqual(len({cluster.owner(key) for key in self.KEYS}), 2)
        self.stock(cluster.master)
        return cluster, second_shard

    def test_a_follower_lists_headers_without_a_volume_server(self):
        cluster = self.new_masters(masters=2, volumes=1, master_options=self.access,
                                   volume_options=self.secret.options)
        leader, follower = cluster.leader_and_follower(OWNER)
        self.stock(leader)
        job = self.job_at(follower)

        cluster.volumes[0].stop()
        self.check_listing(job)

    def test_one_shard_lists_the_headers_of_all(self):
        cluster, second_shard = self.two_shards()
        job = self.job_at(cluster.master)
        self.check_listing(job)

        second_shard.stop()
        self.expect(job.get("/", list="", versions="", headers=""), 503)

    def test_a_shard_of_the_previous_release_lists_the_same_headers(self):
        cluster, second_shard = self.two_shards(release=build_release(PREVIOUS_RELEASE))
        cluster.master.stop()
        cluster.master.argv = from_release(BIN, cluster.master.argv)
        cluster.master.start()
        cluster.wait_connected()

        for master in cluster.master, second_shard:
            self.check_listing(self.job_at(master))
