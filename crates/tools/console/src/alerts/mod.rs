//! Tells people what is wrong without their looking: once when it begins, and once when it is
//! solved.
//!
//! `settings` says what matters and who is told, `conditions` finds it, `message` has the formats
//! of the receivers, `rules` the same alerts for Prometheus. `shared` is how the nodes of a cluster
//! agree on all of it.

mod conditions;
mod message;
mod rules;
mod settings;
mod shared;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use web::client::{Client, ClientRequest, Target};
use web::header::{self, HeaderValue};
use web::{HeaderMap, Method};

use crate::console::Console;
use crate::error::Error;
use crate::problems::{Kind, Problem};
use crate::survey::ClusterSnapshot;
pub(crate) use conditions::{Found, find};
pub(crate) use settings::{Receiver, Settings};
pub(crate) use shared::{Part, Shared};

/// How long a receiver may take to answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const VERSION: u32 = 1;

/// Settings, and what was told of whom.
#[derive(Default)]
pub(crate) struct Alerts {
    stored: Mutex<Stored>,
    /// When each present problem was first seen, in ms since 1970.
    seen: Mutex<BTreeMap<String, i64>>,
    /// Why a receiver was not reached the last time, by its id.
    failures: Mutex<BTreeMap<u32, String>>,
}

/// What a file has. In the topic that nodes share, each record has the version and one part.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Stored {
    version: u32,
    settings: Settings,
    /// What each receiver knows, by its id.
    told: BTreeMap<u32, Vec<Known>>,
    /// Whether this is what all nodes of the cluster know. Before there was a topic for that, each
    /// had its own.
    is_shared: bool,
}

impl Stored {
    fn take_settings(&mut self, new: Settings) {
        let is_there = |id: &u32| new.receivers.iter().any(|receiver| receiver.id == *id);
        self.told.retain(|id, _| is_there(id));
        self.settings = new;
    }
}

/// A problem that was told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Known {
    name: String,
    kind: Kind,
    title: String,
    since_ms: i64,
}

/// What a receiver does not know yet.
#[derive(Debug)]
struct News {
    now_ms: i64,
    new: Vec<Problem>,
    solved: Vec<Known>,
}

impl Known {
    fn subject(&self) -> &str {
        self.name.split_once('/').map_or("", |(_, subject)| subject)
    }
}

/// How long a problem must last before anybody is told: a restart solves some by itself.
fn patience_ms(kind: Kind) -> i64 {
    match kind {
        Kind::Replica => 300_000,
        Kind::Broker | Kind::Leader => 45_000,
        Kind::Disk | Kind::Connector | Kind::Lag | Kind::Storage => 0,
        Kind::Mirror | Kind::Push | Kind::Table => 120_000,
    }
}

impl News {
    /// Compares what is wrong, and what of it may be told, with what was told. What could not be
    /// found out stays as it was.
    fn new(now_ms: i64, found: &Found, lasting: &[Problem], told: &[Known]) -> Self {
        let is_told = |problem: &&Problem| told.iter().any(|known| known.name == problem.name());
        let is_solved = |known: &&Known| {
            !found.unknown.contains(&known.kind)
                && !found.problems.iter().any(|problem| problem.name() == known.name)
        };
        Self {
            now_ms,
            new: lasting.iter().filter(|problem| !is_told(problem)).cloned().collect(),
            solved: told.iter().filter(is_solved).cloned().collect(),
        }
    }

    fn is_empty(&self) -> bool {
        self.new.is_empty() && self.solved.is_empty()
    }

    /// What a receiver knows after it was told.
    fn add_to(&self, told: &mut Vec<Known>) {
        told.retain(|known| !self.solved.contains(known));
        told.extend(self.new.iter().map(|problem| Known {
            name: problem.name(),
            kind: problem.kind,
            title: problem.title.clone(),
            since_ms: self.now_ms,
        }));
    }
}

impl Alerts {
    /// Reads what [`Alerts::write`] has written. None for anything else.
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        let stored = serde_json::from_slice::<Stored>(bytes);
        let stored =
            stored.inspect_err(|error| tracing::warn!("cannot read the stored alerts: {error}"));
        let stored = stored.ok().filter(|stored| stored.version == VERSION)?;
        Some(Self { stored: Mutex::new(stored), ..Self::default() })
    }

    pub(crate) fn write(&self) -> Vec<u8> {
        let stored = Stored { version: VERSION, ..self.stored.lock().clone() };
        serde_json::to_vec_pretty(&stored).unwrap_or_default()
    }

    pub(crate) fn settings(&self) -> Settings {
        self.stored.lock().settings.clone()
    }

    pub(crate) fn has_receivers(&self) -> bool {
        !self.stored.lock().settings.receivers.is_empty()
    }

    /// Why a receiver was not reached the last time.
    pub(crate) fn failure(&self, id: u32) -> Option<String> {
        self.failures.lock().get(&id).cloned()
    }

    /// The rules of Prometheus that tell the same.
    pub(crate) fn rules(&self) -> String {
        rules::text(&self.settings())
    }

    /// Takes new settings. Secrets that they leave out stay.
    ///
    /// # Errors
    /// What is wrong with them.
    pub(crate) fn change(&self, mut new: Settings) -> Result<(), Error> {
        let mut stored = self.stored.lock();
        new.complete(&stored.settings).map_err(Error::bad_request)?;
        self.failures.lock().clear();
        stored.take_settings(new);
        Ok(())
    }

    /// One part, for the other nodes.
    pub(crate) fn part(&self, part: Part) -> Vec<u8> {
        let stored = self.stored.lock();
        let value = match part {
            Part::Settings => json!({"version": VERSION, "settings": stored.settings}),
            Part::Told => json!({"version": VERSION, "told": stored.told}),
        };
        value.to_string().into_bytes()
    }

    /// Takes what other nodes have written. Returns whether they lack something that this one has:
    /// receivers of the time when each node had its own.
    pub(crate) fn learn(&self, news: Vec<(Part, Bytes)>) -> bool {
        let mut stored = self.stored.lock();
        let is_first = !std::mem::replace(&mut stored.is_shared, true);
        let own = if is_first { stored.settings.receivers.clone() } else { Vec::new() };
        for (part, value) in news {
            match serde_json::from_slice::<Stored>(&value) {
                Ok(new) if new.version == VERSION => match part {
                    Part::Settings => stored.take_settings(new.settings),
                    Part::Told => stored.told = new.told,
                },
                Ok(_) => tracing::warn!("ignoring alerts stored by a newer version"),
                Err(error) => tracing::warn!("cannot read the stored alerts: {error}"),
            }
        }
        let mut all = stored.settings.clone();
        for receiver in &own {
            let is_same = |known: &Receiver| {
                (known.channel, &known.url, &known.key)
                    == (receiver.channel, &receiver.url, &receiver.key)
            };
            if !all.receivers.iter().any(is_same) {
                all.receivers.push(Receiver { id: 0, ..receiver.clone() });
            }
        }
        if all.receivers.len() > stored.settings.receivers.len() {
            match all.complete(&stored.settings) {
                Ok(()) => stored.take_settings(all),
                Err(error) => tracing::warn!("ignoring this node's alert receivers: {error}"),
            }
        }
        !own.is_empty()
    }

    /// Sends a message that shows whether a receiver is reached.
    ///
    /// # Errors
    /// Why it is not.
    pub(crate) async fn test(&self, console: &Console, mut to: Receiver) -> Result<(), Error> {
        to.complete(&self.settings().receivers);
        to.check().map_err(Error::bad_request)?;
        let now_ms = console.cluster().env().clock().wall_ms();
        let news = News { now_ms, new: vec![Problem::test()], solved: Vec::new() };
        let mut told = Vec::new();
        news.add_to(&mut told);
        let over = News { now_ms, new: Vec::new(), solved: told };
        let cluster = cluster_id(console).await;
        let mut messages = message::bodies(&to, &cluster, &news);
        // An alert that stays open would wake somebody up.
        if to.channel == settings::Channel::PagerDuty {
            messages.extend(message::bodies(&to, &cluster, &over));
        }
        send(console, &to, messages).await.map_err(|error| Error::new(502, error))
    }

    /// Looks whether anything has changed since the last time, and tells those who want to know.
    /// Returns whether somebody was told.
    pub(crate) async fn look(
        &self,
        console: &Console,
        looked: Result<Arc<ClusterSnapshot>, Error>,
    ) -> bool {
        let settings = self.settings();
        let now_ms = console.cluster().env().clock().wall_ms();
        let found = find(console, &settings, looked.as_deref()).await;
        let lasting = self.lasting(&found.problems, now_ms);
        if settings.is_quiet(now_ms) {
            return false;
        }
        let cluster = match &looked {
            Ok(snapshot) => snapshot.cluster_id.to_string(),
            Err(_) => cluster_id(console).await,
        };
        let mut has_told = false;
        for receiver in &settings.receivers {
            let told = self.stored.lock().told.get(&receiver.id).cloned().unwrap_or_default();
            let news = News::new(now_ms, &found, &lasting, &told);
            if news.is_empty() {
                continue;
            }
            match send(console, receiver, message::bodies(receiver, &cluster, &news)).await {
                Ok(()) => {
                    has_told = true;
                    self.failures.lock().remove(&receiver.id);
                    news.add_to(self.stored.lock().told.entry(receiver.id).or_default());
                }
                // The next look tries again.
                Err(error) => {
                    tracing::warn!("failed to send an alert: {error}");
                    self.failures.lock().insert(receiver.id, error);
                }
            }
        }
        has_told
    }

    /// The problems that do not seem to pass by themselves.
    fn lasting(&self, problems: &[Problem], now_ms: i64) -> Vec<Problem> {
        let mut seen = self.seen.lock();
        seen.retain(|name, _| problems.iter().any(|problem| problem.name() == *name));
        let has_lasted = |problem: &&Problem| {
            let since = *seen.entry(problem.name()).or_insert(now_ms);
            now_ms - since >= patience_ms(problem.kind)
        };
        problems.iter().filter(has_lasted).cloned().collect()
    }
}

/// The cluster's id as it was known last.
async fn cluster_id(console: &Console) -> String {
    let known = console.survey().known();
    known.map_or(String::new(), |snapshot| snapshot.cluster_id.to_string())
}

/// Sends messages to the address that an operator gave. Redirections are not followed, and nothing
/// of the answer but its status is told.
async fn send(console: &Console, to: &Receiver, messages: Vec<Value>) -> Result<(), String> {
    let address = Target::parse(&to.url).ok_or("the URL is not valid")?;
    let tls = address.is_tls.then(|| tls::Connector::new(tls::Settings::new(|_| None)));
    for message in messages {
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        let question = ClientRequest {
            method: Method::POST,
            target: address.path.clone(),
            headers,
            body: message.to_string().into(),
        };
        let env = console.cluster().env().clone();
        let mut client =
            Client::new(env, &address.host, address.port, tls.clone(), REQUEST_TIMEOUT);
        let reply = client.send(&question).await.map_err(|error| error.to_string())?;
        if !(200..300).contains(&reply.status) {
            return Err(format!("{} responded with status {}", address.host, reply.status));
        }
    }
    Ok(())
}

/// The settings without their secrets.
pub(crate) fn shown(settings: &Settings) -> Value {
    let receivers = settings.receivers.iter();
    let receivers = receivers.map(
        |receiver| json!({"id": receiver.id, "channel": receiver.channel, "to": receiver.shown()}),
    );
    let mut shown = json!(settings);
    shown["receivers"] = receivers.collect();
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(problems: &[Problem]) -> Vec<String> {
        problems.iter().map(Problem::name).collect()
    }

    fn found(problems: &[Problem], unknown: &[Kind]) -> Found {
        Found { problems: problems.to_vec(), unknown: unknown.to_vec() }
    }

    /// The news when every problem has lasted.
    fn news(now_ms: i64, problems: &[Problem], unknown: &[Kind], told: &[Known]) -> News {
        News::new(now_ms, &found(problems, unknown), problems, told)
    }

    #[test]
    fn a_problem_is_told_once_and_solved_once() {
        let late = |group| Problem::late(group, 5, 60);
        let failed = Problem::failed_tasks(&crate::connectors::Connector {
            name: "pg".to_owned(),
            state: "FAILED".to_owned(),
            ..Default::default()
        })
        .unwrap();
        let mut told = Vec::new();
        let first = news(1, &[late("a"), failed.clone()], &[], &told);
        assert_eq!(names(&first.new), ["lag/a", "connector/pg"]);
        first.add_to(&mut told);
        assert!(news(2, &[failed, late("a")], &[], &told).is_empty());
        let next = news(3, &[late("b")], &[Kind::Connector], &told);
        assert_eq!(names(&next.new), ["lag/b"]);
        // Nobody knows how the connector does.
        assert_eq!(next.solved.iter().map(|known| &*known.name).collect::<Vec<_>>(), ["lag/a"]);
        next.add_to(&mut told);
        assert_eq!(news(4, &[], &[], &told).solved.len(), 2);
    }

    #[test]
    fn a_restart_wakes_nobody() {
        let alerts = Alerts::default();
        let down = Problem::unreachable("refused");
        let lasting = |now_ms, problems: &[Problem]| alerts.lasting(problems, now_ms).len();
        assert_eq!(lasting(0, std::slice::from_ref(&down)), 0);
        assert_eq!(lasting(30_000, &[]), 0);
        assert_eq!(lasting(60_000, std::slice::from_ref(&down)), 0);
        assert_eq!(lasting(120_000, &[down, Problem::late("a", 5, 60)]), 2);
    }

    #[test]
    fn a_problem_that_is_still_there_after_a_restart_is_not_solved() {
        let down = Problem::unreachable("refused");
        let mut told = Vec::new();
        news(1, std::slice::from_ref(&down), &[], &told).add_to(&mut told);
        let problems = [down];
        let lasting = Alerts::default().lasting(&problems, 2);
        assert!(News::new(2, &found(&problems, &[]), &lasting, &told).is_empty());
    }
}
