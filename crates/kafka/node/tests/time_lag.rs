//! A leader tells the next record from an offset, so that a time lag downloads none.

use std::time::Duration;

use client_core::Cluster;
use client_core::lag::{GroupLag, LagMeter, Position, TimeLag};
use records::BatchBuilder;
use wire::extension::Extension as _;
use wire::extension::tag::NEXT_RECORDS;
use wire::extensions::{NextRecordsRequest, NextRecordsResponse};
use wire::messages::ListOffsetsRequest;
use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wire::offset_spec::LATEST;
use wire::{ErrorCode, Str, TaggedFields};

use crate::metrics::metric_sum;
use crate::support::*;

/// Returns the response about partition 0, or the error of ListOffsets itself.
async fn ask_with(
    cluster: &Cluster,
    name: Str,
    tags: TaggedFields,
) -> Result<NextRecordsResponse, i16> {
    let partition = ListOffsetsPartition {
        partition_index: 0,
        current_leader_epoch: -1,
        timestamp: LATEST,
        unknown_tagged_fields: tags,
    };
    let topic = ListOffsetsTopic { name, partitions: vec![partition], ..Default::default() };
    let request = ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() };
    let response = cluster.call(&request).await.expect("a response");
    let partition = &response.topics[0].partitions[0];
    let extension = NextRecordsResponse::from_tags(&partition.unknown_tagged_fields);
    extension.map(|it| it.expect("a valid field")).ok_or(partition.error_code)
}

pub(crate) async fn ask(
    cluster: &Cluster,
    topic: Str,
    offsets: &[i64],
) -> Result<NextRecordsResponse, i16> {
    let request = NextRecordsRequest { offsets: offsets.to_vec(), ..Default::default() };
    ask_with(cluster, topic, request.to_tags().expect("a field")).await
}

/// Measures one group at each of these offsets in partition 0.
pub(crate) async fn lags(cluster: &Cluster, offsets: &[i64]) -> Vec<TimeLag> {
    let group = |offset: &i64| GroupLag {
        id: format!("at-{offset}").into(),
        partitions: [((TOPIC, 0), Position { offset: Some(*offset), ..Position::default() })]
            .into(),
        ..GroupLag::default()
    };
    let mut groups: Vec<_> = offsets.iter().map(group).collect();
    LagMeter::default().measure(cluster, &mut groups).await;
    groups.iter().map(|group| group.partitions[&(TOPIC, 0)].time).collect()
}

#[test]
fn a_request_reads_a_bounded_amount_and_the_client_asks_for_the_rest() {
    on_a_node(1, async |broker, user| {
        let env = broker.start();
        let _node = start_with(&env, &[]).await;
        let cluster = client(&user.start());
        create_topic(&cluster, "1").await;
        let first_ms = env.clock().wall_ms() - 600_000;
        // Not in order within a batch, so that an interpolation would be wrong.
        let time_of = |offset: i64| first_ms + offset / 3 * 100 + [5, 9, 2][offset as usize % 3];
        for base in (0..36).step_by(3) {
            let mut batch = BatchBuilder::new(0);
            for offset in base..base + 3 {
                batch.push_key_value(time_of(offset), None, Some(&[0; 100_000]));
            }
            assert_eq!(
                produce_one(&cluster, &produce_request(TOPIC, 0, batch)).await.error_code,
                0
            );
        }
        let starts = ask(&cluster, TOPIC, &[0, 3, 6, 9, 12]).await.expect("a response");
        assert!(starts.records.len() == 5 && starts.bytes_read < 10_000, "only headers are read");
        let inner = ask(&cluster, TOPIC, &[1, 4, 7, 10, 13]).await.expect("a response");
        assert_eq!(inner.records.len(), 4);
        let offsets: Vec<i64> = (0..36).collect();
        let expected: Vec<_> = offsets.iter().map(|it| TimeLag::since(time_of(*it))).collect();
        assert_eq!(lags(&cluster, &offsets).await, expected);
        let fetches = "kafka_server_brokertopicmetrics_totalfetchrequests_total";
        assert_eq!(metric_sum(&env, fetches).await, 0);
    });
}

#[test]
fn a_slow_disk_delays_only_the_search_and_invalid_requests_get_errors() {
    on_a_node(1, async |broker, user| {
        let _node = start_with(&broker.start(), &[]).await;
        let env = user.start();
        let cluster = client(&env);
        create_topic(&cluster, "1").await;
        produce(&cluster, "a").await;

        let beyond = ask(&cluster, TOPIC, &[0, 1, 7, 0]).await.expect("a response");
        assert!(
            beyond.records.iter().map(|it| (it.is_found, it.offset)).eq([(true, 0), (false, 1)])
        );
        assert_eq!(beyond.error_code, ErrorCode::OffsetOutOfRange.code());
        let mut garbage = TaggedFields::new();
        garbage.push(NEXT_RECORDS, vec![0xff].into());
        let invalid = ask_with(&cluster, TOPIC, garbage).await.expect("a response");
        assert_eq!(invalid.error_code, ErrorCode::InvalidRequest.code());

        let delay = Duration::from_secs(1);
        broker.set_blocking_delay(delay..=delay);
        let start = env.now();
        assert_eq!(log_end(&cluster).await, 1);
        assert!(env.now() < start + delay);
        ask(&cluster, TOPIC, &[0]).await.expect("a response");
        assert!(env.now() >= start + delay, "the log is read on the blocking pool");
    });
}
