"""What the tests of single sign-on share: a store that trusts a mock issuer, and the console's messages."""
import base64
import hashlib
import hmac
import json
import os
from urllib.parse import parse_qsl, urlencode, urlsplit

from access import Secret, file_with
from command_runner import run_larder
from harness import fetch, free_port
from issuer import Issuer, assume, b64url, exchange
from mc_admin import HEADER, TAG, gcm
from s3 import S3Test, b64, endpoint_of, text, with_endpoint
from s3_stores import ROOT
from sessions import Session
from waiting import wait_for

ARN = "arn:aws:s3:::"
GRANTS = "--oidc-policies", "readonly,readwrite"
CALLBACK = "https://console.example/sign-in/callback"


def failed_check(message):
    """Returns a refusal without its list of claims, in which a test would find every claim's name."""
    return message.partition(". Claims ")[0]


class WebIdentityTest(S3Test):
    """After start_sso_store(), a test has an `issuer`, a `cluster`, and a `bucket` with one `object`."""

    def setUp(self):
        self.issuer, self.secret = self.new_issuer(port=free_port()), Secret()
        self.security = ["--credentials", file_with("%s %s keys\n" % ROOT), *self.secret.options]

    def new_issuer(self, **options):
        issuer = Issuer(**options)
        self.addCleanup(issuer.close)
        return issuer

    def options(self, *more):
        return {"volumes": 1, "subvolumes": 1, "volume_options": self.secret.options,
                "master_options": [*self.security, *self.issuer.options(*more)]}

    def start_sso_store(self, *more, **how):
        """Starts a store that trusts the issuer. `more` are further options of its master."""
        options = self.options(*more)
        self.cluster = self.new_cluster(**with_endpoint(*options.pop("master_options"), **options, **how))
        if self.cluster.master.running():
            self.store_sample_object(self.cluster.master)
        return self.cluster

    def store_sample_object(self, master):
        """Enters the store as the root user, and stores `object`."""
        self.master = master
        self.use_new_bucket(master, account=ROOT)
        self.object = self.bucket + "/a"
        self.ok(self.s3.put(self.object, b"value"))

    def restart(self, *oidc_options):
        """Starts the master again with only these options for single sign-on."""
        self.master.stop()
        self.master = self.cluster.master = self.cluster.new_master(
            ["--s3", str(self.s3.port), *self.security, *oidc_options])
        self.cluster.start_master()

    def key(self, *args, **options):
        """Runs `larder key` as the root user, and returns its standard output."""
        variables = {"LARDER_ACCESS_KEY": ROOT[0], "LARDER_SECRET_KEY": ROOT[1]}
        return run_larder("key", *args, "-m", self.master.url, variables=variables, **options).stdout

    def token(self, *key, **claims):
        return self.issuer.token(*key, **{"groups": ["readwrite"], **claims})

    def exchange(self, token, **parameters):
        return exchange(self.s3.port, token, **parameters)

    def session(self, master=None, policy=None, **claims):
        return assume(endpoint_of(master or self.master).port, self.token(**claims), Policy=policy)

    def sts_refused(self, response, status, code, *words):
        self.assertEqual(text(self.expect(response, status), "Error/Code"), code, response)
        self.assertNotIn(b"SecretAccessKey", response.body)
        for word in words:
            self.assertIn(word, failed_check(text(response, "Error/Message")))

    def assert_invalid_token(self, token, *words):
        """Checks that the token is refused as invalid, with these words in the message."""
        self.sts_refused(self.exchange(token), 400, "InvalidIdentityToken", *words)

    def unmatched(self, token):
        """Checks that the token is refused because it matches no policy."""
        self.sts_refused(self.exchange(token), 403, "AccessDenied", "--oidc-policies")

    def abilities(self, session):
        """Returns "r" if the session may read `object`, followed by "w" if it may write beside it."""
        responses = {"r": session.get(self.object), "w": session.put(self.bucket + "/written", b"value")}
        return "".join(letter for letter, response in responses.items()
                       if self.expect(response, 200, 403).status == 200)

    def assert_ended(self, session):
        """Checks that the session can neither read nor write."""
        self.assertEqual(self.abilities(session), "")


class ConsoleClient:
    """Signs a person in at a master, with the messages of common/protocol/sign_on.h."""

    def __init__(self, master, secret, issuer):
        self.master, self.secret, self.issuer = master, secret, issuer

    def request(self, method, path, body=None):
        return fetch(method, self.master.url + path, body,
                     self.secret.sign(method, self.master.address, path, {}), follow=False)

    def describe(self):
        return json.loads(self.request("GET", "/admin/oidc").body)

    def _gcm(self, purpose, nonce, data):
        key = hmac.digest(hashlib.sha256(self.secret.text.encode()).digest(), b"derive " + purpose, "sha256")
        return gcm(key, nonce[:8].rjust(HEADER), int.from_bytes(nonce[8:], "little"), data)

    def authorize(self):
        """Visits the issuer as a browser would, and returns the request that redeems the code."""
        url = wait_for("the master knows the issuer", lambda: self.describe().get("authorization_url"))
        verifier, nonce = os.urandom(32).hex(), os.urandom(16).hex()
        back = self.issuer.authorize(url + "&" + urlencode({
            "redirect_uri": CALLBACK, "nonce": nonce, "code_challenge_method": "S256",
            "code_challenge": b64url(hashlib.sha256(verifier.encode()).digest())}))
        return {"code": dict(parse_qsl(urlsplit(back).query))["code"], "code_verifier": verifier,
                "nonce": nonce, "redirect_uri": CALLBACK}

    def encrypt(self, request):
        nonce = os.urandom(12)
        return b64(nonce + b"".join(self._gcm(b"sign-on request", nonce,
                                              json.dumps(request).encode()))).encode()

    def redeem(self, request):
        return self.request("POST", "/admin/oidc-code", self.encrypt(request))

    def decrypt(self, response):
        assert response.status == 200, response
        box = base64.b64decode(response.body)
        return json.loads(self._gcm(b"sign-on response", box[:12], box[12:-TAG])[0])

    def sign_in(self):
        """Returns a Session for the master's own port."""
        key = self.decrypt(self.redeem(self.authorize()))
        return Session(self.master.port,
                       *(key["session_" + name] for name in ("access_key", "secret_key", "token")))
