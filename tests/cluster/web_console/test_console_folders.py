"""The console filters, sorts and creates folders, and shows the expiry that is in force.

A form that succeeds gets the redirect 303. The S3 client turns keyword arguments into a query, so
lifecycle="" means "?lifecycle".
"""
import html
import re
from urllib.parse import unquote

from console import Console
from console_user import User, text_of
from harness import ClusterTest
from s3 import endpoint_of, with_endpoint


def without_bucket(key):
    return key.split("/", 2)[2]


def rule(name, body, status="Enabled"):
    return f"<Rule><ID>{name}</ID><Status>{status}</Status>{body}</Rule>"


class FolderTest(ClusterTest):
    OPTIONS = with_endpoint(volumes=1, subvolumes=1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.user = User(cls.enterClassContext(Console(cls.cluster)))
        cls.s3 = endpoint_of(cls.cluster.master)

    def names(self, path):
        """Returns the names in the rows of a listing, and of all its further pages."""
        names = []
        while path:
            markup = self.expect(self.user.get(path), 200).body.decode()
            for key in re.findall(r"<tr id='\w+:([^']*)'", markup):
                names.append(without_bucket(unquote(key)))
            next_link = re.search(r"rel=next href='([^']*)'", markup)
            path = html.unescape(next_link[1]) if next_link else None
        return names

    def test_sorting_and_filtering_cover_the_whole_folder(self):
        numbered = [f"n{number:03}" for number in range(230)]  # A page has only 200 rows.
        odd_name = "Ärger <i>.TXT"
        # The sizes are in another order than the names.
        sizes = {name: 1 + number * 7 % 50 for number, name in enumerate(numbered)}
        sizes |= {odd_name: 99, "sub/a.txt": 1}
        for name, size in sizes.items():
            self.expect(self.cluster.put("/mixed/" + name, "x" * size), 201)
        objects = [*numbered, odd_name]
        folder = "/keys?prefix=/mixed/"

        # A "-" reverses the order.
        self.assertEqual(self.names(folder + "&sort=-name"), ["sub/", *reversed(objects)])
        smallest_first = sorted(objects, key=sizes.get)
        self.assertEqual(self.names(folder + "&sort=size"), [*smallest_first, "sub/"])
        largest_first = sorted(objects, key=sizes.get, reverse=True)
        self.assertEqual(self.names(folder + "&sort=-size"), [*largest_first, "sub/"])
        self.assertEqual(self.names(folder + "&sort=time")[0], "n000")

        # The page would have these words if the console had sorted only a part of the folder.
        self.assertNotIn("covers only", text_of(self.user.get(folder + "&sort=size")))

        # The filter matches any part of a name, ignores case and outer spaces, and escapes markup.
        matches_by_filter = {" äRGER <": [odd_name],
                             ".txt": [odd_name],
                             "UB": ["sub/"],
                             "mixed": [],
                             "n": numbered}
        for typed, matches in matches_by_filter.items():
            with self.subTest(typed):
                results = self.expect(self.user.post(folder, filter=typed), 303).headers["location"]
                self.assertEqual(self.names(results), matches)
                self.assertNotIn(b"<i>", self.user.get(results).body)

    def test_a_large_folder_is_searched_completely(self):
        """The console lists 1,000 names at a time, so this folder needs three requests."""
        self.cluster.run_larder("bench", "--op", "put", "--prefix", "/large/", "-n", "2100", "--size", "1")
        keys = self.cluster.run_larder("ls", "/large/").stdout.split()

        found = self.names("/keys?prefix=/large/&filter=99")

        self.assertCountEqual(found, [without_bucket(key) for key in keys if "99" in key])

    def test_a_folder_is_created_only_under_a_new_and_valid_name(self):
        self.expect(self.s3.put("/tree"), 200)
        self.expect(self.cluster.put("/tree/used/a", "x"), 201)

        def new_folder(name, prefix="/tree/", **fields):
            return self.user.post("/new-folder", prefix=prefix, name=name, **fields)

        def assert_refused(response, status, cause):
            self.expect(response, status)
            self.assertIn(cause, text_of(response))

        # A new folder is an empty object whose key ends with a slash.
        created = self.expect(new_folder(" a b?/ "), 303)
        following_page = self.user.get(created.headers["location"])
        self.assertRegex(text_of(following_page), "The folder was created(?s:.*)No objects here")
        self.assertEqual(self.expect(self.s3.get("/tree/a b?/"), 200).body, b"")

        # Existing, invalid and reserved names are refused, and so is a form without its token.
        assert_refused(new_folder("a b?"), 409, "exists")
        assert_refused(new_folder("used"), 409, "exists")
        assert_refused(new_folder("/"), 400, "a name")
        assert_refused(new_folder(".."), 400, "dots")
        assert_refused(new_folder("a/b"), 400, "slash")
        assert_refused(new_folder("x" * 1000, prefix="/tree/" + "x" * 500 + "/"), 400, "too long")
        self.expect(new_folder("admin", prefix="/"), 400)
        self.expect(new_folder("c", token=""), 403)
        self.assertEqual(self.names("/keys?prefix=/tree/"), ["a b?/", "used/"])

        # The folder can be deleted again.
        self.expect(self.user.delete_folder("/tree/a b?/"), 303)
        self.assertEqual(self.names("/keys?prefix=/tree/"), ["used/"])

    def test_rules_of_other_clients_are_shown_and_kept(self):
        day = "<Expiration><Days>1</Days></Expiration>"
        rules = [rule("paused", "<Filter/>" + day, "Disabled"),
                 rule("dated", "<Filter><And><Prefix>&lt;i&gt;</Prefix><Tag><Key>a</Key><Value>b</Value>"
                      "</Tag></And></Filter><Expiration><Date>2099-01-31T00:00:00Z</Date></Expiration>"),
                 rule("old", "<Filter/><NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays>"
                      "<NewerNoncurrentVersions>3</NewerNoncurrentVersions></NoncurrentVersionExpiration>"),
                 *(rule(f"p{number}", f"<Prefix>{number}/</Prefix>{day}") for number in range(10)),
                 rule("small", f"<Filter><ObjectSizeLessThan>9</ObjectSizeLessThan></Filter>{day}")]
        self.expect(self.s3.put("/ruled"), 200)
        document = "<LifecycleConfiguration>%s</LifecycleConfiguration>" % "".join(rules)
        self.expect(self.s3.put("/ruled", document.encode(), lifecycle=""), 200)

        def stored():
            body = self.s3.get("/ruled", lifecycle="").body.replace(b"<Filter></Filter>", b"<Filter/>")
            return re.findall(b"<Rule>.*?</Rule>", body)

        before = stored()
        dated_rule = 'with the prefix "<i>" tagged "a"="b" from 2099-01-31 on.'

        def assert_rules_are_kept_and_described():
            self.assertEqual(stored()[:len(rules)], before)
            page = self.user.get("/bucket?prefix=/ruled/")
            self.assertIn(dated_rule, text_of(page))
            self.assertIn("all old versions after 7 days, except for the newest 3.", text_of(page))
            self.assertIn("rules in force: 2.", text_of(page))
            # The page names neither the disabled rule nor larder's own rules, and no field suggests "off".
            self.assertNotRegex(text_of(page), 'rule "(paused|larder)')
            self.assertNotRegex(page.body, rb"name=expire[^>]*placeholder='off'")

        # No change in the console touches these rules.
        for change in {"versioning": "on"}, {"expire": "30"}, {"expire-old": "5"}:
            self.expect(self.user.post("/bucket?confirmed", prefix="/ruled/", **change), 303)
            assert_rules_are_kept_and_described()

        # Turning the expiry off is no plain success, because the other rules still apply.
        turn_off = {"expire": "off", "expire-old": "off"}
        self.expect(self.user.post("/bucket", prefix="/ruled/", **turn_off), 409)
        assert_rules_are_kept_and_described()

        # The command describes them too.
        printed = self.cluster.run_larder("bucket", "ruled", "--expire", "off").stdout
        self.assertRegex(printed, "^expiry: off. The bucket's other lifecycle rules still apply. .*\n$")
        self.assertIn(dated_rule, printed)
