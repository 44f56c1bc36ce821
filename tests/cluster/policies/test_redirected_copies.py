"""The ticket of a redirected copy does not let it inherit tags that its sender may not set.

With shards, each master has a part of the keys, and redirects a native request for another key. The
redirect's URL has a ticket, a signature that authorizes the request at the other master, and names the sender
in `larder-ticket=for.NAME`. A PUT with `?from=KEY` is a copy.
"""
import json

from access import Secret, basic
from harness import fetch, free_port
from s3 import S3Test, texts, with_endpoint
from s3_stores import ROOT, Guarded, credentials
from shards import ShardsTest

TAGGED = {"x-amz-tagging": "public=yes"}


class RedirectedCopies(S3Test, ShardsTest):
    def test_the_source_is_tagged_after_the_redirect(self):
        secret = Secret().options
        options = credentials(self) + secret
        with open(options[1], "w") as file:
            file.write("%s %s admin\nann ann-secret read,write\nbob bob-secret read,write\n" % ROOT)
        store = self.new_store(Guarded, **with_endpoint(*options, volumes=1, volume_options=secret))
        self.use_new_bucket(store.master, account=ROOT)
        second = store.join([*options, "--s3", str(free_port())])

        source, copy = self.bucket + "/source", store.key_of(second, self.bucket + "/copy")
        deny = {"Effect": "Deny", "Principal": {"AWS": "ann"}, "Action": "s3:PutObjectTagging",
                "Resource": "arn:aws:s3:::%s/*" % self.bucket[1:]}
        self.expect(self.s3.put(self.bucket, json.dumps({"Statement": deny}).encode(), policy=""), 204)
        self.ok(self.s3.put(source, b"v"))

        def redirect(name, query=""):
            """Returns the URL, with its ticket, to which the user's copy is redirected."""
            url = "%s%s?%sfrom=%s" % (store.master.url, copy, query, source)
            response = fetch("PUT", url, b"", basic("%s:%s-secret" % (name, name)), follow=False)
            return self.expect(response, 307).headers["location"]

        # Ann's ticket works while the source has no tags.
        anns_url, bobs_url = redirect("ann"), redirect("bob")
        # This request already has Bob's name in its query when the master signs it.
        claiming_bob = redirect("ann", "larder-ticket=for.bob&")
        self.expect(fetch("PUT", anns_url, b""), 201)
        self.expect(self.s3.delete(copy), 204)

        # Once the source is tagged, she is refused, even if she changes or removes the ticket's name.
        self.ok(self.s3.put(source, b"v", TAGGED))
        edited = [anns_url.replace("for.ann", "for.bob"), anns_url.replace("larder-ticket=for.ann&", "")]
        for url in (anns_url, claiming_bob, *edited):
            self.expect(fetch("PUT", url, b""), 403)
        self.expect(self.s3.head(copy), 404)

        # Bob's copy inherits the tags.
        self.expect(fetch("PUT", bobs_url, b""), 201)
        self.assertEqual(texts(self.ok(self.s3.get(copy, tagging="")), "TagSet/Tag/Value"), ["yes"])
