//! `ottla service-account`: users whose password nobody has, and as which others may run jobs.

use clap::{Args, Subcommand};
use kafka_tools::error::Error;
use security::{Acl, Role, RoleBinding, RoleError, Scope, ServiceResource};
use wire::Str;

use super::{check_name, check_not_reserved, is_super_user, password, principal};
use crate::Context;
use crate::authorization::acls;
use crate::show::{Cell, titled_table};

/// The commands for service accounts.
#[derive(Debug, Subcommand)]
pub enum ServiceAccountCommand {
    /// Lists who may use which service account. This is the default command.
    List,
    /// Creates a service account. Change its roles with `ottla role`, and delete it with `ottla user`.
    ///
    /// Example: ottla service-account create billing-jobs --for Group:billing --prefix billing.
    Create(NewAccount),
}

/// A new service account.
#[derive(Debug, Args)]
pub struct NewAccount {
    /// The name of the account.
    name: String,
    /// Who may run jobs as the account: User:NAME, Group:NAME or Role:NAME. Can be repeated.
    #[arg(long = "for", value_name = "PRINCIPAL", required = true)]
    users: Vec<String>,
    /// Makes it the ResourceOwner of the topics, groups and transactional IDs that start with this
    /// text. Can be repeated.
    #[arg(long, value_name = "TEXT")]
    prefix: Vec<String>,
}

pub(crate) async fn run(
    command: Option<ServiceAccountCommand>,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    if let Some(ServiceAccountCommand::Create(new)) = command {
        return new.create(context).await;
    }
    let bindings = RoleBinding::all(&acls(context).await?).into_iter();
    let rows = bindings.filter_map(|(binding, _)| match binding.scope {
        Scope::Service(ServiceResource::ServiceAccount, name) => {
            Some(vec![Cell::Text(name), Cell::Text(binding.principal)])
        }
        _ => None,
    });
    titled_table(context, &[("account", "account"), ("principal", "principal")], rows.collect())
}

impl NewAccount {
    fn acls(&self) -> Result<Vec<Acl>, RoleError> {
        let mut acls = Vec::new();
        for user in &self.users {
            let scope = Scope::Service(ServiceResource::ServiceAccount, self.name.clone());
            acls.extend(RoleBinding::new(Role::named("ServiceAccountUser")?, user, scope)?.acls());
        }
        for scope in self.prefix.iter().cloned().map(Scope::Prefix) {
            acls.extend(
                RoleBinding::new(Role::named("ResourceOwner")?, &principal(&self.name), scope)?
                    .acls(),
            );
        }
        Ok(acls)
    }

    async fn create(self, context: &mut Context<'_>) -> Result<(), Error> {
        let name = Str::copy_from(&self.name);
        check_name(&name).map_err(Error::Refused)?;
        check_not_reserved(&name)?;
        let new = self.acls().map_err(|error| Error::Refused(error.to_string()))?;
        let Some(known) = context.admin.describe_principals(&[(name.clone(), Str::new())]).await?
        else {
            return Err(Error::Refused("the brokers do not support service accounts".to_owned()));
        };
        // Its users would get the permissions that the name has already.
        let has_acls =
            acls(context).await?.iter().any(|it| principal(&name) == Role::split(&it.principal).1);
        if has_acls || known.iter().any(|it| it.exists) || is_super_user(context, &name).await? {
            return Err(Error::Refused(format!(
                "{name} is a user or has ACLs already; choose another name"
            )));
        }
        context.admin.set_password(&name, &password::random(context)).await?;
        let rules: Vec<_> = new.into_iter().map(crate::role::split).collect();
        if let Err(error) = context.admin.add_entered_acls(&rules).await {
            // If this fails too, nobody can log in as what is left.
            _ = context.admin.delete_user(&name).await;
            return Err(error.into());
        }
        context.terminal.print_error(format!("created service account {name}"));
        Ok(())
    }
}
