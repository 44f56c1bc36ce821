"""The console's procedure in larder-sso(7), run as written. tests/clients runs those for workloads.

blocks() returns the fenced blocks of a section of that page. follow() runs its commands against the test's
store and mock issuer, and compares their output with the page's.
"""
import contextlib
import html
import http.client
import re

import procedures
from console_user import User, text_of
from harness import SLOW
from http11 import TLS
from sso_page import HOST, PAGE, TEXT, SsoPageTest, blocks, end_sessions
from waiting import wait_for

CONSOLE = f"https://{HOST}:3080"


class Person(User):
    """Presses the button, signs in at the issuer as a member of `group`, and returns to the console."""

    def __init__(self, issuer, group):
        issuer.person["groups"] = [group]
        self.url = CONSOLE
        self.cookie = {}

        start_page = self.visit("POST", CONSOLE + "/sign-in/start", {"Origin": CONSOLE})
        # The page refreshes to the issuer's URL, and the issuer redirects back to the console.
        issuer_url = html.unescape(re.search(r"url=([^']*)'", start_page)[1])
        self.callback = issuer.authorize(issuer_url)
        self.landing_page = self.visit("GET", self.callback, self.cookie)

        # The console's forms need this token. A person who was refused has none.
        found = re.search(rb"name=token value=(\w+)", self.get("/keys").body)
        self.token = found[1].decode() if found else ""

    def visit(self, method, url, headers):
        """Keeps the cookies that the response sets, and returns its page."""
        connection = http.client.HTTPSConnection(HOST, 3080, timeout=120 * SLOW, context=TLS)
        with contextlib.closing(connection):
            connection.request(method, url.removeprefix(CONSOLE), headers=headers)
            response = connection.getresponse()
            cookies = response.headers.get_all("Set-Cookie", [])
            self.cookie = {"Cookie": "; ".join(cookie.split(";")[0] for cookie in cookies)}
            return response.read().decode()


class Page(SsoPageTest):
    def test_every_procedure_has_a_test(self):
        self.assertEqual(procedures.headings(PAGE), ["Sign in to the console", "Give a workload access"])

    def test_the_grants_for_workloads_keep_the_sign_in_to_the_console(self):
        self.follow(blocks("Sign in to the console"))
        before = self.config.read_text()
        publish_policy, _upload = blocks("Give a workload access")
        self.follow([publish_policy])

        for heading in "Jobs on GitHub", "Clients of Keycloak":
            grant, _fetch_token = blocks(heading)
            self.follow([grant])

        self.assertRegex(self.config.read_text(), rf"\A{re.escape(before)}(oidc-extra-issuer = .*\n){{2}}\Z")
        wait_for("the master knows the issuer",
                 lambda: self.store.admin("oidc").get("authorization_url"), ignoring=OSError)
        editor = Person(self.issuer, group="photo-editors")
        self.assertIn("photos", text_of(self.expect(editor.get("/keys"), 200)))

    def test_sign_in_to_the_console(self):
        self.follow(blocks("Sign in to the console"))
        wait_for("the master knows the issuer",
                 lambda: self.store.admin("oidc").get("authorization_url"), ignoring=OSError)

        # Only the groups that the page names can sign in, and only one of them administers the store.
        outsider = Person(self.issuer, group="readwrite")
        self.assertIn("Single sign-on failed", outsider.landing_page)
        editor = Person(self.issuer, group="photo-editors")
        admin = Person(self.issuer, group="storage-admins")

        # The manual gives the redirect URI that the console really uses. localize() puts the test's
        # addresses into TEXT, the manual's page.
        redirect_uri = editor.callback.partition("?")[0]
        self.assertIn(f"`{redirect_uri}`", self.localize(TEXT))

        # An editor can browse and upload.
        self.assertIn("photos", text_of(self.expect(editor.get("/keys"), 200)))
        self.assertLess(editor.upload("/photos/a", b"hello").status, 300)
        download = self.store.run_larder("get", "photos/a")
        self.assertEqual(download.stdout_bytes, b"hello")
        self.assertEqual(download.stderr, "")

        # Only an administrator gets the page "Overview".
        self.assertNotIn("Overview", text_of(editor.get("/")))
        self.assertIn("Overview", text_of(admin.get("/")))

        # The access log records the sign-in exactly as the manual shows it.
        search = """grep -ho 'signed-in [^"]*' /mnt/disk1/larder/access-log/* | sort -u"""
        shown = re.search("`(signed-in .*?)`", TEXT)[1] + "\n"
        wait_for("the access log names the person", lambda: self.shell(search).stdout == shown)

        # The manual's command that ends all sessions signs both people out.
        self.follow(end_sessions())
        self.assertNotIn("photos", text_of(editor.get("/keys")))
        self.assertNotIn("Overview", text_of(admin.get("/")))
