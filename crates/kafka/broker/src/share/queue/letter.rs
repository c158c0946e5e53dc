//! Builds dead letter records (KIP-1191), and breaks cycles.
//!
//! Only dead letter topics can form a cycle, so only their records get the two tracking headers. A
//! record that would continue a cycle is dropped: the topics in the cycle already have it.

use records::{Header, Record};
use share::queue::{Cause, DeadLetter};
use wire::Bytes;
use wire::queue::{self, header};

use super::scan::{TIME_HEADERS, number};

/// The maximum number of hops between dead letter topics.
const HOPS_MAX: i64 = 100;

/// What all dead letters of a share partition have in common.
pub(super) struct Route<'a> {
    pub(super) group: &'a str,
    pub(super) topic: &'a str,
    pub(super) partition: i32,
    /// The source topic is a dead letter topic itself.
    pub(super) is_chained: bool,
    pub(super) target: &'a str,
    pub(super) copies_records: bool,
    pub(super) now_ms: i64,
}

fn text(name: &'static str, value: impl ToString) -> Header {
    Header { key: Bytes::from_static(name.as_bytes()), value: Some(value.to_string().into()) }
}

fn last<'a>(headers: &'a [Header], name: &str) -> Option<&'a [u8]> {
    headers.iter().rfind(|header| header.key == name.as_bytes())?.value.as_deref()
}

impl Route<'_> {
    /// Builds a dead letter, with only headers if `source` is missing. `None` if it would cycle.
    pub(super) fn letter(&self, dead: DeadLetter, source: Option<Record>) -> Option<Record> {
        let source_headers = source.as_ref().map_or(&[][..], |source| &source.headers);
        let history =
            if self.is_chained { self.history(dead.cause, source_headers)? } else { Vec::new() };
        let mut letter = match source.filter(|_| self.copies_records) {
            Some(source) => Record { timestamp: self.now_ms, ..source },
            None => Record {
                offset: 0,
                timestamp: self.now_ms,
                key: None,
                value: None,
                headers: Vec::new(),
            },
        };
        // With its time headers, the record would expire again when redriven.
        letter.headers.retain(|header| {
            !header.key.starts_with(header::DEAD_LETTER_PREFIX.as_bytes())
                && !TIME_HEADERS.iter().any(|name| header.key == name.as_bytes())
        });
        let message = match dead.cause {
            Cause::Rejected => queue::REJECTED,
            Cause::DeliveryLimit => queue::DELIVERY_LIMIT,
            Cause::Expired => queue::EXPIRED,
            Cause::InvalidHeader => queue::INVALID_HEADER,
        };
        letter.headers.extend([
            text(header::TOPIC, self.topic),
            text(header::PARTITION, self.partition),
            text(header::OFFSET, dead.offset),
            text(header::GROUP, self.group),
            text(header::DELIVERY_COUNT, dead.delivery_count),
            text(header::MESSAGE, message),
        ]);
        letter.headers.extend(history);
        Some(letter)
    }

    /// A cycle that no consumer takes part in ends at its first repetition, as in RabbitMQ. One
    /// with consumers is a retry loop, and ends after [`HOPS_MAX`] steps.
    fn history(&self, cause: Cause, headers: &[Header]) -> Option<Vec<Header>> {
        let hops = number(last(headers, header::HOPS)).unwrap_or(0);
        if self.target == self.topic || hops >= HOPS_MAX {
            return None;
        }
        let mut history = vec![text(header::HOPS, hops + 1)];
        if matches!(cause, Cause::Expired | Cause::InvalidHeader) {
            let before = last(headers, header::EXPIRED_IN).and_then(|it| str::from_utf8(it).ok());
            let mut topics: Vec<&str> = before.into_iter().flat_map(|it| it.split(',')).collect();
            if topics.contains(&self.target) {
                return None;
            }
            topics.push(self.topic);
            history.push(text(header::EXPIRED_IN, topics.join(",")));
        }
        Some(history)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(record: Record, topic: &str, target: &str, cause: Cause) -> Option<Record> {
        let is_chained = topic.starts_with("dlq.");
        let route = Route {
            group: "g",
            topic,
            partition: 2,
            is_chained,
            target,
            copies_records: true,
            now_ms: 9,
        };
        route.letter(DeadLetter { offset: 7, delivery_count: 3, cause }, Some(record))
    }

    fn source() -> Record {
        let headers =
            vec![text("own", "1"), text(header::TTL_MS, 5), text(header::TOPIC, "forged")];
        Record { offset: 7, timestamp: 1, key: Some("k".into()), value: Some("v".into()), headers }
    }

    #[test]
    fn a_dead_letter_has_kafkas_headers_and_no_times() {
        let letter = step(source(), "jobs", "dlq.jobs", Cause::Rejected).unwrap();
        let expected = [
            text("own", "1"),
            text(header::TOPIC, "jobs"),
            text(header::PARTITION, 2),
            text(header::OFFSET, 7),
            text(header::GROUP, "g"),
            text(header::DELIVERY_COUNT, 3),
            text(header::MESSAGE, "Offset rejected by client."),
        ];
        assert_eq!(letter, Record { timestamp: 9, headers: expected.to_vec(), ..source() });
    }

    #[test]
    fn cycles_end() {
        let steps = |causes: [Cause; 2]| {
            let mut record = Some(source());
            let topics = ["dlq.a", "dlq.b"];
            let goes_on = |n: &usize| {
                let (from, to) = (topics[n % 2], topics[(n + 1) % 2]);
                record = record.take().and_then(|record| step(record, from, to, causes[n % 2]));
                record.is_some()
            };
            (0..1_000).take_while(goes_on).count()
        };
        assert_eq!(steps([Cause::Expired, Cause::Expired]), 1);
        assert_eq!(steps([Cause::Rejected, Cause::Expired]), 100);
        assert_eq!(step(source(), "dlq.a", "dlq.a", Cause::Rejected), None);
    }
}
