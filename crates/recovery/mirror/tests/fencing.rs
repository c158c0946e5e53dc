//! A switch leaves one cluster writable, unless it is told otherwise.

use mirror::{Command, Phase};

use crate::support::*;

async fn linked(world: &World) -> (Site, Site, Link) {
    let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
    a.create("t", 1, &[]).await;
    let link = b.mirror(&a).await;
    link.in_sync().await;
    (a, b, link)
}

#[test]
fn a_switch_beside_a_source_that_runs_names_both_flags() {
    run(1, async |world| {
        let (a, _b, link) = linked(world).await;
        for is_hidden_from_the_user in [false, true] {
            if is_hidden_from_the_user {
                world.sim.network().cut(world.user, a.hosts[0].address());
            }
            for command in [Command::Promote, Command::Failover] {
                let text = link.links.command(LINK, command).await.unwrap_err().to_string();
                assert!(text.contains("--fence") && text.contains("--no-fence"), "{text}");
            }
        }
        assert_eq!(link.report().phase, Phase::Mirroring);
    });
}

#[test]
fn a_source_that_has_just_failed_does_not_block_a_failover_and_is_fenced_when_it_returns() {
    run(2, async |world| {
        let (a, _b, link) = linked(world).await;
        a.hosts[0].kill();
        link.links.command(LINK, Command::Failover).await.unwrap();
        link.until(|it| it.phase == Phase::FailedOver).await;
        a.start(0);
        link.until(|it| it.topics[0].is_fenced).await;
        assert_eq!(a.setting("t", "mirror.link").await, "dr:fenced");
    });
}
