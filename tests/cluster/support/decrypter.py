"""Decrypts objects as larder-files(5) specifies under 'Encrypted objects', without larder's code."""
import hashlib
import hmac
import re
import struct

from mc_admin import gcm

HEAD = struct.Struct(">BBHI16s16s")


def derive(secret, salt, purpose, context):
    """Derives a key with HKDF-SHA256."""
    info = purpose + hashlib.sha256(context).digest()
    return hmac.digest(hmac.digest(salt, secret, "sha256"), info + b"\1", "sha256")


def aes_gcm(key, position, data, head):
    """gcm() takes the nonce in two pieces, as MinIO's messages have it."""
    nonce = position.to_bytes(12, "big")
    return gcm(key, bytes(33) + nonce[:8], int.from_bytes(nonce[8:], "little"), data, head)


def split(stored):
    """Returns a list of frames for each segment."""
    segments, at = [[]], 0
    while at < len(stored):
        _, last, _, length, _, _ = HEAD.unpack_from(stored, at)
        segments[-1].append(stored[at:at + length + 56])
        at += length + 56
        if last:
            segments.append([])
    assert at == len(stored) and not segments.pop() and segments, "the file is cut"
    return segments


def open_segment(key, name, object_id, frames):
    """Returns a segment's part number and its text."""
    _, _, part, _, _, salt = HEAD.unpack_from(frames[0])
    segment_key, texts = derive(key, object_id + salt, b"larder frames 1", name), []
    for position, frame in enumerate(frames):
        head, ciphertext, last = frame[:40], frame[40:-16], position == len(frames) - 1
        assert head == HEAD.pack(1, last, part, len(ciphertext) if last else 65536, object_id, salt)
        assert ciphertext or not position
        texts.append(aes_gcm(segment_key, position, ciphertext, head)[0])
        assert aes_gcm(segment_key, position, texts[-1], head)[1] == frame[-16:], "a tag is wrong"
    return part, b"".join(texts)


def parts_in(runs):
    """Yields the number of each part, and its size or None."""
    part = 0
    for run in runs:
        first, count, size = re.fullmatch(r"(?:(\d+):)?(\d+)(?:x(\d+))?", run).groups()
        start = int(first or part + 1)
        for part in range(start, start + int(count)):
            yield part, size and int(size)


def decrypt(key, name, stored, label):
    """Returns the text of an object, given its name, its file's bytes and its Larder-Encrypted header."""
    version, object_id, check, digest, *joined = label.split(" ", 5)
    name, object_id = name.encode(), bytes.fromhex(object_id)
    assert (version, digest) == ("1", hashlib.sha256(name).hexdigest()[:16])
    assert check == derive(key, object_id, b"larder check 1", b"").hex()
    parts = [open_segment(key, name, object_id, frames) for frames in split(stored)]
    plain, expected = b"".join(text for _, text in parts), [(0, None)]
    if joined:
        seal, layout = joined
        layout_key = derive(key, object_id, b"larder layout 1", name)
        assert seal == derive(layout_key, object_id, b"larder seal 1", layout.encode()).hex()
        total, *runs = layout.split(" ")
        assert int(total) == len(plain)
        expected = parts_in(runs)
    for (part, text), (number, size) in zip(parts, expected, strict=True):
        assert part == number and size in (None, len(text))
    return plain
