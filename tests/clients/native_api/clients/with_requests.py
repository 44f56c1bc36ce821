"""Sends one request with Python's requests. test_native_clients.py describes the arguments."""
import os
import sys

import requests

PIECE = 1 << 16


def body_from(source):
    if source == "-":
        return iter(lambda: sys.stdin.buffer.read1(PIECE), b"")
    return open(source, "rb") if source else None


method, url, source, *lines = sys.argv[1:]
account = os.environ["ACCOUNT"]

response = requests.request(method, url, data=body_from(source),
                            headers=dict(line.split(": ", 1) for line in lines),
                            auth=tuple(account.split(":")) if account else None)

print(response.status_code, response.headers.get("ETag", ""), file=sys.stderr)
sys.stdout.buffer.write(response.content)
