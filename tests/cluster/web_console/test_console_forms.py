"""A form of the console acts once, overwrites nothing unseen, and asks before what cannot be undone.

These tests send the forms that the pages contain, as a browser without scripts would.
"""
import concurrent.futures
import json
import re

from access import Secret, file_with
from console import Console
from console_forms import form_in
from console_user import User, text_of
from harness import ClusterTest, fetch
from s3 import endpoint_of, with_endpoint

SECRET = Secret().options
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
ROOT = ("root", "root-secret")


def policy(action, resource):
    statement = {"Effect": "Allow", "Action": action, "Resource": resource}
    return json.dumps({"Statement": [statement]})


READ = policy("s3:GetObject", "arn:aws:s3:::a/*")


class FormTest(ClusterTest):
    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with("root root-secret keys\n"), *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.console = cls.enterClassContext(Console(cls.cluster, "--login"))
        cls.root = User(cls.console, *ROOT)

    def setUp(self):
        self.s3 = endpoint_of(self.cluster.master, account=ROOT)

    def open_form(self, page, action):
        return form_in(self.root, self.expect(self.root.get(page), 200), action)

    def create_bucket(self, name, *objects):
        self.expect(self.s3.put("/" + name), 200)
        for key in objects:
            self.expect(self.s3.put(f"/{name}/{key}", b"text"), 200)

    def test_a_double_click_renames_a_folder_once(self):
        self.create_bucket("twice", *(f"old/{number}" for number in range(5)))
        form = self.open_form("/rename?prefix=/twice/old/", "/rename")

        with concurrent.futures.ThreadPoolExecutor() as pool:
            first, second = pool.map(lambda _: form.send(name="new"), range(2))

        self.assertIn(first.status, (200, 303))  # A slow rename responds with its progress.
        self.assertEqual((second.status, second.body), (first.status, first.body))
        self.assertEqual(second.headers.get("location"), first.headers.get("location"))

    def test_a_double_click_shows_the_secret_key_that_works(self):
        form = self.open_form("/access-keys", "/add-access-key")

        self.expect(form.send(name="double"), 200)
        second = self.expect(form.send(name="double"), 200)

        secret_key = re.search(r"Secret key<textarea[^>]*>([^<]*)<", second.body.decode())[1]
        self.expect(User(self.console, "double", secret_key).sign_in, 303)

        # Nobody else gets that response.
        form.user = User(self.console, *ROOT)
        self.expect(form.send(name="double"), 403)

    def test_a_repeated_deletion_spares_a_new_object(self):
        self.create_bucket("again", "a")
        form = self.open_form("/delete?key=/again/a", "/delete")
        self.expect(form.send(), 303)
        self.expect(self.s3.put("/again/a", b"new"), 200)

        form.send()
        self.expect(self.s3.get("/again/a"), 200)

        self.expect(self.open_form("/delete?key=/again/a", "/delete").send(), 303)
        self.expect(self.s3.get("/again/a"), 404)

    def test_a_refused_form_can_be_sent_again(self):
        self.create_bucket("taken")
        form = self.open_form("/buckets", "/create-bucket")
        self.assertIn("already exists", text_of(self.expect(form.send(name="taken"), 409)))

        self.expect(self.s3.delete("/taken"), 204)

        self.expect(form.send(name="taken"), 303)

    def confirm(self, question, words):
        self.assertIn(words, text_of(self.expect(question, 200)))
        action = re.search(r"action='(/[\w-]*\?confirmed)", question.body.decode())[1]
        return form_in(self.root, question, action)

    def test_a_lasting_setting_is_asked_first(self):
        cases = [("retention", "compliance:100y", "not even an admin"),
                 ("expire", "1d", "destroyed for good"),
                 ("expire-old", "1d", "destroyed for good"),
                 ("public", "on", "Anyone who knows")]
        for field, value, consequence in cases:
            with self.subTest(field):
                self.create_bucket("ask-" + field, "a")
                page = f"/bucket?prefix=/ask-{field}/"
                before = self.open_form(page, "/bucket")

                confirmation = self.confirm(before.send(**{field: value}), consequence)
                self.assertEqual(self.open_form(page, "/bucket")[field], before[field])

                self.expect(confirmation.send(), 303)
                self.assertNotEqual(self.open_form(page, "/bucket")[field], before[field])

    def test_removing_a_policy_is_asked_first(self):
        self.expect(self.root.post("/policy", name="doomed", document=READ), 303)

        confirmation = self.confirm(self.root.post("/policy?remove", name="doomed"), "keeps no copy")
        self.assertIn("doomed", text_of(self.root.get("/access-keys")))

        self.expect(confirmation.send(), 303)
        self.assertNotIn("doomed", text_of(self.root.get("/access-keys")))

    def test_a_folder_creates_a_bucket_only_after_a_question(self):
        question = self.open_form("/new-folder?prefix=/phtos/", "/new-folder").send(name="cats")

        confirmation = self.confirm(question, "no bucket named phtos")
        self.expect(self.s3.get("/phtos"), 404)

        self.expect(confirmation.send(), 303)
        self.expect(self.s3.get("/phtos/cats/"), 200)

    def test_a_stale_tab_keeps_its_draft_of_a_policy(self):
        theirs, mine = (policy("s3:GetObject", f"arn:aws:s3:::{name}/*") for name in ("theirs", "mine"))
        self.expect(self.root.post("/policy", name="shared", document=READ), 303)
        first, second = (self.open_form("/policy?name=shared", "/policy") for _ in range(2))
        self.expect(first.send(document=theirs), 303)

        refusal = self.expect(second.send(document=mine), 409)

        self.assertIn(":::theirs/", text_of(refusal))
        self.assertIn(":::theirs/", self.open_form("/policy?name=shared", "/policy")["document"])
        self.expect(form_in(self.root, refusal, "/policy").send(), 303)
        self.assertIn(":::mine/", self.open_form("/policy?name=shared", "/policy")["document"])

    def test_a_stale_tab_keeps_its_draft_of_a_setting(self):
        self.create_bucket("stale")
        first, second = (self.open_form("/bucket?prefix=/stale/", "/bucket") for _ in range(2))
        self.expect(first.send(cors="https://theirs.example"), 303)

        refusal = self.expect(second.send(cors="https://mine.example"), 409)

        self.assertIn("https://theirs.example", text_of(refusal))
        self.assertIn(b"theirs.example", self.s3.get("/stale", cors="").body)
        self.expect(form_in(self.root, refusal, "/bucket").send(), 303)
        self.assertIn(b"mine.example", self.s3.get("/stale", cors="").body)

    def test_a_form_survives_the_absence_of_the_master(self):
        self.create_bucket("outage", "a")
        form = self.open_form("/object?key=/outage/a", "/tags")
        self.cluster.master.stop()
        try:
            failure = self.expect(form.send(name0="colour", value0="mauve"), 502)
        finally:
            self.cluster.start_master()

        self.expect(form_in(self.root, failure, "/tags").send(), 303)

        self.assertEqual(self.open_form("/object?key=/outage/a", "/tags")["value0"], "mauve")

    def test_the_template_accepts_a_folder_with_its_slashes(self):
        for number, (folder, status) in enumerate([("pub", 200), ("pub/", 200), ("/pub/", 200), ("/", 401)]):
            with self.subTest(folder):
                self.create_bucket(f"site{number}", "pub/a", "public-not")
                editor = f"/bucket-policy?prefix=/site{number}/&template=public"
                form = self.open_form(editor, "/bucket-policy")

                self.expect(form.send(document=form["document"].replace("REPLACE_WITH_FOLDER", folder)), 303)

                self.expect(fetch("GET", f"{self.cluster.url}/site{number}/pub/a"), status)
                self.expect(fetch("GET", f"{self.cluster.url}/site{number}/public-not"), 401)

    def create_deleted_object(self, bucket):
        self.create_bucket(bucket)
        self.expect(self.s3.put("/" + bucket, VERSIONING, versioning=""), 200)
        self.expect(self.s3.put(f"/{bucket}/a", b"text"), 200)
        self.expect(self.s3.delete(f"/{bucket}/a"), 204)

    def test_a_restore_accepts_the_times_that_the_console_shows(self):
        self.create_deleted_object("times")
        for page in "/versions?key=/times/a", "/restore-folder?prefix=/times/":
            shown = re.findall(r"<time>(.*?)</time>", self.root.get(page).body.decode())[-1]
            self.assertRegex(shown, r" \d\d:\d\d:\d\d ")

            form = self.open_form("/restore-folder?prefix=/times/", "/restore-folder")
            self.expect(form.send(at=shown), 200)

    def test_a_deleted_object_can_be_restored_from_its_page(self):
        self.create_deleted_object("gone")

        page = self.expect(self.root.get("/object?key=/gone/a"), 404)

        self.expect(form_in(self.root, page, "/restore").send(), 303)
        self.expect(self.s3.get("/gone/a"), 200)

    def test_a_folder_links_only_to_what_a_policy_allows(self):
        self.create_deleted_object("narrow")
        resources = ["arn:aws:s3:::narrow", "arn:aws:s3:::narrow/*"]
        cases = [("lister", ["s3:ListBucket"], []), ("historian", ["s3:ListBucket*"], ["Deleted objects"]),
                 ("owner", ["s3:*"], ["Deleted objects", "Bucket settings"])]
        for name, actions, links in cases:
            self.expect(self.root.post("/policy", name=name, document=policy(actions, resources)), 303)
            self.expect(self.root.post("/add-access-key", name=name, secret="long-secret", policies=name,
                                       permissions="read,write"), 200)

            user = User(self.console, name, "long-secret")
            page = self.expect(user.get("/keys?prefix=/narrow/"), 200)

            self.assertEqual(re.findall("Deleted objects|Bucket settings", text_of(page)), links)
            self.expect(user.get("/deleted?prefix=/narrow/"), 200 if links else 403)

    def test_a_drain_is_asked_first(self):
        self.confirm(self.open_form("/", "/drain").send(), "replicas move to other volumes")

        self.assertNotIn("Stop draining", text_of(self.root.get("/")))

    def test_a_stale_tab_keeps_its_draft_of_tags(self):
        self.create_bucket("tagged", "a")
        first, second = (self.open_form("/object?key=/tagged/a", "/tags") for _ in range(2))
        self.expect(first.send(name0="theirs"), 303)

        refusal = self.expect(second.send(name0="mine"), 409)

        self.assertIn("theirs", text_of(refusal))
        self.assertIn(b"theirs", self.s3.get("/tagged/a", tagging="").body)
        self.expect(form_in(self.root, refusal, "/tags").send(), 303)
        self.assertIn(b"mine", self.s3.get("/tagged/a", tagging="").body)

    def open_editor(self, access_key):
        return self.open_form("/access-keys?edit=" + access_key, "/edit-access-key")

    def test_a_stale_tab_keeps_its_draft_of_an_access_key(self):
        self.expect(self.root.post("/add-access-key", name="app", permissions="read", buckets="one"), 200)
        first, second = (self.open_editor("app") for _ in range(2))
        self.expect(first.send(buckets="theirs"), 303)

        refusal = self.expect(second.send(buckets="mine"), 409)

        self.assertIn("theirs/", text_of(refusal))
        self.assertEqual(self.open_editor("app")["buckets"], "theirs/")
        self.expect(form_in(self.root, refusal, "/edit-access-key").send(), 303)
        self.assertEqual(self.open_editor("app")["buckets"], "mine/")

    def test_an_invalid_expiry_keeps_the_form(self):
        self.expect(self.root.post("/add-access-key", name="guest", permissions="read"), 200)

        refusal = self.expect(self.open_editor("guest").send(expires="next week", status="disabled"), 400)

        form = form_in(self.root, refusal, "/edit-access-key")
        self.assertEqual((form["expires"], form["status"]), ("next week", "disabled"))
