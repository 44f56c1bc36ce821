"""Clusters of real processes on real directories and free ports, and what the tests know of larder.

A Cluster starts a master and its volumes, waits until they are ready, and at its end checks that no
process ended by itself, exited with an error, or was complained about by a sanitizer.
"""
import atexit
import ctypes
import fcntl
import glob
import json
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
import weakref

import http11
import settling
import stalls
import timing
from built_programs import BIN, ROOT, SANITIZED, SLOW
from command_runner import ANY, as_completed_process, run_larder
# Tests find all that they need here.
from http11 import Answer, Client, Raw, curl, fetch, patience, poll, quote, raw  # noqa: F401
from layout import file_path, key_of_path, md5, mkv_path, placement, to_bytes  # noqa: F401

HERE = os.path.dirname(os.path.abspath(__file__))
SUPPORT = os.path.join(HERE, "support")
SMALL = bool(os.environ.get("CLUSTER_SMALL")) or SANITIZED
# Root needs no user namespace, in which it could not enter another user's private home directory.
UNSHARE = ["unshare", "--map-root-user"] if os.getuid() else ["unshare"]
COMPLAINTS = re.compile(r"ERROR: \w+Sanitizer|WARNING: ThreadSanitizer|runtime error:|Assertion `")

# The command must not find a store that is installed on this machine.
os.environ["LARDER_CONFIG_DIR"] = ""
os.environ.pop("LARDER_STORE", None)


def _interrupted(*_):
    raise KeyboardInterrupt


signal.signal(signal.SIGTERM, _interrupted)

# --- ports and directories ---

# A test with a fixture gets these first; see support/fixtures.py.
pinned_ports = pinned_directories = iter(())

_ports = set()   # that this process has given out
_port_locks = None  # a file in which each byte stands for a port: whose it is, has it locked


def free_port():
    """A port that nobody listens on, and that no other test takes while this process lives."""
    global _port_locks
    if port := next(pinned_ports, None):
        return port
    if _port_locks is None:
        # Not below TMPDIR: tests that run side by side have one each, and share the ports.
        _port_locks = open(os.environ.get("TEST_PORT_LOCKS") or "/tmp/larder-test-ports.%d" % os.getuid(),
                           "ab")
    while True:
        port = random.SystemRandom().randrange(10000, 32000)
        if port in _ports:
            continue
        try:
            fcntl.lockf(_port_locks, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError:
            continue
        _ports.add(port)
        return port


def temporary_directory(prefix):
    """Creates a directory, and returns its path. The caller removes it."""
    if path := next(pinned_directories, None):
        path.mkdir(0o700)
        return str(path)
    return tempfile.mkdtemp(prefix=prefix, dir=http11.temp_root())


# --- processes ---

# With these options, a slow machine does not look like a failure, and no background job changes files
# or counters by itself. A test of these mechanisms passes its own options, or has @timing.real_timeouts.
PATIENT = {"larder-master": ["--voltimeout=60s", "--session-ttl=60s"], "larder-volume": []}
QUIET = {"larder-master": ["--audit-days=0"], "larder-volume": ["--scrub-days=0"]}


def coding_options(program):
    """With TEST_CODED=1, masters convert every object above 64 bytes to 2+1 at once."""
    is_coded = os.environ.get("TEST_CODED") and program == "larder-master"
    return ["--erasure=2+1", "--erasure-pause=0", "--erasure-above=64"] if is_coded else []


def convert_now(s3_port, key):
    """Asks for a key's conversion, because a test would read it before the background job has found it."""
    for cluster in () if timing.is_racing() else list(_clusters):
        for master in cluster.running_masters():
            if master.option("--s3") == str(s3_port):
                fetch("REBALANCE", master.url + quote(key))


def default_options(program):
    timeouts = [] if timing.wants_real_timeouts() else PATIENT[program]
    return QUIET[program] + timeouts + coding_options(program)


def server_command(program, *options):
    """Returns the command line of a master or volume server. The options override the defaults."""
    return [BIN + "/" + program, *default_options(program), *options]


def build_release(commit):
    """Builds a commit and returns the directory of its programs. Skips the test in a shallow clone."""
    assert not os.environ.get("TEST_STEP", "").startswith("steps/quick-"), (
        "The first tier cannot build an earlier release, because that needs git and takes a minute. "
        "List only the other tests of this file in quick.txt.")
    built = subprocess.run([ROOT + "/tools/internal/build-commit.sh", commit, "quick"],
                           stdout=subprocess.PIPE, text=True)
    if built.returncode == 2:
        raise unittest.SkipTest("this clone does not have commit " + commit)
    built.check_returncode()
    return built.stdout.strip()


def from_release(programs, argv):
    """Returns a command line for the programs in another directory, without the defaults that they lack."""
    program = os.path.basename(argv[0])
    usage = subprocess.run([programs + "/" + program, "--help"], capture_output=True, text=True).stdout
    defaults = default_options(program)
    return [programs + "/" + program, *[o for o in defaults if o.partition("=")[0] in usage],
            *[o for o in argv[1:] if o not in defaults]]


def seed(fixed):
    """Returns the seed for a random test, and prints it. CLUSTER_SEED is a number, or "new"."""
    wanted = os.environ.get("CLUSTER_SEED") or fixed
    number = random.SystemRandom().randrange(10 ** 9) if wanted == "new" else int(wanted)
    print("CLUSTER_SEED=%d" % number)
    return number


def scheme(options):
    return "https://" if "--tls-cert" in options else "http://"


_clusters = weakref.WeakSet()


def _catch_up_with(servers):
    for cluster in list(_clusters):
        if any(server in servers for server in cluster.servers()):
            cluster.catch_up()


class Server:
    """One process, and the log that it writes."""

    def __init__(self, name, argv, port, ready, log):
        self.name, self.argv, self.port, self.ready, self.log = name, argv, port, ready, log
        self.environment = None  # or the process does not inherit ours
        self.process = None
        self.asked = False  # to end
        self.paused = False  # by the test
        self.problems = []
        self.address = "127.0.0.1:%d" % port
        self.url = scheme(argv) + self.address

    def start(self, wait=True):
        def prepare():  # the process ends with us, however we end
            ctypes.CDLL(None).prctl(1, signal.SIGKILL)
        self.asked = self.paused = False
        stalls.watch(self)
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(self.argv, stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log, preexec_fn=prepare, env=self.environment)
        if wait:
            self.wait_ready()
            _catch_up_with([self])
        return self

    def option(self, name):
        """Returns the last value of an option on the command line, or None."""
        words = [word for argument in self.argv for word in str(argument).split("=", 1)]
        return dict(zip(words, words[1:])).get(name)

    def wait_ready(self, seconds=30):
        def is_ready():
            if self.process.poll() is not None:
                raise AssertionError("%s ended with %s at its start:\n%s" % (
                    self.name, self.process.returncode, self.log_tail()))
            try:
                return fetch("GET", self.url + self.ready, timeout=30).status in (200, 404, 403)
            except OSError:
                return False
        poll("%s is ready" % self.name, seconds * SLOW, is_ready)

    @property
    def pid(self):
        return self.process.pid

    def running(self):
        return self.process is not None and self.process.poll() is None

    def check(self):
        """Notes it where the process ended by itself."""
        if self.process is not None and not self.asked and self.process.poll() is not None:
            self.problems.append("%s ended by itself with %s" % (self.name,
                                                                 self.process.returncode))
            self.process = None

    def ask_to_end(self):
        """So that several end at the same time; stop() waits for it."""
        self.check()
        if self.process is not None and not self.asked:
            self.asked = True
            self.process.send_signal(signal.SIGCONT)
            self.process.terminate()

    def stop(self, seconds=20):
        """Asks it to end, which it must do with status 0."""
        self.ask_to_end()
        if self.process is None:
            return
        try:
            code = self.process.wait(seconds * SLOW * patience())
            if code != 0:
                self.problems.append("%s exited with %s after SIGTERM" % (self.name, code))
        except subprocess.TimeoutExpired:
            self.problems.append("%s did not end within %g s of SIGTERM" % (self.name, seconds))
            self.process.kill()
            self.process.wait()
        self.process = None

    def kill(self):
        self.check()
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def pause(self, wait=True):
        """Returns when it stands: on a busy machine its threads go on for a while."""
        self.paused = True
        with stalls.suspended():
            self.process.send_signal(signal.SIGSTOP)
        flags = os.WSTOPPED | os.WEXITED | os.WNOWAIT | os.WNOHANG
        if wait:
            poll("%s stands" % self.name, 60, lambda: os.waitid(os.P_PID, self.pid, flags),
                 every=0.001)

    def resume(self):
        self.paused = False
        self.process.send_signal(signal.SIGCONT)

    def peak_memory(self):
        """VmHWM in bytes."""
        for line in open("/proc/%d/status" % self.pid):
            if line.startswith("VmHWM:"):
                return int(line.split()[1]) * 1024
        raise AssertionError("no VmHWM of %s" % self.name)

    def log_text(self):
        if not os.path.exists(self.log):
            return ""
        with open(self.log, errors="replace") as log:
            return log.read()

    def log_tail(self, lines=40):
        return "--- %s\n%s" % (self.name, "\n".join(self.log_text().splitlines()[-lines:]))


def start_together(servers):
    """Starts them at the same time, and waits until all are ready."""
    for server in servers:
        server.start(wait=False)
    for server in servers:
        server.wait_ready()
    _catch_up_with(servers)


NGINX_CONF = """daemon off;
master_process off;
%(user)s
pid %(temp)s/nginx.pid;
error_log stderr error;
events { worker_connections 1024; }
http {
  access_log off;
  default_type application/octet-stream;
  client_body_temp_path %(temp)s/body;
  proxy_temp_path %(temp)s/proxy;
  fastcgi_temp_path %(temp)s/fastcgi;
  uwsgi_temp_path %(temp)s/uwsgi;
  scgi_temp_path %(temp)s/scgi;
  server {
    listen 127.0.0.1:%(port)d;
    location / {
      root %(dir)s;
      client_max_body_size 0;
      dav_methods PUT DELETE;
      dav_access group:rw all:r;
      create_full_put_path on;
      autoindex on;
      autoindex_format json;
    }
  }
}
"""


def nginx_server(name, folder, directory, port):
    """nginx with WebDAV, configured as minikeyvalue's `volume` script does it."""
    nginx = shutil.which("nginx") or shutil.which("/usr/sbin/nginx")
    if not nginx:
        raise unittest.SkipTest("nginx is not installed (tools/deps.sh test installs it)")
    temp = os.path.join(folder, name + ".nginx")
    os.makedirs(temp, exist_ok=True)
    os.makedirs(directory, exist_ok=True)
    conf = os.path.join(temp, "nginx.conf")
    with open(conf, "w") as f:
        f.write(NGINX_CONF % {"user": "user root;" if os.getuid() == 0 else "", "temp": temp,
                              "dir": directory, "port": port})
    return Server(name, [nginx, "-e", "stderr", "-p", temp, "-c", conf], port, "/",
                  os.path.join(folder, name + ".log"))


class Cluster:
    """A master and volumes. Everything is below `self.dir` and goes away with close()."""

    def __init__(self, volumes=3, replicas=None, subvolumes=None, master_options=(),
                 volume_options=(), nginx=False, start=True, release=None):
        """`release` is a directory of programs, if the store starts with an earlier release."""
        self.dir = temporary_directory("larder-cluster.")
        self.problems = []
        self.client = Client()
        self.subvolumes = subvolumes or 10
        self.replicas = min(3, volumes) if replicas is None else replicas
        self.master_options = list(master_options)
        self.volume_options = list(volume_options)
        self.volumes = []
        self.master = None
        self.programs = BIN  # run_larder() finds the command here.
        self.port = free_port()
        self.url = scheme(self.master_options) + "127.0.0.1:%d" % self.port
        atexit.register(self._remove)
        _clusters.add(self)
        try:
            for _ in range(volumes):
                self.new_volume(nginx=nginx, start=False)
            if start and not release:
                start_together(self.volumes)
            self.master = self.new_master()
            if release:
                self.restart_as(release)
            elif start:
                self.start_master()
        except BaseException:
            print(self.logs(), file=sys.stderr)
            self.close(check=False)
            raise

    # --- its parts ---

    def path(self, *parts):
        return os.path.join(self.dir, *parts)

    def new_volume(self, nginx=False, start=True, options=(), directory=None):
        number = len(self.volumes) + 1
        name, port = "volume%d" % number, free_port()
        directory = directory or self.path(name)
        if nginx:
            server = nginx_server(name, self.dir, directory, port)
        else:
            argv = server_command("larder-volume", "--port", str(port), "--dir", directory,
                                  *self.volume_options, *options)
            server = Server(name, argv, port, "/admin/health", self.path(name + ".log"))
        server.dir = directory
        self.volumes.append(server)
        if start:
            server.start()
        return server

    def new_master(self, options=None, volumes=None):
        names = self.names() if volumes is None else volumes
        argv = server_command("larder-master", "--port", str(self.port), "--db", self.path("index"),
                              "--replicas", str(self.replicas), "--subvolumes", str(self.subvolumes))
        if names:
            argv += ["--volumes", ",".join(names)]
        argv += self.master_options if options is None else list(options)
        return Server("master", argv, self.port, "/admin/health", self.path("master.log"))

    def start_master(self, ready=True):
        """A new store is ready once it has a volume for each replica, but tests count on all volumes.

        If a new store has several masters and `ready` is true, the first master becomes the leader."""
        first = not os.path.exists(self.master.log)
        founder, *others = self.first_masters()
        with timing.racing():
            founder.start()
            if ready and first and others:  # Another master could otherwise win the election.
                self.wait_master_ready()
            for master in others:
                master.start()
        if ready:
            self.wait_master_ready()
        if ready and first:
            self.settle()
        elif ready:
            self.catch_up()

    def switch_to(self, programs):
        """Stops all masters and volume servers, and replaces them and the command with those of another
        release. `programs` is a directory from build_release(), or BIN for the release under test."""
        self.client.close()
        self.programs = programs
        for server in self.all_masters() + self.volumes:
            server.stop()
            server.argv = from_release(programs, server.argv)

    def restart_as(self, programs):
        """Calls switch_to(), and starts all servers."""
        self.switch_to(programs)
        start_together(self.volumes)
        self.start_master()
        start_together([master for master in self.all_masters() if not master.running()])

    def first_masters(self):
        """Returns the masters that start_master() starts, in that order."""
        return [self.master]

    def all_masters(self):
        return [server for server in self.servers() if "--db" in server.argv]

    def running_masters(self):
        return [master for master in self.all_masters() if master.running()]

    def _survey(self):
        masters = [settling.master_at(m.name, m.url, m.option("--secret"), m.option("--credentials"))
                   for m in self.running_masters()]
        volumes = [volume.address for volume in self.volumes if volume.running()]
        return masters, volumes, all(server.running() for server in self.servers())

    def catch_up(self):
        """Waits at the barrier of settling.py, unless the test races or has paused a server."""
        if not timing.is_racing() and not any(s.paused and s.running() for s in self.servers()):
            settling.wait(self._survey, 60 * SLOW, healthy=False)

    def settle(self, seconds=60):
        """Waits until the masters agree, the running volumes are claimed, and no work is queued."""
        settling.wait(self._survey, seconds * SLOW, healthy=True)

    def wait_master_ready(self):
        poll("the master can write", 30 * SLOW,
             lambda: fetch("GET", self.url + "/admin/ready").status == 200)

    def names(self):
        return [v.address for v in self.volumes]

    def servers(self):
        return ([self.master] if self.master else []) + self.volumes

    def volume_of(self, place):
        """The server of a place or a URL on it."""
        address = place.partition("//")[2] if "//" in place else place
        address = address.split("/")[0]
        return next(v for v in self.volumes if v.address == address)

    # --- requests ---

    def key_url(self, key, query=""):
        return self.url + quote(key) + (("?" + query) if query else "")

    def curl(self, key, *args, query="", data=None, timeout=60):
        return curl(*args, self.key_url(key, query), data=data, timeout=timeout)

    def request(self, method, key, body=None, headers=None, query="", follow=True):
        return self.client.request(method, self.key_url(key, query), body, headers, follow)

    def put(self, key, value, **headers):
        headers = {name.replace("_", "-"): text for name, text in headers.items()}
        return self.request("PUT", key, to_bytes(value), headers)

    def get(self, key, **headers):
        headers = {name.replace("_", "-"): text for name, text in headers.items()}
        return self.request("GET", key, None, headers)

    def delete(self, key):
        return self.request("DELETE", key)

    def admin(self, path, server=None):
        """An /admin/ page, as JSON."""
        answer = fetch("GET", (server.url if server else self.url) + path)
        if answer.status != 200:
            raise AssertionError("%s: %r" % (path, answer))
        return json.loads(answer.body)

    def list(self, prefix="/", what="list", **query):
        text = what + "".join("&%s=%s" % (n, quote(str(v))) for n, v in query.items())
        answer = self.request("GET", prefix, query=text)
        if answer.status != 200:
            raise AssertionError("%r" % answer)
        return json.loads(answer.body)

    def record(self, key):
        """What the index knows of a key; None for nothing."""
        answer = self.request("GET", key, query="record", follow=False)
        return json.loads(answer.body) if answer.status == 200 else None

    def work_left(self):
        """Records on which the janitor still has something to do."""
        answer = fetch("GET", self.url + "/admin/keys?limit=1000&work")
        if answer.status != 200:
            raise AssertionError("%r" % answer)
        return json.loads(answer.body)["records"]

    def wait_idle(self, seconds=60):
        """Until the janitor has nothing left to do; else says what is left, and of whom."""
        try:
            poll("the janitor is done", seconds * SLOW, lambda: not self.work_left(), every=0.1)
        except AssertionError as e:
            raise AssertionError("%s; left: %s\nvolumes: %s\nstatus: %s" % (
                e, json.dumps(self.work_left()[:5]), self.admin("/admin/volumes"),
                self.admin("/admin/status"))) from None

    def run_larder(self, *args, master=True, variables=None, **options):
        """Runs `larder` with this store's address; see command_runner.py. `master` may also be another URL,
        such as a relay's, or false for no address."""
        variables = {"LARDER_MASTER": self.url if master is True else master or None, **(variables or {})}
        finished = run_larder(*args, variables=variables, **{"programs": self.programs} | options)
        if finished.exit_status == 0 and settling.follows(args):
            self.catch_up()
        return finished

    def larder(self, *args, timeout=120, **options):
        """Accepts any exit status. Only the tests that predate run_larder() call this."""
        done = self.run_larder(*args, exit_status=ANY, timeout=timeout * SLOW * patience(), **options)
        return as_completed_process(done)

    # --- files ---

    def files(self, volume):
        """Paths of the values of a volume, relative to its directory."""
        found = []
        for folder, dirs, names in os.walk(volume.dir):
            dirs[:] = [d for d in dirs if d != ".larder"]
            found += [os.path.relpath(os.path.join(folder, n), volume.dir) for n in names]
        return sorted(found)

    def all_files(self):
        return {v.name: self.files(v) for v in self.volumes}

    def places_with(self, key, generation=0):
        """The places where a file of the key really is."""
        found = []
        for volume in self.volumes:
            pattern = glob.escape(volume.dir) + "/{}" + glob.escape(file_path(key, generation))
            found += [volume.address + "/" + p.split("/")[-1 - file_path(key, generation).count("/")]
                      for p in glob.glob(pattern.format("sv*"))]
            if os.path.exists(volume.dir + file_path(key, generation)):
                found.append(volume.address)
        return found

    # --- the end ---

    def check(self):
        """What went wrong by itself so far, as a list of texts."""
        for server in self.servers():
            server.check()
            self.problems += server.problems
            server.problems = []
            complaint = COMPLAINTS.search(server.log_text())
            if complaint:
                self.problems.append("%s: %s" % (server.name, complaint.group(0)))
        return self.problems

    def logs(self):
        return "\n".join(s.log_tail() for s in self.servers())

    def close(self, check=True):
        self.client.close()
        for server in self.servers() if check else ():
            server.ask_to_end()
        for server in self.servers():
            try:
                if check:
                    server.stop()
                else:
                    server.kill()
            except ProcessLookupError:
                pass
        problems = self.check() if check else []
        logs = self.logs() if problems else ""
        self._remove()
        if problems:
            raise AssertionError("\n".join(problems + [logs]))

    def _remove(self):
        for server in self.servers():
            if server.running():
                server.process.kill()
                server.process.wait()
        shutil.rmtree(self.dir, ignore_errors=True)
        atexit.unregister(self._remove)
        _clusters.discard(self)


class ClusterTest(unittest.TestCase):
    """Tests that share one cluster, made with OPTIONS; OPTIONS = None: each makes its own."""

    OPTIONS = None
    cluster = None

    @classmethod
    def setUpClass(cls):
        if cls.OPTIONS is not None:
            cls.cluster = Cluster(**cls.OPTIONS)

    @classmethod
    def tearDownClass(cls):
        if cls.cluster is not None:
            cls.cluster.close()
            cls.cluster = None

    def new_cluster(self, **options):
        cluster = Cluster(**options)
        self.addCleanup(self._close, cluster)
        return cluster

    def _close(self, cluster):
        """With the logs of a test that has failed: afterwards they are gone."""
        if self._has_failed():
            print(cluster.logs(), file=sys.stderr)
        cluster.close()

    def _has_failed(self):
        return len(self.result.failures) + len(self.result.errors) > self.seen

    def run(self, result=None):
        self.result, self.seen = result, len(result.failures) + len(result.errors)
        self.addCleanup(self._show_logs)
        return super().run(result)

    def _show_logs(self):
        """Of the cluster that all tests of the class share; the others have shown theirs."""
        if self.cluster and self._has_failed():
            print(self.cluster.logs(), file=sys.stderr)

    _keys = 0

    def key(self, suffix=""):
        """A key that nobody has used."""
        ClusterTest._keys += 1
        return "/%s/%d%s" % (self.id().split(".")[-1], ClusterTest._keys, suffix)

    def soon(self, request, *statuses):
        """As expect(), for a request on a key that the janitor may be working on just now (409)."""
        answer = poll("the key is free", 20 * SLOW,
                      lambda: next((a for a in [request()] if a.status != 409), None))
        return self.expect(answer, *statuses)

    def patiently(self, request, *statuses):
        """As expect(), where gigabytes were just written: a disk that stands for 10 s is away (503)."""
        answer = poll("the disk goes on", 120 * SLOW,
                      lambda: next((a for a in [request()] if a.status != 503), None))
        return self.expect(answer, *statuses)

    def expect(self, answer, *statuses):
        """The answer has one of these statuses."""
        if answer.status not in statuses:
            raise AssertionError("expected %s, got %r" % (" or ".join(map(str, statuses)), answer))
        return answer
