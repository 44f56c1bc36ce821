"""The console's uploads, deletions, buckets and sign-in in Chromium.

element(), click() and type() wait for the element with a CSS selector. wait_for_text() waits for a text, choose()
activates a control with the keyboard, and value() evaluates JavaScript, in which an element's ID is also a
variable. The page's body gets the class "uploads" when the script for uploads is ready.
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
NAMES = ["a b.txt", "'\"quoted\".txt", "<b>bold.txt", "100%41+&#?.txt", "naïve 日本.txt"]


class BrowserEditTest(BrowserCase):
    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with(ACCOUNTS), volumes=1, subvolumes=1)

    def setUp(self):
        self.console = self.enterContext(Console(self.cluster, "--login"))
        self.files = pathlib.Path(tempfile.mkdtemp(dir=self.home))
        self.addCleanup(self.browser.do, "url", url="about:blank")

    def write(self, name, content):
        path = self.files / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(content)
        return str(path)

    def pick(self, *paths):
        self.type("#picker", "\n".join(paths))

    def drop(self, *paths):
        self.element("body.uploads")
        for step in ("dragEnter", "dragOver", "drop"):
            data = {"items": [], "files": paths, "dragOperationsMask": 1}
            self.browser.do("goog/cdp/execute", cmd="Input.dispatchDragEvent",
                            params={"type": step, "x": 300, "y": 200, "data": data})

    def stored(self, key):
        return self.cluster.get(key, **ROOT)

    def buckets(self):
        s3 = endpoint_of(self.cluster.master, account=("root", "root-secret"))
        return texts(s3.get("/"), "Buckets/Bucket/Name")

    def downloaded(self, name):
        path = self.browser.downloads / name
        wait_for(name + " is downloaded", lambda: zipfile.is_zipfile(path))
        with zipfile.ZipFile(path) as archive:
            return {entry: archive.read(entry).decode() for entry in archive.namelist()}

    def test_a_folder_is_picked_and_downloaded(self):
        browser = self.browser
        files = {name: name for name in [*("trip/" + name for name in NAMES), "trip/day 1/map"]}
        for name in files:
            self.write(name, name)
        self.sign_in("root", "root-secret", "Maintenance")
        browser.do("url", url=self.console.url + "/keys?prefix=/albums/")
        self.element("body.uploads #upload")
        # Record that the button opens the picker, and suppress its dialog, which WebDriver cannot use.
        browser.value("void (document.getElementById('folder-picker').onclick = "
                      "() => !(window.opened = true))")
        browser.choose("Upload a folder")
        self.assertTrue(browser.value("window.opened"))
        self.type("#folder-picker", str(self.files / "trip"))
        browser.wait_for_text("6 uploaded")

        # The folder and the whole bucket can be downloaded as ZIP files.
        self.click("#uploads button")
        self.click("[aria-label='Download /albums/trip/']")
        self.assertEqual(self.downloaded("trip.zip"), files)
        self.click("#bucket-links [href^='/zip']")
        self.assertEqual(self.downloaded("albums.zip"), {"albums/" + name: name for name in files})

        # So can a selection.
        (browser.downloads / "trip.zip").unlink()
        self.click("a.folder")
        self.click("[aria-label='Select day 1/']")
        self.click(f"[aria-label='Select {NAMES[3]}']")
        browser.choose("Download selected")
        self.assertEqual(set(self.downloaded("trip.zip")), {"trip/day 1/map", "trip/" + NAMES[3]})

    def test_the_life_of_a_bucket(self):
        browser = self.browser
        self.sign_in("root", "root-secret", "Maintenance")
        self.click("nav [href='/buckets']")
        self.type("#create [name=name]", "photos" + ENTER)
        browser.wait_for_text("The bucket was created")
        self.assertIn("photos", self.buckets())

        # Upload files with odd names.
        self.click("#bucket-links a")
        self.element("body.uploads #upload")
        # Record that the button opens the picker, and suppress its dialog, which WebDriver cannot use.
        browser.value("void (document.getElementById('picker').onclick = () => !(window.opened = true))")
        self.click("#upload button")
        self.assertTrue(browser.value("window.opened"))
        self.pick(*(self.write(name, name) for name in NAMES), self.write("empty", ""))
        browser.wait_for_text("6 uploaded")
        for name in NAMES:
            response = self.stored("/photos/" + name)
            self.assertEqual((response.body.decode(), response.headers["content-type"]), (name, "text/plain"))
        self.assertEqual(self.expect(self.stored("/photos/empty"), 200).body, b"")
        self.assertIsNone(browser.value("document.querySelector('main b, #uploads b')"))

        # Upload two of them again: skip the first, and replace the second.
        self.pick(*(self.write(name, "new") for name in NAMES[:2]))
        for name, button in zip(NAMES, ("dialog [autofocus]", "dialog [value=replace]"), strict=False):
            browser.wait_for_text(name + " already exists. Replacing it cannot be undone")
            self.click(button)
        browser.wait_for_text("1 uploaded, 1 skipped")
        self.assertEqual([self.stored("/photos/" + name).body for name in NAMES[:2]], [b"a b.txt", b"new"])

        # Delete one object, and then the bucket.
        self.click("#uploads button")
        self.click(".delete[aria-label*='100%41']")
        browser.wait_for_text("Delete this object?")
        self.expect(self.stored("/photos/" + NAMES[3]), 200)
        self.click("#confirm button")
        browser.wait_for_text("Deleted.")
        self.expect(self.stored("/photos/" + NAMES[3]), 404)
        self.click("nav [href='/keys']")
        self.click("[aria-label='Delete /photos/']")
        browser.wait_for_text("It now holds 5 objects")
        self.click("#confirm button")
        browser.wait_for_text("Deleted.")
        self.assertNotIn("photos", self.buckets())

    def test_one_choice_replaces_all_files_of_a_versioned_bucket(self):
        browser, s3 = self.browser, endpoint_of(self.cluster.master, account=("root", "root-secret"))
        self.expect(s3.put("/drafts"), 200)
        self.expect(s3.put("/drafts", b"<VersioningConfiguration><Status>Enabled</Status>"
                                      b"</VersioningConfiguration>", versioning=""), 200)
        for name in NAMES:
            self.expect(s3.put("/drafts/" + name, b"old"), 200)

        self.sign_in("root", "root-secret", "Maintenance")
        browser.do("url", url=self.console.url + "/keys?prefix=/drafts/")
        self.element("body.uploads #upload")

        # One response to the dialog replaces all five files, and their old versions remain.
        self.pick(*(self.write(name, "new") for name in NAMES))
        browser.wait_for_text("already exists. Its content is kept as an old version")
        self.click("dialog [type=checkbox]")
        self.click("dialog [value=replace]")
        browser.wait_for_text("5 uploaded")
        self.assertEqual({self.stored("/drafts/" + name).body for name in NAMES}, {b"new"})
        self.assertEqual(len(texts(s3.get("/drafts", versions=""), "Version/Key")), 10)

    def test_a_limited_key_drops_files_and_signs_out(self):
        browser = self.browser

        # Scripts cannot read the session's cookie, and the navigation offers only what the user may do.
        self.sign_in("team", "wrong", "the secret key is wrong")
        self.sign_in("team", "s&cr+t%é", "team/")
        self.assertEqual(browser.value("[document.cookie, document.querySelector('nav').innerText]"),
                         ["", "Buckets\nObjects"])

        # A dropped file and a dropped folder are uploaded.
        self.click("#prefixes a")
        browser.wait_for_text("No objects here")
        self.write("<i> 50%/inner.txt", "inner")
        self.drop(self.write("outer.txt", "outer"), str(self.files / "<i> 50%"))
        browser.wait_for_text("2 uploaded")
        self.assertEqual(self.stored("/team/<i> 50%/inner.txt").body, b"inner")

        # A drop goes into the folder that is open.
        self.click("#keys .folder")
        self.element("#keys [aria-label*='inner.txt']")  # The list of uploads has this name too.
        self.drop(self.write("second.txt", "second"))
        browser.wait_for_text("1 uploaded")
        self.assertEqual(self.stored("/team/<i> 50%/second.txt").body, b"second")

        self.click("#user button")
        browser.wait_for_text("Secret key")

    def test_a_write_only_key_is_asked_before_replacing_and_sees_failures(self):
        browser = self.browser
        self.expect(self.cluster.put("/inbox/large", "old", **ROOT), 201)
        self.sign_in("dropper", "d", "inbox/")
        self.click("#prefixes a")
        browser.wait_for_text("may not list")
        # This stops the page's periodic refresh, which would show the sign-in form after the restart below.
        browser.value("void (performance.now = () => 0)")

        # The user is asked before the object is replaced, although the access key cannot list it.
        content = "".join(map(str, range(1_300_000)))  # These 8 MB are uploaded in several pieces.
        self.pick(self.write("large", content))
        self.click("dialog [value=replace]")
        browser.wait_for_text("1 uploaded")
        self.assertTrue(self.stored("/inbox/large").body == content.encode())

        # A restart of the console ends the session, and the next upload says so.
        self.console.stop()
        self.console.start()
        self.pick(self.write("late", "x"))
        browser.wait_for_text("1 failed")
        browser.wait_for_text("no longer signed in")

    def test_a_canceled_upload_stores_nothing(self):
        browser = self.browser
        self.sign_in("dropper", "d", "inbox/")
        self.click("#prefixes a")
        self.element("#upload")
        # Cancel is pressed when the script takes the third piece of the file. A piece has 1 MiB.
        browser.value("""void (File.prototype.slice = function (start, end) {
            if (start === 2 << 20) document.querySelector('#uploads button').click();
            return Blob.prototype.slice.call(this, start, end); })""")
        self.pick(self.write("canceled", "x" * 8_000_000))
        browser.wait_for_text("1 canceled")
        self.expect(self.stored("/inbox/canceled"), 404)
        wait_for("the key is free again",
                 lambda: self.cluster.put("/inbox/canceled", "x", **ROOT).status == 201)

    def test_a_large_folder_is_deleted_in_rounds(self):
        # In the order of their keys, the last of these objects is 999.
        for i in range(1001):
            self.expect(self.cluster.put(f"/team/many/{i}", "x", **ROOT), 201)
        self.sign_in("root", "root-secret", "Maintenance")
        self.browser.do("url", url=self.console.url + "/delete?prefix=/team/many/")
        self.browser.wait_for_text("1,001 objects")
        self.click("#confirm button")
        self.browser.wait_for_text("Deleted.")
        self.expect(self.stored("/team/many/999"), 404)
