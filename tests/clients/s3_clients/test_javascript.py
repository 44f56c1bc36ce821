"""minio-js and AWS's JavaScript SDKs have the same results on larder as on a real MinIO."""
import json
import os
import pathlib
import subprocess

from client_store import VENV
from harness import SLOW, patience
from real_minio import ROOT_PASSWORD, ROOT_USER, Minio
from supervised import ServerTest

SDKS = pathlib.Path(VENV).with_name("javascript")


class Sdks(ServerTest):
    def observe(self, url):
        done = subprocess.run(
            ["node", pathlib.Path(__file__).with_name("javascript.js"), url, ROOT_USER, ROOT_PASSWORD],
            env={"PATH": os.environ["PATH"], "NODE_PATH": str(SDKS / "node_modules")},
            capture_output=True, text=True, timeout=120 * SLOW * patience())
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)

    def test_same_results_as_on_minio(self):
        if not (SDKS / "installed").exists():
            self.skipTest("needs the JavaScript SDKs, which tools/deps.sh installs if it finds npm")
        # Both stores serve plain HTTP, as MinIO does by default.
        minio, machine = Minio(self), self.local_machine(tls=False)
        machine.start("--no-tls", "data",
                      env=["MINIO_ROOT_USER=" + ROOT_USER, "MINIO_ROOT_PASSWORD=" + ROOT_PASSWORD])
        seen = self.observe(machine.settings["s3"])
        self.assertEqual(seen, self.observe(minio.url))
        self.assertEqual(seen, {"minio": [], "v3": [], "acl": [200, {}], "metadata": [200,
                                                                                      {"owner": "Ann B+C"}]})
