"""Multipart uploads that are drawn from a seed give the right object, and leave nothing behind.

Parts arrive out of order, twice, at once, late, with gaps and in unequal sizes. On ext4, many of them are
written in place, which means straight into one file that the parts of an upload share. uploads_on() lists the
uploads that have such a file. CLUSTER_ROUNDS sets the number of uploads.
"""
import os
import random
from concurrent.futures import ThreadPoolExecutor

from harness import seed
from placed_parts import MIB, ON_ANY_EXT4, SIZE, content, is_on_ext4, uploads_on
from s3 import S3Test, etag, parts_document, texts
from waiting import wait_for

# Each round has one of these in turn, and up to two more, which are never "abort" or "none".
#   gap         The part numbers may skip a number.
#   unequal     One part is larger than the others.
#   twice       One part number is sent twice, with different bytes.
#   subset      The completion names only some of the parts.
#   late        A part is still arriving when the upload ends.
#   broken off  A client disconnects before the last byte of a part.
COMBINABLE_ODDITIES = "gap", "unequal", "twice", "subset", "late", "broken off"
ODDITIES = *COMBINABLE_ODDITIES, "abort", "none"


def draw_content(rng, size=SIZE):
    return content(variant=rng.randrange(MIB), size=size)


def draw_parts(rng, oddities):
    """Returns pairs of a number and its bytes, in the order in which they are sent."""
    numbers = [1, 2, 3]
    if "gap" in oddities:
        numbers = sorted(rng.sample([1, 2, 3, 4], 3))

    # SIZE is S3's minimum for every part except the last.
    sizes = [SIZE, SIZE, rng.choice((9, MIB, MIB + 1, 2 * MIB, SIZE))]
    if "unequal" in oddities:
        sizes[rng.randrange(3)] = SIZE + rng.choice((1, 4096, MIB))

    plan = list(zip(numbers, sizes))
    if "twice" in oddities:
        plan.append(rng.choice(plan))
    rng.shuffle(plan)
    return [(number, draw_content(rng, size)) for number, size in plan]


class DrawnUploads(S3Test):
    def send_parts(self, key, upload, parts, threads):
        """Returns the parts that the store has kept, in order."""
        def put(part):
            number, data = part
            return self.s3.put(key, data, uploadId=upload, partNumber=number)

        with ThreadPoolExecutor(threads) as pool:
            for response in pool.map(put, parts):
                self.ok(response)

        listing = self.ok(self.s3.get(key, uploadId=upload))
        kept_etags = texts(listing, "Part/ETag")
        distinct_numbers = {number for number, _ in parts}
        self.assertEqual(len(kept_etags), len(distinct_numbers))
        return sorted((number, data) for number, data in parts if etag(data) in kept_etags)

    def run_upload(self, key, rng, oddities):
        """Returns the object's bytes, or None after an abort."""
        upload = self.begin_multipart(key)
        stray = draw_content(rng)  # These bytes must never become part of the object.
        if "broken off" in oddities:
            broken = self.put_all_but_last_byte(key, stray, uploadId=upload, partNumber=rng.randint(1, 4))
            broken.close()
        parts = self.send_parts(key, upload, draw_parts(rng, oddities), threads=rng.choice((1, 4)))
        if "subset" in oddities:
            parts = sorted(rng.sample(parts, rng.randint(1, 2)))
        if "late" in oddities:
            late_part = {"uploadId": upload, "partNumber": rng.randint(1, 4)}
            late = self.put_all_but_last_byte(key, stray, **late_part)

        if "abort" in oddities:
            self.expect(self.s3.delete(key, uploadId=upload), 204)
            expected = None
        else:
            self.ok(self.s3.post(key, parts_document(parts), uploadId=upload))
            expected = b"".join(data for _, data in parts)

        if "late" in oddities:
            late.send(stray[-1:])
            response = late.answer()
            if response.status == 503 and "abort" not in oddities:
                # The join cancels a rival attempt at one of its parts. If that attempt fails before the
                # completion is committed, the upload is still open, so the client is told to retry.
                self.assertIn(b"the volume rejected the object", response.body)
                self.assert_s3_error(self.s3.put(key, stray, **late_part), 404, "NoSuchUpload")
            else:
                self.expect(response, 200, 404)
        return expected

    def test_the_volume_places_parts_on_ext4(self):
        """Otherwise, the drawn uploads would test only ordinary files."""
        [volume] = self.start_s3_store(volumes=1, replicas=1, volume_options=ON_ANY_EXT4).volumes
        self.begin_multipart(self.bucket + "/open", [content(1)])
        self.assertEqual(bool(uploads_on(volume)), is_on_ext4(volume))

    def test_every_drawn_upload_gives_the_right_object_and_leaves_no_file(self):
        rng = random.Random(seed(1))
        cluster = self.start_s3_store(volumes=1, replicas=1, volume_options=ON_ANY_EXT4)
        rounds = int(os.environ.get("CLUSTER_ROUNDS") or len(ODDITIES))

        for number in range(rounds):
            key = f"{self.bucket}/{number}"
            main_oddity = ODDITIES[number % len(ODDITIES)]
            further_oddities = rng.sample(COMBINABLE_ODDITIES, rng.randint(0, 2))
            oddities = {main_oddity, *further_oddities}
            print(key, sorted(oddities))
            expected = self.run_upload(key, rng, oddities)

            self.wait_no_uploads(cluster)
            wait_for("the shared file is gone", lambda: not uploads_on(cluster.volumes[0]))
            if expected is None:
                self.expect(self.s3.get(key), 404)
            else:
                self.assert_object(key, expected)
                self.expect(self.s3.delete(key), 204)
