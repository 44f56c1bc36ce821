"""A real Keycloak on loopback, with one realm in memory. It needs root, as the tests with namespaces do."""
import json
import os
import pathlib
import tempfile
from urllib.parse import urlencode

from client_store import CA, VENV
from harness import SLOW, Server, fetch, free_port
from issuer import CLIENT_SECRET
from sessions import FORM

HOME = pathlib.Path(VENV).with_name("keycloak")
PASSWORD = "only-for-these-tests"


def client(name, *mappers, **settings):
    return {"clientId": name, "secret": CLIENT_SECRET, "serviceAccountsEnabled": True,
            "protocolMappers": mappers, **settings}


def mapper(kind, config):
    return {"name": kind, "protocol": "openid-connect", "protocolMapper": f"oidc-{kind}-mapper",
            "config": {"access.token.claim": "true", "id.token.claim": "true", **config}}


def person(name, *groups):
    return {"username": name, "enabled": True, "email": name + "@home.test", "firstName": name,
            "lastName": "Lee", "groups": groups, "realmRoles": ["default-roles-home"],
            "credentials": [{"type": "password", "value": PASSWORD}]}


class Keycloak:
    """Runs until the test ends. `url` is that of the realm `home`, and `realm` has its settings."""

    def __init__(self, test, realm):
        if not (HOME / "installed").exists():
            test.skipTest("needs Keycloak, which tools/deps.sh installs if it finds Maven")

        port = free_port()
        cert, key = CA.issue()
        directory = test.enterContext(tempfile.TemporaryDirectory(prefix="larder-keycloak."))
        self.base = f"https://127.0.0.1:{port}"
        self.ca = CA.cert
        self.url = self.base + "/realms/home"
        # Java is a child of kc.sh, and would outlive it without the namespace. A local cache opens no port.
        argv = ["unshare", "--pid", "--mount-proc", "--kill-child", f"{HOME}/bin/kc.sh", "start",
                "--optimized", "--cache=local", "--hostname-strict=false", "--http-host=127.0.0.1",
                f"--https-port={port}", "--https-certificate-file=" + cert,
                "--https-certificate-key-file=" + key]
        self.server = Server("Keycloak", argv, port, "/realms/master", directory + "/log")
        self.server.url = self.base
        self.server.environment = {
            "PATH": os.environ["PATH"], "HOME": directory, "KC_BOOTSTRAP_ADMIN_CLIENT_ID": "setup",
            "KC_BOOTSTRAP_ADMIN_CLIENT_SECRET": CLIENT_SECRET,
            "JAVA_OPTS_APPEND": "-XX:TieredStopAtLevel=1 -XX:-UsePerfData -Djava.net.preferIPv4Stack=true "
                                f"-Djava.io.tmpdir={directory}"}
        test.addCleanup(self.server.kill)
        self.server.start(wait=False).wait_ready(600)
        self._create_realm({"realm": "home", "enabled": True, "accessTokenLifespan": 3600, **realm})

    def _create_realm(self, settings):
        headers = {"Authorization": "Bearer " + self.token("setup", realm="master"),
                   "Content-Type": "application/json"}
        response = fetch("POST", self.base + "/admin/realms", json.dumps(settings).encode(), headers,
                         timeout=300 * SLOW)
        assert response.status == 201, f"{response}\n{self.server.log_tail()}"

    def token(self, client_id, realm="home", user=None):
        """Returns an access token of the client's own service account, or of a user."""
        form = {"client_id": client_id, "client_secret": CLIENT_SECRET, "grant_type": "client_credentials"}
        if user:
            form.update(grant_type="password", username=user, password=PASSWORD)
        response = fetch("POST", f"{self.base}/realms/{realm}/protocol/openid-connect/token",
                         urlencode(form).encode(), FORM, timeout=300 * SLOW)
        assert response.status == 200, response
        return json.loads(response.body)["access_token"]
