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
SIGN_ONS_MAX = 8
LOGINS_PER_PERSON = 32
SESSION_SECONDS = 12 * 3600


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
        self.console = console
        self.host = {"Host": urlsplit(origin).netloc}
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
        fields = re.findall(r"<textarea readonly[^>]*>([^<]*)<", self.get("/my-key").body.decode())
        return Session(port, *map(html.unescape, fields[:3]))

    def share(self, key, seconds):
        page = self.post("/share", key=key, seconds=seconds).body.decode()
        return html.unescape(re.search(r"<textarea readonly[^>]*>([^<]*)<", page)[1])


class SignOnTest(ClusterTest):
    """The store has the object /team/plan. Unless a test chooses otherwise, the person at the issuer is ann,
    who is in the group "readwrite"."""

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
        self.choose_next_person("ann", "readwrite")

    def choose_next_person(self, name, *groups):
        """Chooses who signs in at the issuer next."""
        self.issuer.person = {"sub": "id-of-" + name, "preferred_username": name, "groups": groups}

    def sign_in_as(self, name, *groups):
        self.choose_next_person(name, *groups)
        return Person(self.console, self.issuer)

    def begin_sign_in(self, origin=None):
        return Flow(self.console, self.issuer, origin)

    def assert_sign_in_refused(self, response, words, status=403):
        self.assertIn(words, text_of(self.expect(response, status)))
        self.assertIn(BUTTON, text_of(response))
        self.assertNotIn("larder-console", response.cookies)

    def end_all_sessions(self):
        response = fetch("POST", self.cluster.url + "/admin/end-sessions", b"", basic(ROOT))
        self.expect(response, 204)

    def test_each_sign_in_has_its_own_random_values(self):
        first = self.begin_sign_in()
        second = self.begin_sign_in()

        names = "state", "nonce", "code_challenge"
        values = [first.request[name] for name in names] + [second.request[name] for name in names]
        self.assertEqual(len(set(values)), len(values))

    def test_a_sign_in_begins_with_a_short_lived_cookie_for_the_callback(self):
        flow = self.begin_sign_in()

        self.assertEqual(flow.request["redirect_uri"], self.console.url + "/sign-in/callback")
        self.assertRegex(flow.begun.cookies["larder-sign-on"],
                         r"=\w{64}; Path=/sign-in/callback; Max-Age=600; HttpOnly; SameSite=Lax$")

    def test_the_callback_replaces_that_cookie_with_the_session_cookie(self):
        flow = self.begin_sign_in()

        response = flow.finish(headers={"Origin": "null"})

        self.expect(response, 200)
        self.assertEqual(next_url(response), "/keys")
        self.assertIn("Max-Age=0", response.cookies["larder-sign-on"])
        # A session lasts at most 12 hours, or 43,200 seconds.
        self.assertRegex(response.cookies["larder-console"], r"Max-Age=4\d{4}; HttpOnly; SameSite=Strict$")
        self.assertIn("form-action 'self';", response.headers["content-security-policy"])

    def test_the_code_is_not_logged_and_works_only_once(self):
        flow = self.begin_sign_in()
        self.expect(flow.finish(), 200)

        self.assertNotIn(flow.result["code"], self.console.log_text())
        self.assertNotIn(flow.result["code"], self.cluster.master.log_text())
        self.assert_sign_in_refused(flow.finish(), "invalid_grant")

    def test_the_requested_page_follows_the_sign_in(self):
        page = "/keys?prefix=/team/a%20b;c/&filter=x"
        flow = Flow(self.console, self.issuer, page=page)

        self.assertEqual(next_url(flow.finish()), page)

    def test_the_default_page_replaces_an_unusable_one(self):
        pages = {"another site": "//other.test", "too long": "/object?" + "%20" * 999}
        for name, page in pages.items():
            with self.subTest(name):
                flow = Flow(self.console, self.issuer, page=page)
                self.assertEqual(next_url(flow.finish()), "/keys")

    def test_a_wrong_state_is_refused_before_the_code_is_redeemed(self):
        flow = self.begin_sign_in()
        other = self.begin_sign_in()
        redeemed_before = self.issuer.requests["/token"]
        states = {
            "another sign-in's": other.result["state"],
            "empty": "",
            "zeros": "0" * 64,
            "one digit too long": flow.result["state"] + "0",
            "a NUL": "\0",
        }

        for name, state in states.items():
            with self.subTest(name):
                self.assert_sign_in_refused(flow.finish(state=state), "state does not match")

        self.assertEqual(self.issuer.requests["/token"], redeemed_before)
        self.expect(flow.finish(), 200)  # The refusals have not spoiled the real callback.

    def test_a_wrong_cookie_is_refused_before_the_code_is_redeemed(self):
        flow = self.begin_sign_in()
        other = self.begin_sign_in()
        redeemed_before = self.issuer.requests["/token"]
        cookie_name, value = flow.cookie.split("=")
        # The cookie's first 16 digits are the time at which the sign-in began. It is valid for 600 seconds.
        after_the_time = value[16:]
        long_ago = struct.pack("=Q", int(time.time() - 601) * 1000).hex()
        cookies_and_errors = {
            "no cookie": ("", "no sign-in in progress"),
            "not hexadecimal": (f"{cookie_name}={'x' * 64}", "no sign-in in progress"),
            "two cookies": (f"{other.cookie}; {flow.cookie}", "no sign-in in progress"),
            "another sign-in's": (other.cookie, "state does not match"),
            "expired": (f"{cookie_name}={long_ago}{after_the_time}", "more than 10 minutes"),
            "a time in the future": (f"{cookie_name}={'7' * 16}{after_the_time}", "state does not match"),
        }

        for name, (cookie, error) in cookies_and_errors.items():
            with self.subTest(name):
                response = flow.finish(headers={"Cookie": cookie})
                self.assert_sign_in_refused(response, error)
                self.assertEqual(response.cookies, {})

        self.assertEqual(self.issuer.requests["/token"], redeemed_before)
        self.expect(flow.finish(), 200)  # The refusals have not spoiled the real callback.

    def test_the_code_of_another_sign_in_is_refused(self):
        other = self.begin_sign_in()
        flow = self.begin_sign_in()

        response = flow.finish(code=other.result["code"])

        self.assert_sign_in_refused(response, "invalid_grant")

    def test_another_site_cannot_press_the_button(self):
        cases = {"another origin": {"Origin": self.cluster.url}, "a cross-site request": FROM_ISSUER}
        for name, headers in cases.items():
            with self.subTest(name):
                response = send(self.console, "POST", "/sign-in/start", headers)
                self.expect(response, 403)
                self.assertEqual(response.cookies, {})

    def test_another_site_cannot_embed_the_callback(self):
        for destination in ("image", "iframe", "empty"):
            with self.subTest(destination):
                response = self.begin_sign_in().finish(headers={"Sec-Fetch-Dest": destination})
                self.assertIn("another site", text_of(response))

    def test_minios_callback_path_works_and_has_the_same_checks(self):
        for path in ("/oauth_callback", "/oauth_callback/"):
            with self.subTest(path):
                flow = self.begin_sign_in()

                wrong_state = flow.finish(path=path, state="0" * 64)
                self.assert_sign_in_refused(wrong_state, "state does not match")

                embedded = flow.finish(path=path, headers={"Sec-Fetch-Dest": "iframe"})
                self.assertIn("another site", text_of(embedded))

                correct = flow.finish(path=path)
                self.assertIn("larder-console", correct.cookies)

    def test_a_link_begins_no_sign_in(self):
        response = send(self.console, "GET", "/sign-in/callback?begin", FROM_ISSUER)
        self.assertIn(BUTTON, text_of(response))
        self.assertEqual(response.cookies, {})

    def test_the_issuer_must_ask_again_after_a_sign_out(self):
        self.assertNotIn("prompt", self.begin_sign_in().request)
        ann = self.sign_in_as("ann", "readwrite")

        # A sign-out leaves a cookie as a mark.
        for status in (303, 401):  # The second time, the login has already ended.
            response = send(self.console, "POST", "/sign-out?token=" + ann.token, ann.cookie)
            mark = self.expect(response, status).cookies["larder-signed-out"].split(";")[0]

        # The mark makes the issuer ask again, until a sign-in has succeeded.
        failed = Flow(self.console, self.issuer, cookie=mark)
        self.assertEqual(failed.request["prompt"], "login")
        response = failed.finish(headers={"Cookie": f"{mark}; {failed.cookie}"}, code="wrong")
        self.expect(response, 403)
        self.assertNotIn("larder-signed-out", response.cookies)

        # The mark also counts if the browser sends it twice. The successful sign-in deletes it.
        flow = Flow(self.console, self.issuer, cookie=f"{mark}; {mark}")
        self.assertEqual(flow.request["prompt"], "login")
        response = flow.finish(headers={"Cookie": f"{mark}; {flow.cookie}"})
        self.assertIn("Max-Age=0", response.cookies["larder-signed-out"])

    def test_an_unusable_code_is_refused(self):
        codes = {"empty": "", "too long": "x" * 9000, "with a NUL": "a\0"}
        for name, code in codes.items():
            with self.subTest(name):
                response = self.begin_sign_in().finish(code=code)
                self.assert_sign_in_refused(response, "no code", status=400)

    def test_the_issuers_error_is_shown_as_text(self):
        self.issuer.person = None  # The issuer now denies every sign-in.

        response = self.begin_sign_in().finish(error_description="Ask <b>Bob</b>")

        self.assert_sign_in_refused(response, "'access_denied': Ask <b>Bob</b>")

    def test_an_error_with_a_wrong_state_is_not_shown(self):
        self.issuer.person = None  # The issuer now denies every sign-in.

        response = self.begin_sign_in().finish(error_description="Bob", state="forged")

        self.assertNotIn("Bob", text_of(response))

    def test_groups_that_grant_nothing_are_shown_as_text(self):
        self.choose_next_person("eve", "<i>visitors")

        response = self.begin_sign_in().finish()

        self.assert_sign_in_refused(response, "<i>visitors")

    def test_a_token_for_another_sign_in_is_refused(self):
        self.addCleanup(self.issuer.id_claims.clear)
        self.issuer.id_claims["nonce"] = "another"

        response = self.begin_sign_in().finish()

        self.assert_sign_in_refused(response, "nonce")

    def test_a_person_can_do_the_daily_work(self):
        ann = self.sign_in_as("<ann>", "readwrite")
        page = text_of(self.expect(ann.get("/keys?prefix=/team/"), 200))
        self.assertIn("<ann> Sign out", page)
        self.assertIn("plan", page)

        # She can create and configure a bucket, and watch it.
        self.expect(ann.post("/create-bucket", name="work"), 303)
        self.expect(ann.post("/bucket", prefix="/work/", versioning="on"), 303)
        self.assertIn("work", text_of(self.expect(ann.get("/buckets"), 200)))
        events = self.enterContext(Raw(self.console.port, timeout=60))
        events.send(b"GET /events?prefix=/work/ HTTP/1.1\r\nHost: localhost\r\nCookie: %s\r\n\r\n"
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
        restore_button = html.unescape(re.search(r"action='(/restore\?[^']*)'", page)[1])
        self.expect(ann.post(restore_button), 303)
        self.assertEqual(ann.get("/download?key=/work/a.png").body, large)
        self.expect(ann.post("/delete", key="/work/a.png"), 303)
        self.assertIn("a.png", text_of(self.expect(ann.get("/deleted?prefix=/work/"), 200)))

        # Signing out ends the session.
        self.expect(ann.post("/sign-out"), 303)
        self.expect(ann.get("/keys"), 401)

    def assert_cannot_manage_access_keys(self, person):
        self.assertNotIn("Access keys", text_of(person.get("/")))
        self.expect(person.get("/access-keys"), 403)
        self.expect(person.post("/add-access-key", name="mine", permissions="keys"), 403)

    def test_a_reader_may_only_read(self):
        reader = self.sign_in_as("rita", "readonly")

        self.assertEqual(reader.get("/download?key=/team/plan").body, b"text")
        self.expect(reader.upload("/team/new", b"x"), 403)

        start_page = self.expect(reader.get("/"), 200)
        self.assertNotIn("Overview", text_of(start_page))
        self.expect(reader.post("/scrub"), 403)
        self.assert_cannot_manage_access_keys(reader)

    def test_an_admin_may_manage_the_store_but_not_its_access_keys(self):
        admin = self.sign_in_as("adam", "staff")

        self.assertEqual(next_url(admin.sign_in), "/")
        start_page = self.expect(admin.get("/"), 200)
        self.assertIn("Overview", text_of(start_page))
        self.expect(admin.post("/scrub"), 303)
        self.expect(admin.post("/bucket", prefix="/team/", quota="1G"), 303)
        self.assert_cannot_manage_access_keys(admin)

    def test_an_admin_sees_the_progress_of_a_drain(self):
        admin = self.sign_in_as("adam", "staff")
        volume = self.cluster.volumes[0].address
        self.expect(admin.post("/drain?confirmed", volume=volume), 303)
        self.addCleanup(admin.post, "/stop-drain", volume=volume)
        wait_for("the overview has the count",
                 lambda: "left on " + volume in text_of(admin.get("/")), every=0.1)

    def test_a_shared_link_lasts_no_longer_than_the_session(self):
        ann = self.sign_in_as("ann", "readwrite")
        page = self.expect(ann.get("/object?key=/team/plan"), 200)
        self.assertNotIn("7 days", text_of(page))

        short_link = ann.share("/team/plan", seconds=900)
        self.assertEqual(query_of(short_link)["X-Amz-Expires"], "900")

        long_link = ann.share("/team/plan", seconds=7 * 24 * 3600)
        self.assertIn(int(query_of(long_link)["X-Amz-Expires"]), range(40000, SESSION_SECONDS + 1))

    def test_ending_all_sessions_ends_logins_and_links(self):
        ann = self.sign_in_as("ann", "readwrite")
        link = ann.share("/team/plan", seconds=7 * 24 * 3600)
        self.assertEqual(fetch("GET", link).body, b"text")

        self.end_all_sessions()

        # The console learns this from the first request, and then forgets the login.
        first_response = self.expect(ann.get("/keys"), 401)
        self.assertIn("no longer accepts your session", text_of(first_response))
        second_response = self.expect(ann.get("/keys"), 401)
        self.assertIn("no longer signed in", text_of(second_response))
        self.expect(fetch("GET", link), 400, 403)

        ann_again = self.sign_in_as("ann", "readwrite")
        self.expect(ann_again.get("/keys"), 200)

    def test_the_key_for_tools_has_the_policies_but_is_no_admin(self):
        admin = self.sign_in_as("adam", "staff", "readonly")
        key = admin.tools_key(self.s3.port)
        self.assertEqual(key.get("/team/plan").body, b"text")

        # The administrator may write in the console, but the access key for tools may only read.
        self.expect(admin.upload("/team/by-adam", b"x"), 201)
        self.expect(key.put("/team/by-tool", b"x"), 403)
        self.expect(key.put("/adams"), 403)
        self.expect(key.get("/minio/admin/v3/info"), 403)

        # The native API does not accept it at all.
        native = key.but(port=self.cluster.master.port)
        self.expect(native.get("/admin/volumes"), 401, 403)
        self.expect(native.get("/team/plan"), 401, 403)

    def test_the_key_for_tools_is_separate_from_the_consoles_session(self):
        admin = self.sign_in_as("adam", "staff", "readonly")
        key = admin.tools_key(self.s3.port)
        self.expect(key.get("/team/plan"), 200)
        # A shared link is signed with the console's own session.
        link = query_of(admin.share("/team/plan", seconds=60))
        console_access_key = link["X-Amz-Credential"].split("/")[0]
        console_token = link["X-Amz-Security-Token"]

        page = self.expect(admin.get("/my-key"), 200)

        self.assertEqual(page.headers["cache-control"], "no-store")
        self.assertNotIn(console_access_key, page.body.decode())
        self.assertNotIn(console_token, page.body.decode())
        self.expect(key.but(token=console_token).get("/team/plan"), 403)
        self.assertNotIn(key.secret, self.console.log_text() + self.cluster.master.log_text())

    def test_the_key_for_tools_expires_no_later_than_the_login(self):
        def expiry(token):
            """The second word of a decoded session token is the time at which it expires."""
            return int(base64.b64decode(token).split()[1])

        began = time.time()
        ann = self.sign_in_as("ann", "readwrite")
        seconds = int(re.search(r"Max-Age=(\d+)", ann.sign_in.cookies["larder-console"])[1])
        login_ends = time.time() + seconds

        key = ann.tools_key(self.s3.port)
        page = text_of(ann.get("/my-key"))

        console_token = query_of(ann.share("/team/plan", seconds=60))["X-Amz-Security-Token"]
        self.assertLessEqual(expiry(key.token), expiry(console_token))
        self.assertLessEqual(expiry(key.token), login_ends)

        # The page shows the expiry, to the minute.
        shown = calendar.timegm(time.strptime(re.search(r"at (.{16}) UTC", page)[1], "%Y-%m-%d %H:%M"))
        self.assertAlmostEqual(shown, expiry(key.token), delta=60 + time.time() - began)

    def test_the_key_for_tools_survives_a_sign_out_but_not_the_end_of_all_sessions(self):
        ann = self.sign_in_as("ann", "readwrite")
        key = ann.tools_key(self.s3.port)
        page = text_of(ann.get("/my-key"))
        self.assertIn("Signing out does not end this access key", page)
        self.expect(ann.post("/sign-out"), 303)
        self.expect(ann.get("/my-key"), 401)
        self.expect(key.get("/team/plan"), 200)

        self.end_all_sessions()
        self.expect(key.get("/team/plan"), 400, 403)

        new_key = self.sign_in_as("ann", "readwrite").tools_key(self.s3.port)
        self.expect(new_key.get("/team/plan"), 200)

    def page_after_saving_a_policy_with(self, claim):
        root = User(self.console, *ROOT)
        document = policy(statement("s3:GetObject", "arn:aws:s3:::team/${jwt:%s}/*" % claim))
        saved = self.expect(root.post("/policy", name=claim, document=document), 303)
        return text_of(root.get(saved.headers["location"]))

    def test_the_editor_warns_of_a_claim_that_users_may_change(self):
        word_of_the_warning = "issuers"
        self.assertIn(word_of_the_warning, self.page_after_saving_a_policy_with("preferred_username"))
        self.assertNotIn(word_of_the_warning, self.page_after_saving_a_policy_with("sub"))

    def assert_no_key_for_tools(self, user, reason):
        page = self.expect(user.get("/my-key"), 404)
        self.assertIn(reason, text_of(page))
        self.assertNotIn(b"readonly", page.body)  # An access key would be shown in read-only fields.

    def test_an_admin_without_a_policy_gets_no_key_for_tools(self):
        admin = self.sign_in_as("adam", "staff")
        self.assert_no_key_for_tools(admin, "need a policy")

    def test_an_admin_is_told_that_lasting_links_need_an_access_key(self):
        admin = self.sign_in_as("adam", "staff")

        refusal = self.expect(admin.post("/add-link", key="/team/plan", name="a", seconds=86400), 403)

        self.assertIn("Sign in with an access key", text_of(refusal))

    def test_a_user_with_an_access_key_gets_no_key_for_tools(self):
        root = User(self.console, *ROOT)
        self.assert_no_key_for_tools(root, "Only people who sign in with single sign-on")

    def test_a_person_displaces_only_their_own_logins(self):
        other = self.sign_in_as("rita", "readwrite")
        first = self.sign_in_as("ann", "readwrite")

        # These sign-ins are all ann's.
        for _ in range(LOGINS_PER_PERSON):
            self.expect(self.begin_sign_in().finish(), 200)
        self.expect(first.get("/keys"), 401)
        self.expect(other.get("/keys"), 200)

    def test_the_cookies_are_secure_behind_a_proxy_with_tls(self):
        flow = self.begin_sign_in("https://store.test:8443")
        self.assertEqual(flow.request["redirect_uri"], "https://store.test:8443/sign-in/callback")
        self.assertIn("; Secure", flow.begun.cookies["larder-sign-on"])
        self.assertIn("; Secure", self.expect(flow.finish(), 200).cookies["larder-console"])

    def console_with_redirect_uri(self, uri):
        options = self.issuer.options("--oidc-policies", "readwrite", "--oidc-redirect-uri", uri)
        store = self.new_cluster(**store_options(*options))
        await_tokens_accepted(store.master, self.issuer, "readwrite")
        return self.enterContext(Console(store, "--login", "--name", "store.test", *SECRET))

    def test_a_path_as_the_redirect_uri_follows_the_browsers_origin(self):
        console = self.console_with_redirect_uri("/oauth_callback")
        for origin in (console.url, "https://store.test"):
            flow = Flow(console, self.issuer, origin)
            self.assertEqual(flow.request["redirect_uri"], origin + "/oauth_callback")
            self.assertIn("larder-console", flow.finish().cookies)

    def test_a_url_as_the_redirect_uri_is_the_only_place_for_a_sign_in(self):
        uri = "https://Store.test:8443/ui/oauth_callback/"
        console = self.console_with_redirect_uri(uri)
        flow = Flow(console, self.issuer, "https://store.test:8443")
        self.assertEqual(flow.request["redirect_uri"], uri)
        self.assertIn("; Secure", flow.finish().cookies["larder-console"])

        # This request has the URL's host and port, but no Origin header that shows TLS.
        response = send(console, "POST", "/sign-in/start", flow.host)
        self.assert_sign_in_refused(response, "that port has no TLS", status=502)

        # A sign-in that starts under another name is first sent to that URL, and begins there.
        elsewhere = send(console, "POST", "/sign-in/start", {})
        self.assertEqual(next_url(elsewhere), uri + "?begin")
        self.assertEqual(elsewhere.cookies, {})

        begun = send(console, "GET", "/ui/oauth_callback/?begin&state=chosen", {**flow.host, **FROM_ISSUER})
        self.assertRegex(begun.cookies["larder-sign-on"], "Path=/ui/oauth_callback;.*; Secure")
        self.assertNotIn("chosen", next_url(begun))

    def test_another_console_says_why_it_cannot_finish(self):
        """The callback reaches a different console than the one at which the sign-in began."""
        flow = self.begin_sign_in()
        flow.console = self.enterContext(Console(self.cluster, "--login", *SECRET))
        flow.cookie = flow.cookie.replace(f"-{self.console.port}=", f"-{flow.console.port}=")
        self.assertIn("load balancer", text_of(self.expect(flow.finish(), 403)))

    def test_a_hanging_issuer_delays_nobody_else(self):
        ann = self.sign_in_as("ann", "readwrite")
        flows = [self.begin_sign_in() for _ in range(SIGN_ONS_MAX + 1)]

        with ThreadPoolExecutor(len(flows)) as pool:
            self.issuer.hang()
            try:
                waiting = as_completed([pool.submit(flow.finish) for flow in flows])
                # Only the sign-in that exceeds the limit gets a response while the issuer hangs.
                self.assert_sign_in_refused(next(waiting).result(), "too many sign-ins", status=503)

                self.expect(User(self.console, *ROOT).sign_in, 303)
                self.expect(ann.get("/keys"), 200)
            finally:
                self.issuer.resume()

    def test_an_access_key_still_signs_in_while_the_issuer_is_unreachable(self):
        issuer = Issuer()
        issuer.close()
        console = self.enterContext(Console(self.new_cluster(**issuer_options(issuer)), "--login", *SECRET))
        console.wait_for_text(BUTTON)
        self.assert_sign_in_refused(send(console, "POST", "/sign-in/start", {}), "cannot use the issuer", 502)
        self.expect(User(console, *ROOT).sign_in, 303)

    def assert_no_single_sign_on(self, console, reason):
        self.assertNotIn(BUTTON, console.text())
        response = send(console, "POST", "/sign-in/start", {})
        self.expect(response, 404)
        self.assertIn(reason, text_of(response))

    def test_the_button_needs_the_cluster_secret(self):
        with Console(self.cluster, "--login") as console:
            self.assert_no_single_sign_on(console, "lacks the cluster secret")

    def test_the_button_needs_an_issuer(self):
        store = self.new_cluster(**store_options())
        with Console(store, "--login", *SECRET) as console:
            self.assert_no_single_sign_on(console, "no OpenID Connect issuer")

    def test_the_button_needs_a_client_id(self):
        only_for_workloads = ["--oidc-issuer", self.issuer.url, "--oidc-ca", self.issuer.ca,
                              "--oidc-audience", "jobs", "--oidc-policies", "readonly"]
        store = self.new_cluster(**store_options(*only_for_workloads))
        with Console(store, "--login", *SECRET) as console:
            self.assert_no_single_sign_on(console, "no client ID")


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

    def test_an_admin_can_work_at_the_console_of_a_follower(self):
        options = {**issuer_options(self.issuer), "masters": 2}
        del options["master_options"][:2]  # Each master gets its own S3 port.
        store = self.new_masters(**options)
        self.assert_admin_can_work(store, store.only_follower(), ["/work/a"])


class ShardTest(SeveralMastersTest, ShardsTest):
    def test_an_admin_can_work_at_the_console_of_the_second_shard(self):
        options = issuer_options(self.issuer)
        store = self.new_store(Guarded, **options)
        # The slice leaves out the first shard's --s3 and its port.
        store.join(["--s3", str(free_port()), *options["master_options"][2:]])
        # This picks one key for each shard.
        keys = {store.owner(key): key for key in (f"/work/{number}" for number in range(30))}
        self.assertEqual(len(keys), 2)
        self.assert_admin_can_work(store, store.shards[1], keys.values())
