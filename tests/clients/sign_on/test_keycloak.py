"""Single sign-on with a real Keycloak: its procedure in larder-sso(7), and a store with MinIO's variables.

A mapper is Keycloak's way to add a claim to a token. The claim "policy" names the larder policies that the
token's owner gets. follow() runs blocks of the manual and compares their output, and a Visitor acts as a
browser.
"""
import base64
import html
import json
import re
import shutil
from urllib.parse import urlencode

from client_store import VENV
from command_runner import run_command
from issuer import CLIENT_SECRET, DISCOVERY, assume, exchange
from keycloak import PASSWORD, Keycloak, client, mapper, person
from sessions import FORM, policy, statement
from sso_page import SsoPageTest, workload
from supervised import Endpoint
from visitor import Visitor

CONSOLE = "https://files.test"
S3_PORT, CONSOLE_LISTENER = 9000, "http://127.0.0.1:3080"  # These are the defaults of `larder server`.
READS = mapper("hardcoded-claim", {"claim.name": "policy", "claim.value": "readonly"})
REALM = {
    "groups": [{"name": "homes"}],
    "users": [person("ann", "homes"), person("bob", "homes"), person("eve")],
    "clients": [
        # This is the store's own client. It puts a person's groups into the claim "policy".
        client("files", mapper("group-membership", {"claim.name": "policy", "full.path": "false"}),
               redirectUris=[CONSOLE + "/oauth_callback"], directAccessGrantsEnabled=True),
        # This is the workload of the manual.
        client("uploader"),
        # Both clients claim the policy readonly, but only "mapped" has "files" in its audience.
        client("mapped", READS, mapper("audience", {"included.client.audience": "files"})),
        client("stranger", READS)]}
HOMES = policy(
    statement("s3:ListBucket", "arn:aws:s3:::homes",
              Condition={"StringLike": {"s3:prefix": "${jwt:preferred_username}/*"}}),
    statement(["s3:GetObject", "s3:PutObject"], "arn:aws:s3:::homes/${jwt:preferred_username}/*"))


def claims_of(token):
    return json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))


class RealKeycloak(SsoPageTest):
    def new_issuer(self):
        keycloak = Keycloak(self, REALM)
        # In the test's own network, Keycloak must listen only on loopback.
        listening = run_command("ss", "-Hlntu").stdout.splitlines()
        self.assertEqual({line.split()[4].rpartition(":")[0] for line in listening}, {"127.0.0.1"})
        return keycloak

    def localize(self, text):
        return super().localize(text).replace("ACCOUNT_ID", self.subject_of("uploader"))

    def subject_of(self, client_id):
        return claims_of(self.issuer.token(client_id))["sub"]

    def exchange_token(self, client_id, status):
        """Sends the client's token to the manual's store, and returns the body of the response."""
        form = {"Action": "AssumeRoleWithWebIdentity", "WebIdentityToken": self.issuer.token(client_id)}
        endpoint = Endpoint(self.store.settings["s3"], None)
        return self.patiently(lambda: endpoint.post("/", urlencode(form).encode(), FORM), status).body

    def check_the_manual(self):
        claims = claims_of(self.issuer.token("uploader"))
        self.assertEqual((claims["aud"], claims["azp"]), ("account", "uploader"))
        self.env.update(PATH=f"{VENV}/bin:{self.env['PATH']}", CURL_CA_BUNDLE=self.issuer.ca,
                        AWS_EC2_METADATA_DISABLED="true", TMPDIR=str(self.store.top))
        shutil.copy(self.store.home / "security/ca.pem", self.store.top)
        (self.store / "cat.jpg").write_text("meow")
        (self.store / "client-secret").write_text(CLIENT_SECRET + "\n")
        *setup, job, shown = workload("Clients of Keycloak")
        self.follow(setup)
        self.exchange_token("uploader", 200)
        self.follow([job, shown])
        self.assertEqual(self.store.run_larder("get", "photos/cat.jpg").stdout, "meow")
        self.assertIn(b"--oidc-party", self.exchange_token("stranger", 400))

    def check_an_audience_mapper(self):
        claims = claims_of(self.issuer.token("mapped"))
        self.assertEqual((sorted(claims["aud"]), claims["azp"]), (["account", "files"], "mapped"))
        options = ["--config", self.config, "--oidc-issuer", self.issuer.url, "--oidc-ca", self.issuer.ca,
                   "--oidc-client-id", "files", "--oidc-claim", "policy", "--oidc-policies", "readonly"]
        self.store.restart(*options)
        self.assertIn(b"--oidc-audience", self.exchange_token("mapped", 400))
        self.store.restart(*options, "--oidc-audience", "files")
        self.exchange_token("mapped", 200)
        self.exchange_token("stranger", 400)

    def start_with_minios_variables(self):
        self.store.stop()
        store = self.machine()
        openid = {"CONFIG_URL": self.issuer.url + DISCOVERY, "CLIENT_ID": "files",
                  "CLIENT_SECRET": CLIENT_SECRET, "REDIRECT_URI": CONSOLE + "/oauth_callback"}
        store.env = ["MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=" + PASSWORD, "LARDER_BUCKETS=homes",
                     *(f"MINIO_IDENTITY_OPENID_{name}={value}" for name, value in openid.items())]
        store.start("data", "--oidc-ca", self.issuer.ca, "--name", "files.test")
        store.run_larder("key", "policy", "set", "homes", "-", data=HOMES.encode())

    def check_access_tokens(self, port):
        for name, other in ("ann", "bob"), ("bob", "ann"):
            session = assume(port, self.issuer.token("files", user=name))
            self.expect(session.put(f"/homes/{name}/diary-of-{name}", b"text"), 200)
            self.expect(session.get("/homes", prefix=name + "/"), 200)
            self.expect(session.put(f"/homes/{other}/note", b"text"), 403)
            self.expect(session.get("/homes", prefix=other + "/"), 403)

        # eve is in no group, so she has no policy. The token of "stranger" is for another audience.
        self.expect(exchange(port, self.issuer.token("files", user="eve")), 403)
        self.expect(assume(port, self.issuer.token("mapped")).get("/homes/ann/diary-of-ann"), 200)
        self.expect(exchange(port, self.issuer.token("stranger")), 400)

    def check_the_console(self, url):
        browser = Visitor(CONSOLE, url, self.issuer.url)
        browser.sign_on()
        self.assertIn("Sign out", browser.submit("kc-form-login", username="ann", password=PASSWORD))
        self.assertNotIn("diary-of-bob", browser.open("/keys?prefix=/homes/bob/"))
        self.assertIn("diary-of-ann", browser.open("/keys?prefix=/homes/ann/"))

        # After a sign-out, Keycloak must ask again, so that another person can sign in.
        browser.sign_out()
        self.assertIn("re-authenticate", browser.sign_on())  # Keycloak still has its own session.
        self.assertIn("prompt=login", browser.url)
        browser.go(html.unescape(re.search(r"Restart login.*?href='(.*?)'", browser.page)[1]))
        self.assertIn("Sign out", browser.submit("kc-form-login", username="bob", password=PASSWORD))
        self.assertIn("diary-of-bob", browser.open("/keys?prefix=/homes/bob/"))

    def test_workloads_and_people(self):
        """These checks share one test, because Keycloak takes long to start."""
        for check in self.check_the_manual, self.check_an_audience_mapper:
            with self.subTest(check.__name__):
                check()
        self.start_with_minios_variables()
        with self.subTest("check_access_tokens"):
            self.check_access_tokens(S3_PORT)
        self.check_the_console(CONSOLE_LISTENER)
