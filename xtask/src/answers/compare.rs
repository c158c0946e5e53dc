//! Answers as text that is the same for both brokers, and where it differs.

use std::collections::BTreeMap;
use std::time::Duration;

use super::codec::decode;
use super::side::{Answer, Side};
use super::value::{Names, Value};
use crate::codegen::model::Api;

/// Answers that come closer to each other than this came at the same time.
const SAME_TIME: Duration = Duration::from_millis(250);
/// Milliseconds since 1970 that are a time of today, and no number that somebody chose.
const TODAY: std::ops::Range<i64> = 1_600_000_000_000..4_000_000_000_000;
/// Named numbers above this one are ports.
const PORTS: i64 = 10_000;
/// Longer texts are cut where they are shown.
const SHOWN: usize = 160;

/// Ends of the names of fields that say what something is about.
const NAMING: [&str; 9] =
    ["Name", "Id", "Index", "Key", "Topic", "Partition", "Type", "Path", "LogDir"];

/// Where two answers differ: the field, what Apache Kafka says and what Ottla says.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Difference {
    pub(super) path: String,
    pub(super) apache: String,
    pub(super) ottla: String,
}

/// An answer and how long it took.
pub(super) type Reply = (Answer, Duration);

/// What makes the text of one broker's answers like that of the other's.
pub(super) struct View<'a> {
    pub(super) api: &'a Api,
    pub(super) version: i16,
    pub(super) masks: &'a [(String, String)],
}

impl View<'_> {
    /// Where the answers differ. What follows from another difference is left out: what is in a
    /// list's element that only one broker has, and what stands beside an error code.
    pub(super) fn differences(&self, replies: [&Reply; 2], sides: [&Side; 2]) -> Vec<Difference> {
        let [apache, ottla] = [0, 1].map(|at| self.leaves(&replies[at].0, sides[at]));
        let mut paths: Vec<&String> = apache.keys().chain(ottla.keys()).collect();
        paths.sort();
        paths.dedup();
        paths.retain(|path| apache.get(*path) != ottla.get(*path));
        let causes: Vec<&String> = paths.iter().copied().filter(|path| is_cause(path)).collect();
        paths.retain(|path| !causes.iter().any(|cause| follows(path, cause)));
        let shown = |leaf: Option<&String>| {
            let text = leaf.map_or("-", String::as_str);
            text.chars().take(SHOWN).collect::<String>()
        };
        let difference = |path: &String| Difference {
            path: path.clone(),
            apache: shown(apache.get(path)),
            ottla: shown(ottla.get(path)),
        };
        let mut found: Vec<Difference> = paths.into_iter().map(difference).collect();
        let [apache, ottla] = replies.map(|reply| reply.1);
        if found.is_empty() && apache.abs_diff(ottla) > SAME_TIME {
            let [apache, ottla] = [apache, ottla]
                .map(|time| if time > SAME_TIME { "waits" } else { "at once" }.to_owned());
            found.push(Difference { path: "(time)".to_owned(), apache, ottla });
        }
        found
    }

    /// Every field of the answer that has no fields of its own.
    fn leaves(&self, answer: &Answer, side: &Side) -> BTreeMap<String, String> {
        let mut leaves = BTreeMap::new();
        let whole = match answer {
            Answer::Closed => "closes the connection".to_owned(),
            Answer::Silence => "no answer".to_owned(),
            Answer::Bytes(bytes) => match decode(&self.api.response, self.version, bytes) {
                Ok(value) => {
                    self.collect("", &value, side, &mut leaves);
                    "an answer".to_owned()
                }
                Err(error) => format!("{error}: {}", hex(bytes)),
            },
        };
        if leaves.is_empty() || !matches!(answer, Answer::Bytes(_)) {
            leaves.insert("(answer)".to_owned(), whole);
        }
        leaves
    }

    fn collect(&self, path: &str, value: &Value, side: &Side, out: &mut BTreeMap<String, String>) {
        match value {
            Value::Struct(fields) => {
                let dot = if path.is_empty() { "" } else { "." };
                for (name, value) in fields {
                    self.collect(&format!("{path}{dot}{name}"), value, side, out);
                }
            }
            Value::List(list) => {
                out.insert(path.to_owned(), "a list".to_owned());
                // Order is that of each broker's tables, so elements are known by what they name.
                let mut elements: Vec<(String, BTreeMap<String, String>)> = Vec::new();
                for value in list {
                    let mut leaves = BTreeMap::new();
                    self.collect("", value, side, &mut leaves);
                    elements.push((self.identity(value, side), leaves));
                }
                elements.sort();
                let mut seen: BTreeMap<String, usize> = BTreeMap::new();
                for (identity, leaves) in elements {
                    let times = seen.entry(identity.clone()).or_default();
                    *times += 1;
                    let again = if *times > 1 { format!(" #{times}") } else { String::new() };
                    let path = format!("{path}[{identity}{again}]");
                    for (below, text) in leaves {
                        let dot = if below.is_empty() { "" } else { "." };
                        out.insert(format!("{path}{dot}{below}"), text);
                    }
                    out.insert(path, "is there".to_owned());
                }
            }
            leaf => {
                out.insert(path.to_owned(), self.leaf(path, leaf, side));
            }
        }
    }

    /// What an element of a list is about: the first of its fields that names something, and the
    /// next one too if that is only a type.
    fn identity(&self, element: &Value, side: &Side) -> String {
        let Value::Struct(fields) = element else { return self.leaf("", element, side) };
        let mut words = Vec::new();
        for (name, value) in fields {
            let is_name = NAMING.iter().any(|end| name.ends_with(end));
            if !is_name || matches!(value, Value::Null | Value::List(_) | Value::Struct(_)) {
                continue;
            }
            words.push(self.leaf(name, value, side));
            if !name.ends_with("Type") {
                break;
            }
        }
        words.join(" ")
    }

    fn leaf(&self, path: &str, value: &Value, side: &Side) -> String {
        let name = path.rsplit('.').next().unwrap_or(path);
        let is_masked = |(api, field): &(String, String)| {
            (api == "*" || *api == self.api.name) && field == name
        };
        let known = || side.names.iter().find(|(_, known)| *known == value).map(|(name, _)| name);
        match value {
            // -1 stands for none.
            Value::Int(number) if *number != -1 && self.masks.iter().any(is_masked) => {
                "n".to_owned()
            }
            Value::Int(number) if TODAY.contains(number) => "time".to_owned(),
            Value::Int(port) if name == "Port" && *port == i64::from(side.address.port()) => {
                "port".to_owned()
            }
            Value::Int(number) if *number > PORTS && known().is_some() => "port".to_owned(),
            Value::Int(number) => number.to_string(),
            Value::Text(text) => {
                let port = format!(":{}", side.address.port());
                format!("{:?}", without_ids(&text.replace(&port, ":port"), &side.names))
            }
            Value::Uuid([0, .., 0]) if *value == Value::Uuid([0; 16]) => "zero".to_owned(),
            Value::Uuid(_) => known().cloned().unwrap_or_else(|| "id".to_owned()),
            Value::Bytes(bytes) => hex(bytes),
            Value::Bool(flag) => flag.to_string(),
            Value::Float(float) => float.to_string(),
            Value::Null => "null".to_owned(),
            Value::List(_) | Value::Struct(_) => String::new(),
        }
    }
}

/// Whether other differences follow from one here.
fn is_cause(path: &str) -> bool {
    path.ends_with(']') || path.ends_with("ErrorCode") || path == "(answer)"
}

/// Whether a difference only follows from another one.
fn follows(path: &str, cause: &str) -> bool {
    if let Some(beside) = cause.strip_suffix("ErrorCode") {
        return path != cause && path.starts_with(beside) && !path.ends_with("ErrorMessage");
    }
    path != cause && (cause == "(answer)" || path.starts_with(cause))
}

fn hex(bytes: &[u8]) -> String {
    let shown: String = bytes.iter().take(SHOWN).map(|byte| format!("{byte:02x}")).collect();
    format!("{} bytes {shown}", bytes.len())
}

/// A text with the broker's own ids replaced by their names, or by `ID`.
fn without_ids(text: &str, names: &Names) -> String {
    let mut text = text.to_owned();
    for (name, value) in names {
        match value {
            Value::Uuid(id) => {
                let half =
                    |half: &[u8]| half.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
                let id = wire::Uuid::from_halves(half(&id[..8]), half(&id[8..]));
                text = text.replace(&id.to_string(), name);
            }
            Value::Text(id) if id.len() > 16 => text = text.replace(id, name),
            Value::Int(port) if *port > PORTS => text = text.replace(&port.to_string(), name),
            _ => {}
        }
    }
    let is_part = |letter: char| letter.is_ascii_alphanumeric() || letter == '-' || letter == '_';
    let mut out = String::new();
    let mut rest = text.as_str();
    while !rest.is_empty() {
        let length = rest.find(|letter| !is_part(letter)).unwrap_or(rest.len());
        let (word, after) = rest.split_at(length);
        out.push_str(&masked(word));
        let next = after.chars().next();
        out.extend(next);
        rest = &after[next.map_or(0, char::len_utf8)..];
    }
    out
}

/// `ID` in place of an id at the end of the word: 36 letters with hyphens in their places, or a
/// word of 22 letters with digits and capitals.
fn masked(word: &str) -> String {
    let is_long = |tail: &str| {
        let hyphens = [8, 13, 18, 23];
        tail.char_indices().all(|(at, letter)| {
            if hyphens.contains(&at) { letter == '-' } else { letter.is_ascii_hexdigit() }
        })
    };
    if let Some((head, _)) = word
        .len()
        .checked_sub(36)
        .and_then(|at| word.split_at_checked(at))
        .filter(|(_, tail)| is_long(tail))
    {
        return format!("{head}ID");
    }
    let capitals = word.chars().filter(char::is_ascii_uppercase).count();
    let has_digit = word.contains(|letter: char| letter.is_ascii_digit());
    let is_short = word.len() == 22 && (capitals >= 5 || (capitals > 0 && has_digit));
    if is_short { "ID".to_owned() } else { word.to_owned() }
}
