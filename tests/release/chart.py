"""Checks the Helm chart on the one-node Kubernetes cluster that chart.sh has started.

The checks of the templates come first, and install nothing. Every other check belongs to one of the STORES,
which are listed at the end. A store's checks build on each other, so the first failure ends them. They get:

store   a Helm release called "larder", whose pods are larder-0, larder-1 and so on
ledger  two S3 clients, and a record of every object that the store has acknowledged to them in any check

A check may return a remark, which is printed with its result.
"""
import json
import os
import sys
import tarfile
import tempfile
import time
import traceback

import boto3
from botocore.exceptions import ClientError

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "support"))
from chart_stores import BUCKET, CHART, Ledger, Store, is_ready, wait_for_cluster  # noqa: E402
from command_runner import ANY, run_command  # noqa: E402

MIB = 1 << 20
VOLUME_SERVER_PORT = 3001
EARLIER_CHART_COMMIT = "bcd1197c"
# The cluster has no Prometheus operator, and accepts a ServiceMonitor only with this definition.
SERVICE_MONITOR_DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "servicemonitors.monitoring.coreos.com"},
    "spec": {
        "group": "monitoring.coreos.com",
        "scope": "Namespaced",
        "names": {"kind": "ServiceMonitor", "plural": "servicemonitors"},
        "versions": [{
            "name": "v1",
            "served": True,
            "storage": True,
            "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
        }],
    },
}


def expect_client_error(code, call, *args, **parameters):
    try:
        call(*args, **parameters)
    except ClientError as error:
        assert error.response["Error"]["Code"] == code, error
    else:
        raise AssertionError(f"the request succeeded, but should have failed with {code}")


def line_with(text, notes):
    return next(line for line in notes.splitlines() if text in line)


# --- The templates ---

# Without a cluster, the chart renders only if it need not generate a Secret.
EXISTING_SECRETS = "existingSecret=a,tls.existingSecret=b,serviceMonitor.existingSecret=c"
WITHOUT_CLUSTER = EXISTING_SECRETS + ",antiAffinity=required"
MANY_FEATURES = ",".join([
    "pods=5",
    "ingress.enabled=true,ingress.host=s3.example,ingress.tlsSecret=public,ingress.className=nginx",
    "serviceMonitor.enabled=true,serviceMonitor.labels.release=main",
    "rolloutPolicy=true",
    "antiAffinity=required",
    "names={10.0.0.1,store.example}",
    "storage.class=fast",
    "nodeSelector.a=b",
    "tolerations[0].operator=Exists",
    "image.pullSecrets[0].name=registry,image.tag=1",
    "extraEnv[0].name=TZ,extraEnv[0].value=UTC",
    "consoleService.type=NodePort",
    "extraVolumes[0].name=more,extraVolumes[0].configMap.name=options",
    "extraVolumeMounts[0].name=more,extraVolumeMounts[0].mountPath=/run/options",
    "service.type=NodePort,service.annotations.a=b",
    "priorityClassName=high",
    "extraArgs={--replicas,2}",
    "oidc.issuer=https://id.example,oidc.clientId=a,oidc.existingSecret=a,oidc.ca.secret=b",
])
OIDC_ISSUER = "oidc.issuer=https://id.example/a"
OIDC_DETAILS = ",".join([
    "oidc.clientId=console",
    "oidc.existingSecret=client",
    "oidc.audiences={a,b}",
    "oidc.claim=realm.roles",
    "oidc.policies={*}",
    "oidc.subjects={system:a=read,b%3Dc=write}",
    "oidc.admin=Store admins",
    "oidc.scopes={email,roles}",
    "oidc.ca.configMap=roots,oidc.ca.key=root.pem",
])


def helm_template(values, *options, exit_status=0):
    return run_command("helm", "template", "shop", CHART, "--set", WITHOUT_CLUSTER, "--set", values,
                       *options, exit_status=exit_status)


def render(values, *options):
    return helm_template(values, *options).stdout


def expect_refusal(values, *, message):
    refusal = helm_template(values, exit_status=1).stderr
    assert message in refusal, (values, refusal)


def lint_and_dry_run(values):
    """Returns kubectl's list of the resources that the API server would create."""
    run_command("helm", "lint", "--strict", CHART, "--set", values)
    manifests = run_command("helm", "template", "shop", CHART, "--set", values, "--dry-run=server",
                            "--no-hooks").stdout
    return run_command("kubectl", "create", "--dry-run=server", "-f", "-", data=manifests).stdout


def oidc_options_and_mounts(values):
    """Returns the value of each of larder's --oidc- options, and the volume at each mount path."""
    manifest = render(values, "--show-only", "templates/statefulset.yaml")
    created = run_command("kubectl", "create", "--dry-run=server", "-o", "json", "-f", "-", data=manifest)
    pod = created.json()["spec"]["template"]["spec"]
    [container] = pod["containers"]

    options = dict(arg.split("=", 1) for arg in container["args"] if arg.startswith("--oidc-"))
    volumes = {volume["name"]: volume for volume in pod["volumes"]}
    mounts = {mount["mountPath"]: volumes.get(mount["name"]) for mount in container["volumeMounts"]}
    return options, mounts


def expect_mounted_file(mounts, path, *, kind, name, key):
    """The file at `path` must be the entry `key` of the Secret or ConfigMap called `name`."""
    folder, file = os.path.split(path)
    source = mounts[folder][kind]
    assert name in source.values(), source
    assert source["items"] == [{"key": key, "path": file}], source


def kubernetes_accepts_the_manifests():
    lint_and_dry_run("pods=3")
    lint_and_dry_run("pods=1,tls.enabled=false")
    lint_and_dry_run(EXISTING_SECRETS)

    accepted = lint_and_dry_run(MANY_FEATURES)
    for resource in ("ingress", "servicemonitor", "poddisruptionbudget", "service/shop-larder-console",
                     "validatingadmissionpolicybinding"):
        assert resource in accepted, accepted


def the_manifests_have_only_what_the_values_ask_for():
    rendered = render(MANY_FEATURES)
    for extra in ("name: TZ", "name: options", "mountPath: /run/options"):
        assert extra in rendered, rendered
    assert "--erasure" not in rendered

    assert "kind: Secret" not in rendered
    # kubectl would apply the rollback hook as an ordinary pod.
    assert "helm.sh/hook" not in render("pods=3")
    assert "ValidatingAdmissionPolicy" not in render("pods=3")


def the_erasure_value_becomes_an_option():
    # YAML reads an unquoted `off` as false.
    for value, option in {"2+1": "2+1", "off": "off", "false": "off"}.items():
        rendered = render("erasure=" + value)
        assert f"- --erasure={option}\n" in rendered, rendered
        # Whatever the code, etcd needs two of the three pods.
        assert "minAvailable: 2\n" in rendered, rendered


def invalid_values_are_refused():
    expect_refusal("erasure=2+3", message="erasure")
    expect_refusal("erasure=4", message="erasure")
    expect_refusal("erasure=true", message="erasure")
    expect_refusal("pods=2", message="pods cannot be 2")
    expect_refusal("replicas=5", message="replicas")
    expect_refusal("ingress.enabled=true", message="ingress.host")
    expect_refusal("serviceMonitor.enabled=true,tls.enabled=false", message="needs tls.enabled")


def oidc_values_have_no_effect_without_an_issuer():
    without_oidc = render("oidc=null")
    assert "StatefulSet" in without_oidc, without_oidc
    assert "oidc" not in without_oidc, without_oidc

    assert render(OIDC_DETAILS) == without_oidc


def oidc_values_become_options_and_files():
    options, mounts = oidc_options_and_mounts(f"{OIDC_ISSUER},{OIDC_DETAILS}")

    secret_file = options.pop("--oidc-client-secret-file")
    expect_mounted_file(mounts, secret_file, kind="secret", name="client", key="client-secret")
    ca_file = options.pop("--oidc-ca")
    expect_mounted_file(mounts, ca_file, kind="configMap", name="roots", key="root.pem")
    assert options == {
        "--oidc-issuer": "https://id.example/a",
        "--oidc-client-id": "console",
        "--oidc-audience": "a,b",
        "--oidc-claim": "realm.roles",
        "--oidc-policies": "*",
        "--oidc-subject": "system:a=read,b%3Dc=write",
        "--oidc-admin": "Store admins",
        "--oidc-scopes": "email,roles",
    }, options


def an_issuer_and_an_audience_need_no_files():
    options, mounts = oidc_options_and_mounts(OIDC_ISSUER + ",oidc.audiences={a},oidc.ca=null")

    assert list(options) == ["--oidc-audience", "--oidc-issuer"], options
    assert "oidc" not in str(mounts), mounts


def an_extra_issuer_can_use_the_ca_of_the_cluster():
    extra_issuer = "https://k8s.example audience=a ca=/run/secrets/cluster-ca/ca.crt"
    options, mounts = oidc_options_and_mounts(",".join([
        OIDC_ISSUER,
        "oidc.parties={a,b}",
        "oidc.rolePolicies={readonly}",
        "oidc.extraIssuers={" + extra_issuer + "}",
        "oidc.redirectUri=https://c.example/cb",
        "oidc.otherAddress=true",
    ]))

    assert options == {
        "--oidc-issuer": "https://id.example/a",
        "--oidc-party": "a,b",
        "--oidc-role-policies": "readonly",
        "--oidc-extra-issuer": extra_issuer,
        "--oidc-redirect-uri": "https://c.example/cb",
        "--oidc-other-address": "true",
    }, options
    assert mounts["/run/secrets/cluster-ca"]["configMap"]["name"] == "kube-root-ca.crt", mounts


def invalid_oidc_values_are_refused():
    # There is no audience.
    expect_refusal(OIDC_ISSUER + ",oidc.claim=roles", message="oidc.clientId")
    # The CA is in both a ConfigMap and a Secret.
    expect_refusal(f"{OIDC_ISSUER},{OIDC_DETAILS},oidc.ca.secret=roots", message="only one")
    # The issuer does not use HTTPS.
    expect_refusal("oidc.issuer=http://id.example,oidc.clientId=a", message="issuer")
    # The subject is granted nothing.
    expect_refusal(OIDC_ISSUER + ",oidc.clientId=a,oidc.subjects={nobody}", message="subjects")
    # The client's secret belongs in oidc.existingSecret.
    expect_refusal(OIDC_ISSUER + ",oidc.clientId=a,oidc.clientSecret=b", message="clientSecret")


# --- Three pods ---

def three_pods_form_a_store(store, _ledger):
    notes = store.deploy("install", "rolloutPolicy=true")
    store.trust_generated_ca()

    # Store has listed these two buckets in the chart's values.
    buckets = store.s3().list_buckets()["Buckets"]
    assert [bucket["Name"] for bucket in buckets] == [BUCKET, "other"]

    # A pod may fail, but no zone may: a pod's zone is its node, and there is only one node.
    store.await_redundancy()
    assert store.status()["survives"]["zones"] == 0
    assert len(store.pods()) == 3
    assert store.get("statefulset", "larder")["spec"]["minReadySeconds"] <= 10
    wait_for_cluster("one pod may be evicted",
                     lambda: store.get("pdb", "larder")["status"]["disruptionsAllowed"] == 1)

    # A new access key is printed with the address of the Service.
    new_key = store.larder("key", "add", "app", "--bucket", BUCKET).stdout
    assert f"https://{store.host}:9000" in new_key

    # The command in the chart's notes prints the root access key and its secret key.
    printed = run_command("sh", "-c", line_with("root-password", notes)).stdout
    assert tuple(printed.split()) == store.root_key()


def every_pod_serves_the_native_api(store, _ledger):
    root = store.root_key()
    for pod in store.pods():
        written = store.native_request("PUT", "/other/native", access_key=root, body=b"value", pod=pod)
        assert written.status == 201, pod

        read = store.native_request("GET", "/other/native", access_key=root)
        assert read.status == 200, read
        assert read.body == b"value", read

        deleted = store.native_request("DELETE", "/other/native", access_key=root, pod=pod)
        assert deleted.status == 204, pod


def a_rolling_restart_fails_no_request(store, ledger):
    old_ids = store.pod_ids()

    with ledger.running_clients():
        store.kubectl("rollout", "restart", "statefulset/larder")
        store.await_rollout(replaced=old_ids)

    return ledger.expect_no_errors()


def an_upgrade_keeps_the_secrets_and_fails_no_request(store, ledger):
    old_ids = store.pod_ids()
    old_secret = store.secret("larder")
    old_tls_secret = store.secret("larder-tls")

    with ledger.running_clients():
        store.deploy("upgrade", "serviceMonitor.enabled=true", "buckets={" + BUCKET + ",added}")

    assert old_ids.isdisjoint(store.pod_ids())
    assert store.secret("larder") == old_secret
    assert store.secret("larder-tls") == old_tls_secret
    store.s3().head_bucket(Bucket="added")
    return ledger.expect_no_errors()


def prometheus_can_read_only_the_metrics(store, _ledger):
    """The previous check has enabled the ServiceMonitor, so the notes say how to add its access key."""
    notes = run_command("helm", "-n", store.name, "get", "notes", "larder").stdout
    run_command("sh", "-c", line_with("key add prometheus", notes))
    secret = store.secret("larder-metrics")
    prometheus = (secret["user"], secret["password"])

    for pod in store.pods():
        with_key = store.native_request("GET", "/admin/metrics", access_key=prometheus, pod=pod)
        assert with_key.status == 200, pod
        # The volume server needs no access key for its metrics.
        without_key = store.native_request("GET", "/admin/metrics", pod=pod, port=VOLUME_SERVER_PORT)
        assert without_key.status == 200, pod

    listing = store.native_request("GET", f"/{BUCKET}/?list", access_key=prometheus)
    assert listing.status == 403


def deleting_the_leader_fails_no_request(store, ledger):
    leader = store.leader()
    old_id = store.pods()[leader]["metadata"]["uid"]

    with ledger.running_clients():
        store.kubectl("delete", "pod", leader)
        store.await_rollout(replaced={old_id})

    return ledger.expect_no_errors()


def replacing_every_volume_loses_nothing(store, ledger):
    """Only the disruption budget sets the pace. In the end, no pod has its first volume."""
    old_ids = store.pod_ids()
    old_volumes = {pod: store.volume_of(pod) for pod in sorted(store.pods())}

    with ledger.running_clients():
        for pod in old_volumes:
            store.kubectl("delete", "pvc/data-" + pod, "--wait=false")  # It lasts as long as its pod.
            wait_for_cluster(f"{pod} is evicted", lambda: store.try_to_evict(pod))
        store.await_rollout(replaced=old_ids)
        for pod, old_volume in old_volumes.items():
            assert store.volume_of(pod) != old_volume, pod
        store.await_redundancy()

    rounds = ledger.expect_no_errors()
    objects = ledger.expect_nothing_lost()
    return f"{rounds}, {objects}"


def await_budget(store, *, pods, evictions):
    def is_current():
        status = store.get("pdb", "larder")["status"]
        return status["expectedPods"] == pods and status["disruptionsAllowed"] == evictions
    wait_for_cluster(f"the budget allows {evictions} of {pods} pods to be evicted", is_current)


def the_budget_holds_after_kubectl_scale(store, ledger):
    """The budget allows no second missing pod, whatever size the StatefulSet has."""
    # A pod that `kubectl scale` has removed counts as missing.
    store.kubectl("scale", "statefulset/larder", "--replicas=2")
    await_budget(store, pods=2, evictions=0)
    wait_for_cluster("both pods are ready", lambda: all(map(is_ready, store.pods().values())))
    assert not store.try_to_evict("larder-0")
    assert not store.try_to_evict("larder-1")

    # A fourth pod is not among the --machines that Helm has configured, so it allows no further eviction.
    store.kubectl("scale", "statefulset/larder", "--replicas=4")
    wait_for_cluster("the fourth pod refuses to start",
                     lambda: "--machines" in store.kubectl("logs", "larder-3", exit_status=ANY).stdout)
    await_budget(store, pods=4, evictions=1)

    # The store is intact at its proper size.
    store.kubectl("scale", "statefulset/larder", "--replicas=3")
    store.kubectl("delete", "pvc/data-larder-3")
    await_budget(store, pods=3, evictions=1)
    store.await_redundancy()
    return ledger.expect_nothing_lost()


def deleting_all_pods_loses_nothing(store, ledger):
    old_ids = store.pod_ids()

    with ledger.running_clients():
        # kubectl can miss a quick deletion, and then waits for the new pod of the same name to go.
        store.kubectl("delete", "pods", "--all", "--grace-period=1", "--wait=false")
        store.await_rollout(replaced=old_ids)

    store.await_redundancy()
    store.larder("verify")
    return ledger.expect_nothing_lost()


def filler_upload_is_refused(s3):
    """Uploads another object, and returns whether the store has refused it for lack of space."""
    try:
        s3.put_object(Bucket="other", Key="filler-" + os.urandom(8).hex(), Body=os.urandom(16 * MIB))
    except ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 507, error
        return True
    return False


def a_full_store_stays_in_service(store, ledger):
    def readiness():
        """Returns the pods' responses. Each master checks the volumes itself, so they can briefly differ."""
        return {store.native_request("GET", "/admin/ready", pod=pod).status for pod in store.pods()}

    # Leave about 100 MiB above the reserve of 5% on each disk, and fill that space with objects.
    s3 = store.s3()
    for pod in store.pods():
        disk = os.statvfs(store.volume_of(pod))
        reserved_blocks = disk.f_blocks // 20
        ballast_size = (disk.f_bavail - reserved_blocks) * disk.f_frsize - 100 * MIB
        run_command("fallocate", "-l", ballast_size, store.volume_of(pod) + "/ballast")
    wait_for_cluster("an upload is refused", lambda: filler_upload_is_refused(s3))

    # The last upload did not fit, but a smaller one would.
    for pod in store.pods():
        run_command("fallocate", "-l", "32M", store.volume_of(pod) + "/more-ballast")
    wait_for_cluster("the store is full", lambda: readiness() == {503})

    # A pod can restart on its full disk. All pods pass the readiness probe, and serve reads.
    old_id = store.pods()["larder-1"]["metadata"]["uid"]
    store.kubectl("delete", "pod", "larder-1")
    store.await_rollout(replaced={old_id})
    for pod in store.pods():
        assert store.native_request("GET", "/admin/ready?serving", pod=pod).status == 200, pod
    objects = ledger.expect_nothing_lost()
    assert all(map(is_ready, store.pods().values()))

    # Deletes still work, and free enough space for writes.
    for filler in s3.list_objects_v2(Bucket="other", Prefix="filler-")["Contents"]:
        s3.delete_object(Bucket="other", Key=filler["Key"])
    wait_for_cluster("the store accepts writes again", lambda: readiness() == {200})
    s3.put_object(Bucket="other", Key="again", Body=b"value")
    return objects


# --- Rollouts while a pod is down ---
# A rollout replaces larder-2 first, and larder-0 last. With rolloutPolicy=true, an admission policy keeps it
# from deleting a running pod while the disruption budget allows no eviction.

def the_earlier_chart_installs(store, _ledger):
    with tempfile.TemporaryDirectory() as folder:
        run_command("git", "archive", "-o", folder + "/chart.tar", EARLIER_CHART_COMMIT, CHART)
        run_command("tar", "-C", folder, "-xf", folder + "/chart.tar")
        store.deploy("install", chart=f"{folder}/{CHART}")
    store.trust_generated_ca()
    store.await_redundancy()


def an_upgrade_is_refused_while_a_pod_is_down(store, _ledger):
    store.take_down("larder-0")
    old_ids = store.live_pod_ids()

    # A new annotation would restart the pods. A policy that this upgrade adds would come too late.
    for policy in ("rolloutPolicy=false", "rolloutPolicy=true"):
        refusal = store.start_upgrade("podAnnotations.step=refused", policy, exit_status=1).stderr
        assert "while larder-0 is not ready" in refusal, refusal
    assert store.live_pod_ids() == old_ids

    # Once the pod is back, the upgrade gives every pod the settings of today's chart.
    store.kubectl("delete", "pod", "larder-0")
    store.await_rollout(replaced={old_ids["larder-0"]})
    store.start_upgrade("pods=3")
    store.await_rollout(replaced=set(old_ids.values()))
    store.await_redundancy()


def a_forced_upgrade_forces_no_later_one(store, _ledger):
    store.take_down("larder-0")
    old_ids = store.live_pod_ids()

    refusal = store.start_upgrade("podAnnotations.step=refused", exit_status=1).stderr
    force = f"forceRevision={store.revision() + 1}"
    assert force in refusal, refusal
    store.start_upgrade(force)  # This changes no pod.
    refusal = store.start_upgrade("pods=3", exit_status=1).stderr
    assert "while larder-0 is not ready" in refusal, refusal
    assert store.live_pod_ids() == old_ids

    # Bring the pod back for the next check.
    store.kubectl("delete", "pod", "larder-0")
    store.await_rollout(replaced={old_ids["larder-0"]})


def an_upgrade_can_undo_a_bad_image(store, _ledger):
    old_ids = store.live_pod_ids()
    store.start_upgrade("image.tag=missing")
    wait_for_cluster("larder-2 is replaced",
                     lambda: store.live_pod_ids().get("larder-2") not in (None, old_ids["larder-2"]))

    store.start_upgrade("image.tag=" + store.tag)
    store.await_rollout()

    # The bad image has never reached the other pods.
    assert store.live_pod_ids()["larder-0"] == old_ids["larder-0"]
    assert store.live_pod_ids()["larder-1"] == old_ids["larder-1"]


def expect_rollout_to_spare(store, pod, old_ids):
    """Watches for 15 s, which is well over the minReadySeconds within which a rollout would replace `pod`."""
    for _ in range(15):
        assert store.live_pod_ids().get(pod) == old_ids[pod], f"{pod} is being replaced"
        time.sleep(1)


def a_rollout_waits_while_a_pod_is_down(store, ledger):
    store.start_upgrade("rolloutPolicy=true")
    store.await_redundancy()
    store.take_down("larder-0")
    store.await_service_without_first_pod()
    old_ids = store.live_pod_ids()

    with ledger.running_clients():
        # A restart waits, and says so.
        store.kubectl("rollout", "restart", "statefulset/larder")
        expect_rollout_to_spare(store, "larder-2", old_ids)
        assert "The rollout is waiting" in store.kubectl("describe", "statefulset/larder").stdout

        # With the policy in place, Helm accepts an upgrade, whose rollout waits too.
        store.start_upgrade("podAnnotations.step=fix")
        expect_rollout_to_spare(store, "larder-2", old_ids)

        # Deleting the failed pod gives it the new settings, and lets the rollout continue.
        store.kubectl("delete", "pod", "larder-0")
        wait_for_cluster("larder-0 is created again", lambda: "larder-0" in store.live_pod_ids())
        assert store.pods()["larder-0"]["metadata"]["annotations"]["step"] == "fix"
        store.await_rollout(replaced=set(old_ids.values()))

    return ledger.expect_no_errors()


def a_rollout_pauses_when_a_pod_fails(store, ledger):
    store.start_upgrade("rolloutPolicy=true")
    old_ids = store.live_pod_ids()
    store.kubectl("rollout", "restart", "statefulset/larder")
    wait_for_cluster("larder-2 is stopping",
                     lambda: store.live_pod_ids().get("larder-2") != old_ids["larder-2"])

    # larder-1 is next, but the store needs it while larder-0 is down.
    store.take_down("larder-0")
    store.await_service_without_first_pod()
    expect_rollout_to_spare(store, "larder-1", old_ids)

    # The rollout continues when larder-0 is back.
    with ledger.running_clients():
        store.kubectl("delete", "pod", "larder-0")
        store.await_rollout(replaced=set(old_ids.values()))

    rounds = ledger.expect_no_errors()
    objects = ledger.expect_nothing_lost()
    return f"{rounds}, {objects}"


def the_policy_lets_an_upgrade_undo_a_bad_image(store, ledger):
    store.start_upgrade("rolloutPolicy=true")
    an_upgrade_can_undo_a_bad_image(store, ledger)


def roll_out_readiness_port(store, port):
    """Changes the port of the readiness probe, and waits until larder-2 has started with that port."""
    def has_started_with_the_port():
        pod = store.pods().get("larder-2")
        if not pod or pod["spec"]["containers"][0]["readinessProbe"]["httpGet"]["port"] != port:
            return False
        return any(container.get("started") for container in pod["status"].get("containerStatuses", []))

    path = "/spec/template/spec/containers/0/readinessProbe/httpGet/port"
    patch = [{"op": "replace", "path": path, "value": port}]
    store.kubectl("patch", "statefulset/larder", "--type=json", "-p", json.dumps(patch))
    wait_for_cluster("larder-2 is running with that port", has_started_with_the_port)


def the_policy_lets_a_rollout_replace_a_pod_that_was_never_ready(store, _ledger):
    old_ids = store.live_pod_ids()
    store.start_upgrade("rolloutPolicy=true")

    roll_out_readiness_port(store, 1)  # Nothing listens there, so larder-2 runs without becoming ready.
    roll_out_readiness_port(store, "api")

    store.await_rollout(replaced={old_ids["larder-2"]})


def scale_to_zero_while_a_pod_is_down(store):
    store.take_down("larder-0")
    store.kubectl("scale", "statefulset/larder", "--replicas=0")


def start_again_when_all_pods_are_gone(store):
    wait_for_cluster("all pods are gone", lambda: not store.pods())
    store.kubectl("scale", "statefulset/larder", "--replicas=3")
    store.await_rollout()


def an_operator_can_stop_the_store(store, _ledger):
    # The policy restricts only the StatefulSet's controller, so an operator can delete the pods.
    store.start_upgrade("rolloutPolicy=true")
    scale_to_zero_while_a_pod_is_down(store)
    store.kubectl("delete", "pods", "--all")
    start_again_when_all_pods_are_gone(store)

    # The policy remains in the cluster when it is turned off, but has no effect.
    store.start_upgrade("rolloutPolicy=false")
    scale_to_zero_while_a_pod_is_down(store)
    start_again_when_all_pods_are_gone(store)


def client_of_pod(store, service, pod, **credentials):
    url = f"https://{pod}.larder-pods.{store.name}.svc.cluster.local:9000"
    return boto3.client(service, "us-east-1", endpoint_url=url, verify=store.ca.name, **credentials)


def exchange_token(store, *, pod, account, audience):
    """Returns the temporary access key that `pod` issues for a new token of the service account."""
    token = store.kubectl("create", "token", account, "--audience", audience).stdout
    sts = client_of_pod(store, "sts", pod, aws_access_key_id="unused", aws_secret_access_key="unused")
    response = sts.assume_role_with_web_identity(
        WebIdentityToken=token, RoleArn="arn:aws:iam::000000000000:role/larder", RoleSessionName="check")
    return response["Credentials"]


def a_service_account_gets_an_access_key(store, _ledger):
    """The issuer is the cluster itself. The release has the earlier chart's values, which lack `oidc`."""
    # larder fetches the issuer's public keys without credentials.
    run_command("kubectl", "create", "clusterrolebinding", "issuer-discovery",
                "--clusterrole=system:service-account-issuer-discovery", "--group=system:unauthenticated")
    store.kubectl("create", "serviceaccount", "app")
    issuer = run_command("kubectl", "get", "--raw", "/.well-known/openid-configuration").json()["issuer"]
    store.await_redundancy()
    store.await_rollout()
    store.s3().put_object(Bucket="other", Key="shared", Body=b"value")

    # The upgrade lets the account "app" read.
    old_ids = store.pod_ids()
    store.start_upgrade("oidc.issuer=" + issuer,
                        "oidc.ca.configMap=kube-root-ca.crt",
                        "oidc.audiences={larder}",
                        "oidc.subjects={system:serviceaccount:" + store.name + ":app=readonly}")
    store.await_rollout(replaced=old_ids)

    # Each pod issues an access key that the next pod accepts.
    pods = sorted(store.pods())
    next_pods = pods[1:] + pods[:1]
    for issuing_pod, serving_pod in zip(pods, next_pods):
        issued = exchange_token(store, pod=issuing_pod, account="app", audience="larder")
        s3 = client_of_pod(store, "s3", serving_pod,
                           aws_access_key_id=issued["AccessKeyId"],
                           aws_secret_access_key=issued["SecretAccessKey"],
                           aws_session_token=issued["SessionToken"])
        assert s3.get_object(Bucket="other", Key="shared")["Body"].read() == b"value"

    # The access key cannot delete. Another account gets no access key, and nor does another audience.
    expect_client_error("AccessDenied", s3.delete_object, Bucket="other", Key="shared")
    expect_client_error("AccessDenied",
                        exchange_token, store, pod="larder-0", account="default", audience="larder")
    expect_client_error("InvalidIdentityToken",
                        exchange_token, store, pod="larder-0", account="app", audience="another")


# --- One pod, which grows to three and five ---

def one_pod_uses_an_existing_secret(store, ledger):
    store.secret_name = "mine"  # The S3 clients take the root access key from this Secret.
    store.kubectl("create", "secret", "generic", "mine",
                  "--from-literal=root-user=owner",
                  "--from-literal=root-password=only-for-this-test",
                  "--from-literal=cluster-secret=" + os.urandom(32).hex())

    store.deploy("install", "pods=1", "existingSecret=mine", "tls.enabled=false")

    store.kubectl("get", "secret", "larder", exit_status=1)  # The chart has generated no Secret.
    with ledger.running_clients():
        store.larder("status")
    return ledger.expect_no_errors()


def reinstalling_loses_nothing(store, ledger):
    store.uninstall()
    store.deploy("install")  # deploy() repeats the values of its earlier calls.
    return ledger.expect_nothing_lost()


def growing_to_three_pods_loses_nothing(store, ledger):
    store.deploy("upgrade", "pods=3")
    store.await_redundancy()
    return ledger.expect_nothing_lost()


def a_rollback_to_fewer_pods_loses_nothing(store, ledger):
    if len(store.pods()) < 3:  # The command line has left out the previous check.
        growing_to_three_pods_loses_nothing(store, ledger)
    three_pod_revision = store.revision()
    store.deploy("upgrade", "pods=5")
    store.await_redundancy(pods=5)
    five_pod_revision = store.revision()
    old_ids = store.pod_ids()

    # The chart's hook refuses the rollback. It advises a rollback to the deployed revision, which works.
    with ledger.running_clients():
        refusal = store.roll_back(three_pod_revision, exit_status=1).stderr
        assert "rollback-must-keep-all-pods" in refusal, refusal
        assert "The store has 5 pods" in store.kubectl("logs", "larder-rollback-must-keep-all-pods").stdout
        store.roll_back(five_pod_revision)
        wait_for_cluster("the objects are spread over all pods", lambda: ledger.rounds >= 150)
    assert old_ids <= store.pod_ids()
    ledger.expect_no_errors()

    # A revision of an earlier chart has no hook. The readiness probe and the budget then protect the rest.
    store.roll_back(three_pod_revision, "--no-hooks")
    wait_for_cluster("the rollout stops", lambda: "would be lost" in store.readiness_text("larder-2"))
    assert not store.try_to_evict("larder-0")
    assert not store.try_to_evict("larder-1")

    store.deploy("upgrade")  # deploy() repeats pods=5.
    return ledger.expect_nothing_lost()


def shrinking_needs_confirmation(store, _ledger):
    # An upgrade to fewer pods needs shrinkTo.
    upgrade = ["helm", "-n", store.name, "upgrade", "larder", CHART, "--reuse-values", "--dry-run=server"]
    refusal = run_command(*upgrade, "--set", "pods=1", exit_status=1).stderr
    assert "shrinkTo=1" in refusal, refusal
    run_command(*upgrade, "--set", "pods=1,shrinkTo=1")

    # A new installation with fewer pods is refused too, because the volumes have remained.
    pod_count = len(store.pods())
    store.uninstall()
    install = ["helm", "-n", store.name, "install", "larder", CHART]
    refusal = run_command(*install, "--set", "pods=1", exit_status=1).stderr
    assert f"Keep pods={pod_count}" in refusal, refusal


TEMPLATE_CHECKS = [
    kubernetes_accepts_the_manifests,
    the_manifests_have_only_what_the_values_ask_for,
    the_erasure_value_becomes_an_option,
    invalid_values_are_refused,
    oidc_values_have_no_effect_without_an_issuer,
    oidc_values_become_options_and_files,
    an_issuer_and_an_audience_need_no_files,
    an_extra_issuer_can_use_the_ca_of_the_cluster,
    invalid_oidc_values_are_refused,
]
# The checks of each store, by the name of its namespace. The first check installs the store.
STORES = {
    "three": [
        three_pods_form_a_store,
        every_pod_serves_the_native_api,
        a_rolling_restart_fails_no_request,
        an_upgrade_keeps_the_secrets_and_fails_no_request,
        prometheus_can_read_only_the_metrics,
        deleting_the_leader_fails_no_request,
        replacing_every_volume_loses_nothing,
        the_budget_holds_after_kubectl_scale,
        deleting_all_pods_loses_nothing,
        a_full_store_stays_in_service,
    ],
    "earlier": [
        the_earlier_chart_installs,
        an_upgrade_is_refused_while_a_pod_is_down,
        a_forced_upgrade_forces_no_later_one,
        an_upgrade_can_undo_a_bad_image,
        a_rollout_waits_while_a_pod_is_down,
        a_rollout_pauses_when_a_pod_fails,
        the_policy_lets_an_upgrade_undo_a_bad_image,
        the_policy_lets_a_rollout_replace_a_pod_that_was_never_ready,
        an_operator_can_stop_the_store,
        a_service_account_gets_an_access_key,
    ],
    "one": [
        one_pod_uses_an_existing_secret,
        reinstalling_loses_nothing,
        growing_to_three_pods_loses_nothing,
        a_rollback_to_fewer_pods_loses_nothing,
        shrinking_needs_confirmation,
    ],
}


def run_check(check, *args):
    """Prints the result, and returns whether the check has passed."""
    began = time.monotonic()
    try:
        remark = check(*args)
    except Exception:
        print(f"FAIL {check.__name__}\n{traceback.format_exc()}")
        return False
    print(f"ok   {check.__name__} ({time.monotonic() - began:.0f} s{', ' + remark if remark else ''})")
    return True


def run_store_checks(name, image, checks):
    """Runs the checks until one fails, and returns their results."""
    store = Store(name, image)
    ledger = Ledger(store)
    results = []
    for check in checks:
        has_passed = run_check(check, store, ledger)
        results.append(has_passed)
        if not has_passed:
            print(store.describe())
            break
    # A check may have uninstalled the release, or failed to install it.
    run_command("helm", "-n", name, "uninstall", "larder", exit_status=ANY)
    return results


def main(archive, *wanted):
    """Runs the checks whose names are in `wanted`, or all checks. Those of the templates always run."""
    known = {check.__name__ for checks in (TEMPLATE_CHECKS, *STORES.values()) for check in checks}
    unknown = set(wanted) - known
    if unknown:
        sys.exit("chart.py has no check called " + ", ".join(unknown))

    with tarfile.open(archive) as tar:
        manifest = json.load(tar.extractfile("manifest.json"))
    image = manifest[0]["RepoTags"][0]
    run_command("kubectl", "create", "-f", "-", data=json.dumps(SERVICE_MONITOR_DEFINITION))
    run_command("kubectl", "wait", "--for=condition=Established", "crd", "--all")

    results = [run_check(check) for check in TEMPLATE_CHECKS]
    for name, checks in STORES.items():
        chosen = [check for check in checks if not wanted or check.__name__ in wanted]
        if not chosen:
            continue
        installation = checks[0]
        if installation not in chosen:
            chosen.insert(0, installation)
        results += run_store_checks(name, image, chosen)

    print(f"chart: {results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
