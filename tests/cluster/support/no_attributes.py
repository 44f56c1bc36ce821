"""Volume servers whose disks seem to have no extended attributes."""
import os

from compiler import compile_c
from harness import ROOT, SUPPORT


def deny_attributes(volume):
    """Takes effect when the server next starts."""
    library = volume.dir + ".so"
    compile_c("-shared", "-fPIC", "-I", ROOT, "-o", library, SUPPORT + "/no_attributes.c")
    volume.environment = {**os.environ, "LD_PRELOAD": library, "ASAN_OPTIONS":
                          os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
