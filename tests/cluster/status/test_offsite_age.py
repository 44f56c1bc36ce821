"""The store remembers the age of each offsite copy, and only a token's access key may report it.

`larder offsite` copies a store to another site, and reports each success with PUT /admin/offsite. It uses the
access key in its token, which is marked by the prefix /admin/offsite together with the permission to read all
keys. A nightly copy is overdue after 30 hours, and a store remembers at most 16 copies.
"""
import json
import random
import re

from access import basic
from command_runner import ANY
from harness import ClusterTest, Raw, fetch
from masters import MastersTest
from sessions import policy, statement
from shards import ShardsTest
from slow_index import FOREVER_MS, SlowIndex
from supervised import Endpoint, ServerTest, objects, snapshot
from timing import real_timeouts
from waiting import wait_for

HOUR = 3600
# This is how the JSON, the metrics and `larder status` say that the master could not read the list of copies.
UNKNOWN = '"offsite_unknown"|\nlarder_offsite_unknown 1|offsite copies: unknown'
ROOT_KEY = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=the-root-password"]


def put_offsite(server, query, account=None):
    headers = basic(":".join(account)) if account else None
    return fetch("PUT", f"{server.url}/admin/offsite?{query}", b"", headers, follow=True)


def report_age(server, hours, account=None, name="usb"):
    """Reports that the copy last succeeded so many hours ago."""
    return put_offsite(server, f"name={name}&schedule=nightly&age={hours * HOUR}", account)


def once_known(read):
    """Repeats `read` only while its text says that the copies are unknown."""
    def attempt():
        text = read()
        return not re.search(UNKNOWN, text) and text
    return wait_for("the master reads its index", attempt)


def page_of(server, page):
    return fetch("GET", f"{server.url}/admin/{page}").body.decode()


def overdue(server, page="status"):
    """Returns whether each copy is overdue, by name."""
    copies = json.loads(once_known(lambda: page_of(server, page))).get("offsite", [])
    return {copy["name"]: copy.get("overdue", False) for copy in copies}


def paths_without_stamps(volume):
    """Lists a volume's files and directories, except its stamps, which are written in the background."""
    return {path for path in snapshot(volume) if not path.match(".larder/stamp*")}


class OneMachine(ServerTest):
    def test_only_the_key_of_a_token_gains_permissions(self):
        def add_key(name, *options):
            output = store.run_larder("key", "add", name, "--json", *options).stdout
            return name, json.loads(output.splitlines()[0])["secret_key"]

        store = self.local_machine()
        store.start("a", env=ROOT_KEY)
        token = add_key("token", "--permissions", "ciphertext", "--prefix", "/,/admin/offsite")
        # These lack the prefix, are only a child of the token's access key, or cannot read all keys.
        others = [add_key("reader", "--permissions", "ciphertext,write"), add_key("job", "--parent", "token"),
                  add_key("narrow", "--prefix", "/docs/,/admin/offsite")]
        document = policy(statement("s3:GetObject", "arn:aws:s3:::docs/*", Principal="*")).encode()
        self.expect(store.s3().put("/docs"), 200)
        self.expect(store.s3().put("/docs", document, policy=""), 200, 204)

        # No other access key may report, not even the administrator's.
        for account in others:
            self.expect(report_age(store, 0, account), 403)
            self.expect(put_offsite(store, "name=usb&forget", account), 403)
            self.expect(Endpoint(store.settings["s3"], account).get("/docs", policy=""), 403)
        self.expect(report_age(store, 0, store.account()), 403)

        # The token's access key may report and read policies, but nothing more.
        s3 = Endpoint(store.settings["s3"], token)
        self.expect(report_age(store, 0, token), 200)
        self.expect(s3.get("/docs", policy=""), 200)
        self.expect(s3.put("/docs", document, policy=""), 403)
        self.expect(s3.put("/docs/a", b"a"), 403)
        for page in ("status", "accounts", "checkpoint"):
            self.expect(fetch("GET", f"{store.url}/admin/{page}", None, basic(":".join(token))), 403)

        # The administrator may make the store forget a copy.
        self.expect(put_offsite(store, "name=usb&forget", store.account()), 200)
        self.assertEqual(store.admin("offsite"), {"offsite": []})

    def test_an_overdue_copy_is_only_a_warning(self):
        def status():
            return store.run_larder("status").stdout

        store = self.local_machine()
        store.start("a")
        store.settle()
        volume = paths_without_stamps(store / "a/volume")

        self.expect(put_offsite(store, "name=usb&schedule=nightly"), 200)
        self.assertIn("has not succeeded yet", once_known(status))
        self.expect(report_age(store, hours=5), 200)
        self.assertIn("offsite copy: usb (nightly) last succeeded 5 hours ago", once_known(status))
        self.expect(report_age(store, hours=31), 200)
        # The reports have created no file on the volume.
        self.assertEqual(paths_without_stamps(store / "a/volume"), volume)

        # After 31 hours, a nightly copy is overdue. The store remembers that, and stays ready.
        store.restart("a")
        self.assertIn("warning: the offsite copy usb (nightly) is overdue", once_known(status))
        metrics = once_known(lambda: store.request("GET", "/admin/metrics").body.decode())
        self.assertIn('larder_offsite_overdue{copy="usb"} 1\n', metrics)
        self.expect(store.request("GET", "/admin/ready"), 200)

        # A report with an invalid name, schedule or age is refused, and so is a 17th copy.
        for query in ("name=a%22b&schedule=nightly", "name=a%00b&forget", "name=a&schedule=weekly",
                      "name=a&schedule=nightly&age=", "name=a&schedule=nightly&age=99999999999"):
            self.expect(put_offsite(store, query), 400)
        statuses = [report_age(store, 0, name=f"copy{number}").status for number in range(16)]
        self.assertEqual(statuses, [200] * 15 + [412])

    def test_a_report_causes_no_new_count(self):
        """A change to the index normally outdates the counts of the buckets, so that "current" is false. A
        report must not do that. "sequence" is the number of the index's latest change."""
        def counted():
            status = store.admin("status")
            return status["buckets"].get("current") and status

        def status_after_report():
            """Returns False if a background job has changed the index too."""
            before = wait_for("the keys are counted", counted, every=0.1)
            self.expect(report_age(store, hours=0), 200)
            after = store.admin("status")
            return after["sequence"] == before["sequence"] + 1 and after

        store = self.local_machine()
        store.start("a")
        self.fill(store, objects(1))
        store.settle()
        for _ in range(3):
            status = wait_for("the report is the only change", status_after_report, every=0.1)
            self.assertTrue(status["buckets"].get("current"), status)


class SlowDisk(ClusterTest):
    def test_unread_copies_are_unknown(self):
        """The index does not fit into its cache, so a listing occupies the master's only disk thread."""
        store = self.new_cluster(volumes=1, replicas=1, master_options=["--cache=1M", "--pool-threads=1"])
        # These keys are long and random, so they take much space in the index.
        for number in range(600):
            self.expect(store.put("/" + random.Random(number).randbytes(490).hex(), b"x"), 201)
        self.expect(report_age(store.master, hours=31), 200)
        store.master.stop()
        disk = SlowIndex(store.path("slow"))
        disk.apply_to(store.master)
        store.start_master()

        disk.delay(FOREVER_MS)
        self.addCleanup(disk.delay, 0)
        listing = Raw(store.master.port, 60).send(b"GET /?list HTTP/1.1\r\nHost: localhost\r\n\r\n")
        self.addCleanup(listing.close)
        wait_for("the metrics are incomplete", lambda: "usb" not in page_of(store.master, "metrics"))
        self.assertRegex(page_of(store.master, "metrics"), UNKNOWN)
        self.assertRegex(store.run_larder("status", exit_status=ANY).stdout, UNKNOWN)

        disk.delay(0)
        self.assertEqual(overdue(store.master), {"usb": True})


class Failover(MastersTest):
    @real_timeouts
    def test_the_next_leader_knows_the_age(self):
        store = self.new_masters(masters=2, etcds=1, volumes=1)
        leader, follower = store.writer(), store.followers()[0]
        self.expect(report_age(follower, hours=31), 200)

        leader.stop()
        self.assertIs(store.writer(), follower)
        self.assertEqual(overdue(follower), {"usb": True})
        wait_for("the new leader accepts a report", lambda: report_age(follower, hours=0).status == 200)
        self.assertEqual(overdue(follower), {"usb": False})


class TwoShards(ShardsTest):
    def test_a_shard_may_miss_a_report_but_not_a_removal(self):
        store = self.new_store(shards=2, volumes=1)
        first, second = store.shards
        self.expect(report_age(first, hours=31), 200)
        self.assertEqual(overdue(second, "status?own"), {"usb": True})

        # While a shard is down, a copy cannot be forgotten. The shard misses a report, but shows it later,
        # because the lists of all shards are merged.
        second.stop()
        self.expect(put_offsite(first, "name=other&forget"), 503)
        self.expect(report_age(first, hours=0), 200)
        second.start()
        store.wait_connected()
        self.assertEqual(overdue(second, "offsite"), {"usb": False})
        self.assertEqual(overdue(second), {"usb": False})

        self.expect(put_offsite(second, "name=usb&forget"), 200)
        self.assertEqual(overdue(first), {})
