"""The mirrors of earlier releases restore and convert, and `larder offsite check` names each fault.

A mirror has each current object as a file under its own name. Release 1.7.0 added the list @larder/list, and
nights of hard links in @larder/nights. The conversion saves the mirror's description as the first list.
"""
import hashlib
import itertools
import json
import os
import re
import shutil
import subprocess

import kinds
from client_keys import sse_c_headers
from fixtures import Fixture
from harness import BIN
from kinds import succeeded
from offsite_copies import killer
from offsite_drill import (ODD_NAMES, PUBLIC_BUT_PRIVATE, VERSIONING, Host, configure, needs_rclone,
                           new_directory)
from supervised import ServerTest

RELEASE_1_6, RELEASE_1_7 = "dd3da6e7", "92c5e61c"  # These are commits.
MIRRORED_KINDS = [kind for kind in kinds.KINDS
                  if kind.name in ("empty", "headers and tags", "one part", "old version")]
NAMES = [*ODD_NAMES, "symbol \u240a", "tagged~abcdefghijklmnop.jpg"]
# rclone would apply this metadata to a file.
ATTRIBUTES = {"x-amz-meta-uid": "1234", "x-amz-meta-gid": "56", "x-amz-meta-mode": "4755",
              "x-amz-meta-mtime": "1000000000.25"}


class OldHost(Host):
    """A host whose store and command come from a fixture's release, until upgrade() is called."""

    OPTIONS = "disk", "--client-keys", "--root-user", "owner", "--root-password-file"

    def __init__(self, test, fixture):
        super().__init__(test)
        self.fixture = fixture
        self.server = test.local_machine()
        self.server.more = {"master": ["--sync=none"], "volume": ["--sync=none"]}
        self.server.program = fixture.programs + "/larder"
        self.env["LARDER_STORE"] = str(self.server / "disk")
        if fixture.is_new:
            (self.home / "password").write_text("for-this-test")
            (self.home / "server.conf").write_text(f"dir = {self.server / 'disk'}\n")
            self.start()

    def start(self):
        self.server.start(*self.OPTIONS, self.home / "password")
        self.s3, self.ca = self.server.s3(), self.server.settings["tls-ca"]

    def upgrade(self, *other_machines, remember=()):
        self.fixture.load(self.server, *other_machines, remember=remember)
        self.start()

    def command(self, program, has_input):
        return [self.server.program if program == "larder" else program]


def object_files(target):
    """Returns the inode of each file outside larder's own."""
    files = {str(path.relative_to(target)): path.stat().st_ino
             for path in target.rglob("*") if path.is_file()}
    return {name: inode for name, inode in files.items() if not re.match("@larder/|README.txt$", name)}


def own_files(target):
    return {path.name for path in (target / "@larder").iterdir() if path.is_file()}


def old_nights(directory):
    return sorted(path.name for path in directory.glob("@larder/nights/2*"))


@needs_rclone
class Releases(ServerTest):
    """The real programs of each release have made the mirrors."""

    def open_fixture(self, release, name):
        """Returns the fixture and its host, and sets `self.target`."""
        fixture = Fixture(self, release, name)
        self.target = new_directory(self)
        return fixture, OldHost(self, fixture)

    def stock(self, host):
        kinds.create_buckets(host.s3)
        for sample in kinds.samples_of(MIRRORED_KINDS):
            sample.store(host.s3)

        configure(host.s3, "site", {"policy": PUBLIC_BUT_PRIVATE})
        for name in NAMES:
            succeeded(host.s3.put("/site/" + name, name.encode()))
        succeeded(host.s3.put("/site/page.html", b"text", {"content-type": "text/plain"} | ATTRIBUTES))

    def assert_restores(self, attributes):
        """Restores into a new store, which must get the objects, their headers and the settings."""
        new = Host(self).start_store()
        output = new.larder("offsite", "restore", "--from", self.target, "--yes")

        for sample in kinds.samples_of(MIRRORED_KINDS):
            if sample.kind.then:
                self.assertEqual(new.s3.get(sample.key).body, b"a newer version")
                continue
            response = succeeded(new.s3.get(sample.key, sample.client_key))
            self.assertTrue(response.body == sample.content, sample.label)
            for name, value in sample.kind.headers.items():
                if re.match("content-|cache-|x-amz-meta-", name):
                    self.assertEqual(response.headers.get(name), value, f"{sample.label}: {name}")
        for name in NAMES:
            self.assertEqual(succeeded(new.s3.get("/site/" + name)).body, name.encode())

        headers = succeeded(new.s3.get("/site/page.html")).headers
        self.assertEqual(headers["content-type"], "text/plain")
        self.assertEqual({name: value for name, value in headers.items() if "-meta-" in name}, attributes)
        self.assertEqual(json.loads(new.s3.get("/site", policy="").body), json.loads(PUBLIC_BUT_PRIVATE))
        return output

    def assert_converts(self, host):
        """Deletes an object, and runs the new job, which may add only the versions that a mirror lacks."""
        before = object_files(self.target)
        succeeded(host.s3.delete("/site/page.html"))
        self.assertIn("Converting", host.larder("offsite", "run", "--once"))

        after = object_files(self.target)
        self.assertEqual({name: after.get(name) for name in before}, before)
        self.assertEqual(sorted(name.partition("~")[0] for name in after.keys() - before.keys()),
                         ["versioned/encrypted old version", "versioned/plain old version"])
        self.assertEqual(own_files(self.target), {"copy.json"})
        self.assertNotIn("mirror", (self.target / "@larder/copy.json").read_text())
        self.assertNotIn("unchecked", host.larder("offsite", "check"))

        # The old job has left its lineage, so the deletion is known to be a client's.
        self.assertEqual(list(self.target.glob("@larder/lists/*-held")), [])

    def read_at(self, host, key, time):
        directory = new_directory(self)
        host.larder("offsite", "restore", key, "--at", time, "--to", directory)
        return (directory / key).read_bytes()

    def test_a_mirror_of_1_6_restores_and_converts(self):
        fixture, host = self.open_fixture(RELEASE_1_6, "mirror")
        if fixture.is_new:
            self.stock(host)
            host.larder("offsite", "setup", self.target, "--nightly")
        host.upgrade()

        # That release let rclone change the file's owner and mode. Only root's files can have another owner.
        kept = ["x-amz-meta-mtime", *(["x-amz-meta-uid", "x-amz-meta-gid"] if os.geteuid() == 0 else [])]
        output = self.assert_restores({name: ATTRIBUTES[name] for name in kept})
        self.assertIn("unchecked", output)
        self.assertNotIn("verified", output)
        self.assert_converts(host)

    def test_a_mirror_of_1_7_restores_and_converts_with_its_nights(self):
        fixture, host = self.open_fixture(RELEASE_1_7, "mirror")
        if fixture.is_new:
            self.stock(host)
            succeeded(host.s3.put("/site/changed", b"first"))
            host.larder("offsite", "setup", self.target, "--nightly")
            succeeded(host.s3.put("/site/changed", b"second"))
            host.larder("offsite", "run", "--once")
        host.upgrade()

        first, second = old_nights(self.target)
        self.assertIn("verified", self.assert_restores(ATTRIBUTES))
        self.assertEqual(self.read_at(host, "site/changed", first), b"first")
        self.assert_converts(host)

        self.assertEqual(self.read_at(host, "site/changed", first), b"first")
        self.assertEqual(self.read_at(host, "site/page.html", second), b"text")
        self.assertIn("--at " + first, host.larder("offsite", "check", "--at", "2020-01-01", exit_status=1))

    def test_nights_beneath_crypt_outlive_the_conversion(self):
        fixture, host = self.open_fixture(RELEASE_1_7, "mirror-beneath-crypt")
        if fixture.is_new:
            host.run("rclone", "config", "create", "vault", "crypt", f"remote={self.target}",
                     "password=phrase", "--obscure")
            configure(host.s3, "site", {})
            succeeded(host.s3.put("/site/line\nbreak", b"first"))
            succeeded(host.s3.put("/site/kept", b"kept"))
            host.larder("offsite", "setup", "vault:", "--nightly")
        host.upgrade()

        succeeded(host.s3.delete("/site/line\nbreak"))
        host.larder("offsite", "run", "--once")
        self.assertEqual(host.run("rclone", "lsf", "vault:site").split(), ["kept", "line\u240abreak"])
        self.assertEqual(self.read_at(host, "site/line\nbreak", old_nights(self.target)[0]), b"first")

    def test_the_versions_of_a_bucket_outlive_the_conversion(self):
        fixture, host = self.open_fixture(RELEASE_1_7, "mirror-in-bucket")
        site = OldHost(self, fixture)
        if fixture.is_new:
            configure(site.s3, "copy", {"versioning": VERSIONING})
            host.trust(site)
            host.define_remote("far", site.s3)
            configure(host.s3, "site", {})
            succeeded(host.s3.put("/site/changed", b"first"))
            host.larder("offsite", "setup", "far:copy", "--nightly")

            versions = succeeded(site.s3.get("/copy", versions="")).body.decode()
            self.first = max(re.findall("<LastModified>(.*?)<", versions))
            succeeded(host.s3.put("/site/changed", b"second"))
            host.larder("offsite", "run", "--once")
        host.upgrade(site.server, remember=["first"])
        site.start()
        host.trust(site)

        host.larder("offsite", "run", "--once")
        self.assertEqual(host.run("rclone", "lsf", "far:copy/site").split(), ["changed"])
        self.assertEqual(self.read_at(host, "site/changed", self.first), b"first")

    def test_a_killed_conversion_loses_nothing(self):
        fixture, host = self.open_fixture(RELEASE_1_7, "mirror-of-one-object")
        if fixture.is_new:
            configure(host.s3, "site", {"policy": PUBLIC_BUT_PRIVATE})
            succeeded(host.s3.put("/site/x", b"x", {"x-amz-meta-colour": "blue"}))
            host.larder("offsite", "setup", self.target, "--nightly")
        host.upgrade()
        mirror = new_directory(self) / "mirror"
        host.run("cp", "-a", self.target, mirror)

        # Each step of the conversion ends with a rename or an unlink in TARGET.
        marker, states = self.target / "@larder/copy.json", set()
        for calls in "?rename,?renameat,?renameat2", "unlinkat":
            for count in itertools.count(1):
                shutil.rmtree(self.target)
                host.run("cp", "-a", mirror, self.target)
                subprocess.run([*killer(calls, count), "--detach-on=execve",
                                BIN + "/larder", "offsite", "run", "--once"],
                               env=host.env, capture_output=True, timeout=120)
                if json.loads(marker.read_text()).keys().isdisjoint({"store", "mirror"}):
                    break
                states.add((any(self.target.glob("@larder/lists/*")), "list" in own_files(self.target)))

                self.assertRegex(host.larder("offsite", "check"), "Found 1 intact file.\n$")
                host.larder("offsite", "run", "--once")
                self.assertEqual(object_files(self.target).keys(), {"site/x"})
                self.assertEqual(own_files(self.target), {"copy.json"})

        # There were kills before the new list, while both lists existed, and after the old list.
        self.assertEqual(states, {(False, True), (True, True), (True, False)})


def write_mirror(target, files, listed):
    """Writes a mirror of 1.7.0. `listed` maps each name in its list to the state and the content."""
    text = "larder-list 1 1700000000000 complete\n" + "".join(
        f"{state} {hashlib.md5(content).hexdigest()} {len(content)} 1700000000000 0 {name}\n"
        for name, (state, content) in listed.items())
    own = {"@larder/list": f"{text}end {hashlib.md5(text.encode()).hexdigest()}\n".encode(),
           "@larder/copy.json": json.dumps({"store": "0" * 32}).encode(),
           "@larder/settings.json": b'[{"bucket":"b"}]'}
    for name, content in (files | own).items():
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        (target / name).write_bytes(content)
        os.utime(target / name, (1700000000, 1700000000))


@needs_rclone
class FaultyMirrors(ServerTest):
    """These need no store."""

    def setUp(self):
        super().setUp()
        self.host = Host(self)
        self.target = new_directory(self) / "usb" / "copy"

    def check(self, target, exit_status=1):
        return self.host.larder("offsite", "check", target, exit_status=exit_status)

    def extract(self, *options, exit_status=0):
        """Returns the output of a restore into a directory, and the files there."""
        directory = new_directory(self)
        output = self.host.larder("offsite", "restore", "--from", self.target, "--to", directory, *options,
                                  exit_status=exit_status)
        return output, {name: (directory / name).read_bytes() for name in object_files(directory)}

    def test_what_1_7_refused_is_named_and_not_restored(self):
        write_mirror(self.target,
                     files={"b/good": b"good", "b/short": b"", "b/flipped": b"gooD", "b/cut": b"go",
                            "b/new": b"new", "b/replaced": b"other", "@larder/changes/1": b"\nb/replaced\n"},
                     listed={name: ("=", b"good")
                             for name in ("b/good", "b/short", "b/flipped", "b/missing", "b/replaced")}
                     | {"b/cut": ("~", b"gone"), "b/a//b": ("-", b"good")})

        faults = re.findall(r"(?m)^([a-z ]+): /(\S+)$", self.check(self.target))
        self.assertEqual({name: fault for fault, name in faults}, {
            "b/short": "truncated in the copy", "b/cut": "truncated in the copy",
            "b/flipped": "changed in the copy", "b/missing": "missing in the copy", "b/a//b": "never copied",
            "b/new": "unchecked", "b/replaced": "unchecked"})

        output, files = self.extract(exit_status=1)
        self.assertEqual(files, {"b/good": b"good", "b/new": b"new", "b/replaced": b"other"})
        self.assertIn("2 files unchecked", output)

    def test_a_list_of_zeros_is_refused_without_being_read(self):
        write_mirror(self.target, {"b/x": b"x"}, {})
        with open(self.target / "@larder/list", "wb") as zeros:
            zeros.truncate(1 << 40)

        self.assertIn("@larder/list in TARGET is corrupt", self.check(self.target))
        self.assertEqual(self.extract(exit_status=1)[1], {})
        self.assertEqual(self.extract("--salvage")[1], {"b/x": b"x"})

    def test_a_wrong_target_is_explained(self):
        self.assertRegex(self.check(self.target), "no copy in .* mounted")

        write_mirror(self.target, {"b/x": b"x"}, {"b/x": ("=", b"x")})
        self.check(self.target, exit_status=0)
        for parent in self.target.parents[:2]:
            self.assertIn(f"Name {self.target} instead", self.check(parent))


@needs_rclone
class Copies(ServerTest):
    """Each test has a `host` whose store has the bucket `docs`."""

    def setUp(self):
        super().setUp()
        self.host = Host(self).start_store()
        self.target = new_directory(self)
        configure(self.host.s3, "docs", {"versioning": VERSIONING})
        for name in "intact", "intact", "missing", "flipped":
            succeeded(self.host.s3.put("/docs/" + name, b"content"))

    def follow(self, source, exit_status=0):
        self.host.trust(self.host)
        self.host.define_remote("store", self.host.s3)
        return self.host.larder("follow", "-m", self.host.server.url, "--once", "--allow-deletions", 100,
                                source, self.target, exit_status=exit_status)

    def test_a_check_names_each_fault_and_the_next_night_repairs_it(self):
        self.host.larder("offsite", "setup", self.target, "--nightly")
        self.assertIn("Found 3 intact files.", self.host.larder("offsite", "check"))

        next(self.target.glob("docs/missing~*")).unlink()
        flipped = next(self.target.glob("docs/flipped~*"))
        flipped.write_bytes(b"Content")
        output = self.host.larder("offsite", "check", exit_status=1)
        self.assertIn("missing in the copy: /docs/missing\n", output)
        self.assertIn(f"changed in the copy: /docs/flipped (file docs/{flipped.name})\n", output)

        self.host.larder("offsite", "run", "--once")
        self.assertIn("Found 3 intact files.", self.host.larder("offsite", "check"))

        # A corrupt list is a fault too, even if only an earlier state needs it.
        first, second = sorted(self.target.glob("@larder/lists/*Z.gz"))
        for night in first, second:
            intact = night.read_bytes()
            night.write_bytes(intact[:-1])
            self.assertIn(night.name, self.host.larder("offsite", "check", exit_status=1))
            night.write_bytes(intact)

    def test_ciphertext_whose_label_a_mirror_has_lost_is_not_restored(self):
        succeeded(self.host.s3.put("/docs/secret", b"secret", sse_c_headers()))
        self.host.larder("offsite", "setup", self.target, "--nightly")
        ciphertext = next(self.target.glob("docs/secret~*")).read_bytes()
        succeeded(self.host.s3.delete("/docs/secret"))
        mirror = new_directory(self)
        write_mirror(mirror, {"docs/secret": ciphertext}, {"docs/secret": ("=", ciphertext)})

        output = self.host.larder("offsite", "restore", "docs/secret", "--from", mirror, "--yes",
                                  exit_status=1)
        self.assertIn("larder-encrypted is missing", output)
        self.assertEqual(self.host.s3.get("/docs/secret").status, 404)

    def test_follow_refuses_the_target_of_a_copy(self):
        self.host.larder("offsite", "setup", self.target, "--nightly")
        before = object_files(self.target)

        for source in "store:", "store:docs":
            self.assertIn("whose files this command would delete", self.follow(source, exit_status=2))
        self.assertEqual(object_files(self.target), before)

    def test_follow_mirrors_a_bucket_that_holds_a_copy(self):
        succeeded(self.host.s3.put("/docs/@larder/copy.json", b'{"copy_of":"x"}'))
        self.follow("store:docs")
        succeeded(self.host.s3.put("/docs/late", b"late"))
        self.follow("store:docs")
        self.assertEqual((self.target / "late").read_bytes(), b"late")

    def test_a_bucket_that_follow_has_mirrored_is_restored_with_copy_of(self):
        self.follow("store:docs")
        succeeded(self.host.s3.delete("/docs/missing"))

        restore = "offsite", "restore", "--from", self.target, "--yes"
        self.assertIn("--copy-of", self.host.larder(*restore, exit_status=1))
        self.host.larder(*restore, "--copy-of", "docs")
        self.assertEqual(succeeded(self.host.s3.get("/docs/missing")).body, b"content")
