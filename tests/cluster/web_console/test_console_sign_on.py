"""Single sign-on in the console, with a mock issuer and the requests that a browser would send.

The issuer is the OpenID Connect provider. The console sends the browser there with a random `state`, and the
issuer sends it back to the console's callback with that state and a code. The master redeems the code for a
token. The token's groups "readwrite" and "readonly" grant the policies of those names, and "staff" makes an
administrator. The "key for tools" is a temporary access key that the page /my-key offers.
"""
import base64
import calendar
import html
import http.client
import re
import struct
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from urllib.parse import parse_qsl, urlencode, urlsplit

from access import Secret, file_with
from console import Console
from console_user import User, text_of
from harness import SLOW, Cluster, ClusterTest, Raw, fetch, free_port
from http11 import Answer
from issuer import Issuer, exchange
from masters import MastersTest
from s3 import endpoint_of, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters, basic
from sessions import Session, policy, statement
from shards import ShardsTest
from waiting import wait_for

SECRET = Secret().options
ACCOUNTS = file_with("%s %s keys\n" % ROOT)
BUTTON = "Sign in with single sign-on"
# A browser sends these headers when another site, such as the issuer, leads it to a page.
FROM_ISSUER = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "document"}
# These are the console's limits on sign-ins that wait for the master, and on one person's sessions.
SIGN_ONS_MAX, LOGINS_PER_PERSON = 8, 32


def store_options(*more):
    return with_endpoint("--overwrite", "--credentials", ACCOUNTS, *SECRET, *more,
                         volume_options=SECRET, volumes=1, subvolumes=1)


def issuer_options(issuer):
    return store_options(*issuer.options("--oidc-policies", "readwrite,readonly", "--oidc-admin", "staff"))


def query_of(url):
    return dict(parse_qsl(urlsplit(url).query))


def next_url(response):
    """Returns the URL to which a page forwards the browser."""
    return html.unescape(re.search(r"http-equiv=refresh content='0;url=([^']*)'", response.body.decode())[1])


def await_tokens_accepted(master, issuer, group):
    """Waits until the master has the issuer's keys, and exchanges a token of this group for a session."""
    port = endpoint_of(master).port
    wait_for("the master accepts tokens", lambda: exchange(port, issuer.token(groups=[group])).status == 200,
             every=0.1)


def send(console, method, target, headers):
    """Returns a response whose `cookies` map the name of each new cookie, without the port, to its header."""
    connection = http.client.HTTPConnection("127.0.0.1", console.port, timeout=120 * SLOW)
    try:
        connection.request(method, target, headers=headers)
        reply = connection.getresponse()
        response = Answer(reply.status, {name.lower(): value for name, value in reply.getheaders()},
                          reply.read())
    finally:
        connection.close()
    response.cookies = {line.split(f"-{console.port}=")[0]: line
                        for line in reply.headers.get_all("Set-Cookie", [])}
    return response


class Flow:
    """Presses the button, and signs in at the issuer. finish() returns to the console.

    `request` is the query for the issuer, and `result` is the query that the issuer sends to the callback.
    The keyword arguments of finish() change that result.
    """

    def __init__(self, console, issuer, origin=None, cookie="", page=""):
        origin = origin or console.url
        self.console, self.host = console, {"Host": urlsplit(origin).netloc}
        self.begun = send(console, "POST", "/sign-in/start?" + urlencode({"next": page}),
                          {**self.host, "Origin": origin, "Cookie": cookie})
        assert self.begun.status == 200, text_of(self.begun)
        self.cookie = self.begun.cookies["larder-sign-on"].split(";")[0]
        self.request = query_of(next_url(self.begun))
        self.result = query_of(issuer.authorize(next_url(self.begun)))

    def finish(self, headers=None, path=None, **changes):
        path = path or urlsplit(self.request["redirect_uri"]).path
        return send(self.console, "GET", path + "?" + urlencode({**self.result, **changes}),
                    {**self.host, **FROM_ISSUER, "Cookie": self.cookie, **(headers or {})})


class Person(User):
    """A user who has signed in through the issuer."""

    def __init__(self, console, issuer):
        self.sign_in = Flow(console, issuer).finish()
        assert self.sign_in.status == 200, text_of(self.sign_in)
        self.url = console.url
        self.cookie = {"Cookie": self.sign_in.cookies["larder-console"].split(";")[0]}
        self.token = re.search(rb"name=token value=(\w+)", self.get("/keys").body)[1].decode()

    def tools_key(self, port):
        """Returns an S3 client with the access key that the console offers for other tools."""
        fields = re.findall(r"readonly[^>]*value='([^']*)'", self.get("/my-key").body.decode())
        return Session(port, *map(html.unescape, fields[:3]))

    def share(self, key, seconds):
        page = self.post("/share", key=key, seconds=seconds).body.decode()
        return html.unescape(re.search(r"readonly[^>]*value='([^']*)'", page)[1])


class SignOnTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.issuer = Issuer()
        cls.addClassCleanup(cls.issuer.close)
        cls.cluster = Cluster(**issuer_options(cls.issuer))
        cls.s3 = endpoint_of(cls.cluster.master, account=ROOT)
        cls.s3.put("/team")
        cls.s3.put("/team/plan", b"text")
        cls.console = cls.enterClassContext(Console(cls.cluster, "--login", "--name", "store.test", *SECRET))
        await_tokens_accepted(cls.cluster.master, cls.issuer, "readonly")
        cls.console.wait_for_text(BUTTON)

    def setUp(self):
        self.become("ann", "readwrite")

    def become(self, name, *groups):
        """Chooses who signs in at the issuer next."""
        self.issuer.person = {"sub": "id-of-" + name, "preferred_username": name, "groups": groups}

    def person(self, name, *groups):
        self.become(name, *groups)
        return Person(self.console, self.issuer)

    def flow(self, origin=None):
        return Flow(self.console, self.issuer, origin)

    def assert_sign_in_refused(self, response, words, status=403):
        self.assertIn(words, text_of(self.expect(response, status)))
        self.assertIn(BUTTON, text_of(response))
        self.assertNotIn("larder-console", response.cookies)

    def test_the_steps_and_their_cookies(self):
        flow, other = self.flow(), self.flow()

        # Each sign-in has its own random values, and a short-lived cookie for the callback.
        self.assertEqual(flow.request["redirect_uri"], self.console.url + "/sign-in/callback")
        values = {each.request[name] for each in (flow, other)
                  for name in ("state", "nonce", "code_challenge")}
        self.assertEqual(len(values), 6)
        self.assertRegex(flow.begun.cookies["larder-sign-on"],
                         r"=\w{64}; Path=/sign-in/callback; Max-Age=600; HttpOnly; SameSite=Lax$")

        # The callback replaces that cookie with the session's cookie.
        done = self.expect(flow.finish({"Origin": "null"}), 200)
        self.assertEqual(next_url(done), "/keys")
        self.assertIn("Max-Age=0", done.cookies["larder-sign-on"])
        # A session lasts at most 12 hours, or 43,200 seconds.
        self.assertRegex(done.cookies["larder-console"], r"Max-Age=4\d{4}; HttpOnly; SameSite=Strict$")
        self.assertIn("form-action 'self';", done.headers["content-security-policy"])

        # The code is not logged, and works only once.
        self.assertNotIn(flow.result["code"], self.console.log_text() + self.cluster.master.log_text())
        self.assert_sign_in_refused(flow.finish(), "invalid_grant")

    def test_the_requested_page_follows(self):
        search = "/keys?prefix=/team/a%20b;c/&filter=x"
        too_long = "/object?" + "%20" * 999
        for requested, shown in (search, search), ("//other.test", "/keys"), (too_long, "/keys"):
            self.assertEqual(next_url(Flow(self.console, self.issuer, page=requested).finish()), shown)

    def test_only_the_browser_that_began_can_finish(self):
        flow, other = self.flow(), self.flow()
        redeemed = self.issuer.requests["/token"]
        name, value = flow.cookie.split("=")
        # The cookie's first 16 digits are the time at which the sign-in began.
        long_ago = struct.pack("=Q", int(time.time() - 601) * 1000).hex()

        # A wrong state, or a wrong or expired cookie, is refused before the code is redeemed.
        for state in (other.result["state"], "", "0" * 64, flow.result["state"] + "0", "\0"):
            self.assert_sign_in_refused(flow.finish(state=state), "state does not match")
        for cookie, words in (("", "no sign-in in progress"),
                              (f"{name}={'x' * 64}", "no sign-in in progress"),
                              (f"{other.cookie}; {flow.cookie}", "no sign-in in progress"),
                              (other.cookie, "state does not match"),
                              (f"{name}={long_ago}{value[16:]}", "more than 10 minutes"),
                              (f"{name}={'7' * 16}{value[16:]}", "state does not match")):
            response = flow.finish({"Cookie": cookie})
            self.assert_sign_in_refused(response, words)
            self.assertEqual(response.cookies, {})
        self.assertEqual(self.issuer.requests["/token"], redeemed)

        # Another sign-in's code is refused, and the real callback still succeeds.
        self.assert_sign_in_refused(self.flow().finish(code=other.result["code"]), "invalid_grant")
        self.expect(flow.finish(), 200)

    def test_other_sites_can_only_link_to_the_callback(self):
        for headers in ({"Origin": self.cluster.url}, FROM_ISSUER):
            response = self.expect(send(self.console, "POST", "/sign-in/start", headers), 403)
            self.assertEqual(response.cookies, {})
        for kind in ("image", "iframe", "empty"):
            self.assertIn("another site", text_of(self.flow().finish({"Sec-Fetch-Dest": kind})))

    def test_the_callback_of_minio(self):
        for path in ("/oauth_callback", "/oauth_callback/"):
            flow = self.flow()
            self.assert_sign_in_refused(flow.finish(path=path, state="0" * 64), "state does not match")
            self.assertIn("another site", text_of(flow.finish({"Sec-Fetch-Dest": "iframe"}, path)))
            self.assertIn("larder-console", flow.finish(path=path).cookies)

    def test_a_link_begins_no_sign_in(self):
        response = send(self.console, "GET", "/sign-in/callback?begin", FROM_ISSUER)
        self.assertIn(BUTTON, text_of(response))
        self.assertEqual(response.cookies, {})

    def test_the_issuer_must_ask_again_after_a_sign_out(self):
        self.assertNotIn("prompt", self.flow().request)
        ann = self.person("ann", "readwrite")

        # A sign-out leaves a cookie as a mark.
        for status in (303, 401):  # The second time, the login has already ended.
            response = send(self.console, "POST", "/sign-out?token=" + ann.token, ann.cookie)
            mark = self.expect(response, status).cookies["larder-signed-out"].split(";")[0]

        # The mark makes the issuer ask again, until a sign-in has succeeded.
        failed = Flow(self.console, self.issuer, cookie=mark)
        flow = Flow(self.console, self.issuer, cookie=f"{mark}; {mark}")
        self.assertEqual([failed.request["prompt"], flow.request["prompt"]], ["login", "login"])
        response = failed.finish({"Cookie": f"{mark}; {failed.cookie}"}, code="wrong")
        self.assertNotIn("larder-signed-out", self.expect(response, 403).cookies)
        response = flow.finish({"Cookie": f"{mark}; {flow.cookie}"})
        self.assertIn("Max-Age=0", response.cookies["larder-signed-out"])

    def test_refusals_are_shown_as_text(self):
        for code in ("", "x" * 9000, "a\0"):
            self.assert_sign_in_refused(self.flow().finish(code=code), "no code", 400)

        # The issuer's error is shown, but only if the state is right.
        self.issuer.person = None  # The issuer now denies every sign-in.
        response = self.flow().finish(error_description="Ask <b>Bob</b>")
        self.assert_sign_in_refused(response, "'access_denied': Ask <b>Bob</b>")
        self.assertNotIn("Bob", text_of(self.flow().finish(error_description="Bob", state="forged")))

        # So are groups that grant nothing.
        self.become("eve", "<i>visitors")
        self.assert_sign_in_refused(self.flow().finish(), "<i>visitors")

        # A token for another sign-in is refused.
        self.become("ann", "readwrite")
        self.addCleanup(self.issuer.id_claims.clear)
        self.issuer.id_claims["nonce"] = "another"
        self.assert_sign_in_refused(self.flow().finish(), "nonce")

    def test_daily_work(self):
        ann = self.person("<ann>", "readwrite")
        page = text_of(self.expect(ann.get("/keys?prefix=/team/"), 200))
        self.assertIn("<ann> Sign out", page)
        self.assertIn("plan", page)

        # She can create and configure a bucket, and watch it.
        self.expect(ann.post("/create-bucket", name="work"), 303)
        self.expect(ann.post("/bucket", prefix="/work/", versioning="on"), 303)
        self.assertIn("work", text_of(self.expect(ann.get("/buckets"), 200)))
        events = self.enterContext(Raw(self.console.port, 60)).send(
            b"GET /events?prefix=/work/ HTTP/1.1\r\nHost: localhost\r\nCookie: %s\r\n\r\n"
            % ann.cookie["Cookie"].encode())
        self.assertEqual(events.head()[0], 200)

        # She can upload, replace, preview and tag an object.
        large = b"old " * 600_000
        self.expect(ann.upload("/work/a.png", large), 201)
        self.expect(ann.upload("/work/a.png", b"new", "&replace"), 201)
        self.assertEqual(ann.get("/preview?key=/work/a.png").body, b"new")
        self.expect(ann.post("/tags", key="/work/a.png", name0="colour", value0="mauve"), 303)
        page = self.expect(ann.get("/object?key=/work/a.png"), 200).body.decode()
        self.assertIn("mauve", page)

        # She can restore and delete it.
        self.expect(ann.post(html.unescape(re.search(r"action='(/restore\?[^']*)'", page)[1])), 303)
        self.assertEqual(ann.get("/download?key=/work/a.png").body, large)
        self.expect(ann.post("/delete", key="/work/a.png"), 303)
        self.assertIn("a.png", text_of(self.expect(ann.get("/deleted?prefix=/work/"), 200)))

        # Signing out ends the session.
        self.expect(ann.post("/sign-out"), 303)
        self.expect(ann.get("/keys"), 401)

    def test_the_token_decides_the_permissions(self):
        reader, admin = self.person("rita", "readonly"), self.person("adam", "staff")
        self.assertEqual(reader.get("/download?key=/team/plan").body, b"text")
        self.expect(reader.upload("/team/new", b"x"), 403)
        self.assertEqual(next_url(admin.sign_in), "/")
        for person, is_admin in ((reader, False), (admin, True)):
            page = text_of(self.expect(person.get("/"), 200))
            self.assertEqual("Overview" in page, is_admin)
            self.assertNotIn("Access keys", page)
            self.expect(person.post("/scrub"), 303 if is_admin else 502)
            self.expect(person.get("/access-keys"), 403)
            self.expect(person.post("/add-access-key", name="mine", permissions="keys"), 403)
        self.expect(admin.post("/bucket", prefix="/team/", quota="1G"), 303)

    def test_an_admin_sees_the_progress_of_a_drain(self):
        admin, volume = self.person("adam", "staff"), self.cluster.volumes[0].address
        self.expect(admin.post("/drain", volume=volume), 303)
        self.addCleanup(admin.post, "/stop-drain", volume=volume)
        wait_for("the overview has the count",
                 lambda: "left on " + volume in text_of(admin.get("/")), every=0.1)

    def test_logins_and_links_end_with_the_session(self):
        ann = self.person("ann", "readwrite")
        self.assertNotIn("7 days", text_of(self.expect(ann.get("/object?key=/team/plan"), 200)))
        self.assertEqual(query_of(ann.share("/team/plan", 900))["X-Amz-Expires"], "900")
        # A link for seven days is shortened to the rest of the session's 12 hours.
        link = ann.share("/team/plan", 604800)
        self.assertIn(int(query_of(link)["X-Amz-Expires"]), range(40000, 43201))
        self.assertEqual(fetch("GET", link).body, b"text")

        # Ending all sessions ends the login and the link, but the person can sign in again.
        self.expect(fetch("POST", self.cluster.url + "/admin/end-sessions", b"", basic(ROOT)), 204)
        self.assertIn("no longer accepts your session", text_of(self.expect(ann.get("/keys"), 401)))
        self.assertIn("no longer signed in", text_of(self.expect(ann.get("/keys"), 401)))
        self.expect(fetch("GET", link), 400, 403)
        self.expect(self.person("ann", "readwrite").get("/keys"), 200)

    def test_the_key_for_tools_has_the_policies_but_is_no_admin(self):
        admin = self.person("adam", "staff", "readonly")
        key = admin.tools_key(self.s3.port)
        self.assertEqual(key.get("/team/plan").body, b"text")

        # The administrator may write in the console, but the access key for tools may only read.
        self.expect(admin.upload("/team/by-adam", b"x"), 201)
        for response in (key.put("/team/by-tool", b"x"), key.put("/adams"), key.get("/minio/admin/v3/info")):
            self.expect(response, 403)
        for path in ("/admin/volumes", "/team/plan"):
            self.expect(key.but(port=self.cluster.master.port).get(path), 401, 403)

        # The page reveals nothing of the console's own session, and the two sessions cannot be mixed.
        own = query_of(admin.share("/team/plan", 60))
        page = self.expect(admin.get("/my-key"), 200)
        self.assertEqual(page.headers["cache-control"], "no-store")
        for text in (own["X-Amz-Credential"].split("/")[0], own["X-Amz-Security-Token"]):
            self.assertNotIn(text, page.body.decode())
        self.expect(key.but(token=own["X-Amz-Security-Token"]).get("/team/plan"), 403)
        self.assertNotIn(key.secret, self.console.log_text() + self.cluster.master.log_text())

    def test_when_the_key_for_tools_ends(self):
        def expiry(token):
            """The second word of a decoded session token is the time at which it expires."""
            return int(base64.b64decode(token).split()[1])

        began = time.time()
        ann = self.person("ann", "readwrite")
        seconds = int(re.search(r"Max-Age=(\d+)", ann.sign_in.cookies["larder-console"])[1])
        login_ends = time.time() + seconds

        # The access key expires no later than the login, and the page says when.
        key = ann.tools_key(self.s3.port)
        page = text_of(ann.get("/my-key"))
        own = query_of(ann.share("/team/plan", 60))["X-Amz-Security-Token"]
        self.assertLessEqual(expiry(key.token), min(expiry(own), login_ends))
        shown = calendar.timegm(time.strptime(re.search(r"at (.{16}) UTC", page)[1], "%Y-%m-%d %H:%M"))
        self.assertAlmostEqual(shown, expiry(key.token), delta=60 + time.time() - began)

        # It survives a sign-out, but not the end of all sessions.
        self.assertIn("Signing out does not end this access key", page)
        self.expect(ann.post("/sign-out"), 303)
        self.expect(ann.get("/my-key"), 401)
        self.expect(key.get("/team/plan"), 200)
        self.expect(fetch("POST", self.cluster.url + "/admin/end-sessions", b"", basic(ROOT)), 204)
        self.expect(key.get("/team/plan"), 400, 403)
        self.expect(self.person("ann", "readwrite").tools_key(self.s3.port).get("/team/plan"), 200)

    def test_the_editor_warns_of_a_claim_that_users_may_change(self):
        root = User(self.console, *ROOT)
        for claim, warns in (("preferred_username", True), ("sub", False)):
            document = policy(statement("s3:GetObject", "arn:aws:s3:::team/${jwt:%s}/*" % claim))
            saved = self.expect(root.post("/policy", name=claim, document=document), 303)
            self.assertEqual("issuers" in text_of(root.get(saved.headers["location"])), warns)

    def test_who_gets_no_key_for_tools(self):
        for user, words in ((self.person("adam", "staff"), "need a policy"),
                            (User(self.console, *ROOT), "Only people who sign in with single sign-on")):
            page = self.expect(user.get("/my-key"), 404)
            self.assertIn(words, text_of(page))
            self.assertNotIn(b"readonly", page.body)

    def test_a_person_displaces_only_their_own_logins(self):
        other, first = self.person("rita", "readwrite"), self.person("ann", "readwrite")
        for _ in range(LOGINS_PER_PERSON):
            self.expect(self.flow().finish(), 200)
        self.expect(first.get("/keys"), 401)
        self.expect(other.get("/keys"), 200)

    def test_behind_a_proxy_with_tls(self):
        flow = self.flow("https://store.test:8443")
        self.assertEqual(flow.request["redirect_uri"], "https://store.test:8443/sign-in/callback")
        self.assertIn("; Secure", flow.begun.cookies["larder-sign-on"])
        self.assertIn("; Secure", self.expect(flow.finish(), 200).cookies["larder-console"])

    def console_with_redirect_uri(self, uri):
        options = self.issuer.options("--oidc-policies", "readwrite", "--oidc-redirect-uri", uri)
        store = self.new_cluster(**store_options(*options))
        await_tokens_accepted(store.master, self.issuer, "readwrite")
        return self.enterContext(Console(store, "--login", "--name", "store.test", *SECRET))

    def test_a_path_as_the_redirect_uri(self):
        console = self.console_with_redirect_uri("/oauth_callback")
        for origin in (console.url, "https://store.test"):
            flow = Flow(console, self.issuer, origin)
            self.assertEqual(flow.request["redirect_uri"], origin + "/oauth_callback")
            self.assertIn("larder-console", flow.finish().cookies)

    def test_a_url_as_the_redirect_uri(self):
        uri = "https://Store.test:8443/ui/oauth_callback/"
        console = self.console_with_redirect_uri(uri)
        flow = Flow(console, self.issuer, "https://store.test:8443")
        self.assertEqual(flow.request["redirect_uri"], uri)
        self.assertIn("; Secure", flow.finish().cookies["larder-console"])
        self.assert_sign_in_refused(send(console, "POST", "/sign-in/start", flow.host),
                                    "that port has no TLS", 502)

        # A sign-in that starts under another name is first sent to that URL, and begins there.
        elsewhere = send(console, "POST", "/sign-in/start", {})
        self.assertEqual((next_url(elsewhere), elsewhere.cookies), (uri + "?begin", {}))
        begun = send(console, "GET", "/ui/oauth_callback/?begin&state=chosen", {**flow.host, **FROM_ISSUER})
        self.assertRegex(begun.cookies["larder-sign-on"], "Path=/ui/oauth_callback;.*; Secure")
        self.assertNotIn("chosen", next_url(begun))

    def test_another_console_says_why_it_cannot_finish(self):
        """The callback reaches a different console than the one at which the sign-in began."""
        flow = self.flow()
        flow.console = self.enterContext(Console(self.cluster, "--login", *SECRET))
        flow.cookie = flow.cookie.replace(f"-{self.console.port}=", f"-{flow.console.port}=")
        self.assertIn("load balancer", text_of(self.expect(flow.finish(), 403)))

    def test_a_hanging_issuer_delays_nobody_else(self):
        ann = self.person("ann", "readwrite")
        flows = [self.flow() for _ in range(SIGN_ONS_MAX + 1)]

        with ThreadPoolExecutor(len(flows)) as pool:
            self.issuer.hang()
            try:
                waiting = as_completed([pool.submit(flow.finish) for flow in flows])
                self.assert_sign_in_refused(next(waiting).result(), "too many sign-ins", 503)
                self.expect(User(self.console, *ROOT).sign_in, 303)
                self.expect(ann.get("/keys"), 200)
            finally:
                self.issuer.resume()

    def test_an_unreachable_issuer(self):
        issuer = Issuer()
        issuer.close()
        console = self.enterContext(Console(self.new_cluster(**issuer_options(issuer)), "--login", *SECRET))
        console.wait_for_text(BUTTON)
        self.assert_sign_in_refused(send(console, "POST", "/sign-in/start", {}), "cannot use the issuer", 502)
        self.expect(User(console, *ROOT).sign_in, 303)

    def test_the_button_needs_an_issuer_a_client_and_the_cluster_secret(self):
        workloads = ["--oidc-issuer", self.issuer.url, "--oidc-ca", self.issuer.ca, "--oidc-audience", "jobs",
                     "--oidc-policies", "readonly"]
        plain, clientless = (self.new_cluster(**store_options(*more)) for more in ([], workloads))
        for store, options, words in ((self.cluster, [], "lacks the cluster secret"),
                                      (plain, SECRET, "no OpenID Connect issuer"),
                                      (clientless, SECRET, "no client ID")):
            with Console(store, "--login", *options) as console:
                self.assertNotIn(BUTTON, console.text())
                self.assertIn(words, text_of(self.expect(send(console, "POST", "/sign-in/start", {}), 404)))


class SeveralMastersTest:
    def assert_admin_can_work(self, store, master, keys):
        """An admin signs in at a console of `master`, and works with keys that other masters write."""
        self.issuer.person["groups"] = ["staff"]
        console = self.enterContext(Console(store, "-m", master.url, "--login", *SECRET))
        await_tokens_accepted(master, self.issuer, "readonly")

        admin = Person(console, self.issuer)
        self.assertIn("Overview", text_of(self.expect(admin.get("/"), 200)))
        self.expect(admin.post("/create-bucket", name="work"), 303)
        for key in keys:
            self.expect(admin.upload(key, b"text"), 201)
            self.assertEqual(admin.get("/download?key=" + key).body, b"text")
            self.assertEqual(fetch("GET", admin.share(key, 60)).body, b"text")

    def setUp(self):
        super().setUp()
        self.issuer = Issuer()
        self.addCleanup(self.issuer.close)


class FollowerTest(SeveralMastersTest, MastersTest):
    cluster_class = S3Masters

    def test_a_console_of_a_follower(self):
        options = {**issuer_options(self.issuer), "masters": 2}
        del options["master_options"][:2]  # Each master gets its own S3 port.
        store = self.new_masters(**options)
        self.assert_admin_can_work(store, store.only_follower(), ["/work/a"])


class ShardTest(SeveralMastersTest, ShardsTest):
    def test_a_console_of_the_second_shard(self):
        options = issuer_options(self.issuer)
        store = self.new_store(Guarded, **options)
        # The slice leaves out the first shard's --s3 and its port.
        store.join(["--s3", str(free_port()), *options["master_options"][2:]])
        keys = {store.owner(key): key for key in (f"/work/{number}" for number in range(30))}
        self.assertEqual(len(keys), 2)
        self.assert_admin_can_work(store, store.shards[1], keys.values())
