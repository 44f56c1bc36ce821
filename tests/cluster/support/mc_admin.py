"""A small client of MinIO's admin API. It encrypts with PBKDF2 and AES-GCM, as a FIPS build of mc does."""
import ctypes
import hashlib
import json
import os

CRYPTO, ARGON2 = ctypes.CDLL("libcrypto.so.3"), ctypes.CDLL("libargon2.so.1")
CRYPTO.EVP_CIPHER_CTX_new.restype = CRYPTO.EVP_aes_256_gcm.restype = ctypes.c_void_p
PATH, AGENT = "/minio/admin/v3/", {"User-Agent": "madmin-go/3.0.70"}
FRAGMENT, TAG, HEADER, PBKDF2, GET_TAG = 16384, 16, 41, 2, 0x10


def derive(secret, header):
    if header[32] == PBKDF2:
        return hashlib.pbkdf2_hmac("sha256", secret.encode(), header[:32], 8192)
    key, size = ctypes.create_string_buffer(32), ctypes.c_size_t
    ARGON2.argon2id_hash_raw(1, 65536, 4, secret.encode(), size(len(secret)), header, size(32), key, size(32))
    return key.raw


def gcm(key, header, number, data, associated=b""):
    """Returns the ciphertext and the tag of a fragment. Encrypting a ciphertext yields its text."""
    cipher, written = ctypes.c_void_p(CRYPTO.EVP_CIPHER_CTX_new()), ctypes.byref(ctypes.c_int())
    out, tag = ctypes.create_string_buffer(len(data)), ctypes.create_string_buffer(TAG)
    CRYPTO.EVP_EncryptInit(cipher, ctypes.c_void_p(CRYPTO.EVP_aes_256_gcm()), key,
                           header[33:HEADER] + number.to_bytes(4, "little"))
    CRYPTO.EVP_EncryptUpdate(cipher, None, written, associated, len(associated))
    CRYPTO.EVP_EncryptUpdate(cipher, out, written, data, len(data))
    CRYPTO.EVP_EncryptFinal(cipher, tag, written)
    CRYPTO.EVP_CIPHER_CTX_ctrl(cipher, GET_TAG, TAG, tag)
    CRYPTO.EVP_CIPHER_CTX_free(cipher)
    return out.raw, tag.raw


def encrypt(secret, text):
    message = header = os.urandom(32) + bytes([PBKDF2]) + os.urandom(8)
    key = derive(secret, header)
    for number, at in enumerate(range(0, len(text), FRAGMENT), 1):
        associated = (b"\0" if at + FRAGMENT < len(text) else b"\x80") + gcm(key, header, 0, b"")[1]
        message += b"".join(gcm(key, header, number, text[at:at + FRAGMENT], associated))
    return message


def decrypt(secret, message):
    """Returns the JSON in a message of one fragment."""
    return json.loads(gcm(derive(secret, message), message, 1, message[HEADER:-TAG])[0])


def call(s3, method, command, body=b"", **query):
    """Sends a dictionary encrypted, and bytes as they are."""
    if isinstance(body, dict):
        body = encrypt(s3.account[1], json.dumps(body).encode())
    return s3.request(method, PATH + command, body, AGENT, **query)


def policy(*statements):
    """Each statement is an effect, an action and a resource."""
    return {"Version": "2012-10-17", "Statement": [
        {"Effect": effect, "Action": ["s3:" + action], "Resource": ["arn:aws:s3:::" + resource]}
        for effect, action, resource in statements]}
