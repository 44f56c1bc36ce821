"""The console's forms for policies and chosen secret keys: what they grant, and who may use them.

A form that succeeds gets 303, or 200 if it shows a new access key. User.post() adds the token that guards
against forged forms. The S3 client turns keyword arguments into a query, so policy="" means "?policy".
"""
import html
import json
import re

from access import Secret, basic, file_with
from command_runner import FAILURE
from console import Console
from console_user import User, text_of
from harness import ClusterTest, fetch
from s3 import endpoint_of, with_endpoint

# Each line has an access key, its secret key, its permissions, and any prefix to which it is limited. The
# permission "keys" adds the management of access keys to "admin".
ACCOUNTS = """root root-secret keys
owner owner-secret admin /team/
neighbour neighbour-secret admin /other/
editor editor-secret read,write
reader reader-secret read /team/
guest guest-secret read /nothing/
"""
SECRET = Secret().options
ARN = "arn:aws:s3:::"
EDITOR = "/bucket-policy?prefix=/team/"  # This page edits the policy of the bucket "team".
MARKUP = "</textarea></pre><script>alert('it & 100%41 + 日本')</script>"


def policy(action, resource, effect="Allow", **more):
    statement = {"Effect": effect, "Action": action, "Resource": ARN + resource, **more}
    return json.dumps({"Statement": [statement]})


PUBLIC = policy("s3:GetObject", "team/*", Principal="*")
CLOSED = policy("s3:GetObject", "team/secret/*", "Deny", Principal="*")


def document_of(response):
    """Returns the policy in a page's text area."""
    return html.unescape(re.search(r"(?s)<textarea[^>]*>\n(.*?)</textarea>", response.body.decode())[1])


def field_of(response, name):
    return html.unescape(re.search(rf"name={name} value='([^']*)'", response.body.decode())[1])


def ticked(response):
    return [html.unescape(name) for name in re.findall(r"value='([^']*)' checked", response.body.decode())]


class PolicyTest(ClusterTest):
    """The tests share a store with the buckets "team" and "other". In each, "team" has no policy at first."""

    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with(ACCOUNTS), *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.console = cls.enterClassContext(Console(cls.cluster, "--login", *SECRET))
        cls.root = User(cls.console, "root", "root-secret")
        cls.owner = User(cls.console, "owner", "owner-secret")
        cls.s3 = endpoint_of(cls.cluster.master, account=("root", "root-secret"))
        for bucket in ("/team", "/other"):
            cls.s3.put(bucket, b"")
        for key in ("/team/plan", "/team/open/a", "/team/opener", "/other/plan"):
            cls.s3.put(key, b"text")

    def setUp(self):
        self.set_policy(None)

    def client(self, name):
        return endpoint_of(self.cluster.master, account=(name, name + "-secret"))

    def set_policy(self, document):
        """Sets the policy of /team through S3, or removes it if `document` is None."""
        if document:
            self.expect(self.s3.put("/team", document.encode(), policy=""), 204)
        else:
            self.expect(self.s3.delete("/team", policy=""), 204)

    def stored_policy(self):
        response = self.expect(self.s3.get("/team", policy=""), 200, 404)
        return response.body.decode() if response.status == 200 else None

    def add_user(self, name, document):
        """Adds a policy, and an access key of the same name to which that policy is attached."""
        self.expect(self.root.post("/policy", name=name, document=document), 303)
        self.expect(self.root.post("/add-access-key", name=name, secret=name + "-secret",
                                   permissions="read,write", policies=name), 200)

    def allowed(self, name):
        """Returns the requests that succeed for an access key, out of a fixed set."""
        s3 = self.client(name)
        responses = {"list": s3.get("/team"),
                     "download": s3.get("/team/plan"),
                     "upload": s3.put("/team/new", b"x"),
                     "delete": s3.delete("/team/new"),
                     "own upload": s3.put(f"/team/{name}/a", b"x"),
                     "own list": s3.get("/team", prefix=name + "/"),
                     "other download": s3.get("/other/plan"),
                     "other upload": s3.put("/other/new", b"x"),
                     "other list": s3.get("/other"),
                     "policy": s3.put("/team", CLOSED.encode(), policy=""),
                     "ACL": s3.put("/team/plan", b"", {"x-amz-acl": "public-read"}, acl="")}
        for response in responses.values():
            self.expect(response, 200, 204, 403)
        return {what for what, response in responses.items() if response.status != 403}

    def signed_in(self, name):
        return User(self.console, name, name + "-secret")

    def test_reading_a_buckets_policy_needs_the_same_permission_as_through_s3(self):
        self.set_policy(CLOSED)
        self.add_user("getter", policy("s3:GetBucketPolicy", "team"))
        self.add_user("only-putter", policy("s3:PutBucketPolicy", "team"))
        self.add_user("only-deleter", policy("s3:DeleteBucketPolicy", "team"))
        pages = (EDITOR, EDITOR + "&remove", "/bucket?prefix=/team/")

        for name in ("root", "owner", "getter"):
            with self.subTest(permitted=name):
                self.expect(self.client(name).get("/team", policy=""), 200)
                user = self.signed_in(name)
                for page in pages:
                    self.assertIn("team/secret/*", text_of(user.get(page)), page)

        for name in ("neighbour", "editor", "reader", "only-putter", "only-deleter"):
            with self.subTest(denied=name):
                self.expect(self.client(name).get("/team", policy=""), 403)
                user = self.signed_in(name)
                for page in pages:
                    self.assertNotIn("team/secret/*", text_of(user.get(page)), page)

    def test_saving_a_buckets_policy_needs_the_same_permission_as_through_s3(self):
        self.add_user("putter", policy("s3:PutBucketPolicy", "team"))
        self.add_user("may-get", policy("s3:GetBucketPolicy", "team"))
        self.add_user("may-delete", policy("s3:DeleteBucketPolicy", "team"))

        for name in ("root", "owner", "putter"):
            with self.subTest(permitted=name):
                self.set_policy(CLOSED)
                user = self.signed_in(name)

                saved = self.expect(user.post("/bucket-policy", prefix="/team/", document=PUBLIC), 303)

                self.assertEqual(self.stored_policy(), PUBLIC)
                following_page = self.expect(user.get(saved.headers["location"]), 200)
                self.assertIn("was saved", text_of(following_page))
                self.expect(self.client(name).put("/team", PUBLIC.encode(), policy=""), 204)

        for name in ("neighbour", "editor", "reader", "may-get", "may-delete"):
            with self.subTest(denied=name):
                self.set_policy(CLOSED)
                user = self.signed_in(name)

                refusal = self.expect(user.post("/bucket-policy", prefix="/team/", document=PUBLIC), 403)

                self.assertEqual(self.stored_policy(), CLOSED)
                self.assertEqual(document_of(refusal), PUBLIC)
                self.assertRegex(text_of(refusal), r"Could not save the policy: \w")
                self.expect(self.client(name).put("/team", PUBLIC.encode(), policy=""), 403)

    def test_removing_a_buckets_policy_needs_the_same_permission_as_through_s3(self):
        self.add_user("deleter", policy("s3:DeleteBucketPolicy", "team"))
        self.add_user("can-get", policy("s3:GetBucketPolicy", "team"))
        self.add_user("can-put", policy("s3:PutBucketPolicy", "team"))

        for name in ("root", "owner", "deleter"):
            with self.subTest(permitted=name):
                self.set_policy(CLOSED)

                removal = self.signed_in(name).post("/bucket-policy?remove", prefix="/team/")

                self.expect(removal, 303)
                self.assertNotIn("Could not remove the policy", text_of(removal))
                self.assertIsNone(self.stored_policy())
                self.expect(self.client(name).delete("/team", policy=""), 204)

        for name in ("neighbour", "editor", "reader", "can-get", "can-put"):
            with self.subTest(denied=name):
                self.set_policy(CLOSED)

                refusal = self.signed_in(name).post("/bucket-policy?remove", prefix="/team/")

                self.expect(refusal, 403)
                self.assertIn("Could not remove the policy", text_of(refusal))
                self.assertEqual(self.stored_policy(), CLOSED)
                self.expect(self.client(name).delete("/team", policy=""), 403)

    def save_public_policy_without_a_sign_in(self, console_options):
        with Console(self.cluster, *console_options) as console:
            token = re.search(rb"name=token value=(\w+)", console.get(EDITOR).body)[1]
            return User(console).post("/bucket-policy", prefix="/team/", document=PUBLIC, token=token)

    def test_a_console_without_a_sign_in_is_denied_what_the_command_is_denied(self):
        credentials = ["--credentials", file_with("editor editor-secret\n")]

        response = self.save_public_policy_without_a_sign_in(credentials)

        self.expect(response, 403)
        self.assertIn("Could not save the policy", text_of(response))
        self.assertIsNone(self.stored_policy())
        self.cluster.run_larder("bucket", "team", "--public", "on", *credentials, exit_status=FAILURE)

    def test_a_console_without_a_sign_in_may_do_what_the_command_may(self):
        credentials = ["--credentials", file_with("owner owner-secret\n")]

        response = self.save_public_policy_without_a_sign_in(credentials)

        self.expect(response, 303)
        self.assertNotIn("Could not save the policy", text_of(response))
        self.assertEqual(self.stored_policy(), PUBLIC)
        self.cluster.run_larder("bucket", "team", "--public", "on", *credentials)

    def test_a_change_needs_the_consoles_own_form(self):
        self.set_policy(CLOSED)
        flaws = {"no token": {"token": ""},
                 "another user's token": {"token": self.owner.token},
                 "another origin": {"headers": {"Origin": "http://a.example"}}}

        for path in ("/bucket-policy", "/bucket-policy?remove"):
            for case, flaw in flaws.items():
                with self.subTest(case, path=path):
                    self.expect(self.root.post(path, prefix="/team/", document=PUBLIC, **flaw), 403)
        # A GET only shows a page, even with the right token.
        self.expect(self.root.get(f"{EDITOR}&remove&token={self.root.token}"), 200)

        self.assertEqual(self.stored_policy(), CLOSED)

    def test_a_refused_policy_keeps_the_text_and_says_why(self):
        self.set_policy(CLOSED)
        documents_and_causes = {"no JSON": (MARKUP, "JSON"),
                                "unknown action": ("\n" + PUBLIC.replace("Object", "Objekt"), "GetObjekt"),
                                "another bucket": (PUBLIC.replace("team/", "other/"), "other/*"),
                                "too long": (PUBLIC.ljust(21000), "20 KiB"),
                                "empty": ("", "Could not save")}

        for case, (document, cause) in documents_and_causes.items():
            with self.subTest(case):
                refusal = self.owner.post("/bucket-policy", prefix="/team/", document=document)

                self.expect(refusal, 400)
                self.assertEqual(document_of(refusal), document)
                alert = re.search("role=alert>(.*?)</p>", refusal.body.decode())[1]
                self.assertIn(cause, html.unescape(alert))
                self.assertNotIn(b"<script>", refusal.body)
        self.expect(self.owner.post("/bucket-policy", prefix="/team/", document=PUBLIC + "\0"), 400)

        self.assertEqual(self.stored_policy(), CLOSED)

    def test_the_prefix_must_name_an_existing_bucket(self):
        self.expect(self.root.get("/bucket-policy?prefix=/absent/"), 404)
        self.expect(self.root.post("/bucket-policy", prefix="/absent/", document=PUBLIC), 404)
        for prefix in ("/", "/admin/", "/team"):
            self.expect(self.root.post("/bucket-policy", prefix=prefix, document=PUBLIC), 400)

    def test_the_public_access_block_applies(self):
        block = b"<PublicAccessBlockConfiguration><BlockPublicPolicy>true</BlockPublicPolicy>" \
                b"</PublicAccessBlockConfiguration>"
        self.expect(self.s3.put("/team", block, publicAccessBlock=""), 200)
        self.addCleanup(self.s3.delete, "/team", publicAccessBlock="")
        response = self.expect(self.root.post("/bucket-policy", prefix="/team/", document=PUBLIC), 403)
        self.assertIn("BlockPublicPolicy", text_of(response))
        self.assertIsNone(self.stored_policy())

    def test_a_stored_policy_stays_text_and_keeps_its_bytes(self):
        document = CLOSED.replace("secret/", MARKUP).replace("[", "[\n\t")
        # The policy has exactly the maximum size of 20 KiB. A browser sends each line break as CRLF.
        document = document.encode().rjust(20 * 1024).decode()
        self.expect(self.owner.post(EDITOR, document=document.replace("\n", "\r\n")), 303)

        self.assertEqual(self.stored_policy(), document)
        self.assertEqual(document_of(self.owner.get(EDITOR + "&template=public")), document)
        for page in ("/bucket?prefix=/team/", EDITOR + "&remove"):
            response = self.owner.get(page)
            self.assertIn(MARKUP, text_of(response))
            self.assertNotIn(b"<script>", response.body)

    def test_saving_keeps_the_meaning_of_invisible_characters(self):
        folder = "a\u202a\u202e\u2066\u2069\x7f%E2\u202f/"
        self.expect(self.s3.put(f"/team/{folder}plan", b"text"), 200)
        parsed = json.loads(policy("s3:GetObject", f"team/{folder}*", Principal="*"))
        self.set_policy(json.dumps(parsed, ensure_ascii=False))

        # The editor shows the characters as JSON escapes, so saving its text changes nothing.
        shown = document_of(self.owner.get(EDITOR))
        self.assertIn(r"a\u202a\u202e\u2066\u2069\u007f%E2" + "\u202f/", shown)
        self.assertIn(shown, text_of(self.owner.get("/bucket?prefix=/team/")))
        self.expect(self.owner.post(EDITOR, document=shown), 303)
        self.assertEqual(json.loads(self.stored_policy()), parsed)
        self.expect(self.client("guest").get(f"/team/{folder}plan"), 200)

        # The same holds for the policy of an access key.
        del parsed["Statement"][0]["Principal"]
        self.add_user("invisible", json.dumps(parsed, ensure_ascii=False))
        shown = document_of(self.root.get("/policy?name=invisible"))
        self.assertEqual(json.loads(shown), parsed)
        self.assertNotIn("\u202e", shown)

    def test_an_outdated_form_does_not_undo_another_change(self):
        """The form's field "was" identifies the policy that the user saw."""
        for seen in (PUBLIC, None):
            self.set_policy(seen)
            was = field_of(self.owner.get(EDITOR), "was")
            self.set_policy(CLOSED)
            for path in ("/bucket-policy?remove", "/bucket-policy"):
                refusal = self.expect(self.owner.post(path, prefix="/team/", document=PUBLIC, was=was), 409)
                self.assertIn(CLOSED, text_of(refusal))
                self.assertEqual(self.stored_policy(), CLOSED)

            # The refusal keeps the user's text and has a new "was", so a second attempt succeeds.
            self.assertEqual(document_of(refusal), PUBLIC)
            self.expect(self.owner.post("/bucket-policy", prefix="/team/", document=PUBLIC,
                                        was=field_of(refusal, "was")), 303)

    def assert_no_template_is_saved_unchanged(self, page, template_count, **form):
        buttons = re.findall(r"formaction='([^']*use=[^']*)'", self.root.get(page).body.decode())
        self.assertEqual(len(buttons), template_count)
        editors = [self.root.get(page), self.root.get(page + "&template=unknown"),
                   *(self.root.post(html.unescape(url)) for url in buttons)]

        for editor in editors:
            document = document_of(editor)
            refusal = self.expect(self.root.post(page, document=document, **form), 400, 409)
            self.assertRegex(text_of(refusal), "still has the placeholder REPLACE_WITH_[A-Z]")
            self.assertEqual(document_of(refusal), document)

    def test_no_unchanged_template_is_saved_for_access_keys(self):
        self.assert_no_template_is_saved_unchanged("/policy?", template_count=4, name="untouched")
        self.assertNotIn("untouched", text_of(self.root.get("/access-keys")))

    def test_no_unchanged_template_is_saved_for_a_bucket(self):
        self.assert_no_template_is_saved_unchanged(EDITOR, template_count=3)
        self.assertIsNone(self.stored_policy())

    def test_the_templates_grant_only_what_they_say(self):
        reads = {"list", "own list", "download"}
        uploads = {"upload", "own upload"}
        writes = reads | uploads | {"delete"}

        # These are the templates for an access key's policy.
        grants = {"read": reads, "write": writes, "upload": uploads, "home": {"own upload", "own list"}}
        for template, granted in grants.items():
            document = document_of(self.root.get("/policy?template=" + template))
            self.add_user("for-" + template, document.replace("REPLACE_WITH_BUCKET", "team"))
            self.assertEqual(self.allowed("for-" + template), granted, template)

        def apply_bucket_template(template):
            self.set_policy(None)
            document = document_of(self.owner.get(EDITOR + "&template=" + template))
            document = document.replace("REPLACE_WITH_ACCESS_KEY", "guest")
            document = document.replace("REPLACE_WITH_FOLDER", "open")
            self.expect(self.owner.post("/bucket-policy", prefix="/team/", document=document), 303)

        def public_paths():
            return [path for path in ("/team", "/team/plan", "/team/open/a", "/team/opener")
                    if fetch("GET", f"http://{self.s3.host}{path}").status != 403]

        # These are the templates for a bucket's policy. Only "public" opens anything to everyone.
        apply_bucket_template("read")
        self.assertEqual(self.allowed("guest"), reads)
        self.assertEqual(public_paths(), [])

        apply_bucket_template("write")
        self.assertEqual(self.allowed("guest"), writes)
        self.assertEqual(public_paths(), [])

        apply_bucket_template("public")
        self.assertEqual(self.allowed("guest"), set())
        self.assertEqual(public_paths(), ["/team/open/a"])

    def test_policies_are_chosen_from_a_list(self):
        names = ["<b>&" + letter * 120 for letter in "abcdefghi"]
        for name in names:
            self.expect(self.root.post("/policy", name=name, document=policy("s3:GetObject", "team/*")), 303)
        page = self.root.get("/access-keys").body.decode()
        offered = re.findall(r"checkbox name=policies value='([^']*)'", page)
        self.assertLessEqual({*names, "readonly", "none"}, set(map(html.unescape, offered)))

        def post_for_picker(path, policies, **form):
            """Sends a form for the access key "picker", with these policies ticked."""
            fields = "".join("&policies=" + name.replace("&", "%26") for name in policies)
            return self.root.post(f"{path}?name=picker{fields}", **form)

        def add_picker(policies):
            return post_for_picker("/add-access-key", policies, secret="picker-secret",
                                   permissions="read,write")

        # A refused form keeps the choice.
        refusal = self.expect(add_picker(["readonly", "none"]), 400)
        self.assertIn("but not both", text_of(refusal))
        self.assertEqual(ticked(refusal), ["readonly", "none"])

        refusal = self.expect(add_picker(["readonly", "gone"]), 409)
        self.assertIn("no policy 'gone'", text_of(refusal))
        self.assertEqual(ticked(refusal), ["readonly", "gone"])

        for malformed in ("%zz", "%00"):
            self.expect(add_picker([malformed]), 400)

        # The chosen policies take effect, and the form shows them again.
        self.expect(add_picker(["none"]), 200)
        self.assertEqual(self.allowed("picker"), set())

        self.expect(post_for_picker("/edit-access-key", names, status="enabled"), 303)
        self.assertEqual(ticked(self.root.get("/access-keys?edit=picker")), names)
        self.assertEqual(self.allowed("picker"), {"download"})

        self.expect(post_for_picker("/edit-access-key", [], status="enabled"), 303)
        self.assertEqual(ticked(self.root.get("/access-keys?edit=picker")), [])
        self.assertEqual(self.allowed("picker"), set())

    def test_a_secret_key_can_be_chosen(self):
        secret = "a+b /<c>&'é=%41"
        form = {"name": "chooser", "permissions": "read"}

        # A secret key needs 8 to 256 characters, not counting outer spaces. It may have no control
        # characters, and no quotes around it.
        for bad in ("two\twords", "x" * 257, "'quoted'", "a\nb keys", "abc", " 1234567 ", "é" * 7):
            refusal = self.expect(self.root.post("/add-access-key", secret=bad, **form), 400)
            self.assertIn("The field 'Secret key' is invalid", text_of(refusal))

        # A form that is refused for another reason keeps the secret key.
        refusal = self.expect(self.root.post("/add-access-key", secret=secret, expires="soon", **form), 400)
        self.assertEqual(field_of(refusal, "secret"), secret)

        # An administrator without the permission "keys" is refused.
        self.expect(self.owner.post("/add-access-key", secret=secret, **form), 403)

        # Outer spaces are dropped, an existing name is refused, and eight characters are enough.
        self.expect(self.root.post("/add-access-key", secret=f" {secret} ", **form), 200)
        self.expect(self.root.post("/add-access-key", secret="another-one", **form), 400)
        self.expect(self.root.post("/add-access-key", name="eight", permissions="read", secret="12345678"),
                    200)

        # The secret key works, and is never shown again.
        self.expect(fetch("GET", self.cluster.url + "/admin/account", None, basic("chooser:" + secret)), 200)
        self.assertNotIn(secret, html.unescape(self.root.get("/access-keys").body.decode()))
        self.assertNotIn(secret, self.console.log_text())
