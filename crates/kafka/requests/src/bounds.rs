//! Size and memory limits that apply before a request is decoded.

use wire::{ApiKey, Bytes, Reader};

/// The maximum request size of an API whose response has an entry for each requested name.
///
/// Five request bytes can cause hundreds of response bytes, so a request as large as
/// `socket.request.max.bytes` would exhaust memory.
const DETAILED_BYTES_MAX: usize = 8 << 20;
/// Bytes of memory per byte of a `Detailed` request, for its decoded form and its response.
const DETAILED_FACTOR: usize = 32;
/// Bytes of memory per byte of a Fetch request, which already lists its partitions.
const FETCH_FACTOR: usize = 4;

/// Bytes of memory for decoded arrays per byte of a `Bulk` request. Single-record batches, each in
/// its own topic, take twice their length.
const BULK_FACTOR: usize = 4;
/// The cap on the decoded arrays of a `Bulk` request: 50,000 topics or 100,000 partitions.
const BULK_ARRAYS_MAX: usize = 8 << 20;

/// How a request's memory grows with its length.
enum Shape {
    /// Mostly opaque payload. The rest is bounded, so it need not be charged.
    Bulk,
    Fetch,
    /// The response has an entry for each resource that the request names.
    Detailed,
}

fn shape(api_key: i16) -> Shape {
    match ApiKey::from_code(api_key) {
        Some(ApiKey::Produce | ApiKey::JoinGroup | ApiKey::SyncGroup | ApiKey::PushTelemetry) => {
            Shape::Bulk
        }
        Some(ApiKey::Fetch) => Shape::Fetch,
        _ => Shape::Detailed,
    }
}

/// The maximum request size of an API. `socket.request.max.bytes` also applies.
pub fn request_bytes_max(api_key: i16) -> usize {
    match shape(api_key) {
        Shape::Bulk => usize::MAX,
        Shape::Fetch | Shape::Detailed => DETAILED_BYTES_MAX,
    }
}

/// Bytes of memory that a request may need beyond its own length.
pub fn request_estimate(api_key: i16, length: usize) -> usize {
    match shape(api_key) {
        Shape::Bulk => 0,
        Shape::Fetch => length.saturating_mul(FETCH_FACTOR),
        Shape::Detailed => length.saturating_mul(DETAILED_FACTOR),
    }
}

/// A reader for a request's header and body, with its API's memory budget for arrays.
pub(crate) fn reader(frame: Bytes) -> Reader {
    let api_key = frame.first_chunk().map_or(-1, |key| i16::from_be_bytes(*key));
    match shape(api_key) {
        Shape::Bulk => {
            let by_length = frame.len().saturating_mul(BULK_FACTOR).min(BULK_ARRAYS_MAX);
            Reader::with_budget(frame, by_length + Reader::MEMORY_AT_LEAST)
        }
        Shape::Fetch | Shape::Detailed => Reader::new(frame),
    }
}

#[cfg(test)]
mod tests {
    use records::BatchBuilder;
    use wire::header::RequestHeader;
    use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
    use wire::messages::{JoinGroupRequest, ProduceRequest, join_group_request};
    use wire::{ApiRequest, DecodeError, Records, Str, request_frame};

    use super::*;

    #[test]
    fn only_what_is_passed_on_may_be_long() {
        assert_eq!(request_bytes_max(ApiKey::Produce.code()), usize::MAX);
        for key in [ApiKey::Metadata.code(), ApiKey::DescribeConfigs.code(), -1, i16::MAX] {
            assert_eq!(request_bytes_max(key), 8 << 20);
            assert_eq!(request_estimate(key, 100), 3_200);
        }
        assert_eq!(request_estimate(ApiKey::Produce.code(), 1 << 20), 0);
    }

    /// Writes a request as a client does, and reads it as the broker does.
    fn arrives<R: ApiRequest>(request: &R, version: i16) -> Result<R, DecodeError> {
        let frame = request_frame(R::API, version, 1, None, request);
        let frame = frame.unwrap().flatten().unwrap();
        let mut reader = reader(frame.slice(4..));
        RequestHeader::read(&mut reader)?;
        R::decode(&mut reader, version)
    }

    fn produce(topics: usize, records: Option<&Records>) -> ProduceRequest {
        let topic = |index: usize| TopicProduceData {
            name: Str::from(format!("{index:x}")),
            partition_data: vec![PartitionProduceData {
                records: records.cloned(),
                ..Default::default()
            }],
            ..Default::default()
        };
        ProduceRequest { topic_data: (0..topics).map(topic).collect(), ..Default::default() }
    }

    #[test]
    fn arrays_that_carry_nothing_do_not_take_all_memory() {
        let mut batch = BatchBuilder::new(0);
        batch.push_key_value(-1, None, None);
        let records = Records::Bytes(batch.build());
        for topics in [1, 100, 40_000] {
            let request = produce(topics, Some(&records));
            assert_eq!(arrives(&request, 12).as_ref(), Ok(&request), "{topics} small batches");
        }
        let refused = |result| matches!(result, Err(DecodeError::OverBudget { .. }));
        assert!(refused(arrives(&produce(100_000, None), 12)));
        let protocols = vec![join_group_request::JoinGroupRequestProtocol::default(); 10_000];
        let join = JoinGroupRequest { protocols, ..Default::default() };
        assert!(matches!(arrives(&join, 6), Err(DecodeError::OverBudget { .. })));
    }
}
