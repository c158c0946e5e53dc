//! Plans which brokers hold which replicas, and limits how fast the replicas are copied.
//!
//! [`Survey`] asks a cluster what it holds. From its [`Layout`], [`raise`], [`resize`], [`grow`],
//! [`drain`] and [`balance`] compute [`Move`]s without asking anybody. [`throttle`] limits their copies.
//! [`goals`] plans for the balancer, which also knows traffic and disk space.

mod advance;
mod balance;
mod cordon;
pub mod goals;
mod growth;
mod layout;
mod leaders;
mod new_topic;
pub mod pace;
mod replicas;
mod restart;
mod shares;
pub mod status;
mod successors;
mod survey;
#[cfg(test)]
mod testing;
pub mod throttle;

pub use advance::{CHANGES_MAX, COPIES_MAX, advance, advance_growth};
pub use balance::balance;
pub use cordon::{set_cordon, uncordon_absent};
pub use growth::{Need, grow};
pub use layout::{Broker, Cost, Layout, Move, Partition, topics_of};
pub use new_topic::check_min_in_sync;
pub use replicas::{DrainError, Drained, drain, raise, resize};
pub use restart::{InSync, RestartCheck, RestartSurvey, Voter};
pub use survey::{MIN_IN_SYNC, Survey, is_unknown_topic, min_in_sync, names, topic_settings};
