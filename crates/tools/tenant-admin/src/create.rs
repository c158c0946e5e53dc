//! Creates a tenant, unless it would take over names or be open to others by accident.

use std::collections::BTreeSet;
use std::time::Duration;

use client_core::{AclRule, Admin, Error as ClientError, ResourcePattern};
use security::Role;
use wire::ErrorCode;

use crate::contents::Contents;
use crate::{Changes, DELETED, Error, alter, find, state, tables};

const METADATA_POLL: Duration = Duration::from_millis(50);
const METADATA_TIMEOUT: Duration = Duration::from_secs(10);

pub struct NewTenant<'a> {
    pub name: &'a str,
    /// The principals in the cluster's `super.users`.
    pub super_users: &'a [String],
    /// Whether the tenant gets what has its prefix already.
    pub adopts: bool,
    /// How the user asks for that, such as "add --adopt".
    pub adopt_advice: &'a str,
}

/// The plan to create a tenant.
pub struct Creation {
    name: String,
    /// The principals outside the tenant that existing ACLs give access to it.
    pub outsiders: Option<String>,
}

impl Creation {
    /// Plans the creation, and changes nothing.
    ///
    /// # Errors
    /// The name is not valid, it or its prefix is in use, or the cluster has no authorizer.
    pub async fn plan(admin: &Admin, new: &NewTenant<'_>) -> Result<Self, Error> {
        config::tenant::check_name(new.name).map_err(Error::Rejected)?;
        check_authorizer(admin, new.name).await?;
        let (name, contents) = (new.name, Contents::read(admin, new.name).await?);
        let state = find(admin, name).await?.map(|tenant| tenant.state);
        let example = match contents.example() {
            // A table outlives its topic.
            None if state.is_none() && !new.adopts => {
                let tables = tables(admin, name).await.map_err(|error| {
                    Error::Rejected(format!(
                        "cannot create tenant {name}: cannot check whether an Iceberg table would \
                         belong to it: {error}; try again, or {}",
                        new.adopt_advice
                    ))
                })?;
                tables.first().map(|table| format!("the table {table}"))
            }
            example => example,
        };
        match new.obstacle(state.as_deref(), &contents, example) {
            Some(why) => Err(Error::Rejected(format!("cannot create tenant {name}: {why}"))),
            None => {
                Ok(Self { name: name.to_owned(), outsiders: holders(contents.outside_acls.iter()) })
            }
        }
    }

    /// Creates the tenant, and waits until a broker shows it. Give its users their passwords only
    /// afterwards: before, they would be users of the cluster.
    ///
    /// # Errors
    /// The cluster rejects a setting, or does not support tenants.
    pub async fn execute(&self, admin: &Admin, settings: Changes) -> Result<(), Error> {
        alter(admin, &self.name, [state("active"), settings].concat()).await?;
        let env = admin.cluster().env();
        let deadline = env.now() + METADATA_TIMEOUT;
        // Apache Kafka stores any broker setting, but does not show one that it does not know.
        while find(admin, &self.name).await?.is_none_or(|tenant| tenant.state != "active") {
            if env.now() >= deadline {
                let text =
                    "the brokers do not support tenants: they run Apache Kafka or an older Ottla";
                return Err(Error::Rejected(text.to_owned()));
            }
            env.sleep(METADATA_POLL).await;
        }
        Ok(())
    }
}

impl NewTenant<'_> {
    fn obstacle(
        &self,
        state: Option<&str>,
        contents: &Contents,
        example: Option<String>,
    ) -> Option<String> {
        let prefix = format!("User:{}/", self.name);
        let super_user = self.super_users.iter().find(|it| it.starts_with(&prefix));
        let advice = format!("choose another name, or {}", self.adopt_advice);
        Some(match (state, super_user, example) {
            (_, Some(user), _) => format!("it would confine the super user {user}"),
            // One without users is left by a run that failed half way.
            (Some(state), ..) if state != DELETED && contents.has_users() => {
                "it already exists".to_owned()
            }
            _ if self.adopts => return None,
            (Some(DELETED), ..) => format!(
                "a tenant of that name was deleted, and some of its state may be left; {advice}"
            ),
            (None, _, Some(example)) => format!("{example} would belong to it; {advice}"),
            _ => {
                // An ACL for all names is meant to cover future ones.
                let holders =
                    holders(contents.outside_acls.iter().filter(|(it, _)| it.name != "*"))?;
                format!("existing ACLs would give {holders} access to it; remove them, {advice}")
            }
        })
    }
}

async fn check_authorizer(admin: &Admin, name: &str) -> Result<(), Error> {
    let cluster =
        ResourcePattern { resource_type: 4, name: "kafka-cluster".into(), pattern_type: 3 };
    match admin.describe_acls(Some(&cluster)).await {
        Err(ClientError::Refused { code: ErrorCode::SecurityDisabled, .. }) => {
            Err(Error::Rejected(format!(
                "cannot create tenant {name}: the cluster has no authorizer, so every client outside \
                 a tenant could read its topics; set authorizer.class.name, or start the node with \
                 --secure"
            )))
        }
        described => Ok(described.map(drop)?),
    }
}

/// Lists the principals of ACLs, if there are any.
fn holders<'a>(acls: impl Iterator<Item = &'a (ResourcePattern, AclRule)>) -> Option<String> {
    let all: BTreeSet<&str> = acls.map(|(_, rule)| Role::split(&rule.principal).1).collect();
    (!all.is_empty()).then(|| Vec::from_iter(all).join(", "))
}
