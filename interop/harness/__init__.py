"""What the pytest suites share: clusters on hosts in network namespaces, faults, background load, and waiting."""

from harness.cluster import Cluster, Fault, Node
from harness.load import Arrivals, Attempt, Loop
from harness.waiting import succeed
from hosts import Failure, expect, until

__all__ = ["Arrivals", "Attempt", "Cluster", "Failure", "Fault", "Loop", "Node", "expect", "succeed", "until"]
