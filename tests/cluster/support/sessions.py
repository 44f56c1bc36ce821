"""Asks for temporary access keys, and signs requests with them."""
import copy
import hmac
import json
import re
from urllib.parse import urlencode

from harness import Raw
from s3 import S3, V4, b64, sha256, text

FORM = {"Content-Type": "application/x-www-form-urlencoded"}


def statement(action, resource, effect="Allow", **more):
    return {"Effect": effect, "Action": action, "Resource": resource, **more}


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def for_sts(s3):
    sts = copy.copy(s3)
    sts.service = "sts"
    return sts


def assume_role(s3, **parameters):
    """Sends AssumeRole, and returns the response."""
    return for_sts(s3).post("/", urlencode({"Action": "AssumeRole", **parameters}).encode(), FORM)


class Session(S3):
    """An S3 client with a temporary access key."""

    def __init__(self, port, key, secret, token):
        super().__init__(port, (key, secret))
        self.key, self.secret, self.token = key, secret, token

    @classmethod
    def of(cls, parent, **parameters):
        """Returns a new session of the client `parent`."""
        answer = assume_role(parent, **parameters)
        assert answer.status == 200, answer
        return cls(parent.port, *(text(answer, "*/Credentials/" + name)
                                  for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")))

    def but(self, **changes):
        """Returns a copy with another port, key, secret or token."""
        return Session(**{name: changes.get(name, getattr(self, name))
                          for name in ("port", "key", "secret", "token")})

    def _sign(self, method, path, body, fields, query, expires):
        if expires:
            query["X-Amz-Security-Token"] = self.token
        else:
            fields["x-amz-security-token"] = self.token
        super()._sign(method, path, body, fields, query, expires)


def forge(port, parent_secret, content, key="ASIA0123456789ABCDEF"):
    """Makes a session without a master, as the holder of the parent's secret key can."""
    token = b64(content.encode())
    secret = hmac.digest(parent_secret.encode(), f"larder session\n{key}\n{token}".encode(), "sha256")
    return Session(port, key, secret.hex()[:40], token)


def put_in_signed_chunks(session, path, value, secret=None):
    fields = {"x-amz-content-sha256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD", "content-encoding": "aws-chunked",
              "x-amz-decoded-content-length": str(len(value))}
    frame = b"%x;chunk-signature=%s\r\n%s\r\n"
    head = session.request_head("PUT", path, b"".join(
        frame % (len(chunk), bytes(64), chunk) for chunk in (value, b"")), fields)
    date, scope, last = (re.search(pattern, head.decode())[1] for pattern in (
        r"x-amz-date: (\w+)", r"Credential=\w+/([^,]+)", r"Signature=(\w+)"))
    key, body = b"AWS4" + (secret or session.secret).encode(), b""
    for step in scope.split("/"):
        key = hmac.digest(key, step.encode(), "sha256")
    for chunk in (value, b""):
        signed = "\n".join([V4 + "-PAYLOAD", date, scope, last, sha256(b""), sha256(chunk)])
        last = hmac.digest(key, signed.encode(), "sha256").hex()
        body += frame % (len(chunk), last.encode(), chunk)
    with Raw(session.port, 60) as connection:
        return connection.send(head + body).answer("PUT")
