//! Decides whose backups a restore takes from a location that several clusters have written to.
//!
//! A location belongs to one cluster and its successors, which their activations have recorded. Among
//! any others the user chooses: neither age nor size says which one is production.

use std::collections::BTreeSet;

use object_storage::Store;

use super::RestoreOptions;
use crate::Error;
use crate::fence::Listing;
use crate::history::History;
use crate::manifest::{Summary, format_time};
use crate::repository::Listed;

/// How many clusters an error names.
const NAMED_MAX: usize = 10;

struct Succession {
    replaced: History,
    successor: History,
    time_ms: i64,
}

pub(super) struct Clusters {
    /// The cluster that is restored into.
    own: History,
    successions: Vec<Succession>,
    /// About records that cannot be read.
    damaged: Vec<String>,
}

impl Clusters {
    pub(super) async fn read(
        store: &Store,
        backups: &[Listed],
        own: &History,
    ) -> Result<Self, Error> {
        let (replacements, damaged) = Listing::read(store).await?.standing(store).await?;
        let mut successions = Vec::new();
        for it in replacements {
            successions.push(Succession {
                replaced: it.replaced.history_in(store, backups).await?,
                successor: it.successor.history_in(store, backups).await?,
                time_ms: it.time_ms,
            });
        }
        Ok(Self { own: own.clone(), successions, damaged })
    }

    /// Returns `None` if no backup can be read. `backups` is oldest first.
    ///
    /// # Errors
    /// The user has to choose, or has chosen a cluster without backups.
    pub(super) fn choose(
        &self,
        store: &Store,
        backups: &[&Summary],
        options: &RestoreOptions,
    ) -> Result<Option<History>, Error> {
        let all = BTreeSet::from_iter(backups.iter().map(|it| History::from(*it)));
        let mut named = all.clone();
        named.retain(|it| options.allows(it));
        if let Some(source) = options.source.as_ref().filter(|_| named.is_empty()) {
            return Err(Error::Rejected(format!(
                "{store} has no backup of cluster {source}; `ottla backup list` shows the clusters"
            )));
        }
        let mut left = self.contenders(&named, options);
        if left.len() <= 1 {
            return Ok(left.pop_first());
        }
        Err(Error::Rejected(format!(
            "{store} has the backups of {} clusters; choose one with {}; or name a backup with --backup",
            left.len(),
            choices(&left, &all, backups)
        )))
    }

    fn contenders(&self, all: &BTreeSet<History>, options: &RestoreOptions) -> BTreeSet<History> {
        let mut left = all.clone();
        let mut is_own_too_young = false;
        for it in &self.successions {
            // Without the successor's backups, an unrelated cluster would be all that is left.
            if it.replaced == it.successor
                || !all.contains(&it.replaced)
                || !all.contains(&it.successor)
            {
                continue;
            }
            if options.at_ms.is_some_and(|at_ms| at_ms < it.time_ms) {
                is_own_too_young |= it.successor == self.own;
                left.remove(&it.successor);
            } else {
                left.remove(&it.replaced);
            }
        }
        // Two clusters may each have replaced the other.
        if left.is_empty() {
            left.clone_from(all);
        }
        // A cluster that was rebuilt under its old ID may well mean its former topics.
        let has_namesake =
            left.iter().any(|it| *it != self.own && it.cluster_id == self.own.cluster_id);
        let is_own_topic = !options.topics.is_empty() && all.contains(&self.own);
        if is_own_topic && !is_own_too_young && !has_namesake {
            return BTreeSet::from([self.own.clone()]);
        }
        left
    }

    /// Says so if the chosen backup is of a cluster that another one had replaced by then.
    pub(super) fn warnings(&self, chosen: &Summary, at_ms: Option<i64>) -> Vec<String> {
        let history = History::from(chosen);
        let mut successions = self.successions.iter().filter(|it| {
            it.replaced == history
                && history != self.own
                && at_ms.is_none_or(|at_ms| at_ms >= it.time_ms)
        });
        let mut warnings = self.damaged.clone();
        warnings.extend(successions.next().map(|it| {
            format!(
                "backup {} may not be production's: its cluster was replaced by cluster {} at {}",
                chosen.id,
                it.successor.cluster_id,
                format_time(it.time_ms)
            )
        }));
        warnings
    }
}

impl RestoreOptions {
    /// Whether `--source` leaves this cluster to choose from.
    pub(super) fn allows(&self, history: &History) -> bool {
        self.source.as_ref().is_none_or(|it| *it == history.cluster_id || it == label(history))
    }
}

/// As `ottla backup list` shows it.
fn label(history: &History) -> &str {
    if history.label.is_empty() { "-" } else { &history.label }
}

/// The option for each of `left`, the one with the newest backup first.
fn choices(left: &BTreeSet<History>, all: &BTreeSet<History>, backups: &[&Summary]) -> String {
    let mut left = left.clone();
    let mut choices = Vec::new();
    for backup in backups.iter().rev() {
        let Some(history) = left.take(&History::from(*backup)) else { continue };
        let is_unique = all.iter().filter(|it| it.cluster_id == history.cluster_id).count() == 1;
        let source = if is_unique { history.cluster_id.as_str() } else { label(&history) };
        let Summary { id, topics, bytes, .. } = backup;
        choices.push(format!("--source {source} (backup {id}, topics: {topics}, bytes: {bytes})"));
    }
    choices.truncate(NAMED_MAX);
    choices.join(" or ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `a1` is history 1 of the cluster ID `a`.
    fn history(name: &str) -> History {
        History { cluster_id: name[..1].to_owned(), label: name[1..].to_owned() }
    }

    fn left(all: &str, successions: &[(&str, &str)], options: &RestoreOptions) -> String {
        let successions = successions.iter().map(|(replaced, successor)| Succession {
            replaced: history(replaced),
            successor: history(successor),
            time_ms: 100,
        });
        let clusters =
            Clusters { own: history("o1"), successions: successions.collect(), damaged: vec![] };
        let left = clusters.contenders(&all.split(' ').map(history).collect(), options);
        Vec::from_iter(left.iter().map(|it| format!("{}{}", it.cluster_id, it.label))).join(" ")
    }

    #[test]
    fn only_a_successor_with_backups_stands_for_the_cluster_that_it_has_replaced() {
        let whole = RestoreOptions::default();
        assert_eq!(left("a1 b1", &[], &whole), "a1 b1");
        assert_eq!(left("a1 b1 c1", &[("a1", "b1"), ("b1", "c1")], &whole), "c1");
        assert_eq!(left("a1 s1", &[("a1", "b1")], &whole), "a1 s1");
        assert_eq!(left("a1 b1 s1", &[("a1", "b1")], &whole), "b1 s1");
        assert_eq!(left("a1 b1", &[("a1", "b1"), ("b1", "a1")], &whole), "a1 b1");
        let earlier = RestoreOptions { at_ms: Some(99), ..whole };
        assert_eq!(left("a1 b1", &[("a1", "b1")], &earlier), "a1");
    }

    #[test]
    fn a_single_topic_is_the_clusters_own_unless_that_was_rebuilt_or_is_too_young() {
        let topics = vec![("t".to_owned(), "t".to_owned())];
        let single = RestoreOptions { topics, ..RestoreOptions::default() };
        assert_eq!(left("a1 o1", &[], &single), "o1");
        assert_eq!(left("a1 o1", &[], &RestoreOptions::default()), "a1 o1");
        assert_eq!(left("o0 o1", &[], &single), "o0 o1");
        assert_eq!(left("o0 o1", &[("o0", "o1")], &single), "o1");
        let earlier = RestoreOptions { at_ms: Some(99), ..single };
        assert_eq!(left("a1 o1", &[("a1", "o1")], &earlier), "a1");
    }
}
