"""Groups of users: on every master, through recoveries, and after an upgrade.

Most stores have the objects /docs/open and /docs/hidden, and the group "staff", whose policies "readwrite"
and "hidden" allow everything except /docs/hidden. Its member "ann" has the service account "job", which is
an access key with her permissions. `--import-secret -` gives a user the secret key SECRET.

The store keeps a group as an entry with the internal name "policy#group#NAME". The mirror is
security/credentials, the file to which `larder server` copies the stored access keys.
"""
import json
import pathlib
import shutil

from access import Secret, basic, file_with
from command_runner import run_larder
from fixtures import Fixture
from harness import BIN, build_release, fetch, free_port
from masters import MastersTest
from s3 import endpoint_of, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters
from sessions import Session, policy, statement
from shards import ShardsTest
from supervised import ServerTest
from tool_cases import BackupTest
from waiting import wait_for

RELEASE_1_4 = "7081097b"
RELEASE_1_5 = "4fd1e56f"
SECRET = "the-secret-of-all"
HIDDEN = policy(statement("s3:*", "arn:aws:s3:::docs/hidden", "Deny"))
DENY_ALL = policy(statement("s3:*", "*", "Deny"))


def status_of(user, path):
    """A follower that learns of a change during a request asks the client to repeat that request."""
    response = user.get(path)
    if b"has just been changed" in response.body:
        response = user.get(path)
    return response.status


class GroupTest:
    programs = BIN  # run_key() finds the command here.

    def options(self):
        """Returns the options of a store, and keeps its `secret_options` and `master_options`."""
        self.secret_options = Secret().options
        self.master_options = ["--credentials", file_with("%s %s keys\n" % ROOT), *self.secret_options]
        return {"volumes": 1, "volume_options": self.secret_options, "master_options": self.master_options}

    def options_with_endpoint(self):
        options = self.options()
        return with_endpoint(*options.pop("master_options"), **options)

    def run_key(self, command, data=SECRET, user=ROOT, **options):
        """Runs `larder key` at `self.master`, as that user. `data` is its standard input."""
        access_key, secret_key = user
        variables = {"LARDER_ACCESS_KEY": access_key, "LARDER_SECRET_KEY": secret_key}
        return run_larder("key", *command.split(), "-m", self.master.url, data=data, variables=variables,
                          programs=self.programs, **options)

    def post_accounts(self, query="", **request):
        return fetch("POST", self.master.url + "/admin/accounts" + query, json.dumps(request).encode(),
                     basic(":".join(ROOT)))

    def create_objects_and_staff(self, master):
        """Creates the objects, the group "staff", its member "ann", and her service account "job".
        Later commands go to this master."""
        self.master = master
        self.root = endpoint_of(master, account=ROOT)
        self.expect(self.root.put("/docs"), 200)
        for path in ("/docs/open", "/docs/hidden"):
            self.expect(self.root.put(path, b"value"), 200)
        self.run_key("policy set hidden -", data=HIDDEN)
        staff = {"action": "add", "group": "staff", "policies": ["readwrite", "hidden"]}
        wait_for("all masters have announced their release",
                 lambda: self.post_accounts("?group", **staff).status == 200)
        self.run_key("add ann --group staff --import-secret -")
        self.run_key("add job --parent ann --import-secret -")

    def clients_of_ann(self, master):
        """Returns S3 clients for "ann", for her service account, and for a temporary access key of hers."""
        ann = endpoint_of(master, account=("ann", SECRET))
        job = endpoint_of(master, account=("job", SECRET))
        return [ann, job, Session.of(ann)]

    def assert_statuses(self, users, *, open_object, hidden_object):
        for user in users:
            self.assertEqual(status_of(user, "/docs/open"), open_object, user.account[0])
            self.assertEqual(status_of(user, "/docs/hidden"), hidden_object, user.account[0])

    def check_group_edits_apply_at_once(self, masters):
        first = self.master
        for master in masters:
            self.master = master
            # "job" may list the bucket, but may read and write only a part of it.
            self.assertRegex(self.run_key("show job").stdout, "docs +yes +partly +partly")
        self.master = first

        users = [user for master in masters for user in self.clients_of_ann(master)]
        self.run_key("group show staff")
        self.assert_statuses(users, open_object=200, hidden_object=403)

        # Outside the group, ann has only her own policies.
        self.run_key("group remove staff ann")
        self.assert_statuses(users, open_object=403, hidden_object=403)
        self.run_key("add ann --update --policy readonly")
        self.assert_statuses(users, open_object=200, hidden_object=200)

        # The group's Deny overrides her own policy.
        self.run_key("group add staff ann")
        self.assert_statuses(users, open_object=200, hidden_object=403)

        # A disabled group denies its members everything.
        self.run_key("group add staff --status disabled")
        self.assert_statuses(users, open_object=403, hidden_object=403)
        self.run_key("group add staff --status enabled")
        self.assert_statuses(users, open_object=200, hidden_object=403)

        # Changes to the group's policies reach the members.
        self.run_key("policy set hidden -", data=DENY_ALL)
        self.assert_statuses(users, open_object=403, hidden_object=403)
        self.run_key("group add staff --policy none")
        self.assert_statuses(users, open_object=200, hidden_object=200)


class OneMaster(GroupTest, BackupTest):
    def start_store(self, release=None):
        cluster = self.new_cluster(**self.options_with_endpoint(), release=release)
        self.programs = cluster.programs
        self.create_objects_and_staff(cluster.master)
        return cluster

    def test_the_command(self):
        self.start_store()
        staff = {"group": "staff", "status": "enabled", "members": ["ann"],
                 "policies": ["readwrite", "hidden"]}
        self.run_key("add bob --policy none")

        def check_refusal(command, *, exit_status, says, user=ROOT):
            self.assertIn(says, self.run_key(command, exit_status=exit_status, user=user).stderr)

        # Mistakes are explained, and a member cannot edit the group.
        check_refusal("group add staff bob job", exit_status=1, says="'job': only an access key with")
        check_refusal("group add staf --update", exit_status=1, says="no group 'staf'")
        check_refusal("group add staf --status disabled", exit_status=1, says="no group 'staf'")
        check_refusal("group disable staff", exit_status=2, says="--status disabled")
        check_refusal("group show staf", exit_status=1, says="no group 'staf'")
        check_refusal("group remove staff", exit_status=1, says="still has the member 'ann'")
        check_refusal("group remove staff --policy hidden", exit_status=2, says="use 'group add")
        check_refusal("group add staff --bucket docs", exit_status=2, says="only members")
        check_refusal("group add staff ann,bob", exit_status=2, says="with spaces")
        check_refusal("group", exit_status=2, says="must be followed")
        check_refusal("add eve --group staff --bucket docs", exit_status=1, says="with policies")
        check_refusal("group remove staff ann", user=("ann", SECRET), exit_status=1, says="403")

        # The group is unchanged, and the listings show no internal name.
        self.assertEqual(self.run_key("group list --json").json(), [staff])
        self.assertEqual(self.run_key("group show staff --json").json(), staff)
        self.assertRegex(self.run_key("group list").stdout, "staff +enabled +1  readwrite,hidden\n")
        self.assertIn("(policies: none; groups: staff)", self.run_key("list").stdout)
        self.assertIn("no policy 'a,b'", self.run_key("policy show a,b", exit_status=1).stderr)
        self.assertNotIn("#", self.run_key("list").stdout + self.run_key("policy list").stdout)

        self.check_group_edits_apply_at_once([self.master])

        # A group can be disabled, and can be removed once it is empty.
        self.run_key("group add staff --status disabled")
        self.assertIn("'staff' is disabled", self.run_key("list").stdout)
        self.run_key("add ann --update --group none")
        self.run_key("group remove staff")
        self.assertEqual(self.run_key("group list --json").stdout, "[]\n")

    def test_a_group_applies_after_a_restore_a_rebuild_and_a_rotation(self):
        cluster = self.start_store()
        users = self.clients_of_ann(cluster.master)

        # The group's policies apply after a restore.
        cluster.run_larder("backup", cluster.path("backup"), *self.secret_options)
        self.lose_index(cluster)
        self.restore(cluster, cluster.path("backup"))
        cluster.start_master(ready=False)
        as_root = basic(":".join(ROOT))
        wait_for("the volume is up",
                 lambda: b'"state":"up"' in fetch("GET", cluster.url + "/admin/volumes", None, as_root).body)
        self.repair(cluster, *self.secret_options)
        wait_for("the access keys are back", lambda: users[0].get("/docs/open").status == 200)
        self.assert_statuses(users, open_object=200, hidden_object=403)

        # They also apply after a rebuild.
        cluster.master.stop()
        shutil.rmtree(cluster.path("index"))
        cluster.run_larder("rebuild", "--db", cluster.path("index"), "--replicas", "1", "--subvolumes", "2",
                           "--volumes", ",".join(cluster.names()), *self.secret_options)
        cluster.start_master()
        self.assert_statuses(users, open_object=200, hidden_object=403)

        # A rotation gives new secret keys only to the members, which keep their permissions.
        self.run_key("rotate-all " + cluster.path("rotated"))
        lines = pathlib.Path(cluster.path("rotated")).read_text().splitlines()
        rotated = dict(line.split() for line in lines if not line.startswith("#"))
        self.assertCountEqual(rotated, ["ann", "job"])
        users = [endpoint_of(cluster.master, account=account) for account in rotated.items()]
        self.assert_statuses(users, open_object=200, hidden_object=403)

    def test_a_policy_that_release_1_4_has_removed_does_not_become_the_built_in_one(self):
        def restart_as(programs):
            cluster.restart_as(programs)
            self.programs = programs

        fixture = Fixture(self, RELEASE_1_5, "downgraded-group")
        cluster = self.start_store(release=fixture.programs)
        only_open = policy(statement("s3:*", "arn:aws:s3:::docs/open"))
        if fixture.is_new:
            self.run_key("policy set readwrite -", data=only_open)
            self.run_key("group add staff --policy readwrite")
            with fixture.in_fifty_years():
                _, _, session = self.clients_of_ann(cluster.master)
            self.credentials = session.key, session.secret, session.token

            # The store was downgraded to release 1.4 for a while, which knows no groups. Removing the policy
            # there locks the members out.
            restart_as(build_release(RELEASE_1_4))
            self.run_key("policy remove readwrite")
        fixture.load(cluster, remember=["credentials"])
        users = [endpoint_of(cluster.master, account=(name, SECRET)) for name in ("ann", "job")]
        users.append(Session(self.root.port, *self.credentials))

        restart_as(BIN)
        self.run_key("group show staff")

        for user in users:
            self.expect(user.get("/docs/hidden"), 400, 403)
        self.assertIn("the group 'staff' is locked out", cluster.master.log_text())
        refusal = self.run_key("group add staff --policy readwrite", exit_status=1)
        self.assertIn("the group 'staff' is locked out", refusal.stderr)

        # Setting the policy again lets them back in.
        self.run_key("policy set readwrite -", data=only_open)
        self.assert_statuses(users, open_object=200, hidden_object=403)


class Files(ServerTest):
    def start(self, *options):
        store = self.local_machine()
        (store / "secret").write_text("a cluster secret that is long enough\n")
        # This is an operator's own credentials file. "filed" is a user who has no policies yet.
        (store / "own").write_text("owner secret keys\nfiled secret download #+iam policies=\n")
        store.start("a", "--secret", "secret", *options)
        return store

    def test_an_own_file_names_the_groups_of_its_users(self):
        store = self.start("--credentials", "own")
        store.run_larder("key", "group", "add", "staff")
        for command in ("group add staff filed", "add filed --update --group staff"):
            refusal = store.run_larder("key", *command.split(), exit_status=1)
            self.assertIn("must be in that file", refusal.stderr)

        (store / "own").write_text("owner secret keys\nfiled secret download #+iam policies= groups=staff\n")
        wait_for("the file is read",
                 lambda: "filed" in store.run_larder("key", "group", "show", "staff").stdout)


class SeveralMasters(GroupTest, MastersTest):
    cluster_class = S3Masters

    def test_changes_reach_a_follower(self):
        cluster = self.new_masters(masters=2, etcds=1, **self.options())
        self.create_objects_and_staff(cluster.only_follower())
        self.check_group_edits_apply_at_once(cluster.masters)


class SeveralShards(GroupTest, ShardsTest):
    def two_shards(self):
        store = self.new_store(Guarded, **self.options_with_endpoint())
        second = store.join([*self.master_options, "--s3", str(free_port())])
        return store, second

    def test_changes_reach_every_shard(self):
        store, second = self.two_shards()
        self.create_objects_and_staff(second)
        self.check_group_edits_apply_at_once([store.master, second])
