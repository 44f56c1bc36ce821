"""`larder import --users` gives nobody a right that they did not have in MinIO.

export() builds MinIO's export file, in which "svcaccts" are the service accounts. users(ann="a,b") gives
"ann" the policies "a" and "b". UNENFORCEABLE has a Deny with an LDAP variable, which larder cannot evaluate.
A second larder store stands in for the MinIO server, whose root user is "minio". accounts() lists the access
keys of the target store, or sends a change to them.
"""
import json

from access import file_with
from command_runner import run_larder
from fixtures import Fixture
from harness import BIN, Cluster, ClusterTest, fetch, free_port
from imported_users import SECRET, UNENFORCEABLE, USER, ImportsUsers, export, group, policy, statement, users
from masters import MastersTest
from s3 import endpoint_of, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters, basic
from shards import ShardsTest

EVERYTHING = policy(statement("Allow", "*"))
READING = policy(statement("Allow", "GetObject ListBucket"))
RELEASE_1_4 = "7081097b"
RELEASE_1_7 = "92c5e61c"


def service(parent, inline=None, **more):
    """Returns a service account as MinIO exports it. `inline` is its own policy, which limits it."""
    return {"parent": parent, "secretKey": SECRET, "status": "on", "groups": None,
            "sessionPolicy": inline, **more}


class ImportCase(ImportsUsers):
    def start_source_and_fill_target(self, master):
        self.start_source()
        self.fill_target(master)

    def start_source(self):
        credentials = file_with("minio its-secret-key admin\n")
        source = Cluster(**with_endpoint("--credentials", credentials, volumes=1))
        self.addCleanup(source.close)
        self.source = endpoint_of(source.master, account=("minio", "its-secret-key"))

    def fill_target(self, master):
        """Sets `self.master`, and stores /files/a in the target."""
        self.master = master
        root = endpoint_of(master, account=ROOT)
        self.expect(root.put("/files", b""), 200)
        self.expect(root.put("/files/a", b""), 200)

    def rights_of(self, name):
        s3 = endpoint_of(self.master, account=(name, SECRET))
        read = self.expect(s3.get("/files/a"), 200, 403)
        write = self.expect(s3.put("/files/b", b""), 200, 403)
        return ("r" if read.status == 200 else "") + ("w" if write.status == 200 else "")

    def assert_rights(self, **expected):
        """Each value has "r" if that user may read, and "w" if the user may write."""
        self.assertEqual({name: self.rights_of(name) for name in expected}, expected)

    def import_a_reader(self):
        self.run_import(export(policies={"app": READING}, **users(ann="app"),
                               svcaccts={"job": service("ann")}))
        self.assert_rights(ann="r", job="r")

    def import_a_member(self):
        self.run_import(export(policies={"app": READING}, **users(bob=""), groups={"staff": group("bob")},
                               group_mappings={"staff": {"policy": "app"}}))
        self.assert_rights(bob="r")
        self.assertEqual(self.accounts()["groups"][0]["members"], ["bob"])


class OneMaster(ImportCase, ClusterTest):
    def setUp(self):
        cluster = self.new_cluster(**self.options("--s3", str(free_port())))
        self.start_source_and_fill_target(cluster.master)

    def test_a_removed_account_is_not_created_again(self):
        path = export(policies={"app": READING}, **users(ann="app", bob="app", cat="app"),
                      svcaccts={"of_ann": service("ann"), "of_bob": service("bob")})
        self.run_import(path)
        self.accounts(action="remove", access_key="ann")
        self.accounts(action="remove", access_key="of_bob")

        output = self.run_import(path, status=1)

        self.assertIn("'ann': it was removed from larder", output)
        self.assert_rights(ann="", of_ann="", bob="r", of_bob="", cat="r")

    def check_that_missing_users_need_the_option(self):
        path = export(policies={"app": READING}, **users(ann="app"))
        self.assertIn("--add-missing-users", self.run_import(path, status=1))
        self.assert_rights(ann="")

        self.run_import(path, "--add-missing-users")
        self.assert_rights(ann="r")

    def test_a_store_that_has_got_its_access_keys_from_an_export_knows_no_removals(self):
        saved = file_with("# Access keys, groups and policies, from 'larder key export'\n"
                          "bob his-secret-key read\n# end of the export\n")
        secret = self.master.argv[self.master.argv.index("--secret") + 1]
        run_larder("key", "import", saved, "-m", self.master.url, "--secret", secret)

        self.check_that_missing_users_need_the_option()

    def test_a_store_that_has_got_its_objects_from_a_copy_knows_no_removals(self):
        self.expect(self.source.put("/files", b""), 200)
        self.expect(self.source.put("/files/a", b""), 200)

        self.check_that_missing_users_need_the_option()

    def test_nobody_gains_a_right(self):
        self.accounts(action="add", access_key="taken", secret_key="another-secret", policies=[])
        too_many = {f"p{number}": READING for number in range(33)}  # A user may have 32 policies.
        home = policy(statement("Allow", "*"), statement("Deny", "*", "${aws:username}/*"))
        policies = {"app": READING, "readwrite": READING, "a/b": READING, "all": EVERYTHING,
                    "odd": UNENFORCEABLE, **too_many}
        policies_of_user = {
            "ann": "app",
            "bob": "readwrite",  # larder's built-in policy of this name would allow more.
            "cat": "a/b",  # larder does not allow this name for a policy.
            "dan": "all,odd",
            "eve": "all,gone",  # The export lacks the policy "gone".
            "fay": "all",
            "gus": ",".join(too_many),
            # The store already has these names.
            "taken": "",
            "root": "",
            # larder reserves these names.
            "anonymous": "all",
            "policy#x": "all",
        }
        service_accounts = {
            "of_taken": service("taken"),
            "of_root": service("root"),
            "orphan": service("deleted"),
            "of_minio": service("minio", inline=READING),
            # The parent "minio" becomes "root", which would change the meaning of ${aws:username}.
            "renamed": service("minio", inline=home),
            "ldap": service("fay", claims={"ldapUser": "fay"}),
            "odd": service("fay", inline=UNENFORCEABLE),
            "empty": service("fay", inline=policy()),
            # This is how MinIO writes that a service account has no policy of its own.
            "blank": service("fay", inline={"Version": "", "Statement": None}),
            "expired": service("fay", expiration="2020-01-31T12:00:00.5+01:00"),
            # The year 1970 means "never", so this expiry is recorded only in the claims.
            "claimed": service("fay", expiration="1970-01-01T00:00:00Z", claims={"exp": 99}),
            "undated": service("fay", expiration="soon"),
        }
        path = export(policies=policies, **users(**policies_of_user), svcaccts=service_accounts,
                      stsuser_mappings={"uid=x": {"policy": "all"}})

        # An account whose policies cannot all be enforced is imported without permissions.
        output = self.run_import(path, status=1)
        self.assert_rights(ann="r", bob="r", cat="r", dan="", eve="", fay="rw", gus="", of_minio="r",
                           renamed="", odd="", empty="", blank="rw", expired="")
        for name in ("dan", "eve", "gus", "renamed", "odd"):
            self.assertIn(f"'{name}' gets no rights", output)
        stored = self.accounts()
        names = {account["access_key"] for account in stored["accounts"]}
        self.assertLessEqual({"dan", "odd", "expired"}, names)

        # Accounts that cannot be imported are named, and do not appear in the store.
        already_in_store = {"taken", "root"}
        refused = {"anonymous", "policy#x", "uid=x", "of_taken", "of_root", "orphan", "ldap", "claimed",
                   "undated"}
        for name in already_in_store | refused:
            self.assertRegex(output, f"cannot import [a-z ]*'{name}'")
        self.assertLessEqual(already_in_store, names)
        self.assertEqual(names & refused, set())
        self.assertRegex(output, "'uid=x'.* from LDAP and OpenID are not imported")
        self.assertRegex(output, "'ldap'.* such users are not imported")

        # A second import changes nothing.
        # The three counts are those of policies, users and service accounts.
        self.assertEqual(self.run_import(path, status=1).count(": 0 added"), 3)
        self.assertEqual({**self.accounts(), "revision": stored["revision"]}, stored)

    def test_a_second_run_continues_and_keeps_later_changes(self):
        self.import_a_reader()
        reordered = policy(statement("Allow", "ListBucket GetObject"))
        path = export(policies={"app": reordered}, **users(ann="app", bob="app,app"),
                      svcaccts={"new": service("ann")})
        before = self.accounts()
        self.assertIn("Users: 1 to add, 1 already present", self.run_import(path, "--dry-run"))
        self.assertEqual(self.accounts(), before)
        self.assertIn("Policies: 0 added", self.run_import(path))

        # A further run does not enable a user who has been disabled in larder.
        self.accounts(action="update", access_key="bob", status="disabled")
        self.assertRegex(self.run_import(path, status=1), "of this name is disabled.*--status enabled")
        self.assert_rights(ann="r", new="r", bob="")

    def test_the_size_is_checked_before_anything_is_stored(self):
        def export_of(count):
            """Nineteen large policies almost fill the store. Each of `count` users adds a small one."""
            policies = {}
            for number, size in enumerate([19500] * 19 + [1000] * count):
                resource = f"files/{number}/" + "x" * size
                policies[f"p{number}"] = policy(statement("Allow", "GetObject", resource))
            policy_of_user = {f"u{number}": f"p{number}" for number in range(count)}
            return export(policies=policies, **users(**policy_of_user))

        def fits(count):
            return "the limit is 380 KiB" not in self.run_import(export_of(count), "--dry-run", status=None)

        self.expect(self.source.put("/photos"), 200)  # A refused import must not copy this bucket either.

        # Dry runs find the largest number of users that fits. With one more, nothing is imported.
        before = self.accounts()
        most = 0
        while most < 15 and fits(most + 1):
            most += 1
        self.assertIn("nothing was imported", self.run_import(export_of(most + 1), status=1))
        self.assertEqual(self.accounts(), before)
        self.expect(endpoint_of(self.master, account=ROOT).head("/photos"), 404)

        # What is already stored does not count twice, and the store has little space left in the end.
        self.run_import(export_of(most - 1))
        self.assertTrue(fits(most))
        self.assertFalse(fits(most + 1))
        self.run_import(export_of(most))
        self.accounts(action="add", access_key="one-more")
        self.run_import(export_of(most))
        large = {"action": "add", "policy": "large",
                 "document": json.dumps(policy(statement("Allow", "GetObject", "x" * 7000)))}
        self.expect(fetch("POST", self.master.url + "/admin/accounts", json.dumps(large).encode(),
                          basic(ROOT)), 413)

    def test_a_policy_that_tests_addresses_needs_the_option(self):
        condition = {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}
        local = policy(statement("Allow", "GetObject", Condition=condition))
        before = self.accounts()
        path = export(policies={"local": local}, **users(ann="local"))
        self.assertIn("--trust-source-ip", self.run_import(path, status=1))
        self.assertEqual(self.accounts(), before)
        self.run_import(path, "--trust-source-ip")
        self.assert_rights(ann="r")

    def test_a_deleted_user_cannot_pass_for_root(self):
        """A parent that the file lacks counts as MinIO's root user if it is the access key for the source.
        Here that access key has the deleted parent's name, but the source does not accept it."""
        before = self.accounts()
        self.source.account = ("deleted", "its-secret-key")

        for buckets in ([], ["files"]):
            self.run_import(export(svcaccts={"orphan": service("deleted")}), *buckets, status=1)
        self.assertEqual(self.accounts(), before)

    def test_an_invalid_file_imports_nothing(self):
        before = self.accounts()
        ann = users(ann="")
        oversized = "x" * 5000000

        def check(case, path, *, says):
            with self.subTest(case):
                self.assertIn(says, self.run_import(path, status=1))

        check("plain text", file_with("text"), says="Not a zip")
        check("a missing file", file_with("") + ".missing", says="No such file")
        check("a large file", file_with(oversized), says="larger than 4 MiB")
        check("large only when unpacked", export(**ann, groups={oversized: {}}), says="larger than 4 MiB")
        check("a missing part", export(**ann, groups=None), says="groups.json is missing")
        check("a string for the list of members",
              export(**ann, groups={"g": {"status": "enabled", "members": "ann"}}), says="MinIO's format")
        check("a space after a secret key",
              export(users={"ann": {**USER, "secretKey": SECRET + " "}}), says="without spaces")
        self.assertEqual(self.accounts(), before)


class Groups(ImportCase, ClusterTest):
    def export_with_staff(self, *staff):
        return export(policies={"all": EVERYTHING, "keep": policy(statement("Deny", "PutObject"))},
                      **users(ann="", bob="", cat="all"), svcaccts={"job": service("ann")},
                      groups={"staff": group(*staff), "careful": group("bob"), "no writes": group("cat")},
                      group_mappings={"staff": {"policy": "all"}, "careful": {"policy": "keep"},
                                      "no writes": {"policy": "keep"}})

    def test_members_keep_their_rights_through_an_upgrade_until_they_leave_the_group(self):
        self.start_source()
        fixture = Fixture(self, RELEASE_1_4, "imported-users")
        path = self.export_with_staff("ann", "bob")
        cluster = self.new_cluster(**self.options("--s3", str(free_port())), release=fixture.programs)
        self.fill_target(cluster.master)

        # Release 1.4 has no groups, so the members get their groups' policies directly.
        if fixture.is_new:
            self.assertIn("Users: 3 added", self.run_import(path, programs=fixture.programs))
            self.assert_rights(ann="rw", job="rw", bob="r", cat="r")
        fixture.load(cluster)

        # After the upgrade, a second import creates the groups.
        cluster.restart_as(BIN)
        # "no writes" is left out, because larder does not allow a space in a group's name.
        self.assertIn("Groups: 2 added, 0 already present, 1 not", self.run_import(path))
        self.assertEqual({each["group"]: sorted(each["members"]) for each in self.accounts()["groups"]},
                         {"careful": ["bob"], "staff": ["ann", "bob"]})
        self.assert_rights(ann="rw", job="rw", bob="r", cat="r")
        self.assertIn("'ann' leaves the group 'staff'", self.run_import(self.export_with_staff("bob")))
        self.assert_rights(ann="", job="", bob="r", cat="r")

    def test_what_was_removed_under_release_1_7_stays_removed(self):
        self.start_source()
        fixture = Fixture(self, RELEASE_1_7, "removed-group")
        cluster = self.new_cluster(**self.options("--s3", str(free_port())), release=fixture.programs)
        self.fill_target(cluster.master)
        parts = {"policies": {"app": READING, "spare": READING},
                 "group_mappings": {"staff": {"policy": "app"}}}
        if fixture.is_new:
            self.run_import(export(**parts, groups={"staff": group()}), programs=fixture.programs)
            root = dict(zip(("LARDER_ACCESS_KEY", "LARDER_SECRET_KEY"), ROOT), LARDER_MASTER=self.master.url)
            run_larder("key", "group", "remove", "staff", variables=root, programs=fixture.programs)
            self.accounts(action="remove", policy="spare")
        fixture.load(cluster)
        path = export(**parts, groups={"staff": group("bob")}, **users(ann="app", bob=""))

        # After the upgrade, only the new user who is not in the removed group arrives.
        cluster.restart_as(BIN)
        output = self.run_import(path, status=1)
        self.assertIn("policy 'spare': it was removed", output)
        self.assertIn("group 'staff': it was removed", output)
        self.assert_rights(ann="r", bob="")


class SeveralMasters(ImportCase, MastersTest):
    cluster_class = S3Masters

    def test_through_a_follower(self):
        cluster = self.new_masters(masters=2, etcds=1, **self.options())
        self.start_source_and_fill_target(cluster.only_follower())
        self.import_a_reader()
        self.import_a_member()


class SeveralShards(ImportCase, ShardsTest):
    def test_through_another_shard(self):
        store = self.new_store(Guarded, **self.options())
        self.start_source_and_fill_target(store.join([*store.master_options, "--s3", str(free_port())]))
        self.import_a_reader()
        self.import_a_member()
