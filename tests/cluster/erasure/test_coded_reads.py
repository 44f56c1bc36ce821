"""The master redirects to, and relays from, a volume server that gathers an object's fragments."""
import json
import os
import subprocess
from urllib.parse import parse_qs, urlsplit

from access import Secret
from certificates import Authority
from coding import LARGE, PAUSED, CodedTest, content, convert, files_of, labels_of, wait_labels
from console import Console
from harness import BIN, SLOW, Raw, fetch, md5, start_together
from histories import versioning
from masters import MastersTest
from minikeyvalue import write_index
from replicas import metric
from s3 import MIB, endpoint_of, etag, with_endpoint
from s3_stores import S3Masters, ShardedS3Test
from timing import no_stalls
from tool_cases import BackupTest, run
from waiting import wait_for

CODED = ("--erasure", "2+1", *PAUSED)
HUGE = 48 * MIB  # The sockets' buffers cannot hold this much.
HEADERS = {"content-type": "text/odd", "cache-control": "no-store"}
GATHERS = "larder_volume_gathers_total"


def take_down(c, volume):
    volume.kill()
    c.client.close()
    wait_for("the volume is down", lambda: any(
        v["name"] == volume.address and v["state"] == "down" for v in c.admin("/admin/volumes")["volumes"]))


def sources_in(redirect):
    query = parse_qs(urlsplit(redirect.headers["location"]).query)
    return [int(source.split("-")[0]) for source in query["from"]]


class ReadTest(CodedTest):
    code = "2+1"

    def reads_everywhere(self, c, key, value):
        self.reads(c, key, value)
        self.has(key, value)
        self.assertEqual(md5(self.ok(c.request("GET", key, query="relay")).body), md5(value))
        self.assertEqual(md5(c.larder("get", key, "-").stdout), md5(value))
        half = len(value) // 2
        for first, last in (0, 0), (half - 9, half + 9), (len(value) - 1, len(value) - 1):
            headers = {"Range": f"bytes={first}-{last}"}
            for response in c.get(key, **headers), self.s3.get(key, headers):
                self.assertEqual(self.expect(response, 206).body, value[first:last + 1])

    def begin_download(self, key):
        """Returns a connection whose response has begun, but has not been read."""
        connection = Raw(self.s3.port, 60 * SLOW, rcvbuf=65536).send(self.s3.request_head("GET", key))
        self.addCleanup(connection.close)
        connection.buffer = connection.sock.recv(1)
        return connection

    def ends_with(self, connection, value):
        body = self.ok(connection.answer()).body
        self.assertEqual((len(body), md5(body)), (len(value), md5(value)))

    def restart_volumes(self, c):
        for volume in c.volumes:
            volume.kill()
        start_together(c.volumes)
        c.catch_up()

    def converts_during_download(self, c, key):
        value = content(key, HUGE)
        self.ok(self.s3.put(key, value))
        download = self.begin_download(key)
        convert(c, key, self.code)
        wait_for("the replicas are gone", lambda: len(files_of(c, key)) == 3)
        self.restart_volumes(c)  # One of them still has its replica open.
        self.ends_with(download, value)


class Reads(ReadTest):
    def test_while_volumes_fail(self):
        c = self.coded_store("4+2")
        value = self.put_coded(c, key := self.bucket + "/k", **HEADERS)
        self.reads_everywhere(c, key, value)
        expected = {**HEADERS, "etag": etag(value), "content-length": str(LARGE)}
        for response in c.request("HEAD", key), self.s3.head(key):
            self.assertEqual({name: self.ok(response).headers[name] for name in expected}, expected)
        self.expect(c.get(key, If_None_Match=etag(value)), 304)
        self.assertEqual(c.request("GET", key, follow=False).headers["key-balance"], "balanced")

        files = files_of(c, key)
        for file in files[0], files[2]:
            take_down(c, file.volume)
        self.assertEqual(sources_in(c.request("GET", key, follow=False))[4:], [1, 3])
        self.reads_everywhere(c, key, value)
        take_down(c, files[5].volume)
        self.is_unavailable(c, key)

    def is_unavailable(self, c, key):
        for response in c.get(key), c.request("GET", key, query="relay"), self.s3.get(key):
            self.assertIn(b"fragment", self.expect(response, 503).body)
        self.assertIn("fragments can be read", run(self, c, 1, "get", key, c.path("download")))

    def test_missing_fragments_never_give_404(self):
        c = self.coded_store()
        value = self.put_coded(c, key := self.bucket + "/k")
        lost = files_of(c, key)[:2]
        for file in lost:
            os.rename(file.path, c.path(file.label))
        self.is_unavailable(c, key)
        wait_for("the key is checked", lambda: len(c.record(key).get("missing", ())) == 2)
        os.rename(c.path(lost[0].label), lost[0].path)
        self.reads_everywhere(c, key, value)

    def test_an_avoided_server_remains_a_source(self):
        c = self.coded_store()
        value = self.put_coded(c, key := self.bucket + "/k")
        first, second, third = (file.volume for file in files_of(c, key))
        take_down(c, second)
        redirect = self.expect(c.request("GET", key, query="avoid=" + first.address, follow=False), 302)
        self.assertIs(c.volume_of(redirect.headers["location"]), third)
        self.assertEqual(md5(self.ok(fetch("GET", redirect.headers["location"])).body), md5(value))
        # A client that has missed the replicas has not tried to have anything gathered there.
        response = c.request("GET", key, query=f"avoid={first.address},{third.address}")
        self.assertEqual(md5(self.ok(response).body), md5(value))

    def test_a_redirect_from_before_the_conversion(self):
        c = self.coded_store(subvolumes=3)
        self.expect(c.put("/k", value := content(1)), 201)
        url = c.request("GET", "/k", follow=False).headers["location"]
        convert(c, "/k", self.code)
        wait_labels(c, "/k", labels_of(self.code))
        self.assertEqual(md5(self.ok(fetch("GET", url)).body), md5(value))

    def test_stat_ls_and_the_console(self):
        c = self.coded_store()
        value = self.put_coded(c, "/k")

        # `stat` lists the fragments.
        shown = run(self, c, 0, "stat", "/k")
        self.assertIn("fragments:  3\n", shown)
        self.assertIn(f"there, fragment 2of2+1, {LARGE // 2} bytes\n", shown)
        self.assertNotIn("wanted", shown)

        # `ls` and the console show the MD5 and the size of the object, and not of a fragment.
        self.assertEqual(run(self, c, 0, "ls", "-l", "/k").split(), ["live", "0", md5(value), "2", "/k"])
        listed, = json.loads(run(self, c, 0, "ls", "--json", "/k"))["keys"]
        self.assertEqual((listed["labels"], listed["size"], listed["few"]), (labels_of("2+1"), LARGE, False))
        with Console(c) as console:
            self.assertIn(md5(value), console.text("/object?key=/k"))
            self.assertEqual(md5(self.ok(console.get("/download?key=/k")).body), md5(value))

        # `stat` names a missing fragment and fails.
        os.remove(files_of(c, "/k")[1].path)
        files = json.loads(run(self, c, 1, "stat", "--json", "/k"))["replicas"]
        self.assertEqual({file["label"]: file["state"] for file in files},
                         {"1of2+1": "there", "2of2+1": "MISSING", "3of2+1": "there"})


class Downloads(ReadTest):
    def test_conversion_restarts_and_an_overwrite(self):
        c = self.coded_store()
        self.converts_during_download(c, key := self.bucket + "/k")
        value = content(key, HUGE)
        download = self.begin_download(key)
        command = [BIN + "/larder", "get", "--master", c.url, key, "-"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as tool:
            first = tool.stdout.read(1)
            self.restart_volumes(c)
            self.assertEqual((md5(first + tool.stdout.read()), tool.wait()), (md5(value), 0))
        self.ends_with(download, value)

        download = self.begin_download(key)
        self.ok(self.s3.put(key, b"new"))
        wait_labels(c, key, ["replica"] * 3)
        self.ends_with(download, value)

    @no_stalls
    def test_the_local_gatherer_is_preferred_until_it_dies(self):
        c = self.new_cluster(**with_endpoint(*CODED, subvolumes=1, start=False))
        local, *remote = c.volumes
        for number, volume in enumerate(remote, 2):
            volume.argv += ["--listen", f"127.0.0.{number}"]
            volume.address = f"127.0.0.{number}:{volume.port}"
            volume.url = "http://" + volume.address
        few = "--max-connections", "31"  # This leaves too few for the master to read fragments itself.
        c.master = c.new_master([*c.master_options, *few, "--advertise", c.master.address])
        start_together(c.volumes)
        c.start_master()
        self.enter(c.master)
        value = self.put_coded(c, key := self.bucket + "/k", HUGE)

        def gathers_locally():
            before = metric(local, GATHERS)
            for byte in 0, HUGE - 1:
                self.expect(self.s3.get(key, {"Range": f"bytes={byte}-{byte}"}), 206)
            return metric(local, GATHERS) == before + 2
        wait_for("the local server gathers both ends", gathers_locally, every=0.2)
        download = self.begin_download(key)
        local.kill()
        self.ends_with(download, value)


class Indexes(ReadTest, BackupTest):
    def test_metadata_comes_from_the_fragments(self):
        c = self.coded_store()
        value = self.put_coded(c, key := self.bucket + "/k", **HEADERS)
        modified = self.s3.head(key).headers["last-modified"]
        c.master.stop()
        write_index(c.path("index"), {b"!i" + key.encode(): "unusable"})
        c.start_master()
        self.has(key, value, {**HEADERS, "last-modified": modified, "etag": etag(value)})

    def test_a_record_with_both_forms(self):
        """Every location fails for its replica, but can still gather."""
        c = self.coded_store()
        value = self.put_coded(c, key := self.bucket + "/k")
        record = c.record(key)
        files = map("{}@{}".format, record["labels"] + ["replica"] * 3, record["volumes"] * 2)
        text = f"L2 live 0 {record['naming']} {md5(value)} {','.join(files)} {record['manifests'][0]}"
        for read in lambda: self.reads(c, key, value), lambda: self.has(key, value):
            c.master.stop()
            c.client.close()
            write_index(c.path("index"), {key.encode(): text})
            c.start_master()
            read()

    def test_a_restored_index(self):
        c = self.coded_store()
        long = "x" * 300  # Its fragments are not in the directory of its replicas.
        kept = {key: self.put_coded(c, key) for key in (self.bucket + "/kept", self.bucket + "/kept" + long)}
        self.put_coded(c, "/unlinked")
        self.expect(c.put("/converted", content(1)), 201)
        self.patiently(lambda: versioning(self.s3, self.bucket), 200)
        self.ok(self.s3.put(replaced := self.bucket + "/" + long, b"old"))
        path, _ = self.backup(c)

        # After the backup, one object is unlinked, one is replaced and one is only converted.
        self.soon(lambda: c.request("UNLINK", "/unlinked"), 204)
        self.ok(self.s3.put(replaced, content(2)))
        for key in "/converted", replaced:
            convert(c, key, self.code)
        c.wait_idle()

        # The restored index serves the unchanged objects, and responds with 503 for the others.
        self.lose_index(c)
        self.start_restored(c, path)
        for key, value in kept.items():
            self.reads_everywhere(c, key, value)
        for key in "/converted", "/unlinked", replaced:
            self.expect(c.request("GET", key, follow=False), 503)


class Modes(ReadTest, ShardedS3Test, MastersTest):
    cluster_class = S3Masters

    def test_a_follower(self):
        c = self.new_masters(masters=2, etcds=1, subvolumes=1, master_options=[*CODED, "--grace", "0"])
        self.enter(c.writer())
        value = self.put_coded(c, key := self.bucket + "/k")
        follower, = c.followers()
        self.s3 = endpoint_of(follower)
        self.wait_same(c)
        self.assertEqual(md5(self.ok(c.get_at(follower, key)).body), md5(value))
        files_of(c, key)[0].volume.kill()
        self.has(key, value)

    def test_a_key_of_another_shard(self):
        c = self.sharded(2, *CODED, volumes=3)
        key = c.key_of(c.joined[0], self.bucket + "/k")
        c.record = lambda key: json.loads(c.request("GET", key, query="record").body)
        self.converts_during_download(c, key)
        self.reads(c, key, content(key, HUGE))

    def test_tls_and_a_cluster_secret(self):
        options = Authority().options() + Secret().options
        c = self.new_cluster(subvolumes=1, volume_options=options,
                             master_options=[*CODED, "--grace", "0", *options])
        value = self.put_coded(c, "/k")
        take_down(c, files_of(c, "/k")[0].volume)
        self.reads(c, "/k", value)
        self.assertEqual(md5(self.ok(c.request("GET", "/k", query="relay")).body), md5(value))
