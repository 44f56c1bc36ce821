"""What came through S3 is looked after like all else; and what the plain API shares with S3."""
import os
import shutil

from coding import needs_replicas
from harness import SLOW, md5, poll
from s3 import PART, S3Test, damage, files_of, joined_etag, texts
from tool_cases import BackupTest

FIELDS = {"content-type": "a/b", "x-amz-meta-a": "b", "x-amz-meta-empty": "", "expires": "0"}
VALUES = {"empty": b"", "joined": b"joined", "large": PART[:100000], "n" * 1024: b"long"}


class UpkeepTest(S3Test, BackupTest):
    def fill_bucket(self):
        self.ok(self.s3.put("/unused"))
        for name, value in VALUES.items():
            if name == "joined":
                self.completed = self.upload(self.b + "/joined", [value], FIELDS)
                self.ok(self.s3.complete(self.b + "/joined", self.completed, [value]))
            else:
                self.ok(self.s3.put(self.b + "/" + name, value, FIELDS))
        self.open = self.upload(self.b + "/" + "o" * 1024, [b"open"], FIELDS)

    def check_bucket(self, c):
        s3, key = self.s3, self.b + "/" + "o" * 1024
        # A repeated Complete comes first, while a rebuilt index still has no metadata.
        self.ok(s3.complete(self.b + "/joined", self.completed, [b"joined"]))
        self.assertEqual(texts(s3.get("/"), "Buckets/Bucket/Name"), [self.b[1:], "unused"])
        page = self.ok(s3.get(self.b))
        self.assertEqual(texts(page, "Contents/Size"), [str(len(v)) for v in VALUES.values()])
        self.assertIn(joined_etag([b"joined"]), texts(page, "Contents/ETag"))
        for name, value in VALUES.items():
            self.has(self.b + "/" + name, value, FIELDS)
        self.run_tool(c, 0, "verify", "--deep")
        self.ok(s3.complete(key, self.open, [b"open"]))
        self.has(key, b"open", FIELDS)

    def settle(self, c):
        poll("the joined part is gone", 20 * SLOW,
             lambda: not files_of(c, "/admin/s3/p%s/joined" % self.b))
        c.wait_idle()

    @needs_replicas("shrinks the store to two volumes")
    def test_moved_and_rebuilt(self):
        """At the end no file is one that a client wrote, and the index is made of files."""
        c = self.store(volumes=2)
        self.fill_bucket()
        self.settle(c)
        lost, drained = c.volumes
        self.run_tool(c, 0, "add-volume", c.new_volume().address)
        self.run_tool(c, 0, "rebalance")
        lost.stop()
        self.run_tool(c, 0, "remove-volume", "--lost", lost.address)
        self.run_tool(c, 0, "repair", "--wait")
        self.run_tool(c, 0, "add-volume", c.new_volume().address)
        self.run_tool(c, 0, "drain", drained.address, "--wait")
        c.master.stop()
        shutil.rmtree(c.path("index"))
        self.run_tool(c, 0, "rebuild", "--db", c.path("index"), "--replicas", "2",
                      "--subvolumes", "2", "--volumes", ",".join(c.names()[2:]))
        c.master = c.new_master(volumes=c.names()[2:])
        c.start_master()
        self.check_bucket(c)
        for volume in c.volumes:
            volume.stop()
        self.ok(self.s3.get(self.b))  # the index has kept what the volumes told
        self.refused(self.s3.get(self.b + "/large"), 503, "ServiceUnavailable")

    def test_restored(self):
        c = self.store(volumes=2)
        self.ok(self.s3.put(self.b + "/large", b"older", {"x-amz-meta-a": "older"}))
        path, _ = self.backup(c)
        self.fill_bucket()
        self.settle(c)
        self.lose_index(c)
        self.start_restored(c, path)
        self.assertEqual(self.s3.head(self.b + "/large").status, 503)  # It was replaced after the backup.
        self.refused(self.s3.put(self.b + "/k", b""), 503, "ServiceUnavailable")
        self.repair(c)
        self.check_bucket(c)

    @needs_replicas("spoils two of three files")
    def test_bad_copies_under_a_read(self):
        c = self.store()
        for name, spoil in (("/gone", os.remove), ("/damaged", damage),
                            ("/cut", lambda path: os.truncate(path, 0))):
            self.ok(self.s3.put(self.b + name, b"the value"))
            self.ok(self.s3.put(self.b + "/large" + name, PART))
            for path in files_of(c, self.b + name)[1:] + files_of(c, self.b + "/large" + name)[1:]:
                spoil(path)
            for _ in range(4):
                self.has(self.b + name, b"the value")
                body = self.ok(self.s3.get(self.b + "/large" + name)).body
                self.assertTrue(body == PART or (spoil is damage and len(body) < len(PART)))


class PlainTest(S3Test):
    def test_relay_copy_sizes(self):
        c = self.store(volumes=1)
        self.expect(c.put("/p/a", "value", Content_Type="a/b", Cache_Control="no-cache"), 201)
        self.expect(c.put("/p/empty", ""), 411)
        for key, source, status in (("/p/d/b", "/p/a", 201), ("/p/d/b", "/p/a", 403),
                                    ("/p/c", "/p/none", 404), ("/p/c", "", 400),
                                    ("/p/c", "/admin/s3/b" + self.b, 400)):
            self.expect(c.request("PUT", key, query="from=" + source), status)
        self.expect(c.request("GET", "/p/d/b", follow=False), 302)
        answer = self.ok(c.request("GET", "/p/d/b", query="relay", follow=False))
        self.assertEqual([answer.headers[n] for n in ("content-type", "cache-control")],
                         ["a/b", "no-cache"])
        self.expect(c.request("GET", "/p/a", None, {"If-None-Match": answer.headers["etag"]},
                              "relay"), 304)
        self.assertEqual(c.request("GET", "/p/a", None, {"Range": "bytes=-2"}, "relay").body, b"ue")
        page = c.list("/p/", "list&sizes", delimiter="/", limit=1)
        self.assertEqual([(v["key"], v["size"], v["md5"]) for v in page["values"]],
                         [("/p/a", 5, md5(b"value"))])
        self.assertEqual(c.list("/p/", "list&sizes", delimiter="/", start=page["next"]),
                         {"next": "", "values": [], "folders": ["/p/d/"]})

    def test_relay_for_all_and_cors(self):
        c = self.store("--relay", "--cors", "https://app.example/", "--no-md5sum", volumes=1)
        key = self.b + "/k"
        self.expect(c.put(key, "value"), 201)
        self.assertEqual(c.request("GET", key, follow=False).body, b"value")
        self.expect(c.request("GET", key, query="redirect", follow=False), 302)
        self.assertIn("-", self.s3.head(key).headers["etag"])  # so it is taken for no MD5
        for endpoint in (c, self.s3):
            for origin, allowed in (("https://app.example", True), ("https://app.exam", False)):
                for method in ("OPTIONS", "GET"):
                    answer = endpoint.request(method, key, None, {"Origin": origin})
                    self.expect(answer, 200 if allowed or method == "GET" else 403)
                    self.assertEqual(answer.headers.get("access-control-allow-origin"),
                                     origin if allowed else None)
