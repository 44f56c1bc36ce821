"""Checks the null versions of a bucket whose versioning is suspended from time to time.

Any client may replace a key's null version, so the ledger's rule of one client per version does not apply.
Instead, each read must return a write that no acknowledged write had replaced before the read began."""
import collections
import math
import time

ABSENT = "absent"  # This is the value after the null version was deleted by its ID.

# `value` is the identifier of the data, None for a delete marker, or ABSENT. For a change of the tags, it
# is the new tag. `end` is infinite if the request got no definite response.
Request = collections.namedtuple("Request", ("value", "start", "end", "tag"), defaults=(None,))


def may_be_last(requests, start, end):
    """Returns the requests whose effect a read between these times may see."""
    replaced_before = max(request.start for request in requests if request.end < start)
    return [request for request in requests if request.end >= replaced_before and request.start < end]


class NullVersion:
    """The requests for the null version of one key."""

    def __init__(self, key):
        self.key = key
        self.writes = [Request(ABSENT, start=0, end=0)]  # At first, the key has no null version.
        self.taggings = []
        self.reads = []

    def sources(self, read):
        writes = may_be_last(self.writes, read.start, read.end)
        return [write for write in writes if write.value == read.value]

    def check(self, found):
        """Yields complaints. `found` is the ledger.Found of the idle store, or None."""
        now = time.monotonic()
        final = Request(found.value if found else ABSENT, now, now)
        for read in *self.reads, final:
            if not self.sources(read):
                yield "a null version of %s is lost: %s should have read one of %s" % (
                    self.key, read, may_be_last(self.writes, read.start, read.end))
        if found and found.value:
            for write in self.sources(final):
                yield from self.check_tag(write, found.tag, now)

    def check_tag(self, write, tag, now):
        """A null version must keep its own tags, and must not inherit those of the one it has replaced."""
        changes = [change for change in self.taggings if change.end > write.start]
        changes += [write._replace(value=write.tag), Request(write.tag, 0, 0)]
        allowed = {change.value for change in may_be_last(changes, now, now)}
        if tag not in allowed:
            yield "the null version of %s has the tag %s, not one of %s" % (self.key, tag, allowed)

    def span(self, value):
        """Returns the earliest start and the latest end of the writes that may have left this value."""
        now = time.monotonic()
        writes = self.sources(Request(value, now, now))
        return (min((write.start for write in writes), default=0),
                max((write.end for write in writes), default=math.inf))
