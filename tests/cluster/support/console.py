"""Runs `larder console` for a cluster, in tests with and without a browser."""
import html
import re
import urllib.parse

from harness import BIN, COMPLAINTS, Server, fetch, free_port
from waiting import wait_for


class Console(Server):
    """Runs within `with`, and must exit cleanly. If its printed URL has a token, get() and post() send
    the cookie for that token."""

    def __init__(self, cluster, *options, port=None):
        port = port or free_port()
        argv = [BIN + "/larder", "console", "-m", cluster.url, "--port", str(port), *options]
        super().__init__("console", argv, port, "/console.css", cluster.path("console%d.log" % port))
        self.printed_url, self.cookie = None, {}

    def start(self):
        super().start()
        self.printed_url = re.findall(r"(?m)^https?://\S+$", self.log_text())[-1]

        if "?token=" in self.printed_url:
            response = fetch("GET", self.printed_url, follow=False)
            self.cookie = {"Cookie": response.headers["set-cookie"].split(";")[0]}
        return self

    def __enter__(self):
        return self.start()

    def __exit__(self, *_):
        self.stop()
        if self.problems or COMPLAINTS.search(self.log_text()):
            raise AssertionError("%s\n%s" % (self.problems, self.log_text()))

    def get(self, path="/", headers=None):
        return fetch("GET", self.url + path, headers={**self.cookie, **(headers or {})})

    def links(self, path, beginning):
        """Returns those links of a page that have this beginning."""
        found = re.findall(r"href='([^']*)'", self.get(path).body.decode())
        return [link for link in map(html.unescape, found) if link.startswith(beginning)]

    def post(self, path, headers=None, **form):
        """Sends a form, as a button on the overview does."""
        form.setdefault("token", re.search(rb"name=token value=(\w+)", self.get().body)[1])
        body = urllib.parse.urlencode(form).encode()
        return fetch("POST", self.url + path, body, {**self.cookie, **(headers or {})})

    def text(self, path="/"):
        return html.unescape(re.sub(r"<[^>]*>", "", self.get(path).body.decode()))

    def wait_for_text(self, words):
        """Waits until the overview has these words."""
        wait_for("the overview says " + words, lambda: words in self.text(), every=0.1, explain=self.text)
