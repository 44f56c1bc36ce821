"""Creates certificates for tests with the openssl command."""
import atexit
import os
import shutil
import tempfile

import http11
from command_runner import run_command

NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]


def openssl(*args, data=None):
    return run_command("openssl", *args, data=data).stdout_bytes


class Authority:
    """A CA that the tests' own client trusts. Its files are deleted when the process ends."""

    def __init__(self):
        self.dir = tempfile.mkdtemp(prefix="larder-ca.", dir=http11.temp_root())
        atexit.register(shutil.rmtree, self.dir, ignore_errors=True)
        self.cert, self.key, self.serial = self.dir + "/ca.pem", self.dir + "/ca.key", 0
        openssl("req", "-x509", *NEW_KEY, "-subj", "/CN=" + os.path.basename(self.dir),
                "-addext", "keyUsage=critical,keyCertSign",  # Python requires this.
                "-keyout", self.key, "-out", self.cert)
        http11.TLS.load_verify_locations(self.cert)

    def issue(self, names="IP:127.0.0.1,DNS:localhost", days=2):
        """Returns the paths of a new certificate and its TLS key. With 0 days, the certificate has
        expired."""
        self.serial += 1
        cert, key = ("%s/%d.%s" % (self.dir, self.serial, end) for end in ("pem", "key"))
        request = openssl("req", *NEW_KEY, "-subj", "/CN=larder", "-keyout", key,
                          "-addext", "subjectAltName=" + names)
        openssl("x509", "-req", "-CA", self.cert, "-CAkey", self.key, "-days", str(days),
                "-set_serial", str(self.serial), "-copy_extensions", "copy", "-out", cert,
                data=request)
        return cert, key

    def options(self, **how):
        """Returns the TLS options of a master or a volume server, with a new certificate."""
        cert, key = self.issue(**how)
        return ["--tls-cert", cert, "--tls-key", key, "--tls-ca", self.cert]
