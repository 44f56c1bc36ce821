"""`larder recover` brings back the objects that the index has forgotten, but not the deleted ones.

An object on an old disk is unknown if the index has no record of it, and cannot prove that it was deleted. It
returns only with --all-unknown, or with --unknown KEY. A sidecar is an internal object that holds later
changes to a version's tags, lock and ACL. The tests use these methods of OldDiskTest:

one_replica()         starts a store with a single volume, in which `self.bucket` has object lock.
put()                 stores "value" as a version of `self.object_key` in that bucket, and returns its ID.
is_locked()           checks that such a version is intact and cannot be deleted.
put_random_objects()  stores objects, and notes them in `self.values`. delete_and_wait() removes the note.
is_intact()           verifies the store, and reads every object in `self.values`.
survives_a_rebuild()  does that before and after a rebuild of the index. Its arguments must stay absent.
run_recover()         takes the expected exit status, and returns the output. Except in a dry run, SUCCESS
                      must come with the verdict "You may erase". erase() deletes what that verdict names.
wait_for_owners()     waits until each disk has saved its owner file, which says how far the index had got.
                      The command needs that to prove that an object was deleted later.
"""
import json
import os
import pathlib
import re
import shutil
from unittest import mock

import procedures
from access import Secret, file_with
from client_keys import sse_c_headers
from coding import files_of
from corruption import flip_in_file
from harness import fetch, file_path
from late_md5 import WHOLE, LateTest
from locks import HOLD, LATE, MODE, UNTIL, configuration, versioning
from masters import MastersTest
from old_disks import OldDiskTest, snapshot
from rebuilds import tagging
from s3 import MIB, endpoint_of, text, texts
from shards import ShardsTest
from waiting import wait_for

PAGE = "tools/manual/larder-recovery.7.md"
HEADERS = {"content-type": "text/plain", "x-amz-meta-colour": "blue", "x-amz-tagging": "t=first"}
LONG_KEY = "/" + "long" * 100  # Its file's name is split into directories.
INFO_ATTRIBUTE = "user.larder.info"  # It has the object's MD5, size and time.

# The exit statuses of `larder recover`.
SUCCESS = 0
KEEP_THE_DISK = 1

# The internal key of an older version or a sidecar is this prefix, the object's key, the separator and a
# suffix.
HISTORY_PREFIX = "/admin/s3/h"
SEPARATOR = "\1"


def ten_tags(value):
    """Returns the body of a request that sets ten tags to this value."""
    tags = "".join(f"<Tag><Key>{number}</Key><Value>{value}</Value></Tag>" for number in range(10))
    return f"<Tagging><TagSet>{tags}</TagSet></Tagging>".encode()


class UnknownTest(OldDiskTest):
    def rebuild_without(self, *keys):
        """Copies the disks, and rebuilds the index without these objects. Returns the copies' directory."""
        store = self.cluster
        store.catch_up()
        self.lose_index(store)
        for volume in store.volumes:
            self.copy_of(volume, "mount/" + volume.name)
            for key, path in self.keys_in(volume.dir):
                object_key = key.removeprefix(HISTORY_PREFIX).partition(SEPARATOR)[0]
                if key in keys or object_key in keys:
                    path.unlink()
        store.run_larder(*self.rebuild_options(), "--replicas", str(store.replicas))
        store.start_master()
        return store.path("mount")

    def recover_and_erase(self, *arguments):
        """Expects `larder recover` to succeed, and erases the directories that its verdict names."""
        report = self.run_recover(SUCCESS, *arguments)
        self.erase(report)

    def verify_old_disk(self, old_disk, **options):
        return self.cluster.run_larder("verify", "--settle", "1ms", "--old-disk", old_disk, **options)

    def sidecar_keys(self):
        """Returns the internal keys that hold later changes to tags and locks."""
        return [key for key, _ in self.keys_in(self.cluster.volumes[0].dir) if SEPARATOR in key]

    def versions(self, bucket):
        return self.read_back(bucket, versions="").body

    def client_view(self, key, fields=None, **query):
        response = self.patiently(lambda: self.s3.get(key, fields, **query), 200)
        headers = {name: value for name, value in response.headers.items()
                   if name != "date" and "request-id" not in name}
        tags = self.read_back(key, tagging="", **query).body
        return {"content": response.body, "headers": headers, "tags": tags}


class Objects(UnknownTest):
    def put_encrypted_parts(self, key, parts):
        upload = text(self.ok(self.s3.post(key, None, sse_c_headers(), uploads="")), "UploadId")
        listed = ""
        for number, part in enumerate(parts, 1):
            response = self.ok(self.s3.put(key, part, sse_c_headers(), uploadId=upload, partNumber=number))
            etag = response.headers["etag"]
            listed += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
        self.ok(self.s3.post(key, f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode(),
                             uploadId=upload))
        wait_for("the upload's files are gone",
                 lambda: not any(upload in name for name, _ in self.keys_in(self.cluster.volumes[0].dir)))

    def test_objects_return_as_they_were(self):
        store = self.one_replica("--client-keys")
        self.plain_bucket("/plain")

        # The plain bucket gets objects of many kinds. A file's name is its key in base64, so "???" puts a
        # slash into the name, and the long name is split into directories.
        long_key = "/plain/" + "long" * 200
        self.ok(self.s3.put("/plain/headers", b"value", HEADERS))
        self.ok(self.s3.put(long_key, b"value", HEADERS))
        self.ok(self.s3.put("/plain/???", b"value"))
        self.ok(self.s3.put("/plain/packed", b"value",
                            {"content-type": "a/b", "x-amz-checksum-crc32": "HXdYNA=="}))
        self.ok(self.s3.put("/plain/secret", b"value", sse_c_headers()))
        self.ok(self.s3.put("/plain/unlinked", b"value"))
        self.ok(self.s3.put("/plain/folder/", b""))
        self.ok(self.s3.put("/plain/headers", tagging("later"), tagging=""))
        self.put_encrypted_parts("/plain/parts", [os.urandom(5 * MIB), b"end"])
        self.expect(store.request("UNLINK", "/plain/unlinked"), 204)
        plain_keys = ["/plain/headers", long_key, "/plain/???", "/plain/packed", "/plain/folder/"]
        encrypted_keys = ["/plain/secret", "/plain/parts"]

        # The locked bucket gets a retained version, a held version and a delete marker.
        retained = self.put({MODE: "COMPLIANCE", UNTIL: LATE})
        held = self.put()
        self.ok(self.put_legal_hold("ON"))
        self.expect(self.s3.delete(self.object_key), 204)

        def what_clients_see():
            return {
                "plain objects": [self.client_view(key) for key in plain_keys],
                "encrypted objects": [self.client_view(key, sse_c_headers()) for key in encrypted_keys],
                "retained version": self.client_view(self.object_key, versionId=retained),
                "held version": self.client_view(self.object_key, versionId=held),
                "listing of the plain bucket": self.versions("/plain"),
                "listing of the locked bucket": self.versions(self.bucket),
                "unlinked keys": store.list(what="unlinked")["keys"],
            }

        def assert_clients_see(expected):
            for name, seen in what_clients_see().items():
                self.assertTrue(seen == expected[name], name)  # assertEqual() would print megabytes.

        before = what_clients_see()
        old_disk = self.rebuild_without(*plain_keys, *encrypted_keys, "/plain/unlinked", self.object_key)
        old_files = snapshot(old_disk)

        # Nothing returns without --all-unknown, or in a dry run.
        report = self.run_recover(KEEP_THE_DISK, old_disk)
        self.assertIn("--all-unknown", report)
        report = self.run_recover(SUCCESS, "--dry-run", "--all-unknown", old_disk)
        self.assertRegex(report, "found +/plain/secret")
        self.expect(self.s3.get("/plain/secret", sse_c_headers()), 404)

        # With the option, the 8 objects and 3 versions return, and the old disk is unchanged.
        report = self.run_recover(SUCCESS, "--all-unknown", old_disk)
        self.assertIn("deleted objects may return", report)
        self.assertRegex(report, r"Recovered 11 objects \(counting each version.*\) and \d+ internal records")
        self.assertNotRegex(report, "(?m)^public")
        self.assertEqual(snapshot(old_disk), old_files)
        self.erase(report)
        assert_clients_see(before)

        # The objects also survive a rebuild, with their encryption and their locks.
        self.survives_a_rebuild(self.object_key)
        assert_clients_see(before)
        self.expect(self.s3.get("/plain/secret"), 400)
        self.is_locked(retained)
        self.is_locked(held)

    def test_only_named_and_intact_objects_return(self):
        store = self.one_replica()
        keys = ["/a,b", "/unwanted", "/flipped", "/bare", "/rewritten", "/c/a, b%é10 "]
        self.put_random_objects(*keys)
        old_disk = self.rebuild_without(*keys) + "/" + store.volumes[0].name
        self.put_random_objects("/rewritten")
        flip_in_file(old_disk + file_path("/flipped"), at=7)
        os.removexattr(old_disk + file_path("/bare"), INFO_ATTRIBUTE)

        # Keys can be named in several spellings. Only the first two of these can return.
        options = [
            "--unknown=a,b",
            "--unknown=s3://c/a, b%é10 ",
            "--unknown=%66lipped",
            "--unknown=bare",
            "--unknown=/rewritten",
            "--unknown=/never",
        ]
        report = self.run_recover(KEEP_THE_DISK, *options, old_disk)

        self.assertIn("Recovered 2 objects.", report)
        self.assertIn("/flipped: the file is corrupt", report)
        self.assertIn("/bare: no attribute", report)
        self.assertIn("/never: no unknown object", report)
        self.assertIn("/rewritten: the store has another file", report)

        absent_keys = ["/unwanted", "/flipped", "/bare"]
        for key in absent_keys:
            self.expect(store.get(key), 404)
            del self.values[key]
        self.survives_a_rebuild(*absent_keys)

    def test_an_object_that_a_client_has_created_again(self):
        store = self.one_replica()
        self.put_random_objects("/state", "/written-twice", "/same")
        old_disk = self.rebuild_without(*self.values)
        for key in "/state", "/written-twice", "/written-twice":
            self.soon(lambda key=key: store.put(key, b"{}"), 201, 204)
        self.expect(store.put("/same", self.values["/same"]), 201)
        store.settle()

        # Both commands name the keys whose content differs, and neither replaces the later object.
        recover_report = self.run_recover(KEEP_THE_DISK, old_disk)
        verify_report = self.verify_old_disk(old_disk, exit_status=1).stdout
        for report in recover_report, verify_report:
            named = re.findall(r"(?m)^unknown +(\S+) .*a later object", report)
            self.assertEqual(named, ["/state", "/written-twice"])
        report = self.run_recover(KEEP_THE_DISK, "--all-unknown", old_disk)
        self.assertIn("first rename", report)
        self.assertEqual(store.get("/state").body, b"{}")

        # After the later objects have been renamed, the old ones return.
        for key in "/state", "/written-twice":
            store.run_larder("mv", key, key + ".later")
        store.settle()
        self.recover_and_erase("--all-unknown", old_disk)
        self.is_intact()

    def test_an_old_file_without_an_md5_is_compared_by_its_content(self):
        store = self.one_replica()
        self.put_random_objects("/same", "/other")
        old_disk = self.rebuild_without(*self.values) + "/" + store.volumes[0].name

        # Both keys are written again with the content of /same, so only /other differs from its old file.
        for key in "/same", "/other":
            os.removexattr(old_disk + file_path(key), INFO_ATTRIBUTE)
            self.soon(lambda key=key: store.put(key, self.values["/same"]), 201)

        report = self.run_recover(KEEP_THE_DISK, old_disk)

        unknown_keys = re.findall(r"(?m)^unknown +(\S+)", report)
        self.assertEqual(unknown_keys, ["/other"])

    def test_public_acls_are_named(self):
        secret = Secret()
        self.enterContext(mock.patch.dict(os.environ, LARDER_SECRET_FILE=secret.path))
        store = self.start_s3_store("--credentials", file_with("root secret admin\n"), *secret.options,
                                    volumes=1, subvolumes=1, volume_options=secret.options,
                                    account=("root", "secret"))
        self.cluster = store
        self.plain_bucket("/pln")
        anonymous = endpoint_of(store.master)
        public = {"x-amz-acl": "public-read"}

        # Two objects become public after their upload.
        for key in "/pln/later", "/pln/only-acl":
            self.ok(self.s3.put(key, b"value"))
            self.ok(self.s3.put(key, None, public, acl=""))

        # Three are uploaded as public. An upload keeps its ACL only while the bucket uses ACLs.
        self.ok(self.s3.put("/pln", None, public, acl=""))
        for key in "/pln/large", "/pln/uploaded", "/pln/closed":
            self.ok(self.s3.put(key, b"value", public))

        # The bucket and one object become private. Another gets tags that are too large for attributes.
        for path in "/pln", "/pln/closed":
            self.ok(self.s3.put(path, None, {"x-amz-acl": "private"}, acl=""))
        self.ok(self.s3.put("/pln/large", ten_tags("é" * 200), tagging=""))
        public_keys = ["/pln/large", "/pln/later", "/pln/only-acl", "/pln/uploaded"]

        # The objects and their sidecars are lost, except that /pln/only-acl loses only its sidecar.
        stored_keys = [key for key, _ in self.keys_in(store.volumes[0].dir)]
        lost_keys = [key for key in stored_keys if "/pln/" in key and key != "/pln/only-acl"]
        old_disk = self.rebuild_without(*lost_keys)
        self.read_back("/pln")  # This waits until the master serves the bucket.
        store.run_larder("bucket", "pln", "--public", "off")

        # The recovery names each object that becomes public again.
        report = self.run_recover(SUCCESS, "--all-unknown", old_disk)
        self.assertRegex(report, "warning: .*ACL")
        command_by_key = dict(re.findall(r"(?m)^public +(\S+): .*'larder (.*)'", report))
        self.assertEqual(sorted(command_by_key), public_keys)
        for key in public_keys:
            self.patiently(lambda key=key: anonymous.get(key), 200)

        # It advises the same command for all of them, which makes them private.
        [command] = set(command_by_key.values())
        store.run_larder(*command.split())
        for key in [*public_keys, "/pln/closed"]:
            self.expect(anonymous.get(key), 403)
            self.assert_object(key, b"value")

    def test_fragments_need_enough_disks(self):
        store = self.start_store()  # A coded object has a fragment on each of three volumes, and needs two.
        self.write_coded("/coded", LONG_KEY)
        old_disk = self.rebuild_without("/coded", LONG_KEY)
        first = f"{old_disk}/{store.volumes[0].name}"
        second = f"{old_disk}/{store.volumes[1].name}"

        report = self.run_recover(KEEP_THE_DISK, "--all-unknown", first)
        self.assertIn("too few of its fragments", report)
        self.expect(store.get("/coded"), 404)
        self.recover_and_erase("--all-unknown", first, second)
        self.survives_a_rebuild()

    def test_a_disk_with_the_only_headers_is_kept(self):
        store = self.one_replica("--client-keys")
        key = self.plain_bucket("/plain") + "/secret"
        self.ok(self.s3.put(key, b"value", sse_c_headers()))

        # A client stores the same bytes again, but without the headers that decrypt them.
        before = self.client_view(key, sse_c_headers())
        ciphertext = pathlib.Path(files_of(store, key)[0].path).read_bytes()
        old_disk = self.rebuild_without(key)
        self.soon(lambda: store.put(key, ciphertext), 201)
        report = self.run_recover(KEEP_THE_DISK, old_disk)
        self.assertIn("lacks some of its headers", report)

        # Once that object has been deleted, the original returns.
        self.values[key] = ciphertext
        self.delete_and_wait(key)
        self.recover_and_erase("--unknown", key, old_disk)
        self.assertEqual(self.client_view(key, sse_c_headers()), before)

    def test_the_manuals_procedure_for_an_extra_file_keeps_both_objects(self):
        store = self.one_replica()
        key = self.plain_bucket("/plain") + "/k"
        self.ok(self.s3.put(key, b"served", HEADERS))
        before = self.client_view(key)
        path = file_path(key)

        # The file of an earlier object appears beside the one that is served.
        old_disk = self.copy_of(store.volumes[0])
        self.put_random_objects(key)
        wait_for("the first file is gone", lambda: len(files_of(store, key)) == 1)
        store.catch_up()
        os.renames(old_disk + path, store.volumes[0].dir + path)

        # The procedure renames the served object to KEY.served, and recovers the earlier object as KEY.
        fill = {"DIR": store.volumes[0].dir, "FILE": path[1:], "ASIDE": store.path("aside"), "KEY": key}
        report = procedures.run(store, PAGE, "Extra files", fill)
        self.erase(report)
        self.values = {key + ".served": self.values[key]}
        self.survives_a_rebuild()
        self.assertEqual(self.client_view(key), before)

    def test_the_master_accepts_only_a_valid_revival(self):
        """A revival is the request with which the command gives the index an unknown version's record."""
        store = self.one_replica()

        def record_at(location):
            # The record has an MD5 and a location. The metadata has the generation, size, time, and the start
            # of the MD5.
            return '{"version":{"value":"HASH%s%s","meta":"I1 0 1 1 00000000%%0A"}}' % ("0" * 32, location)

        def revive(key, body):
            return fetch("POST", f"{store.url}/admin/findings?revival&key={key}", body.encode())

        valid_record = record_at(store.volumes[0].address)
        internal_key_of_a_version = "/admin/s3/h/k%01" + "0" * 17
        key_of_the_access_keys = "/admin/s3/c/admin"

        # The body must have a record, on a volume of this store.
        self.expect(revive("/k", "{}"), 400)
        self.expect(revive("/k", record_at("nowhere:1")), 400)

        # These internal objects cannot be revived.
        self.expect(revive(internal_key_of_a_version, valid_record), 400)
        self.expect(revive(key_of_the_access_keys, valid_record), 412)

        # A valid revival is accepted. Its repetition gets 200, because the index already has the record.
        self.expect(revive("/k", valid_record), 204)
        self.expect(revive("/k", valid_record), 200)


class Versions(UnknownTest):
    def version_ids(self, bucket):
        return texts(self.read_back(bucket, versions=""), "Version/VersionId")

    def test_versions_return_below_what_the_store_has(self):
        store = self.one_replica()
        bucket = self.plain_bucket("/mixed")
        hidden = "/mixed/hidden"
        suspended = "/mixed/suspended"
        corrupt = "/mixed/corrupt"

        # An upload without versioning gives a "null" version. That is the older version of `hidden`, and the
        # newer version of `suspended`. `corrupt` gets two numbered versions.
        self.ok(self.s3.put(hidden, b"null"))
        self.ok(self.s3.put(bucket, versioning("Enabled"), versioning=""))
        self.ok(self.s3.put(hidden, b"numbered"))
        self.ok(self.s3.put(suspended, b"numbered"))
        self.ok(self.s3.put(corrupt, b"numbered"))
        corrupt_version = self.ok(self.s3.put(corrupt, b"numbered")).headers["x-amz-version-id"]
        self.ok(self.s3.put(bucket, versioning("Suspended"), versioning=""))
        self.ok(self.s3.put(suspended, b"null"))
        self.ok(self.s3.put(bucket, versioning("Enabled"), versioning=""))
        expected_versions = self.version_ids(bucket)

        # All versions are lost. One key then gets a delete marker, and another's newest old file is corrupt.
        old_disk = self.rebuild_without(hidden, suspended, corrupt)
        flip_in_file(f"{old_disk}/{store.volumes[0].name}{file_path(corrupt)}.{corrupt_version}", at=1)
        self.patiently(lambda: self.s3.delete(hidden), 204)

        report = self.run_recover(KEEP_THE_DISK, "--all-unknown", old_disk)

        self.assertIn("a newer version was skipped", report)
        self.assert_object(suspended, b"null")
        self.expect(self.s3.get(hidden), 404)
        self.expect(self.s3.get(corrupt), 404)

        # The version below the corrupt one returns only if its key is named.
        self.run_recover(KEEP_THE_DISK, "--unknown", corrupt, old_disk)
        expected_versions.remove(corrupt_version)
        self.assertEqual(self.version_ids(bucket), expected_versions)

    def rebuild_without_version(self, store, version):
        """Copies the disk, and rebuilds the index without this version of `object_key`. Returns the copy."""
        old_disk = self.copy_of(store.volumes[0])
        os.unlink(f"{store.volumes[0].dir}{file_path(self.object_key)}.{version}")
        self.rebuild(store)
        return old_disk

    def test_a_delete_marker_is_not_superseded(self):
        store = self.one_replica()
        self.expect(self.s3.delete(self.object_key), 204)
        version = self.put()
        old_disk = self.rebuild_without_version(store, version)

        # The lost version is newer than the delete marker, so its return would make the key visible.
        report = self.run_recover(KEEP_THE_DISK, "--all-unknown", old_disk)
        self.assertIn("delete the key again", report)

        # The version returns below a new delete marker.
        self.expect(self.s3.delete(self.object_key), 204)
        self.recover_and_erase("--all-unknown", old_disk)
        self.expect(self.s3.get(self.object_key), 404)
        self.assertEqual(self.client_view(self.object_key, versionId=version)["content"], b"value")

    def test_the_advice_makes_a_newer_version_current(self):
        store = self.one_replica()
        self.ok(self.s3.put(self.object_key, b"older"))
        version = self.put()
        old_disk = self.rebuild_without_version(store, version)

        advice = self.run_recover(KEEP_THE_DISK, "--all-unknown", old_disk)

        # The advice names a command that hides the key before the recovery, and one that undoes that.
        delete, undo = re.findall(r"'larder (\w+) KEY'", advice)
        store.run_larder(delete, self.object_key)
        self.recover_and_erase("--all-unknown", old_disk)
        store.run_larder(undo, self.object_key)
        self.assertEqual(self.client_view(self.object_key)["content"], b"value")

    def test_a_lock_returns_to_its_version(self):
        self.one_replica()
        version = self.put()
        self.ok(self.put_legal_hold("ON"))
        old_disk = self.rebuild_without(*self.sidecar_keys())

        report = self.run_recover(KEEP_THE_DISK, old_disk)
        self.assertIn("tags, lock or ACL", report)
        self.recover_and_erase("--unknown", self.object_key, old_disk)
        self.is_locked(version)

    def test_a_sidecar_cannot_lift_a_compliance_lock(self):
        store = self.one_replica()
        version = self.put({MODE: "COMPLIANCE", UNTIL: LATE})
        # The test sends the command's request for a lost sidecar itself, with a sidecar that has no
        # retention. A version's ID is its generation and one letter.
        sidecar = {"value": "HASH" + "0" * 32 + store.volumes[0].address,
                   "meta": "I1 0 23 1 00000000%0ALarder-Legal-Hold: OFF%0A"}
        body = json.dumps({"sidecar": sidecar, "generation": int(version[:-1])})
        response = fetch("POST", f"{store.url}/admin/findings?revival&key={self.object_key}", body.encode())
        self.is_locked(version)
        self.assertIn(b"compliance", self.expect(response, 412).body)

    def test_later_tags_do_not_hide_a_lost_lock(self):
        self.one_replica()
        version = self.put({MODE: "GOVERNANCE", UNTIL: LATE, "x-amz-tagging": "t=first"})
        self.ok(self.put_legal_hold("ON"))
        old_disk = self.rebuild_without(*self.sidecar_keys())
        self.patiently(lambda: self.s3.put(self.object_key, tagging("later"), tagging=""), 200)

        # The report shows what the old disk has, so that the administrator can set it again.
        report = self.run_recover(KEEP_THE_DISK, old_disk)
        self.assertRegex(report, f"weaker lock.*\n +key: {self.object_key}\n +version ID: {version}\n"
                         f" +retention: GOVERNANCE until {LATE}\n +legal hold: ON\n +tags: t=first\n")
        self.assertNotIn("--all-unknown", report)

        # With the hold set again, the disk is still needed for the tags.
        self.ok(self.put_legal_hold("ON", versionId=version))
        report = self.run_recover(KEEP_THE_DISK, old_disk)
        self.assertIn("lacks its tags", report)

        self.ok(self.s3.put(self.object_key, tagging("first"), tagging=""))
        self.recover_and_erase(old_disk)
        self.assertEqual(self.tags(self.object_key), ["first"])
        self.is_locked(version, {"x-amz-bypass-governance-retention": "true"})

    def test_a_later_lock_does_not_hide_lost_tags(self):
        self.one_replica()
        self.put()
        self.ok(self.s3.put(self.object_key, tagging("lost"), tagging=""))
        old_disk = self.rebuild_without(*self.sidecar_keys())
        self.patiently(lambda: self.put_legal_hold("ON"), 200)
        report = self.run_recover(KEEP_THE_DISK, old_disk)
        self.assertIn("lacks its tags", report)

        self.ok(self.s3.put(self.object_key, tagging("lost"), tagging=""))
        self.run_recover(SUCCESS, old_disk)

    def test_tags_that_do_not_fit_into_attributes_are_compared_too(self):
        def set_large_tags(letter):
            self.patiently(lambda: self.s3.put(self.object_key, ten_tags(letter * 256), tagging=""), 200)
            store.settle()

        store = self.one_replica()
        self.put()
        self.ok(self.put_legal_hold("ON"))
        disk_without_tags = self.copy_of(store.volumes[0])
        set_large_tags("ä")
        disk_with_tags = self.rebuild_without()  # No object is lost.

        # The store has the hold, so the disk that has nothing else may be erased.
        self.run_recover(SUCCESS, disk_without_tags)

        # The other disk is needed while the store has different tags.
        set_large_tags("ö")
        report = self.run_recover(KEEP_THE_DISK, disk_with_tags)
        self.assertIn("lacks its tags", report)

        set_large_tags("ä")
        self.run_recover(SUCCESS, disk_with_tags)

    def test_a_corrupt_sidecar_still_locks_and_a_replaced_one_stays_out(self):
        store = self.one_replica()
        version = self.put()
        replaced = self.plain_bucket("/plain") + "/k"
        self.ok(self.put_legal_hold("ON"))
        self.put_random_objects(replaced)
        self.ok(self.s3.put(replaced, tagging("earlier"), tagging=""))
        old_disk = self.rebuild_without(self.object_key, replaced)

        # Both objects were lost with their sidecars. One key is reused, and the other's sidecar goes bad.
        self.put_random_objects(replaced)
        for key, path in self.keys_in(f"{old_disk}/{store.volumes[0].name}"):
            if self.object_key + SEPARATOR in key:
                flip_in_file(str(path), at=1)

        report = self.run_recover(KEEP_THE_DISK, "--all-unknown", old_disk)
        self.assertRegex(report, f"unknown +{replaced} .*a later object")
        self.assertEqual(self.tags(replaced), [])

        # The administrator does not need the earlier object.
        for key, path in list(self.keys_in(f"{old_disk}/{store.volumes[0].name}")):
            if replaced in key:
                path.unlink()
        self.recover_and_erase("--all-unknown", old_disk)
        self.survives_a_rebuild()
        self.is_locked(version)
        self.assertEqual(self.tags(replaced), [])

    def test_settings_must_be_set_again(self):
        self.one_replica()
        version = self.put({HOLD: "ON"})
        self.expect(self.s3.put(self.bucket, tagging("bucket"), tagging=""), 200, 204)
        bucket_settings = "/admin/s3/c" + self.bucket
        bucket_marker = "/admin/s3/b" + self.bucket
        old_disk = self.rebuild_without(self.object_key, bucket_settings, bucket_marker)

        # The version cannot return to a bucket without versioning.
        report = self.run_recover(KEEP_THE_DISK, "--all-unknown", old_disk)
        self.assertRegex(report, "(?s)settings never return.*has no versioning")
        self.expect(self.s3.get(self.object_key), 404)

        # With versioning and object lock set again, the bucket's tags are still missing.
        self.ok(self.s3.put(self.bucket, versioning("Enabled"), versioning=""))
        self.ok(self.s3.put(self.bucket, configuration(), object_lock=""))
        report = self.run_recover(KEEP_THE_DISK, "--all-unknown", old_disk)
        self.assertIn("changed the bucket's tagging, in", report)
        report = self.run_recover(KEEP_THE_DISK, old_disk)
        self.assertNotIn("--all-unknown", report)
        report = self.verify_old_disk(old_disk, exit_status=1).stdout
        self.assertIn("changed the bucket's tagging, in", report)

        # With the tags too, the old disk may be erased.
        self.expect(self.s3.put(self.bucket, tagging("bucket"), tagging=""), 200, 204)
        self.verify_old_disk(old_disk)
        self.recover_and_erase("--all-unknown", old_disk)
        self.is_locked(version)


class Quarantine(UnknownTest):
    def test_the_last_trace_of_an_object_or_a_lock_is_kept(self):
        store = self.one_replica()
        volume = store.volumes[0]
        corrupt = LONG_KEY
        self.put_random_objects(corrupt, "/deleted", "/rewritten")
        self.put()
        self.ok(self.put_legal_hold("ON"))
        store.catch_up()

        def quarantine(keys):
            """Corrupts and reads each key's file, so that the volume moves it to its quarantine folder."""
            for key, path in self.keys_in(volume.dir):
                if key in keys:
                    flip_in_file(str(path), at=1)
                    fetch("GET", f"{volume.url}/{path.relative_to(volume.dir)}", follow=False)
                    wait_for("the file is in quarantine", lambda path=path: not path.exists())

        # The objects and the sidecar go into the quarantine, which then exists only on the old disk.
        quarantine([corrupt, "/deleted", "/rewritten"])
        self.delete_and_wait("/deleted")
        self.lose_index(store)  # A running master would write the sidecar again.
        quarantine(self.sidecar_keys())
        old_disk = self.copy_of(volume)
        shutil.rmtree(volume.dir + "/.larder/quarantine")

        # The version's own file also remains only on the old disk.
        path_by_key = dict(self.keys_in(volume.dir))
        path_by_key[self.object_key].unlink()
        store.run_larder(*self.rebuild_options(), "--replicas", "1")
        store.start_master()
        self.put_random_objects("/rewritten")
        report = self.verify_old_disk(old_disk, exit_status=1).stdout
        self.assertRegex(report, f"unknown +{corrupt} .*quarantine")

        # The command names what only the quarantine shows, and does not revive the version without its lock.
        report = self.run_recover(KEEP_THE_DISK, "--all-unknown", old_disk)
        self.assertRegex(report, f"unknown +{corrupt} .*quarantine")
        self.assertRegex(report, "unknown +/rewritten .*quarantine")  # Its writer found the key missing.
        self.assertNotIn("/deleted", report)
        self.assertIn("would lose its tags, lock and ACL", report)
        self.assertRegex(report, "(?s)cannot bring back.*out of the old volume.*remount,rw")
        self.expect(self.s3.get(self.object_key), 404)

        # Once the quarantine has been moved out, the version returns.
        os.rename(old_disk + "/.larder/quarantine", store.path("saved"))
        self.recover_and_erase("--all-unknown", old_disk)
        self.assert_object(self.object_key, b"value")


class Deletions(UnknownTest):
    """An index has an unbroken history if it has seen every change since the old disk left the store."""

    def test_verify_accepts_the_changes_in_an_unbroken_history(self):
        def set_tags(value):
            for path in self.bucket, self.object_key:
                self.expect(self.s3.put(path, tagging(value), tagging=""), 200, 204)

        store = self.one_replica()
        self.put()
        set_tags("earlier")
        self.wait_for_owners()
        store.settle()
        old_disk = self.copy_of(store.volumes[0])
        set_tags("later")
        self.verify_old_disk(old_disk)

    def test_only_an_unbroken_history_proves_a_deletion(self):
        store = self.one_replica()
        self.put_random_objects("/deleted", "/kept")
        self.wait_for_owners()
        old_disk = self.copy_of(store.volumes[0])
        spare = self.copy_of(store.volumes[0], name="spare")
        self.delete_and_wait("/deleted")

        # The index has seen the deletion, so even --all-unknown does not undo it.
        self.recover_and_erase("--all-unknown", old_disk)

        # After --adopt or a rebuild, the index can no longer prove the deletion.
        store.run_larder("verify", "--repair", "--adopt")
        report = self.run_recover(KEEP_THE_DISK, spare)
        self.assertRegex(report, "unknown +/deleted")
        self.survives_a_rebuild("/deleted")
        report = self.run_recover(KEEP_THE_DISK, spare)
        self.assertRegex(report, "unknown +/deleted")

    def test_a_rollback_is_no_deletion(self):
        store = self.one_replica()
        volume = store.volumes[0]

        def while_stopped(change):
            store.client.close()
            store.master.stop()
            volume.stop()
            for directory in volume.dir, store.path("index"):
                change(directory)
            volume.start()
            store.start_master()

        def roll_back(directory):
            os.rename(directory, directory + ".old")
            os.rename(directory + ".snapshot", directory)

        # The disk and the index go back to a snapshot from before the upload.
        while_stopped(lambda directory: shutil.copytree(directory, directory + ".snapshot"))
        self.put_random_objects("/later")
        while_stopped(roll_back)
        report = self.run_recover(KEEP_THE_DISK, volume.dir + ".old")
        self.assertRegex(report, "unknown +/later")


class PendingMd5(UnknownTest, LateTest):
    """put_with_pending_md5() stores a multipart object with the content WHOLE. Its MD5 is not computed while
    the upload from postpone_md5s() is open, so only the digest of its block checksums can verify its file."""

    def old_disk_with(self, key, name):
        """Copies only the object, because the store is still removing its parts."""
        path = self.cluster.path(name) + file_path(key)
        os.makedirs(os.path.dirname(path))
        shutil.copy2(files_of(self.cluster, key)[0].path, path)
        self.assertNotIn("user.larder.md5", os.listxattr(path))
        return self.cluster.path(name)

    def test_the_block_digest_verifies_the_file(self):
        store = self.one_replica()
        self.bucket = self.plain_bucket("/plain")
        unfinished = self.postpone_md5s(store)
        key = self.put_with_pending_md5(store)
        bad = self.old_disk_with(key, name="bad")
        good = self.old_disk_with(key, name="good")
        flip_in_file(bad + file_path(key), at=7)
        unfinished.close()
        self.values[key] = WHOLE  # delete_and_wait() expects the key here.
        self.delete_and_wait(key)

        report = self.run_recover(KEEP_THE_DISK, "--all-unknown", bad)
        self.assertIn("the file is corrupt", report)
        self.recover_and_erase("--all-unknown", good)
        self.values[key] = WHOLE
        self.survives_a_rebuild()

    def test_a_known_object_comes_from_the_intact_old_file(self):
        store = self.one_replica()
        self.bucket = self.plain_bucket("/plain")
        unfinished = self.postpone_md5s(store)
        key = self.put_with_pending_md5(store)
        bad = self.old_disk_with(key, name="bad")
        good = self.old_disk_with(key, name="good")
        flip_in_file(bad + file_path(key), at=7)
        os.unlink(files_of(store, key)[0].path)
        unfinished.close()

        report = self.run_recover(SUCCESS, bad, good)

        self.assertIn("Recovered 1 object", report)
        self.assert_reads(store, key, WHOLE)


class Followers(UnknownTest, MastersTest):
    def test_the_command_may_ask_a_follower(self):
        store = self.new_masters(masters=2)
        self.cluster = store
        self.values = {}
        self.put_random_objects("/key")
        self.wait_for_owners()
        old_disk = self.copy_of(store.volumes[0])
        value = self.values["/key"]
        self.delete_and_wait("/key")
        (follower,) = store.followers()
        report = self.run_recover(SUCCESS, "-m", follower.url, old_disk)
        self.assertIn("were deleted", report)

        # Without its owner file, the disk cannot show that the object was deleted.
        os.unlink(old_disk + "/.larder/owner")
        self.recover_and_erase("-m", follower.url, "--unknown", "key", old_disk)
        self.assertEqual(self.expect(store.get_at(follower, "/key"), 200).body, value)
        self.assertEqual(len(files_of(store, "/key")), store.replicas)
        self.wait_same(store)  # Both masters end up with the same index.


class Shards(UnknownTest, ShardsTest):
    def test_each_shard_takes_its_objects(self):
        store = self.new_store(shards=2, volumes=1)
        self.cluster = store
        self.values = {}
        for number in range(12):
            self.put_random_objects(f"/k{number}")
        self.wait_for_owners()
        old_disk = self.copy_of(store.volumes[0])
        values = dict(self.values)
        for key in values:
            self.delete_and_wait(key)
        report = self.run_recover(SUCCESS, old_disk)
        self.assertIn("12 files of objects that were deleted", report)

        # Without the second shard's owner file, the deletions can no longer be proven.
        for owner in pathlib.Path(old_disk).rglob("owner.2"):
            owner.unlink()
        self.recover_and_erase("--all-unknown", old_disk)
        self.values = values
        self.is_intact()

    def test_a_shard_that_has_left_ends_the_proof(self):
        store = self.new_store(shards=1, volumes=1)
        self.cluster = store
        self.values = {}
        self.put_random_objects("/key")
        self.wait_for_owners()
        old_disk = self.copy_of(store.volumes[0])
        self.delete_and_wait("/key")

        second_shard = store.join()
        store.remove(second_shard)
        report = self.run_recover(KEEP_THE_DISK, old_disk)
        self.assertRegex(report, "unknown +/key")
