"""`larder console --login`: sign-in, permissions, and the options for other machines.

Creating a User with an access key signs in, and `sign_in` is the response. Its post() adds the token that
guards against forged forms. A form that succeeds gets 303, and a request without a session gets 401. The
console reports most refusals by the master as 502.
"""
import os
import pathlib
import shutil
import ssl

from access import Secret, basic, file_with
from certificates import Authority
from console import Console
from console_user import User, text_of
from harness import Cluster, ClusterTest, Raw, fetch, raw
from waiting import wait_for

# Each line has an access key, its secret key, its permissions, and any prefixes to which it is limited.
# "anonymous" stands for requests without an access key, so everyone may read /public/.
ACCOUNTS = """root root-secret admin
team team-secret read,write /team/ /shared/team-
fetcher fetcher-secret download /team/
dropper dropper-secret write /inbox/
anonymous - read /public/
"""
ROOT = basic("root:root-secret")


class LoginTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.secret, cls.accounts = Secret(), pathlib.Path(file_with(ACCOUNTS + "leaver old admin\n"))
        cls.cluster = Cluster(volumes=1, subvolumes=1, volume_options=cls.secret.options,
                              master_options=["--credentials", str(cls.accounts), *cls.secret.options])
        for key in ("/team/plan", "/private/diary", "/public/news"):
            cls.cluster.put(key, "text", **ROOT)

    def setUp(self):
        # Neither the cluster secret nor the console's own access key may widen a user's permissions.
        options = ["--login", *self.secret.options, "--credentials", str(self.accounts)]
        self.console = self.enterContext(Console(self.cluster, *options))

    def user(self, name):
        user = User(self.console, name, name + "-secret")
        self.expect(user.sign_in, 303)
        return user

    def test_nothing_is_shown_without_a_valid_key(self):
        for name, secret in (("root", "wrong"), ("nobody", "x"), ("anonymous", "-"), ("root", ""),
                             ("root\r\nX: y", "root-secret"), ("x" * 2000, "x")):
            user = User(self.console, name, secret)
            self.assertNotIn("set-cookie", self.expect(user.sign_in, 403).headers)

        self.assertIn("Sign in", text_of(self.expect(user.get("/"), 200)))
        for path in ("/keys", "/download?key=/public/news", "/events", "/delete?key=/team/plan"):
            self.expect(user.get(path), 401)
        for response in (user.post("/repair"), user.upload("/new", b"x")):
            self.expect(response, 401)

    def test_the_cookie_and_signing_out(self):
        user = User(self.console, " root ", "root-secret\n")
        other = self.user("root")
        self.assertRegex(user.sign_in.headers["set-cookie"],
                         rf"^larder-console-{self.console.port}=\w{{64}}; "
                         r"Path=/; Max-Age=43200; HttpOnly; SameSite=Strict$")
        page = self.expect(user.get("/"), 200).body.decode()
        self.assertNotIn("root-secret", page + self.console.log_text())

        # Another session's token, another origin and two cookies at once are refused.
        self.expect(user.post("/repair", token=other.token), 403)
        self.expect(user.post("/repair", {"Origin": self.cluster.url}), 403)
        both = {"Cookie": other.cookie["Cookie"] + "; " + user.cookie["Cookie"]}
        self.expect(self.console.get("/keys", both), 401)

        # Signing out ends only the user's own session.
        self.expect(user.post("/sign-out"), 303)
        self.expect(user.get("/keys"), 401)
        self.expect(other.post("/scrub"), 303)

    def test_a_limited_key(self):
        user = self.user("team")

        # The user sees only the permitted prefixes, and no overview.
        self.assertEqual(user.sign_in.headers["location"], "/keys")
        page = text_of(self.expect(user.get("/"), 200))
        for word, shown in (("team/", True), ("shared/team-", True), ("public/", True), ("private", False),
                            ("Overview", False)):
            self.assertEqual(word in page, shown, word)
        self.assertNotIn("diary", text_of(user.get("/keys?prefix=/private/")))

        # Actions elsewhere are denied.
        for response in (user.get("/download?key=/private/diary"), user.get("/events?prefix=/private/"),
                         user.post("/delete", key="/private/diary"), user.delete_folder("/private/"),
                         user.post("/scrub"), user.post("/repair")):
            self.assertIn("denied access", text_of(self.expect(response, 502)))
        self.expect(user.upload("/private/new", b"x"), 403)
        self.expect(user.post("/create-bucket", name="other"), 403)

        # Actions in the user's own prefix work.
        self.expect(user.upload("/team/new", b"x"), 201)
        self.expect(user.post("/delete", key="/team/new"), 303)

    def test_keys_that_may_not_list(self):
        fetcher, dropper = self.user("fetcher"), self.user("dropper")
        page = text_of(self.expect(fetcher.get("/keys?prefix=/team/"), 200))
        shown = [word for word in ("Download", "Upload", "Delete", "plan") if word in page]
        self.assertEqual(shown, ["Download"])
        self.assertEqual(fetcher.get("/download?key=/team/plan").body, b"text")

        page = text_of(self.expect(dropper.get("/keys?prefix=/inbox/"), 200))
        self.assertEqual([word for word in ("Download", "Upload") if word in page], ["Upload"])
        self.expect(dropper.post("/create-bucket", name="inbox"), 303)
        self.expect(dropper.upload("/inbox/a", b"x"), 201)
        self.assertIn("does not overwrite", text_of(self.expect(dropper.upload("/inbox/a", b"y"), 409)))

    def test_the_master_checks_bucket_requests(self):
        url = self.cluster.url + "/admin/buckets/"
        for headers in ({}, basic("team:team-secret"), basic("root:wrong")):
            self.expect(fetch("PUT", url + "other", b"", headers), 403)
            self.expect(fetch("DELETE", url + "private", headers=headers), 403)
        self.assertNotIn(b"private", fetch("GET", url, headers=basic("team:team-secret")).body)

        with Console(self.cluster, *self.secret.options) as console:
            self.expect(User(console).post("/create-bucket", name="by-secret"), 303)

    def test_a_changed_or_removed_key_stops_working(self):
        # The secret key of "leaver" changes first, and then the access key is removed.
        for old, line in (("old", "leaver new admin\n"), ("new", "")):
            user = User(self.console, "leaver", old)
            self.expect(user.get("/keys"), 200)
            self.accounts.write_text(ACCOUNTS + line)
            wait_for("the login ends", lambda user=user: user.get("/keys").status == 401, every=0.1)

    def test_strangers_cannot_occupy_the_console(self):
        """A hundred sign-ins that never finish their bodies block nobody, and a sign-in's size is limited."""
        user = self.user("root")
        for _ in range(100):
            self.enterContext(Raw(self.console.port)).send(
                b"POST /sign-in HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\nx")
        self.expect(user.get("/keys"), 200)
        self.expect(user.post("/sign-in", padding="x" * 10000), 413)

    def test_behind_a_reverse_proxy(self):
        """The console accepts the name and the HTTPS origin of a proxy only with --no-tls."""
        form = b"access-key=root&secret-key=root-secret"
        request = (b"POST /sign-in HTTP/1.1\r\nHost: store.test\r\nOrigin: https://store.test\r\n"
                   b"Content-Length: %d\r\n\r\n%s" % (len(form), form))
        self.expect(raw(self.console.port, request), 403)
        with Console(self.cluster, "--login", "--no-tls") as console:
            self.assertIn("; Secure", self.expect(raw(console.port, request), 303).headers["set-cookie"])
            self.expect(raw(console.port, request.replace(b"https://store", b"https://other")), 403)

    def test_tls_and_a_renewed_certificate(self):
        authority = Authority()
        cert, key = authority.issue()
        with Console(self.cluster, "--login", "--tls-cert", cert, "--tls-key", key) as console:
            user = User(console, "root", "root-secret")
            self.assertIn("; Secure", user.sign_in.headers["set-cookie"])
            body = os.urandom(5_000_000)
            self.expect(user.upload("/over-tls", body), 201)

            for new, old in zip(authority.issue(), (cert, key), strict=True):
                shutil.copy(new, old)
            renewed = ssl.PEM_cert_to_DER_cert(pathlib.Path(cert).read_text())

            def is_served():
                with Raw(console.port, tls=True) as connection:
                    return connection.sock.getpeercert(True) == renewed
            wait_for("the new certificate is served", is_served, every=0.1)
            self.assertTrue(user.get("/download?key=/over-tls").body == body)

    def test_unsafe_options_are_refused(self):
        for options, advice in ((["--listen", "0.0.0.0", "--no-tls"], "add --login"),
                                (["--listen", "0.0.0.0", "--login"], "needs TLS"),
                                (["--tls-key", "key"], "needs --tls-cert"),
                                (["--tls-cert", "cert", "--no-tls"], "contradicts"),
                                (["--tls-cert", self.cluster.path("absent")], "cannot use the file")):
            refusal = self.cluster.run_larder("console", "--port", "0", *options, exit_status=2)
            self.assertIn(advice, refusal.stderr)


class OpenStoreTest(ClusterTest):
    def test_nobody_signs_in_to_a_store_without_credentials_or_without_a_master(self):
        store = self.new_cluster(volumes=1, subvolumes=1)
        with Console(store, "--login") as console:
            self.assertIn("has no access keys", text_of(self.expect(User(console, "a", "b").sign_in, 403)))

        store.master.stop()
        with Console(store, "--login") as console:
            self.assertIn("unavailable", text_of(self.expect(User(console, "a", "b").sign_in, 502)))
