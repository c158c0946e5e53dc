//! Settings that a version of the stored formats has added (`docs/internals/stored-formats.md`).

use client_core::Cluster;
use records::BatchBuilder;
use wire::Records;

use crate::support::*;

const CRC: std::ops::Range<usize> = 17..21;
/// The byte of the attributes that has the codec.
const CODEC: usize = 22;
const GZIP: u8 = 1;

/// Whether the topic takes a batch with a valid header and CRC, whose records are not valid gzip.
async fn takes_invalid_records(cluster: &Cluster) -> bool {
    let mut batch = BatchBuilder::new(0);
    batch.push_key_value(1_000, None, Some(b"value"));
    let mut bytes = batch.build().to_vec();
    bytes[CODEC] |= GZIP;
    let crc = records::crc32c(&bytes[CRC.end..]);
    bytes[CRC].copy_from_slice(&crc.to_be_bytes());
    let mut batch = BatchBuilder::new(0);
    batch.push_key_value(-1, None, None);
    let mut request = produce_request(TOPIC, 0, batch);
    request.topic_data[0].partition_data[0].records = Some(Records::Bytes(bytes.into()));
    produce_one(cluster, &request).await.error_code == 0
}

/// A topic of an earlier version has no such setting.
#[test]
fn format_20_a_topic_validates_records_unless_its_stored_setting_is_false() {
    on_a_node(1, async |broker, user| {
        let mut node = start(&broker.start()).await;
        let env = user.start();
        create_topic(&client(&env), "1").await;
        for stored in [None, Some("false"), Some("true")] {
            if let Some(value) = stored {
                set_config(&client(&env), 2, &TOPIC, "compression.validate.records", value).await;
            }
            node.stop().await;
            broker.kill();
            node = start(&broker.start()).await;
            let cluster = client(&env);
            produce(&cluster, "valid").await;
            assert_eq!(
                takes_invalid_records(&cluster).await,
                stored == Some("false"),
                "{stored:?}"
            );
        }
    });
}
