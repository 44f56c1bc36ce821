"""`larder console --login`: sign-in, permissions, and the options for other machines.

Creating a User with an access key signs in, and `sign_in` is the response. Its post() adds the token that
guards against forged forms. A form that succeeds gets 303, and a request without a session gets 401. The
console reports a denial by the master as 403.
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
        cls.secret = Secret()
        cls.accounts = pathlib.Path(file_with(ACCOUNTS + "leaver old admin\n"))
        cls.cluster = Cluster(volumes=1, subvolumes=1, volume_options=cls.secret.options,
                              master_options=["--credentials", str(cls.accounts), *cls.secret.options])
        for key in ("/team/plan", "/private/diary", "/public/news"):
            cls.cluster.put(key, "text", **ROOT)

    def setUp(self):
        # Neither the cluster secret nor the console's own access key may widen a user's permissions.
        options = ["--login", *self.secret.options, "--credentials", str(self.accounts)]
        self.console = self.enterContext(Console(self.cluster, *options))

    def signed_in(self, name):
        user = User(self.console, name, name + "-secret")
        self.expect(user.sign_in, 303)
        return user

    def test_nothing_is_shown_without_a_valid_key(self):
        invalid_credentials = {"a wrong secret key": ("root", "wrong"),
                               "an unknown access key": ("nobody", "x"),
                               "the anonymous account": ("anonymous", "-"),
                               "an empty secret key": ("root", ""),
                               "a line break": ("root\r\nX: y", "root-secret"),
                               "a very long access key": ("x" * 2000, "x")}
        for case, (access_key, secret_key) in invalid_credentials.items():
            with self.subTest(case):
                user = User(self.console, access_key, secret_key)
                self.expect(user.sign_in, 403)
                self.assertNotIn("set-cookie", user.sign_in.headers)

        # After a failed sign-in, the user gets only the sign-in form.
        front_page = self.expect(user.get("/"), 200)
        self.assertIn("Sign in", text_of(front_page))
        for path in ("/keys", "/download?key=/public/news", "/events", "/delete?key=/team/plan"):
            self.expect(user.get(path), 401)
        self.expect(user.post("/repair"), 401)
        self.expect(user.upload("/new", b"x"), 401)

    def test_a_sign_in_sets_a_strict_cookie_and_reveals_no_secret_key(self):
        user = User(self.console, " root ", "root-secret\n")  # White space around either key is ignored.

        self.assertRegex(user.sign_in.headers["set-cookie"],
                         rf"^larder-console-{self.console.port}=\w{{64}}; "
                         r"Path=/; Max-Age=43200; HttpOnly; SameSite=Strict$")
        page = self.expect(user.get("/"), 200).body.decode()
        self.assertNotIn("root-secret", page + self.console.log_text())

    def test_two_sessions_of_one_access_key_are_separate(self):
        user = self.signed_in("root")
        other = self.signed_in("root")

        # Another session's token, another origin and two cookies at once are refused.
        self.expect(user.post("/repair", token=other.token), 403)
        self.expect(user.post("/repair", {"Origin": self.cluster.url}), 403)
        both = {"Cookie": other.cookie["Cookie"] + "; " + user.cookie["Cookie"]}
        self.expect(self.console.get("/keys", both), 401)

        # Signing out ends only the user's own session.
        self.expect(user.post("/sign-out"), 303)
        self.expect(user.get("/keys"), 401)
        self.expect(other.post("/scrub"), 303)

    def test_a_limited_key_sees_only_its_prefixes_and_no_overview(self):
        user = self.signed_in("team")

        self.assertEqual(user.sign_in.headers["location"], "/keys")
        page = text_of(self.expect(user.get("/"), 200))
        for prefix in "team/", "shared/team-", "public/":
            self.assertIn(prefix, page)
        self.assertNotIn("private", page)
        self.assertNotIn("Overview", page)
        self.assertNotIn("diary", text_of(user.get("/keys?prefix=/private/")))

    def test_a_limited_key_acts_only_in_its_prefixes(self):
        user = self.signed_in("team")

        def assert_denied(response):
            self.expect(response, 403)
            self.assertIn("denied access", text_of(response))

        assert_denied(user.get("/download?key=/private/diary"))
        assert_denied(user.get("/events?prefix=/private/"))
        assert_denied(user.post("/delete", key="/private/diary"))
        assert_denied(user.delete_folder("/private/"))
        assert_denied(user.post("/scrub"))
        assert_denied(user.post("/repair"))
        self.expect(user.upload("/private/new", b"x"), 403)
        self.expect(user.post("/create-bucket", name="other"), 403)

        self.expect(user.upload("/team/new", b"x"), 201)
        self.expect(user.post("/delete", key="/team/new"), 303)

    def test_a_key_that_may_only_download_sees_no_names(self):
        fetcher = self.signed_in("fetcher")

        page = text_of(self.expect(fetcher.get("/keys?prefix=/team/"), 200))

        self.assertIn("Download", page)
        for word in "Upload", "Delete", "plan":
            self.assertNotIn(word, page)
        self.assertEqual(fetcher.get("/download?key=/team/plan").body, b"text")

    def test_a_key_that_may_only_write_can_upload(self):
        dropper = self.signed_in("dropper")

        page = text_of(self.expect(dropper.get("/keys?prefix=/inbox/"), 200))
        self.assertIn("Upload", page)
        self.assertNotIn("Download", page)

        self.expect(dropper.post("/create-bucket", name="inbox"), 303)
        self.expect(dropper.upload("/inbox/a", b"x"), 201)
        refusal = self.expect(dropper.upload("/inbox/a", b"y"), 409)  # The master has no --overwrite.
        self.assertIn("does not overwrite", text_of(refusal))

    def test_the_master_checks_bucket_requests(self):
        url = self.cluster.url + "/admin/buckets/"
        for headers in ({}, basic("team:team-secret"), basic("root:wrong")):
            self.expect(fetch("PUT", url + "other", b"", headers), 403)
            self.expect(fetch("DELETE", url + "private", headers=headers), 403)
        self.assertNotIn(b"private", fetch("GET", url, headers=basic("team:team-secret")).body)

        # The cluster secret is enough for a console that has no sign-in.
        with Console(self.cluster, *self.secret.options) as console:
            self.expect(User(console).post("/create-bucket", name="by-secret"), 303)

    def test_a_changed_or_removed_key_stops_working(self):
        def wait_until_signed_out(user):
            wait_for("the session ends", lambda: user.get("/keys").status == 401, every=0.1)

        # The secret key changes.
        user = User(self.console, "leaver", "old")
        self.expect(user.get("/keys"), 200)
        self.accounts.write_text(ACCOUNTS + "leaver new admin\n")
        wait_until_signed_out(user)

        # The access key is removed.
        user = User(self.console, "leaver", "new")
        self.expect(user.get("/keys"), 200)
        self.accounts.write_text(ACCOUNTS)
        wait_until_signed_out(user)

    def test_strangers_cannot_occupy_the_console(self):
        """A hundred sign-ins that never finish their bodies block nobody, and a sign-in's size is limited."""
        user = self.signed_in("root")
        for _ in range(100):
            stranger = self.enterContext(Raw(self.console.port))
            stranger.send(b"POST /sign-in HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\nx")

        self.expect(user.get("/keys"), 200)
        self.expect(user.post("/sign-in", padding="x" * 10000), 413)

    def test_the_name_and_origin_of_a_reverse_proxy_are_accepted_only_with_no_tls(self):
        form = b"access-key=root&secret-key=root-secret"
        request = (b"POST /sign-in HTTP/1.1\r\nHost: store.test\r\nOrigin: https://store.test\r\n"
                   b"Content-Length: %d\r\n\r\n%s" % (len(form), form))
        self.expect(raw(self.console.port, request), 403)

        with Console(self.cluster, "--login", "--no-tls") as console:
            sign_in = self.expect(raw(console.port, request), 303)
            self.assertIn("; Secure", sign_in.headers["set-cookie"])

            from_another_origin = request.replace(b"https://store", b"https://other")
            self.expect(raw(console.port, from_another_origin), 403)

    def test_a_renewed_certificate_is_served_and_keeps_the_session(self):
        authority = Authority()
        cert, key = authority.issue()
        with Console(self.cluster, "--login", "--tls-cert", cert, "--tls-key", key) as console:
            user = User(console, "root", "root-secret")
            self.assertIn("; Secure", user.sign_in.headers["set-cookie"])
            body = os.urandom(5_000_000)
            self.expect(user.upload("/over-tls", body), 201)

            new_cert, new_key = authority.issue()
            shutil.copy(new_cert, cert)
            shutil.copy(new_key, key)
            renewed = ssl.PEM_cert_to_DER_cert(pathlib.Path(cert).read_text())

            def is_served():
                with Raw(console.port, tls=True) as connection:
                    return connection.sock.getpeercert(binary_form=True) == renewed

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
    def test_nobody_signs_in_to_a_store_without_credentials(self):
        store = self.new_cluster(volumes=1, subvolumes=1)

        with Console(store, "--login") as console:
            user = User(console, access_key="a", secret_key="b")

        self.expect(user.sign_in, 403)
        self.assertIn("has no access keys", text_of(user.sign_in))

    def test_nobody_signs_in_while_the_master_is_stopped(self):
        store = self.new_cluster(volumes=1, subvolumes=1)
        store.master.stop()

        with Console(store, "--login") as console:
            user = User(console, access_key="a", secret_key="b")

        self.expect(user.sign_in, 502)
        self.assertIn("unavailable", text_of(user.sign_in))
