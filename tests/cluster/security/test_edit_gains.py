"""An edit by `larder key`, the console, mc or the file gains only what is listed here. `larder key show` and
the reported gains agree with real requests.

A "use" is a kind of request, such as "list" or "read"; see try_requests(). A gain is a use in a bucket that
the access key may make in some folder after the edit, but could not make there before.
"""
import html.parser
import re
import types
import urllib.parse

import mc_admin
from access import Secret, basic
from console_user import User, text_of
from harness import build_release, fetch
from sessions import policy, statement
from supervised import Endpoint, ServerTest

SECRET, BUCKETS, FOLDERS = "the-secret-of-all", ("photos", "payroll"), ("2030/", "other/")
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
READING, WRITING = "list read read_versions", "write delete destroy_versions"
READONLY = "read read_versions"  # The built-in policy cannot list.


def allow(actions, resource):
    return policy(statement(["s3:" + action for action in actions.split()], "arn:aws:s3:::" + resource,
                            Sid="it's <b>&amp; \u200b+%41"))


POLICIES = {"view": allow("GetObject", "photos/*"),
            "view-2030": allow("GetObject", "photos/2030/*"),
            "view-all": allow("GetObject", "*"),
            "keep": allow("GetObject PutObject DeleteObject", "photos/*"),
            "keep-less": allow("PutObject DeleteObject", "photos/*"),
            "view-and-publish": allow("GetObject PutObjectAcl", "photos/*"),
            "hide": policy(statement("s3:*", "arn:aws:s3:::payroll/*", "Deny"))}

# These commands set up a row. '@' is the name of that row's access key, group and policy.
LIMITED = ["add @ --bucket photos"]
READER = ["add @ --permissions read --prefix s3://photos/2030/"]
MEMBER = ["group add @ --policy view", "add @ --group @"]
DENIED = ["group add @ --policy hide", "add @ --policy view-all --group @"]
VIEWER = ["policy set @ - <view-2030", "add @ --policy @"]
KEEPER = ["policy set @ - <keep", "add @ --policy @"]


class Form(html.parser.HTMLParser):
    """The last form of a page, with the fields that a browser would send."""

    def __init__(self, page):
        super().__init__()
        self.feed(page.body.decode())

    def handle_starttag(self, tag, attrs):
        attrs = dict(attrs)
        if tag == "form":
            self.action, self.fields = attrs["action"], {}
        elif tag == "select":
            self.select = attrs["name"]
        elif tag == "option" and ("selected" in attrs or self.select not in self.fields):
            self.fields[self.select] = [attrs["value"]]
        elif tag == "input" and (attrs.get("type") != "checkbox" or "checked" in attrs):
            self.fields.setdefault(attrs["name"], []).append(attrs["value"])

    def send(self, user, **changes):
        body = urllib.parse.urlencode(self.fields | changes, doseq=True).encode()
        return fetch("POST", user.url + self.action, body, user.cookie)


class GainsTest(ServerTest):
    def setUp(self):
        super().setUp()
        self.name = "ann"
        self.store = self.local_machine(tls=True)
        self.store.start("disk", *Secret().options, "--root-user", "root",
                         env=["LARDER_ROOT_PASSWORD=" + SECRET])
        self.root = self.store.s3()

        for bucket in BUCKETS:
            self.store.run_larder("bucket", bucket, "--create", "--versioning", "on")
        for name in "view", "view-all", "hide":
            self.run_key(f"policy set {name} - <{name}")

    def run_key(self, command, **options):
        """Runs `larder key`. In `command`, '@' stands for `self.name`, and a final '<NAME' sends that entry
        of POLICIES as the input. A new access key gets the secret key SECRET."""
        command, _, document = command.replace("@", self.name).partition(" <")
        if command.startswith("add") and "--update" not in command:
            command += " --import-secret -"
        return self.store.run_larder("key", *command.split(), data=POLICIES.get(document, SECRET), **options)

    def sign_in(self):
        # The harness gives the console the port that is 11 above the store's.
        console = types.SimpleNamespace(url=f"https://{self.store.host}:{self.store.port + 11}")
        return User(console, *self.root.account)

    def try_requests(self):
        """Returns the bucket, use and folder of each request that the access key may send."""
        user, allowed = Endpoint(self.root.url, (self.name, SECRET)), set()
        for bucket in BUCKETS:
            configured = user.put("/" + bucket, VERSIONING, versioning="")
            for folder in FOLDERS:
                path = f"/{bucket}/{folder}object"
                responses = {"list": user.get("/" + bucket, prefix=folder),
                             "write": user.put(path, b"value"),
                             "read": user.get(path),
                             "delete": user.delete(path),
                             "read_versions": user.get(path, versionId="null"),
                             "destroy_versions": user.delete(path, versionId="null"),
                             "configure": configured}
                self.assertLessEqual({response.status for response in responses.values()},
                                     {200, 204, 403, 404})
                allowed |= {(bucket, use, folder)
                            for use, response in responses.items() if response.status != 403}
        return allowed

    def observe(self):
        """Works like try_requests(), and checks that `key show` agrees."""
        shown = {row.pop("bucket"): row for row in self.run_key("show @ --json").json()["buckets"]}
        allowed = self.try_requests()

        for bucket in BUCKETS:
            for use, extent in shown[bucket].items():
                folders = sum((bucket, use, folder) in allowed for folder in FOLDERS)
                self.assertEqual(extent, ("no", "partly", "yes")[folders], (bucket, use))
        return allowed

    def check_table(self, apply, *rows):
        """Each row has the setup, the uses that may be gained in each bucket, and arguments for `apply`."""
        for number, (setup, permitted, *edit) in enumerate(rows):
            with self.subTest(setup=setup, edit=edit):
                self.name = f"row{number}"
                for command in setup:
                    self.run_key(command)
                self.before = self.observe()

                apply(*edit)

                gained = {(bucket, use) for bucket, use, _ in self.observe() - self.before}
                self.assertEqual(gained, {(bucket, use) for bucket, uses in permitted.items()
                                          for use in uses.split()})


class Edits(GainsTest):
    def test_the_command_names_each_gain(self):
        def edit_and_check_report(command, *lines):
            self.assertEqual(re.findall(r"(?m)^  in (.*)", self.run_key(command).output), list(lines))

        # The columns are the setup, the gains, the command, and the lines that it must report.
        self.check_table(
            edit_and_check_report,
            (LIMITED, {"payroll": READONLY}, "add @ --update --policy readonly",
             "ALL buckets: read, read versions"),
            (LIMITED, {}, "add @ --update --permissions read --expires 90d"),
            (LIMITED, {"photos": "configure"}, "add @ --update --permissions admin", "photos: configure"),
            (READER, {"photos": READING}, "add @ --update --prefix s3://photos/other/",
             "photos: list (partly), read (partly), read versions (partly)"),
            (["add @ --policy view --status disabled"], {"photos": "read"}, "add @ --update --status enabled",
             "photos: read"),
            (MEMBER, {"photos": "read_versions", "payroll": READONLY}, "group add @ --policy readonly",
             "ALL buckets: read, read versions"),
            (DENIED, {"payroll": "read"}, "group remove @ @", "payroll: read"),
            (VIEWER, {"photos": "read"}, "policy set @ - <view", "photos: read"),
            (["policy set @ - <view", "add @ --policy @"], {}, "policy set @ - <view-and-publish",
             "photos: other actions"),
            (KEEPER, {}, "policy set @ - <keep-less"),
            # With MinIO's meaning of a policy, s3:DeleteObject also allows destroying a version.
            (KEEPER, {"photos": "destroy_versions"}, "policy set @ - --meaning minio <keep-less",
             "photos: destroy versions"))

    def test_the_console_asks_before_it_drops_a_limit(self):
        admin, key = self.sign_in(), "/access-keys?edit="

        def save(page, changes, question=None):
            response = Form(admin.get(page + self.name)).send(admin, **changes)
            if question:
                self.assertIn(question, text_of(self.expect(response, 200)))
                self.assertEqual(self.try_requests(), self.before)
                response = Form(response).send(admin)
            self.expect(response, 303)

        opened = {"photos": "read_versions", "payroll": READONLY}
        # The columns are the setup, the gains, the page, the changed fields, and the question, if any.
        self.check_table(
            save,
            (LIMITED, {"payroll": READONLY}, key, {"policies": "readonly"}, "ALL buckets: read"),
            (LIMITED, {"payroll": f"{READING} {WRITING}"}, key, {"buckets": ""}, "ALL buckets: list"),
            (LIMITED, {}, key, {"policies": "readonly", "status": "disabled"}, "ALL buckets: read"),
            (LIMITED, {}, key, {"policies": "view"}, "list of buckets"),
            (READER, {}, key, {"expires": "90d"}),
            (READER, {"photos": WRITING}, key, {"permissions": "read,write"}),
            (VIEWER, {"payroll": READING}, key,
             {"policies": [], "permissions": "read", "buckets": "payroll"}),
            (DENIED, {}, key, {}),
            ([*DENIED, "add @ --update --status disabled"], {"photos": "read"}, key, {"status": "enabled"}),
            (DENIED, {"payroll": "read"}, key, {"groups": []}, "in payroll: read"),
            (MEMBER, opened, "/group?name=", {"policies": ["view", "readonly"]}, "for 1 user:"),
            (["group add @ --policy view", *READER], {}, "/group?name=", {"policies": "readonly"},
             "future users"),
            (VIEWER, {"photos": "read", "payroll": "read"}, "/policy?name=",
             {"document": POLICIES["view-all"].replace("\\u200b", "\u200b")}, "ALL buckets: read"))
        # The last row's document has passed through the question's form unchanged, despite its odd Sid.
        self.assertEqual(self.run_key("policy show @").output, self.run_key("policy show view-all").output)

    def test_mc(self):
        def send(command, body, parameter, more=()):
            query = {parameter: self.name, **dict(more)}
            self.expect(mc_admin.call(self.root, "PUT", command, body, **query), 200)

        # The columns are the setup, the gains, the command, its body, and the parameters of its query.
        self.check_table(
            send,
            (KEEPER, {}, "add-canned-policy", POLICIES["keep-less"].encode(), "name"),
            (VIEWER, {"photos": "read"}, "add-canned-policy", POLICIES["view"].encode(), "name"),
            (VIEWER, {}, "set-user-status", b"", "accessKey", {"status": "enabled"}),
            (DENIED, {}, "add-user", {"secretKey": SECRET, "status": "enabled"}, "accessKey"),
            (DENIED, {"photos": "read_versions"}, "set-user-or-group-policy", b"", "userOrGroup",
             {"policyName": "readonly"}))

    def test_the_file(self):
        path = self.store.home / "security/credentials"

        def replace(old, new):
            text, count = re.subn(f"(?m)^({self.name} .*){old}", r"\1" + new, path.read_text())
            self.assertEqual(count, 1)
            path.with_name("edited").write_text(text)
            path.with_name("edited").rename(path)

        # The columns are the setup, the gains, a pattern in the access key's line, and its replacement.
        self.check_table(
            replace,
            (READER, {"photos": READING}, "2030/", ""),
            (READER, {"photos": WRITING}, " read", " read,write"),
            (VIEWER, {}, r" policies=\w+", ""),
            # A line with a mistyped mark grants nothing, instead of losing its limits.
            (VIEWER, {}, r"#\+iam", "# +iam"),
            (DENIED, {}, r"#\+groups", "#groups"))


class Slips(GainsTest):
    def test_a_gain_is_named_once_with_the_number_of_users(self):
        for command in *MEMBER, "add bob --group @", "add job --parent @", "add cy --policy view,view-all":
            self.run_key(command)

        edit = self.run_key("policy set view - <view-all").output

        self.assertIn("New access for 3 users:\n  in ALL buckets: read\n", edit)
        self.assertEqual(edit.count("buckets"), 1)

    def test_a_gain_is_named_before_anyone_can_use_it(self):
        disable, widen = "add @ --update --status disabled", "group add @ --policy readonly"
        rows = [([*LIMITED, disable], "add @ --update --policy readonly", "1 user"),
                (LIMITED, disable + " --policy readonly", "1 user"),
                ([*MEMBER, disable], widen, "1 user"),
                ([*MEMBER, "group add @ --status disabled"], widen, "1 user"),
                ([*MEMBER, "add @ --update --policy readwrite"], widen, "future users")]

        for number, (setup, edit, users) in enumerate(rows):
            with self.subTest(setup=setup):
                self.name = f"row{number}"
                for command in setup:
                    self.run_key(command)

                self.assertIn(f"New access for {users}:\n  in ALL buckets: read", self.run_key(edit).stderr)
                self.assertNotIn("New access", self.run_key(edit).output)

    def test_a_gain_of_anonymous_is_for_everyone(self):
        heading = "New access for everyone, even without an access key:\n"

        self.assertIn(heading + "  in photos: read\n",
                      self.store.run_larder("key", "add", "anonymous", "--bucket", "photos").stderr)
        self.assertIn(heading + "  in payroll: read\n",
                      self.run_key("add anonymous --update --bucket payroll").stderr)

    def test_powers_over_the_store_are_named(self):
        self.run_key("add @ --permissions keys --bucket photos")
        self.assertNotIn("manage access keys", self.run_key("show @").output)

        self.assertIn("in the STORE: manage access keys, administer the store\n",
                      self.run_key("add @ --update --prefix /").stderr)
        self.assertRegex(self.run_key("show @").stdout, "Can also: +manage access keys")

        self.assertNotIn("New access", self.run_key("add @ --update --permissions admin").output)
        self.assertIn("for 1 user:\n  in the STORE: manage access keys\n",
                      self.run_key("add @ --update --permissions keys").stderr)

    def test_a_new_access_key_that_a_bucket_names_gets_a_warning(self):
        rule = statement("s3:GetObject", "arn:aws:s3:::payroll/*", Principal={"AWS": "ann"})
        self.expect(self.root.put("/payroll", policy(rule).encode(), policy=""), 204)

        self.assertRegex(self.run_key("add ann --bucket photos").stderr,
                         "warning: .* bucket 'payroll' already grants")
        self.assertNotIn("warning", self.run_key("add bob --bucket photos").output)

    def test_a_report_names_the_disabled_group(self):
        for command in *MEMBER, "group add @ --status disabled":
            self.run_key(command)

        self.assertIn("because the group 'ann' is disabled", self.run_key("show @").stdout)

    def test_a_prefix_beside_a_bucket_gets_a_warning(self):
        output = self.run_key("add @ --bucket photos --prefix payroll/").output
        self.assertIn("--update --prefix s3://photos/payroll/,", output)

        output = self.run_key("add @ --update --bucket photos --prefix s3://photos/2030/").output
        self.assertIn("--update --prefix s3://photos/2030/,", output)

        self.assertNotIn("warning",
                         self.run_key("add @ --update --bucket photos --prefix s3://payroll/2030/").output)

    def test_an_update_does_not_let_the_access_key_of_a_restore_delete(self):
        # The prefix /admin/offsite-restore marks the access key of `larder offsite token --restore`.
        self.run_key("add @ --permissions write,ciphertext --prefix /,/admin/offsite-restore")

        for option in "--bucket photos", "--permissions read,write":
            self.assertIn("access key of a restore",
                          self.run_key("add @ --update " + option, exit_status=1).stderr)
        self.run_key("add @ --update --expires 1d")

        self.assertEqual({use for _, use, _ in self.observe()}, {"write", *READING.split()})

    def test_a_service_account_is_shown_with_the_state_of_its_parent(self):
        admin = self.sign_in()
        self.run_key("add @ --prefix s3://photos/2030/ --expires 2999-06-15")
        self.run_key("add job --parent @")

        self.assertRegex(self.run_key("list").stdout, "job .* 2999-06-15")
        self.assertIn('"parent_expires":"2999-06-15', self.run_key("list --json").stdout)
        self.assertRegex(text_of(admin.get("/access-keys")), "by parent2999-06")
        for report in self.run_key("show job").output, text_of(admin.get("/access-keys?show=job")):
            self.assertIn("works until 2999-06-15", report)
            self.assertRegex(report, "Prefixes: +/photos/2030/")
            # Six uses are allowed in one folder, and configuring the bucket is not allowed.
            self.assertRegex(report, "photos( *partly){6} *no\n")
            self.assertNotIn("payroll", report)

        self.run_key("add @ --update --status disabled")
        self.assertRegex(self.run_key("list").stdout, "job .* disabled")
        self.assertIn("does not work, because its parent is disabled", self.run_key("show job").stdout)

    def test_an_old_form_keeps_what_another_admin_has_changed(self):
        admin = self.sign_in()
        self.run_key("add @")
        form = Form(admin.get("/access-keys?edit=ann"))
        self.run_key("add @ --update --bucket photos --status disabled")

        self.expect(form.send(admin, permissions="read"), 303)

        self.assertRegex(self.run_key("list").stdout, "ann +read +disabled +/photos/\n")

    def test_a_report_needs_the_keys_permission_and_a_valid_question(self):
        self.run_key("add @ --permissions admin")
        route = "/admin/accounts?access"

        self.expect(fetch("POST", self.store.url + route, b'{"name":"ann"}', basic("ann:" + SECRET)), 403)
        # These have broken JSON, an invalid edit, and an invalid name of a bucket.
        for body in b"[", b'{"name":"ann","edit":"{}"}', b'{"name":"ann","buckets":["a/b"]}':
            self.expect(self.store.request("POST", route, body), 400)
        self.assertIn("no access key 'bob'", self.run_key("show bob", exit_status=1).stderr)

    def test_a_limit_on_the_root_access_key_gets_a_warning(self):
        admin = self.sign_in()

        page = Form(admin.get("/access-keys?edit=root")).send(admin, expires="90d")

        self.assertIn("root access key", text_of(page))
        self.assertRegex(self.run_key("add root --update --expires 80d").stderr, "warning: .*root access key")

    def test_buckets_that_do_not_exist_yet_are_shown(self):
        self.run_key("add @ --prefix s3://later/,logs")

        self.assertRegex(self.run_key("show @").stdout,
                         r"\nlater +yes .*\nlogs\* +yes .*\n\(other buckets\) +no ")

    def test_a_public_bucket_is_shown(self):
        self.store.run_larder("bucket", "photos", "--public", "on")

        # The first columns are list, read, write and delete.
        self.assertRegex(self.run_key("show anonymous").stdout, "photos +no +yes +no +no")


class EarlierMaster(ServerTest):
    """The master is from an earlier release, which cannot report what an access key may do."""

    def test_an_edit_works_without_a_report(self):
        store = self.local_machine(tls=True)
        store.program = build_release("dd3da6e7") + "/larder"
        store.start("disk", *Secret().options)
        store.run_larder("key", "add", "ann", "--bucket", "photos")

        output = store.run_larder("key", "add", "ann", "--update", "--policy", "readonly").output

        self.assertRegex(output, "(?s)in the store.*could not tell")
        self.assertIn("upgrade all masters", store.run_larder("key", "show", "ann", exit_status=1).stderr)
