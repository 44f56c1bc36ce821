"""The ticket of a redirected copy does not let it inherit tags that its sender may not set.

With shards, each master has a part of the keys, and redirects a native request for another key. The
redirect's URL has a ticket, a signature that authorizes the request at the other master, and names the sender
in `larder-ticket=for.NAME`. A PUT with `?from=KEY` is a copy.
"""
import json

from access import Secret, basic, file_with
from harness import fetch, free_port
from s3 import S3Test, texts, with_endpoint
from s3_stores import ROOT, Guarded
from shards import ShardsTest

TAGGED = {"x-amz-tagging": "public=yes"}


class RedirectedCopies(S3Test, ShardsTest):
    """ann and bob may write, but only bob may set tags. `self.source` has no tags at first, and the key
    `self.copy` belongs to the second shard."""

    def setUp(self):
        accounts = file_with("%s %s admin\nann ann-secret read,write\nbob bob-secret read,write\n" % ROOT)
        secret = Secret().options
        options = ["--credentials", accounts, *secret]
        self.store = self.new_store(Guarded, **with_endpoint(*options, volumes=1, volume_options=secret))
        self.use_new_bucket(self.store.master, account=ROOT)
        second_shard = self.store.join([*options, "--s3", str(free_port())])

        deny = {"Effect": "Deny", "Principal": {"AWS": "ann"}, "Action": "s3:PutObjectTagging",
                "Resource": "arn:aws:s3:::%s/*" % self.bucket.removeprefix("/")}
        self.expect(self.s3.put(self.bucket, json.dumps({"Statement": deny}).encode(), policy=""), 204)

        self.source = self.bucket + "/source"
        self.copy = self.store.key_of(second_shard, self.bucket + "/copy")
        self.ok(self.s3.put(self.source, b"v"))

    def redirect_for(self, user, query_prefix=""):
        """Returns the URL, with its ticket, to which the first shard redirects the user's copy."""
        url = f"{self.store.master.url}{self.copy}?{query_prefix}redirect&from={self.source}"
        response = fetch("PUT", url, b"", basic(f"{user}:{user}-secret"), follow=False)
        return self.expect(response, 307).headers["location"]

    def test_anns_ticket_works_only_until_the_source_is_tagged(self):
        url = self.redirect_for("ann")
        self.expect(fetch("PUT", url, b""), 201)
        self.expect(self.s3.delete(self.copy), 204)

        self.ok(self.s3.put(self.source, b"v", TAGGED))

        self.expect(fetch("PUT", url, b""), 403)
        self.expect(self.s3.head(self.copy), 404)

    def test_ann_cannot_get_around_the_name_in_her_ticket(self):
        url = self.redirect_for("ann")
        forgeries = {
            "bob's name instead of hers": url.replace("for.ann", "for.bob"),
            "no name": url.replace("larder-ticket=for.ann&", ""),
            "bob's name in the query that the master signs":
                self.redirect_for("ann", query_prefix="larder-ticket=for.bob&"),
        }
        self.ok(self.s3.put(self.source, b"v", TAGGED))

        for name, forged_url in forgeries.items():
            with self.subTest(name):
                self.assertNotEqual(forged_url, url)
                self.expect(fetch("PUT", forged_url, b""), 403)
                self.expect(self.s3.head(self.copy), 404)

    def test_bobs_copy_inherits_tags_that_were_set_after_the_redirect(self):
        url = self.redirect_for("bob")
        self.ok(self.s3.put(self.source, b"v", TAGGED))

        self.expect(fetch("PUT", url, b""), 201)

        tags = self.ok(self.s3.get(self.copy, tagging=""))
        self.assertEqual(texts(tags, "TagSet/Tag/Value"), ["yes"])
