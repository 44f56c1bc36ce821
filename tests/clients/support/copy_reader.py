"""Reads a directory that `larder offsite` has written, without larder; see larder-files(5)."""
import gzip
import json
import os
import urllib.parse


def lists_of(target):
    """Returns the paths of the copy's lists, from the oldest to the newest."""
    return sorted(target.glob("@larder/lists/*.gz"))


def nights_of(target):
    return [path for path in lists_of(target) if not path.name.endswith("-changes.gz")]


def number_of(path):
    return int(path.name.partition("-")[0])


def read_list(path):
    """Returns the head and the other lines."""
    head, *lines = map(json.loads, gzip.decompress(path.read_bytes()).splitlines())
    return head, lines


def decode(name):
    return os.fsdecode(urllib.parse.unquote_to_bytes(name))


def latest_lists(target):
    """Returns the last night, if there is one, and the changes lists that follow it."""
    first = max(map(number_of, nights_of(target)), default=0)
    return [path for path in lists_of(target) if number_of(path) >= first]


def file_of(target, line):
    if "file" in line:
        return target / decode(line["file"])
    (path,) = target.rglob(f"*~{line['tag']}*")
    return path


def current_objects(target):
    """Returns the content of each object in the latest state, by its key."""
    newest = {}
    for path in latest_lists(target):
        _, lines = read_list(path)
        newest |= {line.get("key") or line.get("gone"): line for line in reversed(lines)}
    return {decode(key): file_of(target, line).read_bytes() for key, line in newest.items() if "tag" in line}


def contents_of_files(target):
    """Returns the contents of all tagged files, whether or not they are current."""
    return {path.read_bytes() for path in target.rglob("*~*") if path.is_file()}
