//! How clients find out which versions a listener speaks, on the simulated environment.

use bytes::BytesMut;
use wire::messages::ApiVersionsResponse;
use wire::{ApiKey, ErrorCode, Reader};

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
