"""Access keys with named policies, and service accounts, on every path.

Each store has the objects /home/ann/a, /home/ann/hidden/a, /home/bob/a and /public/a. It also has the user
"ann" (the S3 client `self.ann`), whose policies "home" and "hidden" allow her folder, except for hidden/ in
it. A service account is an access key that has the permissions of its --parent. Session.of() returns a
temporary access key. All users have the secret key SECRET.
"""
import hmac
import json
import re

from access import Secret, basic, file_with
from command_runner import run_larder
from console import Console
from console_user import User, text_of
from harness import curl, fetch, free_port
from masters import MastersTest
from s3 import S3Test, b64, delete_document, endpoint_of, texts, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters
from sessions import Session, policy, statement
from shards import ShardsTest
from supervised import ServerTest
from waiting import wait_for

ARN = "arn:aws:s3:::"
SECRET = "the-secret-of-all"
MAX_POLICY_SIZE = 20 * 1024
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
    words = []
    for field, value in fields.items():
        words += ["--form-string", f"{field}={value}"]
    return curl(*words, "-F", "file=@-", f"http://{s3.host}/home", data=b"value")


class PolicyTest:
    def options(self):
        secret = Secret().options
        file = file_with("%s %s keys\nanonymous - read /public/\n" % ROOT)
        return {"volumes": 1, "master_options": ["--credentials", file, *secret], "volume_options": secret}

    def run_as(self, user, *args, **options):
        """Runs `larder` at `self.master`, with that user's access key."""
        access_key, secret_key = user
        variables = {"LARDER_ACCESS_KEY": access_key, "LARDER_SECRET_KEY": secret_key}
        return run_larder(*args, "-m", self.master.url, variables=variables, **options)

    def run_key(self, *args, **options):
        return self.run_as(ROOT, "key", *args, **options)

    def add_user(self, name, *options):
        """Runs `larder key add`, and returns an S3 client of that user."""
        self.run_key("add", name, "--import-secret", "-", *options, data=SECRET)
        return endpoint_of(self.master, account=(name, SECRET))

    def post_accounts(self, *, expected=200, **request):
        body = json.dumps(request).encode()
        response = fetch("POST", self.master.url + "/admin/accounts", body, basic(":".join(ROOT)))
        return self.expect(response, expected)

    def native(self, user, method, path):
        """Sends a request to larder's own API instead of S3. A PUT with ?from= copies an object."""
        body = None
        if method == "PUT":
            body = b"" if "?from=" in path else b"value"
        return fetch(method, self.master.url + path, body, basic(f"{user}:{SECRET}"))

    def create_objects_and_ann(self, master):
        """Later commands and requests go to this master."""
        self.master = master
        self.root = endpoint_of(master, account=ROOT)
        for bucket in ("/home", "/public"):
            self.expect(self.root.put(bucket), 200)
        for path in ("/home/ann/a", "/home/ann/hidden/a", "/home/bob/a", "/public/a"):
            self.expect(self.root.put(path, b"value"), 200)
        self.run_key("policy", "set", "home", "-", data=HOME)
        self.run_key("policy", "set", "hidden", "-", data=HIDDEN)
        self.ann = self.add_user("ann", "--policy", "home,hidden")

    def check_masters_obey_a_policy_edit(self, masters):
        """Adds ann's service account "job", and takes its access away by editing the policy "home"."""
        self.add_user("job", "--parent", "ann")

        def check_anns_folder(*, status, native_put_statuses):
            for master in masters:
                job = endpoint_of(master, account=("job", SECRET))
                self.expect(self.native("job", "GET", "/home/ann/?list"), status)
                for number in range(4):
                    native_put = self.native("job", "PUT", f"/home/ann/{master.name}{number}")
                    self.expect(native_put, *native_put_statuses)
                    self.expect(job.put(f"/home/ann/{number}", b"value"), status)
                    self.expect(job.get(f"/home/ann/{number}"), status)
                    self.expect(job.put(f"/home/bob/{number}", b"value"), 403)

        self.run_key("policy", "set", "home", "-", data=HOME)
        check_anns_folder(status=200, native_put_statuses=[201])

        # HIDDEN has only a Deny, so it allows nothing.
        self.run_key("policy", "set", "home", "-", data=HIDDEN)
        check_anns_folder(status=403, native_put_statuses=[403])


class OneMaster(PolicyTest, S3Test):
    def start_store(self):
        options = self.options()
        cluster = self.new_cluster(**with_endpoint(*options.pop("master_options"), **options))
        self.create_objects_and_ann(cluster.master)
        return cluster

    def test_every_path_asks_the_policies(self):
        self.start_store()
        ann = self.ann
        allow_everyone = policy(statement("s3:*", "*", Principal="*"))
        self.expect(self.root.put("/home", allow_everyone.encode(), policy=""), 204)
        session = Session.of(ann)
        session_with_policy = Session.of(ann, Policy=policy(statement("s3:*", "*")))

        def check_every_path(folder, *, copy_to, statuses):
            source = folder + "a"
            responses = {
                "GET": ann.get(source),
                "presigned GET": ann.get(source, expires=60),
                "PUT": ann.put(folder + "b", b"value"),
                "copy": ann.put("/home/ann/copy", b"", {"x-amz-copy-source": source}),
                "multipart upload": ann.post(folder + "c", uploads=""),
                "HTML form": post_form(ann, "ann", folder.removeprefix("/home/") + "d"),
                "session": session.get(source),
                "session with a policy that allows everything": session_with_policy.get(source),
                "native GET": self.native("ann", "GET", source),
                "native copy": self.native("ann", "PUT", f"{copy_to}?from={source}"),
                "native PUT": self.native("ann", "PUT", folder + "e"),
                "native DELETE": self.native("ann", "DELETE", folder + "e"),
                "native tags": self.native("ann", "GET", f"/admin/buckets{source}?tagging"),
            }
            for path, response in responses.items():
                with self.subTest(folder=folder, path=path):
                    self.expect(response, *statuses)

        # Only ann's own folder is allowed, although the bucket's policy allows everything.
        check_every_path("/home/ann/", copy_to="/home/ann/copy0", statuses=[200, 201, 204, 302])
        check_every_path("/home/ann/hidden/", copy_to="/home/ann/copy1", statuses=[403])
        check_every_path("/home/bob/", copy_to="/home/ann/copy2", statuses=[403])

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
        star = self.add_user("*", "--policy", "home")
        self.expect(star.get("/home/ann/a"), 403)

        # A user without policies may do nothing.
        new = self.add_user("new", "--policy", "none")
        self.expect(new.get("/home/ann/a"), 403)

        # Even consoleAdmin allows no administration, and nothing that spans buckets.
        full = self.add_user("full", "--policy", "consoleAdmin")
        self.ok(full.put("/third"))
        for path in ("/admin/status", "/admin/metrics", "/admin/accounts", "/home?list", "/?watch", "/home"):
            self.expect(self.native("full", "GET", path), 403)

        # A bucket's Deny for a user also covers the user's service account, but not the reverse.
        job = self.add_user("job", "--parent", "full")

        def deny_reading_to(name):
            denial = statement("s3:GetObject", "*", "Deny", Principal={"AWS": name})
            self.expect(full.put("/home", policy(denial).encode(), policy=""), 204)

        deny_reading_to("full")
        self.expect(full.get("/home/ann/a"), 403)
        self.expect(job.get("/home/ann/a"), 403)

        deny_reading_to("job")
        self.expect(full.get("/home/ann/a"), 200)
        self.expect(job.get("/home/ann/a"), 403)

        # A native PUT creates a bucket only for a user who may create buckets. /fourth does not exist yet.
        self.add_user("writer", "--policy", "writeonly")
        self.expect(self.native("writer", "PUT", "/fourth/a"), 403)
        self.expect(self.native("writer", "PUT", "/third/a"), 201)
        self.expect(self.native("full", "PUT", "/fourth/a"), 201)
        self.expect(self.native("writer", "PUT", "/fourth/b"), 201)

        # A prefix with a NUL byte is not reported as writable.
        self.assertIn(b'"write":false', self.native("ann", "GET", "/admin/account?prefix=%00home/").body)

    def test_a_document_allows_more_in_minios_dialect_than_in_larders(self):
        """A policy's dialect says whether it has MinIO's meaning, or AWS's meaning, which is larder's
        default."""
        self.start_store()
        document = policy(statement(["s3:ListBucket", "s3:GetObject", "s3:PutObject"], ARN + "home/*"),
                          {"Effect": "Allow", "Action": "admin:*"})

        def store_document(**options):
            stored = self.post_accounts(action="update", policy="home", document=document, **options)
            self.assertEqual(json.loads(stored.body)["ignored"], "admin:*")
            self.run_key("policy", "set", "home", "-", data=document)  # An edit keeps the dialect.

        def expect_requests_beyond_the_named_actions(status):
            self.expect(self.ann.get("/"), status)
            self.expect(self.ann.get("/home"), status)
            self.expect(self.ann.get("/home", versions=""), status)
            self.expect(self.ann.get("/home/bob/a", versionId="null"), status)
            self.expect(self.ann.put("/home/tagged", b"value", {"x-amz-tagging": "a=b"}), status)
            self.expect(self.ann.put("/home/copy", b"", {"x-amz-copy-source": "/home/tagged"}), status)

        self.post_accounts(action="check", document=document)
        store_document(dialect="minio")
        expect_requests_beyond_the_named_actions(200)

        store_document()
        expect_requests_beyond_the_named_actions(403)

    def test_list_all_my_buckets_shows_every_bucket(self):
        self.start_store()

        self.run_key("policy", "set", "home", "-", data=policy(statement("s3:ListAllMyBuckets", ARN + "*")))

        self.assertEqual(texts(self.ann.get("/"), "Buckets/Bucket/Name"), ["home", "public"])

    def test_an_invalid_document_is_refused_by_a_check_and_by_an_update(self):
        self.start_store()
        documents = {
            "empty": "",
            "broken JSON": "{",
            "a misspelled action": policy(statement("s3:GetObjekt", "*")),
            "too large": HOME.ljust(MAX_POLICY_SIZE + 1),
            "a Deny with an unknown variable": policy(statement("s3:*", ARN + "${ldap:user}/*", "Deny")),
        }

        for case, document in documents.items():
            with self.subTest(case):
                self.post_accounts(action="check", document=document, dialect="minio", expected=400)
                self.post_accounts(action="update", policy="home", document=document, expected=400)

    def limit_to_reading(self, service_account):
        self.post_accounts(action="update", access_key=service_account,
                           document=policy(statement("s3:GetObject", "*")))

    def test_a_service_account_of_root_is_no_administrator_and_can_be_limited(self):
        self.start_store()
        rooted = self.add_user("rooted", "--parent", "root")
        self.expect(self.native("rooted", "GET", "/admin/accounts"), 403)
        self.ok(rooted.put("/home/ann/b", b"value"))

        self.limit_to_reading("rooted")

        self.expect(rooted.put("/home/ann/b", b"value"), 403)
        self.ok(rooted.get("/home/bob/a"))
        self.expect(self.native("rooted", "GET", "/admin/status"), 403)

    def test_a_service_accounts_policy_limits_it_but_adds_nothing(self):
        self.start_store()
        job = self.add_user("job", "--parent", "ann")
        self.ok(job.put("/home/ann/b", b"value"))

        self.limit_to_reading("job")

        self.expect(job.put("/home/ann/b", b"value"), 403)
        self.expect(Session.of(job).put("/home/ann/b", b"value"), 403)
        self.expect(job.get("/home/bob/a"), 403)
        self.expect(self.native("job", "GET", "/admin/status"), 403)

    def test_a_service_account_and_its_session_follow_every_change_to_the_parent(self):
        self.start_store()
        job = self.add_user("job", "--parent", "ann")
        self.limit_to_reading("job")
        session = Session.of(job)

        def update_ann(*, reads_get, **change):
            self.post_accounts(action="update", access_key="ann", **change)
            for user in (self.ann, job, session):
                self.expect(user.get("/home/ann/a"), *reads_get)

        update_ann(status="disabled", reads_get=[400, 403])
        update_ann(status="enabled", reads_get=[200])
        update_ann(expires="2001-01-01", reads_get=[400, 403])
        update_ann(expires="never", reads_get=[200])
        update_ann(policies=[], reads_get=[400, 403])
        update_ann(policies=["home"], reads_get=[200])

    def test_a_service_account_gets_no_child_no_other_parent_and_no_permissions(self):
        self.start_store()
        self.add_user("job", "--parent", "ann")

        self.post_accounts(action="add", access_key="nested", parent="job", expected=412)
        self.post_accounts(action="update", access_key="job", parent="root", expected=412)
        self.post_accounts(action="update", access_key="job", permissions=["admin"], prefixes=["/"],
                           expected=412)

    def test_a_service_account_does_not_return_with_a_new_user_of_its_parents_name(self):
        self.start_store()
        job = self.add_user("job", "--parent", "ann")
        self.ok(job.get("/home/ann/a"))

        self.run_key("remove", "ann")
        self.add_user("ann", "--policy", "home")

        self.expect(job.get("/home/ann/a"), 403)

    def test_the_command_shows_and_lists_policies(self):
        self.start_store()

        self.assertEqual(self.run_key("policy", "show", "home").json(), json.loads(HOME))
        self.assertRegex(self.run_key("policy", "list").stdout, "hidden +larder\nreadwrite +built in")
        self.assertRegex(self.run_key("list").stdout, r"ann +policy +\(policies: home,hidden\)")

    def test_the_command_explains_mistakes(self):
        self.start_store()

        def check(command, *, exit_status, says):
            self.assertIn(says, self.run_key(*command.split(), exit_status=exit_status).stderr)

        check("policy remove home", exit_status=1, says="'ann' has the policy")
        check("policy remove readonly", exit_status=1, says="built in")
        check("add bob --policy hom", exit_status=1, says="no policy 'hom'")
        check("add bob --policy home --bucket b", exit_status=2, says="either")
        check("add ann --update --permissions read", exit_status=1, says="give both")

        # Ann still has both policies.
        self.assertRegex(self.run_key("list").stdout, r"ann +policy +\(policies: home,hidden\)")

    def test_a_rotation_keeps_the_policies_and_plain_permissions_replace_them(self):
        self.start_store()

        rotated = self.run_key("add", "ann", "--rotate", "--json").json()
        self.assertEqual(rotated["policies"], ["home", "hidden"])

        ann = self.add_user("ann", "--update", "--permissions", "read", "--bucket", "home")
        self.ok(ann.get("/home/bob/a"))
        self.run_key("policy", "remove", "home")  # This would fail if ann still had the policy.

    def test_a_policy_can_be_added_again_only_with_an_equivalent_document(self):
        self.start_store()
        self.run_key("remove", "ann")
        self.run_key("policy", "remove", "home")
        self.post_accounts(action="add", policy="home", document=HOME, force=True)

        self.post_accounts(action="add", policy="home", document=HOME + " ", force=True)
        self.post_accounts(action="add", policy="home", document=HIDDEN, force=True, expected=412)

    def test_the_console_limits_a_user_to_her_policies(self):
        with Console(self.start_store(), "--login") as console:
            ann = User(console, "ann", SECRET)

            self.assertIn("home/ann/", text_of(ann.get("/keys")))
            self.assertIn("hidden/", text_of(ann.get("/keys?prefix=/home/ann/")))
            self.assertLess(ann.upload("/home/ann/new", b"value").status, 300)
            self.assertIn("denied access", text_of(ann.get("/download?key=/home/ann/hidden/a")))
            self.expect(ann.upload("/home/bob/b", b"value"), 403)
            self.expect(ann.post("/policy?replace", name="hidden", document=HOME), 403)

    def test_an_administrator_manages_policies_in_the_console(self):
        with Console(self.start_store(), "--login") as console:
            admin = User(console, *ROOT)

            # An administrator sees a user's policies, and can add a policy, but not overwrite it by accident.
            self.assertIn("policies: home,hidden", text_of(admin.get("/access-keys")))
            for ticked in (b"value='home' checked", b"value='hidden' checked"):
                self.assertIn(ticked, admin.get("/access-keys?edit=ann").body)
            # The leading spaces make the form large.
            document = policy(statement("s3:GetObject", ARN + "home/bob/*")).rjust(9000)
            self.expect(admin.post("/policy", name="bob", document=document), 303)
            self.expect(admin.post("/policy", name="bob", document=document), 409)
            self.assertIn("home/bob/*", text_of(admin.get("/policy?name=bob")))

            # Edits of an access key take effect at once.
            def edit_ann(*, read_gets, **form):
                self.expect(admin.post("/edit-access-key", name="ann", **form), 303)
                self.expect(self.ann.get("/home/bob/a"), read_gets)

            edit_ann(policies="home, bob", status="enabled", read_gets=200)
            edit_ann(policies="bob", status="disabled", read_gets=403)
            edit_ann(policies="", status="enabled", read_gets=403)

            # A policy can be removed, and a new access key can have policies.
            self.expect(admin.post("/policy?remove&confirmed", name="bob"), 303)
            self.ok(admin.post("/add-access-key", name="eve", permissions="read,write", policies="home"))
            self.assertRegex(self.run_key("list").stdout, r"eve .*policies: home\)")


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

        # The command refuses to remove a parent from the file.
        refusal = run_larder("key", "remove", "ann", "--file", mirror, exit_status=1)
        self.assertIn("remove the service account first", refusal.stderr)

        # An editor does remove it, and the store then removes the service account too.
        run_larder("key", "add", "bob", "--policy", "home", "--file", mirror)
        draft = mirror.with_name("draft")
        draft.touch(0o600)
        draft.write_text(re.sub(r"(?m)^ann .*\n", "", mirror.read_text()))
        draft.rename(mirror)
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
        self.create_objects_and_ann(cluster.only_follower())
        self.check_masters_obey_a_policy_edit(cluster.masters)


class SeveralShards(PolicyTest, ShardsTest):
    def test_every_shard_has_the_policies(self):
        store = self.new_store(Guarded, **self.options())
        self.create_objects_and_ann(store.join([*store.master_options, "--s3", str(free_port())]))
        self.check_masters_obey_a_policy_edit([self.master])

        # The first shard also has the last edit, which left "job" without access.
        self.master = store.master
        self.expect(self.native("job", "GET", "/home/ann/?list"), 403)
