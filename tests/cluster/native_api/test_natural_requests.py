"""A native request that is written in a natural way does what it seems to do, or says why not."""
import json
import unittest

from access import Secret, basic, file_with
from harness import ClusterTest, fetch
from masters import MastersTest, have_etcd

# Each line has an access key, its secret key, its permissions, and optionally a prefix that limits it.
ACCOUNTS = "root pw admin\nann pw read /docs/ann/\n"
KEYS = ["/docs", "/docs/ann/a", "/docs/bob/b", "/other/c"]
ROOT = basic("root:pw")
ANN = basic("ann:pw")


class Prefixes(ClusterTest):
    """The store has the objects in KEYS. Ann may read only those below /docs/ann/."""

    OPTIONS = {"volumes": 1, "subvolumes": 1, "master_options": ["--credentials", file_with(ACCOUNTS)]}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for key in KEYS:
            response = cls.cluster.request("PUT", key, b"content", headers=ROOT)
            assert response.status == 201, response

    def get(self, target, user):
        return fetch("GET", self.cluster.url + target, headers=user)

    def test_a_prefix_narrows_every_listing(self):
        targets = {
            "a listing of the store": "/?list&prefix=docs/ann/",
            "a prefix relative to the path": "/docs?list&sizes&prefix=ann/",
            "an absolute prefix": "/docs/?list&versions&prefix=/docs/ann/",
            "a capitalized parameter": "/?list&Prefix=docs/ann/",
        }
        for case, target in targets.items():
            for user in (ROOT, ANN):
                with self.subTest(case, user=user):
                    listing = self.expect(self.get(target, user), 200).body.decode()

                    listed = [key for key in KEYS if f'"{key}"' in listing]
                    self.assertEqual(listed, ["/docs/ann/a"])

    def test_a_listing_refuses_a_parameter_that_it_would_ignore(self):
        advice_for_target = {
            "/docs/?list&delimiter=/": b"Add &sizes",
            "/docs/?list&max-keys=1": b"Use limit= and start=",
            "/docs/?list&sizes&marker=ann": b"Use limit= and start=",
            "/docs/?list&versions&start-after=ann": b"Use limit= and start=",
            "/docs/?unlinked&sizes": b"lists only keys",
            "/docs/?list&unlinked&delimiter=/": b"lists only keys",
        }
        for target, advice in advice_for_target.items():
            with self.subTest(target):
                self.assertIn(advice, self.expect(self.get(target, ROOT), 400).body)

    def test_a_listing_accepts_a_parameter_that_changes_nothing(self):
        for target in ("/docs/?list&delimiter=", "/docs/?list&marker=", "/docs/?list&_=1798748330"):
            with self.subTest(target):
                self.expect(self.get(target, ROOT), 200)

    def test_the_advice_to_an_anonymous_client_is_a_password(self):
        refusal = self.expect(self.get("/docs", {}), 401)

        self.assertIn(b"run curl with -u ACCESS_KEY:SECRET_KEY", refusal.body)

    def test_a_prefix_with_invalid_percent_encoding_is_refused(self):
        self.expect(self.get("/?list&prefix=100%", ROOT), 400)

    def test_a_prefix_grants_no_permission(self):
        targets = {
            "the parent folder": "/?list&prefix=docs/",
            "an empty prefix": "/?list&prefix=",
            "a forbidden prefix before her own": "/?list&prefix=docs/bob/&prefix=docs/ann/",
            "the same in two spellings": "/?list&Prefix=docs/bob/&prefix=docs/ann/",
            "a download": "/docs?prefix=ann/",
            "an object's record": "/docs?record&prefix=ann/",
            "the admin folder": "/?list&prefix=admin/",
        }
        for case, target in targets.items():
            with self.subTest(case):
                self.expect(self.get(target, ANN), 403)

    def test_a_prefix_cannot_lead_out_of_the_folder_in_the_path(self):
        listing = self.get("/docs/ann/?list&prefix=/other/", ANN)

        self.assertEqual(json.loads(listing.body)["keys"], [])


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class PrefixesAtAFollower(MastersTest):
    def test_a_follower_serves_a_listing_with_a_prefix_itself(self):
        """A follower usually redirects a read with ?avoid to the leader, with a signature that authorizes
        the request there. A listing concerns no replica, so it needs no such signature."""
        secret = Secret()
        store = self.new_masters(masters=2, etcds=1, volumes=1, subvolumes=1, volume_options=secret.options,
                                 master_options=["--credentials", file_with(ACCOUNTS), *secret.options])
        _, follower = store.leader_and_follower(account=("root", "pw"))
        url = follower.url + "/docs/?list&prefix=ann/&avoid=x"

        # patiently() repeats the request while it gets 503.
        self.patiently(lambda: fetch("GET", url, headers=ANN, follow=False), 200)


class OpenStore(ClusterTest):
    OPTIONS = {"volumes": 2, "replicas": 2, "subvolumes": 1}

    def test_a_download_has_its_name(self):
        self.expect(self.cluster.put("/docs/a b.xlsx", "content"), 201)

        complete = self.cluster.get("/docs/a b.xlsx")
        partial = self.cluster.get("/docs/a b.xlsx", Range="bytes=1-")

        for response in (complete, partial):
            self.assertEqual(response.headers["content-disposition"], "inline; filename*=UTF-8''a%20b.xlsx")

    def test_a_stored_disposition_takes_precedence(self):
        self.expect(self.cluster.put("/docs/named", "content", Content_Disposition="attachment"), 201)

        self.assertEqual(self.cluster.get("/docs/named").headers["content-disposition"], "attachment")

    def test_a_copy_does_not_inherit_the_name(self):
        self.expect(self.cluster.put("/docs/old", "content"), 201)

        self.cluster.run_larder("cp", "docs/old", "docs/new")

        download = self.cluster.get("/docs/new")
        self.assertRegex(download.headers["content-disposition"], "''new$")
        relayed = fetch("GET", self.cluster.url + "/docs/new?relay")
        self.assertNotIn("content-disposition", relayed.headers)

    def test_add_volume_refuses_a_body_that_is_not_an_address(self):
        port = self.cluster.volumes[0].port
        for case, host in {"a form field": "volume=localhost", "an unexpanded variable": "$HOST"}.items():
            with self.subTest(case):
                refusal = fetch("POST", self.cluster.url + "/admin/add-volume", f"{host}:{port}".encode())

                self.expect(refusal, 400)
                self.assertIn(b"Give only HOST:PORT", refusal.body)
                volumes = fetch("GET", self.cluster.url + "/admin/volumes")
                self.assertNotIn(host.encode(), volumes.body)

    def test_a_post_of_an_object_is_told_to_use_put(self):
        refusal = self.cluster.request("POST", "/docs/x", b"x")

        self.expect(refusal, 405)
        self.assertIn(b"Use PUT", refusal.body)

    def test_a_misspelled_route_is_told_the_right_one(self):
        refusal = self.cluster.request("POST", "/admin/add_volume", b"x")

        self.expect(refusal, 404)
        self.assertIn(b"/admin/add-volume", refusal.body)
