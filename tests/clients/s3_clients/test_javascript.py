"""minio-js and AWS's JavaScript SDKs have the same results on larder as on a real MinIO."""
import os
import pathlib

from client_store import VENV
from command_runner import run_command
from real_minio import ROOT_PASSWORD, ROOT_USER, Minio
from supervised import ServerTest

SDKS = pathlib.Path(VENV).with_name("javascript")


class Sdks(ServerTest):
    def run_sdks_against(self, url):
        """Runs javascript.js against an S3 endpoint, and returns the results that it prints."""
        script = pathlib.Path(__file__).with_name("javascript.js")
        environment = {"PATH": os.environ["PATH"], "NODE_PATH": str(SDKS / "node_modules")}
        return run_command("node", script, url, ROOT_USER, ROOT_PASSWORD, env=environment).json()

    def test_same_results_as_on_minio(self):
        if not (SDKS / "installed").exists():
            self.skipTest("needs the JavaScript SDKs, which tools/deps.sh installs if it finds npm")

        # Both stores serve plain HTTP, as MinIO does by default.
        minio = Minio(self)
        larder = self.local_machine(tls=False)
        larder.start("--no-tls", "data",
                     env=["MINIO_ROOT_USER=" + ROOT_USER, "MINIO_ROOT_PASSWORD=" + ROOT_PASSWORD])

        on_larder = self.run_sdks_against(larder.settings["s3"])
        on_minio = self.run_sdks_against(minio.url)

        self.assertEqual(on_larder, on_minio)
        self.assertEqual(on_larder, {
            # No key remains after minio-js, or version 3 of AWS's SDK, has deleted all listed objects.
            "minio": [],
            "v3": [],
            # Version 2 of AWS's SDK has presigned one upload with an ACL, and another with metadata.
            # Each result has the upload's status, and the metadata that was stored.
            "acl": [200, {}],
            "metadata": [200, {"owner": "Ann B+C"}],
        })
