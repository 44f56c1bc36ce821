"""Chromium uses the console of `larder server` over TLS, under the store's name."""
import base64
import hashlib
import os
import types

from browser import Browser, BrowserCase
from command_runner import run_command
from supervised import ServerTest

ROOT_USER = "owner"
ROOT_PASSWORD = "for-this-test"


def key_pin(certificate):
    """Returns the hash by which Chromium can be told to accept only this certificate's public key."""
    pem = run_command("openssl", "x509", "-noout", "-pubkey", "-in", certificate).stdout
    base64_lines = pem.splitlines()[1:-1]  # These lie between the lines BEGIN and END.
    public_key = base64.b64decode("".join(base64_lines))
    return base64.b64encode(hashlib.sha256(public_key).digest()).decode()


class ConsoleWithTls(BrowserCase, ServerTest):
    @classmethod
    def setUpClass(cls):
        """Starts no browser yet, because its flags depend on the store."""

    def setUp(self):
        store = self.local_machine()
        self.store = store
        store.start("a", "--name", "store.example", "--buckets", "photos",
                    env=[f"LARDER_ROOT_USER={ROOT_USER}", f"LARDER_ROOT_PASSWORD={ROOT_PASSWORD}"])
        # local_machine() puts the console 11 ports above the master.
        self.console = types.SimpleNamespace(url=f"https://store.example:{store.port + 11}")

        self.browser = self.enterContext(Browser(
            str(store.root), f"--host-resolver-rules=MAP store.example {store.host}, MAP * ~NOTFOUND",
            "--ignore-certificate-errors-spki-list=" + key_pin(store.home / "security/server.pem")))

    def test_the_cookie_of_the_session_is_sent_only_over_tls(self):
        self.sign_in(ROOT_USER, ROOT_PASSWORD, then="Sign out")

        cookies = self.browser.do("goog/cdp/execute", cmd="Network.getCookies", params={})["cookies"]
        self.assertEqual({cookie["secure"] for cookie in cookies if cookie["httpOnly"]}, {True})

    def test_an_uploaded_file_is_downloaded_intact(self):
        browser = self.browser
        content = os.urandom(3 * 1024 * 1024)
        (self.store / "cat.bin").write_bytes(content)  # This is a local file beside the store's directory.
        self.sign_in(ROOT_USER, ROOT_PASSWORD, then="Sign out")

        browser.do("url", url=self.console.url + "/keys?prefix=/photos/")
        self.type("[type=file]", str(self.store / "cat.bin"))
        browser.until("the store has the object",
                      lambda: self.store.s3().get("/photos/cat.bin").body == content)

        browser.do("url", url=self.console.url + "/object?key=/photos/cat.bin")
        self.click("[href^='/download']")
        saved = browser.downloads / "cat.bin"
        browser.until("the download is complete", lambda: saved.exists() and saved.read_bytes() == content)
