//! Seeded scenarios, and bugs that they must find. `BALANCER_SEEDS=200` runs more seeds.

use super::simulation::{Decide, Outcome, Simulation, ensure};
use crate::machine::{Decision, Journal, Machine, Observation, Report};

type Scenario = fn(&mut Simulation) -> Outcome;

fn simulation(seed: u64) -> Simulation {
    let (nodes, racks) = [(5, 0), (6, 3), (4, 0), (8, 0)][seed as usize % 4];
    Simulation::new(seed, nodes, racks, nodes * 24)
}

fn for_seeds(scenario: Scenario) {
    let seeds = std::env::var("BALANCER_SEEDS").map_or(2, |it| it.parse().unwrap());
    let failure = |seed| Some(format!("seed {seed}: {}", scenario(&mut simulation(seed)).err()?));
    let failures = Vec::from_iter((0..seeds).filter_map(failure));
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// A load at the edge of the tolerance may be corrected once. Nothing moves after that.
fn rests(sim: &mut Simulation) -> Outcome {
    if sim.imbalance() > 0.09 {
        let before = sim.reassignments;
        sim.run(50)?;
        if sim.reassignments == before {
            return Ok(());
        }
        sim.converge()?;
    }
    sim.fail_over();
    sim.stays_still(50)
}

fn growth(sim: &mut Simulation) -> Outcome {
    sim.converge_cheaply("skewed")?;
    (0..sim.cluster.racks.max(1)).for_each(|_| sim.cluster.add_node());
    sim.converge_cheaply("added")?;
    rests(sim)
}

fn shift(sim: &mut Simulation) -> Outcome {
    sim.converge()?;
    for _ in 0..2 {
        let hot = sim.random.below(sim.cluster.nodes.len() as u64) as i32;
        for it in sim.cluster.partitions.iter_mut().filter(|it| it.state.leader == hot) {
            it.produced *= 2;
        }
        sim.converge_cheaply("shifted")?;
    }
    rests(sim)
}

fn loss(sim: &mut Simulation) -> Outcome {
    sim.converge()?;
    for _ in 0..4 {
        sim.cluster.set_up(1, false);
        sim.stays_still(1 + sim.random.below(20) as usize)?;
        sim.cluster.set_up(1, true);
        sim.stays_still(1 + sim.random.below(5) as usize)?;
    }
    sim.cluster.set_up(1, false);
    // A rack needs a replacement to carry its share.
    let is_replaced = sim.cluster.racks > 0;
    sim.stays_still(5)?;
    if is_replaced {
        sim.cluster.add_node();
        sim.cluster.nodes[6].broker.rack = Some("1".to_owned());
    }
    sim.stays_still(20)?;
    let down = sim.cluster.journal.down.get(&1).copied();
    sim.fail_over();
    sim.stays_still(5)?;
    let since = sim.cluster.journal.down.get(&1).copied();
    ensure!(since.is_some() && since == down, "a failover delays the repair");
    sim.converge_cheaply("lost")?;
    rests(sim)
}

/// Interrupts running moves in every way.
fn storm(sim: &mut Simulation) -> Outcome {
    (0..sim.cluster.racks.max(1)).for_each(|_| sim.cluster.add_node());
    (sim.settings.throttle, sim.failovers) = (5_000_000, 3);
    let first = sim.random.below(5);
    for event in (first..first + 5).map(|it| it % 5) {
        sim.until(|it| {
            it.cluster.partitions.iter().any(|it| it.state.is_reassigning() && !it.is_operators)
        })?;
        let entry = &sim.cluster.journal.moves[0];
        let id = if event == 0 { entry.from[0] } else { entry.added().next().unwrap() };
        match event {
            0 | 1 => sim.cluster.set_up(id, false),
            2 => sim.cluster.nodes[id as usize].broker.is_cordoned = true,
            3 => sim.cluster.nodes[id as usize].is_silent = true,
            _ => reassign_by_hand(sim),
        }
        if sim.random.chance(1, 2) {
            sim.fail_over();
        }
        sim.run(25)?;
        let node = &mut sim.cluster.nodes[id as usize];
        (node.broker.is_cordoned, node.is_silent) = (false, false);
        if event <= 1 {
            sim.cluster.set_up(id, true);
        }
    }
    sim.settings.throttle = 100_000_000;
    sim.converge()
}

fn reassign_by_hand(sim: &mut Simulation) {
    let idle = sim.cluster.partitions.iter_mut().filter(|it| !it.state.is_reassigning());
    let partition = idle.max_by_key(|it| it.size).unwrap();
    let mut to = partition.state.target.clone();
    to[2] = (0..4).find(|id| !to.contains(id)).unwrap();
    partition.reassign(Some(to));
    partition.is_operators = true;
}

#[test]
fn a_skewed_cluster_is_evened_out_and_new_nodes_are_filled() {
    for_seeds(growth);
}

#[test]
fn shifting_load_is_followed() {
    for_seeds(shift);
}

#[test]
fn a_flapping_node_causes_no_move_and_a_lost_one_is_replaced() {
    for_seeds(loss);
}

#[test]
fn moves_survive_failures_cordons_and_operators() {
    for_seeds(storm);
}

fn seeing(machine: &mut Machine, mut seen: Observation, distort: fn(&mut Observation)) -> Decision {
    distort(&mut seen);
    machine.decide(&seen)
}

fn finds(scenario: Scenario, expected: &str, decide: Decide) {
    let fails = |seed| {
        let mut sim = simulation(seed);
        sim.decide = decide;
        scenario(&mut sim).is_err_and(|error| error.contains(expected))
    };
    assert!([2, 0, 6, 4].into_iter().any(fails), "not found: {expected}");
}

#[test]
fn planted_bugs_of_observation_are_found() {
    finds(storm, "without a throttle", |it, seen| {
        seeing(it, seen, |it| it.journal = Journal::default())
    });
    finds(loss, "without need", |it, seen| {
        seeing(it, seen, |it| it.settings.lost_after_ms = Some(0))
    });
    finds(storm, "cordoned", |it, seen| {
        seeing(it, seen, |it| it.brokers.values_mut().for_each(|it| it.broker.is_cordoned = false))
    });
    finds(storm, "without a report", |it, mut seen| {
        let disk = seen.brokers.values().find_map(|it| it.report.as_ref()?.disk);
        for broker in seen.brokers.values_mut() {
            broker.report.get_or_insert_with(|| Report { disk, ..Report::default() });
        }
        it.decide(&seen)
    });
}

#[test]
fn planted_bugs_of_decision_are_found() {
    finds(growth, "leaves a throttle", |it, seen| Decision {
        throttle: Some(1 << 28),
        ..it.decide(&seen)
    });
    finds(growth, "min.insync.replicas", |it, seen| {
        let mut decision = it.decide(&seen);
        for change in &mut decision.reassign {
            change.to = Some(vec![seen.partitions[change.key.1 as usize].leader]);
        }
        decision
    });
    finds(growth, "does not converge", |it, seen| Decision {
        elect: Vec::new(),
        ..it.decide(&seen)
    });
}
