#!/usr/bin/env python3
"""Runs clang-tidy on C files, except those that have passed with exactly the same inputs.

Usage: tidy.py [--for-seconds N] FILE... -- COMPILER-OPTION...
The inputs are clang-tidy's version and configuration, the options, the file, and every header that it
includes. A pass is an empty file in ~/.cache/larder-tests/tidy (or below XDG_CACHE_HOME), named after their
hash. All clones share these files, and it is safe to delete them.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import hashlib
import math
import os
import pathlib
import subprocess
import sys
import time

PASSES = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "larder-tests/tidy")
KEEP_SECONDS = 30 * 86400
CLANG_TIDY = "clang-tidy-22"
COMPILER = os.environ.get("CC", "clang-22").split()


def inputs(source: str, options: list[str]) -> list[pathlib.Path]:
    """Returns the files that clang-tidy reads, or nothing if the source cannot be preprocessed."""
    # If CC is GCC, it lists the headers in half of clang's time. Only the compilers' own headers differ.
    preprocessor = [option for option in options if option.startswith(("-D", "-I", "-std"))]
    listed = subprocess.run([*COMPILER, "-M", *preprocessor, source], capture_output=True, text=True)
    if listed.returncode:
        return []
    configurations = [folder / ".clang-tidy" for folder in pathlib.Path(source).parents]
    return ([pathlib.Path(name) for name in listed.stdout.split()[1:] if name != "\\"]
            + [path for path in configurations if path.exists()])


def fingerprint(settings: list[str], files: list[pathlib.Path]) -> str:
    digest = hashlib.sha256(repr(settings).encode())
    for path in files:
        content = path.read_bytes()
        digest.update(b"%s\0%d\0%s" % (bytes(path), len(content), content))
    return digest.hexdigest()


def remember(name: str) -> None:
    with contextlib.suppress(OSError):  # Without the cache, the file is checked again next time.
        PASSES.mkdir(parents=True, exist_ok=True)
        (PASSES / name).touch()


def check(source: str, options: list[str], version: str, deadline: float) -> str:
    """Returns "unchanged", "passed", "failed" or "not reached"."""
    if time.monotonic() > deadline:
        return "not reached"
    settings, files = [version, *options], inputs(source, options)
    name = fingerprint(settings, files)
    if files and os.path.isfile(PASSES / name):
        remember(name)
        return "unchanged"
    result = subprocess.run([CLANG_TIDY, "--quiet", source, "--", *options], capture_output=True,
                            text=True, errors="replace")
    if result.returncode:
        print("FAIL %s\n%s" % (source, result.stdout or result.stderr), flush=True)
        return "failed"
    if files and fingerprint(settings, files) == name:  # Someone may have saved a file meanwhile.
        remember(name)
    return "passed"


def forget_unused() -> None:
    with contextlib.suppress(OSError):
        for path in PASSES.iterdir():
            if path.stat().st_mtime < time.time() - KEEP_SECONDS:
                path.unlink()


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(description="Runs clang-tidy. Options after -- go to the compiler.")
    parser.add_argument("--for-seconds", type=int, default=math.inf, metavar="N",
                        help="begin no further file after N seconds")
    parser.add_argument("sources", nargs="+", metavar="FILE")
    split = arguments.index("--") if "--" in arguments else len(arguments)
    wanted, options = parser.parse_args(arguments[:split]), arguments[split + 1:]
    deadline = time.monotonic() + wanted.for_seconds
    try:
        version = subprocess.check_output([CLANG_TIDY, "--version"], text=True)
        with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
            results = collections.Counter(
                pool.map(lambda source: check(source, options, version, deadline), wanted.sources))
    except FileNotFoundError as error:
        print("tidy.py: cannot find %s; 'tools/deps.sh test' installs the programs" % error.filename,
              file=sys.stderr)
        return 2
    forget_unused()
    print("clang-tidy:", ", ".join("%d %s" % (count, result) for result, count in sorted(results.items())))
    return 1 if "failed" in results else 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
