"""Groups of users: on every master, through recoveries, and with earlier releases."""
import json
import os
import pathlib
import shutil
import subprocess

from access import Secret, basic, file_with
from harness import BIN, SLOW, build_release, fetch, free_port, from_release
from masters import MastersTest
from s3 import endpoint_of, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters
from sessions import Session, policy, statement
from shards import ShardsTest
from supervised import ServerTest
from tool_cases import BackupTest
from waiting import wait_for

RELEASE_1_2, RELEASE_1_3, RELEASE_1_4 = "48906a19", "bcd1197c", "7081097b"
SECRET, PATHS = "the-secret-of-all", ("/docs/open", "/docs/hidden")
HIDDEN = policy(statement("s3:*", "arn:aws:s3:::docs/hidden", "Deny"))
DENY_ALL = policy(statement("s3:*", "*", "Deny"))


def status_of(user, path):
    """A follower that learns of a change during a request asks the client to repeat that request."""
    response = user.get(path)
    return (user.get(path) if b"has just been changed" in response.body else response).status


class GroupTest:
    def options(self):
        self.secret = Secret().options
        self.guard = ["--credentials", file_with("%s %s keys\n" % ROOT), *self.secret]
        return {"volumes": 1, "volume_options": self.secret, "master_options": self.guard}

    def options_with_endpoint(self):
        options = self.options()
        return with_endpoint(*options.pop("master_options"), **options)

    def key(self, command, text=SECRET, status=0, user=ROOT):
        done = subprocess.run([BIN + "/larder", "key", *command.split(), "-m", self.master.url], input=text,
                              capture_output=True, text=True, timeout=120 * SLOW,
                              env={**os.environ, "LARDER_ACCESS_KEY": user[0], "LARDER_SECRET_KEY": user[1]})
        self.assertEqual(done.returncode, status, done)
        return done.stderr if status else done.stdout

    def post(self, query="", **request):
        return fetch("POST", self.master.url + "/admin/accounts" + query, json.dumps(request).encode(),
                     basic(":".join(ROOT)))

    def furnish(self, master):
        self.master, self.root = master, endpoint_of(master, account=ROOT)
        self.expect(self.root.put("/docs"), 200)
        for path in PATHS:
            self.expect(self.root.put(path, b"value"), 200)
        self.key("policy set hidden -", HIDDEN)
        wait_for("all masters have announced their release", lambda: self.post(
            "?group", action="add", group="staff", policies=["readwrite", "hidden"]).status == 200)
        self.key("add ann --group staff --import-secret -")
        self.key("add job --parent ann --import-secret -")

    def users(self, master):
        ann, job = (endpoint_of(master, account=(name, SECRET)) for name in ("ann", "job"))
        return [ann, job, Session.of(ann)]

    def check(self, users, *statuses):
        self.assertEqual([tuple(status_of(user, path) for path in PATHS) for user in users],
                         [statuses] * len(users))

    def check_changes(self, masters):
        first = self.master
        for master in masters:
            self.master = master
            self.assertRegex(self.key("show job"), "docs +yes +partly +partly")
        self.master = first

        users = [user for master in masters for user in self.users(master)]
        for command, *statuses in (("group show staff", 200, 403),
                                   ("group remove staff ann", 403, 403),
                                   ("add ann --update --policy readonly", 200, 200),
                                   ("group add staff ann", 200, 403),
                                   ("group add staff --status disabled", 403, 403),
                                   ("group add staff --status enabled", 200, 403),
                                   ("policy set hidden -", 403, 403),
                                   ("group add staff --policy none", 200, 200)):
            self.key(command, DENY_ALL)
            self.check(users, *statuses)


class OneMaster(GroupTest, BackupTest):
    def secured(self):
        c = self.new_cluster(**self.options_with_endpoint())
        self.furnish(c.master)
        return c

    def test_the_command(self):
        self.secured()
        staff = {"group": "staff", "status": "enabled", "members": ["ann"],
                 "policies": ["readwrite", "hidden"]}
        self.key("add bob --policy none")

        # Mistakes are explained, and a member cannot edit the group.
        for command, status, message in (("group add staff bob job", 1, "'job': only an access key with"),
                                         ("group add staf --update", 1, "no group 'staf'"),
                                         ("group add staf --status disabled", 1, "no group 'staf'"),
                                         ("group disable staff", 2, "--status disabled"),
                                         ("group show staf", 1, "no group 'staf'"),
                                         ("group remove staff", 1, "still has the member 'ann'"),
                                         ("group remove staff --policy hidden", 2, "use 'group add"),
                                         ("group add staff --bucket docs", 2, "only members"),
                                         ("group add staff ann,bob", 2, "with spaces"),
                                         ("group", 2, "must be followed"),
                                         ("add eve --group staff --bucket docs", 1, "with policies")):
            self.assertIn(message, self.key(command, status=status))
        self.assertIn("403", self.key("group remove staff ann", status=1, user=("ann", SECRET)))

        # The group is unchanged, and the listings show no internal name.
        self.assertEqual(json.loads(self.key("group list --json")), [staff])
        self.assertEqual(json.loads(self.key("group show staff --json")), staff)
        self.assertRegex(self.key("group list"), "staff +enabled +1  readwrite,hidden\n")
        self.assertIn("(policies: none; groups: staff)", self.key("list"))
        self.assertIn("no policy 'a,b'", self.key("policy show a,b", status=1))
        self.assertNotIn("#", self.key("list") + self.key("policy list"))

        self.check_changes([self.master])

        # A group can be disabled, and can be removed once it is empty.
        self.key("group add staff --status disabled")
        self.assertIn("'staff' is disabled", self.key("list"))
        self.key("add ann --update --group none")
        self.key("group remove staff")
        self.assertEqual(self.key("group list --json"), "[]\n")

    def test_restore_rebuild_and_rotation(self):
        c = self.secured()
        users = self.users(c.master)

        # The group's policies apply after a restore.
        self.run_tool(c, 0, "backup", c.path("backup"), *self.secret)
        self.lose_index(c)
        self.restore(c, c.path("backup"))
        c.start_master(ready=False)
        wait_for("the volume is up", lambda: b'"state":"up"' in fetch(
            "GET", c.url + "/admin/volumes", None, basic(":".join(ROOT))).body)
        self.repair(c, *self.secret)
        wait_for("the access keys are back", lambda: users[0].get(PATHS[0]).status == 200)
        self.check(users, 200, 403)

        # They also apply after a rebuild.
        c.master.stop()
        shutil.rmtree(c.path("index"))
        self.run_tool(c, 0, "rebuild", "--db", c.path("index"), "--replicas", "1", "--subvolumes", "2",
                      "--volumes", ",".join(c.names()), *self.secret)
        c.start_master()
        self.check(users, 200, 403)

        # A rotation gives new secret keys only to the members, which keep their permissions.
        self.key("rotate-all " + c.path("rotated"))
        rotated = dict(line.split() for line in pathlib.Path(c.path("rotated")).read_text().splitlines()
                       if not line.startswith("#"))
        self.assertCountEqual(rotated, ["ann", "job"])
        self.check([endpoint_of(c.master, account=pair) for pair in rotated.items()], 200, 403)

    def test_earlier_releases_refuse_and_preserve_members(self):
        c = self.secured()
        self.key("add ann --update --policy readwrite")
        self.key("add plain --import-secret -")
        grant = statement("s3:GetObject", "arn:aws:s3:::docs/*", Principal={"AWS": "ann"})
        self.expect(self.root.put("/docs", policy(grant).encode(), policy=""), 204)
        users, current = self.users(c.master), c.master.argv
        before = self.key("list --json"), self.key("group list --json")

        # An earlier release denies the members everything, whatever is edited there, and serves other users.
        for release in (RELEASE_1_4, RELEASE_1_3, RELEASE_1_2):
            c.master.stop()
            c.master.argv = from_release(build_release(release), current)
            c.start_master()
            self.key("add ann --update --import-secret -")
            if release != RELEASE_1_2:
                self.key("add ann --update --status enabled --expires never")
                self.key("add ann --update --policy readwrite", status=1)
                self.key("add ann --update --permissions read --prefix /", status=1)
            self.post(action="update", access_key="policy#group#staff", secret_key=SECRET)
            for user in (*users, endpoint_of(c.master, account=("policy#group#staff", SECRET))):
                self.expect(user.get("/docs/hidden"), 400, 403)
            self.check([endpoint_of(c.master, account=("plain", SECRET))], 200, 200)
            self.assertIn("upgrade all masters", self.key("group list", status=1))

        # The groups are intact after the return to this release.
        c.master.stop()
        c.master.argv = current
        c.start_master()
        self.assertEqual((self.key("list --json"), self.key("group list --json")), before)
        self.check(users, 200, 403)

    def test_release_1_4_removes_a_policy_that_replaces_a_built_in_one(self):
        c = self.secured()
        only_open = policy(statement("s3:*", "arn:aws:s3:::docs/open"))
        self.key("policy set readwrite -", only_open)
        self.key("group add staff --policy readwrite")
        users, current = self.users(c.master), c.master.argv

        # Removing the policy under release 1.4 locks the members out, instead of giving them the built-in
        # policy.
        for argv, command in ((from_release(build_release(RELEASE_1_4), current), "policy remove readwrite"),
                              (current, "group show staff")):
            c.master.stop()
            c.master.argv = argv
            c.start_master()
            self.key(command)
        for user in users:
            self.expect(user.get("/docs/hidden"), 400, 403)
        for said in c.master.log_text(), self.key("group add staff --policy readwrite", status=1):
            self.assertIn("the group 'staff' is locked out", said)

        # Setting the policy again lets them back in.
        self.key("policy set readwrite -", only_open)
        self.check(users, 200, 403)


class Files(ServerTest):
    def start(self, *options):
        store = self.local_machine()
        (store / "secret").write_text("a cluster secret that is long enough\n")
        (store / "own").write_text("owner secret keys\nfiled secret download #+iam policies=\n")
        store.start("a", "--secret", "secret", *options)
        return store

    def test_the_mirror_of_release_1_4_keeps_groups(self):
        store = self.start()
        mirror, current = store.home / "security/credentials", store.program
        store.until("the mirror has a revision", lambda: "#revision=" in mirror.read_text())
        store.larder("key", "add", "ann", "--policy", "none", "--status", "disabled", "--expires", "90d")
        store.larder("key", "group", "add", "staff", "ann", "--policy", "readonly", "--status", "disabled")
        lines = [line for line in mirror.read_text().splitlines() if "#+groups" in line]
        self.assertEqual(len(lines), 2)

        # The lines about groups survive when either release rewrites the mirror.
        for name, program in (("earlier", build_release(RELEASE_1_4) + "/larder"), ("later", current)):
            store.stop()
            store.program = program
            store.start("a", "--secret", "secret")
            store.larder("key", "add", name)
            self.assertLess(set(lines), set(mirror.read_text().splitlines()))
        self.assertIn("Members:   ann\n", store.larder("key", "group", "show", "staff"))
        self.assertEqual(list(mirror.parent.glob("*.refused-*")), [])

    def test_an_own_file_names_the_groups_of_its_users(self):
        store = self.start("--credentials", "own")
        store.larder("key", "group", "add", "staff")
        for command in ("group add staff filed", "add filed --update --group staff"):
            done = subprocess.run([BIN + "/larder", "key", *command.split(), "--store", store.home],
                                  capture_output=True, text=True, timeout=60 * SLOW)
            self.assertIn("must be in that file", done.stderr)
        (store / "own").write_text("owner secret keys\nfiled secret download #+iam policies= groups=staff\n")
        store.until("the file is read", lambda: "filed" in store.larder("key", "group", "show", "staff"))


class SeveralMasters(GroupTest, MastersTest):
    cluster_class = S3Masters

    def test_changes_reach_a_follower(self):
        c = self.new_masters(masters=2, etcds=1, **self.options())
        self.furnish(c.leader_and_follower(ROOT)[1])
        self.check_changes(c.masters)


class SeveralShards(GroupTest, ShardsTest):
    def two_shards(self):
        store = self.new_store(Guarded, **self.options_with_endpoint())
        return store, store.join([*self.guard, "--s3", str(free_port())])

    def test_changes_reach_every_shard(self):
        store, second = self.two_shards()
        self.furnish(second)
        self.check_changes([store.master, second])

    def test_new_members_wait_for_a_shard_of_release_1_4(self):
        store, second = self.two_shards()
        self.furnish(store.master)
        second.stop()
        second.argv = from_release(build_release(RELEASE_1_4), second.argv)
        second.start()
        wait_for("the earlier release is noticed", lambda: b"understands groups" in self.post(
            "?group", action="update", group="staff", add_members=["ann"]).body)
        self.assertIn("a release after 1.4.0", self.key("add bob --group staff", status=1))
        self.check([endpoint_of(second, account=("ann", SECRET))], 403, 403)
        self.key("group remove staff ann")
