//! Members of a share group. They accept, release or reject each acquired record, or ignore it
//! until its lock expires. They record which records they had, and for how long.

mod session;

use std::collections::BTreeSet;
use std::time::Duration;

use client_core::{Admin, Cluster, ConfigChange, Connection, Error, check};
use wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use wire::{Str, Uuid};

use super::{Client, Phase};
use crate::history::{Event, History, Verdict};
use crate::plan::Plan;
use session::Session;

/// The lock duration, which is also set on the server.
pub(crate) const LOCK: Duration = Duration::from_secs(2);
/// The resource type of groups in AlterConfigs.
const GROUP_RESOURCE: i8 = 32;
const JOIN: i32 = 0;
const LEAVE: i32 = -1;
/// The time that the last member waits for records that are delivered again.
const DRAINED_AFTER: Duration = Duration::from_secs(7);
/// The maximum time for accepting all remaining records.
const DRAIN_MAX: Duration = Duration::from_secs(120);

/// Runs all members until the run stops.
pub(super) async fn run(client: Client, topic: usize, members: usize) {
    let group = group(client.nth);
    while !client.stopped() {
        let from_start = ConfigChange::Set(Str::from("earliest"));
        let change = vec![(Str::from("share.auto.offset.reset"), from_start)];
        let admin = Admin::new(&client.cluster);
        match admin.alter_configs(GROUP_RESOURCE, &group, change).await {
            Ok(()) => break,
            Err(error) => client.add(Event::Note(format!("settings of {group}: {error}"))),
        }
        client.pause(300).await;
    }
    let mut tasks = Vec::new();
    for nth in 0..members {
        // Each member needs its own connection, because a share session belongs to one.
        let cluster =
            super::cluster(&client.plan, &client.env, &format!("client{}-{nth}", client.nth));
        let own = Client { cluster, random: client.random.fork(), ..client.clone() };
        tasks.push(client.env.spawn("sharer", Box::pin(be_member(own, group.clone(), topic))));
    }
    for task in tasks {
        // The panic hook reports panics.
        let _ = task.await;
    }
}

fn group(nth: usize) -> Str {
    Str::from(format!("s{nth}"))
}

async fn be_member(client: Client, group: Str, topic: usize) {
    let name = Str::copy_from(&client.topic(topic).name);
    while !client.stopped() {
        let member_id = Str::from(format!("{:032x}", u128::from_be_bytes(client.random.uuid())));
        let mut member = Member {
            cluster: client.cluster.clone(),
            history: client.history.clone(),
            nth: Some(client.nth),
            group: group.clone(),
            topic: name.clone(),
            member_id,
            epoch: JOIN,
            partitions: (Uuid::ZERO, BTreeSet::new()),
            coordinator: None,
        };
        if let Err(error) = Box::pin(live(&client, &mut member)).await {
            client.add(Event::Note(format!("a member of {group} ends: {error}")));
        }
        client.pause(1_000).await;
    }
}

async fn live(client: &Client, member: &mut Member) -> Result<(), Error> {
    let random = &client.random;
    let mut session: Option<Session> = None;
    while !client.stopped() {
        if member.beat().await? {
            session = None;
        }
        if member.partitions.1.is_empty() {
            client.env.sleep(Duration::from_millis(200)).await;
            continue;
        }
        let open = match &mut session {
            Some(open) => open,
            None => session.insert(Session::open(member).await?),
        };
        let (acquired, is_whole) = open.fetch(member, 1 + random.below(60) as i32).await?;
        if is_whole {
            client.add(Event::Progress("fetched"));
        }
        let is_quiet = *client.phase.borrow() != Phase::Faults;
        let mut verdicts = Vec::new();
        for acquired in acquired.into_iter().flat_map(|acquired| acquired.split(random)) {
            let verdict = match random.below(20) {
                3 => Verdict::Nothing,
                _ if is_quiet => Verdict::Accept,
                0 => Verdict::Reject,
                1 | 2 => Verdict::Release,
                4 => Verdict::Nothing,
                _ => Verdict::Accept,
            };
            verdicts.push((acquired, verdict));
        }
        // On a network without latency, virtual time moves only in pauses.
        let mut pause = 1;
        if !is_quiet {
            // Some pauses are so long that locks expire.
            let longest = if random.chance(1, 10) { 4_000 } else { 500 };
            pause += random.below(longest);
        }
        client.env.sleep(Duration::from_millis(pause)).await;
        open.acknowledge(member, verdicts).await?;
        if !is_whole {
            // Another node may lead by now.
            session = None;
        }
        if !is_quiet && random.chance(1, 30) {
            // If a member disappears, its group session and its share session expire.
            return Ok(());
        }
    }
    if let Some(open) = &mut session {
        open.close(member).await?;
    }
    member.leave().await
}

/// Accepts all remaining records in all share groups, when no client writes any more.
pub(crate) async fn drain(plan: &Plan, cluster: &Cluster, history: &History) {
    for (nth, client) in plan.clients.iter().enumerate() {
        let (true, Some(topic)) = (client.is_share_group(), client.topic()) else { continue };
        let mut member = Member {
            cluster: cluster.clone(),
            history: history.clone(),
            nth: None,
            group: group(nth),
            topic: Str::copy_from(&plan.topics[topic].name),
            member_id: Str::from(format!("last of {nth}")),
            epoch: JOIN,
            partitions: (Uuid::ZERO, BTreeSet::new()),
            coordinator: None,
        };
        let partitions = plan.topics[topic].partitions;
        let mut last = history.now();
        let mut session: Option<Session> = None;
        // All faults have ended, so any error is temporary.
        let begun = last;
        while history.now() < last + DRAINED_AFTER {
            if history.now() > begun + DRAIN_MAX {
                let what = format!("{} does not come to its end", member.group);
                history.add(None, Event::Wrong { invariant: "the node gets on", what });
                break;
            }
            match Box::pin(accept_all(&mut member, &mut session, partitions)).await {
                Ok(false) => {}
                Ok(true) => last = history.now(),
                Err(error) => {
                    history.add(None, Event::Note(format!("draining {}: {error}", member.group)));
                    session = None;
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
            }
        }
    }
}

/// Accepts records. Returns whether there were any, or whether some partitions were not read.
async fn accept_all(
    member: &mut Member,
    session: &mut Option<Session>,
    partitions: i32,
) -> Result<bool, Error> {
    if member.beat().await? {
        *session = None;
    }
    // Earlier members may have to leave before this one has all partitions.
    if (member.partitions.1.len() as i32) < partitions {
        tokio::time::sleep(Duration::from_millis(200)).await;
        return Ok(true);
    }
    let open = match session {
        Some(open) => open,
        None => session.insert(Session::open(member).await?),
    };
    let (acquired, is_whole) = open.fetch(member, i32::MAX).await?;
    let found = !acquired.is_empty() || !is_whole;
    if !is_whole {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let verdicts = acquired.into_iter().map(|acquired| (acquired, Verdict::Accept)).collect();
    open.acknowledge(member, verdicts).await?;
    if !is_whole {
        *session = None;
    }
    Ok(found)
}

/// A member of a share group.
struct Member {
    cluster: Cluster,
    history: History,
    /// The number of its client in the plan.
    nth: Option<usize>,
    group: Str,
    topic: Str,
    member_id: Str,
    epoch: i32,
    /// The id of the topic, and the assigned partitions.
    partitions: (Uuid, BTreeSet<i32>),
    /// The connection to the coordinator, until it fails or refuses a heartbeat.
    coordinator: Option<Connection>,
}

impl Member {
    fn heartbeat(&self, member_epoch: i32) -> ShareGroupHeartbeatRequest {
        ShareGroupHeartbeatRequest {
            group_id: self.group.clone(),
            member_id: self.member_id.clone(),
            member_epoch,
            subscribed_topic_names: (member_epoch == JOIN).then(|| vec![self.topic.clone()]),
            ..ShareGroupHeartbeatRequest::default()
        }
    }

    async fn say(&mut self, epoch: i32) -> Result<ShareGroupHeartbeatResponse, Error> {
        let connection = match self.coordinator.take() {
            Some(connection) => connection,
            None => self.cluster.coordinator(&self.group).await?,
        };
        let answer = connection.call(&self.heartbeat(epoch)).await?;
        check(answer.error_code, answer.error_message.as_deref())?;
        self.coordinator = Some(connection);
        Ok(answer)
    }

    /// Sends a heartbeat. Returns whether the member now has other partitions.
    async fn beat(&mut self) -> Result<bool, Error> {
        let answer = match self.say(self.epoch).await {
            Ok(answer) => answer,
            Err(error) => {
                // A lost response may have had a new assignment. Joining again returns the
                // assignment.
                self.epoch = JOIN;
                return Err(error);
            }
        };
        self.epoch = answer.member_epoch;
        let Some(assignment) = answer.assignment else { return Ok(false) };
        let mut partitions = (Uuid::ZERO, BTreeSet::new());
        for topic in assignment.topic_partitions {
            partitions.0 = topic.topic_id;
            partitions.1.extend(topic.partitions);
        }
        let is_new = partitions != self.partitions;
        self.partitions = partitions;
        Ok(is_new)
    }

    async fn leave(&mut self) -> Result<(), Error> {
        self.say(LEAVE).await.map(|_| ())
    }

    fn add(&self, event: Event) {
        self.history.add(self.nth, event);
    }
}
