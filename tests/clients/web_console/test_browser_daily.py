"""The console's daily work in Chromium: buckets, access keys, an object's page, selections and restores."""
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

SECRET = Secret().options
ROOT = basic("root:root-secret")
ODD = "<img src=x onerror=alert(1)> \"it's\" 100%41 & 日本"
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

    def replace(self, name, value):
        self.browser.do(self.element(f"[name={name}]") + "/clear")
        self.type(f"[name={name}]", value)

    def shown(self, label):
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
        self.browser.shows("The bucket was created")

    def save(self):
        self.browser.value("document.getElementById('notice')?.remove()")
        self.click("#settings button")
        self.browser.shows("The settings were saved")

    def test_a_newcomers_first_day(self):
        b = self.browser
        self.create_bucket("invoices")
        self.click("[name=versioning] [value=on]")
        self.type("[name=quota]", "10 GB")
        self.type("[name=expire]", "30")
        self.save()
        self.assertEqual(text(self.s3.get("/invoices", versioning=""), "Status"), "Enabled")
        self.assertEqual(texts(self.s3.get("/invoices", lifecycle=""), "Rule/Expiration/Days"), ["30"])

        self.click("nav [href='/access-keys']")
        self.type("#add [name=name]", "shop")
        self.type("[name=buckets]", "invoices" + ENTER)
        b.shows("Save the secret key now")
        shop = endpoint_of(self.cluster.master, account=("shop", self.shown("Secret key")))
        key = f"/invoices/{ODD}/{ODD}.txt"
        self.expect(shop.put(key, b"paid"), 200)

        self.create_bucket("website")
        self.click("[name=public] [value=on]")
        self.save()
        self.expect(shop.put("/website/index.html", b"x"), 403)
        self.put("/website/index.html", "hello")
        self.assertEqual(endpoint_of(self.cluster.master).get("/website/index.html").body, b"hello")
        self.click("nav [href='/buckets']")
        b.shows("of 10")
        row = "document.getElementById('bucket:%s').innerText"
        self.assertRegex(b.value(row % "invoices"), r"(?s)versioned.*of 10\sGiB.*private")
        self.assertIn("public", b.value(row % "website"))

        self.click("[href='/keys?prefix=/invoices/']")
        self.click_label(f"Delete /invoices/{ODD}/")
        b.shows("Delete this folder?")
        self.click("#confirm button")
        b.shows("No objects here")
        self.assertIsNone(self.content(key))
        b.choose("Deleted objects")
        self.click_label(f"Restore /invoices/{ODD}/")
        b.shows("Restore this folder?")
        self.click("#restore button")
        b.shows("1 object restored")
        b.choose("Open the folder")

        self.click("#keys [href^='/object']")
        b.shows("paid")
        self.click("[name=seconds] [value='3600']")
        self.click("#share button")
        b.shows("Anyone who has the link")
        link = self.shown("Link")
        self.assertRegex(link, "X-Amz-Credential=root.*X-Amz-Expires=3600")
        self.assertEqual(fetch("GET", link).body, b"paid")
        self.click(".copy button")
        b.shows("Copied")

    def test_the_other_settings_and_deleting_a_bucket(self):
        b = self.browser

        # An invalid name stays in the form as text.
        self.open("/buckets")
        self.type("#create [name=name]", ODD + ENTER)
        b.shows("A bucket name has 3 to 63 characters")
        self.assertEqual(b.value("[create.elements.name.value, document.querySelector('main img')]"),
                         [ODD, None])

        # One invalid setting prevents all of the changes.
        self.open("/keys")
        self.create_bucket("archive")
        values = {"retention": "2d", "expire-old": "7d", "cors": "https://app.example"}
        for name, value in {**values, "quota": ODD}.items():
            self.type(f"[name={name}]", value)
        self.click("#settings button")
        b.shows("the quota is invalid")
        self.assertEqual(b.value("[settings.quota.value, document.querySelector('main img')]"), [ODD, None])
        self.expect(self.s3.get("/archive", cors=""), 404)

        # After the correction, the settings are stored and shown.
        self.replace("quota", "")
        self.save()
        for setting, path, value in (("object-lock", "Rule/DefaultRetention/Days", "2"),
                                     ("lifecycle", "Rule/NoncurrentVersionExpiration/NoncurrentDays", "7"),
                                     ("cors", "CORSRule/AllowedOrigin", values["cors"])):
            self.assertEqual(texts(self.s3.get("/archive", **{setting: ""}), path), [value])
        b.choose("CORS rules")
        b.shows("AllowedOrigin: https://app.example")

        # Emptying a field removes its setting.
        self.replace("cors", "")
        self.save()
        self.expect(self.s3.get("/archive", cors=""), 404)

        self.click("#bucket-links .delete")
        b.shows("Delete this bucket?")
        self.click("#confirm button")
        b.shows("Deleted.")
        self.assertNotIn("archive", texts(self.s3.get("/"), "Buckets/Bucket/Name"))

    def test_the_life_of_an_access_key(self):
        b, name = self.browser, "<b>&amp;"

        def status(secret):
            return fetch("GET", self.cluster.url + "/admin/account", None, basic(f"{name}:{secret}")).status
        self.click("nav [href='/access-keys']")
        self.type("#add [name=name]", ODD)
        self.click("[name=permissions] [value=read]")
        self.type("[name=buckets]", "photos, docs/<i>'日本'/")
        self.type("[name=expires]", "2099-06-15" + ENTER)
        self.element("#problem")
        self.assertEqual(b.value("add.elements.name.value"), ODD)
        self.replace("name", name + ENTER)
        b.shows("Save the secret key now")
        first = self.shown("Secret key")
        self.assertEqual(status(first), 200)
        b.do("refresh")
        b.shows("New access key")
        self.assertRegex(b.value("accounts.innerText"),
                         re.escape(name) + r"\s+read\s+photos/, docs/<i>'日本'/\s+2099-06-1")
        self.assertNotIn(first, b.value("document.documentElement.outerHTML + location.href"))

        b.choose("Rotate " + name)
        b.shows("Rotate this access key?")
        self.click("#confirm button")
        b.shows("Save the secret key now")
        second = self.shown("Secret key")
        self.assertEqual([status(first), status(second)], [403, 200])
        self.click("nav [href='/buckets']")
        self.element("#create")
        b.do("back")
        b.shows("New access key")
        self.click_label("Remove " + name)
        b.shows("Remove this access key?")
        self.click("#confirm button")
        b.shows("The access key was removed")
        self.assertEqual(status(second), 403)

    def test_previews_run_nothing_and_tags_are_saved(self):
        b, folder = self.browser, f"/media/{ODD}/"
        self.expect(self.s3.put("/media"), 200)
        self.put(folder + "pixel.gif", PIXEL)
        self.put(folder + "drawing",
                 f"<svg xmlns='http://www.w3.org/2000/svg' width='7' height='7'>{SCRIPT}</svg>",
                 Content_Type="image/svg+xml")
        self.put(folder + "page.html", "</pre>" + SCRIPT + "\n\t日本", Content_Type="text/html")
        for name, width in (("pixel.gif", 1), ("drawing", 7)):
            self.open("/object", key=folder + name)
            b.until("the image appears",
                    lambda width=width: b.value("preview.querySelector('img').naturalWidth") == width)
        b.value("void (location = preview.querySelector('img').src)")
        b.until("opening the image saves it", lambda: (b.downloads / "drawing.svg").exists() or
                (b.downloads / "drawing").exists())
        self.assertEqual(b.value("location.pathname"), "/object")

        self.open("/object", key=folder + "page.html")
        self.assertEqual(b.value("preview.querySelector('pre').textContent"), "</pre>" + SCRIPT + "\n\t日本")
        self.assertNotEqual(b.value("document.title"), "ran")
        self.type("[name=name0]", "国")
        self.type("[name=value0]", ODD + ENTER)
        b.shows("a tag may contain only")
        self.replace("value0", "日本 a+b" + ENTER)
        b.shows("The tags were saved")
        tags = self.s3.get(folder + "page.html", tagging="")
        self.assertEqual(texts(tags, "TagSet/Tag/Key") + texts(tags, "TagSet/Tag/Value"), ["国", "日本 a+b"])
        self.replace("value0", "")
        self.replace("name0", ENTER)
        b.until("the tag is gone",
                lambda: not texts(self.s3.get(folder + "page.html", tagging=""), "TagSet/Tag/Key"))

    def test_selecting_and_going_back_in_time(self):
        b, names = self.browser, [ODD, "line\nbreak", "stays", ODD + "/inner"]
        self.versioned_bucket("/work")
        for name in names:
            self.put("/work/" + name, "old")

        def contents():
            return [self.content("/work/" + name) for name in names]
        self.open("/keys", prefix="/work/")
        self.assertFalse(b.value("selection.checkVisibility()"))
        b.tab_to("Select all")
        b.press(" ")
        self.click_label("Select stays")
        b.shows("Delete selected")
        self.click("#selection button")
        b.shows("Delete 2 objects and 1 folder?")
        self.assertEqual(contents(), [b"old"] * 4)
        self.click("#confirm button")
        b.shows("Deleted.")
        self.assertEqual(contents(), [None, None, b"old", None])

        self.open("/deleted", prefix="/work/")
        self.click("#select-all")
        b.shows("Restore selected")
        self.click("#selection button")
        b.shows("Restored.")
        self.assertEqual(contents(), [b"old", b"old", b"old", None])

        then = int(time.time()) + 1
        b.until("that second has passed", lambda: time.time() > then + 1)
        self.put("/work/stays", "new")
        self.open("/object", key="/work/stays")
        b.shows("current")
        self.assertEqual(b.value("versions.querySelectorAll('tbody tr').length"), 2)
        self.open("/deleted", prefix="/work/")
        b.choose("Restore this folder…")
        self.type("[name=at]", ODD + ENTER)
        b.shows("Nothing was restored")
        self.replace("at", time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(then)) + ENTER)
        b.shows("1 object restored")
        self.assertEqual(contents(), [b"old", b"old", b"old", None])

    def test_a_slow_restore_continues_in_further_rounds(self):
        keys = [f"/rounds/{ODD}/{i} {ODD}\n" for i in range(3)]
        self.versioned_bucket("/rounds")
        for key in keys:
            self.put(key, "old")
            self.expect(self.s3.delete(key), 204)

        relay = LossyRelay(self, self.cluster.master.port)
        with Console(self.cluster, "-m", "http://" + relay.address, *SECRET) as console:
            query = urllib.parse.urlencode({"prefix": f"/rounds/{ODD}/"})
            self.browser.do("url", url=f"{console.url}/restore-folder?{query}")
            # This uses up the three seconds of the first round, which therefore restores one object.
            relay.lose("GET /admin/buckets/rounds?versioning", lambda: time.sleep(3.1))
            self.click("#restore button")
            self.browser.shows("The folder was restored")
            self.browser.shows("3 objects restored")
            self.assertRegex(self.browser.value("location.search"), "restored=[12]")

        self.assertEqual([self.content(key) for key in keys], [b"old"] * 3)

    def test_long_lists_continue_on_the_next_page(self):
        b, folder = self.browser, f"/paged/{ODD}/"
        self.versioned_bucket("/paged")
        # A page has 200 objects or versions, and the search for deleted objects reads 1,000 versions.
        for i in range(201):
            self.put(f"{folder}{i:03} {ODD}", "x")
        for _ in range(799):
            self.put(f"{folder}200 {ODD}", "x")
        self.put(f"{folder}gone {ODD}", "x")
        self.expect(self.s3.delete(f"{folder}gone {ODD}"), 204)

        def turn_page():
            link = b.value("document.querySelector('[rel=next]').href")
            self.click("[rel=next]")
            b.until("the next page is loaded",
                    lambda: b.value("[location.href, document.readyState]") == [link, "complete"])

        def column():
            return b.value("[...document.querySelectorAll('tbody td:first-child a')].map(a => a.textContent)")
        self.open("/keys", prefix=folder)
        self.assertEqual(column(), [f"{i:03} {ODD}" for i in range(200)])
        turn_page()
        self.assertEqual(column(), [f"200 {ODD}"])

        self.open("/deleted", prefix=folder)
        b.shows("This part of the folder has no deleted objects")
        turn_page()
        self.assertEqual(column(), [f"gone {ODD}"])

        self.open("/versions", key=f"{folder}200 {ODD}")
        newest = column()
        turn_page()
        self.assertEqual(len(set(newest + column())), 400)

    def test_finding_objects_and_using_them_by_name(self):
        b, key = self.browser, f"/named/{ODD}/{ODD}/file.txt"
        self.put(key, SCRIPT)

        # Searching for the beginning of a key finds the object.
        self.open("/keys")
        self.replace("prefix", key[:-4] + ENTER)
        b.shows("file.txt")

        # The administrator creates an access key that may download and write, but not list.
        self.click("nav [href='/access-keys']")
        self.type("#add [name=name]", "courier")
        self.browser.value("void (add.elements.permissions.selectedOptions[0].value = 'download,write')")
        self.type("[name=buckets]", "named" + ENTER)
        b.shows("Save the secret key now")
        secret = self.shown("Secret key")
        self.click("#user button")
        b.shows("Sign in")

        # That user can download and delete the object by typing its name.
        self.sign_in(ODD, ODD, "the secret key is wrong")
        self.sign_in("courier", secret, "named/")
        self.click("#prefixes a")
        self.type("#download-by-name input", key.removeprefix("/named/") + ENTER)
        saved = b.downloads / "file.txt"
        b.until("it is saved", lambda: saved.exists() and saved.read_text() == SCRIPT)
        self.type("#delete-by-name input", key.removeprefix("/named/") + ENTER)
        b.shows(key)
        self.click("#confirm button")
        b.shows("Deleted.")
        self.assertIsNone(self.content(key))

    def test_pages_fit_a_phone_and_label_their_controls(self):
        b, key = self.browser, "/" + "long" * 15 + "/" + "name" * 40
        self.versioned_bucket(key[:61])
        self.put(key, "word" * 100)
        self.addCleanup(b.emulate, "clearDeviceMetricsOverride")
        b.emulate("setDeviceMetricsOverride", width=340, height=700, deviceScaleFactor=1, mobile=True)
        unlabeled = ("[...document.querySelectorAll('main input:not([type=hidden]), select')]"
                     ".filter(field => !field.ariaLabel && !field.labels.length).length")
        for path in ("/buckets", "/bucket", "/keys", "/object", "/deleted", "/restore-folder",
                     "/access-keys"):
            self.open(path, key=key, prefix=key[:62])
            found = b.value(f"[document.documentElement.scrollWidth, {unlabeled}, !!window.verdict]")
            self.assertEqual(found, [340, 0, False], path)
