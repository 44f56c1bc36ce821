"""AssumeRoleWithWebIdentity: which tokens the master accepts, and what it says about the others.

start_sso_store() starts a store that trusts the mock `self.issuer`, and that has the object `self.object`.
With GRANTS, the groups "readonly" and "readwrite" get the built-in policies of those names.

token() returns a token for the subject "id-of-ann" with groups=["readwrite"], unless its arguments replace
these claims. exchange() returns the master's response to a token, and session() returns an S3 client with
the resulting temporary access key. abilities() returns "r", "w", "rw" or "", according to whether a client
may read and write.
"""
import time

from issuer import ALGORITHMS, CURVES, b64url, ec_key, encode, mint, rsa_key
from prerequisites import seconds_of
from s3 import S3, text
from sessions import FORM, policy, statement
from web_identity import GRANTS, WebIdentityTest, failed_check

TOKEN_MAX = 20000  # in bytes
POLICY_MAX = 2048
HOUR = 3600
DAY = 24 * HOUR


def expiration(response):
    return seconds_of(text(response, "*/Credentials/Expiration"))


class Quick(WebIdentityTest):
    def setUp(self):
        super().setUp()
        self.start_sso_store("--oidc-policies", "readonly", "--oidc-claim", "roles",
                             "--oidc-audience", "jobs", "--oidc-subject", "job=writeonly")

    def test_a_listed_subject_gets_its_policy(self):
        session = self.session(sub="job", aud="jobs")
        self.assertEqual(self.abilities(session), "w")

    def test_the_claim_grants_only_the_policies_that_the_store_allows(self):
        session = self.session(roles=["readonly", "readwrite"])
        self.assertEqual(self.ok(session.get(self.object)).body, b"value")
        self.assertEqual(self.abilities(session), "r")

        response = self.exchange(self.token(roles=["readwrite"]))
        self.sts_refused(response, 403, "AccessDenied", "--oidc-policies")

    def test_a_wrong_audience_key_or_expiry_is_refused(self):
        self.assert_invalid_token(self.token(roles=["readonly"], aud="another"))
        self.assert_invalid_token(self.token(ec_key("unpublished"), roles=["readonly"]))
        self.sts_refused(self.exchange(self.token(exp=1)), 400, "ExpiredTokenException", "expired")

    def test_the_policy_of_a_session_only_narrows_its_grants(self):
        session = self.session(roles=["readonly"], policy=policy(statement("s3:Put*", "*")))
        self.assertEqual(self.abilities(session), "")

    def test_end_sessions_revokes_a_session(self):
        session = self.session(roles=["readonly", "readwrite"])
        self.assertEqual(self.abilities(session), "r")

        self.key("end-sessions")  # This runs `larder key` as root.

        self.assert_ended(session)


class Tokens(WebIdentityTest):
    def test_all_algorithms(self):
        # Each elliptic curve has its own key, and one RSA key serves all other algorithms.
        ec_keys = {alg: ec_key(kid=alg, alg=alg) for alg in CURVES}
        self.issuer.keys = [rsa_key(), *ec_keys.values()]
        self.start_sso_store(*GRANTS)

        for alg in ALGORITHMS:
            key = ec_keys.get(alg, rsa_key())
            with self.subTest(alg):
                self.ok(self.exchange(self.token(key, header={"alg": alg})))
                # The header needs neither the key's ID nor a type.
                self.ok(self.exchange(self.token(key, header={"alg": alg, "kid": None, "typ": None})))

        # The algorithm must match the curve of the key.
        self.assert_invalid_token(self.token(ec_keys["ES256"], header={"alg": "ES384"}))

    def test_a_change_to_any_part_invalidates_a_token(self):
        self.start_sso_store(*GRANTS)
        claims = self.issuer.claims(groups=["readwrite"])
        for key in self.issuer.keys:
            good = self.token(key, groups=["readonly"])
            self.ok(self.exchange(good))

            header, payload, signature = good.split(".")
            other_letter = "B" if signature[0] == "A" else "A"
            forgeries = {
                "a changed signature": f"{header}.{payload}.{other_letter}{signature[1:]}",
                "a truncated signature": f"{header}.{payload}.{signature[:-4]}",
                "a signature of zero bytes": f"{header}.{payload}." + "A" * len(signature),
                "other claims": f"{header}.{encode(claims)}.{signature}",
                "another header": encode({"alg": key.alg}) + f".{payload}.{signature}",
            }
            for case, forgery in forgeries.items():
                with self.subTest(case, algorithm=key.alg):
                    self.assert_invalid_token(forgery, "signature")

            # The signature is missing.
            self.assert_invalid_token(f"{header}.{payload}.")

    def test_a_token_cannot_bring_its_own_key(self):
        self.start_sso_store(*GRANTS)
        own = ec_key("unpublished")
        other = self.new_issuer(keys=[own])
        headers = {
            "it includes the key": {"jwk": own.jwk},
            "it points to a key set": {"jku": other.url + "/jwks"},
            "it points to a certificate": {"x5u": other.url + "/jwks"},
            "its key ID is a URL": {"kid": other.url + "/jwks"},
            "it includes the key under the ID of a real key": {"jwk": own.jwk, "kid": "ec"},
        }
        for case, header in headers.items():
            with self.subTest(case):
                self.assert_invalid_token(self.token(own, header=header), "signature")
        self.assert_invalid_token(other.token(groups=["readwrite"]))
        self.assertEqual(other.requests, {})

    def test_unsuitable_keys_in_the_key_set_verify_nothing(self):
        secret = b"a symmetric key that everyone can read" * 2
        short = rsa_key("weak", bits=1024)
        for_encryption = ec_key("unpublished")
        only_rs256 = rsa_key()
        leading_zeros = "AAAA" * 43  # These 129 bytes make the short key look longer than 2,048 bits.
        self.issuer.keys = [
            ec_key(),  # This good key signs by default.
            short,
            {"kty": "oct", "kid": "oct", "k": b64url(secret)},
            "text",  # This entry and the next are malformed.
            {},
            {**for_encryption.jwk, "use": "enc"},
            {**only_rs256.jwk, "alg": "RS256"},
            {**short.jwk, "kid": "padded", "n": leading_zeros + short.jwk["n"]},
        ]
        self.start_sso_store(*GRANTS)

        self.ok(self.exchange(self.token()))
        self.ok(self.exchange(self.token(only_rs256)))

        claims = self.issuer.claims(groups=["readwrite"])
        tokens = {
            "a short key": self.token(short),
            "a short key with leading zeros": self.token(short, header={"kid": "padded"}),
            "a key for encryption": self.token(for_encryption),
            "another algorithm than the key's": self.token(only_rs256, header={"alg": "PS256"}),
            "a symmetric key": mint({"alg": "HS256", "kid": "oct"}, claims, secret),
            "RSA with the ID of the symmetric key": self.token(only_rs256, header={"kid": "oct"}),
        }
        for case, token in tokens.items():
            with self.subTest(case):
                self.assert_invalid_token(token)

    def token_of_size(self, size):
        """Returns a valid token of exactly that size. Base64 skips one length in four, so this pads the
        header as well as the claims."""
        for in_header in range(3):
            header = {"pad": "x" * in_header}
            missing = (size - len(self.token(header=header, pad=""))) * 3 // 4
            for in_claims in (missing, missing + 1, missing - 1):
                token = self.token(header=header, pad="x" * in_claims)
                if len(token) == size:
                    return token
        raise AssertionError(f"no token has {size} bytes")

    def test_parameters(self):
        self.start_sso_store(*GRANTS)
        token = self.token()

        # The longest token fits together with the longest policy.
        longest_policy = policy(statement("s3:*", "*")).ljust(POLICY_MAX)
        self.ok(self.exchange(self.token_of_size(TOKEN_MAX), Policy=longest_policy))

        # A longer or missing token is refused.
        self.sts_refused(self.exchange(self.token_of_size(TOKEN_MAX + 1)), 400, "InvalidArgument", "20,000")
        self.expect(self.exchange("x" * (10 * TOKEN_MAX)), 400)
        for missing in (None, ""):
            self.sts_refused(self.exchange(missing), 400, "InvalidArgument", "WebIdentityToken")

        # A session lasts one hour by default, and at most twelve hours.
        tolerance = 2  # in seconds
        for asked, granted in ((None, HOUR), (900, 900), (DAY, 12 * HOUR)):
            before = time.time()
            response = self.ok(self.exchange(token, DurationSeconds=asked, RoleArn="any",
                                             RoleSessionName="any"))
            self.assertGreaterEqual(expiration(response), before + granted - tolerance, response)
            self.assertLessEqual(expiration(response), time.time() + granted + tolerance, response)
        self.assertEqual(text(response, "AssumeRoleWithWebIdentityResult/SubjectFromWebIdentityToken"),
                         "id-of-ann")

        # Invalid, unsupported and repeated parameters are refused.
        for seconds in (899, 366 * DAY, "1h"):
            self.sts_refused(self.exchange(token, DurationSeconds=seconds), 400, "InvalidArgument",
                             "Duration")
        self.sts_refused(self.exchange(token, Policy="{"), 400, "MalformedPolicyDocument")
        self.sts_refused(self.exchange(token, **{"PolicyArns.member.1.arn": "x"}), 400, "InvalidArgument")
        twice = f"Action=AssumeRoleWithWebIdentity&WebIdentityToken={token}&WebIdentityToken={token}"
        self.sts_refused(S3(self.s3.port).post("/", twice.encode(), FORM), 400, "InvalidArgument")

        # A token does not replace the signature of AssumeRole.
        unsigned = f"Action=AssumeRole&WebIdentityToken={token}"
        self.expect(S3(self.s3.port).post("/", unsigned.encode(), FORM), 400, 403)

    def test_a_refusal_names_the_claims(self):
        self.start_sso_store(*GRANTS)
        # Each case has the token's claims, and the words that the refusal must list.
        cases = {
            "a wrong audience": ({"aud": "another", "department": "sales"}, ["another", "department"]),
            "unknown groups": ({"groups": ["staff", "<&>"]}, ["groups", "staff", "<&>", "id-of-ann"]),
            "the wrong claim": ({"groups": None, "roles": ["readwrite"]}, ["roles"]),
        }
        for case, (claims, words) in cases.items():
            token = self.token(**claims)
            response = self.expect(self.exchange(token), 400, 403)
            message = text(response, "Error/Message")

            # The message first names the failed check, and then lists the claims.
            listed_claims = message.removeprefix(failed_check(message))
            for word in words:
                self.assertIn(word, listed_claims, case)

            _, _, signature = token.split(".")
            self.assertNotIn(signature, message, case)
            self.assertNotIn(signature, self.master.log_text(), case)
