"""Access keys with named policies, and service accounts: on every path, and with an earlier release."""
import hmac
import json
import os
import subprocess

from access import Secret, basic, file_with
from console import Console
from console_user import User, text_of
from harness import BIN, SLOW, build_release, curl, fetch, free_port, from_release
from masters import MastersTest
from s3 import S3Test, b64, delete_document, endpoint_of, texts, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters
from sessions import Session, policy, statement
from shards import ShardsTest
from supervised import ServerTest

ARN, SECRET = "arn:aws:s3:::", "the-secret-of-all"
HOME = policy(statement("s3:*", ARN + "home/${aws:username}/*"),
              statement("s3:ListBucket", ARN + "home",
                        Condition={"StringLike": {"s3:prefix": "${aws:username}/*"}}))
HIDDEN = policy(statement("s3:*", ARN + "home/*/hidden/*", "Deny"))


def post_form(s3, user, name):
    rules = b64(json.dumps({"expiration": "2100-01-01T00:00:00Z",
                            "conditions": [{"bucket": "home"}, {"key": name}]}).encode())
    fields = {"key": name, "AWSAccessKeyId": user, "policy": rules,
              "signature": b64(hmac.digest(SECRET.encode(), rules.encode(), "sha1"))}
    words = [word for field in fields.items() for word in ("--form-string", "=".join(field))]
    return curl(*words, "-F", "file=@-", f"http://{s3.host}/home", data=b"value")


class PolicyTest:
    def options(self):
        secret = Secret().options
        file = file_with("%s %s keys\nanonymous - read /public/\n" % ROOT)
        return {"volumes": 1, "master_options": ["--credentials", file, *secret], "volume_options": secret}

    def larder(self, *args, text="", status=0, programs=BIN, user=ROOT):
        done = subprocess.run([programs + "/larder", *args, "-m", self.master.url], capture_output=True,
                              input=text, text=True, timeout=120 * SLOW,
                              env={**os.environ, "LARDER_ACCESS_KEY": user[0], "LARDER_SECRET_KEY": user[1]})
        self.assertEqual(done.returncode, status, done)
        return done.stderr if status else done.stdout

    def key(self, *args, **options):
        return self.larder("key", *args, **options)

    def add(self, name, *options):
        self.key("add", name, "--import-secret", "-", *options, text=SECRET)
        return endpoint_of(self.master, account=(name, SECRET))

    def post(self, status=200, /, **request):
        return self.expect(fetch("POST", self.master.url + "/admin/accounts", json.dumps(request).encode(),
                                 basic(":".join(ROOT))), status)

    def native(self, user, method, path):
        body = None if method != "PUT" else b"" if "?from=" in path else b"value"
        return fetch(method, self.master.url + path, body, basic(f"{user}:{SECRET}"))

    def furnish(self, master):
        self.master, self.root = master, endpoint_of(master, account=ROOT)
        for bucket in ("/home", "/public"):
            self.expect(self.root.put(bucket), 200)
        for path in ("/home/ann/a", "/home/ann/hidden/a", "/home/bob/a", "/public/a"):
            self.expect(self.root.put(path, b"value"), 200)
        self.key("policy", "set", "home", "-", text=HOME)
        self.key("policy", "set", "hidden", "-", text=HIDDEN)
        self.ann = self.add("ann", "--policy", "home,hidden")

    def check_everywhere(self, masters):
        self.add("job", "--parent", "ann")
        for document, status in ((HOME, 200), (HIDDEN, 403)):
            self.key("policy", "set", "home", "-", text=document)
            for master in masters:
                job = endpoint_of(master, account=("job", SECRET))
                self.assertEqual(self.native("job", "GET", "/home/ann/?list").status, status)
                for n in range(4):
                    self.expect(self.native("job", "PUT", f"/home/ann/{master.name}{n}"),
                                *((201, 307) if status == 200 else (403,)))
                    self.expect(job.put(f"/home/ann/{n}", b"value"), status)
                    self.expect(job.get(f"/home/ann/{n}"), status)
                    self.expect(job.put(f"/home/bob/{n}", b"value"), 403)


class OneMaster(PolicyTest, S3Test):
    def secured(self):
        options = self.options()
        c = self.new_cluster(**with_endpoint(*options.pop("master_options"), **options))
        self.furnish(c.master)
        return c

    def test_every_path_asks_the_policies(self):
        self.secured()
        ann, everything = self.ann, statement("s3:*", "*")
        self.expect(self.root.put("/home", policy({**everything, "Principal": "*"}).encode(), policy=""), 204)
        sessions = Session.of(ann), Session.of(ann, Policy=policy(everything))
        for n, folder in enumerate(("/home/ann/", "/home/ann/hidden/", "/home/bob/")):
            responses = [
                ann.get(folder + "a"), ann.get(folder + "a", expires=60), ann.put(folder + "b", b"value"),
                ann.put("/home/ann/copy", b"", {"x-amz-copy-source": folder + "a"}),
                ann.post(folder + "c", uploads=""), post_form(ann, "ann", folder[len("/home/"):] + "d"),
                *(session.get(folder + "a") for session in sessions), self.native("ann", "GET", folder + "a"),
                self.native("ann", "PUT", f"/home/ann/copy{n}?from={folder}a"),
                self.native("ann", "PUT", folder + "e"), self.native("ann", "DELETE", folder + "e"),
                self.native("ann", "GET", f"/admin/buckets{folder}a?tagging")]
            for response in responses:
                self.expect(response, *((403,) if n else (200, 201, 204, 302)))
        deleted = ann.post("/home", delete_document(["ann/b", "bob/a"]), delete="")
        self.assertEqual(texts(deleted, "Error/Key"), ["bob/a"])
        self.ok(ann.get("/home", prefix="ann/"))
        self.assertIn("copy", self.larder("ls", "/home/ann/", user=("ann", SECRET)))
        for path in ("/", "/home", "/public/a"):
            self.expect(ann.get(path), 403)
        for path in ("/home/?list", "/home/?watch", "/home/bob/a?record", "/home/ann?list"):
            self.expect(self.native("ann", "GET", path), 403)
        self.expect(self.add("*", "--policy", "home").get("/home/ann/a"), 403)
        self.expect(self.add("new", "--policy", "none").get("/home/ann/a"), 403)

        full = self.add("full", "--policy", "consoleAdmin")
        self.ok(full.put("/third"))
        for path in ("/admin/status", "/admin/metrics", "/admin/accounts", "/home?list", "/?watch", "/home"):
            self.expect(self.native("full", "GET", path), 403)
        job = self.add("job", "--parent", "full")
        for name, status in (("full", 403), ("job", 200)):
            denial = statement("s3:GetObject", "*", "Deny", Principal={"AWS": name})
            self.expect(full.put("/home", policy(denial).encode(), policy=""), 204)
            self.expect(full.get("/home/ann/a"), status)
            self.expect(job.get("/home/ann/a"), 403)
        self.add("writer", "--policy", "writeonly")
        for user, path, status in (("writer", "/fourth/a", 403), ("writer", "/third/a", 201),
                                   ("full", "/fourth/a", 201), ("writer", "/fourth/b", 201)):
            self.expect(self.native(user, "PUT", path), status)
        self.assertIn(b'"write":false', self.native("ann", "GET", "/admin/account?prefix=%00home/").body)

    def test_the_two_dialects(self):
        self.secured()
        document = policy(statement(["s3:ListBucket", "s3:GetObject", "s3:PutObject"], ARN + "home/*"),
                          {"Effect": "Allow", "Action": "admin:*"})

        # The same document allows more in MinIO's dialect than in larder's.
        for dialect, status in (({"dialect": "minio"}, 200), ({}, 403)):
            stored = self.post(action="update", policy="home", document=document, **dialect)
            self.key("policy", "set", "home", "-", text=document)  # An edit keeps the dialect.
            self.assertEqual(json.loads(stored.body)["ignored"], "admin:*")
            for response in (self.ann.get("/"), self.ann.get("/home"), self.ann.get("/home", versions=""),
                             self.ann.get("/home/bob/a", versionId="null"),
                             self.ann.put("/home/tagged", b"value", {"x-amz-tagging": "a=b"}),
                             self.ann.put("/home/copy", b"", {"x-amz-copy-source": "/home/tagged"})):
                self.expect(response, status)

        # s3:ListAllMyBuckets shows every bucket.
        self.key("policy", "set", "home", "-", text=policy(statement("s3:ListAllMyBuckets", ARN + "*")))
        self.assertEqual(texts(self.ann.get("/"), "Buckets/Bucket/Name"), ["home", "public"])

        # An invalid document is refused both by a check and by an update.
        self.post(action="check", document=document)
        for bad in ("", "{", policy(statement("s3:GetObjekt", "*")), HOME.ljust(20481),
                    policy(statement("s3:*", ARN + "${ldap:user}/*", "Deny"))):
            self.post(400, action="check", document=bad, dialect="minio")
            self.post(400, action="update", policy="home", document=bad)

    def test_service_accounts(self):
        self.secured()
        job, rooted = self.add("job", "--parent", "ann"), self.add("rooted", "--parent", ROOT[0])

        # A service account has at most its parent's permissions, is no admin, and can be limited further.
        self.expect(self.native("rooted", "GET", "/admin/accounts"), 403)
        for name, user in (("job", job), ("rooted", rooted)):
            self.ok(user.put("/home/ann/b", b"value"))
            self.post(action="update", access_key=name, document=policy(statement("s3:GetObject", "*")))
            self.expect(user.put("/home/ann/b", b"value"), 403)
            self.expect(user.get("/home/bob/a"), 403 if user is job else 200)
            self.expect(self.native(name, "GET", "/admin/status"), 403)

        # The account and its sessions follow every change to the parent.
        session = Session.of(job)
        self.expect(session.put("/home/ann/b", b"value"), 403)
        for member, off, on in (("status", "disabled", "enabled"), ("expires", "2001-01-01", "never"),
                                ("policies", [], ["home"])):
            for value, statuses in ((off, (400, 403)), (on, (200,))):
                self.post(action="update", access_key="ann", **{member: value})
                for user in (self.ann, job, session):
                    self.expect(user.get("/home/ann/a"), *statuses)

        # It cannot be a parent, change its parent, or get permissions of its own.
        self.post(412, action="add", access_key="nested", parent="job")
        self.post(412, action="update", access_key="job", parent=ROOT[0])
        self.post(412, action="update", access_key="job", permissions=["admin"], prefixes=["/"])

        # It does not return when a new access key gets its parent's name.
        self.key("remove", "ann")
        self.add("ann", "--policy", "home")
        self.expect(job.get("/home/ann/a"), 403)

    def test_the_command(self):
        self.secured()
        self.assertEqual(json.loads(self.key("policy", "show", "home")), json.loads(HOME))
        self.assertRegex(self.key("policy", "list"), "hidden +larder\nreadwrite +built in")
        self.assertRegex(self.key("list"), r"ann +policy +\(policies: home,hidden\)")

        # Mistakes are explained.
        for command, status, message in (("policy remove home", 1, "'ann' has the policy"),
                                         ("policy remove readonly", 1, "built in"),
                                         ("add bob --policy hom", 1, "no policy 'hom'"),
                                         ("add bob --policy home --bucket b", 2, "either"),
                                         ("add ann --update --permissions read", 1, "give both")):
            self.assertIn(message, self.key(*command.split(), status=status))

        # A rotation keeps the policies, and plain permissions replace them.
        self.assertEqual(json.loads(self.key("add", "ann", "--rotate", "--json"))["policies"],
                         ["home", "hidden"])
        self.ok(self.add("ann", "--update", "--permissions", "read", "--bucket", "home").get("/home/bob/a"))
        self.key("policy", "remove", "home")

        # Adding a policy again succeeds only with an equivalent document.
        for document, status in ((HOME, 200), (HOME + " ", 200), (HIDDEN, 412)):
            self.post(status, action="add", policy="home", document=document, force=True)

    def test_the_console(self):
        with Console(self.secured(), "--login") as console:
            admin, ann = User(console, *ROOT), User(console, "ann", SECRET)

            # A user sees and changes only what the policies allow.
            self.assertIn("home/ann/", text_of(ann.get("/keys")))
            self.assertIn("hidden/", text_of(ann.get("/keys?prefix=/home/ann/")))
            self.assertLess(ann.upload("/home/ann/new", b"value").status, 300)
            self.assertIn("denied access", text_of(ann.get("/download?key=/home/ann/hidden/a")))
            for response in (ann.upload("/home/bob/b", b"value"),
                             ann.post("/policy?replace", name="hidden", document=HOME)):
                self.expect(response, 403)

            # An administrator sees a user's policies, and can add a policy, but not overwrite it by accident.
            self.assertIn("policies: home,hidden", text_of(admin.get("/access-keys")))
            for ticked in (b"value='home' checked", b"value='hidden' checked"):
                self.assertIn(ticked, admin.get("/access-keys?edit=ann").body)
            document = policy(statement("s3:GetObject", ARN + "home/bob/*")).rjust(9000)
            for status in (303, 409):
                self.expect(admin.post("/policy", name="bob", document=document), status)
            self.assertIn("home/bob/*", text_of(admin.get("/policy?name=bob")))

            # Edits of an access key take effect at once.
            for policies, state, status in (("home, bob", "enabled", 200), ("bob", "disabled", 403),
                                            ("", "enabled", 403)):
                self.expect(admin.post("/edit-access-key", name="ann", policies=policies, status=state), 303)
                self.expect(self.ann.get("/home/bob/a"), status)

            # A policy can be removed, and a new access key can have policies.
            self.expect(admin.post("/policy?remove", name="bob"), 303)
            self.ok(admin.post("/add-access-key", name="eve", permissions="read,write", policies="home"))
            self.assertRegex(self.key("list"), r"eve .*policies: home\)")

    def test_an_earlier_release_refuses_and_preserves_the_keys(self):
        earlier = build_release("48906a19")
        c = self.secured()
        job, plain = self.add("job", "--parent", "ann", "--expires", "2999-01-01"), self.add("plain")
        refused = self.ann, job, Session.of(self.ann), self.add("off", "--status", "disabled")
        before = self.key("list", "--json"), self.key("policy", "list", "--json")
        self.assertIn("ann", self.key("list", programs=earlier))

        def restart(programs):
            c.master.stop()
            c.master.argv = from_release(programs, c.master.argv)
            c.start_master()

        restart(earlier)
        self.add("ann", "--update")
        self.add("later")
        self.key("remove", "later")
        self.ok(plain.get("/public/a"))
        for user in refused:
            self.expect(user.get("/public/a"), 400, 403)
        self.assertIn("upgrade all masters", self.key("add", "bob", "--policy", "home", status=1))
        restart(BIN)
        self.assertEqual((self.key("list", "--json"), self.key("policy", "list", "--json")), before)
        self.ok(job.get("/home/ann/a"))


class Mirror(ServerTest):
    def test_policies_pass_through_the_mirror(self):
        store = self.local_machine()
        (store / "secret").write_text("a cluster secret that is long enough\n")
        (store / "home.json").write_text(HOME)
        store.start("a", "--secret", "secret")
        mirror = store.home / "security/credentials"
        store.until("the mirror has a revision", lambda: "#revision=" in mirror.read_text())
        store.larder("key", "policy", "set", "home", str(store / "home.json"))
        store.larder("key", "add", "ann", "--policy", "home")
        store.larder("key", "add", "job", "--parent", "ann")
        store.until("the mirror has the keys", lambda: "\njob " in mirror.read_text())

        # This release refuses to remove a parent from the file.
        refused = subprocess.run([BIN + "/larder", "key", "remove", "ann", "--file", mirror],
                                 capture_output=True, timeout=60 * SLOW)
        self.assertIn(b"remove the service account first", refused.stderr)

        # An earlier release does remove it, and the store then removes the service account too.
        for programs, *args in ((BIN, "add", "bob", "--policy", "home"),
                                (build_release("48906a19"), "remove", "ann")):
            subprocess.run([programs + "/larder", "key", *args, "--file", mirror], check=True,
                           capture_output=True, timeout=60 * SLOW)
        store.until("the service account follows its parent", lambda: "\njob " not in mirror.read_text())
        listed = json.loads(store.larder("key", "list", "--json"))
        self.assertEqual({key["access_key"]: key.get("policies") for key in listed},
                         {"admin": None, "bob": ["home"]})
        self.assertEqual(list(mirror.parent.glob("*.refused-*")), [])


class SeveralMasters(PolicyTest, MastersTest):
    cluster_class = S3Masters

    def test_a_follower_has_the_policies(self):
        c = self.new_masters(masters=2, etcds=1, **self.options())
        self.furnish(c.leader_and_follower(ROOT)[1])
        self.check_everywhere(c.masters)


class SeveralShards(PolicyTest, ShardsTest):
    def test_every_shard_has_the_policies(self):
        store = self.new_store(Guarded, **self.options())
        self.furnish(store.join([*store.master_options, "--s3", str(free_port())]))
        self.check_everywhere([self.master])
        self.master = store.master
        self.expect(self.native("job", "GET", "/home/ann/?list"), 403)
