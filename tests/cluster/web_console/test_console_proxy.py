"""`larder server` behind a reverse proxy: the console's host names, and the public S3 URL."""
import http.client
import re
import shutil
import types

from command_runner import run_command, run_larder
from console_user import User
from harness import BIN, Server, fetch, free_port
from supervised import ServerTest

S3, CONSOLE = 10, 11  # local_machine() puts these ports so far above the master's.
NGINX = """daemon off; master_process off; pid nginx.pid; events {}
http { access_log off; server { listen 127.0.0.1:%d;
    location / { proxy_set_header Host $http_host; proxy_pass %s; } } }
"""


class ProxyTest(ServerTest):
    def test_only_given_names_are_accepted(self):
        store = self.local_machine(tls=False)  # The proxy is what provides TLS.
        # "a" is the directory of the store's only disk.
        store.start("a", "--name", "Store.Example,other.example")
        user = User(types.SimpleNamespace(url=f"http://{store.host}:{store.port + CONSOLE}"))

        def repair(host, origin):
            """Presses the console's repair button, and returns the response's status and text."""
            connection = http.client.HTTPConnection(store.host, store.port + CONSOLE, timeout=60)
            self.addCleanup(connection.close)
            connection.request("POST", "/repair", "token=" + user.token, {"Host": host, "Origin": origin})
            response = connection.getresponse()
            return f"{response.status} {response.read().decode()}"

        # A given name is accepted, whatever its case, last dot or port. The redirect 303 means success.
        for host in ("store.example", "STORE.example.:8443", "other.example"):
            for scheme in ("http://", "https://"):
                self.assertEqual(repair(host, scheme + host), "303 ")

        # A similar name is refused, and so is an origin that differs from the Host header.
        for host in ("store.example.test", "a.store.example", "store"):
            self.assertRegex(repair(host, "http://" + host), "^403 .*'larder server'.* --name HOST")
        for host in ("store.example", "localhost"):
            self.assertRegex(repair(host, "https://other.example"), "^403 .*Host header")

        refusal = store.run_larder("console", "--name", "https://a.example", exit_status=2)
        self.assertIn("without a scheme", refusal.stderr)

    def test_links_and_access_keys_have_the_public_url(self):
        store = self.local_machine()
        port = free_port()
        url = f"http://127.0.0.1:{port}"
        store.start("a", "--s3-url", url.upper() + "/")
        (store.root / "nginx.conf").write_text(NGINX % (port, f"https://{store.host}:{store.port + S3}"))
        argv = [shutil.which("nginx") or "/usr/sbin/nginx", "-p", str(store.root), "-c", "nginx.conf",
                "-e", "stderr"]
        nginx = Server("nginx", argv, port, "/", store.root / "nginx.log").start()
        self.addCleanup(nginx.kill)

        # `larder key add` prints the public URL, on the store's machine and elsewhere.
        endpoint = f"S3 endpoint:  {url}\n"
        self.assertIn(endpoint, store.run_larder("key", "add", "owner", "--permissions", "keys").stdout)
        # The store restarts when it gets its first access key, and then prints its banner a second time.
        store.await_banner(2)
        self.expect(store.request("PUT", "/photos/a%20b", b"content"), 201)
        name, secret = store.account()
        env = {"LARDER_ACCESS_KEY": name, "LARDER_SECRET_KEY": secret,
               "LARDER_TLS_CA": store.settings["tls-ca"], "LARDER_CONFIG_DIR": ""}
        remote = run_larder("-m", f"{store.host}:{store.port}", "key", "add", "remote",
                            "--permissions", "read", env=env)
        self.assertIn(endpoint, remote.stdout)

        # The console shows it too.
        user = User(types.SimpleNamespace(url=f"https://{store.host}:{store.port + CONSOLE}"), name, secret)
        self.assertIn(f"value='{url}'".encode(),
                      user.post("/add-access-key", name="web", permissions="read").body)

        # Links from the command and from the console work through the proxy.
        page = user.post("/share", key="/photos/a b", seconds=3600).body.decode().replace("&#38;", "&")
        for output in (store.run_larder("share", "s3://photos/a b").stdout, page):
            link = re.search(re.escape(url) + r"/photos/[^\s']*Signature[^\s']*", output)[0]
            self.assertEqual(self.expect(fetch("GET", link), 200).body, b"content")
        self.expect(fetch("GET", url + "/photos/a%20b"), 403)

    def test_an_invalid_url_is_refused(self):
        for url, cause in (("s3.example", "no scheme"), ("https://a.example/s3", "path"),
                           ("ftp://a.example", "http or https")):
            refusal = run_command(BIN + "/larder-master", "--db", "/dev/null/index", "--s3-url", url,
                                  exit_status=2)
            self.assertRegex(refusal.stderr, "--s3-url: .*" + cause)
