"""The secrets, groups, sessions and backups of 4fd1e56f, the first release with SSE-C, keep their meaning.

With SSE-C, a client sends its own encryption key. VARIABLES sets the root access key to ROOT, and "a" is the
store's directory.
"""
import json
import shutil

from access import file_with
from client_keys import sse_c_headers
from fixtures import Fixture
from harness import BIN, Cluster
from imported_users import ImportsUsers, export
from s3 import endpoint_of, with_endpoint
from sessions import Session, policy, statement
from store_secrets import ROOT, VARIABLES, private_files
from supervised import Endpoint, ServerTest
from waiting import wait_for
from web_identity import ARN, WebIdentityTest

EARLIER = "4fd1e56f"


class OneMachine(ServerTest):
    def populate(self, store, programs):
        """Stores an encrypted object and a member of a group, and then rotates all secret keys.

        Returns the member's new credentials, and a list of the credentials that the rotation has revoked.
        """
        self.expect(store.s3().put("/photos"), 200, 409)  # The bucket may exist already.
        self.expect(store.s3().put("/photos/secret", b"confidential", sse_c_headers()), 200)

        store.run_larder("key", "group", "add", "staff", "--policy", "readonly", programs=programs)
        ann = store.run_larder("key", "add", "ann", "--group", "staff", "--json", programs=programs).json()
        revoked = [ROOT, ("ann", ann["secret_key"])]

        store.run_larder("key", "rotate-all", store / "rotated", programs=programs)
        _heading, *lines = (store / "rotated").read_text().splitlines()
        secret_keys = dict(line.split() for line in lines)
        return ("ann", secret_keys["ann"]), revoked

    def assert_populated(self, store, member_account, revoked):
        member = Endpoint(store.settings["s3"], member_account)
        wait_for("the member can read", lambda: member.get("/photos/secret", sse_c_headers()).status == 200,
                 every=0.1, ignoring=OSError)
        self.assertEqual(member.get("/photos/secret", sse_c_headers()).body, b"confidential")
        self.expect(member.get("/photos/secret"), 400)  # The encryption key is missing.
        self.expect(member.put("/photos/new", b"refused"), 403)  # The group may only read.
        for account in revoked:
            self.expect(Endpoint(store.settings["s3"], account).get("/photos/secret", sse_c_headers()), 403)

    def test_its_directories_and_its_backup_work_after_the_upgrade(self):
        fixture = Fixture(self, EARLIER, "secrets-dir")
        store = self.local_machine()
        if fixture.is_new:
            store.program = fixture.programs + "/larder"
            store.start("a", "--secrets-dir", "keys", "--zone", "cellar", env=VARIABLES)
            self.member, self.revoked = self.populate(store, fixture.programs)
            store.run_larder("backup", store / "backup")
            self.assertRegex(store.run_larder("config").stdout, "zone +cellar")
        fixture.load(store, remember=["member", "revoked"])
        secret = (store / "keys/security/secret").read_text()

        # The upgrade keeps the cluster secret in its own directory, and puts no secret on the disk.
        store.start("a", env=VARIABLES)
        self.assert_populated(store, self.member, self.revoked)
        self.assertEqual((store / "keys/security/secret").read_text(), secret)
        self.assertEqual(private_files(store / "a"), [])

        # The earlier release's backup can be restored.
        store.stop()
        shutil.rmtree(store / "a/index")
        store.run_larder("restore", store / "backup", "--db", store / "a/index")
        store.start("a", env=VARIABLES)
        store.run_larder("verify", "--repair")
        self.assert_populated(store, self.member, self.revoked)


class SingleSignOn(WebIdentityTest):
    # These borrowed methods import users and policies from the S3 client `self.source`.
    run_import = ImportsUsers.run_import
    accounts = ImportsUsers.accounts

    def setUp(self):
        self.fixture = Fixture(self, EARLIER, "sign-on")
        super().setUp()

    def import_policies(self, programs, policies):
        """Has a release import these policies, as if they came from MinIO."""
        source = Cluster(**with_endpoint("--credentials", file_with("minio its-secret admin\n"), volumes=1))
        self.addCleanup(source.close)
        self.source = endpoint_of(source.master, account=("minio", "its-secret"))
        documents = {name: json.loads(policy(rule)) for name, rule in policies.items()}
        self.run_import(export(policies=documents), programs=programs)

    def test_a_session_keeps_its_claims_and_the_aliases_of_its_policies(self):
        fixture = self.fixture
        self.start_sso_store("--oidc-policies", "*", release=fixture.programs)
        claims = {"groups": ["home", "no deletes"], "preferred_username": "ann"}
        if fixture.is_new:
            self.ok(self.s3.put("/home"))
            self.import_policies(fixture.programs, {
                "home": statement("s3:*", ARN + "home/${jwt:preferred_username}/*"),
                "no deletes": statement("s3:DeleteObject", ARN + "*", "Deny"),
            })

            # The earlier release issues a session, whose groups name the two policies.
            self.session(**claims)  # The master fetches the issuer's keys while its certificate is valid.
            with fixture.in_fifty_years():
                session = self.session(**claims)
            self.credentials = session.key, session.secret, session.token
        fixture.load(self.cluster, remember=["credentials"])
        earlier_session = Session(self.s3.port, *self.credentials)

        # After the upgrade, that session and a new one may write only to Ann's folder, and may not delete.
        self.cluster.restart_as(BIN)
        for session in earlier_session, self.session(**claims):
            self.ok(session.put("/home/ann/a", b"value"))
            self.expect(session.put("/home/bob/a", b"value"), 403)
            self.expect(session.delete("/home/ann/a"), 403)
