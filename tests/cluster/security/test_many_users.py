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

USERS, BUCKETS, ROOT, ARN = 5000, 1000, ("root", "root-secret"), "arn:aws:s3:::"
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

    def timed_post(self, what, query, request):
        """Sends the request, and measures how long the only event loop keeps other requests waiting."""
        start, longest = time.monotonic(), 0
        with concurrent.futures.ThreadPoolExecutor() as pool:
            sent = pool.submit(fetch, "POST", self.cluster.url + "/admin/accounts" + query,
                               json.dumps(request).encode(), basic(":".join(ROOT)))
            while concurrent.futures.wait([sent], 0.002).not_done:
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
        self.timed_post("an edit", "", edit(["bucket0/*"]))

        # `count` is the number of rows in the report. One row covers a resource that matches every bucket.
        for what, resources, count in (("all buckets", ["*"], 1),
                                       ("a folder per user", ["*/${aws:username}/*"], 1),
                                       ("500 buckets", [bucket + "/*" for bucket in buckets[500:]], 500),
                                       ("a folder per user in 400 buckets",
                                        [bucket + "/${aws:username}/*" for bucket in buckets[600:]], 400)):
            report = self.timed_post("the gain of " + what, "?access", {"edit": json.dumps(edit(resources))})
            self.assertEqual([gain["users"] for gain in report["buckets"]], [USERS] * count)

        report = self.timed_post("one access key", "?access", {"name": "u7", "buckets": buckets})
        # Only bucket0 is readable, except for hidden/. The additional row stands for all other buckets.
        self.assertEqual([row["read"] for row in report["buckets"]], ["partly"] + ["no"] * BUCKETS)
