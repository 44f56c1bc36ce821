"""Setups with MinIO's OpenID variables sign people and workloads in, with the issuer's settings unchanged.

The rows have the shapes of the first 22 setups that a search of public repositories found, in that order.
Their names and values are our own. Each runs in a network of its own, with a mock issuer.

Each entry of SETUPS becomes a test, which runs check(). A workload is a program that exchanges a token for a
temporary access key. The policy of a setup allows only the bucket "photos", except for the built-in
consoleAdmin.
"""
import dataclasses
import shlex
from urllib.parse import urlsplit

from issuer import CLIENT_SECRET, DISCOVERY, Issuer, assume, exchange, role_arn
from namespaces import SWITCH_HOST, NetworkTest
from sessions import policy, statement
from supervised import Endpoint
from visitor import Visitor, origin_of
from waiting import wait_for

OPENID = "MINIO_IDENTITY_OPENID_"
S3_PORT = 9000
CONSOLE_PORT = 3080

# The origins of issuers.
NEIGHBOUR = SWITCH_HOST  # It stands for another container, because it is not a loopback address.
PLAIN = f"http://{NEIGHBOUR}"
SECURE = f"https://{NEIGHBOUR}"
LOCAL = "http://localhost"

# The redirect URIs of a console at a container's published port, and behind a reverse proxy.
CALLBACK = "/oauth_callback"
PUBLISHED = "http://localhost:9001" + CALLBACK
PROXIED = "https://files.test" + CALLBACK

# Variables that many setups have. register() fills in {callback} and {origin}.
SECRET = "CLIENT_SECRET=" + CLIENT_SECRET
SCOPES = "SCOPES=openid,profile,email"
USUAL = SECRET + " REDIRECT_URI={callback}"

PHOTOS = policy(statement("s3:*", ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"]))


@dataclasses.dataclass
class Provider:
    url: str  # The issuer's URL without its port.
    variables: str  # Those besides CONFIG_URL and CLIENT_ID. A name gets OPENID unless it begins with MINIO_.
    claims: dict  # What the issuer says about the person, besides her ID and the user name "ann".
    callback: str | None = PUBLISHED  # The registered redirect URI. None if people cannot sign in.
    suffix: str = ""  # MinIO appends this to the names of a provider's variables.
    policy: str = "team"  # The policy that the claims or ROLE_POLICY name.
    userinfo: bool = False  # The ID token lacks the claims.
    no_console: str = ""  # What the start says if larder cannot let people sign in.


TEAM = {"policy": "team"}
GROUPS = {"groups": ["staff", "team"]}
SETUPS = {
    "dex_with_a_role": [Provider(
        url=LOCAL + "/dex", variables=f"{USUAL} SCOPES=openid,groups ROLE_POLICY=consoleAdmin",
        claims={}, callback="http://127.0.0.1:7000" + CALLBACK, policy="consoleAdmin")],
    "only_a_url_and_a_client": [Provider(url="http://127.0.0.1", variables="", claims=TEAM)],
    "authentik_with_its_own_scope": [Provider(
        url=SECURE + "/application/o/files/",
        variables=f"{USUAL} CLAIM_NAME=policy {SCOPES},rights DISPLAY_NAME=Work",
        claims=TEAM, callback=PROXIED)],
    "browser_redirect_url": [Provider(
        url=SECURE + "/realms/home",
        variables=f"{SECRET} {SCOPES} MINIO_BROWSER_REDIRECT_URL=https://files.test",
        claims=TEAM, callback=PROXIED)],
    "public_issuer_without_a_secret": [Provider(url=SECURE, variables="", claims=TEAM)],
    "full_name_as_policy": [Provider(
        url=PLAIN + "/dex", variables=f"{USUAL} CLAIM_NAME=name",
        claims={"name": "Ann Lee"}, callback="http://127.0.0.1:7001" + CALLBACK, policy="Ann Lee")],
    "empty_claim_prefix": [Provider(
        url=SECURE + "/application/o/files/",
        variables=f"{USUAL} CLAIM_NAME=groups CLAIM_PREFIX= {SCOPES},groups "
                  "MINIO_BROWSER_REDIRECT_URL=https://files.test",
        claims=GROUPS, callback=PROXIED)],
    "beside_ldap": [Provider(
        url="http://127.0.0.1", variables="CLAIM_NAME=roles MINIO_IDENTITY_LDAP_SERVER_ADDR=127.0.0.1:389",
        claims={"roles": ["team"]})],
    "ci_jobs_by_owner": [Provider(
        url=SECURE, variables="CLIENT_ID=sts.files.test CLAIM_NAME=repository_owner",
        claims={"repository_owner": "team"}, callback=None)],
    "authelia_with_userinfo": [Provider(
        url=SECURE,
        variables=f"{USUAL} {SCOPES},groups REDIRECT_URI_DYNAMIC=off DISPLAY_NAME=Work CLAIM_NAME=groups "
                  "CLAIM_USERINFO=on",
        claims=GROUPS, callback=PROXIED, userinfo=True)],
    "authentik_in_a_container": [Provider(
        url=PLAIN + "/application/o/files/", variables=f"{USUAL} CLAIM_NAME=policy {SCOPES}", claims=TEAM)],
    "keycloak_groups_without_a_secret": [Provider(
        url=PLAIN + "/realms/home", variables="CLAIM_NAME=groups", claims=GROUPS)],
    "keycloak_behind_a_proxy": [Provider(
        url=SECURE + "/realms/home",
        variables=f"{USUAL} CLAIM_NAME=policy {SCOPES} DISPLAY_NAME='Work account'",
        claims=TEAM, callback="https://files.home.localhost" + CALLBACK)],
    "console_below_a_path": [Provider(
        url=PLAIN + "/auth/realms/home", variables=f"{USUAL} {SCOPES} CLAIM_NAME=preferred_username",
        claims={}, callback="http://localhost:7002/files" + CALLBACK, policy="ann",
        no_console="below a path")],
    "no_tls_anywhere": [Provider(
        url=PLAIN + "/realms/home", variables=f"{USUAL} DISPLAY_NAME=Work {SCOPES},groups CLAIM_NAME=policy",
        claims={"policy": "consoleAdmin"}, callback="http://files.test" + CALLBACK, policy="consoleAdmin")],
    "user_name_as_policy": [Provider(
        url=PLAIN + "/realms/home",
        variables=f"{USUAL} {SCOPES} CLAIM_NAME=preferred_username DISPLAY_NAME='Sign in'",
        claims={}, policy="ann")],
    "role_without_a_secret": [Provider(url=PLAIN + "/realms/home", variables="ROLE_POLICY=team", claims={})],
    "keycloak_as_vendor": [Provider(
        url=LOCAL + "/realms/home",
        variables=f"{SECRET} REDIRECT_URI_DYNAMIC=on DISPLAY_NAME=work VENDOR=keycloak "
                  "SCOPES=email,openid,rights KEYCLOAK_ADMIN_URL={origin}/admin KEYCLOAK_REALM=home",
        claims=TEAM, callback="https://localhost:9001" + CALLBACK, suffix="_MAIN")],
    "scheduler_beside_people": [
        Provider(url=PLAIN, variables="ROLE_POLICY=team", claims={}, callback=None, suffix="_JOBS"),
        Provider(url=SECURE, variables=f"{USUAL} ROLE_POLICY=team", claims={}, callback=PROXIED,
                 suffix="_PEOPLE")],
    "a_realm_for_each_project": [
        Provider(url=SECURE + "/realms/blue",
                 variables=f"{SECRET} DISPLAY_NAME=blue ROLE_POLICY=blue {SCOPES} REDIRECT_URI_DYNAMIC=on",
                 claims={}, callback=PROXIED, suffix="_TEAM_BLUE", policy="blue"),
        Provider(url=SECURE + "/realms/red",
                 variables=f"{SECRET} DISPLAY_NAME=red ROLE_POLICY=red {SCOPES} REDIRECT_URI_DYNAMIC=on",
                 claims={}, callback=PROXIED, suffix="_TEAM_RED", policy="red",
                 no_console="for workloads only")],
    "stray_variable_and_another_path": [Provider(
        url=PLAIN + "/auth/realms/home",
        variables="DISPLAY_NAME=Work SCOPES=openid REDIRECT_URI={callback} "
                  f"{OPENID}CLAIM_USERINFO=on MINIO_BROWSER_REDIRECT_URL=https://files.test/files/",
        claims=TEAM, callback="https://files.test/files/oauth/callback", suffix="_MAIN_IDP",
        no_console="below a path")],
}


class Setups(NetworkTest):
    def setUp(self):
        super().setUp()
        self.store = self.machine(["--listen", "0.0.0.0", "--advertise", NEIGHBOUR, "--no-tls"])
        self.store.env = ["MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=root-password",
                          "LARDER_BUCKETS=photos,payroll"]

    def register(self, provider):
        """Starts the provider's issuer, and gives the store its variables. Returns the issuer, and the
        values of the variables by their short names."""
        url = urlsplit(provider.url)
        host = url.hostname.replace("localhost", "127.0.0.1")
        issuer = Issuer(path=url.path, host=host, tls=url.scheme == "https")
        self.addCleanup(issuer.close)
        issuer.url = issuer.url.replace(host, url.hostname)

        words = provider.variables.format(callback=provider.callback, origin=origin_of(issuer.url))
        values = {"CONFIG_URL": issuer.url.rstrip("/") + DISCOVERY, "CLIENT_ID": "Files" + provider.suffix}
        values.update(word.split("=", 1) for word in shlex.split(words))
        for name, value in values.items():
            full_name = name if name.startswith("MINIO_") else OPENID + name + provider.suffix
            self.store.env.append(f"{full_name}={value}")
        if url.scheme == "https":
            self.store.options += ["--oidc-ca", issuer.ca]

        # The issuer knows the client and one person.
        issuer.client_id = values["CLIENT_ID"]
        issuer.client_secret = values.get("CLIENT_SECRET")
        issuer.redirect_uri = provider.callback
        issuer.person = {"sub": "id-of-ann", "preferred_username": "ann", **provider.claims}
        if provider.userinfo:
            # The value None removes a claim here, and an endpoint below.
            issuer.id_claims = dict.fromkeys(provider.claims)
        if not provider.callback:
            issuer.discovery = dict.fromkeys(name + "_endpoint"
                                             for name in ("authorization", "token", "userinfo"))
        return issuer, values

    def check_workload(self, provider, issuer, values):
        """A program exchanges a token for a session with the policy. Another client's token is refused."""
        role = role_arn(issuer.client_id) if "ROLE_POLICY" in values else None
        # A URL with /realms/ stands for Keycloak, whose tokens name the client in "azp".
        client = {"aud": "account", "azp": issuer.client_id} if "/realms/" in issuer.url else {}
        session = assume(S3_PORT, issuer.token(**issuer.person, **client), RoleArn=role)
        self.patiently(lambda: session.put("/photos/cat.jpg", b"meow"), 200)

        if provider.policy == "consoleAdmin":
            self.expect(session.get("/payroll"), 200)
        else:
            self.expect(session.get("/payroll"), 403)

        stranger = issuer.token(**issuer.person, aud="account", azp="another")
        self.expect(exchange(S3_PORT, stranger, RoleArn=role), 400)

    def check_console(self, provider, issuer, values):
        """A person signs in to the console, and sees the workload's object."""
        # The browser's requests for the public address go to the console's default port.
        person = Visitor(origin_of(provider.callback), f"http://{NEIGHBOUR}:{CONSOLE_PORT}", issuer.url)
        wait_for("the console offers single sign-on", lambda: "single sign-on" in person.open("/"),
                 every=0.1, ignoring=OSError)
        self.assertIn("Sign out", person.sign_on())
        self.assertIn("cat.jpg", person.open("/keys?prefix=/photos/"))
        if "SCOPES" in values:
            self.assertCountEqual(issuer.authorizations[0]["scope"].split(), values["SCOPES"].split(","))

    def create_policy(self, name):
        """Sends the request of `mc admin policy create`, as an init script does."""
        root = Endpoint(self.store.settings["s3"], ("root", "root-password"))
        self.patiently(lambda: root.put("/minio/admin/v3/add-canned-policy", PHOTOS.encode(), name=name), 200)

    def check(self, providers):
        registered = []
        for provider in providers:
            issuer, values = self.register(provider)
            registered.append((provider, issuer, values))

        output = self.store.start("data")

        for provider, issuer, values in registered:
            if provider.policy != "consoleAdmin":
                self.create_policy(provider.policy)
            self.check_workload(provider, issuer, values)
            if provider.no_console:
                self.assertIn(provider.no_console, output)
            elif provider.callback:
                self.check_console(provider, issuer, values)

    def test_single_sign_on_stays_off_if_only_the_url_has_a_suffix(self):
        """This is the last setup. Its variables describe two incomplete providers."""
        issuer, _ = self.register(Provider(
            url=PLAIN + "/realms/home", variables=f"{USUAL} REDIRECT_URI_DYNAMIC=on",
            claims=TEAM, callback="http://files.test"))
        self.store.env = [line.replace("CONFIG_URL", "CONFIG_URL_MAIN_IDP") for line in self.store.env]

        output = self.store.start("data")

        self.assertRegex(output, r"CLIENT_ID\w* is not set")
        self.expect(exchange(S3_PORT, issuer.token(**TEAM)), 403)


for title, setup in SETUPS.items():
    setattr(Setups, "test_" + title, lambda self, setup=setup: self.check(setup))
