//! Tells people what is wrong without their looking: once when it begins, and once when it is
//! solved.
//!
//! `settings` says what matters and who is told, `watch` when the list of problems is read, and
//! `message` has the formats of the receivers. `shared` is how the nodes of a cluster agree.

mod message;
mod settings;
mod shared;
mod watch;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use health::{Kind, Problem, ProblemList, Resource};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use web::client::{Client, ClientRequest, Target};
use web::header::{self, HeaderValue};
use web::{HeaderMap, Method};

use crate::console::Console;
use crate::error::Error;
pub(crate) use settings::{Receiver, Settings};
pub(crate) use shared::{Part, Shared};
pub(crate) use watch::watch;

/// How long a receiver may take to answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const VERSION: u32 = 1;
/// Older releases reject the stored alerts if [`Known::kind`] is not one of these.
const STORED_KINDS: [&str; 10] = [
    "broker",
    "leader",
    "replica",
    "disk",
    "connector",
    "lag",
    "storage",
    "mirror",
    "push",
    "table",
];

/// Settings, and what was told of whom.
#[derive(Default)]
pub(crate) struct Alerts {
    stored: Mutex<Stored>,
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
    kind: String,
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
    fn area(&self) -> &str {
        self.name.split_once('/').map_or("", |(area, _)| area)
    }

    fn subject(&self) -> &str {
        self.name.split_once('/').map_or("", |(_, subject)| subject)
    }
}

impl News {
    /// Compares the list with what was sent. What is unknown stays as it was.
    fn new(now_ms: i64, list: &ProblemList, settings: &Settings, told: &[Known]) -> Self {
        let is_new = |problem: &&Problem| {
            let id = problem.id();
            settings.wants(problem.kind) && !told.iter().any(|known| known.name == id)
        };
        let is_solved = |known: &&Known| {
            list.is_resolved(&known.name)
                || list.get(&known.name).is_some_and(|it| !settings.wants(it.kind))
        };
        Self {
            now_ms,
            new: list.raised().filter(is_new).cloned().collect(),
            solved: told.iter().filter(is_solved).cloned().collect(),
        }
    }

    fn is_empty(&self) -> bool {
        self.new.is_empty() && self.solved.is_empty()
    }

    /// What a receiver knows after it was told.
    fn add_to(&self, told: &mut Vec<Known>) {
        told.retain(|known| !self.solved.contains(known));
        told.extend(self.new.iter().map(|problem| {
            Known {
                name: problem.id(),
                kind: STORED_KINDS
                    .into_iter()
                    .find(|it| *it == problem.area)
                    .unwrap_or("broker")
                    .to_owned(),
                title: problem.title.clone(),
                since_ms: self.now_ms,
            }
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
        let settings = self.settings();
        health::prometheus::exported_rules(&|kind| settings.wants(kind))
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
        let news = News { now_ms, new: vec![test_problem(now_ms)], solved: Vec::new() };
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

    /// Sends each receiver what has changed. Returns whether anything was sent.
    pub(crate) async fn notify(&self, console: &Console, list: &ProblemList) -> bool {
        let settings = self.settings();
        let now_ms = console.cluster().env().clock().wall_ms();
        if settings.is_quiet(now_ms) {
            return false;
        }
        let cluster = &list.cluster_id;
        let mut has_told = false;
        for receiver in &settings.receivers {
            let told = self.stored.lock().told.get(&receiver.id).cloned().unwrap_or_default();
            let news = News::new(now_ms, list, &settings, &told);
            if news.is_empty() {
                continue;
            }
            match send(console, receiver, message::bodies(receiver, cluster, &news)).await {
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
}

/// What a receiver gets to show that it is reached.
fn test_problem(now_ms: i64) -> Problem {
    Problem {
        area: "broker".to_owned(),
        title: "This is a test".to_owned(),
        advice: "A test alert was sent from the console. No action is needed.".to_owned(),
        link: "/alerts".to_owned(),
        ..Problem::new(Kind::Other, "test", Resource::Cluster, now_ms)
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

    fn problem(kind: Kind, subject: &str) -> Problem {
        Problem {
            state: health::State::Firing,
            ..Problem::new(kind, subject, Resource::Cluster, 0)
        }
    }

    fn names(problems: &[Problem]) -> Vec<String> {
        problems.iter().map(Problem::id).collect()
    }

    fn news(problems: &[Problem], unknown: Option<&str>, told: &[Known]) -> News {
        let mut list = ProblemList { problems: problems.to_vec(), ..ProblemList::default() };
        list.unknown_prefixes.extend(unknown.map(str::to_owned));
        News::new(1, &list, &Settings::default(), told)
    }

    #[test]
    fn a_problem_is_told_once_and_solved_once() {
        let late = |group| problem(Kind::GroupLate, group);
        let failed = problem(Kind::ConnectorFailed, "pg");
        let mut told = Vec::new();
        let first = news(&[late("a"), failed.clone()], None, &told);
        assert_eq!(names(&first.new), ["lag/a", "connector/pg"]);
        first.add_to(&mut told);
        assert!(news(&[failed, late("a")], None, &told).is_empty());
        let next = news(&[late("b")], Some("connector/"), &told);
        assert_eq!(names(&next.new), ["lag/b"]);
        // Nobody knows how the connector does.
        assert_eq!(next.solved.iter().map(|known| &*known.name).collect::<Vec<_>>(), ["lag/a"]);
        next.add_to(&mut told);
        assert_eq!(news(&[], None, &told).solved.len(), 2);
    }

    #[test]
    fn a_pending_problem_is_neither_sent_nor_solved() {
        let (pending, mut told) =
            ([Problem::new(Kind::BrokerDown, "1", Resource::Cluster, 0)], Vec::new());
        assert!(news(&pending, None, &told).is_empty());
        news(&[problem(Kind::BrokerDown, "1")], None, &told).add_to(&mut told);
        assert!(news(&pending, None, &told).is_empty(), "as after a restart of the console");
    }

    #[test]
    fn older_releases_can_read_what_was_sent() {
        let mut told = Vec::new();
        news(&[problem(Kind::QueryFailed, "v")], None, &told).add_to(&mut told);
        assert_eq!((told[0].kind.as_str(), told[0].area()), ("broker", "query"));
    }
}
