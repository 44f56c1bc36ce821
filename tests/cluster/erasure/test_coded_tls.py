"""Volume servers cut, compute and decode fragments with TLS and a cluster secret."""
import os

from access import Secret
from certificates import Authority
from coding import PAUSED, files_of, labels_of, wait_labels
from converting import ConversionTest


class SecureStore(ConversionTest):
    code = "2+1"

    def test_conversion_repair_and_decoding(self):
        options = Authority().options() + Secret().options
        store = self.new_cluster(subvolumes=1, volume_options=options,
                                 master_options=["--erasure", self.code, *PAUSED, "--grace", "0", *options])
        key = "/~~~???"  # Its base64 has "+", "/" and "=", which the signatures cover.
        value = self.put_coded(store, key, 3000001)  # It stores that many bytes, and converts them.

        # Each fragment in turn is lost and repaired.
        for lost in range(3):
            os.unlink(files_of(store, key)[lost].path)
            self.assert_reads(store, key, value)
            store.request("REBALANCE", key)  # This repairs the object.
            wait_labels(store, key, labels_of(self.code))

        # Turning the code off decodes the object.
        self.restart_with(store, "--erasure", "off", "--erasure-pause", "100ms")
        wait_labels(store, key, ["replica"] * 3)
        self.assert_reads(store, key, value)
