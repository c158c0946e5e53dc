//! Chooses the backup or cut to restore, and for an earlier time also the one before that time.

use std::collections::BTreeSet;

use client_core::Cluster;
use object_storage::Store;
use sorting::SharedSort as _;

use super::RestoreOptions;
use super::alternatives::Comparison;
use super::clusters::Clusters;
use super::mark::{Mark, Marks};
use crate::Error;
use crate::brokers::retrying;
use crate::cuts::{self, StoredCut};
use crate::history::{self, History};
use crate::manifest::{Manifest, Summary, id_at};
use crate::repository::{self, Listed, no_such_backup};

pub(super) struct Choice {
    pub(super) backup: Manifest,
    pub(super) earlier: Option<Manifest>,
    pub(super) at_ms: Option<i64>,
    pub(super) warnings: Vec<String>,
    pub(super) is_own: bool,
}

/// An unfinished restore keeps its choice. Otherwise it is the source's best backup with the wanted topics.
pub(super) async fn backups(
    cluster: &Cluster,
    store: &Store,
    options: &RestoreOptions,
) -> Result<Choice, Error> {
    let (env, full) = (cluster.env(), repository::list(store).await?);
    let own = retrying(env, &|| Box::pin(history::of(cluster, store, &full))).await?;
    let (mut at_ms, mut warnings) = (options.at_ms, Vec::new());
    let is_wanted = |name: &str| options.topics.is_empty() || source_of(options, name).is_some();
    let (_, marks) = retrying(env, &|| Box::pin(Marks::read(cluster, &is_wanted))).await?;
    let all = Box::pin(with_cuts(store, &full, &own, &marks, options)).await?;
    let clusters = Box::pin(Clusters::read(store, &full, &own)).await?;
    let mut candidates = ordered(&all, options);
    let abandoned = marks.begun.keys().filter(|name| source_of(options, name).is_none());
    warnings.extend(abandoned.map(|name| {
        format!("topic {name} is excluded, but partly restored and closed to producers; delete it")
    }));
    let resumed =
        |(place, it): (usize, &&Listed)| Some((place, begun_at(&all, it, &marks, options)?));
    let resumed = candidates.iter().enumerate().find_map(resumed);
    if let Some((place, first_at_ms)) = resumed {
        if place > 0 {
            warnings.push(format!(
                "this resumes the restore of backup {}; to restore another, delete its topics first",
                candidates[place].id
            ));
        }
        (candidates, at_ms) = (vec![candidates[place]], first_at_ms.or(at_ms));
    } else if options.backup.is_none() {
        let summaries = Vec::from_iter(all.iter().flat_map(|it| &it.summary));
        let source = clusters.choose(store, &summaries, options)?;
        // One that cannot be read keeps its place: an older one must not silently stand in for it.
        candidates.retain(|it| it.summary.is_err() || source.iter().any(|of| it.is_of(of)));
    }
    let has_others = candidates.len() < all.len();
    let mut lacking = None;
    for listed in candidates {
        let backup = listed.load(store).await?;
        let earlier = match before(&all, &backup.summary, at_ms) {
            Some(earlier) => Some(earlier.load(store).await?),
            None => None,
        };
        // Only with the same selection does a topic's absence mean that it was deleted.
        let peer = earlier.iter().filter(|it| it.summary.selection == backup.summary.selection);
        let has =
            |name: &str| peer.clone().chain([&backup]).any(|it| it.contents.topic(name).is_some());
        if let Some((name, _)) = options.topics.iter().find(|it| !has(&it.0)) {
            lacking.get_or_insert(name);
            continue;
        }
        warnings.extend(passed_over(&all, &backup.summary, options));
        warnings.extend(clusters.warnings(&backup.summary, at_ms));
        if resumed.is_none() && options.backup.is_none() && at_ms.is_none() {
            let comparison = Comparison { store, all: &full, chosen: &backup, options };
            warnings.extend(Box::pin(comparison.run()).await?);
        }
        return Ok(Choice { backup, earlier, at_ms, warnings, is_own: listed.is_of(&own) });
    }
    Err(match (lacking, &options.backup) {
        (Some(name), Some(id)) => Error::Rejected(format!("backup {id} has no topic {name}")),
        (Some(name), None) if has_others => Error::Rejected(format!(
            "no backup of this source has topic {name}; `ottla backup list` shows the other clusters \
             in {store}, and --source chooses one"
        )),
        (Some(name), None) => Error::Rejected(format!("no backup in {store} has topic {name}")),
        (None, id) => no_such_backup(store, id.as_deref()),
    })
}

/// Returns the backups, and those few of the thousands of cuts that these options can mean.
async fn with_cuts(
    store: &Store,
    backups: &[Listed],
    own: &History,
    marks: &Marks,
    options: &RestoreOptions,
) -> Result<Vec<Listed>, Error> {
    let (stored, mut all) = (cuts::list(store).await?, backups.to_vec());
    for chain in cuts::chains(&stored) {
        let mut times = meant(chain, marks, options);
        // The newest cut of the cluster itself is its present state, with the accident in it.
        if !backups.iter().any(|it| it.id == chain[0].base && it.is_of(own)) {
            times.extend(chain.last().map(|it| it.time_ms));
        }
        // The first loss counts: a later one is of a topic that had only taken the name.
        let mut wanted = Vec::from_iter(options.topics.iter().map(|it| it.0.clone()));
        for cut in chain {
            if cut.has_loss && !wanted.is_empty() && options.backup.is_none() {
                let (lost, count) = (cut.read(store).await?.lost, wanted.len());
                wanted.retain(|name| !lost.contains(name));
                times.extend((wanted.len() < count).then_some(cut.previous_ms));
            }
        }
        let chosen = chain.iter().filter(|it| times.contains(&it.time_ms));
        all.extend(chosen.filter_map(|it| it.listed(backups)));
    }
    all.shared_sort_by(|a, b| a.id.cmp(&b.id));
    Ok(all)
}

/// The times of the cuts that are named, are next to the wanted time, or are partly restored.
fn meant(chain: &[StoredCut], marks: &Marks, options: &RestoreOptions) -> BTreeSet<i64> {
    let marked = marks.begun.iter().chain(&marks.finished);
    let marked = marked.filter_map(|(name, mark)| Some((source_of(options, name)?, *mark)));
    // All topics of a restore have the same cut.
    let marked = Vec::from_iter(marked.take(16));
    let mut times = BTreeSet::new();
    let firsts = marked.iter().filter_map(|it| first_at_ms(it.1, options));
    for at_ms in firsts.chain(options.at_ms) {
        let (earlier, later) = chain.split_at(chain.partition_point(|it| it.time_ms <= at_ms));
        times.extend(earlier.last().into_iter().chain(later.first()).map(|it| it.time_ms));
    }
    for cut in chain {
        let id = id_at(cut.time_ms);
        let is_begun = marked.iter().any(|&(topic, mark)| {
            Mark::new(&id, first_at_ms(mark, options), None, topic).is_of_same_restore(mark)
        });
        times.extend((is_begun || options.backup == Some(id)).then_some(cut.time_ms));
    }
    times
}

/// The time that these options meant when the mark was made.
fn first_at_ms(mark: Mark, options: &RestoreOptions) -> Option<i64> {
    options.at_ms.map(|at| options.ago_ms.map_or(at, |ago| mark.first_at_ms(at, ago)))
}

/// Names a newer backup of the same cluster that a whole restore does not take.
fn passed_over(all: &[Listed], chosen: &Summary, options: &RestoreOptions) -> Option<String> {
    if !options.topics.is_empty() || options.backup.is_some() || options.at_ms.is_some() {
        return None;
    }
    let history = History::from(chosen);
    let mut newer = all.iter().filter(|it| it.id > chosen.id && it.is_of(&history));
    let id = &newer.rfind(|it| it.summary.as_ref().is_ok_and(is_selective))?.id;
    Some(format!("backup {id} is newer, but has only selected topics; --backup chooses it"))
}

/// A backup that only excludes some topics still stands for its cluster.
fn is_selective(backup: &Summary) -> bool {
    !backup.selection.is_empty() && !backup.selection.starts_with("* except ")
}

/// Identifies a choice in marks.
pub(super) fn label(backup: &Summary, earlier: Option<&Summary>, at_ms: Option<i64>) -> String {
    match at_ms.filter(|at_ms| *at_ms < backup.time_ms) {
        Some(_) => format!("{}..{}", earlier.map_or("", |it| &it.id), backup.id),
        None => backup.id.clone(),
    }
}

/// The newest comes first, or the first after the time. Selected topics stand for a whole cluster only
/// if there is nothing else.
fn ordered<'a>(all: &'a [Listed], options: &RestoreOptions) -> Vec<&'a Listed> {
    let mut candidates = Vec::from_iter(all.iter().rev());
    candidates.retain(|it| {
        options.backup.as_ref().is_none_or(|id| it.id == *id)
            && it.summary.iter().all(|summary| options.allows(&History::from(summary)))
    });
    if let Some(at_ms) = options.at_ms {
        let time = |listed: &Listed| listed.summary.as_ref().map_or(i64::MAX, |it| it.time_ms);
        candidates.shared_sort_by_key(|it| (time(it) < at_ms, time(it).abs_diff(at_ms)));
    }
    if options.topics.is_empty() {
        candidates.shared_sort_by_key(|it| it.summary.as_ref().is_ok_and(is_selective));
    }
    candidates
}

/// The last backup of the same history up to `at_ms`, if `backup` is later.
fn before<'a>(all: &'a [Listed], backup: &Summary, at_ms: Option<i64>) -> Option<&'a Listed> {
    let (at_ms, history) = (at_ms.filter(|at_ms| *at_ms < backup.time_ms)?, History::from(backup));
    let with = |selection: &str| {
        let fits = |it: &Summary| it.time_ms <= at_ms && it.selection == selection;
        all.iter().rfind(|it| it.summary.as_ref().is_ok_and(fits) && it.is_of(&history))
    };
    with(&backup.selection).or_else(|| with(""))
}

/// The topic of the backup that would be restored under this name.
fn source_of<'a>(options: &'a RestoreOptions, name: &'a str) -> Option<&'a str> {
    if options.topics.is_empty() {
        return options.excluded.iter().all(|it| it != name).then_some(name);
    }
    options.topics.iter().find(|it| it.1 == name).map(|it| &*it.0)
}

/// If these options have begun to restore this backup, returns the time that they meant then.
fn begun_at(
    all: &[Listed],
    listed: &Listed,
    marks: &Marks,
    options: &RestoreOptions,
) -> Option<Option<i64>> {
    let backup = listed.summary.as_ref().ok()?;
    marks.begun.iter().chain(&marks.finished).find_map(|(name, mark)| {
        let at_ms = first_at_ms(*mark, options);
        let earlier = before(all, backup, at_ms).and_then(|it| it.summary.as_ref().ok());
        let own = Mark::new(&label(backup, earlier, at_ms), at_ms, None, source_of(options, name)?);
        own.with(options).is_of_same_restore(*mark).then_some(at_ms)
    })
}
