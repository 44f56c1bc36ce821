"""Single sign-on with a real OpenID provider, npm's oidc-provider, for people and for workloads.

The tests of people use Chromium, and those of workloads use boto3 and aws. The provider is at `localhost` and
the console is not, so the browser sees two sites.

In the console, "Sign out" shows that somebody is signed in, and only an administrator sees "Overview" and
"Repair now". element(), click() and type() wait for the element with a CSS selector. A sign-on ends when the
provider sends the browser to the console's callback URL, with a one-time code and the sign-on's state.
"""
import contextlib
import datetime
import json
import os
import pathlib
import re
import shutil
import sys
import tempfile
import unittest
import urllib.parse
from unittest import mock

from access import Secret, basic, file_with
from browser import ENTER, BrowserCase
from client_store import CA, VENV
from command_runner import ANY, FAILURE, run_command
from console import Console
from harness import ClusterTest, Server, fetch, free_port
from issuer import Issuer, exchange
from s3 import endpoint_of, with_endpoint
from sessions import FORM, policy, statement
from supervised import Machine
from waiting import wait_for

import boto3  # `client_store` puts it on the path.
import botocore.exceptions

PACKAGES = pathlib.Path(VENV).with_name("oidc-provider")
CLIENT_SECRET = "only+for/these:tests 100%"  # HTTP Basic authentication must encode it.
ROOT_USER = "root"
ROOT_PASSWORD = "only-for-these-tests"
# The store gives the group "photographers" the policy of that name, and makes "storage admins"
# administrators. The workload "reader" gets the policy readonly by its name, and "stranger" gets nothing.
GROUPS = {"ann": ["staff", "photographers"], "bob": ["storage admins"], "eve": ["staff", "readwrite"],
          "uploader": ["photographers"]}
PHOTOGRAPHERS = policy(statement(["s3:ListBucket", "s3:GetObject", "s3:PutObject"],
                                 ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"]))
PROXY_NAME = "console.test"
NGINX = """daemon off; master_process off; pid nginx.pid; events {}
http { access_log off; client_body_temp_path body; server {
    listen 127.0.0.1:%d ssl; ssl_certificate %s; ssl_certificate_key %s;
    location / { proxy_set_header Host $http_host; proxy_pass %s; } } }
"""
needs_provider = unittest.skipUnless((PACKAGES / "installed").exists(),
                                     "needs oidc-provider, which tools/deps.sh installs if it finds npm")


class Site(contextlib.ExitStack):
    """A provider, and a `larder server` that trusts it.

    The store has the objects /photos/cat.txt and /payroll/salaries.txt. `url` is the console's address, and
    `proxy_url` is its address behind a proxy that a test can start. With `has_redirect_uri`, every sign-on
    returns to the proxy's address.
    """

    def __init__(self, has_redirect_uri=False):
        super().__init__()
        self.has_redirect_uri = has_redirect_uri

    def __enter__(self):
        port = free_port()
        s3_port = port + 10
        console_port = port + 11
        host = "127.1.%d.%d" % divmod(port, 256)  # No other test has this address, so its ports are free.
        self.url = f"http://{host}:{console_port}"
        self.proxy_port = free_port()
        self.proxy_url = f"https://{PROXY_NAME}:{self.proxy_port}"

        with contextlib.ExitStack() as stack:
            self.store = Machine(["--listen", host, "--port", port, "--s3", s3_port,
                                  "--console", console_port])
            self.store.host = host
            self.redirect_uris = [url + "/sign-in/callback" for url in (self.url, self.proxy_url)]
            if self.has_redirect_uri:
                self.redirect_uris = [self.proxy_url + "/oauth_callback"]
                self.store.options += ["--oidc-redirect-uri", *self.redirect_uris]
            stack.callback(self.store.close)
            self._start_provider(stack)
            self._start_store()
            self.push(stack.pop_all())
        return self

    def _start_provider(self, stack):
        port = free_port()
        cert, key = CA.issue()
        settings = {"port": port, "cert": cert, "key": key, "secret": CLIENT_SECRET, "groups": GROUPS,
                    "redirectUris": self.redirect_uris,
                    "workloads": ["reader", "uploader", "stranger"]}
        argv = ["node", pathlib.Path(__file__).with_name("openid_provider.js"), json.dumps(settings)]
        self.provider = Server("oidc-provider", argv, port, "/jwks", self.store.root / "provider.log")
        self.provider.url = f"https://localhost:{port}"
        self.provider.environment = {"PATH": os.environ["PATH"], "NODE_PATH": PACKAGES / "node_modules"}
        stack.callback(self.provider.kill)
        self.provider.start()

    def _start_store(self):
        self.store.env = ["LARDER_ROOT_USER=" + ROOT_USER, "LARDER_ROOT_PASSWORD=" + ROOT_PASSWORD]
        self.store.options += [
            "--name", PROXY_NAME, "--buckets", "photos,payroll", "--oidc-issuer", self.provider.url,
            "--oidc-ca", CA.cert, "--oidc-client-id", "console",
            "--oidc-client-secret-file", file_with(CLIENT_SECRET + "\n"), "--oidc-audience", "urn:larder",
            "--oidc-policies", "photographers", "--oidc-admin", "storage admins",
            "--oidc-subject", "reader=readonly"]
        self.store.start("data")
        self.store.run_larder("key", "policy", "set", "photographers", "-", data=PHOTOGRAPHERS.encode())
        for key in "/photos/cat.txt", "/payroll/salaries.txt":
            response = self.request("PUT", key, b"content")
            assert response.status == 201, response

    def request(self, method, key, body=None):
        return fetch(method, self.store.url + key, body, basic(f"{ROOT_USER}:{ROOT_PASSWORD}"))

    def token(self, workload, audience="urn:larder"):
        """Returns an access token from the client credentials flow."""
        form = {"grant_type": "client_credentials", "resource": audience}
        client = basic(workload + ":" + urllib.parse.quote_plus(CLIENT_SECRET))
        response = fetch("POST", self.provider.url + "/token", urllib.parse.urlencode(form).encode(),
                         {**FORM, **client})
        assert response.status == 200, response
        return json.loads(response.body)["access_token"]


class SiteTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.site = cls.enterClassContext(Site())

    def _show_logs(self):
        if self._has_failed():
            print(self.site.store.logs(), self.site.provider.log_tail(), file=sys.stderr)


@needs_provider
class PeopleTest(SiteTest, BrowserCase):
    # Only the browser ignores certificates. The master verifies the provider's.
    BROWSER_FLAGS = ("--ignore-certificate-errors",
                     f"--host-resolver-rules=MAP localhost 127.0.0.1, MAP {PROXY_NAME} 127.0.0.1, "
                     "MAP * ~NOTFOUND, EXCLUDE 127.1.*")

    def setUp(self):
        self.console = self.site  # BrowserCase needs only its `url`.
        self.clear_cookies()

    def clear_cookies(self):
        self.browser.do("goog/cdp/execute", cmd="Network.clearBrowserCookies", params={})

    def open(self, url):
        self.browser.do("url", url=url)

    def page_text(self):
        return self.browser.value("document.body.innerText")

    def begin_sign_on(self, url=None):
        self.open(url or self.console.url)
        self.click("#sign-on")

    def enter_password(self, person):
        self.type("[name=login]", person)
        self.type("[name=password]", "any" + ENTER)

    def sign_on(self, person, then, url=None):
        """Signs on at the provider, and waits until the page has the text `then`."""
        self.begin_sign_on(url)
        self.enter_password(person)
        self.click("[value=consent] + button")
        self.browser.wait_for_text(then)

    def sign_out(self):
        self.click("header button")
        self.element("#sign-in")

    def pause_at_the_provider(self, person):
        """Signs on, but returns the callback's URL instead of following it.

        While the browser has the cookie "pause", the provider shows that URL as the link #back.
        """
        self.browser.do("goog/cdp/execute", cmd="Network.setCookie",
                        params={"url": self.site.provider.url, "name": "pause", "value": "1"})
        self.sign_on(person, then="Back to the console")
        return self.browser.value("back.href")

    def return_to(self, callback, then):
        """Follows a link from the provider's site."""
        self.element("#back")
        self.browser.value("back.href = " + json.dumps(callback))
        self.click("#back")
        self.browser.wait_for_text(then)

    def expect_signed_out(self):
        self.open(self.console.url + "/keys")
        self.element("#sign-in")

    def assert_can_upload(self, url, name):
        path = pathlib.Path(self.home, name)
        path.write_text("uploaded")
        self.open(url + "/keys?prefix=/photos/")
        self.browser.wait_for_text("cat.txt")
        self.element("body.uploads")  # The page's script sets this class when it is ready.
        self.type("#picker", str(path))
        self.browser.wait_for_text("1 uploaded")
        self.assertEqual(self.expect(self.site.request("GET", "/photos/" + name), 200).body, b"uploaded")

    def test_a_group_from_userinfo_gives_its_policy(self):
        self.sign_on("ann", then="Sign out")

        self.assertIn("ann", self.browser.value("document.querySelector('header').innerText"))
        self.assertIn("photos", self.page_text())
        self.assertNotIn("Overview", self.page_text())
        self.assert_can_upload(self.console.url, "dog.txt")

        # The policy does not cover the other bucket.
        self.open(self.console.url + "/keys?prefix=/payroll/")
        self.browser.wait_for_text("Sign out")
        self.assertNotIn("salaries", self.page_text())

    def test_ending_all_sessions_signs_a_person_out(self):
        self.sign_on("ann", then="Sign out")

        self.site.store.run_larder("key", "end-sessions")

        self.expect_signed_out()
        self.click("#sign-on")  # The provider still knows the person, so it shows no page.
        self.browser.wait_for_text("Sign out")

    def test_the_settings_for_aws_and_rclone_work_as_printed(self):
        self.sign_on("ann", then="Sign out")
        self.browser.choose("My access key")
        self.browser.wait_for_text("Your temporary access key")
        self.element("body.scripted")  # The page's script sets this class.
        pathlib.Path(self.home, "note").write_text("mine")

        # The store has no TLS, so a request for AWS's own endpoints would end at this unused proxy port.
        environment = {"PATH": VENV + "/bin:" + os.environ["PATH"], "HOME": self.home,
                       "AWS_EC2_METADATA_DISABLED": "true", "https_proxy": f"http://127.0.0.1:{free_port()}"}

        # Each copied script lists the bucket, and sets up the tool for an upload.
        upload_by_tool = {"aws": 'aws --endpoint-url "$AWS_ENDPOINT_URL" s3 cp --quiet note s3://photos/aws',
                          "rclone": "rclone copyto note larder:photos/rclone"}
        for tool, upload in upload_by_tool.items():
            # The copy button selects the script in the text area whose ID is the tool's name.
            self.click(f".copy:has(#{tool}) button")
            script = self.browser.value(f"{tool}.value.slice({tool}.selectionStart, {tool}.selectionEnd)")
            self.assertIn(self.site.store.settings["s3"], script)

            finished = run_command("sh", "-ec", f"{script}\n{upload}", env=environment, cwd=self.home)

            listed_buckets = [line.split()[-1] for line in finished.stdout.splitlines()]
            self.assertEqual(listed_buckets, ["photos"])
            self.assertEqual(self.site.request("GET", "/photos/" + tool).body, b"mine")

        # After signing out, going back does not show the secret key again.
        self.sign_out()
        self.browser.do("back")
        self.element("#sign-in")

    def test_the_group_in_oidc_admin_administers_the_store_but_not_its_access_keys(self):
        self.sign_on("bob", then="Repair now")

        self.open(self.console.url + "/keys?prefix=/payroll/")

        self.browser.wait_for_text("salaries.txt")
        self.assertNotIn("Access keys", self.page_text())

    def test_another_person_signs_in_after_a_sign_out(self):
        self.sign_on("bob", then="Repair now")
        self.sign_out()

        self.sign_on("ann", then="Sign out")
        self.assertNotIn("Overview", self.page_text())

        # Nobody has signed out since, so the provider shows no page at the next sign-on.
        self.site.store.run_larder("key", "end-sessions")
        self.begin_sign_on()
        self.browser.wait_for_text("Sign out")

    def test_a_person_without_a_grant_sees_the_claims(self):
        """The group `readwrite` has the name of a policy, but --oidc-policies does not list it."""
        refusal = "Single sign-on failed: the claim 'groups' (--oidc-claim) gives no valid policy"

        self.sign_on("eve", then=refusal)

        for detail in "from userinfo", "groups=['staff','readwrite']", "aud='console'":
            self.assertIn(detail, self.page_text())
        self.expect_signed_out()

    def test_a_person_who_cancels_at_the_provider_stays_signed_out(self):
        self.begin_sign_on()

        self.click("[href$=abort]")

        self.browser.wait_for_text("access_denied")
        self.expect_signed_out()

    def test_a_callback_with_a_wrong_state_is_refused(self):
        callback = self.pause_at_the_provider("ann")
        with_wrong_state = re.sub(r"state=\w+", "state=" + "0" * 64, callback)

        self.return_to(with_wrong_state, then="the state does not match")
        self.expect_signed_out()

        # The original callback still works, so only the state was wrong.
        self.open(callback)
        self.browser.wait_for_text("Sign out")

    def test_a_callback_from_another_browser_is_refused(self):
        callback = self.pause_at_the_provider("ann")
        self.clear_cookies()

        self.return_to(callback, then="no sign-in in progress")

        self.expect_signed_out()

    def test_a_replayed_code_is_refused(self):
        used_callback = self.pause_at_the_provider("ann")
        self.return_to(used_callback, then="Sign out")
        self.sign_out()

        self.open(used_callback)
        self.browser.wait_for_text("no sign-in in progress")

        # The provider refuses the used code even within a new sign-in, whose state is valid.
        self.begin_sign_on()
        self.enter_password("ann")
        self.element("#back")
        new_callback = self.browser.value("back.href")
        used_code = re.search(r"code=[^&]+", used_callback)[0]
        self.return_to(re.sub(r"code=[^&]+", used_code, new_callback), then="invalid_grant")
        self.expect_signed_out()

    def start_proxy(self):
        root = self.site.store.root
        port = self.site.proxy_port
        cert, key = CA.issue()
        (root / "nginx.conf").write_text(NGINX % (port, cert, key, self.console.url))
        argv = [shutil.which("nginx") or "/usr/sbin/nginx", "-p", root, "-c", "nginx.conf", "-e", "stderr"]
        proxy = Server("nginx", argv, port, "/console.css", root / "nginx.log")
        proxy.url = "https://" + proxy.address
        self.addCleanup(proxy.kill)
        proxy.start()

    def use_own_site(self, **options):
        """Replaces the shared provider and store for this test."""
        self.site = self.enterContext(Site(**options))
        self.console = self.site

    def test_a_sign_on_ends_at_the_redirect_uri_even_if_it_began_under_another_name(self):
        self.use_own_site(has_redirect_uri=True)
        self.start_proxy()

        self.sign_on("bob", then="Repair now")
        self.assertEqual(self.browser.value("location.origin"), self.site.proxy_url)

        # The sign-out counts under the first name too, so the provider lets another person sign on.
        self.sign_out()
        self.sign_on("ann", then="photos")

    def test_a_sign_on_works_behind_a_proxy_that_provides_tls(self):
        self.start_proxy()

        self.sign_on("ann", then="Sign out", url=self.site.proxy_url)

        self.assertEqual(self.browser.value("location.origin"), self.site.proxy_url)
        [cookie] = self.browser.do("goog/cdp/execute", cmd="Network.getCookies", params={})["cookies"]
        self.assertTrue(cookie["secure"])
        self.assertTrue(cookie["httpOnly"])
        self.assert_can_upload(self.site.proxy_url, "proxied.txt")

    def test_an_access_key_works_while_the_provider_is_down(self):
        self.use_own_site()
        self.site.provider.kill()
        self.site.store.restart("data")

        # The console and `larder status` name the provider that does not respond.
        self.begin_sign_on()
        self.browser.wait_for_text("Single sign-on failed")
        self.assertIn(self.site.provider.url, self.page_text())
        status = self.site.store.run_larder("status", exit_status=ANY)
        self.assertIn(self.site.provider.url, status.stdout)

        self.sign_in(ROOT_USER, ROOT_PASSWORD, then="Sign out")
        self.assert_can_upload(self.console.url, "with-a-key.txt")


class PlainHttpTest(BrowserCase):
    """Without TLS, a browser sends no Sec-Fetch headers to a name other than those of loopback."""
    BROWSER_FLAGS = (f"--host-resolver-rules=MAP {PROXY_NAME} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",)

    def test_a_sign_on_works_if_neither_the_issuer_nor_the_console_has_tls(self):
        issuer = Issuer(tls=False)  # This mock provider signs the browser on without a form.
        self.addCleanup(issuer.close)
        secret = Secret().options
        port = free_port()
        origin = f"http://{PROXY_NAME}:{port}"
        issuer.redirect_uri = origin + "/oauth_callback"
        store = self.new_cluster(**with_endpoint(
            "--credentials", file_with(f"{ROOT_USER} {ROOT_PASSWORD} keys\n"), *secret,
            *issuer.options("--oidc-policies", "readwrite", "--oidc-redirect-uri", issuer.redirect_uri),
            volume_options=secret, volumes=1, subvolumes=1))
        s3_port = endpoint_of(store.master).port
        wait_for("the master accepts tokens",
                 lambda: exchange(s3_port, issuer.token(groups=["readwrite"])).status == 200, every=0.1)

        console = self.enterContext(Console(store, "--login", "--name", PROXY_NAME, *secret, port=port))
        console.wait_for_text("single sign-on")

        # Signing in works from both addresses, and ends at the configured origin.
        for url in (origin, console.url):
            self.browser.do("url", url=url)
            self.click("#sign-on")
            self.click("header button")  # This button signs out, so it appears only after a sign-on.
            self.element("#sign-in")
            self.assertEqual(self.browser.value("location.origin"), origin)

        # After a sign-out, the issuer is told to ask for a login again.
        self.assertEqual([query.get("prompt") for query in issuer.authorizations], [None, "login"])


@needs_provider
class WorkloadTest(SiteTest):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.token_file = self.home / "token"
        # The store has no TLS, so a request for AWS's own endpoints would end at this unused proxy port.
        self.enterContext(mock.patch.dict(
            os.environ, clear=True, PATH=VENV + "/bin:" + os.environ["PATH"], HOME=str(self.home),
            AWS_EC2_METADATA_DISABLED="true", https_proxy=f"http://127.0.0.1:{free_port()}",
            AWS_WEB_IDENTITY_TOKEN_FILE=str(self.token_file), AWS_ENDPOINT_URL=self.site.store.settings["s3"],
            AWS_ROLE_ARN="arn:aws:iam::000000000000:role/larder"))

    def use_token_of(self, workload, **how):
        self.token_file.write_text(self.site.token(workload, **how) + "\n")

    def test_boto3_renews_its_key_with_the_new_token(self):
        self.use_token_of("reader")
        session = boto3.Session()
        s3 = session.client("s3")
        target = {"Bucket": "photos", "Key": "boto3"}
        self.assertEqual(s3.get_object(Bucket="payroll", Key="salaries.txt")["Body"].read(), b"content")
        readers_key = session.get_credentials().access_key

        # A new token has no effect while boto3 still uses the reader's access key.
        self.use_token_of("uploader")
        with self.assertRaisesRegex(botocore.exceptions.ClientError, "AccessDenied"):
            s3.put_object(**target, Body=b"value")

        # boto3 renews a key that has less than 15 of its 60 minutes left. It has two references to its clock.
        def later():
            return datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(minutes=46)

        with (mock.patch("botocore.credentials._local_now", later),
              mock.patch.object(session.get_credentials(), "_time_fetcher", later)):
            s3.put_object(**target, Body=b"value")

        # The new access key has only the uploader's policy.
        self.assertNotEqual(session.get_credentials().access_key, readers_key)
        self.assertEqual(s3.get_object(**target)["Body"].read(), b"value")
        with self.assertRaisesRegex(botocore.exceptions.ClientError, "AccessDenied"):
            s3.get_object(Bucket="payroll", Key="salaries.txt")

    def expire_the_cached_key(self):
        """Makes aws believe that its key has expired, and returns that key."""
        cache, = (self.home / ".aws/cli/cache").iterdir()
        cached = json.loads(cache.read_text())
        cached["Credentials"]["Expiration"] = datetime.datetime.now(datetime.timezone.utc).isoformat()
        cache.write_text(json.dumps(cached))
        return cached["Credentials"]["AccessKeyId"]

    def test_aws_renews_its_key_and_reads_a_new_token(self):
        upload = ["aws", "s3", "cp", "-", "s3://photos/aws"]
        self.use_token_of("reader")
        refusal = run_command(*upload, data="value", exit_status=FAILURE)
        self.assertIn("AccessDenied", refusal.stderr)

        # With the same token, aws gets another access key for the reader.
        first_key = self.expire_the_cached_key()
        download = run_command("aws", "s3", "cp", "s3://payroll/salaries.txt", "-")
        self.assertEqual(download.stdout, "content")
        second_key = self.expire_the_cached_key()
        self.assertNotEqual(second_key, first_key)

        # With a new token, the next access key may upload.
        self.use_token_of("uploader")
        run_command(*upload, data="value")
        self.assertEqual(self.expect(self.site.request("GET", "/photos/aws"), 200).body, b"value")

    def test_boto3_names_a_workload_that_has_no_grant(self):
        self.use_token_of("stranger")

        with self.assertRaisesRegex(botocore.exceptions.ClientError, "AccessDenied.*stranger"):
            boto3.Session().client("s3").list_buckets()

    def test_boto3_names_the_wrong_audience_of_a_token(self):
        self.use_token_of("reader", audience="urn:another")

        with self.assertRaisesRegex(botocore.exceptions.ClientError, "InvalidIdentityToken.*urn:another"):
            boto3.Session().client("s3").list_buckets()
