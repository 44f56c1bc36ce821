"""A release of the Helm chart, and boto3 clients that keep a ledger of what it has acknowledged."""
import base64
import contextlib
import functools
import hashlib
import http.client
import json
import os
import random
import socket
import ssl
import sys
import tempfile
import threading
import time
from typing import NamedTuple

import boto3

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "support"))
from command_runner import ANY, run_command  # noqa: E402
from waiting import wait_for  # noqa: E402

CHART = "tools/package/chart"
BUCKET = "ledger"

# Pods take longer to start than plain processes, and most attempts run kubectl.
wait_for_cluster = functools.partial(wait_for, within=180, every=0.5)


class Response(NamedTuple):
    status: int
    body: bytes


class Store:
    """Each store has a namespace of its name, which enforces the restricted Pod Security Standard."""

    def __init__(self, name, image):
        self.name = name
        repository, tag = image.rsplit(":", 1)
        self.tag = tag
        self.values = [f"image.repository={repository}", f"image.tag={tag}", f"buckets={{{BUCKET},other}}",
                       "antiAffinity=preferred"]  # The cluster has only one node.
        self.host = f"larder.{name}.svc.cluster.local"
        self.secret_name = "larder"
        self.ca = None
        run_command("kubectl", "create", "namespace", name)
        run_command("kubectl", "label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")

    def kubectl(self, *args, **options):
        return run_command("kubectl", "-n", self.name, *args, **options)

    def get(self, *what):
        return self.kubectl("get", *what, "-o", "json").json()

    def secret(self, name):
        data = self.get("secret", name)["data"]
        return {key: base64.b64decode(text).decode() for key, text in data.items()}

    def start_upgrade(self, *values, exit_status=0):
        """Keeps the release's other values, and does not wait for the pods."""
        return run_command("helm", "-n", self.name, "upgrade", "larder", CHART, "--reuse-values",
                           "--set", ",".join(values), exit_status=exit_status)

    def deploy(self, command, *values, chart=CHART):
        """Runs `helm install` or `helm upgrade`, waits until the store serves, and returns Helm's notes.
        The values add to those of earlier calls."""
        self.values += values
        notes = run_command("helm", "-n", self.name, command, "larder", chart,
                            "--set", ",".join(self.values)).stdout
        self.await_rollout()
        wait_for_cluster("the Service leads to a pod", self.accepts_connections, within=30)
        return notes

    def accepts_connections(self):
        """kube-proxy learns of a ready pod later than kubectl does."""
        try:
            socket.create_connection((self.host, 9000), 2).close()
        except OSError:
            return False
        return True

    def uninstall(self):
        run_command("helm", "-n", self.name, "uninstall", "larder")
        wait_for_cluster("the pods and their endpoints are gone",
                         lambda: not self.get("pods,endpointslices")["items"])

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in self.get("pods")["items"]}

    def pod_ids(self):
        return {pod["metadata"]["uid"] for pod in self.pods().values()}

    def live_pod_ids(self):
        """Returns the UID of each pod by its name, except for the pods that are being deleted."""
        return {name: pod["metadata"]["uid"] for name, pod in self.pods().items()
                if "deletionTimestamp" not in pod["metadata"]}

    def take_down(self, pod):
        """The pod stays down until it is replaced, because its image does not exist."""
        self.kubectl("set", "image", "pod/" + pod, "larder=localhost/larder:missing")
        wait_for_cluster(f"{pod} is down", lambda: not is_ready(self.pods()[pod]))

    def await_rollout(self, replaced=frozenset()):
        """Waits until all pods are up to date and ready, and none of them has a UID in `replaced`."""
        def is_done():
            found = self.get("statefulset", "larder")
            status, wanted = found["status"], found["spec"]["replicas"]
            pods = self.pods().values()
            current = [pod for pod in pods if is_ready(pod) and pod["metadata"]["uid"] not in replaced and
                       pod["metadata"]["labels"]["controller-revision-hash"] == status.get("updateRevision")]
            is_observed = status.get("observedGeneration") == found["metadata"]["generation"]
            return is_observed and len(current) == wanted
        wait_for_cluster("all pods are up to date and ready", is_done, within=240)

    def larder(self, *args, pod="larder-0", exit_status=0):
        return self.kubectl("exec", pod, "--", "larder", *args, exit_status=exit_status)

    def status(self, pod="larder-0"):
        text = self.larder("status", "--json", pod=pod, exit_status=ANY).stdout
        return json.loads(text)["status"] if text else {}

    def await_redundancy(self, pods=3):
        """Waits until any one pod may fail.

        The pods share the only node, so `availability.ready` is false. This requires all of its other
        conditions: the zone must be the only obstacle that the notes name."""
        def is_redundant():
            status = self.status()
            availability = status.get("availability", {})
            machines = availability.get("machines", [])
            return (len(machines) == pods and status["ready"] and status["survives"]["volumes"] == 2 and
                    all(machine["serves"] and not machine["critical"] for machine in machines) and
                    [member["healthy"] for member in status["cluster"]["etcd"]] == [True] * 3 and
                    sum(machine["etcd"] == "up" for machine in machines) == 3 and
                    not any(master.get("sick") or master["unreachable"]
                            for master in status["cluster"]["members"]) and
                    len(availability["notes"]) == 1 + availability["disclaimers"] and
                    "replicas on the same machine" in availability["notes"][0])
        wait_for_cluster("any one pod may fail", is_redundant)

    def await_service_without_first_pod(self):
        """Waits until larder-1 and larder-2 have a leader, and are ready."""
        def both_serve():
            if sum(map(is_ready, self.pods().values())) != 2:
                return False
            return all(self.native_request("GET", "/admin/ready?serving", pod=pod).status == 200
                       for pod in ("larder-1", "larder-2"))
        wait_for_cluster("two pods serve", both_serve)

    def revision(self):
        return run_command("helm", "-n", self.name, "status", "larder", "-o", "json").json()["version"]

    def roll_back(self, revision, *options, exit_status=0):
        return run_command("helm", "-n", self.name, "rollback", "larder", str(revision), "--timeout=60s",
                           *options, exit_status=exit_status)

    def try_to_evict(self, pod):
        """Returns whether the disruption budget has allowed the eviction."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        done = self.kubectl("create", "--raw", f"/api/v1/namespaces/{self.name}/pods/{pod}/eviction",
                            "-f", "-", data=json.dumps(eviction), exit_status=(0, 1))
        is_evicted = done.exit_status == 0
        assert is_evicted or "disruption budget" in done.stderr, done.stderr
        return is_evicted

    def leader(self):
        return next(pod for pod in self.pods() if self.status(pod)["cluster"]["role"] == "writer")

    def volume_of(self, pod):
        return "/var/lib/volumes/" + self.get("pvc", "data-" + pod)["spec"]["volumeName"]

    def trust_generated_ca(self):
        self.ca = tempfile.NamedTemporaryFile("w")
        self.ca.write(self.get("configmap", "larder-ca")["data"]["ca.crt"])
        self.ca.flush()

    def root_key(self):
        secret = self.secret(self.secret_name)
        return secret["root-user"], secret["root-password"]

    def s3(self):
        """The client has boto3's default retries and timeouts."""
        user, password = self.root_key()
        scheme = "https" if self.ca else "http"
        return boto3.session.Session().client(
            "s3", endpoint_url=f"{scheme}://{self.host}:9000", region_name="us-east-1",
            aws_access_key_id=user, aws_secret_access_key=password, verify=self.ca and self.ca.name)

    def native_request(self, method, path, *, access_key=None, body=None, pod=None, port=3000):
        """Sends a request to one pod, or otherwise to the Service. It follows no redirect."""
        host = f"{pod}.larder-pods.{self.name}.svc.cluster.local" if pod else self.host
        context = ssl.create_default_context(cafile=self.ca.name)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        connection = http.client.HTTPSConnection(host, port, context=context, timeout=60)
        headers = {}
        if access_key:
            headers["Authorization"] = "Basic " + base64.b64encode(":".join(access_key).encode()).decode()
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return Response(response.status, response.read())
        finally:
            connection.close()

    def readiness_text(self, pod):
        """Returns the text of the readiness probe, in a store without TLS."""
        connection = http.client.HTTPConnection(f"{pod}.larder-pods.{self.name}.svc.cluster.local", 3000, 2)
        try:
            connection.request("GET", "/admin/ready?serving")
            return connection.getresponse().read().decode()
        except OSError as error:
            return str(error)
        finally:
            connection.close()

    def describe(self):
        text = self.kubectl("get", "pods", "-o", "wide", exit_status=ANY).stdout
        for pod in self.pods():
            logs = self.kubectl("logs", "--tail=40", pod, exit_status=ANY)
            status = self.larder("status", pod=pod, exit_status=ANY)
            text += f"--- {pod}\n{logs.stdout}{logs.stderr}{status.stdout}{status.stderr}"
        warnings = self.kubectl("events", "--types=Warning", exit_status=ANY).stdout
        return text + "\n".join(warnings.splitlines()[-8:])


def is_ready(pod):
    return "deletionTimestamp" not in pod["metadata"] and any(
        condition["type"] == "Ready" and condition["status"] == "True"
        for condition in pod["status"].get("conditions", []))


def digest(data):
    return hashlib.sha256(data).digest()


class Ledger:
    """Records which objects the store has acknowledged to two S3 clients, and which it has deleted."""

    def __init__(self, store):
        self.store = store
        self.objects = [{}, {}]  # For each client, the digest of every acknowledged object.
        self.deleted = set()

    @contextlib.contextmanager
    def running_clients(self):
        """In each round, a client writes an object, reads one, and sometimes deletes it. One client keeps its
        connection, and the other makes a new one for each round, so that it meets every pod. Half of the
        objects are encrypted with the store's key."""
        self.errors = []
        self.rounds = 0
        self.slowest = 0.0
        self.ending = threading.Event()
        threads = [threading.Thread(target=self._work, args=(i, self.store.s3())) for i in range(2)]
        for thread in threads:
            thread.start()
        try:
            wait_for_cluster("the clients have begun", lambda: self.rounds >= 10 or self.errors)
            yield
        finally:
            self.ending.set()
            for thread in threads:
                thread.join()

    def _work(self, number, s3):
        objects = self.objects[number]
        while not self.ending.wait(0.15):
            began = time.monotonic()
            try:
                key, data = os.urandom(8).hex(), os.urandom(random.choice([10, 5000, 200000]))
                encryption = random.choice([{}, {"ServerSideEncryption": "AES256"}])
                response = s3.put_object(Bucket=BUCKET, Key=key, Body=data, **encryption)
                assert encryption.items() <= response.items(), response
                objects[key] = digest(data)
                key = random.choice(list(objects))
                assert digest(s3.get_object(Bucket=BUCKET, Key=key)["Body"].read()) == objects[key], key
                if random.random() < 0.2:
                    del objects[key]
                    s3.delete_object(Bucket=BUCKET, Key=key)
                    self.deleted.add(key)
            except Exception as error:
                self.errors.append(f"{time.strftime('%T')} {error!r}")
            self.rounds += 1
            self.slowest = max(self.slowest, time.monotonic() - began)
            if number:
                s3.close()

    def expect_no_errors(self):
        assert not self.errors, f"{len(self.errors)} of {self.rounds} rounds failed: {self.errors[:5]}"
        return f"{self.rounds} rounds, the slowest in {self.slowest:.1f} s"

    def expect_nothing_lost(self):
        s3, objects = self.store.s3(), {**self.objects[0], **self.objects[1]}
        pages = s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET)
        listed = {entry["Key"] for page in pages for entry in page.get("Contents", [])}
        assert objects and not objects.keys() - listed, f"missing: {objects.keys() - listed}"
        assert not listed & self.deleted, f"deleted, but listed: {listed & self.deleted}"
        for key, expected in objects.items():
            assert digest(s3.get_object(Bucket=BUCKET, Key=key)["Body"].read()) == expected, key
        return f"{len(objects)} objects"
