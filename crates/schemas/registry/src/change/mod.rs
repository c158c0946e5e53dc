//! What requests change. Each function looks at the state, and says which records to write and what
//! to answer; nothing is changed before they are written.

mod delete;
mod register;
mod settings;
mod tags;

pub(crate) use delete::{delete_context, delete_subject, delete_version};
pub(crate) use register::{Registered, Registering, register};
pub(crate) use settings::{ConfigUpdate, delete_config, delete_mode, set_config, set_mode};
pub(crate) use tags::{TagUpdate, update_tags};

#[cfg(test)]
mod id_tests;
#[cfg(test)]
mod tests;
