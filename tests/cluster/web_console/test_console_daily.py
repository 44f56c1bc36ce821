"""Permissions, guards and bad input on the console's pages for buckets, access keys and objects.

Each account has a signed-in User of the same name, whose post() adds the token that guards against forged
forms. A form that succeeds gets 303, or 200 if it has something to show. If the master refuses, the console
responds with 409 for a change of access keys or bucket settings, and otherwise usually with 502.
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


def copyable(response):
    """Returns the values of a page's read-only fields, which the user is meant to copy."""
    return map(html.unescape, re.findall(r"readonly[^>]*value='([^']*)'", response.body.decode()))


class DailyWorkTest(ClusterTest):
    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with(ACCOUNTS), *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.console = cls.enterClassContext(Console(cls.cluster, "--login", *SECRET))
        cls.s3 = endpoint_of(cls.cluster.master, account=("root", "root-secret"))
        for name in ("root", "monitor", "editor", "owner", "writer", "reader"):
            setattr(cls, name, User(cls.console, name, name + "-secret"))
        cls.s3.put("/team")
        cls.s3.put("/team/plan", b"text")

    def put(self, key, body="x", **headers):
        self.expect(self.cluster.put(key, body, **ROOT, **headers), 201)

    def test_every_change_needs_the_token(self):
        for path in ("/bucket", "/create-bucket", "/tags", "/share", "/delete-selected", "/restore-selected",
                     "/restore-folder", "/add-access-key", "/rotate-access-key", "/remove-access-key",
                     "/edit-access-key", "/policy", "/bucket-policy"):
            self.assertIn("Nothing was changed", text_of(self.expect(self.root.post(path, token=""), 403)))

    def test_only_permitted_controls_are_offered(self):
        pages = ("/buckets", "/bucket?prefix=/team/", "/keys?prefix=/team/", "/object?key=/team/plan")
        controls = ["Access keys", "name=quota", "name=versioning", "Create bucket", "Delete selected",
                    "Save tags", "Create link", "type=checkbox", "Download selected", "Download folder"]

        # Each user lacks the controls before the position `first`, and has all the others.
        for user, first in ((self.root, 0), (self.monitor, 1), (self.owner, 2), (self.writer, 3),
                            (self.reader, 6)):
            markup = "".join(self.expect(user.get(page), 200).body.decode() for page in pages)
            self.assertEqual([control for control in controls if control in markup], controls[first:])

    def test_the_consoles_cluster_secret_widens_no_permission(self):
        # Managing access keys needs the user's own permission.
        self.expect(self.monitor.get("/access-keys"), 403)
        self.expect(self.monitor.post("/add-access-key", name="mine", permissions="keys"), 403)
        self.expect(self.root.post("/add-access-key", name="kept", permissions="read"), 200)
        for path in ("/rotate-access-key", "/remove-access-key"):
            self.assertIn("403", text_of(self.expect(self.monitor.post(path, name="kept"), 409)))

        # So does changing a bucket's settings, or an object.
        self.expect(self.writer.post("/bucket", prefix="/team/", public="on"), 409)
        self.expect(self.s3.get("/team", policy=""), 404)  # No policy has made the bucket public.
        self.expect(self.owner.post("/bucket", prefix="/team/", quota="1G"), 409)
        self.expect(self.reader.post("/tags", key="/team/plan", name0="a"), 502)
        # The field "deleted" counts the objects deleted so far. Without it, the console only asks to confirm.
        self.expect(self.reader.post("/delete-selected", prefix="/team/", object="plan", deleted=0), 502)

        # An object outside the user's prefixes cannot be shown or shared.
        self.put("/private/a.png")
        for response in (self.reader.get("/object?key=/private/a.png"),
                         self.reader.get("/preview?key=/private/a.png"),
                         self.reader.post("/share", key="/private/a.png", seconds=60)):
            self.assertIn("denied access", text_of(self.expect(response, 502)))

    def test_access_keys_are_checked(self):
        # Invalid input is explained, and an access key from the credentials file cannot be removed.
        for form, words in (({"name": "root"}, "already exists"), ({"name": "Anonymous"}, "public"),
                            ({"permissions": ""}, "not a permission"),
                            ({"buckets": " , "}, "not a valid bucket"),
                            ({"buckets": "a b"}, "commas"), ({"expires": "2001-01-01"}, "in the past"),
                            ({"buckets": "x" * 2000}, "longer than")):
            response = self.root.post("/add-access-key", **{"name": "app", "permissions": "read", **form})
            self.assertIn(words, text_of(self.expect(response, 400)))
        refused = self.root.post("/remove-access-key", name="root")
        self.assertIn("credentials file", text_of(self.expect(refused, 409)))

        # Stray spaces and commas are accepted. The new secret key works, and is never shown again.
        created = self.root.post("/add-access-key", name=" app ", permissions="read", buckets="team,")
        self.assertEqual(self.expect(created, 200).headers["cache-control"], "no-store")
        name, secret, endpoint = copyable(created)
        self.assertNotIn("do not exist", text_of(created))
        self.assertEqual(endpoint, "http://" + self.s3.host)
        s3 = endpoint_of(self.cluster.master, account=(name, secret))
        self.assertEqual(s3.get("/team/plan").body, b"text")
        self.assertNotIn(secret, self.root.get("/access-keys").body.decode() + self.console.log_text())

    def test_a_bucket_or_folder_does_not_cover_longer_names(self):
        created = self.root.post("/add-access-key", name="narrow", permissions="write", buckets="/one, two/a")
        name, secret, _ = copyable(self.expect(created, 200))
        self.assertIn("do not exist yet: one, two.", text_of(created))
        for key, status in (("/one/x", 201), ("/one-more/x", 403), ("/two/a/x", 201), ("/two/ab", 403)):
            self.expect(self.cluster.put(key, "x", **basic(f"{name}:{secret}")), status)

    def test_the_last_admin_stays(self):
        store = self.new_cluster(**with_endpoint("--credentials", file_with("reader reader-secret read\n"),
                                                 *SECRET, volume_options=SECRET, volumes=1, subvolumes=1))
        user = User(self.enterContext(Console(store, *SECRET)))
        self.expect(user.post("/add-access-key", name="boss", permissions="keys"), 200)
        refusal = text_of(self.expect(user.post("/remove-access-key", name="boss"), 409))
        self.assertIn("is the last access key that can administer", refusal)
        self.assertNotIn("--force", refusal)

    def test_a_bucket_that_cannot_be_deleted_keeps_its_objects(self):
        """The editor may delete objects, but is no administrator."""
        for bucket, setting, status, words in (("limited", {"quota": "1G"}, 502, "has a quota"),
                                               ("open", {"public": "on"}, 502, "has a policy"),
                                               ("history", {"versioning": "on"}, 409, "rm -r --versions")):
            folder = f"/{bucket}/"
            self.put(folder + "a")
            self.expect(self.root.post("/bucket", prefix=folder, **setting), 303)
            self.assertIn(words, text_of(self.expect(self.editor.delete_folder(folder), status)))
            self.expect(self.s3.get(folder + "a"), 200)
        self.expect(self.root.get("/delete?prefix=/history/"), 409)

        # An administrator may delete the buckets without versions, and a folder that is no bucket.
        self.put("/Not <a> bucket/a")
        for folder in ("/limited/", "/open/", "/Not <a> bucket/"):
            self.expect(self.root.delete_folder(folder), 303)
            self.expect(self.cluster.get(folder + "a", **ROOT), 404)

    def test_the_pages_of_a_bucket_with_versions(self):
        self.expect(self.s3.put("/past"), 200)
        self.expect(self.root.post("/bucket", prefix="/past/", versioning="on"), 303)
        for folder in ("a+ b", "gone", "here"):
            self.put(f"/past/{folder}/x")
        self.expect(self.root.delete_folder("/past/gone/"), 303)

        page = self.root.get("/deleted?prefix=/past/").body.decode()
        self.assertEqual(re.findall(r"aria-label='Restore ([^']*)'", page), ["/past/gone/"])
        self.assertIn("rm -r --old-versions past/", text_of(self.root.get("/bucket?prefix=/past/")))
        for bucket, versioned in (("past", True), ("team", False)):
            self.assertEqual(b"data-versioned" in self.root.get(f"/keys?prefix=/{bucket}/").body, versioned)

    def test_the_key_command_names_missing_buckets(self):
        for name, buckets, words in (("cli1", "team", ""), ("cli2", "Team,team", "do not exist yet: Team.")):
            notes = self.cluster.run_larder("key", "add", name, "--bucket", buckets, *SECRET).stderr
            self.assertIn(words, notes)
            self.assertEqual("creates no bucket" in notes, bool(words))

    def test_only_changed_settings_are_stored(self):
        self.expect(self.s3.put("/shared"), 200)
        policy = {"Version": "2012-10-17", "Statement": [{
            "Sid": "Theirs", "Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject",
            "Resource": "arn:aws:s3:::shared/*"}]}
        self.expect(self.s3.put("/shared", json.dumps(policy).encode(), policy=""), 204)
        self.expect(self.root.post("/bucket", prefix="/shared/", versioning="on"), 303)

        # This form was loaded before versioning was turned on, and changes only "public".
        stale = {"versioning": "off", "was-versioning": "off", "public": "on", "was-public": "off"}
        self.expect(self.root.post("/bucket", prefix="/shared/", **stale), 303)

        self.assertEqual(text(self.s3.get("/shared", versioning=""), "Status"), "Enabled")
        self.assertEqual(len(json.loads(self.s3.get("/shared", policy="").body)["Statement"]), 2)
        self.assertIn("Theirs", text_of(self.root.get("/bucket?prefix=/shared/")))

    def test_a_link_is_signed_by_the_user_and_never_by_the_cluster_secret(self):
        link, = copyable(self.expect(self.reader.post("/share", key="/team/plan", seconds=60), 200))
        self.assertIn("X-Amz-Credential=reader", link)
        self.assertEqual(fetch("GET", link).body, b"text")
        for seconds in (0, 604801, "x"):  # A link lasts at most seven days, or 604,800 seconds.
            self.expect(self.reader.post("/share", key="/team/plan", seconds=seconds), 400)

        with Console(self.cluster, *SECRET) as console:
            response = User(console).post("/share", key="/team/plan", seconds=60)
            self.assertIn("never with the cluster secret", text_of(self.expect(response, 502)))
            self.assertIn("no sign-in", console.text("/access-keys"))

        with Console(self.cluster, *SECRET, "--credentials", file_with("writer writer-secret\n")) as console:
            link, = copyable(User(console).post("/share", key="/team/plan", seconds=60))
            self.assertIn("X-Amz-Credential=writer", link)

    def test_previews(self):
        # Text is shown in any encoding, but only its beginning. Binary data is not shown.
        for name, body, words in (("utf16", "naïve\r\n".encode("utf-16"), "naïve"),
                                  ("latin1", b"na\xefve", "na%EFve"),
                                  ("binary", bytes(range(256)), "Only text, images"),
                                  ("long", ("語" * 6000 + "tail").encode(), "語These are the first 16")):
            self.put("/team/" + name, body)
            page = text_of(self.expect(self.reader.get("/object?key=/team/" + name), 200))
            self.assertIn(words, page)
            self.assertNotIn("語tail", page)

        # HTML gets no preview.
        self.put("/team/page", "<p>", Content_Type="text/html")
        self.expect(self.reader.get("/preview?key=/team/page"), 415)

        # An SVG image is served in a sandbox, whatever its stored type.
        self.put("/team/page.svg", "<svg/>", Content_Type="text/html")
        headers = self.expect(self.reader.get("/preview?key=/team/page.svg"), 200).headers
        self.assertEqual((headers["content-type"], headers["x-content-type-options"]),
                         ("image/svg+xml", "nosniff"))
        self.assertIn("sandbox", headers["content-security-policy"])
        self.assertRegex(headers["content-disposition"], "^attachment")

    def test_the_longest_tags(self):
        """An object may have ten tags, with names of 128 characters and values of 256."""
        self.put("/team/tagged")
        form = {f"{part}{number}": "語" * (size - 1) + str(number)
                for number in range(10) for part, size in (("name", 128), ("value", 256))}
        self.expect(self.writer.post("/tags", key="/team/tagged", **form), 303)
        self.assertEqual(len(texts(self.s3.get("/team/tagged", tagging=""), "TagSet/Tag/Key")), 10)
        self.assertIn(form["value9"], text_of(self.reader.get("/object?key=/team/tagged")))

    def test_a_selection_stays_inside_its_folder(self):
        for key in (b"/team/s/\xff?\r\n", "/team/s/f/a", "/team/s/fx"):
            self.put(key)

        # These are refused: no selection, folders without a name or a slash, a bad escape, a NUL, a name that
        # is too long, a prefix without its last slash, and a reserved key.
        for form in ({}, {"folder": ""}, {"folder": "f"}, {"object": "%zz"}, {"object": "a%00"},
                     {"object": "x" * 4000}, {"object": "fx", "prefix": "/team/s"},
                     {"object": "admin/status", "prefix": "/"}):
            self.expect(self.root.post("/delete-selected", deleted=0, **{"prefix": "/team/s/", **form}), 400)
        self.expect(self.root.post("/restore-selected", prefix="/team/s/", object="fx"), 400)

        # A valid selection deletes the folder f/, but not the object fx.
        self.expect(self.root.post("/delete-selected", prefix="/team/s/", deleted=0, folder="f/",
                                   object=quote(b"\xff?\r\n")), 303)
        self.assertEqual(texts(self.s3.get("/team", prefix="s/"), "Contents/Key"), ["s/fx"])

    def test_a_large_selection_is_deleted_in_rounds(self):
        for name in ("first", *(f"many/{number}" for number in range(1001)), "last", "stays"):
            self.put("/team/r/" + name)

        # Each round responds with a form for the rest, which a browser would send automatically.
        path = "/delete-selected?prefix=/team/r/&deleted=0"
        form = "object=first&folder=many/&object=last"
        rounds = 0
        while True:
            body = f"token={self.root.token}&{form}".encode()
            response = fetch("POST", self.console.url + path, body, self.root.cookie)
            if response.status != 200:
                break
            rounds += 1
            page = response.body.decode()
            path = html.unescape(re.search(r"action='([^']*)'", page)[1])
            form = urlencode(re.findall(r"name=(object|folder) value='([^']*)'", page))

        self.expect(response, 303)
        self.assertGreater(rounds, 0)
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
