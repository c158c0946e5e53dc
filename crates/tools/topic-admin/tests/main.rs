//! Renames and repartitions on simulated clusters, as one test binary.

mod added_partitions;
mod crashes;
mod platform;
mod renames;
mod repartitions;
#[path = "../../../recovery/backup/tests/sim_cluster.rs"]
mod sim_cluster;
mod support;
mod switches;
mod unseen_groups;
