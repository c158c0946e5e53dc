//! Elements of XML documents.

use std::sync::Arc;

use connector::{Data, Value};
use quick_xml::Reader;
use quick_xml::events::{BytesRef, BytesStart, Event};

use crate::config::Config;
use crate::records::{Records, reason};
use crate::text::Text;

/// Elements may be so deep in one another.
const DEPTH_MAX: usize = 100;
const SKIPPED_NAMES_MAX: usize = 10;

pub(crate) struct Xml {
    reader: Reader<Text>,
    buffer: Vec<u8>,
    /// Elements that are open around the records.
    depth: usize,
    has_records: bool,
    /// The first few names of elements that are not records.
    skipped: Vec<String>,
    config: Arc<Config>,
}

/// An element that is being read.
#[derive(Default)]
struct Element {
    name: Arc<str>,
    parts: Vec<(Value, Value)>,
    text: String,
}

impl Xml {
    pub(crate) fn open(text: Text, config: &Arc<Config>) -> Self {
        let mut reader = Reader::from_reader(text);
        reader.config_mut().expand_empty_elements = true;
        Xml {
            reader,
            buffer: Vec::new(),
            depth: 0,
            has_records: false,
            skipped: Vec::new(),
            config: Arc::clone(config),
        }
    }

    fn event(&mut self) -> Result<Event<'static>, String> {
        self.buffer.clear();
        let event = self.reader.read_event_into(&mut self.buffer).map_err(|error| match error {
            quick_xml::Error::Io(error) => reason(&error),
            other => other.to_string(),
        });
        event.map(Event::into_owned)
    }

    /// Reads an element to its end.
    fn element(&mut self, start: &BytesStart<'_>) -> Result<Value, String> {
        let mut open = vec![Element::new(start)?];
        loop {
            let event = self.event()?;
            let depth = open.len();
            let Some(inner) = open.last_mut() else { return Ok(Value::Null) };
            match event {
                Event::Start(start) if depth < DEPTH_MAX => open.push(Element::new(&start)?),
                Event::Start(_) => {
                    return Err(format!("elements are nested more than {DEPTH_MAX} levels deep"));
                }
                Event::Text(text) => inner.text.push_str(&text.xml10_content()),
                Event::CData(text) => inner.text.push_str(&text.xml10_content()),
                Event::GeneralRef(reference) => inner.text.push_str(&resolved(&reference)?),
                Event::End(_) => {
                    let Some(done) = open.pop() else { return Ok(Value::Null) };
                    let (name, value) = (Arc::clone(&done.name), done.value());
                    match open.last_mut() {
                        Some(outer) => outer.add(name, value),
                        None => return Ok(value),
                    }
                }
                Event::Eof => return Err("the document ends inside an element".to_owned()),
                _ => {}
            }
        }
    }
}

/// What stands for a reference such as `&amp;` or `&#228;`.
fn resolved(reference: &BytesRef<'_>) -> Result<String, String> {
    if let Some(sign) = reference.resolve_char_ref().map_err(|error| error.to_string())? {
        return Ok(sign.to_string());
    }
    let name: &str = reference;
    let known = quick_xml::escape::resolve_predefined_entity(name);
    // Those of a document type are not followed: they can grow without end.
    known.map(str::to_owned).ok_or_else(|| format!("unknown entity &{name};"))
}

impl Element {
    fn new(start: &BytesStart<'_>) -> Result<Self, String> {
        let name = start.local_name().as_ref().into();
        let mut element = Element { name, ..Element::default() };
        for attribute in start.attributes() {
            let attribute = attribute.map_err(|error| error.to_string())?;
            let key = attribute.key;
            if key.as_namespace_binding().is_some() {
                continue;
            }
            let value =
                quick_xml::escape::unescape(&attribute.value).map_err(|error| error.to_string())?;
            element.add(key.local_name().as_ref().into(), Value::text(&*value));
        }
        Ok(element)
    }

    /// Adds a part. Several with one name become an array.
    fn add(&mut self, name: Arc<str>, value: Value) {
        let known = self.parts.iter_mut().find(|(known, _)| known.as_text() == Some(&*name));
        match known {
            None => self.parts.push((Value::String(name), value)),
            Some((_, Value::Array(values))) => values.push(value),
            Some((_, first)) => *first = Value::Array(vec![first.clone(), value]),
        }
    }

    /// A text, if there is nothing else in it.
    fn value(mut self) -> Value {
        let text = self.text.trim().to_owned();
        if self.parts.is_empty() {
            return if text.is_empty() { Value::Null } else { Value::text(text) };
        }
        if !text.is_empty() {
            self.add("text".into(), Value::text(text));
        }
        Value::Map(self.parts)
    }
}

impl Xml {
    fn record(&mut self) -> Result<Option<Data>, String> {
        loop {
            self.reader.get_mut().restart();
            match self.event()? {
                Event::Start(start) => {
                    let name = start.local_name();
                    let wanted = self.config.element.as_deref();
                    if wanted.map_or(self.depth == 1, |wanted| name.as_ref() == wanted) {
                        self.has_records = true;
                        let value = self.element(&start)?;
                        return self.config.fit(value).map(Some);
                    }
                    let is_new = !self.skipped.iter().any(|known| known == name.as_ref());
                    if is_new && self.skipped.len() < SKIPPED_NAMES_MAX {
                        self.skipped.push(name.as_ref().to_owned());
                    }
                    self.depth += 1;
                }
                Event::End(_) => self.depth = self.depth.saturating_sub(1),
                Event::Text(text) if self.depth == 0 && !text.xml10_content().trim().is_empty() => {
                    return Err("there is text outside the root element".to_owned());
                }
                Event::Eof if self.depth > 0 => return Err("the document is incomplete".to_owned()),
                // An empty root is a document without records; other elements mean a wrong name.
                Event::Eof if !self.has_records && self.skipped.len() > 1 => {
                    return Err(format!(
                        "no element is named {}; the document has {}",
                        self.config.element.as_deref().unwrap_or_default(),
                        self.skipped.join(", ")
                    ));
                }
                Event::Eof => return Ok(None),
                _ => {}
            }
        }
    }
}

impl Records for Xml {
    fn next(&mut self) -> Result<Option<Data>, String> {
        self.record().map_err(|why| format!("line {}: {why}", self.reader.get_ref().line()))
    }
}
