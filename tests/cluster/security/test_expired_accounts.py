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


def days_from_now(days):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + days * 24 * 3600))


class ExpiredAccounts(ImportsUsers, ClusterTest):
    def setUp(self):
        self.master = self.new_cluster(**self.options()).master

    def add_large_service_account(self, name, *, expires):
        self.accounts(action="add", access_key=name, parent="root", document=LARGE, expires=expires)

    def names(self):
        return {account["access_key"] for account in self.accounts()["accounts"]}

    def status_reports_crowding(self):
        status = self.expect(fetch("GET", self.master.url + "/admin/status", None, basic(ROOT)), 200)
        return b"of the space that the store has for them" in status.body

    def test_service_accounts_that_expired_over_30_days_ago_leave_a_crowded_table(self):
        # These two must stay: "user" is not a service account, and "recent" expired too recently.
        self.accounts(action="add", access_key="user", policies=["readonly"], expires=days_from_now(-400))
        self.add_large_service_account("recent", expires=days_from_now(-29))

        # While the table is about half full, nothing is removed.
        for number in range(10):
            self.add_large_service_account(f"job{number}", expires=days_from_now(-31))
        self.assertIn("job0", self.names())

        # Fifteen more would overflow the table, so earlier ones are removed.
        for number in range(10, 25):
            self.add_large_service_account(f"job{number}", expires=days_from_now(-31))
            self.assertFalse(self.status_reports_crowding())

        names = self.names()
        self.assertNotIn("job0", names)
        for name in ("user", "recent", "job24"):
            self.assertIn(name, names)
        wait_for_log(self.master, "event=account-removed account=job0 reason=expired")

    def test_a_table_that_stays_crowded_is_reported(self):
        # Seventeen service accounts exceed 80% of the table, and sixteen do not.
        for number in range(17):
            self.add_large_service_account(f"job{number}", expires=days_from_now(1))
        self.assertTrue(self.status_reports_crowding())

        self.accounts(action="remove", access_key="job0")
        self.assertFalse(self.status_reports_crowding())
