"""What the suites share: nodes, clusters, servers, installed clients, faults, background load, and waiting."""
