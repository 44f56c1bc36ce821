"""What the tests of encryption with the client's key (SSE-C) share."""
import hashlib

from s3 import b64

KEY, OTHER_KEY = b"the-32-bytes-of-the-client's-key", b"another-client's-key-of-32-bytes"
FRAME_TEXT, FRAME_OVERHEAD = 65536, 56


def sse_c_headers(key=KEY, source=False):
    """Returns the headers that send a key, for the request's object or for the source of a copy."""
    prefix = f"x-amz-{'copy-source-' if source else ''}server-side-encryption-customer-"
    return {prefix + "algorithm": "AES256", prefix + "key": b64(key),
            prefix + "key-md5": b64(hashlib.md5(key).digest())}


def encryption_that_blocks(kind):
    """Returns a bucket's encryption setting that blocks b"SSE-C" or b"NONE"."""
    return (b"<ServerSideEncryptionConfiguration><Rule><BlockedEncryptionTypes><EncryptionType>%s"
            b"</EncryptionType></BlockedEncryptionTypes></Rule></ServerSideEncryptionConfiguration>" % kind)
