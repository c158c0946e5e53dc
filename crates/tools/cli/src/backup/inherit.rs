//! The part of `ottla recover` that lets clients keep their files: the source's CA, `admin` and
//! cluster settings.

use std::collections::BTreeMap;

use backup::{Inheritance, Inherited, Passphrase, Plan, Recovery, RestoreOptions};
use client_core::{Admin, Cluster};
use cluster_identity::{Identity, Request};
use cluster_settings::Alteration;
use kafka_tools::error::Error;
use object_storage::Store;

use super::{DRY_RUN, Location, failed, note, warn};
use crate::Context;

/// The segments there are the source's, and a restore has brought their records back already.
const TIERED_STORE: &str = "remote.log.storage.url";
/// A broker applies these only at its start, and writes no table until then.
const PLACES_OF_TABLES: [&str; 2] = ["iceberg.warehouse.url", "iceberg.catalog.uri"];
const NOT_RESTORED: &str =
    "the source's CA, admin and cluster settings, such as backup.url, are not restored";
const NEW_FILES: &str = "clients need this cluster's CA, and admin keeps this cluster's password";
const NO_IDENTITY: &str = "the source's CA and admin are missing: only scheduled backups with a \
    passphrase have them, and a prune by an older release can drop them";
const NO_SETTINGS: &str =
    "No backup has cluster settings of the source, so set backup.url and the others here.";
const COPIES: &str = "Copies of this cluster's client.properties and node.properties stop working \
    then: use the source's client files, or copy those in a node's data directory again.";

/// Says what the activation takes over.
pub(super) async fn show_plan(
    context: &mut Context<'_>,
    cluster: &Cluster,
    store: &Store,
    plan: &Plan,
) -> Result<(), Error> {
    let found = Inheritance::find(store, &plan.backup).await.map_err(failed)?;
    // Any other failure is reported by the activation.
    let has_own_ca = may_have_own_ca(cluster).await;
    if found.is_none() {
        note(context, NO_SETTINGS)?;
    }
    if let Some(settings) = found.as_ref().map(Inheritance::settings).filter(|it| !it.is_empty()) {
        let mut settings = settings.clone();
        if let Some(url) = settings.remove(TIERED_STORE) {
            note(context, &format!("The source's tiered store {url} is not taken over."))?;
        }
        if !settings.is_empty() {
            let text = "Activation adds the source's cluster settings, unless they are set here";
            note(context, &format!("{text}: {}.", listed(&settings)))?;
        }
        if plan.jobs().iter().any(|it| it.kind == "table") {
            warn_of_tables(context, cluster, settings).await;
        }
    }
    match found.as_ref().and_then(|it| Some((it, it.ca()?))) {
        Some((found, ca)) if has_own_ca => {
            let text = format!(
                "Activation with the passphrase restores the source's CA ({ca}) and admin, so that \
                 clients keep their files. {COPIES} --keep-identity activates without this."
            );
            note(context, &text)?;
            for text in found.rotated(store, &plan.backup).await.map_err(failed)? {
                let advice = "rotate it again afterwards, or activate with --keep-identity";
                warn(context, &format!("{text}; {advice}"));
            }
        }
        Some(_) => {
            warn(context, "only a cluster of `ottla start --secure` can take over the source's CA")
        }
        None if has_own_ca => warn(context, &format!("{NO_IDENTITY}; {NEW_FILES}")),
        None => {}
    }
    Ok(())
}

/// Warns if the source's `settings` put its tables where these brokers cannot write without a restart.
async fn warn_of_tables(
    context: &mut Context<'_>,
    cluster: &Cluster,
    mut settings: BTreeMap<String, String>,
) {
    let Ok(here) = cluster_settings::describe(&Admin::new(cluster)).await else { return };
    let states = Vec::from_iter(here.nodes.values().filter_map(|it| it.state.as_ref()));
    settings.retain(|name, _| {
        let is_set =
            here.settings.contains_key(name) || states.iter().any(|it| it.own.contains_key(name));
        PLACES_OF_TABLES.contains(&name.as_str()) && !is_set
    });
    if !settings.is_empty() {
        let text = format!(
            "the activation can take over Iceberg tables only if the brokers were started with {}; \
             before you activate, set that with `ottla config set cluster`, and restart them",
            listed(&settings)
        );
        warn(context, &text);
    }
}

/// `--only-identity`: makes up for an activation that was interrupted, or lacked the passphrase.
pub(super) async fn alone(
    context: &mut Context<'_>,
    cluster: &Cluster,
    url: &str,
    options: &RestoreOptions,
    execute: bool,
) -> Result<(), Error> {
    let store = Location { url: url.to_owned() }.open(&context.env)?;
    let id = options.backup.as_deref().unwrap_or_default();
    let found = Inheritance::of(&store, id).await.map_err(failed)?.ok_or_else(|| {
        Error::Refused(format!(
            "backup {id} has no CA and no cluster settings; choose a scheduled one"
        ))
    })?;
    let passphrase = options.passphrase.as_ref();
    let takeover = Takeover::read(context, cluster, url, &found, passphrase).await?;
    let is_partial = takeover.is_partial;
    if execute {
        takeover.store_settings(context, cluster).await?;
        takeover.adopt_identity(context, cluster).await?;
    } else {
        let (ca, settings) = (found.ca().unwrap_or("none"), listed(found.settings()));
        note(context, &format!("The backup has the CA {ca}, and the settings: {settings}"))?;
        note(context, DRY_RUN)?;
    }
    if is_partial { Err(Error::Ended(1)) } else { Ok(()) }
}

fn command(url: &str, backup_id: &str) -> String {
    format!("ottla recover {url} --backup {backup_id} --only-identity --execute")
}

/// Only a node's answer rules out a generated CA.
async fn may_have_own_ca(cluster: &Cluster) -> bool {
    !matches!(Request::Describe.send(cluster).await, Err(cluster_identity::Error::Unsupported(_)))
}

fn listed(settings: &BTreeMap<String, String>) -> String {
    Vec::from_iter(settings.iter().map(|(name, value)| format!("{name}={value}"))).join(", ")
}

/// What an activation takes over, decrypted and checked.
#[derive(Default)]
pub(super) struct Takeover {
    settings: BTreeMap<String, String>,
    identity: Option<Identity>,
    /// The command that does it later.
    command: String,
    /// Whether a warning has said that something is left out.
    is_partial: bool,
}

impl Takeover {
    /// For a held cluster. It changes nothing, so an error leaves the hold.
    pub(super) async fn of_recovery(
        context: &mut Context<'_>,
        cluster: &Cluster,
        recovery: &Recovery,
        passphrase: Option<&Passphrase>,
    ) -> Result<Self, Error> {
        let Some((url, backup)) = recovery.url.as_deref().zip(recovery.backup.as_ref()) else {
            return Ok(Self::default());
        };
        let store = Location { url: url.to_owned() }.open(&context.env)?;
        let found = Inheritance::find(&store, backup).await;
        let lacks_ca =
            found.as_ref().is_ok_and(|it| it.as_ref().and_then(Inheritance::ca).is_none());
        if lacks_ca && may_have_own_ca(cluster).await {
            warn(context, &format!("{NO_IDENTITY}; {NEW_FILES}"));
        }
        match found {
            Ok(Some(found)) => Self::read(context, cluster, url, &found, passphrase).await,
            Ok(None) => note(context, NO_SETTINGS).map(|()| Self::default()),
            Err(error) => {
                let command = command(url, &backup.id);
                warn(context, &format!("{NOT_RESTORED}: {error}; `{command}` does that later"));
                Ok(Self { is_partial: true, ..Self::default() })
            }
        }
    }

    async fn read(
        context: &mut Context<'_>,
        cluster: &Cluster,
        url: &str,
        found: &Inheritance,
        passphrase: Option<&Passphrase>,
    ) -> Result<Self, Error> {
        let command = command(url, &found.backup_id);
        // Whoever can write to the store could have put such a backup in place of an encrypted one,
        // with a `backup.url` of their own.
        if passphrase.is_some() && !found.is_encrypted() {
            let text = format!(
                "{NOT_RESTORED}: backup {} was taken without a passphrase, so nothing proves that \
                 they are the source's. If {} is right, run `{command}` without the passphrase",
                found.backup_id,
                listed(found.settings())
            );
            warn(context, &text);
            return Ok(Self { is_partial: true, ..Self::default() });
        }
        let opened = found.open(cluster.env(), passphrase).await.map_err(failed)?;
        let Some(Inherited { mut identity, mut settings }) = opened else {
            warn(
                context,
                &format!("{NOT_RESTORED} without the passphrase; give it to `{command}`"),
            );
            return Ok(Self { is_partial: true, ..Self::default() });
        };
        settings.remove(TIERED_STORE);
        // The source's nodes may have had it in their own files, and the next backups need one too.
        if let Some(Passphrase(text)) = passphrase.filter(|_| settings.contains_key("backup.url")) {
            settings.entry("backup.passphrase".to_owned()).or_insert_with(|| text.clone());
        }
        let has_identity = identity.is_some();
        if has_identity {
            match Request::Check.send(cluster).await {
                Ok(_) => {}
                Err(error @ cluster_identity::Error::Unsupported(_)) => {
                    warn(context, &format!("the source's CA and admin are not restored: {error}"));
                    identity = None;
                }
                // A recovery must not wait for a node that is down.
                Err(error) => {
                    warn(context, &format!("{NEW_FILES} until you run `{command}`: {error}"));
                    identity = None;
                }
            }
        }
        Ok(Self { is_partial: has_identity && identity.is_none(), settings, identity, command })
    }

    /// Stores the settings that this cluster lacks. One that it rejects does not keep out the others.
    pub(super) async fn store_settings(
        &self,
        context: &mut Context<'_>,
        cluster: &Cluster,
    ) -> Result<(), Error> {
        if self.settings.is_empty() {
            return Ok(());
        }
        let admin = Admin::new(cluster);
        let present = cluster_settings::describe(&admin).await?.settings;
        let mut missing = Vec::from_iter(self.settings.clone());
        missing.retain(|(name, _)| !present.contains_key(name));
        let (mut stored, mut notes) = (Vec::new(), Vec::new());
        // In the order of their names, so no backup is taken before its passphrase is there.
        for (name, value) in missing {
            let set = BTreeMap::from([(name.clone(), value)]);
            let alteration = Alteration { set, unset: Vec::new(), is_recovered: true };
            match cluster_settings::alter(&admin, &alteration).await {
                Ok(description) => {
                    notes = description.notes();
                    stored.push(name);
                }
                Err(error) => warn(
                    context,
                    &format!("{name} is not restored: {error}; `{}` tries again", self.command),
                ),
            }
        }
        if !stored.is_empty() {
            note(context, &format!("Restored the cluster settings {}.", stored.join(", ")))?;
        }
        notes.iter().for_each(|text| warn(context, text));
        Ok(())
    }

    /// It comes last, because it can end the command's own login, and its trust in the nodes.
    pub(super) async fn adopt_identity(
        self,
        context: &mut Context<'_>,
        cluster: &Cluster,
    ) -> Result<(), Error> {
        let Some(identity) = self.identity else { return Ok(()) };
        let command = self.command;
        let again = format!("If this is interrupted, run `{command}` on a node's host.");
        note(context, &format!("Restoring the source's CA and admin. {again}"))?;
        let adopted = Request::Adopt(Box::new(identity)).send(cluster).await;
        let status = adopted.map_err(|error| {
            Error::Refused(format!("`{command}` has yet to restore the CA and admin: {error}"))
        })?;
        let text = format!(
            "The nodes have the source's CA ({}) and admin: its clients' files work again. Earlier \
             copies of this cluster's client.properties and node.properties no longer do; those in \
             the nodes' data directories are up to date, so copy them again.",
            status.ca
        );
        note(context, &text)
    }
}
