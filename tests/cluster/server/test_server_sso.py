"""`larder server` with an OpenID Connect issuer, from its options or from MinIO's variables."""
import json
import os
import pathlib
import re
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode

from failover import FailoverTest, status
from harness import build_release, patience
from issuer import CLIENT_ID, CLIENT_SECRET, DISCOVERY, Issuer
from namespaces import CLONE_NEWNET, LIBC
from s3 import text
from sessions import FORM
from supervised import LARDER, Endpoint, ServerTest
from timing import real_timeouts

RELEASE_1_3, RELEASE_1_4 = "bcd1197c", "7081097b"
ROOT = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=root-password", "LARDER_BUCKETS=photos"]
MINIO_ROOT = [variable.replace("LARDER_ROOT", "MINIO_ROOT") for variable in ROOT]
OPENID = "MINIO_IDENTITY_OPENID_"


class Client(Endpoint):
    """Signs its requests to a machine's S3 endpoint with a temporary access key."""

    def __init__(self, machine, key):
        super().__init__(machine.settings["s3"], key[:2])
        self.token = key[2]

    def _sign(self, method, path, body, fields, query, expires):
        fields["x-amz-security-token"] = self.token
        super()._sign(method, path, body, fields, query, expires)


def ignored(output):
    return re.findall(OPENID + r"(\S+) is ignored", output)


class WithIssuer:
    def setUp(self):
        super().setUp()
        self.issuer = Issuer()
        self.addCleanup(self.issuer.close)

    def variables(self, suffix="", **changes):
        values = {"CONFIG_URL": self.issuer.url + DISCOVERY, "CLIENT_ID": CLIENT_ID,
                  "CLIENT_SECRET": CLIENT_SECRET, **changes}
        return [f"{OPENID}{name}{suffix}={value}" for name, value in values.items()]

    def exchange(self, machine, expected, **claims):
        body = urlencode({"Action": "AssumeRoleWithWebIdentity",
                          "WebIdentityToken": self.issuer.token(**claims)}).encode()
        return self.patiently(lambda: Endpoint(machine.settings["s3"], None).post("/", body, FORM), expected)

    def sign_in(self, machine, **claims):
        response = self.exchange(machine, 200, **claims)
        return tuple(text(response, "*/Credentials/" + name)
                     for name in ("AccessKeyId", "SecretAccessKey", "SessionToken"))

    def assert_off(self, machine):
        self.assertIn(b"it has no --oidc-issuer", self.exchange(machine, 403).body)

    def assert_works(self, machine, key):
        self.patiently(lambda: Client(machine, key).put("/photos/a", machine.host.encode()), 200)
        response = self.patiently(lambda: Client(machine, key).get("/photos/a"), 200)
        self.assertEqual(response.body, machine.host.encode())

    def assert_ended(self, machine, key):
        """A follower that learns of the change during a request asks the client to try again."""
        self.patiently(lambda: Client(machine, key).get("/photos/a"), 400, 403)
        self.patiently(lambda: Client(machine, key).put("/photos/a", b""), 400, 403)


class OneMachine(WithIssuer, ServerTest):
    def store(self, env):
        store = self.local_machine()
        store.env = list(env)
        return store

    def master_options(self, store):
        words = pathlib.Path(f"/proc/{store.parts()['master']}/cmdline").read_text().split("\0")
        return dict(word.removeprefix("--oidc-").split("=", 1)
                    for word in words if word.startswith("--oidc-"))

    def assert_secret_is_hidden(self, store):
        files = [f"/proc/{store.server.pid}/cmdline", store.home / "members.json",
                 store.home / "security/token",
                 *(f"/proc/{child}/{name}" for child in store.children() for name in ("cmdline", "environ"))]
        for path in files:
            self.assertNotIn(CLIENT_SECRET.encode(), pathlib.Path(path).read_bytes(), path)
        self.assertNotIn(CLIENT_SECRET, store.logs() + store.larder("status", status=None)
                         + json.dumps(store.admin("status")))

    def test_sessions_last_until_they_are_ended_or_their_option_is_left_out(self):
        store, options = self.store(ROOT), self.issuer.options("--oidc-policies", "readonly,readwrite")
        banner = store.start("a", *options)
        self.assertIn(f"Issuer      {self.issuer.url}\n", banner)
        self.assertIn(f"https://{store.host}:{store.port + 11}/sign-in/callback", banner)
        key = self.sign_in(store, groups=["readwrite"])
        self.assert_works(store, key)
        self.assert_secret_is_hidden(store)
        store.restart("a", *options)
        self.assert_works(store, key)

        self.assertIn("Ended all sessions", store.larder("key", "end-sessions"))
        self.assert_ended(store, key)
        key = self.sign_in(store, groups=["readwrite"])
        self.assert_works(store, key)

        store.restart("a", *self.issuer.options("--oidc-policies", "readonly"))
        self.assert_ended(store, key)
        self.assertNotIn("Issuer", store.restart("a"))
        self.assertEqual(self.master_options(store), {})
        self.assert_off(store)

    def test_ending_sessions_needs_only_the_admin_permission(self):
        store = self.store(ROOT)
        store.start("a", *self.issuer.options("--oidc-subject", "job=readwrite"))
        key = self.sign_in(store, sub="job")

        # A writer cannot end the session, but an administrator can, even without the cluster secret.
        for permission, code in ("write", 1), ("admin", 0):
            self.assert_works(store, key)
            added = store.larder("key", "add", permission, "--permissions", permission)
            secret = re.search(r"Secret key: +(\S+)", added)[1]
            done = subprocess.run(
                [LARDER, "key", "end-sessions", "--master", store.url], capture_output=True,
                env={**os.environ, "LARDER_ACCESS_KEY": permission, "LARDER_SECRET_KEY": secret,
                     "LARDER_TLS_CA": store.settings["tls-ca"]},
                timeout=60 * patience())
            self.assertEqual(done.returncode, code, done)
        self.assert_ended(store, key)

    def test_the_stored_secret_is_neither_mirrored_nor_listed(self):
        store, options = self.store(ROOT), self.issuer.options("--oidc-policies", "readwrite")
        mirror = store / "a/security/credentials"

        def names():
            return {line.split()[0] for line in mirror.read_text().splitlines() if line and line[0] != "#"}

        def lists():
            return [store.larder("key", *words, *form)
                    for words in (["list"], ["policy", "list"]) for form in ([], ["--json"])]

        store.start("a")
        self.assertIn("--oidc-issuer", store.larder("key", "end-sessions", status=1))
        listed, before = lists(), names()
        store.restart("a", *options)
        key = self.sign_in(store, groups="readwrite")
        self.assertEqual(lists(), listed)

        store.stop()
        store.larder("key", "add", "offline")
        store.start("a", *options, env=["LARDER_ROOT_PASSWORD=another-password"])
        self.assert_works(store, key)
        store.larder("key", "end-sessions")
        self.assert_ended(store, key)
        store.larder("key", "add", "last")
        store.until("the file has the last access key", lambda: "last" in names())
        self.assertEqual(names() - before, {"offline", "last"})
        self.assertNotIn("refused", store.logs())

    def test_the_master_config_has_the_options_and_the_command_line_overrides_it(self):
        store, words = self.store(MINIO_ROOT), self.issuer.options("--oidc-policies", "readwrite")
        store.more["master"] = [f"{name}={value}" for name, value in zip(words[::2], words[1::2])]
        banner = store.start("a", "--oidc-subject", "job=readwrite", env=self.variables())
        self.assertCountEqual(ignored(banner), ["CONFIG_URL", "CLIENT_ID", "CLIENT_SECRET"])
        self.assert_works(store, self.sign_in(store, groups="readwrite"))
        self.assert_works(store, self.sign_in(store, sub="job"))
        self.exchange(store, 403, groups="readonly", policy="readonly")
        store.restart("a", "--oidc-policies=", "--oidc-subject", "job=readwrite")
        self.exchange(store, 403, groups="readwrite")
        store.restart("a", "--oidc-issuer=")
        self.assert_off(store)

    def test_invalid_options_are_refused_before_anything_is_written(self):
        store, valid = self.store([]), ["a", *self.issuer.options("--oidc-policies", "readonly")]
        self.assert_refused(store, valid, "needs a store with access keys", status=2)
        store.env = ROOT
        for more, message in ((["--oidc-issuer", "http://id.localhost:1"], "--oidc-insecure-http"),
                              (["--oidc-extra-issuer", self.issuer.url], "Add audience="),
                              (["--oidc-client-id="], "--oidc-client-id"),
                              (["--oidc-client-secret-file", "absent"],
                               "--oidc-client-secret-file: there is no such file"),
                              (["--oidc-ca", "absent"], "absent"),
                              (["--oidc-subject", "job"], "--oidc-subject"),
                              (["--oidc-scopes", "profile", "email"], "would become a new disk")):
            self.assert_refused(store, valid + more, message, status=2)

    def test_the_master_refuses_invalid_options_in_its_config(self):
        store = self.store(ROOT)
        store.more["master"] = ["--oidc-subject=job"]
        said = store.run("a", *self.issuer.options("--oidc-policies", "readonly"), status=2)
        self.assertIn("--oidc-subject: 'job' is not SUBJECT=POLICY", said)
        store.more["master"] = ["--oidc-subject=job=a \\", "--audience=b"]
        self.assertIn("a backslash does not continue", store.run("a", status=2))

    def test_minios_variables(self):
        store, trust = self.store(MINIO_ROOT), ["--oidc-ca", self.issuer.ca]
        store.run("a", "--setup-only")
        store.env += self.variables(REDIRECT_URI="https://minio.example/oauth_callback", DISPLAY_NAME="Work")
        said = store.start("a", *trust)
        self.assertCountEqual(ignored(said), ["DISPLAY_NAME"])
        self.assertIn("Redirect    https://minio.example/oauth_callback", said)
        self.assertIn("the claim 'policy' may name any policy", said)
        self.assert_works(store, self.sign_in(store, policy="unknown,readwrite"))
        self.exchange(store, 403, groups="readwrite")
        self.assertNotIn("admin", self.master_options(store))
        secret = pathlib.Path(self.master_options(store)["client-secret-file"])
        self.assertEqual((secret.read_text(), secret.stat().st_mode & 0o777), (CLIENT_SECRET + "\n", 0o600))
        self.assert_secret_is_hidden(store)

        joined = self.store(store.env)
        said = joined.run("a", "--token", store / "a/security/token", "--setup-only")
        self.assertCountEqual(ignored(said), ["DISPLAY_NAME"])
        store.until("the roster has the flag", lambda: store.record()["roster"]["minio_openid_full"])

        store.env = [*MINIO_ROOT, *self.variables("_OLD", ENABLE="off"),
                     *self.variables("_SSO", CLAIM_PREFIX="s3:", CLAIM_NAME="roles", SCOPES="openid, email")]
        said = store.restart("a", *trust, "--oidc-admin", "former", "--oidc-admin", "operators")
        self.assertIn("'operators' replaces 'former'", said)
        self.assertCountEqual(ignored(said), ["CONFIG_URL_OLD", "CLIENT_ID_OLD", "CLIENT_SECRET_OLD"])
        self.assert_works(store, self.sign_in(store, **{"s3:roles": ["readwrite"]}))
        self.exchange(store, 403, policy="readwrite", roles="readwrite")
        self.assertLess({"admin": "operators", "scopes": "openid,email"}.items(),
                        self.master_options(store).items())

        store.env = MINIO_ROOT
        store.restart("a")
        self.assertFalse(secret.exists())

    def test_an_added_provider_does_not_become_the_main_issuer(self):
        store = self.store(MINIO_ROOT)
        present = self.variables("_B", ROLE_POLICY="readonly")
        added = self.variables("_A", CONFIG_URL=self.issuer.url + "/a" + DISCOVERY, CLIENT_ID="a")
        for variables, message in (([], ""), (present, "EVERY token"),
                                   (present + added, "would become the main issuer"), (added, "has changed"),
                                   (present + added, "for workloads only")):
            self.assertIn(message, store.start("a", env=variables))
            self.assertEqual(bool(self.master_options(store)), bool(variables) and "would" not in message)
            store.stop()

    def test_other_options_and_any_in_the_master_config_turn_the_variables_off(self):
        store = self.store(MINIO_ROOT + self.variables())

        # Each of these options turns all variables off, and the start says so.
        for options, config in ((["--oidc-issuer="], []), (["--oidc-claim", "groups"], []),
                                (["--oidc-subject", "job=readonly"], []), (["--oidc-policies="], []),
                                ([], ['--oidc-policies=""']), ([], ["--OIDC_ADMIN=operators"])):
            store.more["master"] = config
            said = store.start("a", "--oidc-ca", self.issuer.ca, *options)
            self.assertCountEqual(ignored(said), ["CONFIG_URL", "CLIENT_ID", "CLIENT_SECRET"])
            self.assertIn("replace all the variables with --oidc options", said)
            self.assert_off(store)
            store.stop()

        # With a complete set of options, only their grants apply.
        store.more["master"] = []
        store.start("a", *self.issuer.options("--oidc-subject", "job=readonly"))
        self.sign_in(store, sub="job")
        self.exchange(store, 403, policy="readwrite", groups="readwrite")

    def test_a_master_config_that_is_a_pipe_turns_the_variables_off(self):
        store = self.store(MINIO_ROOT + self.variables())
        os.mkfifo(store / "pipe")
        said = store.run("a", "--master-config", store / "pipe", "--setup-only")
        self.assertCountEqual(ignored(said), ["CONFIG_URL", "CLIENT_ID", "CLIENT_SECRET"])
        self.assertIn("is a pipe", said)
        self.assertFalse((store / "a/minio-client-secret").exists())

    def test_variables_that_larder_cannot_follow_leave_single_sign_on_off(self):
        store = self.store(MINIO_ROOT)
        cases = ((self.variables(ROLE_POLICY="readonly", CLAIM_NAME="groups"), "both ROLE_POLICY and"),
                 (self.variables() + self.variables("_SECOND"), "only one provider"),
                 (self.variables() + self.variables("_SECOND", ROLE_POLICY="a"), "the same CLIENT_ID"),
                 (self.variables(CONFIG_URL="127.0.0.1:1" + DISCOVERY), "must begin with https://"),
                 (self.variables(CLIENT_ID="larder,account"), "contains a comma"),
                 (self.variables(CLAIM_NAME="realm_access.roles"), "nested claim"),
                 (self.variables(CLIENT_ID=" "), "CLIENT_ID is not set"),
                 (self.variables() + self.variables("_CI", CLIENT_ID=" "), "CONFIG_URL_CI is invalid"),
                 (self.variables(ENABLE="off"), "is enabled"),
                 (self.variables(ENABLE="perhaps"), "is enabled"))
        for variables, reason in cases:
            store.env = MINIO_ROOT + variables
            said = store.run("a", "--setup-only")
            self.assertIn("CONFIG_URL", ignored(said))
            self.assertIn(reason, said)
            self.assertFalse((store / "a/minio-client-secret").exists())
        store.start("a", env=self.variables(CLAIM_NAME="a.b", ENABLE="on"))
        self.assertEqual(self.master_options(store), {})
        self.assert_secret_is_hidden(store)

        open_store = self.store(self.variables())
        self.assertIn("CONFIG_URL", ignored(open_store.start("a")))
        self.assertEqual(self.master_options(open_store), {})

    def test_a_store_of_release_1_3_ignores_the_variables_and_that_release_reads_a_new_store(self):
        store, earlier = self.store(MINIO_ROOT + self.variables()), build_release(RELEASE_1_3) + "/larder"
        store.program = earlier
        store.start("a")
        self.assertIn("upgrade it", store.larder("key", "end-sessions", status=1))
        store.program = LARDER
        self.assertCountEqual(ignored(store.restart("a")), ["CONFIG_URL", "CLIENT_ID", "CLIENT_SECRET"])
        self.assert_off(store)
        joined = self.store(store.env)
        said = joined.run("a", "--token", store / "a/security/token", "--setup-only")
        self.assertIn("CONFIG_URL", ignored(said))
        store.stop()

        store.start("new", "--oidc-ca", self.issuer.ca)
        key = self.sign_in(store, policy="readwrite")
        self.assert_works(store, key)
        store.program = earlier
        store.restart("new")
        self.assert_readable(store, {"/photos/a": store.host.encode()})
        self.assert_ended(store, key)

    def test_a_store_of_release_1_4_keeps_its_sessions_secrets_and_pending_permissions(self):
        store = self.store(["MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=with  spaces",
                            "LARDER_BUCKETS=photos", *self.variables()])
        store.program = build_release(RELEASE_1_4) + "/larder"
        store.start("a", "--oidc-ca", self.issuer.ca)
        key = self.sign_in(store, policy="readwrite")
        self.assert_works(store, key)
        store.stop()
        store.run("a", "--setup-only", "--buckets", "open:download")

        store.program, store.env = LARDER, self.variables()
        self.assertEqual(ignored(store.start("a", "--oidc-ca", self.issuer.ca)), [])
        self.assert_works(store, key)
        self.assert_works(store, self.sign_in(store, policy="readwrite"))
        self.expect(Endpoint(store.settings["s3"], ("root", "with  spaces")).get("/photos/a"), 200)
        self.patiently(lambda: Endpoint(store.settings["s3"], None).get("/open"), 200)

    def test_a_store_of_release_1_4_admits_nobody_new_until_it_is_told_to(self):
        store, trust = self.store(MINIO_ROOT), ["--oidc-ca", self.issuer.ca]
        store.program = build_release(RELEASE_1_4) + "/larder"
        store.run("a", "--setup-only")
        store.program = LARDER

        # These variables enable nothing in a store of release 1.4, and the start says how to opt in.
        for variables in (self.variables(ROLE_POLICY="readonly"),
                          self.variables() + self.variables("_B", CLIENT_ID="b", ROLE_POLICY="readonly"),
                          self.variables(CONFIG_URL="http://127.0.0.1:1" + DISCOVERY)):
            self.assertIn("LARDER_MINIO_OPENID=on", store.start("a", *trust, env=variables))
            self.assert_off(store)
            store.stop()

        # MinIO's wider rules for audiences, and its redirect URI, apply only after opting in.
        store.env += self.variables(REDIRECT_URI="https://minio.example/oauth_callback")
        forms = {"aud": "account", "azp": CLIENT_ID}, {"aud": [CLIENT_ID, "account"], "azp": "ci"}
        for options, env, statuses in (([], [], (400, 400)), (["--oidc-party", CLIENT_ID], [], (200, 400)),
                                       (["--minio-openid"], [], (200, 200)),
                                       ([], ["LARDER_MINIO_OPENID=on"], (200, 200))):
            said = store.start("a", *trust, *options, env=env)
            self.assertEqual("LARDER_MINIO_OPENID=on" in said, 400 in statuses)
            self.assertEqual("redirect-uri" in self.master_options(store), 400 not in statuses)
            for claims, expected in zip(forms, statuses):
                self.exchange(store, expected, policy="readwrite", **claims)
            store.stop()


class ThreeMachines(WithIssuer, FailoverTest):
    def host(self, *args, **how):
        """Each machine has a loopback of its own, and gets a copy of the issuer there."""
        machine = super().host(*args, **how)

        def listen():
            with open(f"/proc/{machine.prefix[2]}/ns/net") as network:
                self.assertEqual(LIBC.setns(network.fileno(), CLONE_NEWNET), 0)
            return Issuer(port=self.issuer.port)

        with ThreadPoolExecutor(1) as thread:
            self.addCleanup(thread.submit(listen).result().close)
        machine.options += self.issuer.options("--oidc-policies", "readwrite")
        return machine

    @real_timeouts
    def test_a_session_works_on_every_machine_until_it_is_ended(self):
        machines = list(self.start_cluster())
        leader = self.leader_of(machines)
        followers = [machine for machine in machines if machine is not leader]
        key = self.sign_in(followers[0], groups="readwrite")
        for machine in machines:
            self.assert_works(machine, key)

        leader.stop(signal.SIGKILL)
        for machine in followers:
            self.assert_serves(machine)
            self.assert_works(machine, key)
        new_leader = self.leader_of(followers)
        follower = next(machine for machine in followers if machine is not new_leader)
        follower.larder("key", "end-sessions")
        for machine in followers:
            self.assert_ended(machine, key)

        leader.start("a")
        self.await_cluster(*machines)
        self.assert_ended(leader, key)
        key = self.sign_in(leader, groups="readwrite")
        for machine in machines:
            self.assert_works(machine, key)

    def leader_of(self, machines):
        return machines[0].until("a machine leads", lambda: next(
            (each for each in machines if status(each).get("cluster", {}).get("role") == "writer"), None))
