"""The console's daily work in Chromium: buckets, access keys, an object's page, selections and restores.

element(), click() and type() wait for the element with a CSS selector. wait_for_text() waits for a text, choose()
activates a control with the keyboard, and value() evaluates JavaScript, in which an element's ID is also a
variable.
"""
import base64
import re
import time
import urllib.parse

from access import Secret, basic, file_with
from browser import ENTER, BrowserCase
from console import Console
from harness import fetch
from lossy_relay import LossyRelay
from s3 import endpoint_of, text, texts, with_endpoint
from waiting import wait_for

SECRET = Secret().options
ROOT = basic("root:root-secret")
# This name would reveal any missing escape in HTML, in a URL or in a script.
ODD = "<img src=x onerror=alert(1)> \"it's\" 100%41 & 日本"
# This is a GIF image of one pixel.
PIXEL = base64.b64decode("R0lGODlhAQABAIAAAAAAAP///yH5BAEAAAAALAAAAAABAAEAAAIBRAA7")
SCRIPT = "<script>document.title = 'ran'</script>"


class DailyWorkTest(BrowserCase):
    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with("root root-secret keys\n"), *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.console = cls.enterClassContext(Console(cls.cluster, "--login"))
        cls.s3 = endpoint_of(cls.cluster.master, account=("root", "root-secret"))

    def setUp(self):
        self.browser.do("goog/cdp/execute", cmd="Network.clearBrowserCookies", params={})
        self.sign_in("root", "root-secret", "Sign out")

    def open(self, path, **query):
        self.browser.do("url", url=f"{self.console.url}{path}?{urllib.parse.urlencode(query)}")

    def click_label(self, label):
        self.click('[aria-label="%s"]' % label.replace('"', '\\"'))

    def retype(self, name, value):
        self.browser.do(self.element(f"[name={name}]") + "/clear")
        self.type(f"[name={name}]", value)

    def copyable_value(self, label):
        """Returns the value beside the button that copies `label`."""
        button = f"document.querySelector('[aria-label=\"Copy {label}\"]')"
        return self.browser.value(button + ".previousSibling.control.value")

    def put(self, key, body, **headers):
        self.expect(self.cluster.put(key, body, **ROOT, **headers), 201)

    def content(self, key):
        response = self.cluster.get(key, **ROOT)
        return response.body if response.status == 200 else None

    def versioned_bucket(self, bucket):
        self.expect(self.s3.put(bucket), 200)
        self.expect(self.s3.put(bucket, b"<VersioningConfiguration><Status>Enabled</Status>"
                                        b"</VersioningConfiguration>", versioning=""), 200)

    def create_bucket(self, name):
        self.click("nav [href='/buckets']")
        self.type("#create [name=name]", name + ENTER)
        self.browser.wait_for_text("The bucket was created")

    def save_settings(self):
        # Remove any earlier notice, so that the wait below sees only the new one.
        self.browser.value("document.getElementById('notice')?.remove()")
        self.click("#settings button")
        self.browser.wait_for_text("The settings were saved")

    def test_a_newcomers_first_day(self):
        browser = self.browser
        # Create a private bucket with versioning, a quota and an expiry.
        self.create_bucket("invoices")
        self.click("[name=versioning] [value=on]")
        self.type("[name=quota]", "10 GB")
        self.type("[name=expire]", "30")
        self.save_settings()
        self.assertEqual(text(self.s3.get("/invoices", versioning=""), "Status"), "Enabled")
        self.assertEqual(texts(self.s3.get("/invoices", lifecycle=""), "Rule/Expiration/Days"), ["30"])

        # Create an access key for that bucket, and upload with it.
        self.click("nav [href='/access-keys']")
        self.type("#add [name=name]", "shop")
        self.type("[name=buckets]", "invoices" + ENTER)
        browser.wait_for_text("Save the secret key now")
        shop = endpoint_of(self.cluster.master, account=("shop", self.copyable_value("Secret key")))
        key = f"/invoices/{ODD}/{ODD}.txt"
        self.expect(shop.put(key, b"paid"), 200)

        # Create a public bucket, to which that access key cannot write. The list shows both buckets.
        self.create_bucket("website")
        self.click("[name=public] [value=on]")
        self.save_settings()
        self.expect(shop.put("/website/index.html", b"x"), 403)
        self.put("/website/index.html", "hello")
        self.assertEqual(endpoint_of(self.cluster.master).get("/website/index.html").body, b"hello")
        self.click("nav [href='/buckets']")
        browser.wait_for_text("of 10")
        row = "document.getElementById('bucket:%s').innerText"
        self.assertRegex(browser.value(row % "invoices"), r"(?s)versioned.*of 10\sGiB.*private")
        self.assertIn("public", browser.value(row % "website"))

        # Delete a folder, and restore it.
        self.click("[href='/keys?prefix=/invoices/']")
        self.click_label(f"Delete /invoices/{ODD}/")
        browser.wait_for_text("Delete this folder?")
        self.click("#confirm button")
        browser.wait_for_text("No objects here")
        self.assertIsNone(self.content(key))
        browser.choose("Deleted objects")
        self.click_label(f"Restore /invoices/{ODD}/")
        browser.wait_for_text("Restore this folder?")
        self.click("#restore button")
        browser.wait_for_text("1 object restored")
        browser.choose("Open the folder")

        # Share the restored object through a link.
        self.click("#keys [href^='/object']")
        browser.wait_for_text("paid")
        self.click("[name=seconds] [value='3600']")
        self.click("#share button")
        browser.wait_for_text("Anyone who has the link")
        link = self.copyable_value("Link")
        self.assertRegex(link, "X-Amz-Credential=root.*X-Amz-Expires=3600")
        self.assertEqual(fetch("GET", link).body, b"paid")
        self.click(".copy button")
        browser.wait_for_text("Copied")

    def test_the_other_settings_and_deleting_a_bucket(self):
        browser = self.browser

        # An invalid name stays in the form as text.
        self.open("/buckets")
        self.type("#create [name=name]", ODD + ENTER)
        browser.wait_for_text("A bucket name has 3 to 63 characters")
        self.assertEqual(browser.value("[create.elements.name.value, document.querySelector('main img')]"),
                         [ODD, None])

        # One invalid setting prevents all of the changes.
        self.open("/keys")
        self.create_bucket("archive")
        values = {"retention": "2d", "expire-old": "7d", "cors": "https://app.example"}
        for name, value in {**values, "quota": ODD}.items():
            self.type(f"[name={name}]", value)
        self.click("#settings button")
        browser.wait_for_text("the quota is invalid")
        self.assertEqual(browser.value("[settings.quota.value, document.querySelector('main img')]"),
                         [ODD, None])
        self.expect(self.s3.get("/archive", cors=""), 404)

        # After the correction, the settings are stored and shown.
        self.retype("quota", "")
        self.save_settings()
        for setting, path, value in (("object-lock", "Rule/DefaultRetention/Days", "2"),
                                     ("lifecycle", "Rule/NoncurrentVersionExpiration/NoncurrentDays", "7"),
                                     ("cors", "CORSRule/AllowedOrigin", values["cors"])):
            self.assertEqual(texts(self.s3.get("/archive", **{setting: ""}), path), [value])
        browser.choose("CORS rules")
        browser.wait_for_text("AllowedOrigin: https://app.example")

        # Emptying a field removes its setting.
        self.retype("cors", "")
        self.save_settings()
        self.expect(self.s3.get("/archive", cors=""), 404)

        self.click("#bucket-links .delete")
        browser.wait_for_text("Delete this bucket?")
        self.click("#confirm button")
        browser.wait_for_text("Deleted.")
        self.assertNotIn("archive", texts(self.s3.get("/"), "Buckets/Bucket/Name"))

    def test_the_life_of_an_access_key(self):
        browser = self.browser
        name = "<b>&amp;"

        def status(secret):
            return fetch("GET", self.cluster.url + "/admin/account", None, basic(f"{name}:{secret}")).status

        # An invalid name is refused. With a valid name, the secret key is shown only once.
        self.click("nav [href='/access-keys']")
        self.type("#add [name=name]", ODD)
        self.click("[name=permissions] [value=read]")
        self.type("[name=buckets]", "photos, docs/<i>'日本'/")
        self.type("[name=expires]", "2099-06-15" + ENTER)
        self.element("#problem")
        self.assertEqual(browser.value("add.elements.name.value"), ODD)
        self.retype("name", name + ENTER)
        browser.wait_for_text("Save the secret key now")
        first = self.copyable_value("Secret key")
        self.assertEqual(status(first), 200)
        browser.do("refresh")
        browser.wait_for_text("New access key")
        self.assertRegex(browser.value("accounts.innerText"),
                         re.escape(name) + r"\s+read\s+photos/, docs/<i>'日本'/\s+2099-06-1")
        self.assertNotIn(first, browser.value("document.documentElement.outerHTML + location.href"))

        # A rotation replaces the secret key.
        browser.choose("Rotate " + name)
        browser.wait_for_text("Rotate this access key?")
        self.click("#confirm button")
        browser.wait_for_text("Save the secret key now")
        second = self.copyable_value("Secret key")
        self.assertEqual([status(first), status(second)], [403, 200])

        # Going back in the browser leads to the list, where the access key can be removed.
        self.click("nav [href='/buckets']")
        self.element("#create")
        browser.do("back")
        browser.wait_for_text("New access key")
        self.click_label("Remove " + name)
        browser.wait_for_text("Remove this access key?")
        self.click("#confirm button")
        browser.wait_for_text("The access key was removed")
        self.assertEqual(status(second), 403)

    def test_previews_run_nothing_and_tags_are_saved(self):
        browser = self.browser
        folder = f"/media/{ODD}/"
        self.expect(self.s3.put("/media"), 200)
        self.put(folder + "pixel.gif", PIXEL)
        self.put(folder + "drawing",
                 f"<svg xmlns='http://www.w3.org/2000/svg' width='7' height='7'>{SCRIPT}</svg>",
                 Content_Type="image/svg+xml")
        self.put(folder + "page.html", "</pre>" + SCRIPT + "\n\t日本", Content_Type="text/html")

        # Images are shown, but opening the SVG file itself only saves it.
        for name, width in (("pixel.gif", 1), ("drawing", 7)):
            self.open("/object", key=folder + name)
            is_loaded = f"preview.querySelector('img').naturalWidth === {width}"
            browser.until("the image appears", lambda is_loaded=is_loaded: browser.value(is_loaded))
        browser.value("void (location = preview.querySelector('img').src)")
        browser.until("opening the image saves it", lambda: (browser.downloads / "drawing.svg").exists() or
                      (browser.downloads / "drawing").exists())
        self.assertEqual(browser.value("location.pathname"), "/object")

        # HTML is shown as text.
        self.open("/object", key=folder + "page.html")
        self.assertEqual(browser.value("preview.querySelector('pre').textContent"),
                         "</pre>" + SCRIPT + "\n\t日本")
        self.assertNotEqual(browser.value("document.title"), "ran")

        # An invalid tag is refused, a valid tag is saved, and emptying its fields removes it.
        self.type("[name=name0]", "国")
        self.type("[name=value0]", ODD + ENTER)
        browser.wait_for_text("a tag may contain only")
        self.retype("value0", "日本 a+b" + ENTER)
        browser.wait_for_text("The tags were saved")
        tags = self.s3.get(folder + "page.html", tagging="")
        self.assertEqual(texts(tags, "TagSet/Tag/Key") + texts(tags, "TagSet/Tag/Value"), ["国", "日本 a+b"])
        self.retype("value0", "")
        self.retype("name0", ENTER)
        browser.until("the tag is gone",
                      lambda: not texts(self.s3.get(folder + "page.html", tagging=""), "TagSet/Tag/Key"))

    def test_selecting_and_going_back_in_time(self):
        browser = self.browser
        names = [ODD, "line\nbreak", "stays", ODD + "/inner"]
        self.versioned_bucket("/work")
        for name in names:
            self.put("/work/" + name, "old")

        def contents():
            return [self.content("/work/" + name) for name in names]

        # Select everything except one object, and delete the selection.
        self.open("/keys", prefix="/work/")
        self.assertFalse(browser.value("selection.checkVisibility()"))
        browser.tab_to("Select all")
        browser.press(" ")
        self.click_label("Select stays")
        browser.wait_for_text("Delete selected")
        self.click("#selection button")
        browser.wait_for_text("Delete 2 objects and 1 folder?")
        self.assertEqual(contents(), [b"old"] * 4)
        self.click("#confirm button")
        browser.wait_for_text("Deleted.")
        self.assertEqual(contents(), [None, None, b"old", None])

        # Restoring the selection brings back the objects, but not the folder.
        self.open("/deleted", prefix="/work/")
        self.click("#select-all")
        browser.wait_for_text("Restore selected")
        self.click("#selection button")
        browser.wait_for_text("Restored.")
        self.assertEqual(contents(), [b"old", b"old", b"old", None])

        # Restoring the folder to an earlier time undoes a later overwrite.
        then = int(time.time()) + 1
        wait_for("that second has passed", lambda: time.time() > then + 1)
        self.put("/work/stays", "new")
        self.open("/object", key="/work/stays")
        browser.wait_for_text("current")
        self.assertEqual(browser.value("versions.querySelectorAll('tbody tr').length"), 2)
        self.open("/deleted", prefix="/work/")
        browser.choose("Restore this folder…")
        self.type("[name=at]", ODD + ENTER)
        browser.wait_for_text("Nothing was restored")
        self.retype("at", time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(then)) + ENTER)
        browser.wait_for_text("1 object restored")
        self.assertEqual(contents(), [b"old", b"old", b"old", None])

    def test_a_slow_restore_continues_in_further_rounds(self):
        keys = [f"/rounds/{ODD}/{i} {ODD}\n" for i in range(3)]
        self.versioned_bucket("/rounds")
        for key in keys:
            self.put(key, "old")
            self.expect(self.s3.delete(key), 204)

        # The console restores for three seconds per request, and then continues in another request. The relay
        # between the console and the master delays one response, and then drops it.
        relay = self.enterContext(LossyRelay(self.cluster.master.port))
        with Console(self.cluster, "-m", relay.url, *SECRET) as console:
            query = urllib.parse.urlencode({"prefix": f"/rounds/{ODD}/"})
            self.browser.do("url", url=f"{console.url}/restore-folder?{query}")
            # This uses up the three seconds of the first round, which therefore restores one object.
            relay.lose_response("GET /admin/buckets/rounds?versioning", meanwhile=lambda: time.sleep(3.1))
            self.click("#restore button")
            self.browser.wait_for_text("The folder was restored")
            self.browser.wait_for_text("3 objects restored")
            # The URL of the last round has the number of objects that the earlier rounds have restored.
            self.assertRegex(self.browser.value("location.search"), "restored=[12]")

        self.assertEqual([self.content(key) for key in keys], [b"old"] * 3)

    def test_long_lists_continue_on_the_next_page(self):
        browser = self.browser
        folder = f"/paged/{ODD}/"
        self.versioned_bucket("/paged")
        # A page has 200 objects or versions, and the search for deleted objects reads 1,000 versions.
        for i in range(201):
            self.put(f"{folder}{i:03} {ODD}", "x")
        for _ in range(799):
            self.put(f"{folder}200 {ODD}", "x")
        self.put(f"{folder}gone {ODD}", "x")
        self.expect(self.s3.delete(f"{folder}gone {ODD}"), 204)

        def turn_page():
            link = browser.value("document.querySelector('[rel=next]').href")
            self.click("[rel=next]")
            browser.until("the next page is loaded",
                          lambda: browser.value("[location.href, document.readyState]") == [link, "complete"])

        def column():
            links = "document.querySelectorAll('tbody td:first-child a')"
            return browser.value(f"[...{links}].map(link => link.textContent)")

        self.open("/keys", prefix=folder)
        self.assertEqual(column(), [f"{i:03} {ODD}" for i in range(200)])
        turn_page()
        self.assertEqual(column(), [f"200 {ODD}"])

        self.open("/deleted", prefix=folder)
        browser.wait_for_text("This part of the folder has no deleted objects")
        turn_page()
        self.assertEqual(column(), [f"gone {ODD}"])

        self.open("/versions", key=f"{folder}200 {ODD}")
        newest = column()
        turn_page()
        self.assertEqual(len(set(newest + column())), 400)

    def test_finding_objects_and_using_them_by_name(self):
        browser = self.browser
        key = f"/named/{ODD}/{ODD}/file.txt"
        self.put(key, SCRIPT)

        # Searching for the beginning of a key finds the object.
        self.open("/keys")
        self.retype("prefix", key[:-4] + ENTER)
        browser.wait_for_text("file.txt")

        # The administrator creates an access key that may download and write, but not list.
        self.click("nav [href='/access-keys']")
        self.type("#add [name=name]", "courier")
        # Change the value of the selected choice, so that the form sends exactly these permissions.
        self.browser.value("void (add.elements.permissions.selectedOptions[0].value = 'download,write')")
        self.type("[name=buckets]", "named" + ENTER)
        browser.wait_for_text("Save the secret key now")
        secret = self.copyable_value("Secret key")
        self.click("#user button")
        browser.wait_for_text("Sign in")

        # That user can download and delete the object by typing its name.
        self.sign_in(ODD, ODD, "the secret key is wrong")
        self.sign_in("courier", secret, "named/")
        self.click("#prefixes a")
        self.type("#download-by-name input", key.removeprefix("/named/") + ENTER)
        saved = browser.downloads / "file.txt"
        browser.until("it is saved", lambda: saved.exists() and saved.read_text() == SCRIPT)
        self.type("#delete-by-name input", key.removeprefix("/named/") + ENTER)
        browser.wait_for_text(key)
        self.click("#confirm button")
        browser.wait_for_text("Deleted.")
        self.assertIsNone(self.content(key))

    def test_pages_fit_a_phone_and_label_their_controls(self):
        browser = self.browser
        bucket = "/" + "long" * 15
        key = bucket + "/" + "name" * 40
        self.versioned_bucket(bucket)
        self.put(key, "word" * 100)
        self.addCleanup(browser.emulate, "clearDeviceMetricsOverride")
        browser.emulate("setDeviceMetricsOverride", width=340, height=700, deviceScaleFactor=1, mobile=True)

        unlabeled = ("[...document.querySelectorAll('main input:not([type=hidden]), select')]"
                     ".filter(field => !field.ariaLabel && !field.labels.length).length")
        for path in ("/buckets", "/bucket", "/keys", "/object", "/deleted", "/restore-folder",
                     "/access-keys"):
            self.open(path, key=key, prefix=bucket + "/")
            # The element "verdict" would mean that an error page has appeared instead.
            found = browser.value(f"[document.documentElement.scrollWidth, {unlabeled}, !!window.verdict]")
            self.assertEqual(found, [340, 0, False], path)
