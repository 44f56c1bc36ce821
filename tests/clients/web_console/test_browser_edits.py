"""The console's uploads, deletions, buckets and sign-in in Chromium.

element(), click() and type() wait for the element with a CSS selector. browser.choose() activates a control
with the keyboard, and browser.value() evaluates JavaScript. The page's body gets the class "uploads" when the
script for uploads is ready.
"""
import pathlib
import tempfile
import zipfile

from access import basic, file_with
from browser import ENTER, BrowserCase
from console import Console
from s3 import endpoint_of, texts, with_endpoint
from waiting import wait_for

# Each line has an access key, its secret key, its permissions, and any prefix to which it is limited.
ACCOUNTS = "root root-secret admin\nteam s&cr+t%é read,write /team/\ndropper d write /inbox/\n"
ROOT = basic("root:root-secret")
URL_SYNTAX_NAME = "100%41+&#?.txt"
NAMES = ["a b.txt", "'\"quoted\".txt", "<b>bold.txt", URL_SYNTAX_NAME, "naïve 日本.txt"]


class BrowserEditTest(BrowserCase):
    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with(ACCOUNTS), volumes=1, subvolumes=1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        s3 = endpoint_of(cls.cluster.master, account=("root", "root-secret"))
        for bucket in "/albums", "/drafts", "/team", "/inbox":  # An upload would ask before it creates them.
            assert s3.put(bucket).status == 200

    def setUp(self):
        self.console = self.enterContext(Console(self.cluster, "--login"))
        self.files = pathlib.Path(tempfile.mkdtemp(dir=self.home))
        self.addCleanup(self.browser.do, "url", url="about:blank")

    def local_file(self, name, content):
        """Writes a file for an upload, and returns its path."""
        path = self.files / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content)
        return str(path)

    def sign_in_as_root(self):
        self.sign_in("root", "root-secret", then="Maintenance")

    def intercept_picker(self, element_id):
        """Suppresses the picker's dialog, which WebDriver cannot use, and sets `window.opened` instead."""
        self.browser.value(f"""void (document.getElementById('{element_id}').onclick = () => {{
            window.opened = true;
            return false; }})""")

    def pick(self, *paths):
        self.type("#picker", "\n".join(paths))

    def stored(self, key):
        return self.cluster.get(key, **ROOT)

    def buckets(self):
        s3 = endpoint_of(self.cluster.master, account=("root", "root-secret"))
        return texts(s3.get("/"), "Buckets/Bucket/Name")

    def wait_for_zip_file(self, name):
        """Returns the contents of the downloaded archive by name."""
        path = self.browser.downloads / name
        wait_for(name + " is downloaded", lambda: zipfile.is_zipfile(path))
        with zipfile.ZipFile(path) as archive:
            return {entry: archive.read(entry).decode() for entry in archive.namelist()}

    def test_a_folder_is_picked_and_downloaded(self):
        browser = self.browser
        paths = ["trip/" + name for name in NAMES] + ["trip/day 1/map"]
        for path in paths:
            self.local_file(path, content=path)
        self.sign_in_as_root()
        browser.do("url", url=self.console.url + "/keys?prefix=/albums/")
        self.element("body.uploads #upload")

        self.intercept_picker("folder-picker")
        browser.choose("Upload a folder")
        self.assertTrue(browser.value("window.opened"))
        self.type("#folder-picker", str(self.files / "trip"))
        browser.wait_for_text(f"{len(paths)} uploaded")
        self.click("#stop")  # This closes the list of uploads.

        # The folder and the whole bucket can be downloaded as ZIP files.
        self.click("[aria-label='Download /albums/trip/']")
        self.assertEqual(self.wait_for_zip_file("trip.zip"), {path: path for path in paths})
        self.click("#bucket-links [href^='/zip']")
        self.assertEqual(self.wait_for_zip_file("albums.zip"), {"albums/" + path: path for path in paths})

        # So can a selection, whose archive has the folder's name again.
        (browser.downloads / "trip.zip").unlink()
        self.click("a.folder")
        self.click("[aria-label='Select day 1/']")
        self.click(f"[aria-label='Select {URL_SYNTAX_NAME}']")
        browser.choose("Download selected")
        self.assertCountEqual(self.wait_for_zip_file("trip.zip"),
                              ["trip/day 1/map", "trip/" + URL_SYNTAX_NAME])

    def test_a_bucket_is_created_filled_and_deleted(self):
        browser = self.browser
        self.sign_in_as_root()
        self.click("nav [href='/buckets']")
        self.type("#create [name=name]", "photos" + ENTER)
        browser.wait_for_text("The bucket was created")
        self.assertIn("photos", self.buckets())

        # The upload button opens the picker.
        self.click("#bucket-links a")
        self.element("body.uploads #upload")
        self.intercept_picker("picker")
        self.click("#upload button")
        self.assertTrue(browser.value("window.opened"))

        # Files with odd names and an empty file are stored, and no name is treated as HTML.
        paths = [self.local_file(name, content=name) for name in NAMES]
        paths.append(self.local_file("empty", ""))
        self.pick(*paths)
        browser.wait_for_text(f"{len(paths)} uploaded")
        for name in NAMES:
            response = self.stored("/photos/" + name)
            self.assertEqual(response.body.decode(), name)
            self.assertEqual(response.headers["content-type"], "text/plain")
        self.assertEqual(self.expect(self.stored("/photos/empty"), 200).body, b"")
        self.assertIsNone(browser.value("document.querySelector('main b, #uploads b')"))

        # Two of them are uploaded again. The dialog's default button skips the file.
        skipped, replaced = NAMES[:2]
        self.pick(self.local_file(skipped, "new"), self.local_file(replaced, "new"))
        browser.wait_for_text(skipped + " already exists. Replacing it cannot be undone")
        self.click("dialog [autofocus]")
        browser.wait_for_text(replaced + " already exists. Replacing it cannot be undone")
        self.click("dialog [value=replace]")
        browser.wait_for_text("1 uploaded, 1 skipped")
        self.assertEqual(self.stored("/photos/" + skipped).body, skipped.encode())
        self.assertEqual(self.stored("/photos/" + replaced).body, b"new")
        self.click("#stop")  # This closes the list of uploads.

        # An object is deleted only after the confirmation.
        self.click(".delete[aria-label*='100%41']")
        browser.wait_for_text("Delete this object?")
        self.expect(self.stored("/photos/" + URL_SYNTAX_NAME), 200)
        self.click("#confirm button")
        browser.wait_for_text("Deleted.")
        self.expect(self.stored("/photos/" + URL_SYNTAX_NAME), 404)

        # The bucket is deleted with its remaining objects.
        self.click("nav [href='/keys']")
        self.click("[aria-label='Delete /photos/']")
        browser.wait_for_text("It now holds 5 objects")
        self.click("#confirm button")
        browser.wait_for_text("Deleted.")
        self.assertNotIn("photos", self.buckets())

    def test_one_choice_replaces_all_files_of_a_versioned_bucket(self):
        browser = self.browser
        s3 = endpoint_of(self.cluster.master, account=("root", "root-secret"))
        self.expect(s3.put("/drafts"), 200)
        self.expect(s3.put("/drafts", b"<VersioningConfiguration><Status>Enabled</Status>"
                                      b"</VersioningConfiguration>", versioning=""), 200)
        for name in NAMES:
            self.expect(s3.put("/drafts/" + name, b"old"), 200)

        self.sign_in_as_root()
        browser.do("url", url=self.console.url + "/keys?prefix=/drafts/")
        self.element("body.uploads #upload")

        # One response to the dialog replaces all five files, and their old versions remain.
        paths = [self.local_file(name, "new") for name in NAMES]
        self.pick(*paths)
        browser.wait_for_text("already exists. Its content is kept as an old version")
        self.click("dialog [type=checkbox]")
        self.click("dialog [value=replace]")
        browser.wait_for_text("5 uploaded")
        self.assertEqual({self.stored("/drafts/" + name).body for name in NAMES}, {b"new"})
        self.assertEqual(len(texts(s3.get("/drafts", versions=""), "Version/Key")), 2 * len(NAMES))

        # The dialog asks again if the old version would no longer remain.
        self.pick(self.local_file(NAMES[0], "newer"))
        browser.wait_for_text("Its content is kept as an old version")
        self.expect(s3.put("/drafts", b"<VersioningConfiguration><Status>Suspended</Status>"
                                      b"</VersioningConfiguration>", versioning=""), 200)
        self.click("dialog [value=replace]")
        browser.wait_for_text("The bucket no longer keeps versions")
        self.assertEqual(self.stored("/drafts/" + NAMES[0]).body, b"new")
        self.click("dialog [value=replace]")
        browser.wait_for_text("1 uploaded")

    def test_a_limited_user_signs_in_sees_only_the_allowed_pages_and_signs_out(self):
        browser = self.browser
        self.sign_in("team", "wrong", then="the secret key is wrong")
        self.sign_in("team", "s&cr+t%é", then="team/")

        self.assertEqual(browser.value("document.cookie"), "", "scripts must not see the session's cookie")
        self.assertEqual(browser.value("document.querySelector('nav').innerText"), "Buckets\nObjects")

        self.click("#user button")
        browser.wait_for_text("Secret key")

    def test_a_drop_uploads_into_the_open_folder(self):
        """The test needs /team/ to be empty, so no other test may leave objects there."""
        browser = self.browser
        self.sign_in("team", "s&cr+t%é", then="team/")
        self.click("#prefixes a")
        browser.wait_for_text("No objects here")

        # A dropped file and a dropped folder are uploaded.
        self.local_file("<i> 50%/inner.txt", "inner")
        self.drop(self.local_file("outer.txt", "outer"), str(self.files / "<i> 50%"))
        browser.wait_for_text("2 uploaded")
        self.assertEqual(self.stored("/team/<i> 50%/inner.txt").body, b"inner")

        # A drop goes into the folder that is open.
        self.click("#keys .folder")
        self.element("#keys [aria-label*='inner.txt']")  # The list of uploads has this name too.
        self.drop(self.local_file("second.txt", "second"))
        browser.wait_for_text("1 uploaded")
        self.assertEqual(self.stored("/team/<i> 50%/second.txt").body, b"second")

    def test_a_write_only_key_is_asked_before_replacing_and_sees_failures(self):
        browser = self.browser
        self.expect(self.cluster.put("/inbox/large", "old", **ROOT), 201)
        self.sign_in("dropper", "d", then="inbox/")
        self.click("#prefixes a")
        browser.wait_for_text("may not list")
        # This stops the page's periodic refresh, which would show the sign-in form after the restart below.
        browser.value("void (performance.now = () => 0)")

        # The user is asked before the object is replaced, although the access key cannot list it.
        content = "".join(map(str, range(1_300_000)))  # These 8 MB are uploaded in several pieces.
        self.pick(self.local_file("large", content))
        self.click("dialog [value=replace]")
        browser.wait_for_text("1 uploaded")
        self.assertTrue(self.stored("/inbox/large").body == content.encode())

        # A restart of the console ends the session, and the next upload says so.
        self.console.stop()
        self.console.start()
        self.pick(self.local_file("late", "x"))
        browser.wait_for_text("1 failed")
        browser.wait_for_text("no longer signed in")

    def test_a_canceled_upload_stores_nothing(self):
        browser = self.browser
        self.sign_in("dropper", "d", then="inbox/")
        self.click("#prefixes a")
        self.element("#upload")
        # Cancel is pressed when the script takes the third piece of the file. A piece has 1 MiB.
        browser.value("""void (File.prototype.slice = function (start, end) {
            if (start === 2 << 20) document.querySelector('#stop').click();
            return Blob.prototype.slice.call(this, start, end); })""")

        self.pick(self.local_file("canceled", "x" * 8_000_000))

        browser.wait_for_text("1 canceled")
        self.expect(self.stored("/inbox/canceled"), 404)
        wait_for("the key is free again",
                 lambda: self.cluster.put("/inbox/canceled", "x", **ROOT).status == 201)

    def test_a_large_folder_is_deleted_in_rounds(self):
        # In the order of their keys, the last of these objects is 999.
        for number in range(1001):
            self.expect(self.cluster.put(f"/bulk/many/{number}", "x", **ROOT), 201)
        self.sign_in_as_root()

        self.browser.do("url", url=self.console.url + "/delete?prefix=/bulk/many/")
        self.browser.wait_for_text("1,001 objects")
        self.click("#confirm button")
        self.browser.wait_for_text("Deleted.")

        self.expect(self.stored("/bulk/many/999"), 404)
