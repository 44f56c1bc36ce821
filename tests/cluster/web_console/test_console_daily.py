"""Permissions, guards and bad input on the console's pages for buckets, access keys and objects.

Each account has a signed-in User of the same name, whose post() adds the token that guards against forged
forms. A form that succeeds gets 303, or 200 if it has something to show. If the master refuses, the console
responds with 409 for a change of access keys or bucket settings, and otherwise usually with 403.
"""
import html
import json
import re
from urllib.parse import urlencode

from access import Secret, basic, file_with
from console import Console
from console_user import User, text_of
from harness import ClusterTest, fetch
from http11 import quote
from s3 import endpoint_of, text, texts, with_endpoint
from waiting import wait_for

# Each line has an access key, its secret key, its permissions, and any prefix to which it is limited. The
# permission "keys" adds the management of access keys to "admin".
ACCOUNTS = """root root-secret keys
monitor monitor-secret admin
editor editor-secret read,write
owner owner-secret admin /team/
writer writer-secret read,write /team/
reader reader-secret read /team/
"""
SECRET = Secret().options
ROOT = basic("root:root-secret")


def markup_of(page):
    return page.body.decode()


def copyable(response):
    """Returns the values of a page's read-only fields, which the user is meant to copy."""
    values = re.findall(r"<textarea readonly[^>]*>([^<]*)<", markup_of(response))
    return [html.unescape(value) for value in values]


class DailyWorkTest(ClusterTest):
    """The tests share a store with the object /team/plan. Its console has the cluster secret, which must not
    widen any user's permissions."""

    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with(ACCOUNTS), *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.console = cls.enterClassContext(Console(cls.cluster, "--login", *SECRET))
        cls.s3 = endpoint_of(cls.cluster.master, account=("root", "root-secret"))
        cls.root = User(cls.console, "root", "root-secret")
        cls.monitor = User(cls.console, "monitor", "monitor-secret")
        cls.editor = User(cls.console, "editor", "editor-secret")
        cls.owner = User(cls.console, "owner", "owner-secret")
        cls.writer = User(cls.console, "writer", "writer-secret")
        cls.reader = User(cls.console, "reader", "reader-secret")
        cls.s3.put("/team")
        cls.s3.put("/team/plan", b"text")

    def put(self, key, body="x", **headers):
        self.expect(self.cluster.put(key, body, **ROOT, **headers), 201)

    def assert_page(self, response, status, words):
        self.expect(response, status)
        self.assertIn(words, text_of(response))

    def test_every_change_needs_the_token(self):
        for path in ("/bucket", "/create-bucket", "/tags", "/share", "/delete-selected", "/restore-selected",
                     "/restore-folder", "/add-access-key", "/rotate-access-key", "/remove-access-key",
                     "/edit-access-key", "/policy", "/bucket-policy"):
            with self.subTest(path):
                self.assert_page(self.root.post(path, token=""), 403, "Nothing was changed")

    def test_only_permitted_controls_are_offered(self):
        for_reader = {"Create link", "type=checkbox", "Download selected", "Download folder"}
        for_writer = for_reader | {"Create bucket", "Delete selected", "Save tags"}
        for_owner = for_writer | {"name=versioning"}
        for_monitor = for_owner | {"name=quota"}
        all_controls = for_monitor | {"Access keys"}

        def controls_offered_to(user):
            markup = ""
            for page in "/buckets", "/bucket?prefix=/team/", "/keys?prefix=/team/", "/object?key=/team/plan":
                markup += markup_of(self.expect(user.get(page), 200))
            return {control for control in all_controls if control in markup}

        self.assertEqual(controls_offered_to(self.root), all_controls)
        self.assertEqual(controls_offered_to(self.monitor), for_monitor)
        self.assertEqual(controls_offered_to(self.owner), for_owner)
        self.assertEqual(controls_offered_to(self.writer), for_writer)
        self.assertEqual(controls_offered_to(self.reader), for_reader)

    def test_managing_access_keys_needs_the_users_own_permission(self):
        self.expect(self.root.post("/add-access-key", name="kept", permissions="read"), 200)

        self.expect(self.monitor.get("/access-keys"), 403)
        self.expect(self.monitor.post("/add-access-key", name="mine", permissions="keys"), 403)
        # These pages quote the status with which the master has refused.
        self.assert_page(self.monitor.post("/rotate-access-key", name="kept"), 409, "403")
        self.assert_page(self.monitor.post("/remove-access-key", name="kept"), 409, "403")

    def test_changing_a_bucket_needs_the_users_own_permission(self):
        self.expect(self.writer.post("/bucket", prefix="/team/", public="on"), 409)
        self.expect(self.s3.get("/team", policy=""), 404)  # No policy has made the bucket public.

        self.expect(self.owner.post("/bucket", prefix="/team/", quota="1G"), 409)

    def test_changing_an_object_needs_the_users_own_permission(self):
        self.expect(self.reader.post("/tags", key="/team/plan", name0="a"), 403)
        # The field "deleted" counts the objects deleted so far. Without it, the console only asks to confirm.
        self.expect(self.reader.post("/delete-selected", prefix="/team/", object="plan", deleted=0), 403)

    def test_an_object_outside_the_users_prefixes_is_neither_shown_nor_shared(self):
        self.put("/private/a.png")

        self.assert_page(self.reader.get("/object?key=/private/a.png"), 403, "denied access")
        self.assert_page(self.reader.get("/preview?key=/private/a.png"), 403, "denied access")
        self.assert_page(self.reader.post("/share", key="/private/a.png", seconds=60), 403, "denied access")

    def test_an_invalid_access_key_is_explained_and_the_corrected_one_works(self):
        def add_access_key(name="app", permissions="read", **fields):
            return self.root.post("/add-access-key", name=name, permissions=permissions, **fields)

        self.assert_page(add_access_key(name="root"), 400, "already exists")
        self.assert_page(add_access_key(name="Anonymous"), 400, "public")
        self.assert_page(add_access_key(permissions=""), 400, "not a permission")
        self.assert_page(add_access_key(buckets=" , "), 400, "not a valid bucket")
        self.assert_page(add_access_key(buckets="a b"), 400, "commas")
        self.assert_page(add_access_key(expires="2001-01-01"), 400, "in the past")
        self.assert_page(add_access_key(buckets="x" * 2000), 400, "longer than")

        # The name is still free, and stray spaces and commas are accepted.
        created = self.expect(add_access_key(name=" app ", buckets="team,"), 200)
        self.assertEqual(created.headers["cache-control"], "no-store")
        self.assertNotIn("do not exist", text_of(created))
        name, secret, endpoint = copyable(created)
        self.assertEqual(endpoint, "http://" + self.s3.host)

        # The new secret key works, and is never shown again.
        s3 = endpoint_of(self.cluster.master, account=(name, secret))
        self.assertEqual(s3.get("/team/plan").body, b"text")
        self.assertNotIn(secret, markup_of(self.root.get("/access-keys")))
        self.assertNotIn(secret, self.console.log_text())

    def test_an_access_key_from_the_credentials_file_cannot_be_removed(self):
        self.assert_page(self.root.post("/remove-access-key", name="root"), 409, "credentials file")

    def test_a_bucket_or_folder_does_not_cover_longer_names(self):
        created = self.root.post("/add-access-key", name="narrow", permissions="write", buckets="/one, two/a")
        self.assert_page(created, 200, "do not exist yet: one, two.")
        name, secret, _ = copyable(created)
        as_narrow = basic(f"{name}:{secret}")

        self.expect(self.cluster.put("/one/x", "x", **as_narrow), 201)
        self.expect(self.cluster.put("/one-more/x", "x", **as_narrow), 403)
        self.expect(self.cluster.put("/two/a/x", "x", **as_narrow), 201)
        self.expect(self.cluster.put("/two/ab", "x", **as_narrow), 403)

    def test_the_last_administrator_cannot_be_removed(self):
        store = self.new_cluster(**with_endpoint("--credentials", file_with("reader reader-secret read\n"),
                                                 *SECRET, volume_options=SECRET, volumes=1, subvolumes=1))
        user = User(self.enterContext(Console(store, *SECRET)))
        self.expect(user.post("/add-access-key", name="boss", permissions="keys"), 200)

        refusal = user.post("/remove-access-key", name="boss")

        self.assert_page(refusal, 409, "is the last access key that can administer")
        self.assertNotIn("--force", text_of(refusal))

    def create_bucket_with_object_a(self, folder, **settings):
        self.put(folder + "a")
        self.expect(self.root.post("/bucket?confirmed", prefix=folder, **settings), 303)

    def assert_root_can_delete(self, folder):
        self.expect(self.root.delete_folder(folder), 303)
        self.expect(self.cluster.get(folder + "a", **ROOT), 404)

    def test_only_an_administrator_deletes_a_bucket_with_a_quota(self):
        self.create_bucket_with_object_a("/limited/", quota="1G")

        self.assert_page(self.editor.delete_folder("/limited/"), 403, "has a quota")
        self.expect(self.s3.get("/limited/a"), 200)

        self.assert_root_can_delete("/limited/")

    def test_only_an_administrator_deletes_a_bucket_with_a_policy(self):
        self.create_bucket_with_object_a("/open/", public="on")

        self.assert_page(self.editor.delete_folder("/open/"), 403, "has a policy")
        self.expect(self.s3.get("/open/a"), 200)

        self.assert_root_can_delete("/open/")

    def test_nobody_deletes_a_bucket_with_versions(self):
        self.create_bucket_with_object_a("/history/", versioning="on")

        self.assert_page(self.editor.delete_folder("/history/"), 409, "rm -r --versions")
        self.expect(self.s3.get("/history/a"), 200)

        self.expect(self.root.get("/delete?prefix=/history/"), 409)

    def test_a_top_folder_that_is_no_bucket_can_be_deleted(self):
        self.put("/Not <a> bucket/a")

        self.assert_root_can_delete("/Not <a> bucket/")

    def test_a_bucket_with_versions_offers_to_restore_a_deleted_folder(self):
        self.expect(self.s3.put("/past"), 200)
        self.expect(self.root.post("/bucket", prefix="/past/", versioning="on"), 303)
        for folder in ("a+ b", "gone", "here"):
            self.put(f"/past/{folder}/x")
        self.expect(self.root.delete_folder("/past/gone/"), 303)

        page = markup_of(self.root.get("/deleted?prefix=/past/"))
        self.assertEqual(re.findall(r"aria-label='Restore ([^']*)'", page), ["/past/gone/"])

        # The other pages also reflect that this bucket has versions, and that "team" has none.
        self.assertIn("rm -r --old-versions past/", text_of(self.root.get("/bucket?prefix=/past/")))
        self.assertIn(b"data-versioned", self.root.get("/keys?prefix=/past/").body)
        self.assertNotIn(b"data-versioned", self.root.get("/keys?prefix=/team/").body)

    def test_the_key_command_names_missing_buckets(self):
        existing = self.cluster.run_larder("key", "add", "cli1", "--bucket", "team", *SECRET)
        self.assertNotIn("creates no bucket", existing.stderr)

        missing = self.cluster.run_larder("key", "add", "cli2", "--bucket", "Team,team", *SECRET)
        self.assertIn("do not exist yet: Team.", missing.stderr)
        self.assertIn("creates no bucket", missing.stderr)

    def test_only_changed_settings_are_stored(self):
        self.expect(self.s3.put("/shared"), 200)
        policy = {"Version": "2012-10-17", "Statement": [{
            "Sid": "Theirs", "Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject",
            "Resource": "arn:aws:s3:::shared/*"}]}
        self.expect(self.s3.put("/shared", json.dumps(policy).encode(), policy=""), 204)
        self.expect(self.root.post("/bucket", prefix="/shared/", versioning="on"), 303)

        # This form was loaded before versioning was turned on, and changes only "public".
        stale = {"versioning": "off", "was-versioning": "off", "public": "on", "was-public": "off"}
        self.expect(self.root.post("/bucket?confirmed", prefix="/shared/", **stale), 303)

        # Versioning stays on, and the policy has the earlier statement and the public one.
        self.assertEqual(text(self.s3.get("/shared", versioning=""), "Status"), "Enabled")
        stored_policy = json.loads(self.s3.get("/shared", policy="").body)
        self.assertEqual(len(stored_policy["Statement"]), 2)
        self.assertIn("Theirs", text_of(self.root.get("/bucket?prefix=/shared/")))

    def test_a_link_is_signed_by_the_user(self):
        page = self.expect(self.reader.post("/share", key="/team/plan", seconds=60), 200)

        (link,) = copyable(page)
        self.assertIn("X-Amz-Credential=reader", link)
        self.assertEqual(fetch("GET", link).body, b"text")

    def test_a_link_lasts_between_a_second_and_seven_days(self):
        seven_days = 7 * 24 * 3600
        for seconds in (0, seven_days + 1, "x"):
            self.expect(self.reader.post("/share", key="/team/plan", seconds=seconds), 400)

    def test_a_link_is_never_signed_by_the_cluster_secret(self):
        with Console(self.cluster, *SECRET) as console:
            refusal = User(console).post("/share", key="/team/plan", seconds=60)

            self.assert_page(refusal, 502, "never with the cluster secret")
            self.assertIn("no sign-in", console.text("/access-keys"))

    def test_without_a_sign_in_a_link_is_signed_by_the_consoles_access_key(self):
        with Console(self.cluster, *SECRET, "--credentials", file_with("writer writer-secret\n")) as console:
            page = User(console).post("/share", key="/team/plan", seconds=60)

        (link,) = copyable(page)
        self.assertIn("X-Amz-Credential=writer", link)

    def test_the_beginning_of_a_text_is_previewed_but_binary_data_is_not(self):
        bodies_and_previews = {"utf16": ("naïve\r\n".encode("utf-16"), "naïve"),
                               "latin1": (b"na\xefve", "na%EFve"),
                               "binary": (bytes(range(256)), "Only text, images"),
                               "long": (("語" * 6000 + "tail").encode(), "語These are the first 16")}
        for name, (body, preview) in bodies_and_previews.items():
            with self.subTest(name):
                self.put("/team/" + name, body)

                page = self.reader.get("/object?key=/team/" + name)

                self.assert_page(page, 200, preview)
                self.assertNotIn("語tail", text_of(page))

    def test_html_gets_no_preview(self):
        self.put("/team/page", "<p>", Content_Type="text/html")

        self.expect(self.reader.get("/preview?key=/team/page"), 415)

    def test_an_svg_image_is_previewed_in_a_sandbox_whatever_its_stored_type(self):
        self.put("/team/page.svg", "<svg/>", Content_Type="text/html")

        headers = self.expect(self.reader.get("/preview?key=/team/page.svg"), 200).headers

        self.assertEqual(headers["content-type"], "image/svg+xml")
        self.assertEqual(headers["x-content-type-options"], "nosniff")
        self.assertIn("sandbox", headers["content-security-policy"])
        self.assertRegex(headers["content-disposition"], "^attachment")

    def test_the_longest_tags_are_stored(self):
        """An object may have ten tags, with names of 128 characters and values of 256."""
        self.put("/team/tagged")
        form = {}
        for number in range(10):
            form[f"name{number}"] = str(number).rjust(128, "語")
            form[f"value{number}"] = str(number).rjust(256, "語")

        self.expect(self.writer.post("/tags", key="/team/tagged", **form), 303)

        stored_names = texts(self.s3.get("/team/tagged", tagging=""), "TagSet/Tag/Key")
        self.assertEqual(len(stored_names), 10)
        self.assertIn(form["value9"], text_of(self.reader.get("/object?key=/team/tagged")))

    def test_a_selection_stays_inside_its_folder(self):
        for key in (b"/team/s/\xff?\r\n", "/team/s/f/a", "/team/s/fx"):
            self.put(key)

        invalid_selections = {"nothing": {},
                              "a folder without a name": {"folder": ""},
                              "a folder without its slash": {"folder": "f"},
                              "a bad escape": {"object": "%zz"},
                              "a NUL": {"object": "a%00"},
                              "a name that is too long": {"object": "x" * 4000},
                              "a prefix without its last slash": {"object": "fx", "prefix": "/team/s"},
                              "a reserved key": {"object": "admin/status", "prefix": "/"}}
        for case, selection in invalid_selections.items():
            with self.subTest(case):
                form = {"prefix": "/team/s/", **selection}
                self.expect(self.root.post("/delete-selected", deleted=0, **form), 400)
        self.expect(self.root.post("/restore-selected", prefix="/team/s/", object="fx"), 400)

        # A valid selection deletes the folder f/, but not the object fx.
        self.expect(self.root.post("/delete-selected", prefix="/team/s/", deleted=0, folder="f/",
                                   object=quote(b"\xff?\r\n")), 303)
        self.assertEqual(texts(self.s3.get("/team", prefix="s/"), "Contents/Key"), ["s/fx"])

    def test_a_large_selection_is_deleted_in_rounds(self):
        self.put("/team/r/first")
        for number in range(1001):
            self.put(f"/team/r/many/{number}")
        self.put("/team/r/last")
        self.put("/team/r/stays")

        def send_form(path, fields):
            """Unlike User.post(), this can send a field twice."""
            body = f"token={self.root.token}&{fields}".encode()
            return fetch("POST", self.console.url + path, body, self.root.cookie)

        response = send_form("/delete-selected?prefix=/team/r/&deleted=0",
                             "object=first&folder=many/&object=last")

        # An unfinished round responds with 200 and a form for the rest, which a browser sends automatically.
        self.expect(response, 200)
        while response.status == 200:
            action = html.unescape(re.search(r"action='([^']*)'", markup_of(response))[1])
            remaining = re.findall(r"name=(object|folder) value='([^']*)'", markup_of(response))
            response = send_form(action, urlencode(remaining))

        self.expect(response, 303)
        self.assertEqual(texts(self.s3.get("/team", prefix="r/"), "Contents/Key"), ["r/stays"])

    def test_an_upload_beyond_the_quota_names_it(self):
        self.expect(self.root.post("/create-bucket", name="small"), 303)
        self.expect(self.root.post("/bucket", prefix="/small/", quota="1k"), 303)

        def is_refused():
            return "The bucket is full" in text_of(self.root.upload("/small/a", bytes(2000), "&replace"))

        wait_for("the upload is refused", is_refused, every=0.1)

    def test_an_open_store_says_how_to_get_an_access_key(self):
        with Console(self.new_cluster(volumes=1, subvolumes=1)) as console:
            self.assertIn("larder key add admin", console.text("/access-keys"))
