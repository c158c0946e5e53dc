//! Finds what would keep a backup from recovering its cluster.

use std::collections::BTreeSet;

use client_core::{Cluster, ClusterSnapshot};
use wire::acl::{PREFIXED, TOPIC};
use wire::{ErrorCode, Str};

use super::CreateOptions;
use super::base::Base;
use super::upload::Uploader;
use crate::cut::Cut;
use crate::manifest::{Acl, Contents, Manifest};
use crate::{Error, Selection, metadata};

/// Completes the prefix or the wildcard of an ACL to the name of a topic that does not exist.
const PROBE: &str = "ottla-backup-permission-check";
const PROBES_PER_REQUEST: usize = 1_000;
const NAMED_MAX: usize = 10;

/// Each says what is wrong, and the way out.
pub(super) struct Shortcomings {
    passphrase: Option<String>,
    pub(super) hidden_topics: Option<String>,
}

impl Shortcomings {
    /// Rejects a manual backup that has one. A schedule goes on, since a partial backup is better
    /// than none.
    pub(super) async fn find(
        uploader: &Uploader<'_>,
        options: &CreateOptions,
        base: &Base,
        cut: &Cut,
    ) -> Result<Self, Error> {
        let Manifest { summary, contents } = &uploader.manifest;
        let hidden = hidden_topics(uploader.cluster, &options.selection, contents, cut.layout());
        let found = Shortcomings {
            passphrase: lack_of_passphrase(options, summary.lacks_secrets, base.secrets.is_some()),
            hidden_topics: hidden.await?,
        };
        let texts = found.texts();
        if summary.is_manual && !texts.is_empty() {
            return Err(not_taken(&texts.join(". Also, ")));
        }
        Ok(found)
    }

    pub(super) fn texts(&self) -> Vec<String> {
        self.passphrase.iter().chain(&self.hidden_topics).cloned().collect()
    }
}

/// Rejects a manual backup that plainly needs a passphrase, before it uploads Iceberg tables in
/// clear. Those are copied before the cut, which [`Shortcomings::find`] needs.
pub(super) async fn check_passphrase(
    cluster: &Cluster,
    options: &CreateOptions,
    base: &Base,
) -> Result<(), Error> {
    if options.passphrase.is_some() || options.without_secrets {
        return Ok(());
    }
    let names = system_topics::Names::default();
    let layout = cluster.snapshot(None).await?;
    let is_secret = |name: &Str| names.holds_secrets(name) && options.selection.includes(name);
    let has_secrets =
        layout.topics.keys().any(is_secret) || !metadata::users(cluster).await?.is_empty();
    match lack_of_passphrase(options, has_secrets, base.secrets.is_some()) {
        Some(text) => Err(not_taken(&text)),
        None => Ok(()),
    }
}

fn not_taken(reason: &str) -> Error {
    Error::Rejected(format!("no backup was taken: {reason}"))
}

/// The warning of the first encrypted backup in a location that has others.
pub(super) fn clear_predecessors(uploader: &Uploader<'_>, base: &Base) -> Option<String> {
    (uploader.key.is_some() && base.has_clear_copies()).then(|| {
        format!(
            "earlier backups in {} have records in clear; this one shares nothing with them, and \
             `ottla backup prune` deletes them",
            uploader.store
        )
    })
}

fn lack_of_passphrase(
    options: &CreateOptions,
    lacks_secrets: bool,
    has_encrypted_base: bool,
) -> Option<String> {
    let harm = match (lacks_secrets, has_encrypted_base) {
        _ if options.passphrase.is_some() || options.without_secrets => return None,
        (true, _) => "a backup lacks this cluster's users, connectors or other secrets",
        (false, true) => "a backup has the records in clear that the earlier one encrypts",
        (false, false) => return None,
    };
    Some(format!(
        "without a passphrase, {harm}; set OTTLA_BACKUP_PASSPHRASE or give --passphrase-file, or \
         accept that with --without-secrets"
    ))
}

/// Brokers leave a forbidden topic out of a list, but return an error if it is named, also if it does not
/// exist. Only an ACL can hide a topic, so this names one topic for each.
async fn hidden_topics(
    cluster: &Cluster,
    selection: &Selection,
    contents: &Contents,
    layout: &ClusterSnapshot,
) -> Result<Option<String>, Error> {
    if !contents.has_authorizer {
        return Ok(None);
    }
    let of_acls = contents.acls.iter().filter(|it| it.resource_type == TOPIC).map(probe_of);
    let mut probes = BTreeSet::from_iter(of_acls.chain([PROBE.to_owned()]));
    probes.extend(selection.topics.iter().map(|pattern| pattern.replace('*', PROBE)));
    probes.retain(|name| selection.includes(name) && !layout.topics.contains_key(name.as_str()));
    let probes = Vec::from_iter(probes.into_iter().map(Str::from));
    let mut hidden = BTreeSet::new();
    for some in probes.chunks(PROBES_PER_REQUEST) {
        let topics = cluster.metadata(Some(some)).await?.topics.into_iter();
        let denied =
            topics.filter(|it| it.error_code == ErrorCode::TopicAuthorizationFailed.code());
        hidden.extend(denied.filter_map(|it| Some(it.name?.replace(PROBE, "*"))));
    }
    let names = Vec::from_iter(hidden.iter().take(NAMED_MAX).map(String::as_str)).join(", ");
    Ok((!hidden.is_empty()).then(|| {
        format!(
            "the backup's user may not describe the topics {names}, so it lacks any that exist; run \
             it as a super user, or select the others with --topic or --exclude"
        )
    }))
}

fn probe_of(acl: &Acl) -> String {
    match acl.name.as_str() {
        prefix if acl.pattern_type == PREFIXED => format!("{prefix}{PROBE}"),
        "*" => PROBE.to_owned(),
        name => name.to_owned(),
    }
}
