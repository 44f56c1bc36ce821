"""Lets a fixture have large SSE-C objects, although their ciphertext cannot be compressed.

pack_frames() replaces the ciphertext of each full frame in an archive with its plaintext, and unpack_frames()
reverses that. A frame keeps its header and its authentication tag, and is only replaced if that tag matches.
The restored ciphertext is thus exactly what the release has written. All other bytes stay as they are.

decrypter.py describes frames. The objects must be encrypted with client_keys.KEY.
"""
import re

from client_keys import KEY
from decrypter import FULL_FRAME_LENGTH, HEADER_FORMAT, TAG_SIZE, aes_gcm, header_at, key_of_segment

# A full frame begins with the version, the flag for the last frame, any part number, and the length.
FRAME_START = re.compile(b"\x01[\x00\x01].." + re.escape(FULL_FRAME_LENGTH.to_bytes(4, "big")), re.DOTALL)
FRAME_SIZE = HEADER_FORMAT.size + FULL_FRAME_LENGTH + TAG_SIZE


def _decrypt(key, position, ciphertext, header):
    plaintext, _ = aes_gcm(key, position, ciphertext, header)
    _, tag = aes_gcm(key, position, plaintext, header)
    return plaintext, tag


def _convert_segment(archive, offset, name, convert):
    """Converts the frames at `offset` while their tags match this object. Returns where it has stopped."""
    key = key_of_segment(KEY, name.encode(), header_at(archive, offset))
    for position, start in enumerate(range(offset, len(archive) - FRAME_SIZE + 1, FRAME_SIZE)):
        header = bytes(archive[start:start + HEADER_FORMAT.size])
        text = slice(start + HEADER_FORMAT.size, start + FRAME_SIZE - TAG_SIZE)
        converted, tag = convert(key, position, bytes(archive[text]), header)
        if tag != archive[text.stop:text.stop + TAG_SIZE]:
            return start
        archive[text] = converted
    return len(archive)


def _convert(archive, names, convert):
    archive, offset = bytearray(archive), 0
    while names and (found := FRAME_START.search(archive, offset)):
        ends = [_convert_segment(archive, found.start(), name, convert) for name in names]
        offset = max(found.start() + 1, *ends)
    return bytes(archive)


def pack_frames(archive, names):
    """Returns the archive with the plaintext of the objects that have these names."""
    packed = _convert(archive, names, _decrypt)
    assert unpack_frames(packed, names) == archive
    return packed


def unpack_frames(archive, names):
    return _convert(archive, names, aes_gcm)
