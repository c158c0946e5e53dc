//! Tests of the public interface.

mod behavior;
mod oracle;
mod pieces;
mod processors;
mod script;
mod topologies;
