//! `ottla tenant create`.

use std::collections::BTreeSet;
use std::time::Duration;

use client_core::{AclRule, Error as ClientError, ResourcePattern};
use kafka_tools::error::Error;
use security::Role;
use wire::ErrorCode;

use super::{Contents, DELETED, Limits, alter, find, state};
use crate::Context;
use crate::authorization::super_users;
use crate::user::{NewPassword, check_name, check_not_reserved};

const METADATA_POLL: Duration = Duration::from_millis(50);
const METADATA_TIMEOUT: Duration = Duration::from_secs(10);

/// A new tenant.
#[derive(Debug, clap::Args)]
pub struct Create {
    /// The name of the tenant: lowercase letters, digits and dashes.
    name: String,
    /// The name of its administrator, who logs in as NAME/USER.
    #[arg(long, value_name = "USER", default_value = "admin")]
    admin: String,
    /// Writes the administrator's client properties to a new file that only you can read, instead
    /// of printing the password.
    #[arg(long, value_name = "FILE")]
    save: Option<String>,
    /// Gives the tenant the existing topics and groups that start with `NAME.` and the users that
    /// start with `NAME/`, or whatever is left of a deleted tenant of that name. Also accepts that
    /// existing ACLs cover these names.
    #[arg(long)]
    adopt: bool,
    #[command(flatten)]
    limits: Box<Limits>,
}

impl Create {
    /// The password comes last: before the tenant exists, its user would be one of the cluster.
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Error> {
        let (name, admin) = (&self.name, &self.admin);
        config::tenant::check_name(name)
            .and_then(|()| check_name(admin))
            .map_err(Error::Refused)?;
        check_not_reserved(admin)?;
        let contents = Contents::read(context, name).await?;
        self.check_is_free(context, &contents).await?;
        if let Some(path) = &self.save
            && context.env.files().metadata(path).is_ok_and(|found| !found.is_dir)
        {
            return Err(Error::Refused(format!(
                "cannot create tenant {name}: {path} already exists, and may hold the only copy of \
                 a password; remove it, or give --save another file"
            )));
        }
        let login = format!("{name}/{admin}");
        let password = NewPassword::generate(context, &login, self.save.as_deref())?;
        let mut changes = state("active");
        changes.push(("super.users".to_owned(), Some(format!("User:{admin}"))));
        changes.extend(self.limits.changes());
        // Apache Kafka stores any broker setting, but does not show one that it does not know.
        let created = alter(context, name, changes).await;
        let found = match created {
            Ok(()) => await_active(context, name).await,
            Err(error) => Err(error),
        };
        if let Err(error) = found {
            password.discard(context);
            return Err(error);
        }
        password.activate(context).await?;
        let saved = self.save.as_ref().map(|path| format!("; client properties saved to {path}"));
        let saved = saved.unwrap_or_default();
        context.terminal.complain(format!("created tenant {name} with user {login}{saved}"));
        if let Some(holders) = holders(contents.outside_acls.iter()) {
            context
                .terminal
                .complain(format!("warning: existing ACLs give {holders} access to tenant {name}"));
        }
        warn_of_open_cluster(context).await;
        Ok(())
    }

    async fn check_is_free(&self, context: &Context<'_>, contents: &Contents) -> Result<(), Error> {
        let name = &self.name;
        let tenant = find(context, name).await?;
        // An ACL for all names is meant to cover future ones.
        let outsiders = holders(contents.outside_acls.iter().filter(|(it, _)| it.name != "*"));
        let prefix = format!("User:{name}/");
        let super_user = super_users(context).await?.into_iter().find(|it| it.starts_with(&prefix));
        let problem = match (tenant.map(|tenant| tenant.state), super_user, contents.example()) {
            (_, Some(user), _) => format!("it would confine the super user {user}"),
            (Some(state), ..) if state == DELETED && !self.adopt => {
                "a tenant of that name was deleted, and some of its state may be left; choose \
                 another name, or add --adopt"
                    .to_owned()
            }
            // One without users is left by a run that failed half way.
            (Some(state), ..) if state != DELETED && contents.has_users() => {
                "it already exists".to_owned()
            }
            (None, _, Some(example)) if !self.adopt => {
                format!("{example} would belong to it; choose another name, or add --adopt")
            }
            _ => match outsiders.filter(|_| !self.adopt) {
                Some(holders) => format!(
                    "existing ACLs would give {holders} access to it; remove them, choose another \
                     name, or add --adopt"
                ),
                None => return Ok(()),
            },
        };
        Err(Error::Refused(format!("cannot create tenant {name}: {problem}")))
    }
}

/// Lists the principals of ACLs, if there are any.
fn holders<'a>(acls: impl Iterator<Item = &'a (ResourcePattern, AclRule)>) -> Option<String> {
    let all: BTreeSet<&str> = acls.map(|(_, rule)| Role::split(&rule.principal).1).collect();
    (!all.is_empty()).then(|| Vec::from_iter(all).join(", "))
}

/// Waits until a broker shows the tenant, which can be after the controller's response.
async fn await_active(context: &Context<'_>, name: &str) -> Result<(), Error> {
    let env = context.admin.cluster().env();
    let deadline = env.now() + METADATA_TIMEOUT;
    while find(context, name).await?.is_none_or(|tenant| tenant.state != "active") {
        if env.now() >= deadline {
            return Err(unsupported());
        }
        env.sleep(METADATA_POLL).await;
    }
    Ok(())
}

fn unsupported() -> Error {
    Error::Refused(
        "the brokers do not support tenants: they run Apache Kafka or an older Ottla".to_owned(),
    )
}

async fn warn_of_open_cluster(context: &mut Context<'_>) {
    if !context.properties.get("security.protocol").is_some_and(|it| it.starts_with("SASL")) {
        context.terminal.complain(
            "warning: this command did not connect with SASL; set bootstrap.servers in the client \
             properties to a listener that enables SCRAM-SHA-512",
        );
    }
    let acls = context.admin.describe_acls(None).await;
    if matches!(acls, Err(ClientError::Refused { code: ErrorCode::SecurityDisabled, .. })) {
        context.terminal.complain(
            "warning: the cluster has no authorizer, so every client outside a tenant can access \
             all tenants; set authorizer.class.name, or start the node with --secure",
        );
    }
}
