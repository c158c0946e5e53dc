//! What each service stores in the cluster, and what it does outside.
//!
//! Backups, mirror links, tenants, the operator and the docs read [`DECLARATIONS`], and keep no list of
//! their own. They also run in processes without the services, so the table is below all of them.

pub mod appending;
pub mod commit_marks;
pub mod commit_metadata;
mod declaration;
pub mod hidden;
pub mod jobs;
mod listener;
mod lookup;
mod mirror_cut;
pub mod origin;
mod pattern;
pub mod roles;
pub mod schema_ids;
pub mod settings;
mod table;

pub use declaration::{Backup, CutOrder, Declaration, Mirror, SystemTopic, Tenants};
pub use listener::Listener;
pub use lookup::{
    Instance, Names, PROTECT_SECRETS, SECRET_READERS, all, find, for_tenant, is_mirrored,
    is_of_coordinator, is_reserved, tenant_of,
};
pub use mirror_cut::MirrorCut;
pub use pattern::matches;
pub use table::*;
