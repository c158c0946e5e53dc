//! The table format, through the crate's public interface.

#![cfg(test)]

mod commits;
mod fixture;
mod maintenance;
mod manifests;
mod mutation;
mod parsers;
mod partitioning;
mod samples;
