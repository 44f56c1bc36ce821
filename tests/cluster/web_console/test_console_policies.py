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
    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with(ACCOUNTS), *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.console = cls.enterClassContext(Console(cls.cluster, "--login", *SECRET))
        cls.root, cls.owner = (User(cls.console, name, name + "-secret") for name in ("root", "owner"))
        cls.s3 = endpoint_of(cls.cluster.master, account=("root", "root-secret"))
        for path in ("/team", "/other", "/team/plan", "/team/open/a", "/team/opener", "/other/plan"):
            cls.s3.put(path, b"text" if path.count("/") > 1 else b"")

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
        responses = {"list": s3.get("/team"), "download": s3.get("/team/plan"),
                     "upload": s3.put("/team/new", b"x"), "delete": s3.delete("/team/new"),
                     "own upload": s3.put(f"/team/{name}/a", b"x"),
                     "own list": s3.get("/team", prefix=name + "/"),
                     "other download": s3.get("/other/plan"), "other upload": s3.put("/other/new", b"x"),
                     "other list": s3.get("/other"), "policy": s3.put("/team", CLOSED.encode(), policy=""),
                     "ACL": s3.put("/team/plan", b"", {"x-amz-acl": "public-read"}, acl="")}
        return {what for what, response in responses.items()
                if self.expect(response, 200, 204, 403).status < 300}

    def test_a_buckets_policy_needs_the_same_permission_as_through_s3(self):
        for name, action in (("getter", "Get"), ("putter", "Put"), ("deleter", "Delete")):
            self.add_user(name, policy(f"s3:{action}BucketPolicy", "team"))
        everything = {"Get", "Put", "Delete"}
        for name, actions in (("root", everything), ("owner", everything), ("neighbour", set()),
                              ("editor", set()), ("reader", set()), ("getter", {"Get"}), ("putter", {"Put"}),
                              ("deleter", {"Delete"})):
            user, s3 = User(self.console, name, name + "-secret"), self.client(name)
            with self.subTest(name):
                self.set_policy(CLOSED)
                self.expect(s3.get("/team", policy=""), 200 if "Get" in actions else 403)
                for page in (EDITOR, EDITOR + "&remove", "/bucket?prefix=/team/"):
                    self.assertEqual("team/secret/*" in text_of(user.get(page)), "Get" in actions, page)

                response = user.post("/bucket-policy", prefix="/team/", document=PUBLIC)
                self.expect(response, 303 if "Put" in actions else 403)
                self.assertEqual(self.stored_policy(), PUBLIC if "Put" in actions else CLOSED)
                if "Put" in actions:
                    following = self.expect(user.get(response.headers["location"]), 200)
                    self.assertIn("was saved", text_of(following))
                else:
                    self.assertEqual(document_of(response), PUBLIC)
                    self.assertRegex(text_of(response), r"Could not save the policy: \w")
                self.expect(s3.put("/team", PUBLIC.encode(), policy=""), 204 if "Put" in actions else 403)

                self.set_policy(CLOSED)
                response = user.post("/bucket-policy?remove", prefix="/team/")
                self.expect(response, 303 if "Delete" in actions else 403)
                self.assertEqual("Could not remove the policy" in text_of(response), "Delete" not in actions)
                self.assertEqual(self.stored_policy(), None if "Delete" in actions else CLOSED)
                self.expect(s3.delete("/team", policy=""), 204 if "Delete" in actions else 403)

    def test_a_console_without_a_sign_in_has_the_permission_of_the_command(self):
        for name, permitted in (("editor", False), ("owner", True)):
            credentials = "--credentials", file_with(f"{name} {name}-secret\n")
            with Console(self.cluster, *credentials) as console:
                token = re.search(rb"name=token value=(\w+)", console.get(EDITOR).body)[1]
                response = User(console).post("/bucket-policy", prefix="/team/", document=PUBLIC, token=token)
            self.expect(response, 303 if permitted else 403)
            self.assertEqual("Could not save the policy" in text_of(response), not permitted)
            self.assertEqual(self.stored_policy(), PUBLIC if permitted else None)

            self.cluster.run_larder("bucket", "team", "--public", "on", *credentials,
                                    exit_status=0 if permitted else FAILURE)

    def test_a_change_needs_the_consoles_own_form(self):
        self.set_policy(CLOSED)
        for path in ("/bucket-policy", "/bucket-policy?remove"):
            for flaw in ({"token": ""}, {"token": self.owner.token},
                         {"headers": {"Origin": "http://a.example"}}):
                self.expect(self.root.post(path, prefix="/team/", document=PUBLIC, **flaw), 403)
        self.expect(self.root.get(f"{EDITOR}&remove&token={self.root.token}"), 200)
        self.assertEqual(self.stored_policy(), CLOSED)

    def test_a_refused_policy_keeps_the_text_and_says_why(self):
        self.set_policy(CLOSED)

        # The form returns with the user's text and the cause, and the stored policy is unchanged.
        for document, words in ((MARKUP, "JSON"),
                                ("\n" + PUBLIC.replace("GetObject", "GetObjekt"), "GetObjekt"),
                                (PUBLIC.replace("team/", "other/"), "other/*"),
                                (PUBLIC.ljust(21000), "20 KiB"), ("", "Could not save")):
            response = self.expect(self.owner.post("/bucket-policy", prefix="/team/", document=document), 400)
            self.assertEqual(document_of(response), document)
            self.assertIn(words, html.unescape(re.search("role=alert>(.*?)</p>", response.body.decode())[1]))
            self.assertNotIn(b"<script>", response.body)
        self.expect(self.owner.post("/bucket-policy", prefix="/team/", document=PUBLIC + "\0"), 400)
        self.assertEqual(self.stored_policy(), CLOSED)

        # The prefix must name an existing bucket.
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
        document = document.encode().rjust(20480).decode()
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

    def test_no_unchanged_template_is_saved(self):
        # There are four templates for an access key's policy, and three for a bucket's.
        for page, form, count in (("/policy?", {"name": "untouched"}, 4), (EDITOR, {}, 3)):
            links = re.findall(r"href='([^']*template=[^']*)'", self.root.get(page).body.decode())
            self.assertEqual(len(links), count)
            for link in (page, page + "&template=unknown", *map(html.unescape, links)):
                document = document_of(self.root.get(link))
                refusal = self.expect(self.root.post(page, document=document, **form), 400, 409)
                self.assertRegex(text_of(refusal), "still has the placeholder REPLACE_WITH_[A-Z]")
                self.assertEqual(document_of(refusal), document)
        self.assertIsNone(self.stored_policy())
        self.assertNotIn("untouched", text_of(self.root.get("/access-keys")))

    def test_the_templates_grant_only_what_they_say(self):
        reads, uploads = {"list", "own list", "download"}, {"upload", "own upload"}
        grants = {"read": reads, "write": reads | uploads | {"delete"}, "upload": uploads,
                  "home": {"own upload", "own list"}}

        # These are the templates for an access key's policy.
        for template, granted in grants.items():
            document = document_of(self.root.get("/policy?template=" + template))
            self.add_user("for-" + template, document.replace("REPLACE_WITH_BUCKET", "team"))
            self.assertEqual(self.allowed("for-" + template), granted, template)

        # These are the templates for a bucket's policy. Only "public" opens anything to everyone.
        for template, granted in (("read", reads), ("write", grants["write"]), ("public", set())):
            self.set_policy(None)
            document = document_of(self.owner.get(EDITOR + "&template=" + template))
            document = document.replace("REPLACE_WITH_ACCESS_KEY", "guest")
            document = document.replace("REPLACE_WITH_FOLDER", "open")
            self.expect(self.owner.post("/bucket-policy", prefix="/team/", document=document), 303)
            self.assertEqual(self.allowed("guest"), granted, template)
            public = [path for path in ("/team", "/team/plan", "/team/open/a", "/team/opener")
                      if fetch("GET", f"http://{self.s3.host}{path}").status != 403]
            self.assertEqual(public, ["/team/open/a"] if template == "public" else [])

    def test_policies_are_chosen_from_a_list(self):
        names = ["<b>&" + letter * 120 for letter in "abcdefghi"]
        for name in names:
            self.expect(self.root.post("/policy", name=name, document=policy("s3:GetObject", "team/*")), 303)
        page = self.root.get("/access-keys").body.decode()
        offered = re.findall(r"checkbox name=policies value='([^']*)'", page)
        self.assertLessEqual({*names, "readonly", "none"}, set(map(html.unescape, offered)))

        def post(path, policies, **form):
            fields = "".join("&policies=" + name.replace("&", "%26") for name in policies)
            return self.root.post(f"{path}?name=picker{fields}", **form)

        form = {"secret": "picker-secret", "permissions": "read,write"}

        # A refused form keeps the choice.
        for policies, status, words in ((["readonly", "none"], 400, "but not both"),
                                        (["readonly", "gone"], 409, "no policy 'gone'")):
            refusal = self.expect(post("/add-access-key", policies, **form), status)
            self.assertIn(words, text_of(refusal))
            self.assertEqual(ticked(refusal), policies)
        for malformed in ("%zz", "%00"):
            self.expect(post("/add-access-key", [malformed], **form), 400)

        # The chosen policies take effect, and the form shows them again.
        self.expect(post("/add-access-key", ["none"], **form), 200)
        self.assertEqual(self.allowed("picker"), set())
        for policies, granted in ((names, {"download"}), ([], set())):
            self.expect(post("/edit-access-key", policies, status="enabled"), 303)
            self.assertEqual(ticked(self.root.get("/access-keys?edit=picker")), policies)
            self.assertEqual(self.allowed("picker"), granted)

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
        self.expect(self.owner.post("/add-access-key", secret=secret, **form), 403)

        # Outer spaces are dropped, an existing name is refused, and eight characters are enough.
        self.expect(self.root.post("/add-access-key", secret=f" {secret} ", **form), 200)
        self.expect(self.root.post("/add-access-key", secret="another-one", **form), 400)
        self.expect(self.root.post("/add-access-key", secret="12345678", **form | {"name": "eight"}), 200)

        # The secret key works, and is never shown again.
        self.expect(fetch("GET", self.cluster.url + "/admin/account", None, basic("chooser:" + secret)), 200)
        self.assertNotIn(secret, html.unescape(self.root.get("/access-keys").body.decode()))
        self.assertNotIn(secret, self.console.log_text())
