//! `ottla queue push`.

use clap::{Args, Subcommand};
use kafka_tools::error::Error;
use queue_admin::{Changes, Queue};
use security::Owner;
use serde_json::json;

use super::{describe, failed};
use crate::backup::note;
use crate::{Context, Format};

const SECRET: &str = "push.secret";
const AUTHORIZATION: &str = "push.authorization";

/// The commands for push subscriptions.
#[derive(Debug, Subcommand)]
pub enum PushCommand {
    /// Starts to push a queue's records, or changes the target. It then runs with your permissions.
    ///
    /// A new subscription prints the secret that signs its requests.
    Set {
        /// The queue.
        name: String,
        /// The target, which must be in the broker setting `push.allowed.urls`.
        url: String,
        #[command(flatten)]
        options: Options,
        /// Stops sending an Authorization header.
        #[arg(long, conflicts_with = "authorization_file")]
        no_authorization: bool,
    },
    /// Stops sending. Records wait in the queue.
    Pause {
        /// The queue.
        name: String,
    },
    /// Continues after a pause.
    Resume {
        /// The queue.
        name: String,
    },
    /// Replaces the signing secret, and prints the new one.
    Secret {
        /// The queue.
        name: String,
        /// Takes the secrets from this file. With several, each request has a signature for each.
        #[arg(long, value_name = "FILE")]
        secret_file: Option<String>,
    },
    /// Removes the push subscription. The queue and its records stay.
    Remove {
        /// The queue.
        name: String,
    },
}

#[derive(Debug, Args)]
#[group(id = "push_options", requires = "url", multiple = true)]
pub struct Options {
    /// Runs with the permissions of this service account, instead of yours.
    #[arg(long, value_name = "ACCOUNT")]
    owner: Option<String>,
    /// The request body: Google Cloud Pub/Sub's JSON envelope (the default), or the record's value.
    #[arg(long, value_parser = ["pubsub", "raw"])]
    payload: Option<String>,
    /// The time within which the target must respond. The default is 10s.
    #[arg(long, value_name = "DURATION", value_parser = crate::units::duration)]
    timeout: Option<i64>,
    /// The maximum number of concurrent requests. The default is 32.
    #[arg(long, value_name = "COUNT")]
    max_in_flight: Option<u16>,
    /// Signs requests with the secret in this file, instead of a generated one.
    #[arg(long, value_name = "FILE")]
    secret_file: Option<String>,
    /// Sends the text in this file, such as `Bearer TOKEN`, as the Authorization header.
    #[arg(long, value_name = "FILE")]
    authorization_file: Option<String>,
}

impl Options {
    /// Adds the settings of a subscription. Returns the secret if one was generated.
    pub(super) fn add_to(
        &self,
        context: &Context<'_>,
        changes: &mut Changes,
        url: &str,
        has_secret: bool,
    ) -> Result<Option<String>, Error> {
        config::PushUrl::parse(url).map_err(|reason| Error::Refused(reason.to_owned()))?;
        let header = self.authorization_file.as_deref().map(|it| read(context, it)).transpose()?;
        let given = [
            (AUTHORIZATION, header.map(|header| format!("{url} {header}"))),
            ("push.url", Some(url.to_owned())),
            (Owner::SETTING, self.owner.clone()),
            ("push.format", self.payload.clone()),
            ("push.timeout.ms", self.timeout.map(|ms| ms.to_string())),
            ("push.max.in.flight", self.max_in_flight.map(|count| count.to_string())),
        ];
        let given = given.into_iter().filter(|(_, value)| value.is_some());
        changes.extend(given.map(|(name, value)| (name.to_owned(), value)));
        match self.secret_file.as_deref() {
            None if has_secret || changes.contains_key(SECRET) => Ok(None),
            file => add_secret(context, changes, file),
        }
    }
}

fn read(context: &Context<'_>, path: &str) -> Result<String, Error> {
    let bytes = context.env.files().read(path);
    let bytes = bytes.map_err(|error| Error::Refused(format!("cannot read {path}: {error}")))?;
    Ok(String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').trim().to_owned())
}

/// Rejects a new URL that would block the subscription, because the stored header is not for it.
fn check_authorization(queue: &Queue, url: &str, changes: &Changes) -> Result<(), Error> {
    let is_kept =
        queue.settings.0.contains_key(AUTHORIZATION) && !changes.contains_key(AUTHORIZATION);
    if is_kept && queue.settings.get("push.url") != Some(url) {
        let reason = "the Authorization header is only for the current URL; pass \
                      --authorization-file or --no-authorization";
        return Err(Error::Refused(reason.to_owned()));
    }
    Ok(())
}

fn add_secret(
    context: &Context<'_>,
    changes: &mut Changes,
    file: Option<&str>,
) -> Result<Option<String>, Error> {
    let secret = match file {
        Some(path) => read(context, path)?.split_whitespace().collect::<Vec<_>>().join(" "),
        None => queue_admin::new_secret(context.admin.cluster()),
    };
    changes.insert(SECRET.to_owned(), Some(secret.clone()));
    Ok(file.is_none().then_some(secret))
}

/// The secret is all that goes to standard output, so that a script can capture it.
pub(super) fn print_secret(context: &mut Context<'_>, secret: Option<String>) -> Result<(), Error> {
    let Some(secret) = secret else { return Ok(()) };
    note(context, "This secret signs the requests. It cannot be shown again:")?;
    Ok(context.terminal.print(match context.format {
        Format::Json => json!({"secret": secret}).to_string(),
        Format::Table => secret,
    })?)
}

pub(super) async fn run(command: PushCommand, context: &mut Context<'_>) -> Result<(), Error> {
    let (mut changes, mut secret) = (Changes::new(), None);
    let (queue, done) = match command {
        PushCommand::Set { name, url, options, no_authorization } => {
            let queue = describe(context, &name).await?;
            secret = options.add_to(
                context,
                &mut changes,
                &url,
                queue.settings.0.contains_key(SECRET),
            )?;
            changes.extend(no_authorization.then(|| (AUTHORIZATION.to_owned(), None)));
            check_authorization(&queue, &url, &changes)?;
            (queue, "set")
        }
        PushCommand::Pause { name } => {
            changes.insert("push.paused".to_owned(), Some("true".to_owned()));
            (pushed(context, &name).await?, "paused")
        }
        PushCommand::Resume { name } => {
            changes.insert("push.paused".to_owned(), None);
            let queue = pushed(context, &name).await?;
            crate::job::end_hold(context.admin.cluster(), "push", &name).await?;
            (queue, "resumed")
        }
        PushCommand::Secret { name, secret_file } => {
            secret = add_secret(context, &mut changes, secret_file.as_deref())?;
            (pushed(context, &name).await?, "changed the secret of")
        }
        PushCommand::Remove { name } => {
            let queue = pushed(context, &name).await?;
            let names = queue
                .settings
                .0
                .keys()
                .filter(|name| name.starts_with("push.") || *name == Owner::SETTING);
            changes.extend(names.map(|name| (name.clone(), None)));
            (queue, "removed")
        }
    };
    queue_admin::update(&context.admin, &queue, changes).await.map_err(failed)?;
    note(context, &format!("{done} the push subscription of queue {}", queue.name))?;
    print_secret(context, secret)
}

async fn pushed(context: &mut Context<'_>, name: &str) -> Result<Queue, Error> {
    let queue = describe(context, name).await?;
    match (&queue.push, queue.errors.first()) {
        (Some(_), _) => Ok(queue),
        (None, Some(error)) => Err(Error::Refused(error.clone())),
        (None, None) => Err(Error::Refused(format!("queue {name} has no push subscription"))),
    }
}
