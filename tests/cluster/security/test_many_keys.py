"""Imports and edits take time in proportion to the number of access keys, whatever the buckets."""
import pathlib
import time
from concurrent.futures import ThreadPoolExecutor

from store_secrets import VARIABLES
from supervised import ServerTest
from timing import has_speed_limit, speed_limit


def export(count):
    """Returns a file for `larder key import` with `count` access keys, and with policies for some of them.

    A tenth are users with a policy, and a tenth are their service accounts. The others have plain
    permissions, because the store has no space for 5,000 users with policies."""
    document = '{"Statement":{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::*"}}'
    user_count = count // 10
    users_per_policy = 5
    plain_keys_per_bucket = 4

    lines = ["# Access keys, groups and policies, from 'larder key export'"]
    for number in range(user_count // users_per_policy):
        lines.append(f"policy#p{number} unused download #+iam document={document}")
    for number in range(user_count):
        lines.append(f"u{number} secret download #+iam policies=p{number // users_per_policy}")
    for number in range(user_count):
        lines.append(f"s{number} secret download #+iam parent=u{number}")
    for number in range(count - 2 * user_count):
        lines.append(f"k{number} secret read /b{number // plain_keys_per_bucket}/")
    lines.append("# end of the export\n")
    return "\n".join(lines)


def cpu_seconds(store):
    """Returns the master's CPU time. The first number in a thread's schedstat is that time in nanoseconds."""
    tasks = pathlib.Path(f"/proc/{store.parts()['master']}/task")
    return sum(int(path.read_text().split()[0]) for path in tasks.glob("*/schedstat")) / 1e9


class ManyKeys(ServerTest):
    def import_and_edit(self, store):
        store.run_larder("key", "import", store / "export")
        for command in ("add new --bucket b1", "add k1 --update --bucket b7", "remove k2",
                        "group add staff --policy p1"):
            store.run_larder("key", *command.split())

    def measure(self, count):
        """Returns the master's CPU time for the edits, and the longest wait of a reader meanwhile."""
        store = self.local_machine()
        store.start("a", env=VARIABLES)
        # Each bucket that the export names gets one object.
        self.fill(store, {f"/b{number}/a": b"a" for number in range(count // 5)})
        (store / "export").write_text(export(count))

        before = cpu_seconds(store)
        waits = [0]
        with ThreadPoolExecutor() as pool:
            edits = pool.submit(self.import_and_edit, store)
            while not edits.done():
                start = time.monotonic()
                self.expect(store.request("HEAD", "/b0/a?relay"), 200)
                waits.append(time.monotonic() - start)
                time.sleep(0.02)
            edits.result()
        used = cpu_seconds(store) - before

        # The edits add one access key and remove one. The extra one is root.
        self.assertEqual(len(store.admin("accounts")["accounts"]), count + 1)
        store.stop()
        return used, max(waits)

    @has_speed_limit
    def test_cpu_time_grows_linearly_and_reads_continue(self):
        cpu_for_few, _ = self.measure(count=1250)
        cpu_for_many, longest_read = self.measure(count=4 * 1250)

        # Linear growth would give a factor of 4, and quadratic growth a factor of 16.
        speed_limit("growth of the master's CPU time", cpu_for_many / cpu_for_few, 8)
        speed_limit("longest read during the edits, in seconds", longest_read, 0.5)
