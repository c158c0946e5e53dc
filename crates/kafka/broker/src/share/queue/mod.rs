//! Queues: share groups with a dead letter topic or a `queue.*` setting (logic in `share::queue`).
//!
//! `served` is a queue's share partition on its leader, and `task` persists its state. `scan` reads
//! keys and times from the log; `deliver` finds the batches of acquired records. `dead_letters`
//! forwards undeliverable records: `letter` builds them, `target` writes them. `unattended` serves
//! `queue.topics` without consumers, and `trim` deletes their finished records. `timers` does the
//! I/O of the timer index, in a `timer_file`. `stats`, `peek` and `limits` report to operators.
//! `consumers` rejects resets and deletions under AMQP consumers. `owner` checks the permissions for
//! dead letters and trimming. `tenant_retention` makes records expire before a tenant's limit deletes them.

mod consumers;
mod dead_letters;
mod deliver;
mod kept;
mod letter;
mod limits;
mod owner;
mod peek;
mod restored;
mod scan;
mod served;
mod settings;
mod stats;
mod target;
mod task;
mod tenant_retention;
mod timer_file;
mod timers;
mod trim;
mod unattended;

pub(crate) use consumers::RemoteConsumers;
pub(super) use deliver::{Delivery, Wanted};
pub(crate) use peek::record_states;
pub(crate) use restored::{queue_offset, sole_queues};
pub(super) use served::Served;
pub(super) use settings::QueueSettings;
pub(crate) use settings::queues_with_key_order;
pub(super) use stats::Counters;
pub(crate) use target::{RemoteDeadLetters, check_dead_letter_topic};
pub(super) use unattended::Unattended;
