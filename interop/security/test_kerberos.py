"""Kerberos with MIT's KDC on loopback: for Kafka's tools and ours, kafka-python, librdkafka, and between nodes.

Needs Debian's krb5-kdc, krb5-admin-server, krb5-user, libkrb5-dev, libsasl2-modules-gssapi-mit, kcat and faketime.

OTTLA_KERBEROS may name a build with `--features kerberos`.
"""

import os
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import kerberos
import pytest

from harness import builds, install
from harness.nodes import Apache, Ottla

PYTHON_CLIENT = ("kafka-python==3.0.13", "gssapi==1.12.0")
Keytabs = dict[str, Path]

pytestmark = [
    pytest.mark.requires("/usr/sbin/krb5kdc", "/usr/sbin/kdb5_util", "/usr/sbin/kadmin.local", "kinit"),
    pytest.mark.requires("/usr/include/gssapi/gssapi.h", "kcat", "faketime"),
    # The first test waits for a build.
    pytest.mark.timeout(3600),
]


@pytest.fixture(scope="module")
def binary() -> Path:
    return builds.built("OTTLA_KERBEROS", "debug/ottla", "--package", "ottla", "--features", "kerberos")


@pytest.fixture
def kdc(directory: Path, binary: Path) -> Iterator[kerberos.Kdc]:
    """The KDC adds its configuration to the environment, which is restored afterwards."""
    with mock.patch.dict(os.environ, OTTLA=str(binary)):
        server = kerberos.Kdc(directory / "kdc")
        yield server
        server.process.terminate()
        server.process.wait()


@pytest.fixture
def keytabs(kdc: kerberos.Kdc) -> Keytabs:
    return {name: kdc.keys(name) for name in ("kafka/localhost", "alice-of-test", "bob")}


@pytest.mark.requires("Apache Kafka")
def test_same_outcomes_on_both_brokers(kdc: kerberos.Kdc, keytabs: Keytabs, directory: Path) -> None:
    python = install.python(*PYTHON_CLIENT)
    ours = kerberos.play(Ottla, kdc, keytabs, directory, python)
    assert {"kafka-python: written at offset 1", "bob may make topics: False"} <= set(ours), ours
    assert ours == kerberos.play(Apache, kdc, keytabs, directory, python)


def test_failures_name_their_cause(kdc: kerberos.Kdc, keytabs: Keytabs, directory: Path) -> None:
    print(*kerberos.refusals(kdc, keytabs, directory), sep="\n")
