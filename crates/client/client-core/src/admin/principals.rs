//! The sources, lifetimes and groups of users, as the brokers know them.

use system_topics::hidden::USER_ID_PREFIX;
use wire::extension::{DESCRIBED_PRINCIPALS_MAX, Extension as _};
use wire::extensions::describe_principals_request::NamedUser;
use wire::extensions::describe_principals_response::DescribedPrincipal;
use wire::extensions::{DescribePrincipalsRequest, DescribePrincipalsResponse};
use wire::messages::DescribeClusterRequest;
use wire::{Str, Uuid};

use super::{Admin, ConfigChange};
use crate::{CallFuture, Error, check};

const BROKER_RESOURCE: i8 = 4;
const IDS_PER_REQUEST: usize = 500;

impl Admin {
    /// Describes this client's own user. Returns `None` for Apache Kafka and older releases.
    ///
    /// # Errors
    /// No broker can be reached.
    pub fn whoami(&self) -> CallFuture<'_, Option<DescribedPrincipal>> {
        Box::pin(async move { Ok(self.principals(&[]).await?.and_then(|mut own| own.pop())) })
    }

    /// Describes users, each given by its name and its identity. An empty identity stands for whoever
    /// has the name now. Returns `None` for Apache Kafka and older releases.
    ///
    /// # Errors
    /// The client may neither describe the cluster nor use these users as service accounts.
    pub fn describe_principals<'a>(
        &'a self,
        users: &'a [(Str, Str)],
    ) -> CallFuture<'a, Option<Vec<DescribedPrincipal>>> {
        Box::pin(async move {
            let mut all = Vec::new();
            for some in users.chunks(DESCRIBED_PRINCIPALS_MAX) {
                let Some(described) = self.principals(some).await? else { return Ok(None) };
                all.extend(described);
            }
            Ok(Some(all))
        })
    }

    async fn principals(
        &self,
        users: &[(Str, Str)],
    ) -> Result<Option<Vec<DescribedPrincipal>>, Error> {
        if self.cluster.config().controllers {
            return Ok(None);
        }
        let named = |(name, identity)| NamedUser { name, identity, ..NamedUser::default() };
        let users = users.iter().cloned().map(named).collect();
        let unknown_tagged_fields =
            DescribePrincipalsRequest { users, ..Default::default() }.to_tags()?;
        let request = DescribeClusterRequest { unknown_tagged_fields, ..Default::default() };
        let response = match self.cluster.call_control(&request).await {
            Err(Error::Unsupported(_)) => return Ok(None),
            response => response?,
        };
        check(response.error_code, response.error_message.as_deref())?;
        let described = DescribePrincipalsResponse::from_tags(&response.unknown_tagged_fields);
        Ok(described.transpose()?.map(|it| it.principals))
    }

    /// Returns the IDs of the SCRAM users; none for Apache Kafka and older releases.
    ///
    /// # Errors
    /// The client may not describe the cluster.
    pub fn user_ids(&self) -> CallFuture<'_, Vec<(Str, Uuid)>> {
        Box::pin(async move {
            let users = self.describe_scram(None).await?;
            let users: Vec<_> = users.into_iter().map(|(name, _)| (name, Str::new())).collect();
            let described = self.describe_principals(&users).await?.into_iter().flatten();
            Ok(described.filter(|it| it.exists).map(|it| (it.name, it.user_id)).collect())
        })
    }

    /// Gives users the IDs that they have in another cluster, so that they own the jobs copied from
    /// there. A user that does not exist gets its ID when it is created. Does nothing for Apache
    /// Kafka and older releases.
    ///
    /// # Errors
    /// The client may not alter the brokers' settings.
    pub fn set_user_ids<'a>(&'a self, ids: &'a [(Str, Uuid)]) -> CallFuture<'a, ()> {
        Box::pin(async move {
            if ids.is_empty() || self.whoami().await?.is_none() {
                return Ok(());
            }
            for some in ids.chunks(IDS_PER_REQUEST) {
                let changes = some.iter().map(|(user, id)| {
                    (
                        Str::from(format!("{USER_ID_PREFIX}{user}")),
                        ConfigChange::Set(id.to_string().into()),
                    )
                });
                let changes = changes.collect();
                self.alter_configs(BROKER_RESOURCE, &Str::new(), changes).await?;
            }
            Ok(())
        })
    }
}
