//! The command topic, from which every server of a service builds the same catalog.
//!
//! There is no leader. A server plans a statement against its catalog and appends the result with
//! that catalog's version. Every server accepts a record only if no other was accepted since that
//! version. So of two concurrent statements one wins, and the other is planned again.

mod log;
mod record;
mod snapshot;
mod state;
mod warnings;

pub(crate) use log::CommandLog;
pub(crate) use record::{Action, Entry};
pub(crate) use snapshot::{Origin, Snapshot};
pub(crate) use state::Accepted;
pub(crate) use warnings::{Note, TopicIds};
