"""Many versions of one key are deleted together, by DeleteObjects and by lifecycle rules.

self.write() adds a version, or a delete marker for None, and records it in self.histories. assert_histories()
compares the store's responses with that record, and wait_replicas() the files. SHORT_DAY makes a day of a
lifecycle rule last 100 ms. A notifying_store() sends its events to the webhook self.receiver.
"""
import random
import re
from concurrent.futures import ThreadPoolExecutor

from harness import fetch, md5
from histories import HistoryTest, files_by_version
from lifecycles import SHORT_DAY, noncurrent, rule
from notifying import NotificationTest
from receivers import rule as webhook_rule
from s3 import texts
from waiting import wait_for

COUNT = 140  # The master deletes at most 128 versions in one round, so this needs several rounds.
# Deleted one after the other, each version would take at least two index writes.
MAX_INDEX_WRITES = 1.5 * COUNT


def index_writes(master):
    metrics = fetch("GET", master.url + "/admin/metrics").body
    return int(re.search(rb"^larder_index_writes_total (\d+)", metrics, re.MULTILINE)[1])


class Batches(HistoryTest, NotificationTest):
    def delete_versions(self, name, versions, etags=None):
        """Sends one DeleteObjects, and updates self.histories. `etags` has the conditions of some versions.
        Returns the IDs of the deleted versions, and the error codes of the others by ID."""
        objects = ""
        for version in versions:
            condition = f"<ETag>{etags[version]}</ETag>" if version in (etags or {}) else ""
            objects += f"<Object><Key>{name}</Key><VersionId>{version}</VersionId>{condition}</Object>"
        response = self.ok(self.s3.post(self.bucket, ("<Delete>%s</Delete>" % objects).encode(), delete=""))

        deleted = texts(response, "Deleted/VersionId")
        for version in deleted:
            self.histories[self.bucket + "/" + name].pop(version, None)
        errors = zip(texts(response, "Error/VersionId"), texts(response, "Error/Code"), strict=True)
        return deleted, dict(errors)

    def add_versions(self, name, count):
        """Adds versions, of which every fifth is a delete marker, and returns their IDs, oldest first. The
        content of a version is its position in that list."""
        versions = []
        for position in range(count):
            is_marker = position % 5 == 4
            data = None if is_marker else b"%d" % position
            versions.append(self.write(f"{self.bucket}/{name}", data))
        return versions

    def add_versions_to_delete(self, name):
        """Adds COUNT versions. Returns all of the key's IDs, oldest first, except two that are to remain."""
        self.add_versions(name, COUNT)
        versions = list(self.histories[f"{self.bucket}/{name}"])
        remaining = {versions[2], versions[7]}
        return [version for version in versions if version not in remaining]

    def assert_deletes_with_few_index_writes(self, store, name, versions):
        store.settle()
        before = index_writes(store.master)

        deleted, errors = self.delete_versions(name, versions)

        self.assertLess(index_writes(store.master) - before, MAX_INDEX_WRITES, name)
        self.assertCountEqual(deleted, versions)
        self.assertEqual(errors, {})

    def test_the_versions_in_delete_objects_share_index_writes_in_any_order(self):
        store = self.start_s3_store(*SHORT_DAY, volumes=1)
        self.write(self.bucket + "/newest", b"null")  # This key also has a version from before versioning.
        self.set_versioning()

        newest_first = self.add_versions_to_delete("newest")[::-1]
        self.assert_deletes_with_few_index_writes(store, "newest", newest_first)

        oldest_first = self.add_versions_to_delete("oldest")
        self.assert_deletes_with_few_index_writes(store, "oldest", oldest_first)

        shuffled = self.add_versions_to_delete("shuffled")
        random.Random(1).shuffle(shuffled)
        self.assert_deletes_with_few_index_writes(store, "shuffled", shuffled)

        self.assert_histories()
        self.wait_replicas(store)

    def test_versions_that_expire_share_index_writes(self):
        store = self.start_s3_store(*SHORT_DAY, volumes=1)
        self.set_versioning()
        key = self.bucket + "/expiring"
        versions = [self.write(key, b"x") for _ in range(COUNT)]
        store.settle()
        before = index_writes(store.master)

        # The rule keeps the current version and two noncurrent ones.
        self.set_rules(rule(noncurrent(NoncurrentDays=1, NewerNoncurrentVersions=2), prefix="expiring"))

        wait_for("the versions have expired", lambda: set(files_by_version(store, key)) == set(versions[-3:]))
        self.assertLess(index_writes(store.master) - before, MAX_INDEX_WRITES)

    def test_each_expired_version_has_its_own_event(self):
        store = self.notifying_store(*SHORT_DAY, "--protect")
        self.notify(webhook_rule("app", "s3:LifecycleExpiration:*"))
        self.set_versioning()
        *expiring, _current = self.add_versions("k", count=13)

        self.set_rules(rule(noncurrent(NoncurrentDays=1), prefix="k"))

        self.receiver.wait(len(expiring), self.bucket + "/")
        self.assertCountEqual([event.version for event in self.all_events(store.master)], expiring)

    def test_each_version_has_its_own_result(self):
        store = self.notifying_store()
        self.bucket += "-locked"
        self.ok(self.s3.put(self.bucket, b"", {"x-amz-bucket-object-lock-enabled": "true"}))
        self.notify(webhook_rule("app", "s3:ObjectRemoved:Delete"))

        versions = self.add_versions("k", count=13)
        missing = versions[1]
        repeated = versions[3]
        held = versions[5]
        wrong_etag = versions[7]
        right_etag = versions[8]
        hold = b"<LegalHold><Status>ON</Status></LegalHold>"
        self.ok(self.s3.put(self.bucket + "/k", hold, legal_hold="", versionId=held))
        self.delete_versions("k", [missing])

        deleted, errors = self.delete_versions("k", [*reversed(versions), repeated],
                                               etags={wrong_etag: md5(b"other"), right_etag: md5(b"8")})

        # Only two versions fail. The missing version and the repeated one are reported as deleted.
        self.assertEqual(errors, {held: "AccessDenied", wrong_etag: "PreconditionFailed"})
        gone = [version for version in versions if version not in errors]
        self.assertCountEqual(deleted, [*gone, repeated])
        self.assert_histories()

        # Each deleted version causes exactly one event.
        self.assertCountEqual([event.version for event in self.all_events(store.master)], gone)

    def test_protect_follows_the_order_of_the_request(self):
        """--protect refuses to destroy a current object. Deleting the newest version, a delete marker, makes
        version 3 current, so only that version is refused."""
        self.start_s3_store("--protect", volumes=1)
        self.set_versioning()
        versions = self.add_versions("k", count=5)

        _, errors = self.delete_versions("k", versions[::-1])

        self.assertEqual(list(errors), [versions[3]])
        self.assert_histories()

    def test_versions_that_are_written_during_a_batch_survive(self):
        store = self.start_s3_store(volumes=1)
        self.set_versioning()
        versions = self.add_versions("k", COUNT)

        with ThreadPoolExecutor(max_workers=1) as pool:
            deleting = pool.submit(self.delete_versions, "k", versions[::-1])
            self.add_versions("k", count=8)
            _, errors = deleting.result()

        self.assertEqual(errors, {})
        self.assert_histories()
        self.wait_replicas(store)
