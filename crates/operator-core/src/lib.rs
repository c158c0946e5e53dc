//! The decisions of the Kubernetes operator, as pure state machines.
