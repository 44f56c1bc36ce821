"""The metrics permission allows nothing else, and earlier releases can share a store with it."""
import json
import subprocess

from access import basic, file_with
from harness import BIN, ClusterTest, build_release, fetch
from supervised import ServerTest

LINES = """root pw admin
scraper pw Metrics
marked pw download /admin/metrics
both pw read,metrics /photos/
reader pw read
folder pw read metrics
limited pw admin /photos/
"""
REQUESTS = (("GET", "/photos/a"), ("GET", "/photos/?list"), ("PUT", "/photos/b"), ("DELETE", "/photos/a"),
            ("GET", "/admin/status"), ("GET", "/admin/keys"), ("GET", "/admin/accounts"),
            ("POST", "/admin/repair"), ("GET", "/admin/buckets/photos?versioning"))


def status(url, user, method, path):
    return fetch(method, url + path, b"x" if method == "PUT" else None, basic(user)).status


def allowed(url, user):
    return [request for request in REQUESTS if status(url, user, *request) != 403]


class CredentialsFile(ClusterTest):
    def test_what_each_line_allows(self):
        path = file_with(LINES)
        c = self.new_cluster(volumes=1, master_options=["--credentials", path])
        self.expect(c.request("PUT", "/photos/a", b"x", basic("root:pw")), 201)
        for name, expected in {"root": 200, "scraper": 200, "marked": 200, "both": 200, "reader": 403,
                               "folder": 403, "limited": 403}.items():
            self.assertEqual(status(c.url, name + ":pw", "GET", "/admin/metrics"), expected, name)
        self.expect(fetch("GET", c.url + "/admin/metrics"), 401)
        for user in ("scraper:pw", "marked:pw"):
            self.assertEqual(allowed(c.url, user), [])
            self.assertNotIn(b"photos", c.request("GET", "/admin/buckets/", None, basic(user)).body)
        self.assertEqual(allowed(c.url, "both:pw"), [*REQUESTS[:2], REQUESTS[-1]])

        def add(*args):
            return subprocess.run([BIN + "/larder", "key", "add", "--file", path, *args], text=True,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout
        for name in ("new", "anonymous"):
            self.assertRegex(add(name, "--permissions", "metrics"), r"metrics\n +Prefixes: +\(no keys\)")
            self.assertIn("--prefix /", add(name, "--update", "--permissions", "read"))
        self.assertIn("takes no buckets", add("other", "--permissions", "metrics", "--bucket", "photos"))
        self.assertIn("read,metrics", add("new", "--update", "--permissions", "metrics,read", "--prefix=/a/"))


class StoredKeys(ServerTest):
    def test_an_upgrade_and_a_return(self):
        def add(name, *options):
            output = store.larder("key", "add", name, "--json", *options)
            return name + ":" + json.loads(output.splitlines()[0])["secret_key"]

        def listed():
            return {key["access_key"]: (key["permissions"], key["prefixes"])
                    for key in json.loads(store.larder("key", "list", "--json"))}

        def restart(program):
            store.program = program
            store.restart("a")
            store.until("the stored access keys are known", lambda: "accounts" in store.admin("accounts"))

        store = self.local_machine()
        current, earlier = store.program, build_release("86706ca") + "/larder"
        store.program = earlier
        (store / "secret").write_text("a cluster secret that is long enough\n")
        store.start("a", "--secret", "secret")
        self.expect(store.request("PUT", "/photos/a", b"x"), 201)
        reader = add("reader", "--permissions", "read")
        self.assertIn("upgrade all masters",
                      store.larder("key", "add", "scraper", "--permissions", "metrics", status=1))

        restart(current)
        scraper = add("scraper", "--permissions", "metrics")
        both = add("both", "--permissions", "read,metrics")
        self.assertIn("takes no buckets",
                      store.larder("key", "add", "scraper", "--update", "--bucket", "photos", status=1))
        self.assertIn("--prefix /",
                      store.larder("key", "add", "scraper", "--update", "--permissions", "read", status=1))
        backup = add("backup", "--permissions", "ciphertext,metrics", "--bucket", "photos")
        keys = listed()
        self.assertEqual(keys["backup"], (["read", "ciphertext", "metrics"], ["/photos/"]))
        self.assertEqual((keys["scraper"], keys["both"]), ((["metrics"], []), (["read", "metrics"], ["/"])))
        earlier_list = [earlier, "--store", store.home, "key", "list"]
        self.assertIn(b"scraper", subprocess.check_output(earlier_list))

        restart(earlier)
        self.assertEqual(allowed(store.url, scraper), [])
        self.assertEqual(allowed(store.url, both), allowed(store.url, reader))
        self.assertEqual(status(store.url, reader, "GET", "/photos/?list"), 200)
        self.assertEqual(allowed(store.url, backup), allowed(store.url, reader))
        add("backup", "--rotate")
        scraper = add("scraper", "--rotate")

        restart(current)
        self.assertEqual(listed(), keys)
        self.assertEqual(allowed(store.url, scraper), [])
        for user, expected in ((scraper, 200), (both, 200), (reader, 403)):
            self.assertEqual(status(store.url, user, "GET", "/admin/metrics"), expected)
