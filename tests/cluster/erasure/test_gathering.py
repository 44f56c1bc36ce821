"""A volume server gathers objects from fragments, which these tests compute and place themselves.

With the code K+M, an object has K data and M parity fragments. A gather is a GET whose query lists the
sources, which are the fragments and their locations. The gatherer reads K of them, and returns the object.
With &fragment=N, it returns that fragment instead. With &proof, it reads the object without the first M data
fragments, and returns an empty line each second and then the MD5.

A source can hold a response: it sends one byte and keeps the file open, until the gatherer releases the hold.
If a client stalls for a second, the gatherer parks the download, by replacing its streams with held ones.
Tests unlink the fragments to show that a download keeps its files open.
"""
import contextlib
import http.client
import http.server
import itertools
import json
import os
import re
import socket
import threading
import time
import urllib.parse

import http11
from access import Secret
from certificates import Authority
from coding import CodedTest, content, files_of, labels_of, wait_labels
from corruption import flip_in_file, remove_attributes
from harness import SLOW, ClusterTest, fetch, file_path, md5, start_together
from replicas import metric
from timing import has_speed_limit, speed_limit
from waiting import wait_for

MIB = 1 << 20
DOUBLE = bytes(byte << 1 ^ (0x11d if byte & 0x80 else 0) for byte in range(256))  # times 2 in GF(256)
HEADERS = {"Content-Type": "text/x-test", "Cache-Control": "no-cache", "x-amz-meta-colour": "green"}
TIME, DATE = 1445412480, "Wed, 21 Oct 2015 07:28:00 GMT"  # the same moment
DAY_BEFORE = "Tue, 20 Oct 2015 07:28:00 GMT"
ANY_MD5 = "a" * 32


def encode(value, k, m):
    """Returns the k data and m parity fragments of a value, computed without larder's code."""
    width = -(-len(value) // k)
    fragments = [value[d * width:(d + 1) * width] for d in range(k)]
    for p in range(m):
        total = 0
        table = bytes(range(256))
        for data in fragments[:k]:
            total ^= int.from_bytes(data.translate(table), "little")
            for _ in range(p):
                table = table.translate(DOUBLE)
        fragments.append(total.to_bytes(width, "little"))
    return fragments


def gather_query(k, m, size, checksum, sources):
    """Returns the query that asks for a gather. Each source is a fragment's number, MD5 and location."""
    return "?gather=%d-%d-%d&md5=%s" % (k, m, size, checksum) + "".join("&from=%d-%s-%s" % (
        number, digest, urllib.parse.quote(address)) for number, digest, address in sources)


class GatherTest(ClusterTest):
    """There is no master. Volume 0 gathers, and volume N has fragment N, as far as there are volumes."""
    OPTIONS = None
    secret = None

    def start(self, sources, options=(), members=()):
        """Starts the gatherer and `sources` other volumes. The gatherer may also contact `members`."""
        store = self.new_cluster(volumes=1 + sources, volume_options=options, start=False)
        self.volumes, self.gatherer = store.volumes, store.volumes[0]
        if not self.secret:
            os.makedirs(self.gatherer.dir + "/.larder")
            with open(self.gatherer.dir + "/.larder/members", "w") as file:
                json.dump({"volumes": [{"address": address} for address in [*store.names(), *members]]}, file)
        start_together(store.volumes)

    def volume_with(self, number):
        return self.volumes[number % len(self.volumes)]

    def name(self, number):
        return "%s.%dof%d+%d" % (self.path, number, *self.code)

    def file(self, number):
        return self.volume_with(number).dir + self.name(number)

    def put(self, volume, path, data):
        headers = self.secret.sign("PUT", volume.address, path, {}) if self.secret else HEADERS
        self.expect(fetch("PUT", volume.url + path, data, headers), 201, 204)
        os.utime(volume.dir + path, (TIME, TIME))

    def place_fragments(self, size, k=2, m=1):
        """Makes up an object of this size, and stores its fragments in the code k+m."""
        self.path = "/sv00" + file_path(self.key())
        self.code = (k, m)
        self.value = content(size, size)
        self.fragments = dict(enumerate(encode(self.value, k, m), 1))
        for number, data in self.fragments.items():
            self.put(self.volume_with(number), self.name(number), data)

    def gather_target(self, without=(), extra=""):
        """Returns the path and the query for the object, without the fragments that have these numbers."""
        sources = [(number, md5(data), self.volume_with(number).address + "/sv00")
                   for number, data in self.fragments.items() if number not in without]
        target = self.path + gather_query(*self.code, len(self.value), md5(self.value), sources) + extra
        if self.secret:
            target += "&larder-ticket=" + self.secret.proof("volume", "GET", target)
        return target

    def ask_gatherer(self, target, headers=None, method="GET"):
        return fetch(method, self.gatherer.url + target, None, headers, follow=False)

    def reads(self, target, value=None):
        self.assertTrue(self.expect(self.ask_gatherer(target), 200).body == (value or self.value), target)

    def assert_range(self, target, first, value):
        response = self.ask_gatherer(target, {"Range": "bytes=%d-%d" % (first, first + len(value) - 1)})
        self.assertTrue(self.expect(response, 206).body == value, (target, first, len(value)))

    @contextlib.contextmanager
    def download(self, target):
        """Yields a response whose body has not been read."""
        address = self.gatherer.address
        connection = (http.client.HTTPSConnection(address, timeout=60, context=http11.TLS) if self.secret
                      else http.client.HTTPConnection(address, timeout=60))
        with contextlib.closing(connection):
            connection.request("GET", target)
            response = connection.getresponse()
            self.assertEqual(response.status, 200)
            yield response

    def proof(self):
        """Returns the MD5 that the gatherer computes with the parity fragments, or its error message."""
        return self.expect(self.ask_gatherer(self.gather_target(extra="&proof")), 200).body.decode().strip()


class Reading(GatherTest):
    def test_every_loss_is_decoded_and_every_fragment_is_computed(self):
        self.start(sources=2)
        self.place_fragments(MIB + 1, k=4, m=2)
        for lost in itertools.combinations_with_replacement(self.fragments, 2):
            self.reads(self.gather_target(without=lost))
            for number in lost:
                self.reads(self.gather_target(without=lost, extra="&fragment=%d" % number),
                           self.fragments[number])

        # A fragment can be served from itself alone, but three fragments are too few for the object.
        self.reads(self.gather_target(without=range(6), extra="&fragment=6"), self.fragments[6])
        self.expect(self.ask_gatherer(self.gather_target(without=(4, 5, 6))), 503)
        self.assertGreater(metric(self.gatherer, "larder_volume_computed_bytes_total"), MIB)
        self.assertEqual(metric(self.gatherer, "larder_volume_gathers_failed_total"), 1)

    def test_the_widest_code_with_short_and_empty_fragments(self):
        self.start(sources=1)
        for size in 1, 9, 65, 9 * MIB + 1:
            self.place_fragments(size, k=8, m=4)
            for lost in (), (1, 2, 3, 4), (1, 5, 8, 9):
                self.reads(self.gather_target(without=lost))
            self.assertEqual(self.proof(), md5(self.value))

    def test_ranges_at_the_edges_of_fragments(self):
        self.start(sources=1)
        self.place_fragments(3 * 70000 - 2, k=3, m=1)

        # The fragments have 70,000 bytes, except that the last data fragment has 69,998.
        edges = [0, 69997, 69998, 69999, 70000, 139999, 140000, len(self.value) - 1]
        for lost in self.fragments:
            for first, last in itertools.combinations_with_replacement(edges, 2):
                self.assert_range(self.gather_target(without=[lost]), first, self.value[first:last + 1])

    def test_responses_equal_those_for_a_replica(self):
        def essence(response):
            return response.status, md5(response.body), {
                name: value for name, value in response.headers.items()
                if name not in ("date", "larder-request-id")}

        self.start(sources=1)
        self.place_fragments(MIB + 1)
        self.put(self.gatherer, self.path, self.value)

        tags = ['"%s"' % md5(self.value), '"other"']
        dates = [DATE, DAY_BEFORE]
        values = {"If-Match": tags, "If-None-Match": tags, "If-Range": tags + dates,
                  "If-Modified-Since": dates, "If-Unmodified-Since": dates}
        conditions = [{}] + [{name: value} for name in values for value in values[name]]
        ranges = [{}] + [{"Range": "bytes=" + text} for text in ("5-600000", "-7", "9999999-", "0-1,5-6")]

        # Every combination gets the same response from the fragments as from the replica.
        for method, condition, part in itertools.product(("GET", "HEAD"), conditions, ranges):
            headers = {**condition, **part}
            self.assertEqual(essence(self.ask_gatherer(self.gather_target(without=[1]), headers, method)),
                             essence(self.ask_gatherer(self.path, headers, method)), (method, headers))

    def test_a_download_outlives_its_files(self):
        self.start(sources=1)
        self.place_fragments(24 * MIB + 1, k=3, m=1)
        with self.download(self.gather_target(without=[3])) as response:
            for number in self.fragments:
                os.unlink(self.file(number))
            time.sleep(1.5)  # The servers free the buffers of a stalled download.
            self.assertTrue(response.read() == self.value)

    def test_fragments_wait_for_their_turn_beyond_the_download_pause(self):
        self.start(sources=3)
        for volume in self.volumes[1:]:
            volume.stop()
            volume.argv += ["--download-pause", "100ms"]
            volume.start()
        self.place_fragments(24 * MIB)
        with self.download(self.gather_target()) as response:
            for number in self.fragments:
                os.unlink(self.file(number))
            time.sleep(1)
            self.assertTrue(response.read() == self.value)

    def test_more_downloads_than_the_memory_budget_allows(self):
        self.start(sources=1)
        self.place_fragments(12 * MIB, k=8, m=4)

        # Each download has 36 streams: one for each of four data fragments, and eight for each of the four
        # that it computes. The budget is for 256.
        target = self.gather_target(without=(1, 6, 7, 8))
        with contextlib.ExitStack() as stack:
            responses = [stack.enter_context(self.download(target)) for _ in range(16)]
            time.sleep(1.5)
            for response in reversed(responses):
                self.assertTrue(response.read() == self.value)

    def test_more_downloads_than_the_limit_of_held_streams_allows(self):
        self.start(sources=1)

        # All fragments are on the other volume. The gatherer may hold 20 streams, half of its connections.
        self.volume_with = lambda number: self.volumes[1]
        self.gatherer.stop()
        self.gatherer.argv += ["--threads", "1", "--max-connections", "40"]
        self.gatherer.start()
        self.place_fragments(12 * MIB, k=8, m=4)
        with contextlib.ExitStack() as stack:
            responses = [stack.enter_context(self.download(self.gather_target(without=(1, 6, 7, 8))))
                         for _ in range(12)]
            time.sleep(1.5)
            for response in responses:
                self.assertTrue(response.read() == self.value)

    def test_a_held_response_continues_after_its_release(self):
        self.start(sources=1)
        source = self.volume_with(1)
        for size in MIB, 6 * MIB:
            self.place_fragments(size)
            connection = http.client.HTTPConnection(source.address, timeout=60)
            self.addCleanup(connection.close)

            # A held response sends only its first byte.
            connection.request("GET", self.name(1), None,
                               {"Larder-Internal": "1", "Larder-Hold": "1", "Range": "bytes=40000-"})
            response = connection.getresponse()
            self.assertEqual(response.peek(MIB), self.fragments[1][40000:40001])

            # Only the right number releases the rest, which arrives although the file has been removed.
            os.unlink(self.file(1))
            for number, status in ("x", 400), (7, 204), (response.headers["larder-hold"], 204):
                self.expect(fetch("GET", "%s%s?release=%s" % (source.url, self.name(1), number)), status)
            self.assertTrue(response.read() == self.fragments[1][40000:])

    def test_a_parked_download_with_tls_and_a_secret(self):
        self.secret = Secret()
        self.start(sources=3, options=Authority().options() + self.secret.options)
        self.place_fragments(24 * MIB)
        with self.download(self.gather_target()) as response:
            # Parking requests the fragment a second time.
            wait_for("the download is parked",
                     lambda: metric(self.volume_with(2), "larder_volume_reads_verified_total") > 1)
            for number in self.fragments:
                os.unlink(self.file(number))
            self.assertTrue(response.read() == self.value)

    def test_tls_and_tickets(self):
        self.secret = Secret()
        self.start(sources=3, options=Authority().options() + self.secret.options)
        self.place_fragments(16 * MIB + 1)
        for lost in 1, 3:
            with self.download(self.gather_target(without=[lost])) as response:
                time.sleep(0.3)  # A full socket interrupts a TLS record.
                self.assertTrue(response.read() == self.value)

        # The ticket is required, and covers the whole query.
        target = self.gather_target()
        for forged in (target.partition("&larder-ticket")[0], target.replace("from=1", "from=2"),
                       target.replace("&larder-ticket", "&proof&larder-ticket")):
            self.expect(self.ask_gatherer(forged), 403)


class Faults(GatherTest):
    def test_flipped_bits_are_decoded(self):
        self.start(sources=1)
        for size, at in (MIB, 5), (6 * MIB, 5), (6 * MIB, 2 * MIB):
            self.place_fragments(size, k=2, m=2)
            for number in 2, 3:
                flip_in_file(self.file(number), at)
            self.reads(self.gather_target())

    def test_too_many_flipped_bits_abort_the_response(self):
        self.start(sources=1)
        self.place_fragments(32 * MIB)
        for number in 2, 3:
            flip_in_file(self.file(number), 15 * MIB)
        received = bytearray()
        with self.download(self.gather_target()) as response, self.assertRaises(ConnectionError):
            while data := response.read(65536):
                received += data
        self.assertTrue(self.value.startswith(received))

    def test_other_and_unverifiable_files_are_not_used(self):
        self.start(sources=1)
        self.place_fragments(MIB, k=2, m=2)

        # The first fragment belongs to another object, and the second is corrupt without attributes.
        self.put(self.volume_with(1), self.name(1), bytes(MIB // 2))
        flip_in_file(self.file(2), 7)
        remove_attributes(self.file(2))
        self.reads(self.gather_target())
        self.assertRegex(self.expect(self.ask_gatherer(self.gather_target(without=[4])), 503).body.decode(),
                         "fewer than 2 fragments.*fragment 1 at .*missing")

    def test_frozen_and_killed_sources(self):
        self.start(sources=4)
        self.place_fragments(24 * MIB + 1, k=2, m=2)

        # One source is frozen before the download, and another during it.
        self.volume_with(1).pause()
        with self.download(self.gather_target()) as response:
            self.volume_with(3).pause()
            self.assertTrue(response.read() == self.value)
        self.volume_with(1).resume()
        self.volume_with(3).resume()

        # A source dies during the download.
        with self.download(self.gather_target()) as response:
            self.volume_with(2).kill()
            self.assertTrue(response.read() == self.value)

        # A request that needs the dead source names it.
        refusal = self.expect(self.ask_gatherer(self.gather_target(without=(3, 4), extra="&fragment=3")), 503)
        self.assertEqual(refusal.headers["larder-unreachable"], self.volume_with(2).address + "/sv00")

    def test_a_stalled_source_is_kept_if_nothing_can_replace_it(self):
        self.start(sources=3)
        self.place_fragments(24 * MIB)
        with self.download(self.gather_target()) as response:
            for number in self.fragments:
                os.unlink(self.file(number))
            self.volume_with(1).pause()
            threading.Timer(2, self.volume_with(1).resume).start()
            self.assertTrue(response.read() == self.value)

    def test_the_proof_notices_every_wrong_fragment_that_it_reads(self):
        self.start(sources=1)
        for wrong in range(3, 7):  # The proof skips fragments 1 and 2.
            self.place_fragments(MIB + 1, k=4, m=2)
            self.assertEqual(self.proof(), md5(self.value))
            self.fragments[wrong] = self.fragments[wrong][:-4] + b"oops"
            self.put(self.volume_with(wrong), self.name(wrong), self.fragments[wrong])
            self.assertRegex(self.proof(), "^(?!%s)[0-9a-f]{32}$" % md5(self.value))
        self.expect(self.ask_gatherer(self.gather_target(without=[6], extra="&proof")), 503)

    def test_a_proof_that_fails_late_gives_the_reason(self):
        self.start(sources=1)
        self.place_fragments(32 * MIB)
        flip_in_file(self.file(3), 15 * MIB)
        self.assertRegex(self.proof(), "^fewer than 2 fragments.*fragment 3")


WIDTH = (1 << 40) + 5  # the size of a simulated fragment
PATTERNS = encode(content(1, 2 * 65521), 2, 1)


def fragment_bytes(number, first, length):
    """Returns up to 65,521 bytes of a huge fragment. That period is prime, so a truncated offset shows."""
    return (PATTERNS[number - 1] * 2)[first % 65521:][:length]


class HugeFragments(http.server.BaseHTTPRequestHandler):
    """Serves ranges of fragments of a TiB, with the headers in `server.overrides`."""

    def do_GET(self):
        number = int(re.search(r"\.(\d)of", self.path)[1])
        first, last = map(int, re.findall(r"\d+", self.headers["Range"]))
        self.server.begun.append(self.path)
        headers = {"ETag": '"%s"' % ANY_MD5, "Larder-Verified": "blocks", "Content-Length": last + 1 - first,
                   "Content-Range": "bytes %d-%d/%d" % (first, last, WIDTH), **self.server.overrides}
        with contextlib.suppress(OSError):
            self.send_response_only(206)
            for header in headers.items():
                self.send_header(*header)
            self.end_headers()
            for at in range(first, last + 1, 65000):
                self.wfile.write(fragment_bytes(number, at, min(65000, last + 1 - at)))
                self.server.sent += 65000
        self.server.ended.append(self.path)


class SimulatedSource(GatherTest):
    def simulate(self, is_member=True):
        """Starts the simulated source and a gatherer. If it is no member, only its path /volume is one."""
        self.source = source = http.server.ThreadingHTTPServer(("127.0.0.1", 0), HugeFragments)
        source.begun, source.ended, source.overrides, source.sent = [], [], {}, 0
        threading.Thread(target=source.serve_forever, args=[0.02], daemon=True).start()
        self.addCleanup(source.server_close)
        self.addCleanup(source.shutdown)
        self.address = "127.0.0.1:%d" % source.server_port
        self.start(sources=0, members=[self.address if is_member else self.address + "/volume"])

    def huge_target(self, numbers=(1, 2, 3), path=""):
        return file_path("/huge") + gather_query(
            2, 1, 2 * WIDTH, ANY_MD5, [(number, ANY_MD5, self.address + path) for number in numbers])

    def wait_until_sources_are_closed(self):
        wait_for("the sources are closed", lambda: len(self.source.ended) == len(self.source.begun))

    def test_offsets_above_4_gib(self):
        self.simulate()
        for numbers in itertools.combinations((1, 2, 3), 2):
            target = self.huge_target(numbers)
            self.assert_range(target, (1 << 32) - 50, fragment_bytes(1, (1 << 32) - 50, 100))
            self.assert_range(target, WIDTH - 50,
                              fragment_bytes(1, WIDTH - 50, 50) + fragment_bytes(2, 0, 50))
            self.assert_range(target, 2 * WIDTH - 50, fragment_bytes(2, WIDTH - 50, 50))

    def test_a_stalled_client_holds_up_the_sources_until_it_leaves(self):
        self.simulate()
        with self.download(self.huge_target((2, 3))) as response:
            self.assertEqual(response.length, 2 * WIDTH)
            self.assertEqual(response.read(100), fragment_bytes(1, 0, 100))
            time.sleep(1)
            self.assertLess(self.source.sent, 64 * MIB)
        self.wait_until_sources_are_closed()

    def test_a_long_proof_ends_with_its_caller_or_its_server(self):
        self.simulate()
        with self.download(self.huge_target() + "&proof") as response:
            self.assertEqual(response.read(1), b"\n")
        self.wait_until_sources_are_closed()
        with self.download(self.huge_target() + "&proof") as response:
            self.gatherer.stop()
            self.assertRaises((ConnectionError, http.client.IncompleteRead), response.read)

    def test_doubtful_responses_are_not_used(self):
        self.simulate()
        doubtful_headers = {
            "ETag": '"1-2"',
            "Larder-Verified": "no",
            "Content-Length": 0,
            "Content-Range": "bytes 1-10/%d" % WIDTH,
            "Larder-Manifest": "2+1:%d" % (2 * WIDTH) + (":" + "b" * 32) * 4,
        }
        for name, value in doubtful_headers.items():
            self.source.overrides = {name: value}
            self.expect(self.ask_gatherer(self.huge_target(), {"Range": "bytes=0-9"}), 503)

    def test_only_fragments_on_members_are_requested(self):
        self.simulate(is_member=False)
        for path in "", "/sv00", "/volumes", "/volume/admin", "/volume/sv00/..":
            self.assertIn(b"member list",
                          self.expect(self.ask_gatherer(self.huge_target(path=path)), 503).body)

        # Malformed requests reach no source either. The path is that of a fragment, of a directory or of no
        # object, an address ends in "?", or the fragment does not exist in 2+1.
        target = self.huge_target(path="/volume/sv00")
        for malformed in (target.replace("?", ".1of2+1?"), target.replace("?", "/?"), target + "%3F",
                          "/other?" + target.partition("?")[2], target + "&fragment=4"):
            self.expect(self.ask_gatherer(malformed), 400)
        self.assertEqual(self.source.begun, [])

        # A fragment below the member's path is requested.
        self.assert_range(target, 0, fragment_bytes(1, 0, 10))
        self.assertEqual(self.source.begun[0], "/volume/sv00%s.1of2+1?md5=%s" % (file_path("/huge"), ANY_MD5))


class OneFragment(http.server.BaseHTTPRequestHandler):
    """Serves `server.fragment`. A subclass decides when the bytes are sent."""

    def begin(self, extra=()):
        """Sends the headers, and returns the bytes of the requested range."""
        data = self.server.fragment
        first, last = map(int, re.findall(r"\d+", self.headers["Range"]))
        self.send_response_only(206)
        for header in {"ETag": '"%s"' % md5(data), "Larder-Verified": "blocks",
                       "Content-Length": last + 1 - first,
                       "Content-Range": "bytes %d-%d/%d" % (first, last, len(data)), **dict(extra)}.items():
            self.send_header(*header)
        self.end_headers()
        return data[first:last + 1]

    def handle(self):
        with contextlib.suppress(OSError):
            super().handle()


class SlowDisk(OneFragment):
    """Needs 0.6 seconds for each read."""

    def do_GET(self):
        data = self.begin()
        step = 256 * 1024
        for at in range(0, len(data), step):
            time.sleep(0.6)
            self.wfile.write(data[at:at + step])


class RecoveringDisk(OneFragment):
    """Sends its first bytes slowly, and the rest at full speed."""

    def do_GET(self):
        data = self.begin()
        for at in range(2):
            time.sleep(0.4)
            self.wfile.write(data[at:at + 1])
        self.wfile.write(data[2:])


class BusyServer(OneFragment):
    """Refuses the first release, like a server at its connection limit. The hold removes the file."""

    def do_GET(self):
        server = self.server
        if "?release=7" in self.path:
            server.releases += 1
            self.respond(503 if server.releases == 1 else 204)
            if server.releases > 1:
                server.released.set()
        elif server.is_removed or ".1of2+1" not in self.path:
            self.respond(404)
        elif self.headers["Larder-Hold"]:
            server.is_removed = True
            data = self.begin({"Larder-Hold": 7})
            self.wfile.write(data[:1])
            if server.released.wait(60 * SLOW):
                self.wfile.write(data[1:])
        else:
            with contextlib.suppress(OSError):
                self.wfile.write(self.begin())
            server.is_parked = True

    def respond(self, status):
        self.send_response_only(status)
        self.end_headers()


class TroubledSource(GatherTest):
    """tests/flow/volume/volume_gather.c counts the requests to a slow source, on a fake clock."""

    def serve(self, handler):
        source = http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler)
        threading.Thread(target=source.serve_forever, args=[0.02], daemon=True).start()
        self.addCleanup(source.server_close)
        self.addCleanup(source.shutdown)
        return source, "127.0.0.1:%d" % source.server_port

    def first_of_two(self, source, addresses):
        """Gives the source a first fragment of 2+1, and returns the object's target."""
        source.fragment = content(1, MIB) * 32
        return file_path("/k") + gather_query(2, 1, 2 * len(source.fragment), ANY_MD5, [
            (number, md5(source.fragment), address) for number, address in enumerate(addresses, 1)])

    @has_speed_limit
    def test_reads_leave_a_slow_source(self):
        slow, address = self.serve(SlowDisk)
        self.start(sources=6, members=[address])
        self.place_fragments(6 * MIB, k=4, m=2)

        # The slow source takes the place of the volume with the second fragment.
        slow.fragment = self.fragments[2]
        target = self.gather_target().replace(urllib.parse.quote(self.volume_with(2).address + "/"),
                                              urllib.parse.quote(address + "/"))

        for which, limit in ("first", 2), ("second", 0.3):
            began = time.monotonic()
            self.reads(target)
            speed_limit("seconds for the %s read beside a slow disk" % which, time.monotonic() - began, limit)

    def test_a_source_that_has_recovered_causes_no_flood_of_connections(self):
        """The first fragment is slow at first, and the server of the other two never responds."""
        source, address = self.serve(RecoveringDisk)
        others = self.enterContext(socket.create_server(("127.0.0.1", 0), backlog=4096))
        unresponsive = "127.0.0.1:%d" % others.getsockname()[1]
        self.start(sources=0, members=[address, unresponsive])
        target = self.first_of_two(source, [address, unresponsive + "/sv00", unresponsive + "/sv01"])

        began = time.monotonic()
        self.assert_range(target, 0, source.fragment)
        seconds = time.monotonic() - began
        connections = 0

        # The number of connections to the unresponsive server is bounded by the duration of the read.
        others.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            while True:
                others.accept()[0].close()
                connections += 1

        # The gatherer waits 60 ms (SLOW_STALL_MS) for a slow source, and may then open two streams.
        self.assertLess(connections, 2 * seconds / 0.05)

    def test_a_refused_release_is_repeated(self):
        source, address = self.serve(BusyServer)
        source.releases = 0
        source.released = threading.Event()
        source.is_removed = source.is_parked = False
        self.start(0, members=[address])

        connection = self.enterContext(contextlib.closing(
            http.client.HTTPConnection(self.gatherer.address, timeout=60)))
        target = self.first_of_two(source, [address, address + "/sv01"])
        connection.request("GET", target, None, {"Range": "bytes=0-%d" % (len(source.fragment) - 1)})
        response = connection.getresponse()
        wait_for("the download is parked", lambda: source.is_parked)
        self.assertTrue(response.read() == source.fragment)


class WithMaster(CodedTest):
    OPTIONS = None

    def test_a_read_starts_the_repair_of_a_missing_fragment(self):
        store = self.coded_store()
        value = self.put_coded(store, "/object")
        os.unlink(files_of(store, "/object")[0].path)
        self.assert_reads(store, "/object", value)
        wait_labels(store, "/object", labels_of("2+1"))

    def test_a_server_that_cannot_gather_redirects_the_client_back(self):
        store = self.coded_store()
        self.put_coded(store, "/object")
        url = self.expect(store.request("GET", "/object", follow=False), 302).headers["location"]
        for file in files_of(store, "/object")[1:]:
            os.unlink(file.path)

        # A client is sent back to the master, which is told to avoid this server. A request from larder
        # itself gets 503 at once, and a client that follows the redirects gets it in the end.
        self.assertIn("/object?avoid=", self.expect(fetch("GET", url, follow=False), 302).headers["location"])
        self.expect(fetch("GET", url, None, {"Larder-Internal": "1"}, follow=False), 503)
        self.expect(fetch("GET", url), 503)
