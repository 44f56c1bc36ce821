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
NAMES, GROUPS = ["ann", "bob", "Ann", "a@b.org", "a$b"], ["staff", "ops", "Staff", "/staff", "s*"]
ODD_NAMES = ["*", "a*", "a?n", "ann/x", "$", "${jwt:sub}", "${*}", "..", "", None, None, 7, ["ann"]]
FOLDERS = [*NAMES, "*", "a*", "a?n", "ann/x", "$", "7", "x-ann", "x-", "${jwt:sub}", "${jwt:email}"]
OPERATORS = "Equals NotEquals Like NotLike EqualsIgnoreCase NotEqualsIgnoreCase".split()
HOME = policy(
    statement("Allow", "ListBucket", "home", Condition={"StringLike": {"s3:prefix": "${jwt:email}/*"}}),
    statement("Allow", "GetObject DeleteObject", "home/${jwt:preferred_username}/*"))


def draw_condition(rng, variable, is_listing):
    key = rng.choice(["jwt:groups", "jwt:" + rng.choice(CLAIMS), *["s3:prefix"] * 2 * is_listing])
    if rng.random() < 0.08:
        return {"Null": {key: rng.random() < 0.5}}
    values = {"jwt:groups": GROUPS, "s3:prefix": [variable + "/*", variable + "/", "bob/"]}
    values = rng.sample(values.get(key, [*NAMES, "a*", "*", variable]), rng.randint(1, 2))
    prefix = rng.choice(["", "", "ForAnyValue:", "ForAllValues:"])
    return {prefix + "String" + rng.choice(OPERATORS): {key: values}}


def draw_statement(rng, effect):
    variable, is_listing = "${jwt:%s}" % rng.choice(CLAIMS), rng.random() < 0.3
    objects = rng.choice(["*", "*", variable + "/*", variable + "*", f"x-{variable}/a"])
    drawn = (statement(effect, "ListBucket", "home") if is_listing
             else statement(effect, rng.choice(["GetObject", "*"]), "home/" + objects))
    if is_listing or rng.random() < 0.5:
        drawn["Condition"] = draw_condition(rng, variable, is_listing)
    return drawn


def draw_policy(rng):
    statements = [draw_statement(rng, "Deny") for _ in range(rng.choice((0, 0, 1, 1, 2)))]
    if statements and rng.random() < 0.6:
        return policy(statement("Allow", "*"), *statements)
    return policy(*statements, *(draw_statement(rng, "Allow") for _ in range(rng.randint(1, 2))))


def draw_claims(rng, oddness):
    """`oddness` is the probability that a claim is missing, has a wrong type, or is another odd name."""
    claims = {name: rng.choice(ODD_NAMES if rng.random() < oddness else NAMES) for name in CLAIMS}
    groups = rng.sample(GROUPS, rng.randint(1, 3))
    if rng.random() < oddness:
        groups = rng.choice([None, [], "staff"])
    has_subject = claims["sub"] and isinstance(claims["sub"], str)
    return claims | {"sub": claims["sub"] if has_subject else "ann", "groups": groups}


def intended_difference(document, claims):
    """Returns the row of larder-minio-policies(7) that lets larder refuse more than MinIO, or None."""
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
        self.minio, self.master = Minio(self, SSL_CERT_FILE=self.issuer.ca, **variables), self.local_machine()
        variables.update(MINIO_ROOT_USER=ROOT_KEY[0], MINIO_ROOT_PASSWORD=ROOT_KEY[1])
        self.master.start("data", "--oidc-ca", self.issuer.ca, env=list(map("=".join, variables.items())))
        self.source = self.minio.s3
        self.enterContext(mock.patch.dict(os.environ, LARDER_TLS_CA=self.master.settings["tls-ca"]))

    def verdicts(self, url, token):
        """Exchanges the token for a session, and returns whether each request is allowed. Without a token,
        the requests come from an ordinary user."""
        account, headers = ("ann", SECRET), {}
        if token:
            body = urlencode({"Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15",
                              "WebIdentityToken": token}).encode()
            issued = self.patiently(lambda: Endpoint(url, None).post("/", body, FORM), 200)
            *account, headers["x-amz-security-token"] = (
                text(issued, "*/Credentials/" + name)
                for name in ("AccessKeyId", "SecretAccessKey", "SessionToken"))
        s3 = Endpoint(url, account)
        responses = {"list": s3.get("/home", headers), "delete": s3.delete("/home/ann/new", headers)}
        for folder in FOLDERS:
            responses["get " + folder] = s3.get(f"/home/{folder}/a", headers)
            responses["list " + folder] = s3.get("/home", headers, prefix=folder + "/")
        return {name: self.expect(responses[name], 200, 204, 403).status != 403 for name in responses}

    def test_random_policies_and_tokens(self):
        self.start()
        for path in "/home", *(f"/home/{folder}/a" for folder in FOLDERS):
            self.expect(self.source.put(path, b""), 200)
        cases = []
        # Seed 0 stands for the fixed policy HOME. Each policy is tried with four tokens.
        for seed in 0, *seeds("1-16"):
            rng = random.Random(seed)
            document = json.dumps(draw_policy(rng) if seed else HOME)
            self.expect(self.source.put(ADMIN + "add-canned-policy", document.encode(), name=f"p{seed}"), 200)
            cases += [(document, draw_claims(rng, odd) | {"roles": f"p{seed}"}) for odd in (0, 0, 0.5, 1)]
        self.minio.mc("admin", "user", "add", "store", "ann", SECRET)
        self.minio.mc("admin", "policy", "attach", "store", "p0", "--user", "ann")
        output = self.run_import(file_with(self.expect(self.source.get(ADMIN + "export-iam"), 200).body))
        self.assertIn("'p0': Some issuers let users change their own user name", output)

        manual = pathlib.Path(ROOT, "tools/manual/larder-minio-policies.7.md").read_text()
        counts, faults = collections.Counter(), []
        # The last case has no claims, so the user ann sends its requests.
        for document, claims in *cases, (json.dumps(HOME), {}):
            token, row = claims and self.issuer.token(**claims), intended_difference(document, claims)
            on_minio, on_larder = (self.verdicts(url, token)
                                   for url in (self.minio.url, self.master.settings["s3"]))
            counts.update((on_minio[name], on_larder[name]) for name in on_minio)
            wrong = [("GRANTS " if on_larder[name] else "refuses ") + name for name in on_minio
                     if on_larder[name] != on_minio[name] and (on_larder[name] or not row)]
            if wrong:
                faults.append(f"{wrong}\n{claims}\n{document}")
            if row:
                self.assertIn("\n| " + row, manual)
                self.assertIn(f"'{claims.get('roles', 'p0')}': requests that lack a claim", output)
        print("Requests by whether MinIO and larder allow them:", dict(counts))
        self.assertEqual(len(faults), 0, "\n" + "\n".join(faults))
        self.assertTrue(counts[True, True] and counts[False, False], counts)
