//! How clients find out which versions a listener speaks, on the simulated environment.

use bytes::BytesMut;
use wire::messages::{ApiVersionsRequest, ApiVersionsResponse};
use wire::{ApiKey, ErrorCode, Reader, Str};

use crate::support::*;

/// An ApiVersions request of version 99, correlation id 7, without a client's name.
const FROM_THE_FUTURE: [u8; 15] = [0, 0, 0, 11, 0, 18, 0, 99, 0, 0, 0, 7, 0xff, 0xff, 0];

/// kafka-apis 17: the connection stays, and the answer, in version 0, has the range to ask in.
#[test]
fn a_version_that_nobody_knows_is_answered_on_every_listener() {
    on_a_node(1, async |broker, user| {
        let _node = start(&broker.start()).await;
        let env = user.start();
        for port in [9092, 9093] {
            let addresses = env.network().resolve("broker", port).await.expect("an address");
            let socket = env.network().connect(addresses[0]).await.expect("a connection");
            let (mut reader, mut writer) = socket.split();
            for _ in 0..2 {
                writer.write_all(&FROM_THE_FUTURE).await.expect("sent");
                let mut answer = BytesMut::with_capacity(1024);
                while answer.len() < 4 || answer.len() < 4 + usize::from(answer[3]) {
                    assert!(reader.read(&mut answer).await.expect("an answer") > 0, "{port}");
                }
                let mut answer = Reader::new(answer.freeze().slice(4..));
                assert_eq!(answer.i32(), Ok(7));
                let answer = ApiVersionsResponse::decode(&mut answer, 0).expect("version 0");
                assert_eq!(answer.error_code, ErrorCode::UnsupportedVersion.code());
                let [range] = &answer.api_keys[..] else { panic!("one range: {answer:?}") };
                assert_eq!(range.api_key, ApiKey::ApiVersions.code());
                assert!(range.max_version >= 4);
            }
        }
    });
}

/// Returns the error code for a request that names the broker it is meant for.
pub(crate) async fn ask_for(cluster: &client_core::Cluster, id: Option<&Str>, node_id: i32) -> i16 {
    let request = ApiVersionsRequest {
        client_software_name: "test".into(),
        client_software_version: "1".into(),
        cluster_id: id.cloned(),
        node_id,
        ..ApiVersionsRequest::default()
    };
    let broker = cluster.broker(1).await.expect("a connection");
    broker.call(&request).await.expect("a response").error_code
}

/// KIP-1242.
#[test]
fn a_client_that_meant_another_broker_is_told_to_bootstrap_again() {
    on_a_node(1, async |broker, user| {
        let _node = start(&broker.start()).await;
        let cluster = client(&user.start());
        let described = client_core::Admin::new(&cluster).describe_cluster(false).await;
        let (own, other) = (described.expect("an ID").cluster_id, Str::from("other"));
        for (cluster_id, node_id, expected) in [
            (None, -1, ErrorCode::None),
            (Some(&own), 1, ErrorCode::None),
            (Some(&own), 2, ErrorCode::RebootstrapRequired),
            (Some(&other), 1, ErrorCode::RebootstrapRequired),
            (Some(&own), -1, ErrorCode::InvalidRequest),
            (None, 1, ErrorCode::InvalidRequest),
        ] {
            let code = ask_for(&cluster, cluster_id, node_id).await;
            assert_eq!(code, expected.code(), "{cluster_id:?} {node_id}");
        }
    });
}
