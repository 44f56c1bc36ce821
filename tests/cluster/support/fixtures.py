"""Gives a test the files that an earlier release has written; see tests/README.md, 'Test an upgrade'.

    fixture = Fixture(self, COMMIT, "one-object")
    store = self.new_cluster(release=fixture.programs)
    if fixture.is_new:
        self.etag = store.put("/key", "value").headers["etag"]
    fixture.load(store, remember=["etag"])
    store.restart_as(BIN)

The block under `is_new` is the fixture's recipe, and only tests/fixtures/write.sh runs it. Stored files name
ports and paths, so a test gets the same ports, directories and cluster secret in every run, from the creation
of its Fixture until load().
"""
import ast
import contextlib
import fcntl
import itertools
import lzma
import os
import pathlib
import re
import shutil
import tempfile
import time
import zlib
from unittest import mock

import access
import harness
from clocks import YEAR, Clock
from command_runner import run_command
from harness import BIN, ROOT, Cluster, build_release
from packed_frames import pack_frames, unpack_frames
from supervised import LARDER

# A fixture's name selects a slot, which is a directory and a row of ports. The ports are above those of
# free_port(), and above those that Linux gives to clients.
SLOTS = 128
FIRST_PORT = 61000
PORTS_PER_SLOT = 32
CLUSTER_SECRET = "the-cluster-secret-of-all-fixtures"
TAR = "tar", "--xattrs", "--xattrs-include=user.*", "--numeric-owner"


def _lock_directory(path):
    """Creates a directory, waits until no other test has it, and returns the descriptor of the lock."""
    while True:
        path.mkdir(exist_ok=True)
        with contextlib.suppress(FileNotFoundError):
            lock = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
            fcntl.flock(lock, fcntl.LOCK_EX)

            # The test that had the lock has usually removed the directory.
            found = os.fstat(lock)
            if found.st_nlink > 0:
                assert found.st_uid == os.geteuid(), f"Another user has left {path}. Remove it."
                return lock
            os.close(lock)


class Fixture:
    """The archive tests/fixtures/COMMIT/NAME.tar.xz.

    is_new    True if the test must run the recipe now.
    programs  The directory of the commit's programs if so, and otherwise BIN. A test can start its stores
              with these in either case, because load() discards what they have stored.
    """

    def __init__(self, test, commit, name, encrypted=()):
        """`encrypted` has the keys of large SSE-C objects, such as "/bucket/name"; see packed_frames.py."""
        self._test = test
        self._encrypted = encrypted
        self._archive = pathlib.Path(ROOT, "tests/fixtures", commit, name + ".tar.xz")
        self.is_new = not self._archive.exists()
        assert not self.is_new or os.environ.get("WRITE_FIXTURES"), (
            f"{self._archive} is missing. Create it with tests/fixtures/write.sh.")
        self.programs = build_release(commit) if self.is_new else BIN

        # TMPDIR differs between runs, and /tmp may have no extended attributes.
        slot = zlib.crc32(f"{commit}/{name}".encode()) % SLOTS
        self._top = pathlib.Path(f"/var/tmp/larder-fixture-{slot}")
        test.addCleanup(os.close, _lock_directory(self._top))
        test.addCleanup(shutil.rmtree, self._top)
        self._clear()

        first_port = FIRST_PORT + slot * PORTS_PER_SLOT
        ports = iter(range(first_port, first_port + PORTS_PER_SLOT))
        directories = (self._top / str(number) for number in itertools.count(1))
        self._patches = test.enterContext(contextlib.ExitStack())
        self._patch(mock.patch.multiple(harness, pinned_ports=ports, pinned_directories=directories))
        self._patch(mock.patch.object(access, "pinned_secret", CLUSTER_SECRET))

        if self.is_new:
            self._clock = self._new_clock()
            self._patch(mock.patch.dict(os.environ, self._clock.environment()))

    def _patch(self, patch):
        self._patches.enter_context(patch)

    def _new_clock(self):
        return Clock(self._test.enterContext(tempfile.TemporaryDirectory()) + "/clock")

    def _clear(self):
        for path in self._top.iterdir():
            if path.is_dir():
                shutil.rmtree(path)
            else:
                path.unlink()

    @contextlib.contextmanager
    def in_fifty_years(self):
        """Advances the clock of the test and its servers, so that a recipe can make a session that lasts."""
        real_time = time.time
        self._clock.shift(50 * YEAR)
        with mock.patch("time.time", lambda: real_time() + 50 * YEAR):
            yield
        self._clock.shift(0)

    def load(self, *stores, remember=()):
        """Stops each Cluster or Machine, and gives it the programs under test. Replaces all directories that
        the test has got since it created this object.

        `remember` names attributes of the test, which get the values that the recipe gave them. Each value
        must be a Python literal.
        """
        self._patches.close()
        etcds = [etcd for store in stores for etcd in getattr(store, "etcds", ())]
        for store in stores:
            if isinstance(store, Cluster):
                store.switch_to(BIN)
            else:
                if store.running():
                    store.stop()
                store.program = LARDER
        for etcd in etcds:
            etcd.stop()

        if self.is_new:
            self._save({name: getattr(self._test, name) for name in remember})
        self._unpack()

        values = ast.literal_eval((self._top / "remembered").read_text())
        for name in remember:
            setattr(self._test, name, values[name])
        harness.start_together(etcds)

    def turn_back_clock(self):
        """Gives the programs that start after load() the time at which the fixture was written, so that its
        open uploads and queued events have not expired. They then refuse the test's signatures."""
        clock = self._new_clock()
        clock.shift((self._top / "remembered").stat().st_mtime - time.time())
        self._test.enterContext(mock.patch.dict(os.environ, clock.environment()))

    def _save(self, values):
        (self._top / "remembered").write_text(repr(values))

        # The harness tells a restart from a first start by the servers' logs, so they stay as empty files.
        for log in self._top.glob("*/*.log"):
            log.write_bytes(b"")

        # etcd preallocates its logs, and tar skips their zeros only if those are holes.
        for log in self._top.glob("**/member/wal/*"):
            run_command("fallocate", "--dig-holes", log)

        content = run_command(*TAR, "--create", "--sparse", "--sort=name", "-C", self._top,
                              "--pax-option=delete=atime,delete=ctime", ".").stdout_bytes
        assert os.fsencode(ROOT) not in content, "The fixture has a path of this clone."
        self._archive.parent.mkdir(exist_ok=True)
        self._archive.write_bytes(lzma.compress(pack_frames(content, self._encrypted)))

    def _unpack(self):
        self._clear()
        content = unpack_frames(lzma.decompress(self._archive.read_bytes()), self._encrypted)
        run_command(*TAR, "--extract", "--preserve-permissions", "-C", self._top, data=content)

        # `larder follow` and `larder offsite` trust their histories less after a reboot.
        boot = pathlib.Path("/proc/sys/kernel/random/boot_id").read_text().strip()
        for history in self._top.glob("*/.local/state/larder/*"):
            history.write_text(re.sub('"boot":"[^"]*"', f'"boot":"{boot}"', history.read_text()))
