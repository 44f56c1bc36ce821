"""In Chromium, the console asks before it drops a bucket limit, and shows what an access key can do."""
from access import Secret, file_with
from browser import BrowserCase
from console import Console
from console_user import User
from s3 import endpoint_of, with_endpoint

SECRET = Secret().options  # The servers share this cluster secret.
ROOT = ("root", "root-secret")


class AccessTest(BrowserCase):
    OPTIONS = with_endpoint("--credentials", file_with("root root-secret keys\n"), *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    def test_a_policy_that_widens_a_bucket_limit_needs_confirmation(self):
        self.console = self.enterContext(Console(self.cluster, "--login"))
        s3 = endpoint_of(self.cluster.master, account=ROOT)
        self.expect(s3.put("/payroll"), 200)
        root = User(self.console, *ROOT)  # This client posts the console's forms without a browser.
        root.post("/add-access-key", name="app", permissions="read", buckets="photos")
        self.sign_in(*ROOT, then="Sign out")

        # The access key app is limited to the bucket photos, but the policy readonly covers all buckets.
        self.click("nav [href='/access-keys']")
        self.click("[aria-label='Edit app']")
        self.click("[name=policies][value=readonly]")
        self.click("#edit button")
        self.browser.wait_for_text("in ALL buckets: read")
        self.click("#confirm button")
        self.browser.wait_for_text("The settings were saved")

        self.click("[aria-label='Show the access of app']")
        self.browser.wait_for_text("works, and never expires")
        # In the row of the other bucket, only reading is allowed.
        self.assertRegex(self.browser.value("access.innerText"), r"payroll\s+no\s+yes\s+no")
