//! The settings that a cluster stores once, and what each node inherits of them.
//!
//! [`config::cluster`] says which settings these are, and under which names the metadata log has them.
//! This crate decides; the module `cluster_settings` of the crate `node` does the I/O.
//!
//! - A broker *inherits* each stored value for which it has no *own* one from its file, environment or
//!   command line. It does so after its metadata has caught up, and before it opens a store.
//! - It then stores its [`NodeState`]: its own values, the settings that are *pending* until its next
//!   start, and what it *lacks*. The controller and the schedulers of jobs avoid a broker that lacks
//!   what they need. A cluster that uses none of these settings stores nothing.
//! - An own value that all brokers share is *adopted*, so that their next starts need no flag.
//! - A secret is stored once for each broker, *sealed* for that broker's [`NodeKey`]. Whoever can open
//!   it seals it for those that have no copy of its version. So no key is ever sent or shared.
//!
//! Each step is one atomic change of the metadata, and follows from the metadata alone. After a crash
//! between two steps, the next start takes the missing one.

mod adoption;
mod alteration;
mod client;
mod description;
mod directories;
mod inheritance;
mod sealing;
mod stored;
#[cfg(test)]
mod tests;

pub use adoption::Adoption;
pub use alteration::{Alteration, BACKUP_WITHOUT_SECRETS, Holdings, Rejection};
pub use client::{Response, alter, describe};
pub use config::cluster::{is_secret, is_setting};
pub use description::{Description, Node, NodeState, Note, NoteKind, OwnSetting};
pub use directories::{Directory, SHARED_DIRECTORIES, new_directory_id};
pub use inheritance::{Findings, Inherited, LocalNode, OpenStore, STORES};
pub use sealing::NodeKey;
pub use stored::{Edits, Stored};
