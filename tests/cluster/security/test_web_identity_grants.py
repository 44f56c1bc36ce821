"""What a session from an OpenID Connect token may do, and what ends it.

start_sso_store() starts a store that trusts the mock `issuer`, and key() runs `larder key` as root. token() returns a
token for the subject "id-of-ann" with groups=["readwrite"], unless its arguments replace these claims.
session() exchanges such a token for a temporary access key. --oidc-policies lists the policies that a token's
groups may name, and GRANTS lists "readonly" and "readwrite". --oidc-subject SUBJECT=POLICY gives a policy to
one subject.

abilities() returns "r" if a session may read the test's object, followed by "w" if it may write. assert_ended()
checks that it may do neither. unmatched() checks that a token is refused because it gets no policy.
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

EVERYTHING, READING = policy(statement("s3:*", "*")), policy(statement("s3:GetObject", "*"))
AS_ROOT = {"LARDER_ACCESS_KEY": ROOT[0], "LARDER_SECRET_KEY": ROOT[1]}


class Grants(WebIdentityTest):
    def test_ambiguous_grants_are_refused_at_the_start(self):
        for line, advice in (("oidc-admin = Team #1", "put the value in quotes"),
                             ("oidc-subject = CN=bob,OU=x=readwrite", "'=' as %3D"),
                             ("oidc-subject = repo:acme/*=readwrite", "without wildcards"),
                             ("oidc-policies = photo-*", "works only alone")):
            refusal = run_command(BIN + "/larder-master", "--db", "/nonexistent/index", *self.security,
                                  *self.issuer.options("--config", file_with(line + "\n")), exit_status=2)
            self.assertIn(advice, refusal.stderr)

    def test_a_subject_with_a_missing_policy(self):
        self.start_sso_store("--oidc-subject", "job=readwrite,job=limits")
        self.sts_refused(self.exchange(self.token(sub="job")), 403, "AccessDenied", "'limits'")
        self.key("policy", "set", "limits", "-", data=policy(statement("s3:PutObject", "*", "Deny")))
        session = self.session(sub="job")
        self.assertEqual(self.abilities(session), "r")
        self.key("policy", "remove", "limits")
        self.assert_ended(session)

    def test_too_many_policies(self):
        """The master must not drop some of them instead, because one may have a Deny."""
        self.start_sso_store("--oidc-policies", "*", "--oidc-subject", "job=readwrite")
        # A session can have 32 policies. The subject's own policy counts too, and the names must fit into the
        # session token together with the session's own policy.
        names = [f"{number:02}".ljust(64, "x") for number in range(33)]
        for name in names:
            self.key("policy", "set", name, "-", data=READING)
        self.assertEqual(self.abilities(self.session(groups=names[:32])), "r")
        self.sts_refused(self.exchange(self.token(groups=names)), 400, "PackedPolicyTooLarge")
        self.expect(self.exchange(self.token(sub="job", groups=names[:32])), 400, 403)
        self.sts_refused(self.exchange(self.token(groups=names[:32]), Policy=READING.ljust(2048)), 400,
                         "PackedPolicyTooLarge")

    def test_changed_policies_apply_at_once(self):
        self.start_sso_store("--oidc-policies", "team,limits")
        self.key("policy", "set", "team", "-", data=EVERYTHING)
        self.key("policy", "set", "limits", "-", data=policy(statement("s3:GetObject", "*", "Deny")))
        session = self.session(groups=["team"])
        self.assertEqual(self.abilities(session), "rw")
        self.assertEqual(self.abilities(self.session(groups=["team", "limits"])), "w")
        self.key("policy", "set", "team", "-", data=READING)
        self.assertEqual(self.abilities(session), "r")
        self.key("policy", "remove", "team")
        self.assert_ended(session)
        self.unmatched(self.token(groups=["team"]))

    def test_a_removal_does_not_bring_back_a_built_in_policy(self):
        self.start_sso_store(*GRANTS)
        # Read-only policies replace two built-in ones. "writeonly" can be removed, because no token can get
        # it. Removing "readwrite" would let existing sessions write.
        for name in "readwrite", "writeonly":
            self.key("policy", "set", name, "-", data=READING)
        self.key("policy", "remove", "writeonly")
        for grant in GRANTS, ("--oidc-policies", "*"), ("--oidc-subject", "job=readwrite"):
            self.restart(*self.issuer.options(*grant))
            session = self.session(sub="job")
            refusal = self.cluster.run_larder("key", "policy", "remove", "readwrite", "-m", self.master.url,
                                              variables=AS_ROOT, exit_status=1)
            self.assertIn("built-in policy", refusal.stderr)
            self.assertEqual(self.abilities(session), "r")

    def test_a_session_administers_nothing(self):
        self.start_sso_store("--oidc-policies", "*", "--oidc-admin", "operators")

        # The value of --oidc-admin grants nothing through STS.
        self.unmatched(self.token(groups=["operators"]))
        self.assertEqual(self.abilities(self.session(groups=["operators", "readonly"])), "r")

        # Even with consoleAdmin, a session can neither create sessions nor use MinIO's admin API.
        session = self.session(groups=["operators", "consoleAdmin"])
        self.assertEqual(self.abilities(session), "rw")
        for action in ("AssumeRole", "GetSessionToken"):
            self.sts_refused(assume_role(session, Action=action), 403, "AccessDenied")
        for method, command, query in (("GET", "list-users", {}), ("GET", "info", {}),
                                       ("PUT", "add-service-account", {}),
                                       ("PUT", "add-canned-policy", {"name": "mine"})):
            with self.subTest(command):
                body = EVERYTHING.encode() if method == "PUT" else b""
                self.expect(call(session, method, command, body, **query), 403)

        # It cannot use the native API either.
        native = session.but(port=self.master.port)
        for path in (self.object, "/admin/status", "/admin/metrics", "/admin/accounts", "/admin/oidc"):
            self.expect(native.get(path), 403)
        self.expect(native.post("/admin/end-sessions"), 403)
        self.expect(fetch("GET", self.master.url + self.object, None, basic(":".join(session.account))), 403)

    def test_edited_session_tokens(self):
        self.start_sso_store("--oidc-policies", "readonly,writeonly", "--oidc-subject", "id-of-bob=readwrite")
        session = self.session(groups=["readonly"], policy=READING)
        other = self.session(groups=["writeonly"])

        # Any edit of the session token invalidates it.
        content = base64.b64decode(session.token)
        edits = [content.replace(b"readonly", b"writeonly"), content.replace(b"id-of-ann", b"id-of-bob"),
                 content.replace(READING.encode(), EVERYTHING.encode()),
                 content.replace(READING.encode(), b"")]
        self.assertNotIn(content, edits)
        # These flip one bit in each byte before the policy.
        edits += [content[:offset] + bytes([content[offset] ^ 1]) + content[offset + 1:]
                  for offset in range(content.index(b"{"))]
        for edited in edits:
            self.expect(session.but(token=b64(edited)).get(self.object), 403)

        # So does mixing two sessions, omitting the token or forging it. The real session still works.
        for bad in (session.but(token=other.token), session.but(key=other.key),
                    S3(session.port, session.account),
                    forge(session.port, "", content.decode()),
                    forge(session.port, self.secret.text, content.decode())):
            self.assert_ended(bad)
        self.assertEqual(self.abilities(session), "r")

    def test_end_sessions(self):
        self.start_sso_store(*GRANTS)
        session = self.session()

        # A session survives a restart, and only an administrator can end it.
        self.restart(*self.issuer.options(*GRANTS))
        self.key("add", "app", "--import-secret", "-", data="the-secret-of-app")
        for headers, status in (({}, 401), (basic("app:the-secret-of-app"), 403)):
            self.expect(fetch("POST", self.master.url + "/admin/end-sessions", None, headers), status)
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
        session, old, new = self.session(), self.secret.path, Secret().path
        cluster.volumes[0].stop()
        for words in (cluster.volumes[0].argv, self.security):
            words[words.index(old)] = new
        cluster.master.stop()
        cluster.volumes[0].start()
        self.restart("--previous-secret", old, *self.issuer.options(*GRANTS))
        self.assert_ended(session)
        self.assertEqual(self.abilities(self.session()), "rw")

    def test_the_user_name_in_policies(self):
        self.start_sso_store("--oidc-policies", "home")
        self.key("policy", "set", "home", "-",
                 data=policy(statement("s3:*", ARN + self.bucket[1:] + "/${aws:username}/*")))
        # Each row has a subject and its ${aws:username}, which is the folder in which it may write. The
        # subject "*" must not act as a wildcard, and preferred_username must not count.
        for subject, own in (("ann", "oidc:ann"), ("ann/x", "oidc:ann%2Fx"), ("root", "oidc:root"),
                             ("*", None)):
            session = self.session(sub=subject, groups=["home"], preferred_username="bob")
            for folder in {"oidc:ann", "oidc:ann/x", "oidc:bob", "bob", "root", own or "other"}:
                with self.subTest(subject=subject, folder=folder):
                    is_own = own and (folder + "/").startswith(own + "/")
                    self.expect(session.put(f"{self.bucket}/{folder}/a", b"value"), 200 if is_own else 403)

    def test_a_subject_is_no_access_key(self):
        self.start_sso_store(*GRANTS)
        rules = policy(statement("s3:PutObject", ARN + self.bucket[1:] + "/*", Principal={"AWS": "root"}),
                       statement("s3:GetObject", ARN + self.bucket[1:] + "/*", "Deny",
                                 Principal={"AWS": "oidc:ann"}))
        self.expect(self.s3.put(self.bucket, rules.encode(), policy=""), 204)
        # The subject "root" does not get the Allow for the access key "root", but "oidc:ann" names a subject.
        self.assertEqual(self.abilities(self.session(sub="root", groups=["readonly"])), "r")
        self.assertEqual(self.abilities(self.session(sub="ann", preferred_username="ann")), "w")

    def test_presigned_urls_and_multipart_uploads(self):
        self.start_sso_store(*GRANTS)
        session, reader, path = self.session(), self.session(groups=["readonly"]), self.bucket + "/new"

        # Presigned URLs and signed chunks work within the session's permissions.
        self.ok(session.put(path, b"presigned", expires=600))
        self.assertEqual(self.ok(reader.get(path, expires=600)).body, b"presigned")
        self.assert_s3_error(reader.put(path, b"other", expires=600), 403, "AccessDenied")
        self.ok(put_in_signed_chunks(session, path, b"chunks"))
        self.assert_object(path, b"chunks")

        # A renewed session can finish an upload, but a reader cannot add a part.
        upload = text(self.ok(session.post(path, uploads="")), "UploadId")
        self.ok(session.put(path, PART, uploadId=upload, partNumber=1))
        self.assert_s3_error(reader.put(path, b"end", uploadId=upload, partNumber=2), 403, "AccessDenied")
        renewed = self.session()
        self.ok(renewed.put(path, b"end", uploadId=upload, partNumber=2))
        self.ok(renewed.complete(path, upload, [PART, b"end"]))
        self.assert_object(path, PART + b"end")

    def test_expiry_and_logs(self):
        cluster = self.start_sso_store(*GRANTS, start=False)
        clock, directory = Clock(cluster.path("clock")), cluster.path("access-log")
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
        clock.shift(910)
        short.skew = session.skew = 910  # The clients sign with the shifted time too.
        wait_for("the session expires", lambda: short.get(self.object).status != 200)
        self.assert_s3_error(short.get(self.object), 400, "ExpiredToken")
        self.ok(session.get(self.object))

        # No secret appears in the status or in a log.
        status = cluster.run_larder("status", "--json", variables=AS_ROOT, exit_status=ANY).output
        cluster.master.stop()
        access_log = "".join(path.read_text() for path in pathlib.Path(directory).iterdir())
        written = status + cluster.master.log_text() + access_log
        for secret in (token.rpartition(".")[2], short.secret, short.token.rstrip("="), CLIENT_SECRET):
            self.assertNotIn(secret, written)
