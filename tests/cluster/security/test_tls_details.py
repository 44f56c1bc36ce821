"""Batches of records, the order of ciphers, the spelling of host names, and the manual's certificate."""
import os
import re
import socket
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from unittest import mock

import http11
from certificates import Authority, openssl
from command_runner import FAILURE, run_command
from harness import ROOT, SLOW, SUPPORT, ClusterTest, Raw, file_path

CA = Authority()
TLS = CA.options()


class TlsDetailsTest(ClusterTest):
    def test_bytes_that_stay_inside_openssl_are_read(self):
        """The preloaded library makes SSL_read() return at most 1,000 bytes. The rest of a record then stays
        inside OpenSSL, although the socket has nothing more to read."""
        cluster = self.new_cluster(volumes=1, volume_options=TLS, start=False)
        library, volume, value = cluster.path("short.so"), cluster.volumes[0], os.urandom(40000)
        run_command("cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library, SUPPORT + "/short_tls_reads.c")
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        with mock.patch.dict(os.environ, LD_PRELOAD=library, ASAN_OPTIONS=asan):
            volume.start()

        path = file_path("/a").encode()
        with Raw(volume.port, tls=True) as connection:
            connection.send(b"PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: 40000\r\n\r\n" % path + value)
            self.expect(connection.answer(), 201)
            connection.send(b"GET %s HTTP/1.1\r\nHost: x\r\nX: %s\r\n\r\n" % (path, b"x" * 3000))
            self.assertTrue(connection.answer().body == value)

    def test_a_request_and_the_end_in_one_packet(self):
        cluster = self.new_cluster(volumes=1, volume_options=TLS, master_options=TLS)
        received, to_send = ssl.MemoryBIO(), ssl.MemoryBIO()
        tls = http11.TLS.wrap_bio(received, to_send, server_hostname="127.0.0.1")
        with socket.create_connection(("127.0.0.1", cluster.port), 20 * SLOW) as connection:
            while not tls.version():
                try:
                    tls.do_handshake()
                except ssl.SSLWantReadError:
                    connection.sendall(to_send.read())
                    received.write(connection.recv(65536))

            # The request and the close_notify alert are sent together.
            tls.write(b"PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nvalue")
            with suppress(ssl.SSLWantReadError):
                tls.unwrap()
            connection.sendall(to_send.read())
            while data := connection.recv(65536):  # The server closes first.
                received.write(data)

        # The server still stores the object and responds.
        self.assertIn(b" 201 ", tls.read(65536))
        self.assertEqual(cluster.get("/a").body, b"value")

    def test_a_slow_reader_gets_a_whole_listing(self):
        cluster = self.new_cluster(volumes=1, volume_options=[*TLS, "--sync", "none"], master_options=TLS)
        for number in range(700):
            self.expect(cluster.put(f"/{number:0170}", b"v"), 201)
        listing = self.expect(cluster.request("GET", "/", query="list"), 200).body
        self.assertGreater(len(listing), 100000)
        with Raw(cluster.port, rcvbuf=4096, tls=True) as slow:
            slow.send(b"GET /?list HTTP/1.1\r\nHost: x\r\n\r\n" * 40)
            for _ in range(40):
                time.sleep(0.02)
                self.assertTrue(slow.answer().body == listing)

    def test_only_allowed_ciphers_are_reordered(self):
        def offered_suites(listener):
            """Returns the second byte of each TLS 1.3 cipher suite in the next ClientHello."""
            connection, _ = listener.accept()
            with connection:
                hello = connection.recv(65536)
            # Byte 43 is the length of the session ID. The suites follow that ID and two bytes for their
            # own length. Each suite of TLS 1.3 begins with the byte 0x13.
            suites = hello[46 + hello[43]:]
            return re.findall(b"\x13(.)", re.match(b"(\x13.)*", suites).group(0))

        cluster = self.new_cluster(volumes=1, start=False)
        aes128, aes256, chacha = b"\1", b"\2", b"\3"
        names = {aes128: "AES_128_GCM_SHA256", aes256: "AES_256_GCM_SHA384",
                 chacha: "CHACHA20_POLY1305_SHA256"}
        # larder moves the faster AES-128 to the front, but only if the system's configuration allows it and
        # begins with AES-256.
        for allowed, offered in (([aes256, chacha, aes128], [aes128, aes256, chacha]),
                                 ([aes256, chacha], [aes256, chacha]),
                                 ([chacha, aes256, aes128], [chacha, aes256, aes128])):
            Path(cluster.path("openssl.cnf")).write_text(
                "openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n[c]\nCiphersuites = "
                + ":".join("TLS_" + names[suite] for suite in allowed) + "\n")
            listener = socket.create_server(("127.0.0.1", 0))
            listener.settimeout(60 * SLOW)
            with listener, ThreadPoolExecutor() as pool, \
                    mock.patch.dict(os.environ, OPENSSL_CONF=cluster.path("openssl.cnf")):
                url = f"https://127.0.0.1:{listener.getsockname()[1]}"
                # The listener only reads the ClientHello, so the command fails.
                command = pool.submit(cluster.run_larder, "ls", "-m", url, exit_status=FAILURE)
                suites = offered_suites(listener)
                listener.close()
                command.result()
            self.assertEqual(suites, offered)

    def test_a_host_name_in_another_case_or_with_a_final_dot(self):
        cluster = self.new_cluster(volumes=1, volume_options=TLS, master_options=TLS)
        for host in ("LocalHost", "localhost.", "LOCALHOST."):
            cluster.run_larder("ls", "--tls-ca", CA.cert, "-m", "https://%s:%d" % (host, cluster.port))

    def test_the_example_certificate_is_not_a_ca(self):
        page = Path(ROOT, "tools/manual/larder-services.7.md").read_text().split("### Turn TLS on or off")[1]
        command = re.search(r"^openssl req (.*\\\n)*.*", page, re.MULTILINE).group(0)
        run_command("sh", "-c", command, cwd=CA.dir)
        cert = CA.dir + "/cert.pem"
        self.assertIn(b"CA:FALSE", openssl("x509", "-in", cert, "-text"))
        self.assertNotIn(b"CA:TRUE", openssl("x509", "-in", cert, "-text"))

        # A store works with that certificate.
        options = ["--tls-cert", cert, "--tls-key", CA.dir + "/key.pem", "--tls-ca", cert]
        http11.TLS.load_verify_locations(cert)
        cluster = self.new_cluster(volumes=1, volume_options=options, master_options=options)
        self.expect(cluster.curl("/a", "--cacert", cert, "-T", "-", data=b"value"), 201)
        self.assertEqual(cluster.run_larder("get", "a", "--tls-ca", cert).stdout_bytes, b"value")
