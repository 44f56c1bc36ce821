"""Decrypts objects as larder-files(5) specifies under 'Encrypted objects', without larder's code.

An encrypted file has one segment per part. A segment is a series of frames, and each frame consists of a
header, ciphertext and an authentication tag. The label is the stored header Larder-Encrypted.
"""
import hashlib
import hmac
import re
import struct
from typing import NamedTuple

from mc_admin import gcm

HEADER_FORMAT = struct.Struct(">BBHI16s16s")
TAG_SIZE = 16
FULL_FRAME_LENGTH = 65536  # Every frame except a segment's last has this much ciphertext.


class FrameHeader(NamedTuple):
    version: int
    is_last: int
    part_number: int
    length: int
    object_id: bytes
    salt: bytes


def header_at(stored, offset):
    return FrameHeader(*HEADER_FORMAT.unpack_from(stored, offset))


def derive(secret, salt, purpose, context):
    """Derives a key with HKDF-SHA256."""
    info = purpose + hashlib.sha256(context).digest()
    return hmac.digest(hmac.digest(salt, secret, "sha256"), info + b"\1", "sha256")


def aes_gcm(key, position, data, header):
    """Encrypts `data` with the frame's position as the nonce. Returns the result and its tag."""
    nonce = position.to_bytes(12, "big")
    # gcm() takes the nonce in two pieces, as MinIO's messages have it.
    return gcm(key, bytes(33) + nonce[:8], int.from_bytes(nonce[8:], "little"), data, header)


def key_of_segment(key, name, header):
    return derive(key, header.object_id + header.salt, b"larder frames 1", name)


def split_into_segments(stored):
    """Returns a list of frames for each segment."""
    segments = []
    frames = []
    offset = 0
    while offset < len(stored):
        header = header_at(stored, offset)
        frame_size = HEADER_FORMAT.size + header.length + TAG_SIZE
        frames.append(stored[offset:offset + frame_size])
        offset += frame_size
        if header.is_last:
            segments.append(frames)
            frames = []

    assert offset == len(stored), "the file ends within a frame"
    assert not frames, "the file ends within a segment"
    assert segments, "the file is empty"
    return segments


def decrypt_segment(key, name, object_id, frames):
    """Returns a segment's part number and its plaintext."""
    first = header_at(frames[0], 0)
    segment_key = key_of_segment(key, name, first)

    plaintexts = []
    for position, frame in enumerate(frames):
        header = frame[:HEADER_FORMAT.size]
        ciphertext = frame[HEADER_FORMAT.size:-TAG_SIZE]
        is_last = position == len(frames) - 1
        assert header_at(frame, 0) == FrameHeader(
            version=1, is_last=is_last, part_number=first.part_number,
            length=len(ciphertext) if is_last else FULL_FRAME_LENGTH, object_id=object_id, salt=first.salt)
        assert ciphertext or position == 0, "only a segment's first frame may be empty"

        # In GCM, encrypting the ciphertext yields the plaintext. Encrypting that again yields the tag.
        plaintext, _ = aes_gcm(segment_key, position, ciphertext, header)
        _, tag = aes_gcm(segment_key, position, plaintext, header)
        assert tag == frame[-TAG_SIZE:], "a tag is wrong"
        plaintexts.append(plaintext)
    return first.part_number, b"".join(plaintexts)


def parts_in(runs):
    """Yields the number of each part, and its size or None. A run has the form [FIRST:]COUNT[xSIZE]."""
    part = 0
    for run in runs:
        first, count, size = re.fullmatch(r"(?:(\d+):)?(\d+)(?:x(\d+))?", run).groups()
        start = int(first or part + 1)
        for part in range(start, start + int(count)):
            yield part, size and int(size)


def decrypt(key, name, stored, label):
    """Returns the plaintext of an object, given its name, its file's bytes and its label."""
    version, hex_id, key_check, name_digest, *multipart_words = label.split(" ", 5)
    name = name.encode()
    object_id = bytes.fromhex(hex_id)
    assert version == "1"
    assert name_digest == hashlib.sha256(name).hexdigest()[:16]
    assert key_check == derive(key, object_id, b"larder check 1", b"").hex()

    parts = [decrypt_segment(key, name, object_id, frames) for frames in split_into_segments(stored)]
    plaintext = b"".join(text for _, text in parts)

    # The label of a multipart object also has its layout, and a seal that authenticates the layout.
    if multipart_words:
        seal, layout = multipart_words
        layout_key = derive(key, object_id, b"larder layout 1", name)
        assert seal == derive(layout_key, object_id, b"larder seal 1", layout.encode()).hex()
        total_size, *runs = layout.split(" ")
        assert int(total_size) == len(plaintext)
        expected_parts = parts_in(runs)
    else:
        expected_parts = [(0, None)]  # The only segment has the part number 0, and any size.

    for (number, text), (expected_number, expected_size) in zip(parts, expected_parts, strict=True):
        assert number == expected_number
        assert expected_size in (None, len(text))
    return plaintext
