"""The master accepts several volume URLs after one -v, and a URL without a port."""
from harness import ClusterTest


class UrlsTest(ClusterTest):
    def test_several_urls_may_follow_one_option(self):
        store = self.new_cluster(volumes=3, start=False)
        for volume in store.volumes:
            volume.start()
        urls = [volume.url for volume in store.volumes]
        store.master = store.new_master(volumes=[])  # The harness then adds no --volumes.
        # The list of URLs must end at the next option. "server" is the master's default command.
        store.master.argv += ["-v", *urls, "--grace", "1s", "server"]

        store.start_master()

        self.assertEqual(len(store.admin("/admin/volumes")["volumes"]), 3)
        self.expect(store.put("/k", "v"), 201)

    def test_a_url_has_a_default_port(self):
        """The URL is a valid name of an unknown volume (404), but a bare host is invalid (400). Draining only
        looks the name up, so nothing connects to port 80."""
        store = self.new_cluster(volumes=1)
        self.expect(store.request("POST", "/admin/drain", b"http://127.0.0.1"), 404)
        self.expect(store.request("POST", "/admin/drain", b"127.0.0.1"), 400)
