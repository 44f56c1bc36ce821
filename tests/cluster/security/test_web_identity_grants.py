"""What a session from an OpenID Connect token may do, and what ends it.

start_sso_store() starts a store that trusts the mock `self.issuer`. It sets root's client `self.s3`, and
stores `self.object` in `self.bucket`. key() runs `larder key` as root, and restart() restarts the master.
--oidc-policies lists the policies that a token's groups may name, and GRANTS lists "readonly" and
"readwrite". --oidc-subject SUBJECT=POLICY gives a policy to one subject.

token() returns a token for the subject "id-of-ann" with groups=["readwrite"], unless its arguments replace
these claims. session() exchanges such a token for an S3 client with a temporary access key. abilities()
returns "r", "w", "rw" or "", according to whether a client may read and write.
"""
import base64
import pathlib

import access_logs
from access import Secret, basic, file_with
from clocks import Clock
from command_runner import ANY, run_command
from harness import BIN, fetch
from issuer import CLIENT_SECRET, assume
from mc_admin import call
from s3 import PART, S3, b64, text
from s3_stores import ROOT
from sessions import assume_role, forge, policy, put_in_signed_chunks, statement
from waiting import wait_for
from web_identity import ARN, GRANTS, WebIdentityTest

EVERYTHING = policy(statement("s3:*", "*"))
READING = policy(statement("s3:GetObject", "*"))
POLICIES_MAX = 32  # A session can have this many named policies.
NAME_MAX = 64  # This is the length of the longest name of a policy.
SESSION_POLICY_MAX = 2048  # in bytes
AS_ROOT = {"LARDER_ACCESS_KEY": ROOT[0], "LARDER_SECRET_KEY": ROOT[1]}


class Grants(WebIdentityTest):
    def set_policy(self, name, document):
        self.key("policy", "set", name, "-", data=document)

    def assert_gets_no_policy(self, token):
        self.sts_refused(self.exchange(token), 403, "AccessDenied", "--oidc-policies")

    def test_ambiguous_grants_are_refused_at_the_start(self):
        for line, advice in (("oidc-admin = Team #1", "put the value in quotes"),
                             ("oidc-subject = CN=bob,OU=x=readwrite", "'=' as %3D"),
                             ("oidc-subject = repo:acme/*=readwrite", "without wildcards"),
                             ("oidc-policies = photo-*", "works only alone")):
            refusal = run_command(BIN + "/larder-master", "--db", "/nonexistent/index", *self.security,
                                  *self.issuer.options("--config", file_with(line + "\n")), exit_status=2)
            self.assertIn(advice, refusal.stderr)

    def test_a_subject_has_access_only_while_all_its_policies_exist(self):
        self.start_sso_store("--oidc-subject", "job=readwrite,job=limits")
        self.sts_refused(self.exchange(self.token(sub="job")), 403, "AccessDenied", "'limits'")

        self.set_policy("limits", policy(statement("s3:PutObject", "*", "Deny")))
        session = self.session(sub="job")
        self.assertEqual(self.abilities(session), "r")

        self.key("policy", "remove", "limits")
        self.assert_ended(session)

    def test_a_token_with_too_many_policies_is_refused(self):
        """The master must not drop some of them instead, because one may have a Deny."""
        self.start_sso_store("--oidc-policies", "*", "--oidc-subject", "job=readwrite")
        too_many = [f"{number:02}".ljust(NAME_MAX, "x") for number in range(POLICIES_MAX + 1)]
        most = too_many[:POLICIES_MAX]
        for name in too_many:
            self.set_policy(name, READING)

        self.assertEqual(self.abilities(self.session(groups=most)), "r")
        self.sts_refused(self.exchange(self.token(groups=too_many)), 400, "PackedPolicyTooLarge")

        # The subject's own policy counts too.
        self.expect(self.exchange(self.token(sub="job", groups=most)), 400, 403)

        # The names must fit into the session token together with the session's own policy.
        response = self.exchange(self.token(groups=most), Policy=READING.ljust(SESSION_POLICY_MAX))
        self.sts_refused(response, 400, "PackedPolicyTooLarge")

    def test_changed_policies_apply_at_once(self):
        self.start_sso_store("--oidc-policies", "team,limits")
        self.set_policy("team", EVERYTHING)
        self.set_policy("limits", policy(statement("s3:GetObject", "*", "Deny")))
        session = self.session(groups=["team"])
        self.assertEqual(self.abilities(session), "rw")
        self.assertEqual(self.abilities(self.session(groups=["team", "limits"])), "w")

        self.set_policy("team", READING)
        self.assertEqual(self.abilities(session), "r")

        self.key("policy", "remove", "team")
        self.assert_ended(session)
        self.assert_gets_no_policy(self.token(groups=["team"]))

    def test_a_removal_does_not_bring_back_a_built_in_policy(self):
        self.start_sso_store(*GRANTS)
        # Read-only policies replace two built-in ones.
        self.set_policy("readwrite", READING)
        self.set_policy("writeonly", READING)

        # "writeonly" can be removed, because no token can get it.
        self.key("policy", "remove", "writeonly")

        # Removing "readwrite" would let existing sessions write, whichever option has granted it.
        for grant in GRANTS, ("--oidc-policies", "*"), ("--oidc-subject", "job=readwrite"):
            self.restart(*self.issuer.options(*grant))
            session = self.session(sub="job")
            refusal = self.cluster.run_larder("key", "policy", "remove", "readwrite", "-m", self.master.url,
                                              variables=AS_ROOT, exit_status=1)
            self.assertIn("built-in policy", refusal.stderr)
            self.assertEqual(self.abilities(session), "r")

    def test_the_admin_group_grants_nothing_through_sts(self):
        self.start_sso_store("--oidc-policies", "*", "--oidc-admin", "operators")

        self.assert_gets_no_policy(self.token(groups=["operators"]))
        self.assertEqual(self.abilities(self.session(groups=["operators", "readonly"])), "r")

    def test_a_session_administers_nothing_even_with_console_admin(self):
        self.start_sso_store("--oidc-policies", "*", "--oidc-admin", "operators")
        session = self.session(groups=["operators", "consoleAdmin"])
        self.assertEqual(self.abilities(session), "rw")

        # It cannot create sessions.
        for action in ("AssumeRole", "GetSessionToken"):
            self.sts_refused(assume_role(session, Action=action), 403, "AccessDenied")

        # It cannot use MinIO's admin API.
        self.expect(call(session, "GET", "list-users", b""), 403)
        self.expect(call(session, "GET", "info", b""), 403)
        self.expect(call(session, "PUT", "add-service-account", EVERYTHING.encode()), 403)
        self.expect(call(session, "PUT", "add-canned-policy", EVERYTHING.encode(), name="mine"), 403)

        # It cannot use the native API either.
        native = session.but(port=self.master.port)
        for path in (self.object, "/admin/status", "/admin/metrics", "/admin/accounts", "/admin/oidc"):
            self.expect(native.get(path), 403)
        self.expect(native.post("/admin/end-sessions"), 403)
        self.expect(fetch("GET", self.master.url + self.object, None, basic(":".join(session.account))), 403)

    def test_an_edited_or_forged_session_token_is_refused(self):
        self.start_sso_store("--oidc-policies", "readonly,writeonly", "--oidc-subject", "id-of-bob=readwrite")
        session = self.session(groups=["readonly"], policy=READING)
        other = self.session(groups=["writeonly"])
        content = base64.b64decode(session.token)

        edits = {
            "another grant": content.replace(b"readonly", b"writeonly"),
            "another subject": content.replace(b"id-of-ann", b"id-of-bob"),
            "a wider session policy": content.replace(READING.encode(), EVERYTHING.encode()),
            "no session policy": content.replace(READING.encode(), b""),
        }
        policy_offset = content.index(b"{")
        for offset in range(policy_offset):
            flipped = bytearray(content)
            flipped[offset] ^= 1
            edits[f"a flipped bit in byte {offset}"] = bytes(flipped)
        for case, edited in edits.items():
            with self.subTest(case):
                self.assertNotEqual(edited, content)
                self.expect(session.but(token=b64(edited)).get(self.object), 403)

        impostors = {
            "the token of another session": session.but(token=other.token),
            "the access key of another session": session.but(key=other.key),
            "no token": S3(session.port, session.account),
            "derived from an empty secret": forge(session.port, "", content.decode()),
            "derived from the cluster secret": forge(session.port, self.secret.text, content.decode()),
        }
        for case, impostor in impostors.items():
            with self.subTest(case):
                self.assertEqual(self.abilities(impostor), "")

        self.assertEqual(self.abilities(session), "r")

    def test_only_an_administrator_ends_sessions_and_a_restart_changes_nothing(self):
        self.start_sso_store(*GRANTS)
        session = self.session()

        # A session survives a restart, and only an administrator can end it.
        self.restart(*self.issuer.options(*GRANTS))
        self.key("add", "app", "--import-secret", "-", data="the-secret-of-app")
        url = self.master.url + "/admin/end-sessions"
        self.expect(fetch("POST", url, None, {}), 401)
        self.expect(fetch("POST", url, None, basic("app:the-secret-of-app")), 403)
        self.assertEqual(self.abilities(session), "rw")

        # It stays ended after a restart, and later sessions and ordinary access keys are unaffected.
        self.key("end-sessions")
        self.assert_ended(session)
        later = self.session()
        self.restart(*self.issuer.options(*GRANTS))
        self.assert_ended(session)
        self.assertEqual(self.abilities(later), "rw")
        self.assertEqual(self.abilities(S3(self.s3.port, ("app", "the-secret-of-app"))), "rw")

    def test_a_new_cluster_secret_ends_sessions(self):
        cluster = self.start_sso_store(*GRANTS)
        session = self.session()
        old_secret = self.secret.path
        new_secret = Secret().path

        # restart() takes the master's --secret from `self.security`.
        volume = cluster.volumes[0]
        volume.stop()
        cluster.master.stop()
        for argv in (volume.argv, self.security):
            argv[argv.index(old_secret)] = new_secret
        volume.start()
        self.restart("--previous-secret", old_secret, *self.issuer.options(*GRANTS))

        self.assert_ended(session)
        self.assertEqual(self.abilities(self.session()), "rw")

    def test_the_user_name_in_a_policy_is_the_escaped_subject(self):
        self.start_sso_store("--oidc-policies", "home")
        own_folder = ARN + self.bucket.removeprefix("/") + "/${aws:username}/*"
        self.set_policy("home", policy(statement("s3:*", own_folder)))
        folders = ["oidc:ann", "oidc:ann/x", "oidc:ann%2Fx", "oidc:bob", "oidc:root", "bob", "root", "other"]
        writable_by_subject = {
            "ann": ["oidc:ann", "oidc:ann/x"],
            "ann/x": ["oidc:ann%2Fx"],  # The slash does not lead into Ann's folder.
            "root": ["oidc:root"],  # This subject is not the access key "root".
            "*": [],  # This subject is no wildcard.
        }

        for subject, writable in writable_by_subject.items():
            # preferred_username must not count, so nobody can write to Bob's folders.
            session = self.session(sub=subject, groups=["home"], preferred_username="bob")
            for folder in folders:
                with self.subTest(subject=subject, folder=folder):
                    response = session.put(f"{self.bucket}/{folder}/a", b"value")
                    self.expect(response, 200 if folder in writable else 403)

    def test_a_subject_is_no_access_key(self):
        self.start_sso_store(*GRANTS)
        objects = ARN + self.bucket.removeprefix("/") + "/*"
        rules = policy(statement("s3:PutObject", objects, Principal={"AWS": "root"}),
                       statement("s3:GetObject", objects, "Deny", Principal={"AWS": "oidc:ann"}))
        self.expect(self.s3.put(self.bucket, rules.encode(), policy=""), 204)
        # The subject "root" does not get the Allow for the access key "root", but "oidc:ann" names a subject.
        self.assertEqual(self.abilities(self.session(sub="root", groups=["readonly"])), "r")
        self.assertEqual(self.abilities(self.session(sub="ann", preferred_username="ann")), "w")

    def test_presigned_urls_and_signed_chunks_work_within_the_permissions(self):
        self.start_sso_store(*GRANTS)
        session = self.session()
        reader = self.session(groups=["readonly"])
        path = self.bucket + "/new"

        self.ok(session.put(path, b"presigned", expires=600))
        self.assertEqual(self.ok(reader.get(path, expires=600)).body, b"presigned")
        self.assert_s3_error(reader.put(path, b"other", expires=600), 403, "AccessDenied")
        self.ok(put_in_signed_chunks(session, path, b"chunks"))
        self.assert_object(path, b"chunks")

    def test_a_renewed_session_can_finish_a_multipart_upload_but_a_reader_cannot(self):
        self.start_sso_store(*GRANTS)
        session = self.session()
        reader = self.session(groups=["readonly"])
        path = self.bucket + "/new"

        upload = text(self.ok(session.post(path, uploads="")), "UploadId")
        self.ok(session.put(path, PART, uploadId=upload, partNumber=1))
        self.assert_s3_error(reader.put(path, b"end", uploadId=upload, partNumber=2), 403, "AccessDenied")
        renewed = self.session()
        self.ok(renewed.put(path, b"end", uploadId=upload, partNumber=2))
        self.ok(renewed.complete(path, upload, [PART, b"end"]))
        self.assert_object(path, PART + b"end")

    def test_a_session_is_logged_without_its_secrets_until_it_expires(self):
        cluster = self.start_sso_store(*GRANTS, start=False)
        clock = Clock(cluster.path("clock"))
        directory = cluster.path("access-log")
        cluster.master.argv += ["--access-log", "all", "--access-log-dir", directory]
        clock.apply_to(cluster.master, *cluster.volumes)
        cluster.volumes[0].start()
        cluster.start_master()
        self.store_sample_object(cluster.master)

        # The access log names the person, and escapes special characters.
        for claims, name in (({}, "oidc:id-of-ann"), ({"preferred_username": "ann"}, "oidc:id-of-ann/ann"),
                             ({"email": "ann@mail.example"}, "oidc:id-of-ann/ann@mail.example"),
                             ({"sub": "a/b\n", "preferred_username": "c d"}, "oidc:a%2Fb%0A/c%20d")):
            session = self.session(**claims)
            self.ok(session.put(self.bucket + "/logged", b"value"))
            access_logs.await_line(directory, "changes", operation="PutObject", access_key=name,
                                   session=session.key)
            access_logs.await_line(directory, "other", operation="AssumeRoleWithWebIdentity", access_key=name,
                                   session=session.key)

        # A session of 900 seconds expires, but a longer one continues.
        token = self.token()
        short = assume(self.s3.port, token, DurationSeconds=900)
        self.assertEqual(self.abilities(short), "rw")
        elapsed = 900 + 10
        clock.shift(elapsed)
        short.skew = elapsed  # The clients sign with the shifted time too.
        session.skew = elapsed
        wait_for("the session expires", lambda: short.get(self.object).status != 200)
        self.assert_s3_error(short.get(self.object), 400, "ExpiredToken")
        self.ok(session.get(self.object))

        # No secret appears in the status or in a log.
        status = cluster.run_larder("status", "--json", variables=AS_ROOT, exit_status=ANY).output
        cluster.master.stop()
        access_log = "".join(path.read_text() for path in pathlib.Path(directory).iterdir())
        written = status + cluster.master.log_text() + access_log
        _, _, signature = token.split(".")
        for secret in (signature, short.secret, short.token.rstrip("="), CLIENT_SECRET):
            self.assertNotIn(secret, written)
