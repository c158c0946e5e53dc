//! Followers replay the log before they are elected.

use std::sync::Arc;
use std::time::Duration;

use crate::support::{
    GroupCoordinator, MemoryLog, PARTITION, commit, coordinator, fetch, heartbeat, look, serving,
    settle, simulate, stable_member, until_loaded,
};
use coordination::{Error, Settings, ShardLog, Status};
use env::Env;
use group::DeleteGroups;
use wire::Str;

/// Longer than standbys sleep between two looks.
const A_ROUND: Duration = Duration::from_millis(1_500);

/// A leader and a follower on one log. The follower reads one batch at a time.
struct Pair {
    env: Env,
    log: MemoryLog,
    leader: GroupCoordinator,
    follower: GroupCoordinator,
}

impl Pair {
    async fn new(env: &Env) -> Self {
        let log = MemoryLog::new();
        let leader = serving(env, Settings::default(), &log).await;
        let follower = coordinator(env, Settings { load_buffer_bytes: 1, ..Settings::default() });
        follower.follows(PARTITION, Some(Arc::new(log.clone())));
        settle(env).await;
        Self { env: env.clone(), log, leader, follower }
    }

    async fn commit(&self, group: &str, offsets: impl IntoIterator<Item = i64>) {
        for offset in offsets {
            let answer = self.leader.call(group, commit(group, &[(0, offset)])).await;
            answer.expect("an answer").expect("committed");
        }
    }

    /// Elects the follower, and returns how many batches it reads before it serves.
    async fn take_over(&self) -> usize {
        self.leader.close();
        let before = self.log.reads();
        self.log.set_leader_epoch(1);
        self.follower.elected(PARTITION, 1, Arc::new(self.log.clone()));
        until_loaded(&self.env, &self.follower).await;
        self.log.reads() - before
    }

    async fn offset_of(&self, group: &str) -> Option<i64> {
        fetch(&self.follower, group, false).await.expect("an answer").get(&0).copied()
    }
}

#[test]
fn an_elected_follower_reads_only_what_came_last() {
    simulate(|env| async move {
        let pair = Pair::new(&env).await;
        pair.commit("g", 0..50).await;
        env.sleep(A_ROUND).await;
        assert_eq!(pair.follower.call("g", look()).await, Err(Error::NotCoordinator));
        assert_eq!(pair.follower.shards(), []);
        // Such news come with each change of the topic.
        pair.follower.follows(PARTITION, Some(Arc::new(pair.log.clone())));
        pair.commit("g", 50..52).await;
        assert_eq!(pair.take_over().await, 2);
        assert_eq!(pair.offset_of("g").await, Some(51));
        let reads = pair.log.reads();
        pair.follower.call("g", commit("g", &[(0, 60)])).await.unwrap().unwrap();
        env.sleep(A_ROUND).await;
        assert_eq!(pair.log.reads(), reads, "the standby has ended");
    });
}

#[test]
fn sessions_of_members_begin_with_the_election() {
    simulate(|env| async move {
        let pair = Pair::new(&env).await;
        let member = stable_member(&pair.leader, "g").await;
        for _ in 0..10 {
            env.sleep(Duration::from_secs(5)).await;
            pair.leader.call("g", heartbeat("g", &member)).await.unwrap().unwrap();
        }
        assert_eq!(pair.take_over().await, 0);
        env.sleep(Duration::from_secs(9)).await;
        assert_eq!(pair.follower.call("g", heartbeat("g", &member)).await, Ok(Ok(())));
        env.sleep(Duration::from_secs(11)).await;
        assert!(pair.follower.call("g", heartbeat("g", &member)).await.unwrap().is_err());
    });
}

#[test]
fn what_is_not_committed_is_not_replayed() {
    simulate(|env| async move {
        let pair = Pair::new(&env).await;
        pair.commit("g", [1]).await;
        pair.log.hold();
        let _unanswered = pair.leader.call("g", commit("g", &[(0, 2)]));
        env.sleep(A_ROUND).await;
        assert_eq!((pair.log.batches(), pair.log.reads()), (2, 1));
    });
}

#[test]
fn what_was_cut_from_the_log_is_forgotten() {
    for has_noticed in [false, true] {
        simulate(|env| async move {
            let pair = Pair::new(&env).await;
            pair.commit("g", [1]).await;
            pair.commit("lost", [7]).await;
            env.sleep(A_ROUND).await;
            // Another leader has written other records in their place.
            pair.log.truncate_to(1);
            let leader = serving(&env, Settings::default(), &pair.log).await;
            let pair = Pair { leader, ..pair };
            pair.commit("g", [2, 3]).await;
            if has_noticed {
                env.sleep(A_ROUND).await;
            }
            assert_eq!(pair.take_over().await, if has_noticed { 0 } else { 3 });
            assert_eq!((pair.offset_of("g").await, pair.offset_of("lost").await), (Some(3), None));
        });
    }
}

#[test]
fn a_tombstone_that_compaction_took_before_it_was_replayed_still_counts() {
    for (has_noticed, has_later_records) in [(false, false), (false, true), (true, true)] {
        simulate(|env| async move {
            let pair = Pair::new(&env).await;
            pair.commit("deleted", [7]).await;
            env.sleep(A_ROUND).await;
            let delete = DeleteGroups { group_ids: vec![Str::from("deleted")] };
            pair.leader.call("deleted", delete).await.unwrap();
            pair.log.compact(0..pair.log.log_end_offset());
            pair.commit("g", has_later_records.then_some(1)).await;
            if has_noticed {
                env.sleep(A_ROUND).await;
            }
            pair.take_over().await;
            assert_eq!(pair.offset_of("deleted").await, None);
            assert_eq!(pair.offset_of("g").await, has_later_records.then_some(1));
        });
    }
}

#[test]
fn a_log_that_was_compacted_before_is_no_obstacle() {
    simulate(|env| async move {
        let pair = Pair::new(&env).await;
        pair.follower.follows(PARTITION, None);
        pair.commit("g", 0..10).await;
        pair.log.compact(2..8);
        env.sleep(A_ROUND).await;
        assert_eq!(pair.log.reads(), 0, "it does not follow");
        pair.follower.follows(PARTITION, Some(Arc::new(pair.log.clone())));
        env.sleep(A_ROUND).await;
        assert_eq!(pair.take_over().await, 0);
        assert_eq!(pair.offset_of("g").await, Some(9));
    });
}

#[test]
fn a_corrupt_log_is_not_read_again_and_again_and_is_not_served() {
    simulate(|env| async move {
        let pair = Pair::new(&env).await;
        pair.commit("g", 0..3).await;
        pair.log.corrupt();
        env.sleep(Duration::from_secs(20)).await;
        assert_eq!(pair.log.reads(), 3);
        pair.follower.elected(PARTITION, 1, Arc::new(pair.log.clone()));
        env.sleep(A_ROUND).await;
        assert_eq!(pair.follower.shards(), [(PARTITION, Status::Failed)]);
    });
}
