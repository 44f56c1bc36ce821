"""Reads the parts that were written in place, without larder; see larder-files(5), 'Parts in place'."""
import glob
import os
import random
import re

from command_runner import run_command

MIB = 1024 * 1024
SIZE = 5 * MIB
# With this option, a volume server places parts even if the tests' directory is on ext4 without a journal.
ON_ANY_EXT4 = ["--sync=none"]
EXT4_MAGIC = "ef53"
NOISE = random.Random(5).randbytes(7 * MIB)


def content(variant, size=SIZE):
    """Returns up to 6 MiB, which differ for each variant below 2 ** 20."""
    return NOISE[variant:variant + size]


def is_on_ext4(volume):
    return run_command("stat", "--file-system", "--format=%t", volume.dir).stdout.strip() == EXT4_MAGIC


def uploads_on(volume):
    """Returns the directories of the uploads that have parts in place."""
    return [path for disk in ("", "/sv*")
            for path in glob.glob(glob.escape(volume.dir) + disk + "/.larder/parts/*")]


def claims_of(upload):
    return glob.glob(glob.escape(upload) + "/[0-9]*")


def has_stub(claim):
    """The stub may be in the quarantine."""
    try:
        with open(claim, "rb") as file:
            line = re.match(rb"larder-stub 1 \d+ (.+)\n", file.read(4096))
            if os.fstat(file.fileno()).st_nlink > 1:
                return bool(line)
    except FileNotFoundError:
        return False
    return bool(line) and os.path.exists(claim.rpartition(".larder/")[0] + os.fsdecode(line[1]))


def abandoned(volume):
    """Returns the uploads that take space for a part which does not exist."""
    return [upload for upload in uploads_on(volume)
            if not claims_of(upload) or not all(map(has_stub, claims_of(upload)))]
