//! Reads YAML into a tree whose scalars keep their text.

use std::collections::BTreeMap;
use std::rc::Rc;

use granit_parser::{Event, Parser, ScalarStyle};

use crate::Error;

const DEPTH_MAX: usize = 32;

/// An alias shares its anchor's node, so aliases cannot multiply the size.
#[derive(Clone)]
pub(crate) enum Node {
    Null,
    Text(Rc<str>),
    List(Rc<[Node]>),
    Map(Rc<BTreeMap<String, Node>>),
}

pub(crate) fn parse(text: &str) -> Result<Node, Error> {
    // Each unfinished collection has its anchor, and the position of its first item in `items`.
    let (mut open, mut items) = (Vec::<(usize, usize)>::new(), Vec::<Node>::new());
    let mut anchors = BTreeMap::<usize, Node>::new();
    for event in Parser::new_from_str(text) {
        let (event, _) = event.map_err(|error| Error::Syntax(error.to_string()))?;
        let (anchor, node) = match event {
            Event::Scalar { value: text, style, anchor_id, .. } => {
                let is_null = matches!(style, ScalarStyle::Plain { .. })
                    && matches!(&*text, "" | "~" | "null");
                (anchor_id, if is_null { Node::Null } else { Node::Text(Rc::from(&*text)) })
            }
            Event::Alias { anchor_id, .. } => {
                let node = anchors.get(&anchor_id).cloned();
                (0, node.ok_or_else(|| Error::Syntax("an alias contains itself".to_owned()))?)
            }
            Event::SequenceStart { anchor_id, .. } | Event::MappingStart { anchor_id, .. } => {
                if open.len() == DEPTH_MAX {
                    return Err(Error::Syntax("it is nested too deeply".to_owned()));
                }
                open.push((anchor_id, items.len()));
                continue;
            }
            Event::SequenceEnd { .. } => {
                let (anchor, start) = open.pop().unwrap_or_default();
                (anchor, Node::List(items.split_off(start).into()))
            }
            Event::MappingEnd { .. } => {
                let (anchor, start) = open.pop().unwrap_or_default();
                (anchor, map(items.split_off(start))?)
            }
            _ => continue,
        };
        anchors.insert(anchor, node.clone());
        items.push(node);
    }
    items.retain(|document| !matches!(document, Node::Null));
    if items.len() > 1 {
        return Err(Error::Syntax("it has more than one document".to_owned()));
    }
    Ok(items.pop().unwrap_or(Node::Null))
}

/// As in the exporter, the last of equal keys counts, and `<<` merges other maps.
fn map(keys_and_values: Vec<Node>) -> Result<Node, Error> {
    let (mut entries, mut items) = (BTreeMap::new(), keys_and_values.into_iter());
    while let (Some(key), Some(value)) = (items.next(), items.next()) {
        entries.insert(key.text("a key")?.to_owned(), value);
    }
    if let Some(merged) = entries.remove("<<") {
        for other in merged.list("<<").unwrap_or_else(|_| std::slice::from_ref(&merged)) {
            for (key, value) in other.entries("<<")? {
                entries.entry(key.to_owned()).or_insert_with(|| value.clone());
            }
        }
    }
    Ok(Node::Map(Rc::new(entries)))
}

impl Node {
    pub(crate) fn text(&self, key: &str) -> Result<&str, Error> {
        match self {
            Self::Text(text) => Ok(&**text),
            _ => Err(Error::expected(key, "a string")),
        }
    }

    /// Reads a boolean of YAML 1.1.
    pub(crate) fn flag(&self, key: &str) -> Result<bool, Error> {
        match self.text(key).unwrap_or_default().to_ascii_lowercase().as_str() {
            "true" | "yes" | "on" => Ok(true),
            "false" | "no" | "off" => Ok(false),
            _ => Err(Error::expected(key, "true or false")),
        }
    }

    pub(crate) fn list(&self, key: &str) -> Result<&[Self], Error> {
        match self {
            Self::List(items) => Ok(&items[..]),
            _ => Err(Error::expected(key, "a list")),
        }
    }

    pub(crate) fn entries(&self, key: &str) -> Result<Vec<(&str, &Self)>, Error> {
        match self {
            Self::Map(map) => Ok(map.iter().map(|(key, value)| (key.as_str(), value)).collect()),
            Self::Null => Ok(Vec::new()),
            _ => Err(Error::expected(key, "a map")),
        }
    }
}
