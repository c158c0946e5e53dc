//! `ottla tenant create`.

use kafka_tools::error::Error;
use tenant_admin::{Creation, NewTenant};

use super::{Limits, failed};
use crate::Context;
use crate::authorization::super_users;
use crate::user::{NewPassword, check_name, check_not_reserved};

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
        let super_users = &super_users(context).await?;
        let new = NewTenant { name, super_users, adopts: self.adopt, adopt_advice: "add --adopt" };
        let creation = Creation::plan(&context.admin, &new).await.map_err(failed)?;
        if let Some(path) = &self.save
            && context.env.files().metadata(path).is_ok_and(|found| !found.is_dir)
        {
            return Err(Error::Refused(format!(
                "cannot create tenant {name}: {path} already exists, and may hold the only copy of \
                 a password; remove it, or give --save another file"
            )));
        }
        let login = format!("{name}/{admin}");
        let password = NewPassword::generate(context, &login, self.save.as_deref()).await?;
        self.limits.warning().into_iter().for_each(|text| context.terminal.print_error(text));
        let mut changes = self.limits.changes();
        changes.push(("super.users".to_owned(), Some(format!("User:{admin}"))));
        if let Err(error) = creation.execute(&context.admin, changes).await {
            password.discard(context);
            return Err(failed(error));
        }
        password.activate(context).await?;
        let saved = self.save.as_ref().map(|path| format!("; client properties saved to {path}"));
        let saved = saved.unwrap_or_default();
        context.terminal.print_error(format!("created tenant {name} with user {login}{saved}"));
        if let Some(holders) = creation.outsiders {
            context.terminal.print_error(format!(
                "warning: existing ACLs give {holders} access to tenant {name}"
            ));
        }
        warn_of_listener(context);
        Ok(())
    }
}

fn warn_of_listener(context: &mut Context<'_>) {
    if !context.properties.get("security.protocol").is_some_and(|it| it.starts_with("SASL")) {
        context.terminal.print_error(
            "warning: this command did not connect with SASL; set bootstrap.servers in the client \
             properties to a listener that enables SCRAM-SHA-512",
        );
    }
}
