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


def index_writes(master):
    metrics = fetch("GET", master.url + "/admin/metrics").body
    return int(re.search(rb"^larder_index_writes_total (\d+)", metrics, re.MULTILINE)[1])


class Batches(HistoryTest, NotificationTest):
    def delete_versions(self, name, versions, etags=None):
        """Returns the IDs of the deleted versions, and the error codes of the others by ID."""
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
        """Adds versions, of which every fifth is a delete marker, and returns their IDs."""
        return [self.write(self.bucket + "/" + name, None if n % 5 == 4 else b"%d" % n) for n in range(count)]

    def test_versions_share_index_writes(self):
        """One after the other, each version would take at least two index writes."""
        store = self.start_s3_store(*SHORT_DAY, volumes=1)
        self.write(self.bucket + "/newest", b"null")  # This key also has a version from before versioning.
        self.set_versioning()

        # DeleteObjects removes all but two versions of a key, in each of these orders.
        orders = {"newest": list.reverse, "oldest": lambda _: None, "shuffled": random.Random(1).shuffle}
        for name, arrange in orders.items():
            self.add_versions(name, COUNT)
            versions = list(self.histories[self.bucket + "/" + name])
            del versions[7], versions[2]
            arrange(versions)
            store.settle()
            before = index_writes(store.master)
            deleted, errors = self.delete_versions(name, versions)
            self.assertLess(index_writes(store.master) - before, 1.5 * COUNT, name)
            self.assertEqual((sorted(deleted), errors), (sorted(versions), {}))
        self.assert_histories()
        self.wait_replicas(store)

        # A lifecycle rule removes all but the three newest versions.
        key = self.bucket + "/expiring"
        versions = [self.write(key, b"x") for _ in range(COUNT)]
        store.settle()
        before = index_writes(store.master)
        self.set_rules(rule(noncurrent(NoncurrentDays=1, NewerNoncurrentVersions=2), "expiring"))
        wait_for("the versions have expired", lambda: set(files_by_version(store, key)) == set(versions[-3:]))
        self.assertLess(index_writes(store.master) - before, 1.5 * COUNT)

    def test_each_expired_version_has_its_own_event(self):
        store = self.notifying_store(*SHORT_DAY, "--protect")
        self.notify(webhook_rule("app", "s3:LifecycleExpiration:*"))
        self.set_versioning()
        versions = self.add_versions("k", 13)
        self.set_rules(rule(noncurrent(NoncurrentDays=1), "k"))
        self.receiver.wait(12, self.bucket + "/")  # Every version but the current one expires.
        self.assertCountEqual([event.version for event in self.all_events(store.master)], versions[:-1])

    def test_each_version_has_its_own_result(self):
        store = self.notifying_store()
        self.bucket += "-locked"
        self.ok(self.s3.put(self.bucket, b"", {"x-amz-bucket-object-lock-enabled": "true"}))
        self.notify(webhook_rule("app", "s3:ObjectRemoved:Delete"))
        versions = self.add_versions("k", 13)
        held, changed, missing = versions[5], versions[7], versions[1]
        self.ok(self.s3.put(self.bucket + "/k", b"<LegalHold><Status>ON</Status></LegalHold>", versionId=held,
                            **{"legal-hold": ""}))
        self.delete_versions("k", [missing])

        # Only the held version and the version with a wrong ETag fail. Missing and repeated versions succeed.
        # Version n has the content n, so the ETag for version 8 is right.
        deleted, errors = self.delete_versions("k", [*versions[::-1], versions[3]],
                                               {changed: md5(b"other"), versions[8]: md5(b"8")})
        self.assertEqual(errors, {held: "AccessDenied", changed: "PreconditionFailed"})
        gone = [version for version in versions if version not in errors]
        self.assertCountEqual(deleted, [*gone, versions[3]])
        self.assert_histories()

        # Each deleted version causes exactly one event.
        self.assertCountEqual([event.version for event in self.all_events(store.master)], gone)

    def test_protect_follows_the_order_of_the_request(self):
        """--protect refuses to destroy a current object. Deleting the newest version, a delete marker, makes
        version 3 current, so only that version is refused."""
        self.start_s3_store("--protect", volumes=1)
        self.set_versioning()
        versions = self.add_versions("k", 5)
        _, errors = self.delete_versions("k", versions[::-1])
        self.assertEqual(list(errors), [versions[3]])
        self.assert_histories()

    def test_other_clients_write_meanwhile(self):
        store = self.start_s3_store(volumes=1)
        self.set_versioning()
        versions = self.add_versions("k", COUNT)
        with ThreadPoolExecutor(1) as pool:
            deleting = pool.submit(self.delete_versions, "k", versions[::-1])
            self.add_versions("k", 8)
            self.assertEqual(deleting.result()[1], {})
        self.assert_histories()
        self.wait_replicas(store)
