"""A user of `larder console`, who sends the requests that a browser would."""
import html
import re
import urllib.parse

from harness import fetch
from http11 import quote

PIECE = 1 << 20


def text_of(response):
    return html.unescape(re.sub(r"<[^>]*>", "", response.body.decode()))


class User:
    def __init__(self, console, access_key=None, secret_key=None):
        self.url, self.cookie, self.token = console.url, {}, ""
        if access_key:
            self.sign_in = self.post("/sign-in", **{"access-key": access_key, "secret-key": secret_key})
            if "set-cookie" in self.sign_in.headers:
                self.cookie = {"Cookie": self.sign_in.headers["set-cookie"].split(";")[0]}
        else:
            self.cookie = getattr(console, "cookie", {})
        found = re.search(rb"name=token value=(\w+)", self.get("/keys").body)
        self.token = found[1].decode() if found else ""

    def get(self, path):
        return fetch("GET", self.url + path, headers=self.cookie)

    def post(self, path, headers=None, **form):
        body = urllib.parse.urlencode({"token": self.token, **form}).encode()
        return fetch("POST", self.url + path, body, {**self.cookie, **(headers or {})})

    def send(self, method, query, body, headers=None):
        return fetch(method, f"{self.url}/upload?{query}", body,
                     {**self.cookie, "Larder-Token": self.token, **(headers or {})})

    def begin_upload(self, key, size, query="", headers=None):
        return self.send("POST", f"key={quote(key)}&size={size}{query}", b"", headers)

    def send_piece(self, begun, offset, piece):
        return self.send("PUT", f"id={begun.body.decode()}&offset={offset}", piece)

    def upload(self, key, body, query="", headers=None):
        """Sends `body` in pieces as the page's script does, and returns the last response."""
        response = begun = self.begin_upload(key, len(body), query, headers)
        for offset in range(0, len(body), PIECE):
            if response.status == 202:
                response = self.send_piece(begun, offset, body[offset:offset + PIECE])
        return response

    def delete_folder(self, prefix):
        """Continues the deletion as the page's script does, and returns the last response."""
        while (response := self.post("/delete", prefix=prefix)).status == 200:
            pass
        return response
