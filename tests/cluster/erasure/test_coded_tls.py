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
        c = self.new_cluster(subvolumes=1, volume_options=options,
                             master_options=["--erasure", self.code, *PAUSED, "--grace", "0", *options])
        key = "/~~~???"  # Its base64 has "+", "/" and "=", which the signatures cover.
        value = self.put_coded(c, key, 3000001)
        for lost in range(3):
            os.unlink(files_of(c, key)[lost].path)
            self.reads(c, key, value)
            c.request("REBALANCE", key)
            wait_labels(c, key, labels_of(self.code))
        self.restart_with(c, "--erasure", "off", "--erasure-pause", "100ms")
        wait_labels(c, key, ["replica"] * 3)
        self.reads(c, key, value)
