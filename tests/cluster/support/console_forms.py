"""Reads the forms of a console's page, and sends them as a browser without scripts would."""
import copy
import html.parser
import urllib.parse

from harness import fetch


class Form:
    """`fields` has the names and values that the form sends unless the user changes them."""

    def __init__(self, user, action):
        self.user, self.action, self.fields = user, action, []
        self.other_actions = []  # Those of the buttons that have a "formaction".

    def press(self, part, **typed):
        """Sends the form with the button whose action contains `part`."""
        other = copy.copy(self)
        other.action, = (action for action in self.other_actions if part in action)
        return other.send(**typed)

    def send(self, **typed):
        fields = [(name, value) for name, value in self.fields if name not in typed] + list(typed.items())
        return fetch("POST", self.user.url + self.action, urllib.parse.urlencode(fields).encode(),
                     self.user.cookie)

    def __getitem__(self, name):
        return dict(self.fields)[name]


class FormReader(html.parser.HTMLParser):
    def __init__(self, user):
        super().__init__()
        self.user, self.forms, self.fields = user, [], []
        self.menu = self.text_area = None

    def handle_starttag(self, tag, attrs):
        attributes = dict(attrs)
        name, value = attributes.get("name"), attributes.get("value", "")
        is_unticked = attributes.get("type") == "checkbox" and "checked" not in attributes

        if "formaction" in attributes:
            self.forms[-1].other_actions.append(attributes["formaction"])
        elif tag == "form":
            self.forms.append(Form(self.user, attributes.get("action", "")))
            self.fields = self.forms[-1].fields
        elif tag in ("input", "button") and name and not is_unticked:
            self.fields.append((name, value))
        elif tag == "select":
            self.menu = name
        elif tag == "option" and "selected" in attributes:
            self.fields.append((self.menu, value))
        elif tag == "textarea":
            self.text_area = name

    def handle_data(self, data):
        if self.text_area:
            self.fields.append((self.text_area, data.removeprefix("\n")))
        self.text_area = None

    def handle_endtag(self, tag):
        if tag == "form":
            self.fields = []


def form_in(user, response, action):
    """Returns the page's first form whose action begins with `action`."""
    reader = FormReader(user)
    reader.feed(response.body.decode())
    found = [form for form in reader.forms if form.action.startswith(action)]
    assert found, f"no form leads to {action}: {response.body.decode()}"
    return found[0]
