"""Policies that use the claims of single sign-on.

session() exchanges a token of a mock issuer, with the given claims, for a temporary access key. The claim
"groups" selects the policies of the same names, as far as --oidc-policies allows. abilities() returns "r" if
a session may read `self.object`, followed by "w" if it may write beside it.
"""
import base64
import json

from s3 import text, texts
from web_identity import ARN, ConsoleClient, WebIdentityTest


def statement(action, resource, effect="Allow", **more):
    return {"Effect": effect, "Action": "s3:" + action, "Resource": ARN + resource, **more}


def in_group(name):
    return {"ForAnyValue:StringEquals": {"jwt:groups": name}}


class ClaimPolicies(WebIdentityTest):
    def setUp(self):
        super().setUp()
        self.start_sso_store("--oidc-policies", "home,readonly")
        self.ok(self.s3.put("/home"))

    def set_home_policy(self, *statements):
        return self.key("policy", "set", "home", "-", data=json.dumps({"Statement": statements}))

    def test_home_folders(self):
        folder = "${jwt:preferred_username}/*"
        self.assertIn("WARNING: Some issuers", self.set_home_policy(
            statement("GetBucketLocation", "home"),
            statement("ListBucket", "home", Condition={"StringLike": {"s3:prefix": folder}}),
            statement("*Object", "home/" + folder)))

        # Ann can use her folder, and no other value of the claim reaches it.
        ann = self.session(groups=["home"], preferred_username="ann")
        self.assertEqual(texts(ann.get("/"), "Buckets/Bucket/Name"), ["home"])
        self.ok(ann.put("/home/ann/a/b", b"value"))
        self.assertEqual(texts(ann.get("/home", prefix="ann/"), "Contents/Key"), ["ann/a/b"])
        for name in ("bob", "*", "ann/a", "", None, ["ann"], "ann,bob", "ann" + " " * 3000):
            other = self.session(groups=["home"], preferred_username=name, email="ann")
            self.expect(other.get("/home/ann/a/b"), 403)
            self.expect(other.get("/home", prefix="ann/a/"), 403)

        # The console's sign-in asks /userinfo for the claims that the ID token lacks. `requests` is the
        # running total of those requests, and a claim of None is left out of the token.
        console = ConsoleClient(self.master, self.secret, self.issuer)
        self.issuer.person["groups"] = ["home"]
        for lacking, requests in (((), 0), (["preferred_username"], 1),
                                  (["preferred_username", "groups"], 2)):
            self.issuer.id_claims = dict.fromkeys(lacking)
            session = console.sign_in()
            self.assertIn(b'"/home/ann/"', self.expect(session.get("/admin/account"), 200).body)
            self.expect(session.get("/home/ann/", list=""), 200)
            self.assertEqual(self.issuer.requests["/userinfo"], requests)

        # A response about another subject, or a failure, grants nothing.
        self.issuer.id_claims, self.issuer.userinfo = {"preferred_username": None}, {"sub": "id-of-bob"}
        self.expect(console.sign_in().get("/home/ann/", list=""), 403)
        self.issuer.responses["/userinfo"] = 500, {}, {}
        self.expect(console.sign_in().get("/home/ann/", list=""), 403)

    def test_groups(self):
        self.set_home_policy(statement("*", "*"))

        # A session does not carry the groups that no policy mentions.
        earlier = self.session(groups=["home", "staff"])
        token = text(self.exchange(self.token(groups=["home", "staff"])), "*/Credentials/SessionToken")
        self.assertNotIn(b"staff", base64.b64decode(token))

        # An earlier session must therefore sign in again once a policy mentions groups.
        self.assertNotIn("WARNING", self.set_home_policy(
            statement("*", "*", Condition=in_group("staff")),
            statement("PutObject", "*", "Deny", Condition=in_group("guests"))))
        self.assertIn(b"sign in again", self.expect(earlier.get(self.object), 403).body)

        # New sessions obey the conditions, even with 500 groups and a long session policy.
        many = [f"department-{number}" for number in range(500)]
        long_policy = json.dumps({"Statement": statement("*", "*", Sid="a" * 1900)})
        for groups, abilities in (([], ""), (["staff"], "rw"), (["staff", "guests"], "r"), (many, ""),
                                  ([*many, "staff", "guests"], "r")):
            for policy in (None, long_policy):
                session = self.session(policy=policy, groups=["home", *groups])
                self.assertEqual(self.abilities(session), abilities, groups[-2:])
