"""Random policies with claims give the same verdicts on a real MinIO, and on larder after an import.

Both stores get the same variables and the same tokens. RIGHTS_SEEDS chooses other setups.

A *claim* is a field of an OpenID token, which a policy can use as in ${jwt:email}. The claim `roles` names
the token's policy. A *verdict* says whether a request was allowed. larder must never allow more than MinIO,
and may refuse more only if the manual and the import say so.
"""
import collections
import json
import os
import pathlib
import random
import re
from unittest import mock
from urllib.parse import urlencode

from access import file_with
from harness import ROOT
from imported_users import SECRET, ImportsUsers, policy, statement
from issuer import CLIENT_ID, CLIENT_SECRET, DISCOVERY, Issuer, rsa_key
from real_minio import Minio, seeds
from s3 import text
from s3_stores import ROOT as ROOT_KEY
from sessions import FORM
from supervised import Endpoint, ServerTest

ADMIN = "/minio/admin/v3/"
CLAIMS = ["preferred_username", "sub", "email"]
NAMES = ["ann", "bob", "Ann", "a@b.org", "a$b"]
GROUPS = ["staff", "ops", "Staff", "/staff", "s*"]
# In the lists of random choices, an item that is repeated is more likely. None removes the claim.
ODD_NAMES = ["*", "a*", "a?n", "ann/x", "$", "${jwt:sub}", "${*}", "..", "", None, None, 7, ["ann"]]
FOLDERS = [*NAMES, "*", "a*", "a?n", "ann/x", "$", "7", "x-ann", "x-", "${jwt:sub}", "${jwt:email}"]
OPERATORS = "Equals NotEquals Like NotLike EqualsIgnoreCase NotEqualsIgnoreCase".split()
HOME = policy(
    statement("Allow", "ListBucket", "home", Condition={"StringLike": {"s3:prefix": "${jwt:email}/*"}}),
    statement("Allow", "GetObject DeleteObject", "home/${jwt:preferred_username}/*"))


def draw_condition(rng, variable, is_listing):
    keys = ["jwt:groups", "jwt:" + rng.choice(CLAIMS)]
    if is_listing:
        keys += ["s3:prefix", "s3:prefix"]
    key = rng.choice(keys)
    if rng.random() < 0.08:
        return {"Null": {key: rng.random() < 0.5}}

    if key == "jwt:groups":
        candidates = GROUPS
    elif key == "s3:prefix":
        candidates = [variable + "/*", variable + "/", "bob/"]
    else:
        candidates = [*NAMES, "a*", "*", variable]
    values = rng.sample(candidates, rng.randint(1, 2))
    prefix = rng.choice(["", "", "ForAnyValue:", "ForAllValues:"])
    return {prefix + "String" + rng.choice(OPERATORS): {key: values}}


def draw_statement(rng, effect):
    variable = "${jwt:%s}" % rng.choice(CLAIMS)
    is_listing = rng.random() < 0.3
    objects = rng.choice(["*", "*", variable + "/*", variable + "*", f"x-{variable}/a"])
    if is_listing:
        drawn = statement(effect, "ListBucket", "home")
    else:
        drawn = statement(effect, rng.choice(["GetObject", "*"]), "home/" + objects)
    if is_listing or rng.random() < 0.5:
        drawn["Condition"] = draw_condition(rng, variable, is_listing)
    return drawn


def draw_policy(rng):
    denials = [draw_statement(rng, "Deny") for _ in range(rng.choice((0, 0, 1, 1, 2)))]
    if denials and rng.random() < 0.6:
        return policy(statement("Allow", "*"), *denials)
    grants = [draw_statement(rng, "Allow") for _ in range(rng.randint(1, 2))]
    return policy(*denials, *grants)


def draw_claims(rng, oddness):
    """`oddness` is the probability that a claim is missing, has a wrong type, or is another odd name."""
    claims = {name: rng.choice(ODD_NAMES if rng.random() < oddness else NAMES) for name in CLAIMS}
    claims["groups"] = rng.sample(GROUPS, rng.randint(1, 3))
    if rng.random() < oddness:
        claims["groups"] = rng.choice([None, [], "staff"])
    # Every token needs a subject.
    if not claims["sub"] or not isinstance(claims["sub"], str):
        claims["sub"] = "ann"
    return claims


def intended_difference(document, claims):
    """Returns the row of larder-policy-reference(7) that lets larder refuse more than MinIO, or None."""
    for is_variable, name in re.findall(r"(\{?)jwt:(\w+)", document):
        value = claims.get(name)
        if not value or not (name == "groups" or isinstance(value, str)):
            return "A [missing claim]"
        if is_variable and re.search(r"\$\{|^\.+$", value):
            return "A [missing claim]"
        if is_variable and re.search("[*?/]", value):
            return "A claim with `*`, `?` or `/`"
    return None


class Claims(ImportsUsers, ServerTest):
    def start(self):
        self.issuer = Issuer([rsa_key()])
        self.addCleanup(self.issuer.close)
        settings = {"CONFIG_URL": self.issuer.url + DISCOVERY, "CLIENT_ID": CLIENT_ID,
                    "CLIENT_SECRET": CLIENT_SECRET, "CLAIM_NAME": "roles"}
        variables = {"MINIO_IDENTITY_OPENID_" + name: value for name, value in settings.items()}
        self.minio = Minio(self, SSL_CERT_FILE=self.issuer.ca, **variables)
        self.master = self.local_machine()
        variables.update(MINIO_ROOT_USER=ROOT_KEY[0], MINIO_ROOT_PASSWORD=ROOT_KEY[1])
        self.master.start("data", "--oidc-ca", self.issuer.ca, env=list(map("=".join, variables.items())))
        self.source = self.minio.s3
        self.enterContext(mock.patch.dict(os.environ, LARDER_TLS_CA=self.master.settings["tls-ca"]))

    def sign_in(self, url, token):
        """Exchanges the token for a session. Returns a client, and the headers that its requests need."""
        body = urlencode({"Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15",
                          "WebIdentityToken": token}).encode()
        issued = self.patiently(lambda: Endpoint(url, None).post("/", body, FORM), 200)
        account = text(issued, "*/Credentials/AccessKeyId"), text(issued, "*/Credentials/SecretAccessKey")
        return Endpoint(url, account), {"x-amz-security-token": text(issued, "*/Credentials/SessionToken")}

    def verdicts(self, url, token):
        """Returns whether each request is allowed. Without a token, the ordinary user ann sends them."""
        if token:
            s3, headers = self.sign_in(url, token)
        else:
            s3 = Endpoint(url, ("ann", SECRET))
            headers = {}

        responses = {"list": s3.get("/home", headers), "delete": s3.delete("/home/ann/new", headers)}
        for folder in FOLDERS:
            responses["get " + folder] = s3.get(f"/home/{folder}/a", headers)
            responses["list " + folder] = s3.get("/home", headers, prefix=folder + "/")
        for response in responses.values():
            self.expect(response, 200, 204, 403)
        return {name: response.status != 403 for name, response in responses.items()}

    def add_policy_and_draw_cases(self, name, document, rng):
        """Adds the policy to MinIO. Returns four pairs of the policy's text and the claims of a token."""
        policy_text = json.dumps(document)
        self.expect(self.source.put(ADMIN + "add-canned-policy", policy_text.encode(), name=name), 200)
        return [(policy_text, draw_claims(rng, oddness) | {"roles": name}) for oddness in (0, 0, 0.5, 1)]

    def test_random_policies_and_tokens_get_no_more_than_on_minio(self):
        self.start()
        self.expect(self.source.put("/home", b""), 200)
        for folder in FOLDERS:
            self.expect(self.source.put(f"/home/{folder}/a", b""), 200)

        # The policy p0 is HOME, and the others are random.
        cases = self.add_policy_and_draw_cases("p0", HOME, random.Random(0))
        for seed in seeds("1-16"):
            rng = random.Random(seed)
            cases += self.add_policy_and_draw_cases(f"p{seed}", draw_policy(rng), rng)

        # The ordinary user ann has the policy p0 too, but no claims.
        self.minio.mc("admin", "user", "add", "store", "ann", SECRET)
        self.minio.mc("admin", "policy", "attach", "store", "p0", "--user", "ann")
        cases.append((json.dumps(HOME), {}))

        export = self.expect(self.source.get(ADMIN + "export-iam"), 200).body
        output = self.run_import(file_with(export))
        self.assertIn("'p0': Some issuers let users change their own user name", output)

        manual = pathlib.Path(ROOT, "tools/manual/internals/larder-policy-reference.7.md").read_text()
        counts = collections.Counter()
        faults = []
        for document, claims in cases:
            token = self.issuer.token(**claims) if claims else None
            on_minio = self.verdicts(self.minio.url, token)
            on_larder = self.verdicts(self.master.settings["s3"], token)
            manual_row = intended_difference(document, claims)

            wrong = []
            for request in on_minio:
                counts[on_minio[request], on_larder[request]] += 1
                if on_larder[request] and not on_minio[request]:
                    wrong.append("GRANTS " + request)
                elif on_minio[request] and not on_larder[request] and not manual_row:
                    wrong.append("refuses " + request)
            if wrong:
                faults.append(f"{wrong}\n{claims}\n{document}")

            # Both the manual and the import must announce an intended difference.
            if manual_row:
                self.assertIn("\n| " + manual_row, manual)
                self.assertIn(f"'{claims.get('roles', 'p0')}': requests that lack a claim", output)

        print("Requests by whether MinIO and larder allow them:", dict(counts))
        self.assertEqual(len(faults), 0, "\n" + "\n".join(faults))
        self.assertGreater(counts[True, True], 0, "no request is allowed by both stores")
        self.assertGreater(counts[False, False], 0, "no request is refused by both stores")
