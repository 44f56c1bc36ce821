"""A stand-in for a master, which only lists objects, and whose pages a test can delay or fail."""
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        path, _, text = self.path.partition("?")
        query = dict(parse_qsl(text, keep_blank_values=True))
        status, body = 200 if path == "/admin/health" else 404, b""
        if "list" in query:
            self.server.hints.add(query.get("hint"))
            start = query.get("start", "")
            status = self.server.before_page(start) or 200
            body = self.server.page(start, int(query["limit"]))

        self.send_response_only(status)
        self.send_header("Content-Length", len(body))
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(body)


class ListingMaster(ThreadingHTTPServer):
    """Has the objects /b/0000, /b/0001 and so on, each of which is larger than the previous object.
    It calls `before_page` with the start of each page. That function may return an HTTP status."""

    def __init__(self, test, count):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url, self.count = f"http://127.0.0.1:{self.server_port}", count
        self.before_page = lambda start: None
        self.hints = set()
        threading.Thread(target=self.serve_forever, args=(0.05,)).start()
        test.addCleanup(self.server_close)
        test.addCleanup(self.shutdown)

    def page(self, start, limit):
        first = int(start.removeprefix("/b/") or 0)
        end = min(first + limit, self.count)
        objects = [{"key": f"/b/{i:04}", "size": i, "time": 1} for i in range(first, end)]
        return json.dumps({"next": f"/b/{end:04}" if end < self.count else "", "values": objects}).encode()
