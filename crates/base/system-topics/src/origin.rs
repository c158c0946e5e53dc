//! Which topic a restored or failed-over one continues, and which offsets restores have skipped.
//!
//! Such a topic has another ID, as a re-created one does. So a restore or a mirror link stores its
//! origin before it opens the topic, and jobs read that. The text has `KEY=VALUE` words, and a reader
//! skips those that it does not know.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;

/// The reserved key by which IncrementalAlterConfigs sets a topic's origin, and DescribeConfigs reads
/// it. It is no setting of the topic, because older controllers reject topics with unknown ones.
pub const KEY: &str = "ottla.origin";
/// A restore skips at least this many offsets.
pub const SMALLEST_GAP: i64 = 600_000_000;
/// The limit of a stored setting.
pub const BYTES_MAX: usize = i16::MAX as usize;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Event {
    /// Nothing else is known until the restore has finished the topic.
    #[default]
    Restoring,
    Restore,
    Failover,
    /// A planned failover, which has lost no record.
    Promotion,
    /// The topic began with a copy of the records of another, which an erasure names. It continues
    /// nothing.
    Branch,
}

impl Event {
    const ALL: [Self; 5] =
        [Self::Restoring, Self::Restore, Self::Failover, Self::Promotion, Self::Branch];

    fn name(self) -> &'static str {
        match self {
            Self::Restoring => "restoring",
            Self::Restore => "restore",
            Self::Failover => "failover",
            Self::Promotion => "promotion",
            Self::Branch => "branch",
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicOrigin {
    pub event: Event,
    /// The ID of the topic itself, since its name may mean another one by now.
    pub topic_id: String,
    /// The ID of the topic that was backed up, mirrored or branched.
    pub continues: String,
    pub gaps: Gaps,
}

/// The offsets that all restores of a topic and its predecessors have skipped, by partition and in
/// ascending order. By default they are unknown, as for a topic without an origin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gaps(Option<BTreeMap<i32, Vec<Range<i64>>>>);

/// What has become of a record below the log start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Expired,
    /// It was written after the backup that was restored.
    Lost,
    Unknown,
}

impl Gaps {
    /// Those in the text of an origin.
    pub fn of(origin: &str) -> Self {
        TopicOrigin::parse(origin).map(|it| it.gaps).unwrap_or_default()
    }

    /// Takes unknown gaps as none. Jobs have crossed those of an older release by the next event.
    #[must_use]
    pub fn or_none(self) -> Self {
        Self(Some(self.0.unwrap_or_default()))
    }

    /// Notes that a partition was restored up to the start of `gap`, which may be empty.
    pub fn add(&mut self, partition: i32, gap: Range<i64>) {
        let all = self.0.get_or_insert_default();
        let mut gaps = all.remove(&partition).unwrap_or_default();
        // The restored time may be before an earlier restore.
        gaps.retain(|earlier| earlier.end <= gap.start);
        gaps.extend((!gap.is_empty()).then_some(gap));
        all.extend((!gaps.is_empty()).then_some((partition, gaps)));
    }

    fn of_partition(&self, partition: i32) -> &[Range<i64>] {
        self.0.as_ref().and_then(|all| all.get(&partition)).map_or(&[], Vec::as_slice)
    }

    /// Whether the log starts after `position` only because restores have skipped from there.
    pub fn lead_to_start(&self, partition: i32, position: i64, start: i64) -> bool {
        let mut reached = position;
        for gap in self.of_partition(partition) {
            if gap.start == reached {
                reached = gap.end;
            }
        }
        position < start && start <= reached
    }

    /// How many of these offsets are in gaps.
    pub fn count_within(&self, partition: i32, offsets: &Range<i64>) -> i64 {
        let overlap = |gap: &Range<i64>| gap.end.min(offsets.end) - gap.start.max(offsets.start);
        self.of_partition(partition).iter().map(|gap| overlap(gap).max(0)).sum()
    }

    /// `offset` is below the log's `start`.
    pub fn fate(&self, partition: i32, offset: i64, start: i64) -> Fate {
        if self.of_partition(partition).iter().any(|gap| gap.contains(&offset)) {
            Fate::Lost
        } else if self.0.is_none() && has_room_for_gap(offset..start) {
            Fate::Unknown
        } else {
            Fate::Expired
        }
    }
}

/// Whether an older release, which stored no origin, can have left a gap here. This proves no
/// restore: it is a reason to warn, and never one to delete or to skip.
pub fn has_room_for_gap(offsets: Range<i64>) -> bool {
    // Lost records have used the beginning of the gap.
    offsets.end.saturating_sub(offsets.start) >= SMALLEST_GAP / 2
}

impl TopicOrigin {
    /// Gaps that do not fit into a setting, from about 1,500 on, become unknown.
    pub fn encode(&self) -> String {
        let Self { event, topic_id, continues, gaps } = self;
        let head = format!("event={} topic={topic_id} continues={continues}", event.name());
        let Some(all) = &gaps.0 else { return head };
        let mut text = format!("{head} gaps=");
        for (partition, gaps) in all {
            for Range { start, end } in gaps {
                _ = write!(text, "{partition}:{start}-{end},");
            }
        }
        if text.len() > BYTES_MAX { head } else { text.trim_end_matches(',').to_owned() }
    }

    pub fn parse(text: &str) -> Option<Self> {
        let value =
            |key: &str| text.split(' ').find_map(|word| word.strip_prefix(key)?.strip_prefix('='));
        let event = value("event")?;
        Some(Self {
            event: Event::ALL.into_iter().find(|it| it.name() == event)?,
            topic_id: value("topic")?.to_owned(),
            continues: value("continues")?.to_owned(),
            gaps: match value("gaps") {
                Some(list) => parse_gaps(list)?,
                None => Gaps::default(),
            },
        })
    }
}

fn parse_gaps(list: &str) -> Option<Gaps> {
    let mut gaps = Gaps::default().or_none();
    for gap in list.split_terminator(',') {
        let (partition, offsets) = gap.split_once(':')?;
        let (start, end) = offsets.split_once('-')?;
        gaps.add(partition.parse().ok()?, start.parse().ok()?..end.parse().ok()?);
    }
    Some(gaps)
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = "event=restore topic=B continues=A gaps=0:5-700,0:700-900,2:0-800";

    #[test]
    fn an_origin_keeps_its_stored_form() {
        let origin = TopicOrigin::parse(&format!("{STORED} later=1")).unwrap();
        assert_eq!(origin.encode(), STORED);
        for text in ["", "event=other topic=B continues=A", &format!("{STORED},3:x")] {
            assert_eq!(TopicOrigin::parse(text), None, "{text}");
        }
        let none = TopicOrigin { gaps: Gaps::default().or_none(), ..origin };
        assert_eq!(TopicOrigin::parse(&none.encode()), Some(none));
    }

    #[test]
    fn only_an_old_end_leads_to_the_new_start() {
        let gaps = Gaps::of(STORED);
        let leads = [4, 5, 6, 700, 900].map(|position| gaps.lead_to_start(0, position, 900));
        assert_eq!(leads, [false, true, false, true, false]);
        assert!(!gaps.lead_to_start(0, 5, 901) && !gaps.lead_to_start(1, 0, 800));
        assert_eq!([4, 5].map(|offset| gaps.fate(0, offset, 900)), [Fate::Expired, Fate::Lost]);
        assert_eq!(gaps.count_within(0, &(2..800)), 795);
    }

    #[test]
    fn no_log_start_passes_for_a_gap() {
        let start = 999_983 * 700;
        assert!(!Gaps::default().lead_to_start(0, 0, start));
        assert_eq!(Gaps::default().fate(0, 3, start), Fate::Unknown);
        assert_eq!(Gaps::default().fate(0, 3, 1_000), Fate::Expired);
        assert_eq!(Gaps::of(STORED).fate(1, 3, start), Fate::Expired);
    }

    #[test]
    fn a_restore_to_an_earlier_time_replaces_later_gaps() {
        let mut gaps = Gaps::of(STORED);
        gaps.add(0, 3..2_000);
        assert_eq!(gaps.count_within(0, &(0..3_000)), 1_997);
    }

    #[test]
    fn too_many_gaps_are_unknown() {
        let mut origin = TopicOrigin::parse(STORED).unwrap();
        (0..5_000).for_each(|partition| origin.gaps.add(partition, 0..SMALLEST_GAP));
        assert_eq!(Gaps::of(&origin.encode()), Gaps::default());
    }
}
