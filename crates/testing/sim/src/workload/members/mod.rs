//! Members of a group that join, stop responding, leave or disappear, and record which partitions
//! they own.
//!
//! They build their requests by hand, so that it is certain when a member must believe that it owns
//! a partition. They do not read records. They commit numbers that only grow, starting from the
//! committed one.

mod classic;
mod consumer;
mod holding;

use std::time::Duration;

use client_core::Error;
use wire::{ApiRequest, Str};

use super::{Client, Phase};
use crate::history::Event;
use crate::plan::GroupProtocol;

/// The session timeout, which is also set on the server.
const SESSION: Duration = Duration::from_secs(3);
/// The longest pause between two heartbeats of a member that responds.
const BEAT_MS_MAX: u64 = 600;

/// Runs all members until the run stops.
pub(super) async fn run(client: Client, topic: usize, members: usize, protocol: GroupProtocol) {
    let group = Str::from(client.plan.clients[client.nth].group(client.nth).unwrap_or_default());
    let mut tasks = Vec::new();
    for nth in 0..members {
        // Each member needs its own connection: on a shared one, the response to a JoinGroup would
        // delay the other member's.
        let cluster =
            super::cluster(&client.plan, &client.env, &format!("client{}-{nth}", client.nth));
        let own = Client { cluster, random: client.random.fork(), ..client.clone() };
        let member = Member { client: own, group: group.clone(), topic };
        tasks.push(client.env.spawn("member", Box::pin(member.run(protocol))));
    }
    for task in tasks {
        // The panic hook reports panics.
        let _ = task.await;
    }
}

/// Runs one member after the other, each with a new id.
struct Member {
    client: Client,
    group: Str,
    topic: usize,
}

/// The next action of a member before its next heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NextAction {
    /// The member commits offsets.
    Work,
    /// The member does nothing for this time, which may be longer than its session.
    Stall(Duration),
    /// The member leaves the group.
    Leave,
    /// The member disappears without a request.
    Vanish,
}

impl Member {
    async fn run(self, protocol: GroupProtocol) {
        while !self.client.stopped() {
            let ended = match protocol {
                GroupProtocol::Classic => Box::pin(classic::live(&self)).await,
                GroupProtocol::Consumer => Box::pin(consumer::live(&self)).await,
            };
            if let Err(error) = ended {
                self.client.add(Event::Note(format!("a member of {} ends: {error}", self.group)));
            }
            self.client.pause(1_000).await;
        }
    }

    fn topic_name(&self) -> &str {
        &self.client.topic(self.topic).name
    }

    /// Chooses the next action. After the faults, members stay: a member that leaves would prevent
    /// the others from making progress.
    fn next_action(&self) -> NextAction {
        let random = &self.client.random;
        match *self.client.phase.borrow() {
            Phase::Locks | Phase::Stop => NextAction::Leave,
            Phase::Quiet => NextAction::Work,
            Phase::Faults => match random.below(40) {
                0 => NextAction::Leave,
                1 => NextAction::Vanish,
                2..5 => NextAction::Stall(Duration::from_millis(random.below(8_000))),
                _ => NextAction::Work,
            },
        }
    }

    async fn call<R: ApiRequest>(&self, request: &R, at_most: i16) -> Result<R::Response, Error> {
        self.call_for(request, at_most, self.client.cluster.config().request_timeout).await
    }

    async fn call_for<R: ApiRequest>(
        &self,
        request: &R,
        at_most: i16,
        timeout: Duration,
    ) -> Result<R::Response, Error> {
        let connection = self.client.cluster.coordinator(&self.group).await?;
        let version = connection.version(R::API, at_most)?;
        connection.call_version(request, version, timeout).await
    }
}
