//! The stored cuts of a continuous backup, which readers get as ordinary manifests.
//!
//! A cut is an [`Increment`] on the cut before it, or on its *base*: a complete backup. Its key
//! names both, so two brokers that write at once only fork the chain, and need no lock. No backup
//! depends on a cut, and older releases do not look into these directories.
//!
//! **Invariant.** A cut names no pack of cuts that is older than its base.

mod increment;

use std::collections::{BTreeMap, BTreeSet};

use client_core::BoxFuture;
use object_storage::{Object, Store};
use sorting::CollectMap as _;

pub(crate) use self::increment::{Increment, State, TopicChange};
use crate::Error;
use crate::history::History;
use crate::manifest::{MANIFEST_BYTES_MAX, Manifest, Summary, id_at};
use crate::repository::{self, BACKUPS, Listed, damaged, undecodable};
use crate::secrets::Key;

pub(crate) const CUTS: &str = "cuts";
pub(crate) const CUT_DATA: &str = "cut-data";
/// The bits of a pack's number above these are the time of its cut.
pub(crate) const PACK_COUNTER_BITS: u32 = 20;
const LOSS: &str = "loss";

/// What the key of a cut says.
#[derive(Clone, Debug)]
pub(crate) struct StoredCut {
    pub(crate) base: String,
    pub(crate) time_ms: i64,
    /// 0 if it follows the base.
    pub(crate) previous_ms: i64,
    /// Whether [`Increment::lost`] names a topic.
    pub(crate) has_loss: bool,
    pub(crate) object: Object,
}

pub(crate) fn key(base: &str, previous_ms: i64, increment: &Increment) -> String {
    let kind = if increment.lost.is_empty() { "cut" } else { LOSS };
    format!("{CUTS}/{base}_{:013}_{previous_ms}_{kind}", increment.summary.time_ms)
}

/// Separates the packs of the clusters that share a location. It is never 0.
pub(crate) fn series(summary: &Summary) -> u32 {
    records::crc32c(format!("{} {}", summary.cluster_id, summary.history).as_bytes()) | 1
}

pub(crate) fn pack_time_ms(pack: u64) -> i64 {
    (pack >> PACK_COUNTER_BITS) as i64
}

impl StoredCut {
    pub(crate) fn parse(object: Object) -> Option<Self> {
        let mut parts = object.key.strip_prefix(CUTS)?.strip_prefix('/')?.split('_');
        let base = parts.next()?.to_owned();
        let time_ms: i64 = parts.next()?.parse().ok()?;
        let previous_ms: i64 = parts.next()?.parse().ok()?;
        let has_loss = parts.next()? == LOSS;
        (previous_ms < time_ms).then_some(Self { base, time_ms, previous_ms, has_loss, object })
    }

    /// The cut as a backup, if its base is among `backups`. The summary has the sizes of the base.
    pub(crate) fn listed(&self, backups: &[Listed]) -> Option<Listed> {
        let base = backups.iter().rfind(|it| it.id == self.base)?.summary.as_ref().ok()?;
        let id = id_at(self.time_ms);
        // A backup of the same millisecond keeps the ID.
        if backups.iter().any(|it| it.id == id) {
            return None;
        }
        let summary = Summary { id: id.clone(), time_ms: self.time_ms, ..base.clone() };
        Some(Listed { id, summary: Ok(summary), object: self.object.clone(), checksum: None })
    }

    pub(crate) async fn read(&self, store: &Store) -> Result<Increment, Error> {
        let Object { key, size, .. } = &self.object;
        if *size > MANIFEST_BYTES_MAX {
            return Err(damaged(store, key, "it is too large for a cut"));
        }
        let bytes = store.get_range(key, 0..*size).await?;
        Increment::decode(&bytes).map_err(|error| undecodable(store, key, error))
    }

    async fn read_with(&self, store: &Store, key: Option<&Key>) -> Result<Increment, Error> {
        let mut increment = self.read(store).await?;
        increment.unseal(key).map_err(|error| undecodable(store, &self.object.key, error))?;
        Ok(increment)
    }

    /// Without a key, it leaves out what is [sealed](crate::sealed).
    pub(crate) async fn load(&self, store: &Store, key: Option<&Key>) -> Result<Manifest, Error> {
        let mut state = State::from(read_base(store, &self.base, key).await?);
        self.replay(store, &list(store).await?, &mut state, key).await?;
        state.into_manifest().map_err(|error| undecodable(store, &self.object.key, error))
    }

    /// Advances the state of the base to this cut. After an error it is at the last intact one.
    pub(crate) async fn replay(
        &self,
        store: &Store,
        all: &[StoredCut],
        state: &mut State,
        key: Option<&Key>,
    ) -> Result<(), Error> {
        let by_time: BTreeMap<i64, &StoredCut> =
            all.iter().filter(|it| it.base == self.base).map(|it| (it.time_ms, it)).collect_map();
        let (mut chain, mut oldest) = (vec![self], self);
        while oldest.previous_ms != 0 {
            let Some(&previous) = by_time.get(&oldest.previous_ms) else {
                let id = last_complete_ms(&by_time, oldest.time_ms)
                    .map_or_else(|| self.base.clone(), id_at);
                let reason = format!(
                    "the cut before it is missing; --backup {id} is the last state before it"
                );
                return Err(damaged(store, &oldest.object.key, &reason));
            };
            chain.push(previous);
            oldest = previous;
        }
        chain.reverse();
        for some in chain.chunks(32) {
            let mut reads: Vec<BoxFuture<'_, Result<Increment, Error>>> = Vec::new();
            for cut in some {
                reads.push(Box::pin(cut.read_with(store, key)));
            }
            for read in repository::all(reads).await {
                match read {
                    Err(Error::Damaged { object, reason }) => {
                        let id = &state.summary.id;
                        let reason = format!("{reason}; --backup {id} is the last state before it");
                        return Err(Error::Damaged { object, reason });
                    }
                    read => state.apply(read?),
                }
            }
        }
        Ok(())
    }
}

/// The time of the last cut before `before_ms` whose chain has no gap.
fn last_complete_ms(by_time: &BTreeMap<i64, &StoredCut>, before_ms: i64) -> Option<i64> {
    let mut complete = BTreeSet::new();
    for (time_ms, cut) in by_time.range(..before_ms) {
        if cut.previous_ms == 0 || complete.contains(&cut.previous_ms) {
            complete.insert(*time_ms);
        }
    }
    complete.pop_last()
}

pub(crate) async fn read_base(
    store: &Store,
    id: &str,
    key: Option<&Key>,
) -> Result<Manifest, Error> {
    repository::read(store, &format!("{BACKUPS}/{id}"), key).await
}

/// Lists the cuts by base and time, without reading any.
pub(crate) async fn list(store: &Store) -> Result<Vec<StoredCut>, Error> {
    Ok(store.list(CUTS).await?.into_iter().filter_map(StoredCut::parse).collect())
}

/// The cuts of each base.
pub(crate) fn chains(all: &[StoredCut]) -> Vec<&[StoredCut]> {
    all.chunk_by(|a, b| a.base == b.base).collect()
}

/// Returns the newest cut of each cluster. Only the ID, time and cluster of a summary are the cut's.
pub fn newest_cuts<'a>(
    store: &'a Store,
    backups: &'a [Listed],
) -> BoxFuture<'a, Result<Vec<Listed>, Error>> {
    Box::pin(async move {
        let (all, mut newest) = (list(store).await?, BTreeMap::<History, Listed>::new());
        for cut in chains(&all).into_iter().filter_map(|it| it.last()?.listed(backups)) {
            let Ok(summary) = &cut.summary else { continue };
            let history = History::from(summary);
            // A broker that takes over may write on an older base at first.
            if newest.get(&history).is_none_or(|it| it.id < cut.id) {
                newest.insert(history, cut);
            }
        }
        Ok(newest.into_values().collect())
    })
}

/// The time of the newest backup or cut of this backup's cluster. An idle cluster writes no cuts.
pub fn last_written<'a>(
    store: &'a Store,
    backup: &'a Summary,
) -> BoxFuture<'a, Result<i64, Error>> {
    Box::pin(async move {
        let backups = repository::list(store).await?;
        let (cuts, history) = (newest_cuts(store, &backups).await?, History::from(backup));
        let own = backups.iter().chain(&cuts).filter(|it| it.is_of(&history));
        Ok(own.flat_map(|it| &it.summary).map(|it| it.time_ms).fold(backup.time_ms, i64::max))
    })
}
