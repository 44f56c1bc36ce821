"""Builds and drives s3load, the load generator."""
import json
import os
import shutil
import subprocess
from pathlib import Path

from servers import ACCESS_KEY, SECRET_KEY, Failure, run

JOB_TIMEOUT = 120  # seconds


def build(binary):
    if not shutil.which("go"):
        raise Failure("cannot build the load generator, because `go` is not in PATH. Install Go 1.27 or "
                      "later, for example from https://go.dev/dl/ or conda-forge's package `go`.")
    try:
        run("go", "build", "-buildvcs=false", "-o", binary, ".", timeout=600,
            cwd=Path(__file__).resolve().parent / "s3load",
            env=os.environ | {"GOTOOLCHAIN": "local", "GOPROXY": "off", "CGO_ENABLED": "0"})
    except Failure as error:
        raise Failure(f"cannot build the load generator, which needs Go 1.27 or later: {error}") from None


class Load:
    """A running s3load for objects of up to `largest` bytes."""

    def __init__(self, binary, largest):
        self.process = subprocess.Popen([binary, str(largest)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        text=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def run(self, store, job):
        """Runs a job and returns its result. s3load/main.go describes the fields of both."""
        defaults = {"Hosts": store.hosts, "Port": store.port, "CA": str(store.ca),
                    "AccessKey": ACCESS_KEY, "SecretKey": SECRET_KEY, "Bucket": "bench",
                    "Clients": 1, "Min": 1, "Max": 10**6, "Timeout": JOB_TIMEOUT}
        if "Beside" in job:
            job = job | {"Beside": defaults | {"Seconds": JOB_TIMEOUT} | job["Beside"]}
        print(json.dumps(defaults | job), file=self.process.stdin, flush=True)
        result = json.loads(self.process.stdout.readline() or '{"error": "the load generator has exited"}')
        if "error" in result:
            raise Failure(result["error"])
        return result
