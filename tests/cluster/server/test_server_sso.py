"""`larder server` with an OpenID Connect issuer, from its options or from MinIO's variables.

`issuer` is a mock identity provider, which signs tokens with any claims. A client exchanges such a token for
a session, which is a temporary access key. A claim such as "groups" or "policy" names the session's policies,
and "readonly" and "readwrite" are built in. "a" is the directory of the store's disk, and
`store.more["master"]` has further lines for the master's configuration file.
"""
import json
import os
import pathlib
import re
import signal
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple
from urllib.parse import urlencode

from command_runner import ANY, run_larder
from failover import FailoverTest, status
from fixtures import Fixture
from harness import free_port
from issuer import CLIENT_ID, CLIENT_SECRET, DISCOVERY, Issuer
from namespaces import CLONE_NEWNET, LIBC
from s3 import text
from sessions import FORM
from supervised import Endpoint, ServerTest
from timing import real_timeouts
from waiting import wait_for

CONSOLE_OFFSET = 11  # local_machine() puts the console this far above the master's port.
# These are commits.
RELEASE_1_3 = "bcd1197c"
RELEASE_1_4 = "7081097b"
ROOT = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=root-password", "LARDER_BUCKETS=photos"]
MINIO_ROOT = ["MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=root-password", "LARDER_BUCKETS=photos"]
OPENID = "MINIO_IDENTITY_OPENID_"
BASIC_VARIABLES = ["CONFIG_URL", "CLIENT_ID", "CLIENT_SECRET"]  # openid_variables() always sets these.


class Session(NamedTuple):
    access_key: str
    secret_key: str
    token: str


class SessionClient(Endpoint):
    """Signs its requests to a machine's S3 endpoint with a temporary access key."""

    def __init__(self, machine, session):
        super().__init__(machine.settings["s3"], (session.access_key, session.secret_key))
        self.token = session.token

    def _sign(self, method, path, body, fields, query, expires):
        fields["x-amz-security-token"] = self.token
        super()._sign(method, path, body, fields, query, expires)


def ignored(output):
    """Returns the ends of the names of the OpenID variables that the output calls ignored."""
    return re.findall(OPENID + r"(\S+) is ignored", output)


class WithIssuer:
    def setUp(self):
        super().setUp()
        self.start_issuer()

    def start_issuer(self):
        self.issuer = Issuer(port=free_port())
        self.addCleanup(self.issuer.close)

    def openid_variables(self, suffix="", **changes):
        """Returns MinIO's variables for the issuer. `suffix` names one of several providers."""
        values = {"CONFIG_URL": self.issuer.url + DISCOVERY, "CLIENT_ID": CLIENT_ID,
                  "CLIENT_SECRET": CLIENT_SECRET, **changes}
        return [f"{OPENID}{name}{suffix}={value}" for name, value in values.items()]

    def exchange(self, machine, expected, **claims):
        """Offers a token with these claims for a temporary access key, and checks the HTTP status."""
        body = urlencode({"Action": "AssumeRoleWithWebIdentity",
                          "WebIdentityToken": self.issuer.token(**claims)}).encode()
        return self.patiently(lambda: Endpoint(machine.settings["s3"], None).post("/", body, FORM), expected)

    def sign_in(self, machine, **claims):
        response = self.exchange(machine, 200, **claims)
        return Session(access_key=text(response, "*/Credentials/AccessKeyId"),
                       secret_key=text(response, "*/Credentials/SecretAccessKey"),
                       token=text(response, "*/Credentials/SessionToken"))

    def assert_sso_is_off(self, machine):
        self.assertIn(b"it has no --oidc-issuer", self.exchange(machine, 403).body)

    def assert_works(self, machine, session):
        """Writes the machine's address to /photos/a with the session, and reads it back."""
        self.patiently(lambda: SessionClient(machine, session).put("/photos/a", machine.host.encode()), 200)
        response = self.patiently(lambda: SessionClient(machine, session).get("/photos/a"), 200)
        self.assertEqual(response.body, machine.host.encode())

    def assert_ended(self, machine, session):
        """A follower that learns of the change during a request asks the client to try again."""
        self.patiently(lambda: SessionClient(machine, session).get("/photos/a"), 400, 403)
        self.patiently(lambda: SessionClient(machine, session).put("/photos/a", b""), 400, 403)


class OneMachine(WithIssuer, ServerTest):
    def machine_with(self, env):
        store = self.local_machine()
        store.env = list(env)
        return store

    def oidc_options(self, store):
        """Returns the --oidc options on the master's command line, without that prefix."""
        words = pathlib.Path(f"/proc/{store.parts()['master']}/cmdline").read_text().split("\0")
        return dict(word.removeprefix("--oidc-").split("=", 1)
                    for word in words if word.startswith("--oidc-"))

    def assert_secret_is_hidden(self, store):
        files = [f"/proc/{store.server.pid}/cmdline", store.home / "members.json",
                 store.home / "security/token",
                 *(f"/proc/{child}/{name}" for child in store.children() for name in ("cmdline", "environ"))]
        for path in files:
            self.assertNotIn(CLIENT_SECRET.encode(), pathlib.Path(path).read_bytes(), path)
        self.assertNotIn(CLIENT_SECRET, store.logs())
        self.assertNotIn(CLIENT_SECRET, store.run_larder("status", exit_status=ANY).output)
        self.assertNotIn(CLIENT_SECRET, json.dumps(store.admin("status")))

    def test_sessions_last_until_they_are_ended_or_their_option_is_left_out(self):
        store = self.machine_with(ROOT)
        options = self.issuer.options("--oidc-policies", "readonly,readwrite")

        # The banner names the issuer and the redirect URI, and a user can sign in.
        banner = store.start("a", *options)
        self.assertIn(f"Issuer      {self.issuer.url}\n", banner)
        self.assertIn(f"https://{store.host}:{store.port + CONSOLE_OFFSET}/sign-in/callback", banner)
        session = self.sign_in(store, groups=["readwrite"])
        self.assert_works(store, session)
        self.assert_secret_is_hidden(store)

        # The session survives a restart.
        store.restart("a", *options)
        self.assert_works(store, session)

        # The command ends it, and the user can sign in again.
        self.assertIn("Ended all sessions", store.run_larder("key", "end-sessions").stdout)
        self.assert_ended(store, session)
        session = self.sign_in(store, groups=["readwrite"])
        self.assert_works(store, session)

        # Leaving out its policy ends it too, and leaving out the issuer turns single sign-on off.
        store.restart("a", *self.issuer.options("--oidc-policies", "readonly"))
        self.assert_ended(store, session)
        self.assertNotIn("Issuer", store.restart("a"))
        self.assertEqual(self.oidc_options(store), {})
        self.assert_sso_is_off(store)

    def test_ending_sessions_needs_only_the_admin_permission(self):
        store = self.machine_with(ROOT)
        store.start("a", *self.issuer.options("--oidc-subject", "job=readwrite"))
        session = self.sign_in(store, sub="job")

        def end_sessions_as(permission, *, exit_status):
            """Runs the command with a new access key, and without the cluster secret."""
            added = store.run_larder("key", "add", permission, "--permissions", permission).stdout
            secret = re.search(r"Secret key: +(\S+)", added)[1]
            variables = {"LARDER_ACCESS_KEY": permission, "LARDER_SECRET_KEY": secret,
                         "LARDER_TLS_CA": store.settings["tls-ca"]}
            run_larder("key", "end-sessions", "--master", store.url, variables=variables,
                       exit_status=exit_status)

        self.assert_works(store, session)
        end_sessions_as("write", exit_status=1)
        self.assert_works(store, session)

        end_sessions_as("admin", exit_status=0)
        self.assert_ended(store, session)

    def test_the_stored_secret_is_neither_mirrored_nor_listed(self):
        """The secret from which sessions are derived is stored with the access keys. It must appear neither
        in their lists nor in the mirror, the file to which the store copies them."""
        store = self.machine_with(ROOT)
        options = self.issuer.options("--oidc-policies", "readwrite")
        mirror = store / "a/security/credentials"

        def mirrored_names():
            return {line.split()[0] for line in mirror.read_text().splitlines() if line and line[0] != "#"}

        def listings():
            """Returns the lists of access keys and of policies, as text and as JSON."""
            return [store.run_larder("key", *words, *form).stdout
                    for words in (["list"], ["policy", "list"]) for form in ([], ["--json"])]

        # Without an issuer, there are no sessions to end.
        store.start("a")
        self.assertIn("--oidc-issuer", store.run_larder("key", "end-sessions", exit_status=1).stderr)
        listings_before = listings()
        names_before = mirrored_names()

        # Single sign-on adds nothing to the lists.
        store.restart("a", *options)
        session = self.sign_in(store, groups="readwrite")
        self.assertEqual(listings(), listings_before)

        # Neither an offline edit nor a new root password disturbs the sessions, or reveals their secret.
        store.stop()
        store.run_larder("key", "add", "offline")
        store.start("a", *options, env=["LARDER_ROOT_PASSWORD=another-password"])
        self.assert_works(store, session)
        store.run_larder("key", "end-sessions")
        self.assert_ended(store, session)
        store.run_larder("key", "add", "last")
        wait_for("the file has the last access key", lambda: "last" in mirrored_names(),
                 every=0.1, ignoring=OSError)
        self.assertEqual(mirrored_names() - names_before, {"offline", "last"})
        self.assertNotIn("refused", store.logs())

    def test_the_master_config_has_the_options_and_the_command_line_overrides_it(self):
        store = self.machine_with(MINIO_ROOT)
        words = self.issuer.options("--oidc-policies", "readwrite")  # Names and values alternate.
        store.more["master"] = [f"{name}={value}" for name, value in zip(words[::2], words[1::2])]

        # The file's grant and the command line's grant both apply, and MinIO's variables do not.
        banner = store.start("a", "--oidc-subject", "job=readwrite", env=self.openid_variables())
        self.assertCountEqual(ignored(banner), BASIC_VARIABLES)
        self.assert_works(store, self.sign_in(store, groups="readwrite"))
        self.assert_works(store, self.sign_in(store, sub="job"))
        self.exchange(store, 403, groups="readonly", policy="readonly")

        # An empty value on the command line cancels a line of the file.
        store.restart("a", "--oidc-policies=", "--oidc-subject", "job=readwrite")
        self.exchange(store, 403, groups="readwrite")
        store.restart("a", "--oidc-issuer=")
        self.assert_sso_is_off(store)

    def test_a_store_without_access_keys_refuses_an_issuer(self):
        store = self.machine_with([])
        options = self.issuer.options("--oidc-policies", "readonly")

        self.assert_refused(store, ["a", *options], "needs a store with access keys", status=2)

    def test_invalid_options_are_refused_before_anything_is_written(self):
        store = self.machine_with(ROOT)
        valid = ["a", *self.issuer.options("--oidc-policies", "readonly")]
        cases = {  # Each case has the further options and the message.
            "issuer without TLS": (["--oidc-issuer", "http://id.localhost:1"], "--oidc-insecure-http"),
            "extra issuer without an audience": (["--oidc-extra-issuer", self.issuer.url], "Add audience="),
            "empty client ID": (["--oidc-client-id="], "--oidc-client-id"),
            "missing secret file": (["--oidc-client-secret-file", "absent"],
                                    "--oidc-client-secret-file: there is no such file"),
            "missing CA file": (["--oidc-ca", "absent"], "absent"),
            "subject without a policy": (["--oidc-subject", "job"], "--oidc-subject"),
            "scopes without a comma": (["--oidc-scopes", "profile", "email"], "would become a new disk"),
        }
        for case, (options, message) in cases.items():
            with self.subTest(case):
                self.assert_refused(store, valid + options, message, status=2)

    def test_the_master_refuses_invalid_options_in_its_config(self):
        store = self.machine_with(ROOT)

        store.more["master"] = ["--oidc-subject=job"]
        output = store.run("a", *self.issuer.options("--oidc-policies", "readonly"), status=2)
        self.assertIn("--oidc-subject: 'job' is not SUBJECT=POLICY", output)

        store.more["master"] = ["--oidc-subject=job=a \\", "--audience=b"]
        output = store.run("a", status=2)
        self.assertIn("a backslash does not continue", output)

    def test_minios_variables(self):
        """MinIO's variables configure single sign-on at each start of a store with MinIO's root key."""
        store = self.machine_with(MINIO_ROOT)
        trust = ["--oidc-ca", self.issuer.ca]
        store.run("a", "--setup-only")

        # By default, the claim "policy" names the policies, and no group is an administrator.
        store.env += self.openid_variables(REDIRECT_URI="https://minio.example/oauth_callback",
                                           DISPLAY_NAME="Work")
        output = store.start("a", *trust)
        self.assertCountEqual(ignored(output), ["DISPLAY_NAME"])
        self.assertIn("Redirect    https://minio.example/oauth_callback", output)
        self.assertIn("the claim 'policy' may name any policy", output)
        self.assert_works(store, self.sign_in(store, policy="unknown,readwrite"))
        self.exchange(store, 403, groups="readwrite")
        self.assertNotIn("admin", self.oidc_options(store))

        # The client secret reaches the master only through a private file.
        secret = pathlib.Path(self.oidc_options(store)["client-secret-file"])
        self.assertEqual(secret.read_text(), CLIENT_SECRET + "\n")
        self.assertEqual(secret.stat().st_mode & 0o777, 0o600)
        self.assert_secret_is_hidden(store)

        # The variables also apply on a machine that joins.
        joined = self.machine_with(store.env)
        output = joined.run("a", "--token", store / "a/security/token", "--setup-only")
        self.assertCountEqual(ignored(output), ["DISPLAY_NAME"])
        # The roster holds the settings that all machines share. This flag says that all of MinIO's rules
        # apply.
        wait_for("the roster has the flag", lambda: store.record()["roster"]["minio_openid_full"],
                 ignoring=OSError)

        # A disabled provider is ignored, and an option can add an administrators' group to the other one.
        store.env = [*MINIO_ROOT, *self.openid_variables("_OLD", ENABLE="off"),
                     *self.openid_variables("_SSO", CLAIM_PREFIX="s3:", CLAIM_NAME="roles",
                                            SCOPES="openid, email")]
        output = store.restart("a", *trust, "--oidc-admin", "former", "--oidc-admin", "operators")
        self.assertIn("'operators' replaces 'former'", output)
        self.assertCountEqual(ignored(output), ["CONFIG_URL_OLD", "CLIENT_ID_OLD", "CLIENT_SECRET_OLD"])
        self.assert_works(store, self.sign_in(store, **{"s3:roles": ["readwrite"]}))
        self.exchange(store, 403, policy="readwrite", roles="readwrite")
        self.assertEqual(self.oidc_options(store)["admin"], "operators")
        self.assertEqual(self.oidc_options(store)["scopes"], "openid,email")

        # Without the variables, the file with the client secret is removed.
        store.env = MINIO_ROOT
        store.restart("a")
        self.assertFalse(secret.exists())

    def test_an_added_provider_does_not_become_the_main_issuer(self):
        store = self.machine_with(MINIO_ROOT)
        present = self.openid_variables("_B", ROLE_POLICY="readonly")
        added = self.openid_variables("_A", CONFIG_URL=self.issuer.url + "/a" + DISCOVERY, CLIENT_ID="a")

        def start_and_stop(variables, *, expect_sso):
            banner = store.start("a", env=variables)
            self.assertEqual(bool(self.oidc_options(store)), expect_sso)
            store.stop()
            return banner

        # The first provider becomes the main issuer, which the store remembers.
        start_and_stop([], expect_sso=False)
        banner = start_and_stop(present, expect_sso=True)
        self.assertIn("EVERY token", banner)

        # A provider that would displace it turns single sign-on off.
        banner = start_and_stop(present + added, expect_sso=False)
        self.assertIn("would become the main issuer", banner)

        # After one start with only the new provider, both can be used together.
        banner = start_and_stop(added, expect_sso=True)
        self.assertIn("has changed", banner)
        banner = start_and_stop(present + added, expect_sso=True)
        self.assertIn("for workloads only", banner)

    def assert_variables_are_turned_off(self, store, *options):
        output = store.start("a", "--oidc-ca", self.issuer.ca, *options)
        self.assertCountEqual(ignored(output), BASIC_VARIABLES)
        self.assertIn("replace all the variables with --oidc options", output)
        self.assert_sso_is_off(store)
        store.stop()

    def test_an_oidc_option_on_the_command_line_turns_the_variables_off(self):
        store = self.machine_with(MINIO_ROOT + self.openid_variables())

        self.assert_variables_are_turned_off(store, "--oidc-issuer=")
        self.assert_variables_are_turned_off(store, "--oidc-claim", "groups")
        self.assert_variables_are_turned_off(store, "--oidc-subject", "job=readonly")
        self.assert_variables_are_turned_off(store, "--oidc-policies=")

    def test_an_oidc_option_in_the_master_config_turns_the_variables_off(self):
        store = self.machine_with(MINIO_ROOT + self.openid_variables())

        for line in '--oidc-policies=""', "--OIDC_ADMIN=operators":
            store.more["master"] = [line]
            self.assert_variables_are_turned_off(store)

    def test_with_a_complete_set_of_options_the_variables_grant_nothing(self):
        store = self.machine_with(MINIO_ROOT + self.openid_variables())

        store.start("a", *self.issuer.options("--oidc-subject", "job=readonly"))
        self.sign_in(store, sub="job")
        self.exchange(store, 403, policy="readwrite", groups="readwrite")

    def test_a_master_config_that_is_a_pipe_turns_the_variables_off(self):
        store = self.machine_with(MINIO_ROOT + self.openid_variables())
        os.mkfifo(store / "pipe")

        output = store.run("a", "--master-config", store / "pipe", "--setup-only")

        self.assertCountEqual(ignored(output), BASIC_VARIABLES)
        self.assertIn("is a pipe", output)
        self.assertFalse((store / "a/minio-client-secret").exists())

    def test_variables_that_larder_cannot_follow_leave_single_sign_on_off(self):
        store = self.machine_with(MINIO_ROOT)
        provider = self.openid_variables
        cases = {  # Each case has the variables and the reason that the start gives.
            "a role and a claim": (provider(ROLE_POLICY="readonly", CLAIM_NAME="groups"),
                                   "both ROLE_POLICY and"),
            "two providers without a role": (provider() + provider("_SECOND"), "only one provider"),
            "two providers with one client": (provider() + provider("_SECOND", ROLE_POLICY="a"),
                                              "the same CLIENT_ID"),
            "URL without a scheme": (provider(CONFIG_URL="127.0.0.1:1" + DISCOVERY),
                                     "must begin with https://"),
            "list of clients": (provider(CLIENT_ID="larder,account"), "contains a comma"),
            "claim with a dot": (provider(CLAIM_NAME="realm_access.roles"), "nested claim"),
            "blank client": (provider(CLIENT_ID=" "), "CLIENT_ID is not set"),
            "blank client of a second provider": (provider() + provider("_CI", CLIENT_ID=" "),
                                                  "CONFIG_URL_CI is invalid"),
            "disabled provider": (provider(ENABLE="off"), "is enabled"),
            "invalid value of ENABLE": (provider(ENABLE="perhaps"), "is enabled"),
        }
        for case, (variables, reason) in cases.items():
            with self.subTest(case):
                store.env = MINIO_ROOT + variables
                output = store.run("a", "--setup-only")
                self.assertIn("CONFIG_URL", ignored(output))
                self.assertIn(reason, output)
                self.assertFalse((store / "a/minio-client-secret").exists())

        # A real start with such variables succeeds. None of the starts has revealed the client secret.
        store.start("a", env=provider(CLAIM_NAME="a.b", ENABLE="on"))
        self.assertEqual(self.oidc_options(store), {})
        self.assert_secret_is_hidden(store)

    def test_a_store_without_access_keys_ignores_the_variables(self):
        store = self.machine_with(self.openid_variables())

        banner = store.start("a")

        self.assertIn("CONFIG_URL", ignored(banner))
        self.assertEqual(self.oidc_options(store), {})

    def test_a_store_of_release_1_3_ignores_the_variables(self):
        fixture = Fixture(self, RELEASE_1_3, "openid-variables")
        self.start_issuer()  # The issuer's port is part of the fixture.
        store = self.machine_with(MINIO_ROOT + self.openid_variables())
        if fixture.is_new:
            store.program = fixture.programs + "/larder"
            store.start("a")
        fixture.load(store)

        # After the upgrade, the variables are ignored, also on a machine that joins.
        banner = store.start("a")
        self.assertCountEqual(ignored(banner), BASIC_VARIABLES)
        self.assert_sso_is_off(store)
        joined = self.machine_with(store.env)
        output = joined.run("a", "--token", store / "a/security/token", "--setup-only")
        self.assertIn("CONFIG_URL", ignored(output))

    def test_a_store_of_release_1_4_keeps_its_sessions_secrets_and_pending_permissions(self):
        fixture = Fixture(self, RELEASE_1_4, "sign-on")
        self.start_issuer()  # The issuer's port is part of the fixture.
        store = self.machine_with(["MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=with  spaces",
                                   "LARDER_BUCKETS=photos", *self.openid_variables()])
        if fixture.is_new:
            store.program = fixture.programs + "/larder"
            store.start("a", "--oidc-ca", self.issuer.ca)
            self.sign_in(store, policy="readwrite")  # This fetches the keys while the issuer's CA is valid.
            with fixture.in_fifty_years():
                self.credentials = tuple(self.sign_in(store, policy="readwrite"))
            self.assert_works(store, Session(*self.credentials))
            store.stop()
            # This leaves a public bucket for the next start to create.
            store.run("a", "--setup-only", "--buckets", "open:download")
        fixture.load(store, remember=["credentials"])
        session = Session(*self.credentials)

        store.env = self.openid_variables()
        banner = store.start("a", "--oidc-ca", self.issuer.ca)

        self.assertEqual(ignored(banner), [])
        self.assert_works(store, session)
        self.assert_works(store, self.sign_in(store, policy="readwrite"))
        self.expect(Endpoint(store.settings["s3"], ("root", "with  spaces")).get("/photos/a"), 200)
        self.patiently(lambda: Endpoint(store.settings["s3"], None).get("/open"), 200)

    def test_a_store_of_release_1_4_admits_nobody_new_until_it_is_told_to(self):
        fixture = Fixture(self, RELEASE_1_4, "minio-root")
        store = self.machine_with(MINIO_ROOT)
        trust = ["--oidc-ca", self.issuer.ca]
        if fixture.is_new:
            store.program = fixture.programs + "/larder"
            store.run("a", "--setup-only")
        fixture.load(store)

        # These variables enable nothing in a store of release 1.4, and the start says how to opt in.
        with_a_role = self.openid_variables(ROLE_POLICY="readonly")
        two_providers = (self.openid_variables()
                         + self.openid_variables("_B", CLIENT_ID="b", ROLE_POLICY="readonly"))
        without_tls = self.openid_variables(CONFIG_URL="http://127.0.0.1:1" + DISCOVERY)
        for variables in with_a_role, two_providers, without_tls:
            banner = store.start("a", *trust, env=variables)
            self.assertIn("LARDER_MINIO_OPENID=on", banner)
            self.assert_sso_is_off(store)
            store.stop()

        # MinIO's wider rules for audiences, and its redirect URI, apply only after opting in.
        store.env += self.openid_variables(REDIRECT_URI="https://minio.example/oauth_callback")

        def check_start(*options, env=(), has_opted_in, azp_status, audience_status):
            """One token names the client only in "azp", and the other only as one of two audiences."""
            output = store.start("a", *trust, *options, env=env)
            if has_opted_in:
                self.assertNotIn("LARDER_MINIO_OPENID=on", output)
                self.assertIn("redirect-uri", self.oidc_options(store))
            else:
                self.assertIn("LARDER_MINIO_OPENID=on", output)
                self.assertNotIn("redirect-uri", self.oidc_options(store))
            self.exchange(store, azp_status, policy="readwrite", aud="account", azp=CLIENT_ID)
            self.exchange(store, audience_status, policy="readwrite", aud=[CLIENT_ID, "account"], azp="ci")
            store.stop()

        check_start(has_opted_in=False, azp_status=400, audience_status=400)
        check_start("--oidc-party", CLIENT_ID, has_opted_in=False, azp_status=200, audience_status=400)
        check_start("--minio-openid", has_opted_in=True, azp_status=200, audience_status=200)
        check_start(env=["LARDER_MINIO_OPENID=on"], has_opted_in=True, azp_status=200, audience_status=200)


class ThreeMachines(WithIssuer, FailoverTest):
    def host(self, *args, **how):
        """Each machine has a loopback of its own, and gets a copy of the issuer there."""
        machine = super().host(*args, **how)

        def listen():
            with open(machine.network_namespace) as network:
                self.assertEqual(LIBC.setns(network.fileno(), CLONE_NEWNET), 0)
            return Issuer(port=self.issuer.port)

        # setns() affects only the calling thread, so the test itself stays in its own network.
        with ThreadPoolExecutor(1) as thread:
            issuer = thread.submit(listen).result()
        self.addCleanup(issuer.close)
        machine.options += self.issuer.options("--oidc-policies", "readwrite")
        return machine

    @real_timeouts
    def test_a_session_works_on_every_machine_until_it_is_ended(self):
        machines = list(self.start_cluster())
        leader = self.leader_of(machines)
        followers = [machine for machine in machines if machine is not leader]
        session = self.sign_in(followers[0], groups="readwrite")
        for machine in machines:
            self.assert_works(machine, session)

        # The session survives the leader, and a follower can end it.
        leader.stop(signal.SIGKILL)
        for machine in followers:
            self.assert_serves(machine)
            self.assert_works(machine, session)
        new_leader = self.leader_of(followers)
        follower = next(machine for machine in followers if machine is not new_leader)
        follower.run_larder("key", "end-sessions")
        for machine in followers:
            self.assert_ended(machine, session)

        # It stays ended on the machine that was down.
        leader.start("a")
        self.await_cluster(*machines)
        self.assert_ended(leader, session)
        session = self.sign_in(leader, groups="readwrite")
        for machine in machines:
            self.assert_works(machine, session)

    def leader_of(self, machines):
        def find_leader():
            for machine in machines:
                if status(machine).get("cluster", {}).get("role") == "writer":  # That is the leader.
                    return machine
            return None

        return wait_for("a machine leads", find_leader, every=0.1, ignoring=OSError)
