//! How the replicas of a partition differ, and which of them may be the source of a repair.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use wire::Str;

/// What a replica has in a range of offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Content {
    /// A digest of the records.
    Records(i64),
    Gap,
    Damaged(Str),
}

/// A range in which the replicas differ, or one is damaged.
#[derive(Debug)]
pub(super) struct Mismatch {
    pub(super) offsets: Range<i64>,
    /// By broker.
    pub(super) contents: BTreeMap<i32, Content>,
}

#[derive(Debug, Default)]
pub(super) struct Comparison {
    /// The brokers that were compared, those with the lowest log start first.
    pub(super) brokers: Vec<i32>,
    /// Why each other replica was not.
    pub(super) skipped: BTreeMap<i32, String>,
    /// The local log start of each compared broker.
    pub(super) log_starts: BTreeMap<i32, i64>,
    /// Nothing was compared from here on.
    pub(super) end_offset: i64,
    pub(super) is_compacted: bool,
    /// Ordered by offset.
    pub(super) mismatches: Vec<Mismatch>,
}

/// How one replica differs.
#[derive(Debug)]
pub(super) struct Difference {
    pub(super) ranges: Vec<Range<i64>>,
    /// That of the first range.
    pub(super) reason: String,
}

/// Why a partition is not repaired.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NoSource {
    Unusable(i32),
    AllDamaged,
    Incomplete,
    NoMajority,
}

impl fmt::Display for NoSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let advice = "name the replica to keep with --from BROKER";
        match self {
            Self::Unusable(id) => write!(f, "broker {id} has no intact replica that was compared"),
            Self::AllDamaged => write!(f, "every replica that was compared is damaged"),
            Self::Incomplete => write!(f, "no intact replica has all the records; {advice}"),
            Self::NoMajority => {
                write!(f, "the intact replicas differ, or are not a majority; {advice}")
            }
        }
    }
}

impl Mismatch {
    fn copies(&self, content: &Content) -> usize {
        self.contents.values().filter(|other| *other == content).count()
    }

    /// The intact replica that is most likely right.
    fn best(&self) -> Option<i32> {
        let intact = self.contents.iter().filter(|it| !matches!(it.1, Content::Damaged(_)));
        intact.rev().max_by_key(|it| (*it.1 != Content::Gap, self.copies(it.1))).map(|it| *it.0)
    }
}

impl Comparison {
    /// The replicas that differ from `source`, or else from the best replica of each range.
    pub(super) fn differences(&self, source: Option<i32>) -> BTreeMap<i32, Difference> {
        let mut found: BTreeMap<i32, Difference> = BTreeMap::new();
        for mismatch in &self.mismatches {
            let model = source.or_else(|| mismatch.best()).unwrap_or(-1);
            for (broker, content) in &mismatch.contents {
                let reason = match content {
                    Content::Damaged(damage) => damage.to_string(),
                    _ if mismatch.contents.get(&model) == Some(content) => continue,
                    Content::Gap => format!("lacks records that broker {model} has"),
                    _ if self.is_compacted => {
                        format!("last values differ from those of broker {model}")
                    }
                    Content::Records(_) => format!("records differ from those of broker {model}"),
                };
                let first = Difference { ranges: Vec::new(), reason };
                let ranges = &mut found.entry(*broker).or_insert(first).ranges;
                match ranges.last_mut() {
                    Some(last) if last.end == mismatch.offsets.start => {
                        last.end = mismatch.offsets.end;
                    }
                    _ => ranges.push(mismatch.offsets.clone()),
                }
            }
        }
        found
    }

    /// Whether no replica differs from an intact one: all are damaged wherever one is.
    pub(super) fn is_only_damage(&self) -> bool {
        let mut contents = self.mismatches.iter().flat_map(|it| it.contents.values());
        contents.all(|it| matches!(it, Content::Damaged(_)))
    }

    /// Chooses the replica to copy. It must qualify in every range: whole segments are replaced.
    pub(super) fn source(&self, named: Option<i32>) -> Result<i32, NoSource> {
        let is_damaged =
            |it: &Mismatch, id: i32| matches!(it.contents.get(&id), Some(Content::Damaged(_)));
        let mut intact = self.brokers.clone();
        intact.retain(|id| !self.mismatches.iter().any(|it| is_damaged(it, *id)));
        if let Some(id) = named {
            return if intact.contains(&id) { Ok(id) } else { Err(NoSource::Unusable(id)) };
        }
        match intact.iter().find(|id| self.mismatches.iter().all(|it| self.qualifies(it, **id))) {
            Some(id) => Ok(*id),
            None if intact.is_empty() => Err(NoSource::AllDamaged),
            None if self.is_compacted => Err(NoSource::NoMajority),
            None => Err(NoSource::Incomplete),
        }
    }

    fn qualifies(&self, mismatch: &Mismatch, broker: i32) -> bool {
        let Some(own @ Content::Records(_)) = mismatch.contents.get(&broker) else { return false };
        if self.is_compacted && mismatch.copies(own) * 2 <= self.brokers.len() + self.skipped.len()
        {
            return false;
        }
        // Other records may be the only copy of those, even against a majority: a new replica
        // inherits what its leader has lost.
        mismatch.contents.values().all(|it| it == own || !matches!(it, Content::Records(_)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One word for each range, with a character for each broker: `-` is a gap, and `!` damage.
    fn comparison(ranges: &str) -> Comparison {
        let content = |letter: u8| match letter {
            b'-' => Content::Gap,
            b'!' => Content::Damaged(Str::from_static("damaged")),
            digest => Content::Records(digest.into()),
        };
        let mut comparison = Comparison::default();
        for (start, word) in (0_i64..).zip(ranges.split(' ')) {
            let contents: BTreeMap<i32, Content> = (1..).zip(word.bytes().map(content)).collect();
            comparison.brokers = contents.keys().copied().collect();
            comparison.mismatches.push(Mismatch { offsets: start..start + 1, contents });
        }
        comparison
    }

    #[test]
    fn a_repair_keeps_the_only_copy_of_a_record() {
        assert_eq!(comparison("--a").source(None), Ok(3));
        assert_eq!(comparison("!aa b-b").source(None), Ok(3));
        for ranges in ["a- -b", "aab", "!--", "a- !b"] {
            assert_eq!(comparison(ranges).source(None), Err(NoSource::Incomplete), "{ranges}");
        }
        assert_eq!(comparison("!a b!").source(None), Err(NoSource::AllDamaged));
    }

    #[test]
    fn a_compacted_topic_needs_a_majority_of_all_replicas() {
        let outvoted = Comparison { is_compacted: true, ..comparison("abb") };
        assert_eq!(outvoted.source(None), Err(NoSource::NoMajority));
        let mut compacted = Comparison { is_compacted: true, ..comparison("!bb") };
        assert_eq!(compacted.source(None), Ok(2));
        compacted.skipped.insert(4, "down".to_owned());
        assert_eq!(compacted.source(None), Err(NoSource::NoMajority));
    }

    #[test]
    fn a_corrupt_only_replica_differs_from_none() {
        let found = ["!", "!! !!", "!a", "!! ab"].map(|it| comparison(it).is_only_damage());
        assert_eq!(found, [true, true, false, false]);
    }

    #[test]
    fn a_named_source_must_be_intact() {
        let sources = [1, 3, 4].map(|id| comparison("ab!").source(Some(id)));
        assert_eq!(sources, [Ok(1), Err(NoSource::Unusable(3)), Err(NoSource::Unusable(4))]);
    }

    #[test]
    fn adjacent_ranges_of_a_replica_are_joined() {
        let found = comparison("-a -b c- -d").differences(None);
        assert_eq!(found[&1].ranges, [0..2, 3..4]);
        assert_eq!(found[&2].reason, "lacks records that broker 1 has");
    }
}
