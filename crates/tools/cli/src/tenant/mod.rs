//! `ottla tenant`: virtual clusters with their own names, users, ACLs and limits.

mod contents;
mod create;
mod limits;

use clap::Subcommand;
use client_core::{ConfigChange, TenantDescription};
use config::tenant::{STATE, setting_name};
use contents::Contents;
use create::Create;
use kafka_tools::error::Error;
use limits::Limits;
use wire::Str;

use super::Context;
use super::show::{Cell, table};

const BROKER: i8 = 4;
const DELETED: &str = "deleted";

/// The commands for tenants.
#[derive(Debug, Subcommand)]
pub enum TenantCommand {
    /// Lists the tenants with their limits. This is the default command.
    List,
    /// Creates a tenant with an administrator, and prints that user's client properties.
    ///
    /// The tenant's users see only its topics, groups, transactional IDs, users, ACLs and schemas,
    /// under any names. To you, its topic `orders` is `NAME.orders` and its user `ann` is
    /// `NAME/ann`.
    ///
    /// Example: ottla tenant create acme --partitions 500 --produce-rate 50MB
    Create(Create),
    /// Changes the limits of a tenant, or gives it an encryption key.
    ///
    /// Example: ottla tenant set acme --storage 500GB --partitions unlimited
    Set {
        /// The name of the tenant.
        name: String,
        /// The limits.
        #[command(flatten)]
        limits: Box<Limits>,
    },
    /// Disconnects the users of a tenant and keeps them out. Its data stays.
    Suspend {
        /// The name of the tenant.
        name: String,
    },
    /// Lets the users of a suspended tenant connect again.
    Resume {
        /// The name of the tenant.
        name: String,
    },
    /// Deletes a tenant with its users, ACLs, quotas, groups and schemas. Its name stays reserved.
    Delete {
        /// The name of the tenant.
        name: String,
        /// Also deletes its topics with all their records. Without this it must have none.
        #[arg(long)]
        with_topics: bool,
    },
}

/// Values for the settings of a tenant; `None` removes one.
type Changes = Vec<(String, Option<String>)>;

pub(super) async fn run(command: TenantCommand, context: &mut Context<'_>) -> Result<(), Error> {
    super::reject_tenant(context, "managing tenants").await?;
    match command {
        TenantCommand::List => list(context).await,
        TenantCommand::Create(create) => create.run(context).await,
        TenantCommand::Set { name, limits } => {
            let changes = limits.changes();
            if changes.is_empty() {
                return Err(Error::Refused("no limit was given; see --help".to_owned()));
            }
            change(context, &name, changes, "changed").await
        }
        TenantCommand::Suspend { name } => {
            change(context, &name, state("suspended"), "suspended").await
        }
        TenantCommand::Resume { name } => change(context, &name, state("active"), "resumed").await,
        TenantCommand::Delete { name, with_topics } => delete(context, &name, with_topics).await,
    }
}

fn state(state: &str) -> Changes {
    vec![(STATE.to_owned(), Some(state.to_owned()))]
}

/// Finds a tenant, also a deleted one.
async fn find(context: &Context<'_>, name: &str) -> Result<Option<TenantDescription>, Error> {
    Ok(context.admin.describe_tenants().await?.into_iter().find(|tenant| tenant.name == name))
}

fn no_such_tenant(name: &str) -> Error {
    Error::Refused(format!("tenant {name} does not exist; list the tenants with `ottla tenant`"))
}

async fn alter(context: &Context<'_>, name: &str, changes: Changes) -> Result<(), Error> {
    let changes = changes.into_iter().map(|(key, value)| {
        let change = value.map_or(ConfigChange::Delete, |value| ConfigChange::Set(value.into()));
        (Str::from(setting_name(name, &key)), change)
    });
    Ok(context.admin.alter_configs(BROKER, &Str::new(), changes.collect()).await?)
}

async fn change(
    context: &mut Context<'_>,
    name: &str,
    changes: Changes,
    done: &str,
) -> Result<(), Error> {
    let tenant = find(context, name).await?.filter(|tenant| tenant.state != DELETED);
    tenant.ok_or_else(|| no_such_tenant(name))?;
    alter(context, name, changes).await?;
    context.terminal.complain(format!("{done} tenant {name}"));
    Ok(())
}

async fn list(context: &mut Context<'_>) -> Result<(), Error> {
    let tenants = context.admin.describe_tenants().await?;
    let rows = tenants.into_iter().filter(|tenant| tenant.state != DELETED).map(|tenant| {
        let count = |count: usize| Cell::Number(i64::try_from(count).unwrap_or(i64::MAX));
        let settings = tenant.settings.iter().map(|(key, value)| format!("{key}={value}"));
        vec![
            Cell::from(&*tenant.name),
            Cell::from(&*tenant.state),
            count(tenant.topics),
            count(tenant.partitions),
            Cell::Text(settings.collect::<Vec<_>>().join(" ")),
        ]
    });
    table(context, &["tenant", "state", "topics", "partitions", "settings"], rows.collect())
}

/// Shuts the users out first, so that nothing new appears. If a step fails, it can be repeated.
async fn delete(context: &mut Context<'_>, name: &str, with_topics: bool) -> Result<(), Error> {
    let tenant = find(context, name).await?.ok_or_else(|| no_such_tenant(name))?;
    if tenant.topics > 0 && !with_topics {
        return Err(Error::Refused(format!(
            "tenant {name} has topics; to delete them with all their records, add --with-topics"
        )));
    }
    alter(context, name, state(DELETED)).await?;
    // An active tenant with topics cannot lose its encryption key, so this is a second request.
    if !tenant.settings.is_empty() {
        alter(context, name, tenant.settings.into_keys().map(|key| (key, None)).collect()).await?;
    }
    Contents::read(context, name).await?.delete(context, name).await?;
    context.terminal.complain(format!("deleted tenant {name}"));
    Ok(())
}
