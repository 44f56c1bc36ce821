"""A store with a strong root password, and with its secrets off the data disks, encrypts with its own key."""
import os
import re
import shutil
from concurrent.futures import ThreadPoolExecutor

from client_keys import encryption_that_blocks, sse_c_headers
from command_runner import ANY
from harness import file_path, md5
from namespaces import NetworkTest
from offsite_copies import tree_below
from offsite_drill import needs_rclone, new_directory
from s3 import MIB, PART, S3Test, b64, etag, joined_etag, text, texts
from s3_stores import DEFAULT_ENCRYPTION
from store_keys import AES256, ROOT, Site, bytes_below, traces_of
from store_secrets import write_secret
from supervised import ServerTest, wipe
from waiting import wait_for

OTHER_PASSWORD = "the-password-of-another-store"
LABEL = "x-amz-meta-larder-encrypted"
RCLONE_MD5 = {"x-amz-meta-md5chksum": "a value that a restore must keep"}


class StoreKeyTest(S3Test, ServerTest):
    """`stored` has the content of each object that the store should have encrypted."""

    def start_site(self, *args, **how):
        self.site = Site(self, *args, **how)
        self.server, self.s3, self.stored = self.site.server, self.site.s3, {}
        return self.site

    def start_encrypting(self):
        """Starts a store whose bucket "safe" has default encryption."""
        output = self.start_site().larder("bucket", "safe", "--create", "--encrypt")
        self.assertIn("lost if you lose both the root password and the system disks", output)
        self.site.await_ring()

    def put(self, key, size, headers=None):
        self.stored[key] = os.urandom(size)
        response = self.ok(self.s3.put(key, self.stored[key], headers))
        self.assertLessEqual((AES256 | {"etag": etag(self.stored[key])}).items(), response.headers.items())

    def put_every_kind(self):
        """Returns the ETag of each object."""
        self.put("/safe/small", 100, RCLONE_MD5)
        self.put("/safe/frames", MIB + 7)
        self.ok(self.s3.put("/other"))
        self.put("/other/on-request", 100, AES256)

        self.stored["/safe/native"] = os.urandom(200)
        self.expect(self.server.request("PUT", "/safe/native", self.stored["/safe/native"]), 201)
        self.ok(self.s3.copy("/safe/frames", "/safe/copy"))
        self.stored["/safe/copy"] = self.stored["/safe/frames"]

        parts = [os.urandom(len(PART)), os.urandom(99)]
        self.put_in_parts("/safe/parts", parts)
        self.stored["/safe/parts"] = b"".join(parts)
        return {key: etag(content) for key, content in self.stored.items()} | {
            "/safe/parts": joined_etag(parts)}

    def assert_served(self, etags):
        listed = {}
        for bucket in "/safe", "/other":
            listing = self.ok(self.s3.get(bucket))
            for name, size, tag in zip(*(texts(listing, "Contents/" + x) for x in ("Key", "Size", "ETag")),
                                       strict=True):
                listed[f"{bucket}/{name}"] = int(size), tag
        self.assertEqual(listed, {key: (len(self.stored[key]), etags[key]) for key in etags})

        self.assertLessEqual(RCLONE_MD5.items(), self.s3.head("/safe/small").headers.items())
        for key, content in self.stored.items():
            self.assert_object(key, content, AES256 | {"etag": etags[key]})
            self.assertEqual(self.expect(self.s3.get(key, {"range": "bytes=5-9"}), 206).body, content[5:10])
            self.assertEqual(md5(self.expect(self.server.request("GET", key), 200).body), md5(content))
            self.assertEqual(md5(self.server.run_larder("get", key).stdout_bytes), md5(content))

    def assert_hidden(self, *directories):
        found = bytes_below(*directories)
        self.assertNotIn(ROOT[1].encode(), found)
        for key, content in self.stored.items():
            self.assertFalse([trace for trace in traces_of(content) if trace in found], key)

    def replica_of(self, key):
        return f"{self.server / 'b'}/volume{file_path(key)}"


class Requests(StoreKeyTest):
    def test_clients_get_the_plain_text_that_no_disk_has_also_after_a_rebuild(self):
        self.start_encrypting()
        etags = self.put_every_kind()
        self.assert_served(etags)
        stat = self.site.larder("stat", "safe/small")
        self.assertIn("the store's key (SSE-S3), 100 bytes", stat)
        self.assertRegex(stat, r"(?m)^md5: +\w+ \(of the ciphertext\)$")
        self.assertRegex(stat, f"(?m)^plain md5: +{md5(self.stored['/safe/small'])}$")
        for option in "--long", "--json":
            self.assertIn(md5(self.stored["/safe/small"]), self.site.larder("ls", option, "safe/small"))
        self.site.larder("verify", "--deep")

        # The same search finds a plain object.
        control = os.urandom(100)
        self.assertFalse(AES256.keys() & self.ok(self.s3.put("/other/plain", control)).headers.keys())
        self.assertIn(control, bytes_below(self.server / "b"))
        self.expect(self.s3.delete("/other/plain"), 204)
        self.assert_hidden(self.server / "a", self.server / "b")

        self.server.stop()
        wipe(self.server / "a")
        self.server.start("a", "b", "--replace", "a")
        self.assert_served(etags)
        self.assert_hidden(self.server / "b")

    def test_conditions_and_digests_concern_the_plain_text(self):
        self.start_encrypting()
        self.site.larder("bucket", "safe", "--versioning")
        first = self.ok(self.s3.put("/safe/state", b"first", {"If-None-Match": "*"}))

        self.expect(self.s3.get("/safe/state", {"If-None-Match": etag(b"first")}), 304)
        self.expect(self.s3.put("/safe/state", b"lost", {"If-Match": etag(b"other")}), 412)
        wrong_md5 = {"Content-MD5": b64(bytes.fromhex(md5(b"other")))}
        self.assert_s3_error(self.s3.put("/safe/state", b"lost", wrong_md5), 400, "BadDigest")
        self.ok(self.s3.put("/safe/state", b"second", {"If-Match": etag(b"first")}))

        versions = self.ok(self.s3.get("/safe", versions=""))
        self.assertEqual(texts(versions, "Version/ETag"), [etag(b"second"), etag(b"first")])
        older = self.s3.get("/safe/state", versionId=first.headers["x-amz-version-id"])
        self.assertEqual(older.body, b"first")
        self.expect(self.s3.delete("/safe/state", {"If-Match": etag(b"first")}), 412)
        self.expect(self.s3.delete("/safe/state", {"If-Match": etag(b"second")}), 204)

    def test_a_copy_onto_itself_encrypts_an_older_object(self):
        self.start_site()
        self.ok(self.s3.put("/safe"))
        content = os.urandom(100)
        self.ok(self.s3.put("/safe/older", content))

        self.ok(self.s3.copy("/safe/older", "/safe/older", AES256))

        self.assert_object("/safe/older", content, AES256 | {"etag": etag(content)})
        self.server.until("the plain text is gone", lambda: content not in bytes_below(self.server / "b"))

    def test_the_default_does_not_make_a_move_onto_itself_succeed(self):
        """`s3cmd mv` would go on to delete the object."""
        self.start_site().larder("put", "safe/older", "-", data="older")
        self.site.larder("bucket", "safe", "--encrypt")

        self.assert_s3_error(self.s3.copy("/safe/older", "/safe/older"), 400, "InvalidRequest")

    def test_the_default_leaves_a_block_on_client_keys_alone(self):
        self.start_encrypting()
        self.ok(self.s3.put("/safe", encryption_that_blocks(b"SSE-C"), encryption=""))
        for switch, algorithms in ("on", ["AES256"]), ("off", []):
            self.site.larder("bucket", "safe", "--encrypt", switch)
            document = self.ok(self.s3.get("/safe", encryption=""))
            self.assertEqual(texts(document, "Rule/*/SSEAlgorithm"), algorithms)
            self.assertEqual(texts(document, "Rule/*/EncryptionType"), ["SSE-C"])

    def test_an_upload_that_began_before_the_default_stores_no_more_plain_text(self):
        self.start_site().larder("put", "safe/older", "-", data="older")
        early, late = os.urandom(len(PART)), os.urandom(100)
        plain = self.begin_multipart("/safe/plain", [early])
        encrypted = self.begin_multipart("/safe/encrypted", [early], AES256)

        self.site.larder("bucket", "safe", "--encrypt")

        refusals = [self.s3.put("/safe/plain", late, uploadId=plain, partNumber=2),
                    self.s3.copy("/safe/older", "/safe/plain", uploadId=plain, partNumber=2),
                    self.s3.complete("/safe/plain", plain, [early])]
        for refusal in refusals:
            self.assert_s3_error(refusal, 400, "InvalidRequest")
            self.assertIn("upload the object again", text(refusal, "Message"))
        self.expect(self.s3.get("/safe/plain"), 404)
        self.expect(self.s3.delete("/safe/plain", uploadId=plain), 204)

        # An upload that has asked for encryption continues.
        self.ok(self.s3.put("/safe/encrypted", late, uploadId=encrypted, partNumber=2))
        self.ok(self.s3.complete("/safe/encrypted", encrypted, [early, late]))
        self.assert_object("/safe/encrypted", early + late, AES256)

    def test_sync_does_not_take_an_older_file_for_a_multipart_object_of_its_size(self):
        self.start_encrypting()
        self.put_in_parts("/safe/file", [b"stored"])
        folder = new_directory(self)
        (folder / "file").write_bytes(b"differ")
        os.utime(folder / "file", (1, 1))

        self.assertIn("/safe/file", self.site.larder("sync", folder, "safe/"))

        self.assert_object("/safe/file", b"differ", AES256)
        self.assertNotIn("/safe/file", self.site.larder("sync", folder, "safe/"))

    def test_sync_keeps_an_object_encrypted_in_a_bucket_without_a_default(self):
        self.start_encrypting()
        self.ok(self.s3.put("/mixed"))
        self.put("/mixed/secret", 10, AES256)
        folder = new_directory(self)
        for name in "secret", "plain":
            (folder / name).write_bytes(b"changed")

        self.site.larder("sync", folder, "mixed/")

        self.assert_object("/mixed/secret", b"changed", AES256)
        self.assertNotIn("x-amz-server-side-encryption", self.ok(self.s3.get("/mixed/plain")).headers)

    def test_the_default_accepts_parts_that_restore_ciphertext(self):
        """rclone restores a large object from a mirror in this way. Its upload has no encryption key."""
        self.start_site(options=["--secrets-dir", "system", "--client-keys"])
        self.site.larder("bucket", "safe", "--create", "--encrypt")
        self.ok(self.s3.put("/safe/keyed", b"content", sse_c_headers()))
        backup = self.site.s3_as(self.site.add_key("backup", "--permissions", "write,ciphertext"))
        saved = self.ok(backup.get("/safe/keyed"))
        self.expect(self.s3.delete("/safe/keyed"), 204)

        label = {LABEL: saved.headers[LABEL]}
        upload = text(self.ok(backup.post("/safe/keyed", None, label, uploads="")), "UploadId")
        self.ok(backup.put("/safe/keyed", saved.body, uploadId=upload, partNumber=1))
        self.ok(backup.complete("/safe/keyed", upload, [saved.body]))

        self.assertEqual(self.s3.get("/safe/keyed", sse_c_headers()).body, b"content")


@needs_rclone
class Mirrors(StoreKeyTest):
    def define_store(self):
        self.site.env["SSL_CERT_FILE"] = self.server.settings["tls-ca"]
        self.site.define_remote("store", self.s3)

    def follow_until_an_upload_is_encrypted(self, target):
        """Follows a bucket without a default, in which an upload asks for encryption after the comparison."""
        self.ok(self.s3.put("/other"))
        self.ok(self.s3.put("/other/plain", b"plain"))
        self.define_store()
        stamp = self.site.home / "stamp"

        with ThreadPoolExecutor() as pool:
            job = pool.submit(self.site.larder, "follow", "--stamp", stamp, "--master", self.server.url,
                              "store:other", target, exit_status=2)
            wait_for("the first comparison has ended", lambda: stamp.exists() or job.done())
            self.put("/other/late", 100, AES256)
            self.assertIn("encrypts objects in the bucket other", job.result())

    def test_a_running_mirror_does_not_download_an_object_that_asked_for_encryption(self):
        self.start_site()
        mirror = new_directory(self)

        self.follow_until_an_upload_is_encrypted(mirror)

        self.assertEqual(tree_below(mirror), {"/plain": b"plain"})

    def test_a_running_mirror_does_not_copy_such_an_object_within_the_store(self):
        self.start_site().larder("bucket", "mirror", "--create")

        self.follow_until_an_upload_is_encrypted("store:mirror")

        self.assertEqual(texts(self.s3.get("/mirror"), "Contents/Key"), ["plain"])

    def test_a_default_that_declared_disks_provide_does_not_stop_a_mirror(self):
        self.start_site(options=["--encrypted-disks"]).larder("bucket", "safe", "--create", "--encrypt")
        self.put("/safe/small", 100)
        self.define_store()
        mirror = new_directory(self)

        self.site.larder("follow", "--once", "--master", self.server.url, "store:", mirror)

        self.assertEqual(tree_below(mirror), self.stored)

    def test_a_mirror_gets_the_plain_text_only_on_request(self):
        self.start_encrypting()
        self.put("/safe/small", 100)
        self.site.larder("bucket", "safe", "--encrypt", "off")  # The object stays encrypted.
        self.define_store()
        mirror = new_directory(self)
        follow = "follow", "--once", "--master", self.server.url, "store:", mirror

        self.assertIn("encrypts objects in the bucket safe",
                      self.site.larder(*follow, exit_status=2))
        self.assertFalse((mirror / "safe").exists())

        self.site.larder(*follow, "--allow-unencrypted")
        self.assertEqual((mirror / "safe/small").read_bytes(), self.stored["/safe/small"])


class Refusals(StoreKeyTest):
    def assert_cannot_encrypt(self, reason):
        self.ok(self.s3.put("/safe"))
        refusals = [self.s3.put("/safe/x", b"x", AES256),
                    self.s3.put("/safe", DEFAULT_ENCRYPTION, encryption="")]
        for refusal in refusals:
            self.assert_s3_error(refusal, 501, "NotImplemented")
            self.assertIn(reason, text(refusal, "Message"))
        self.expect(self.s3.get("/safe/x"), 404)

    def test_a_weak_root_password_protects_no_key(self):
        self.start_site("short-password")
        self.assert_cannot_encrypt("a root password of at least 16 characters")

    def test_secrets_that_were_on_the_data_disks_must_be_replaced_first(self):
        self.start_site(options=[])
        self.assert_cannot_encrypt("keeps the store's secrets on its data disks")

        self.server.restart("a", "b", "--secrets-dir", "system")
        self.assert_cannot_encrypt("larder secrets replace")

        # Only the first change must be a replacement.
        for prefix in "larder-new-ca:", "":
            write_secret(self.server, prefix=prefix)
            self.server.restart("a", "b", "--secret", "secret")
            self.server.until("it encrypts", lambda: self.s3.put("/safe/x", b"x", AES256).status == 200)

    def test_a_store_that_encrypts_refuses_what_would_expose_its_key(self):
        self.start_encrypting()
        rotation = "key", "add", ROOT[0], "--rotate", "--import-secret", "-"
        self.assertIn("16 characters", self.site.larder(*rotation, data="short-password", exit_status=1))
        self.server.stop()

        self.assert_refused(self.server, ["a", "b", "--secrets-dir="], "cannot drop --secrets-dir", status=2)
        self.site.password_file.write_text("short-password")
        self.assert_refused(self.server, ["a", "b"], "at least 16 characters", status=2)


class Joining(NetworkTest):
    def test_a_machine_must_keep_the_secrets_off_its_disks(self):
        first, second = self.host(), self.host()
        (first / "password").write_text(ROOT[1])
        first.start("a", "--listen", "0.0.0.0", "--secrets-dir", "system", "--root-user", ROOT[0],
                    "--root-password-file", "password")
        first.run_larder("bucket", "safe", "--create", "--encrypt")
        shutil.copy(first / "system/security/token", second / "token")

        self.assert_refused(second, ["--token", "token", "a"], "would reveal the key")

        second.start("--token", "token", "a", "--secrets-dir", "system")
        files = second / "a/key-ring", second / "a/secrets.enc"
        second.until("the root password opens the key there", lambda: all(map(os.path.exists, files)))


class LostKeys(StoreKeyTest):
    def test_objects_outlive_their_cluster_secret_and_the_index(self):
        self.start_encrypting()
        etags = self.put_every_kind()

        for number in range(2):
            write_secret(self.server, prefix="")
            self.server.restart("a", "b", "--secret", "secret")
            self.put(f"/safe/after-{number}", 100)
            etags[f"/safe/after-{number}"] = etag(self.stored[f"/safe/after-{number}"])
        self.assertEqual(len((self.server / "b/key-ring").read_text().splitlines()), 3)

        self.server.stop()
        wipe(self.server / "a")
        self.server.start("a", "b", "--replace", "a", "--secret", "secret")
        self.assert_served(etags)

    def lose_the_secrets(self):
        """Leaves a stopped store with one object, its former cluster secret, and a new one."""
        self.start_encrypting()
        self.put("/safe/small", 100)
        self.server.stop()
        (self.server / "system/security/secret").rename(self.server / "former")
        wipe(self.server / "system")
        write_secret(self.server)

    def test_the_root_password_rescues_the_key_from_a_start_with_a_new_secret(self):
        self.lose_the_secrets()

        self.server.start("a", "b", "--secret", "secret")

        self.server.until("the object is served", lambda: self.s3.get("/safe/small").status == 200)
        self.assert_object("/safe/small", self.stored["/safe/small"])

    def test_a_former_root_password_that_turns_up_later_brings_the_key_back(self):
        self.lose_the_secrets()
        self.site.password_file.write_text(OTHER_PASSWORD)
        self.server.start("a", "b", "--secret", "secret", "--allow-loss")
        self.site.larder("key", "discard", "--force")
        self.server.until("the object is refused", lambda: self.site.s3.get("/safe/small").status == 503)

        self.site.password_file.write_text(ROOT[1])
        self.server.restart("a", "b", "--secret", "secret")

        self.server.until("the object is served", lambda: self.s3.get("/safe/small").status == 200)
        self.assertEqual(list(self.server.top.glob("*/secrets.enc.unopened")), [])

    def test_a_missing_key_is_named_and_can_return(self):
        self.lose_the_secrets()
        for disk in "ab":
            (self.server / disk / "secrets.enc").unlink()
        ring = (self.server / "b/key-ring").read_text()
        key_id = ring.split()[0]

        self.assertIn(key_id, self.server.run("a", "b", "--secret", "secret", status=1))
        self.assertEqual((self.server / "b/key-ring").read_text(), ring)

        self.server.start("a", "b", "--secret", "secret", "--allow-loss")
        self.site.larder("key", "discard", "--force")
        refusal = self.s3.get("/safe/small")
        self.assert_s3_error(refusal, 503, "ServiceUnavailable")
        self.assertIn(key_id, text(refusal, "Message"))
        self.assertIn(key_id, self.site.larder("status", exit_status=ANY))
        self.assertIn("/safe/small", self.site.larder("verify", exit_status=1))

        self.server.restart("a", "b", "--secret", "secret", "--previous-secret", "former")
        self.assert_object("/safe/small", self.stored["/safe/small"])

    def test_the_root_password_and_one_disk_give_an_object_back(self):
        self.start_encrypting()
        self.put("/safe/frames", MIB + 7)
        self.server.stop()
        wipe(self.server / "system")
        out = self.site.home / "out"
        decrypt = "--dir", self.server / "b", self.replica_of("/safe/frames"), "-o", out

        (self.site.home / "wrong").write_text(OTHER_PASSWORD)
        self.assertIn("does not open", self.site.larder("decrypt", self.site.home / "wrong", *decrypt,
                                                        exit_status=ANY))
        self.assertFalse(out.exists())
        self.site.larder("decrypt", self.site.password_file, *decrypt)
        self.assertEqual(out.read_bytes(), self.stored["/safe/frames"])


class Backups(StoreKeyTest):
    def back_up_and_lose_the_store(self, prepare=None, **new_site):
        self.start_encrypting()
        self.etags = self.put_every_kind()
        if prepare:
            prepare()
        self.target = new_directory(self) / "copy"
        self.assertIn("The copy is complete", self.site.larder("offsite", "setup", self.target, "--nightly"))
        self.assert_hidden(self.target)
        self.site.destroy()

        self.password_file = new_directory(self) / "password"
        self.password_file.write_text(ROOT[1])
        stored = self.stored
        self.start_site(OTHER_PASSWORD, **new_site)
        self.stored = stored

    def restore(self, *options, **how):
        return self.site.larder("offsite", "restore", "--from", self.target, "--yes", *options, **how)

    def test_a_night_and_the_root_password_give_every_object_back(self):
        self.back_up_and_lose_the_store()

        plain = new_directory(self)
        self.restore("--to", plain, "--root-password-file", self.password_file)
        self.assertEqual(tree_below(plain), self.stored)

        self.assertIn("Restored and verified", self.restore("--root-password-file", self.password_file))
        self.assert_served(self.etags)
        self.assert_hidden(self.server / "a", self.server / "b")

        # The lost store's key is now as safe as this store's own.
        self.site.await_ring()
        self.server.stop()
        wipe(self.server / "a")
        self.server.start("a", "b", "--replace", "a")
        self.assert_served(self.etags)

    def test_a_store_whose_disks_would_reveal_the_key_does_not_get_it(self):
        self.back_up_and_lose_the_store(options=[])

        output = self.restore("--root-password-file", self.password_file, exit_status=1)

        self.assertIn("this store could not protect it", output)
        self.assertFalse((self.server / "a/key-ring").exists())

    def test_a_restore_without_the_key_fails_but_restores_the_rest(self):
        self.back_up_and_lose_the_store(lambda: self.ok(self.s3.put("/other/plain", b"plain")))

        output = self.restore("--without-keys", exit_status=1)

        self.assertIn("will not return", output)
        self.assertIn(f"Could not restore {len(self.stored)} objects", output)
        self.assertNotIn("stays closed", output)
        self.assert_object("/other/plain", b"plain")

        # The password still brings the objects back later.
        self.restore("--root-password-file", self.password_file)
        self.expect(self.s3.delete("/other/plain"), 204)
        self.assert_served(self.etags)

    def test_a_history_without_its_key_keeps_the_bucket_closed_until_it_is_given_up(self):
        def add_history():
            self.site.larder("bucket", "safe", "--versioning")
            self.put("/safe/small", 100)
        self.back_up_and_lose_the_store(add_history)

        output = self.restore("--without-keys", exit_status=1)
        self.assertRegex(output, "/safe/ stays closed.*--root-password-file.*--salvage")
        self.assertNotIn("/other/ stays closed", output)
        self.expect(self.s3.put("/safe/new", b"new"), 403)

        self.restore("--without-keys", "--salvage", exit_status=1)
        self.ok(self.s3.put("/safe/new", b"new"))

    def test_a_plain_object_is_identical_to_what_the_bucket_has_encrypted(self):
        self.start_site().larder("bucket", "safe", "--create")
        parts = [os.urandom(len(PART)), b"end"]
        for name in "restored", "changed":
            self.ok(self.s3.put("/safe/" + name, b"first", RCLONE_MD5))
        self.put_in_parts("/safe/parts", parts)
        self.target = new_directory(self) / "copy"
        self.site.larder("offsite", "setup", self.target, "--nightly")

        # The restore encrypts one object. Clients upload the others again, and change one of them.
        self.site.larder("bucket", "safe", "--encrypt")
        self.expect(self.s3.delete("/safe/restored"), 204)
        self.ok(self.s3.put("/safe/changed", b"later", RCLONE_MD5))
        self.put_in_parts("/safe/parts", parts)
        self.assertIn("Restored and verified 1 object", self.restore())
        self.assert_object("/safe/restored", b"first", AES256)

        differences = re.findall(r"(?m)^(?:differs|newer in the store): (.*)", self.restore("--dry-run"))
        self.assertEqual(differences, ["/safe/changed"])
        output = self.restore()
        self.assertIn("Found 2 identical objects", output)
        self.assertIn("Kept 1 differing object", output)
