"""Expired service accounts do not fill the table of access keys, and a full table is announced.

The table holds all stored access keys and policies, and has a limited size. It is crowded when it is 80%
full. A service account is an access key that has a parent. accounts() lists the table, or sends a change to
it.
"""
import json
import time

from harness import ClusterTest, fetch
from imported_users import ImportsUsers, policy, statement
from s3_stores import ROOT, basic
from waiting import wait_for_log

LARGE = json.dumps(policy(statement("Allow", "GetObject", "x" * 19000)))  # This is 5% of the table.


def days_ago(days):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - days * 24 * 3600))


class ExpiredAccounts(ImportsUsers, ClusterTest):
    def setUp(self):
        self.master = self.new_cluster(**self.options()).master

    def add_job(self, name, days):
        """Adds a service account that has the policy LARGE, and expired that many days ago."""
        self.accounts(action="add", access_key=name, parent=ROOT[0], document=LARGE, expires=days_ago(days))

    def names(self):
        return {account["access_key"] for account in self.accounts()["accounts"]}

    def warns(self):
        status = self.expect(fetch("GET", self.master.url + "/admin/status", None, basic(ROOT)), 200)
        return b"of the space that the store has for them" in status.body

    def test_old_service_accounts_make_space(self):
        # These two must stay: "user" is not a service account, and "recent" expired only 29 days ago.
        self.accounts(action="add", access_key="user", policies=["readonly"], expires=days_ago(400))
        self.add_job("recent", 29)

        # Accounts that expired over 30 days ago stay until the table gets crowded, and then make space.
        for number in range(10):
            self.add_job(f"job{number}", 31)
        self.assertIn("job0", self.names())
        for number in range(10, 25):
            self.add_job(f"job{number}", 31)
            self.assertFalse(self.warns())
        self.assertEqual(self.names() & {"user", "recent", "job0", "job24"}, {"user", "recent", "job24"})
        wait_for_log(self.master, "event=account-removed account=job0 reason=expired")

    def test_a_table_that_stays_crowded_is_reported(self):
        # Seventeen jobs exceed 80% of the table, and sixteen do not.
        for number in range(17):
            self.add_job(f"job{number}", days=-1)  # It expires tomorrow.
        self.assertTrue(self.warns())
        self.accounts(action="remove", access_key="job0")
        self.assertFalse(self.warns())
