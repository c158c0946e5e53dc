"""Installs Apache Kafka before the tests lose the network."""

import sys

from harness import nodes
from harness.plugin import is_met

ONLY_OTTLA = ("test_disks", "test_runbooks", "test_transactions")

if __name__ == "__main__" and is_met("Apache Kafka") and not any(name in sys.argv[1] for name in ONLY_OTTLA):
    nodes.apache_libs()
