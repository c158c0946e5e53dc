//! The subscriptions of classic consumers, which are part of their metadata.

use std::collections::BTreeSet;

use wire::{Reader, Str};

use super::state::ClassicGroup;

/// The topics that the members are subscribed to (kafka-storage 8.5). `None` if the members are not
/// consumers, or if the metadata of one cannot be read.
pub(super) fn subscribed_topics(group: &ClassicGroup) -> Option<BTreeSet<Str>> {
    if !group.uses_consumer_protocol() {
        return None;
    }
    let mut topics = BTreeSet::new();
    if group.members.is_empty() {
        return Some(topics);
    }
    let protocol_name = group.protocol_name.as_ref()?;
    for member in group.members.iter() {
        read_topics(Reader::new(member.metadata(protocol_name)?.clone()), &mut topics)?;
    }
    Some(topics)
}

/// In every version, a subscription begins with the version and the topic names.
fn read_topics(mut reader: Reader, topics: &mut BTreeSet<Str>) -> Option<()> {
    reader.i16().ok().filter(|version| *version >= 0)?;
    for topic in reader.array::<Str>(false).ok()? {
        if !topics.contains(&topic) {
            topics.insert(topic.detach());
        }
    }
    Some(())
}
