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
from namespaces import NetworkTest
from sessions import policy, statement
from supervised import Endpoint
from visitor import Visitor, origin_of
from waiting import wait_for

OPENID, S3_PORT = "MINIO_IDENTITY_OPENID_", 9000
NEIGHBOUR = "10.9.0.254"  # It stands for another container, because it is not a loopback address.
PLAIN, SECURE, LOCAL = f"http://{NEIGHBOUR}", f"https://{NEIGHBOUR}", "http://localhost"
CALLBACK = "/oauth_callback"
PUBLISHED, PROXIED = "http://localhost:9001" + CALLBACK, "https://files.test" + CALLBACK
SECRET, SCOPES = "CLIENT_SECRET=" + CLIENT_SECRET, "SCOPES=openid,profile,email"
USUAL = f"{SECRET} REDIRECT_URI={{callback}}"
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


TEAM, GROUPS = {"policy": "team"}, {"groups": ["staff", "team"]}
SETUPS = {
    "dex_with_a_role": [Provider(
        LOCAL + "/dex", f"{USUAL} SCOPES=openid,groups ROLE_POLICY=consoleAdmin", {},
        "http://127.0.0.1:7000" + CALLBACK, policy="consoleAdmin")],
    "only_a_url_and_a_client": [Provider("http://127.0.0.1", "", TEAM)],
    "authentik_with_its_own_scope": [Provider(
        SECURE + "/application/o/files/", f"{USUAL} CLAIM_NAME=policy {SCOPES},rights DISPLAY_NAME=Work",
        TEAM, PROXIED)],
    "browser_redirect_url": [Provider(
        SECURE + "/realms/home", f"{SECRET} {SCOPES} MINIO_BROWSER_REDIRECT_URL=https://files.test",
        TEAM, PROXIED)],
    "public_issuer_without_a_secret": [Provider(SECURE, "", TEAM)],
    "full_name_as_policy": [Provider(
        PLAIN + "/dex", f"{USUAL} CLAIM_NAME=name", {"name": "Ann Lee"}, "http://127.0.0.1:7001" + CALLBACK,
        policy="Ann Lee")],
    "empty_claim_prefix": [Provider(
        SECURE + "/application/o/files/", f"{USUAL} CLAIM_NAME=groups CLAIM_PREFIX= {SCOPES},groups "
        "MINIO_BROWSER_REDIRECT_URL=https://files.test", GROUPS, PROXIED)],
    "beside_ldap": [Provider(
        "http://127.0.0.1", "CLAIM_NAME=roles MINIO_IDENTITY_LDAP_SERVER_ADDR=127.0.0.1:389",
        {"roles": ["team"]})],
    "ci_jobs_by_owner": [Provider(
        SECURE, "CLIENT_ID=sts.files.test CLAIM_NAME=repository_owner", {"repository_owner": "team"}, None)],
    "authelia_with_userinfo": [Provider(
        SECURE, f"{USUAL} {SCOPES},groups REDIRECT_URI_DYNAMIC=off DISPLAY_NAME=Work CLAIM_NAME=groups "
        "CLAIM_USERINFO=on", GROUPS, PROXIED, userinfo=True)],
    "authentik_in_a_container": [Provider(
        PLAIN + "/application/o/files/", f"{USUAL} CLAIM_NAME=policy {SCOPES}", TEAM)],
    "keycloak_groups_without_a_secret": [Provider(PLAIN + "/realms/home", "CLAIM_NAME=groups", GROUPS)],
    "keycloak_behind_a_proxy": [Provider(
        SECURE + "/realms/home", f"{USUAL} CLAIM_NAME=policy {SCOPES} DISPLAY_NAME='Work account'", TEAM,
        "https://files.home.localhost" + CALLBACK)],
    "console_below_a_path": [Provider(
        PLAIN + "/auth/realms/home", f"{USUAL} {SCOPES} CLAIM_NAME=preferred_username", {},
        "http://localhost:7002/files" + CALLBACK, policy="ann", no_console="below a path")],
    "no_tls_anywhere": [Provider(
        PLAIN + "/realms/home", f"{USUAL} DISPLAY_NAME=Work {SCOPES},groups CLAIM_NAME=policy",
        {"policy": "consoleAdmin"}, "http://files.test" + CALLBACK, policy="consoleAdmin")],
    "user_name_as_policy": [Provider(
        PLAIN + "/realms/home", f"{USUAL} {SCOPES} CLAIM_NAME=preferred_username DISPLAY_NAME='Sign in'", {},
        policy="ann")],
    "role_without_a_secret": [Provider(PLAIN + "/realms/home", "ROLE_POLICY=team", {})],
    "keycloak_as_vendor": [Provider(
        LOCAL + "/realms/home", f"{SECRET} REDIRECT_URI_DYNAMIC=on DISPLAY_NAME=work VENDOR=keycloak "
        "SCOPES=email,openid,rights KEYCLOAK_ADMIN_URL={origin}/admin KEYCLOAK_REALM=home", TEAM,
        "https://localhost:9001" + CALLBACK, "_MAIN")],
    "scheduler_beside_people": [
        Provider(PLAIN, "ROLE_POLICY=team", {}, None, "_JOBS"),
        Provider(SECURE, f"{USUAL} ROLE_POLICY=team", {}, PROXIED, "_PEOPLE")],
    "a_realm_for_each_project": [
        Provider(f"{SECURE}/realms/{name}", f"{SECRET} DISPLAY_NAME={name} ROLE_POLICY={name} {SCOPES} "
                 "REDIRECT_URI_DYNAMIC=on", {}, PROXIED, "_TEAM_" + name.upper(), name, no_console=message)
        for name, message in (("blue", ""), ("red", "for workloads only"))],
    "stray_variable_and_another_path": [Provider(
        PLAIN + "/auth/realms/home", "DISPLAY_NAME=Work SCOPES=openid REDIRECT_URI={callback} "
        f"{OPENID}CLAIM_USERINFO=on MINIO_BROWSER_REDIRECT_URL=https://files.test/files/", TEAM,
        "https://files.test/files/oauth/callback", "_MAIN_IDP", no_console="below a path")],
}


class Setups(NetworkTest):
    def setUp(self):
        super().setUp()
        self.store = self.machine(["--listen", "0.0.0.0", "--advertise", NEIGHBOUR, "--no-tls"])
        self.store.env = ["MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=root-password",
                          "LARDER_BUCKETS=photos,payroll"]

    def register(self, provider):
        """Starts the provider's issuer, and gives the store its variables."""
        url = urlsplit(provider.url)
        host = url.hostname.replace("localhost", "127.0.0.1")
        issuer = Issuer(path=url.path, host=host, tls=url.scheme == "https")
        self.addCleanup(issuer.close)
        issuer.url = issuer.url.replace(host, url.hostname)

        words = provider.variables.format(callback=provider.callback, origin=origin_of(issuer.url))
        values = {"CONFIG_URL": issuer.url.rstrip("/") + DISCOVERY, "CLIENT_ID": "Files" + provider.suffix,
                  **dict(word.split("=", 1) for word in shlex.split(words))}
        self.store.env += [f"{name if name.startswith('MINIO_') else OPENID + name + provider.suffix}={value}"
                           for name, value in values.items()]
        if url.scheme == "https":
            self.store.options += ["--oidc-ca", issuer.ca]

        # The issuer knows the client and one person.
        issuer.client_id, issuer.client_secret = values["CLIENT_ID"], values.get("CLIENT_SECRET")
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
        self.expect(session.get("/payroll"), 200 if provider.policy == "consoleAdmin" else 403)
        stranger = issuer.token(**issuer.person, aud="account", azp="another")
        self.expect(exchange(S3_PORT, stranger, RoleArn=role), 400)

    def check_console(self, provider, issuer, values):
        """A person signs in to the console, and sees the workload's object."""
        # The browser's requests for the public address go to the console's default port.
        person = Visitor(origin_of(provider.callback), f"http://{NEIGHBOUR}:3080", issuer.url)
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
        registered = [(provider, *self.register(provider)) for provider in providers]
        output = self.store.start("data")
        for provider, issuer, values in registered:
            if provider.policy != "consoleAdmin":
                self.create_policy(provider.policy)
            self.check_workload(provider, issuer, values)
            if provider.no_console:
                self.assertIn(provider.no_console, output)
            elif provider.callback:
                self.check_console(provider, issuer, values)

    def test_only_the_url_has_a_suffix(self):
        """This is the last setup. Its variables describe two incomplete providers."""
        issuer, _ = self.register(Provider(PLAIN + "/realms/home", f"{USUAL} REDIRECT_URI_DYNAMIC=on", TEAM,
                                           "http://files.test"))
        self.store.env = [line.replace("CONFIG_URL", "CONFIG_URL_MAIN_IDP") for line in self.store.env]
        self.assertRegex(self.store.start("data"), r"CLIENT_ID\w* is not set")
        self.expect(exchange(S3_PORT, issuer.token(**TEAM)), 403)


for title, setup in SETUPS.items():
    setattr(Setups, "test_" + title, lambda self, setup=setup: self.check(setup))
