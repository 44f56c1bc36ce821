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
    secret = base64.b64decode(json.loads((folder / "token").read_text())["secret"]).strip()
    key = hashlib.sha256(secret).digest()
    lines = re.findall(r"^([\w-]+) +(\S+)", (folder / "credentials").read_text(), re.M)
    return {"cluster secret": secret, "signing key": key,
            **{f"derived for {use}": hmac.digest(key, b"derive " + use.encode(), "sha256")
               for use in PURPOSES},
            **{path.name: private_number(path)
               for path in folder.glob("*.pem") if "PRIVATE" in path.read_text()},
            **{f"secret key of {name}": value.encode() for name, value in lines}}


def encodings(secret):
    """Yields the forms of a secret's end. Its start may be a prefix, or have a bit cleared in a CA's key."""
    values = [secret[-24:]]
    if re.fullmatch(rb"[0-9a-f]{24}", values[0]):
        values.append(bytes.fromhex(values[0].decode()))
    for value in values:
        yield from (value, value.hex().encode(), value.hex().upper().encode())
        for start in range(3):  # In base64, the last four characters depend on what follows.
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
            if error.errno != errno.ENXIO:
                raise


def search(images, secrets):
    """Returns the names of those secrets that the images contain. `secrets` has pairs of name and value."""
    raw = b"".join(block for image in images for block in written_blocks(image))
    raw = re.sub(bytes(32) + b"+", bytes(32), raw)  # Most blocks are largely padding.
    # Undo percent-encoding and the line breaks of PEM, also within a JSON string.
    text = unquote_to_bytes(b" ".join(re.findall(rb"[\n!-~]{12,}", raw)))
    data = raw + text.replace(b"\\n", b"").replace(b"\n", b"")
    return {name for name, value in set(secrets) if any(form in data for form in set(encodings(value)))}
