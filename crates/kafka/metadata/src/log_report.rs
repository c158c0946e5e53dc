//! What a broker reports of its replicas that have no leader and no eligible successor.
//!
//! The reports travel in a tagged field of BrokerHeartbeat, which Apache Kafka ignores. An empty
//! field says that the broker has nothing to report; no field, that it never reports.

use wire::extension::tag::LOG_REPORT;
use wire::{Bytes, TaggedFields, Uuid};

use crate::TrashedTopic;

const REPORT_BYTES: usize = 36;

/// The maximum number of reports in one heartbeat. The rest follows when those have leaders.
pub const LOG_REPORTS_MAX: usize = 50_000;

/// The end of a log. Of two logs of a partition, the greater has all committed records of the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEnd {
    /// The leader epoch of the last record; -1 without records.
    pub epoch: i32,
    pub offset: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogReport {
    pub topic_id: Uuid,
    pub index: i32,
    /// The partition's epoch without a leader. The log does not change while it lasts.
    pub leader_epoch: i32,
    pub end: LogEnd,
}

/// A broker's copy of a partition that is being restored from the trash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyReport {
    Missing,
    /// `is_intact`: it provably has all that the replica had at the deletion.
    Found {
        end: LogEnd,
        is_intact: bool,
    },
}

impl CopyReport {
    /// The report has the leader epoch of the restore, negated unless the copy is intact. The
    /// partition is never leaderless in that epoch, so no unclean recovery uses it.
    pub fn encode(self, topic: &TrashedTopic, index: i32) -> LogReport {
        let (end, is_intact) = match self {
            Self::Missing => (LogEnd { epoch: -1, offset: -1 }, false),
            Self::Found { end, is_intact } => (end, is_intact),
        };
        let epoch = topic.leader_epoch;
        let leader_epoch = if is_intact { epoch } else { epoch.wrapping_neg() };
        LogReport { topic_id: topic.id, index, leader_epoch, end }
    }

    /// `None` if the report is not about this attempt to restore the topic.
    pub(crate) fn decode(topic: &TrashedTopic, leader_epoch: i32, end: LogEnd) -> Option<Self> {
        let found = Self::Found { end, is_intact: leader_epoch > 0 };
        let report = if end.offset < 0 { Self::Missing } else { found };
        (leader_epoch.wrapping_abs() == topic.leader_epoch).then_some(report)
    }
}

impl LogReport {
    /// Returns the tagged fields of a heartbeat with these reports.
    pub fn to_tagged(reports: &[Self]) -> TaggedFields {
        let mut bytes = Vec::with_capacity(reports.len() * REPORT_BYTES);
        for report in reports {
            bytes.extend(report.topic_id.0);
            for number in [report.index, report.leader_epoch, report.end.epoch] {
                bytes.extend(number.to_be_bytes());
            }
            bytes.extend(report.end.offset.to_be_bytes());
        }
        let mut fields = TaggedFields::new();
        fields.push(LOG_REPORT, Bytes::from(bytes));
        fields
    }

    /// Returns the reports in a heartbeat; `None` if it has no such field, or one of another form.
    pub fn from_tagged(fields: &TaggedFields) -> Option<Vec<Self>> {
        let (_, bytes) = fields.as_slice().iter().find(|(tag, _)| *tag == LOG_REPORT)?;
        bytes.chunks(REPORT_BYTES).take(LOG_REPORTS_MAX).map(Self::decode).collect()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (topic_id, bytes) = bytes.split_first_chunk()?;
        let (index, bytes) = bytes.split_first_chunk()?;
        let (leader_epoch, bytes) = bytes.split_first_chunk()?;
        let (epoch, offset) = bytes.split_first_chunk()?;
        let offset = i64::from_be_bytes(offset.try_into().ok()?);
        Some(Self {
            topic_id: Uuid(*topic_id),
            index: i32::from_be_bytes(*index),
            leader_epoch: i32::from_be_bytes(*leader_epoch),
            end: LogEnd { epoch: i32::from_be_bytes(*epoch), offset },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_are_read_as_written_and_truncated_ones_not_at_all() {
        let end = LogEnd { epoch: -1, offset: 1 << 40 };
        let reports = [LogReport { topic_id: Uuid([7; 16]), index: 3, leader_epoch: 9, end }; 2];
        let fields = LogReport::to_tagged(&reports);
        assert_eq!(LogReport::from_tagged(&fields).as_deref(), Some(&reports[..]));
        assert_eq!(LogReport::from_tagged(&LogReport::to_tagged(&[])), Some(Vec::new()));
        assert_eq!(LogReport::from_tagged(&TaggedFields::new()), None);
        for length in (1..2 * REPORT_BYTES).filter(|length| *length != REPORT_BYTES) {
            let mut truncated = TaggedFields::new();
            truncated.push(LOG_REPORT, fields.as_slice()[0].1.slice(..length));
            assert_eq!(LogReport::from_tagged(&truncated), None, "{length}");
        }
    }
}
