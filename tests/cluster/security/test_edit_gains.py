"""An edit of an access key gains only what is listed here, whether it is made with `larder key`, the console,
MinIO's client mc or the credentials file. `larder key show` and the reported gains agree with real requests.

A "use" is a kind of request, such as "list" or "read"; see try_requests(). A gain is a use in a bucket that
the access key may make in some folder after the edit, but could not make there before.

run_key() splits its text into the arguments of `larder key`, and replaces $NAME with the name of the access
key under test, which its group and its policy share. As in a shell, "<view" sends POLICIES["view"] to the
standard input.
"""
import contextlib
import html.parser
import re
import types
import urllib.parse

import mc_admin
from access import Secret, basic
from console_user import User, text_of
from harness import fetch
from sessions import policy, statement
from store_secrets import ON_DISKS
from supervised import Endpoint, ServerTest

SECRET = "the-secret-of-all"
BUCKETS = ("photos", "payroll")
FOLDERS = ("2030/", "other/")
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"

# These uses are allowed by the permissions "read" and "write", and by the built-in policy "readonly".
READ_PERMISSION_USES = ["list", "read", "read_versions"]
WRITE_PERMISSION_USES = ["write", "delete", "destroy_versions"]
READONLY_POLICY_USES = ["read", "read_versions"]


def allow(actions, resource):
    """Returns a policy whose Sid has characters that HTML and URLs must escape."""
    return policy(statement(["s3:" + action for action in actions.split()], "arn:aws:s3:::" + resource,
                            Sid="it's <b>&amp; \u200b+%41"))


POLICIES = {"view": allow("GetObject", "photos/*"),
            "view-2030": allow("GetObject", "photos/2030/*"),
            "view-all": allow("GetObject", "*"),
            "keep": allow("GetObject PutObject DeleteObject", "photos/*"),
            "keep-less": allow("PutObject DeleteObject", "photos/*"),
            "view-and-publish": allow("GetObject PutObjectAcl", "photos/*"),
            "hide": policy(statement("s3:*", "arn:aws:s3:::payroll/*", "Deny"))}

# Each list has the arguments for run_key() that create one kind of access key.
LIMITED_TO_PHOTOS = ["add $NAME --bucket photos"]
READS_ONE_FOLDER = ["add $NAME --permissions read --prefix s3://photos/2030/"]
VIEWS_THROUGH_GROUP = ["group add $NAME --policy view", "add $NAME --group $NAME"]
GROUP_HIDES_PAYROLL = ["group add $NAME --policy hide", "add $NAME --policy view-all --group $NAME"]
POLICY_VIEWS_2030 = ["policy set $NAME - <view-2030", "add $NAME --policy $NAME"]
POLICY_KEEPS_PHOTOS = ["policy set $NAME - <keep", "add $NAME --policy $NAME"]


class Form(html.parser.HTMLParser):
    """The last form of a page, with the fields that a browser would send."""

    def __init__(self, page):
        super().__init__()
        self.feed(page.body.decode())

    def handle_starttag(self, tag, attrs):
        attrs = dict(attrs)
        if tag == "form":
            self.action = attrs["action"]
            self.fields = {}
        elif tag == "select":
            self.select = attrs["name"]
        elif tag == "option" and ("selected" in attrs or self.select not in self.fields):
            self.fields[self.select] = [attrs["value"]]
        elif tag == "input" and "name" in attrs and (attrs.get("type") != "checkbox" or "checked" in attrs):
            self.fields.setdefault(attrs["name"], []).append(attrs["value"])

    def send(self, user, **changes):
        body = urllib.parse.urlencode(self.fields | changes, doseq=True).encode()
        return fetch("POST", user.url + self.action, body, user.cookie)


class GainsTest(ServerTest):
    """Each test has a `store` with the versioned BUCKETS, and the policies "view", "view-all" and "hide".
    $NAME is "ann" until set_up_new_key() or case() chooses a new name."""

    def setUp(self):
        super().setUp()
        self.name = "ann"
        self.cases = 0
        self.store = self.local_machine(tls=True)
        self.store.start("disk", ON_DISKS, *Secret().options, "--root-user", "root",
                         env=["LARDER_ROOT_PASSWORD=" + SECRET])
        self.root = self.store.s3()

        for bucket in BUCKETS:
            self.store.run_larder("bucket", bucket, "--create", "--versioning", "on")
        for name in "view", "view-all", "hide":
            self.run_key(f"policy set {name} - <{name}")

    def run_key(self, command, **options):
        """Runs `larder key`, with `self.name` for $NAME. A new access key gets the secret key SECRET."""
        command, _, document = command.replace("$NAME", self.name).partition(" <")
        if command.startswith("add") and "--update" not in command:
            command += " --import-secret -"
        return self.store.run_larder("key", *command.split(), data=POLICIES.get(document, SECRET), **options)

    def sign_in(self):
        # The harness gives the console the port that is 11 above the store's.
        console = types.SimpleNamespace(url=f"https://{self.store.host}:{self.store.port + 11}")
        return User(console, *self.root.account)

    def try_requests(self):
        """Returns the bucket, use and folder of each request that the access key may send."""
        user = Endpoint(self.root.url, (self.name, SECRET))
        allowed = set()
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
                for use, response in responses.items():
                    self.expect(response, 200, 204, 403, 404)
                    if response.status != 403:
                        allowed.add((bucket, use, folder))
        return allowed

    def try_requests_and_check_show(self):
        """Works like try_requests(), and checks that `key show` agrees."""
        shown = {row.pop("bucket"): row for row in self.run_key("show $NAME --json").json()["buckets"]}
        allowed = self.try_requests()

        for bucket in BUCKETS:
            for use, extent in shown[bucket].items():
                folders = [folder for folder in FOLDERS if (bucket, use, folder) in allowed]
                extent_for_folder_count = {0: "no", 1: "partly", len(FOLDERS): "yes"}
                self.assertEqual(extent, extent_for_folder_count[len(folders)], (bucket, use))
        return allowed

    def set_up_new_key(self, setup):
        """Gives $NAME a value that no earlier case has used, and runs the commands in `setup`."""
        self.name = f"row{self.cases}"
        self.cases += 1
        for command in setup:
            self.run_key(command)

    @contextlib.contextmanager
    def case(self, title, setup, *, gains):
        """Sets up a new access key, and checks that the edit in the `with` block gains exactly `gains`, which
        has the uses for each bucket. Yields the result of try_requests() before the edit."""
        self.set_up_new_key(setup)
        before = self.try_requests_and_check_show()

        with self.subTest(title):
            yield before

            gained = {(bucket, use) for bucket, use, _ in self.try_requests_and_check_show() - before}
            self.assertEqual(gained, {(bucket, use) for bucket, uses in gains.items() for use in uses})


class Edits(GainsTest):
    def edit(self, command, *, reports):
        """Runs `larder key`, and checks the lines "in ...", which report the gains."""
        messages = self.run_key(command).stderr
        self.assertEqual(re.findall(r"(?m)^  in (.*)", messages), reports)

    def test_the_command_names_each_gain(self):
        with self.case("a policy replaces the list of buckets", LIMITED_TO_PHOTOS,
                       gains={"payroll": READONLY_POLICY_USES}):
            self.edit("add $NAME --update --policy readonly --force",
                      reports=["ALL buckets: read, read versions"])

        with self.case("fewer permissions, and an expiry", LIMITED_TO_PHOTOS, gains={}):
            self.edit("add $NAME --update --permissions read --expires 90d", reports=[])

        with self.case("the admin permission", LIMITED_TO_PHOTOS, gains={"photos": ["configure"]}):
            self.edit("add $NAME --update --permissions admin", reports=["photos: configure"])

        with self.case("another folder", READS_ONE_FOLDER, gains={"photos": READ_PERMISSION_USES}):
            self.edit("add $NAME --update --prefix s3://photos/other/",
                      reports=["photos: list (partly), read (partly), read versions (partly)"])

        with self.case("the access key is enabled", ["add $NAME --policy view --status disabled"],
                       gains={"photos": ["read"]}):
            self.edit("add $NAME --update --status enabled", reports=["photos: read"])

        with self.case("the group gets a wider policy", VIEWS_THROUGH_GROUP,
                       gains={"photos": ["read_versions"], "payroll": READONLY_POLICY_USES}):
            self.edit("group add $NAME --policy readonly --force",
                      reports=["ALL buckets: read, read versions"])

        with self.case("leaving a group with a Deny", GROUP_HIDES_PAYROLL, gains={"payroll": ["read"]}):
            self.edit("group remove $NAME $NAME", reports=["payroll: read"])

        with self.case("the policy covers more folders", POLICY_VIEWS_2030, gains={"photos": ["read"]}):
            self.edit("policy set $NAME - <view", reports=["photos: read"])

        with self.case("an action that is not among the uses",
                       ["policy set $NAME - <view", "add $NAME --policy $NAME"], gains={}):
            self.edit("policy set $NAME - <view-and-publish", reports=["photos: other actions"])

        with self.case("the policy loses an action", POLICY_KEEPS_PHOTOS, gains={}):
            self.edit("policy set $NAME - <keep-less", reports=[])

        with self.case("with MinIO's meaning, s3:DeleteObject also destroys versions", POLICY_KEEPS_PHOTOS,
                       gains={"photos": ["destroy_versions"]}):
            self.edit("policy set $NAME - --meaning minio <keep-less", reports=["photos: destroy versions"])

    def test_the_console_asks_before_it_drops_a_limit(self):
        admin = self.sign_in()
        key_page = "/access-keys?edit="
        group_page = "/group?name="
        policy_page = "/policy?name="

        def submit(page, changes):
            """Sends the form for $NAME, with these changes to its fields."""
            return Form(admin.get(page + self.name)).send(admin, **changes)

        def save_without_question(page, changes):
            self.expect(submit(page, changes), 303)

        def save_after_question(page, changes, *, question, unchanged):
            """The allowed requests must equal `unchanged` until the question has been confirmed."""
            response = self.expect(submit(page, changes), 200)
            self.assertIn(question, text_of(response))
            self.assertEqual(self.try_requests(), unchanged)
            self.expect(Form(response).send(admin), 303)

        with self.case("a policy replaces the list of buckets", LIMITED_TO_PHOTOS,
                       gains={"payroll": READONLY_POLICY_USES}) as before:
            save_after_question(key_page, {"policies": "readonly"},
                                question="ALL buckets: read", unchanged=before)

        with self.case("the list of buckets is cleared", LIMITED_TO_PHOTOS,
                       gains={"payroll": READ_PERMISSION_USES + WRITE_PERMISSION_USES}) as before:
            save_after_question(key_page, {"buckets": ""}, question="ALL buckets: list", unchanged=before)

        with self.case("a wider policy, but disabled", LIMITED_TO_PHOTOS, gains={}) as before:
            save_after_question(key_page, {"policies": "readonly", "status": "disabled"},
                                question="ALL buckets: read", unchanged=before)

        with self.case("a narrow policy replaces the list of buckets", LIMITED_TO_PHOTOS, gains={}) as before:
            save_after_question(key_page, {"policies": "view"}, question="list of buckets", unchanged=before)

        with self.case("an expiry", READS_ONE_FOLDER, gains={}):
            save_without_question(key_page, {"expires": "90d"})

        with self.case("another permission", READS_ONE_FOLDER, gains={"photos": WRITE_PERMISSION_USES}):
            save_without_question(key_page, {"permissions": "read,write"})

        with self.case("a permission for one bucket replaces the policy", POLICY_VIEWS_2030,
                       gains={"payroll": READ_PERMISSION_USES}):
            save_without_question(key_page, {"policies": [], "permissions": "read", "buckets": "payroll"})

        with self.case("an unchanged form", GROUP_HIDES_PAYROLL, gains={}):
            save_without_question(key_page, {})

        with self.case("the access key is enabled",
                       [*GROUP_HIDES_PAYROLL, "add $NAME --update --status disabled"],
                       gains={"photos": ["read"]}):
            save_without_question(key_page, {"status": "enabled"})

        with self.case("leaving a group with a Deny", GROUP_HIDES_PAYROLL,
                       gains={"payroll": ["read"]}) as before:
            save_after_question(key_page, {"groups": []}, question="in payroll: read", unchanged=before)

        with self.case("the group gets a wider policy", VIEWS_THROUGH_GROUP,
                       gains={"photos": ["read_versions"], "payroll": READONLY_POLICY_USES}) as before:
            save_after_question(group_page, {"policies": ["view", "readonly"]},
                                question="for 1 user:", unchanged=before)

        with self.case("a group without members gets a wider policy",
                       ["group add $NAME --policy view", *READS_ONE_FOLDER], gains={}) as before:
            save_after_question(group_page, {"policies": "readonly"},
                                question="future users", unchanged=before)

        with self.case("the policy covers all buckets", POLICY_VIEWS_2030,
                       gains={"photos": ["read"], "payroll": ["read"]}) as before:
            # The form gets the Sid's zero-width space itself, instead of its JSON escape.
            document = POLICIES["view-all"].replace("\\u200b", "\u200b")
            save_after_question(policy_page, {"document": document},
                                question="ALL buckets: read", unchanged=before)

        # That document has passed through the question's form unchanged, despite its odd Sid.
        self.assertEqual(self.run_key("policy show $NAME").stdout,
                         self.run_key("policy show view-all").stdout)

    def test_an_edit_with_mc_gains_only_what_it_asks_for(self):
        def send(command, body=b"", **query):
            """Sends a request of `mc admin`."""
            self.expect(mc_admin.call(self.root, "PUT", command, body, **query), 200)

        with self.case("the policy loses an action", POLICY_KEEPS_PHOTOS, gains={}):
            send("add-canned-policy", POLICIES["keep-less"].encode(), name=self.name)

        with self.case("the policy covers more folders", POLICY_VIEWS_2030, gains={"photos": ["read"]}):
            send("add-canned-policy", POLICIES["view"].encode(), name=self.name)

        with self.case("an enabled user is enabled again", POLICY_VIEWS_2030, gains={}):
            send("set-user-status", accessKey=self.name, status="enabled")

        with self.case("a user that is added again keeps its group", GROUP_HIDES_PAYROLL, gains={}):
            send("add-user", {"secretKey": SECRET, "status": "enabled"}, accessKey=self.name)

        with self.case("a user with another policy keeps its group", GROUP_HIDES_PAYROLL,
                       gains={"photos": ["read_versions"]}):
            send("set-user-or-group-policy", userOrGroup=self.name, policyName="readonly")

    def test_an_edit_of_the_credentials_file_gains_only_what_it_asks_for(self):
        path = self.store.home / "security/credentials"

        def edit_line(pattern, replacement):
            """Replaces a pattern in the line of the access key $NAME."""
            text, count = re.subn(f"(?m)^({self.name} .*){pattern}", r"\1" + replacement, path.read_text())
            self.assertEqual(count, 1)
            path.with_name("edited").write_text(text)
            path.with_name("edited").rename(path)

        with self.case("a shorter prefix", READS_ONE_FOLDER, gains={"photos": READ_PERMISSION_USES}):
            edit_line("2030/", "")

        with self.case("another permission", READS_ONE_FOLDER, gains={"photos": WRITE_PERMISSION_USES}):
            edit_line(" read", " read,write")

        with self.case("the policies are removed", POLICY_VIEWS_2030, gains={}):
            edit_line(r" policies=\w+", "")

        # A line with a mistyped mark grants nothing, instead of losing its limits.
        with self.case("the mark #+iam is mistyped", POLICY_VIEWS_2030, gains={}):
            edit_line(r"#\+iam", "# +iam")

        with self.case("the mark #+groups is mistyped", GROUP_HIDES_PAYROLL, gains={}):
            edit_line(r"#\+groups", "#groups")


class ReportsAndWarnings(GainsTest):
    """What `larder key` and the console report, and how they guard against an administrator's mistakes."""

    def test_a_gain_is_named_once_with_the_number_of_users(self):
        # The three users who gain are ann, bob, and ann's service account. cy already has "view-all".
        for command in (*VIEWS_THROUGH_GROUP, "add bob --group $NAME", "add job --parent $NAME",
                        "add cy --policy view,view-all"):
            self.run_key(command)

        edit = self.run_key("policy set view - <view-all")

        self.assertIn("New access for 3 users:\n  in ALL buckets: read\n", edit.stderr)
        self.assertEqual(edit.stderr.count("buckets"), 1)
        self.assertNotIn("buckets", edit.stdout)

    def test_a_gain_is_named_before_anyone_can_use_it(self):
        disable_key = "add $NAME --update --status disabled"
        widen_group = "group add $NAME --policy readonly --force"

        def check(title, *, setup, edit, reported_for):
            with self.subTest(title):
                self.set_up_new_key(setup)

                self.assertIn(f"New access for {reported_for}:\n  in ALL buckets: read",
                              self.run_key(edit).stderr)
                # Repeating the edit gains nothing.
                self.assertNotIn("New access", self.run_key(edit).output)

        check("the access key is disabled", setup=[*LIMITED_TO_PHOTOS, disable_key],
              edit="add $NAME --update --policy readonly --force", reported_for="1 user")
        check("the same edit disables the access key", setup=LIMITED_TO_PHOTOS,
              edit=disable_key + " --policy readonly --force", reported_for="1 user")
        check("the member is disabled", setup=[*VIEWS_THROUGH_GROUP, disable_key],
              edit=widen_group, reported_for="1 user")
        check("the group is disabled", setup=[*VIEWS_THROUGH_GROUP, "group add $NAME --status disabled"],
              edit=widen_group, reported_for="1 user")
        check("the only member already has the access",
              setup=[*VIEWS_THROUGH_GROUP, "add $NAME --update --policy readwrite --force"],
              edit=widen_group, reported_for="future users")

    def test_a_gain_of_anonymous_is_for_everyone(self):
        heading = "New access for everyone, even without an access key:\n"

        self.assertIn(heading + "  in photos: read\n",
                      self.store.run_larder("key", "add", "anonymous", "--bucket", "photos").stderr)
        self.assertIn(heading + "  in payroll: read\n",
                      self.run_key("add anonymous --update --bucket payroll").stderr)

    def test_powers_over_the_store_are_named(self):
        # The permission "keys" manages access keys only if no prefix limits it.
        self.run_key("add $NAME --permissions keys --bucket photos")
        self.assertNotIn("manage access keys", self.run_key("show $NAME").output)

        self.assertIn("in the STORE: manage access keys, administer the store\n",
                      self.run_key("add $NAME --update --prefix /").stderr)
        self.assertRegex(self.run_key("show $NAME").stdout, "Can also: +manage access keys")

        self.assertNotIn("New access", self.run_key("add $NAME --update --permissions admin").output)
        self.assertIn("for 1 user:\n  in the STORE: manage access keys\n",
                      self.run_key("add $NAME --update --permissions keys").stderr)

    def test_a_new_access_key_that_a_bucket_names_gets_a_warning(self):
        rule = statement("s3:GetObject", "arn:aws:s3:::payroll/*", Principal={"AWS": "ann"})
        self.expect(self.root.put("/payroll", policy(rule).encode(), policy=""), 204)

        self.assertRegex(self.run_key("add ann --bucket photos").stderr,
                         "warning: .* bucket 'payroll' already grants")
        self.assertNotIn("warning", self.run_key("add bob --bucket photos").output)

    def test_a_report_names_the_disabled_group(self):
        for command in *VIEWS_THROUGH_GROUP, "group add $NAME --status disabled":
            self.run_key(command)

        self.assertIn("because the group 'ann' is disabled", self.run_key("show $NAME").stdout)

    def test_a_prefix_beside_a_bucket_is_refused_unless_it_names_another_bucket(self):
        # The prefix names no bucket, so the refusal suggests putting it into "photos".
        refusal = self.run_key("add $NAME --bucket photos --prefix payroll/", exit_status=2)
        self.assertIn("--prefix s3://photos/payroll/ without", refusal.stderr)

        # The prefix would limit nothing, because --bucket allows the complete bucket.
        refusal = self.run_key("add $NAME --bucket photos --prefix s3://photos/2030/", exit_status=2)
        self.assertIn("--prefix s3://photos/2030/ without", refusal.stderr)

        self.run_key("add $NAME --bucket photos --prefix s3://payroll/2030/")

    def test_a_policy_that_would_open_all_buckets_is_refused(self):
        self.set_up_new_key(LIMITED_TO_PHOTOS)
        before = self.try_requests()

        refusal = self.run_key("add $NAME --update --policy readonly", exit_status=1)

        self.assertRegex(refusal.stderr, "(?s)--force.*in ALL buckets: read")
        self.assertEqual(self.try_requests(), before)

        # A policy that keeps the access key in its bucket needs no --force.
        self.run_key("add $NAME --update --policy view")

    def test_a_group_that_would_open_all_buckets_to_a_member_is_refused(self):
        self.set_up_new_key(VIEWS_THROUGH_GROUP)
        self.run_key("group add everything --policy readonly")
        before = self.try_requests()

        for edit in "group add everything $NAME", "group add $NAME --policy readonly":
            with self.subTest(edit):
                refusal = self.run_key(edit, exit_status=1)

                self.assertRegex(refusal.stderr, "(?s)--force.*in ALL buckets: read")
                self.assertEqual(self.try_requests(), before)

    def test_an_update_does_not_let_the_access_key_of_a_restore_delete(self):
        # The prefix /admin/offsite-restore marks the access key of `larder offsite token --restore`.
        self.run_key("add $NAME --permissions write,ciphertext --prefix /,/admin/offsite-restore")

        for option in "--bucket photos", "--permissions read,write":
            self.assertIn("access key of a restore",
                          self.run_key("add $NAME --update " + option, exit_status=1).stderr)
        self.run_key("add $NAME --update --expires 1d")

        uses = {use for _bucket, use, _folder in self.try_requests_and_check_show()}
        self.assertEqual(uses, {"write", *READ_PERMISSION_USES})

    def test_a_service_account_is_shown_with_the_state_of_its_parent(self):
        admin = self.sign_in()
        self.run_key("add $NAME --prefix s3://photos/2030/ --expires 2999-06-15")
        self.run_key("add job --parent $NAME")

        self.assertRegex(self.run_key("list").stdout, "job .* 2999-06-15")
        self.assertIn('"parent_expires":"2999-06-15', self.run_key("list --json").stdout)
        self.assertRegex(text_of(admin.get("/access-keys")), "by parent2999-06")
        for report in self.run_key("show job").stdout, text_of(admin.get("/access-keys?show=job")):
            self.assertIn("works until 2999-06-15", report)
            self.assertRegex(report, "Prefixes: +/photos/2030/")
            # Six uses are allowed in one folder, and configuring the bucket is not allowed.
            self.assertRegex(report, "photos( *partly){6} *no\n")
            self.assertNotIn("payroll", report)

        self.run_key("add $NAME --update --status disabled")
        self.assertRegex(self.run_key("list").stdout, "job .* disabled")
        self.assertIn("does not work, because its parent is disabled", self.run_key("show job").stdout)

    def test_an_old_form_keeps_what_another_admin_has_changed(self):
        admin = self.sign_in()
        self.run_key("add $NAME")
        form = Form(admin.get("/access-keys?edit=ann"))
        self.run_key("add $NAME --update --bucket photos --status disabled")

        self.expect(form.send(admin, permissions="read"), 303)

        self.assertRegex(self.run_key("list").stdout, "ann +read +disabled +/photos/\n")

    def test_a_report_needs_the_keys_permission_and_a_valid_question(self):
        self.run_key("add $NAME --permissions admin")
        route = "/admin/accounts?access"

        self.expect(fetch("POST", self.store.url + route, b'{"name":"ann"}', basic("ann:" + SECRET)), 403)
        invalid_questions = {
            "broken JSON": b"[",
            "an invalid edit": b'{"name":"ann","edit":"{}"}',
            "an invalid name of a bucket": b'{"name":"ann","buckets":["a/b"]}',
        }
        for case, body in invalid_questions.items():
            with self.subTest(case):
                self.expect(self.store.request("POST", route, body), 400)

        self.assertIn("no access key 'bob'", self.run_key("show bob", exit_status=1).stderr)

    def test_a_limit_on_the_root_access_key_gets_a_warning(self):
        admin = self.sign_in()

        page = Form(admin.get("/access-keys?edit=root")).send(admin, expires="90d")

        self.assertIn("root access key", text_of(page))
        self.assertRegex(self.run_key("add root --update --expires 80d").stderr, "warning: .*root access key")

    def test_buckets_that_do_not_exist_yet_are_shown(self):
        self.run_key("add $NAME --prefix s3://later/,logs")

        self.assertRegex(self.run_key("show $NAME").stdout,
                         r"\nlater +yes .*\nlogs\* +yes .*\n\(other buckets\) +no ")

    def test_a_public_bucket_is_shown(self):
        self.store.run_larder("bucket", "photos", "--public", "on")

        # The first columns are list, read, write and delete.
        self.assertRegex(self.run_key("show anonymous").stdout, "photos +no +yes +no +no")
