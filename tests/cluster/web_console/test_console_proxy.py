"""`larder server` behind a reverse proxy: the console's host names, and the public S3 URL."""
import http.client
import re
import shutil
import types

from command_runner import run_command, run_larder
from console_user import User
from harness import BIN, Server, fetch, free_port
from supervised import ServerTest

# local_machine() puts these ports so far above the master's.
S3_PORT_OFFSET = 10
CONSOLE_PORT_OFFSET = 11
NGINX = """daemon off; master_process off; pid nginx.pid; events {}
http { access_log off; server { listen 127.0.0.1:%d;
    location / { proxy_set_header Host $http_host; proxy_pass %s; } } }
"""


def console_user(url, access_key=None, secret_key=None):
    """Returns a User of the console that `larder server` runs. A User needs only the console's URL."""
    return User(types.SimpleNamespace(url=url), access_key, secret_key)


class ProxyTest(ServerTest):
    """Each store has one disk, which is the directory "a"."""

    def test_only_given_names_are_accepted(self):
        store = self.local_machine(tls=False)  # The proxy is what provides TLS.
        store.start("a", "--name", "Store.Example,other.example")
        console_port = store.port + CONSOLE_PORT_OFFSET
        user = console_user(f"http://{store.host}:{console_port}")

        def repair(host, origin):
            """Presses the console's repair button, and returns the response's status and text."""
            connection = http.client.HTTPConnection(store.host, console_port, timeout=60)
            self.addCleanup(connection.close)
            connection.request("POST", "/repair", "token=" + user.token, {"Host": host, "Origin": origin})
            response = connection.getresponse()
            return response.status, response.read().decode()

        # A given name is accepted, whatever its case, last dot or port. The redirect 303 means success.
        for host in ("store.example", "STORE.example.:8443", "other.example"):
            for scheme in ("http://", "https://"):
                self.assertEqual(repair(host, origin=scheme + host), (303, ""))

        # A similar name is refused.
        for host in ("store.example.test", "a.store.example", "store"):
            status, text = repair(host, origin="http://" + host)
            self.assertEqual(status, 403)
            self.assertRegex(text, "^.*'larder server'.* --name HOST")

        # So is an origin that differs from the Host header.
        for host in ("store.example", "localhost"):
            status, text = repair(host, origin="https://other.example")
            self.assertEqual(status, 403)
            self.assertRegex(text, "^.*Host header")

        # The option takes a name, and no URL.
        refusal = store.run_larder("console", "--name", "https://a.example", exit_status=2)
        self.assertIn("without a scheme", refusal.stderr)

    def test_links_and_access_keys_have_the_public_url(self):
        store = self.local_machine()
        port = free_port()
        url = f"http://127.0.0.1:{port}"
        store.start("a", "--s3-url", url.upper() + "/")  # larder must normalize the case and the slash.

        # nginx forwards the public URL to the store's S3 endpoint.
        s3_url = f"https://{store.host}:{store.port + S3_PORT_OFFSET}"
        (store.root / "nginx.conf").write_text(NGINX % (port, s3_url))
        argv = [shutil.which("nginx") or "/usr/sbin/nginx", "-p", str(store.root), "-c", "nginx.conf",
                "-e", "stderr"]
        nginx = Server("nginx", argv, port, ready="/", log=store.root / "nginx.log").start()
        self.addCleanup(nginx.kill)

        # `larder key add` prints the public URL, on the store's machine and elsewhere.
        endpoint = f"S3 endpoint:  {url}\n"
        self.assertIn(endpoint, store.run_larder("key", "add", "owner", "--permissions", "keys").stdout)
        # The store restarts when it gets its first access key, and then prints its banner a second time.
        store.await_banner(count=2)
        self.expect(store.request("PUT", "/photos/a%20b", b"content"), 201)
        name, secret = store.account()
        env = {"LARDER_ACCESS_KEY": name, "LARDER_SECRET_KEY": secret,
               "LARDER_TLS_CA": store.settings["tls-ca"], "LARDER_CONFIG_DIR": ""}
        remote = run_larder("-m", f"{store.host}:{store.port}", "key", "add", "remote",
                            "--permissions", "read", env=env)
        self.assertIn(endpoint, remote.stdout)

        # The console shows it too.
        user = console_user(f"https://{store.host}:{store.port + CONSOLE_PORT_OFFSET}", name, secret)
        new_key_page = user.post("/add-access-key", name="web", permissions="read")
        self.assertIn(f">{url}</textarea>", new_key_page.body.decode())

        # Links from the command and from the console work through the proxy, but need their signature.
        page = user.post("/share", key="/photos/a b", seconds=3600).body.decode().replace("&#38;", "&")
        printed = store.run_larder("share", "s3://photos/a b").stdout
        for output in printed, page:
            link = re.search(re.escape(url) + r"/photos/[^\s<]*Signature[^\s<]*", output)[0]
            self.assertEqual(self.expect(fetch("GET", link), 200).body, b"content")
        self.expect(fetch("GET", url + "/photos/a%20b"), 403)

    def test_an_invalid_url_is_refused(self):
        for url, cause in (("s3.example", "no scheme"), ("https://a.example/s3", "path"),
                           ("ftp://a.example", "http or https")):
            refusal = run_command(BIN + "/larder-master", "--db", "/dev/null/index", "--s3-url", url,
                                  exit_status=2)
            self.assertRegex(refusal.stderr, "--s3-url: .*" + cause)
