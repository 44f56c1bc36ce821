"""In Chromium, a stored page cannot act with the permissions of the administrator who views it.

With ?relay, the master sends an object itself instead of redirecting to a volume. A stored page then has the
master's origin, for which the browser remembers the password. The master therefore sends a
Content-Security-Policy that sandboxes the page. A sandboxed page has the origin "null".
"""
import tempfile

from access import basic, file_with
from browser import Browser
from harness import ClusterTest, fetch
from s3 import endpoint_of, with_endpoint
from waiting import wait_for

ADMIN = "boss:a-long-password"
# The script tries to read a private object, write an object and drain a volume, and then reads public data.
PAGE = b"""<body><script>
const attempt = (...request) => fetch(...request).then(r => r.text(), () => 'refused');
(async () => {
  const withPassword = {credentials: 'include'};
  const secret = await attempt('/private/secret?relay', withPassword);
  await attempt('/private/planted', {...withPassword, method: 'PUT', body: 'x'});
  await attempt('/admin/drain', {...withPassword, method: 'POST', mode: 'no-cors', body: 'VOLUME'});
  document.body.innerText = `done; secret: ${secret}; data: ${await attempt('/public/data?relay')}`;
})();
</script>"""


class SandboxTest(ClusterTest):
    def setUp(self):
        credentials = file_with("boss a-long-password admin\nanonymous - read /public/\n")
        self.cluster = self.new_cluster(volumes=2, replicas=1, master_options=["--credentials", credentials])

    def put(self, key, body, content_type):
        self.expect(self.cluster.request("PUT", key, body, {**basic(ADMIN), "Content-Type": content_type}),
                    201)

    def test_pages_run_but_cannot_use_the_password(self):
        store = self.cluster
        page = PAGE.replace(b"VOLUME", store.volumes[0].url.encode())
        self.put("/private/secret", b"classified", "text/plain")
        self.put("/public/data", b"for everyone", "text/plain")
        self.put("/private/page", page, "text/html")
        self.put("/public/page", page, "text/html")

        # The browser now remembers the administrator's password.
        browser = self.enterContext(Browser(tempfile.mkdtemp(dir=store.dir)))
        url_with_password = store.url.replace("//", f"//{ADMIN}@")
        browser.do("url", url=url_with_password + "/private/secret?relay")
        browser.wait_for_text("classified")

        # The page's script runs, but can read only public data.
        for key in ("/private/page", "/public/page"):
            browser.do("url", url=store.url + key + "?relay")
            browser.wait_for_text("done")
            self.assertEqual(browser.value("document.body.innerText"),
                             "done; secret: refused; data: for everyone")

        # It has neither written an object nor drained a volume.
        self.expect(store.request("GET", "/private/planted", None, basic(ADMIN)), 404)
        volumes = self.expect(fetch("GET", store.url + "/admin/volumes", None, basic(ADMIN)), 200)
        self.assertNotRegex(volumes.body, rb'"draining": ?true|: ?"draining"')

    def test_a_post_is_accepted_only_from_the_masters_own_origin(self):
        def drain_from(origin):
            volume = self.cluster.volumes[0].url.encode()
            headers = {**basic(ADMIN), "Origin": origin}
            return fetch("POST", self.cluster.url + "/admin/drain", volume, headers)

        self.expect(drain_from("null"), 403)
        self.expect(drain_from("https://elsewhere.test"), 403)
        wait_for("the master's own origin is accepted", lambda: drain_from(self.cluster.url).status < 300)

    def test_only_media_is_relayed_without_a_sandbox(self):
        # Browsers use the last type in a list, and any "+xml" type can contain scripts.
        is_sandboxed_by_type = {"video/mp4": False, "application/pdf": False, "image/svg+xml": True,
                                "text/plain": True, "video/mp4, text/html": True, "video/x+xml": True}
        for number, (content_type, is_sandboxed) in enumerate(is_sandboxed_by_type.items()):
            with self.subTest(content_type):
                key = f"/public/{number}"
                self.put(key, b"x", content_type)

                response = self.expect(self.cluster.request("GET", key, query="relay"), 200)

                self.assertEqual(response.headers["x-content-type-options"], "nosniff")
                self.assertEqual("content-security-policy" in response.headers, is_sandboxed)


class OpenStoreTest(ClusterTest):
    def setUp(self):
        self.cluster = self.new_cluster(**with_endpoint(volumes=1, replicas=1))
        self.s3_url = f"http://127.0.0.1:{endpoint_of(self.cluster.master).port}"

    def put(self, key, body, content_type):
        self.expect(self.cluster.request("PUT", key, body, {"Content-Type": content_type}), 201)

    def test_pages_run_but_cannot_use_the_store(self):
        store = self.cluster
        self.put("/private/secret", b"classified", "text/plain")
        self.put("/public/data", b"classified too", "text/plain")
        self.put("/public/page", PAGE.replace(b"VOLUME", store.volumes[0].url.encode()), "text/html")
        browser = self.enterContext(Browser(tempfile.mkdtemp(dir=store.dir)))
        urls = {"relayed": store.url + "/public/page?relay", "S3": self.s3_url + "/public/page",
                "from a volume server": store.url + "/public/page"}

        for way, url in urls.items():
            with self.subTest(way):
                browser.do("url", url=url)
                browser.wait_for_text("done")
                self.assertEqual(browser.value("document.body.innerText"),
                                 "done; secret: refused; data: refused")
                self.assertEqual(browser.value("window.origin"), "null")
        self.expect(store.request("GET", "/private/planted"), 404)

    def test_a_page_can_load_a_script_that_has_no_type(self):
        self.put("/public/app.js", b"document.body.innerText = 'loaded'", "application/octet-stream")
        self.put("/public/page", b"<body><script src=app.js></script>", "text/html")
        browser = self.enterContext(Browser(tempfile.mkdtemp(dir=self.cluster.dir)))

        browser.do("url", url=self.s3_url + "/public/page")

        browser.wait_for_text("loaded")

    def test_the_type_that_is_sent_decides(self):
        self.put("/public/file", b"x", "application/pdf")
        is_sandboxed_by_url = {self.cluster.url + "/public/file": False, self.s3_url + "/public/file": False,
                               self.s3_url + "/public/file?response-content-type=text/html": True}

        for url, is_sandboxed in is_sandboxed_by_url.items():
            with self.subTest(url):
                response = self.expect(fetch("GET", url), 200)
                self.assertEqual("content-security-policy" in response.headers, is_sandboxed)
