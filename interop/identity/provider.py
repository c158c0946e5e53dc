"""npm's oidc-provider on loopback, and Chromium as the browser that signs in there."""

import contextlib
import json
import os
import pathlib
import shutil
import ssl
import subprocess
import urllib.request
from collections.abc import Iterator

from harness.certificates import Authority
from identity_cluster import RUN, Settings, basic, truststore
from harness.nodes import CACHE, free_port
from slapd import wait_for_port

HERE = pathlib.Path(__file__).resolve().parent
PROGRAMS = CACHE / "identity"


class Provider:
    def __init__(self, authority: Authority) -> None:
        self.authority, self.port = authority, free_port()
        self.issuer, self.console = f"https://127.0.0.1:{self.port}", f"https://127.0.0.1:{free_port()}"

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        PROGRAMS.mkdir(parents=True, exist_ok=True)
        for name in ("package.json", "provider.mjs", "sign_on.mjs"):
            shutil.copy(HERE / name, PROGRAMS)
        subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund"], cwd=PROGRAMS, check=True)
        identity = self.authority.sign("provider")
        files = [str(identity.with_suffix(suffix)) for suffix in (".key", ".crt")]
        command = ["node", "provider.mjs", str(self.port), f"{self.console}/auth/callback", *files]
        with (RUN / "provider.log").open("ab") as log:
            process = subprocess.Popen(command, cwd=PROGRAMS, stdout=log, stderr=log)
        try:
            wait_for_port(self.port)
            yield
        finally:
            process.kill()
            process.wait()

    def broker_settings(self) -> Settings:
        module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
        jaas = f'{module} required ssl.truststore.location="{self.authority.certificate}";'
        return {
            "sasl.enabled.mechanisms": "OAUTHBEARER",
            "authentication.method": "BEARER",
            "confluent.oauth.groups.claim.name": "groups",
            "listener.name.clients.oauthbearer.sasl.jaas.config": jaas,
            "sasl.oauthbearer.jwks.endpoint.url": f"{self.issuer}/jwks",
            "sasl.oauthbearer.expected.issuer": self.issuer,
            "sasl.oauthbearer.expected.audience": "kafka",
        }

    def console_settings(self) -> Settings:
        return {
            "console.listeners": self.console,
            "ssl.keystore.location": self.authority.sign("console"),
            "console.oidc.issuer": self.issuer,
            "console.oidc.client.id": "console",
            "console.oidc.client.secret": "a secret:+%",
            "console.oidc.redirect.url": f"{self.console}/auth/callback",
            "console.oidc.scope": "openid kafka",
            "console.oidc.authorization.parameters": "resource=urn:kafka",
            "console.oidc.ssl.truststore.location": truststore(self.authority),
            "console.oidc.ssl.truststore.password": "trust",
        }

    def login(self, client: str) -> Settings:
        """With these settings, librdkafka fetches its tokens itself."""
        return {
            "sasl.mechanism": "OAUTHBEARER",
            "sasl.oauthbearer.method": "oidc",
            "https.ca.location": str(self.authority.certificate),
            "sasl.oauthbearer.client.id": client,
            "sasl.oauthbearer.client.secret": "secret",
            "sasl.oauthbearer.token.endpoint.url": f"{self.issuer}/token",
        }

    def token(self, client: str, resource: str = "kafka") -> str:
        form = f"grant_type=client_credentials&resource=urn:{resource}".encode()
        request = urllib.request.Request(f"{self.issuer}/token", form, {"Authorization": basic(client, "secret")})
        trust = ssl.create_default_context(cafile=self.authority.certificate)
        with urllib.request.urlopen(request, context=trust) as response:
            return str(json.load(response)["access_token"])

    def sign_on(self, scenario: str) -> int:
        """Runs a scenario of sign_on.mjs, and returns its exit code."""
        browser = os.environ.get("CHROMIUM") or shutil.which("chromium-headless-shell") or shutil.which("chromium")
        command = ["node", "sign_on.mjs", scenario, self.console, str(RUN / f"{scenario}.png")]
        environment = {**os.environ, "CHROMIUM": browser or "chromium"}
        return subprocess.run(command, cwd=PROGRAMS, env=environment, check=False).returncode
