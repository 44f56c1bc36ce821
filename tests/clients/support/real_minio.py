"""A real MinIO on loopback, and its client mc."""
import os
import shutil
import tempfile

from client_store import VENV
from command_runner import run_command
from harness import Server, free_port
from s3 import S3

ROOT_USER, ROOT_PASSWORD = "minio-root", "only-for-these-tests"


def seeds(default):
    """Returns the seeds of a comparison with MinIO. RIGHTS_SEEDS, such as 7,100-150, replaces the default."""
    ranges = [list(map(int, part.split("-"))) for part in os.environ.get("RIGHTS_SEEDS", default).split(",")]
    return [seed for bounds in ranges for seed in range(bounds[0], bounds[-1] + 1)]


def program(test, name):
    path = os.path.join(os.path.dirname(VENV), name, "bin", name)
    if not os.path.exists(path):
        test.skipTest(f"needs {name}, which tools/deps.sh installs if it finds micromamba")
    return path


def mc_environment(test, home, url, user=ROOT_USER, password=ROOT_PASSWORD):
    """Returns an environment with mc in its PATH, in which the alias `store` stands for `url`."""
    return {"PATH": os.path.dirname(program(test, "mc")) + os.pathsep + os.environ["PATH"], "HOME": str(home),
            "MC_UPDATE": "off", "MC_HOST_store": url.replace("://", f"://{user}:{password}@")}


class Minio(Server):
    """Runs until the test ends. It keeps its data if the test kills it and starts it again."""

    def __init__(self, test, drives=1, parent=None, **variables):
        self.test, port = test, free_port()
        self.dir = test.enterContext(tempfile.TemporaryDirectory(prefix="larder-minio.", dir=parent))
        self.drives = [f"{self.dir}/data{number}" for number in range(drives)]
        self.import_options = ["--minio-data", ",".join(self.drives)]
        argv = [program(test, "minio"), "server", "--address", f"127.0.0.1:{port}", *self.drives]
        super().__init__("minio", argv, port, "/minio/health/cluster", self.dir + "/log")
        self.environment = {"HOME": self.dir, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off",
                            "MINIO_ROOT_USER": ROOT_USER, "MINIO_ROOT_PASSWORD": ROOT_PASSWORD, **variables}
        self.s3 = S3(port, (ROOT_USER, ROOT_PASSWORD))
        test.addCleanup(self.kill)
        self.start()

    def restart_with_tls(self, authority):
        """MinIO accepts an encryption key only over TLS."""
        self.kill()
        for path, name in zip(authority.issue(), ("public.crt", "private.key")):
            shutil.copy(path, f"{self.dir}/.minio/certs/{name}")
        self.url = "https://" + self.address
        self.start(wait=False)
        self.mc("--insecure", "ready", "store")

    def mc(self, *args, **options):
        """Runs mc in `self.dir`, with the alias `store`, and returns its output."""
        environment = mc_environment(self.test, self.dir, self.url)
        return run_command("mc", *args, env=environment, cwd=self.dir, **options).stdout
