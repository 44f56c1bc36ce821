"""What the tests of encryption with the store's key (SSE-S3) share."""
import base64
import hashlib
import hmac
import os
import pathlib

from access import file_with
from offsite_drill import Host
from store_secrets import ON_DISKS
from supervised import Endpoint

AES256 = {"x-amz-server-side-encryption": "AES256"}
IN_MEMORY = object()
ROOT = "owner", "the-password-of-the-owner"
# A master without `larder server` needs these options, and a secret. Anonymous clients may do everything.
STORE_KEY_OPTIONS = ["--store-key", "--credentials",
                     file_with("%s %s admin #root-user\nanonymous - admin\n" % ROOT)]


class Site(Host):
    """A machine with the disks "a" and "b", whose secrets are in "system", as after `larder init`.
    Without `options`, the disks have the secrets. With IN_MEMORY, the machine is like a container."""

    def __init__(self, test, password=ROOT[1], options=("--secrets-dir", "system")):
        super().__init__(test)
        self.server = test.local_machine()
        self.server.more = {"master": ["--sync=none"], "volume": ["--sync=none"]}
        self.password_file = self.server / "password"
        self.password_file.write_text(password + "\n")
        self.server.options += ["--root-user", ROOT[0], "--root-password-file", self.password_file]

        self.server.start("a", "b", *([] if options is IN_MEMORY else options or [ON_DISKS]))
        self.env["LARDER_STORE"] = str(self.server.home)

    @property
    def s3(self):
        return Endpoint(self.server.settings["s3"], (ROOT[0], self.password_file.read_text().strip()))

    def await_ring(self):
        """Waits until both disks have the key ring, and the copy of the secrets that opens it."""
        files = [self.server / disk / name for disk in "ab" for name in ("key-ring", "secrets.enc")]
        self.server.until("the disks have the key ring", lambda: all(map(os.path.exists, files)))


def key_of(secret):
    """Returns the store's key, as larder-files(5) defines it."""
    return hmac.digest(hashlib.sha256(secret.text.encode()).digest(), b"derive larder store key", "sha256")


def traces_of(content):
    """Returns what would reveal an object: its first and last bytes, and its MD5 in each spelling."""
    md5 = hashlib.md5(content).digest()
    return [content[:24], content[-24:], md5, md5.hex().encode(), base64.b64encode(md5)]


def bytes_below(*directories):
    """Returns the names, contents and attributes of all files."""
    paths = [path for top in directories for path in pathlib.Path(top).rglob("*") if path.is_file()]
    return b"".join(os.fsencode(path) + path.read_bytes().rstrip(b"\0") +
                    b"".join(os.getxattr(path, name) for name in os.listxattr(path)) for path in paths)
