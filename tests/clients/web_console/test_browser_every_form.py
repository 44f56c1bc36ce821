"""Chromium sends every form of the console twice, after Back, and from a stale tab.

The test finds the forms by following the console's links, so a new form joins it without being listed. It
only follows links that name nothing, or name something called "sample". A relay between the console and the
master counts the changes. Forms that the store refuses prove little, so the test checks that most succeed.
"""
import html
import itertools
import json
import re
import types
import urllib.parse

from access import Secret, file_with
from browser import BrowserCase
from console import Console
from console_user import User
from harness import fetch
from http_relay import HttpRelay
from s3 import endpoint_of, with_endpoint

SECRET = Secret().options
ROOT = ("root", "root-secret")
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
STATEMENT = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::100k/*"}
POLICY = json.dumps({"Statement": [STATEMENT]})
DOWNLOADS = ("/download", "/zip", "/preview")  # These links lead to no page.

# A link may have a time, which tells a sample from an earlier one of the same name.
TIME = re.compile(r"\d{13}")

# These words are valid as a name, as a tag and as a size.
WORDS = (f"{number}k" for number in itertools.count(101))

# Enters a word into the form, as a user would, and returns the form's main button.
FILL = """const [form, word] = arguments;
const field = form.querySelector("textarea") ?? form.querySelector("[name=buckets]:not(#add *)") ??
  [...form.querySelectorAll("input")].find(input => input.type === "text" && !input.readOnly);
if (field?.matches("textarea")) field.value = field.value.replace(/REPLACE_WITH_\\w+|\\d+k\\b/g, word);
else if (field) field.value = word;
for (const empty of form.querySelectorAll("input[required]")) empty.value ||= word;
const box = document.querySelector(`[form="${form.id}"][name=object]`);
if (box) box.checked = true;
return form.querySelector("button.primary") ?? form.querySelector("button");"""

# Sends what the first click of a double click sends. The browser never shows that response.
# A job acts only in the round that its progress page sends, so that round is sent too.
FIRST_CLICK = """const [button] = arguments;
const fields = [...new FormData(button.form, button)];
const body = new URLSearchParams(fields.map(([name, value]) => [name, value.replaceAll("\\n", "\\r\\n")]));
const url = button.getAttribute("formaction") ?? button.form.getAttribute("action");
const send = (url, body) => fetch(url, {method: "POST", body, redirect: "manual"});
return send(url, body).then(async response => {
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  const round = page.querySelector("[data-continue] form, form[data-continue]");
  if (round) response = await send(round.getAttribute("action"), new URLSearchParams(new FormData(round)));
  return response.status < 400;
});"""

HAS_LOADED = ("!window.isOld && document.readyState === 'complete' && "
              "!document.querySelector('[data-continue]')")


def shape_of(url):
    """Returns a URL's path and the names of its parameters."""
    parts = urllib.parse.urlsplit(url)
    return parts.path, *sorted(urllib.parse.parse_qs(parts.query, keep_blank_values=True))


def is_followed(link):
    parts = urllib.parse.urlsplit(link)
    values = [value for _, value in urllib.parse.parse_qsl(parts.query) if not TIME.fullmatch(value)]
    return parts.path not in DOWNLOADS and all("sample" in value for value in values)


class EveryFormTest(BrowserCase):
    OPTIONS = with_endpoint("--overwrite", "--credentials", file_with("root root-secret keys\n"), *SECRET,
                            volume_options=SECRET, volumes=1, subvolumes=1)

    def setUp(self):
        self.changes, self.referrers = [], {}
        relay = self.enterContext(HttpRelay(self.cluster.master.address, before=self.note_change))
        relayed = types.SimpleNamespace(url="http://" + relay.address, path=self.cluster.path)
        self.console = self.enterContext(Console(relayed, "--login"))
        self.root = User(self.console, *ROOT)
        self.s3 = endpoint_of(self.cluster.master, account=ROOT)
        self.sign_in(*ROOT, then="Maintenance")

    def note_change(self, request):
        if request.method not in ("GET", "HEAD"):
            self.changes.append(f"{request.method} {request.path}")

    def create_samples(self):
        """Creates whatever is missing, because many forms remove something."""
        self.root.post("/stop-drain", volume=self.cluster.volumes[0].address)
        for bucket in "/sample", "/sample-old":
            self.expect(self.s3.put(bucket), 200)
        self.expect(self.s3.put("/sample-old", VERSIONING, versioning=""), 200)
        for key in "/sample/sample", "/sample/sample-folder/a", "/sample-old/sample":
            self.expect(self.s3.put(key, b"text"), 200)
        self.expect(self.s3.delete("/sample-old/sample"), 204)

        self.root.post("/policy", name="sample", document=POLICY)
        self.root.post("/group", name="sample")
        self.root.post("/add-access-key", name="sample", permissions="read", buckets="100k")
        self.root.post("/add-link", key="/sample/sample", name="sample", seconds=86400)

    def links_in(self, text):
        links = map(html.unescape, re.findall(r"<a [^>]*href='?(/[^' >#]*)", text))
        return [link for link in dict.fromkeys(links) if is_followed(link)]

    def prepare(self, page):
        """Creates the samples, and returns the page's URL for them."""
        self.create_samples()
        if not TIME.search(page):
            return page

        links = self.links_in(self.root.get(self.referrers[page]).body.decode())
        return next(link for link in links if TIME.sub("", link) == TIME.sub("", page))

    def find_forms(self):
        """Returns, for the shape of each form's action, the first page that has such a form."""
        pages, forms = ["/"], {}
        for page in pages:
            text = self.root.get(page).body.decode().partition("<nav>")[2]
            new_pages = [link for link in self.links_in(text) if link not in pages]
            pages += new_pages
            self.referrers.update(dict.fromkeys(new_pages, page))

            for tag in re.findall(r"<form [^>]*method=post[^>]*>", text.partition("<main")[2]):
                action = re.search(r"action='?([^' >]*)", tag)
                shape = shape_of(html.unescape(action[1])) if action else ("", shape_of(page))
                forms.setdefault(shape, page)
        return forms

    def script(self, text, *arguments):
        return self.browser.do("execute/sync", script=text, args=arguments)

    def fill(self, shape, word):
        """Fills in the current page's form of this shape, and returns its button."""
        forms = self.browser.value("[...document.querySelectorAll('main form[method=post]')]"
                                   ".map(form => [form, form.getAttribute('action')])")
        found = [form for form, action in forms if (shape_of(action) == shape if action else not shape[0])]
        return self.script(FILL, found[0], word)

    def open_and_fill(self, page, shape, word):
        self.browser.do("url", url=self.console.url + page)
        return self.fill(shape, word)

    def press(self, button):
        """Clicks, and waits for the next page. A button may be hidden in a closed section."""
        self.script("window.isOld = true; arguments[0].click()", button)
        self.browser.until("the next page has loaded", lambda: self.browser.value(HAS_LOADED))

    def question_button(self):
        return self.browser.value("document.querySelector('#confirm button')")

    def press_and_confirm(self, button):
        self.press(button)
        if button := self.question_button():
            self.press(button)

    def double_click(self, button):
        """Returns whether the form was accepted."""
        is_accepted = self.script(FIRST_CLICK, button)
        self.changes.clear()
        self.press(button)
        if is_accepted:
            self.assertEqual(self.changes, [], "the second click has acted")
        return is_accepted

    def check_twice_and_after_back(self, page, shape):
        """Returns whether the form was accepted."""
        is_accepted = self.double_click(self.open_and_fill(page, shape, next(WORDS)))
        if is_accepted and (button := self.question_button()):
            is_accepted = self.double_click(button)

        # Back shows an earlier page, and a reload sends its form again, if a form has led to it.
        self.changes.clear()
        self.browser.do("back")
        self.browser.do("refresh")
        if is_accepted:
            self.assertEqual(self.changes, [], "Back has acted")
        return is_accepted

    def check_sending_after_back(self, page, shape):
        """A form that the user leaves, and sends after Back, has no entry that the user did not make."""
        self.open_and_fill(page, shape, next(WORDS))
        self.browser.do("url", url=self.console.url + "/traffic")
        self.browser.do("back")

        word = next(WORDS)
        button = self.fill(shape, word)
        ticks = self.browser.value("document.querySelectorAll('[form=selection]:checked').length")
        self.assertLessEqual(ticks, 1)
        self.press_and_confirm(button)
        self.assertNotIn("already sent", self.browser.value("document.body.innerText"))

    def entries_on(self, page):
        """Returns what the fields of a page contain when it is opened."""
        text = self.root.get(page).body.decode()
        return " ".join(re.findall(r"(?s)<input name=[^>]*>|<textarea.*?</textarea>", text))

    def check_stale_tab(self, page, shape):
        """Returns whether the form edits something, which the stale tab must then leave alone."""
        theirs, mine = next(WORDS), next(WORDS)
        stale_button = self.open_and_fill(page, shape, mine)
        self.script("window.fetch = () => new Promise(() => {})")  # This keeps a live page stale.
        stale_tab = json.loads(fetch("GET", self.browser.url + "/window").body)["value"]

        self.browser.do("window", handle=self.browser.do("window/new", type="tab")["handle"])
        self.press_and_confirm(self.open_and_fill(page, shape, theirs))
        saved = self.entries_on(page)
        self.expect(fetch("DELETE", self.browser.url + "/window"), 200)

        self.browser.do("window", handle=stale_tab)
        self.press_and_confirm(stale_button)

        is_editor = theirs[:-1] in saved
        if is_editor:
            self.assertEqual(self.entries_on(page), saved, "the stale tab has overwritten the other")
            self.assertIn(mine, self.browser.value("document.querySelector('main').innerHTML"))
        return is_editor

    def test_every_form(self):
        self.create_samples()
        forms = self.find_forms()
        accepted, editors = set(), set()

        for shape, page in forms.items():
            with self.subTest(page=page, form=shape):
                if self.check_twice_and_after_back(self.prepare(page), shape):
                    accepted.add(shape)

                self.check_sending_after_back(self.prepare(page), shape)

                if self.check_stale_tab(self.prepare(page), shape):
                    editors.add(shape[0])

        self.assertGreaterEqual(len(accepted), 20, forms.keys() - accepted)
        self.assertLessEqual({"/share", "/add-link", "/revoke-link"}, {shape[0] for shape in accepted})
        self.assertLessEqual({"/bucket", "/policy", "/tags", "/edit-access-key"}, editors)
