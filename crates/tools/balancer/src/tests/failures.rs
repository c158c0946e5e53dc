//! Outages, lost voters, and brokers that are demoted or degraded.

use super::goals::{balanced, has};
use super::simulation::{Outcome, Simulation};

/// Brokers 2 and 5 are a rack, and have been down for twice the threshold.
fn rack_outage() -> Outcome<Simulation> {
    let mut sim = Simulation::new(1, 6, 3, 60);
    [2, 5].into_iter().for_each(|id| sim.cluster.set_up(id, false));
    sim.stays_still(60)?;
    Ok(sim)
}

fn holds_nothing(sim: &Simulation, id: i32) -> bool {
    sim.cluster.partitions.iter().all(|it| !it.logs.contains_key(&id))
}

#[test]
fn a_rack_outage_moves_nothing_and_its_brokers_may_return_one_by_one() -> Outcome {
    let mut sim = rack_outage()?;
    assert_eq!(sim.status.detail, "the whole rack of broker 2 is down");
    assert!(has("outage")(&sim));
    sim.cluster.set_up(2, true);
    sim.fail_over();
    sim.stays_still(25)?;
    assert!(!has("outage")(&sim));
    sim.until(|it| holds_nothing(it, 5))
}

#[test]
fn a_new_broker_in_the_rack_takes_its_replicas() -> Outcome {
    let mut sim = rack_outage()?;
    sim.cluster.add_node();
    sim.cluster.nodes[6].broker.rack = Some("2".to_owned());
    sim.until(|it| it.reassignments > 0)?;
    assert!(sim.cluster.journal.moves.iter().all(|it| it.added().eq([6])));
    sim.until(|it| holds_nothing(it, 2) && holds_nothing(it, 5))
}

#[test]
fn a_broker_that_is_lost_during_a_rack_outage_is_replaced() -> Outcome {
    let mut sim = Simulation::new(1, 8, 4, 60);
    [0, 3, 7].into_iter().for_each(|id| sim.cluster.set_up(id, false));
    sim.until(|it| holds_nothing(it, 0))?;
    sim.stays_still(10)?;
    assert!(!holds_nothing(&sim, 3));
    Ok(())
}

#[test]
fn half_of_the_brokers_are_an_outage() -> Outcome {
    let mut sim = Simulation::new(1, 6, 0, 60);
    (0..3).for_each(|id| sim.cluster.set_up(id, false));
    sim.stays_still(60)?;
    assert!(has("outage")(&sim));
    Ok(())
}

#[test]
fn only_a_repair_that_adds_a_rack_exceeds_the_disk_limit() -> Outcome {
    // With three racks, broker 2 is alone in its own.
    for (racks, expected) in [(3, 0.83..0.85), (0, 0.9..0.95)] {
        let mut sim = Simulation::new(1, 5, racks, 120);
        let loads = sim.cluster.loads();
        for (node, load) in sim.cluster.nodes.iter_mut().zip(loads) {
            node.capacity = (load[0] / 0.82) as u64;
        }
        sim.cluster.set_up(2, false);
        sim.run(60)?;
        let fullest = sim.status.brokers.iter().filter_map(|it| it.disk).fold(0.0, f64::max);
        assert!(expected.contains(&fullest), "{racks} racks: {fullest}");
    }
    Ok(())
}

#[test]
fn a_voter_that_stays_away_is_a_problem() -> Outcome {
    let mut sim = balanced()?;
    sim.cluster.lagging_voters = vec![9];
    sim.run(10)?;
    assert!(!has("voter")(&sim), "it may be restarting");
    sim.run(15)?;
    assert!(has("voter")(&sim) && sim.status.state != "balanced");
    sim.cluster.lagging_voters.clear();
    sim.run(1)?;
    assert!(!has("voter")(&sim));
    Ok(())
}

#[test]
fn a_demoted_broker_is_not_elected_and_keeps_its_place() -> Outcome {
    let mut sim = Simulation::new(1, 3, 0, 30);
    sim.cluster.partitions.iter_mut().for_each(|it| it.produced = 0);
    sim.until(|it| it.status.state == "balanced")?;
    sim.cluster.demote(0);
    sim.stays_still(60)?;
    assert_eq!(sim.status.state, "balanced");
    sim.cluster.nodes[0].is_demoted = false;
    sim.stays_still(2)?;
    assert!(sim.cluster.partitions.iter().all(|it| it.state.leader == it.state.target[0]));
    Ok(())
}

#[test]
fn a_degraded_broker_gets_no_replica() -> Outcome {
    let mut sim = Simulation::new(1, 3, 0, 6);
    sim.cluster.add_node();
    sim.cluster.degrade(3);
    sim.cluster.set_up(2, false);
    sim.stays_still(60)?;
    assert_eq!(sim.status.detail, "broker 3 is degraded");
    sim.cluster.nodes[3].is_degraded = false;
    sim.until(|it| it.reassignments > 0)?;
    sim.cluster.degrade(3);
    sim.run(2)?;
    assert!(holds_nothing(&sim, 3), "the running moves are cancelled");
    Ok(())
}

#[test]
fn replicas_leave_a_full_disk_although_they_are_out_of_sync() -> Outcome {
    let mut sim = balanced()?;
    let size = sim.cluster.loads()[0][0];
    sim.cluster.nodes[0].capacity = size as u64;
    sim.cluster.degrade(0);
    // After a restart it never catches up.
    sim.cluster.set_up(0, true);
    sim.until(|it| it.status.brokers[0].disk.is_some_and(|used| used < 0.85))
}
