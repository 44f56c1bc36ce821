"""Checks the Helm chart on the cluster that chart.sh has started. The checks of a store build on each other,
so the first failure ends them."""
import json
import os
import sys
import tarfile
import tempfile
import time
import traceback

import boto3
from botocore.exceptions import ClientError
from chart_stores import BUCKET, CHART, Ledger, Store, is_ready, poll, run

EARLIER_CHART = "bcd1197c"
SERVICE_MONITORS = {
    "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
    "metadata": {"name": "servicemonitors.monitoring.coreos.com"},
    "spec": {"group": "monitoring.coreos.com", "scope": "Namespaced",
             "names": {"kind": "ServiceMonitor", "plural": "servicemonitors"},
             "versions": [{"name": "v1", "served": True, "storage": True, "schema": {
                 "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}}


def render(values, *options):
    return run("helm", "template", "shop", CHART, "--set", values, *options, check=False)


def expect_refusal(values, cause):
    done = render(values)
    assert done.returncode and cause in done.stderr, (values, done.stderr)


def expect_error(code, call, *args, **parameters):
    try:
        call(*args, **parameters)
    except ClientError as error:
        assert error.response["Error"]["Code"] == code, error
    else:
        raise AssertionError(f"the request succeeded, but should have failed with {code}")


def templates():
    everything = ("pods=5,ingress.enabled=true,ingress.host=s3.example,ingress.tlsSecret=public,"
                  "ingress.className=nginx,serviceMonitor.enabled=true,serviceMonitor.labels.release=main,"
                  "rolloutPolicy=true,antiAffinity=required,names={10.0.0.1,store.example},"
                  "storage.class=fast,nodeSelector.a=b,"
                  "tolerations[0].operator=Exists,image.pullSecrets[0].name=registry,image.tag=1,"
                  "extraEnv[0].name=TZ,extraEnv[0].value=UTC,consoleService.type=NodePort,"
                  "extraVolumes[0].name=more,extraVolumes[0].configMap.name=options,"
                  "extraVolumeMounts[0].name=more,extraVolumeMounts[0].mountPath=/run/options,"
                  "service.type=NodePort,service.annotations.a=b,priorityClassName=high,extraArgs={--replicas,2},"
                  "oidc.issuer=https://id.example,oidc.clientId=a,oidc.existingSecret=a,oidc.ca.secret=b")
    for values in ("pods=3", "pods=1,tls.enabled=false", "existingSecret=a,tls.existingSecret=b", everything):
        run("helm", "lint", "--strict", CHART, "--set", values)
        accepted = run("kubectl", "create", "--dry-run=server", "-f", "-", data=render(values).stdout).stdout
    for kind in ("ingress", "servicemonitor", "poddisruptionbudget", "service/shop-larder-console",
                 "validatingadmissionpolicybinding"):
        assert kind in accepted, accepted
    rendered = render(everything).stdout
    for extra in ("name: TZ", "name: options", "mountPath: /run/options"):
        assert extra in rendered, rendered
    assert "kind: Secret" not in render("existingSecret=a,tls.existingSecret=b").stdout
    assert "helm.sh/hook" not in render("pods=3").stdout
    assert "ValidatingAdmissionPolicy" not in render("pods=3").stdout
    assert "--erasure" not in rendered
    for value, option in ("2+1", "2+1"), ("off", "off"), ("false", "off"):
        coded = render("erasure=" + value).stdout
        assert f"- --erasure={option}\n" in coded and "minAvailable: 2\n" in coded, coded
    for value in "2+3", "4", "true":
        expect_refusal("erasure=" + value, "erasure")
    expect_refusal("pods=2", "pods cannot be 2")
    expect_refusal("replicas=5", "replicas")
    expect_refusal("ingress.enabled=true", "ingress.host")
    expect_refusal("serviceMonitor.enabled=true,tls.enabled=false", "needs tls.enabled")
    single_sign_on_templates()


def single_sign_on_templates():
    plain, issuer = "existingSecret=a,tls.existingSecret=b,", "oidc.issuer=https://id.example/a,"
    details = ("oidc.clientId=console,oidc.existingSecret=client,oidc.audiences={a,b},oidc.claim=realm.roles,"
               "oidc.policies={*},oidc.subjects={system:a=read,b%3Dc=write},oidc.admin=Store admins,"
               "oidc.scopes={email,roles},oidc.ca.configMap=roots,oidc.ca.key=root.pem")
    without = render(plain + "oidc=null").stdout
    assert "StatefulSet" in without and "oidc" not in without, without
    assert render(plain + details).stdout == without

    def pod_with(values):
        text = render(values, "--show-only", "templates/statefulset.yaml").stdout
        created = run("kubectl", "create", "--dry-run=server", "-o", "json", "-f", "-", data=text).stdout
        pod = json.loads(created)["spec"]["template"]["spec"]
        container, = pod["containers"]
        volumes = {volume["name"]: volume for volume in pod["volumes"]}
        mounts = {mount["mountPath"]: volumes.get(mount["name"]) for mount in container["volumeMounts"]}
        return dict(arg.split("=", 1) for arg in container["args"] if arg.startswith("--oidc-")), mounts

    options, mounts = pod_with(issuer + details)
    for option, kind, name, key in (("--oidc-client-secret-file", "secret", "client", "client-secret"),
                                    ("--oidc-ca", "configMap", "roots", "root.pem")):
        folder, file = os.path.split(options.pop(option))
        source = mounts[folder][kind]
        assert name in source.values() and source["items"] == [{"key": key, "path": file}], source
    assert options == {"--oidc-issuer": "https://id.example/a", "--oidc-client-id": "console",
                       "--oidc-audience": "a,b", "--oidc-claim": "realm.roles", "--oidc-policies": "*",
                       "--oidc-subject": "system:a=read,b%3Dc=write", "--oidc-admin": "Store admins",
                       "--oidc-scopes": "email,roles"}, options
    options, mounts = pod_with(issuer + "oidc.audiences={a},oidc.ca=null")
    assert list(options) == ["--oidc-audience", "--oidc-issuer"], options
    assert "oidc" not in str(mounts), mounts
    extra = "https://k8s.example audience=a ca=/run/secrets/cluster-ca/ca.crt"
    options, mounts = pod_with(issuer + "oidc.parties={a,b},oidc.rolePolicies={readonly},"
                               f"oidc.extraIssuers={{{extra}}},"
                               "oidc.redirectUri=https://c.example/cb,oidc.otherAddress=true")
    assert options == {"--oidc-issuer": "https://id.example/a", "--oidc-party": "a,b",
                       "--oidc-role-policies": "readonly", "--oidc-extra-issuer": extra,
                       "--oidc-redirect-uri": "https://c.example/cb", "--oidc-other-address": "true"}, options
    assert mounts["/run/secrets/cluster-ca"]["configMap"]["name"] == "kube-root-ca.crt", mounts
    expect_refusal(issuer + "oidc.claim=roles", "oidc.clientId")
    expect_refusal(issuer + details + ",oidc.ca.secret=roots", "only one")
    expect_refusal("oidc.issuer=http://id.example,oidc.clientId=a", "issuer")
    expect_refusal(issuer + "oidc.clientId=a,oidc.subjects={nobody}", "subjects")
    expect_refusal(issuer + "oidc.clientId=a,oidc.clientSecret=b", "clientSecret")


# --- Three pods ---

def install(store, _ledger):
    notes = store.helm("install", "rolloutPolicy=true")
    store.trust_generated_ca()
    assert [bucket["Name"] for bucket in store.s3().list_buckets()["Buckets"]] == [BUCKET, "other"]
    store.await_failover()
    assert store.status()["survives"]["zones"] == 0
    assert len(store.pods()) == 3 and store.get("statefulset", "larder")["spec"]["minReadySeconds"] <= 10
    poll("one pod may be evicted", lambda: store.get("pdb", "larder")["status"]["disruptionsAllowed"] == 1)
    assert f"https://{store.host}:9000" in store.larder("key", "add", "app", "--bucket", BUCKET).stdout
    command = next(line for line in notes.splitlines() if "root-password" in line)
    assert tuple(run("sh", "-c", command).stdout.split()) == store.root_key()


def native_api(store, _ledger):
    key = store.root_key()
    for pod in store.pods():
        assert store.native("PUT", "/other/native", key, b"value", pod)[0] == 201, pod
        assert store.native("GET", "/other/native", key) == (200, b"value")
        assert store.native("DELETE", "/other/native", key, pod=pod)[0] == 204, pod


def rollout_restart(store, ledger):
    old = store.pod_ids()
    with ledger:
        store.kubectl("rollout", "restart", "statefulset/larder")
        store.await_rollout(old)
    return ledger.expect_no_errors()


def upgrade(store, ledger):
    old, secrets = store.pod_ids(), [store.secret(name) for name in ("larder", "larder-tls")]
    with ledger:
        store.helm("upgrade", "serviceMonitor.enabled=true", f"buckets={{{BUCKET},added}}")
    assert not old & store.pod_ids()
    assert secrets == [store.secret(name) for name in ("larder", "larder-tls")]
    store.s3().head_bucket(Bucket="added")
    return ledger.expect_no_errors()


def metrics(store, _ledger):
    notes = run("helm", "-n", store.name, "get", "notes", "larder").stdout
    run("sh", "-c", next(line for line in notes.splitlines() if "key add prometheus" in line))
    secret = store.secret("larder-metrics")
    key = secret["user"], secret["password"]
    for pod in store.pods():
        assert store.native("GET", "/admin/metrics", key, pod=pod)[0] == 200, pod
        assert store.native("GET", "/admin/metrics", None, pod=pod, port=3001)[0] == 200, pod
    assert store.native("GET", f"/{BUCKET}/?list", key)[0] == 403


def delete_the_leader(store, ledger):
    pod = store.leader()
    old = store.pods()[pod]["metadata"]["uid"]
    with ledger:
        store.kubectl("delete", "pod", pod)
        store.await_rollout({old})
    return ledger.expect_no_errors()


def delete_each_volume(store, ledger):
    """Only the disruption budget sets the pace. In the end, no pod has its first volume."""
    old, volumes = store.pod_ids(), {pod: store.volume_of(pod) for pod in sorted(store.pods())}
    with ledger:
        for pod in volumes:
            store.kubectl("delete", "pvc/data-" + pod, "--wait=false")  # It lasts as long as its pod.
            poll(f"{pod} is evicted", lambda pod=pod: store.evict(pod))
        store.await_rollout(old)
        assert all(store.volume_of(pod) != volume for pod, volume in volumes.items())
        store.await_failover()
    return ledger.expect_no_errors() + ", " + ledger.expect_nothing_lost()


def scale_behind_helm(store, ledger):
    """The budget allows no second missing pod, whatever size the StatefulSet has."""
    def await_budget(pods, allowed):
        def is_current():
            status = store.get("pdb", "larder")["status"]
            return (status["expectedPods"], status["disruptionsAllowed"]) == (pods, allowed)
        poll(f"the budget allows {allowed} of {pods} pods to be evicted", is_current)

    store.kubectl("scale", "statefulset/larder", "--replicas=2")
    await_budget(2, 0)
    poll("both pods are ready", lambda: all(map(is_ready, store.pods().values())))
    assert not store.evict("larder-0") and not store.evict("larder-1")
    store.kubectl("scale", "statefulset/larder", "--replicas=4")
    poll("the fourth pod refuses to start",
         lambda: "--machines" in store.kubectl("logs", "larder-3", check=False).stdout)
    await_budget(4, 1)
    store.kubectl("scale", "statefulset/larder", "--replicas=3")
    store.kubectl("delete", "pvc/data-larder-3")
    await_budget(3, 1)
    store.await_failover()
    return ledger.expect_nothing_lost()


def delete_all_pods(store, ledger):
    old = store.pod_ids()
    with ledger:
        # kubectl can miss a quick deletion, and then waits for the new pod of the same name to go.
        store.kubectl("delete", "pods", "--all", "--grace-period=1", "--wait=false")
        store.await_rollout(old)
    store.await_failover()
    store.larder("verify")
    return ledger.expect_nothing_lost()


def is_refused_for_space(s3):
    try:
        s3.put_object(Bucket="other", Key="filler-" + os.urandom(8).hex(), Body=os.urandom(16 << 20))
    except ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 507, error
        return True
    return False


def full_store(store, ledger):
    s3 = store.s3()
    for pod in store.pods():  # This leaves about 100 MiB above the reserve of 5%.
        disk = os.statvfs(store.volume_of(pod))
        size = (disk.f_bavail - disk.f_blocks // 20) * disk.f_frsize - (100 << 20)
        run("fallocate", "-l", str(size), store.volume_of(pod) + "/ballast")
    poll("an upload is refused", lambda: is_refused_for_space(s3))
    for pod in store.pods():  # The last upload did not fit, but a smaller one would.
        run("fallocate", "-l", "32M", store.volume_of(pod) + "/more-ballast")
    poll("the store is full", lambda: all(
        store.native("GET", "/admin/ready", None, pod=pod)[0] == 503 for pod in store.pods()))
    old = store.pods()["larder-1"]["metadata"]["uid"]
    store.kubectl("delete", "pod", "larder-1")
    store.await_rollout({old})
    for pod in store.pods():
        assert store.native("GET", "/admin/ready?serving", None, pod=pod)[0] == 200, pod
    result = ledger.expect_nothing_lost()
    assert all(map(is_ready, store.pods().values()))
    for entry in s3.list_objects_v2(Bucket="other", Prefix="filler-")["Contents"]:
        s3.delete_object(Bucket="other", Key=entry["Key"])
    poll("the store accepts writes again", lambda: store.native("GET", "/admin/ready", None)[0] == 200)
    s3.put_object(Bucket="other", Key="again", Body=b"value")
    return result


# --- Rollouts while a pod is down ---

def install_the_earlier_chart(store, _ledger):
    with tempfile.TemporaryDirectory() as folder:
        run("git", "archive", "-o", folder + "/chart.tar", EARLIER_CHART, CHART)
        run("tar", "-C", folder, "-xf", folder + "/chart.tar")
        store.helm("install", chart=f"{folder}/{CHART}")
    store.trust_generated_ca()
    store.await_failover()


def upgrade_is_refused(store, _ledger):
    store.take_down("larder-0")
    old = store.live_pod_ids()
    for policy in "false", "true":
        refused = store.start_upgrade("podAnnotations.step=refused", "rolloutPolicy=" + policy, check=False)
        assert refused.returncode and "while larder-0 is not ready" in refused.stderr, refused
    force = f"forceRevision={store.revision() + 1}"
    assert force in refused.stderr, refused.stderr
    store.start_upgrade(force)  # This changes no pod.
    assert "while larder-0 is not ready" in store.start_upgrade("pods=3", check=False).stderr
    assert store.live_pod_ids() == old
    store.kubectl("delete", "pod", "larder-0")
    store.await_rollout({old["larder-0"]})


def fix_a_bad_image(store, _ledger):
    old = store.live_pod_ids()
    store.start_upgrade("image.tag=missing")
    poll("larder-2 is replaced", lambda: store.live_pod_ids().get("larder-2") not in (None, old["larder-2"]))
    store.start_upgrade("image.tag=" + store.tag)
    store.await_rollout()
    assert all(store.live_pod_ids()[pod] == old[pod] for pod in ("larder-0", "larder-1"))


def expect_waiting(store, old, pod):
    """The controller would replace `pod` within minReadySeconds."""
    for _ in range(15):
        assert store.live_pod_ids().get(pod) == old[pod], f"{pod} is being replaced"
        time.sleep(1)


def rollout_waits(store, ledger):
    store.start_upgrade("rolloutPolicy=true")
    store.await_failover()
    store.take_down("larder-0")
    store.await_service()
    old = store.live_pod_ids()
    with ledger:
        store.kubectl("rollout", "restart", "statefulset/larder")
        expect_waiting(store, old, "larder-2")
        assert "The rollout is waiting" in store.kubectl("describe", "statefulset/larder").stdout
        store.start_upgrade("podAnnotations.step=fix")
        expect_waiting(store, old, "larder-2")
        store.kubectl("delete", "pod", "larder-0")
        poll("larder-0 is created again", lambda: "larder-0" in store.live_pod_ids())
        assert store.pods()["larder-0"]["metadata"]["annotations"]["step"] == "fix"
        store.await_rollout(set(old.values()))
    return ledger.expect_no_errors()


def pod_fails_during_a_rollout(store, ledger):
    store.start_upgrade("rolloutPolicy=true")
    old = store.live_pod_ids()
    store.kubectl("rollout", "restart", "statefulset/larder")
    poll("larder-2 is stopping", lambda: store.live_pod_ids().get("larder-2") != old["larder-2"])
    store.take_down("larder-0")
    store.await_service()
    expect_waiting(store, old, "larder-1")
    with ledger:
        store.kubectl("delete", "pod", "larder-0")
        store.await_rollout(set(old.values()))
    return ledger.expect_no_errors() + ", " + ledger.expect_nothing_lost()


def fix_a_pod_that_never_becomes_ready(store, _ledger):
    old = store.live_pod_ids()
    store.start_upgrade("rolloutPolicy=true")
    probe = "/spec/template/spec/containers/0/readinessProbe/httpGet/port"
    for port in 1, "api":
        store.kubectl("patch", "statefulset/larder", "--type=json",
                      "-p", json.dumps([{"op": "replace", "path": probe, "value": port}]))
        poll("larder-2 is running with that port", lambda port=port: any(
            pod["spec"]["containers"][0]["readinessProbe"]["httpGet"]["port"] == port and
            any(container.get("started") for container in pod["status"].get("containerStatuses", []))
            for name, pod in store.pods().items() if name == "larder-2"))
    store.await_rollout({old["larder-2"]})


def policy_lets_a_fix_through(store, ledger):
    store.start_upgrade("rolloutPolicy=true")
    fix_a_bad_image(store, ledger)


def stop_the_store(store, _ledger):
    """The policy allows an operator's deletions, and has no effect once it is turned off."""
    for policy in "true", "false":
        store.start_upgrade("rolloutPolicy=" + policy)
        store.take_down("larder-0")
        store.kubectl("scale", "statefulset/larder", "--replicas=0")
        if policy == "true":
            store.kubectl("delete", "pods", "--all")
        poll("all pods are gone", lambda: not store.pods())
        store.kubectl("scale", "statefulset/larder", "--replicas=3")
        store.await_rollout()


def service_account_gets_a_key(store, _ledger):
    """The issuer is the cluster itself. The release has the earlier chart's values, which lack `oidc`."""
    run("kubectl", "create", "clusterrolebinding", "issuer-discovery",
        "--clusterrole=system:service-account-issuer-discovery", "--group=system:unauthenticated")
    store.kubectl("create", "serviceaccount", "app")
    issuer = json.loads(run("kubectl", "get", "--raw", "/.well-known/openid-configuration").stdout)["issuer"]
    store.await_failover()
    store.await_rollout()
    store.s3().put_object(Bucket="other", Key="shared", Body=b"value")
    old = store.pod_ids()
    store.start_upgrade("oidc.issuer=" + issuer, "oidc.ca.configMap=kube-root-ca.crt",
                        "oidc.audiences={larder}",
                        f"oidc.subjects={{system:serviceaccount:{store.name}:app=readonly}}")
    store.await_rollout(old)

    def client(service, pod, **key):
        url = f"https://{pod}.larder-pods.{store.name}.svc.cluster.local:9000"
        return boto3.client(service, "us-east-1", endpoint_url=url, verify=store.ca.name, **key)

    def exchange(pod, account, audience):
        token = store.kubectl("create", "token", account, "--audience", audience).stdout
        sts = client("sts", pod, aws_access_key_id="unused", aws_secret_access_key="unused")
        role = {"RoleArn": "arn:aws:iam::000000000000:role/larder", "RoleSessionName": "check"}
        return sts.assume_role_with_web_identity(WebIdentityToken=token, **role)["Credentials"]

    pods = sorted(store.pods())
    for issuing, serving in zip(pods, pods[1:] + pods[:1]):
        key = exchange(issuing, "app", "larder")
        s3 = client("s3", serving, aws_access_key_id=key["AccessKeyId"],
                    aws_secret_access_key=key["SecretAccessKey"], aws_session_token=key["SessionToken"])
        assert s3.get_object(Bucket="other", Key="shared")["Body"].read() == b"value"
    expect_error("AccessDenied", s3.delete_object, Bucket="other", Key="shared")
    expect_error("AccessDenied", exchange, "larder-0", "default", "larder")
    expect_error("InvalidIdentityToken", exchange, "larder-0", "app", "another")


# --- One pod ---

def one_pod_with_an_existing_secret(store, ledger):
    store.secret_name = "mine"
    store.kubectl("create", "secret", "generic", "mine", "--from-literal=root-user=owner",
                  "--from-literal=root-password=only-for-this-test",
                  "--from-literal=cluster-secret=" + os.urandom(32).hex())
    store.helm("install", "pods=1", "existingSecret=mine", "tls.enabled=false")
    assert store.kubectl("get", "secret", "larder", check=False).returncode
    with ledger:
        store.larder("status")
    return ledger.expect_no_errors()


def reinstall(store, ledger):
    store.uninstall()
    store.helm("install")
    return ledger.expect_nothing_lost()


def grow_to_three(store, ledger):
    store.helm("upgrade", "pods=3")
    store.await_failover()
    return ledger.expect_nothing_lost()


def rollback_keeps_all_pods(store, ledger):
    if len(store.pods()) < 3:
        grow_to_three(store, ledger)
    smaller = store.revision()
    store.helm("upgrade", "pods=5")
    store.await_failover(5)
    current, old = store.revision(), store.pod_ids()
    with ledger:
        refused = store.roll_back(smaller, check=False)
        assert refused.returncode and "rollback-must-keep-all-pods" in refused.stderr, refused.stderr
        assert "The store has 5 pods" in store.kubectl("logs", "larder-rollback-must-keep-all-pods").stdout
        store.roll_back(current)
        poll("the objects are spread over all pods", lambda: ledger.rounds >= 150)
    assert old <= store.pod_ids()
    ledger.expect_no_errors()

    store.roll_back(smaller, "--no-hooks")  # A revision of an earlier chart has no hook.
    poll("the rollout stops", lambda: "would be lost" in store.probe("larder-2"))
    assert not store.evict("larder-0") and not store.evict("larder-1")
    store.helm("upgrade")
    return ledger.expect_nothing_lost()


def shrinking_needs_confirmation(store, _ledger):
    command = ["helm", "-n", store.name, "upgrade", "larder", CHART, "--reuse-values", "--dry-run=server"]
    refused = run(*command, "--set", "pods=1", check=False)
    assert refused.returncode and "shrinkTo=1" in refused.stderr, refused.stderr
    run(*command, "--set", "pods=1,shrinkTo=1")
    pods = len(store.pods())
    store.uninstall()
    refused = run("helm", "-n", store.name, "install", "larder", CHART, "--set", "pods=1", check=False)
    assert refused.returncode and f"Keep pods={pods}" in refused.stderr, refused.stderr


STORES = {"three": [install, native_api, rollout_restart, upgrade, metrics, delete_the_leader,
                    delete_each_volume, scale_behind_helm, delete_all_pods, full_store],
          "earlier": [install_the_earlier_chart, upgrade_is_refused, fix_a_bad_image, rollout_waits,
                      pod_fails_during_a_rollout, policy_lets_a_fix_through,
                      fix_a_pod_that_never_becomes_ready, stop_the_store, service_account_gets_a_key],
          "one": [one_pod_with_an_existing_secret, reinstall, grow_to_three, rollback_keeps_all_pods,
                  shrinking_needs_confirmation]}


def passes(check, *args):
    began = time.monotonic()
    try:
        remark = check(*args)
    except Exception:
        print(f"FAIL {check.__name__}\n{traceback.format_exc()}")
        return False
    print(f"ok   {check.__name__} ({time.monotonic() - began:.0f} s{', ' + remark if remark else ''})")
    return True


def main(archive, *wanted):
    """A store's first check installs it, so it runs whenever another of its checks is wanted."""
    unknown = set(wanted) - {check.__name__ for checks in ([templates], *STORES.values()) for check in checks}
    if unknown:
        sys.exit("chart.py has no check called " + ", ".join(unknown))
    with tarfile.open(archive) as tar:
        image = json.load(tar.extractfile("manifest.json"))[0]["RepoTags"][0]
    run("kubectl", "create", "-f", "-", data=json.dumps(SERVICE_MONITORS))
    run("kubectl", "wait", "--for=condition=Established", "crd", "--all")
    results = [passes(templates)]
    for name, checks in STORES.items():
        chosen = [check for check in checks if not wanted or check.__name__ in wanted]
        if not chosen:
            continue
        store = Store(name, image)
        ledger = Ledger(store)
        for check in dict.fromkeys([checks[0], *chosen]):
            results.append(passes(check, store, ledger))
            if not results[-1]:
                print(store.describe())
                break
        run("helm", "-n", name, "uninstall", "larder", check=False)
    print(f"chart: {results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
