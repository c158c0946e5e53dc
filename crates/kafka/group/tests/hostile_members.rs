//! Members that mean no good: what they take stays within bounds.

use coordinator::{Answer, Shard as _, Token};
use group::{
    Client, ClusterView, Error, JoinAbilities, JoinGroup, PENDING_MEMBERS_MAX, Protocol, Response,
    Settings, Shard,
};
use wire::{Bytes, Str, Uuid};

/// kafka-semantics 91: a client that asks for one id after the other and never comes back with any.
#[test]
fn ids_that_nobody_takes_are_bounded() {
    let mut shard = Shard::new(Settings::default(), ClusterView::default());
    let mut ask = |group_id, number: usize| {
        let request = JoinGroup {
            group_id: Str::from(group_id),
            member_id: Str::new(),
            group_instance_id: None,
            client: Client { id: Str::from("c"), host: Str::from("/127.0.0.1") },
            abilities: JoinAbilities { known_member_id: true, ..JoinAbilities::default() },
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 60_000,
            protocol_type: Str::from("consumer"),
            protocols: vec![Protocol { name: Str::from("range"), metadata: Bytes::new() }],
            random: Uuid::from_halves(1, number as u64),
        };
        match shard.handle(request.into(), Token(number as u64), 1).answer {
            Some(Answer::Now(Response::JoinGroup(Err(refused)))) => refused.error,
            other => panic!("{other:?}"),
        }
    };
    for number in 0..PENDING_MEMBERS_MAX {
        assert_eq!(ask("g", number), Error::MemberIdRequired);
    }
    assert_eq!(ask("g", PENDING_MEMBERS_MAX), Error::GroupMaxSizeReached);
    assert_eq!(ask("h", 0), Error::MemberIdRequired);
}
