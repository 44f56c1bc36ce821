"""Access keys with named policies, and service accounts: on every path, and with an earlier release.

furnish() creates the user "ann", whose policies allow her folder /home/ann/, except for hidden/ in it. A
service account is an access key that has the permissions of its --parent. Session.of() returns a temporary
access key. All users have the secret key SECRET.
"""
import hmac
import json

from access import Secret, basic, file_with
from command_runner import run_larder
from console import Console
from console_user import User, text_of
from harness import BIN, build_release, curl, fetch, free_port, from_release
from masters import MastersTest
from s3 import S3Test, b64, delete_document, endpoint_of, texts, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters
from sessions import Session, policy, statement
from shards import ShardsTest
from supervised import ServerTest
from waiting import wait_for

ARN, SECRET = "arn:aws:s3:::", "the-secret-of-all"
BEFORE_POLICIES = "48906a19"  # This commit has no named policies.
OVERSIZED = 20481  # A policy may have 20 KiB.
HOME = policy(statement("s3:*", ARN + "home/${aws:username}/*"),
              statement("s3:ListBucket", ARN + "home",
                        Condition={"StringLike": {"s3:prefix": "${aws:username}/*"}}))
HIDDEN = policy(statement("s3:*", ARN + "home/*/hidden/*", "Deny"))


def post_form(s3, user, name):
    """Uploads `name` to the bucket "home" with a signed HTML form."""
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

    def run_as(self, user, *args, **options):
        """Runs `larder` at `self.master`, with that user's access key."""
        variables = {"LARDER_ACCESS_KEY": user[0], "LARDER_SECRET_KEY": user[1]}
        return run_larder(*args, "-m", self.master.url, variables=variables, **options)

    def run_key(self, *args, **options):
        return self.run_as(ROOT, "key", *args, **options)

    def add_user(self, name, *options):
        self.run_key("add", name, "--import-secret", "-", *options, data=SECRET)
        return endpoint_of(self.master, account=(name, SECRET))

    def post_accounts(self, status=200, /, **request):
        return self.expect(fetch("POST", self.master.url + "/admin/accounts", json.dumps(request).encode(),
                                 basic(":".join(ROOT))), status)

    def native(self, user, method, path):
        """Sends a request to larder's own API instead of S3. A PUT with ?from= copies an object."""
        body = None if method != "PUT" else b"" if "?from=" in path else b"value"
        return fetch(method, self.master.url + path, body, basic(f"{user}:{SECRET}"))

    def furnish(self, master):
        self.master, self.root = master, endpoint_of(master, account=ROOT)
        for bucket in ("/home", "/public"):
            self.expect(self.root.put(bucket), 200)
        for path in ("/home/ann/a", "/home/ann/hidden/a", "/home/bob/a", "/public/a"):
            self.expect(self.root.put(path, b"value"), 200)
        self.run_key("policy", "set", "home", "-", data=HOME)
        self.run_key("policy", "set", "hidden", "-", data=HIDDEN)
        self.ann = self.add_user("ann", "--policy", "home,hidden")

    def check_everywhere(self, masters):
        """Checks that each master obeys an edit of the policy "home", which first allows ann's folder, and
        then allows nothing. A master may redirect a native PUT to the master that is responsible."""
        self.add_user("job", "--parent", "ann")
        for document, status in ((HOME, 200), (HIDDEN, 403)):
            self.run_key("policy", "set", "home", "-", data=document)
            for master in masters:
                job = endpoint_of(master, account=("job", SECRET))
                self.assertEqual(self.native("job", "GET", "/home/ann/?list").status, status)
                for number in range(4):
                    self.expect(self.native("job", "PUT", f"/home/ann/{master.name}{number}"),
                                *((201, 307) if status == 200 else (403,)))
                    self.expect(job.put(f"/home/ann/{number}", b"value"), status)
                    self.expect(job.get(f"/home/ann/{number}"), status)
                    self.expect(job.put(f"/home/bob/{number}", b"value"), 403)


class OneMaster(PolicyTest, S3Test):
    def start_store(self):
        options = self.options()
        cluster = self.new_cluster(**with_endpoint(*options.pop("master_options"), **options))
        self.furnish(cluster.master)
        return cluster

    def test_every_path_asks_the_policies(self):
        self.start_store()
        ann, everything = self.ann, statement("s3:*", "*")
        self.expect(self.root.put("/home", policy({**everything, "Principal": "*"}).encode(), policy=""), 204)
        sessions = Session.of(ann), Session.of(ann, Policy=policy(everything))

        # Only the first folder is allowed, although the bucket's policy allows everything.
        for number, folder in enumerate(("/home/ann/", "/home/ann/hidden/", "/home/bob/")):
            responses = [
                ann.get(folder + "a"), ann.get(folder + "a", expires=60), ann.put(folder + "b", b"value"),
                ann.put("/home/ann/copy", b"", {"x-amz-copy-source": folder + "a"}),
                ann.post(folder + "c", uploads=""), post_form(ann, "ann", folder[len("/home/"):] + "d"),
                *(session.get(folder + "a") for session in sessions), self.native("ann", "GET", folder + "a"),
                self.native("ann", "PUT", f"/home/ann/copy{number}?from={folder}a"),
                self.native("ann", "PUT", folder + "e"), self.native("ann", "DELETE", folder + "e"),
                self.native("ann", "GET", f"/admin/buckets{folder}a?tagging")]
            for response in responses:
                self.expect(response, *((403,) if number else (200, 201, 204, 302)))

        # Batches and listings obey the policies too, and public access adds nothing.
        deleted = ann.post("/home", delete_document(["ann/b", "bob/a"]), delete="")
        self.assertEqual(texts(deleted, "Error/Key"), ["bob/a"])
        self.ok(ann.get("/home", prefix="ann/"))
        self.assertIn("copy", self.run_as(("ann", SECRET), "ls", "/home/ann/").stdout)
        for path in ("/", "/home", "/public/a"):
            self.expect(ann.get(path), 403)
        for path in ("/home/?list", "/home/?watch", "/home/bob/a?record", "/home/ann?list"):
            self.expect(self.native("ann", "GET", path), 403)
        # A user named "*" does not turn ${aws:username} into a wildcard.
        self.expect(self.add_user("*", "--policy", "home").get("/home/ann/a"), 403)
        self.expect(self.add_user("new", "--policy", "none").get("/home/ann/a"), 403)

        # Even consoleAdmin allows no administration, and nothing that spans buckets.
        full = self.add_user("full", "--policy", "consoleAdmin")
        self.ok(full.put("/third"))
        for path in ("/admin/status", "/admin/metrics", "/admin/accounts", "/home?list", "/?watch", "/home"):
            self.expect(self.native("full", "GET", path), 403)

        # A bucket's Deny for a user also covers the user's service account, but not the reverse.
        job = self.add_user("job", "--parent", "full")
        for name, status in (("full", 403), ("job", 200)):
            denial = statement("s3:GetObject", "*", "Deny", Principal={"AWS": name})
            self.expect(full.put("/home", policy(denial).encode(), policy=""), 204)
            self.expect(full.get("/home/ann/a"), status)
            self.expect(job.get("/home/ann/a"), 403)

        # A native PUT creates a bucket only for a user who may create buckets.
        self.add_user("writer", "--policy", "writeonly")
        for user, path, status in (("writer", "/fourth/a", 403), ("writer", "/third/a", 201),
                                   ("full", "/fourth/a", 201), ("writer", "/fourth/b", 201)):
            self.expect(self.native(user, "PUT", path), status)

        # A prefix with a NUL byte is not reported as writable.
        self.assertIn(b'"write":false', self.native("ann", "GET", "/admin/account?prefix=%00home/").body)

    def test_the_two_dialects(self):
        """A policy's dialect says whether it has MinIO's meaning, or AWS's meaning, which is larder's
        default."""
        self.start_store()
        document = policy(statement(["s3:ListBucket", "s3:GetObject", "s3:PutObject"], ARN + "home/*"),
                          {"Effect": "Allow", "Action": "admin:*"})

        # The same document allows more in MinIO's dialect than in larder's.
        for dialect, status in (({"dialect": "minio"}, 200), ({}, 403)):
            stored = self.post_accounts(action="update", policy="home", document=document, **dialect)
            self.run_key("policy", "set", "home", "-", data=document)  # An edit keeps the dialect.
            self.assertEqual(json.loads(stored.body)["ignored"], "admin:*")
            for response in (self.ann.get("/"), self.ann.get("/home"), self.ann.get("/home", versions=""),
                             self.ann.get("/home/bob/a", versionId="null"),
                             self.ann.put("/home/tagged", b"value", {"x-amz-tagging": "a=b"}),
                             self.ann.put("/home/copy", b"", {"x-amz-copy-source": "/home/tagged"})):
                self.expect(response, status)

        # s3:ListAllMyBuckets shows every bucket.
        self.run_key("policy", "set", "home", "-", data=policy(statement("s3:ListAllMyBuckets", ARN + "*")))
        self.assertEqual(texts(self.ann.get("/"), "Buckets/Bucket/Name"), ["home", "public"])

        # An invalid document is refused both by a check and by an update.
        self.post_accounts(action="check", document=document)
        for bad in ("", "{", policy(statement("s3:GetObjekt", "*")), HOME.ljust(OVERSIZED),
                    policy(statement("s3:*", ARN + "${ldap:user}/*", "Deny"))):
            self.post_accounts(400, action="check", document=bad, dialect="minio")
            self.post_accounts(400, action="update", policy="home", document=bad)

    def test_service_accounts(self):
        self.start_store()
        job, rooted = self.add_user("job", "--parent", "ann"), self.add_user("rooted", "--parent", ROOT[0])

        # A service account has at most its parent's permissions, is no admin, and can be limited further.
        self.expect(self.native("rooted", "GET", "/admin/accounts"), 403)
        for name, user in (("job", job), ("rooted", rooted)):
            self.ok(user.put("/home/ann/b", b"value"))
            self.post_accounts(action="update", access_key=name,
                               document=policy(statement("s3:GetObject", "*")))
            self.expect(user.put("/home/ann/b", b"value"), 403)
            self.expect(user.get("/home/bob/a"), 403 if user is job else 200)
            self.expect(self.native(name, "GET", "/admin/status"), 403)

        # The account and its sessions follow every change to the parent.
        session = Session.of(job)
        self.expect(session.put("/home/ann/b", b"value"), 403)
        for member, off, on in (("status", "disabled", "enabled"), ("expires", "2001-01-01", "never"),
                                ("policies", [], ["home"])):
            for value, statuses in ((off, (400, 403)), (on, (200,))):
                self.post_accounts(action="update", access_key="ann", **{member: value})
                for user in (self.ann, job, session):
                    self.expect(user.get("/home/ann/a"), *statuses)

        # It cannot be a parent, change its parent, or get permissions of its own.
        self.post_accounts(412, action="add", access_key="nested", parent="job")
        self.post_accounts(412, action="update", access_key="job", parent=ROOT[0])
        self.post_accounts(412, action="update", access_key="job", permissions=["admin"], prefixes=["/"])

        # It does not return when a new access key gets its parent's name.
        self.run_key("remove", "ann")
        self.add_user("ann", "--policy", "home")
        self.expect(job.get("/home/ann/a"), 403)

    def test_the_command(self):
        self.start_store()
        self.assertEqual(self.run_key("policy", "show", "home").json(), json.loads(HOME))
        self.assertRegex(self.run_key("policy", "list").stdout, "hidden +larder\nreadwrite +built in")
        self.assertRegex(self.run_key("list").stdout, r"ann +policy +\(policies: home,hidden\)")

        # Mistakes are explained.
        for command, status, message in (("policy remove home", 1, "'ann' has the policy"),
                                         ("policy remove readonly", 1, "built in"),
                                         ("add bob --policy hom", 1, "no policy 'hom'"),
                                         ("add bob --policy home --bucket b", 2, "either"),
                                         ("add ann --update --permissions read", 1, "give both")):
            self.assertIn(message, self.run_key(*command.split(), exit_status=status).stderr)

        # A rotation keeps the policies, and plain permissions replace them.
        self.assertEqual(self.run_key("add", "ann", "--rotate", "--json").json()["policies"],
                         ["home", "hidden"])
        self.ok(self.add_user("ann", "--update", "--permissions", "read", "--bucket",
                              "home").get("/home/bob/a"))
        self.run_key("policy", "remove", "home")

        # Adding a policy again succeeds only with an equivalent document.
        for document, status in ((HOME, 200), (HOME + " ", 200), (HIDDEN, 412)):
            self.post_accounts(status, action="add", policy="home", document=document, force=True)

    def test_the_console(self):
        with Console(self.start_store(), "--login") as console:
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
            self.assertRegex(self.run_key("list").stdout, r"eve .*policies: home\)")

    def test_an_earlier_release_refuses_and_preserves_the_keys(self):
        earlier = build_release(BEFORE_POLICIES)
        cluster = self.start_store()
        job, plain = (self.add_user("job", "--parent", "ann", "--expires", "2999-01-01"),
                      self.add_user("plain"))
        refused = self.ann, job, Session.of(self.ann), self.add_user("off", "--status", "disabled")
        before = self.run_key("list", "--json").stdout, self.run_key("policy", "list", "--json").stdout
        self.assertIn("ann", self.run_key("list", programs=earlier).stdout)

        def restart(programs):
            cluster.master.stop()
            cluster.master.argv = from_release(programs, cluster.master.argv)
            cluster.start_master()

        # The earlier release serves only the plain access key, and its edits keep what it does not know.
        restart(earlier)
        self.add_user("ann", "--update")
        self.add_user("later")
        self.run_key("remove", "later")
        self.ok(plain.get("/public/a"))
        for user in refused:
            self.expect(user.get("/public/a"), 400, 403)
        self.assertIn("upgrade all masters",
                      self.run_key("add", "bob", "--policy", "home", exit_status=1).stderr)

        restart(BIN)
        self.assertEqual((self.run_key("list", "--json").stdout,
                          self.run_key("policy", "list", "--json").stdout), before)
        self.ok(job.get("/home/ann/a"))


class Mirror(ServerTest):
    """The mirror is the credentials file to which `larder server` copies the stored access keys. An edit of
    that file is a request to change them."""

    def test_policies_pass_through_the_mirror(self):
        store = self.local_machine()
        (store / "secret").write_text("a cluster secret that is long enough\n")
        (store / "home.json").write_text(HOME)
        store.start("a", "--secret", "secret")
        mirror = store.home / "security/credentials"
        wait_for("the mirror has a revision", lambda: "#revision=" in mirror.read_text(), ignoring=OSError)
        store.run_larder("key", "policy", "set", "home", str(store / "home.json"))
        store.run_larder("key", "add", "ann", "--policy", "home")
        store.run_larder("key", "add", "job", "--parent", "ann")
        wait_for("the mirror has the keys", lambda: "\njob " in mirror.read_text(), ignoring=OSError)

        # This release refuses to remove a parent from the file.
        refusal = run_larder("key", "remove", "ann", "--file", mirror, exit_status=1)
        self.assertIn("remove the service account first", refusal.stderr)

        # An earlier release does remove it, and the store then removes the service account too.
        run_larder("key", "add", "bob", "--policy", "home", "--file", mirror)
        run_larder("key", "remove", "ann", "--file", mirror, programs=build_release(BEFORE_POLICIES))
        wait_for("the service account follows its parent", lambda: "\njob " not in mirror.read_text(),
                 ignoring=OSError)
        listed = store.run_larder("key", "list", "--json").json()
        self.assertEqual({key["access_key"]: key.get("policies") for key in listed},
                         {"admin": None, "bob": ["home"]})
        # The server would have saved a mirror under such a name if the store had refused a part of it.
        self.assertEqual(list(mirror.parent.glob("*.refused-*")), [])


class SeveralMasters(PolicyTest, MastersTest):
    cluster_class = S3Masters

    def test_a_follower_has_the_policies(self):
        cluster = self.new_masters(masters=2, etcds=1, **self.options())
        self.furnish(cluster.leader_and_follower(ROOT)[1])
        self.check_everywhere(cluster.masters)


class SeveralShards(PolicyTest, ShardsTest):
    def test_every_shard_has_the_policies(self):
        store = self.new_store(Guarded, **self.options())
        self.furnish(store.join([*store.master_options, "--s3", str(free_port())]))
        self.check_everywhere([self.master])

        # The first shard also has the last edit, which left "job" without access.
        self.master = store.master
        self.expect(self.native("job", "GET", "/home/ann/?list"), 403)
