"""The metrics permission allows nothing else.

larder stores the permission as the prefix /admin/metrics, under which no object can exist.
"""

from access import basic, file_with
from command_runner import FAILURE, run_larder
from harness import ClusterTest, fetch
from supervised import ServerTest
from waiting import wait_for

# A line is "NAME SECRET PERMISSIONS [PREFIX]". "marked" has the stored form of the permission, whereas the
# "metrics" of "folder" is only a prefix.
LINES = """root pw admin
scraper pw Metrics
marked pw download /admin/metrics
both pw read,metrics /photos/
reader pw read
folder pw read metrics
limited pw admin /photos/
"""
READS_OF_PHOTOS = [("GET", "/photos/a"), ("GET", "/photos/?list"),
                   ("GET", "/admin/buckets/photos?versioning")]
WRITES = [("PUT", "/photos/b"), ("DELETE", "/photos/a")]
ADMINISTRATION = [("GET", "/admin/status"), ("GET", "/admin/keys"), ("GET", "/admin/accounts"),
                  ("POST", "/admin/repair")]
REQUESTS = READS_OF_PHOTOS + WRITES + ADMINISTRATION


def status(url, user, method, path):
    return fetch(method, url + path, b"x" if method == "PUT" else None, basic(user)).status


def allowed(url, user):
    """Returns those of REQUESTS that are not refused with 403."""
    return [request for request in REQUESTS if status(url, user, *request) != 403]


class CredentialsFile(ClusterTest):
    def start_store(self):
        cluster = self.new_cluster(volumes=1, master_options=["--credentials", file_with(LINES)])
        self.expect(cluster.request("PUT", "/photos/a", b"x", basic("root:pw")), 201)
        return cluster

    def test_the_metrics_need_the_permission_or_an_unlimited_administrator(self):
        cluster = self.start_store()

        for name in ("root", "scraper", "marked", "both"):
            self.assertEqual(status(cluster.url, name + ":pw", "GET", "/admin/metrics"), 200, name)
        for name in ("reader", "folder", "limited"):
            self.assertEqual(status(cluster.url, name + ":pw", "GET", "/admin/metrics"), 403, name)
        self.expect(fetch("GET", cluster.url + "/admin/metrics"), 401)

    def test_the_permission_allows_nothing_else(self):
        cluster = self.start_store()

        for user in ("scraper:pw", "marked:pw"):
            self.assertEqual(allowed(cluster.url, user), [])
            buckets = cluster.request("GET", "/admin/buckets/", None, basic(user))
            self.assertNotIn(b"photos", buckets.body)
        self.assertEqual(allowed(cluster.url, "both:pw"), READS_OF_PHOTOS)

    def test_the_command_adds_access_to_objects_only_with_an_explicit_prefix(self):
        path = file_with(LINES)

        def add(*args, **options):
            return run_larder("key", "add", "--file", path, *args, **options)

        for name in ("new", "anonymous"):
            addition = add(name, "--permissions", "metrics")
            self.assertRegex(addition.stdout, r"metrics\n +Prefixes: +\(no keys\)")

            refusal = add(name, "--update", "--permissions", "read", exit_status=FAILURE)
            self.assertIn("--prefix /", refusal.stderr)

        refusal = add("other", "--permissions", "metrics", "--bucket", "photos", exit_status=FAILURE)
        self.assertIn("takes no buckets", refusal.stderr)

        update = add("new", "--update", "--permissions", "metrics,read", "--prefix=/a/")
        self.assertIn("read,metrics", update.stdout)


class StoredKeys(ServerTest):
    def test_the_permission_is_stored_and_survives_a_rotation_and_a_restart(self):
        def add(name, *options):
            return name + ":" + store.run_larder("key", "add", name, "--json", *options).json()["secret_key"]

        def refusal_of_add(*args):
            return store.run_larder("key", "add", *args, exit_status=1).stderr

        def listed():
            """Returns the permissions and the prefixes of each access key."""
            return {key["access_key"]: (key["permissions"], key["prefixes"])
                    for key in store.run_larder("key", "list", "--json").json()}

        store = self.local_machine()
        (store / "secret").write_text("a cluster secret that is long enough\n")
        store.start("a", "--secret", "secret")
        self.expect(store.request("PUT", "/photos/a", b"x"), 201)

        reader = add("reader", "--permissions", "read")
        add("scraper", "--permissions", "metrics")
        both = add("both", "--permissions", "read,metrics")
        self.assertIn("takes no buckets", refusal_of_add("scraper", "--update", "--bucket", "photos"))
        self.assertIn("--prefix /", refusal_of_add("scraper", "--update", "--permissions", "read"))
        # The permission "ciphertext" includes "read".
        add("backup", "--permissions", "ciphertext,metrics", "--bucket", "photos")
        keys = listed()
        self.assertEqual(keys["backup"], (["read", "ciphertext", "metrics"], ["/photos/"]))
        self.assertEqual(keys["scraper"], (["metrics"], []))
        self.assertEqual(keys["both"], (["read", "metrics"], ["/"]))

        scraper = add("scraper", "--rotate")
        store.restart("a")
        wait_for("the stored access keys are known", lambda: "accounts" in store.admin("accounts"),
                 ignoring=OSError)

        self.assertEqual(listed(), keys)
        self.assertEqual(allowed(store.url, scraper), [])
        for user, expected in ((scraper, 200), (both, 200), (reader, 403)):
            self.assertEqual(status(store.url, user, "GET", "/admin/metrics"), expected)
