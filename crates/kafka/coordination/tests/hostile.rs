//! Members that mean no good, or know no better: what they do stays with them.

use crate::support::{MemoryLog, commit, fetch, join, serving, simulate};
use bytes::Bytes;
use coordination::{Error, Settings};
use group::SyncGroup;
use wire::Str;

/// A subscription of megabytes does not fit into a record: its group comes to nothing, and the
/// others do not notice.
#[test]
fn metadata_that_the_log_does_not_take_harms_its_group_only() {
    simulate(|env| async move {
        let log = MemoryLog::new();
        let coordinator = serving(&env, Settings::default(), &log).await;
        let mut request = join("g", "");
        request.protocols[0].metadata = Bytes::from(vec![7; 4 << 20]);
        let joined = coordinator.call("g", request).await.unwrap().unwrap();
        let sync = SyncGroup {
            group_id: Str::from("g"),
            member_id: joined.member_id.clone(),
            group_instance_id: None,
            generation_id: joined.generation_id,
            protocol_type: None,
            protocol_name: None,
            assignments: vec![(joined.member_id, Bytes::from_static(b"A"))],
        };
        let synced = coordinator.call("g", sync).await.unwrap();
        let refused = group::Error::Write(Error::UnknownServerError);
        assert_eq!(synced.unwrap_err(), refused);
        coordinator.call("h", commit("h", &[(0, 5)])).await.unwrap().unwrap();
        let again = serving(&env, Settings::default(), &log).await;
        assert_eq!(fetch(&again, "h", false).await.unwrap()[&0], 5);
    });
}
