"""`larder server` behind a reverse proxy: the console's host names, and the public S3 URL."""
import http.client
import re
import shutil
import subprocess
import types

from console_user import User
from harness import BIN, Server, fetch, free_port
from supervised import ServerTest

NGINX = """daemon off; master_process off; pid nginx.pid; events {}
http { access_log off; server { listen 127.0.0.1:%d;
    location / { proxy_set_header Host $http_host; proxy_pass %s; } } }
"""


class ProxyTest(ServerTest):
    def test_only_given_names_are_accepted(self):
        store = self.local_machine(tls=False)  # The proxy is what provides TLS.
        store.start("a", "--name", "Store.Example,other.example")
        user = User(types.SimpleNamespace(url=f"http://{store.host}:{store.port + 11}"))

        def repair(host, origin):
            connection = http.client.HTTPConnection(store.host, store.port + 11, timeout=60)
            self.addCleanup(connection.close)
            connection.request("POST", "/repair", "token=" + user.token, {"Host": host, "Origin": origin})
            response = connection.getresponse()
            return f"{response.status} {response.read().decode()}"

        for host in ("store.example", "STORE.example.:8443", "other.example"):
            for scheme in ("http://", "https://"):
                self.assertEqual(repair(host, scheme + host), "303 ")
        for host in ("store.example.test", "a.store.example", "store"):
            self.assertRegex(repair(host, "http://" + host), "^403 .*'larder server'.* --name HOST")
        for host in ("store.example", "localhost"):
            self.assertRegex(repair(host, "https://other.example"), "^403 .*Host header")
        self.assertIn("without a scheme", store.larder("console", "--name", "https://a.example", status=2))

    def test_links_and_access_keys_have_the_public_url(self):
        store, port = self.local_machine(), free_port()
        url = f"http://127.0.0.1:{port}"
        store.start("a", "--s3-url", url.upper() + "/")
        (store.root / "nginx.conf").write_text(NGINX % (port, f"https://{store.host}:{store.port + 10}"))
        argv = [shutil.which("nginx") or "/usr/sbin/nginx", "-p", str(store.root), "-c", "nginx.conf",
                "-e", "stderr"]
        self.addCleanup(Server("nginx", argv, port, "/", store.root / "nginx.log").start().kill)
        endpoint = f"S3 endpoint:  {url}\n"
        self.assertIn(endpoint, store.larder("key", "add", "owner", "--permissions", "keys"))
        store.await_banner(2)
        self.expect(store.request("PUT", "/photos/a%20b", b"content"), 201)
        name, secret = store.account()
        remote = subprocess.run([BIN + "/larder", "-m", f"{store.host}:{store.port}", "key", "add", "remote",
                                 "--permissions", "read"], capture_output=True, text=True,
                                env={"LARDER_ACCESS_KEY": name, "LARDER_SECRET_KEY": secret,
                                     "LARDER_TLS_CA": store.settings["tls-ca"], "LARDER_CONFIG_DIR": ""})
        self.assertIn(endpoint, remote.stdout, remote)

        user = User(types.SimpleNamespace(url=f"https://{store.host}:{store.port + 11}"), name, secret)
        self.assertIn(f"value='{url}'".encode(),
                      user.post("/add-access-key", name="web", permissions="read").body)
        page = user.post("/share", key="/photos/a b", seconds=3600).body.decode().replace("&#38;", "&")
        for output in (store.larder("share", "s3://photos/a b"), page):
            link = re.search(re.escape(url) + r"/photos/[^\s']*Signature[^\s']*", output)[0]
            self.assertEqual(self.expect(fetch("GET", link), 200).body, b"content")
        self.expect(fetch("GET", url + "/photos/a%20b"), 403)

    def test_an_invalid_url_is_refused(self):
        for url, cause in (("s3.example", "no scheme"), ("https://a.example/s3", "path"),
                           ("ftp://a.example", "http or https")):
            done = subprocess.run([BIN + "/larder-master", "--db", "/dev/null/index", "--s3-url", url],
                                  capture_output=True, text=True)
            self.assertEqual(done.returncode, 2)
            self.assertRegex(done.stderr, "--s3-url: .*" + cause)
