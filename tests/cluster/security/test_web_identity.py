"""AssumeRoleWithWebIdentity: which tokens the master accepts, and what it says about the others.

start_sso_store() starts a store that trusts the mock `issuer`, and key() runs `larder key` as root. token() returns a
token for the subject "id-of-ann" with groups=["readwrite"], unless its arguments replace these claims.
session() exchanges such a token for a temporary access key. With GRANTS, the groups "readonly" and
"readwrite" get the built-in policies of those names.

assert_invalid_token() expects the error InvalidIdentityToken, with the given words, and unmatched() expects a refusal
because the token gets no policy. abilities() returns "r" if a session may read the test's object, followed by
"w" if it may write. assert_ended() checks that it may do neither.
"""
import time

from issuer import ALGORITHMS, CURVES, b64url, ec_key, encode, mint, rsa_key
from prerequisites import seconds_of
from s3 import S3, text
from sessions import FORM, policy, statement
from web_identity import GRANTS, WebIdentityTest, failed_check

TOKEN_MAX = 20000


def expiration(response):
    return seconds_of(text(response, "*/Credentials/Expiration"))


class Quick(WebIdentityTest):
    def test_a_token_gets_only_its_grants(self):
        self.start_sso_store("--oidc-policies", "readonly", "--oidc-claim", "roles", "--oidc-audience", "jobs",
                             "--oidc-subject", "job=writeonly")
        self.assertEqual(self.abilities(self.session(sub="job", aud="jobs")), "w")
        # The claim "roles" names the policies, but the store allows only "readonly".
        session, writing = self.session(roles=["readonly", "readwrite"]), policy(statement("s3:Put*", "*"))
        self.assertEqual(self.ok(session.get(self.object)).body, b"value")
        self.assertEqual(self.abilities(session), "r")
        self.unmatched(self.token(roles=["readwrite"]))
        self.assert_invalid_token(self.token(roles=["readonly"], aud="another"))
        self.assert_invalid_token(self.token(ec_key("unpublished"), roles=["readonly"]))
        self.sts_refused(self.exchange(self.token(exp=1)), 400, "ExpiredTokenException", "expired")
        # A session's own policy can only narrow its grants.
        self.assertEqual(self.abilities(self.session(roles=["readonly"], policy=writing)), "")
        self.key("end-sessions")
        self.assert_ended(session)


class Tokens(WebIdentityTest):
    def test_all_algorithms(self):
        self.issuer.keys = [rsa_key(), *(ec_key(alg, alg) for alg in CURVES)]
        self.start_sso_store(*GRANTS)
        for alg in ALGORITHMS:
            key = ec_key(alg, alg) if alg in CURVES else rsa_key()
            with self.subTest(alg):
                self.ok(self.exchange(self.token(key, header={"alg": alg})))
                self.ok(self.exchange(self.token(key, header={"alg": alg, "kid": None, "typ": None})))
        # The algorithm must match the curve of the key.
        self.assert_invalid_token(self.token(ec_key("ES256", "ES256"), header={"alg": "ES384"}))

    def test_forgeries(self):
        self.start_sso_store(*GRANTS)
        claims = self.issuer.claims(groups=["readwrite"])
        for key in self.issuer.keys:
            good = self.token(key, groups=["readonly"])
            self.ok(self.exchange(good))

            # A change to any of the token's three parts invalidates it, and so does a missing signature.
            header, payload, signature = good.split(".")
            changed = ("B" if signature[0] == "A" else "A") + signature[1:]
            zeros, other_header = "A" * len(signature), encode({"alg": key.alg})
            for parts in ((header, payload, changed), (header, payload, signature[:-4]),
                          (header, payload, zeros),
                          (header, encode(claims), signature), (other_header, payload, signature)):
                with self.subTest(parts):
                    self.assert_invalid_token(".".join(parts), "signature")
            self.assert_invalid_token(f"{header}.{payload}.")

    def test_a_token_cannot_bring_its_own_key(self):
        self.start_sso_store(*GRANTS)
        own = ec_key("unpublished")
        other = self.new_issuer(keys=[own])
        # Each header includes the signing key, or points to it. "ec" is the ID of a key of the real issuer.
        for header in ({"jwk": own.jwk}, {"jku": other.url + "/jwks"}, {"x5u": other.url + "/jwks"},
                       {"kid": other.url + "/jwks"}, {"jwk": own.jwk, "kid": "ec"}):
            with self.subTest(header):
                self.assert_invalid_token(self.token(own, header=header), "signature")
        self.assert_invalid_token(other.token(groups=["readwrite"]))
        self.assertEqual(other.requests, {})

    def test_unsuitable_keys_in_the_key_set(self):
        secret, weak = b"a symmetric key that everyone can read" * 2, rsa_key("weak", 1024)
        encrypting, limited = ec_key("unpublished"), rsa_key()
        # Beside one good key, the set has a short RSA key, a symmetric key, two malformed entries, a key for
        # encryption, a key only for RS256, and the short key with leading zeros that make it look long.
        self.issuer.keys = [ec_key(), weak, {"kty": "oct", "kid": "oct", "k": b64url(secret)}, "text", {},
                            {**encrypting.jwk, "use": "enc"}, {**limited.jwk, "alg": "RS256"},
                            {**weak.jwk, "kid": "padded", "n": "AAAA" * 43 + weak.jwk["n"]}]
        self.start_sso_store(*GRANTS)
        self.ok(self.exchange(self.token()))
        self.ok(self.exchange(self.token(limited)))
        for token in (self.token(weak), self.token(encrypting), self.token(limited, header={"alg": "PS256"}),
                      mint({"alg": "HS256", "kid": "oct"}, self.issuer.claims(groups=["readwrite"]), secret),
                      self.token(limited, header={"kid": "oct"}), self.token(weak, header={"kid": "padded"})):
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
        token, everything = self.token(), policy(statement("s3:*", "*"))

        # The token must be present, and must not exceed its maximum size.
        # The longest token also fits together with the longest policy.
        self.ok(self.exchange(self.token_of_size(TOKEN_MAX), Policy=everything.ljust(2048)))
        self.sts_refused(self.exchange(self.token_of_size(TOKEN_MAX + 1)), 400, "InvalidArgument", "20,000")
        self.expect(self.exchange("x" * 200000), 400)
        for missing in (None, ""):
            self.sts_refused(self.exchange(missing), 400, "InvalidArgument", "WebIdentityToken")

        # A session lasts one hour by default, and at most twelve hours.
        for asked, seconds in ((None, 3600), (900, 900), (86400, 43200)):
            before = time.time()
            response = self.ok(self.exchange(token, DurationSeconds=asked, RoleArn="any",
                                             RoleSessionName="any"))
            self.assertTrue(before - 2 <= expiration(response) - seconds <= time.time() + 2, response)
        self.assertEqual(text(response, "AssumeRoleWithWebIdentityResult/SubjectFromWebIdentityToken"),
                         "id-of-ann")

        # Invalid, unsupported and repeated parameters are refused.
        for seconds in (899, 366 * 86400, "1h"):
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
        for claims, words in (({"aud": "another", "department": "sales"}, ["another", "department"]),
                              ({"groups": ["staff", "<&>"]}, ["groups", "staff", "<&>", "id-of-ann"]),
                              ({"groups": None, "roles": ["readwrite"]}, ["roles"])):
            token = self.token(**claims)
            message = text(self.expect(self.exchange(token), 400, 403), "Error/Message")
            for word in words:
                # The message first names the failed check, and then lists the claims.
                self.assertIn(word, message.removeprefix(failed_check(message)))
            # Neither the message nor the log has the token's signature.
            self.assertNotIn(token.rpartition(".")[2], self.master.log_text() + message)
