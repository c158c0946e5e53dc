//! The requests about a tenant.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Call;
use crate::cluster::ClusterRef;

#[derive(Serialize, Deserialize)]
pub struct Tenant {
    /// `active` or `suspended`.
    pub state: String,
    pub settings: BTreeMap<String, String>,
}

/// Describes a tenant, unless it is deleted or has never existed.
#[derive(Serialize, Deserialize)]
pub struct Describe {
    pub cluster: ClusterRef,
    pub name: String,
}

impl Call for Describe {
    const NAME: &'static str = "tenant.describe";
    type Reply = Option<Tenant>;
}

/// Creates a tenant, and returns the principals outside it that have access to it.
#[derive(Serialize, Deserialize)]
pub struct Create {
    pub cluster: ClusterRef,
    pub name: String,
    pub settings: BTreeMap<String, String>,
    pub adopts: bool,
    /// Those of the cluster.
    pub super_users: Vec<String>,
}

impl Call for Create {
    const NAME: &'static str = "tenant.create";
    type Reply = Option<String>;
}

/// Changes the settings or the state of a tenant.
#[derive(Serialize, Deserialize)]
pub struct Alter {
    pub cluster: ClusterRef,
    pub name: String,
    /// `None` removes a setting.
    pub changes: BTreeMap<String, Option<String>>,
}

impl Call for Alter {
    const NAME: &'static str = "tenant.alter";
    type Reply = ();
}

/// Deletes a tenant with its topics, groups and users, if it exists.
#[derive(Serialize, Deserialize)]
pub struct Delete {
    pub cluster: ClusterRef,
    pub name: String,
}

impl Call for Delete {
    const NAME: &'static str = "tenant.delete";
    type Reply = ();
}
