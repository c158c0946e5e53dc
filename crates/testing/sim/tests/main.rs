//! The first seeds of each simulation, and a test of its invariants.

mod encrypted;
mod seeds;
