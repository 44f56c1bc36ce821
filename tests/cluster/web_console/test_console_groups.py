"""The console's forms for groups: who may send them, bad input, and two admins at the same time.

A group gives its policies to the access keys that are its members. Only root has the permission "keys", which
managing groups needs. A group's form gets 303 if it succeeds, 409 if the change is refused, and 400 if a
field is malformed.
"""
import collections
import re

from access import Secret, file_with
from console import Console
from console_user import User, text_of
from harness import ClusterTest
from s3 import with_endpoint

SECRET = Secret().options

Group = collections.namedtuple("Group", "members policies is_disabled", defaults=[False])
# This matches a row in the table of groups. A cell shows "none" instead of an empty list.
GROUP_ROW = re.compile(r"<tr><td><b>(?P<name>[^<]*)</b>"
                       r"(?P<disabled> <span[^>]*>disabled</span>)?"
                       r"<td[^>]*Members>(?P<members>[^<]*)"
                       r"<td[^>]*Policies>(?P<policies>[^<]*)<td")


class GroupFormTest(ClusterTest):
    OPTIONS = with_endpoint("--credentials", file_with("root root-secret keys\nadam adam-secret admin\n"),
                            *SECRET, volume_options=SECRET, volumes=1, subvolumes=1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.console = cls.enterClassContext(Console(cls.cluster, "--login", *SECRET))
        cls.root = User(cls.console, "root", "root-secret")
        for name in ("ann", "bob", "cy"):
            cls.root.post("/add-access-key", name=name, secret="their-secret", permissions="read,write",
                          policies="readwrite")

    def save(self, name, expected=303, **fields):
        """Sends the form for a group as root. The fields "was_..." hold what the form showed at first."""
        fields = {field.replace("_", "-"): value for field, value in fields.items()}
        return self.expect(self.root.post("/group", name=name, **fields), expected)

    def listed_groups(self):
        """Returns the table of groups on the page of access keys, as a dictionary from names to Groups."""
        page = self.expect(self.root.get("/access-keys"), 200).body.decode()
        table = page.partition("id=groups")[2]
        return {row["name"]: Group(row["members"], row["policies"], is_disabled=bool(row["disabled"]))
                for row in GROUP_ROW.finditer(table)}

    def test_a_change_needs_the_keys_permission_and_the_own_page(self):
        self.save("guarded", members="bob")

        # Other users may neither see nor change a group.
        administrator = User(self.console, "adam", "adam-secret")
        ordinary_user = User(self.console, "cy", "their-secret")
        not_signed_in = User(self.console)
        for user, status in ((administrator, 403), (ordinary_user, 403), (not_signed_in, 401)):
            page = self.expect(user.get("/group?name=guarded"), status)
            self.assertNotIn("bob", text_of(page))
            self.expect(user.post("/group", name="mine"), status)
            self.expect(user.post("/group?remove&was-members=bob", name="guarded"), status)

        # Neither a wrong token, nor another origin, nor a GET changes anything.
        self.save("mine", token="0" * 64, expected=403)
        self.expect(self.root.post("/group", {"Origin": self.cluster.url}, name="mine"), 403)
        self.expect(self.root.get("/group?name=guarded&remove&was-members=bob"), 200)
        self.expect(self.root.get("/group?name=mine"), 404)
        self.assertEqual(self.listed_groups()["guarded"], Group(members="bob", policies="none"))

    def test_administrators_are_not_advised_to_give_up_their_permissions(self):
        """An access key that has permissions instead of policies cannot join a group. The group's form links
        to the page of each such access key, and advises replacing the permissions there. It must leave out an
        administrator, who has the permission "keys"."""
        for name, permissions in ("boss", "keys"), ("reader", "read"):
            # This form gets 200, because the response shows the new secret key.
            self.expect(self.root.post("/add-access-key", name=name, permissions=permissions), 200)

        new_group_form = self.root.get("/group").body
        self.assertIn(b"?edit=reader", new_group_form)
        self.assertNotIn(b"?edit=boss", new_group_form)

        # The linked page has the choice that the advice names.
        self.assertIn("Only what its groups allow", text_of(self.root.get("/access-keys?edit=reader")))

    def test_a_refused_form_changes_nothing(self):
        self.save("taken")

        def assert_refused(name, *, because, expected=409, **fields):
            refusal = self.save(name, expected=expected, **fields)
            self.assertIn(because, text_of(refusal))

        # The name must be new and valid.
        assert_refused("taken", members="ann", because="already exists")
        assert_refused("a b", because="without spaces")
        assert_refused("", because="name")

        # Members and policies must exist. "adam" cannot be a member, because he is in the credentials file.
        assert_refused("new", members="ann,<i>eve", because="'<i>eve'")
        assert_refused("new", members="adam", because="'adam'")
        assert_refused("new", members=",,", because="no access key")
        assert_refused("new", policies="lost", because="'lost'")

        # With "was_status", the form edits a group, which must exist.
        assert_refused("new", was_status="enabled", because="'new'")

        # These fields are malformed.
        assert_refused("new", status="off", expected=400, because="enabled or disabled")
        assert_refused("new", members="a\0", expected=400, because="NUL")

        groups = self.listed_groups()
        self.assertEqual(groups["taken"], Group(members="none", policies="none"))
        self.assertNotIn("new", groups)

    def test_an_old_form_keeps_what_another_admin_has_changed(self):
        """Saving a form applies only the differences between its fields and what it showed at first."""
        self.save("shared", members="ann", policies="readwrite")
        # Two administrators open the group's form, and both see this.
        shown = {"was_status": "enabled", "was_members": "ann", "was_policies": "readwrite"}

        # The first disables the group, replaces ann with bob, and replaces the policy.
        self.save("shared", **shown, status="disabled", members="bob", policies="readonly")
        self.assertEqual(self.listed_groups()["shared"],
                         Group(members="bob", policies="readonly", is_disabled=True))

        # The second only adds cy. The untouched fields do not bring back ann, the policy or the status.
        self.save("shared", **shown, status="enabled", members="ann,cy", policies="readwrite")
        merged = Group(members="bob, cy", policies="readonly", is_disabled=True)
        self.assertEqual(self.listed_groups()["shared"], merged)

        # A removal is refused unless its form showed all the current members.
        self.save("shared", remove="", was_members="bob", expected=409)
        self.assertEqual(self.listed_groups()["shared"], merged)
        self.save("shared", remove="", was_members="bob,cy")
        self.assertNotIn("shared", self.listed_groups())
