//! Single goals, and what the status says when they cannot be met.

use std::time::{Duration, Instant};

use reassignment::goals::{Disk, Mobility, Model, Node, Scope, Traffic, Usage};

use super::simulation::{Outcome, Simulation};

pub(super) fn balanced() -> Outcome<Simulation> {
    let mut sim = Simulation::new(1, 4, 0, 80);
    sim.converge()?;
    sim.cluster.copied = 0;
    Ok(sim)
}

pub(super) fn has(kind: &'static str) -> impl Fn(&Simulation) -> bool {
    move |sim| sim.status.problems.iter().any(|it| it.kind == kind)
}

#[test]
fn reads_are_evened_out_by_leaders_alone_and_a_burst_moves_nothing() -> Outcome {
    let mut sim = balanced()?;
    let change = |sim: &mut Simulation, by: i64| {
        for it in sim.cluster.partitions.iter_mut().filter(|it| it.state.leader == 0) {
            it.consumers = it.consumers.saturating_add_signed(by);
        }
    };
    change(&mut sim, 500);
    sim.stays_still(1)?;
    change(&mut sim, -500);
    sim.stays_still(40)?;
    change(&mut sim, 4);
    sim.converge()?;
    assert_eq!(
        sim.cluster.copied,
        0,
        "{:?} {:?}",
        sim.status.imbalance,
        sim.status.moves.iter().find(|it| it.bytes > 0)
    );
    Ok(())
}

#[test]
fn a_full_disk_is_relieved_until_no_other_has_room() -> Outcome {
    let mut sim = balanced()?;
    let size = sim.cluster.loads()[0][0];
    sim.cluster.nodes[0].capacity = size as u64;
    sim.until(|it| it.status.state == "limited")?;
    assert!((0.7..0.85).contains(&(sim.cluster.loads()[0][0] / size)));
    sim.cluster.nodes.iter_mut().for_each(|it| it.capacity = (size * 0.9) as u64);
    sim.until(has("disk"))
}

#[test]
fn growth_is_forecast() -> Outcome {
    let mut sim = Simulation::new(1, 3, 0, 3);
    for _ in 0..250 {
        sim.cluster.partitions[0].size += 15 << 28;
        sim.run(1)?;
    }
    let seconds = sim.status.brokers[0].disk_full_seconds.unwrap();
    assert!(
        seconds.abs_diff((1 << 16) - 250 * 15) < 100 && has("disk_forecast")(&sim),
        "{seconds}"
    );
    Ok(())
}

#[test]
fn a_hot_partition_is_named_and_not_passed_around() -> Outcome {
    let mut sim = balanced()?;
    sim.cluster.partitions[7].consumers = 100_000;
    sim.run(120)?;
    assert_eq!(
        sim.status.problems[0].title,
        "Partition t-7 alone exceeds a broker's share of bytes out"
    );
    sim.stays_still(120)
}

#[test]
fn racks_are_separated_except_for_excluded_topics() -> Outcome {
    let mut sim = Simulation::new(1, 6, 0, 120);
    sim.cluster.racks = 3;
    sim.cluster
        .nodes
        .iter_mut()
        .for_each(|it| it.broker.rack = Some((it.broker.id % 3).to_string()));
    sim.settings.excluded_prefixes = vec!["t".to_owned()];
    sim.stays_still(30)?;
    sim.settings.excluded_prefixes.clear();
    sim.converge()
}

#[test]
fn rising_latency_lowers_the_throttle_and_disabling_cancels() -> Outcome {
    let mut sim = balanced()?;
    sim.settings.throttle = 10_000_000;
    sim.cluster.partitions.iter_mut().for_each(|it| (it.size, it.produced) = (it.size * 500, 0));
    sim.cluster.add_node();
    sim.until(|it| it.cluster.throttle.is_some())?;
    sim.cluster.latency = Duration::from_millis(300);
    sim.stays_still(5)?;
    assert!(sim.cluster.throttle < Some(1_000_000) && sim.status.detail.contains("latency rose"));
    sim.cluster.latency = Duration::ZERO;
    sim.until(|it| it.cluster.throttle == Some(10_000_000))?;
    sim.settings.is_enabled = false;
    sim.fail_over();
    sim.run(2)?;
    assert_eq!((sim.cluster.journal.encode(), sim.cluster.throttle), (None, None));
    Ok(())
}

#[test]
fn a_move_is_not_cancelled_if_the_isr_needs_its_new_replica() -> Outcome {
    let mut sim = Simulation::new(1, 3, 0, 1);
    (0..2).for_each(|_| sim.cluster.add_node());
    [0, 1].into_iter().for_each(|id| sim.cluster.set_up(id, false));
    sim.until(|it| it.reassignments > 0)?;
    sim.cluster.set_up(4, false);
    sim.cluster.throttle = Some(1 << 40);
    sim.stays_still(5)?;
    assert_eq!(sim.cluster.partitions[0].state.isr, [2, 3]);
    assert_eq!(sim.status.detail, "most brokers are down");
    Ok(())
}

#[test]
fn a_lost_node_without_a_replacement_is_a_problem() -> Outcome {
    let mut sim = Simulation::new(1, 3, 0, 6);
    sim.cluster.set_up(2, false);
    sim.until(has("replication_factor"))?;
    sim.cluster.add_node();
    sim.until(|it| it.cluster.partitions.iter().all(|it| it.state.isr.len() == 3))
}

#[test]
fn the_trigger_can_wait_for_an_empty_broker() -> Outcome {
    let mut sim = Simulation::new(1, 4, 0, 100);
    sim.settings.only_fills_empty_brokers = true;
    sim.stays_still(30)?;
    sim.cluster.add_node();
    sim.converge_cheaply("added")
}

#[test]
fn a_small_idle_cluster_fills_a_new_node_after_a_minute() -> Outcome {
    let mut sim = Simulation::new(1, 3, 0, 12);
    sim.cluster.partitions.iter_mut().for_each(|it| (it.size, it.produced) = (100, 0));
    sim.run(1)?;
    sim.cluster.add_node();
    sim.run(7)?;
    let replicas = sim.cluster.partitions.iter().filter(|it| it.state.isr.contains(&3)).count();
    assert!((8..=9).contains(&replicas), "{replicas}");
    sim.stays_still(50)
}

/// Three brokers that have grown to six, with topics of 12 partitions. The first topics are idle.
fn grown(racks: usize, topics: usize, idle: usize) -> Simulation {
    let mut sim = Simulation::new(1, 3, racks, topics * 12);
    for (at, it) in sim.cluster.partitions.iter_mut().enumerate() {
        it.state.topic = format!("t{}", at / 12).into();
        if at / 12 < idle {
            (it.size, it.produced) = (100, 0);
        }
    }
    (0..3).for_each(|_| sim.cluster.add_node());
    sim
}

fn assert_spread(sim: &Simulation) {
    for topic in sim.cluster.partitions.chunks(12) {
        for id in 0..6 {
            let led = topic.iter().filter(|it| it.state.leader == id).count();
            let held = topic.iter().filter(|it| it.state.isr.contains(&id)).count();
            assert!(led.abs_diff(2) <= 1 && held.abs_diff(6) <= 1, "{id} leads {led} of {held}");
        }
    }
}

#[test]
fn each_topic_is_spread_over_new_brokers_and_the_load_is_even() -> Outcome {
    let mut sim = grown(3, 12, 1);
    sim.converge()?;
    assert_spread(&sim);
    Ok(())
}

#[test]
fn topics_are_spread_although_the_totals_are_even() -> Outcome {
    let mut sim = grown(0, 4, 4);
    for (it, at) in sim.cluster.partitions.iter_mut().zip(0..) {
        it.reassign(Some((0..3).map(|place| at / 24 * 3 + (at + place) % 3).collect()));
    }
    sim.until(|it| it.status.state == "balanced")?;
    assert_spread(&sim);
    assert!(sim.status.moves.iter().any(|it| it.reason == "the topic is spread unevenly"));
    sim.fail_over();
    sim.stays_still(120)
}

/// Also a benchmark: `BALANCER_PARTITIONS` sets its size.
#[test]
fn one_plan_balances_100_nodes() -> Outcome {
    let partitions = std::env::var("BALANCER_PARTITIONS").map_or(4_000, |it| it.parse().unwrap());
    let mut sim = Simulation::new(1, 90, 5, partitions);
    (0..10).for_each(|_| sim.cluster.add_node());
    let disk = Some(Disk { total: 1 << 50, used: 0 });
    let nodes = sim.cluster.nodes.iter().map(|it| Node {
        broker: it.broker.clone(),
        is_lost: false,
        is_open: true,
        disk,
    });
    let usages = sim.cluster.partitions.iter().map(|it| {
        let (topic, index, replicas) =
            (it.state.topic.clone(), it.state.key.1, it.state.target.clone());
        let (produced, read_from_leader) =
            (it.produced as f64, (it.produced * it.consumers) as f64);
        Usage {
            partition: reassignment::Partition { topic, index, replicas, bytes: it.size },
            traffic: Traffic { produced, read_from_leader, ..Traffic::default() },
            mobility: Mobility::Free,
        }
    });
    let (nodes, usages, began) = (Vec::from_iter(nodes), Vec::from_iter(usages), Instant::now());
    let steps = Model::new(&nodes, &usages, 0.85).plan(Scope::Load);
    println!("{} moves planned in {:?}", steps.len(), began.elapsed());
    steps.into_iter().for_each(|step| sim.cluster.partitions[step.at].reassign(Some(step.to)));
    sim.cluster.throttle = Some(1 << 50);
    sim.cluster.advance(&sim.random);
    sim.cluster.partitions.iter_mut().for_each(|it| it.state.leader = it.state.target[0]);
    assert!(sim.imbalance() <= 0.1, "{}", sim.imbalance());
    sim.decide = |machine, seen| {
        let began = Instant::now();
        let decision = machine.decide(&seen);
        println!("an idle round: {:?}", began.elapsed());
        decision
    };
    sim.stays_still(2)
}
