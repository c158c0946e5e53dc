"""Installs Apache Kafka before the tests lose the network."""

import sys

from harness import nodes
from harness.plugin import is_met

if __name__ == "__main__" and is_met("Apache Kafka") and "test_runbooks" not in sys.argv[1]:
    nodes.apache_libs()
