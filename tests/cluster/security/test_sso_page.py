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
        self.url, self.cookie = CONSOLE, {}
        begun = self.visit("POST", CONSOLE + "/sign-in/start", {"Origin": CONSOLE})
        # The page refreshes to the issuer's URL, and the issuer redirects back to the console.
        self.callback = issuer.authorize(html.unescape(re.search(r"url=([^']*)'", begun)[1]))
        self.arrival = self.visit("GET", self.callback, self.cookie)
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

    def test_sign_in_to_the_console(self):
        self.follow(blocks("Sign in to the console"))
        wait_for("the master knows the issuer",
                 lambda: self.store.admin("oidc").get("authorization_url"), ignoring=OSError)

        # Only the groups that the page names can sign in, and only one of them administers the store.
        self.assertIn("Single sign-on failed", Person(self.issuer, "readwrite").arrival)
        editor, admin = (Person(self.issuer, group) for group in ("photo-editors", "storage-admins"))
        # The manual gives the redirect URI that the console really uses.
        self.assertIn("`%s`" % editor.callback.partition("?")[0], self.localize(TEXT))
        self.assertIn("photos", text_of(self.expect(editor.get("/keys"), 200)))
        self.assertLess(editor.upload("/photos/a", b"hello").status, 300)
        download = self.store.run_larder("get", "photos/a")
        self.assertEqual((download.stdout_bytes, download.stderr), (b"hello", ""))
        # Only an administrator gets the page "Overview".
        self.assertNotIn("Overview", text_of(editor.get("/")))
        self.assertIn("Overview", text_of(admin.get("/")))

        search = """grep -ho 'signed-in [^"]*' /mnt/disk1/larder/access-log/* | sort -u"""
        shown = re.search("`(signed-in .*?)`", TEXT)[1] + "\n"
        wait_for("the access log names the person", lambda: self.shell(search).stdout == shown)

        self.follow(end_sessions())
        self.assertNotIn("photos", text_of(editor.get("/keys")))
        self.assertNotIn("Overview", text_of(admin.get("/")))
