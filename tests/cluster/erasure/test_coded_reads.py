"""The master redirects to, and relays from, a volume server that gathers an object's fragments.

The erasure code K+M replaces the replicas of an object with K data and M parity fragments, of which any K
suffice. To gather is to read K fragments and assemble the object. put_coded() stores an object of LARGE bytes
by default, and converts it. assert_reads() checks an object through the native API, and assert_object() through S3.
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


def sources_in(redirect):
    """Returns the numbers of the fragments that a redirect names, in its order."""
    query = parse_qs(urlsplit(redirect.headers["location"]).query)
    return [int(source.split("-")[0]) for source in query["from"]]


class ReadTest(CodedTest):
    code = "2+1"

    def assert_readable_everywhere(self, store, key, value):
        """Reads the object through both APIs, the relay and the command, and then reads ranges of it."""
        self.assert_reads(store, key, value)
        self.assert_object(key, value)
        self.assertEqual(md5(self.ok(store.request("GET", key, query="relay")).body), md5(value))
        self.assertEqual(md5(store.run_larder("get", key, "-").stdout_bytes), md5(value))

        half = len(value) // 2
        for first, last in (0, 0), (half - 9, half + 9), (len(value) - 1, len(value) - 1):
            headers = {"Range": f"bytes={first}-{last}"}
            for response in store.get(key, **headers), self.s3.get(key, headers):
                self.assertEqual(self.expect(response, 206).body, value[first:last + 1])

    def begin_download(self, key):
        """Returns a connection whose response has begun, but has not been read."""
        connection = Raw(self.s3.port, 60 * SLOW, rcvbuf=65536).send(self.s3.request_head("GET", key))
        self.addCleanup(connection.close)
        connection.buffer = connection.sock.recv(1)
        return connection

    def assert_download_completes(self, connection, value):
        body = self.ok(connection.answer()).body
        self.assertEqual((len(body), md5(body)), (len(value), md5(value)))

    def restart_volumes(self, store):
        for volume in store.volumes:
            volume.kill()
        start_together(store.volumes)
        store.catch_up()

    def check_conversion_during_download(self, store, key):
        value = content(key, HUGE)
        self.ok(self.s3.put(key, value))
        download = self.begin_download(key)
        convert(store, key, self.code)
        wait_for("the replicas are gone", lambda: len(files_of(store, key)) == 3)
        self.restart_volumes(store)  # One of them still has its replica open.
        self.assert_download_completes(download, value)


class Reads(ReadTest):
    def test_while_volumes_fail(self):
        store = self.coded_store("4+2")
        key = self.bucket + "/k"
        value = self.put_coded(store, key, **HEADERS)
        self.assert_readable_everywhere(store, key, value)

        # The object's headers and conditions work as they do for replicas.
        expected = {**HEADERS, "etag": etag(value), "content-length": str(LARGE)}
        for response in store.request("HEAD", key), self.s3.head(key):
            self.assertEqual({name: self.ok(response).headers[name] for name in expected}, expected)
        self.expect(store.get(key, If_None_Match=etag(value)), 304)
        self.assertEqual(store.request("GET", key, follow=False).headers["key-balance"], "balanced")

        # With two volumes down, the redirect names their fragments last.
        files = files_of(store, key)
        for file in files[0], files[2]:
            take_down(store, file.volume)
        self.assertEqual(sources_in(store.request("GET", key, follow=False))[4:], [1, 3])
        self.assert_readable_everywhere(store, key, value)

        # A third volume is one too many.
        take_down(store, files[5].volume)
        self.assert_unavailable(store, key)

    def assert_unavailable(self, store, key):
        for response in store.get(key), store.request("GET", key, query="relay"), self.s3.get(key):
            self.assertIn(b"fragment", self.expect(response, 503).body)
        finished = store.run_larder("get", key, store.path("download"), exit_status=1)
        self.assertIn("fragments can be read", finished.stderr)

    def test_missing_fragments_never_give_404(self):
        store = self.coded_store()
        key = self.bucket + "/k"
        value = self.put_coded(store, key)

        # Two of the three fragments vanish.
        lost = files_of(store, key)[:2]
        for file in lost:
            os.rename(file.path, store.path(file.label))
        self.assert_unavailable(store, key)
        wait_for("the key is checked", lambda: len(store.record(key).get("missing", ())) == 2)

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
        self.assertEqual(md5(self.ok(fetch("GET", redirect.headers["location"])).body), md5(value))

        # The read works even if both running servers are avoided. A client may avoid a server because it has
        # missed a replica there, which does not mean that the server cannot gather.
        response = store.request("GET", key, query=f"avoid={first.address},{third.address}")
        self.assertEqual(md5(self.ok(response).body), md5(value))

    def test_a_redirect_from_before_the_conversion(self):
        store = self.coded_store(subvolumes=3)
        value = content(1)
        self.expect(store.put("/k", value), 201)
        url = store.request("GET", "/k", follow=False).headers["location"]
        convert(store, "/k", self.code)
        wait_labels(store, "/k", labels_of(self.code))
        self.assertEqual(md5(self.ok(fetch("GET", url)).body), md5(value))

    def test_stat_ls_and_the_console(self):
        store = self.coded_store()
        value = self.put_coded(store, "/k")

        # `stat` lists the fragments.
        stat = store.run_larder("stat", "/k")
        self.assertIn("fragments:  3\n", stat.stdout)
        self.assertIn(f"there, fragment 2of2+1, {LARGE // 2} bytes\n", stat.stdout)
        self.assertNotIn("wanted", stat.output)

        # `ls` and the console show the MD5 and the size of the object, and not of a fragment. The
        # columns are STATE GENERATION MD5 COPIES KEY, and the first two fragments count as one copy.
        finished = store.run_larder("ls", "-l", "/k")
        self.assertEqual(finished.stdout.split(), ["live", "0", md5(value), "2", "/k"])
        listed, = store.run_larder("ls", "--json", "/k").json()["keys"]
        self.assertEqual((listed["labels"], listed["size"], listed["few"]), (labels_of("2+1"), LARGE, False))
        with Console(store) as console:
            self.assertIn(md5(value), console.text("/object?key=/k"))
            self.assertEqual(md5(self.ok(console.get("/download?key=/k")).body), md5(value))

        # `stat` names a missing fragment and fails.
        os.remove(files_of(store, "/k")[1].path)
        files = store.run_larder("stat", "--json", "/k", exit_status=1).json()["replicas"]
        self.assertEqual({file["label"]: file["state"] for file in files},
                         {"1of2+1": "there", "2of2+1": "MISSING", "3of2+1": "there"})


class Downloads(ReadTest):
    def test_conversion_restarts_and_an_overwrite(self):
        store = self.coded_store()
        key = self.bucket + "/k"
        self.check_conversion_during_download(store, key)
        value = content(key, HUGE)

        # Two downloads, through S3 and with the command, outlast a restart of all volumes.
        download = self.begin_download(key)
        command = [BIN + "/larder", "get", "--master", store.url, key, "-"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as getter:
            first = getter.stdout.read(1)
            self.restart_volumes(store)
            self.assertEqual((md5(first + getter.stdout.read()), getter.wait()), (md5(value), 0))
        self.assert_download_completes(download, value)

        # A download outlasts an overwrite.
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
        few = "--max-connections", "31"  # This leaves too few for the master to read fragments itself.
        store.master = store.new_master([*store.master_options, *few, "--advertise", store.master.address])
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
        write_index(store.path("index"), {b"!i" + key.encode(): "unusable"})
        store.start_master()
        self.assert_object(key, value, {**HEADERS, "last-modified": modified, "etag": etag(value)})

    def test_a_record_with_both_forms(self):
        """Every location fails for its replica, but can still gather."""
        store = self.coded_store()
        key = self.bucket + "/k"
        value = self.put_coded(store, key)

        # This record lists a replica beside each fragment, but no replica exists. The format is
        # "L2 STATE GENERATION NAMING MD5 LABEL@LOCATION,... MANIFEST".
        record = store.record(key)
        files = map("{}@{}".format, record["labels"] + ["replica"] * 3, record["volumes"] * 2)
        text = f"L2 live 0 {record['naming']} {md5(value)} {','.join(files)} {record['manifests'][0]}"

        # Each API gets a new copy of the record.
        for read in lambda: self.assert_reads(store, key, value), lambda: self.assert_object(key, value):
            store.master.stop()
            store.client.close()
            write_index(store.path("index"), {key.encode(): text})
            store.start_master()
            read()

    def test_a_restored_index(self):
        store = self.coded_store()
        long = "x" * 300  # Its fragments are not in the directory of its replicas.
        kept = {key: self.put_coded(store, key)
                for key in (self.bucket + "/kept", self.bucket + "/kept" + long)}
        self.put_coded(store, "/unlinked")
        self.expect(store.put("/converted", content(1)), 201)
        self.patiently(lambda: versioning(self.s3, self.bucket), 200)
        replaced = self.bucket + "/" + long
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

    def test_a_follower(self):
        store = self.new_masters(masters=2, etcds=1, subvolumes=1, master_options=[*CODED, "--grace", "0"])
        self.use_new_bucket(store.writer())
        key = self.bucket + "/k"
        value = self.put_coded(store, key)
        follower, = store.followers()
        self.s3 = endpoint_of(follower)
        self.wait_same(store)
        self.assertEqual(md5(self.ok(store.get_at(follower, key)).body), md5(value))

        files_of(store, key)[0].volume.kill()
        self.assert_object(key, value)

    def test_a_key_of_another_shard(self):
        store = self.sharded(2, *CODED, volumes=3)
        key = store.key_of(store.joined[0], self.bucket + "/k")

        # convert() reads the record, and must follow the redirect to the other shard for that.
        store.record = lambda key: json.loads(store.request("GET", key, query="record").body)
        self.check_conversion_during_download(store, key)
        self.assert_reads(store, key, content(key, HUGE))

    def test_tls_and_a_cluster_secret(self):
        options = Authority().options() + Secret().options
        store = self.new_cluster(subvolumes=1, volume_options=options,
                                 master_options=[*CODED, "--grace", "0", *options])
        value = self.put_coded(store, "/k")
        take_down(store, files_of(store, "/k")[0].volume)
        self.assert_reads(store, "/k", value)
        self.assertEqual(md5(self.ok(store.request("GET", "/k", query="relay")).body), md5(value))
