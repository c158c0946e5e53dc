//! The command is killed at each of many points, alone or with a broker, while a producer runs.

use std::collections::BTreeSet;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

use client_core::{Admin, Partitioner};
use wire::Str;

use crate::support::*;

/// The points at which each change is killed.
const POINTS: usize = 24;
const RECORDS: u64 = 80;

/// Drops the future when it is woken for the `limit`th time, as a crash would. Returns how often it was.
async fn killed_at(limit: usize, command: impl Future) -> usize {
    let mut command = pin!(command);
    let mut polls = 0;
    poll_fn(|context| {
        polls += 1;
        if polls >= limit || command.as_mut().poll(context).is_ready() {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
    .await;
    polls
}

/// Writes until `is_done`. Returns the numbers of the acknowledged records.
async fn keep_writing(
    producer: client_core::Producer,
    env: env::Env,
    topic: &str,
    is_done: &AtomicBool,
) -> BTreeSet<u64> {
    let mut acknowledged = BTreeSet::from_iter(0..RECORDS);
    for number in (RECORDS..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
        if let Ok(delivery) = producer.send(record(topic, number)).await
            && delivery.settled().await.is_ok()
        {
            acknowledged.insert(number);
        }
        env.sleep(SECOND / 4).await;
    }
    acknowledged
}

/// Returns the number of wake-ups of the first command.
async fn interrupted_repartition(
    world: &mut World<'_>,
    name: &str,
    shape: (i32, i32),
    limit: usize,
    victim: Option<usize>,
) -> usize {
    world.create(name, shape.0, &[FOREVER, ("min.insync.replicas", "2")]).await;
    world.fill(name, 0..RECORDS).await;
    let passed = world.read_unevenly("g", name).await;
    let is_done = AtomicBool::new(false);
    let writer =
        keep_writing(world.producer(Partitioner::Murmur2, None), world.env.clone(), name, &is_done);
    let commands = async {
        let admin = Admin::new(&world.client());
        let options = accepting(options(name, shape.1));
        let polls = killed_at(limit, topic_admin::repartition(&admin, &options, &mut |_| {})).await;
        drop(admin);
        if let Some(id) = victim {
            world.hosts[id - 1].kill();
            world.start_nodes(&[id]).await;
        }
        world.env.sleep(SECOND).await;
        world.repartition(&options).await.unwrap_or_else(|it| panic!("{name} at {limit}: {it}"));
        world.env.sleep(SECOND).await;
        is_done.store(true, Ordering::Relaxed);
        polls
    };
    let (acknowledged, polls) = tokio::join!(biased; writer, commands);
    assert_kept(world, name, shape, &acknowledged, &passed).await;
    polls
}

async fn assert_kept(
    world: &World<'_>,
    name: &str,
    shape: (i32, i32),
    acknowledged: &BTreeSet<u64>,
    passed: &BTreeSet<u64>,
) {
    let contents = world.read(name).await;
    assert_eq!(contents.len(), shape.1 as usize);
    assert_ordered(&contents, Partitioner::Murmur2);
    assert!(rows(&contents).iter().map(|it| &it.number).eq(acknowledged), "{name}: {contents:?}");
    let now_passed = world.passed("g", name).await;
    assert!(now_passed.is_subset(passed), "{name}: the group skips a record");
    assert!(shape.1 % shape.0 != 0 || now_passed == *passed, "{name}: the group repeats a record");
    world.admin.erase_topics(&[Str::copy_from(name)]).await.expect("a response");
}

#[test]
fn a_repartition_resumes_wherever_it_was_killed() {
    run(3, &[], async |world| {
        let polls = interrupted_repartition(world, "whole", (2, 4), usize::MAX, None).await;
        for point in 1..=POINTS {
            let shape = [(2, 4), (4, 2), (2, 3)][point % 3];
            let victim = (point % 2 == 0).then_some(point / 2 % 3 + 1);
            // The switch is short, so the points are denser towards the end.
            let limit = polls - polls * (POINTS - point).pow(2) / POINTS.pow(2);
            Box::pin(interrupted_repartition(world, &format!("t{point}"), shape, limit, victim))
                .await;
        }
    });
}

#[test]
fn a_repartition_outlasts_a_broker_that_dies_under_it() {
    run(3, &[], async |world| {
        for (round, stage) in (1..=6).zip(["Copying", "MovingOffsets", "Switching"].iter().cycle())
        {
            let (name, victim) = (format!("t{round}"), round / 2 % 3 + 1);
            world.create(&name, 2, &[FOREVER, ("min.insync.replicas", "2")]).await;
            world.fill(&name, 0..RECORDS).await;
            let passed = world.read_unevenly("g", &name).await;
            let (host, mut is_killed) = (&world.hosts[victim - 1], false);
            let (sender, mut stages) = tokio::sync::mpsc::unbounded_channel();
            let mut observer =
                |it: &topic_admin::Report| _ = sender.send(format!("{:?}", it.stage));
            let options = options(&name, 4);
            let mut command = topic_admin::repartition(&world.admin, &options, &mut observer);
            let result = loop {
                tokio::select! {
                    biased;
                    Some(reached) = stages.recv() => if reached == *stage && !is_killed {
                        host.kill();
                        is_killed = true;
                    },
                    result = &mut command => break result,
                }
            };
            drop(command);
            assert!(is_killed);
            result.unwrap_or_else(|it| panic!("{name}, {stage}: {it}"));
            world.start_nodes(&[victim]).await;
            world.env.sleep(SECOND * 5).await;
            assert_kept(world, &name, (2, 4), &BTreeSet::from_iter(0..RECORDS), &passed).await;
        }
    });
}

#[test]
fn a_killed_rename_leaves_one_name_and_writes_resume_by_themselves() {
    run(3, &[], async |world| {
        world.create("t0", 3, &[FOREVER, ("min.insync.replicas", "2")]).await;
        world.fill("t0", 0..RECORDS).await;
        let passed = world.read_unevenly("g", "t0").await;
        let polls =
            killed_at(usize::MAX, topic_admin::rename(&world.admin, &"t0".into(), &"t1".into()))
                .await;
        let (mut count, mut outcomes) = (RECORDS, BTreeSet::new());
        for point in 1..=POINTS / 2 {
            let [old, new] = [point, point + 1].map(|it| Str::from(format!("t{it}")));
            let admin = Admin::new(&world.client());
            world.env.sleep(SECOND).await;
            killed_at(polls + 2 * point - POINTS / 2 - 4, topic_admin::rename(&admin, &old, &new))
                .await;
            if point % 2 == 0 {
                world.hosts[point / 2 % 3].kill();
                world.start_nodes(&[point / 2 % 3 + 1]).await;
            }
            world.env.sleep(SECOND * 5).await;
            let is_renamed = world.topic(&new).await.is_some();
            assert_ne!(world.topic(&old).await.is_some(), is_renamed);
            outcomes.insert(is_renamed);
            world.fill(if is_renamed { &new } else { &old }, count..count + 5).await;
            count += 5;
            if !is_renamed {
                world.rename(&old, &new).await.expect("a rename");
            }
            assert!(rows(&world.read(&new).await).iter().map(|it| it.number).eq(0..count));
            assert_eq!(world.passed("g", &new).await, passed);
        }
        assert_eq!(outcomes.len(), 2, "the points are on both sides of the switch");
    });
}
