//! `ottla record` names the cause when it cannot read or write.

use std::time::Duration;

use env::{Env, Sim};
use futures_util::future::{Either, select};

use super::recovering::{exit_code, run, site};
use super::trash::Printed;

/// Returns the error of a command that has to fail, and not to wait.
async fn error_of(env: &Env, words: &str) -> String {
    let printed = Printed::default();
    let command = run(env, "old", words, Box::new(printed.clone()));
    let patience = env.sleep(Duration::from_secs(300));
    let has_failed =
        matches!(select(Box::pin(command), Box::pin(patience)).await, Either::Left((1, _)));
    assert!(has_failed, "{words}: {}", printed.text());
    printed.text()
}

#[test]
fn a_read_ends_at_a_lost_segment_and_names_the_way_out() {
    let sim = Sim::new(1);
    let [host, laptop] = ["old", "laptop"].map(|it| sim.node(it));
    sim.block_on(async {
        let (world, env) = (site(&host, "old", &[]).await, laptop.start());
        assert_eq!(exit_code(&env, "old", "topic create t -p 1").await, 0);
        assert_eq!(exit_code(&env, "old", "config set topic t segment.ms=1000").await, 0);
        for _ in 0..3 {
            env.sleep(Duration::from_secs(2)).await;
            assert_eq!(exit_code(&env, "old", "record write t one").await, 0);
        }
        env.sleep(Duration::from_secs(70)).await;
        host.kill();
        drop(world);
        host.disk().files().remove_file("/data/t-0/00000000000000000001.log").expect("a segment");
        let _world = site(&host, "old", &[]).await;
        env.sleep(Duration::from_secs(10)).await;
        let text = error_of(&env, "record read t --raw").await;
        assert!(text.contains("`ottla cluster verify t --give-up`"), "{text}");
    });
}
