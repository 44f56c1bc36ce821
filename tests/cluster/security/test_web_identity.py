"""AssumeRoleWithWebIdentity: which tokens the master accepts, and what it says about the others."""
import json
import time
from datetime import datetime

from issuer import ALGORITHMS, CLIENT_ID, CURVES, b64url, ec_key, encode, mint, rsa_key
from s3 import S3, text
from sessions import FORM, policy, statement
from web_identity import GRANTS, WebIdentityTest, failed_check

TOKEN_MAX = 20000


def expiration(response):
    return datetime.fromisoformat(text(response, "*/Credentials/Expiration")).timestamp()


class Quick(WebIdentityTest):
    def test_a_token_gets_only_its_grants(self):
        self.serve("--oidc-policies", "readonly")
        session = self.session(groups=["readonly", "readwrite"])
        self.assertEqual(self.ok(session.get(self.object)).body, b"value")
        self.assertEqual(self.abilities(session), "r")
        self.unmatched(self.token(groups=["readwrite"]))
        self.invalid(self.token(groups=["readonly"], aud="another"))
        self.invalid(self.token(ec_key("unpublished"), groups=["readonly"]))
        self.key("end-sessions")
        self.ended(session)


class Tokens(WebIdentityTest):
    def test_all_algorithms(self):
        self.issuer.keys = [rsa_key(), *(ec_key(alg, alg) for alg in CURVES)]
        self.serve(*GRANTS)
        for alg in ALGORITHMS:
            key = ec_key(alg, alg) if alg in CURVES else rsa_key()
            with self.subTest(alg):
                self.ok(self.exchange(self.token(key, header={"alg": alg})))
                self.ok(self.exchange(self.token(key, header={"alg": alg, "kid": None, "typ": None})))
        self.invalid(self.token(ec_key("ES256", "ES256"), header={"alg": "ES384"}))

    def test_claims(self):
        self.serve(*GRANTS, "--oidc-audience", "jobs,pods")
        now, url = int(time.time()), self.issuer.url
        for good in ({"aud": ["another", CLIENT_ID]}, {"azp": CLIENT_ID}, {"aud": "pods", "azp": "another"},
                     {"iat": now + 240, "nbf": now + 240}, {"exp": now + 3600.5}, {"sub": "s" * 255}):
            with self.subTest(good):
                self.ok(self.exchange(self.token(**good)))
        for exp in (now - 1, 1):
            self.sts_refused(self.exchange(self.token(iat=1, exp=exp)), 400, "ExpiredTokenException",
                             "expired")
        for name, check, values in (
                ("iss", "'iss'", [None, "", url + "/", url + "0", url[:-1], url.upper(), [url]]),
                ("aud", "'aud'", [None, "", "another", "larde", "larder2", "jobs,pods", [], [[CLIENT_ID]],
                                  {CLIENT_ID: CLIENT_ID}]),
                ("azp", "'azp'", ["another", "", [CLIENT_ID]]),
                ("sub", "'sub'", [None, "", 7, "s" * 256]),
                ("exp", "'exp'", [None, str(now + 3600), True]),
                ("iat", "'iat'", [None, str(now)]),
                ("nbf", "not a number", [str(now + 3000)]),
                ("iat", "not valid before", [now + 3000]),
                ("nbf", "not valid before", [now + 3000, 1e300])):
            for value in values:
                with self.subTest(name=name, value=value):
                    self.invalid(self.token(**{name: value}), check)
        for name, value in (("iss", url), ("aud", CLIENT_ID), ("sub", "ann")):
            self.invalid(self.token(**{name: value + "\0more"}))

    def test_a_logout_token(self):
        self.serve(*GRANTS)
        self.invalid(self.token(events={"http://schemas.openid.net/event/backchannel-logout": {}}), "type")
        self.invalid(self.token(header={"typ": "logout+jwt"}), "type")
        self.invalid(self.token(header={"typ": 7}), "type")
        self.ok(self.exchange(self.token(header={"typ": "at+jwt"})))

    def test_forgeries(self):
        self.serve(*GRANTS)
        claims, rsa = self.issuer.claims(groups=["readwrite"]), rsa_key()
        for key in self.issuer.keys:
            good = self.token(key, groups=["readonly"])
            self.ok(self.exchange(good))
            header, payload, signature = good.split(".")
            changed = ("B" if signature[0] == "A" else "A") + signature[1:]
            zeros, other_header = "A" * len(signature), encode({"alg": key.alg})
            for parts in ((header, payload, changed), (header, payload, signature[:-4]),
                          (header, payload, zeros),
                          (header, encode(claims), signature), (other_header, payload, signature)):
                with self.subTest(parts):
                    self.invalid(".".join(parts), "signature")
            self.invalid(f"{header}.{payload}.")
        for alg in ("none", "None", "", "rs256", "RS256\0", "EdDSA", ["RS256"], None):
            for key in (None, rsa):
                with self.subTest(alg=alg, is_signed=bool(key)):
                    self.invalid(mint({"alg": alg, "kid": "rsa"}, claims, key))
        for secret in (rsa.public(), rsa.public("DER"), json.dumps(rsa.jwk).encode(), rsa.jwk["n"].encode()):
            self.invalid(mint({"alg": "HS256", "kid": "rsa"}, claims, secret), "algorithm")
        self.invalid(self.token(header={"crit": ["exp"], "exp": 1}), "crit")
        self.invalid(self.token(header={"crit": ["b64"], "b64": False}), "crit")

    def test_malformed_tokens(self):
        self.serve(*GRANTS)
        good, key = self.token(), rsa_key()
        header, payload, signature = good.split(".")
        self.ok(self.exchange(f" \r\n{good}\t\n"))
        claims = json.dumps(self.issuer.claims(groups=["readwrite"])).encode()
        for bad in ("opaque", "..", f"{header}.{payload}", good + ".", good + ".a.b", "Bearer " + good,
                    f"{header}.{payload}. {signature}", "<é>.&.\1",
                    json.dumps({"protected": header, "payload": payload, "signature": signature}),
                    mint([], claims, key), *(mint({"alg": "RS256"}, body, key) for body in (
                        b"", b"[]", b"{", claims + b"x", b"[" * 9000))):
            with self.subTest(bad[:80]):
                self.invalid(bad)

    def test_a_token_cannot_bring_its_own_key(self):
        self.serve(*GRANTS)
        own = ec_key("unpublished")
        other = self.new_issuer(keys=[own])
        for header in ({"jwk": own.jwk}, {"jku": other.url + "/jwks"}, {"x5u": other.url + "/jwks"},
                       {"kid": other.url + "/jwks"}, {"jwk": own.jwk, "kid": "ec"}):
            with self.subTest(header):
                self.invalid(self.token(own, header=header), "signature")
        self.invalid(other.token(groups=["readwrite"]))
        self.assertEqual(other.requests, {})

    def test_unsuitable_keys_in_the_key_set(self):
        secret, weak = b"a symmetric key that everyone can read" * 2, rsa_key("weak", 1024)
        encrypting, limited = ec_key("unpublished"), rsa_key()
        self.issuer.keys = [ec_key(), weak, {"kty": "oct", "kid": "oct", "k": b64url(secret)}, "text", {},
                            {**encrypting.jwk, "use": "enc"}, {**limited.jwk, "alg": "RS256"},
                            {**weak.jwk, "kid": "padded", "n": "AAAA" * 43 + weak.jwk["n"]}]
        self.serve(*GRANTS)
        self.ok(self.exchange(self.token()))
        self.ok(self.exchange(self.token(limited)))
        for token in (self.token(weak), self.token(encrypting), self.token(limited, header={"alg": "PS256"}),
                      mint({"alg": "HS256", "kid": "oct"}, self.issuer.claims(groups=["readwrite"]), secret),
                      self.token(limited, header={"kid": "oct"}), self.token(weak, header={"kid": "padded"})):
            self.invalid(token)

    def token_of_size(self, size):
        """Base64 skips one length in four, so this varies the header too."""
        tokens = (self.token(header={"pad": "x" * in_header}, pad="x" * (in_claims + room))
                  for in_header in range(3)
                  for room in [(size - len(self.token(header={"pad": "x" * in_header}, pad=""))) * 3 // 4]
                  for in_claims in (0, 1, -1))
        return next(token for token in tokens if len(token) == size)

    def test_parameters(self):
        self.serve(*GRANTS)
        token, everything = self.token(), policy(statement("s3:*", "*"))
        self.ok(self.exchange(self.token_of_size(TOKEN_MAX), Policy=everything.ljust(2048)))
        self.sts_refused(self.exchange(self.token_of_size(TOKEN_MAX + 1)), 400, "InvalidArgument", "20")
        self.expect(self.exchange("x" * 200000), 400)
        for missing in (None, ""):
            self.sts_refused(self.exchange(missing), 400, "InvalidArgument", "WebIdentityToken")
        for asked, seconds in ((None, 3600), (900, 900), (43200, 43200)):
            before = time.time()
            response = self.ok(self.exchange(token, DurationSeconds=asked, RoleArn="any",
                                             RoleSessionName="any"))
            self.assertTrue(before - 2 <= expiration(response) - seconds <= time.time() + 2, response)
        self.assertEqual(text(response, "AssumeRoleWithWebIdentityResult/SubjectFromWebIdentityToken"),
                         "id-of-ann")
        for seconds in (899, 43201, "1h"):
            self.sts_refused(self.exchange(token, DurationSeconds=seconds), 400, "InvalidArgument",
                             "Duration")
        self.sts_refused(self.exchange(token, Policy="{"), 400, "MalformedPolicyDocument")
        self.sts_refused(self.exchange(token, **{"PolicyArns.member.1.arn": "x"}), 400, "InvalidArgument")
        twice = f"Action=AssumeRoleWithWebIdentity&WebIdentityToken={token}&WebIdentityToken={token}"
        self.sts_refused(S3(self.s3.port).post("/", twice.encode(), FORM), 400, "InvalidArgument")
        unsigned = f"Action=AssumeRole&WebIdentityToken={token}"
        self.expect(S3(self.s3.port).post("/", unsigned.encode(), FORM), 400, 403)

    def test_a_refusal_names_the_claims(self):
        self.serve(*GRANTS)
        for claims, words in (({"aud": "another", "department": "sales"}, ["another", "department"]),
                              ({"groups": ["staff", "<&>"]}, ["groups", "staff", "<&>", "id-of-ann"]),
                              ({"groups": None, "roles": ["readwrite"]}, ["roles"])):
            token = self.token(**claims)
            message = text(self.expect(self.exchange(token), 400, 403), "Error/Message")
            for word in words:
                self.assertIn(word, message.removeprefix(failed_check(message)))
            self.assertNotIn(token.rpartition(".")[2], self.master.log_text() + message)
