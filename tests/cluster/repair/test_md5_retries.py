"""Objects whose pending MD5 keeps failing do not hold up the MD5s of other objects.

CompleteMultipartUpload leaves an object's MD5 "pending". The janitor, which is the master's background job,
computes it once the upload from postpone_md5s() has been closed.
"""
import os
import unittest

from late_md5 import PARTS, LateTest
from s3 import files_of


class RetryTest(LateTest):
    def test_an_md5_is_computed_after_many_failing_keys(self):
        store = self.start_s3_store(volumes=1)
        unfinished = self.postpone_md5s(store)
        # There are more of these keys than the master has jobs, and the janitor reaches them first.
        for number in range(70):
            key = "%s/lost-%02d" % (self.bucket, number)
            self.put_in_parts(key, PARTS)
            os.unlink(files_of(store, key)[0])  # Without its only file, the MD5 cannot be computed.
        intact_key = self.put_with_pending_md5(store, name="the-last")

        unfinished.close()

        # The intact object gets its MD5, although the last failing key is still pending.
        self.assert_finished(store, intact_key, replicas=1)
        self.assert_pending(store, self.bucket + "/lost-69")


if __name__ == "__main__":
    unittest.main()
