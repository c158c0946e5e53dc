//! Two clusters of three nodes under transactions, crashes and cut links. `SEEDS=200` runs more.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{Cluster, Isolation, Producer, ProducerConfig};
use mirror::{Command, Phase};

use crate::support::*;

const PARTITIONS: i32 = 3;
const FAULTS: usize = 8;

/// Writes transactions over two partitions, and begins anew after any error.
async fn writer(cluster: Cluster, name: &'static str) {
    let env = cluster.env().clone();
    for session in 0..i32::MAX {
        let config = ProducerConfig {
            transactional_id: Some(name.into()),
            transaction_timeout: SECOND * 10,
            ..ProducerConfig::default()
        };
        let producer = Producer::new(&cluster.separate(), config);
        let mut works = producer.init_transactions().await.is_ok();
        for number in 0.. {
            env.sleep(Duration::from_millis(env.random().below(400))).await;
            if !works || producer.begin_transaction().is_err() {
                break;
            }
            let (value, first) =
                (format!("{name} {session} {number}"), env.random().below(3) as i32);
            for index in [first, (first + 1) % PARTITIONS] {
                works &= write(&producer, ("t", index), name, Some(&value)).await.is_ok();
            }
            works &= if works && env.random().chance(4, 5) {
                producer.commit_transaction().await.is_ok()
            } else {
                producer.abort_transaction().await.is_ok()
            };
        }
    }
}

/// One fault for some seconds. A majority of each cluster stays, so the source loses no record.
async fn fault(world: &World, sites: [&Site; 2]) {
    let random = world.env.random();
    let (site, index) = (sites[random.below(2) as usize], random.below(3) as usize);
    let (host, network) = (&site.hosts[index], world.sim.network());
    let cut = |from: &env::SimNode, to: &Site| {
        let others = to.hosts.iter().map(env::SimNode::address).filter(|it| *it != from.address());
        others.for_each(|other| network.cut(from.address(), other));
    };
    let kind = random.below(4);
    match kind {
        0 => host.kill(),
        1 => host.power_loss(),
        2 => sites[0].hosts.iter().for_each(|it| cut(it, sites[1])),
        _ => cut(host, site),
    }
    world.env.sleep(Duration::from_millis(200 + random.below(12_000))).await;
    if kind < 2 {
        site.start(index)
    } else {
        network.heal()
    }
    world.env.sleep(Duration::from_millis(random.below(4_000))).await;
}

async fn check_prefix(a: &Site, b: &Site) -> usize {
    let mut count = 0;
    for at in (0..PARTITIONS).map(|index| ("t", index)) {
        let ours = b.read(at, Isolation::ReadUncommitted).await;
        let theirs = a.read(at, Isolation::ReadUncommitted).await;
        assert!(theirs.starts_with(&ours), "{at:?} is no prefix of its source");
        count += ours.len();
    }
    count
}

/// Each transaction has one value in two partitions.
async fn check_transactions_are_whole(site: &Site) {
    let mut counts = BTreeMap::<_, usize>::new();
    for index in 0..PARTITIONS {
        for (_, _, value) in site.read(("t", index), Isolation::ReadCommitted).await {
            *counts.entry(value).or_default() += 1;
        }
    }
    counts.retain(|_, count| *count != 2);
    assert!(counts.is_empty(), "these transactions are torn: {counts:?}");
}

/// The old source's writers have gone on since the failover.
async fn fail_back(world: &World, [a, b]: [&Site; 2], link: &Link) {
    let reversed = until(&world.env, "the link is reversed", async || {
        link.reverse(a, b).await.err().is_none_or(|error| error.to_string().contains("has a link"))
    });
    futures_util::future::join(reversed, fault(world, [a, b])).await;
    a.link().await.command(Command::Promote).await;
    // Another replica may lead afterwards.
    fault(world, [a, a]).await;
    for at in (0..PARTITIONS).map(|index| ("t", index)) {
        let (ours, theirs) = (
            a.read(at, Isolation::ReadUncommitted).await,
            b.read(at, Isolation::ReadUncommitted).await,
        );
        assert!(ours.starts_with(&theirs), "{at:?} differs after the failback");
    }
}

#[test]
fn the_mirror_is_always_a_prefix_of_its_source() {
    let number =
        |name, default| std::env::var(name).map_or(default, |it| it.parse().expect("a number"));
    for seed in (number("FROM", 0)..).take(number("SEEDS", 2) as usize) {
        println!("seed {seed}");
        run(seed, async |world| {
            let (a, b) = (world.site("a", 3, &[]).await, world.site("b", 3, &[]).await);
            a.create("t", PARTITIONS, &[]).await;
            let writers = ["one", "two"]
                .map(|name| world.env.spawn("writer", writer(a.cluster.clone(), name)));
            let link = b.mirror(&a).await;
            link.until(|it| !it.topics.is_empty()).await;
            for number in 0..FAULTS {
                fault(world, [&a, &b]).await;
                if number == FAULTS / 2 {
                    check_prefix(&a, &b).await;
                }
            }
            let is_planned = seed % 2 == 0;
            if is_planned {
                writers.iter().for_each(env::Task::abort);
            }
            let command = if is_planned { Command::Promote } else { Command::Failover };
            until(&world.env, "the command is stored", async || {
                link.begin(command).await.is_ok() || link.report().phase.has_ended()
            })
            .await;
            fault(world, [&a, &b]).await;
            let report = link.until(|it| it.phase.has_ended()).await;
            assert_eq!(
                (report.phase == Phase::Promoted, &report.topics[0].stopped_partitions),
                (is_planned, &Vec::new())
            );
            assert!(check_prefix(&a, &b).await > 20);
            if report.cut_ms.is_some() {
                check_transactions_are_whole(&b).await;
            }
            let local = b.producer(None);
            for at in (0..PARTITIONS).map(|index| ("t", index)) {
                let copied = b.read(at, Isolation::ReadCommitted).await;
                if is_planned {
                    assert_eq!(copied, a.read(at, Isolation::ReadCommitted).await);
                }
                write(&local, at, "k", Some("local")).await.expect("the topic accepts writes");
                assert_eq!(b.read(at, Isolation::ReadCommitted).await.len(), copied.len() + 1);
            }
            if seed % 4 == 1 {
                Box::pin(fail_back(world, [&a, &b], &link)).await;
            }
        });
    }
}
