"""Strimzi's two forms of an OAuth listener, with a JWKS that is served over HTTPS."""

import base64
import functools
import json
import ssl
import subprocess
import time
from contextlib import ExitStack
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from applications import certificate_secret, self_signed, write
from kube_api import GATEWAY, Object, spawn
from namespace import CLUSTER, TLS, Bed, kafka, pool, resource
from workload import tls_client

from harness.servers import output
from harness.waiting import expect

ISSUER = "https://issuer.example"


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def serve_keys(stack: ExitStack, pem: Path) -> str:
    """The key in `pem` serves HTTPS and signs the tokens. Returns the URL of the JWKS."""
    modulus = bytes.fromhex(output("openssl", "rsa", "-in", pem, "-noout", "-modulus").split("=")[1])
    key = {"kty": "RSA", "kid": "1", "n": encode(modulus), "e": "AQAB"}
    pem.with_name("keys").write_text(json.dumps({"keys": [key]}))
    handler = functools.partial(SimpleHTTPRequestHandler, directory=str(pem.parent))
    server = stack.enter_context(ThreadingHTTPServer((GATEWAY, 0), handler))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    spawn(server.serve_forever)
    stack.callback(server.shutdown)
    return f"https://{GATEWAY}:{server.server_port}/keys"


def token(pem: Path, claims: Object, _config: str) -> tuple[str, float]:
    now = int(time.time())
    valid = {"iss": ISSUER, "aud": "kafka", "sub": "1", "name": "ann", "iat": now, "exp": now + 600}
    text = ".".join(encode(json.dumps(it).encode()) for it in ({"alg": "RS256", "kid": "1"}, valid | claims))
    signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", pem], input=text.encode())
    return f"{text}.{encode(signature)}", now + 600.0


def listeners(url: str) -> list[Object]:
    fields = {
        "type": "oauth",
        "jwksEndpointUri": url,
        "validIssuerUri": ISSUER,
        "checkAudience": True,
        "clientId": "kafka",
        "userNameClaim": "name",
        "tlsTrustedCertificates": [{"secretName": "provider", "pattern": "*.crt"}],
    }
    handler = "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler"
    config = {
        "sasl.enabled.mechanisms": "OAUTHBEARER",
        "oauthbearer.sasl.server.callback.handler.class": handler,
        "oauthbearer.sasl.jaas.config": f"""org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required
            unsecuredLoginStringClaim_sub="unused" oauth.jwks.endpoint.uri="{url}" oauth.valid.issuer.uri="{ISSUER}"
            oauth.check.audience="true" oauth.client.id="kafka" oauth.username.claim="name"
            oauth.ssl.truststore.location="/mnt/provider/ca.crt" oauth.ssl.truststore.type="PEM";""",
    }
    custom = {"type": "custom", "sasl": True, "listenerConfig": config}
    return [TLS | {"authentication": fields}, TLS | {"name": "custom", "port": 9094, "authentication": custom}]


def test_oauth(bed: Bed, directory: Path, stack: ExitStack) -> None:
    pem, other = directory / "provider.pem", directory / "other.pem"
    certificate, key = self_signed(f"subjectAltName=IP:{GATEWAY}", "basicConstraints=CA:FALSE")
    pem.write_bytes(key + certificate)
    other.write_bytes(self_signed()[1])
    cluster = kafka(
        listeners=listeners(serve_keys(stack, pem)),
        authorization={"type": "simple", "superUsers": ["ann"]},
        config={"principal.builder.class": "io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder"},
        template={
            "pod": {"volumes": [{"name": "provider", "secret": {"secretName": "provider"}}]},
            "kafkaContainer": {"volumeMounts": [{"name": "provider", "mountPath": "/mnt/provider"}]},
        },
    )
    with bed.namespace("oauth") as space:
        space.apply(certificate_secret("provider", {"ca.crt": certificate}), pool("nodes", 1), cluster)
        space.apply(resource("KafkaTopic", "orders", {}))
        space.wait("kafkas", CLUSTER)
        space.wait("kafkatopics", "orders")
        for port in (9093, 9094):
            config = tls_client(space, port, security_protocol="SASL_SSL", sasl_mechanism="OAUTHBEARER")
            for signer, claims, expected in (
                (pem, {}, "ok"),
                (pem, {"name": "bob"}, "TOPIC_AUTHORIZATION_FAILED"),
                (pem, {"iss": "other"}, "_AUTHENTICATION"),
                (pem, {"aud": "other"}, "_AUTHENTICATION"),
                (other, {}, "_AUTHENTICATION"),
            ):
                found = write(config | {"oauth_cb": functools.partial(token, signer, claims)}, "orders")
                expect(found == expected, f"port {port}, {signer.name}, {claims}: {found}")
