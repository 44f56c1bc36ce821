"""With FAULTS_SECURE=1, every store has credentials, a cluster secret and TLS. Its clients have an access
key, and follow redirects with only their tickets. The test's own checks sign with the cluster secret."""
import atexit
import http.client
import os
import shutil
import tempfile
from unittest import mock

import means  # noqa: F401  The import makes the harness available, so it comes first.
import access
import http11
from certificates import Authority

from network import NET

ON = os.environ.get("FAULTS_SECURE", "") not in ("", "0")
MASTER, VOLUME = [], []  # The further options of each kind of server.
ADMIN = ("admin", os.urandom(16).hex()) if ON else None  # This account may change bucket settings.
CLIENT = ("client", os.urandom(16).hex()) if ON else None

if ON:
    _ca, _secret = Authority(), access.Secret()
    _names = ",".join(["IP:127.0.0.1"] + ["IP:%s%d" % (NET, n) for n in range(2, 32)])
    VOLUME = _ca.options(names=_names, days=30) + _secret.options
    _accounts = "%s %s read,write\n%s %s admin\n" % (*CLIENT, *ADMIN)
    MASTER = VOLUME + ["--credentials", access.file_with(_accounts)]
    os.environ.update(LARDER_TLS_CA=_ca.cert, LARDER_SECRET_FILE=_secret.path)
    _sockets = tempfile.mkdtemp(prefix="larder-faults.", dir="/dev/shm")
    atexit.register(shutil.rmtree, _sockets, ignore_errors=True)


def leave_out(test):
    """Hides the certificate and the secret from a test whose `larder server` creates its own."""
    test.enterContext(mock.patch.dict(os.environ))
    for name in ("LARDER_TLS_CA", "LARDER_SECRET_FILE"):
        os.environ.pop(name, None)


def socket_options(name, argv):
    """Returns the options with which a server uses Unix sockets, as under `larder server`. The first
    volume server stays on TCP, so that the faults hit both paths, and a proxy can stand before it."""
    return ["--socket-dir=" + _sockets] if ON and "--secret" in argv and name != "volume1" else []


def let_in(argv):
    """Makes the harness sign its requests to the server that has this command line."""
    if ON and "--secret" in argv:
        http11.SIGNERS[int(argv[argv.index("--port") + 1])] = _secret.sign


def connection(host, timeout):
    if ON:
        return http.client.HTTPSConnection(host, timeout=timeout, context=http11.TLS)
    return http.client.HTTPConnection(host, timeout=timeout)


def headers(path):
    """Returns the headers that authorize a client's request."""
    return access.basic(":".join(CLIENT)) if ON and "larder-ticket=" not in path else {}
