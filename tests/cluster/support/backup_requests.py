"""The requests with which a backup lists versions with their headers."""
import base64
import json
from urllib.parse import unquote, unquote_to_bytes

from kinds import succeeded


def account_of(token):
    """Returns the access key and the secret key in the output of `larder offsite token`."""
    members = json.loads(base64.b64decode(token.partition(":")[2]))
    return members["access_key"], members["secret_key"]


def pages(native, prefix="/", **query):
    """Yields the pages of ?list&versions&headers. `native` is a client of the native port."""
    start = b""
    while True:
        response = native.get(prefix, list="", versions="", headers="", start=start, **query)
        page = json.loads(succeeded(response).body)
        assert page["has_headers"], page
        yield page

        start = unquote_to_bytes(page["next"])
        if not start:
            return


def versions(native, prefix="/", **query):
    """Returns all entries, with their keys decoded, and their headers as a dictionary."""
    entries = [entry for page in pages(native, prefix, **query) for entry in page["versions"]]
    for entry in entries:
        lines = unquote(entry.get("headers", "")).split("\n")[:-1]
        entry |= {"key": unquote(entry["key"]), "headers": dict(line.split(": ", 1) for line in lines)}
    return entries


def states(native, prefix="/"):
    return {entry["key"]: entry["state"] for entry in versions(native, prefix)}
