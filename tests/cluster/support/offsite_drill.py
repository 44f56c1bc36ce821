"""The drill of `larder offsite`: a store is copied, destroyed, and restored with two command lines.

test_offsite_restore.py runs it with plain processes, and the release tier in containers with systemd.
"""
import json
import os
import pathlib
import re
import shlex
import shutil
import threading
import unittest

import kinds
from client_keys import sse_c_headers
from command_runner import run_command
from harness import BIN, COMPLAINTS, temporary_directory
from kinds import succeeded
from prerequisites import version_of
from supervised import Endpoint
from waiting import wait_for

needs_rclone = unittest.skipIf(version_of("rclone") < (1, 60), "needs rclone 1.60 or later")

PREFETCH = " --no-traverse --no-check-dest "  # rclone has these options when it fetches many small files.

SSE_C = "s3:x-amz-server-side-encryption-customer-algorithm"
ODD_NAMES = ["a [1]{b,c}*?\\.txt", "line\nbreak", " e\u0301 ", " \u00e9 "]


def statement(effect, action, resource, **more):
    return {"Effect": effect, "Principal": "*", "Action": "s3:" + action,
            "Resource": "arn:aws:s3:::" + resource, **more}


def policy(*statements):
    return json.dumps({"Statement": statements})


def xml(path, content):
    """Returns nested elements, as in xml("A/B", "x") for <A><B>x</B></A>."""
    for name in reversed(path.split("/")):
        content = f"<{name}>{content}</{name}>"
    return content


def configure(s3, bucket, settings):
    """Creates a bucket. `settings` maps names such as "policy" to their documents."""
    succeeded(s3.put("/" + bucket))
    for name, document in settings.items():
        succeeded(s3.put("/" + bucket, document.encode(), **{name: ""}))


VERSIONING = xml("VersioningConfiguration/Status", "Enabled")
PUBLIC_BUT_PRIVATE = policy(statement("Allow", "GetObject", "site/*"),
                            statement("Deny", "GetObject", "site/private/*", Principal={"AWS": "app"}))
DEMANDS_SSE_C = policy(statement("Deny", "PutObject", "sealed/*", Condition={"Null": {SSE_C: "true"}}))
SETTINGS = {
    "site": {
        "policy": PUBLIC_BUT_PRIVATE,
        "cors": xml("CORSConfiguration/CORSRule", xml("AllowedMethod", "GET") + xml("AllowedOrigin", "*")),
        "lifecycle": xml("LifecycleConfiguration/Rule", xml("ID", "old") + xml("Filter/Prefix", "tmp/")
                         + xml("Status", "Enabled") + xml("Expiration/Days", 7)),
        "quota": xml("BucketQuota/Bytes", 1)},
    "sealed": {
        "versioning": VERSIONING,
        "object-lock": xml("ObjectLockConfiguration", xml("ObjectLockEnabled", "Enabled")
                           + xml("Rule/DefaultRetention", xml("Mode", "GOVERNANCE") + xml("Days", 1))),
        "publicAccessBlock": xml("PublicAccessBlockConfiguration/RestrictPublicBuckets", "true"),
        "policy": DEMANDS_SSE_C},
    "empty": {
        "tagging": xml("Tagging/TagSet/Tag", xml("Key", "team") + xml("Value", "é")),
        "ownershipControls": xml("OwnershipControls/Rule/ObjectOwnership", "ObjectWriter"),
        "encryption": xml("ServerSideEncryptionConfiguration/Rule/BlockedEncryptionTypes/EncryptionType",
                          "SSE-C")},
}


def new_directory(test):
    path = temporary_directory("larder-offsite.")
    test.addCleanup(shutil.rmtree, path, ignore_errors=True)
    return pathlib.Path(path)


class Host:
    """A machine that consists of a home directory, and perhaps a store of a ServerTest."""

    def __init__(self, test):
        self.test, self.home, self.server = test, new_directory(test), None
        self.env = {name: value for name, value in os.environ.items() if "SAN_" in name or name == "PATH"}
        self.real_rclone = shutil.which("rclone")
        self.env |= {"HOME": str(self.home), "LARDER_CONFIG_DIR": str(self.home)}

    def start_open_store(self):
        """Starts the README's store, which has neither access keys nor TLS."""
        self.server = self.test.local_machine(tls=False)
        self.server.start("disk")
        self.env["LARDER_STORE"] = str(self.server.home)
        return self

    def start_store(self):
        self.server = self.test.local_machine()
        self.server.more = {"master": ["--sync=none"], "volume": ["--sync=none"]}
        (self.home / "password").write_text("for-this-test")
        self.server.start("disk", "--client-keys", "--root-user", "owner",
                          "--root-password-file", self.home / "password")
        self.env["LARDER_STORE"] = str(self.server.home)
        self.s3, self.ca = self.server.s3(), self.server.settings["tls-ca"]
        return self

    def destroy(self):
        if self.server:
            self.server.stop()
            shutil.rmtree(self.server.top)
        shutil.rmtree(self.home)

    def command(self, program, has_input):
        return [f"{BIN}/larder" if program == "larder" else program]

    def run(self, program, *args, data=None, exit_status=0):
        """Returns the output. The command has no terminal, so it cannot ask a question."""
        output = run_command(*self.command(program, data is not None), *map(str, args), data=data,
                             env=self.env, start_new_session=True, exit_status=exit_status).output
        self.test.assertNotRegex(output, COMPLAINTS)
        return output

    def larder(self, *args, **how):
        return self.run("larder", *args, **how)

    def before_rclone(self, word, script):
        """Makes rclone run a bash script first, whenever its arguments contain this word."""
        wrapper = self.home / "rclone"
        wrapper.write_text(f"""#!/bin/bash
            if [[ " $* " == *"{word}"* ]]; then
                {script}
            fi
            exec {self.real_rclone} "$@"
        """)
        wrapper.chmod(0o755)
        self.env["PATH"] = f"{self.home}:{os.environ['PATH']}"

    def run_night_before_prefetch(self, program=BIN + "/larder"):
        """Makes the job run once when a reader of a remote fetches small files, and returns the job's log."""
        environment = shlex.join(f"{name}={value}" for name, value in self.env.items())
        log = new_directory(self.test) / "log"
        night = f"env -i {environment} {program} offsite run --once </dev/null >{log} 2>&1"
        self.before_rclone(PREFETCH, f"[ -e {log} ] || {night}")
        return log

    def remove_rclone_wrapper(self):
        (self.home / "rclone").unlink()

    def token(self, *options):
        """Returns a new token for a copy of this store, as a line of input."""
        return re.search(r"larder-offsite-\d+:\S+", self.larder("offsite", "token", *options))[0] + "\n"

    def add_key(self, name, *options):
        return name, re.search(r"Secret key: +(\S+)", self.larder("key", "add", name, *options))[1]

    def s3_as(self, account):
        return Endpoint(self.s3.url, account)

    def trust(self, site):
        """Names the CA of the host `site` for all later commands, as larder-offsite(7) says."""
        self.env["SSL_CERT_FILE"] = site.ca

    def define_remote(self, name, s3):
        access_key, secret_key = s3.account
        self.run("rclone", "config", "create", name, "s3", "provider=Other", f"endpoint={s3.url}",
                 f"access_key_id={access_key}", f"secret_access_key={secret_key}")

    def define_vault(self, site):
        """Defines the remote `vault:`, which encrypts into the bucket `copy` of the host `site`."""
        self.trust(site)
        self.define_remote("far-site", site.s3)
        self.run("rclone", "config", "create", "vault", "crypt", "remote=far-site:copy", "password=phrase",
                 "--obscure")


class DrillSteps:
    """The test case supplies copy_again(), and a directory `safe` that all hosts share."""

    def stock(self, store, stored_kinds):
        """Fills a store with access keys, objects and bucket settings, and exports the access keys."""
        s3 = store.s3
        self.app = store.add_key("app")
        self.guest = store.add_key("guest", "--bucket", "site")
        self.reader = store.add_key("reader", "--policy", "readonly")

        self.samples = kinds.samples_of(stored_kinds)
        kinds.create_buckets(s3)
        for sample in self.samples:
            sample.store(s3)

        # The quota and the demand for SSE-C would refuse these objects.
        self.plain = ["/sealed/older", "/site/private/x", *("/site/" + name for name in ODD_NAMES)]
        for key in self.plain:
            succeeded(s3.put("/" + key.split("/")[1]))
            succeeded(s3.put(key, key.encode()))
        for bucket, settings in SETTINGS.items():
            configure(s3, bucket, settings)
        succeeded(s3.put("/sealed/secret", b"secret", sse_c_headers()))
        succeeded(s3.put("/empty", None, {"x-amz-grant-read": "id=guest"}, acl=""))
        store.larder("put", "Native_Name/x", "-", data="/Native_Name/x")
        self.plain.append("/Native_Name/x")

        self.settings = self.settings_of(store)
        store.larder("key", "export", self.safe / "keys")

    def settings_of(self, store):
        names = {name for settings in SETTINGS.values() for name in settings}
        responses = {(bucket, name): store.s3.get("/" + bucket, **{name: ""})
                     for bucket in [*SETTINGS, "versioned", "unversioned"] for name in names}
        return {key: response.body for key, response in responses.items() if response.status != 404}

    def check_next_copy(self, store, host, target, unit):
        """Checks that a new object reaches the target once the host's unit has run again."""
        key = "/Native_Name/late"
        succeeded(store.s3.put(key, key.encode()))
        self.plain.append(key)

        self.copy_again(host, unit)
        plan = "offsite", "restore", "Native_Name", "--from", target, "--to", "unused", "--dry-run"
        wait_for("the new object is copied", lambda: "write 2 objects" in host.larder(*plan), every=1)

    def recover(self, store, restore):
        """Runs the two command lines, while clients keep asking for what they were refused before."""
        probes = [(store.s3_as(self.app), "/site/private/x"), (store.s3_as(None), "/sealed/older"),
                  (store.s3_as(self.guest), "/sealed/older")]
        statuses, has_ended = set(), threading.Event()

        def probe():
            while not has_ended.wait(0.1):
                statuses.update(s3.get(key).status for s3, key in probes)

        prober = threading.Thread(target=probe)
        prober.start()
        try:
            output = restore()
            store.larder("key", "import", self.safe / "keys")
        finally:
            has_ended.set()
            prober.join()

        self.assertEqual({s3.get(key).status for s3, key in probes}, {403})
        self.assertNotIn(200, statuses)
        self.assertIn("Restored and verified", output)
        self.check_objects(store.s3)
        self.assertEqual(self.settings_of(store), self.settings)
        succeeded(store.s3_as(self.guest).get("/empty"))
        succeeded(store.s3_as(self.app).put("/unversioned/new", b"new"))
        succeeded(store.s3_as(self.reader).get("/unversioned/new"))
        self.assertEqual(store.s3_as(self.reader).delete("/unversioned/new").status, 403)

    def check_objects(self, s3):
        for key in self.plain:
            self.assertEqual(succeeded(s3.get(key)).body, key.encode())
        encrypted = succeeded(s3.get("/sealed/secret", sse_c_headers()))
        self.assertEqual(encrypted.headers[kinds.MODE], "GOVERNANCE")

        for sample in self.samples:
            kind = sample.kind
            if kind.then is kinds.overwrite:
                self.assertEqual(s3.get(sample.key).body, b"a newer version")
            elif kind.then is kinds.delete or not kind.is_finished:
                self.assertEqual(s3.get(sample.key).status, 404, sample.label)
            else:
                response = succeeded(s3.get(sample.key, sample.client_key))
                self.assertTrue(response.body == sample.content, sample.label)
                for name, value in kind.headers.items():
                    if re.match("content-|cache-|expires|x-amz-meta-", name):
                        self.assertEqual(response.headers.get(name), value, f"{sample.label}: {name}")


class Drill(DrillSteps):
    """The test case also supplies new_host()."""

    KINDS = kinds.KINDS

    def test_a_directory(self):
        target = self.safe / "copy"
        store = self.new_host().start_store()
        store.run("mkdir", target)
        self.stock(store, self.KINDS)
        store.larder("offsite", "setup", target, "--nightly")
        self.check_next_copy(store, store, f"{target}/", "larder-offsite-nightly.timer")
        store.destroy()

        new = self.new_host().start_store()
        self.recover(new, lambda: new.larder("offsite", "restore", "--from", target, "--yes"))

        new.larder("offsite", "setup", target, "--take-over", "--nightly")
        for key, content in ("unversioned/new", "new"), ("sealed/older", "/sealed/older"):
            new.larder("offsite", "restore", key, "--to", self.safe / "files")
            self.assertEqual(new.run("cat", self.safe / "files" / key), content)

    def test_a_second_store_through_crypt(self):
        store, site, backup = self.new_host().start_store(), self.new_host().start_store(), self.new_host()
        configure(site.s3, "copy", {"versioning": VERSIONING})
        self.stock(store, self.KINDS)
        backup.define_vault(site)
        backup.larder("offsite", "setup", "vault:", data=store.token())
        self.check_next_copy(store, backup, "vault:", "larder-offsite.service")
        store.destroy()
        backup.destroy()

        new, spare = self.new_host().start_store(), self.new_host()
        spare.define_vault(site)
        self.recover(new, lambda: spare.larder("offsite", "restore", "--from", "vault:", "--yes",
                                               data=new.token("--restore")))
