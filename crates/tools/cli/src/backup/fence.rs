//! What `ottla recover --activate` does about the other cluster, before this one's jobs start.

use std::time::Duration;

use backup::{
    FenceRecord, FenceState, Fencing, Passphrase, Progress, Recovery, RecoveryStatus, SourceState,
};
use client_core::Cluster;
use kafka_tools::error::Error;
use mirror::Links;
use object_storage::Store;

use super::recover::refused;
use super::{Location, failed, note, showing, warn};
use crate::Context;

/// A source reads its location every ten seconds, and its sinks need time to stop.
const SOURCE_WAIT_MAX: Duration = Duration::from_secs(90);
/// A link fences its source right after the failover, or when that returns.
const LINK_WAIT_MAX: Duration = Duration::from_secs(30);
const SOURCE_POLL: Duration = Duration::from_secs(1);
pub(super) const HOW_TO_LIFT: &str = "If the other cluster is production, stop this one. Otherwise \
    run `ottla recover --activate --fence` here, which fences the other cluster instead, or \
    `ottla recover --activate --no-fence`, which lets both run.";
const UNSIGNED: &str = "only a backup with a passphrase can fence its cluster, and the \
    activation needs that passphrase too (--passphrase-file)";
const NOT_FENCED: &str =
    "The source is not fenced: while it runs, both clusters accept writes and run their jobs.";

/// What the user has said about the other cluster.
#[derive(Clone, Copy)]
pub(super) struct Consent {
    pub(super) fencing: Fencing,
    /// This cluster's jobs start even if that one's do not stop.
    force: bool,
}

/// Whether the cluster is a replaced one, and not being recovered itself, as in a failback.
pub(super) fn is_replaced(status: &RecoveryStatus) -> bool {
    let is_recovered = |it: &Recovery| it.backup.is_some() || it.link.is_some();
    !status.replaced.is_empty() && !status.held.as_ref().is_some_and(is_recovered)
}

/// Lifts the records that say that this cluster was replaced.
pub(super) async fn lift(
    context: &mut Context<'_>,
    cluster: &Cluster,
    status: &RecoveryStatus,
    consent: Consent,
) -> Result<(), Error> {
    let Some(notice) = status.replaced.iter().max_by_key(|it| it.is_authentic) else {
        return Ok(());
    };
    if consent.fencing == Fencing::Unspecified {
        return Err(Error::Refused(format!("not activated: {notice}. {HOW_TO_LIFT}")));
    }
    let mut state = status.fence.clone();
    state.lift(&status.replaced);
    let fences = consent.fencing == Fencing::Fence;
    if fences {
        state.replaces = Some(notice.reversed(&context.env));
        // Without a hold, the sinks have never stopped.
        if status.held.is_some() {
            state.reinstate(notice);
        }
    }
    state.store(cluster).await.map_err(failed)?;
    note(context, "This cluster no longer counts as replaced.")?;
    let of_other = if fences {
        "The other cluster is fenced within seconds, if it has this backup location and passphrase."
    } else {
        "The other cluster is not fenced: stop it if both have the same sinks."
    };
    note(context, of_other)
}

/// Checks a recovery, and records which cluster it replaces.
pub(super) async fn replace_source(
    context: &mut Context<'_>,
    cluster: &Cluster,
    status: &RecoveryStatus,
    consent: Consent,
    passphrase: Option<&Passphrase>,
) -> Result<(), Error> {
    let Some(recovery) = &status.held else { return Ok(()) };
    if recovery.needs_verification {
        let unverified = Error::Refused("the recovery has not passed its verification".into());
        consent.check(context, Err(unverified)).map_err(|error| {
            Error::Refused(format!("{error}; --force accepts that, with --fence or --no-fence"))
        })?;
    }
    let mut state = status.fence.clone();
    state.lift(&status.replaced);
    if consent.fencing == Fencing::NoFence {
        note(context, NOT_FENCED)?;
    } else {
        let recorded =
            Box::pin(record(context, cluster, recovery, consent, passphrase, &mut state)).await;
        consent.check(context, recorded)?;
    }
    if state != status.fence {
        state.store(cluster).await.map_err(failed)?;
    }
    Ok(())
}

impl Consent {
    pub(super) fn new(fencing: Fencing, force: bool) -> Self {
        // Scripts force the activation of a copy beside production, which need not show a sign of life.
        let is_forced_alone = force && fencing == Fencing::Unspecified;
        Self { fencing: if is_forced_alone { Fencing::NoFence } else { fencing }, force }
    }

    /// With `--force`, an obstacle is only a warning.
    fn check(self, context: &mut Context<'_>, result: Result<(), Error>) -> Result<(), Error> {
        match result {
            Err(error) if self.force => warn(context, &error.to_string()),
            Err(error) => return Err(Error::Refused(format!("not activated: {error}"))),
            Ok(()) => {}
        }
        Ok(())
    }
}

/// Puts the record into `state` and the location. Fails if the source runs, and is not fenced by that.
async fn record(
    context: &mut Context<'_>,
    cluster: &Cluster,
    recovery: &Recovery,
    consent: Consent,
    passphrase: Option<&Passphrase>,
    state: &mut FenceState,
) -> Result<(), Error> {
    let open = |url: &String| Location { url: url.clone() }.open(&context.env);
    let store = recovery.url.as_ref().map(open).transpose()?;
    let looking = recovery.sign_of_life(cluster, store.as_ref());
    let sign = showing(context, &Progress::default(), looking).await?;
    consent.fencing.decide(sign.as_deref()).map_err(|alive| Error::Refused(alive.to_string()))?;
    // A copy in staging cannot reach production, which would look lost.
    if recovery.is_copy && consent.fencing == Fencing::Unspecified {
        return note(context, NOT_FENCED);
    }
    let replaces = recovery.replaces.as_ref().or(recovery.copy_of.as_ref());
    let signed = match (replaces, &store, &recovery.backup, passphrase) {
        (Some(record), Some(store), Some(backup), Some(passphrase)) => {
            Some(record.signed_for(&context.env, store, backup, passphrase).await.map_err(failed)?)
        }
        _ => None,
    };
    let can_hold = signed.as_ref().is_some_and(FenceRecord::is_signed);
    if let Some(sign) = sign.as_ref().filter(|_| !can_hold && !consent.force) {
        Box::pin(wait_for_link(context, cluster, recovery, sign)).await?;
    }
    let Some(record) = replaces else { return Ok(()) };
    state.replaces = Some(record.clone());
    let Some(store) = &store else {
        return note(
            context,
            "A link copies neither backup settings nor alert receivers. Give this cluster the source's \
             backup.url and backup.passphrase: if the source comes back after that, it holds its jobs.",
        );
    };
    if record.source_state(store).await.map_err(failed)? == SourceState::Lifted {
        let again = "the source was activated again after this recovery; repeat `--execute`";
        return Err(Error::Refused(again.into()));
    }
    match (signed.as_ref().unwrap_or(record).write(store).await, sign) {
        // The credentials of a recovery may be read-only.
        (Err(error), None) => warn(
            context,
            &format!(
                "if the source comes back, its jobs run, until a broker of this cluster with that \
                 backup.url and passphrase has recorded the replacement: {error}"
            ),
        ),
        (Err(error), Some(_)) => return Err(failed(error)),
        (Ok(()), _) if !can_hold => {
            warn(context, &format!("keep the source from starting again: {UNSIGNED}"));
        }
        (Ok(()), None) => note(context, "If the source comes back, it is fenced.")?,
        (Ok(()), Some(_)) => wait_until_held(context, record, store).await?,
    }
    Ok(())
}

/// Fails unless a source that runs is fenced by the link of the failover.
async fn wait_for_link(
    context: &mut Context<'_>,
    cluster: &Cluster,
    recovery: &Recovery,
    sign: &str,
) -> Result<(), Error> {
    let not_fenced = |reason: &str| {
        Error::Refused(format!(
            "the source still runs ({sign}), and cannot be fenced: {reason}; stop it, or add --no-fence"
        ))
    };
    let name = match (&recovery.link, &recovery.url) {
        (Some(name), _) if recovery.fence == Some(true) => name,
        (_, Some(_)) => return Err(not_fenced(UNSIGNED)),
        _ => {
            return Err(not_fenced(
                "only a backup location or the link of a fenced failover can do that",
            ));
        }
    };
    let links = Links::open(cluster).await.map_err(refused)?;
    let give_up = context.env.now() + LINK_WAIT_MAX;
    while !links.report(name).map_err(refused)?.topics.iter().all(|it| it.is_fenced) {
        if context.env.now() >= give_up {
            return Err(not_fenced(&format!("see `ottla mirror status {name}`")));
        }
        context.env.sleep(SOURCE_POLL).await;
    }
    Ok(())
}

async fn wait_until_held(
    context: &mut Context<'_>,
    record: &FenceRecord,
    store: &Store,
) -> Result<(), Error> {
    note(context, "Waiting for the source to stop its jobs.")?;
    let give_up = context.env.now() + SOURCE_WAIT_MAX;
    while record.source_state(store).await.map_err(failed)? != SourceState::Held {
        if context.env.now() >= give_up {
            return Err(Error::Refused(format!(
                "the source has not confirmed that its jobs are held; that needs {store} as its \
                 backup.url, the same passphrase, and a release with fencing. It holds them whenever \
                 it reads the record; --fence --force activates without waiting for that"
            )));
        }
        context.env.sleep(SOURCE_POLL).await;
    }
    note(context, "The source has stopped its jobs, and is read-only.")
}
