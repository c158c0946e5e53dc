//! Acknowledgements of delivered records, in the form that leaders need.

use std::collections::BTreeMap;

use super::super::offsets::TopicPartition;

/// The acknowledgement of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The offset has no record, because of compaction or a transaction marker. Only the consumer
    /// itself uses this type.
    Gap = 0,
    /// The record was processed.
    Accept = 1,
    /// The record can be delivered again.
    Release = 2,
    /// The record must not be delivered again.
    Reject = 3,
    /// The record was not used, so the delivery does not count as an attempt. Only for a
    /// [`ShareStream`](super::ShareStream), which releases the record if the group is not a queue.
    PutBack = wire::queue::PUT_BACK as isize,
}

/// The acknowledgements of one partition, by offset.
pub(super) type OfPartition = BTreeMap<i64, AcknowledgeType>;

/// The acknowledgements that are not sent yet.
pub(super) type Waiting = BTreeMap<TopicPartition, OfPartition>;

/// The first and the last offset, with one type for all of them or one for each.
pub(super) type Batch = (i64, i64, Vec<i8>);

/// Combines consecutive offsets into batches.
pub(super) fn batches(acknowledged: &OfPartition) -> Vec<Batch> {
    let mut batches: Vec<Batch> = Vec::new();
    for (offset, kind) in acknowledged {
        match batches.last_mut() {
            Some((_, last, kinds)) if *last + 1 == *offset => {
                *last = *offset;
                kinds.push(*kind as i8);
            }
            _ => batches.push((*offset, *offset, vec![*kind as i8])),
        }
    }
    for (_, _, kinds) in &mut batches {
        if kinds.windows(2).all(|pair| pair[0] == pair[1]) {
            kinds.truncate(1);
        }
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_share_a_batch() {
        use AcknowledgeType::{Accept, Reject};
        let all = [(3, Accept), (4, Accept), (7, Accept), (8, Reject)];
        let expected = [(3, 4, vec![1]), (7, 8, vec![1, 3])];
        assert_eq!(batches(&all.into_iter().collect()), expected);
        assert_eq!(batches(&OfPartition::new()), []);
    }
}
