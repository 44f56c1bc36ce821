"""Asks for temporary access keys, and signs requests with them."""
import copy
import json
from urllib.parse import urlencode

from s3 import S3, text

FORM = {"Content-Type": "application/x-www-form-urlencoded"}


def statement(action, resource, effect="Allow", **more):
    return {"Effect": effect, "Action": action, "Resource": resource, **more}


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def for_sts(s3):
    sts = copy.copy(s3)
    sts.service = "sts"
    return sts


def ask(s3, **parameters):
    return for_sts(s3).post("/", urlencode({"Action": "AssumeRole", **parameters}).encode(), FORM)


class Session(S3):
    def __init__(self, port, key, secret, token):
        super().__init__(port, (key, secret))
        self.key, self.secret, self.token = key, secret, token

    @classmethod
    def of(cls, parent, **parameters):
        answer = ask(parent, **parameters)
        assert answer.status == 200, answer
        return cls(parent.port, *(text(answer, "*/Credentials/" + name)
                                  for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")))

    def but(self, **changes):
        return Session(**{name: changes.get(name, getattr(self, name))
                          for name in ("port", "key", "secret", "token")})

    def _sign(self, method, path, body, fields, query, expires):
        if expires:
            query["X-Amz-Security-Token"] = self.token
        else:
            fields["x-amz-security-token"] = self.token
        super()._sign(method, path, body, fields, query, expires)
