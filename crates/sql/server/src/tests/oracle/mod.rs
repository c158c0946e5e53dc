//! Persistent and push queries give SQLite's result, whatever the partitions, pauses and crashes.
//! `FROM=0 SEEDS=1000` runs more seeds.

mod case;
mod chains;
mod outputs;

use std::time::Duration;

use client_core::{Producer, ProducerConfig};
use env::Random;
use tokio::sync::watch;

use self::case::{Case, Input, Row};
use self::outputs::Output;
use super::{Api, World, simulate_seed};

/// Enough for a crashed server's session and transaction to time out.
const CATCH_UP_SECONDS: usize = 180;

struct Run<'a> {
    world: &'a World,
    random: Random,
    case: Case,
    producer: Producer,
    /// Only then may servers crash, since at-least-once counts some records twice.
    is_exactly_once: bool,
    has_watermarks: bool,
    /// The first one serves the push query, and stays.
    servers: Vec<Api>,
}

impl Run<'_> {
    fn add_server(&mut self) {
        let is_free = |host: &&str| self.servers.iter().all(|it| it.host != *host);
        let Some(host) = ["a", "b", "c"].into_iter().find(is_free) else { return };
        // ksqlDB's default, with which caches merge many updates.
        let mut settings = vec![("commit.interval.ms", "2000")];
        settings
            .extend((!self.is_exactly_once).then_some(("processing.guarantee", "at_least_once")));
        settings.extend((!self.has_watermarks).then_some(("watermarks.enable", "false")));
        self.servers.push(self.world.start(host, &settings));
    }

    async fn write_backlog(&self, inputs: &[Input]) {
        for input in inputs {
            self.producer.send(self.case.record(input)).await.unwrap();
        }
        self.producer.flush_checked().await.unwrap();
    }

    async fn write_live(&self, inputs: &[Input]) {
        for input in inputs.chunks(1) {
            self.write_backlog(input).await;
            if self.random.chance(1, 4) {
                self.world.env.sleep(Duration::from_millis(self.random.below(1_200))).await;
            }
        }
    }

    async fn write_during_event(&mut self, inputs: &[Input]) {
        let place = self.random.below(self.servers.len() as u64) as usize;
        let server = self.servers[place].clone();
        match self.random.below(6) {
            0 => {
                println!("the query is paused");
                server.execute("PAUSE ALL;").await;
                self.write_live(inputs).await;
                server.execute("RESUME ALL;").await;
                return;
            }
            1 => {
                println!("{} hangs", server.host);
                server.node.pause();
                self.write_live(inputs).await;
                server.node.resume();
                return;
            }
            2 => {
                println!("a server is added");
                self.add_server();
            }
            _ if self.is_exactly_once && place > 0 => {
                println!("{} is killed", server.host);
                self.servers.remove(place).node.kill();
            }
            _ => {}
        }
        self.write_live(inputs).await;
    }

    async fn check(
        &self,
        expected: &[Row],
        outputs: [(&str, watch::Receiver<Output>); 2],
    ) -> Result<(), String> {
        for _ in 0..CATCH_UP_SECONDS {
            if outputs.iter().all(|(_, output)| output.borrow().rows() == expected) {
                break;
            }
            self.world.sleep(1).await;
        }
        self.world.settle().await;
        let state = self.servers[0].state().await;
        for (name, output) in outputs {
            let (mut extra, mut missing) = (output.borrow().rows(), expected.to_vec());
            missing.retain(|row| extra.binary_search(row).map(|at| extra.remove(at)).is_err());
            if !(missing.is_empty() && extra.is_empty()) {
                return Err(format!(
                    "the {name} query ({state}) lacks {} of {} rows, and has {} others: {missing:?}, {extra:?}",
                    missing.len(),
                    expected.len(),
                    extra.len()
                ));
            }
        }
        Ok(())
    }
}

async fn run(world: &World, seed: u64, has_watermarks: bool) -> Result<(), String> {
    let random = Random::seeded(seed);
    let mut case = Case::draw(seed, &random, world.env.clock().wall_ms());
    let (expected, inputs) = (case.expected(), std::mem::take(&mut case.inputs));
    let is_exactly_once = random.chance(1, 2);
    println!("seed {seed}, {} partitions, exactly once: {is_exactly_once}", case.partitions);
    println!("{}", case.query);
    let (backlog, live) =
        inputs.split_at(inputs.len().saturating_sub(random.below(5) as usize * 20));
    let producer = Producer::new(&world.cluster, ProducerConfig::default());
    let mut run =
        Run { world, random, case, producer, is_exactly_once, has_watermarks, servers: Vec::new() };
    (0..=run.random.below(2)).for_each(|_| run.add_server());
    let api = run.servers[0].clone();
    api.execute(&run.case.declarations()).await;
    run.write_backlog(backlog).await;
    let persistent = outputs::persistent(world, &api, &run.case).await;
    let push = outputs::push(world, &api, &run.case).await;
    world.sleep(run.random.below(8)).await;
    for inputs in live.chunks(20) {
        run.write_during_event(inputs).await;
    }
    run.check(&expected, [("persistent", persistent), ("push", push)]).await
}

#[test]
fn results_depend_on_the_input_alone() {
    let number = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    for seed in (number("FROM", 0)..).take(number("SEEDS", case::template_count()) as usize) {
        simulate_seed(seed, async |world| run(world, seed, true).await.unwrap());
    }
}

#[test]
fn without_watermarks_they_do_not() {
    simulate_seed(0, async |world| {
        let difference = run(world, 0, false).await.unwrap_err();
        assert!(difference.starts_with("the persistent query (RUNNING) lacks"), "{difference}");
    });
}
