//! A user's permissions on topics, subjects, connectors and service accounts.

use std::collections::{BTreeMap, BTreeSet};

use authentication::Owner;
use sorting::CollectMap as _;
use wire::Str;
use wire::TaggedFields;
use wire::extension::Extension as _;
use wire::extensions::{PermissionsRequest, PermissionsResponse};
use wire::messages::metadata_request::MetadataRequestTopic;
use wire::messages::{DescribeClusterRequest, MetadataRequest};

use crate::{Admin, CallFuture, Cluster, Error, check};

const NAMES_PER_REQUEST: usize = 1_000;
/// The bit of Alter in "authorized operations".
const ALTER: i32 = 1 << wire::acl::ALTER;

/// The operations that ACLs decide, as bit fields. An operation in neither is left to the service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Permissions {
    pub allowed: i32,
    pub denied: i32,
}

/// Why a user cannot give a job to a service account.
#[derive(Debug, thiserror::Error)]
pub enum OwnerError {
    #[error("{setting}={0} requires the role ServiceAccountUser on that service account, or the Alter permission on the cluster", setting = Owner::SETTING)]
    Denied(String),
    #[error("{setting}={0}: the brokers know no such service account or user", setting = Owner::SETTING)]
    Unknown(String),
    #[error(transparent)]
    Brokers(#[from] Error),
}

impl Cluster {
    /// Returns this client's "authorized operations" on topics, which need not exist.
    ///
    /// # Errors
    /// No broker responds.
    pub async fn topic_operations(
        &self,
        topics: &BTreeSet<&str>,
    ) -> Result<BTreeMap<String, i32>, Error> {
        self.tagged_topic_operations(topics, TaggedFields::new()).await
    }

    /// Like [`Self::topic_operations`], to filter a list: the audit log gets no denials from this.
    ///
    /// # Errors
    /// No broker responds.
    pub async fn topic_operations_unlogged(
        &self,
        topics: &BTreeSet<&str>,
    ) -> Result<BTreeMap<String, i32>, Error> {
        self.tagged_topic_operations(topics, PermissionsRequest::default().to_tags()?).await
    }

    async fn tagged_topic_operations(
        &self,
        topics: &BTreeSet<&str>,
        unknown_tagged_fields: TaggedFields,
    ) -> Result<BTreeMap<String, i32>, Error> {
        let named = |it: &&str| MetadataRequestTopic {
            name: Some(Str::copy_from(it)),
            ..Default::default()
        };
        let request = MetadataRequest {
            topics: Some(topics.iter().map(named).collect()),
            allow_auto_topic_creation: false,
            include_topic_authorized_operations: true,
            unknown_tagged_fields,
            ..MetadataRequest::default()
        };
        let told = self.call(&request).await?.topics.into_iter();
        // The minimum value means that the operations were omitted.
        Ok(told
            .filter_map(|it| Some((it.name?.to_string(), it.topic_authorized_operations.max(0))))
            .collect_map())
    }

    /// Returns this client's permissions on each resource, given by its name in ACLs. Apache Kafka and
    /// older releases decide nothing. The audit log gets no denials from this.
    ///
    /// # Errors
    /// No broker responds.
    pub fn permissions(&self, names: Vec<String>) -> CallFuture<'_, Vec<Permissions>> {
        Box::pin(async move {
            let mut all = Vec::with_capacity(names.len());
            for some in names.chunks(NAMES_PER_REQUEST) {
                let names = some.iter().map(|name| Str::copy_from(name)).collect();
                let unknown_tagged_fields =
                    PermissionsRequest { names, ..Default::default() }.to_tags()?;
                let request =
                    DescribeClusterRequest { unknown_tagged_fields, ..Default::default() };
                let response = match self.call(&request).await {
                    Err(Error::Unsupported(_)) => Default::default(),
                    response => response?,
                };
                check(response.error_code, response.error_message.as_deref())?;
                let told = PermissionsResponse::from_tags(&response.unknown_tagged_fields);
                let PermissionsResponse { allowed, denied, .. } =
                    told.transpose()?.unwrap_or_default();
                let told = allowed
                    .into_iter()
                    .zip(denied)
                    .map(|(allowed, denied)| Permissions { allowed, denied });
                all.extend(told.chain(std::iter::repeat(Permissions::default())).take(some.len()));
            }
            Ok(all)
        })
    }

    /// Finds the account that this client's user names as the owner of a job, if the user may use it.
    ///
    /// # Errors
    /// [`OwnerError`].
    pub async fn service_account(&self, name: &str) -> Result<Owner, OwnerError> {
        let asked = [(Str::copy_from(name), Str::new())];
        let found = match Admin::new(self).describe_principals(&asked).await {
            Err(Error::Refused { code: wire::ErrorCode::ClusterAuthorizationFailed, .. }) => {
                return Err(OwnerError::Denied(name.to_owned()));
            }
            found => found?.and_then(|mut all| all.pop()).unwrap_or_default(),
        };
        // Whoever may alter the ACLs can get any permission anyway.
        if !found.may_use && self.own_cluster_operations().await? & ALTER == 0 {
            return Err(OwnerError::Denied(name.to_owned()));
        }
        if !found.exists {
            return Err(OwnerError::Unknown(name.to_owned()));
        }
        Ok(Owner::new(&found.name, &found.identity))
    }
}
