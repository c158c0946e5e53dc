//! Tests of the public interface.

mod behavior;
mod oracle;
mod processors;
mod script;
mod topologies;
