"""Tests how a volume server gathers objects from fragments, which the tests compute and place themselves.

With the code K+M, an object has K data and M parity fragments. A gather is a GET whose query lists the
sources, which are the fragments and their locations. The gatherer reads K of them, and returns the object.
With &fragment=N, it returns that fragment instead. With &proof, it reads the object without the first M data
fragments, and returns an empty line each second and then the MD5.

A source can hold a response: it sends one byte and keeps the file open, until the gatherer releases the hold.
If a client stalls for a second, the gatherer parks the download, by replacing its streams with held ones.
Tests unlink the fragments to show that a download keeps its files open.
"""
import collections
import contextlib
import http.client
import http.server
import itertools
import json
import math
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
TIMES_TWO = bytes(byte << 1 ^ (0x11d if byte & 0x80 else 0) for byte in range(256))  # in GF(256)
HEADERS = {"Content-Type": "text/x-test", "Cache-Control": "no-cache", "x-amz-meta-colour": "green"}
MODIFIED_SECONDS = 1445412480  # Every file gets this time of modification.
MODIFIED_DATE = "Wed, 21 Oct 2015 07:28:00 GMT"  # the same moment
DAY_BEFORE = "Tue, 20 Oct 2015 07:28:00 GMT"
ANY_MD5 = "a" * 32
UNTIL_PARKED = 1.5  # in seconds

Source = collections.namedtuple("Source", "number md5 location")


def encode(value, k, m):
    """Returns the k data and m parity fragments of an object, computed without larder's code.

    Counting from 0, parity fragment p is the sum of 2^(p*d) times data fragment d, in the field GF(256).
    A sum is an XOR there, and a product with a constant is a table for bytes.translate()."""
    width = math.ceil(len(value) / k)
    data_fragments = [value[d * width:(d + 1) * width] for d in range(k)]

    parity_fragments = []
    for p in range(m):
        total = 0
        times_factor = bytes(range(256))  # The first factor is 1.
        for data in data_fragments:
            total ^= int.from_bytes(data.translate(times_factor), "little")
            for _ in range(p):
                times_factor = times_factor.translate(TIMES_TWO)
        parity_fragments.append(total.to_bytes(width, "little"))
    return data_fragments + parity_fragments


def gather_query(k, m, size, checksum, sources):
    """Returns the query that asks for a gather."""
    query = f"?gather={k}-{m}-{size}&md5={checksum}"
    for source in sources:
        query += f"&from={source.number}-{source.md5}-{urllib.parse.quote(source.location)}"
    return query


def requested_range(request):
    """Returns the first and the last offset in the Range header of a request to a mock server."""
    first, last = re.findall(r"\d+", request.headers["Range"])
    return int(first), int(last)


class GatherTest(ClusterTest):
    """There is no master. Volume 0 gathers, and volume N has fragment N, as far as there are volumes.

    place_fragments() makes up the test's object. `self.value` has its bytes, and `self.fragments` has the
    bytes of each fragment by its number, which begins at 1."""
    OPTIONS = None
    secret = None  # With a cluster secret, the helpers use TLS and sign their requests.

    def start(self, sources, options=(), members=()):
        """Starts the gatherer and `sources` other volumes. The gatherer may also contact `members`."""
        store = self.new_cluster(volumes=1 + sources, volume_options=options, start=False)
        self.volumes = store.volumes
        self.gatherer = store.volumes[0]

        # Without a secret, a gatherer contacts only the servers on its member list, which usually comes
        # from the master.
        if not self.secret:
            addresses = [*store.names(), *members]
            os.makedirs(self.gatherer.dir + "/.larder")
            with open(self.gatherer.dir + "/.larder/members", "w") as file:
                json.dump({"volumes": [{"address": address} for address in addresses]}, file)
        start_together(store.volumes)

    def start_with_tls_and_a_secret(self, sources):
        self.secret = Secret()
        self.start(sources, options=Authority().options() + self.secret.options)

    def start_mock_source(self, handler):
        """Returns a running HTTP server with this handler, and its address."""
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler)
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.02}, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server, f"127.0.0.1:{server.server_port}"

    def volume_with(self, number):
        return self.volumes[number % len(self.volumes)]

    def fragment_path(self, number):
        """Returns a fragment's path in URLs."""
        k, m = self.code
        return f"{self.path}.{number}of{k}+{m}"

    def fragment_file(self, number):
        return self.volume_with(number).dir + self.fragment_path(number)

    def put(self, volume, path, data):
        headers = self.secret.sign("PUT", volume.address, path, {}) if self.secret else HEADERS
        self.expect(fetch("PUT", volume.url + path, data, headers), 201, 204)
        os.utime(volume.dir + path, (MODIFIED_SECONDS, MODIFIED_SECONDS))

    def place_fragments(self, size, k=2, m=1):
        """Makes up an object of this size, and stores its fragments in the code k+m."""
        self.path = "/sv00" + file_path(self.key())
        self.code = (k, m)
        self.value = content(seed=size, size=size)
        self.fragments = dict(enumerate(encode(self.value, k, m), start=1))
        for number, data in self.fragments.items():
            self.put(self.volume_with(number), self.fragment_path(number), data)

    def unlink_fragments(self):
        for number in self.fragments:
            os.unlink(self.fragment_file(number))

    def gather_target(self, without=(), extra=""):
        """Returns the path and the query for the object, without the fragments that have these numbers."""
        sources = [Source(number, md5(data), self.volume_with(number).address + "/sv00")
                   for number, data in self.fragments.items() if number not in without]
        target = self.path + gather_query(*self.code, len(self.value), md5(self.value), sources) + extra
        if self.secret:
            target += "&larder-ticket=" + self.secret.proof("volume", "GET", target)
        return target

    def ask_gatherer(self, target, headers=None, method="GET"):
        return fetch(method, self.gatherer.url + target, headers=headers, follow=False)

    def assert_gathers_object(self, target):
        response = self.expect(self.ask_gatherer(target), 200)
        self.assertTrue(response.body == self.value, target)

    def assert_gathers_fragment(self, number, without):
        target = self.gather_target(without, extra=f"&fragment={number}")
        response = self.expect(self.ask_gatherer(target), 200)
        self.assertTrue(response.body == self.fragments[number], target)

    def assert_range(self, target, first, expected):
        last = first + len(expected) - 1
        response = self.expect(self.ask_gatherer(target, {"Range": f"bytes={first}-{last}"}), 206)
        self.assertTrue(response.body == expected, f"bytes {first}-{last} of {target}")

    @contextlib.contextmanager
    def download(self, target):
        """Yields a response whose body has not been read."""
        if self.secret:
            connection = http.client.HTTPSConnection(self.gatherer.address, timeout=60, context=http11.TLS)
        else:
            connection = http.client.HTTPConnection(self.gatherer.address, timeout=60)

        with contextlib.closing(connection):
            connection.request("GET", target)
            response = connection.getresponse()
            self.assertEqual(response.status, 200)
            yield response

    def assert_download_completes(self, response):
        self.assertTrue(response.read() == self.value)

    def proof(self):
        """Returns the MD5 that the gatherer computes with the parity fragments, or its error message."""
        response = self.expect(self.ask_gatherer(self.gather_target(extra="&proof")), 200)
        return response.body.decode().strip()


class Reading(GatherTest):
    def test_every_loss_is_decoded_and_every_fragment_is_computed(self):
        self.start(sources=2)
        self.place_fragments(MIB + 1, k=4, m=2)

        # Every pair of fragments is left out. A pair of equal numbers leaves out only one fragment.
        for lost in itertools.combinations_with_replacement(self.fragments, 2):
            self.assert_gathers_object(self.gather_target(without=lost))
            for number in lost:
                self.assert_gathers_fragment(number, without=lost)
        self.assertGreater(metric(self.gatherer, "larder_volume_computed_bytes_total"), MIB)

        # A fragment can be served from itself alone.
        self.assert_gathers_fragment(6, without=[1, 2, 3, 4, 5])

        # Three fragments are too few for the object.
        self.expect(self.ask_gatherer(self.gather_target(without=[4, 5, 6])), 503)
        self.assertEqual(metric(self.gatherer, "larder_volume_gathers_failed_total"), 1)

    def test_the_widest_code_is_decoded_even_with_short_and_empty_fragments(self):
        self.start(sources=1)
        sizes = {
            "seven data fragments are empty": 1,
            "one data fragment is short, and three are empty": 9,
            "the last data fragment is short": 65,
            "the fragments have block checksums": 9 * MIB + 1,
        }

        for case, size in sizes.items():
            with self.subTest(case):
                self.place_fragments(size, k=8, m=4)

                self.assert_gathers_object(self.gather_target())
                self.assert_gathers_object(self.gather_target(without=[1, 2, 3, 4]))
                self.assert_gathers_object(self.gather_target(without=[1, 5, 8, 9]))
                self.assertEqual(self.proof(), md5(self.value))

    def test_ranges_at_the_edges_of_fragments_are_correct_without_any_one_fragment(self):
        self.start(sources=1)
        width = 70000
        size = 3 * width - 2  # The last data fragment is two bytes shorter than the others.
        self.place_fragments(size, k=3, m=1)

        # Within the first fragment, width - 3 is the last offset that the short fragment has too.
        edges = [0, width - 3, width - 2, width - 1, width, 2 * width - 1, 2 * width, size - 1]
        for lost in self.fragments:
            target = self.gather_target(without=[lost])
            for first, last in itertools.combinations_with_replacement(edges, 2):
                self.assert_range(target, first, expected=self.value[first:last + 1])

    def test_responses_equal_those_for_a_replica(self):
        self.start(sources=1)
        self.place_fragments(MIB + 1)
        self.put(self.gatherer, self.path, self.value)  # This is the replica.
        etag = f'"{md5(self.value)}"'
        conditions = [
            {},
            {"If-Match": etag},
            {"If-Match": '"other"'},
            {"If-None-Match": etag},
            {"If-None-Match": '"other"'},
            {"If-Range": etag},
            {"If-Range": '"other"'},
            {"If-Range": MODIFIED_DATE},
            {"If-Range": DAY_BEFORE},
            {"If-Modified-Since": MODIFIED_DATE},
            {"If-Modified-Since": DAY_BEFORE},
            {"If-Unmodified-Since": MODIFIED_DATE},
            {"If-Unmodified-Since": DAY_BEFORE},
        ]
        ranges = [
            {},
            {"Range": "bytes=5-600000"},  # It spans both data fragments.
            {"Range": "bytes=-7"},
            {"Range": "bytes=9999999-"},  # It lies beyond the end.
            {"Range": "bytes=0-1,5-6"},
        ]

        def stable_headers(response):
            return {name: value for name, value in response.headers.items()
                    if name not in ("date", "larder-request-id")}

        for method, condition, byte_range in itertools.product(["GET", "HEAD"], conditions, ranges):
            headers = {**condition, **byte_range}
            with self.subTest(method=method, headers=headers):
                gathered = self.ask_gatherer(self.gather_target(without=[1]), headers, method)
                replica = self.ask_gatherer(self.path, headers, method)

                self.assertEqual(gathered.status, replica.status)
                self.assertEqual(md5(gathered.body), md5(replica.body))
                self.assertEqual(stable_headers(gathered), stable_headers(replica))

    def test_a_download_outlives_its_files(self):
        self.start(sources=1)
        self.place_fragments(24 * MIB + 1, k=3, m=1)

        with self.download(self.gather_target(without=[3])) as response:
            self.unlink_fragments()
            time.sleep(UNTIL_PARKED)

            self.assert_download_completes(response)

    def test_fragments_wait_for_their_turn_beyond_the_idle_timeout_of_their_servers(self):
        self.start(sources=3)
        for source in self.volumes[1:]:
            source.stop()
            source.argv += ["--download-pause", "100ms"]
            source.start()
        self.place_fragments(24 * MIB)

        with self.download(self.gather_target()) as response:
            self.unlink_fragments()
            time.sleep(1)  # This is much longer than --download-pause.

            self.assert_download_completes(response)

    def test_all_downloads_complete_although_they_exceed_the_memory_budget(self):
        self.start(sources=1)
        self.place_fragments(12 * MIB, k=8, m=4)

        # Each download has 36 streams: one for each of four data fragments, and eight for each of the four
        # that it computes. The budget is for 256.
        target = self.gather_target(without=[1, 6, 7, 8])
        with contextlib.ExitStack() as stack:
            responses = [stack.enter_context(self.download(target)) for _ in range(16)]
            time.sleep(UNTIL_PARKED)

            for response in reversed(responses):
                self.assert_download_completes(response)

    def test_all_downloads_complete_although_they_exceed_the_limit_of_held_streams(self):
        self.start(sources=1)

        # All fragments are on the other volume. The gatherer may hold 20 streams, half of its connections.
        self.volume_with = lambda number: self.volumes[1]
        self.gatherer.stop()
        self.gatherer.argv += ["--threads", "1", "--max-connections", "40"]
        self.gatherer.start()
        self.place_fragments(12 * MIB, k=8, m=4)

        target = self.gather_target(without=[1, 6, 7, 8])
        with contextlib.ExitStack() as stack:
            responses = [stack.enter_context(self.download(target)) for _ in range(12)]
            time.sleep(UNTIL_PARKED)

            for response in responses:
                self.assert_download_completes(response)

    def assert_held_response_continues_after_its_release(self, object_size):
        """The test acts as the gatherer, and asks the source of the first fragment for a hold."""
        self.start(sources=1)
        self.place_fragments(object_size)
        source = self.volume_with(1)
        offset = 40000
        expected = self.fragments[1][offset:]
        connection = http.client.HTTPConnection(source.address, timeout=60)
        self.addCleanup(connection.close)

        def release(hold_number):
            return fetch("GET", f"{source.url}{self.fragment_path(1)}?release={hold_number}")

        # A held response sends only its first byte.
        connection.request("GET", self.fragment_path(1),
                           headers={"Larder-Internal": "1", "Larder-Hold": "1", "Range": f"bytes={offset}-"})
        response = connection.getresponse()
        self.assertEqual(response.peek(MIB), expected[:1])
        os.unlink(self.fragment_file(1))

        # A malformed number is refused, and an unknown number is ignored.
        self.expect(release("x"), 400)
        self.expect(release(7), 204)

        # The right number releases the rest, which arrives although the file has been removed.
        self.expect(release(response.headers["larder-hold"]), 204)
        self.assertTrue(response.read() == expected)

    def test_a_held_response_for_a_small_fragment_continues_after_its_release(self):
        self.assert_held_response_continues_after_its_release(object_size=MIB)

    def test_a_held_response_for_a_large_fragment_continues_after_its_release(self):
        self.assert_held_response_continues_after_its_release(object_size=6 * MIB)

    def test_a_parked_download_outlives_its_files_with_tls_and_a_secret(self):
        self.start_with_tls_and_a_secret(sources=3)
        self.place_fragments(24 * MIB)

        with self.download(self.gather_target()) as response:
            # Parking requests the fragment a second time.
            wait_for("the download is parked",
                     lambda: metric(self.volume_with(2), "larder_volume_reads_verified_total") > 1)
            self.unlink_fragments()

            self.assert_download_completes(response)

    def test_a_download_over_tls_survives_a_full_socket(self):
        self.start_with_tls_and_a_secret(sources=3)
        self.place_fragments(16 * MIB + 1)

        for case, lost in {"without a data fragment": 1, "without the parity": 3}.items():
            with self.subTest(case), self.download(self.gather_target(without=[lost])) as response:
                time.sleep(0.3)  # A full socket interrupts a TLS record.
                self.assert_download_completes(response)

    def test_with_a_secret_a_gather_needs_a_ticket_for_its_exact_query(self):
        """A ticket is a signature in the URL, with which the master lets a client read."""
        self.start_with_tls_and_a_secret(sources=3)
        self.place_fragments(16 * MIB + 1)
        target = self.gather_target()
        self.assert_gathers_object(target)
        forged_targets = {
            "no ticket": target.partition("&larder-ticket")[0],
            "a changed source": target.replace("from=1", "from=2"),
            "an added parameter": target.replace("&larder-ticket", "&proof&larder-ticket"),
        }

        for case, forged in forged_targets.items():
            with self.subTest(case):
                self.expect(self.ask_gatherer(forged), 403)


class Faults(GatherTest):
    def assert_flipped_bits_are_decoded(self, object_size, offset):
        """Corrupts one data fragment and one parity fragment, which is as much as 2+2 can spare."""
        self.start(sources=1)
        self.place_fragments(object_size, k=2, m=2)

        flip_in_file(self.fragment_file(2), at=offset)
        flip_in_file(self.fragment_file(3), at=offset)

        self.assert_gathers_object(self.gather_target())

    def test_flipped_bits_in_small_fragments_are_decoded(self):
        self.assert_flipped_bits_are_decoded(object_size=MIB, offset=5)

    def test_flipped_bits_at_the_start_of_large_fragments_are_decoded(self):
        self.assert_flipped_bits_are_decoded(object_size=6 * MIB, offset=5)

    def test_flipped_bits_far_into_large_fragments_are_decoded(self):
        self.assert_flipped_bits_are_decoded(object_size=6 * MIB, offset=2 * MIB)

    def test_too_many_flipped_bits_abort_the_response(self):
        self.start(sources=1)
        self.place_fragments(32 * MIB, k=2, m=1)
        flip_in_file(self.fragment_file(2), at=15 * MIB)
        flip_in_file(self.fragment_file(3), at=15 * MIB)

        received = bytearray()
        with self.download(self.gather_target()) as response, self.assertRaises(ConnectionError):
            while data := response.read(65536):
                received += data

        self.assertTrue(self.value.startswith(received))

    def test_other_and_unverifiable_files_are_not_used(self):
        self.start(sources=1)
        self.place_fragments(MIB, k=2, m=2)

        # The first fragment belongs to another object, and the second is corrupt without attributes.
        self.put(self.volume_with(1), self.fragment_path(1), bytes(MIB // 2))
        flip_in_file(self.fragment_file(2), at=7)
        remove_attributes(self.fragment_file(2))

        # The two parity fragments suffice, but one does not.
        self.assert_gathers_object(self.gather_target())
        refusal = self.expect(self.ask_gatherer(self.gather_target(without=[4])), 503)
        self.assertRegex(refusal.body.decode(), "fewer than 2 fragments.*fragment 1 at .*missing")

    def test_downloads_survive_sources_that_freeze_and_then_one_that_dies(self):
        self.start(sources=4)
        self.place_fragments(24 * MIB + 1, k=2, m=2)

        # One source is frozen before the download, and another during it.
        self.volume_with(1).pause()
        with self.download(self.gather_target()) as response:
            self.volume_with(3).pause()
            self.assert_download_completes(response)

        self.volume_with(1).resume()
        self.volume_with(3).resume()

        # Another source dies during a download, so the gatherer needs one of those that were frozen.
        dying = self.volume_with(2)
        with self.download(self.gather_target()) as response:
            dying.kill()
            self.assert_download_completes(response)

        # This request cannot do without the dead source.
        refusal = self.expect(self.ask_gatherer(self.gather_target(without=[3, 4], extra="&fragment=3")), 503)
        self.assertEqual(refusal.headers["larder-unreachable"], dying.address + "/sv00")

    def test_a_stalled_source_is_kept_if_nothing_can_replace_it(self):
        self.start(sources=3)
        self.place_fragments(24 * MIB)
        stalling = self.volume_with(1)

        with self.download(self.gather_target()) as response:
            self.unlink_fragments()  # No new stream can be opened now.
            stalling.pause()
            threading.Timer(interval=2, function=stalling.resume).start()

            self.assert_download_completes(response)

    def test_the_proof_notices_every_wrong_fragment_that_it_reads(self):
        self.start(sources=1)

        for wrong in 3, 4, 5, 6:  # The proof skips fragments 1 and 2.
            with self.subTest(fragment=wrong):
                self.place_fragments(MIB + 1, k=4, m=2)
                self.assertEqual(self.proof(), md5(self.value))

                # The query gets the MD5 of the wrong fragment too, so that only the proof can notice it.
                self.fragments[wrong] = self.fragments[wrong][:-len(b"oops")] + b"oops"
                self.put(self.volume_with(wrong), self.fragment_path(wrong), self.fragments[wrong])
                proof = self.proof()

                self.assertRegex(proof, "^[0-9a-f]{32}$")
                self.assertNotEqual(proof, md5(self.value))

    def test_a_proof_needs_every_parity_fragment(self):
        self.start(sources=1)
        self.place_fragments(MIB + 1, k=4, m=2)

        response = self.ask_gatherer(self.gather_target(without=[6], extra="&proof"))

        self.expect(response, 503)

    def test_a_proof_that_fails_late_gives_the_reason(self):
        self.start(sources=1)
        self.place_fragments(32 * MIB)
        flip_in_file(self.fragment_file(3), at=15 * MIB)

        self.assertRegex(self.proof(), "^fewer than 2 fragments.*fragment 3")


HUGE_WIDTH = (1 << 40) + 5  # the size of a simulated fragment of the code 2+1
PERIOD = 65521  # Its bytes repeat after so many. The number is prime, so a truncated offset shows.
PATTERNS = encode(content(1, 2 * PERIOD), k=2, m=1)


def huge_fragment_bytes(number, first, length):
    """Returns up to PERIOD bytes of a simulated fragment."""
    two_periods = PATTERNS[number - 1] * 2
    start = first % PERIOD
    return two_periods[start:start + length]


class HugeFragments(http.server.BaseHTTPRequestHandler):
    """Serves ranges of fragments of a TiB. `server.overrides` replaces headers of the responses."""

    CHUNK = 65000

    def do_GET(self):
        number = int(re.search(r"\.(\d)of", self.path)[1])
        first, last = requested_range(self)
        self.server.begun.append(self.path)
        headers = {
            "ETag": f'"{ANY_MD5}"',
            "Larder-Verified": "blocks",
            "Content-Length": last + 1 - first,
            "Content-Range": f"bytes {first}-{last}/{HUGE_WIDTH}",
            **self.server.overrides,
        }

        with contextlib.suppress(OSError):  # The gatherer may close the connection at any time.
            self.send_response_only(206)
            for name, value in headers.items():
                self.send_header(name, value)
            self.end_headers()
            for offset in range(first, last + 1, self.CHUNK):
                length = min(self.CHUNK, last + 1 - offset)
                self.wfile.write(huge_fragment_bytes(number, offset, length))
                self.server.bytes_sent += length
        self.server.ended.append(self.path)


class SimulatedSource(GatherTest):
    def start_with_huge_source(self, member_path=""):
        """Starts `self.source` and a gatherer, whose member list has the source's address and this path."""
        self.source, self.address = self.start_mock_source(HugeFragments)
        self.source.begun = []  # the paths of the requests that have arrived
        self.source.ended = []
        self.source.overrides = {}
        self.source.bytes_sent = 0
        self.start(sources=0, members=[self.address + member_path])

    def huge_target(self, numbers=(1, 2, 3), path=""):
        """Returns the target that gathers the huge object from these fragments, below this path."""
        sources = [Source(number, ANY_MD5, self.address + path) for number in numbers]
        query = gather_query(k=2, m=1, size=2 * HUGE_WIDTH, checksum=ANY_MD5, sources=sources)
        return file_path("/huge") + query

    def wait_until_sources_are_closed(self):
        wait_for("the sources are closed", lambda: len(self.source.ended) == len(self.source.begun))

    def test_ranges_above_4_gib_are_correct_from_any_two_fragments(self):
        self.start_with_huge_source()
        near_4_gib = (1 << 32) - 50
        around_4_gib = huge_fragment_bytes(1, first=near_4_gib, length=100)
        end_of_first = huge_fragment_bytes(1, first=HUGE_WIDTH - 50, length=50)
        start_of_second = huge_fragment_bytes(2, first=0, length=50)
        end_of_second = huge_fragment_bytes(2, first=HUGE_WIDTH - 50, length=50)

        for numbers in (1, 2), (1, 3), (2, 3):
            target = self.huge_target(numbers)
            self.assert_range(target, first=near_4_gib, expected=around_4_gib)
            self.assert_range(target, first=HUGE_WIDTH - 50, expected=end_of_first + start_of_second)
            self.assert_range(target, first=2 * HUGE_WIDTH - 50, expected=end_of_second)

    def test_a_stalled_client_holds_up_the_sources_until_it_leaves(self):
        self.start_with_huge_source()

        with self.download(self.huge_target(numbers=(2, 3))) as response:
            self.assertEqual(response.length, 2 * HUGE_WIDTH)
            self.assertEqual(response.read(100), huge_fragment_bytes(1, first=0, length=100))
            time.sleep(1)  # A gatherer that read ahead without a limit would get far in this time.
            self.assertLess(self.source.bytes_sent, 64 * MIB)

        self.wait_until_sources_are_closed()

    def test_a_long_proof_ends_when_its_caller_leaves(self):
        self.start_with_huge_source()

        with self.download(self.huge_target() + "&proof") as response:
            self.assertEqual(response.read(1), b"\n")

        self.wait_until_sources_are_closed()

    def test_a_long_proof_is_cut_off_when_its_server_stops(self):
        self.start_with_huge_source()

        with self.download(self.huge_target() + "&proof") as response:
            self.gatherer.stop()

            with self.assertRaises((ConnectionError, http.client.IncompleteRead)):
                response.read()

    def test_doubtful_responses_are_not_used(self):
        self.start_with_huge_source()
        other_md5s = ":".join(["b" * 32] * 4)  # those of an object and its three fragments
        doubtful_headers = {
            "the ETag is no MD5": {"ETag": '"1-2"'},
            "the bytes are not verified": {"Larder-Verified": "no"},
            "the length is wrong": {"Content-Length": 0},
            "the range is wrong": {"Content-Range": f"bytes 1-10/{HUGE_WIDTH}"},
            "the manifest is another object's": {"Larder-Manifest": f"2+1:{2 * HUGE_WIDTH}:{other_md5s}"},
        }

        for case, header in doubtful_headers.items():
            with self.subTest(case):
                self.source.overrides = header
                self.expect(self.ask_gatherer(self.huge_target(), {"Range": "bytes=0-9"}), 503)

    def test_only_fragments_on_members_are_requested(self):
        self.start_with_huge_source(member_path="/volume")
        target = self.huge_target(path="/volume/sv00")

        # These paths of the source are neither the member nor one of its disks.
        for path in "", "/sv00", "/volumes", "/volume/admin", "/volume/sv00/..":
            with self.subTest(path=path):
                refusal = self.expect(self.ask_gatherer(self.huge_target(path=path)), 503)
                self.assertIn(b"member list", refusal.body)

        malformed_targets = {
            "the path names a fragment": target.replace("?", ".1of2+1?"),
            "the path names a directory": target.replace("?", "/?"),
            "the path names no object": "/other?" + target.partition("?")[2],
            "a location ends in a question mark": target + "%3F",
            "2+1 has no fourth fragment": target + "&fragment=4",
        }
        for case, malformed in malformed_targets.items():
            with self.subTest(case):
                self.expect(self.ask_gatherer(malformed), 400)

        # None of those requests has reached the source.
        self.assertEqual(self.source.begun, [])

        # A fragment on a disk of the member is requested.
        self.assert_range(target, first=0, expected=huge_fragment_bytes(1, first=0, length=10))
        self.assertEqual(self.source.begun[0], f"/volume/sv00{file_path('/huge')}.1of2+1?md5={ANY_MD5}")


class OneFragment(http.server.BaseHTTPRequestHandler):
    """Serves `server.fragment`. A subclass decides when the bytes are sent."""

    def begin_response(self, extra_headers=None):
        """Sends the headers, and returns the bytes of the requested range."""
        data = self.server.fragment
        first, last = requested_range(self)
        headers = {
            "ETag": f'"{md5(data)}"',
            "Larder-Verified": "blocks",
            "Content-Length": last + 1 - first,
            "Content-Range": f"bytes {first}-{last}/{len(data)}",
            **(extra_headers or {}),
        }

        self.send_response_only(206)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        return data[first:last + 1]

    def handle(self):
        with contextlib.suppress(OSError):  # The gatherer may close the connection at any time.
            super().handle()


class SlowDisk(OneFragment):
    """Needs 0.6 seconds for each read."""

    def do_GET(self):
        data = self.begin_response()
        read_size = 256 * 1024
        for offset in range(0, len(data), read_size):
            time.sleep(0.6)
            self.wfile.write(data[offset:offset + read_size])


class RecoveringDisk(OneFragment):
    """Sends its first two bytes slowly, and the rest at full speed."""

    def do_GET(self):
        data = self.begin_response()
        for byte in data[0:1], data[1:2]:
            time.sleep(0.4)
            self.wfile.write(byte)
        self.wfile.write(data[2:])


class BusyServer(OneFragment):
    """Refuses the first release of a hold, like a server at its connection limit. The file counts as removed
    once it is held, so the gatherer cannot simply request it again."""

    HOLD_NUMBER = 7

    def do_GET(self):
        if f"?release={self.HOLD_NUMBER}" in self.path:
            self.handle_release()
        elif self.server.is_removed or ".1of2+1" not in self.path:
            self.respond(404)
        elif self.headers["Larder-Hold"]:
            self.hold_until_released()
        else:
            self.send_until_parked()

    def handle_release(self):
        self.server.releases += 1
        if self.server.releases == 1:
            self.respond(503)
        else:
            self.respond(204)
            self.server.released.set()

    def hold_until_released(self):
        self.server.is_removed = True
        data = self.begin_response({"Larder-Hold": self.HOLD_NUMBER})
        self.wfile.write(data[:1])
        if self.server.released.wait(60 * SLOW):
            self.wfile.write(data[1:])

    def send_until_parked(self):
        with contextlib.suppress(OSError):  # The gatherer closes this stream when it parks the download.
            self.wfile.write(self.begin_response())
        self.server.is_parked = True

    def respond(self, status):
        self.send_response_only(status)
        self.end_headers()


def target_with_first_fragment(fragment, locations):
    """Returns the target for a 2+1 object whose fragments 1, 2 and so on are at these locations. Only its
    first half can be read, because only that fragment exists."""
    sources = [Source(number, md5(fragment), location) for number, location in enumerate(locations, start=1)]
    return file_path("/k") + gather_query(k=2, m=1, size=2 * len(fragment), checksum=ANY_MD5, sources=sources)


def count_waiting_connections(listener):
    """Accepts and closes the connections in a listening socket's queue, and returns their number."""
    listener.setblocking(False)
    count = 0
    while True:
        try:
            connection, _ = listener.accept()
        except BlockingIOError:
            return count
        connection.close()
        count += 1


class TroubledSource(GatherTest):
    """tests/flow/volume/volume_gather.c counts the requests to a slow source, on a fake clock."""

    @has_speed_limit
    def test_reads_leave_a_slow_source(self):
        slow, slow_address = self.start_mock_source(SlowDisk)
        self.start(sources=6, members=[slow_address])
        self.place_fragments(6 * MIB, k=4, m=2)

        # The slow source takes the place of the volume with the second fragment.
        slow.fragment = self.fragments[2]
        target = self.gather_target().replace(urllib.parse.quote(self.volume_with(2).address + "/"),
                                              urllib.parse.quote(slow_address + "/"))

        def seconds_for_a_read():
            began = time.monotonic()
            self.assert_gathers_object(target)
            return time.monotonic() - began

        # The first read finds out that the source is slow, and the second already knows it.
        speed_limit("seconds for the first read beside a slow disk", seconds_for_a_read(), limit=2)
        speed_limit("seconds for the second read beside a slow disk", seconds_for_a_read(), limit=0.3)

    def test_a_source_that_has_recovered_causes_no_flood_of_connections(self):
        """The first fragment is slow at first, and the server of the other two never responds."""
        source, address = self.start_mock_source(RecoveringDisk)
        source.fragment = content(1, MIB) * 32
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0), backlog=4096))
        _, port = listener.getsockname()
        unresponsive = f"127.0.0.1:{port}"
        self.start(sources=0, members=[address, unresponsive])
        locations = [address, unresponsive + "/sv00", unresponsive + "/sv01"]
        target = target_with_first_fragment(source.fragment, locations)

        began = time.monotonic()
        self.assert_range(target, first=0, expected=source.fragment)
        seconds = time.monotonic() - began

        # The gatherer waits 60 ms (SLOW_STALL_MS) for a slow source, and may then open two streams. The
        # limit assumes 50 ms, which leaves a margin.
        most_stalls = seconds / 0.05
        self.assertLess(count_waiting_connections(listener), 2 * most_stalls)

    def test_a_refused_release_is_repeated(self):
        source, address = self.start_mock_source(BusyServer)
        source.fragment = content(1, MIB) * 32
        source.releases = 0
        source.released = threading.Event()
        source.is_removed = False
        source.is_parked = False
        self.start(sources=0, members=[address])
        target = target_with_first_fragment(source.fragment, locations=[address, address + "/sv01"])
        connection = http.client.HTTPConnection(self.gatherer.address, timeout=60)
        self.addCleanup(connection.close)

        connection.request("GET", target, headers={"Range": f"bytes=0-{len(source.fragment) - 1}"})
        response = connection.getresponse()
        wait_for("the download is parked", lambda: source.is_parked)

        self.assertTrue(response.read() == source.fragment)


class WithMaster(CodedTest):
    """These tests have a complete store with the code 2+1, in which the master converts the object."""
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
        to_gatherer = self.expect(store.request("GET", "/object", follow=False), 302)
        url = to_gatherer.headers["location"]
        _, second, parity = files_of(store, "/object")
        os.unlink(second.path)
        os.unlink(parity.path)

        # A client is sent back to the master, which is told to avoid this server.
        to_master = self.expect(fetch("GET", url, follow=False), 302)
        self.assertIn("/object?avoid=", to_master.headers["location"])

        # A request from larder itself gets 503 at once.
        self.expect(fetch("GET", url, headers={"Larder-Internal": "1"}, follow=False), 503)

        # A client that follows the redirects gets 503 in the end.
        self.expect(fetch("GET", url), 503)
