"""A small shop on three secure nodes, with every product, one ledger, and the events that it has to survive."""
