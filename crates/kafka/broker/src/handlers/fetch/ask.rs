//! Converts a Fetch request of any version to a list of distinct partitions.

use std::collections::HashMap;

use wire::messages::FetchRequest;

use super::plan::TOPIC_IDS;
use crate::fetch_session::{FetchAsk, FetchKey, Interest, TopicRef};
use crate::once::each_once;

/// The partitions of the request in the form that fetch sessions use.
pub(super) fn from_wire(version: i16, message: FetchRequest, from_follower: bool) -> FetchAsk {
    let by_id = version >= TOPIC_IDS;
    let count = message.topics.iter().map(|topic| topic.partitions.len()).sum();
    let mut interests = Vec::with_capacity(count);
    for topic in message.topics {
        let name = if by_id { TopicRef::Id(topic.topic_id) } else { TopicRef::Name(topic.topic) };
        interests.extend(topic.partitions.into_iter().map(|partition| {
            let key = FetchKey { topic: name.clone(), partition: partition.partition };
            let interest = Interest {
                fetch_offset: partition.fetch_offset,
                max_bytes: partition.partition_max_bytes,
                current_leader_epoch: partition.current_leader_epoch,
                last_fetched_epoch: partition.last_fetched_epoch,
                log_start_offset: partition.log_start_offset,
            };
            (key, interest)
        }));
    }
    if has_duplicates(&interests) {
        each_once(&mut interests, |(key, _)| key.clone());
    }
    let mut forgotten = Vec::new();
    for topic in message.forgotten_topics_data {
        let name = if by_id { TopicRef::Id(topic.topic_id) } else { TopicRef::Name(topic.topic) };
        let partitions = topic.partitions.into_iter();
        forgotten.extend(partitions.map(|partition| FetchKey { topic: name.clone(), partition }));
    }
    FetchAsk {
        session_id: message.session_id,
        session_epoch: message.session_epoch,
        uses_topic_ids: by_id,
        from_follower,
        interests,
        forgotten,
    }
}

/// Cheaper than hashing each key, since clients list a topic's partitions together and mostly in order.
fn has_duplicates(interests: &[(FetchKey, Interest)]) -> bool {
    if interests.len() < 2 {
        return false;
    }
    let mut topics = HashMap::new();
    let mut keys: Vec<u64> = Vec::with_capacity(interests.len());
    for of_topic in interests.chunk_by(|one, next| one.0.topic == next.0.topic) {
        let unused = topics.len() as u64;
        let topic: u64 = *topics.entry(&of_topic[0].0.topic).or_insert(unused);
        keys.extend(
            of_topic.iter().map(|(key, _)| (topic << 32) | u64::from(key.partition as u32)),
        );
    }
    // The stable sort merges runs that are in order.
    keys.sort();
    keys.windows(2).any(|pair| pair[0] == pair[1])
}

#[cfg(test)]
mod tests {
    use wire::Str;
    use wire::messages::fetch_request::{FetchPartition, FetchTopic};

    use super::*;

    fn topic(name: &'static str, partitions: &[i32]) -> FetchTopic {
        let partition = |index: &i32| FetchPartition { partition: *index, ..Default::default() };
        let partitions = partitions.iter().map(partition).collect();
        FetchTopic { topic: Str::from_static(name), partitions, ..Default::default() }
    }

    fn partitions(topics: Vec<FetchTopic>) -> Vec<i32> {
        let ask = from_wire(12, FetchRequest { topics, ..Default::default() }, false);
        ask.interests.iter().map(|(key, _)| key.partition).collect()
    }

    #[test]
    fn a_repeated_partition_is_read_once() {
        assert_eq!(partitions(vec![topic("a", &[2, -1, 0, -1])]), [2, -1, 0]);
        let split = |last| vec![topic("a", &[1, 2]), topic("b", &[1]), topic("a", &[last])];
        assert_eq!(partitions(split(0)), [1, 2, 1, 0]);
        assert_eq!(partitions(split(2)), [1, 2, 1]);
    }
}
