//! Limits on unauthenticated connections (kafka-apis 14).

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::rig::{Client, ECHO, Rig, on_both, on_sim};
use crate::{Limits, Server};

const CROWD: usize = 1_500;
const BOUND: usize = 500;

async fn crowd(rig: &Rig, server: &Server) -> Vec<Client> {
    let mut crowd = Vec::new();
    for _ in 0..CROWD {
        crowd.push(rig.connect(server).await);
    }
    crowd
}

#[test]
fn a_crowd_of_strangers_has_a_bound_and_takes_nobodys_place() {
    on_both(|rig| async move {
        assert!(rig.env.raise_open_files_limit() > 3_000, "the test needs two files a connection");
        rig.handler.needs_login.store(true, Ordering::SeqCst);
        let limits = Limits { strangers_max: BOUND, ..Limits::default() };
        let server = rig.serve(limits).await;
        let mut known = rig.connect(&server).await;
        assert_eq!(known.call(ECHO, "early").await.unwrap(), "early");
        let mut crowd = crowd(&rig, &server).await;
        let closed = (CROWD - BOUND) as u64;
        rig.until_counts(&server, |counts| counts.strangers_closed == closed).await;
        rig.until(|| server.connections() == BOUND + 1).await;
        // The authenticated client stays, the newest can still authenticate, the oldest is closed.
        assert_eq!(known.call(ECHO, "late").await.unwrap(), "late");
        assert_eq!(crowd[CROWD - 1].call(ECHO, "new").await.unwrap(), "new");
        assert_eq!(crowd[0].reply().await, None);
        let mut next = rig.connect(&server).await;
        assert_eq!(next.call(ECHO, "next").await.unwrap(), "next");
    });
}

#[test]
fn strangers_have_half_a_minute() {
    on_sim(env::Env::sim(1), |rig| async move {
        rig.handler.needs_login.store(true, Ordering::SeqCst);
        let server = rig.serve(Limits::default()).await;
        let mut known = rig.connect(&server).await;
        let mut silent = rig.connect(&server).await;
        assert_eq!(known.call(ECHO, "a").await.unwrap(), "a");
        rig.env.sleep(Duration::from_secs(29)).await;
        assert_eq!(server.connections(), 2);
        assert_eq!(silent.reply().await, None);
        assert_eq!(server.counts()[0].strangers_closed, 1);
        assert_eq!(known.call(ECHO, "b").await.unwrap(), "b");
    });
}
