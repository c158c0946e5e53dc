//! Disables and enables users, and lists their connections.

use std::collections::BTreeMap;
use std::time::Duration;

use authentication::Owner;
use system_topics::hidden::DISABLED_USER_PREFIX;
use wire::extension::Extension as _;
pub use wire::extensions::user_access_response::{DisabledUser, UserConnection};
use wire::extensions::{UserAccessRequest, UserAccessResponse};
use wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use wire::messages::{DescribeClusterRequest, IncrementalAlterConfigsRequest};
use wire::{ErrorCode, Revocation, Str};

use super::{Admin, ConfigChange};
use crate::connection::Connection;
use crate::{BoxFuture, CallFuture, Error, Partial, check};

const BROKER_RESOURCE: i8 = 4;
const SET: i8 = 0;

/// A user at one broker.
#[derive(Clone, Debug)]
pub struct UserConnections {
    /// What this broker has applied.
    pub revocation: Option<Revocation>,
    pub count: usize,
    /// The oldest of them, up to a limit.
    pub connections: Vec<UserConnection>,
}

impl Admin {
    /// Ends a user's access on every port, whatever its mechanism, and stops its jobs. The user need
    /// not exist. One that is disabled already keeps its time.
    ///
    /// # Errors
    /// `PolicyViolation` for this client's own user and that of the nodes. `UnsupportedVersion` for
    /// Apache Kafka and older releases.
    pub fn disable_user<'a>(&'a self, user: &'a Str, validate_only: bool) -> CallFuture<'a, ()> {
        Box::pin(async move {
            // A broker that does not know the setting would store it without effect.
            let connection = self.cluster.control().await?;
            let since_ms = match connection.user_connections(user).await?.revocation {
                Some(Revocation::Disabled { since_ms }) => since_ms,
                _ => self.cluster.env().clock().wall_ms(),
            };
            connection.mark_disabled(user, since_ms, validate_only).await
        })
    }

    /// Disables a user as it is disabled in another cluster.
    ///
    /// # Errors
    /// As [`Self::disable_user`], but an older release stores the mark for after its upgrade.
    pub fn copy_disabled_user<'a>(&'a self, user: &'a Str, since_ms: i64) -> CallFuture<'a, ()> {
        Box::pin(
            async move { self.cluster.control().await?.mark_disabled(user, since_ms, false).await },
        )
    }

    /// Undoes [`Self::disable_user`].
    ///
    /// # Errors
    /// The client may not alter the cluster.
    pub fn enable_user<'a>(&'a self, user: &'a Str) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let changes = vec![(setting_of(user), ConfigChange::Delete)];
            self.alter_configs(BROKER_RESOURCE, &Str::new(), changes).await
        })
    }

    /// Returns the users that an administrator has disabled, sorted by name.
    ///
    /// # Errors
    /// The client may not describe the cluster. `UnsupportedVersion` for Apache Kafka and older releases.
    pub fn disabled_users(&self) -> CallFuture<'_, Vec<DisabledUser>> {
        Box::pin(async move { self.cluster.control().await?.disabled_users().await })
    }

    /// Returns the open connections of a user, by broker. A broker that does not enforce a
    /// revocation is a gap with `UnsupportedVersion`.
    pub fn user_connections<'a>(
        &'a self,
        user: &'a Str,
        brokers: &[i32],
        timeout: Duration,
    ) -> BoxFuture<'a, Partial<BTreeMap<i32, UserConnections>>> {
        self.call_brokers(brokers, timeout, |id| {
            Box::pin(async move { self.cluster.broker(id).await?.user_connections(user).await })
        })
    }

    /// Whether a user has no access now. `false` for Apache Kafka and older releases.
    ///
    /// # Errors
    /// The client may not describe the user.
    pub fn is_revoked<'a>(&'a self, user: &'a Owner) -> CallFuture<'a, bool> {
        Box::pin(async move {
            let asked = [(Str::copy_from(&user.name), Str::copy_from(&user.identity))];
            let found = self.describe_principals(&asked).await?;
            Ok(found.iter().flatten().any(|it| Revocation::of(it).is_some()))
        })
    }
}

impl Connection {
    /// Like [`Admin::disabled_users`], as this broker knows them.
    ///
    /// # Errors
    /// As that.
    pub fn disabled_users(&self) -> CallFuture<'_, Vec<DisabledUser>> {
        Box::pin(async move { Ok(self.user_access(Str::new()).await?.disabled_users) })
    }

    async fn user_connections(&self, user: &Str) -> Result<UserConnections, Error> {
        let response = self.user_access(user.clone()).await?;
        Ok(UserConnections {
            revocation: Revocation::from_fields(response.revocation, response.disabled_ms),
            count: usize::try_from(response.connection_count).unwrap_or(0),
            connections: response.connections,
        })
    }

    async fn user_access(&self, user: Str) -> Result<UserAccessResponse, Error> {
        let unsupported = || Error::Refused {
            code: ErrorCode::UnsupportedVersion,
            message: format!(
                "the broker at {} cannot disable users: it runs Apache Kafka, or an older version \
                 of Ottla",
                self.address()
            ),
        };
        let unknown_tagged_fields = UserAccessRequest { user, ..Default::default() }.to_tags()?;
        let request = DescribeClusterRequest { unknown_tagged_fields, ..Default::default() };
        let response = match self.call(&request).await {
            Err(Error::Unsupported(_)) => return Err(unsupported()),
            response => response?,
        };
        check(response.error_code, response.error_message.as_deref())?;
        let found = UserAccessResponse::from_tags(&response.unknown_tagged_fields);
        found.transpose()?.ok_or_else(unsupported)
    }

    async fn mark_disabled(
        &self,
        user: &Str,
        since_ms: i64,
        validate_only: bool,
    ) -> Result<(), Error> {
        let mark = AlterableConfig {
            name: setting_of(user),
            config_operation: SET,
            value: Some(Str::from(since_ms.to_string())),
            ..AlterableConfig::default()
        };
        let resources = vec![AlterConfigsResource {
            resource_type: BROKER_RESOURCE,
            configs: vec![mark],
            ..AlterConfigsResource::default()
        }];
        let request =
            IncrementalAlterConfigsRequest { resources, validate_only, ..Default::default() };
        for result in self.call(&request).await?.responses {
            check(result.error_code, result.error_message.as_deref())?;
        }
        Ok(())
    }
}

fn setting_of(user: &Str) -> Str {
    Str::from(format!("{DISABLED_USER_PREFIX}{user}"))
}
