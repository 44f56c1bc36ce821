"""A native request that is written in a natural way does what it seems to do, or says why not."""
import json
import unittest

from access import Secret, basic, file_with
from harness import ClusterTest, fetch
from masters import MastersTest, have_etcd

# Each line has an access key, its secret key, its permissions, and optionally the prefix that it is limited
# to.
ACCOUNTS = "root pw admin\nann pw read /docs/ann/\n"
KEYS = ["/docs", "/docs/ann/a", "/docs/bob/b", "/other/c"]
ROOT, ANN = basic("root:pw"), basic("ann:pw")


class Prefixes(ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1, "master_options": ["--credentials", file_with(ACCOUNTS)]}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for key in KEYS:
            assert cls.cluster.request("PUT", key, b"content", ROOT).status == 201

    def get(self, target, user):
        return fetch("GET", self.cluster.url + target, None, user)

    def test_the_parameter_narrows_every_listing(self):
        for target in ("/?list&prefix=docs/ann/", "/docs?list&sizes&prefix=ann/",
                       "/docs/?list&versions&prefix=/docs/ann/", "/?list&Prefix=docs/ann/"):
            for user in (ROOT, ANN):
                text = self.expect(self.get(target, user), 200).body.decode()
                self.assertEqual([key for key in KEYS if f'"{key}"' in text], ["/docs/ann/a"], target)
        # This prefix is not validly percent-encoded.
        self.expect(self.get("/?list&prefix=100%", ROOT), 400)

    def test_the_parameter_grants_nothing(self):
        for target in ("/?list&prefix=docs/", "/?list&prefix=", "/?list&prefix=docs/bob/&prefix=docs/ann/",
                       "/docs?prefix=ann/", "/docs?record&prefix=ann/", "/?list&prefix=admin/",
                       "/?list&Prefix=docs/bob/&prefix=docs/ann/"):
            self.expect(self.get(target, ANN), 403)
        # The parameter cannot lead out of the folder in the path.
        self.assertEqual(json.loads(self.get("/docs/ann/?list&prefix=/other/", ANN).body)["keys"], [])


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class PrefixesAtAFollower(MastersTest):
    def test_a_listing_gets_no_ticket_for_a_leader_that_may_ignore_its_prefix(self):
        """A follower redirects a read with ?avoid to the leader, with a ticket: a signature that authorizes
        the request there. A leader before 1.6.0 would ignore ?prefix, and list more than Ann may see. The
        follower must therefore serve the listing itself, with 200."""
        secret = Secret()
        store = self.new_masters(masters=2, etcds=1, volumes=1, subvolumes=1, volume_options=secret.options,
                                 master_options=["--credentials", file_with(ACCOUNTS), *secret.options])
        _, follower = store.leader_and_follower(("root", "pw"))
        url = follower.url + "/docs/?list&prefix=ann/&avoid=x"
        self.patiently(lambda: fetch("GET", url, None, ANN, False), 200)  # This follows no redirect.


class OpenStore(ClusterTest):
    OPTIONS = {"volumes": 2, "replicas": 2, "subvolumes": 1}

    def test_a_download_has_its_name(self):
        self.expect(self.cluster.put("/docs/a b.xlsx", "content"), 201)
        for headers in ({}, {"Range": "bytes=1-"}):
            self.assertEqual(self.cluster.get("/docs/a b.xlsx", **headers).headers["content-disposition"],
                             "inline; filename*=UTF-8''a%20b.xlsx")

    def test_a_stored_disposition_takes_precedence(self):
        self.expect(self.cluster.put("/docs/named", "content", Content_Disposition="attachment"), 201)
        self.assertEqual(self.cluster.get("/docs/named").headers["content-disposition"], "attachment")

    def test_a_copy_does_not_inherit_the_name(self):
        self.expect(self.cluster.put("/docs/old", "content"), 201)
        self.cluster.run_larder("cp", "docs/old", "docs/new")
        self.assertRegex(self.cluster.get("/docs/new").headers["content-disposition"], "''new$")
        self.assertNotIn("content-disposition", fetch("GET", self.cluster.url + "/docs/new?relay").headers)

    def test_a_form_is_not_the_name_of_a_volume(self):
        port = self.cluster.volumes[0].port
        # These are a form field and an unexpanded shell variable.
        for host in ("volume=localhost", "$HOST"):
            response = fetch("POST", self.cluster.url + "/admin/add-volume", f"{host}:{port}".encode())
            self.assertIn(b"Give only HOST:PORT", self.expect(response, 400).body)
            self.assertNotIn(host.encode(), fetch("GET", self.cluster.url + "/admin/volumes").body)

    def test_a_wrong_method_or_route_is_explained(self):
        self.assertIn(b"Use PUT", self.expect(self.cluster.request("POST", "/docs/x", b"x"), 405).body)
        response = self.cluster.request("POST", "/admin/add_volume", b"x")
        self.assertIn(b"/admin/add-volume", self.expect(response, 404).body)
