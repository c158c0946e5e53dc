//! The nodes of the cluster: starting and stopping them, and waiting until they agree.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, ClientConfig};
use env::{Clock, Env, Instant};
use metadata::Image;

use crate::Error;
use crate::running_node::{RunningNode, Serving, Shared};
use crate::settings::NodeSettings;

/// How long a change may take to have its effect.
const TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// A hundred years, which keeps timestamps in nanoseconds within 64 bits.
const CLOCK_AHEAD_MAX_MS: i64 = 100 * 365 * 24 * 3_600_000;

pub(crate) struct Cluster {
    pub(crate) env: Env,
    pub(crate) nodes: Vec<NodeSettings>,
    shared: Arc<Shared>,
    running: BTreeMap<i32, RunningNode>,
    clock_ahead_ms: i64,
}

impl Cluster {
    pub(crate) fn new(env: &Env, shared: Arc<Shared>, nodes: Vec<NodeSettings>) -> Self {
        Self { env: env.clone(), nodes, shared, running: BTreeMap::new(), clock_ahead_ms: 0 }
    }

    pub(crate) async fn start_all(&mut self) -> Result<(), Error> {
        for node in &self.nodes {
            self.running.insert(node.id, RunningNode::start(&self.shared, node)?);
        }
        self.settle().await
    }

    pub(crate) async fn kill_all(&mut self) {
        let nodes = std::mem::take(&mut self.running).into_values();
        for kill in nodes.map(|node| node.kill(&self.env)).collect::<Vec<_>>() {
            // The process is about to end, with any thread that is stuck.
            _ = kill.await;
        }
    }

    pub(crate) async fn start_node(&mut self, id: i32) -> Result<(), Error> {
        if self.running.contains_key(&id) {
            return Err(Error::Conflict(format!("node {id} is already running")));
        }
        self.running.insert(id, RunningNode::start(&self.shared, self.settings(id)?)?);
        self.settle().await
    }

    pub(crate) async fn stop_node(&mut self, id: i32) -> Result<(), Error> {
        // A controlled shutdown needs the controller.
        let has_quorum = self.check_quorum().is_ok();
        let stopped = match self.running.get_mut(&id) {
            Some(node) if has_quorum => node.stop().await,
            _ => Ok(()),
        };
        self.kill_node(id).await.and(stopped)
    }

    pub(crate) async fn kill_node(&mut self, id: i32) -> Result<(), Error> {
        self.settings(id)?;
        self.running.remove(&id).ok_or_else(|| not_running(id))?.kill(&self.env).await?;
        self.settle().await
    }

    /// Returns by how much the clock is ahead in total.
    pub(crate) fn advance_clock(&mut self, ms: u64) -> Result<i64, Error> {
        let ahead_ms = self.clock_ahead_ms.saturating_add_unsigned(ms);
        if ahead_ms > CLOCK_AHEAD_MAX_MS {
            return Err(Error::Invalid("the clock can be at most 100 years ahead".to_owned()));
        }
        self.clock_ahead_ms = ahead_ms;
        Clock::set_ahead_ms(ahead_ms);
        self.serving().for_each(|node| node.broker.wake_queues());
        Ok(ahead_ms)
    }

    pub(crate) fn serving(&self) -> impl Iterator<Item = &Serving> {
        self.running.values().filter_map(RunningNode::serving)
    }

    pub(crate) fn node(&self, id: i32) -> Result<&Serving, Error> {
        self.settings(id)?;
        self.running.get(&id).and_then(RunningNode::serving).ok_or_else(|| not_running(id))
    }

    /// Returns a client on the internal listeners, which faults do not affect.
    pub(crate) fn admin(&self) -> Result<Admin, Error> {
        self.check_quorum()?;
        let nodes = self.nodes.iter().filter(|node| self.running.contains_key(&node.id));
        let servers: Vec<_> = nodes.map(|node| node.internal.to_string()).collect();
        let config = ClientConfig::new(&servers.join(","), "ottla-dev")?;
        Ok(Admin::new(&client_core::Cluster::new(&self.env, config)))
    }

    /// Looks on every node, since the topic may be so new that only one knows it.
    pub(crate) fn topic(&self, name: &str) -> Result<Arc<metadata::Topic>, Error> {
        self.check_quorum()?;
        let found = self.serving().find_map(|it| it.broker.image().topics.by_name(name).cloned());
        found.ok_or_else(|| Error::NotFound(format!("topic {name}")))
    }

    /// Waits until the metadata of every node satisfies the condition.
    pub(crate) async fn until_all_see(
        &self,
        what: &str,
        holds: impl Fn(&Image) -> bool,
    ) -> Result<(), Error> {
        self.until(what, || self.serving().all(|node| holds(&node.broker.image()))).await
    }

    pub(crate) async fn until(&self, what: &str, holds: impl Fn() -> bool) -> Result<(), Error> {
        let began = self.env.now();
        while !holds() {
            self.pause(began, what).await?;
        }
        Ok(())
    }

    /// Pauses between two polls, or fails if the wait is too long.
    pub(crate) async fn pause(&self, began: Instant, what: &str) -> Result<(), Error> {
        let waited = self.env.now() - began;
        if waited > TIMEOUT {
            return Err(Error::Timeout(what.to_owned()));
        }
        self.env.sleep(POLL_INTERVAL.max(waited / 50)).await;
        Ok(())
    }

    /// Waits until exactly the running nodes are unfenced and in sync, so that the next event finds
    /// a stable cluster. Without a quorum nothing can change.
    async fn settle(&self) -> Result<(), Error> {
        if self.check_quorum().is_err() {
            return Ok(());
        }
        self.until("the nodes to start", || self.serving().count() == self.running.len()).await?;
        self.until_all_see("failover and replication", |image| self.is_settled(image)).await
    }

    fn is_settled(&self, image: &Image) -> bool {
        let is_current = |id| {
            let registered = image.cluster.broker(id).filter(|it| !it.fenced).map(|it| it.epoch);
            registered == self.node(id).ok().map(|node| node.broker.replicas().broker_epoch())
        };
        let runs = |id: &i32| self.running.contains_key(id);
        let is_in_sync = |it: &metadata::Partition| {
            let awaits_stopped_node = it.leader < 0 && !it.replicas.iter().all(runs);
            awaits_stopped_node || it.replicas.iter().all(|id| runs(id) == it.isr.contains(id))
        };
        self.nodes.iter().all(|node| is_current(node.id))
            && image.topics.iter().all(|topic| topic.partitions().all(|(_, it)| is_in_sync(it)))
    }

    fn check_quorum(&self) -> Result<(), Error> {
        let (running, all) = (self.running.len(), self.nodes.len());
        if running * 2 > all {
            return Ok(());
        }
        Err(Error::Conflict(format!("there is no quorum: {running} of {all} nodes are running")))
    }

    fn settings(&self, id: i32) -> Result<&NodeSettings, Error> {
        let found = self.nodes.iter().find(|node| node.id == id);
        found.ok_or_else(|| Error::NotFound(format!("node {id}")))
    }
}

fn not_running(id: i32) -> Error {
    Error::Conflict(format!("node {id} is not running"))
}
