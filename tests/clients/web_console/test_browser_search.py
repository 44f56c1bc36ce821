"""The console's search, its traffic page and the members of groups, in Chromium at two widths.

Each test begins on the overview, signed in as root. element(), click() and type() wait for the element with a
CSS selector. browser.choose() activates a control with the keyboard, and browser.value() evaluates
JavaScript, in which an element's ID is also a variable.
"""
import time
import zipfile

from access import Secret, file_with
from browser import ENTER, BrowserCase
from console import Console
from console_user import User
from listing_master import ListingMaster
from s3 import endpoint_of, with_endpoint

SECRET = Secret().options


class SearchTest(BrowserCase):
    OPTIONS = with_endpoint("--credentials", file_with("root root-secret keys\n"), *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    def setUp(self):
        self.console = self.enterContext(Console(self.cluster, "--login"))
        self.s3 = self.client("root", "root-secret")
        self.sign_in("root", "root-secret", then="Sign out")

    def client(self, name, secret="their-secret"):
        return endpoint_of(self.cluster.master, account=(name, secret))

    def open(self, path):
        self.browser.do("url", url=self.console.url + path)

    def expect_width(self, width):
        self.browser.emulate("setDeviceMetricsOverride", width=width, height=800, deviceScaleFactor=1,
                             mobile=True)
        self.assertEqual(self.browser.value("document.documentElement.scrollWidth"), width)

    def expect_to_fit(self):
        """Checks that neither a window nor a phone needs horizontal scrolling. The phone's width stays."""
        self.expect_width(1000)
        self.expect_width(340)

    def expect_rows(self, names):
        shown = "[...document.querySelectorAll('#keys td:first-child a')].map(link => link.textContent)"
        self.browser.until(f"the rows are {names}", lambda: self.browser.value(shown) == names)

    def test_a_selection_affects_only_the_results(self):
        browser = self.browser
        long_name = "2030/march/" + "long" * 15 + ".PDF"
        found = {long_name: b"22", "a.pdf": b"1", "a.pdf/b [1].pdf": b"4444"}
        by_name = [long_name, "a.pdf", "a.pdf/b [1].pdf"]
        largest_first = ["a.pdf/b [1].pdf", long_name, "a.pdf"]
        newest_first = ["a.pdf/b [1].pdf", "a.pdf", long_name]
        others = {"2030/march/notes.txt": b"x", "a.pdf/": b"", "a.pdf/c.txt": b"x"}
        self.expect(self.s3.put("/docs"), 200)
        for name, body in (found | others).items():
            self.expect(self.s3.put("/docs/" + name, body), 200)
            time.sleep(0.002)  # Each object gets a later time.

        # Search the subfolders, and sort the results by size and by time.
        self.open("/keys?prefix=/docs/")
        self.click("[name=subfolders]")
        self.type("[name=filter]", "*.pdf" + ENTER)
        self.expect_rows(by_name)
        browser.choose("Size")
        self.expect_rows(largest_first)
        self.expect_to_fit()
        # At a phone's width, this link sorts by time.
        self.click("th .narrow a")
        self.expect_rows(newest_first)
        self.click("#select-all")
        self.expect_to_fit()

        # The download has only the results.
        self.click("#selection [formaction^='/zip']")
        browser.until("the download ends", lambda: zipfile.is_zipfile(browser.downloads / "docs.zip"))
        with zipfile.ZipFile(browser.downloads / "docs.zip") as archive:
            self.assertCountEqual(map(archive.read, archive.namelist()), found.values())
            archive.extractall(browser.downloads)  # This fails if a file has the name of a folder.
        self.assertEqual((browser.downloads / "docs/a.pdf/b [1].pdf").read_bytes(), b"4444")

        # Canceling a deletion leads back to the same results.
        self.click("#selection [formaction^='/delete']")
        browser.wait_for_text("Delete 3 objects?")
        self.click("#confirm a")
        self.expect_rows(newest_first)

        # On a phone of this width, the navigation and the buttons each fit in one line.
        self.click("#select-all")
        self.expect_width(375)
        for selector in "header nav a", "#selection button":
            tops = browser.value(f"[...document.querySelectorAll('{selector}')].map(each => each.offsetTop)")
            self.assertEqual(len(set(tops)), 1, selector)

        # A confirmed deletion removes only the results.
        self.click("#selection [formaction^='/delete']")
        self.click("#confirm button")
        browser.wait_for_text("No name in this folder or its subfolders matches *.pdf")
        for name in found:
            self.expect(self.s3.get("/docs/" + name), 404)
        for name in others:
            self.expect(self.s3.get("/docs/" + name), 200)

    def test_no_result_stands_for_a_folder_or_a_bucket(self):
        """A result whose key ends in a slash is one object, and deleting it keeps the objects below it.
        Neither a bucket nor an empty folder marker is a result."""
        self.expect(self.s3.put("/odd", b""), 200)
        self.expect(self.s3.put("/odd/marker/", b""), 200)
        self.expect(self.s3.put("/odd/data/", b"x"), 200)
        self.expect(self.s3.put("/odd/data/Cafe\u0301 [1]", b"x"), 200)

        self.open("/keys?prefix=/&subfolders=1&filter=*/")
        self.expect_rows(["odd/data/"])

        self.click("#select-all")
        self.click("#selection [formaction^='/delete']")
        self.click("#confirm button")
        self.element("#keys")
        self.expect(self.s3.get("/odd/data/"), 404)

        # The object below remains. The search ignores the letter case, and how the accent is encoded.
        self.open("/keys?prefix=/odd/&subfolders=1&filter=CAFÉ [1]")
        self.expect_rows(["data/Cafe\u0301 [1]"])

    def test_an_open_search_stops_refreshing_when_it_becomes_long(self):
        # This fake master lists `count` objects, from /b/0000 on.
        master = ListingMaster(self, count=10)
        self.console = self.enterContext(Console(self.cluster, "-m", master.url))
        self.open("/keys?prefix=/b/&subfolders=1&filter=007&start=/b/0001")
        self.expect_rows(["0007"])

        # A search is long if it needs more than one batch of 1,000 objects. The event causes a refresh.
        master.count = 1100
        self.browser.value("document.dispatchEvent(new Event('visibilitychange'))")
        self.browser.wait_for_text("reload to update")
        self.expect_to_fit()

    def test_the_overview_leads_to_the_traffic(self):
        self.expect(self.s3.put("/busy"), 200)
        stranger = self.client("stranger")  # The store has no such access key.
        self.expect(stranger.get("/busy/" + "long" * 30), 403)

        self.browser.wait_for_text("Latest refusal")
        self.assertRegex(self.browser.value("traffic.innerText"), r"\d+ requests, with \d+ error")
        self.expect_to_fit()

        self.click("#traffic-summary a")
        self.browser.wait_for_text("InvalidAccessKeyId")
        self.assertRegex(self.browser.value("traffic.innerText"), r"\nroot\t\d+")
        self.expect_to_fit()

    def test_old_and_new_access_keys_join_a_group(self):
        browser = self.browser
        root = User(self.console, "root", "root-secret")  # This client posts forms without a browser.
        self.expect(self.s3.put("/team"), 200)
        self.expect(self.s3.put("/team/a", b"x"), 200)
        self.expect(root.post("/add-access-key", name="old", secret="their-secret", permissions="write"), 200)

        # An access key with permissions cannot join a group, so "old" first changes to policies.
        self.open("/group")
        browser.wait_for_text("No access key can join yet")
        self.expect_to_fit()
        self.click("#ineligible a")
        self.click("[name=policies][value=none]")
        self.click("#edit button")

        # "old" now joins a new group with the policy readonly.
        self.click("#add [href='/group']")
        self.click("[name=members][value=old]")
        self.click("[name=policies][value=readonly]")
        self.type("[name=name]", "<i>readers" + ENTER)

        # A new access key can join at once, but cannot have a bucket limit as well.
        self.click("[name=groups][value='<i>readers']")
        self.type("[name=name]", "new")
        self.type("[name=secret]", "their-secret")
        self.type("[name=buckets]", "team" + ENTER)
        browser.wait_for_text("Groups replace the permissions and buckets")
        self.expect_to_fit()
        browser.do(self.element("[name=buckets]") + "/clear")
        self.click("#add button")
        browser.wait_for_text("Save the secret key")

        # Both members can read, and neither can write.
        for name in "old", "new":
            self.expect(self.client(name).get("/team/a"), 200)
            self.expect(self.client(name).put("/team/b", b"x"), 403)
