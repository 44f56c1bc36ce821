"""`larder recover` brings back the objects that the index has forgotten, but not the deleted ones.

An object on an old disk is unknown if the index has no record of it, and cannot prove that it was deleted. It
returns only with --all-unknown, or with --unknown KEY. wait_for_owners() waits until each disk has saved its
owner file, which records how far the index had got. The command needs that to prove that an object was
deleted later.

one_replica() starts a store with a single volume. put_random_objects() stores random objects and notes them in
`self.values`, and delete_and_wait() deletes an object and its note. is_intact() and survives_a_rebuild() read all
noted objects back, and the arguments of survives_a_rebuild() are keys that must stay absent.

recovers(STATUS, ...) runs `larder recover`, expects that exit status, and returns the output. Except in a dry
run, status 0 comes with the verdict "You may erase", and erase() deletes the directories that the verdict
names.

`self.bucket` has object lock. put() stores a version of `self.object_key` in it and returns the version's ID,
and is_locked() asserts that a version is intact and cannot be deleted. A sidecar is an internal object that
holds later changes to a version's tags, lock and ACL. sse_c_headers() returns the headers for encryption with a
client's key (SSE-C).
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
from s3 import S3Test, endpoint_of, text, texts
from shards import ShardsTest
from waiting import wait_for

PAGE = "tools/manual/larder-recovery.7.md"
HEADERS = {"content-type": "text/plain", "x-amz-meta-colour": "blue", "x-amz-tagging": "t=first"}


class UnknownTest(OldDiskTest):
    def rebuild_without(self, *keys):
        """Copies the disks, and rebuilds the index without these objects. Returns the copies' directory."""
        store = self.cluster
        store.catch_up()
        self.lose_index(store)
        for volume in store.volumes:
            self.copy_of(volume, "mount/" + volume.name)
            for key, path in self.keys_in(volume.dir):
                # The keys of an object's older versions and sidecars are /admin/s3/hKEY, \1 and a suffix.
                if key.removeprefix("/admin/s3/h").split("\1")[0] in keys or key in keys:
                    path.unlink()
        store.run_larder(*self.rebuild_options(), "--replicas", str(store.replicas))
        store.start_master()
        return store.path("mount")

    def verify_old_disk(self, old, **options):
        return self.cluster.run_larder("verify", "--settle", "1ms", "--old-disk", old, **options)

    def sidecar_keys(self):
        """Returns the internal keys that hold later changes to tags and locks."""
        return [key for key, _ in self.keys_in(self.cluster.volumes[0].dir) if "\1" in key]

    def versions(self, bucket):
        return self.read_back(bucket, versions="").body

    def client_view(self, key, fields=None, **query):
        """Returns the object's content, headers and tags."""
        response = self.patiently(lambda: self.s3.get(key, fields, **query), 200)
        headers = {name: value for name, value in response.headers.items()
                   if name != "date" and "request-id" not in name}
        return response.body, headers, self.read_back(key, tagging="", **query).body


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

        # The plain bucket gets objects of many kinds.
        sent = {"/plain/headers": HEADERS, "/plain/" + "long" * 200: HEADERS, "/plain/???": {},
                "/plain/packed": {"content-type": "a/b", "x-amz-checksum-crc32": "HXdYNA=="}}
        for key, fields in {**sent, "/plain/secret": sse_c_headers(), "/plain/unlinked": {}}.items():
            self.ok(self.s3.put(key, b"value", fields))
        self.ok(self.s3.put("/plain/folder/", b""))
        self.ok(self.s3.put("/plain/headers", tagging("later"), tagging=""))
        self.put_encrypted_parts("/plain/parts", [os.urandom(5 << 20), b"end"])
        self.expect(store.request("UNLINK", "/plain/unlinked"), 204)
        reads = {**dict.fromkeys([*sent, "/plain/folder/"]),
                 "/plain/secret": sse_c_headers(), "/plain/parts": sse_c_headers()}

        # The locked bucket gets a retained version, a held version and a delete marker.
        retained, held = self.put({MODE: "COMPLIANCE", UNTIL: LATE}), self.put()
        self.ok(self.put_legal_hold("ON"))
        self.expect(self.s3.delete(self.object_key), 204)

        def everything():
            return ([self.client_view(key, fields) for key, fields in reads.items()],
                    [self.client_view(self.object_key, versionId=version) for version in (retained, held)],
                    self.versions("/plain"), self.versions(self.bucket), store.list(what="unlinked")["keys"])

        before = everything()
        old = self.rebuild_without(*reads, "/plain/unlinked", self.object_key)
        files = snapshot(old)

        # Nothing returns without --all-unknown, or in a dry run.
        self.assertIn("--all-unknown", self.run_recover(1, old))
        self.assertRegex(self.run_recover(0, "--dry-run", "--all-unknown", old), "found +/plain/secret")
        self.expect(self.s3.get("/plain/secret", sse_c_headers()), 404)

        # With it, everything returns, and the old disk is unchanged.
        report = self.run_recover(0, "--all-unknown", old)
        self.assertIn("deleted objects may return", report)
        self.assertRegex(report, r"Recovered 11 objects \(counting each version.*\) and \d+ internal records")
        self.assertNotRegex(report, "(?m)^public")
        self.assertEqual(snapshot(old), files)
        self.erase(report)
        self.assertTrue(everything() == before)

        # The objects also survive a rebuild, with their encryption and their locks.
        self.survives_a_rebuild(self.object_key)
        self.assertTrue(everything() == before)
        self.expect(self.s3.get("/plain/secret"), 400)
        self.is_locked(retained)
        self.is_locked(held)

    def test_only_named_and_intact_objects_return(self):
        store = self.one_replica()
        keys = "/a,b", "/unwanted", "/flipped", "/bare", "/rewritten", "/c/a, b%é10 "
        self.put_random_objects(*keys)
        old = self.rebuild_without(*keys) + "/" + store.volumes[0].name
        self.put_random_objects("/rewritten")
        flip_in_file(old + file_path("/flipped"), 7)
        # This attribute has the object's MD5, size and time.
        os.removexattr(old + file_path("/bare"), "user.larder.info")

        # Keys can be named in several spellings. Only the first two of these can return.
        names = "a,b", "s3://c/a, b%é10 ", "%66lipped", "bare", "/rewritten", "/never"
        report = self.run_recover(1, *("--unknown=" + name for name in names), old)
        self.assertIn("Recovered 2 objects.", report)
        for line in ("/flipped: the file is corrupt", "/bare: no attribute", "/never: no unknown object",
                     "/rewritten: the store has another file"):
            self.assertIn(line, report)

        # /unwanted, /flipped and /bare stay absent.
        for key in keys[1:4]:
            self.expect(store.get(key), 404)
            del self.values[key]
        self.survives_a_rebuild(*keys[1:4])

    def test_an_object_that_a_client_has_created_again(self):
        store = self.one_replica()
        self.put_random_objects("/state", "/written-twice", "/same")
        old = self.rebuild_without(*self.values)
        for key in "/state", "/written-twice", "/written-twice":
            self.soon(lambda key=key: store.put(key, b"{}"), 201, 204)
        self.expect(store.put("/same", self.values["/same"]), 201)
        store.settle()

        # Both commands name the keys whose content differs, and neither replaces the later object.
        for report in self.run_recover(1, old), self.verify_old_disk(old, exit_status=1).stdout:
            named = re.findall(r"(?m)^unknown +(\S+) .*a later object", report)
            self.assertEqual(named, ["/state", "/written-twice"])
        self.assertIn("first rename", self.run_recover(1, "--all-unknown", old))
        self.assertEqual(store.get("/state").body, b"{}")

        # After the later objects have been renamed, the old ones return.
        for key in named:
            store.run_larder("mv", key, key + ".later")
        store.settle()
        self.erase(self.run_recover(0, "--all-unknown", old))
        self.is_intact()

    def test_an_old_file_without_an_md5_is_read(self):
        """Both keys are written again. Only the content can show that /same is identical, and /other is
        not."""
        store = self.one_replica()
        self.put_random_objects("/same", "/other")
        old = self.rebuild_without(*self.values) + "/" + store.volumes[0].name
        for key in self.values:
            os.removexattr(old + file_path(key), "user.larder.info")
            self.soon(lambda key=key: store.put(key, self.values["/same"]), 201)

        self.assertEqual(re.findall(r"(?m)^unknown +(\S+)", self.run_recover(1, old)), ["/other"])

    def test_public_acls_are_named(self):
        secret = Secret().options
        self.enterContext(mock.patch.dict(os.environ, LARDER_SECRET_FILE=secret[1]))
        store = self.cluster = self.start_s3_store("--credentials", file_with("root secret admin\n"),
                                                   *secret, volumes=1, subvolumes=1, volume_options=secret,
                                                   account=("root", "secret"))
        self.plain_bucket("/pln")
        public = {"x-amz-acl": "public-read"}
        nobody = endpoint_of(store.master)
        shared = ["/pln/large", "/pln/later", "/pln/only-acl", "/pln/uploaded"]
        for key in shared[1:3]:
            self.ok(self.s3.put(key, b"value"))
            self.ok(self.s3.put(key, None, public, acl=""))

        # An upload keeps its ACL only while the bucket uses ACLs.
        self.ok(self.s3.put("/pln", None, public, acl=""))
        for key in "/pln/large", "/pln/uploaded", "/pln/closed":
            self.ok(self.s3.put(key, b"value", public))
        for path in "/pln", "/pln/closed":
            self.ok(self.s3.put(path, None, {"x-amz-acl": "private"}, acl=""))
        # These tags are too large for a file's attributes.
        tags = "".join(f"<Tag><Key>{n}</Key><Value>{'é' * 200}</Value></Tag>" for n in range(10))
        self.ok(self.s3.put("/pln/large", f"<Tagging><TagSet>{tags}</TagSet></Tagging>".encode(), tagging=""))

        # The objects are lost, except for /pln/only-acl, which loses only its ACL.
        old = self.rebuild_without(*(key for key, _ in self.keys_in(store.volumes[0].dir)
                                     if "/pln/" in key and key != "/pln/only-acl"))
        self.read_back("/pln")
        store.run_larder("bucket", "pln", "--public", "off")

        # The recovery names each object that becomes public again.
        report = self.run_recover(0, "--all-unknown", old)
        self.assertRegex(report, "warning: .*ACL")
        advice = dict(re.findall(r"(?m)^public +(\S+): .*'larder (.*)'", report))
        self.assertEqual(sorted(advice), shared)
        for key in shared:
            self.patiently(lambda key=key: nobody.get(key), 200)

        # The command that it advises makes them private.
        (command,) = set(advice.values())
        store.run_larder(*command.split())
        for key in *shared, "/pln/closed":
            self.expect(nobody.get(key), 403)
            self.assert_object(key, b"value")

    def test_fragments_need_enough_disks(self):
        store = self.start_store()  # A coded object has a fragment on each of three volumes, and needs two.
        keys = "/coded", "/" + "long" * 100
        self.write_coded(*keys)
        old = self.rebuild_without(*keys)
        first, second, _ = (f"{old}/{volume.name}" for volume in store.volumes)

        self.assertIn("too few of its fragments", self.run_recover(1, "--all-unknown", first))
        self.expect(store.get("/coded"), 404)
        self.erase(self.run_recover(0, "--all-unknown", first, second))
        self.survives_a_rebuild()

    def test_a_disk_with_the_only_headers_is_kept(self):
        store = self.one_replica("--client-keys")
        key = self.plain_bucket("/plain") + "/secret"
        self.ok(self.s3.put(key, b"value", sse_c_headers()))

        # A client stores the same bytes again, but without the headers that decrypt them.
        before = self.client_view(key, sse_c_headers())
        ciphertext = pathlib.Path(files_of(store, key)[0].path).read_bytes()
        old = self.rebuild_without(key)
        self.soon(lambda: store.put(key, ciphertext), 201)
        self.assertIn("lacks some of its headers", self.run_recover(1, old))

        # Once that object has been deleted, the original returns.
        self.values[key] = ciphertext
        self.delete_and_wait(key)
        self.erase(self.run_recover(0, "--unknown", key, old))
        self.assertEqual(self.client_view(key, sse_c_headers()), before)

    def test_a_file_in_doubt(self):
        store = self.one_replica()
        key = self.plain_bucket("/plain") + "/k"
        self.ok(self.s3.put(key, b"served", HEADERS))
        before = self.client_view(key)
        path = file_path(key)

        # The file of an earlier object appears beside the one that is served.
        old = self.copy_of(store.volumes[0])
        self.put_random_objects(key)
        wait_for("the first file is gone", lambda: len(files_of(store, key)) == 1)
        store.catch_up()
        os.renames(old + path, store.volumes[0].dir + path)

        # The manual's procedure keeps both objects.
        fill = {"DIR": store.volumes[0].dir, "FILE": path[1:], "ASIDE": store.path("aside"), "KEY": key}
        self.erase(procedures.run(store, PAGE, "Extra files", fill))
        self.values = {key + ".served": self.values[key]}
        self.survives_a_rebuild()
        self.assertEqual(self.client_view(key), before)

    def test_malformed_revivals(self):
        """A revival is the request with which the command gives the index an unknown version's record."""
        store = self.one_replica()

        def revival(location):
            # The record has an MD5 and a location. The metadata has the generation, size, time, and the start
            # of the MD5.
            return '{"version":{"value":"HASH%s%s","meta":"I1 0 1 1 00000000%%0A"}}' % ("0" * 32, location)

        valid = revival(store.volumes[0].address)
        cases = [
            # The key, the request's body, and the expected status.
            ("/k", "{}", 400),  # It has no record.
            ("/k", revival("nowhere:1"), 400),  # The store has no such volume.
            ("/admin/s3/h/k%01" + "0" * 17, valid, 400),  # This is the internal key of a version.
            ("/admin/s3/c/admin", valid, 412),  # The stored access keys never return.
            ("/k", valid, 204),
            ("/k", valid, 200),  # The index already has the record.
        ]
        for key, body, status in cases:
            self.expect(fetch("POST", f"{store.url}/admin/findings?revival&key={key}", body.encode()), status)


class Versions(UnknownTest):
    def test_versions_return_below_what_the_store_has(self):
        self.one_replica()
        bucket = self.plain_bucket("/mixed")
        keys = hidden, suspended, corrupt = "/mixed/hidden", "/mixed/suspended", "/mixed/corrupt"
        self.ok(self.s3.put(hidden, b"null"))
        self.ok(self.s3.put(bucket, versioning("Enabled"), versioning=""))
        for key in *keys, corrupt:
            newest = self.ok(self.s3.put(key, b"numbered")).headers["x-amz-version-id"]
        self.ok(self.s3.put(bucket, versioning("Suspended"), versioning=""))
        self.ok(self.s3.put(suspended, b"null"))
        self.ok(self.s3.put(bucket, versioning("Enabled"), versioning=""))
        before = texts(self.read_back(bucket, versions=""), "Version/VersionId")

        # All versions are lost. One key then gets a delete marker, and another's newest old file is corrupt.
        old = self.rebuild_without(*keys)
        flip_in_file(f"{old}/{self.cluster.volumes[0].name}{file_path(corrupt)}.{newest}", 1)
        self.patiently(lambda: self.s3.delete(hidden), 204)
        self.assertIn("a newer version was skipped", self.run_recover(1, "--all-unknown", old))
        self.assert_object(suspended, b"null")
        self.expect(self.s3.get(hidden), 404)
        self.expect(self.s3.get(corrupt), 404)

        # The older version of that key returns only if the key is named.
        self.run_recover(1, "--unknown", corrupt, old)
        # Only the corrupt version, which was first in the listing, is missing.
        self.assertEqual(texts(self.read_back(bucket, versions=""), "Version/VersionId"), before[1:])

    def test_a_delete_marker_is_not_superseded(self):
        store = self.one_replica()
        self.expect(self.s3.delete(self.object_key), 204)
        version = self.put()
        old = self.copy_of(store.volumes[0])
        os.unlink(f"{store.volumes[0].dir}{file_path(self.object_key)}.{version}")
        self.rebuild(store)
        self.assertIn("delete the key again", self.run_recover(1, "--all-unknown", old))

        self.expect(self.s3.delete(self.object_key), 204)
        self.erase(self.run_recover(0, "--all-unknown", old))
        self.expect(self.s3.get(self.object_key), 404)
        self.assertEqual(self.client_view(self.object_key, versionId=version)[0], b"value")

    def test_the_advice_makes_a_newer_version_current(self):
        store = self.one_replica()
        self.ok(self.s3.put(self.object_key, b"older"))
        version = self.put()
        old = self.copy_of(store.volumes[0])
        os.unlink(f"{store.volumes[0].dir}{file_path(self.object_key)}.{version}")
        self.rebuild(store)

        advice = self.run_recover(1, "--all-unknown", old)
        delete, undo = re.findall(r"'larder (\w+) KEY'", advice)
        store.run_larder(delete, self.object_key)
        self.erase(self.run_recover(0, "--all-unknown", old))
        store.run_larder(undo, self.object_key)
        self.assertEqual(self.client_view(self.object_key)[0], b"value")

    def test_a_lock_returns_to_its_version(self):
        self.one_replica()
        version = self.put()
        self.ok(self.put_legal_hold("ON"))
        old = self.rebuild_without(*self.sidecar_keys())
        self.assertIn("tags, lock or ACL", self.run_recover(1, old))
        self.erase(self.run_recover(0, "--unknown", self.object_key, old))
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
        old = self.rebuild_without(*self.sidecar_keys())
        self.patiently(lambda: self.s3.put(self.object_key, tagging("later"), tagging=""), 200)

        # The report shows what the old disk has, so that the administrator can set it again.
        report = self.run_recover(1, old)
        self.assertRegex(report, f"weaker lock.*\n +key: {self.object_key}\n +version ID: {version}\n"
                         f" +retention: GOVERNANCE until {LATE}\n +legal hold: ON\n +tags: t=first\n")
        self.assertNotIn("--all-unknown", report)

        self.ok(self.put_legal_hold("ON", versionId=version))
        self.assertIn("lacks its tags", self.run_recover(1, old))

        self.ok(self.s3.put(self.object_key, tagging("first"), tagging=""))
        self.erase(self.run_recover(0, old))
        self.assertEqual(self.tags(self.object_key), ["first"])
        self.is_locked(version, {"x-amz-bypass-governance-retention": "true"})

    def test_a_later_lock_does_not_hide_lost_tags(self):
        self.one_replica()
        self.put()
        self.ok(self.s3.put(self.object_key, tagging("lost"), tagging=""))
        old = self.rebuild_without(*self.sidecar_keys())
        self.patiently(lambda: self.put_legal_hold("ON"), 200)
        self.assertIn("lacks its tags", self.run_recover(1, old))

        self.ok(self.s3.put(self.object_key, tagging("lost"), tagging=""))
        self.run_recover(0, old)

    def test_tags_that_do_not_fit_into_attributes(self):
        def set_large_tags(letter):
            tags = "".join(f"<Tag><Key>{n}</Key><Value>{letter * 256}</Value></Tag>" for n in range(10))
            body = f"<Tagging><TagSet>{tags}</TagSet></Tagging>".encode()
            self.patiently(lambda: self.s3.put(self.object_key, body, tagging=""), 200)
            store.settle()

        store = self.one_replica()
        self.put()
        self.ok(self.put_legal_hold("ON"))
        only_held = self.copy_of(store.volumes[0])
        set_large_tags("ä")
        tagged = self.rebuild_without()  # No object is lost.
        self.run_recover(0, only_held)

        # The disk is needed as long as the store has other tags.
        set_large_tags("ö")
        self.assertIn("lacks its tags", self.run_recover(1, tagged))
        set_large_tags("ä")
        self.run_recover(0, tagged)

    def test_a_corrupt_sidecar_still_locks_and_a_replaced_one_stays_out(self):
        store = self.one_replica()
        version = self.put()
        replaced = self.plain_bucket("/plain") + "/k"
        self.ok(self.put_legal_hold("ON"))
        self.put_random_objects(replaced)
        self.ok(self.s3.put(replaced, tagging("earlier"), tagging=""))
        old = self.rebuild_without(self.object_key, replaced)
        self.put_random_objects(replaced)
        for key, path in self.keys_in(f"{old}/{store.volumes[0].name}"):
            if self.object_key + "\1" in key:
                flip_in_file(str(path), 1)

        self.assertRegex(self.run_recover(1, "--all-unknown", old), f"unknown +{replaced} .*a later object")
        self.assertEqual(self.tags(replaced), [])

        # The administrator does not need the earlier object.
        for key, path in list(self.keys_in(f"{old}/{store.volumes[0].name}")):
            if replaced in key:
                path.unlink()
        self.erase(self.run_recover(0, "--all-unknown", old))
        self.survives_a_rebuild()
        self.is_locked(version)
        self.assertEqual(self.tags(replaced), [])

    def test_settings_must_be_set_again(self):
        self.one_replica()
        version = self.put({HOLD: "ON"})
        self.expect(self.s3.put(self.bucket, tagging("bucket"), tagging=""), 200, 204)
        old = self.rebuild_without(self.object_key, "/admin/s3/c" + self.bucket, "/admin/s3/b" + self.bucket)
        self.assertRegex(self.run_recover(1, "--all-unknown", old),
                         "(?s)settings never return.*has no versioning")
        self.expect(self.s3.get(self.object_key), 404)

        # With versioning and object lock set again, the bucket's tags are still missing.
        self.ok(self.s3.put(self.bucket, versioning("Enabled"), versioning=""))
        self.ok(self.s3.put(self.bucket, configuration(), object_lock=""))
        self.assertIn("changed the bucket's tagging, in", self.run_recover(1, "--all-unknown", old))
        self.assertNotIn("--all-unknown", self.run_recover(1, old))
        self.assertIn("changed the bucket's tagging, in", self.verify_old_disk(old, exit_status=1).stdout)

        # With the tags too, the old disk may be erased.
        self.expect(self.s3.put(self.bucket, tagging("bucket"), tagging=""), 200, 204)
        self.verify_old_disk(old)
        self.erase(self.run_recover(0, "--all-unknown", old))
        self.is_locked(version)


class Quarantine(UnknownTest):
    def test_the_last_trace_of_an_object_or_a_lock_is_kept(self):
        store = self.one_replica()
        volume, corrupt = store.volumes[0], "/" + "long" * 100
        self.put_random_objects(corrupt, "/deleted", "/rewritten")
        self.put()
        self.ok(self.put_legal_hold("ON"))
        store.catch_up()

        def quarantine(is_chosen):
            for key, path in self.keys_in(volume.dir):
                if is_chosen(key):
                    flip_in_file(str(path), 1)
                    fetch("GET", f"{volume.url}/{path.relative_to(volume.dir)}", follow=False)
                    wait_for("the file is in quarantine", lambda path=path: not path.exists())

        # The objects and the sidecar go into the quarantine, which then exists only on the old disk.
        quarantine(lambda key: key in self.values)
        self.delete_and_wait("/deleted")
        self.lose_index(store)  # A running master would write the sidecar again.
        quarantine(lambda key: "\1" in key)
        old = self.copy_of(volume)
        shutil.rmtree(volume.dir + "/.larder/quarantine")
        # The version's own file also remains only on the old disk.
        dict(self.keys_in(volume.dir))[self.object_key].unlink()
        store.run_larder(*self.rebuild_options(), "--replicas", "1")
        store.start_master()
        self.put_random_objects("/rewritten")
        self.assertRegex(self.verify_old_disk(old, exit_status=1).stdout, f"unknown +{corrupt} .*quarantine")

        # The command names what only the quarantine shows, and does not revive the version without its lock.
        report = self.run_recover(1, "--all-unknown", old)
        self.assertRegex(report, f"unknown +{corrupt} .*quarantine")
        self.assertRegex(report, "unknown +/rewritten .*quarantine")  # Its writer found the key missing.
        self.assertNotIn("/deleted", report)
        self.assertIn("would lose its tags, lock and ACL", report)
        self.assertRegex(report, "(?s)cannot bring back.*out of the old volume.*remount,rw")
        self.expect(self.s3.get(self.object_key), 404)

        # Once the quarantine has been moved out, the version returns.
        os.rename(old + "/.larder/quarantine", store.path("saved"))
        self.erase(self.run_recover(0, "--all-unknown", old))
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
        old = self.copy_of(store.volumes[0])
        set_tags("later")
        self.verify_old_disk(old)

    def test_only_an_unbroken_history_proves_a_deletion(self):
        store = self.one_replica()
        self.put_random_objects("/deleted", "/kept")
        self.wait_for_owners()
        old, spare = self.copy_of(store.volumes[0]), self.copy_of(store.volumes[0], "spare")
        self.delete_and_wait("/deleted")
        self.erase(self.run_recover(0, "--all-unknown", old))

        # After --adopt or a rebuild, the index can no longer prove the deletion.
        store.run_larder("verify", "--repair", "--adopt")
        self.assertRegex(self.run_recover(1, spare), "unknown +/deleted")
        self.survives_a_rebuild("/deleted")
        self.assertRegex(self.run_recover(1, spare), "unknown +/deleted")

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
        self.assertRegex(self.run_recover(1, volume.dir + ".old"), "unknown +/later")


class PendingMd5(UnknownTest, LateTest):
    """put_with_pending_md5() stores a multipart object with the content WHOLE. Its MD5 is not computed while the upload
    from postpone_md5s() is open, so only the digest of its block checksums can verify its file."""

    upload = S3Test.upload  # put_with_pending_md5() needs the method that begins a multipart upload.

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
        bad, good = self.old_disk_with(key, "bad"), self.old_disk_with(key, "good")
        flip_in_file(bad + file_path(key), 7)
        unfinished.close()
        self.values[key] = WHOLE  # delete_and_wait() expects the key here.
        self.delete_and_wait(key)

        self.assertIn("the file is corrupt", self.run_recover(1, "--all-unknown", bad))
        self.erase(self.run_recover(0, "--all-unknown", good))
        self.values[key] = WHOLE
        self.survives_a_rebuild()

    def test_a_known_object_comes_from_the_intact_old_file(self):
        store = self.one_replica()
        self.bucket = self.plain_bucket("/plain")
        unfinished = self.postpone_md5s(store)
        key = self.put_with_pending_md5(store)
        bad, good = self.old_disk_with(key, "bad"), self.old_disk_with(key, "good")
        flip_in_file(bad + file_path(key), 7)
        os.unlink(files_of(store, key)[0].path)
        unfinished.close()

        report = self.run_recover(0, bad, good)

        self.assertIn("Recovered 1 object", report)
        self.assert_reads(store, key, WHOLE)


class Followers(UnknownTest, MastersTest):
    def test_the_command_may_ask_a_follower(self):
        store = self.cluster = self.new_masters(masters=2)
        self.values = {}
        self.put_random_objects("/key")
        self.wait_for_owners()
        old = self.copy_of(store.volumes[0])
        value = self.values["/key"]
        self.delete_and_wait("/key")
        (follower,) = store.followers()
        self.assertIn("were deleted", self.run_recover(0, "-m", follower.url, old))

        # Without its owner file, the disk cannot show that the object was deleted.
        os.unlink(old + "/.larder/owner")
        self.erase(self.run_recover(0, "-m", follower.url, "--unknown", "key", old))
        self.assertEqual(self.expect(store.get_at(follower, "/key"), 200).body, value)
        self.assertEqual(len(files_of(store, "/key")), 3)
        self.wait_same(store)


class Shards(UnknownTest, ShardsTest):
    def test_each_shard_takes_its_objects(self):
        store = self.cluster = self.new_store(shards=2, volumes=1)
        self.values = {}
        self.put_random_objects(*("/k%d" % i for i in range(12)))
        self.wait_for_owners()
        old = self.copy_of(store.volumes[0])
        values = dict(self.values)
        for key in values:
            self.delete_and_wait(key)
        self.assertIn("12 files of objects that were deleted", self.run_recover(0, old))

        # Without the second shard's owner file, the deletions can no longer be proven.
        for owner in pathlib.Path(old).rglob("owner.2"):
            owner.unlink()
        self.erase(self.run_recover(0, "--all-unknown", old))
        self.values = values
        self.is_intact()

    def test_a_shard_that_has_left_ends_the_proof(self):
        store = self.cluster = self.new_store(shards=1, volumes=1)
        self.values = {}
        self.put_random_objects("/key")
        self.wait_for_owners()
        old = self.copy_of(store.volumes[0])
        self.delete_and_wait("/key")
        store.remove(store.join())
        self.assertRegex(self.run_recover(1, old), "unknown +/key")
