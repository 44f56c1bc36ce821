"""The console's pages for groups in Chromium, and what each change does to a member's requests.

click() and type() take CSS selectors. browser.value() evaluates JavaScript, in which an element's ID is a
variable.
"""
from access import Secret, file_with
from browser import ENTER, BrowserCase
from console import Console
from console_user import User
from s3 import endpoint_of, with_endpoint

SECRET = Secret().options
NAME = "<i>R&D+%41"  # This name would reveal a missing escape in HTML or in a URL.


class GroupTest(BrowserCase):
    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with("root root-secret keys\n"), *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    def setUp(self):
        self.console = self.enterContext(Console(self.cluster, "--login"))
        s3 = endpoint_of(self.cluster.master, account=("root", "root-secret"))
        s3.put("/docs")
        s3.put("/docs/a", b"text")
        root = User(self.console, "root", "root-secret")
        # ann and bob use policies, and ann has none yet. app has permissions instead, so the page does not
        # offer it as a member.
        for name, policies in (("ann", "none"), ("<b>bob", "readonly"), ("app", "")):
            self.expect(root.post("/add-access-key", name=name, secret="their-secret", policies=policies,
                                  permissions="read,write"), 200)
        self.sign_in("root", "root-secret", then="Sign out")

    def expect_access(self, ann, bob):
        for name, access in (("ann", ann), ("<b>bob", bob)):
            s3 = endpoint_of(self.cluster.master, account=(name, "their-secret"))
            self.expect(s3.get("/docs/a"), 200 if "read" in access else 403)
            self.expect(s3.put("/docs/b", b"x"), 200 if "write" in access else 403)

    def toggle(self, *values):
        """Clicks the checkboxes and options with these values in the group's form."""
        for value in values:
            self.click(f"#edit :is(option, [type=checkbox])[value='{value}']")

    def save_group(self):
        self.click("#edit button")
        self.browser.wait_for_text("The group was saved")

    def test_each_change_of_a_group_applies_to_its_members(self):
        browser = self.browser

        # The form for a new group offers only the access keys that use policies.
        self.click("nav [href='/access-keys']")
        self.click("#groups .button")
        self.toggle("ann", "<b>bob", "readwrite")
        self.assertCountEqual(browser.value("[...edit.members].map(box => box.labels[0].innerText)"),
                              ["ann", "<b>bob"])

        # An invalid name is refused, but the form keeps the members and the policy.
        self.type("[name=name]", "two words" + ENTER)
        browser.wait_for_text("without spaces")
        browser.do(self.element("[name=name]") + "/clear")
        self.type("[name=name]", NAME)
        self.save_group()
        self.assertIn(NAME, browser.value("groups.innerText"))
        self.expect_access(ann="read, write", bob="read, write")

        self.click("[aria-label='Edit ann']")
        self.click("#edit button")  # Saving an access key keeps its groups.
        browser.wait_for_text("The settings were saved")
        self.expect_access(ann="read, write", bob="read, write")

        # A disabled group locks its members out.
        browser.choose("Edit the group " + NAME)
        self.toggle("disabled")
        self.save_group()
        self.expect_access(ann="", bob="")
        self.click("[aria-label='Edit ann']")
        browser.wait_for_text(NAME + " disabled, so this access key can do nothing")

        # Enable the group, take bob out, and exchange readwrite for writeonly.
        self.click("#memberships a")
        self.element("[name=members]")
        self.toggle("enabled", "<b>bob", "readwrite", "writeonly")
        self.save_group()
        self.expect_access(ann="write", bob="read")

        # After the group's removal, each member has only its own policies.
        self.click("#groups .delete")
        browser.wait_for_text("Members: ann")
        self.click("#confirm button")
        browser.wait_for_text("The group was removed")
        self.assertNotIn(NAME, browser.value("document.body.innerText"))
        self.expect_access(ann="", bob="read")
