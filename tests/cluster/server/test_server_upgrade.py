"""The directories of `larder server` from earlier releases open intact, also in a cluster.

EARLIER is a commit of the earlier release. A machine runs the release that its `program` names, and loading a
fixture sets that to LARDER. record() reads members.json, in which a machine remembers its store, disks and
volumes. The roster has what all machines must agree on, and a seat is a membership of etcd. In a cluster,
assert_serves() checks that a machine accepts a write, and has all objects in `self.stored`.
"""
import contextlib
import itertools
import json
import threading

from access import basic
from access_logs import await_line, lines
from client_keys import sse_c_headers
from coding import LARGE, labels_of
from command_runner import ANY
from contents import compressible
from failover import FailoverTest, roster
from fixtures import Fixture
from harness import build_release, fetch
from histories import versioning
from receivers import Receiver, document, rule
from sessions import Session, policy, statement
from supervised import LARDER, Endpoint, ServerTest, objects, wipe
from waiting import wait_for

ROOT = ("root", "root-password")
VARIABLES = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=root-password", "LARDER_BUCKETS=photos"]
MINIO_VARIABLES = ["MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=root-password", "LARDER_BUCKETS=photos"]
S3_URL = "https://s3.example"
# The settings that a store gets, by their path and their S3 subresource.
DOCUMENTS = {
    ("/photos", "quota"): b"<BucketQuota><Bytes>1000000000</Bytes></BucketQuota>",
    ("/photos", "object-lock"): b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
                                b"</ObjectLockConfiguration>",
    ("/photos/held", "tagging"): b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet>"
                                 b"</Tagging>",
    ("/photos/held", "legal-hold"): b"<LegalHold><Status>ON</Status></LegalHold>"}
POPULATION = ["kept", "removed", "versions", "documents"]  # populate() sets these attributes.


class EarlierStore:
    """Gives a store of the release EARLIER access keys, versions and settings, and checks them later."""

    def use_programs(self, programs, *machines):
        for machine in machines:
            machine.program = programs + "/larder"

    def add_key(self, machine, name, *options):
        """Returns the new access key and its secret key."""
        output = machine.run_larder("key", "add", name, "--json", *options).stdout
        [line] = [line for line in output.splitlines() if line.startswith("{")]
        return name, json.loads(line)["secret_key"]

    def await_key(self, machine, account, status):
        def has_status():
            response = fetch("GET", machine.url + "/admin/account", None, basic(":".join(account)))
            return response.status == status

        wait_for(f"the access key {account[0]} gets {status}", has_status, every=0.1, ignoring=OSError)

    def populate(self, machine):
        """Fills the store, and notes what assert_populated() expects."""
        self.kept = self.add_key(machine, "kept")
        self.removed = self.add_key(machine, "removed")
        self.await_key(machine, self.removed, 200)
        machine.run_larder("key", "remove", "removed")
        self.await_key(machine, self.removed, 403)

        s3 = Endpoint(machine.settings["s3"], ROOT)
        self.patiently(lambda: versioning(s3, "/photos"), 200)
        self.versions = {}
        for body in b"old", b"new":
            response = self.expect(s3.put("/photos/held", body), 200)
            self.versions[response.headers["x-amz-version-id"]] = body

        for (path, name), body in DOCUMENTS.items():
            self.expect(s3.put(path, body, **{name: ""}), 200)
        self.documents = self.read_documents(s3)

    def read_documents(self, s3):
        return [self.patiently(lambda path=path, name=name: s3.get(path, **{name: ""}), 200).body
                for path, name in DOCUMENTS]

    def assert_populated(self, machine):
        self.await_key(machine, ROOT, 200)
        self.await_key(machine, self.kept, 200)
        self.await_key(machine, self.removed, 403)

        s3 = Endpoint(machine.settings["s3"], ROOT)
        self.assertEqual(self.read_documents(s3), self.documents)
        for version, body in self.versions.items():
            response = self.patiently(lambda version=version: s3.get("/photos/held", versionId=version), 200)
            self.assertEqual(response.body, body)

        # The legal hold still protects the latest version.
        latest = list(self.versions)[-1]
        self.patiently(lambda: s3.delete("/photos/held", versionId=latest), 403)


class OneMachine(EarlierStore, ServerTest):
    EARLIER = "86706ca"  # release 0.1.0

    def test_a_store_keeps_its_objects_settings_and_root_key(self):
        fixture = Fixture(self, self.EARLIER, "machine")
        store = self.local_machine()
        stored = objects(5)
        if fixture.is_new:
            self.use_programs(fixture.programs, store)
            store.start("a", "b", "--state-file", "has-store", "--zone", "cellar", env=VARIABLES)
            self.fill(store, stored)
            self.populate(store)
            self.record = store.record()
        fixture.load(store, remember=[*POPULATION, "record"])

        # The earlier release's state file still keeps an empty directory from becoming a new store.
        self.assert_refused(store, ["c", "--state-file", "has-store"], "this machine has had a store")

        # The store opens intact, even with its disks in another order.
        store.start("b", "a", "--state-file", "has-store")
        self.assert_populated(store)
        self.assert_readable(store, stored)
        for name in "store", "machine", "replicas", "settings":
            self.assertEqual(store.record()[name], self.record[name])
        store.run_larder("verify", "--deep")

        # The store still knows which access key is the root key, so a new name removes it.
        store.stop()
        store.start("a", "b", env=["LARDER_ROOT_USER=renamed", "LARDER_ROOT_PASSWORD=another"])
        self.await_key(store, ROOT, 403)
        self.await_key(store, self.kept, 200)


class NotifyingMachine(EarlierStore, ServerTest):
    EARLIER = "48906a19"  # release 1.1.0

    def queue_events(self, store, receiver):
        """Makes two changes, which the store logs, and whose events it cannot deliver. Notes the bucket's
        `rules`, and the `refused_event`."""
        s3 = Endpoint(store.settings["s3"], ROOT)
        self.expect(s3.put("/photos", document(rule("app", prefix="new/")), notification=""), 200)
        self.rules = self.expect(s3.get("/photos", notification=""), 200).body

        receiver.status = 503
        self.expect(s3.put("/photos/new/a", b"queued", {"x-amz-meta-owner": "ann"}), 200)
        self.expect(s3.delete("/photos/new/a"), 204)
        self.refused_event = wait_for("the receiver refuses the first event", lambda: receiver.posts)[0].json
        await_line(store.home / "access-log", "changes", operation="DeleteObject", object="new/a")

    def test_queued_events_sessions_and_the_access_log_survive(self):
        fixture = Fixture(self, self.EARLIER, "machine")
        receiver = Receiver(self)
        store = self.local_machine()
        store.env = [f"MINIO_NOTIFY_WEBHOOK_ENDPOINT_APP={receiver.url}",
                     "MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN_APP=token"]
        if fixture.is_new:
            self.use_programs(fixture.programs, store)
            store.start("a", env=MINIO_VARIABLES)
            self.scraper = self.add_key(store, "scraper", "--permissions", "metrics")
            self.populate(store)
            with fixture.in_fifty_years():
                session = Session.of(Endpoint(store.settings["s3"], self.kept),
                                     Policy=policy(statement("s3:GetObject", "arn:aws:s3:::photos/new/*")))
            self.session_account, self.session_token = session.account, session.token
            self.queue_events(store, receiver)
        fixture.load(store, remember=[*POPULATION, "scraper", "session_account", "session_token", "rules",
                                      "refused_event"])
        log = store / "a/access-log"
        logged = lines(log, "changes")
        targets = (store / "a/minio-webhooks").read_text()

        # After the upgrade, the webhook and its rules are the same.
        receiver.status = 200
        # A master counts at most 31 days for the time that it was stopped, so the events never expire.
        store.more["master"] = ["--webhook-max-age=32d"]
        banner = store.start("a", env=MINIO_VARIABLES)
        s3 = Endpoint(store.settings["s3"], ROOT)
        self.assertNotIn("are ignored", banner)
        self.assert_populated(store)
        self.assertEqual((store.home / "minio-webhooks").read_text(), targets)
        self.assertEqual(self.expect(s3.get("/photos", notification=""), 200).body, self.rules)

        # The queued events arrive with all that they had, and before a new one.
        self.patiently(lambda: s3.put("/photos/new/a", b"upgraded"), 200)
        events = receiver.wait(3)
        self.assertEqual([event.name for event in events],
                         ["ObjectCreated:Put", "ObjectRemoved:DeleteMarkerCreated", "ObjectCreated:Put"])
        queued_put, queued_delete, new_put = events
        self.assertLess(queued_delete.sequencer, new_put.sequencer)
        self.assertEqual(queued_put.headers["authorization"], "Bearer token")

        # Apart from the members that the current release adds, the first event equals the refused one.
        for added in ("userIdentity", "requestParameters", "responseElements", "source"):
            del queued_put.record[added]
        del queued_put.record["s3"]["bucket"]["ownerIdentity"]
        self.assertEqual(queued_put.json, self.refused_event)

        # The access log continues.
        wait_for("the access log grows", lambda: len(lines(log, "changes")) > len(logged), ignoring=OSError)
        self.assertEqual(lines(log, "changes")[:len(logged)], logged)

        # The session and the metrics key keep their permissions.
        temporary = Endpoint(store.settings["s3"], self.session_account)
        token = {"x-amz-security-token": self.session_token}
        self.assertEqual(self.expect(temporary.get("/photos/new/a", token), 200).body, b"upgraded")
        self.expect(temporary.get("/photos/held", token), 403)
        as_scraper = basic(":".join(self.scraper))
        self.expect(fetch("GET", store.url + "/admin/metrics", headers=as_scraper), 200)
        self.expect(fetch("GET", store.url + "/photos/held", headers=as_scraper), 403)


class CodedMachine(EarlierStore, ServerTest):
    EARLIER = "bcd1197c"  # release 1.3.0

    def test_the_erasure_code_key_policies_and_minios_options_survive(self):
        fixture = Fixture(self, self.EARLIER, "machine")
        store = self.local_machine()
        origin = "https://app.example"
        large = compressible("large", LARGE)
        store.env = [*MINIO_VARIABLES, f"MINIO_API_CORS_ALLOW_ORIGIN={origin}"]
        store.more["master"] = ["--erasure-pause=0"]
        (store / "policy.json").write_text(policy(statement("s3:*", "arn:aws:s3:::photos/ann/*"),
                                                  statement("s3:DeleteObject", "*", "Deny")))

        def recorded_labels(key):
            """Returns the labels of the key's fragments, such as 1of2+1."""
            record = json.loads(store.request("GET", key + "?record").body)
            return sorted(record.get("labels", []))

        def put_and_await_fragments(key):
            self.patiently(lambda: Endpoint(store.settings["s3"], ROOT).put(key, large), 200)
            wait_for(f"{key} is converted", lambda: recorded_labels(key) == labels_of("2+1"),
                     every=0.1, ignoring=OSError)

        def preflight_status(asking_origin):
            headers = {"Origin": asking_origin, "Access-Control-Request-Method": "PUT"}
            return fetch("OPTIONS", store.settings["s3"] + "/photos/a", headers=headers).status

        # The earlier release gets a policy, an access key with a child, and an erasure-coded object.
        if fixture.is_new:
            self.use_programs(fixture.programs, store)
            store.start("a", "b", "c", "--erasure", "2+1")
            store.run_larder("key", "policy", "set", "home", store / "policy.json")
            self.ann = self.add_key(store, "ann", "--policy", "home")
            self.job = self.add_key(store, "job", "--parent", "ann")
            self.populate(store)
            put_and_await_fragments("/photos/ann/large")
        fixture.load(store, remember=[*POPULATION, "ann", "job"])

        banner = store.start("a", "b", "c")
        self.assertNotIn("ignored", banner)
        self.assert_populated(store)

        # The policy still applies to the access key and to its child.
        for account in self.ann, self.job:
            s3 = Endpoint(store.settings["s3"], account)
            self.assertTrue(self.expect(s3.get("/photos/ann/large"), 200).body == large)
            self.expect(s3.put("/photos/ann/new", b"allowed"), 200)
            self.expect(s3.delete("/photos/ann/large"), 403)
            self.expect(s3.get("/photos/held"), 403)

        # MinIO's variable for CORS still applies, and new objects are still coded.
        self.assertEqual(preflight_status(origin), 200)
        self.assertNotEqual(preflight_status("https://other.example"), 200)
        put_and_await_fragments("/photos/later")
        store.run_larder("verify", "--deep")


class ThreeMachines(EarlierStore, FailoverTest):
    EARLIER = "86706ca"  # release 0.1.0
    LATER_LINES = ()  # The lines that the master's configuration file has during the upgrade.

    def create_cluster(self, programs):
        """Starts and fills a cluster with these programs. Notes its `roster`, and the machines' `seats`."""
        first, second, _ = self.machines
        self.use_programs(programs, *self.machines)
        first.env = VARIABLES
        first.more["master"] = ["--repair-share=50"]  # This is a line for the master's configuration file.
        self.start_cluster(*self.machines)
        self.populate(second)

        # The roster has taken over the master's option, so later starts need no settings.
        first.env = []
        first.more["master"] = list(self.LATER_LINES)
        self.roster = roster(first)
        self.assertEqual(self.roster["options"]["repair-share"], "50")
        self.assertEqual(first.record()["format"], 2)  # This marks the record of a machine in a cluster.
        self.seats = [machine.record()["seat"] for machine in self.machines]

    def create_and_upgrade_cluster(self):
        fixture = Fixture(self, self.EARLIER, "three-machines")
        self.machines = self.new_hosts(3)
        if fixture.is_new:
            self.create_cluster(fixture.programs)
        fixture.load(*self.machines, remember=[*POPULATION, "stored", "roster", "seats"])

        self.upgrade_together(self.machines, "a")
        self.await_cluster(*self.machines)
        for machine in self.machines:
            self.assert_serves(machine)
            self.assert_populated(machine)

    def test_a_cluster_keeps_its_objects_settings_and_members(self):
        self.create_and_upgrade_cluster()
        first, _, third = self.machines

        # The cluster is still the same one, with the same members of etcd.
        for name in "log", "seats", "options", "replicas":
            self.assertEqual(roster(third)[name], self.roster[name])
        for machine, seat in zip(self.machines, self.seats, strict=True):
            self.assertEqual(machine.record()["seat"]["peers"], seat["peers"])
            self.assertFalse((machine / "a/index.old").exists())
        wait_for("the store is intact",
                 lambda: "all is well" in first.run_larder("verify", "--deep", exit_status=ANY).stdout,
                 every=0.1)


class EncryptingMachines(ThreeMachines):
    """An encrypted object raises the version of the log in etcd."""

    EARLIER = "4fd1e56f"  # release 1.5.0

    def populate(self, machine):
        super().populate(machine)
        s3 = Endpoint(machine.settings["s3"], ROOT)
        # sse_c_headers() returns the headers with a client's encryption key (SSE-C).
        wait_for("the upload works", lambda: s3.put("/photos/secret", b"text", sse_c_headers()).status == 200,
                 every=0.1, ignoring=OSError)

    def assert_populated(self, machine):
        super().assert_populated(machine)
        s3 = Endpoint(machine.settings["s3"], ROOT)
        self.assertEqual(self.patiently(lambda: s3.get("/photos/secret", sse_c_headers()), 200).body, b"text")


class OffsiteReleaseMachines(EncryptingMachines):
    EARLIER = "dd3da6e7"  # release 1.6.0


class NightsReleaseMachines(EncryptingMachines):
    EARLIER = "92c5e61c"  # release 1.7.0


class BackupReleaseMachines(EncryptingMachines):
    """Only the previous release can run beside this one."""

    EARLIER = "3ec691d9"  # release 1.8.0
    LATER_LINES = ("--repair-share=50",)  # Since this release, deleting the line resets the setting.

    @contextlib.contextmanager
    def writing(self, machine):
        """Writes through the machine meanwhile, and adds the acknowledged objects to `stored`."""
        done = threading.Event()
        written = {}

        def write():
            for number in itertools.count():
                key = f"/load/{len(self.stored)}-{number}"
                with contextlib.suppress(OSError):
                    if machine.request("PUT", key, key.encode()).status == 201:
                        written[key] = key.encode()
                if done.wait(0.2):
                    return

        thread = threading.Thread(target=write)
        thread.start()
        try:
            yield
            wait_for("a write of the load succeeds", lambda: written)
        finally:
            done.set()
            thread.join()
        self.stored |= written

    def create_and_upgrade_cluster(self):
        """Upgrades one machine at a time, while clients write through another one over TLS."""
        first, second, third = machines = self.machines = self.new_hosts(3)
        self.create_cluster(build_release(self.EARLIER))

        for machine, other in (second, third), (first, second), (third, first):
            self.assertTrue(other.url.startswith("https://"))
            with self.writing(other):
                machine.stop()
                self.assert_serves(other)
                machine.program = LARDER
                machine.start("a")
                self.await_cluster(*machines)

            self.assert_serves(machine)
            for each in machines:
                self.assert_populated(each)


class ListedMachines(EarlierStore, FailoverTest):
    EARLIER = "48906a19"  # release 1.1.0

    def test_a_cluster_that_was_created_with_a_list_of_machines_keeps_its_identity(self):
        fixture = Fixture(self, self.EARLIER, "listed-machines")
        machines = self.new_hosts(3)
        first, second, _ = machines
        command = ["a", "--secret", "secret", "--machines", ",".join(machine.host for machine in machines)]
        for machine in machines:
            machine.env = MINIO_VARIABLES

        if fixture.is_new:
            self.use_programs(fixture.programs, *machines)
            for machine in machines:
                (machine / "secret").write_text("0123456789abcdef" * 4)
                machine.launch(*command, "--s3-url", S3_URL)
            for machine in machines:
                machine.await_banner()
            self.await_cluster(*machines)
            self.stored = self.fill(first, objects(3))
            self.roster = roster(first)
        fixture.load(*machines, remember=["stored", "roster"])
        before = self.roster
        self.assertTrue(before["minio_root"])  # The store was created with MinIO's variables.
        self.assertEqual(before["options"]["s3-url"], S3_URL)

        def check(machine):
            self.assertNotIn("was not created with", machine.output())
            self.await_cluster(*machines)
            self.await_key(machine, ROOT, 200)
            self.assert_serves(machine)
            self.assertIn(S3_URL + "/photos/0?", machine.run_larder("share", "/photos/0").stdout)
            for name in "store", "log", "minio_root", "options", "replicas":
                self.assertEqual(roster(machine)[name], before[name])

        self.upgrade_together(machines, *command)
        check(first)

        # The second machine loses its disk, so it must derive the same CA from the cluster secret as the
        # earlier release did.
        second.stop()
        wipe(second / "a")
        second.start(*command)
        check(second)
