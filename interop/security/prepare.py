"""Installs OpenLDAP and Helm before the tests that run on hosts lose the network."""

import re
import sys

from identity.slapd import unpack

from harness import install


def is_selected(pattern: str) -> bool:
    return any(re.search(rf"{pattern}|^security/?$", argument) for argument in sys.argv[1:])


if __name__ == "__main__":
    if is_selected("revocation"):
        install.installed("slapd", unpack)
    if is_selected("test_starts|access/?$"):
        install.conda("kubernetes-helm")
