//! `ottla role`: predefined and custom roles, which are stored as ACLs.

use clap::{Args, Subcommand};
use client_core::{AclRule, Error as ClientError, ResourcePattern};
use kafka_tools::error::Error;
use security::ServiceResource::{Connector, ServiceAccount, Subject};
use security::{Acl, ROLES, Role, RoleAssignment, RoleBinding, RoleError, RoleMember, Scope};
use sorting::SharedSort as _;
use wire::ErrorCode;

use super::Context;
use super::authorization::{Tenants, acls};
use super::show::{Cell, counted, printable, titled_table};

/// The commands for roles.
#[derive(Debug, Subcommand)]
pub enum RoleCommand {
    /// Lists who has which role. This is the default command.
    List,
    /// Lists the predefined roles.
    Predefined,
    /// Grants a predefined role on resources, or on the cluster.
    ///
    /// Example: ottla role grant DeveloperRead --to Group:billing --prefix billing.
    Grant {
        /// The role, such as DeveloperRead.
        role: String,
        /// User:NAME, Group:NAME, or Role:NAME for the members of a custom role.
        #[arg(long = "to", value_name = "PRINCIPAL")]
        principal: String,
        #[command(flatten)]
        resources: Resources,
    },
    /// Revokes a role. What other roles and ACLs allow stays allowed.
    Revoke {
        /// The role.
        role: String,
        /// User:NAME, Group:NAME or Role:NAME.
        #[arg(long, value_name = "PRINCIPAL")]
        from: String,
        #[command(flatten)]
        resources: Resources,
    },
    /// Adds users and groups to a custom role, which ACLs and grants name as Role:NAME.
    AddMember(Members),
    /// Removes users and groups from a custom role.
    RemoveMember(Members),
}

/// What a role is for. Roles for the whole cluster take none of these.
#[derive(Debug, Args)]
pub struct Resources {
    /// The topics, consumer groups and transactional IDs that start with this text.
    #[arg(long, value_name = "TEXT")]
    prefix: Vec<String>,
    /// A topic, or * for all.
    #[arg(long, value_name = "NAME")]
    topic: Vec<String>,
    /// A consumer group, or * for all.
    #[arg(long, value_name = "ID")]
    group: Vec<String>,
    /// A transactional ID, or * for all.
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// A subject of Schema Registry. A name that ends in * is a prefix.
    #[arg(long, value_name = "NAME")]
    subject: Vec<String>,
    /// A connector. A name that ends in * is a prefix.
    #[arg(long, value_name = "NAME")]
    connector: Vec<String>,
    /// A service account, for the role ServiceAccountUser.
    #[arg(long, value_name = "NAME")]
    service_account: Vec<String>,
}

/// A custom role and some of its members.
#[derive(Debug, Args)]
pub struct Members {
    /// The name of the custom role.
    role: String,
    /// User:NAME or Group:NAME.
    #[arg(required = true, value_name = "PRINCIPAL")]
    principals: Vec<String>,
}

/// What is granted or revoked as a whole, in words and as ACLs.
type Assignment = (String, Vec<Acl>);

impl Resources {
    fn assignments(self, role: &str, principal: &str) -> Result<Vec<Assignment>, RoleError> {
        let role = Role::named(role)?;
        let mut scopes: Vec<Scope> = self.prefix.into_iter().map(Scope::Prefix).collect();
        scopes.extend(self.topic.into_iter().map(Scope::Topic));
        scopes.extend(self.group.into_iter().map(Scope::Group));
        scopes.extend(self.transactional_id.into_iter().map(Scope::TransactionalId));
        for (kind, names) in [
            (Subject, self.subject),
            (Connector, self.connector),
            (ServiceAccount, self.service_account),
        ] {
            scopes.extend(names.into_iter().map(|name| Scope::Service(kind, name)));
        }
        if scopes.is_empty() {
            scopes.push(Scope::Cluster);
        }
        let assignment = |scope: Scope| {
            let words = format!("{} for {principal} on {scope}", role.name);
            Ok((words, RoleBinding::new(role, principal, scope)?.acls()))
        };
        scopes.into_iter().map(assignment).collect()
    }
}

impl Members {
    fn assignments(&self) -> Result<Vec<Assignment>, RoleError> {
        let assignment = |principal: &String| {
            let member = RoleMember::new(&self.role, principal)?;
            Ok((format!("Role:{} for {principal}", member.role), vec![member.acl()]))
        };
        self.principals.iter().map(assignment).collect()
    }
}

pub(super) async fn run(command: RoleCommand, context: &mut Context<'_>) -> Result<(), Error> {
    let (assignments, is_grant) = match command {
        RoleCommand::List => return list(context).await,
        RoleCommand::Predefined => return predefined(context),
        RoleCommand::Grant { role, principal, resources } => {
            (resources.assignments(&role, &principal), true)
        }
        RoleCommand::Revoke { role, from, resources } => {
            (resources.assignments(&role, &from), false)
        }
        RoleCommand::AddMember(members) => (members.assignments(), true),
        RoleCommand::RemoveMember(members) => (members.assignments(), false),
    };
    let assignments = assignments.map_err(|error| Error::Refused(error.to_string()))?;
    let existing = acls(context).await?;
    let rules: Vec<_> = assignments.iter().flat_map(|(_, acls)| acls).cloned().map(split).collect();
    if is_grant {
        context.admin.add_entered_acls(&rules).await?;
    } else {
        let is_absent = |(_, acls): &&Assignment| !acls.iter().any(|acl| existing.contains(acl));
        if let Some((words, _)) = assignments.iter().find(is_absent) {
            return Err(Error::Refused(format!(
                "{words} is not granted; list the roles with `ottla role`"
            )));
        }
        context.admin.delete_all_acls(&rules).await?;
    }
    let verb = if is_grant { "granted" } else { "revoked" };
    for (words, acls) in assignments {
        let count = counted(acls.len() as u64, "ACL");
        context.terminal.print(format!("{verb} {} ({count})", printable(&words)))?;
    }
    Ok(())
}

pub(super) fn split(acl: Acl) -> (ResourcePattern, AclRule) {
    let Acl {
        resource_type, resource_name: name, pattern_type, principal, host, operation, ..
    } = acl;
    let rule = AclRule { principal, host, operation, permission: acl.permission_type };
    (ResourcePattern { resource_type, name, pattern_type }, rule)
}

fn rows(acls: Vec<Acl>, is_tenant: impl Fn(&str) -> bool) -> Vec<[String; 4]> {
    let row = |RoleAssignment { tenant, principal, role, scope, is_complete }| {
        let (role, scope) = match scope {
            Some(scope) => (role, scope.to_string()),
            None => (format!("Role:{role}"), "-".to_owned()),
        };
        let within = tenant.map(|tenant| format!(" in tenant {tenant}")).unwrap_or_default();
        let state = if is_complete { "complete" } else { "some are missing" };
        [principal, role, scope + &within, state.to_owned()]
    };
    let mut rows: Vec<_> = RoleAssignment::all(acls, is_tenant).into_iter().map(row).collect();
    rows.shared_sort();
    rows
}

async fn list(context: &mut Context<'_>) -> Result<(), Error> {
    let acls = acls(context).await?;
    let rows = match Tenants::read(context).await {
        // Whoever may not list the tenants has to go by the form of the ACLs.
        Err(Error::Client(ClientError::Refused {
            code: ErrorCode::ClusterAuthorizationFailed,
            ..
        })) => rows(acls, |_| true),
        tenants => {
            let tenants = tenants?;
            rows(acls, |name| tenants.get(name).is_some())
        }
    };
    let columns =
        [("principal", "principal"), ("role", "role"), ("scope", "scope"), ("acls", "acls")];
    titled_table(
        context,
        &columns,
        rows.into_iter().map(|row| row.map(Cell::Text).into()).collect(),
    )
}

fn predefined(context: &mut Context<'_>) -> Result<(), Error> {
    let row = |role: &Role| {
        let scope = if role.is_cluster_wide { "cluster" } else { "resources" };
        [role.name, scope, role.summary].map(Cell::from).into()
    };
    let columns = [("role", "role"), ("scope", "scope"), ("allows", "allows")];
    titled_table(context, &columns, ROLES.iter().map(row).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_role_of_a_tenant_is_judged_by_its_own_names() {
        // This is how `--topic '*'` is stored for a tenant.
        let role = Role::named("DeveloperRead").unwrap();
        let binding = |scope| RoleBinding::new(role, "Group:acme/billing", scope).unwrap().acls();
        let topic_type = binding(Scope::Topic("t".to_owned()))[0].resource_type;
        let mut acls = binding(Scope::Prefix("acme.".to_owned()));
        acls.retain(|acl| acl.resource_type == topic_type);
        let row = |scope, state| ["Group:acme/billing", "DeveloperRead", scope, state];
        assert_eq!(rows(acls.clone(), |_| true), [row("topic:* in tenant acme", "complete")]);
        assert_eq!(rows(acls, |_| false), [row("prefix:acme.", "some are missing")]);
    }
}
