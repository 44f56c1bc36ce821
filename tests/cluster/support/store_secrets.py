"""Finds, replaces and compares the secrets of `larder server`."""
import base64
import json
import pathlib
import secrets

ROOT = "owner", "the-password-of-the-owner"
VARIABLES = ["LARDER_ROOT_USER=" + ROOT[0], "LARDER_ROOT_PASSWORD=" + ROOT[1]]
# With this option, a new store keeps its secrets on the data disks, even if its root password is strong.
ON_DISKS = "--secrets-dir="


def write_secret(*machines, prefix="larder-new-ca:"):
    text = prefix + secrets.token_hex(32) + "\n"
    for machine in machines:
        (machine / "secret").write_text(text)
    return text


def in_force(home):
    """Returns the cluster secret, the CA's key, the CA and the access keys that a directory leads to."""
    lines = (home / "client.conf").read_text().splitlines()
    paths = {line.split()[0]: pathlib.Path(line.split('"')[1]) for line in lines if '"' in line}
    token = json.loads(paths["accounts"].with_name("token").read_text())
    assert base64.b64decode(token["secret"]) == paths["secret"].read_bytes()
    assert token["ca"] == paths["tls-ca"].read_text()
    accounts = [line for line in paths["accounts"].read_text().splitlines() if not line.startswith("#")]
    return {"secret": token["secret"], "ca_key": token["ca_key"], "ca": token["ca"], "accounts": accounts}


def private_files(*directories):
    return sorted(path for directory in directories for pattern in ("security*/*", "minio-*")
                  for path in directory.glob(pattern) if path.name != "ca.pem")
