"""Uploads files with the AWS CLI, mc and rclone. Only the endpoint, its CA and the keys are configured.

The clients read random files from the page cache, and their whole run counts. tools/internal/clients.sh
installs the AWS CLI and mc, and rclone must be in PATH. larder computes the MD5 of a multipart object after
the upload, which raises the rate but saves no work, so the row's CPU time includes that MD5."""
import os
import random
import shutil
import time
from pathlib import Path

from servers import ACCESS_KEY, MIB, SECRET_KEY, run

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "larder-tests")
PROGRAMS = {"aws": CACHE / "clients/bin/aws", "mc": CACHE / "mc/bin/mc", "rclone": "rclone"}
TIMEOUT = 600  # seconds


def find(client):
    return shutil.which(PROGRAMS[client])


def version(client, home):
    return run(find(client), "--version", env={"HOME": str(home)}, timeout=TIMEOUT).splitlines()[0]


def source_of(store, job):
    """Returns a directory with the job's files. All stores share it, and it is on none of their disks."""
    directory = store.directory.parent / f"source-{job['Keys']}-{job['Size']}"
    if directory.exists():
        return directory

    directory.mkdir()
    for number, size in enumerate(job["Files"]):
        with open(directory / str(number), "wb") as file:
            for offset in range(0, size, MIB):
                file.write(random.randbytes(min(MIB, size - offset)))
    store.sync()
    return directory


def command(client, store, source, target):
    """Returns the arguments and the environment with which a client copies a directory."""
    address = f"{store.hosts[0]}:{store.port}"
    if client == "aws":
        return (["--endpoint-url", f"https://{address}", "--ca-bundle", store.ca,
                 "s3", "cp", "--only-show-errors", "--recursive", source, f"s3://{target}/"],
                {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
                 "AWS_DEFAULT_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true"})
    if client == "mc":
        return (["cp", "--quiet", "--recursive", f"{source}/", f"store/{target}/"],
                {"MC_HOST_store": f"https://{ACCESS_KEY}:{SECRET_KEY}@{address}", "SSL_CERT_FILE": store.ca})
    return (["--ca-cert", store.ca, "copy", source, f":s3:{target}"],
            {"RCLONE_S3_PROVIDER": "Minio", "RCLONE_S3_ENDPOINT": f"https://{address}",
             "RCLONE_S3_ACCESS_KEY_ID": ACCESS_KEY, "RCLONE_S3_SECRET_ACCESS_KEY": SECRET_KEY})


def upload(store, job, source):
    """Returns a result like Load.run(), in which the client's whole run is one operation."""
    arguments, env = command(job["Client"], store, source, "bench/" + job["Name"])
    began = time.monotonic()
    run(find(job["Client"]), *arguments, env=store.env | env, timeout=TIMEOUT)
    return {"ops": 1, "seconds": time.monotonic() - began}
