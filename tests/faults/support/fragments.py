"""Checks the files of a store that runs with TEST_CODED=1, without larder's help."""
import contextlib
import os
import re
from pathlib import Path

import means  # noqa: F401  The import makes the harness available, so it comes first.
from coding import labels_of, parse_path
from waiting import wait_for


def without_label(path):
    return re.sub(r"\.\dof2\+1$", "", path)


def read_fragment(store, name):
    found = [file for volume in store.volumes for disk in (Path(volume.dir), *Path(volume.dir).glob("sv*"))
             if (file := disk / name).exists()]
    if not found:
        raise FileNotFoundError("no volume has the fragment " + name)
    if len(found) > 1:
        raise AssertionError("the fragment %s exists %d times" % (name, len(found)))
    return found[0].read_bytes()


def object_in(store, volume, path):
    """Returns the object that a file belongs to. Each of its three fragments thus counts like a replica."""
    if path == without_label(path):
        return Path(volume.dir, path).read_bytes()
    stem = re.sub("^sv../", "", without_label(path))
    first, second, parity = (read_fragment(store, stem + "." + label) for label in labels_of("2+1"))
    expected = int.from_bytes(first, "little") ^ int.from_bytes(second, "little")
    if parity != expected.to_bytes(len(first), "little"):
        raise AssertionError("the parity of %s is wrong" % stem)
    return first + second


def unconverted(store):
    for volume in store.volumes:
        for path in store.files(volume):
            key, label = parse_path(path)
            if label == "replica" and not key.startswith(b"/admin/"):
                with contextlib.suppress(FileNotFoundError):
                    if Path(volume.dir, path).stat().st_size > 64:
                        yield key


def await_conversion(store):
    if os.environ.get("TEST_CODED") and len(store.volumes) >= 3 and store.replicas > 1:
        wait_for("all objects are converted", lambda: not any(unconverted(store)), every=0.5,
                 explain=lambda: f"left: {sorted(set(unconverted(store)))[:5]}")
        store.settle()
