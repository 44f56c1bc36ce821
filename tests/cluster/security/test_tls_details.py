"""Bytes that stay inside OpenSSL, the spelling of host names, and the manual's example certificate."""
import os
import re
import subprocess
from pathlib import Path
from unittest import mock

import http11
from certificates import Authority, openssl
from harness import HERE, ROOT, ClusterTest, Raw, file_path

CA = Authority()
TLS = CA.options()


class TlsDetailsTest(ClusterTest):
    def test_bytes_that_stay_inside_openssl_are_read(self):
        c = self.new_cluster(volumes=1, volume_options=TLS, start=False)
        library, volume, value = c.path("short.so"), c.volumes[0], os.urandom(40000)
        subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library,
                        HERE + "/short_tls_reads.c"], check=True)
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        with mock.patch.dict(os.environ, LD_PRELOAD=library, ASAN_OPTIONS=asan):
            volume.start()
        path = file_path("/a").encode()
        with Raw(volume.port, tls=True) as connection:
            connection.send(b"PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: 40000\r\n\r\n" % path + value)
            self.expect(connection.answer(), 201)
            connection.send(b"GET %s HTTP/1.1\r\nHost: x\r\nX: %s\r\n\r\n" % (path, b"x" * 3000))
            self.assertTrue(connection.answer().body == value)

    def test_a_host_name_in_another_case_or_with_a_final_dot(self):
        c = self.new_cluster(volumes=1, volume_options=TLS, master_options=TLS)
        for host in ("LocalHost", "localhost.", "LOCALHOST."):
            done = c.larder("ls", "--tls-ca", CA.cert, "-m", "https://%s:%d" % (host, c.port))
            self.assertEqual(done.returncode, 0, done.stderr)

    def test_the_example_certificate_is_not_a_ca(self):
        page = Path(ROOT, "tools/manual/larder-services.7.md").read_text().split("### Turn TLS on or off")[1]
        command = re.search(r"^openssl req (.*\\\n)*.*", page, re.MULTILINE).group(0)
        subprocess.run(["sh", "-c", command], cwd=CA.dir, check=True, capture_output=True)
        cert = CA.dir + "/cert.pem"
        self.assertIn(b"CA:FALSE", openssl("x509", "-in", cert, "-text"))
        self.assertNotIn(b"CA:TRUE", openssl("x509", "-in", cert, "-text"))
        options = ["--tls-cert", cert, "--tls-key", CA.dir + "/key.pem", "--tls-ca", cert]
        http11.TLS.load_verify_locations(cert)
        c = self.new_cluster(volumes=1, volume_options=options, master_options=options)
        self.expect(c.curl("/a", "--cacert", cert, "-T", "-", data=b"value"), 201)
        self.assertEqual(c.larder("get", "a", "--tls-ca", cert).stdout, b"value")
