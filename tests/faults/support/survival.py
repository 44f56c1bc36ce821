"""Decides from the files on the disks, without larder's help, whether an object can be restored."""
import collections
import functools
import os
import pathlib
import re
import zlib

import means  # noqa: F401  The import makes the harness available, so it comes first.
from coding import MANIFEST
from layout import file_path

BLOCK = 32 * 1024
CHECKSUMS_ABOVE = 1 << 20  # A smaller file has no block checksums, so it counts as one block.
DOUBLED = bytes((byte << 1) ^ (0x11d if byte & 0x80 else 0) for byte in range(256))

# `form` is "replica" or a code such as "4+2". `number` counts the fragments from 0. `bad` has the numbers
# of the blocks that differ from what the file should hold.
File = collections.namedtuple("File", "disk path form number blocks bad")


def fragment_of(body, data, number):
    """Computes a fragment of a code with `data` data fragments, as in larder-files(5), 'Fragments'."""
    width = (len(body) + data - 1) // data
    pieces = [body[start:start + width] for start in range(0, data * width, width)]
    if number < data:
        return pieces[number]
    parity = 0
    for position, piece in enumerate(pieces):
        for _ in range((number - data) * position):
            piece = piece.translate(DOUBLED)
        parity ^= int.from_bytes(piece, "little")
    return parity.to_bytes(width, "little")


def block_sums(content, by_block):
    step = BLOCK if by_block else len(content) + 1
    return [zlib.crc32(content[start:start + step]) for start in range(0, len(content), step)]


@functools.cache
def files_needed(form):
    """Returns how many different files must have a block intact."""
    return 1 if form == "replica" else int(form.partition("+")[0])


def can_restore(files):
    """Returns whether the intact blocks of these files suffice to restore their object."""
    for form in {file.form for file in files}:
        same = [file for file in files if file.form == form]
        blocks = {None}.union(*(file.bad for file in same))  # None stands for the blocks that all files have.
        if all(len({file.number for file in same if block not in file.bad}) >= files_needed(form)
               for block in blocks):
            return True
    return False


def describe_file(file):
    label = "replica" if file.form == "replica" else f"{file.number + 1}of{file.form}"
    text = f"{label} on {file.disk.name}"
    if file.bad:
        text += f" (bad blocks {sorted(file.bad)[:5]})"
    return text


def describe(files):
    return ", ".join(map(describe_file, files)) or "no file"


class Inspector:
    """Compares the files of keys that are written only once with the objects that were uploaded.

    A disk is anything with a `name` and a `path`. Quarantined files and unsealed fragments do not count."""

    def __init__(self):
        self.expected = {}  # This caches the checksums that each replica or fragment should have.
        self.compared = {}  # This caches the bad blocks of each file, until the file changes.

    def files(self, disks, key, body):
        """Repeats the search until nothing has changed meanwhile, so that it misses no file that moves."""
        while True:
            listed = self._list(disks, key)
            try:
                files = [self._compare(key, body, *entry) for entry in listed]
            except FileNotFoundError:
                continue
            if listed == self._list(disks, key):
                return list(filter(None, files))

    @staticmethod
    def _list(disks, key):
        folder, _, name = file_path(key).rpartition("/")
        found = []
        for disk in disks:
            directory = f"{disk.path}/volume{folder}"
            try:
                found += [(disk, f"{directory}/{entry}") for entry in sorted(os.listdir(directory))
                          if entry.partition(".")[0] == name]
            except FileNotFoundError:
                continue
        return found

    def _compare(self, key, body, disk, path):
        label = re.search(r"\.(\d+)of(\d\+\d)$", path)
        form, number = (label[2], int(label[1]) - 1) if label else ("replica", 0)
        if label and os.getxattr(path, MANIFEST) == b"draft":
            return None
        if (key, form, number) not in self.expected:
            content = fragment_of(body, files_needed(form), number)
            by_block = len(content) > CHECKSUMS_ABOVE
            self.expected[key, form, number] = by_block, block_sums(content, by_block)
        by_block, expected = self.expected[key, form, number]
        facts = os.stat(path)
        version = path, facts.st_ino, facts.st_ctime_ns
        if version not in self.compared:
            found = block_sums(pathlib.Path(path).read_bytes(), by_block)
            self.compared[version] = frozenset(
                block for block, wanted in enumerate(expected) if found[block:block + 1] != [wanted])
        return File(disk, path, form, number, len(expected), self.compared[version])
