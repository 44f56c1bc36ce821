"""After `larder import --users`, a policy's name means what it meant on MinIO, or denies everything.

Names matter because a token of single sign-on gets the policies that its groups name. export() builds MinIO's
export file, and users(ann="a,b") gives "ann" the policies "a" and "b". UNENFORCEABLE has a Deny with an LDAP
variable, which larder cannot evaluate. A second larder store stands in for the MinIO server.
"""
from access import file_with
from fixtures import Fixture
from harness import BIN, Cluster
from imported_users import SECRET, UNENFORCEABLE, ImportsUsers, export, policy, statement, users
from s3 import endpoint_of, with_endpoint
from web_identity import WebIdentityTest

EVERYTHING = policy(statement("Allow", "*"))
READING = policy(statement("Allow", "GetObject"))
NO_WRITES = policy(statement("Deny", "PutObject"))
RELEASE_1_4 = "7081097b"


class NamesTest(WebIdentityTest):
    fixture = None  # A test of an earlier release sets this before setUp().

    # run_import() imports from `self.source`, and returns the output. accounts() lists the access keys.
    run_import = ImportsUsers.run_import
    accounts = ImportsUsers.accounts

    def setUp(self):
        super().setUp()
        self.start_sso_store("--oidc-policies", "*", release=self.fixture and self.fixture.programs)

    def start_source(self):
        source = Cluster(**with_endpoint("--credentials", file_with("minio its-secret admin\n"), volumes=1))
        self.addCleanup(source.close)
        self.source = endpoint_of(source.master, account=("minio", "its-secret"))

    def token_may(self, *names):
        """Returns "r" if a token with these groups may read, followed by "w" if it may write."""
        return self.abilities(self.session(groups=list(names)))

    def user_may(self, name):
        return self.abilities(endpoint_of(self.master, account=(name, SECRET)))


class Names(NamesTest):
    def setUp(self):
        super().setUp()
        self.start_source()

    def test_a_token_gets_no_more_than_on_minio(self):
        # "readwrite" and "consoleAdmin" are also built-in policies. larder does not allow a name such as "no
        # writes", but a token that has it must still get its Deny.
        policies = {"readwrite": READING, "all": EVERYTHING, "odd": UNENFORCEABLE,
                    "consoleAdmin": UNENFORCEABLE, "no writes": NO_WRITES, "odd/too": UNENFORCEABLE}
        path = export(policies=policies, **users(ann="readwrite"))
        before = self.accounts()

        # A dry run changes nothing.
        self.run_import(path, "--dry-run", status=1)
        self.assertEqual(self.accounts(), before)

        # A name whose policy cannot be enforced denies everything, even after a second import.
        for _ in range(2):
            output = self.run_import(path, status=1)

            self.assertEqual(self.token_may("readwrite"), "r")
            self.assertEqual(self.token_may("all"), "rw")
            self.assertEqual(self.token_may("all", "no writes"), "r")
            self.assertEqual(self.token_may("all", "other group"), "rw")  # No policy has that name.
            self.assertEqual(self.token_may("all", "odd"), "")
            self.assertEqual(self.token_may("all", "odd/too"), "")
            self.assertEqual(self.token_may("consoleAdmin"), "")
            self.assertRegex(output, "'odd'.*this name denies everything")
            self.assertEqual(self.user_may("ann"), "r")

        # Importing a corrected policy lifts the denial.
        self.run_import(export(policies={"odd": NO_WRITES}))
        self.assertEqual(self.token_may("all", "odd"), "r")

    def test_a_token_does_not_regain_a_removed_policy(self):
        path = export(policies={"all": EVERYTHING, "reading": READING})
        self.run_import(path)
        self.assertEqual(self.token_may("all", "reading"), "rw")
        self.accounts(action="remove", policy="all")

        output = self.run_import(path, status=1)

        self.assertIn("policy 'all': it was removed from larder", output)
        self.assertEqual(self.token_may("all", "reading"), "r")

    def test_a_policy_that_minio_has_removed_is_named(self):
        self.run_import(export(policies={"all": EVERYTHING, "a b": READING}))

        output = self.run_import(export(policies={"a b": READING}))

        self.assertIn("The policy 'all' is only in larder", output)
        self.assertNotIn("'policy-", output.partition("Policies:")[2])

    def test_a_subject_keeps_its_built_in_policy(self):
        self.restart(*self.issuer.options("--oidc-subject", "ci=readonly"))
        before = self.accounts()

        output = self.run_import(export(policies={"readonly": EVERYTHING}), status=1)

        self.assertIn("'readonly' is different in larder, and --oidc-subject grants it", output)
        self.assertEqual(self.accounts(), before)


class EarlierRelease(NamesTest):
    def setUp(self):
        self.start_source()  # It is no part of the fixture.
        self.fixture = Fixture(self, RELEASE_1_4, "imported-policy-names")
        super().setUp()

    def test_a_second_import_corrects_that_of_release_1_4_0(self):
        path = export(policies={"readwrite": READING, "a b": READING}, **users(ann="readwrite,a b"))
        if self.fixture.is_new:
            self.run_import(path, programs=self.fixture.programs)
        self.fixture.load(self.cluster, remember=["bucket", "object"])
        self.cluster.restart_as(BIN)

        # Release 1.4.0 stores MinIO's "readwrite" under another name, so a token gets the built-in policy.
        self.assertEqual(self.token_may("readwrite"), "rw")

        self.assertIn("Users: 0 added, 1 already present", self.run_import(path))
        self.assertEqual(self.token_may("readwrite"), "r")
        self.assertEqual(self.user_may("ann"), "r")
