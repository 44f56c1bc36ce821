"""A mock OpenID Connect issuer on loopback, and a client of AssumeRoleWithWebIdentity.

    issuer = Issuer()
    self.addCleanup(issuer.close)
    ...  # Start a master with issuer.options("--oidc-policies", "readonly").
    session = assume(s3_port, issuer.token(groups=["readonly"]))
"""
import base64
import collections
import functools
import hashlib
import hmac
import http.server
import json
import os
import ssl
import threading
import time
from urllib.parse import parse_qsl, unquote_plus, urlencode, urlsplit

from access import file_with
from certificates import Authority, openssl
from s3 import S3, text
from sessions import FORM, Session
from waiting import wait_for

CLIENT_ID, CLIENT_SECRET = "larder", "the-secret-of-the-client"
DISCOVERY = "/.well-known/openid-configuration"
ALGORITHMS = [family + bits for family in ("RS", "PS", "ES") for bits in ("256", "384", "512")]
CURVES = {"ES256": ("P-256", 32), "ES384": ("P-384", 48), "ES512": ("P-521", 66)}


def b64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def encode(value):
    """Returns one part of a token. Bytes are used as they are, and anything else as JSON."""
    return b64url(value if isinstance(value, bytes) else json.dumps(value).encode())


def present(members):
    return {name: value for name, value in members.items() if value is not None}


class Key:
    """A key pair. Use rsa_key() and ec_key(), which generate each key once per process."""

    def __init__(self, kid, alg, *how):
        self.alg, self.path = alg, file_with(openssl("genpkey", "-algorithm", *how))
        self.jwk = {"kid": kid, "use": "sig"}

    def public(self, form="PEM"):
        return openssl("pkey", "-in", self.path, "-pubout", "-outform", form)

    def sign(self, alg, data):
        padding = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest"]
        signature = openssl("dgst", "-sha" + alg[2:], "-sign", self.path,
                            *(padding if alg.startswith("PS") else []), data=data)
        if self.alg not in CURVES:
            return signature
        # openssl writes a DER sequence of two integers, and a token has them side by side.
        rest, raw = signature[3 if signature[1] & 0x80 else 2:], b""
        while rest:
            number, rest = rest[2:2 + rest[1]], rest[2 + rest[1]:]
            raw += int.from_bytes(number, "big").to_bytes(CURVES[self.alg][1], "big")
        return raw


@functools.cache
def rsa_key(kid="rsa", bits=2048):
    key = Key(kid, "RS256", "RSA", "-pkeyopt", f"rsa_keygen_bits:{bits}")
    modulus = openssl("rsa", "-in", key.path, "-noout", "-modulus").decode().partition("=")[2]
    key.jwk.update(kty="RSA", n=b64url(bytes.fromhex(modulus)), e="AQAB")
    return key


@functools.cache
def ec_key(kid="ec", alg="ES256"):
    curve, size = CURVES[alg]
    key = Key(kid, alg, "EC", "-pkeyopt", "ec_paramgen_curve:" + curve)
    point = key.public("DER")[-2 * size:]
    key.jwk.update(kty="EC", crv=curve, x=b64url(point[:size]), y=b64url(point[size:]))
    return key


def mint(header, claims, key):
    """Returns a token. `key` is a Key, the bytes of an HMAC key, or None for an empty signature."""
    signed = encode(header) + "." + encode(claims)
    if isinstance(key, Key):
        alg = header.get("alg") if isinstance(header, dict) else None
        signature = key.sign(alg if alg in ALGORITHMS else key.alg, signed.encode())
    else:
        signature = hmac.digest(key, signed.encode(), "sha" + header["alg"][2:]) if key else b""
    return signed + "." + b64url(signature)


@functools.cache
def _certificate(host):
    authority = Authority()
    return authority.cert, authority.issue(f"IP:{host},DNS:localhost")


class Issuer:
    """Serves at `url` until close(). A test may change these attributes at any time:

    keys           The published keys, each a Key or a JWK. The first one signs by default.
    discovery      Members that replace those of the discovery document. None removes a member.
    person         The claims of the person who signs in. None makes the issuer deny the sign-in.
    id_claims      Claims that replace those of the ID token. None removes a claim.
    userinfo       Claims that replace those of the userinfo response, in the same way.
    client_id      The only client that the issuer knows, and the default audience of its tokens.
    client_secret  None makes the client public.
    redirect_uri   The client's registered redirect URI. None allows any.
    responses      Maps a path to the (status, headers, body) to send instead of the usual ones.
    down           If true, every request gets the status 503.

    `requests` counts the requests per path as they arrive, including those that fail or hang.
    `authorizations` has the query of each request to the authorization endpoint.
    """

    def __init__(self, keys=None, path="", port=0, host="127.0.0.1", tls=True):
        self.keys = list(keys or [rsa_key(), ec_key()])
        self.person = {"sub": "id-of-ann", "preferred_username": "ann", "groups": ["readwrite"]}
        self.discovery, self.id_claims, self.userinfo, self.responses = {}, {}, {}, {}
        self.client_id, self.client_secret, self.redirect_uri = CLIENT_ID, CLIENT_SECRET, None
        self.down, self.requests, self.authorizations = False, collections.Counter(), []
        self._codes, self._access_tokens = {}, {}
        self._lock, self._responsive = threading.Lock(), threading.Event()
        self._responsive.set()
        self.ca, certificate = _certificate(host)
        self._server = _Server(self, (host, port), certificate if tls else None)
        self.port, self.path = self._server.server_address[1], path
        self.url = f"{'https' if tls else 'http'}://{host}:{self.port}{path}"
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()

    def close(self):
        """Stops listening, so that connections are refused. It may be called again."""
        self.resume()
        self._server.shutdown()
        self._server.server_close()

    def hang(self):
        """Accepts requests, but responds to none until resume()."""
        self._responsive.clear()

    def resume(self):
        self._responsive.set()

    def rotate(self, key, keep=False):
        """Signs with `key` from now on, and withdraws the other keys unless `keep` is true."""
        self.keys = [key, *(self.keys if keep else [])]

    @property
    def fetches(self):
        """The number of requests for the key set."""
        return self.requests["/jwks"]

    def options(self, *more):
        """Returns the arguments of a master or of `larder server` that uses this issuer."""
        secret = ["--oidc-client-secret-file", file_with(self.client_secret + "\n")] \
            if self.client_secret else []
        return ["--oidc-issuer", self.url, "--oidc-ca", self.ca, "--oidc-client-id", self.client_id,
                *secret, *more]

    def claims(self, **changes):
        """Returns the claims of a token that is valid for an hour. None removes a claim."""
        now = int(time.time())
        return present({"iss": self.url, "aud": self.client_id, "sub": "id-of-ann", "iat": now,
                        "exp": now + 3600, **changes})

    def token(self, key=None, header=None, **claims):
        """Returns a signed token. `header` and `claims` change the defaults, as in claims()."""
        key = key or self.keys[0]
        header = present({"alg": key.alg, "typ": "JWT", "kid": key.jwk["kid"], **(header or {})})
        return mint(header, self.claims(**claims), key)

    def authorize(self, url):
        """Returns the URL to which the authorization endpoint redirects a browser from `url`."""
        status, headers, body = self._authorize(dict(parse_qsl(urlsplit(url).query)), {})
        assert status == 302, body
        return headers["Location"]

    def _respond(self, method, path, parameters, headers):
        path = path.removeprefix(self.path.rstrip("/"))
        with self._lock:
            self.requests[path] += 1
        self._responsive.wait()
        if self.down:
            return 503, {}, {"error": "temporarily_unavailable"}
        if path in self.responses:
            return self.responses[path]
        route = {("GET", DISCOVERY): self._discover, ("GET", "/jwks"): self._key_set,
                 ("GET", "/authorize"): self._authorize, ("POST", "/token"): self._redeem,
                 ("GET", "/userinfo"): self._describe}.get((method, path))
        return route(parameters, headers) if route else (404, {}, {"error": "not_found"})

    def _document(self):
        base = self.url.rstrip("/")
        return present({
            "issuer": self.url, "jwks_uri": base + "/jwks", "authorization_endpoint": base + "/authorize",
            "token_endpoint": base + "/token", "userinfo_endpoint": base + "/userinfo",
            "response_types_supported": ["code"], "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": ALGORITHMS,
            "scopes_supported": ["openid", "profile", "email", "groups"],
            "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"],
            "code_challenge_methods_supported": ["S256"], **self.discovery})

    def _discover(self, _parameters, _headers):
        return 200, {}, self._document()

    def _key_set(self, _parameters, _headers):
        return 200, {}, {"keys": [key.jwk if isinstance(key, Key) else key for key in self.keys]}

    def _authorize(self, query, _headers):
        self.authorizations.append(query)
        fixed = {"response_type": "code", "client_id": self.client_id, "code_challenge_method": "S256"}
        if (not fixed.items() <= query.items() or not {"redirect_uri", "code_challenge"} <= query.keys()
                or self.redirect_uri not in (None, query["redirect_uri"])
                or "openid" not in query.get("scope", "").split()):
            return 400, {}, {"error": "invalid_request", "query": query}
        result = {"error": "access_denied"}
        if self.person is not None:
            result = {"code": os.urandom(16).hex()}
            self._codes[result["code"]] = query, dict(self.person)
        result = urlencode(present({**result, "state": query.get("state"), "iss": self.url}))
        return 302, {"Location": query["redirect_uri"] + "?" + result}, b""

    def _authenticates(self, form, headers):
        scheme, _, encoded = headers.get("Authorization", "").partition(" ")
        method, client = "client_secret_post", (form.get("client_id"), form.get("client_secret"))
        if scheme == "Basic":
            method = "client_secret_basic"
            client = tuple(map(unquote_plus, base64.b64decode(encoded).decode().split(":", 1)))
            if "client_secret" in form:  # RFC 6749 allows one method per request.
                return False
        offered = self._document().get("token_endpoint_auth_methods_supported", ["client_secret_basic"])
        return (client == (self.client_id, self.client_secret)
                and (not self.client_secret or method in offered))

    def _redeem(self, form, headers):
        if not self._authenticates(form, headers):
            return 401, {}, {"error": "invalid_client"}
        query, person = self._codes.pop(form.get("code"), (None, None))
        challenge = b64url(hashlib.sha256(form.get("code_verifier", "").encode()).digest())
        if (not query or form.get("grant_type") != "authorization_code"
                or (form.get("redirect_uri"), challenge) != (query["redirect_uri"], query["code_challenge"])):
            return 400, {}, {"error": "invalid_grant"}
        access_token = os.urandom(16).hex()
        self._access_tokens[access_token] = person
        id_token = self.token(**{**person, "nonce": query.get("nonce"), **self.id_claims})
        return 200, {}, {"access_token": access_token, "token_type": "Bearer", "id_token": id_token}

    def _describe(self, _parameters, headers):
        person = self._access_tokens.get(headers.get("Authorization", "").removeprefix("Bearer "))
        if person is None:
            return 401, {}, {"error": "invalid_token"}
        return 200, {}, present({**person, **self.userinfo})


class _Handler(http.server.BaseHTTPRequestHandler):
    disable_nagle_algorithm = True

    def do_GET(self):
        url = urlsplit(self.path)
        form = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        parameters = dict(parse_qsl(form if self.command == "POST" else url.query))
        status, headers, body = self.server.issuer._respond(self.command, url.path, parameters, self.headers)
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        for header in {"Content-Type": "application/json", "Content-Length": len(body), **headers}.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, *_):
        pass


class _Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, issuer, address, certificate):
        super().__init__(address, _Handler)
        self.issuer, self.tls = issuer, None
        if certificate:
            self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self.tls.load_cert_chain(*certificate)

    def finish_request(self, request, client_address):
        try:
            with self.tls.wrap_socket(request, server_side=True) if self.tls else request as connection:
                super().finish_request(connection, client_address)
        except OSError:  # The client distrusts the certificate, or has stopped waiting.
            pass


def role_arn(client_id):
    """Returns the RoleArn that MinIO derives from the client ID of a provider with a ROLE_POLICY."""
    return "arn:minio:iam:::role/" + b64url(hashlib.sha1(client_id.encode()).digest())


def exchange(port, token, **parameters):
    """Sends AssumeRoleWithWebIdentity to an S3 port, and returns the response.

    It repeats the request while a new store has no sign-in secret yet.
    """
    body = urlencode(present({"Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15",
                              "WebIdentityToken": token, **parameters})).encode()
    responses = []

    def available():
        responses.append(S3(port).post("/", body, FORM))
        return responses[-1].status != 503

    wait_for("the store has a sign-in secret", available, every=0.1)
    return responses[-1]


def assume(port, token, **parameters):
    """Exchanges a token for a Session, which signs requests with the temporary access key."""
    response = exchange(port, token, **parameters)
    assert response.status == 200, response
    return Session(port, *(text(response, "*/Credentials/" + name)
                           for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")))
