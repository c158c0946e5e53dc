//! Mirror links between simulated clusters.

mod faults;
mod seeds;
mod support;
mod verbs;
