"""The store remembers the age of each offsite copy, and only a token's access key may report it.

`larder offsite` copies a store to another site, and reports each success with PUT /admin/offsite. It uses the
access key in its token, which is marked by the prefix /admin/offsite together with the permission to read all
keys. A nightly copy is overdue after 30 hours, and a store remembers at most 16 copies.

local_machine() prepares a machine for `larder server`, and start("a") runs that server under the name "a". An
account is a pair of an access key and its secret key. A shard is a master that owns a share of the keys.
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
from slow_reads import FOREVER_MS, SlowReads
from supervised import Endpoint, ServerTest, objects, snapshot
from timing import real_timeouts
from waiting import wait_for

HOUR = 3600
MAX_COPIES = 16
PUBLIC_READ_POLICY = policy(statement("s3:GetObject", "arn:aws:s3:::docs/*", Principal="*")).encode()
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
    """Returns the text from read(). Calls it again while that text says that the copies are unknown."""
    def text_if_known():
        text = read()
        return None if re.search(UNKNOWN, text) else text

    return wait_for("the master reads its index", text_if_known)


def status_text(store):
    return once_known(lambda: store.run_larder("status").stdout)


def add_key(store, name, *options):
    """Creates an access key, and returns its account."""
    output = store.run_larder("key", "add", name, "--json", *options).stdout
    return name, json.loads(output.splitlines()[0])["secret_key"]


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
    def store_with_a_token(self):
        """Returns a store whose bucket /docs has a policy, and the account of a token."""
        store = self.local_machine()
        store.start("a", env=ROOT_KEY)
        token = add_key(store, "token", "--permissions", "ciphertext", "--prefix", "/,/admin/offsite")
        self.expect(store.s3().put("/docs"), 200)
        self.expect(store.s3().put("/docs", PUBLIC_READ_POLICY, policy=""), 200, 204)
        return store, token

    def test_other_access_keys_lack_the_permissions_of_a_token(self):
        store, _ = self.store_with_a_token()
        accounts = {
            "without the prefix": add_key(store, "reader", "--permissions", "ciphertext,write"),
            "a child of the token's access key": add_key(store, "job", "--parent", "token"),
            "cannot read all keys": add_key(store, "narrow", "--prefix", "/docs/,/admin/offsite"),
        }

        for name, account in accounts.items():
            with self.subTest(name):
                s3 = Endpoint(store.settings["s3"], account)
                self.expect(report_age(store, hours=0, account=account), 403)
                self.expect(put_offsite(store, "name=usb&forget", account), 403)
                self.expect(s3.get("/docs", policy=""), 403)

    def test_a_token_may_report_and_read_policies_but_nothing_more(self):
        store, token = self.store_with_a_token()
        s3 = Endpoint(store.settings["s3"], token)

        self.expect(report_age(store, hours=0, account=token), 200)
        self.expect(s3.get("/docs", policy=""), 200)

        self.expect(s3.put("/docs", PUBLIC_READ_POLICY, policy=""), 403)
        self.expect(s3.put("/docs/a", b"a"), 403)
        for page in ("status", "accounts", "checkpoint"):
            self.expect(fetch("GET", f"{store.url}/admin/{page}", headers=basic(":".join(token))), 403)

    def test_the_administrator_may_forget_a_copy_but_not_report_one(self):
        store, token = self.store_with_a_token()
        administrator = store.account()

        self.expect(report_age(store, hours=0, account=administrator), 403)

        self.expect(report_age(store, hours=0, account=token), 200)
        self.expect(put_offsite(store, "name=usb&forget", administrator), 200)
        self.assertEqual(store.admin("offsite"), {"offsite": []})

    def test_an_overdue_copy_is_remembered_and_is_only_a_warning(self):
        store = self.local_machine()
        store.start("a")
        store.settle()
        paths_before = paths_without_stamps(store / "a/volume")

        # A report without an age only announces the copy.
        self.expect(put_offsite(store, "name=usb&schedule=nightly"), 200)
        self.assertIn("became known to the store just now, and has reported no success since",
                      status_text(store))

        self.expect(report_age(store, hours=5), 200)
        self.assertIn("offsite copy: usb (nightly) last succeeded 5 hours ago", status_text(store))

        # No report creates a file on the volume.
        self.expect(report_age(store, hours=31), 200)
        self.assertEqual(paths_without_stamps(store / "a/volume"), paths_before)

        # After 31 hours, a nightly copy is overdue. The store remembers that, and stays ready.
        store.restart("a")
        self.assertIn("warning: the offsite copy usb (nightly) is overdue", status_text(store))
        metrics = once_known(lambda: store.request("GET", "/admin/metrics").body.decode())
        self.assertIn('larder_offsite_overdue{copy="usb"} 1\n', metrics)
        self.expect(store.request("GET", "/admin/ready"), 200)

        # Invalid reports are refused.
        invalid_queries = {
            "a quote in the name": "name=a%22b&schedule=nightly",
            "a NUL in the name": "name=a%00b&forget",
            "an unknown schedule": "name=a&schedule=weekly",
            "an empty age": "name=a&schedule=nightly&age=",
            "an age of millennia": "name=a&schedule=nightly&age=99999999999",
        }
        for name, query in invalid_queries.items():
            with self.subTest(name):
                self.expect(put_offsite(store, query), 400)

        # The copy "usb" from before the restart counts towards the limit, and the invalid reports do not.
        for number in range(MAX_COPIES - 1):
            self.expect(report_age(store, hours=0, name=f"copy{number}"), 200)
        self.expect(report_age(store, hours=0, name="one-too-many"), 412)

    def test_a_report_causes_no_new_count(self):
        """A change to the index normally outdates the counts of the buckets, so that "current" is false. A
        report must not do that. "sequence" is the number of the index's latest change."""
        def status_if_counted():
            status = store.admin("status")
            return status["buckets"].get("current") and status

        def status_after_report():
            """Returns False if a background job has changed the index too."""
            before = wait_for("the keys are counted", status_if_counted, every=0.1)
            self.expect(report_age(store, hours=0), 200)
            after = store.admin("status")
            return after["sequence"] == before["sequence"] + 1 and after

        store = self.local_machine()
        store.start("a")
        self.fill(store, objects(count=1))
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
        disk = SlowReads(store.path("slow"))
        disk.apply_to(store.master)
        store.start_master()

        # The disk hangs while the listing reads it.
        disk.delay(FOREVER_MS)
        self.addCleanup(disk.delay, 0)
        listing = self.enterContext(Raw(store.master.port, timeout=60))
        listing.send(b"GET /?list HTTP/1.1\r\nHost: localhost\r\n\r\n")

        # The master must say that it does not know the copies, instead of implying that there are none.
        wait_for("the metrics are incomplete", lambda: "usb" not in page_of(store.master, "metrics"))
        self.assertRegex(page_of(store.master, "metrics"), UNKNOWN)
        self.assertRegex(store.run_larder("status", exit_status=ANY).stdout, UNKNOWN)

        disk.delay(0)
        self.assertEqual(overdue(store.master), {"usb": True})


class Failover(MastersTest):
    @real_timeouts
    def test_the_next_leader_knows_the_age(self):
        store = self.new_masters(masters=2, etcds=1, volumes=1)
        leader = store.writer()
        [follower] = store.followers()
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
        # With ?own, a shard shows only what its own index has.
        self.assertEqual(overdue(second, page="status?own"), {"usb": True})

        # While a shard is down, a copy cannot be forgotten. The shard misses a report, but shows it later,
        # because the lists of all shards are merged.
        second.stop()
        self.expect(put_offsite(first, "name=other&forget"), 503)
        self.expect(report_age(first, hours=0), 200)
        second.start()
        store.wait_connected()
        self.assertEqual(overdue(second, page="offsite"), {"usb": False})
        self.assertEqual(overdue(second), {"usb": False})

        self.expect(put_offsite(second, "name=usb&forget"), 200)
        self.assertEqual(overdue(first), {})
