"""Tests reads of coded objects, for which the master redirects to or relays from a gathering volume server.

The erasure code K+M replaces the replicas of an object with K data and M parity fragments, of which any K
suffice. To gather is to read K fragments and assemble the object. coded_store() uses 2+1 by default, and
provides the S3 client `self.s3` and the bucket `self.bucket`. put_coded() stores an object of LARGE bytes by
default, and converts it. assert_reads() checks an object through the native API, and assert_object() through
S3. files_of() returns an object's fragments in the order of their numbers.
"""
import json
import os
import subprocess
from urllib.parse import parse_qs, urlsplit

from access import Secret
from certificates import Authority
from coding import LARGE, PAUSED, CodedTest, content, convert, files_of, labels_of, wait_labels
from console import Console
from harness import BIN, SLOW, Raw, fetch, md5, start_together
from healing import wait_state
from histories import versioning
from masters import MastersTest
from minikeyvalue import write_index
from replicas import metric
from s3 import MIB, endpoint_of, etag, with_endpoint
from s3_stores import S3Masters, ShardedS3Test
from timing import no_stalls
from tool_cases import BackupTest
from waiting import wait_for

CODED = ("--erasure", "2+1", *PAUSED)
HUGE = 48 * MIB  # The sockets' buffers cannot hold this much.
HEADERS = {"content-type": "text/odd", "cache-control": "no-store"}
GATHERS = "larder_volume_gathers_total"


def take_down(store, volume):
    volume.kill()
    store.client.close()
    wait_state(store, volume, "down")


def fragment_numbers_in(redirect):
    """Returns the fragments that a redirect names, in its order. Each is given as from=NUMBER-MD5-PLACE."""
    query = parse_qs(urlsplit(redirect.headers["location"]).query)
    return [int(source.split("-")[0]) for source in query["from"]]


class ReadTest(CodedTest):
    code = "2+1"  # put_coded() converts to this code, unless coded_store() has chosen another.

    def assert_body(self, response, value):
        self.expect(response, 200)
        self.assertEqual(md5(response.body), md5(value))

    def assert_readable_everywhere(self, store, key, value):
        """Reads the object through both APIs, the relay and the command, and then reads ranges of it."""
        self.assert_reads(store, key, value)
        self.assert_object(key, value)
        self.assert_body(store.request("GET", key, query="relay"), value)
        download = store.run_larder("get", key, "-")
        self.assertEqual(md5(download.stdout_bytes), md5(value))

        middle = len(value) // 2  # Two data fragments meet near this offset.
        end = len(value) - 1
        for first, last in (0, 0), (middle - 9, middle + 9), (end, end):
            headers = {"Range": f"bytes={first}-{last}"}
            for response in store.get(key, **headers), self.s3.get(key, headers):
                self.expect(response, 206)
                self.assertEqual(response.body, value[first:last + 1])

    def assert_unavailable(self, store, key):
        """Checks that both APIs, the relay and the command fail for lack of fragments."""
        for response in store.get(key), store.request("GET", key, query="relay"), self.s3.get(key):
            self.expect(response, 503)
            self.assertIn(b"fragment", response.body)
        finished = store.run_larder("get", key, store.path("download"), exit_status=1)
        self.assertIn("fragments can be read", finished.stderr)

    def begin_download(self, key):
        """Returns an S3 connection whose response has begun, but has not been read."""
        connection = Raw(self.s3.port, timeout=60 * SLOW, rcvbuf=65536)
        self.addCleanup(connection.close)
        connection.send(self.s3.request_head("GET", key))
        connection.buffer = connection.sock.recv(1)
        return connection

    def assert_download_completes(self, connection, value):
        body = self.ok(connection.answer()).body
        self.assertEqual(len(body), len(value))
        self.assertEqual(md5(body), md5(value))

    def restart_volumes(self, store):
        for volume in store.volumes:
            volume.kill()
        start_together(store.volumes)
        store.catch_up()

    def assert_download_outlasts_conversion(self, store, key, value):
        """Stores the object as replicas, and converts it while a client downloads it."""
        self.ok(self.s3.put(key, value))
        download = self.begin_download(key)

        convert(store, key, self.code)
        wait_for("the replicas are gone", lambda: len(files_of(store, key)) == len(labels_of(self.code)))
        self.restart_volumes(store)  # One of them still has its replica open.

        self.assert_download_completes(download, value)


class Reads(ReadTest):
    def test_headers_and_conditions_work_as_for_replicas(self):
        store = self.coded_store("4+2")
        key = self.bucket + "/k"
        value = self.put_coded(store, key, **HEADERS)

        expected = {**HEADERS, "etag": etag(value), "content-length": str(LARGE)}
        for response in store.request("HEAD", key), self.s3.head(key):
            self.ok(response)
            self.assertEqual({name: response.headers[name] for name in expected}, expected)

        self.expect(store.get(key, If_None_Match=etag(value)), 304)

        redirect = store.request("GET", key, follow=False)
        self.assertEqual(redirect.headers["key-balance"], "balanced")

    def test_a_4_plus_2_object_is_readable_until_a_third_volume_fails(self):
        store = self.coded_store("4+2")
        key = self.bucket + "/k"
        value = self.put_coded(store, key, **HEADERS)
        volume_with = {file.label: file.volume for file in files_of(store, key)}
        self.assert_readable_everywhere(store, key, value)

        # With two volumes down, the redirect names their fragments after the four available ones.
        take_down(store, volume_with["1of4+2"])
        take_down(store, volume_with["3of4+2"])
        redirect = store.request("GET", key, follow=False)
        self.assertEqual(fragment_numbers_in(redirect)[4:], [1, 3])
        self.assert_readable_everywhere(store, key, value)

        # A third volume is one too many.
        take_down(store, volume_with["6of4+2"])
        self.assert_unavailable(store, key)

    def test_missing_fragments_never_give_404(self):
        store = self.coded_store()
        key = self.bucket + "/k"
        value = self.put_coded(store, key)

        # Two of the three fragments vanish.
        lost = files_of(store, key)[:2]
        for file in lost:
            os.rename(file.path, store.path(file.label))
        self.assert_unavailable(store, key)
        wait_for("the record lists both as missing", lambda: len(store.record(key).get("missing", ())) == 2)

        # One of them returns.
        os.rename(store.path(lost[0].label), lost[0].path)
        self.assert_readable_everywhere(store, key, value)

    def test_an_avoided_server_remains_a_source(self):
        """`?avoid` lists the servers at which a redirected client has already failed."""
        store = self.coded_store()
        key = self.bucket + "/k"
        value = self.put_coded(store, key)
        first, second, third = (file.volume for file in files_of(store, key))
        take_down(store, second)

        # The third server gathers, and needs the fragment of the avoided server.
        redirect = self.expect(store.request("GET", key, query="avoid=" + first.address, follow=False), 302)
        self.assertIs(store.volume_of(redirect.headers["location"]), third)
        self.assert_body(fetch("GET", redirect.headers["location"]), value)

        # The read works even if both running servers are avoided. A client may avoid a server because it has
        # missed a replica there, which does not mean that the server cannot gather.
        response = store.request("GET", key, query=f"avoid={first.address},{third.address}")
        self.assert_body(response, value)

    def test_a_redirect_from_before_the_conversion_still_leads_to_the_object(self):
        store = self.coded_store(subvolumes=3)
        value = content(1)
        self.expect(store.put("/k", value), 201)
        url_of_replica = store.request("GET", "/k", follow=False).headers["location"]

        convert(store, "/k", self.code)
        wait_labels(store, "/k", labels_of(self.code))

        self.assert_body(fetch("GET", url_of_replica), value)

    def test_stat_lists_the_fragments(self):
        store = self.coded_store()
        self.put_coded(store, "/k")

        stat = store.run_larder("stat", "/k")

        self.assertIn("fragments:  3\n", stat.stdout)
        self.assertIn(f"there, fragment 2of2+1, {LARGE // 2} bytes\n", stat.stdout)
        self.assertNotIn("wanted", stat.output)

    def test_stat_names_a_missing_fragment_and_fails(self):
        store = self.coded_store()
        self.put_coded(store, "/k")
        _, second_fragment, _ = files_of(store, "/k")
        os.remove(second_fragment.path)

        stat = store.run_larder("stat", "--json", "/k", exit_status=1).json()

        states = {file["label"]: file["state"] for file in stat["replicas"]}
        self.assertEqual(states, {"1of2+1": "there", "2of2+1": "MISSING", "3of2+1": "there"})

    def test_ls_shows_the_md5_and_the_size_of_the_object(self):
        store = self.coded_store()
        value = self.put_coded(store, "/k")

        # The columns are STATE GENERATION MD5 COPIES KEY, and the first two fragments count as one copy.
        finished = store.run_larder("ls", "-l", "/k")
        self.assertEqual(finished.stdout.split(), ["live", "0", md5(value), "2", "/k"])

        (listed,) = store.run_larder("ls", "--json", "/k").json()["keys"]
        self.assertEqual(listed["labels"], labels_of("2+1"))
        self.assertEqual(listed["size"], LARGE)
        self.assertIs(listed["few"], False)  # The object is not under-replicated.

    def test_the_console_shows_the_md5_of_the_object_and_downloads_it(self):
        store = self.coded_store()
        value = self.put_coded(store, "/k")

        with Console(store) as console:
            self.assertIn(md5(value), console.text("/object?key=/k"))
            self.assert_body(console.get("/download?key=/k"), value)


class Downloads(ReadTest):
    def test_a_download_outlasts_the_conversion_of_its_object(self):
        store = self.coded_store()
        key = self.bucket + "/k"

        self.assert_download_outlasts_conversion(store, key, content(key, HUGE))

    def test_downloads_through_s3_and_the_command_outlast_a_restart_of_all_volumes(self):
        store = self.coded_store()
        key = self.bucket + "/k"
        value = self.put_coded(store, key, size=HUGE)
        s3_download = self.begin_download(key)

        # run_larder() would wait for the command's end, but the test must act during the download.
        command = [BIN + "/larder", "get", "--master", store.url, key, "-"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as getter:
            first_byte = getter.stdout.read(1)
            self.restart_volumes(store)
            rest = getter.stdout.read()

        self.assertEqual(getter.returncode, 0)
        self.assertEqual(md5(first_byte + rest), md5(value))
        self.assert_download_completes(s3_download, value)

    def test_a_download_outlasts_an_overwrite(self):
        store = self.coded_store()
        key = self.bucket + "/k"
        value = self.put_coded(store, key, size=HUGE)
        download = self.begin_download(key)

        self.ok(self.s3.put(key, b"new"))
        wait_labels(store, key, ["replica"] * 3)

        self.assert_download_completes(download, value)

    @no_stalls
    def test_the_local_gatherer_is_preferred_until_it_dies(self):
        store = self.new_cluster(**with_endpoint(*CODED, subvolumes=1, start=False))

        # Only the first volume server has the master's IP address.
        local, *remote = store.volumes
        for number, volume in enumerate(remote, 2):
            volume.argv += ["--listen", f"127.0.0.{number}"]
            volume.address = f"127.0.0.{number}:{volume.port}"
            volume.url = "http://" + volume.address

        # With so few connections, the master leaves the gathering to a volume server.
        store.master = store.new_master([*store.master_options, "--max-connections", "31",
                                         "--advertise", store.master.address])
        start_together(store.volumes)
        store.start_master()

        self.use_new_bucket(store.master)
        key = self.bucket + "/k"
        value = self.put_coded(store, key, HUGE)

        def gathers_locally():
            before = metric(local, GATHERS)
            for byte in 0, HUGE - 1:
                self.expect(self.s3.get(key, {"Range": f"bytes={byte}-{byte}"}), 206)
            return metric(local, GATHERS) == before + 2
        wait_for("the local server gathers both ends", gathers_locally, every=0.2)

        # The download continues through another server.
        download = self.begin_download(key)
        local.kill()
        self.assert_download_completes(download, value)


class Indexes(ReadTest, BackupTest):
    def test_metadata_comes_from_the_fragments(self):
        store = self.coded_store()
        key = self.bucket + "/k"
        value = self.put_coded(store, key, **HEADERS)
        modified = self.s3.head(key).headers["last-modified"]

        # The index loses the object's metadata, which is in the entry "!i" + KEY.
        store.master.stop()
        entry = b"!i" + key.encode()
        write_index(store.path("index"), {entry: "unusable"})
        store.start_master()
        self.assert_object(key, value, {**HEADERS, "last-modified": modified, "etag": etag(value)})

    def start_with_record_of_missing_replicas(self, store, key, value):
        """Restarts the master with a record that lists a replica beside each fragment. No replica exists,
        so every location fails for its replica, but can still gather."""
        record = store.record(key)
        fragments = [f"{label}@{volume}" for label, volume in zip(record["labels"], record["volumes"])]
        replicas = [f"replica@{volume}" for volume in record["volumes"]]
        files = ",".join(fragments + replicas)

        # The format is "L2 STATE GENERATION NAMING MD5 LABEL@LOCATION,... MANIFEST".
        text = f"L2 live 0 {record['naming']} {md5(value)} {files} {record['manifests'][0]}"
        store.master.stop()
        store.client.close()
        write_index(store.path("index"), {key.encode(): text})
        store.start_master()

    def test_a_native_read_uses_the_fragments_if_the_listed_replicas_are_missing(self):
        store = self.coded_store()
        key = self.bucket + "/k"
        value = self.put_coded(store, key)

        self.start_with_record_of_missing_replicas(store, key, value)

        self.assert_reads(store, key, value)

    def test_an_s3_read_uses_the_fragments_if_the_listed_replicas_are_missing(self):
        store = self.coded_store()
        key = self.bucket + "/k"
        value = self.put_coded(store, key)

        self.start_with_record_of_missing_replicas(store, key, value)

        self.assert_object(key, value)

    def test_a_restored_index_serves_only_the_objects_whose_files_have_not_changed(self):
        store = self.coded_store()
        long_name = "x" * 300  # The fragments of such a key are not in the directory of its replicas.
        kept = {}
        for key in self.bucket + "/kept", self.bucket + "/kept" + long_name:
            kept[key] = self.put_coded(store, key)
        self.put_coded(store, "/unlinked")
        self.expect(store.put("/converted", content(1)), 201)
        self.patiently(lambda: versioning(self.s3, self.bucket), 200)
        replaced = self.bucket + "/" + long_name
        self.ok(self.s3.put(replaced, b"old"))
        path, _ = self.backup(store)

        # After the backup, one object is unlinked, one is replaced and one is only converted.
        self.soon(lambda: store.request("UNLINK", "/unlinked"), 204)
        self.ok(self.s3.put(replaced, content(2)))
        for key in "/converted", replaced:
            convert(store, key, self.code)
        store.wait_idle()

        # The restored index serves the unchanged objects, and responds with 503 for the others.
        self.lose_index(store)
        self.start_restored(store, path)
        for key, value in kept.items():
            self.assert_readable_everywhere(store, key, value)
        for key in "/converted", "/unlinked", replaced:
            self.expect(store.request("GET", key, follow=False), 503)


class Modes(ReadTest, ShardedS3Test, MastersTest):
    cluster_class = S3Masters

    def test_a_follower_serves_a_coded_object(self):
        store = self.new_masters(masters=2, etcds=1, subvolumes=1, master_options=[*CODED, "--grace", "0"])
        leader = store.writer()
        self.use_new_bucket(leader)
        key = self.bucket + "/k"
        value = self.put_coded(store, key)
        (follower,) = store.followers()
        self.wait_same(store)  # Both masters now have the same index.

        self.assert_body(store.get_at(follower, key), value)

        # Its S3 endpoint serves the object even without the first fragment.
        files_of(store, key)[0].volume.kill()
        self.s3 = endpoint_of(follower)
        self.assert_object(key, value)

    def test_a_download_through_another_shard_outlasts_the_conversion(self):
        shard_count = 2
        store = self.sharded(shard_count, *CODED, volumes=3)  # Only the first shard has an S3 endpoint.
        _, second_shard = store.shards
        key = store.key_of(second_shard, self.bucket + "/k")
        value = content(key, HUGE)

        # convert() reads the record, and must follow the redirect to the other shard for that.
        store.record = lambda key: json.loads(store.request("GET", key, query="record").body)

        self.assert_download_outlasts_conversion(store, key, value)
        self.assert_reads(store, key, value)

    def test_an_object_is_decoded_with_tls_and_a_cluster_secret(self):
        options = Authority().options() + Secret().options
        store = self.new_cluster(subvolumes=1, volume_options=options,
                                 master_options=[*CODED, "--grace", "0", *options])
        value = self.put_coded(store, "/k")

        take_down(store, files_of(store, "/k")[0].volume)

        self.assert_reads(store, "/k", value)
        self.assert_body(store.request("GET", "/k", query="relay"), value)
