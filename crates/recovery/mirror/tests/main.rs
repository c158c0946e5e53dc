//! Mirror links between simulated clusters.

mod brokers;
mod cuts;
mod deletions;
mod expired_groups;
mod failbacks;
mod faults;
mod fencing;
mod figures;
mod restores;
mod scale;
mod schemas;
mod seeds;
mod standby;
mod support;
mod trimmed;
mod truncation;
mod verbs;
