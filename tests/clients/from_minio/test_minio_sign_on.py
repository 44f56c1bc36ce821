"""MinIO and larder get the same OpenID variables, tokens and STS requests, and must grant the same.

A test issuer signs the OpenID tokens, and each store exchanges them for sessions. A *verdict* is the list of
buckets that the session can read. The verdicts must be equal, except for the cases that ONLY_MINIO,
ONLY_LARDER and IGNORED_ROLES name. A provider gets its policies either from a claim in the token, or from a
role that the request names. In a token, None removes a claim.
"""
import datetime
import pathlib
import time

from issuer import DISCOVERY, Issuer, exchange, role_arn, rsa_key
from namespaces import NetworkTest
from real_minio import ROOT_PASSWORD, ROOT_USER, Minio
from s3 import S3, text
from sessions import Session, policy, statement

from minio.credentials import ClientGrantsProvider, WebIdentityProvider  # `real_minio` puts it on the path.

BUCKETS = "red", "green", "blue"  # A policy with the same name allows each bucket.
USUAL = ["red", "green"]
HOUR, DAY = 3600, 86400
AWS_ROLE = "arn:aws:iam::000000000000:role/larder"
# MinIO grants something in these cases, and larder grants nothing.
ONLY_MINIO = {
    # MinIO does not check `iss`.
    "iss has another path", "iss ends in a slash", "no iss",
    # MinIO accepts the signing keys of any provider for the clients of every other provider.
    "from home for jobs as jobs", "from ci for people as None", "from ci for tools as tools",
    "from ci for people tools as None", "from ci for people tools as tools",
    # OpenID Connect requires `iat`, and one client in `azp`. A comma does not separate audiences.
    "no iat", "azp is a list", "aud with a comma, azp other", "aud with a comma, azp absent",
    # MinIO reads an empty parameter as an absent one.
    "duration ''",
}
# MinIO refuses these requests. larder grants what MinIO grants the same holder in the usual request.
# OpenID Connect does not always require `kid`.
ONLY_LARDER = {"no kid"}
# With a claim, larder also ignores a RoleArn that names no provider, because AWS's clients must send one.
IGNORED_ROLES = {"own role", "unknown role", "role of AWS",
                 *(f"from home for {audience} as {role}"
                   for audience in ("people", "people tools") for role in ("people", "former"))}


def only(bucket):
    return policy(statement("s3:*", f"arn:aws:s3:::{bucket}/*"))


def token_forms(issuer):
    """Returns the cases that every kind of provider gets, as changes to a valid token."""
    client, now = issuer.client_id, int(time.time())
    audiences = {"client": client, "[client]": [client], "[other, client]": ["account", client],
                 "other": "account", "[]": [], "absent": None, "in capitals": client.upper(),
                 "with a comma": "account," + client, "a number": 7}
    parties = {"client": client, "other": "another", "absent": None}
    return {
        **{f"aud {aud}, azp {azp}": {"aud": audiences[aud], "azp": parties[azp]}
           for aud in audiences for azp in parties},
        "azp is a list": {"aud": "account", "azp": [client]},
        "iss has another host": {"iss": f"https://localhost:{issuer.port}{issuer.path}"},
        "iss has another path": {"iss": issuer.url + "-other"},
        "iss ends in a slash": {"iss": issuer.url + "/"},
        "no iss": {"iss": None}, "no sub": {"sub": None}, "empty sub": {"sub": ""},
        "no iat": {"iat": None}, "no exp": {"exp": None},
        "expired": {"iat": now - 2 * HOUR, "exp": now - HOUR},
        "just expired": {"iat": now - HOUR, "exp": now - 5},
        "not yet valid": {"nbf": now + DAY, "exp": now + 2 * DAY},
        "elliptic curve": {"key": issuer.keys[1]},
        "unknown key": {"key": rsa_key("unknown")},
        "no kid": {"header": {"kid": None}},
    }


def request_forms(issuer):
    return {
        # The shortest valid duration is 900 seconds, and the longest is a year.
        **{f"duration {seconds!r}": {"DurationSeconds": seconds}
           for seconds in (-1, 0, 899, 900, 12 * HOUR, DAY, 7 * DAY, 365 * DAY, 365 * DAY + 1, "soon", "")},
        "own role": {"RoleArn": role_arn(issuer.client_id)}, "unknown role": {"RoleArn": role_arn("another")},
        "role of AWS": {"RoleArn": AWS_ROLE}, "no role": {"RoleArn": None}, "empty role": {"RoleArn": ""},
        "narrower policy": {"Policy": only("red")}, "wider policy": {"Policy": only("*")},
    }


class Comparison(NetworkTest):
    maxDiff = None

    def setUp(self):
        super().setUp()
        self.variables, self.differences = {}, {}

    def provider(self, client, suffix="", issuer=None, **variables):
        """Adds a provider to the variables for start(), and returns its issuer, which is new by default."""
        if not issuer:
            issuer = Issuer(path="/realms/" + client, tls=False)
            self.addCleanup(issuer.close)
            issuer.client_id, issuer.keys[0] = client, rsa_key(client)
        variables.update(CONFIG_URL=issuer.url + DISCOVERY, CLIENT_ID=client)
        self.variables |= {f"MINIO_IDENTITY_OPENID_{name}{suffix}": variables[name] for name in variables}
        return issuer

    def start(self):
        minio, store = Minio(self, **self.variables), self.machine()
        variables = {"MINIO_ROOT_USER": ROOT_USER, "MINIO_ROOT_PASSWORD": ROOT_PASSWORD, **self.variables}
        store.start("data", env=list(map("=".join, variables.items())))
        # The test has its own network namespace, so larder can use its default S3 port.
        self.ports = minio.port, 9000
        for bucket in BUCKETS:
            pathlib.Path(minio.dir, "policy").write_text(only(bucket))
            minio.mc("admin", "policy", "create", "store", bucket, "policy")
            store.run_larder("key", "policy", "set", bucket, "-", data=only(bucket).encode())
            for root in (S3(port, (ROOT_USER, ROOT_PASSWORD)) for port in self.ports):
                self.expect(root.put("/" + bucket), 200)
                self.expect(root.put(f"/{bucket}/a", b"value"), 200)

    def readable(self, session):
        return [name for name in BUCKETS if self.expect(session.get(f"/{name}/a"), 200, 403).status == 200]

    def verdict(self, port, token, parameters):
        response = exchange(port, token, **parameters)
        if response.status != 200:
            return []
        return self.readable(Session(port, *(text(response, "*/Credentials/" + name)
                                             for name in ("AccessKeyId", "SecretAccessKey", "SessionToken"))))

    def compare(self, case, token, **parameters):
        """Notes an unexpected pair of verdicts, and returns the buckets that larder lets the token read."""
        theirs, ours = (self.verdict(port, token, parameters) for port in self.ports)
        if case in ONLY_MINIO:
            is_intended = theirs and not ours
        elif case in ONLY_LARDER:
            is_intended = (theirs, ours) == ([], USUAL)
        elif case in IGNORED_ROLES and not theirs:
            is_intended = ours == self.verdict(self.ports[0], token, parameters | {"RoleArn": None})
        else:
            is_intended = ours == theirs
        if not is_intended:
            self.differences[case] = f"MinIO allows {theirs}, and larder {ours}"
        return ours

    def compare_forms(self, issuer, claims, **parameters):
        self.assertEqual(self.compare("usual", issuer.token(**claims), **parameters), USUAL)
        for case, changes in token_forms(issuer).items():
            self.compare(case, issuer.token(**claims, **changes), **parameters)
        for case, changes in request_forms(issuer).items():
            self.compare(case, issuer.token(**claims), **parameters | changes)

    def check_minio_py(self, kind, issuer, claims, **options):
        """minio-py asks for a session as long as the token's life of 24 hours. larder grants at most 12."""
        grant = {"access_token": issuer.token(**claims, exp=int(time.time()) + DAY), "expires_in": DAY}
        for port, hours in zip(self.ports, (24, 12)):
            key = kind(jwt_provider_func=lambda: grant, sts_endpoint=f"http://127.0.0.1:{port}",
                       **options).retrieve()
            session = Session(port, key.access_key, key.secret_key, key.session_token)
            self.assertEqual(self.readable(session), USUAL)
            expiry = key.expiration.replace(tzinfo=datetime.timezone.utc).timestamp()
            self.assertEqual(round((expiry - time.time()) / HOUR), hours)

    def test_a_claim(self):
        issuer, claims = self.provider("files"), {"policy": USUAL}
        self.start()
        self.compare_forms(issuer, claims)
        for value in ("red", "red,blue", " red , blue ", "red blue", "red,,", "unknown,red", "unknown", "RED",
                      "/red", ["/red", "/staff/blue"], "/red/blue", "/readonly", "/consoleAdmin",
                      "*", "", None, 7, True, [], ["red,blue"], [" red "], ["red", 7], [["red"]],
                      {"red": True}, '["red"]', "readonly", "writeonly", "consoleAdmin", "diagnostics"):
            self.compare(f"claim {value!r}", issuer.token(policy=value))
        self.compare("another claim", issuer.token(groups=["red"], Policy="red"))
        for kind in WebIdentityProvider, ClientGrantsProvider:
            self.check_minio_py(kind, issuer, claims)
        self.assertEqual(self.differences, {})

    def test_a_role(self):
        issuer, role = self.provider("files", ROLE_POLICY="red,green"), role_arn("files")
        self.start()
        # The role's policies count, and the claim does not.
        self.compare_forms(issuer, {"policy": "blue"}, RoleArn=role)
        self.check_minio_py(WebIdentityProvider, issuer, {}, role_arn=role)
        for arn in role, None:
            self.compare(f"client grants as {arn}", None, Action="AssumeRoleWithClientGrants",
                         Token=issuer.token(), RoleArn=arn)
        self.assertEqual(self.differences, {})

    def test_several_providers(self):
        """The clients `people` and `tools` share an issuer."""
        home = self.provider("people", CLAIM_PREFIX="s3:", CLAIM_NAME="roles")
        self.provider("tools", "_TOOLS", home, ROLE_POLICY="green")
        ci = self.provider("jobs", "_CI", ROLE_POLICY="blue")
        self.provider("former", "_OLD", ci, ROLE_POLICY="readwrite", ENABLE="off")
        self.start()

        # Every combination of issuer, audience and role is compared.
        clients, granted = ("people", "tools", "jobs", "former"), set()
        for name, issuer in ("home", home), ("ci", ci):
            for audience in *clients, "people tools":
                token = issuer.token(aud=audience.split(), policy="readwrite", **{"s3:roles": "red"})
                for role in None, *clients:
                    granted.update(self.compare(f"from {name} for {audience} as {role}", token,
                                                RoleArn=role and role_arn(role)))

        # The stores never differ, and each bucket was granted at least once.
        self.assertEqual(self.differences, {})
        self.assertCountEqual(granted, BUCKETS)
