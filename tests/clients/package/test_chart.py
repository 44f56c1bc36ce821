"""Renders the Helm chart without a cluster, and with a fake API server that has an earlier release's objects.

tests/release/chart.py installs the chart on a real node.
"""
import http.server
import json
import os
import pathlib
import re
import tempfile
import threading
import unittest
import urllib.parse

from command_runner import run_command

CHART = pathlib.Path(__file__).resolve().parents[3] / "tools/package/chart"
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache")
HELM = CACHE / "larder-tests/helm/bin/helm"
OWN_SECRETS = "existingSecret=mine,tls.existingSecret=my-tls,serviceMonitor.existingSecret=my-metrics"

# The kinds that the chart looks up or creates, by their API group. The core group has no name.
KINDS = {"": ["Secret", "ConfigMap", "PersistentVolumeClaim", "Pod", "Service"],
         "apps": ["StatefulSet"],
         "policy": ["PodDisruptionBudget"],
         "monitoring.coreos.com": ["ServiceMonitor"]}


def resource(kind, name, **members):
    """Returns an object that belongs to the release "larder"."""
    metadata = {"name": name,
                "labels": {"app.kubernetes.io/managed-by": "Helm"},
                "annotations": {"meta.helm.sh/release-name": "larder",
                                "meta.helm.sh/release-namespace": "default"}}
    api_version = "apps/v1" if kind == "StatefulSet" else "v1"
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **members}


def stateful_set(anti_affinity):
    rules = {anti_affinity + "DuringSchedulingIgnoredDuringExecution": [{}]}
    pod = {"spec": {"affinity": {"podAntiAffinity": rules}}}
    return resource("StatefulSet", "larder", spec={"replicas": 3, "template": pod})


def record(**data):
    """Returns the ConfigMap that outlasts `helm uninstall`."""
    return resource("ConfigMap", "larder-size", data={"pods": "3", **data})


CLAIM = resource("PersistentVolumeClaim", "data-larder-0")


def documents_of(objects):
    """Returns what an API server with these objects in the namespace "default" serves, by path."""
    groups = [{"name": group, "versions": [{"groupVersion": group + "/v1", "version": "v1"}]}
              for group in KINDS if group]
    documents = {"/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"},
                 "/api": {"versions": ["v1"]},
                 "/apis": {"groups": groups}}

    for group, kinds in KINDS.items():
        api = f"/apis/{group}/v1" if group else "/api/v1"
        documents[api] = {"resources": [{"name": kind.lower() + "s", "kind": kind, "namespaced": True}
                                        for kind in kinds]}
        for kind in kinds:
            path = f"{api}/namespaces/default/{kind.lower()}s"
            items = [item for item in objects if item["kind"] == kind]
            documents[path] = {"apiVersion": "v1", "kind": kind + "List", "items": items}
            documents.update({f"{path}/{item['metadata']['name']}": item for item in items})
    return documents


class ApiHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        document = self.server.documents.get(urllib.parse.urlsplit(self.path).path)
        self.send_response(200 if document else 404)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(document or {}).encode())

    def log_message(self, *_):
        pass


@unittest.skipUnless(HELM.exists(), "needs Helm, which tools/internal/clients.sh installs with micromamba")
class ChartTest(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), ApiHandler))
        self.server.documents = {}
        threading.Thread(target=self.server.serve_forever, args=(0.05,)).start()
        self.addCleanup(self.server.shutdown)

        config = {"clusters": [{"name": "fake",
                                "cluster": {"server": f"http://127.0.0.1:{self.server.server_port}"}}],
                  "contexts": [{"name": "fake", "context": {"cluster": "fake"}}],
                  "current-context": "fake"}
        (self.home / "config").write_text(json.dumps(config))

    def helm(self, *args, exit_status=0):
        """The empty environment keeps Helm away from the user's own clusters."""
        return run_command("env", "-i", f"HOME={self.home}", f"KUBECONFIG={self.home}/config", HELM, *args,
                           exit_status=exit_status)

    def render_without_cluster(self, values, exit_status=0):
        return self.helm("template", "larder", CHART, "--set", "antiAffinity=required", "--set", values,
                         exit_status=exit_status)

    def render_with_cluster(self, objects, values="pods=3"):
        self.server.documents = documents_of(objects)
        return self.helm("template", "larder", CHART, "--set", values, "--dry-run=server",
                         "--disable-openapi-validation").stdout

    def anti_affinity_in(self, manifests):
        [choice] = re.findall(r"(\w+)DuringSchedulingIgnoredDuringExecution", manifests)
        return choice

    def test_without_a_cluster_no_secret_is_generated(self):
        for setting in ("existingSecret", "tls.existingSecret", "serviceMonitor.existingSecret"):
            with self.subTest(setting):
                values = f"serviceMonitor.enabled=true,{OWN_SECRETS},{setting}="

                refusal = self.render_without_cluster(values, exit_status=1)

                self.assertIn(f"Name your own Secret in {setting};", refusal.stderr)

    def test_without_a_cluster_the_placement_of_several_pods_must_be_chosen(self):
        refusal = self.render_without_cluster(OWN_SECRETS + ",antiAffinity=", exit_status=1)

        self.assertIn("Set antiAffinity to", refusal.stderr)
        self.render_without_cluster(OWN_SECRETS + ",antiAffinity=,pods=1")

    def test_with_own_secrets_every_rendering_is_the_same(self):
        values = f"serviceMonitor.enabled=true,{OWN_SECRETS}"

        manifests = self.render_without_cluster(values).stdout

        self.assertEqual(self.render_without_cluster(values).stdout, manifests)
        self.assertNotIn("kind: Secret", manifests)
        self.assertIn('secretName: "my-metrics"', manifests)
        self.assertIn('password: {name: "my-metrics"', manifests)
        self.assertEqual(self.anti_affinity_in(manifests), "required")

    def test_a_store_without_tls_needs_only_one_secret(self):
        self.render_without_cluster("existingSecret=mine,tls.enabled=false")

    def test_with_a_cluster_missing_secrets_are_generated_and_existing_ones_kept(self):
        existing = resource("Secret", "larder", data={"cluster-secret": "a2VwdA=="})

        manifests = self.render_with_cluster([existing], "serviceMonitor.enabled=true")

        self.assertCountEqual(re.findall(r"kind: Secret\nmetadata:\n  name: (\S+)", manifests),
                              ["larder", "larder-tls", "larder-metrics"])
        self.assertIn('cluster-secret: "a2VwdA=="', manifests)

    def test_a_new_store_requires_separate_nodes_and_an_existing_store_keeps_its_choice(self):
        # Each case has the cluster's objects, the value of antiAffinity, and the expected choice.
        cases = {
            "a new store": ([], "", "required"),
            "a new store on prepared claims": ([CLAIM], "", "required"),
            "a new store after the claims were deleted": ([record(antiAffinity="preferred")], "", "required"),
            "a trial": ([], "preferred", "preferred"),
            "an upgrade with shared nodes": ([stateful_set("preferred"), CLAIM], "", "preferred"),
            "an upgrade with separate nodes": ([stateful_set("required"), CLAIM, record()], "", "required"),
            "an upgrade that changes the choice": ([stateful_set("preferred")], "required", "required"),
            "a reinstallation": ([CLAIM, record(antiAffinity="required")], "", "required"),
            "a reinstallation after an earlier chart": ([CLAIM, record()], "", "preferred"),
        }
        for case, (objects, value, expected) in cases.items():
            with self.subTest(case):
                manifests = self.render_with_cluster(objects, f"{OWN_SECRETS},antiAffinity={value}")

                self.assertEqual(self.anti_affinity_in(manifests), expected)
                self.assertIn(f"antiAffinity: {expected}\n", manifests)

    def test_the_chart_passes_helm_lint(self):
        self.helm("lint", "--strict", CHART)
