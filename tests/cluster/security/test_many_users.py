"""Reports and edits with 5,000 access keys and 1,000 buckets.

All users share the policy "shared". A POST to /admin/accounts?access changes nothing. It reports what an
access key can do, or the gain of an edit, which is the access that users would get from that edit.
"""
import concurrent.futures
import json
import time

from access import Secret, basic, file_with
from harness import ClusterTest, fetch
from s3 import endpoint_of, with_endpoint
from sessions import policy, statement
from timing import has_speed_limit, speed_limit

USERS = 5000
BUCKETS = 1000
ROOT = ("root", "root-secret")
ARN = "arn:aws:s3:::"
SECRET = Secret().options
# "download /admin/policy" grants nothing itself. It is how a credentials file writes a user with policies.
LINES = "root root-secret keys\n" + "".join(
    f"u{number} secret download /admin/policy #+iam policies=shared\n" for number in range(USERS))


def edit(resources):
    """Returns a request that makes the shared policy allow reading these resources."""
    document = policy(statement("s3:GetObject", [ARN + resource for resource in resources]))
    return {"action": "update", "policy": "shared", "document": document}


class ManyUsers(ClusterTest):
    OPTIONS = with_endpoint("--credentials", file_with(LINES), "--threads", "1", *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    def post_within_limits(self, what, request, *, query=""):
        """Returns the JSON response. Checks how long the request takes, and how long the master's only event
        loop keeps other requests waiting meanwhile."""
        start = time.monotonic()
        longest = 0
        with concurrent.futures.ThreadPoolExecutor() as pool:
            sent = pool.submit(fetch, "POST", self.cluster.url + "/admin/accounts" + query,
                               json.dumps(request).encode(), basic(":".join(ROOT)))
            while concurrent.futures.wait([sent], timeout=0.002).not_done:
                asked = time.monotonic()
                fetch("GET", self.cluster.url + "/admin/health")
                longest = max(longest, time.monotonic() - asked)

        speed_limit(what + ", seconds", time.monotonic() - start, 2)
        speed_limit(what + ", longest wait of another request", longest, 0.25)
        return json.loads(self.expect(sent.result(), 200).body)

    @has_speed_limit
    def test_no_report_takes_time_for_each_pair_of_user_and_bucket(self):
        root = endpoint_of(self.cluster.master, account=ROOT)
        buckets = [f"bucket{number}" for number in range(BUCKETS)]
        for bucket in buckets:
            hidden = policy(statement("s3:*", f"{ARN}{bucket}/hidden/*", "Deny", Principal="*"))
            self.expect(root.put("/" + bucket), 200)
            self.expect(root.put("/" + bucket, hidden.encode(), policy=""), 204)
        self.post_within_limits("an edit", edit(["bucket0/*"]))

        def check_gain(what, *, resources, rows):
            question = {"edit": json.dumps(edit(resources))}
            report = self.post_within_limits("the gain of " + what, question, query="?access")
            self.assertEqual([row["users"] for row in report["buckets"]], [USERS] * rows)

        # One row of the report covers a resource that matches every bucket.
        check_gain("all buckets", resources=["*"], rows=1)
        check_gain("a folder per user", resources=["*/${aws:username}/*"], rows=1)
        check_gain("500 buckets", resources=[bucket + "/*" for bucket in buckets[-500:]], rows=500)
        check_gain("a folder per user in 400 buckets",
                   resources=[bucket + "/${aws:username}/*" for bucket in buckets[-400:]], rows=400)

        question = {"name": "u7", "buckets": buckets}
        report = self.post_within_limits("one access key", question, query="?access")
        # Only bucket0 is readable, except for hidden/. The additional row stands for all other buckets.
        self.assertEqual([row["read"] for row in report["buckets"]], ["partly"] + ["no"] * BUCKETS)
