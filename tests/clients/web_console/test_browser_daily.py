"""The console's daily work in Chromium: buckets, access keys, an object's page, selections and restores.

Each test begins signed in as root. element(), click() and type() wait for the element with a CSS selector.
browser.choose() activates a control with the keyboard, and browser.value() evaluates JavaScript, in which an
element's ID is also a variable. A keyword of the S3 client is a query parameter, so cors="" sends ?cors.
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
PHONE_WIDTH = 340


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
        self.sign_in("root", "root-secret", then="Sign out")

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
        """Returns None if the object cannot be read."""
        response = self.cluster.get(key, **ROOT)
        return response.body if response.status == 200 else None

    def assert_no_image_was_injected(self):
        """The page would have an image if it had treated ODD as HTML."""
        self.assertIsNone(self.browser.value("document.querySelector('main img')"))

    def create_versioned_bucket(self, bucket):
        self.expect(self.s3.put(bucket), 200)
        self.expect(self.s3.put(bucket, b"<VersioningConfiguration><Status>Enabled</Status>"
                                        b"</VersioningConfiguration>", versioning=""), 200)

    def create_bucket(self, name):
        self.click("nav [href='/buckets']")
        self.type("#create [name=name]", name + ENTER)
        self.browser.wait_for_text("The bucket was created")

    def save_settings(self, is_asked=False):
        # Remove any earlier notice, so that the wait below sees only the new one.
        self.browser.value("document.getElementById('notice')?.remove()")
        self.click("#settings button")
        if is_asked:
            self.click("#confirm button")
        self.browser.wait_for_text("The settings were saved")

    def test_a_newcomer_sets_up_buckets_restores_a_folder_and_shares_an_object(self):
        browser = self.browser

        # Create a private bucket with versioning, a quota and an expiry.
        self.create_bucket("invoices")
        self.click("[name=versioning] [value=on]")
        self.type("[name=quota]", "10 GB")
        self.type("[name=expire]", "30")
        self.save_settings(is_asked=True)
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
        self.save_settings(is_asked=True)
        self.expect(shop.put("/website/index.html", b"x"), 403)
        self.put("/website/index.html", "hello")
        self.assertEqual(endpoint_of(self.cluster.master).get("/website/index.html").body, b"hello")
        self.click("nav [href='/buckets']")
        browser.wait_for_text("of 10")
        self.assertRegex(browser.value("document.getElementById('bucket:invoices').innerText"),
                         r"(?s)versioned.*of 10\sGiB.*private")
        self.assertIn("public", browser.value("document.getElementById('bucket:website').innerText"))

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

    def test_an_invalid_bucket_name_stays_in_the_form_as_text(self):
        self.open("/buckets")

        self.type("#create [name=name]", ODD + ENTER)

        self.browser.wait_for_text("A bucket name has 3 to 63 characters")
        self.assertEqual(self.browser.value("create.elements.name.value"), ODD)
        self.assert_no_image_was_injected()

    def test_a_buckets_settings_are_saved_together_and_the_bucket_is_deleted(self):
        browser = self.browser
        self.open("/keys")
        self.create_bucket("archive")

        # One invalid setting prevents all of the changes.
        self.type("[name=retention]", "2d")
        self.type("[name=expire-old]", "7d")
        self.type("[name=cors]", "https://app.example")
        self.type("[name=quota]", ODD)
        self.click("#settings button")
        browser.wait_for_text("the quota is invalid")
        self.assertEqual(browser.value("settings.quota.value"), ODD)
        self.assert_no_image_was_injected()
        self.expect(self.s3.get("/archive", cors=""), 404)

        # After the correction, the settings are stored and shown.
        self.retype("quota", "")
        self.save_settings(is_asked=True)
        lock = self.s3.get("/archive", object_lock="")
        self.assertEqual(texts(lock, "Rule/DefaultRetention/Days"), ["2"])
        lifecycle = self.s3.get("/archive", lifecycle="")
        self.assertEqual(texts(lifecycle, "Rule/NoncurrentVersionExpiration/NoncurrentDays"), ["7"])
        cors = self.s3.get("/archive", cors="")
        self.assertEqual(texts(cors, "CORSRule/AllowedOrigin"), ["https://app.example"])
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

    def test_an_access_key_is_created_rotated_and_removed(self):
        browser = self.browser
        name = "<b>&amp;"

        def request_with(secret_key):
            return fetch("GET", self.cluster.url + "/admin/account", None, basic(f"{name}:{secret_key}"))

        # An invalid name is refused, and stays in the form.
        self.click("nav [href='/access-keys']")
        self.type("#add [name=name]", ODD)
        self.click("[name=permissions] [value=read]")
        self.type("[name=buckets]", "photos, docs/<i>'日本'/")
        self.type("[name=expires]", "2099-06-15" + ENTER)
        self.element("#problem")
        self.assertEqual(browser.value("add.elements.name.value"), ODD)

        # With a valid name, the form creates a working access key.
        self.retype("name", name + ENTER)
        browser.wait_for_text("Save the secret key now")
        first_secret = self.copyable_value("Secret key")
        self.expect(request_with(first_secret), 200)

        # After a reload, the page lists the access key, but no longer has its secret key.
        browser.do("refresh")
        browser.wait_for_text("New access key")
        self.assertRegex(browser.value("accounts.innerText"),
                         re.escape(name) + r"\s+read\s+photos/, docs/<i>'日本'/\s+2099-06-1")
        self.assertNotIn(first_secret, browser.value("document.documentElement.outerHTML + location.href"))

        # A rotation replaces the secret key.
        browser.choose("Rotate " + name)
        browser.wait_for_text("Rotate this access key?")
        self.click("#confirm button")
        browser.wait_for_text("Save the secret key now")
        second_secret = self.copyable_value("Secret key")
        self.expect(request_with(first_secret), 403)
        self.expect(request_with(second_secret), 200)

        # Going back in the browser leads to the list, where the access key can be removed.
        self.click("nav [href='/buckets']")
        self.element("#create")
        browser.do("back")
        browser.wait_for_text("New access key")
        self.click_label("Remove " + name)
        browser.wait_for_text("Remove this access key?")
        self.click("#confirm button")
        browser.wait_for_text("The access key was removed")
        self.expect(request_with(second_secret), 403)

    def store_and_open(self, name, body, **headers):
        """Stores an object in a folder with an odd name, opens the object's page, and returns its key."""
        key = f"/media/{ODD}/{name}"
        self.expect(self.s3.put("/media"), 200)
        self.put(key, body, **headers)
        self.open("/object", key=key)
        return key

    def wait_for_preview_image(self, width):
        is_loaded = f"preview.querySelector('img').naturalWidth === {width}"
        self.browser.until("the image appears", lambda: self.browser.value(is_loaded))

    def test_an_image_without_a_content_type_is_previewed(self):
        self.store_and_open("pixel.gif", PIXEL)

        self.wait_for_preview_image(width=1)

    def test_an_svg_file_is_previewed_but_opening_it_only_saves_it(self):
        browser = self.browser
        drawing = f"<svg xmlns='http://www.w3.org/2000/svg' width='7' height='7'>{SCRIPT}</svg>"
        self.store_and_open("drawing", drawing, Content_Type="image/svg+xml")
        self.wait_for_preview_image(width=7)

        browser.value("void (location = preview.querySelector('img').src)")

        possible_files = [browser.downloads / "drawing.svg", browser.downloads / "drawing"]
        browser.until("opening the image saves it", lambda: any(file.exists() for file in possible_files))
        self.assertEqual(browser.value("location.pathname"), "/object")

    def test_html_is_previewed_as_text(self):
        page = "</pre>" + SCRIPT + "\n\t日本"

        self.store_and_open("page.html", page, Content_Type="text/html")

        self.assertEqual(self.browser.value("preview.querySelector('pre').textContent"), page)
        self.assertNotEqual(self.browser.value("document.title"), "ran")

    def test_a_tag_is_checked_saved_and_removed(self):
        browser = self.browser
        key = self.store_and_open("tagged.txt", "text")

        self.type("[name=name0]", "国")
        self.type("[name=value0]", ODD + ENTER)
        browser.wait_for_text("a tag may contain only")

        self.retype("value0", "日本 a+b" + ENTER)
        browser.wait_for_text("The tags were saved")
        tags = self.s3.get(key, tagging="")
        self.assertEqual(texts(tags, "TagSet/Tag/Key"), ["国"])
        self.assertEqual(texts(tags, "TagSet/Tag/Value"), ["日本 a+b"])

        # Emptying both fields removes the tag.
        self.retype("value0", "")
        self.retype("name0", ENTER)
        browser.until("the tag is gone", lambda: not texts(self.s3.get(key, tagging=""), "TagSet/Tag/Key"))

    def test_a_selection_is_deleted_and_restored_and_a_folder_goes_back_in_time(self):
        browser = self.browser
        top_level = [ODD, "line\nbreak", "stays"]
        names = [*top_level, ODD + "/inner"]
        self.create_versioned_bucket("/work")
        for name in names:
            self.put("/work/" + name, "old")

        def assert_only_these_exist(existing):
            for name in names:
                expected = b"old" if name in existing else None
                self.assertEqual(self.content("/work/" + name), expected, name)

        # The buttons for a selection appear once something is selected. Select all except one object.
        self.open("/keys", prefix="/work/")
        self.assertFalse(browser.value("selection.checkVisibility()"))
        browser.tab_to("Select all")
        browser.press(" ")
        self.click_label("Select stays")
        browser.wait_for_text("Delete selected")

        # The selection is deleted only after the confirmation.
        self.click("#selection button")
        browser.wait_for_text("Delete 2 objects and 1 folder?")
        assert_only_these_exist(names)
        self.click("#confirm button")
        browser.wait_for_text("Deleted.")
        assert_only_these_exist(["stays"])

        # Restoring the selection brings back the objects, but not the folder.
        self.open("/deleted", prefix="/work/")
        self.click("#select-all")
        browser.wait_for_text("Restore selected")
        self.click("#selection button")
        browser.wait_for_text("Restored.")
        assert_only_these_exist(top_level)

        # The form takes whole seconds, so a full second separates the chosen time from an overwrite.
        before_overwrite = int(time.time()) + 1
        wait_for("that second has passed", lambda: time.time() > before_overwrite + 1)
        self.put("/work/stays", "new")
        self.open("/object", key="/work/stays")
        browser.wait_for_text("current")
        self.assertEqual(browser.value("versions.querySelectorAll('tbody tr').length"), 2)

        # An invalid time restores nothing, and the chosen time undoes only the overwrite.
        self.open("/deleted", prefix="/work/")
        browser.choose("Restore this folder…")
        self.type("[name=at]", ODD + ENTER)
        browser.wait_for_text("Nothing was restored")
        self.retype("at", time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(before_overwrite)) + ENTER)
        browser.wait_for_text("1 object restored")
        assert_only_these_exist(top_level)

    def test_a_slow_restore_continues_in_further_rounds(self):
        keys = [f"/rounds/{ODD}/{number} {ODD}\n" for number in range(3)]
        self.create_versioned_bucket("/rounds")
        for key in keys:
            self.put(key, "old")
            self.expect(self.s3.delete(key), 204)

        # The console restores for three seconds per request, and then continues in another request. The relay
        # between the console and the master delays one response, and then drops it.
        relay = self.enterContext(LossyRelay(self.cluster.master.port))
        with Console(self.cluster, "-m", relay.url, *SECRET) as console:
            self.browser.do("url", url=console.printed_url)
            query = urllib.parse.urlencode({"prefix": f"/rounds/{ODD}/"})
            self.browser.do("url", url=f"{console.url}/restore-folder?{query}")
            # This uses up the three seconds of the first round, which therefore restores one object.
            relay.lose_response("GET /admin/buckets/rounds?versioning", meanwhile=lambda: time.sleep(3.1))
            self.click("#restore button")
            self.browser.wait_for_text("The folder was restored")
            self.browser.wait_for_text("3 objects restored")
            # The URL of a later round has the number of objects that the earlier rounds have restored.
            requests = self.browser.value("performance.getEntriesByType('resource').map(entry => entry.name)")
            self.assertRegex(" ".join(requests), "restored=[12]")

        self.assertEqual([self.content(key) for key in keys], [b"old"] * 3)

    def test_long_lists_continue_on_the_next_page(self):
        browser = self.browser
        folder = f"/paged/{ODD}/"
        page_size = 200  # A page has this many objects or versions.
        search_size = 1000  # One page of the search for deleted objects reads this many versions.
        first_page = [f"{number:03} {ODD}" for number in range(page_size)]
        overwritten = f"200 {ODD}"
        deleted = f"gone {ODD}"

        # The versions of the existing objects exactly fill the first page of the search.
        self.create_versioned_bucket("/paged")
        for name in first_page:
            self.put(folder + name, "x")
        for _ in range(search_size - page_size):
            self.put(folder + overwritten, "x")
        self.put(folder + deleted, "x")
        self.expect(self.s3.delete(folder + deleted), 204)

        def turn_page():
            link = browser.value("document.querySelector('[rel=next]').href")
            self.click("[rel=next]")
            browser.until("the next page is loaded",
                          lambda: browser.value("[location.href, document.readyState]") == [link, "complete"])

        def first_column():
            links = "document.querySelectorAll('tbody td:first-child a')"
            return browser.value(f"[...{links}].map(link => link.textContent)")

        self.open("/keys", prefix=folder)
        self.assertEqual(first_column(), first_page)
        turn_page()
        self.assertEqual(first_column(), [overwritten])

        self.open("/deleted", prefix=folder)
        browser.wait_for_text("This part of the folder has no deleted objects")
        turn_page()
        self.assertEqual(first_column(), [deleted])

        # No version appears on both pages.
        self.open("/versions", key=folder + overwritten)
        newest_versions = first_column()
        turn_page()
        older_versions = first_column()
        self.assertEqual(len(set(newest_versions + older_versions)), 2 * page_size)

    def test_the_beginning_of_a_key_finds_the_object(self):
        key = f"/found/{ODD}/{ODD}/file.txt"
        self.put(key, SCRIPT)
        self.open("/keys")

        self.retype("prefix", key.removesuffix(".txt") + ENTER)

        self.browser.wait_for_text("file.txt")

    def test_a_user_who_may_not_list_downloads_and_deletes_by_name(self):
        browser = self.browser
        key = f"/named/{ODD}/{ODD}/file.txt"
        self.put(key, SCRIPT)

        # The administrator creates an access key that may download and write, but not list.
        self.click("nav [href='/access-keys']")
        self.type("#add [name=name]", "courier")
        # Change the value of the selected choice, so that the form sends exactly these permissions.
        self.browser.value("void (add.elements.permissions.selectedOptions[0].value = 'download,write')")
        self.type("[name=buckets]", "named" + ENTER)
        browser.wait_for_text("Save the secret key now")
        secret = self.copyable_value("Secret key")

        # The administrator signs out. After a failed attempt, the new user signs in.
        self.click("#user button")
        browser.wait_for_text("Sign in")
        self.sign_in(ODD, ODD, then="the secret key is wrong")
        self.sign_in("courier", secret, then="named/")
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
        self.create_versioned_bucket(bucket)
        self.put(key, "word" * 100)
        self.addCleanup(browser.emulate, "clearDeviceMetricsOverride")
        browser.emulate("setDeviceMetricsOverride", width=PHONE_WIDTH, height=700, deviceScaleFactor=1,
                        mobile=True)
        count_unlabeled = ("[...document.querySelectorAll('main input:not([type=hidden]), select')]"
                           ".filter(field => !field.ariaLabel && !field.labels.length).length")

        for path in ("/buckets", "/bucket", "/keys", "/object", "/deleted", "/restore-folder",
                     "/access-keys"):
            with self.subTest(path):
                self.open(path, key=key, prefix=bucket + "/")

                self.assertFalse(browser.value("Boolean(window.verdict)"), "an error page has appeared")
                self.assertEqual(browser.value("document.documentElement.scrollWidth"), PHONE_WIDTH)
                self.assertEqual(browser.value(count_unlabeled), 0)
