"""Tests that volume servers create, repair and decode fragments with TLS and a cluster secret.

The code 2+1 replaces an object's replicas with three fragments, of which any two suffice.
"""
import os

from access import Secret
from certificates import Authority
from coding import PAUSED, files_of, labels_of, wait_labels
from converting import ConversionTest


class SecureStore(ConversionTest):
    code = "2+1"  # put_coded() stores an object, and converts it to this code.

    def test_an_object_is_converted_repaired_and_decoded(self):
        options = Authority().options() + Secret().options
        store = self.new_cluster(subvolumes=1, volume_options=options,
                                 master_options=["--erasure", self.code, *PAUSED, "--grace", "0", *options])
        key = "/~~~???"  # Its base64 has "+", "/" and "=", which the signatures cover.
        value = self.put_coded(store, key, size=3000001)

        # Each fragment in turn is lost and repaired.
        for label in labels_of(self.code):
            (fragment,) = [file for file in files_of(store, key) if file.label == label]
            os.unlink(fragment.path)
            self.assert_reads(store, key, value)
            store.request("REBALANCE", key)  # This repairs the object.
            wait_labels(store, key, labels_of(self.code))

        # Turning the code off decodes the object.
        self.restart_with(store, "--erasure", "off", "--erasure-pause", "100ms")
        wait_labels(store, key, ["replica"] * 3)
        self.assert_reads(store, key, value)
