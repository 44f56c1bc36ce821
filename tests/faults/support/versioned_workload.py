"""Clients that create, change and delete object versions, and record the outcomes in the ledger."""
import concurrent.futures
import math
import time

import means  # noqa: F401  The import makes the harness available, so it comes first.
from harness import Raw, fetch
from s3 import endpoint_of, text

import secure
from command_runner import ANY
from ledger import COMPLIANCE, DENIED, DONE, GOVERNANCE, MISSING, NOT_DONE, UNKNOWN, Version
from null_versions import ABSENT, Request
from values import judge, make_value
from workload import Worker, Workload

BUCKET = "/vault"
EXPIRING = BUCKET + "/expiring/"  # A lifecycle rule deletes the noncurrent versions of these keys.
SUSPENDING = "/work"  # This bucket has no object lock, and the clients suspend and enable its versioning.
NULL_KEYS = ["%s/k%d" % (SUSPENDING, n) for n in range(6)]
KEYS = sorted(["%s/k%02d" % (BUCKET, n) for n in range(14)] + ["%sk%d" % (EXPIRING, n) for n in range(6)]
              + NULL_KEYS)
VERSIONING = "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>"
TAGGING = "<Tagging><TagSet><Tag><Key>t</Key><Value>%s</Value></Tag></TagSet></Tagging>"
PART = "<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>"
PART_SIZE = 5 << 20
MODE, UNTIL, HOLD = ("x-amz-object-lock-" + name for name in ("mode", "retain-until-date", "legal-hold"))
DATE = "%d-01-01T00:00:00Z"


def s3_request(master, method, path, body=None, fields=None, **query):
    """Returns a complete response, or raises OSError."""
    s3 = getattr(master, "endpoint", None) or endpoint_of(master, account=secure.ADMIN)
    with Raw(s3.port, 10, s3.host.rpartition(":")[0], tls=secure.ON) as connection:
        connection.send(s3.request_head(method, path, body, fields, **query) + (body or b""))
        answer = connection.answer(method)
    if answer is None or (method != "HEAD"
                          and len(answer.body) < int(answer.headers.get("content-length", 0))):
        raise ConnectionError("the response is incomplete")
    return answer


def lock_of(headers):
    """Returns the legal hold and the retention in a response."""
    return headers.get(HOLD) == "ON", (headers[MODE], int(headers[UNTIL][:4])) if MODE in headers else None


def bypassing(bypass):
    return {"x-amz-bypass-governance-retention": "true"} if bypass else {}


class VersionWorker(Worker):
    def __init__(self, load, number):
        super().__init__(load, number)
        self.store = load.store
        self.mine = [v for v in self.store.ledger if v.id and not v.deleted][number::load.size]
        self.uploading = False
        self.was_answered = False

    def step(self):
        action = self.put
        if self.mine:
            [name] = self.random.choices(list(self.load.mix), weights=list(self.load.mix.values()))
            action = getattr(self, name)

        self.uploading = False
        outcome = action()
        self.history.count(outcome == DONE and action not in (self.read, self.read_null))
        self.mine = [version for version in self.mine if not version.deleted]
        return 0 if outcome in (UNKNOWN, NOT_DONE) else 200

    # Each request goes to a random master, and returns the outcome and the response.

    def send(self, request, *arguments, **query):
        self.was_answered = False
        try:
            answer = request(*arguments, **query)
        except ConnectionRefusedError:
            return NOT_DONE, None
        except (OSError, ValueError):
            return UNKNOWN, None
        self.was_answered = True
        if answer.status < 300:
            return DONE, answer
        if answer.status == 507 and not self.uploading:
            self.history.complain("failures", "a full store refused %.120r %s" % (arguments, query))
        if answer.status >= 500 and answer.status != 501:
            return UNKNOWN, answer
        if answer.status == 405 and query.get("versionId") == "null":  # It is a delete marker.
            return MISSING, answer
        if answer.status not in (403, 404, 408, 409):
            self.history.complain("failures", "%.120r %s got %d %s" % (
                arguments, query, answer.status, answer.body))
        return {403: DENIED, 404: MISSING}.get(answer.status, NOT_DONE), answer

    def master(self):
        return self.random.choice(self.store.masters)

    def s3(self, *request, **query):
        return self.send(s3_request, self.master(), *request, **query)

    def native(self, method, path, body=None):
        return self.send(fetch, method, self.master().url + path, body, secure.headers(path), timeout=10)

    def cli(self, *arguments, url=None):
        done = self.store.run_larder(*arguments, "--master", url or self.master().url, master=False,
                                     exit_status=ANY)
        if " responded with 404" in done.stderr:
            return MISSING, None
        if " responded with 409" in done.stderr:
            return NOT_DONE, None
        if " responded with 507" in done.stderr:
            self.history.complain("failures", "a full store refused larder %s" % (arguments,))
        if "the version cannot be deleted" in done.stderr:
            return DENIED, None
        return (UNKNOWN if done.exit_status else DONE), None

    # These create versions.

    def create(self, version, outcome, answer):
        # The native API responds with 404 to the delete of a key that has no current version.
        if outcome == DENIED or (outcome == MISSING and version.value):
            self.history.complain("failures", "%r was refused: %r" % (version, answer))
        if outcome not in (DONE, UNKNOWN):
            return outcome
        if outcome == DONE and answer:
            headers = answer.headers
            version.created(headers.get("x-amz-version-id") or headers.get("larder-version", "null"))
        null = self.store.nulls.get(version.key)
        if null and version.id in (None, "null"):
            tag = version.acknowledged["tag"]
            null.writes.append(Request(version.value, version.start, version.end, tag))
        if not null or version.id != "null":
            self.store.ledger.append(version)
            if version.id:
                self.mine.append(version)
        return outcome

    def retention(self):
        mode = self.random.choice((None, None, GOVERNANCE, GOVERNANCE, COMPLIANCE))
        return mode and (mode, self.random.randrange(2100, 2104))

    def put(self, key=None):
        rng = self.random
        key = key or self.load.key(self.random)
        self.client.writes += 1
        self.uploading = True
        value = "%s.%d" % (self.client.name, self.client.writes)
        expires = key.startswith(EXPIRING)
        body = make_value(key, value, rng.choices((200, 5000, 1200000), (50, 20, 1))[0])
        if rng.random() < 0.3:
            return self.create(Version(key, value, expires=expires), *self.native("PUT", key, body))

        hold = False
        retention = None
        fields = {"x-amz-tagging": "t=first"}
        if key not in NULL_KEYS:
            hold = rng.random() < 0.2
            retention = self.retention()
            fields[HOLD] = "ON" if hold else "OFF"
        if retention:
            fields.update({MODE: retention[0], UNTIL: DATE % retention[1]})
        version = Version(key, value, tag="first", hold=hold, retention=retention, expires=expires)
        if rng.random() < 0.25:
            return self.put_in_parts(version, fields)
        return self.create(version, *self.s3("PUT", key, body, fields))

    def put_in_parts(self, version, fields):
        """An upload that is interrupted stays open, and must not become a version."""
        key = version.key
        parts = ""
        body = make_value(key, version.value, self.random.choices((5000, PART_SIZE + 200), (15, 1))[0])
        outcome, answer = self.s3("POST", key, None, fields, uploads="")
        upload = text(answer, "UploadId") if outcome == DONE else None
        for number, at in enumerate(range(0, len(body), PART_SIZE), 1):
            if outcome == DONE:
                outcome, answer = self.s3("PUT", key, body[at:at + PART_SIZE], uploadId=upload,
                                          partNumber=number)
            if outcome == DONE:
                parts += PART % (number, answer.headers["etag"])
        if outcome != DONE:
            return self.create(version, NOT_DONE if outcome == UNKNOWN else outcome, answer)
        document = "<CompleteMultipartUpload>%s</CompleteMultipartUpload>" % parts
        version.start = time.monotonic()
        outcome, answer = self.s3("POST", key, document.encode(), uploadId=upload)
        # A slow request gets its status early, and then has an error or no version ID.
        if outcome == DONE and not (text(answer, "ETag") and "x-amz-version-id" in answer.headers):
            outcome = UNKNOWN
        return self.create(version, outcome, answer)

    def add_marker(self):
        """A delete without an ID must destroy nothing, whichever route it takes."""
        key = self.load.key(self.random)
        route = self.random.choice((lambda: self.s3("DELETE", key, None, bypassing(True)),
                                    lambda: self.native("DELETE", key),
                                    lambda: self.native("UNLINK", key),
                                    lambda: self.cli("rm", key)))
        return self.create(Version(key, None, expires=key.startswith(EXPIRING)), *route())

    # These work on the null versions, which all clients share.

    def switch_versioning(self):
        status = self.random.choice(("Suspended", "Suspended", "Enabled"))
        return self.s3("PUT", SUSPENDING, (VERSIONING % status).encode(), versioning="")[0]

    def change_null(self):
        """Deletes a null version by its ID, or changes its tag."""
        null = self.store.nulls[self.random.choice(NULL_KEYS)]
        start = time.monotonic()
        if self.random.random() < 0.4:
            requests = null.writes
            value = ABSENT
            outcome, _ = self.s3("DELETE", null.key, versionId="null")
        else:
            requests = null.taggings
            value = str(self.random.randrange(1000000))
            outcome, _ = self.s3("PUT", null.key, (TAGGING % value).encode(), tagging="", versionId="null")
        if outcome in (DONE, UNKNOWN):
            requests.append(Request(value, start, time.monotonic() if outcome == DONE else math.inf))
        return outcome

    def read_null(self):
        null = self.store.nulls[self.random.choice(NULL_KEYS)]
        start = time.monotonic()
        outcome, answer = self.s3("GET", null.key, versionId="null")
        if outcome == DONE:
            null.reads.append(Request(judge(null.key, answer.body)[1], start, time.monotonic()))
        elif outcome == MISSING:
            null.reads.append(Request(None if answer.status == 405 else ABSENT, start, time.monotonic()))
        return outcome

    # These work on one of this client's versions.

    def pick(self):
        """Prefers recent versions, because they move between the object's key and its history."""
        return self.random.choice(self.mine[-self.random.choice((1, 4, len(self.mine))):])

    def set_hold(self, version, hold):
        document = "<LegalHold><Status>%s</Status></LegalHold>" % ("ON" if hold else "OFF")
        return self.s3("PUT", version.key, document.encode(), legal_hold="", versionId=version.id)[0]

    def change(self):
        """Often sends the acknowledged value again after a failure, which seems to change nothing."""
        version = self.pick()
        name = self.random.choice(("tag", "hold", "retention"))
        bypass = False
        failures = [(v, n) for v in self.mine for n in ("tag", "hold") if v.failed[n]]
        repeats = failures and self.random.random() < 0.7
        if repeats:
            version, name = self.random.choice(failures)
        if version.value is None:
            return self.put()
        if version.key in NULL_KEYS:
            name = "tag"
        if name == "hold":
            value = version.acknowledged["hold"] if repeats else not version.acknowledged["hold"]
            outcome = self.set_hold(version, value)
        elif name == "tag":
            value = (repeats and version.acknowledged["tag"]) or str(self.random.randrange(1000000))
            document = TAGGING % value
            outcome, _ = self.s3("PUT", version.key, document.encode(), tagging="", versionId=version.id)
        else:
            value = self.retention()
            bypass = self.random.random() < 0.5
            document = "<Retention>%s</Retention>" % (
                "<Mode>%s</Mode><RetainUntilDate>%s</RetainUntilDate>" % (value[0], DATE % value[1])
                if value else "")
            outcome, _ = self.s3("PUT", version.key, document.encode(), bypassing(bypass), retention="",
                                 versionId=version.id)
        # With several masters, a forwarded request can outlive its response.
        version.changed(name, value, outcome, bypass, self.was_answered and self.store.has_one_master)
        return outcome

    def delete_object(self, version, bypass=False):
        return self.s3("DELETE", version.key, None, bypassing(bypass), versionId=version.id)[0]

    def delete_objects(self, version, bypass):
        _, bucket, name = version.key.split("/", 2)
        document = "<Delete><Object><Key>%s</Key><VersionId>%s</VersionId></Object></Delete>" % (
            name, version.id)
        outcome, answer = self.s3("POST", "/" + bucket, document.encode(), bypassing(bypass), delete="")
        if outcome == DONE and text(answer, "Deleted/VersionId") != version.id:
            return DENIED if text(answer, "Error/Code") == "AccessDenied" else UNKNOWN
        return outcome

    def delete(self):
        version = self.pick()
        route = self.random.choice(("DeleteObject", "DeleteObjects", "native DELETE", "larder rm"))
        bypass = route.startswith("DeleteObject") and self.random.random() < 0.5
        if route == "DeleteObject":
            outcome = self.delete_object(version, bypass)
        elif route == "DeleteObjects":
            outcome = self.delete_objects(version, bypass)
        elif route == "larder rm":
            outcome, _ = self.cli("rm", "--version-id", version.id, version.key)
        else:
            outcome, _ = self.native("DELETE", "%s?versionId=%s" % (version.key, version.id))
        version.delete_ended(route, outcome, bypass)
        return outcome

    def race(self):
        """Sends a legal hold and a delete at the same time. At most one of them may succeed."""
        version = self.pick()
        if version.value is None or version.key in NULL_KEYS:
            return self.put()
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            hold = pool.submit(self.set_hold, version, hold=True)
            delete = pool.submit(self.delete_object, version)
        if hold.result() == MISSING:
            version.delete_ended("racing delete", delete.result())
            version.may_be_gone |= version.deleted
            version.changed("hold", True, MISSING)
        else:
            version.changed("hold", True, hold.result())
            version.delete_ended("racing delete", delete.result())
        return hold.result()

    def read(self):
        version = self.pick()
        if version.value is None:
            return self.put()
        outcome, answer = self.s3("GET", version.key, versionId=version.id)
        if outcome == MISSING:
            version.was_missing()
        elif outcome == DONE and answer.body != make_value(version.key, version.value, len(answer.body)):
            self.history.complain("wrong", "%r was read as %.80r" % (version, answer.body))
        elif outcome == DONE:
            version.was_read(*lock_of(answer.headers))
        return outcome


class VersionWorkload(Workload):
    worker = VersionWorker
    size = 5
    # Each step calls one of these methods of VersionWorker, and the numbers are their weights.
    mix = {"put": 34, "add_marker": 9, "change": 22, "delete": 22, "race": 5, "read": 5,
           "switch_versioning": 2, "change_null": 6, "read_null": 8}
    hot = ()  # These keys get two fifths of the new versions.

    def __init__(self, store, seed):
        super().__init__(store, seed, workers=self.size)

    def key(self, rng):
        return rng.choice(rng.choices((self.hot or KEYS[4:8], KEYS, NULL_KEYS), (2, 2, 1))[0])
