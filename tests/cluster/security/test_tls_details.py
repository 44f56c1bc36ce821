"""Details of TLS: partly read records, the order of ciphers, host names, and the manual's certificate.

Raw is a connection on which a test writes HTTP itself, and answer() reads the next response from it.
"""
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
from compiler import compile_c
from harness import ROOT, SLOW, SUPPORT, ClusterTest, Raw, file_path

CA = Authority()
TLS = CA.options()

AES_128 = "TLS_AES_128_GCM_SHA256"
AES_256 = "TLS_AES_256_GCM_SHA384"
CHACHA = "TLS_CHACHA20_POLY1305_SHA256"
TLS_1_3_SUITES = {b"\x13\x01": AES_128, b"\x13\x02": AES_256, b"\x13\x03": CHACHA}
OPENSSL_CONFIG = """\
openssl_conf = a
[a]
ssl_conf = b
[b]
system_default = c
[c]
Ciphersuites = {suites}
"""


def leading_tls_1_3_suites(client_hello):
    """Returns the names of the TLS 1.3 cipher suites, with which the list in a ClientHello begins."""
    session_id_length_at = 43
    session_id_end = session_id_length_at + 1 + client_hello[session_id_length_at]
    position = session_id_end + 2  # Two bytes give the length of the list.
    names = []
    while client_hello[position] == 0x13:
        names.append(TLS_1_3_SUITES[client_hello[position:position + 2]])
        position += 2
    return names


class TlsDetailsTest(ClusterTest):
    def test_bytes_that_stay_inside_openssl_are_read(self):
        """The preloaded library makes SSL_read() return at most 1,000 bytes. The rest of a record then stays
        inside OpenSSL, although the socket has nothing more to read."""
        cluster = self.new_cluster(volumes=1, volume_options=TLS, start=False)
        volume = cluster.volumes[0]
        library = cluster.path("short.so")
        compile_c("-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library, SUPPORT + "/short_tls_reads.c")
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        with mock.patch.dict(os.environ, LD_PRELOAD=library, ASAN_OPTIONS=asan):
            volume.start()

        # Both the body of the PUT and the header of the GET need several reads.
        value = os.urandom(40000)
        path = file_path("/a").encode()
        with Raw(volume.port, tls=True) as connection:
            connection.send(b"PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: 40000\r\n\r\n" % path + value)
            self.expect(connection.answer(), 201)
            connection.send(b"GET %s HTTP/1.1\r\nHost: x\r\nX: %s\r\n\r\n" % (path, b"x" * 3000))
            self.assertTrue(connection.answer().body == value)

    def test_a_request_is_served_although_close_notify_is_in_its_packet(self):
        cluster = self.new_cluster(volumes=1, volume_options=TLS, master_options=TLS)
        # TLS runs on buffers, so that the test decides which bytes go into one packet.
        received = ssl.MemoryBIO()
        to_send = ssl.MemoryBIO()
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
        # The keys have 170 digits, so that the listing fills several TLS records.
        for number in range(700):
            self.expect(cluster.put(f"/{number:0170}", b"v"), 201)
        listing = self.expect(cluster.request("GET", "/", query="list"), 200).body
        self.assertGreater(len(listing), 100000)

        requests = 40
        with Raw(cluster.port, rcvbuf=4096, tls=True) as slow:
            slow.send(b"GET /?list HTTP/1.1\r\nHost: x\r\n\r\n" * requests)
            for _ in range(requests):
                time.sleep(0.02)
                self.assertTrue(slow.answer().body == listing)

    def offered_suites(self, allowed):
        """Returns the suites that `larder ls` offers if the system's configuration has this list."""
        cluster = self.new_cluster(volumes=1, start=False)
        config = cluster.path("openssl.cnf")
        Path(config).write_text(OPENSSL_CONFIG.format(suites=":".join(allowed)))

        with ThreadPoolExecutor() as pool, socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(60 * SLOW)
            _, port = listener.getsockname()
            # The listener only reads the ClientHello, so the command fails.
            command = pool.submit(cluster.run_larder, "ls", "-m", f"https://127.0.0.1:{port}",
                                  variables={"OPENSSL_CONF": config}, exit_status=FAILURE)
            connection, _ = listener.accept()
            with connection:
                client_hello = connection.recv(65536)
        command.result()
        return leading_tls_1_3_suites(client_hello)

    def test_the_faster_aes_128_moves_ahead_of_aes_256(self):
        self.assertEqual(self.offered_suites(allowed=[AES_256, CHACHA, AES_128]), [AES_128, AES_256, CHACHA])

    def test_aes_128_is_not_offered_if_the_system_forbids_it(self):
        self.assertEqual(self.offered_suites(allowed=[AES_256, CHACHA]), [AES_256, CHACHA])

    def test_a_list_that_does_not_begin_with_aes_256_keeps_its_order(self):
        self.assertEqual(self.offered_suites(allowed=[CHACHA, AES_256, AES_128]), [CHACHA, AES_256, AES_128])

    def test_a_host_name_matches_in_another_case_or_with_a_final_dot(self):
        cluster = self.new_cluster(volumes=1, volume_options=TLS, master_options=TLS)
        for host in ("LocalHost", "localhost.", "LOCALHOST."):
            cluster.run_larder("ls", "--tls-ca", CA.cert, "-m", "https://%s:%d" % (host, cluster.port))

    def test_the_example_certificate_is_not_a_ca(self):
        page = Path(ROOT, "tools/manual/internals/larder-services.7.md").read_text()
        section = page.split("### Turn TLS on or off")[1]
        # The command continues over the lines that end with a backslash.
        command = re.search(r"^openssl req (.*\\\n)*.*", section, re.MULTILINE).group(0)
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
