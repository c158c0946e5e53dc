//! Backups, restores and branches of simulated clusters, as one test binary.

mod branches;
mod encrypted;
mod faults;
mod restores;
mod support;
mod transfers;
