"""Searches raw disk images for secrets, in every encoding that larder uses."""
import base64
import errno
import hashlib
import hmac
import json
import os
import re
from urllib.parse import unquote_to_bytes

from certificates import openssl

# The arguments of secret_derive(), except for the CA's name, which is public.
PURPOSES = ["accounts", "accounts request", "accounts response", "etcd CA", "no store", "sign-on request",
            "sign-on response", "store CA", "web sessions"]
# These texts reveal secrets whose values a test does not know.
MARKERS = {"any private key": b"PRIVATE KEY-----", "any token": b'"larder_token"',
           "sign-in secret": b"policy#sign-in#secret"}
BLOCK = 4096


def private_number(path):
    """Returns the secret part of a private key, which both its DER and its PEM contain."""
    text = openssl("pkey", "-in", path, "-noout", "-text").decode()
    return bytes.fromhex(re.search(r"(?s)priv:(.*)pub:", text)[1].replace(":", ""))


def secrets_in(folder):
    """Returns the secrets in a machine's folder security/, and those that are derived from them, by name."""
    token = json.loads((folder / "token").read_text())
    cluster_secret = base64.b64decode(token["secret"]).strip()
    signing_key = hashlib.sha256(cluster_secret).digest()
    secrets = {"cluster secret": cluster_secret, "signing key": signing_key}

    for purpose in PURPOSES:
        secrets[f"derived for {purpose}"] = hmac.digest(signing_key, b"derive " + purpose.encode(), "sha256")

    for path in folder.glob("*.pem"):
        if "PRIVATE" in path.read_text():
            secrets[path.name] = private_number(path)

    # Each line of this file begins with an access key and its secret key.
    credentials = (folder / "credentials").read_text()
    for access_key, secret_key in re.findall(r"^([\w-]+) +(\S+)", credentials, re.M):
        secrets[f"secret key of {access_key}"] = secret_key.encode()
    return secrets


def encodings(secret):
    """Yields the forms of a secret's end. Its start may be a prefix, or have a bit cleared in a CA's key."""
    end = secret[-24:]
    values = [end]
    if re.fullmatch(rb"[0-9a-f]{24}", end):  # A hexadecimal secret may also be stored as its bytes.
        values.append(bytes.fromhex(end.decode()))

    for value in values:
        yield value
        yield value.hex().encode()
        yield value.hex().upper().encode()

        # Base64 encodes groups of three bytes, and a group may begin at any of the value's first three bytes.
        # The last four characters depend on what follows the value.
        for start in range(3):
            yield base64.b64encode(value[start:])[:-4]
            yield base64.urlsafe_b64encode(value[start:])[:-4]


def written_blocks(image):
    """Yields the blocks that are not all zeros, whether or not a file still owns them."""
    with open(image, "rb", buffering=0) as disk:
        try:
            while True:
                disk.seek(disk.tell(), os.SEEK_DATA)
                block = disk.read(BLOCK)
                if block != bytes(BLOCK):
                    yield block
        except OSError as error:
            if error.errno != errno.ENXIO:  # SEEK_DATA fails with ENXIO after the last data.
                raise


def search(images, secrets):
    """Returns the names of those secrets that the images contain. `secrets` has pairs of name and value."""
    raw = b"".join(block for image in images for block in written_blocks(image))
    # Most blocks are largely padding, so shorter runs of zeros make the search much faster.
    raw = re.sub(bytes(32) + b"+", bytes(32), raw)

    # In runs of printable text, undo percent-encoding and the line breaks of PEM, also within a JSON string.
    printable = b" ".join(re.findall(rb"[\n!-~]{12,}", raw))
    decoded = unquote_to_bytes(printable).replace(b"\\n", b"").replace(b"\n", b"")
    data = raw + decoded

    found = set()
    for name, value in set(secrets):
        if any(form in data for form in set(encodings(value))):
            found.add(name)
    return found
