//! The requests about a user's ACLs, quotas and credentials.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::acl::Acl;
use crate::Call;
use crate::cluster::ClusterRef;

/// Describes what a cluster stores for each of these user names.
#[derive(Serialize, Deserialize)]
pub struct Describe {
    pub cluster: ClusterRef,
    pub names: Vec<String>,
    /// False for a cluster without an authorizer, which rejects requests for ACLs.
    pub has_acls: bool,
}

#[derive(Default, Clone, Serialize, Deserialize)]
#[serde(default)]
pub struct User {
    pub acls: BTreeSet<Acl>,
    pub quotas: BTreeMap<String, f64>,
    /// Whether it has a credential for SCRAM-SHA-512.
    pub has_password: bool,
}

impl Call for Describe {
    const NAME: &'static str = "user.describe";
    type Reply = Vec<User>;
}

/// Changes what a cluster stores for a user name.
#[derive(Serialize, Deserialize)]
pub struct Alter {
    pub cluster: ClusterRef,
    pub name: String,
    /// In this order.
    pub changes: Vec<Change>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    RemovePassword,
    AddAcls(Vec<Acl>),
    RemoveAcls(Vec<Acl>),
    /// `None` removes a quota.
    Quotas(Vec<(String, Option<f64>)>),
    SetPassword(String),
    /// Revokes the certificates that the operator has issued for this name so far.
    RevokeCertificates,
}

impl Call for Alter {
    const NAME: &'static str = "user.alter";
    type Reply = ();
}
