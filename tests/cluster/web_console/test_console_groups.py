"""The console's forms for groups: who may send them, bad input, and two admins at the same time.

A group gives its policies to the access keys that are its members. Only root has the permission "keys", which
managing groups needs. A form that succeeds gets 303, and one that the master refuses gets 409.
"""
from access import Secret, file_with
from console import Console
from console_user import User, text_of
from harness import ClusterTest
from s3 import with_endpoint

SECRET = Secret().options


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

    def row(self, name):
        """Returns a group's row after its name, as "|MEMBERS|POLICIES", or "" if there is no such group."""
        page = self.root.get("/access-keys")
        page.body = page.body.partition(b"id=groups")[2].replace(b"<td", b"|<td")
        return text_of(page).partition("|" + name)[2].partition("|Edit")[0]

    def test_a_change_needs_the_keys_permission_and_the_own_page(self):
        self.save("guarded", members="bob")

        # Other users may neither see nor change a group.
        for user, status in ((User(self.console, "adam", "adam-secret"), 403),
                             (User(self.console, "cy", "their-secret"), 403), (User(self.console), 401)):
            self.assertNotIn("bob", text_of(self.expect(user.get("/group?name=guarded"), status)))
            self.expect(user.post("/group", name="mine"), status)
            self.expect(user.post("/group?remove&was-members=bob", name="guarded"), status)

        # Neither a wrong token, nor another origin, nor a GET changes anything.
        self.save("mine", 403, token="0" * 64)
        self.expect(self.root.post("/group", {"Origin": self.cluster.url}, name="mine"), 403)
        self.expect(self.root.get("/group?name=guarded&remove&was-members=bob"), 200)
        self.expect(self.root.get("/group?name=mine"), 404)
        self.assertEqual(self.row("guarded"), "|bob|none")

    def test_administrators_are_not_advised_to_give_up_their_permissions(self):
        for name, permissions in ("boss", "keys"), ("reader", "read"):
            self.expect(self.root.post("/add-access-key", name=name, permissions=permissions), 200)
        page = self.root.get("/group").body
        self.assertIn(b"?edit=reader", page)
        self.assertNotIn(b"?edit=boss", page)
        self.assertIn("Only what its groups allow", text_of(self.root.get("/access-keys?edit=reader")))

    def test_a_refused_form_changes_nothing(self):
        self.save("taken")
        # "eve" does not exist, and "adam" is in the credentials file. With "was_status", the form edits a
        # group, which must exist.
        for name, fields, status, words in (("taken", {"members": "ann"}, 409, "already exists"),
                                            ("a b", {}, 409, "without spaces"),
                                            ("", {}, 409, "name"),
                                            ("new", {"members": "ann,<i>eve"}, 409, "'<i>eve'"),
                                            ("new", {"members": "adam"}, 409, "'adam'"),
                                            ("new", {"members": ",,"}, 409, "no access key"),
                                            ("new", {"policies": "lost"}, 409, "'lost'"),
                                            ("new", {"was_status": "enabled"}, 409, "'new'"),
                                            ("new", {"status": "off"}, 400, "enabled or disabled"),
                                            ("new", {"members": "a\0"}, 400, "NUL")):
            self.assertIn(words, text_of(self.save(name, status, **fields)))
        self.assertEqual([self.row("taken"), self.row("new")], ["|none|none", ""])

    def test_an_old_form_keeps_what_another_admin_has_changed(self):
        shown = {"was_status": "enabled", "was_members": "ann", "was_policies": "readwrite"}
        self.save("shared", members="ann", policies="readwrite")
        self.save("shared", **shown, status="disabled", members="bob", policies="readonly")

        # The second administrator's form still shows the first state, and adds only cy.
        self.save("shared", **shown, status="enabled", members="ann,cy", policies="readwrite")

        # A removal needs the current members.
        self.save("shared", 409, remove="", was_members="bob")
        self.assertEqual(self.row("shared"), " disabled|bob, cy|readonly")
        self.save("shared", remove="", was_members="bob,cy")
        self.assertEqual(self.row("shared"), "")
