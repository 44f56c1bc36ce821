"""minio-js and AWS's JavaScript SDKs have the same results on larder as on a real MinIO."""
import os
import pathlib

from client_store import VENV
from command_runner import run_command
from real_minio import ROOT_PASSWORD, ROOT_USER, Minio
from supervised import ServerTest

SDKS = pathlib.Path(VENV).with_name("javascript")


class Sdks(ServerTest):
    def observe(self, url):
        script = pathlib.Path(__file__).with_name("javascript.js")
        environment = {"PATH": os.environ["PATH"], "NODE_PATH": str(SDKS / "node_modules")}
        return run_command("node", script, url, ROOT_USER, ROOT_PASSWORD, env=environment).json()

    def test_same_results_as_on_minio(self):
        if not (SDKS / "installed").exists():
            self.skipTest("needs the JavaScript SDKs, which tools/deps.sh installs if it finds npm")
        # Both stores serve plain HTTP, as MinIO does by default.
        minio, machine = Minio(self), self.local_machine(tls=False)
        machine.start("--no-tls", "data",
                      env=["MINIO_ROOT_USER=" + ROOT_USER, "MINIO_ROOT_PASSWORD=" + ROOT_PASSWORD])
        seen = self.observe(machine.settings["s3"])
        self.assertEqual(seen, self.observe(minio.url))

        # "minio" and "v3" list the keys that remain after that SDK has deleted all listed objects. "acl" and
        # "metadata" have the status and the stored metadata of an upload through a URL that version 2 of
        # AWS's SDK has presigned with such an option.
        self.assertEqual(seen, {"minio": [], "v3": [], "acl": [200, {}],
                                "metadata": [200, {"owner": "Ann B+C"}]})
