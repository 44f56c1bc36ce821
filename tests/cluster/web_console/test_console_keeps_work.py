"""The console keeps the user's entries and place, says what is true, and asks before it takes a right away.

These tests send the forms that the pages contain, as a browser without scripts would.
"""
import html
import json
import re

from access import Secret, file_with
from console import Console
from console_forms import form_in
from console_user import User, text_of
from harness import ClusterTest, fetch
from s3 import endpoint_of, texts, with_endpoint

SECRET = Secret().options
ROOT = ("root", "root-secret")
ACCOUNTS = "root root-secret keys\nlimited limited-secret keys /photos/\n"
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
CANCEL = "revise"  # This word is in the action of a question's Cancel button.


def policy(resource, **more):
    statement = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::" + resource, **more}
    return json.dumps({"Statement": [statement]}, indent=2, ensure_ascii=False) + "\n"


def link_in(response, label):
    return html.unescape(re.search(rf"href='([^']*)'[^>]*>{label}<", response.body.decode())[1])


def rows_in(response):
    return re.findall(r"name=object [^>]*aria-label='Select ([^']*)", response.body.decode())


class WorkCase(ClusterTest):
    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with(ACCOUNTS), *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    def setUp(self):
        self.console = self.enterContext(Console(self.cluster, "--login"))
        self.root = User(self.console, *ROOT)
        self.s3 = endpoint_of(self.cluster.master, account=ROOT)

    def open_form(self, page, action):
        return self.form_of(self.root.get(page), action)

    def form_of(self, response, action, status=200):
        return form_in(self.root, self.expect(response, status), action)

    def create_bucket(self, name, *objects, versioned=False):
        self.expect(self.s3.put("/" + name), 200)
        if versioned:
            self.expect(self.s3.put("/" + name, VERSIONING, versioning=""), 200)
        for key in objects:
            self.expect(self.s3.put(f"/{name}/{key}", b"text"), 200)

    def stored_policy(self, name):
        return self.open_form("/policy?name=" + name, "/policy")["document"]


class Entries(WorkCase):
    def test_a_form_outlasts_a_restart_and_a_mistyped_sign_in(self):
        editor = self.open_form("/policy", "/policy")
        document = policy("a/" + "it's <ü> & 100%41+ " * 600)  # A sign-in's own fields may have only 8 KiB.
        self.console.stop()
        self.console.start()

        sign_in = self.form_of(editor.send(name="kept", document=document), "/sign-in", 401)
        sign_in = self.form_of(sign_in.send(**{"access-key": "root", "secret-key": "wrong"}), "/sign-in", 403)
        signed_in = self.expect(sign_in.send(**{"access-key": "root", "secret-key": "root-secret"}), 303)
        self.root.cookie = {"Cookie": signed_in.headers["set-cookie"].split(";")[0]}

        # Signing in sends nothing, and no other sign-in gets the form.
        offer = self.root.get(signed_in.headers["location"])
        self.assertIn(document, text_of(offer))
        self.assertNotIn("kept", text_of(self.root.get("/access-keys")))
        self.expect(User(self.console, *ROOT).get(signed_in.headers["location"]), 303)

        self.expect(self.form_of(offer, "/policy").send(), 303)
        self.assertEqual(self.stored_policy("kept"), document)

        # The browser's Back button does not claim that the form is still unsent.
        self.expect(self.root.get(signed_in.headers["location"]), 303)

    def test_the_next_user_cannot_read_the_secret_key_of_a_held_form(self):
        form = self.open_form("/access-keys", "/add-access-key")
        self.root.cookie = {}
        refusal = form.send(name="held", secret="typed-secret", buckets="photos")
        sign_in = self.form_of(refusal, "/sign-in", 401)
        signed_in = self.expect(sign_in.send(**{"access-key": "root", "secret-key": "root-secret"}), 303)
        self.root.cookie = {"Cookie": signed_in.headers["set-cookie"].split(";")[0]}
        offer = self.root.get(signed_in.headers["location"])
        self.assertNotIn(b"typed-secret", refusal.body + offer.body)

        # The form asks for the secret key again, instead of choosing a random one.
        page = self.form_of(offer, "/add-access-key").send()
        self.assertIn("Enter it again", text_of(page))
        form = self.form_of(page, "/add-access-key")
        self.assertEqual((form["name"], form["secret"], form["buckets"]), ("held", "", "photos"))
        self.expect(self.root.get("/access-keys?edit=held"), 404)

    def test_a_held_form_cannot_lead_to_another_site(self):
        credentials = {"access-key": "root", "secret-key": "root-secret"}
        for held in "//elsewhere.test/?a=b", "https://elsewhere.test/", "/\\elsewhere.test":
            signed_in = self.expect(self.root.post("/sign-in", held=held, **credentials), 303)
            self.assertEqual(signed_in.headers["location"], "/")

    def test_a_form_from_an_earlier_sign_in_is_offered_again(self):
        form = self.open_form("/buckets", "/create-bucket")
        self.root.cookie = User(self.console, *ROOT).cookie

        offer = self.form_of(form.send(name="earlier"), "/create-bucket", 403)
        self.expect(self.s3.get("/earlier"), 404)

        self.expect(offer.send(), 303)
        self.expect(self.s3.get("/earlier"), 200)

    def test_a_form_waits_for_a_sign_in_in_another_tab(self):
        self.root.cookie = {}
        held = "/create-bucket?form-id=1&name=waited"
        self.assertEqual(self.form_of(self.root.post("/sign-in", held=held), "/sign-in", 401)["held"], held)

        self.root.cookie = User(self.console, *ROOT).cookie
        offer = self.root.get(self.expect(self.root.post("/sign-in", held=held), 303).headers["location"])
        self.expect(self.form_of(offer, "/create-bucket").send(), 303)
        self.expect(self.s3.get("/waited"), 200)

    def test_a_page_from_an_earlier_sign_in_signs_out(self):
        sign_out = self.open_form("/buckets", "/sign-out")
        self.root.cookie = User(self.console, *ROOT).cookie

        self.expect(sign_out.send(), 303)

        self.expect(self.root.get("/buckets"), 401)

    def test_another_site_can_neither_sign_out_nor_plant_a_form(self):
        for sender in {"Origin": self.cluster.url}, {"Origin": "null"}, {"Sec-Fetch-Site": "same-site"}:
            with self.subTest(sender):
                self.expect(self.root.post("/sign-out", sender), 403)
                self.expect(self.root.post("/sign-in", sender, held="/create-bucket?name=planted"), 403)

        self.expect(self.root.get("/buckets"), 200)
        self.expect(self.root.get("/held-form"), 303)

    def test_canceling_a_question_returns_to_the_entries(self):
        self.create_bucket("asked")
        self.expect(self.root.post("/policy", name="asked", document=policy("asked/*")), 303)
        self.expect(self.root.post("/group", name="asked", policies="asked"), 303)
        self.expect(self.root.post("/add-access-key", name="asked", permissions="read", buckets="asked"), 200)
        self.expect(self.root.post("/add-access-key", name="member", permissions="read,write",
                                   groups="asked"), 200)
        cases = [("/bucket?prefix=/asked/", "/bucket", {"retention": "30d", "quota": "5G"}),
                 ("/new-folder?prefix=/unknown/", "/new-folder", {"name": "typed"}),
                 ("/access-keys?edit=asked", "/edit-access-key", {"buckets": "", "expires": "90d"}),
                 ("/policy?name=asked", "/policy", {"document": policy("*")}),
                 ("/policy?name=readonly", "/policy", {"document": policy("asked/*")}),
                 ("/group?name=asked", "/group", {"policies": "readwrite"})]

        for page, action, entries in cases:
            with self.subTest(page):
                before = self.open_form(page, action)
                question = before.send(**entries)
                self.assertIn("Nothing has been changed yet", text_of(question))

                form = self.form_of(self.form_of(question, action).press(CANCEL), action)
                self.assertEqual({name: form[name] for name in entries}, entries)
                after = self.open_form(page, action)
                self.assertEqual([after[name] for name in entries], [before[name] for name in entries])

    def test_canceling_a_replacement_keeps_the_new_name(self):
        self.create_bucket("taken", "a", "b")
        question = self.expect(self.open_form("/rename?key=/taken/a", "/rename").send(name="b"), 409)

        self.assertEqual(self.open_form(link_in(question, "Cancel"), "/rename")["name"], "b")

    def test_a_template_keeps_the_name_and_the_edited_text(self):
        self.create_bucket("templates")
        for page, action, entries in (("/policy", "/policy", {"name": "mine"}),
                                      ("/bucket-policy?prefix=/templates/", "/bucket-policy", {})):
            with self.subTest(page):
                editor = self.open_form(page, action)
                editor = self.form_of(editor.press("use=write", document="my <text>\n", **entries), action)
                self.assertIn("s3:PutObject", editor["document"])

                editor = self.form_of(editor.press("use=read"), action)
                self.assertNotIn("s3:PutObject", editor["document"])

                editor = self.form_of(editor.press("use=own"), action)
                self.assertEqual(editor["document"], "my <text>\n")
                self.assertEqual({name: editor[name] for name in entries}, entries)

    def test_an_edited_template_displaces_no_earlier_text(self):
        self.create_bucket("texts")
        for page, action in ("/policy", "/policy"), ("/bucket-policy?prefix=/texts/", "/bucket-policy"):
            with self.subTest(page):
                editor = self.open_form(page, action)
                editor = self.form_of(editor.press("use=write", document="my, 'text'\n"), action)
                edited = editor["document"] + "x"
                editor = self.form_of(editor.press("use=read", document=edited), action)

                editor = self.form_of(editor.press("use=own1"), action)
                self.assertEqual(editor["document"], "my, 'text'\n")

                editor = self.form_of(editor.press("use=read"), action)
                kept = [self.form_of(editor.press(f"use=own{n}"), action)["document"] for n in (1, 2)]
                self.assertEqual(kept, [edited, "my, 'text'\n"])

    def test_a_policy_stays_indented_even_if_it_fits_only_without_that(self):
        resources = [f'arn:aws:s3:::a/{number},"{{[:' for number in range(600)]
        document = policy("", Resource=resources)
        self.assertGreater(len(document), 20 * 1024)

        self.expect(self.root.post("/policy", name="large", document=document), 303)

        self.assertEqual(self.stored_policy("large"), document)

    def test_a_deletion_returns_to_its_page(self):
        self.create_bucket("pages", *(f"{number:03}" for number in range(203)))
        for order, first_key in ("name", "200"), ("-name", "001"):
            with self.subTest(order):
                first = self.root.get("/keys?prefix=/pages/&sort=" + order)
                second = self.root.get(link_in(first, "Next page"))

                # The object's own page passes the place on too.
                url = link_in(self.root.get(link_in(second, first_key)), "Delete")
                deleted = self.expect(self.open_form(url, "/delete").send(), 303)

                page = self.root.get(deleted.headers["location"])
                self.assertIn("First page", text_of(page))
                self.assertNotIn("id='key:/pages/100'", page.body.decode())


class Jobs(WorkCase):
    def begin_jobs(self, bucket):
        """Returns the forms on the progress pages of three jobs, as a browser with scripts gets them."""
        self.create_bucket(bucket, "renamed/a", "deleted/a", "selected/a")
        selection = self.root.post("/delete-selected", prefix=f"/{bucket}/selected/", object="a")
        forms = [(self.open_form(f"/rename?prefix=/{bucket}/renamed/", "/rename"), {"name": "new"}),
                 (self.open_form(f"/delete?prefix=/{bucket}/deleted/", "/delete"), {}),
                 (self.form_of(selection, "/delete-selected"), {})]
        return [self.form_of(form.send(**typed, **{"show-progress": ""}), form.action.split("?")[0])
                for form, typed in forms]

    def keys_in(self, bucket):
        return texts(self.s3.get("/" + bucket), "Contents/Key")

    def expect_warning(self, page):
        self.assertIn("may be only partly done", text_of(page))
        self.assertNotIn("Nothing was changed", text_of(page))

    def test_the_progress_appears_before_anything_is_changed(self):
        jobs = self.begin_jobs("progress")
        self.assertEqual(self.keys_in("progress"), ["deleted/a", "renamed/a", "selected/a"])

        for job in jobs:
            self.expect(job.send(), 303)
        self.assertEqual(self.keys_in("progress"), ["new/a"])

    def test_an_interrupted_job_is_not_called_unchanged(self):
        for job in self.begin_jobs("halves"):
            with self.subTest(job.action):
                self.root.cookie = {}
                self.expect_warning(refusal := job.send())
                sign_in = self.form_of(refusal, "/sign-in", 401)
                self.expect_warning(sign_in.send(**{"access-key": "root", "secret-key": "wrong"}))

                signed_in = sign_in.send(**{"access-key": "root", "secret-key": "root-secret"})
                self.root.cookie = {"Cookie": signed_in.headers["set-cookie"].split(";")[0]}
                self.expect_warning(offer := self.root.get(signed_in.headers["location"]))

                folder = self.expect(self.root.get(link_in(offer, "Leave it unfinished")), 200)
                self.expect_warning(folder)
                self.assertEqual(rows_in(folder), ["a"])

                # The job's own page is now from an earlier sign-in.
                self.expect_warning(self.expect(job.send(), 403))


class Truth(WorkCase):
    def test_a_built_in_policy_changes_after_a_question_and_can_be_reset_while_in_use(self):
        self.create_bucket("built-in")
        self.expect(self.root.post("/add-access-key", name="ann", secret="her-secret",
                                   permissions="read,write", policies="readwrite"), 200)
        ann = endpoint_of(self.cluster.master, account=("ann", "her-secret"))
        original = self.stored_policy("readwrite")

        # An unchanged text needs no question, whereas a "new" policy of that name does.
        self.expect(self.open_form("/policy?name=readwrite", "/policy").send(), 303)
        question = self.root.post("/policy", name="readwrite", document=policy("a/*"))
        self.assertIn("Change this built-in policy?", text_of(question))

        question = self.open_form("/policy?name=readwrite", "/policy").send(document=policy("a/*"))
        self.assertIn("It now applies to: ann.", text_of(question))
        self.expect(ann.put("/built-in/a", b""), 200)
        self.expect(self.form_of(question, "/policy").send(), 303)
        self.expect(ann.put("/built-in/a", b""), 403)
        self.assertIn("built in, but changed", text_of(self.root.get("/access-keys")))

        question = self.open_form("/policy?name=readwrite", "/policy").press("reset")
        self.expect(ann.put("/built-in/a", b""), 403)
        self.expect(self.form_of(question, "/policy").send(), 303)
        self.expect(ann.put("/built-in/a", b""), 200)
        self.assertEqual(self.stored_policy("readwrite"), original)
        self.assertNotIn("but changed", text_of(self.root.get("/access-keys")))

    def test_handwritten_statements_are_removed_only_after_a_question(self):
        for bucket, resource in ("partly", "open/*"), ("wholly", "*"):
            with self.subTest(bucket):
                self.create_bucket(bucket, "open/a")
                document = policy(f"{bucket}/{resource}", Principal="*", Sid="Mine")
                self.expect(self.s3.put("/" + bucket, document.encode(), policy=""), 204)
                url = f"http://{self.s3.host}/{bucket}/open/a"

                question = self.open_form(f"/bucket?prefix=/{bucket}/", "/bucket").send(public="off")
                self.assertIn('from the policy statement "Mine"', text_of(question))
                self.expect(fetch("GET", url), 200)

                self.expect(self.form_of(question, "/bucket").send(), 303)
                self.expect(fetch("GET", url), 403)

    def test_the_permission_keys_is_neither_given_nor_listed_for_a_bucket(self):
        self.expect(self.root.post("/add-access-key", name="bob", permissions="admin", buckets="photos"), 200)
        for refusal in (self.root.post("/add-access-key", name="eve", permissions="keys", buckets="photos"),
                        self.open_form("/access-keys?edit=bob", "/edit-access-key").send(permissions="keys")):
            self.assertIn("applies only to the whole store", text_of(self.expect(refusal, 400)))

        rows = self.root.get("/access-keys").body.decode()
        self.assertRegex(rows, r"<b>limited</b>[^\n]*Permissions>admin<")
        self.assertRegex(rows, r"<b>root</b>[^\n]*Permissions>admin,keys<")

    def test_the_advice_for_a_versioned_bucket_names_it(self):
        self.create_bucket("history", "a", versioned=True)

        refusal = self.expect(self.root.get("/delete?prefix=/history/"), 409)

        self.assertIn("larder rm -r --versions history/", text_of(refusal))

    def test_revoked_links_keep_their_names_in_the_traffic(self):
        self.create_bucket("linked", "a")
        for name in "for-ann", "for&bob":
            made = self.root.post("/add-link", key="/linked/a", name=name, seconds=86400)
            url = html.unescape(re.search(r"<textarea readonly[^>]*>([^<]*)<", made.body.decode())[1])
            question = link_in(self.root.get("/links"), "Revoke")
            self.expect(self.open_form(question, "/revoke-link").send(), 303)
            self.expect(fetch("GET", url), 403)

        traffic = text_of(self.root.get("/traffic"))
        for name in "for-ann", "for&bob":
            self.assertRegex(traffic, f"shared-link#{name} .claimed.*may have been revoked")

    def test_a_search_leads_to_the_deleted_objects(self):
        self.create_bucket("gone", "Report.pdf", "deep/report.txt", "other", versioned=True)
        for key in "Report.pdf", "deep/report.txt", "other":
            self.expect(self.s3.delete("/gone/" + key), 204)

        search = self.root.get("/keys?prefix=/gone/&filter=report")
        deleted = self.root.get(link_in(search, "Search the deleted objects"))
        self.assertEqual(rows_in(deleted), ["Report.pdf"])

        filtered = self.expect(self.form_of(deleted, "/deleted").send(filter="*.txt", subfolders=1), 303)
        deleted = self.root.get(filtered.headers["location"])
        self.assertEqual(rows_in(deleted), ["deep/report.txt"])

        self.expect(self.form_of(deleted, "/restore?").send(), 303)
        self.expect(self.s3.get("/gone/deep/report.txt"), 200)
