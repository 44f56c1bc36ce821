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
# These are the defaults of `larder server`.
S3_PORT = 9000
CONSOLE_LISTENER = "http://127.0.0.1:3080"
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
    """Returns the payload of a JSON Web Token."""
    _header, payload, _signature = token.split(".")
    return json.loads(base64.urlsafe_b64decode(payload + "=="))


class RealKeycloak(SsoPageTest):
    def new_issuer(self):
        keycloak = Keycloak(self, REALM)
        # In the test's own network, Keycloak must listen only on loopback.
        sockets = run_command("ss", "-Hlntu").stdout.splitlines()
        local_addresses = [line.split()[4] for line in sockets]
        hosts = {address.rpartition(":")[0] for address in local_addresses}
        self.assertEqual(hosts, {"127.0.0.1"})
        return keycloak

    def localize(self, text):
        """follow() calls this to replace the manual's placeholders."""
        return super().localize(text).replace("ACCOUNT_ID", self.subject_of("uploader"))

    def subject_of(self, client_id):
        return claims_of(self.issuer.token(client_id))["sub"]

    def exchange_token(self, client_id, status):
        """Sends the client's token to the manual's store, and returns the body of the response."""
        form = {"Action": "AssumeRoleWithWebIdentity", "WebIdentityToken": self.issuer.token(client_id)}
        endpoint = Endpoint(self.store.settings["s3"], None)
        return self.patiently(lambda: endpoint.post("/", urlencode(form).encode(), FORM), status).body

    def check_the_manual(self):
        """The manual's procedure gives the client "uploader" access, and no other client."""
        # By default, only the claim "azp" (authorized party) names the client.
        claims = claims_of(self.issuer.token("uploader"))
        self.assertEqual(claims["aud"], "account")
        self.assertEqual(claims["azp"], "uploader")

        # The manual's commands need these variables and files.
        self.env.update(PATH=f"{VENV}/bin:{self.env['PATH']}", CURL_CA_BUNDLE=self.issuer.ca,
                        AWS_EC2_METADATA_DISABLED="true", TMPDIR=str(self.store.top))
        shutil.copy(self.store.home / "security/ca.pem", self.store.top)
        (self.store / "cat.jpg").write_text("meow")
        (self.store / "client-secret").write_text(CLIENT_SECRET + "\n")

        *setup, upload_job, expected_output = workload("Clients of Keycloak")
        self.follow(setup)
        self.exchange_token("uploader", status=200)
        self.follow([upload_job, expected_output])
        self.assertEqual(self.store.run_larder("get", "photos/cat.jpg").stdout, "meow")

        refusal = self.exchange_token("stranger", status=400)
        self.assertIn(b"--oidc-party", refusal)

    def check_an_audience_mapper(self):
        """Another client's token for the audience "files" is accepted only with --oidc-audience."""
        claims = claims_of(self.issuer.token("mapped"))
        self.assertCountEqual(claims["aud"], ["account", "files"])
        self.assertEqual(claims["azp"], "mapped")
        options = ["--config", self.config, "--oidc-issuer", self.issuer.url, "--oidc-ca", self.issuer.ca,
                   "--oidc-client-id", "files", "--oidc-claim", "policy", "--oidc-policies", "readonly"]

        self.store.restart(*options)
        refusal = self.exchange_token("mapped", status=400)
        self.assertIn(b"--oidc-audience", refusal)

        self.store.restart(*options, "--oidc-audience", "files")
        self.exchange_token("mapped", status=200)
        self.exchange_token("stranger", status=400)

    def start_with_minios_variables(self):
        """Replaces the manual's store with a store that has the bucket and the policy "homes"."""
        self.store.stop()
        store = self.machine()
        openid = {"CONFIG_URL": self.issuer.url + DISCOVERY, "CLIENT_ID": "files",
                  "CLIENT_SECRET": CLIENT_SECRET, "REDIRECT_URI": CONSOLE + "/oauth_callback"}
        store.env = ["MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=" + PASSWORD, "LARDER_BUCKETS=homes",
                     *(f"MINIO_IDENTITY_OPENID_{name}={value}" for name, value in openid.items())]
        store.start("data", "--oidc-ca", self.issuer.ca, "--name", "files.test")
        store.run_larder("key", "policy", "set", "homes", "-", data=HOMES.encode())

    def check_access_tokens(self, port):
        """Each member of the group "homes" can use only the folder with their own name."""
        for name, other in ("ann", "bob"), ("bob", "ann"):
            session = assume(port, self.issuer.token("files", user=name))
            self.expect(session.put(f"/homes/{name}/diary-of-{name}", b"text"), 200)
            self.expect(session.get("/homes", prefix=name + "/"), 200)
            self.expect(session.put(f"/homes/{other}/note", b"text"), 403)
            self.expect(session.get("/homes", prefix=other + "/"), 403)

        # eve is in no group, so she has no policy.
        self.expect(exchange(port, self.issuer.token("files", user="eve")), 403)

        # Both workloads claim the policy readonly, but the token of "stranger" is for another audience.
        mapped = assume(port, self.issuer.token("mapped"))
        self.expect(mapped.get("/homes/ann/diary-of-ann"), 200)
        self.expect(exchange(port, self.issuer.token("stranger")), 400)

    def check_the_console(self, url):
        """Each person sees only their own diary, which check_access_tokens() has stored."""
        browser = Visitor(CONSOLE, url, self.issuer.url)
        browser.sign_on()
        page = browser.submit("kc-form-login", username="ann", password=PASSWORD)
        self.assertIn("Sign out", page)
        self.assertNotIn("diary-of-bob", browser.open("/keys?prefix=/homes/bob/"))
        self.assertIn("diary-of-ann", browser.open("/keys?prefix=/homes/ann/"))

        # After a sign-out, Keycloak must ask again, so that another person can sign in.
        browser.sign_out()
        page = browser.sign_on()
        self.assertIn("re-authenticate", page)  # Keycloak still has its own session.
        self.assertIn("prompt=login", browser.url)

        restart_link = re.search(r"Restart login.*?href='(.*?)'", browser.page)[1]
        browser.go(html.unescape(restart_link))
        page = browser.submit("kc-form-login", username="bob", password=PASSWORD)
        self.assertIn("Sign out", page)
        self.assertIn("diary-of-bob", browser.open("/keys?prefix=/homes/bob/"))

    def test_workloads_and_people_sign_on_through_keycloak(self):
        """These checks share one test, because Keycloak takes long to start."""
        with self.subTest("check_the_manual"):
            self.check_the_manual()
        with self.subTest("check_an_audience_mapper"):
            self.check_an_audience_mapper()

        self.start_with_minios_variables()
        with self.subTest("check_access_tokens"):
            self.check_access_tokens(S3_PORT)
        self.check_the_console(CONSOLE_LISTENER)
