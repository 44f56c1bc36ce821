"""A confirmed form of the console acts only on what existed when the user was asked.

Each test opens a question, lets another client change something, and then confirms as a browser would.
"""
import json
import os
import re
import shutil
import time
import types
import unittest

from access import Secret, file_with
from console import Console
from console_forms import form_in
from console_user import User, text_of
from harness import ClusterTest
from http_relay import HttpRelay
from s3 import S3Test, endpoint_of, with_endpoint
from waiting import wait_for

SECRET = Secret().options
ROOT = ("root", "root-secret")
ACCOUNTS = "root root-secret keys\ndropper dropper-secret write /inbox/\n"


class UnseenTest(ClusterTest):
    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with(ACCOUNTS), *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    def setUp(self):
        self.before_deletion = {}  # This has what another client does just before the DELETE of a path.
        relay = self.enterContext(HttpRelay(self.cluster.master.address, before=self.interfere))
        relayed = types.SimpleNamespace(url="http://" + relay.address, path=self.cluster.path)
        self.console = self.enterContext(Console(relayed, "--login"))
        self.root = User(self.console, *ROOT)
        self.s3 = endpoint_of(self.cluster.master, account=ROOT)

    def interfere(self, request):
        if request.method == "DELETE" and request.path in self.before_deletion:
            self.before_deletion.pop(request.path)()

    def create_bucket(self, name, *objects):
        self.expect(self.s3.put("/" + name), 200)
        for key in objects:
            self.expect(self.s3.put(f"/{name}/{key}", b"old"), 200)

    def replace(self, key):
        self.expect(self.s3.put(key, b"new"), 200)

    def assert_has(self, key, content):
        self.assertEqual(self.expect(self.s3.get(key), 200).body, content)

    def open_form(self, page, action, user=None):
        user = user or self.root
        return form_in(user, self.expect(user.get(page), 200), action)

    def confirm_deletion(self, form):
        """Sends the form and those that continue it, and returns the last response."""
        while (response := form.send()).status == 200:
            form = form_in(form.user, response, "/delete")
        return response

    def test_a_deletion_asks_again_after_a_change(self):
        questions = {
            "object": lambda bucket: self.root.get(f"/delete?key=/{bucket}/f/b"),
            "folder": lambda bucket: self.root.get(f"/delete?prefix=/{bucket}/f/"),
            "bucket": lambda bucket: self.root.get(f"/delete?prefix=/{bucket}/"),
            "ticked-objects": lambda bucket: self.root.post(f"/delete-selected?prefix=/{bucket}/f/&object=a",
                                                            object="b"),
            "ticked-folder": lambda bucket: self.root.post(f"/delete-selected?prefix=/{bucket}/&folder=f/"),
        }
        for bucket, ask in questions.items():
            with self.subTest(bucket):
                self.create_bucket(bucket, "f/a", "f/b")
                form = form_in(self.root, self.expect(ask(bucket), 200), "/delete")
                self.replace(f"/{bucket}/f/b")

                refusal = self.expect(form.send(), 409)

                self.assertIn("Nothing was deleted", text_of(refusal))
                self.assert_has(f"/{bucket}/f/a", b"old")
                self.assert_has(f"/{bucket}/f/b", b"new")

                self.expect(self.confirm_deletion(form_in(self.root, refusal, "/delete")), 303)
                self.expect(self.s3.get(f"/{bucket}/f/b"), 404)

    def test_a_deletion_stops_at_an_object_that_is_replaced_after_its_listing(self):
        self.create_bucket("racing", "f/a", "f/b")
        form = self.open_form("/delete?prefix=/racing/f/", "/delete")
        self.before_deletion["/racing/f/b"] = lambda: self.replace("/racing/f/b")

        refusal = self.expect(self.confirm_deletion(form), 409)

        self.assertIn("objects deleted so far: 1", text_of(refusal))
        self.assert_has("/racing/f/b", b"new")

    def test_a_deletion_stops_at_a_later_row_that_is_replaced_meanwhile(self):
        self.create_bucket("rows", "a", "b")
        question = self.root.post("/delete-selected?prefix=/rows/&object=a", object="b")
        self.before_deletion["/rows/a"] = lambda: self.replace("/rows/b")

        refusal = self.expect(self.confirm_deletion(form_in(self.root, question, "/delete")), 409)

        self.assertIn("Delete 1 object?", text_of(refusal))
        self.assert_has("/rows/b", b"new")

    def test_a_deletion_continues_if_another_client_is_faster(self):
        self.create_bucket("faster", "f/a", "f/b")
        form = self.open_form("/delete?prefix=/faster/f/", "/delete")
        self.before_deletion["/faster/f/a"] = lambda: self.expect(self.s3.delete("/faster/f/a"), 204)

        self.expect(self.confirm_deletion(form), 303)

        self.assertEqual(self.before_deletion, {})
        self.expect(self.s3.get("/faster/f/b"), 404)

    def test_a_user_who_may_not_list_spares_a_newer_object(self):
        self.create_bucket("inbox", "a")
        dropper = User(self.console, "dropper", "dropper-secret")
        form = self.open_form("/delete?key=/inbox/a", "/delete", dropper)
        asked = time.time()
        wait_for("HTTP dates have advanced", lambda: time.time() > asked + 1.1)
        self.replace("/inbox/a")

        refusal = self.expect(form.send(), 409)

        self.assert_has("/inbox/a", b"new")
        self.expect(form_in(dropper, refusal, "/delete").send(), 303)
        self.expect(self.s3.get("/inbox/a"), 404)

    def test_a_user_who_may_not_read_deletes_a_folder(self):
        self.create_bucket("unread", "f/a")
        statement = {"Effect": "Allow", "Action": ["s3:ListBucket", "s3:DeleteObject"],
                     "Resource": "arn:aws:s3:::unread*"}
        self.expect(self.root.post("/policy", name="sweep", document=json.dumps({"Statement": [statement]})),
                    303)
        self.expect(self.root.post("/add-access-key", name="sweeper", secret="long-secret", policies="sweep",
                                   permissions="read,write"), 200)
        sweeper = User(self.console, "sweeper", "long-secret")

        form = self.open_form("/delete?prefix=/unread/f/", "/delete", sweeper)
        self.expect(self.confirm_deletion(form), 303)

        self.expect(self.s3.get("/unread/f/a"), 404)

    def test_a_rename_replaces_nothing_with_an_unseen_object(self):
        self.create_bucket("moving", "from", "to")
        question = self.expect(self.open_form("/rename?key=/moving/from", "/rename").send(name="to"), 409)
        self.replace("/moving/from")

        refusal = self.expect(form_in(self.root, question, "/rename").send(), 409)

        self.assertIn("Nothing was renamed", text_of(refusal))
        self.assert_has("/moving/to", b"old")
        self.expect(form_in(self.root, refusal, "/rename").send(name="free"), 303)
        self.assert_has("/moving/free", b"new")

    def replace_option(self, key):
        """Returns the parameter with which the page's script confirms that an upload replaces the object."""
        refusal = self.expect(self.root.upload(key, b"mine"), 412)
        return "&replace=" + re.search(r"data-md5='(\w+)'", refusal.body.decode())[1]

    def test_an_upload_replaces_only_the_object_of_its_question(self):
        self.create_bucket("uploads", "a")
        outdated_option = self.replace_option("/uploads/a")
        self.replace("/uploads/a")

        self.expect(self.root.upload("/uploads/a", b"mine", outdated_option), 412)

        self.assert_has("/uploads/a", b"new")
        self.expect(self.root.upload("/uploads/a", b"mine", self.replace_option("/uploads/a")), 201)

    def test_a_replaced_access_key_is_neither_rotated_nor_removed(self):
        for action, success in ("rotate", 200), ("remove", 303):
            with self.subTest(action):
                self.expect(self.root.post("/add-access-key", name=action, permissions="read"), 200)
                form = self.open_form(f"/access-keys?{action}={action}", "/" + action)
                self.expect(self.root.post("/remove-access-key", name=action), 303)
                self.expect(self.root.post("/add-access-key", name=action, permissions="read,write",
                                           secret="their-secret"), 200)

                refusal = self.expect(form.send(), 409)

                self.expect(User(self.console, action, "their-secret").sign_in, 303)
                self.expect(form_in(self.root, refusal, "/" + action).send(), success)

    def set_versioning(self, bucket, status):
        document = f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>"
        self.expect(self.s3.put("/" + bucket, document.encode(), versioning=""), 200)

    def test_a_deletion_asks_again_if_it_can_no_longer_be_undone(self):
        questions = {
            "null-object": lambda bucket: self.root.get(f"/delete?key=/{bucket}/f/a"),
            "null-folder": lambda bucket: self.root.get(f"/delete?prefix=/{bucket}/f/"),
            "null-ticked": lambda bucket: self.root.post(f"/delete-selected?prefix=/{bucket}/f/", object="a"),
        }
        for bucket, ask in questions.items():
            with self.subTest(bucket):
                self.create_bucket(bucket, "f/a")
                self.set_versioning(bucket, "Enabled")
                form = form_in(self.root, self.expect(ask(bucket), 200), "/delete")
                self.set_versioning(bucket, "Suspended")

                refusal = self.expect(form.send(), 409)

                self.assertRegex(text_of(refusal), "(?s)versioning has changed.*cannot be undone")
                self.assert_has(f"/{bucket}/f/a", b"old")
                self.expect(self.confirm_deletion(form_in(self.root, refusal, "/delete")), 303)
                self.expect(self.s3.get(f"/{bucket}/f/a"), 404)

    def test_an_expiry_asks_again_if_it_no_longer_keeps_versions(self):
        self.create_bucket("expiring", "a")
        self.set_versioning("expiring", "Enabled")
        question = self.open_form("/bucket?prefix=/expiring/", "/bucket").send(expire="30d")
        self.set_versioning("expiring", "Suspended")

        refusal = self.expect(form_in(self.root, question, "/bucket").send(), 409)

        self.assertIn("has changed since you were asked", text_of(refusal))
        self.expect(self.s3.get("/expiring", lifecycle=""), 404)
        self.expect(form_in(self.root, refusal, "/bucket").send(), 303)
        self.expect(self.s3.get("/expiring", lifecycle=""), 200)

    def test_dropping_a_limit_asks_again_if_it_grants_more(self):
        def store_policy(path, action):
            statement = {"Effect": "Allow", "Action": action, "Resource": "arn:aws:s3:::*"}
            self.expect(self.root.post(path, name="growing", document=json.dumps({"Statement": [statement]})),
                        303)

        store_policy("/policy", "s3:GetObject")
        self.expect(self.root.post("/add-access-key", name="limited", permissions="read", buckets="one"), 200)
        question = self.open_form("/access-keys?edit=limited", "/edit-access-key").send(policies="growing")
        store_policy("/policy?replace&confirmed", "s3:*")

        refusal = self.expect(form_in(self.root, question, "/edit-access-key").send(), 409)

        self.assertIn("has changed since you were asked", text_of(refusal))
        self.expect(form_in(self.root, refusal, "/edit-access-key").send(), 303)

    def test_an_upload_replaces_nothing_if_the_promised_old_version_would_be_lost(self):
        self.create_bucket("promised", "a", "b")
        self.set_versioning("promised", "Enabled")
        self.expect(self.root.upload("/promised/a", b"mine", "&replace&versioned"), 201)
        self.set_versioning("promised", "Suspended")

        refusal = self.expect(self.root.upload("/promised/b", b"mine", "&replace&versioned"), 412)

        self.assertIn(b"data-unversioned", refusal.body)
        self.assert_has("/promised/b", b"old")

    def test_a_rename_says_why_it_asks_again(self):
        changes = {
            "suspended": (lambda: self.set_versioning("suspended", "Suspended"), "versioning has changed"),
            "retaken": (lambda: self.replace("/retaken/to"), "has the new name was replaced"),
        }
        for bucket, (change, reason) in changes.items():
            with self.subTest(bucket):
                self.create_bucket(bucket, "from", "to")
                self.set_versioning(bucket, "Enabled")
                question = self.open_form(f"/rename?key=/{bucket}/from", "/rename").send(name="to")
                change()

                refusal = self.expect(form_in(self.root, question, "/rename").send(), 409)

                self.assertIn(reason, text_of(refusal))
                self.assert_has(f"/{bucket}/from", b"old")
                self.expect(form_in(self.root, refusal, "/rename").send(), 303)

    def test_an_unedited_name_is_not_renamed(self):
        self.create_bucket("odd", "n\nl", " sp ", "f\t/a")
        for source in "key=/odd/n%0Al", "key=/odd/%20sp%20", "prefix=/odd/f%09/":
            with self.subTest(source):
                refusal = self.expect(self.open_form("/rename?" + source, "/rename").send(), 400)

                self.assertIn("Enter a name that differs", text_of(refusal))

        self.expect(self.open_form("/rename?key=/odd/%20sp%20", "/rename").send(name="sp"), 303)
        self.assert_has("/odd/sp", b"old")

    def test_an_unedited_prefix_stays_as_it_is(self):
        self.cluster.run_larder("key", "add", "logger", "--prefix", "s3://docs/log-", "--prefix", "/tmp-",
                                "--prefix", "/docs/a%2Cb%20", *SECRET)
        form = self.open_form("/access-keys?edit=logger", "/edit-access-key")

        self.expect(form.send(buckets=form["buckets"] + ", tree, docs/new"), 303)

        saved = self.open_form("/access-keys?edit=logger", "/edit-access-key")["buckets"]
        self.assertCountEqual(saved.split(", "), ["docs/log-", "tmp-", "docs/a%2Cb%20", "tree/", "docs/new/"])

    def test_an_unedited_tag_stays_as_it_is(self):
        self.create_bucket("spaced")
        self.expect(self.s3.put("/spaced/a", b"old", {"x-amz-tagging": "note=%20text%20"}), 200)

        self.expect(self.open_form("/object?key=/spaced/a", "/tags").send(name1="other", value1="1"), 303)

        self.assertIn(b"<Value> text </Value>", self.s3.get("/spaced/a", tagging="").body)

    def test_a_replaced_object_is_neither_tagged_nor_shared(self):
        self.create_bucket("shown", "tags", "share")
        for name, typed, success in ("tags", {"name0": "checked"}, 303), ("share", {}, 200):
            with self.subTest(name):
                form = self.open_form(f"/object?key=/shown/{name}", "/" + name)
                self.replace(f"/shown/{name}")

                refusal = self.expect(form.send(**typed), 409)

                self.assertIn("the object was replaced", text_of(refusal))
                self.assertNotIn(b"checked", self.s3.get(f"/shown/{name}", tagging="").body)
                self.expect(form_in(self.root, refusal, "/" + name).send(), success)

        self.assertIn(b"checked", self.s3.get("/shown/tags", tagging="").body)

    def test_a_secret_key_that_was_shown_does_not_reappear(self):
        self.expect(self.root.post("/add-access-key", name="shown", permissions="read"), 200)
        form = self.open_form("/access-keys?rotate=shown", "/rotate")
        self.expect(form.send(), 200)
        style_sheet = self.expect(self.root.get("/console.css"), 200)  # A browser does this to show a page.

        refusal = self.expect(form.send(), 409)

        self.assertIn("not carried out a second time", text_of(refusal))
        self.assertEqual(style_sheet.headers["cache-control"], "no-store")

    def test_a_form_without_a_sign_in_never_succeeds(self):
        """A form that succeeds is remembered, so strangers could otherwise displace the users' forms."""
        stranger = User(self.console)

        self.expect(stranger.post("/console.css", **{"form-id": 1}), 401)


@unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "needs nginx")
class NginxTest(S3Test):
    def test_a_multipart_object_is_deleted_although_none_of_its_etags_is_its_md5(self):
        cluster = self.start_s3_store(nginx=True, volumes=1)
        key = self.bucket + "/parts"
        self.put_in_parts(key, [b"text"])
        user = User(self.enterContext(Console(cluster)))

        self.expect(form_in(user, user.get("/delete?key=" + key), "/delete").send(), 303)

        self.expect(self.s3.get(key), 404)
