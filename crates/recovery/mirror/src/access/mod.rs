//! What stands around the topics: tenants, ACLs, quotas, users, and the settings of groups.

mod item;
mod read;
mod selection;
mod write;

pub(crate) use self::item::{Item, Items, Kind, Value};
pub(crate) use self::read::{Export, export, has_acl, is_ottla, read, unexported};
pub(crate) use self::selection::Selection;
pub(crate) use self::write::write;
