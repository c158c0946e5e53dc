"""npm's oidc-provider on loopback, and Chromium as the browser that signs in there."""

import json
import os
import pathlib
import ssl
import subprocess
import urllib.request

from identity_cluster import Settings, basic, truststore

from harness import browser
from harness.certificates import Authority
from harness.nodes import free_port
from harness.servers import Server


class Provider(Server):
    def __init__(self, directory: pathlib.Path, authority: Authority) -> None:
        super().__init__(directory)
        self.authority = authority
        self.issuer, self.console = f"https://127.0.0.1:{self.port}", f"https://127.0.0.1:{free_port()}"
        self.programs = browser.copy_with_packages(pathlib.Path(__file__).parent, directory / "programs")

    def command(self) -> list[object]:
        identity = self.authority.sign("provider")
        files = [identity.with_suffix(suffix) for suffix in (".key", ".crt")]
        return ["node", self.programs / "provider.mjs", self.port, f"{self.console}/auth/callback", *files]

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
        command = ["node", "sign_on.mjs", scenario, self.console, str(self.directory / f"{scenario}.png")]
        environment = {**os.environ, "CHROMIUM": browser.chromium()}
        return subprocess.run(command, cwd=self.programs, env=environment, check=False).returncode
