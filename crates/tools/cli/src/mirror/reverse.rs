//! `ottla mirror reverse`.

use clap::Args;
use kafka_tools::error::Error;
use kafka_tools::properties::Properties;
use mirror::{Links, Reversal};

use super::{From, Saved, failed, first_report, source};
use crate::Context;
use crate::backup::{DRY_RUN, PassphraseFile, note, warn};

const NEEDS_CONFIG: &str = "if the old source uses TLS or SASL, give the client properties of its \
    administrator with --to-config FILE";

#[derive(Debug, Args)]
pub struct Reverse {
    /// The link that has ended. The old source gets one of the same name.
    name: String,
    /// The old source's bootstrap servers. The default is those of the link.
    #[arg(long, value_name = "HOST:PORT")]
    to: Option<String>,
    /// A client properties file of an administrator of the old source.
    #[arg(long, value_name = "FILE")]
    to_config: Option<String>,
    /// How the old source reaches this cluster. The default is the way this command does.
    #[command(flatten)]
    from: From,
    /// A new file for the records that only the old source has, as JSON lines. The default is
    /// NAME-unmirrored-TIME.jsonl.
    #[arg(long, value_name = "FILE")]
    save: Option<String>,
    #[command(flatten)]
    passphrase: PassphraseFile,
    /// Applies the plan.
    #[arg(long)]
    execute: bool,
}

impl Reverse {
    pub(super) async fn run(self, context: &mut Context<'_>, links: &Links) -> Result<(), Error> {
        let (env, link) = (context.env.clone(), links.report(&self.name).map_err(failed)?);
        let properties = Properties::of(env.files(), self.to_config.as_deref(), &[])?;
        let servers = self
            .to
            .as_deref()
            .or_else(|| properties.get("bootstrap.servers"))
            .unwrap_or(&link.source);
        let old = source(servers, &properties).client(&env).map_err(failed)?;
        let own = context.admin.cluster().config().bootstrap_servers.iter();
        let own: Vec<String> = own
            .map(|(host, port)| {
                if host.contains(':') {
                    format!("[{host}]:{port}")
                } else {
                    format!("{host}:{port}")
                }
            })
            .collect();
        let mut new = self.from.source(context, Some(&own.join(",")))?;
        if self.from.from_config.is_none() {
            new = source(&new.servers, &context.properties);
        }
        let plan = match Reversal::plan(links, &self.name, &old).await {
            // The link's own credentials are sealed for the brokers.
            Err(error @ mirror::Error::Cluster { .. }) if self.to_config.is_none() => {
                return Err(Error::Refused(format!("{error}; {NEEDS_CONFIG}")));
            }
            plan => plan.map_err(failed)?,
        };
        let path = self.save.unwrap_or_else(|| {
            format!("{}-unmirrored-{}.jsonl", self.name, env.clock().wall_ms() / 1_000)
        });
        note(
            context,
            &format!(
                "Plan: {servers} becomes a read-only mirror of {}. In that cluster:",
                new.servers
            ),
        )?;
        plan.steps().iter().try_for_each(|step| note(context, &format!("  {step}")))?;
        plan.skipped.iter().for_each(|text| warn(context, text));
        let topics = Vec::from_iter(plan.surplus.iter().map(|it| it.topic.as_str()));
        let mut saved = Saved::new(&old, &path, self.passphrase.read(&env)?, &topics).await?;
        if !self.execute {
            return note(context, DRY_RUN);
        }
        let result = plan.execute(links, &new, &mut |record| saved.add(record)).await;
        saved.announce(context)?;
        result.map_err(failed)?;
        first_report(context, &Links::open(&old).await.map_err(failed)?, &self.name).await
    }
}
