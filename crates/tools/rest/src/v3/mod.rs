//! Version 3: clusters, topics, settings, groups, access rules, and records.

mod acls;
mod clusters;
mod configs;
mod groups;
mod partitions;
mod records;
mod resource;
mod routes;
mod stream;
mod topics;

pub(crate) use routes::{ROUTES, schemas};
