"""Every page and dialog of the console can be seen and used, on a phone and on a desktop, in light and dark.

The test follows the console's links and sends its forms, so a new page joins it without being listed. It
examines a page if that has a kind of element that no earlier page at the same path had. Only the states to
which no link or plain form leads are listed. page_checks.js has the checks, and runs axe-core.

To save a screenshot of each page, set CONSOLE_SHOTS to a directory.
"""
import base64
import collections
import html
import itertools
import json
import os
import pathlib
import re
import urllib.parse

from access import Secret, file_with
from browser import ENTER, BrowserCase
from console import Console
from console_user import User
from harness import ROOT as TOP
from harness import fetch
from http11 import quote
from issuer import Issuer, exchange
from s3 import endpoint_of, with_endpoint
from sample_media import silence
from waiting import wait_for

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "larder-tests")
AXE = CACHE / "axe-core-4.14.2/node_modules/axe-core/axe.min.js"
SHOTS = os.environ.get("CONSOLE_SHOTS")
ROOT = ("root", "root-secret")
SECRET = Secret().options

Look = collections.namedtuple("Look", "width scheme")
PHONE, DESKTOP, HEIGHT = 390, 1280, 760

# Every name is long, and is odd where that is allowed.
BUCKET = "quarterly-reports-of-the-accounting-department-2026-and-before"
PARTLY_PUBLIC = "website-with-a-public-folder"
ODD = "<b>Tom & 'Jerry' 100%41 ü?#" + "W" * 40
FOLDER = f"/{BUCKET}/{ODD}/"
OBJECT = FOLDER + ODD + ".txt"
NAME = "<i>&" + "a_long_name_" * 4
PICTURE = b"<svg xmlns='http://www.w3.org/2000/svg' width='900' height='300'><circle r='300'/></svg>"
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
WORDS = (f"{number}k" for number in itertools.count(101))  # These are valid as a name and as a size.

# These routes never respond with a page of their own.
WITHOUT_PAGE = {"/download", "/zip", "/preview", "/events", "/upload", "/cancel-upload"}
LINKS_PER_SHAPE = 8

# Fills in the button's form as a hurried user would, and presses the button.
PRESS = """const [button, word] = arguments;
for (const field of button.form.querySelectorAll("input[required], textarea"))
  field.value = field.value.replace(/REPLACE_WITH_\\w+/g, word) || word;
document.querySelector(`[form="${button.form.id}"][name=object]`)?.click();
window.isOld = true;
button.click();"""
BUTTONS = """[...document.querySelectorAll("main form[method=post] button:not(.bad)")]
  .filter(button => button.form.id !== "selection" || document.querySelector("[name=object]"))
  .map(button => [button, button.getAttribute("formaction") ?? button.form.getAttribute("action")])"""


def policy(resource, **more):
    statement = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::" + resource, **more}
    return json.dumps({"Statement": [statement]})


def path_of(url):
    return urllib.parse.urlsplit(url).path


def shape_of(url):
    """Returns a URL's path and the names of its parameters."""
    return path_of(url), *sorted(urllib.parse.parse_qs(urllib.parse.urlsplit(url).query, True))


def kinds_in(markup):
    """Returns the kinds of elements in a page, apart from its header. A kind is a tag with its class and
    its action, and with its ID unless that names a row."""
    kinds = set()
    for tag, attributes in re.findall(r"<(\w+)([^>]*)>", markup.partition("<main")[2]):
        names = re.findall(r"""\b(?:id|class)=(?:['"]([^'":]*)['"]|([\w-]+))""", attributes)
        action = re.findall(r"""\baction=['"]?([/\w-]*)""", attributes)
        kinds.add((tag, *map("".join, names), *action))
    return kinds - {("tbody",)}  # The browser adds this element.


class EveryPageTest(BrowserCase):
    BROWSER_FLAGS = ("--ignore-certificate-errors", "--hide-scrollbars")  # The issuer has its own CA.

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.issuer = Issuer()
        cls.addClassCleanup(cls.issuer.close)

    def setUp(self):
        if not AXE.exists():
            self.skipTest("needs axe-core, which tools/deps.sh installs if it finds npm")
        checks = pathlib.Path(__file__).with_name("page_checks.js").read_text()
        self.checks = AXE.read_text() + ";\n" + checks

        accounts = file_with("root root-secret keys\ndropper dropper-secret write,download /inbox/\n")
        sign_on = self.issuer.options("--oidc-policies", "readwrite")
        options = with_endpoint("--overwrite", "--credentials", accounts, *SECRET, *sign_on,
                                volume_options=SECRET, volumes=2, replicas=2, subvolumes=1)
        self.store = self.new_cluster(**options)
        self.s3 = endpoint_of(self.store.master, account=ROOT)
        self.console = self.enterContext(Console(self.store, "--login", *SECRET))
        self.addCleanup(self.browser.do, "url", url="about:blank")
        self.root = User(self.console, *ROOT)
        self.faults, self.paths, self.examined = [], set(), 0
        self.kinds = collections.defaultdict(set)

    # --- The samples ---

    def reset_samples(self):
        """Undoes what a form may have done."""
        self.expect(self.s3.delete("/empty", policy=""), 204)
        deleted = FOLDER + "deleted " + ODD
        for key in OBJECT, deleted:
            self.expect(self.s3.put(key, b"A line of text\n" * 3 + b"long" * 60), 200)
        self.expect(self.s3.delete(deleted), 204)

    def fill_store(self):
        for bucket in BUCKET, PARTLY_PUBLIC, "empty":
            self.expect(self.s3.put("/" + bucket), 200)
        self.expect(self.s3.put("/" + BUCKET, VERSIONING, versioning=""), 200)
        public = policy(f"{PARTLY_PUBLIC}/{'downloads_' * 9}/*", Principal="*").encode()
        self.expect(self.s3.put("/" + PARTLY_PUBLIC, public, policy=""), 204)
        self.expect(self.root.post("/bucket", prefix=f"/{BUCKET}/", quota="1G"), 303)

        for _ in range(2):  # The objects get two versions.
            self.reset_samples()
        others = {"picture.svg": PICTURE, "sound.wav": silence(1), "zeros.bin": bytes(5000), "gone/a": b""}
        for name, content in others.items():
            self.expect(self.s3.put(FOLDER + name, content, {"x-amz-meta-" + "long" * 12: "value" * 20}), 200)
        self.expect(self.s3.delete(FOLDER + "gone/a"), 204)
        for number in range(24):
            self.expect(self.s3.put(f"/{PARTLY_PUBLIC}/many/photo-{number}.jpg", b"x"), 200)

        for action, entries in (
                ("/policy", {"name": NAME, "document": policy(BUCKET + "/*")}),
                ("/group", {"name": NAME, "policies": NAME}),
                ("/add-access-key", {"name": NAME, "permissions": "read", "buckets": BUCKET,
                                     "expires": "90d"}),
                ("/add-access-key", {"name": NAME + "2", "permissions": "read,write", "policies": "readwrite",
                                     "groups": NAME}),
                ("/add-link", {"key": OBJECT, "name": NAME, "seconds": 86400})):
            self.expect(self.root.post(action, **entries), 200, 303)
        self.expect(fetch("GET", f"http://{self.s3.host}{quote(OBJECT)}"), 403)  # Traffic shows this refusal.

    # --- Examining a page ---

    def script(self, text, *arguments):
        return self.browser.do("execute/sync", script=text, args=arguments)

    def open(self, path):
        self.browser.do("url", url=self.console.url + path)

    def resize(self, width, height=HEIGHT):
        self.browser.emulate("setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1,
                             mobile=False)

    def save_screenshot(self, name, look):
        if not self.browser.value("Boolean(document.querySelector(':modal, #uploads'))"):
            self.resize(look.width, self.browser.value("document.body.offsetHeight"))
        shot = self.browser.do("goog/cdp/execute", cmd="Page.captureScreenshot", params={})
        words = re.sub(r"\W+", "-", name).strip("-")
        file = pathlib.Path(SHOTS, f"{self.examined:02}-{words}-{look.width}-{look.scheme}.png")
        file.write_bytes(base64.b64decode(shot["data"]))

    def examine(self, name):
        """Checks the browser's page in each look."""
        self.examined += 1
        self.script(f"if (!window.findFaults) {{ {self.checks} }}")
        for look in self.looks:
            self.resize(look.width)
            self.browser.emulate("setEmulatedMedia",
                                 features=[{"name": "prefers-color-scheme", "value": look.scheme}])
            # The panel of uploads reports its size in the next frame.
            faults = self.browser.value("new Promise(requestAnimationFrame).then(() => "
                                        "new Promise(setTimeout)).then(findFaults)")
            self.faults += [f"{name} at {look.width} pixels, {look.scheme}: {fault}" for fault in faults]
            if SHOTS:
                self.save_screenshot(name, look)

    def examine_with(self, words, name):
        self.browser.wait_for_text(words)
        self.examine(name)

    def is_new(self, url, markup):
        """Notes the page, and returns whether it has a new kind of element for its path."""
        kinds, seen = kinds_in(markup), self.kinds[path_of(url)]
        self.paths.add(path_of(url))
        is_new = not kinds <= seen
        seen |= kinds
        return is_new

    # --- The pages to which links and forms lead ---

    def follow_links(self):
        """Returns, for the shape of each form's action, the first page that has such a form."""
        pages, forms = ["/"], {}
        for page in pages:
            markup = self.root.get(page).body.decode()
            links = dict.fromkeys(map(html.unescape, re.findall(r"<a [^>]*href='?(/[^' >#]*)", markup)))
            is_new = self.is_new(page, markup)
            if is_new or path_of(page) == "/keys":
                unsorted = [link for link in links if "sort=" not in link]
                for _, alike in itertools.groupby(sorted(unsorted, key=shape_of), shape_of):
                    pages += [link for link in itertools.islice(alike, LINKS_PER_SHAPE)
                              if link not in pages and path_of(link) not in WITHOUT_PAGE]
            if not is_new:
                continue

            self.open(page)
            self.examine(" ".join(shape_of(page)))
            for _, action in self.browser.value(BUTTONS):
                forms.setdefault(shape_of(action), page)
            self.paths |= set(re.findall(r"action='?(/[\w-]*)", markup))
        return forms

    def await_next_page(self):
        self.browser.until("the next page has loaded",
                           lambda: self.browser.value("!window.isOld && document.readyState === 'complete'"))

    def send_forms(self, forms):
        """It presses no button that confirms a question, because that would remove the samples."""
        for shape, page in forms.items():
            if shape[0] in WITHOUT_PAGE:
                continue
            self.reset_samples()
            self.open(page)
            buttons = self.browser.value(BUTTONS)
            button = next(button for button, action in buttons if shape_of(action) == shape)
            self.script(PRESS, button, next(WORDS))
            self.await_next_page()
            self.browser.until("no job is in progress", lambda: self.browser.value(
                "document.readyState === 'complete' && !document.querySelector('[data-continue]')"))

            url, markup = self.browser.value("[location.href, document.querySelector('main').outerHTML]")
            if self.is_new(url, markup):
                self.examine("after " + " ".join(shape))

    # --- The other states ---

    def submit(self, page, form, **entries):
        self.open(page)
        self.script("""const form = document.querySelector(arguments[0]);
            for (const [name, value] of Object.entries(arguments[1])) form.elements[name].value = value;
            window.isOld = true;
            form.querySelector(".primary").click();""", form, entries)
        self.await_next_page()

    def examine_questions(self):
        self.submit(f"/bucket?prefix=/{PARTLY_PUBLIC}/", "#settings", retention="30d", public="off")
        self.examine_with("Change the bucket", "question about a bucket")
        self.submit("/policy?name=readwrite", "#policy", document=policy(BUCKET + "/*"))
        self.examine_with("Change this built-in policy?", "question about a built-in policy")
        self.submit("/access-keys?edit=" + quote(NAME), "#edit", buckets="")
        self.examine_with("Drop the bucket limit?", "question about a limit")
        self.submit("/rename?key=" + quote(OBJECT), "#rename", name="zeros.bin")
        self.examine_with("Replace this object?", "question about a rename")

        self.expect(self.s3.put(f"/{PARTLY_PUBLIC}/{ODD}/a", b""), 200)
        self.submit(f"/rename?prefix=/{PARTLY_PUBLIC}/{quote(ODD)}/", "#rename", name="many")
        self.examine_with("Merge these folders?", "question about a merge")

    def examine_uploads(self):
        """The folder is longer than the window, so the selection's bar and the panel both float."""
        self.open(f"/keys?prefix=/{PARTLY_PUBLIC}/many/")
        self.element("body.uploads")
        files = [pathlib.Path(self.home, name) for name in ("photo-1.jpg", ODD + ".txt", "photo-2.jpg")]
        for file in files:
            file.write_text("text")
        self.script("""const real = fetch;
            window.fetch = (url, options) => url.includes("Jerry") && url.startsWith("/upload")
              ? Promise.resolve(new Response("", {status: 400})) : real(url, options)""")
        self.type("#picker", "\n".join(map(str, files)))
        self.examine_with("Replace this object?", "dialog before replacing")

        self.click("dialog input")
        self.click("dialog [autofocus]")
        self.browser.wait_for_text("1 failed")
        self.script("document.querySelector('[name=object]').click()")
        self.examine_with("2 skipped", "uploads and a selection")

        self.open("/keys?prefix=/no-such-bucket/")
        self.type("#picker", str(files[0]))
        self.examine_with("Create a bucket?", "dialog before a new bucket")
        self.click("dialog [autofocus]")
        self.browser.wait_for_text("1 canceled")

    def examine_interrupted_rename(self):
        script = self.browser.do("goog/cdp/execute", cmd="Page.addScriptToEvaluateOnNewDocument",
                                 params={"source": "window.fetch = () => Promise.reject(new TypeError())"})
        self.submit(f"/rename?prefix=/{PARTLY_PUBLIC}/many/", "#rename", name=ODD + next(WORDS))
        self.examine_with("only partly renamed", "interrupted rename")
        self.browser.do("goog/cdp/execute", cmd="Page.removeScriptToEvaluateOnNewDocument", params=script)

    def examine_errors(self):
        self.open(f"/keys?prefix={quote(FOLDER)}&filter={quote(ODD)}x")
        self.examine_with("Search the deleted objects", "search without a match")
        self.open("/no-such-page")
        self.examine_with("Page not found", "error 404")

        # The question about a drain cannot repeat a malformed field.
        for action, fields, words, name in (("/drain?field=%zz", 0, "cannot be shown", "error 503"),
                                            ("/drain", 10_001, "too many fields", "error 413")):
            self.open("/")
            self.script("""const form = document.querySelector("[action='/drain']");
                form.action = arguments[0];
                form.insertAdjacentHTML("beforeend", "<input type=hidden name=a>".repeat(arguments[1]));
                form.submit();""", action, fields)
            self.examine_with(words, name)

    def examine_sign_ins(self):
        self.open("/policy?name=" + quote(NAME))
        self.browser.do("goog/cdp/execute", cmd="Network.clearBrowserCookies", params={})
        self.click("#policy .primary")
        self.examine_with("Your entries are kept", "sign-in with a held form")
        self.type("[name=access-key]", ROOT[0])
        self.type("[name=secret-key]", ROOT[1] + ENTER)
        self.examine_with("Send the form again?", "held form")
        self.paths.add(self.browser.value("location.pathname"))

        self.click("#user button")
        self.examine_with("single sign-on", "sign-in")
        self.sign_in("dropper", "dropper-secret", then="You may")
        self.examine("limited access key")
        self.open("/keys?prefix=/inbox/")
        self.examine_with("may not list", "folder without a list")

        self.click("#user button")
        self.issuer.person["preferred_username"] = "ann.with.a.very.long.name@accounting.example.com"
        self.click("#sign-on")
        self.click("[href='/my-key']")
        self.examine_with("Session token", "my key")
        self.paths.add(self.browser.value("location.pathname"))
        self.click("#user button")
        self.element("#sign-in")

    def examine_other_stores(self):
        self.store.volumes[1].kill()
        self.sign_in(*ROOT, then="has been down")
        self.examine("overview with an outage")

        with Console(self.new_cluster(volumes=1, subvolumes=1)) as open_console:
            self.browser.do("url", url=open_console.url + "/access-keys")
            self.examine_with("has no access keys", "store without access keys")
            self.click("nav [href='/links']")
            self.examine_with("need an access key", "links without access keys")

    # --- The tests ---

    def start_signed_in(self):
        self.browser.do("goog/cdp/execute", cmd="Network.clearBrowserCookies", params={})
        self.sign_in(*ROOT, then="Maintenance")

    def examine_everything(self, *looks):
        self.looks = looks
        self.fill_store()
        token = self.issuer.token(groups=["readwrite"])
        wait_for("the master accepts tokens", lambda: exchange(self.s3.port, token).status == 200, every=0.1)
        self.console.wait_for_text("Sign in with single sign-on")
        self.start_signed_in()

        self.send_forms(self.follow_links())
        self.examine_questions()
        self.examine_uploads()
        self.examine_interrupted_rename()
        self.examine_errors()
        self.examine_sign_ins()
        self.examine_other_stores()

        self.assertFalse(self.faults, "\n" + "\n".join(self.faults))
        table = pathlib.Path(TOP, "tools/larder/console/routes.c").read_text()
        routes = set(re.findall(r'\{HTTP_\w+, TAB_\w+, "([^"]+)"', table))
        self.assertGreater(len(routes), 30)
        self.assertEqual(routes - WITHOUT_PAGE - self.paths, set(), "no link or form leads to these routes")

    def test_every_page_on_a_phone_in_the_dark(self):
        self.examine_everything(Look(PHONE, "dark"))

    def test_every_page_in_the_other_looks(self):
        self.examine_everything(Look(PHONE, "light"), Look(DESKTOP, "dark"), Look(DESKTOP, "light"))

    def test_the_checks_find_planted_faults(self):
        planted = {".primary { --tone: initial }": "Create link</button> is invisible",
                   "button { position: relative; left: 100vw }": "is off the screen",
                   "main::after { content: ''; position: fixed; inset: 0 }": "is covered by",
                   "h1 { width: 200vw }": "the page scrolls sideways",
                   "small { opacity: .3 }": "axe-core: color-contrast"}
        self.start_signed_in()
        self.open("/add-link?key=/bucket/object")
        self.script(self.checks)
        self.assertEqual(self.browser.value("findFaults()"), [])

        for rule, fault in planted.items():
            with self.subTest(rule):
                self.script("""const sheet = new CSSStyleSheet();
                    sheet.replaceSync(arguments[0]);
                    document.adoptedStyleSheets = [sheet];""", rule)
                self.assertIn(fault, "\n".join(self.browser.value("findFaults()")))
