//! A client that moves replicas between log directories.

use wire::Str;

use super::Client;
use crate::faults;
use crate::history::Event;

/// The id of the only broker.
const BROKER: i32 = 1;

/// Moves replicas of a topic until the run stops.
pub(super) async fn run(client: Client, topic: usize) {
    let plan = client.topic(topic);
    let random = &client.random;
    let admin = client_core::Admin::new(&client.cluster);
    let name = Str::copy_from(&plan.name);
    while !client.stopped() {
        let index = random.below(plan.partitions as u64) as i32;
        let dir = faults::dir(random.below(client.plan.dirs as u64) as usize);
        let moves = [((name.clone(), index), Str::from(dir.clone()))].into();
        let answer = admin.alter_replica_log_dirs(BROKER, moves).await;
        let told = match answer.map(|answers| answers.into_iter().next()) {
            Ok(Some((_, Ok(())))) => {
                client.add(Event::Progress("asked for a move"));
                "asked for".to_owned()
            }
            Ok(Some((_, Err(error)))) | Err(error) => error.to_string(),
            Ok(None) => "no answer".to_owned(),
        };
        client.add(Event::Note(format!("{name}-{index} to {dir}: {told}")));
        client.pause(5_000).await;
    }
}
