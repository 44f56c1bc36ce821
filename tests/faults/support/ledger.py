"""Records what clients were told about object versions, and compares that with what a store holds.

All clients share the keys, but only one client changes each version, so its history is a sequence.
A request without a definite response may take effect at any later time, or never."""
import collections
import math
import time

# These are the outcomes of a request.
DONE = "done"
DENIED = "denied"
MISSING = "missing"
UNKNOWN = "unknown"
NOT_DONE = "not done"

GOVERNANCE = "GOVERNANCE"
COMPLIANCE = "COMPLIANCE"
PROPERTIES = ("tag", "hold", "retention")  # A retention is None, or a mode and a year in the future.

# A version as the store reports it. `value` identifies the data, and is None for a delete marker.
Found = collections.namedtuple("Found", ("key", "id", "latest", "value", *PROPERTIES))


def is_locked(hold, retention, bypass):
    return hold or (retention is not None and (retention[0] == COMPLIANCE or not bypass))


def may_replace(old, new, bypass):
    """Returns whether one retention may replace another."""
    extends = old and new and new[0] == old[0] and new[1] >= old[1]
    return bool(extends) or not is_locked(hold=False, retention=old, bypass=bypass)


class Version:
    """A version or delete marker. Its `id` is None if the client never learned it."""

    def __init__(self, key, value, tag=None, hold=False, retention=None, expires=False):
        self.key = key
        self.value = value
        self.id = None
        self.start = time.monotonic()
        self.end = math.inf
        self.acknowledged = {"tag": tag, "hold": hold, "retention": retention}
        self.unknown = {name: set() for name in PROPERTIES}
        # These changes have failed for good. They may have taken effect, but the next one outranks them.
        self.failed = {name: set() for name in PROPERTIES}
        # This has the bypass flag of each delete that may still happen. A lifecycle rule is one of them.
        self.open_deletes = {False} if expires else set()
        self.deleted = False
        self.may_be_gone = False
        self.log = []
        self.complaints = []
        self._note_if_an_open_delete_could_succeed()

    def __repr__(self):
        return "%s %s (%s) after %s" % (self.key, self.id, self.value or "delete marker", self.log[-8:])

    def possible(self, name):
        return {self.acknowledged[name]} | self.unknown[name] | self.failed[name]

    def locks(self, bypass=False):
        """Returns the possible answers to whether the version is locked."""
        return {is_locked(hold, retention, bypass)
                for hold in self.possible("hold") for retention in self.possible("retention")}

    def _note_if_an_open_delete_could_succeed(self):
        self.may_be_gone |= any(False in self.locks(bypass) for bypass in self.open_deletes)

    def _complain(self, text):
        self.complaints.append("%s: %r" % (text, self))

    def created(self, version_id):
        self.id = version_id
        self.end = time.monotonic()

    def was_missing(self):
        if not self.may_be_gone:
            self._complain("a request did not find an acknowledged version")

    def was_read(self, hold, retention):
        if not self.may_be_gone and (hold not in self.possible("hold")
                                     or retention not in self.possible("retention")):
            self._complain("a read returned the hold %s and the retention %s" % (hold, retention))

    def changed(self, name, value, outcome, bypass=False, is_over=False):
        """`is_over` means that the request cannot take effect later, even if its outcome is unknown."""
        self.log.append((name, value, "bypass" * bypass, outcome))
        allowed = {name != "retention" or may_replace(old, value, bypass) for old in self.possible(name)}
        if outcome == DONE:
            if True not in allowed:
                self._complain("a retention was weakened")
            self.acknowledged[name] = value
            self.may_be_gone = False
            self.failed[name].clear()
        elif outcome == UNKNOWN:
            # A late request may meet another retention, but compliance mode is permanent.
            if name != "retention" or any(may_replace(old, value, True) for old in self.possible(name)):
                (self.failed if is_over else self.unknown)[name].add(value)
        elif outcome == DENIED and False not in allowed:
            self._complain("a permitted change was denied")
        elif outcome == MISSING:
            self.was_missing()
        self._note_if_an_open_delete_could_succeed()

    def delete_ended(self, route, outcome, bypass=False):
        self.log.append((route, "bypass" * bypass, outcome))
        if outcome in (DONE, MISSING):
            if False not in self.locks(bypass) and not self.may_be_gone:
                self._complain("a locked version was deleted")
            elif outcome == MISSING:
                self.was_missing()
            self.deleted = True
        elif outcome == UNKNOWN:
            self.open_deletes.add(bypass)
        elif outcome == DENIED and True not in self.locks(bypass):
            self._complain("a version without a lock could not be deleted")
        self._note_if_an_open_delete_could_succeed()

    def compare(self, found):
        """Yields complaints about the store's copy, which is None if it has none."""
        if found is None:
            if not self.deleted and not self.may_be_gone:
                kind = "an acknowledged" if False in self.locks() else "a locked"
                yield "%s version is lost: %r" % (kind, self)
            return
        if self.deleted:
            yield "a deleted version is back: %r" % self
        if found.value != self.value:
            yield "a version has the data %s: %r" % (found.value, self)
        for name in PROPERTIES:
            if getattr(found, name) not in self.possible(name):
                yield "the %s is %s, not in %s: %r" % (name, getattr(found, name), self.possible(name), self)


def check(versions, nulls, state):
    """Returns complaints. `nulls` has a NullVersion for each key whose null version can be replaced.
    `state` is a list of Found, with each key's newest version first."""
    complaints = [text for version in versions for text in version.complaints]
    listed = {(found.key, found.id): found for found in state}
    known = {(version.key, version.id): version for version in versions if version.id}
    if len(listed) != len(state) or len(known) != sum(1 for version in versions if version.id):
        complaints.append("two versions have the same ID")
    for name, version in known.items():
        complaints += version.compare(listed.get(name))
    for key, null in nulls.items():
        complaints += null.check(listed.get((key, "null")))

    unacknowledged = collections.defaultdict(list)
    for version in versions:
        if not version.id:
            unacknowledged[version.key, version.value].append(version)
    first_end = {}  # This is when the first of a key's newer versions was acknowledged.
    for found in state:
        version = known.get((found.key, found.id))
        if found.latest == (found.key in first_end):
            complaints.append("IsLatest is wrong: %s" % (found,))
        replaceable = found.id == "null" and found.key in nulls
        start, end = (version.start, version.end) if version else (0, math.inf)
        if replaceable:
            start, end = nulls[found.key].span(found.value)
        if start > first_end.get(found.key, math.inf):
            complaints.append("a version is listed as older than one that preceded it: %s" % (found,))
        first_end[found.key] = min(first_end.get(found.key, math.inf), end)
        if version or replaceable:
            continue
        if unacknowledged[found.key, found.value]:
            complaints += unacknowledged[found.key, found.value].pop().compare(found)
        else:
            complaints.append("no request created this version: %s" % (found,))
    return complaints
