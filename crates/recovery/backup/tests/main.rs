//! Backups, restores and branches of simulated clusters, as one test binary.

mod accidents;
mod branches;
mod continuous;
mod costs;
mod encrypted;
mod expired_groups;
mod faults;
mod fences;
mod free_names;
mod increments;
mod namesakes;
mod offset_gaps;
mod partial;
mod partial_restores;
mod passphrases;
mod prunes;
mod restores;
mod schedules;
mod schema_ids;
mod sim_cluster;
mod support;
mod times;
mod transfers;
mod trimmed;
mod upkeep;
mod write_once;
