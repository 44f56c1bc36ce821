"""Credentials and secrets for tests; signatures and tickets as larder-protocol(7) describes them."""
import atexit
import base64
import hashlib
import hmac
import os
import tempfile
import time
import urllib.parse

import http11

pinned_secret = None  # A test with a fixture gets this cluster secret; see fixtures.py.


def file_with(content):
    """Returns the path of a new file, which is deleted when the process ends."""
    fd, path = tempfile.mkstemp(prefix="larder-access.", dir=http11.temp_root())
    atexit.register(os.unlink, path)
    with open(fd, "wb") as f:
        f.write(content if isinstance(content, bytes) else content.encode())
    return path


def basic(user):
    """Returns the headers that `curl -u` sends."""
    return {"Authorization": "Basic " + base64.b64encode(user.encode()).decode()}


class Secret:
    def __init__(self, path=None):
        """Creates a cluster secret, or reads it from the first line of a file."""
        self.path = path or file_with((pinned_secret or os.urandom(16).hex()) + "\n")
        with open(self.path, errors="replace") as file:
            self.text = file.readline().strip()
        self.options = ["--secret", self.path]

    def proof(self, kind, method, target, fields=(), life=900):
        """Returns a signature or a ticket that is valid for `life` seconds."""
        path, _, query = target.partition("?")
        until = str(int(time.time()) + life)
        lines = [kind, until, "GET" if method == "HEAD" else method, query, *fields, "", ""]
        text = "\n".join(lines).encode() + urllib.parse.unquote_to_bytes(path)
        key = hashlib.sha256(self.text.encode()).digest()
        return until + "." + hmac.new(key, text, "sha256").hexdigest()

    def sign(self, method, host, target, headers, life=900):
        """Returns the signature header for a request that has no stored headers other than Content-Type."""
        fields = ["%s:%s" % field for field in {"Host": host, **headers}.items()
                  if field[0].lower().startswith(("host", "larder-", "content-md5", "content-type"))]
        return {"Larder-Signature": self.proof("request", method, target, fields, life)}
