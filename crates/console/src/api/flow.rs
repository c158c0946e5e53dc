//! The flow of records as a picture: into topics, and on to groups.

mod fold;

use std::collections::{BTreeMap, BTreeSet};

use fold::Fold;
use serde::Serialize;
use web::Response;
use web::url::encode;

use super::other::failed_tasks;
use crate::call::{Call, json as answer};
use crate::error::Error;
use crate::survey::{ClusterSnapshot, Group};
use crate::writers::ProducerReport;

/// Nodes of one column; what is smaller is folded together by the beginning of its name.
const NODES_MAX: usize = 24;
/// How Kafka Connect names the groups of connectors that read.
const SINK: &str = "connect-";
/// The one writer that is shown where brokers do not tell who writes, like those of Apache Kafka.
const UNKNOWN: &str = "unknown";
/// How Kafka Connect names the producers of connectors; the task's number follows.
const SOURCE: &str = "connector-producer-";
/// What stands before the names of connectors that write.
const CONNECTOR: &str = "connector ";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Column {
    Writer,
    Topic,
    Reader,
}

/// How something does; the worst of several counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum State {
    #[default]
    Idle,
    Good,
    Warn,
    Bad,
}

#[derive(Debug, Serialize)]
struct Node {
    column: Column,
    name: String,
    /// How many things it stands for.
    count: usize,
    /// Records per second.
    rate: f64,
    /// Records that readers are behind.
    lag: i64,
    state: State,
    link: String,
}

#[derive(Debug, Serialize)]
struct Edge {
    /// Places in the list of nodes.
    from: usize,
    to: usize,
    rate: f64,
    lag: i64,
    state: State,
}

#[derive(Serialize)]
struct Flow {
    time_ms: i64,
    nodes: Vec<Node>,
    edges: Vec<Edge>,
}

/// A connection between two things, before anything is folded.
struct Link<'a> {
    from: (Column, &'a str),
    to: (Column, &'a str),
    rate: f64,
    lag: i64,
    state: State,
}

impl<'a> Link<'a> {
    fn topic(&self) -> &'a str {
        if self.from.0 == Column::Topic { self.from.1 } else { self.to.1 }
    }
}

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let view = call.console.survey().latest().await?;
    let brokers: Vec<i32> = view.picture.brokers.iter().map(|broker| broker.id).collect();
    let told = call.console.writers().latest(call.cluster(), &brokers).await;
    let writers = writers(&view.picture, &told);
    let failed = failed_tasks(&call.console).await.unwrap_or_default();
    let failed: BTreeSet<String> = failed.into_iter().map(|(name, _)| name).collect();
    // One that reads is drawn as its group; one that wrote is silent now.
    let is_source = |name: &&String| view.picture.group(&format!("{SINK}{name}")).is_none();
    let broken = failed.iter().filter(is_source).map(|name| format!("{CONNECTOR}{name}"));
    let state = Connected { writers, broken: broken.collect(), failed: &failed };
    let search = call.query.get("search").unwrap_or_default().to_lowercase();
    answer(&draw(&view.picture, &state, &search))
}

/// What is connected with a cluster, besides its groups.
struct Connected<'a> {
    /// Who writes to which topic, with records per second.
    writers: Vec<(String, String, f64)>,
    /// Connectors that wrote until they failed.
    broken: Vec<String>,
    /// All connectors that have failed.
    failed: &'a BTreeSet<String>,
}

/// Who writes to which topic. Tasks of a connector are one.
fn writers(picture: &ClusterSnapshot, told: &ProducerReport) -> Vec<(String, String, f64)> {
    let is_shown = |name: &str| picture.topic(name).is_some_and(|topic| !topic.is_internal);
    match told {
        ProducerReport::Nothing => {
            let busy = picture.topics.iter().filter_map(|topic| {
                let rate = topic.rate.filter(|rate| *rate > 0.0 && !topic.is_internal)?;
                Some((UNKNOWN.to_owned(), topic.name.to_string(), rate))
            });
            busy.collect()
        }
        ProducerReport::Soon => Vec::new(),
        ProducerReport::Writers(writers) => {
            let mut rates: BTreeMap<(String, &str), f64> = BTreeMap::new();
            for writer in writers.iter().filter(|writer| is_shown(&writer.topic)) {
                let task =
                    writer.client.strip_prefix(SOURCE).and_then(|task| task.rsplit_once('-'));
                let name = task.map_or_else(
                    || writer.client.clone(),
                    |(connector, _)| format!("{CONNECTOR}{connector}"),
                );
                *rates.entry((name, writer.topic.as_str())).or_default() += writer.rate;
            }
            let each =
                rates.into_iter().map(|((name, topic), rate)| (name, topic.to_owned(), rate));
            each.collect()
        }
    }
}

fn state_of(group: &Group, lag: i64) -> State {
    match lag {
        0 => State::Good,
        _ if !group.has_members() => State::Warn,
        _ if group.growth.is_some_and(|growth| growth > 0.5) => State::Warn,
        _ => State::Good,
    }
}

fn links<'a>(picture: &'a ClusterSnapshot, writers: &'a [(String, String, f64)]) -> Vec<Link<'a>> {
    let mut links = Vec::new();
    for (writer, topic, rate) in writers {
        let (from, to) = ((Column::Writer, writer.as_str()), (Column::Topic, topic.as_str()));
        links.push(Link { from, to, rate: *rate, lag: 0, state: State::Good });
    }
    for group in picture.groups.iter().flatten() {
        for (topic, progress) in &group.topics {
            if picture.topic(topic).is_none_or(|topic| topic.is_internal) {
                continue;
            }
            links.push(Link {
                from: (Column::Topic, topic),
                to: (Column::Reader, &group.id),
                rate: progress.rate.unwrap_or_default(),
                lag: progress.lag,
                state: state_of(group, progress.lag),
            });
        }
    }
    links
}

fn draw(picture: &ClusterSnapshot, state: &Connected<'_>, search: &str) -> Flow {
    let mut links = links(picture, &state.writers);
    let mut lone: Vec<(Column, &str)> = Vec::new();
    let fits = |name: &str| name.to_lowercase().contains(search);
    if search.is_empty() {
        let linked: BTreeSet<(Column, &str)> =
            links.iter().flat_map(|link| [link.from, link.to]).collect();
        let own = picture.topics.iter().filter(|topic| !topic.is_internal);
        lone.extend(own.map(|topic| (Column::Topic, topic.name.as_str())));
        lone.extend(state.broken.iter().map(|name| (Column::Writer, name.as_str())));
        lone.retain(|node| !linked.contains(node));
    } else {
        // A topic that fits brings its writers and readers along, and they bring their topics.
        let topics: BTreeSet<&str> = links
            .iter()
            .filter(|link| fits(link.from.1) || fits(link.to.1))
            .map(Link::topic)
            .collect();
        links.retain(|link| topics.contains(link.topic()));
    }
    let mut folds = BTreeMap::new();
    for column in [Column::Writer, Column::Topic, Column::Reader] {
        let ends = links.iter().flat_map(|link| {
            let weight = link.rate + link.lag as f64 / 1_000.0;
            [(link.from, weight), (link.to, weight)]
        });
        let mut weights: BTreeMap<&str, f64> = BTreeMap::new();
        for ((_, name), weight) in ends.filter(|((of, _), _)| *of == column) {
            *weights.entry(name).or_default() += weight;
        }
        let lone = lone.iter().filter(|(of, _)| *of == column);
        weights.extend(lone.map(|(_, name)| (*name, 0.0)));
        folds.insert(column, Fold::new(&weights, NODES_MAX));
    }
    let mut nodes =
        Nodes { list: Vec::new(), places: BTreeMap::new(), folds, failed: state.failed };
    for node in lone {
        nodes.place(node);
    }
    let mut edges: BTreeMap<(usize, usize), Edge> = BTreeMap::new();
    for link in &links {
        let (from, to) = (nodes.place(link.from), nodes.place(link.to));
        let new = || Edge { from, to, rate: 0.0, lag: 0, state: State::Idle };
        let edge = edges.entry((from, to)).or_insert_with(new);
        edge.rate += link.rate;
        edge.lag += link.lag;
        edge.state = edge.state.max(link.state);
        for at in [from, to] {
            nodes.add(at, link);
        }
    }
    for node in nodes.list.iter_mut().filter(|node| node.column == Column::Topic) {
        let bad = |name: &str| picture.topic(name).is_some_and(|topic| topic.without_leader() > 0);
        if node.count == 1 && bad(&node.name) {
            node.state = State::Bad;
        }
    }
    Flow { time_ms: picture.time_ms, nodes: nodes.list, edges: edges.into_values().collect() }
}

/// Nodes that are made when something first belongs to them.
struct Nodes<'a> {
    list: Vec<Node>,
    places: BTreeMap<(Column, String), usize>,
    folds: BTreeMap<Column, Fold<'a>>,
    failed: &'a BTreeSet<String>,
}

impl<'a> Nodes<'a> {
    fn place(&mut self, (column, name): (Column, &'a str)) -> usize {
        let (shown, count) = match self.folds.get(&column) {
            Some(fold) => fold.node_of(name),
            None => (name.to_owned(), 1),
        };
        if let Some(at) = self.places.get(&(column, shown.clone())) {
            return *at;
        }
        let connector = match column {
            Column::Writer => name.strip_prefix(CONNECTOR),
            Column::Topic => None,
            Column::Reader => name.strip_prefix(SINK),
        };
        let is_failed = connector.is_some_and(|connector| self.failed.contains(connector));
        let text = encode(name);
        let link = match column {
            _ if shown.ends_with('*') => format!("/flow?q={}", encode(shown.trim_end_matches('*'))),
            Column::Topic if count > 1 => "/topics".to_owned(),
            Column::Reader if count > 1 => "/groups".to_owned(),
            Column::Topic => format!("/topics/{text}"),
            Column::Reader => format!("/groups/{text}"),
            Column::Writer => match connector {
                Some(connector) if count == 1 => format!("/connectors/{}", encode(connector)),
                _ => String::new(),
            },
        };
        let state = if is_failed { State::Bad } else { State::Idle };
        self.places.insert((column, shown.clone()), self.list.len());
        self.list.push(Node { column, name: shown, count, rate: 0.0, lag: 0, state, link });
        self.list.len() - 1
    }

    fn add(&mut self, at: usize, link: &Link<'_>) {
        let Some(node) = self.list.get_mut(at) else { return };
        // A topic passes on what comes in; counting both ways would double it.
        let is_counted = node.column != Column::Topic || link.to.0 == Column::Topic;
        if is_counted {
            node.rate += link.rate;
        }
        node.lag += link.lag;
        node.state = node.state.max(link.state);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::survey::Topic;
    use crate::writers::Writer;

    fn flow(told: &ProducerReport, failed: &[&str]) -> Vec<(String, usize, f64, State)> {
        let topics = ["clicks", "orders"].map(|name| Topic::with_records(name, 5));
        let picture = ClusterSnapshot::of_topics(0, topics.to_vec());
        let failed = failed.iter().map(|name| (*name).to_owned()).collect();
        let broken = vec!["connector lost".to_owned()];
        let state = Connected { writers: writers(&picture, told), broken, failed: &failed };
        let nodes = draw(&picture, &state, "").nodes.into_iter();
        let writers = nodes.filter(|node| node.column == Column::Writer);
        writers.map(|node| (node.name, node.count, node.rate, node.state)).collect()
    }

    fn writer(client: String, topic: &str, rate: f64) -> Writer {
        Writer { client, topic: topic.to_owned(), rate }
    }

    #[test]
    fn writers_have_names() {
        let told = vec![
            writer("shop".to_owned(), "orders", 3.0),
            writer("shop".to_owned(), "clicks", 2.0),
            writer("connector-producer-pg-one-0".to_owned(), "orders", 1.0),
            writer("connector-producer-pg-one-1".to_owned(), "orders", 1.0),
        ];
        let mut nodes = flow(&ProducerReport::Writers(Arc::new(told)), &["lost", "pg-one"]);
        nodes.sort_by(|a, b| a.0.cmp(&b.0));
        let of = |name: &str, rate, state| (name.to_owned(), 1, rate, state);
        let expected = [
            of("connector lost", 0.0, State::Bad),
            of("connector pg-one", 2.0, State::Bad),
            of("shop", 5.0, State::Good),
        ];
        assert_eq!(nodes, expected);
    }

    #[test]
    fn a_thousand_writers_are_folded() {
        let told = (0..1_000).map(|at| writer(format!("web-{at}"), "orders", f64::from(at)));
        let nodes = flow(&ProducerReport::Writers(Arc::new(told.collect())), &[]);
        assert!(nodes.len() <= NODES_MAX);
        assert_eq!(nodes.iter().map(|(_, count, ..)| count).sum::<usize>(), 1_001);
        assert!(nodes.iter().any(|(name, count, ..)| name == "web-*" && *count > 900));
    }
}
