"""In Chromium, a stored page cannot act with the password of the administrator who views it.

With ?relay, the master sends an object itself instead of redirecting to a volume. A stored page then has the
master's origin, for which the browser remembers the password. The master therefore sends a
Content-Security-Policy that sandboxes the page. A sandboxed page has the origin "null".
"""
import tempfile

from access import basic, file_with
from browser import Browser
from harness import ClusterTest, fetch
from waiting import wait_for

ADMIN = "boss:a-long-password"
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
        credentials = file_with("%s admin\nanonymous - read /public/\n" % ADMIN.replace(":", " "))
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
        browser.do("url", url=store.url.replace("//", "//%s@" % ADMIN) + "/private/secret?relay")
        browser.wait_for_text("classified")

        # The page's script runs, but can read only public data.
        for key in ("/private/page", "/public/page"):
            browser.do("url", url=store.url + key + "?relay")
            browser.wait_for_text("done")
            self.assertEqual(browser.value("document.body.innerText"),
                             "done; secret: refused; data: for everyone")

        # It has neither written an object nor drained a volume.
        self.expect(store.request("GET", "/private/planted", None, basic(ADMIN)), 404)
        self.assertNotRegex(fetch("GET", store.url + "/admin/volumes", None, basic(ADMIN)).body,
                            rb'"draining": ?true|: ?"draining"')

    def test_forged_posts_are_refused(self):
        url, volume = self.cluster.url + "/admin/drain", self.cluster.volumes[0].url.encode()
        for origin in ("null", "https://elsewhere.test"):
            self.expect(fetch("POST", url, volume, {**basic(ADMIN), "Origin": origin}), 403)

        own_origin = {**basic(ADMIN), "Origin": self.cluster.url}
        wait_for("the master's own origin is accepted",
                 lambda: fetch("POST", url, volume, own_origin).status < 300)

    def test_only_media_is_relayed_without_a_sandbox(self):
        # Browsers use the last type in a list, and any "+xml" type can contain scripts.
        types = {"video/mp4": False, "application/pdf": False, "image/svg+xml": True, "text/plain": True,
                 "video/mp4, text/html": True, "video/x+xml": True}
        for number, (content_type, sandboxed) in enumerate(types.items()):
            self.put("/public/%d" % number, b"x", content_type)
            headers = self.expect(self.cluster.request("GET", "/public/%d" % number, query="relay"),
                                  200).headers
            self.assertEqual(headers["x-content-type-options"], "nosniff")
            self.assertEqual("content-security-policy" in headers, sandboxed, content_type)
