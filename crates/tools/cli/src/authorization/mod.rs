//! `ottla who-can` and `ottla why-denied`: what the ACLs of a cluster mean. The decisions are made
//! by the same code as in a broker.

mod question;
mod secrets;
mod services;
mod tenants;
mod who_can;
mod why_denied;

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use client_core::{Admin, Error as ClientError};
use kafka_tools::error::Error;
use metadata::{Acl, SecretReaders};
use security::{
    AclRules, Asked, Authorizer, Decision, Groups, Operation, Principal, Resource, RoleBinding,
};
use system_topics::Names;
use wire::acl::{ALLOW, PREFIXED};
use wire::{ErrorCode, Str};

use super::Context;

pub(super) use question::Question;
pub(super) use secrets::readers as secret_readers;
pub(super) use tenants::Tenants;
pub(super) use who_can::run as who_can;
pub(super) use why_denied::Denial;

/// The type of brokers in requests about settings.
pub(super) const BROKER: i8 = 4;
/// The source of a setting that nobody has set.
const DEFAULT_CONFIG: i8 = 5;

pub(super) const INCOMPLETE_GROUPS: &str =
    "The groups are incomplete, so the DENY ACLs of all groups apply.";

/// The rules of a cluster.
struct Rights {
    authorizer: Authorizer,
    acls: Vec<Arc<Acl>>,
    rules: AclRules,
    super_users: Vec<Principal>,
    /// Whether `super.users` and the default are known. Brokers of Apache Kafka hide them if they
    /// are set.
    knows_settings: bool,
}

impl Rights {
    /// Reads them from the cluster.
    ///
    /// # Errors
    /// There is no authorizer, or the user of this command may not see the ACLs.
    async fn read(context: &Context<'_>) -> Result<Self, Error> {
        Self::new(acls(context).await?, Settings::read(&context.admin).await?)
    }

    fn new(acls: Vec<Acl>, settings: Settings) -> Result<Self, Error> {
        let acls: Vec<_> = acls.into_iter().map(Arc::new).collect();
        let Settings { super_users: users, allows_without_acls, is_complete, names, readers } =
            settings;
        let authorizer = Authorizer::new(&users, allows_without_acls);
        let authorizer = authorizer.map_err(|error| Error::Refused(error.to_string()))?;
        let users = users.split(';').filter_map(|user| user.trim().parse().ok());
        Ok(Self {
            authorizer,
            rules: AclRules::new(&acls).protecting(names, readers),
            acls,
            super_users: users.collect(),
            knows_settings: is_complete,
        })
    }

    fn decide<'a>(
        &'a self,
        (principal, groups): (&'a Principal, &'a Groups),
        operation: Operation,
        resource: Resource<'a>,
        host: IpAddr,
    ) -> Decision<'a> {
        services::decide(self, &Asked { principal, groups, host, operation, resource })
    }
}

/// The groups to decide with: those given, and the principal itself if it is a group.
fn groups_of(principal: &Principal, given: &[String]) -> Groups {
    let own = (principal.kind == Groups::TYPE).then(|| principal.name.clone());
    let given =
        given.iter().map(|name| Str::copy_from(name.strip_prefix("Group:").unwrap_or(name)));
    Groups::new(given.chain(own), false)
}

/// Returns all ACLs.
///
/// # Errors
/// There is no authorizer, or the user of this command may not see them.
pub(super) async fn acls(context: &Context<'_>) -> Result<Vec<Acl>, Error> {
    acls_of(&context.admin).await
}

pub(super) async fn acls_of(admin: &Admin) -> Result<Vec<Acl>, Error> {
    let listed = match admin.describe_acls(None).await {
        Err(ClientError::Refused { code: ErrorCode::SecurityDisabled, .. }) => {
            let text = "the cluster has no authorizer, so all operations are allowed; set \
                     authorizer.class.name to enable ACLs";
            return Err(Error::Refused(text.to_owned()));
        }
        listed => listed?,
    };
    let acls = listed.into_iter().map(|(pattern, rule)| Acl {
        resource_type: pattern.resource_type,
        resource_name: pattern.name,
        pattern_type: pattern.pattern_type,
        principal: rule.principal,
        host: rule.host,
        operation: rule.operation,
        permission_type: rule.permission,
    });
    Ok(acls.collect())
}

/// Returns the principals in `super.users`; none if the brokers hide the setting from this client.
pub(super) async fn super_users(context: &Context<'_>) -> Result<Vec<String>, Error> {
    let settings = match Settings::read(&context.admin).await {
        Err(Error::Client(ClientError::Refused {
            code: ErrorCode::ClusterAuthorizationFailed,
            ..
        })) => return Ok(Vec::new()),
        read => read?,
    };
    Ok(settings.super_users.split(';').map(|user| user.trim().to_owned()).collect())
}

/// The settings of the authorizer.
struct Settings {
    super_users: String,
    allows_without_acls: bool,
    is_complete: bool,
    /// Tells which topics hold secrets.
    names: Names,
    readers: SecretReaders,
}

impl Settings {
    /// Asks one of the brokers.
    async fn read(admin: &Admin) -> Result<Self, Error> {
        let brokers = admin.describe_cluster(false).await?.brokers;
        let id = brokers.first().map_or(-1, |broker| broker.broker_id);
        let id = Str::from(id.to_string());
        let entries = admin.describe_config_synonyms(BROKER, &id).await?;
        let mut is_complete = true;
        let mut value = |name: &str| {
            let found = entries.iter().find(|entry| entry.name == name);
            let value = found.and_then(|entry| entry.value.as_ref());
            is_complete &= found.is_some() == value.is_some();
            value.map(Str::to_string).unwrap_or_default()
        };
        let super_users = value("super.users");
        let allows = value("allow.everyone.if.no.acl.found");
        let allows_without_acls = allows.trim().eq_ignore_ascii_case("true");
        let of_tenant = admin.cluster().tenant().await?.is_some();
        let readers = SecretReaders::read(|name| {
            let mut set =
                entries.iter().filter(|it| !of_tenant && it.config_source != DEFAULT_CONFIG);
            set.find(|it| it.name == name)?.value.as_deref()
        });
        let names = match readers {
            SecretReaders::All => Names::default(),
            SecretReaders::Only(_) => admin.system_topic_names().await?,
        };
        Ok(Self { super_users, allows_without_acls, is_complete, names, readers })
    }
}

/// An address that no ACL names.
const ELSEWHERE: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// Says why, in words.
fn reason(decision: &Decision<'_>) -> String {
    match decision {
        Decision::SuperUser => "it is in super.users".to_owned(),
        Decision::SuperGroup(name) => format!("Group:{name} is in super.users"),
        Decision::Acl(acl) => match RoleBinding::of(acl) {
            Some(RoleBinding { principal, role, scope }) => {
                format!("role {} of {principal} on {scope}", role.name)
            }
            None => described(acl),
        },
        Decision::WithoutAcls { allowed: true } => {
            "no ACL matches the resource, and allow.everyone.if.no.acl.found is true".to_owned()
        }
        Decision::WithoutAcls { allowed: false } => "no ACL matches the resource".to_owned(),
        Decision::SecretTopic => {
            "the topic holds secrets, so an ACL for all topics does not cover it".to_owned()
        }
        Decision::NotAllowed => {
            "the ACLs on the resource allow this only to other principals".to_owned()
        }
    }
}

/// Describes an ACL: `ALLOW User:ann READ on topic orders*`.
fn described(acl: &Acl) -> String {
    let permission = if acl.permission_type == ALLOW { "ALLOW" } else { "DENY" };
    let operation = question::operation_name(acl.operation);
    let kind = question::kind_name(acl.resource_type);
    let end = if acl.pattern_type == PREFIXED { "*" } else { "" };
    let from = if acl.host == "*" { String::new() } else { format!(" from {}", acl.host) };
    let Acl { principal, resource_name, .. } = acl;
    format!("{permission} {principal} {operation} on {kind} {resource_name}{end}{from}")
}
