//! `ottla tenant`: virtual clusters with their own names, users, ACLs and limits.

mod create;
mod limits;

use clap::Subcommand;
use create::Create;
use kafka_tools::error::Error;
use limits::Limits;
use tenant_admin::{Changes, DELETED, alter, find, state};

use super::Context;
use super::show::{Cell, table};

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

pub(super) async fn run(command: TenantCommand, context: &mut Context<'_>) -> Result<(), Error> {
    super::reject_tenant(context, "managing tenants").await?;
    match command {
        TenantCommand::List => list(context).await,
        TenantCommand::Create(create) => create.run(context).await,
        TenantCommand::Set { name, limits } => {
            limits.warning().into_iter().for_each(|text| context.terminal.print_error(text));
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

fn failed(error: tenant_admin::Error) -> Error {
    match error {
        tenant_admin::Error::Rejected(text) => Error::Refused(text),
        tenant_admin::Error::Cluster(error) => error.into(),
    }
}

fn no_such_tenant(name: &str) -> Error {
    Error::Refused(format!("tenant {name} does not exist; list the tenants with `ottla tenant`"))
}

async fn change(
    context: &mut Context<'_>,
    name: &str,
    changes: Changes,
    done: &str,
) -> Result<(), Error> {
    let tenant = find(&context.admin, name).await?.filter(|tenant| tenant.state != DELETED);
    tenant.ok_or_else(|| no_such_tenant(name))?;
    alter(&context.admin, name, changes).await?;
    context.terminal.print_error(format!("{done} tenant {name}"));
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

async fn delete(context: &mut Context<'_>, name: &str, with_topics: bool) -> Result<(), Error> {
    let tenant = find(&context.admin, name).await?.ok_or_else(|| no_such_tenant(name))?;
    if tenant.topics > 0 && !with_topics {
        return Err(Error::Refused(format!(
            "tenant {name} has topics; to delete them with all their records, add --with-topics"
        )));
    }
    if !with_topics && !tenant_admin::tables(&context.admin, name).await.map_err(failed)?.is_empty()
    {
        return Err(Error::Refused(format!(
            "tenant {name} has Iceberg tables; to delete them with all their rows, add --with-topics"
        )));
    }
    let progress = |text| context.terminal.print_error(text);
    tenant_admin::delete(&context.admin, tenant, progress).await.map_err(failed)?;
    context.terminal.print_error(format!("deleted tenant {name}"));
    Ok(())
}
