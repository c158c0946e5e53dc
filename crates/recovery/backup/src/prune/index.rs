//! Which manifests name which chunks. It is stored, so that a prune reads only the new manifests.
//!
//! The index is a cache. An entry counts only while its manifest has the same size and checksum, so
//! it does no harm if the index is stale or missing, or if an older release has pruned since.

use std::collections::{BTreeMap, BTreeSet};

use object_storage::{Object, Store};
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::manifest::{self, MANIFEST_BYTES_MAX, Manifest};
use crate::repository::Listed;

pub(super) const INDEX: &str = "prune-index";
/// Raised when manifests name chunks in a new place. An index of another version is built anew.
const VERSION: u32 = 1;

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Index {
    /// When a prune last repacked.
    pub(super) repacked_ms: i64,
    /// By cluster, history and selection.
    series: BTreeMap<String, Series>,
    #[serde(skip)]
    pub(super) is_changed: bool,
}

/// Manifests that build on each other, so that a chunk is usually in consecutive ones.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Series {
    manifests: Vec<Stamp>,
    /// The runs of each pack are sorted by position, and then by their manifests.
    packs: BTreeMap<u64, Vec<Run>>,
}

/// One version of a manifest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Stamp {
    pub(super) key: String,
    pub(super) size: u64,
    pub(super) checksum: Option<u32>,
}

/// A chunk that the manifests `first..=last` of its series name.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "[u32; 4]", into = "[u32; 4]")]
struct Run {
    position: u32,
    size: u32,
    first: u32,
    last: u32,
}

impl From<[u32; 4]> for Run {
    fn from([position, size, first, last]: [u32; 4]) -> Self {
        Run { position, size, first, last }
    }
}

impl From<Run> for [u32; 4] {
    fn from(run: Run) -> Self {
        [run.position, run.size, run.first, run.last]
    }
}

impl From<&Listed> for Stamp {
    fn from(listed: &Listed) -> Self {
        let Object { key, size, .. } = &listed.object;
        Stamp { key: key.clone(), size: *size, checksum: listed.checksum }
    }
}

impl Index {
    /// Reads the newest of the `stored` indexes. Without a usable one, the index is empty.
    pub(super) async fn read(store: &Store, stored: &[Object]) -> Result<Self, Error> {
        let newest = stored.iter().max_by_key(|it| (it.modified_ms, &it.key));
        let Some(newest) = newest.filter(|it| it.size <= MANIFEST_BYTES_MAX) else {
            return Ok(Index::default());
        };
        let decoded = match store.get_range(&newest.key, 0..newest.size).await {
            Err(error) if error.is_not_found() => None,
            bytes => Index::decode(&bytes?),
        };
        Ok(decoded.unwrap_or_else(|| {
            tracing::info!("the prune reads all manifests: {store}/{} is not usable", newest.key);
            Index::default()
        }))
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let version: u32 = manifest::parse(manifest::line(bytes, 0).ok()?).ok()?;
        let index: Index = manifest::parse(manifest::line(bytes, 1).ok()?).ok()?;
        (version == VERSION && index.series.values().all(Series::is_valid)).then_some(index)
    }

    pub(super) fn encode(&self) -> bytes::Bytes {
        manifest::lines([serde_json::to_vec(&VERSION), serde_json::to_vec(self)])
    }

    /// Returns the manifests that the index lacks, or has in another version.
    pub(super) fn missing<'a>(&self, manifests: &'a [Listed]) -> Vec<&'a Listed> {
        let known: BTreeSet<&Stamp> = self.series.values().flat_map(|it| &it.manifests).collect();
        let is_known = |it: &Listed| it.checksum.is_some() && known.contains(&Stamp::from(it));
        manifests.iter().filter(|it| !is_known(it)).collect()
    }

    /// Adds a manifest in place of its earlier version.
    pub(super) fn insert(&mut self, stamp: Stamp, manifest: &Manifest) {
        self.retain(&|key| key != stamp.key);
        let Manifest { summary, contents } = manifest;
        let name = format!("{} {} {}", summary.cluster_id, summary.history, summary.selection);
        let chunks =
            contents.logs().flat_map(|topic| topic.chunks()).chain(contents.table_chunks());
        let chunks = chunks.map(|it| (it.pack, it.position, it.size)).collect();
        self.series.entry(name).or_default().push(stamp, chunks);
        self.is_changed = true;
    }

    /// Forgets the other manifests, and the chunks that only they name.
    pub(super) fn retain(&mut self, stays: &dyn Fn(&str) -> bool) {
        for series in self.series.values_mut() {
            self.is_changed |= series.retain(stays);
        }
        self.series.retain(|_, series| !series.manifests.is_empty());
    }

    /// Returns how many bytes of each pack these manifests name.
    pub(super) fn needed_bytes(&self, manifests: &BTreeSet<&str>) -> BTreeMap<u64, u64> {
        let mut chunks = Vec::new();
        for series in self.series.values() {
            let before = series.counts_before(&|key| manifests.contains(key));
            for (pack, runs) in &series.packs {
                let named = runs.iter().filter(|it| it.renumbered(&before).is_some());
                chunks.extend(named.map(|it| (*pack, it.position, it.size)));
            }
        }
        chunks.sort_unstable();
        chunks.dedup();
        let mut needed = BTreeMap::new();
        for (pack, _, size) in chunks {
            *needed.entry(pack).or_default() += u64::from(size);
        }
        needed
    }

    pub(super) fn names(&self, pack: u64) -> bool {
        self.series.values().any(|series| series.packs.contains_key(&pack))
    }

    /// Returns the keys of some manifests that together name all needed chunks of these packs.
    pub(super) fn covering(&self, packs: &[u64]) -> BTreeSet<String> {
        self.keys_of(packs, &|run| run.last..=run.last)
    }

    /// Returns the keys of all manifests that name one of these packs.
    pub(super) fn naming(&self, packs: &[u64]) -> BTreeSet<String> {
        self.keys_of(packs, &|run| run.first..=run.last)
    }

    fn keys_of(
        &self,
        packs: &[u64],
        numbers: &dyn Fn(&Run) -> std::ops::RangeInclusive<u32>,
    ) -> BTreeSet<String> {
        let mut keys = BTreeSet::new();
        for series in self.series.values() {
            let mut is_chosen = vec![false; series.manifests.len()];
            for run in packs.iter().filter_map(|pack| series.packs.get(pack)).flatten() {
                numbers(run).for_each(|number| is_chosen[number as usize] = true);
            }
            let chosen = series.manifests.iter().zip(is_chosen).filter(|(_, is)| *is);
            keys.extend(chosen.map(|(stamp, _)| stamp.key.clone()));
        }
        keys
    }
}

impl Series {
    fn is_valid(&self) -> bool {
        let is_in_range =
            |it: &Run| it.first <= it.last && (it.last as usize) < self.manifests.len();
        let is_valid = |runs: &Vec<Run>| {
            runs.iter().all(is_in_range) && runs.is_sorted_by_key(|it| (it.position, it.first))
        };
        self.packs.values().all(is_valid)
    }

    /// Each of `chunks` is a pack, a position and a size.
    fn push(&mut self, stamp: Stamp, mut chunks: Vec<(u64, u32, u32)>) {
        let number = self.manifests.len() as u32;
        self.manifests.push(stamp);
        // The runs of a new pack are then appended, not inserted.
        chunks.sort_unstable();
        for (pack, position, size) in chunks {
            let runs = self.packs.entry(pack).or_default();
            let after = runs.partition_point(|it| it.position <= position);
            match runs[..after].last_mut() {
                Some(run) if run.position == position && run.last + 1 >= number => {
                    run.last = number;
                }
                _ => runs.insert(after, Run { position, size, first: number, last: number }),
            }
        }
    }

    /// Returns whether a manifest was removed.
    fn retain(&mut self, stays: &dyn Fn(&str) -> bool) -> bool {
        if self.manifests.iter().all(|it| stays(&it.key)) {
            return false;
        }
        let before = self.counts_before(stays);
        self.manifests.retain(|it| stays(&it.key));
        self.packs.retain(|_, runs| {
            *runs = runs.iter().filter_map(|it| it.renumbered(&before)).collect();
            !runs.is_empty()
        });
        true
    }

    /// For each manifest, and for the end: how many of the earlier manifests are chosen.
    fn counts_before(&self, is_chosen: &dyn Fn(&str) -> bool) -> Vec<u32> {
        let mut counts = vec![0];
        let mut count = 0;
        for stamp in &self.manifests {
            count += u32::from(is_chosen(&stamp.key));
            counts.push(count);
        }
        counts
    }
}

impl Run {
    /// The run among the chosen manifests alone, if it has any of them.
    fn renumbered(&self, counts_before: &[u32]) -> Option<Run> {
        let first = counts_before[self.first as usize];
        let end = counts_before[self.last as usize + 1];
        (first < end).then(|| Run { first, last: end - 1, ..*self })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::{Chunk, Partition, Topic};

    /// A manifest with a random choice of 12 chunks in three packs.
    fn random_manifest(env: &env::Env) -> Manifest {
        let chunk = |nth: u32| Chunk {
            pack: u64::from(nth % 3),
            position: nth * 100,
            size: nth + 1,
            ..Chunk::default()
        };
        let chunks = (0..12).filter(|_| env.random().chance(1, 3)).map(chunk).collect();
        let partitions = vec![Partition { chunks, ..Partition::default() }];
        let mut manifest = Manifest::default();
        manifest.summary.history = env.random().below(2).to_string();
        manifest.contents.topics.push(Topic { partitions, ..Topic::default() });
        manifest
    }

    #[test]
    fn after_any_changes_it_agrees_with_the_manifests() {
        let env = env::Env::sim(1);
        let mut index = Index::default();
        let mut manifests = BTreeMap::<String, Manifest>::new();
        for _ in 0..2_000 {
            let key = env.random().below(8).to_string();
            if env.random().chance(1, 3) {
                index.retain(&|it| it != key);
                manifests.remove(&key);
            } else {
                let manifest = random_manifest(&env);
                index.insert(Stamp { key: key.clone(), size: 0, checksum: None }, &manifest);
                manifests.insert(key, manifest);
            }
            index = Index::decode(&index.encode()).unwrap();
            let chosen = manifests.keys().map(String::as_str).filter(|_| env.random().chance(2, 3));
            let chosen = BTreeSet::from_iter(chosen);
            let mut needed = BTreeMap::new();
            let chunks = chosen.iter().flat_map(|key| manifests[*key].contents.chunks());
            for chunk in BTreeSet::from_iter(chunks) {
                *needed.entry(chunk.pack).or_default() += u64::from(chunk.size);
            }
            assert_eq!(index.needed_bytes(&chosen), needed);

            let of_first_pack = |keys: &BTreeSet<String>| {
                let chunks = keys.iter().flat_map(|key| manifests[key].contents.chunks());
                BTreeSet::from_iter(chunks.filter(|it| it.pack == 0).copied())
            };
            let mut naming = BTreeSet::from_iter(manifests.keys().cloned());
            naming.retain(|key| manifests[key].contents.chunks().any(|it| it.pack == 0));
            assert_eq!(index.naming(&[0]), naming);
            assert_eq!(index.names(0), !naming.is_empty());
            assert_eq!(of_first_pack(&index.covering(&[0])), of_first_pack(&naming));
        }
    }

    #[test]
    fn another_version_and_a_run_without_manifests_are_not_used() {
        let stored = |version: &str, last: u32| {
            let json = format!(
                r#"{{"repacked_ms":7,"series":{{"c h ":{{"manifests":[{{"key":"backups/a","size":9,
                "checksum":1}}],"packs":{{"5":[[0,10,0,{last}]]}}}}}}}}"#
            );
            let json = json.replace('\n', "");
            Index::decode(&manifest::lines([Ok(version.into()), Ok(json.into())]))
        };
        let needed = stored("1", 0).unwrap().needed_bytes(&["backups/a"].into());
        assert_eq!(needed, [(5, 10)].into());
        assert_eq!(stored("2", 0), None);
        assert_eq!(stored("1", 1), None);
    }
}
