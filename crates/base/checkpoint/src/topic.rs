//! The verdict on a topic that has taken the name of one that a job has read.

use system_topics::origin::{Event, TopicOrigin};
use wire::Uuid;

use crate::Verdict;

/// The topics that a job has read under one name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadTopics {
    /// The IDs that its tasks have read last. A job from a backup may not have stored any yet.
    pub last: Vec<Uuid>,
    /// Those before them. The same backup may be restored twice.
    pub earlier: Vec<Uuid>,
    /// A restore or a failover keeps the group's offsets, and a deletion removes them.
    pub has_offsets: bool,
}

impl ReadTopics {
    /// `id` and `origin` are those of the topic that has the name now.
    pub fn verdict(&self, id: Uuid, origin: Option<&TopicOrigin>) -> Verdict {
        let origin = origin.filter(|it| it.event != Event::Branch);
        // A broker that lags describes the former topic.
        let Some(origin) = origin.filter(|it| it.topic_id == id.to_string()) else {
            return if self.has_offsets { Verdict::Unknown } else { Verdict::Recreated };
        };
        let continued: Uuid = origin.continues.parse().unwrap_or_default();
        let is_last = self.last.is_empty() || self.last.contains(&continued);
        match origin.event {
            Event::Restoring => Verdict::Restoring,
            Event::Promotion if is_last => Verdict::Confirmed,
            _ if is_last || self.earlier.contains(&continued) => Verdict::Rewound,
            _ => Verdict::OtherCopy,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_planned_failover_continues_a_topic() {
        let [earlier, last, other, now] = [1, 2, 3, 4].map(|byte| Uuid([byte; 16]));
        let read = ReadTopics { last: vec![last], earlier: vec![earlier], has_offsets: false };
        let origin = |event, continues: Uuid| TopicOrigin {
            event,
            topic_id: now.to_string(),
            continues: continues.to_string(),
            ..TopicOrigin::default()
        };
        for (event, continues, expected) in [
            (Event::Promotion, last, Verdict::Confirmed),
            (Event::Promotion, earlier, Verdict::Rewound),
            (Event::Failover, last, Verdict::Rewound),
            (Event::Restore, earlier, Verdict::Rewound),
            (Event::Restore, other, Verdict::OtherCopy),
            (Event::Restoring, last, Verdict::Restoring),
            (Event::Branch, last, Verdict::Recreated),
        ] {
            assert_eq!(read.verdict(now, Some(&origin(event, continues))), expected, "{event:?}");
        }
        assert_eq!(read.verdict(other, Some(&origin(Event::Restore, last))), Verdict::Recreated);
        assert_eq!(ReadTopics { has_offsets: true, ..read }.verdict(now, None), Verdict::Unknown);
    }
}
