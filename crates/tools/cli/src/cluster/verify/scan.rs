//! One pass over the replicas of a partition: by batches, or by keys if it is compacted.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;

use sorting::{CollectMap as _, SharedSort as _};
use wire::Str;
use wire::extensions::{DigestRequest, DigestResponse};

use super::brokers::{Brokers, Digests, Failure};
use super::comparison::{Comparison, Content, Mismatch};

/// The most keys of one replica in memory. A partition with more is read once for each share.
const KEYS_MAX: usize = if cfg!(test) { 4 } else { 2_000_000 };

/// `partition` is a request that only names the partition.
pub(super) async fn compare(
    cluster: &impl Brokers,
    partition: &DigestRequest,
    mut brokers: Vec<i32>,
) -> Result<Comparison, Failure> {
    let mut bounds = ask_all(cluster, &brokers, partition).await?;
    let skipped = late_starts(&bounds);
    bounds.retain(|id, _| !skipped.contains_key(id));
    brokers.retain(|id| !skipped.contains_key(id));
    brokers.shared_sort_by_key(|id| bounds.get(id).map(|it| it.local_log_start_offset));
    let request = DigestRequest {
        start_offset: bounds.values().map(|it| it.local_log_start_offset).max().unwrap_or(0),
        end_offset: bounds.values().map(|it| it.last_stable_offset).min().unwrap_or(0),
        compacted_end_offset: bounds.values().map(|it| it.compacted_end_offset).max().unwrap_or(0),
        ..partition.clone()
    };
    let end_offset = request.end_offset;
    let is_compacted = request.compacted_end_offset > request.start_offset;
    let mismatches = if is_compacted && brokers.len() > 1 {
        Vec::from_iter(by_keys(cluster, &brokers, request).await?)
    } else {
        by_batches(cluster, &brokers, request).await?
    };
    let log_starts = bounds.iter().map(|(id, it)| (*id, it.local_log_start_offset)).collect_map();
    Ok(Comparison { brokers, skipped, log_starts, end_offset, is_compacted, mismatches })
}

/// The replicas whose log start retention does not explain. They would narrow the comparison.
fn late_starts(bounds: &Digests) -> BTreeMap<i32, String> {
    let mut late = BTreeMap::new();
    let Some((first, holder)) = bounds.iter().map(|(id, it)| (it.unexpired_offset, *id)).min()
    else {
        return late;
    };
    for (id, own) in bounds {
        let start = own.local_log_start_offset;
        if start > first && !own.is_size_limited {
            let lacked = format!("broker {holder} has unexpired records from {first}");
            late.insert(*id, format!("its log starts at offset {start}, but {lacked}"));
        }
    }
    late
}

pub(super) async fn ask_all(
    cluster: &impl Brokers,
    brokers: &[i32],
    request: &DigestRequest,
) -> Result<Digests, Failure> {
    cluster.digests(brokers.iter().map(|id| (*id, request.clone())).collect()).await
}

fn mismatch(offsets: Range<i64>, contents: BTreeMap<i32, Content>) -> Option<Mismatch> {
    let first = contents.values().next()?;
    let differs = matches!(first, Content::Damaged(_)) || contents.values().any(|it| it != first);
    differs.then_some(Mismatch { offsets, contents })
}

fn content(digest: &DigestResponse) -> Content {
    match digest.record_count {
        _ if !digest.damage.is_empty() => Content::Damaged(digest.damage.clone()),
        0 => Content::Gap,
        _ => Content::Records(digest.digest),
    }
}

async fn by_batches(
    cluster: &impl Brokers,
    brokers: &[i32],
    mut request: DigestRequest,
) -> Result<Vec<Mismatch>, Failure> {
    let (end, mut suspect_end) = (request.end_offset, request.start_offset);
    let mut mismatches = Vec::new();
    while request.start_offset < end {
        request.stop_at_gap = request.start_offset < suspect_end;
        let digests = ask_all(cluster, brokers, &request).await?;
        let next = digests.values().map(|it| it.next_offset).min().unwrap_or(end);
        if digests.values().any(|it| it.next_offset != next) {
            request.end_offset = next;
            continue;
        }
        let contents = digests.iter().map(|(id, it)| (*id, content(it))).collect_map();
        let found = mismatch(request.start_offset..next, contents);
        if found.is_some() && !request.stop_at_gap {
            // The range is read again in pieces, of which each replica has all or nothing.
            suspect_end = next;
            continue;
        }
        mismatches.extend(found);
        (request.start_offset, request.end_offset) = (next, end);
    }
    Ok(mismatches)
}

/// A replica while its keys are read.
#[derive(Default)]
struct Table {
    offset: i64,
    last_values: BTreeMap<i64, i64>,
    /// A digest of the values on which the replicas disagree.
    disputed: DefaultHasher,
    damage: Option<Str>,
}

/// A mismatch covers all offsets: segments in different states of compaction must not be mixed.
async fn by_keys(
    cluster: &impl Brokers,
    brokers: &[i32],
    mut request: DigestRequest,
) -> Result<Option<Mismatch>, Failure> {
    let mut tables = brokers.iter().map(|id| (*id, Table::default())).collect_map();
    (request.by_key, request.key_max) = (true, i64::MAX);
    loop {
        fill(cluster, &mut request, &mut tables).await?;
        let mut disputed = disputed_keys(&tables);
        for broker in brokers {
            forget_rewritten(cluster, *broker, &request, &mut disputed).await?;
        }
        for table in tables.values_mut() {
            for key in &disputed {
                table.last_values.get(key).hash(&mut table.disputed);
            }
        }
        let Some(key_min) = request.key_max.checked_add(1) else { break };
        request.key_max = key_min.saturating_add(request.key_max - request.key_min);
        request.key_min = key_min;
    }
    let contents = tables.into_iter().map(|(id, table)| match table.damage {
        Some(damage) => (id, Content::Damaged(damage)),
        None => (id, Content::Records(table.disputed.finish() as i64)),
    });
    Ok(mismatch(request.start_offset..request.end_offset, contents.collect_map()))
}

/// Reads the last values of the request's keys, and lowers its `key_max` until they fit.
async fn fill(
    cluster: &impl Brokers,
    request: &mut DigestRequest,
    tables: &mut BTreeMap<i32, Table>,
) -> Result<(), Failure> {
    for table in tables.values_mut() {
        table.offset = request.start_offset;
        table.last_values.clear();
    }
    loop {
        let steps: Vec<(i32, DigestRequest)> = tables
            .iter()
            .filter(|(_, table)| table.damage.is_none() && table.offset < request.end_offset)
            .map(|(id, it)| (*id, DigestRequest { start_offset: it.offset, ..request.clone() }))
            .collect();
        if steps.is_empty() {
            return Ok(());
        }
        for (id, step) in cluster.digests(steps).await? {
            let table = tables.entry(id).or_default();
            table.offset = step.next_offset;
            table.damage = (!step.damage.is_empty()).then_some(step.damage);
            for (key, value) in step.keys.into_iter().zip(step.values) {
                if value == 0 {
                    table.last_values.remove(&key);
                } else {
                    table.last_values.insert(key, value);
                }
            }
        }
        while tables.values().any(|table| table.last_values.len() > KEYS_MAX) {
            request.key_max = request.key_min.midpoint(request.key_max);
            for table in tables.values_mut() {
                table.last_values.retain(|key, _| *key <= request.key_max);
            }
        }
    }
}

fn disputed_keys(tables: &BTreeMap<i32, Table>) -> BTreeSet<i64> {
    let intact: Vec<&Table> = tables.values().filter(|table| table.damage.is_none()).collect();
    let mut disputed = BTreeSet::new();
    for (key, value) in intact.iter().flat_map(|table| &table.last_values) {
        if intact.iter().any(|other| other.last_values.get(key) != Some(value)) {
            disputed.insert(*key);
        }
    }
    disputed
}

/// Removes the keys that a broker has again after the compared offsets, since its log cleaner may
/// have removed their compared values.
async fn forget_rewritten(
    cluster: &impl Brokers,
    broker: i32,
    compared: &DigestRequest,
    disputed: &mut BTreeSet<i64>,
) -> Result<(), Failure> {
    let mut request = DigestRequest { start_offset: compared.end_offset, ..compared.clone() };
    if !disputed.is_empty() {
        for bounds in ask_all(cluster, &[broker], &request).await?.into_values() {
            request.end_offset = bounds.last_stable_offset;
        }
    }
    while !disputed.is_empty() && request.start_offset < request.end_offset {
        for step in ask_all(cluster, &[broker], &request).await?.into_values() {
            request.start_offset = step.next_offset;
            for key in &step.keys {
                disputed.remove(key);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The logs of brokers 0, 1 and so on, with a key at each offset. `-` is a gap, `_` is below
    /// the log start, and a capital letter is a tombstone.
    struct Logs<'a>(&'a [&'a str], i64);

    impl Brokers for Logs<'_> {
        async fn digests(&self, requests: Vec<(i32, DigestRequest)>) -> Result<Digests, Failure> {
            Ok(requests.iter().map(|(id, it)| (*id, self.step(*id, it))).collect())
        }
    }

    impl Logs<'_> {
        fn step(&self, broker: i32, request: &DigestRequest) -> DigestResponse {
            let log = self.0[broker as usize].as_bytes();
            let is_gap = |offset: i64| log[offset as usize] == b'-';
            let mut step = DigestResponse {
                local_log_start_offset: log.iter().take_while(|it| **it == b'_').count() as i64,
                last_stable_offset: log.len() as i64,
                compacted_end_offset: self.1,
                ..DigestResponse::default()
            };
            for offset in request.start_offset..request.end_offset {
                let is_edge = request.stop_at_gap && is_gap(offset) != is_gap(request.start_offset);
                if is_edge || step.record_count == 5 {
                    break;
                }
                step.next_offset = offset + 1;
                if is_gap(offset) {
                    continue;
                }
                step.record_count += 1;
                step.digest += 1_i64 << offset;
                let letter = log[offset as usize];
                let key = i64::from(letter.to_ascii_lowercase() - b'a') << 58;
                if (request.key_min..=request.key_max).contains(&key) {
                    step.keys.push(key);
                    step.values.push(if letter.is_ascii_uppercase() { 0 } else { offset + 1 });
                }
            }
            step
        }

        /// Each broker that differs, with the start and end of a range.
        fn differences(&self) -> Vec<(i32, i64, i64)> {
            let (request, brokers) = (DigestRequest::default(), 0..self.0.len() as i32);
            let mut work = Box::pin(compare(self, &request, brokers.collect()));
            let mut context = std::task::Context::from_waker(std::task::Waker::noop());
            let std::task::Poll::Ready(found) = work.as_mut().poll(&mut context) else {
                panic!("nothing waits");
            };
            let mut ranges = Vec::new();
            for (id, difference) in found.unwrap().differences(None) {
                ranges.extend(difference.ranges.iter().map(|it| (id, it.start, it.end)));
            }
            ranges
        }
    }

    #[test]
    fn gaps_within_one_step_are_told_apart() {
        assert_eq!(Logs(&["a--aaaa-aa", "aaa-aaa-aaaa"], 0).differences(), [(0, 1, 3), (1, 3, 4)]);
    }

    #[test]
    fn only_retention_narrows_the_comparison() {
        assert_eq!(Logs(&["aaaa", "a-aa", "____"], 0).differences(), [(1, 1, 2)]);
        let log = |local_log_start_offset: i64, is_size_limited: bool| DigestResponse {
            local_log_start_offset,
            unexpired_offset: local_log_start_offset.max(5),
            is_size_limited,
            ..DigestResponse::default()
        };
        let logs = [(1, log(0, false)), (2, log(5, false)), (3, log(6, false)), (4, log(6, true))];
        assert_eq!(Vec::from_iter(late_starts(&Digests::from(logs)).into_keys()), [3]);
    }

    #[test]
    fn compaction_is_not_a_difference() {
        assert!(Logs(&["abaBc", "--aBc", "--a-c"], i64::MAX).differences().is_empty());
        assert!(Logs(&["abc", "-bca"], i64::MAX).differences().is_empty());
    }

    #[test]
    fn a_deleted_key_that_one_replica_kept_is_found_in_any_share_of_the_keys() {
        let all = "abcdefghijklmnopqrstuvwxyz";
        for key in all.chars() {
            let rest = all.replace(key, "-");
            let logs = [rest.as_str(), all, rest.as_str()];
            assert_eq!(Logs(&logs, i64::MAX).differences(), [(1, 0, 26)], "{key}");
        }
    }
}
