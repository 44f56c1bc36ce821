"""The console filters, sorts and creates folders, and shows the expiry that is in force."""
import html
import re
from urllib.parse import unquote

from console import Console
from console_user import User, text_of
from harness import ClusterTest
from s3 import endpoint_of, with_endpoint


def rule(name, body, status="Enabled"):
    return f"<Rule><ID>{name}</ID><Status>{status}</Status>{body}</Rule>"


class FolderTest(ClusterTest):
    OPTIONS = with_endpoint(volumes=1, subvolumes=1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.user = User(cls.enterClassContext(Console(cls.cluster)))
        cls.s3 = endpoint_of(cls.cluster.master)

    def pages(self, path):
        """Follows the links to further pages, and yields the names and the text of each page."""
        while path:
            response = self.expect(self.user.get(path), 200)
            markup = response.body.decode()
            keys = re.findall(r"<tr id='\w+:([^']*)'", markup)
            yield [unquote(key).split("/", 2)[2] for key in keys], text_of(response)
            found = re.search(r"rel=next href='([^']*)'", markup)
            path = found and html.unescape(found[1])

    def names(self, path):
        return [name for names, _ in self.pages(path) for name in names]

    def test_filter_and_order(self):
        sizes = {f"n{number:03}": 1 + number * 7 % 50 for number in range(230)}
        sizes |= {"Ärger <i>.TXT": 99, "sub/a.txt": 1}
        for name, size in sizes.items():
            self.expect(self.cluster.put("/mixed/" + name, "x" * size), 201)
        objects = sorted(set(sizes) - {"sub/a.txt"})
        folder = "/keys?prefix=/mixed/"

        # Sorting covers the whole folder, although a page has only 200 rows. A "-" reverses the order.
        self.assertEqual(self.names(folder + "&sort=-name"), ["sub/", *reversed(objects)])
        self.assertEqual(self.names(folder + "&sort=size"), [*sorted(objects, key=sizes.get), "sub/"])
        self.assertEqual(self.names(folder + "&sort=-size"),
                         [*sorted(objects, key=lambda name: -sizes[name]), "sub/"])
        self.assertEqual(self.names(folder + "&sort=time")[0], "n000")

        # The filter matches any part of a name, ignores case and outer spaces, and escapes markup.
        for typed, found in ((" äRGER <", objects[-1:]), (".txt", objects[-1:]), ("UB", ["sub/"]),
                             ("mixed", []), ("n", objects[:-1])):
            page = self.expect(self.user.post(folder, filter=typed), 303).headers["location"]
            self.assertEqual(self.names(page), found)
            self.assertNotIn(b"<i>", self.user.get(page).body)

        # The page would have these words if the console had sorted only a part of the folder.
        self.assertNotIn("covers only", text_of(self.user.get(folder + "&sort=size")))

    def test_a_large_folder_is_searched_completely(self):
        """The console lists 1,000 names at a time, so this folder needs three requests."""
        self.cluster.run_larder("bench", "--op", "put", "--prefix", "/large/", "-n", "2100", "--size", "1")
        keys = self.cluster.run_larder("ls", "/large/").stdout.split()
        pages = list(self.pages("/keys?prefix=/large/&filter=99"))
        self.assertCountEqual([name for names, _ in pages for name in names],
                              [key.split("/", 2)[2] for key in keys if "99" in key])

    def test_a_new_folder(self):
        self.expect(self.s3.put("/tree"), 200)
        self.expect(self.cluster.put("/tree/used/a", "x"), 201)

        # A new folder is an empty object whose key ends with a slash.
        created = self.expect(self.user.post("/new-folder", prefix="/tree/", name=" a b?/ "), 303)
        self.assertRegex(text_of(self.user.get(created.headers["location"])),
                         "The folder was created(?s:.*)No objects here")
        self.assertEqual(self.expect(self.s3.get("/tree/a b?/"), 200).body, b"")

        # Existing and invalid names are refused, and so is a form without its token.
        for name, status, cause in (("a b?", 409, "exists"), ("used", 409, "exists"), ("/", 400, "a name"),
                                    ("..", 400, "dots"), ("a/b", 400, "slash")):
            refused = self.expect(self.user.post("/new-folder", prefix="/tree/", name=name), status)
            self.assertIn(cause, text_of(refused))
        long = self.user.post("/new-folder", prefix="/tree/" + "x" * 500 + "/", name="x" * 1000)
        self.assertIn("too long", text_of(self.expect(long, 400)))
        self.expect(self.user.post("/new-folder", prefix="/", name="admin"), 400)
        self.expect(self.user.post("/new-folder", prefix="/tree/", name="c", token=""), 403)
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

        # No change in the console touches these rules, and the page describes those that are in force.
        before = stored()
        dated_rule = 'with the prefix "<i>" tagged "a"="b" from 2099-01-31 on.'
        for change, status in (({"versioning": "on"}, 303), ({"expire": "30"}, 303),
                               ({"expire-old": "5"}, 303), ({"expire": "off", "expire-old": "off"}, 409)):
            self.expect(self.user.post("/bucket", prefix="/ruled/", **change), status)
            self.assertEqual(stored()[:len(rules)], before)
            page = self.user.get("/bucket?prefix=/ruled/")
            for words in (dated_rule, "all old versions after 7 days, except for the newest 3.",
                          "rules in force: 2."):
                self.assertIn(words, text_of(page))
            # The page names neither the disabled rule nor larder's own rules, and no field suggests "off".
            self.assertNotRegex(text_of(page), 'rule "(paused|larder)')
            self.assertNotRegex(page.body, rb"name=expire[^>]*placeholder='off'")

        # The command describes them too.
        printed = self.cluster.run_larder("bucket", "ruled", "--expire", "off").stdout
        self.assertRegex(printed, "^expiry: off. The bucket's other lifecycle rules still apply. .*\n$")
        self.assertIn(dated_rule, printed)
