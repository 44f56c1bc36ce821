"""Policies that use the claims of single sign-on.

Each test has a store that trusts a mock issuer, an empty bucket "home", and `self.object` in another bucket.
session() exchanges a token with the given claims for a temporary access key. A token whose claim "groups"
has "home" gets the policy "home". abilities() returns "r" if a session may read `self.object`, followed by
"w" if it may write beside it.
"""
import base64
import json

from s3 import text, texts
from web_identity import ARN, ConsoleClient, WebIdentityTest


def statement(action, resource, effect="Allow", **more):
    return {"Effect": effect, "Action": "s3:" + action, "Resource": ARN + resource, **more}


def in_group(name):
    return {"ForAnyValue:StringEquals": {"jwt:groups": name}}


ALLOW_EVERYTHING = statement("*", "*")
STAFF_ONLY_AND_GUESTS_CANNOT_WRITE = [
    statement("*", "*", Condition=in_group("staff")),
    statement("PutObject", "*", effect="Deny", Condition=in_group("guests")),
]
HOME_FOLDERS = [
    statement("GetBucketLocation", "home"),
    statement("ListBucket", "home", Condition={"StringLike": {"s3:prefix": "${jwt:preferred_username}/*"}}),
    statement("*Object", "home/${jwt:preferred_username}/*"),
]


class ClaimPolicies(WebIdentityTest):
    def setUp(self):
        super().setUp()
        self.start_sso_store("--oidc-policies", "home,readonly")
        self.ok(self.s3.put("/home"))

    def set_home_policy(self, *statements):
        """Returns the standard output of the command."""
        return self.key("policy", "set", "home", "-", data=json.dumps({"Statement": statements}))

    def sign_in_at_console(self, *, id_token_lacks):
        """Signs in the issuer's person, "ann", as a member of the group "home". The master can ask the
        issuer's /userinfo for the claims that the ID token lacks."""
        self.issuer.person["groups"] = ["home"]
        self.issuer.id_claims = {claim: None for claim in id_token_lacks}
        return ConsoleClient(self.master, self.secret, self.issuer).sign_in()

    def test_a_policy_that_trusts_the_user_name_gets_a_warning(self):
        printed = self.set_home_policy(*HOME_FOLDERS)

        self.assertIn("WARNING: Some issuers", printed)

    def test_only_the_exact_user_name_reaches_a_home_folder(self):
        self.set_home_policy(*HOME_FOLDERS)

        ann = self.session(groups=["home"], preferred_username="ann")
        self.assertEqual(texts(ann.get("/"), "Buckets/Bucket/Name"), ["home"])
        self.ok(ann.put("/home/ann/a/b", b"value"))
        self.assertEqual(texts(ann.get("/home", prefix="ann/"), "Contents/Key"), ["ann/a/b"])

        other_names = {
            "another user": "bob",
            "a wildcard": "*",
            "a folder inside ann's": "ann/a",
            "an empty name": "",
            "no claim": None,
            "a list": ["ann"],
            "two names": "ann,bob",
            "a very long name that begins with ann": "ann" + " " * 3000,
        }
        for case, name in other_names.items():
            with self.subTest(case):
                other = self.session(groups=["home"], preferred_username=name, email="ann")
                self.expect(other.get("/home/ann/a/b"), 403)
                self.expect(other.get("/home", prefix="ann/a/"), 403)

    def test_an_unverified_email_address_counts_as_missing(self):
        self.set_home_policy(statement("*", "*", Condition={"StringLike": {"jwt:email": "*@example.com"}}))

        for verified, abilities in (True, "rw"), (None, "rw"), (False, ""), ("false", ""):
            with self.subTest(verified):
                session = self.session(groups=["home"], email="ann@example.com", email_verified=verified)
                self.assertEqual(self.abilities(session), abilities)

        with self.subTest("from userinfo"):
            for verified, status in (True, 200), (False, 403):
                self.issuer.person |= {"email": "ann@example.com", "email_verified": verified}
                session = self.sign_in_at_console(id_token_lacks=["email", "email_verified"])
                self.expect(session.get("/home/", list=""), status)

    def test_an_unverified_email_address_names_no_policy(self):
        self.restart(*self.issuer.options("--oidc-claim", "email", "--oidc-policies", "readonly"))

        self.assertEqual(self.abilities(self.session(email="readonly", email_verified=True)), "r")
        refusal = self.exchange(self.token(email="readonly", email_verified=False))
        self.sts_refused(refusal, 403, "AccessDenied", "has not verified the email address")

    def test_the_console_asks_userinfo_only_if_the_id_token_lacks_a_claim(self):
        self.set_home_policy(*HOME_FOLDERS)

        def check_sign_in(*, id_token_lacks, userinfo_requests_so_far):
            session = self.sign_in_at_console(id_token_lacks=id_token_lacks)

            account = self.expect(session.get("/admin/account"), 200)
            self.assertIn(b'"/home/ann/"', account.body)
            self.expect(session.get("/home/ann/", list=""), 200)
            self.assertEqual(self.issuer.requests["/userinfo"], userinfo_requests_so_far)

        check_sign_in(id_token_lacks=[], userinfo_requests_so_far=0)
        check_sign_in(id_token_lacks=["preferred_username"], userinfo_requests_so_far=1)
        check_sign_in(id_token_lacks=["preferred_username", "groups"], userinfo_requests_so_far=2)

    def sign_in_once_with_a_correct_userinfo(self):
        """A later sign-in must not reuse the user name that the master learns here."""
        session = self.sign_in_at_console(id_token_lacks=["preferred_username"])
        self.expect(session.get("/home/ann/", list=""), 200)

    def test_userinfo_about_another_subject_grants_nothing(self):
        self.set_home_policy(*HOME_FOLDERS)
        self.sign_in_once_with_a_correct_userinfo()
        self.issuer.userinfo = {"sub": "id-of-bob"}

        session = self.sign_in_at_console(id_token_lacks=["preferred_username"])

        self.assertEqual(self.issuer.requests["/userinfo"], 2)  # Each sign-in has asked once.
        self.expect(session.get("/home/ann/", list=""), 403)

    def test_a_failure_of_userinfo_grants_nothing(self):
        self.set_home_policy(*HOME_FOLDERS)
        self.sign_in_once_with_a_correct_userinfo()
        self.issuer.responses["/userinfo"] = 500, {}, {}

        session = self.sign_in_at_console(id_token_lacks=["preferred_username"])

        self.expect(session.get("/home/ann/", list=""), 403)

    def test_a_session_does_not_carry_groups_that_no_policy_mentions(self):
        self.set_home_policy(ALLOW_EVERYTHING)

        response = self.exchange(self.token(groups=["home", "staff"]))

        session_token = text(response, "*/Credentials/SessionToken")
        self.assertNotIn(b"staff", base64.b64decode(session_token))

    def test_an_earlier_session_must_sign_in_again_once_a_policy_mentions_groups(self):
        self.set_home_policy(ALLOW_EVERYTHING)
        earlier = self.session(groups=["home", "staff"])

        printed = self.set_home_policy(*STAFF_ONLY_AND_GUESTS_CANNOT_WRITE)

        self.assertNotIn("WARNING", printed)
        # The session does not carry "staff", so the master cannot evaluate the conditions.
        refusal = self.expect(earlier.get(self.object), 403)
        self.assertIn(b"sign in again", refusal.body)

    def test_conditions_on_groups_hold_even_with_many_groups_and_a_long_session_policy(self):
        self.set_home_policy(*STAFF_ONLY_AND_GUESTS_CANNOT_WRITE)
        many = [f"department-{number}" for number in range(500)]
        long_policy = json.dumps({"Statement": statement("*", "*", Sid="a" * 1900)})

        def check(case, *, groups, abilities):
            with self.subTest(case):
                session = self.session(groups=["home", *groups])
                self.assertEqual(self.abilities(session), abilities)

                session = self.session(groups=["home", *groups], policy=long_policy)
                self.assertEqual(self.abilities(session), abilities)

        check("no other group", groups=[], abilities="")
        check("staff", groups=["staff"], abilities="rw")
        check("staff and guest", groups=["staff", "guests"], abilities="r")
        check("many unrelated groups", groups=many, abilities="")
        check("staff and guest after many groups", groups=[*many, "staff", "guests"], abilities="r")
