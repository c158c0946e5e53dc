//! Maps the topic names inside the member metadata and assignments of classic groups.
//!
//! The coordinator reads them, so they must be stored names. Older versions of SyncGroup and
//! JoinGroup do not name the group's protocol. So all bytes that parse as the consumer protocol are
//! mapped, and nothing else in them changes: members of any protocol get their own bytes back.

use bytes::{BufMut, Bytes};
use wire::{Reader, Str};

/// Maps one topic name; false if it is not the tenant's.
type MapTopic<'a> = &'a dyn Fn(&mut Str) -> bool;

/// Returns the mapped subscription; empty if it has a topic that is not the tenant's.
pub(super) fn map_subscription(bytes: &Bytes, map: MapTopic<'_>) -> Bytes {
    let mut rewriter = Rewriter::new(bytes, map);
    // The coordinator reads the topics even if it cannot read the rest.
    let has_topics =
        rewriter.attempt(|rewriter| rewriter.raw(2).and_then(|()| rewriter.topics(false)));
    if has_topics && bytes[..2] != [0, 0] {
        rewriter.attempt(|rewriter| rewriter.sized(1).and_then(|()| rewriter.topics(true)));
    }
    rewriter.finish()
}

/// Like [`map_subscription`], for an assignment.
pub(super) fn map_assignment(bytes: &Bytes, map: MapTopic<'_>) -> Bytes {
    let mut rewriter = Rewriter::new(bytes, map);
    rewriter.attempt(|rewriter| rewriter.raw(2).and_then(|()| rewriter.topics(true)));
    rewriter.finish()
}

/// Copies bytes and maps the names in them. Its methods return `None` on any other format.
struct Rewriter<'a> {
    unread: Bytes,
    written: Vec<u8>,
    map: MapTopic<'a>,
    is_foreign: bool,
}

impl<'a> Rewriter<'a> {
    fn new(bytes: &Bytes, map: MapTopic<'a>) -> Self {
        Self { unread: bytes.clone(), written: Vec::new(), map, is_foreign: false }
    }

    /// Copies a part, or changes nothing and returns false.
    fn attempt(&mut self, part: impl FnOnce(&mut Self) -> Option<()>) -> bool {
        let before = (self.unread.clone(), self.written.len(), self.is_foreign);
        let is_copied = part(self).is_some();
        if !is_copied {
            self.written.truncate(before.1);
            (self.unread, self.is_foreign) = (before.0, before.2);
        }
        is_copied
    }

    fn raw(&mut self, len: usize) -> Option<()> {
        self.written.put_slice(self.unread.get(..len)?);
        self.unread = self.unread.slice(len..);
        Some(())
    }

    /// Copies the length of an array or of bytes. Null counts as empty.
    fn count(&mut self) -> Option<usize> {
        let count = i32::from_be_bytes(*self.unread.first_chunk()?);
        self.raw(4)?;
        Some(usize::try_from(count).unwrap_or(0))
    }

    /// Copies a length and as many items of a fixed size.
    fn sized(&mut self, item_len: usize) -> Option<()> {
        let count = self.count()?;
        self.raw(count.checked_mul(item_len)?)
    }

    fn topics(&mut self, with_partitions: bool) -> Option<()> {
        for _ in 0..self.count()? {
            let mut reader = Reader::new(self.unread.clone());
            let mut topic = reader.str(false).ok()?;
            self.unread = reader.rest();
            self.is_foreign |= !(self.map)(&mut topic);
            self.written.put_i16(i16::try_from(topic.len()).ok()?);
            self.written.put_slice(topic.as_bytes());
            if with_partitions {
                self.sized(4)?;
            }
        }
        Some(())
    }

    fn finish(mut self) -> Bytes {
        if self.is_foreign {
            return Bytes::new();
        }
        self.written.put_slice(&self.unread);
        self.written.into()
    }
}

#[cfg(test)]
mod tests {
    use metadata::Tenant;
    use wire::Writer;
    use wire::consumer_protocol::ConsumerProtocolSubscription;
    use wire::consumer_protocol::consumer_protocol_subscription::TopicPartition;

    use super::*;
    use crate::tenant::Names;

    fn subscription(topic: &'static str) -> Bytes {
        let owned = TopicPartition { topic: topic.into(), partitions: vec![0, 7] };
        let subscription = ConsumerProtocolSubscription {
            topics: vec![topic.into()],
            user_data: Some(Bytes::from_static(b"of the assignor")),
            owned_partitions: vec![owned],
            generation_id: 5,
            rack_id: Some("rack".into()),
        };
        let mut writer = Writer::contiguous();
        writer.i16(3);
        subscription.encode(&mut writer, 3).expect("a subscription");
        writer.into_bytes()
    }

    fn acme() -> Tenant {
        Tenant { name: "acme".into(), ..Tenant::default() }
    }

    #[test]
    fn the_coordinator_sees_stored_names_and_members_see_no_others() {
        let (acme, mut bytes) = (acme(), subscription("t"));
        Names::of_request(&acme).subscription(&mut bytes);
        assert_eq!(bytes, subscription("acme.t"));
        let mut foreign = subscription("other.t");
        Names::of_response(&acme).subscription(&mut foreign);
        assert!(foreign.is_empty());
    }

    #[test]
    fn members_get_any_bytes_back() {
        let (acme, random) = (acme(), env::Sim::new(44).node("node").start());
        let (there, back) = (Names::of_request(&acme), Names::of_response(&acme));
        let below = |bound: usize| random.random().below(bound as u64) as usize;
        for _ in 0..5_000 {
            let mut sent = subscription("t").to_vec();
            for _ in 0..below(4) {
                let at = below(sent.len());
                sent[at] = [0, 1, 2, 0xff, b'x'][below(5)];
            }
            sent.truncate(below(2 * sent.len()));
            let mut bytes = Bytes::from(sent.clone());
            there.subscription(&mut bytes);
            back.subscription(&mut bytes);
            there.assignment(&mut bytes);
            back.assignment(&mut bytes);
            assert_eq!(bytes, sent);
        }
    }
}
