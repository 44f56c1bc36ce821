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
USUAL = ["red", "green"]  # This is the verdict for a valid token in an ordinary request.
HOUR = 3600
DAY = 86400
# The test has its own network namespace, so larder can use its default S3 port.
LARDER_PORT = 9000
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


def policy_for(bucket):
    return policy(statement("s3:*", f"arn:aws:s3:::{bucket}/*"))


def token_forms(issuer):
    """Returns the cases that every kind of provider gets, as changes to a valid token."""
    client = issuer.client_id
    now = int(time.time())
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
    """Returns the cases that every kind of provider gets, as changes to a valid request's parameters."""
    return {
        # The shortest valid duration is 900 seconds, and the longest is a year.
        **{f"duration {seconds!r}": {"DurationSeconds": seconds}
           for seconds in (-1, 0, 899, 900, 12 * HOUR, DAY, 7 * DAY, 365 * DAY, 365 * DAY + 1, "soon", "")},
        "own role": {"RoleArn": role_arn(issuer.client_id)}, "unknown role": {"RoleArn": role_arn("another")},
        "role of AWS": {"RoleArn": AWS_ROLE}, "no role": {"RoleArn": None}, "empty role": {"RoleArn": ""},
        "narrower policy": {"Policy": policy_for("red")}, "wider policy": {"Policy": policy_for("*")},
    }


class Comparison(NetworkTest):
    maxDiff = None

    def setUp(self):
        super().setUp()
        self.variables = {}
        self.differences = {}

    def add_provider(self, client, suffix="", issuer=None, **variables):
        """Adds a provider to the variables for start(), and returns its issuer, which is new by default."""
        if not issuer:
            issuer = Issuer(path="/realms/" + client, tls=False)
            self.addCleanup(issuer.close)
            issuer.client_id = client
            issuer.keys[0] = rsa_key(client)
        variables.update(CONFIG_URL=issuer.url + DISCOVERY, CLIENT_ID=client)
        self.variables |= {f"MINIO_IDENTITY_OPENID_{name}{suffix}": variables[name] for name in variables}
        return issuer

    def start(self):
        """Starts both stores with the providers so far, and gives each the buckets and their policies."""
        minio = Minio(self, **self.variables)
        self.minio_port = minio.port
        store = self.machine()
        variables = {"MINIO_ROOT_USER": ROOT_USER, "MINIO_ROOT_PASSWORD": ROOT_PASSWORD, **self.variables}
        store.start("data", env=[f"{name}={value}" for name, value in variables.items()])

        for bucket in BUCKETS:
            pathlib.Path(minio.dir, "policy").write_text(policy_for(bucket))
            minio.mc("admin", "policy", "create", "store", bucket, "policy")
            store.run_larder("key", "policy", "set", bucket, "-", data=policy_for(bucket).encode())
            for port in self.minio_port, LARDER_PORT:
                root = S3(port, (ROOT_USER, ROOT_PASSWORD))
                self.expect(root.put("/" + bucket), 200)
                self.expect(root.put(f"/{bucket}/a", b"value"), 200)

    def readable_buckets(self, session):
        readable = []
        for bucket in BUCKETS:
            response = self.expect(session.get(f"/{bucket}/a"), 200, 403)
            if response.status == 200:
                readable.append(bucket)
        return readable

    def verdict(self, port, token, parameters):
        response = exchange(port, token, **parameters)
        if response.status != 200:
            return []
        credentials = [text(response, "*/Credentials/" + name)
                       for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]
        return self.readable_buckets(Session(port, *credentials))

    def compare(self, case, token, **parameters):
        """Notes an unexpected pair of verdicts in `self.differences`, and returns larder's verdict."""
        on_minio = self.verdict(self.minio_port, token, parameters)
        on_larder = self.verdict(LARDER_PORT, token, parameters)

        if case in ONLY_MINIO:
            is_intended = on_minio and not on_larder
        elif case in ONLY_LARDER:
            is_intended = not on_minio and on_larder == USUAL
        elif case in IGNORED_ROLES and not on_minio:
            on_minio_without_role = self.verdict(self.minio_port, token, parameters | {"RoleArn": None})
            is_intended = on_larder == on_minio_without_role
        else:
            is_intended = on_larder == on_minio

        if not is_intended:
            self.differences[case] = f"MinIO allows {on_minio}, and larder {on_larder}"
        return on_larder

    def compare_tokens_and_requests(self, issuer, claims, **parameters):
        usual_verdict = self.compare("usual", issuer.token(**claims), **parameters)
        self.assertEqual(usual_verdict, USUAL)

        for case, changes in token_forms(issuer).items():
            self.compare(case, issuer.token(**claims, **changes), **parameters)
        for case, changes in request_forms(issuer).items():
            self.compare(case, issuer.token(**claims), **parameters | changes)

    def check_minio_py(self, kind, issuer, claims, **options):
        """minio-py asks for a session as long as the token's life of 24 hours. larder grants at most 12."""
        grant = {"access_token": issuer.token(**claims, exp=int(time.time()) + DAY), "expires_in": DAY}
        for port, hours in (self.minio_port, 24), (LARDER_PORT, 12):
            key = kind(jwt_provider_func=lambda: grant, sts_endpoint=f"http://127.0.0.1:{port}",
                       **options).retrieve()
            session = Session(port, key.access_key, key.secret_key, key.session_token)
            self.assertEqual(self.readable_buckets(session), USUAL)
            expiry = key.expiration.replace(tzinfo=datetime.timezone.utc).timestamp()
            self.assertEqual(round((expiry - time.time()) / HOUR), hours)

    def test_a_provider_with_a_claim_grants_the_same(self):
        issuer = self.add_provider("files")
        claims = {"policy": USUAL}
        self.start()

        self.compare_tokens_and_requests(issuer, claims)

        # The claim has other separators, unknown names, paths, wrong types and MinIO's built-in policies.
        for value in ("red", "red,blue", " red , blue ", "red blue", "red,,", "unknown,red", "unknown", "RED",
                      "/red", ["/red", "/staff/blue"], "/red/blue", "/readonly", "/consoleAdmin",
                      "*", "", None, 7, True, [], ["red,blue"], [" red "], ["red", 7], [["red"]],
                      {"red": True}, '["red"]', "readonly", "writeonly", "consoleAdmin", "diagnostics"):
            self.compare(f"claim {value!r}", issuer.token(policy=value))
        self.compare("another claim", issuer.token(groups=["red"], Policy="red"))

        for kind in WebIdentityProvider, ClientGrantsProvider:
            self.check_minio_py(kind, issuer, claims)
        self.assertEqual(self.differences, {})

    def test_a_provider_with_a_role_grants_the_same(self):
        issuer = self.add_provider("files", ROLE_POLICY="red,green")
        role = role_arn("files")
        self.start()

        # The role's policies count, and the claim does not.
        self.compare_tokens_and_requests(issuer, {"policy": "blue"}, RoleArn=role)
        self.check_minio_py(WebIdentityProvider, issuer, {}, role_arn=role)
        for arn in role, None:
            self.compare(f"client grants as {arn}", None, Action="AssumeRoleWithClientGrants",
                         Token=issuer.token(), RoleArn=arn)
        self.assertEqual(self.differences, {})

    def test_several_providers_grant_the_same(self):
        """The clients `people` and `tools` share an issuer."""
        home = self.add_provider("people", CLAIM_PREFIX="s3:", CLAIM_NAME="roles")
        self.add_provider("tools", suffix="_TOOLS", issuer=home, ROLE_POLICY="green")
        ci = self.add_provider("jobs", suffix="_CI", ROLE_POLICY="blue")
        self.add_provider("former", suffix="_OLD", issuer=ci, ROLE_POLICY="readwrite", ENABLE="off")
        self.start()

        # Every combination of issuer, audience and role is compared.
        clients = "people", "tools", "jobs", "former"
        granted = set()
        for name, issuer in ("home", home), ("ci", ci):
            for audience in *clients, "people tools":
                token = issuer.token(aud=audience.split(), policy="readwrite", **{"s3:roles": "red"})
                for role in None, *clients:
                    arn = role_arn(role) if role else None
                    verdict = self.compare(f"from {name} for {audience} as {role}", token, RoleArn=arn)
                    granted.update(verdict)

        # The stores never differ, and each bucket was granted at least once.
        self.assertEqual(self.differences, {})
        self.assertCountEqual(granted, BUCKETS)
