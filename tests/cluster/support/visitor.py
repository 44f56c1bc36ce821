"""A person who signs in to the console through an issuer, with a browser's cookies and redirects."""
import contextlib
import html
import http.client
import http.cookiejar
import re
import urllib.request
from urllib.parse import urlencode, urljoin, urlsplit

from harness import SLOW
from http11 import TLS
from sessions import FORM


def origin_of(url):
    return "%s://%s" % urlsplit(url)[:2]


class Visitor:
    """Opens the console at `public_url`, as if a proxy or a published port led from there to `console_url`.

    It connects only to the console and the issuer. `url` and `page` are those of the last response.
    """

    def __init__(self, public_url, console_url, issuer_url):
        self.home, self.url, self.page = public_url, public_url, ""
        self._servers = {public_url: console_url, origin_of(issuer_url): issuer_url}
        self._cookies = http.cookiejar.CookieJar()

    def _send(self, request):
        server = urlsplit(self._servers[origin_of(request.full_url)])
        connection = (http.client.HTTPSConnection(server.netloc, timeout=120 * SLOW, context=TLS)
                      if server.scheme == "https" else
                      http.client.HTTPConnection(server.netloc, timeout=120 * SLOW))
        self._cookies.add_cookie_header(request)
        with contextlib.closing(connection):
            connection.request(request.get_method(), request.selector, request.data,
                               {"Host": request.host, **dict(request.header_items())})
            response = connection.getresponse()
            self._cookies.extract_cookies(response, request)
            self.url, self.page = request.full_url, response.read().decode()
        refresh = re.search(r"http-equiv=refresh content='0;url=([^']*)'", self.page)
        return html.unescape(refresh[1]) if refresh else response.getheader("Location")

    def _follow(self, request):
        for _ in range(10):
            if not (target := self._send(request)):
                return html.unescape(re.sub(r"<[^>]*>", "", self.page))
            request = urllib.request.Request(urljoin(self.url, target))
        raise AssertionError("too many redirects at " + self.url)

    def go(self, link):
        """Follows a link from the current page, and returns the text of the page at which that ends."""
        return self._follow(urllib.request.Request(urljoin(self.url, link)))

    def open(self, path):
        """Returns the text of a page of the console."""
        return self.go(self.home + path)

    def submit(self, form_id, **fields):
        """Submits a form of the current page, and returns the text of the page at which that ends."""
        pattern = rf'<form[^>]* id="?{form_id}[" ][^>]*?action="?([^" >]+)(.*?)</form>'
        form = re.search(pattern, self.page, re.S)
        assert form, f"{self.url} has no form '{form_id}':\n{self.page}"
        hidden = dict(re.findall(r"type=hidden name=([\w-]+) value='?([^' >]*)", form[2]))
        return self._follow(urllib.request.Request(
            urljoin(self.url, html.unescape(form[1])), urlencode({**hidden, **fields}).encode(),
            {**FORM, "Origin": origin_of(self.url)}))

    def sign_on(self):
        self.open("/")
        return self.submit("sign-on-form")

    def sign_out(self):
        return self.submit("user")
