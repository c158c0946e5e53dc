//! Processors that write a store and forward what they read from it, as Processors.java does.

use std::time::Duration;

use streams_core::*;

use crate::script::{Line, mix};

type Stream = KStream<String, String>;

pub(crate) fn add(line: &Line, builder: &StreamsBuilder, stream: &Stream, disk: bool) -> Stream {
    let (name, retention) = (line.get("store"), Duration::from_millis(30));
    let store: StoreBuilder<String, String> = match line.get("kind") {
        "keyValue" if line.has("cached") => StoreBuilder::key_value(name).with_caching_enabled(),
        "keyValue" => StoreBuilder::key_value(name),
        "session" => StoreBuilder::session(name, retention),
        "versioned" => StoreBuilder::versioned(name, retention),
        kind => StoreBuilder::window(name, retention, retention / 3, kind == "duplicates"),
    };
    builder.add_state_store(if disk { store } else { store.in_memory() });
    let processor = Stateful(line.clone());
    match &*line.verb {
        "process" => stream.process(move || processor.clone(), &[name]),
        _ => stream.process_values(move || processor.clone(), &[name]),
    }
}

#[derive(Clone)]
struct Stateful(Line);

impl Stateful {
    /// Writes the record, and returns what the store then has near it.
    fn visit(
        &self,
        key: Option<&String>,
        value: Option<&String>,
        cx: &mut Context<'_>,
    ) -> Result<Option<String>, Error> {
        let Some(key) = key else { return Ok(value.cloned()) };
        let (name, time, mut seen) = (self.0.get("store"), cx.timestamp(), String::new());
        match self.0.get("kind") {
            "keyValue" => {
                let mut store = cx.key_value_store::<String, String>(name)?;
                match value {
                    Some(value) => store.put(key, value)?,
                    None => store.delete(key)?,
                }
                for entry in store.reverse_range(Some(&"a".to_owned()), Some(key)) {
                    seen.extend(<[String; 2]>::from(entry?));
                }
            }
            "session" => {
                let mut store = cx.session_store::<String, String>(name)?;
                let session = Window { start: time / 10 * 10, end: time / 5 * 5 };
                match value {
                    Some(value) => store.put(key, session, value)?,
                    None => store.delete(key, session)?,
                }
                let near = store.find_sessions(key, time - 40, time)?;
                seen.extend(near.iter().map(|(window, value)| format!("{}{value}", window.end)));
            }
            "versioned" => {
                let mut store = cx.versioned_store::<String, String>(name)?;
                let written = match value {
                    Some(value) => store.put(key, value, time)?,
                    None => store.delete(key, time)?,
                };
                seen += &written.to_string();
                for back in [0, 6, 35] {
                    let found = store.get_as_of(key, (time - back).max(0))?;
                    seen.extend(found.map(|found| format!("{}{}", found.timestamp, found.value)));
                }
            }
            _ => {
                let mut store = cx.window_store::<String, String>(name)?;
                match value {
                    Some(value) => store.put(key, time / 5 * 5, value)?,
                    None => store.delete(key, time / 5 * 5)?,
                }
                let near = store.fetch(key, time - 40, time + 10)?;
                seen.extend(near.iter().map(|(window, value)| format!("{}{value}", window.start)));
            }
        }
        Ok(Some(mix(&seen, "!", &"")))
    }
}

impl Processor<String, String> for Stateful {
    type Key = String;
    type Value = String;

    fn init(&mut self, cx: &mut Context<'_>) -> Result<(), BoxError> {
        if self.0.has("streamTime") {
            cx.schedule(self.0.duration("streamTime"), PunctuationType::StreamTime);
        }
        if self.0.has("wallClock") {
            cx.schedule(self.0.duration("wallClock"), PunctuationType::WallClockTime);
        }
        Ok(())
    }

    fn punctuate(
        &mut self,
        _: Schedule,
        time: i64,
        cx: &mut ProcessorContext<'_, String, String>,
    ) -> Result<(), BoxError> {
        let record = Record::new("a".to_owned(), format!("p{time}"), cx.stream_time().max(0));
        Ok(cx.forward(record)?)
    }

    fn process(
        &mut self,
        record: Record<String, String>,
        cx: &mut ProcessorContext<'_, String, String>,
    ) -> Result<(), BoxError> {
        let seen = self.visit(record.key.as_ref(), record.value.as_ref(), cx)?;
        let origin =
            cx.record_metadata().map(|origin| format!("{}{}", origin.topic, origin.offset));
        let value = Some(mix(&seen, "o", &origin.unwrap_or_default()));
        Ok(cx.forward(Record { value, timestamp: record.timestamp + 1, ..record })?)
    }
}

impl FixedKeyProcessor<String, String> for Stateful {
    type Value = String;

    fn process(
        &mut self,
        key: Option<&String>,
        value: Option<String>,
        cx: &mut FixedKeyContext<'_, String>,
    ) -> Result<(), BoxError> {
        let seen = self.visit(key, value.as_ref(), cx)?;
        Ok(cx.forward(seen)?)
    }
}

pub(crate) struct Transformer;

impl<K> ValueTransformer<K, String> for Transformer {
    type Value = String;

    fn transform(
        &mut self,
        _: &K,
        value: Option<String>,
        cx: &mut Context<'_>,
    ) -> Result<Option<String>, BoxError> {
        Ok(value.map(|value| mix(&value, "t", &cx.timestamp().to_string())))
    }
}

/// Forwards the values since the last commit as one.
#[derive(Default)]
struct Batching(Option<String>);

impl Processor<String, String> for Batching {
    type Key = String;
    type Value = String;

    fn process(
        &mut self,
        record: Record<String, String>,
        _: &mut ProcessorContext<'_, String, String>,
    ) -> Result<(), BoxError> {
        self.0.get_or_insert_default().extend(record.value);
        Ok(())
    }

    fn flush(&mut self, cx: &mut ProcessorContext<'_, String, String>) -> Result<(), BoxError> {
        Ok(self.0.take().map_or(Ok(()), |all| cx.forward(Record::new(String::new(), all, 0)))?)
    }
}

#[test]
fn one_commit_flushes_a_chain_of_batching_processors() -> Result<(), Error> {
    let (builder, text) = (StreamsBuilder::new(), &serdes::StringSerde);
    let stream: Stream = builder.stream("in", Consumed::default());
    stream
        .flat_map_values(|value| vec![value.clone(), value])
        .process(Batching::default, &[])
        .process(Batching::default, &[])
        .to("out", Produced::default());
    let mut driver = TopologyTestDriver::new(&builder.build()?)?;
    driver.pipe("in", text, text, Record::new(String::new(), "a".to_owned(), 0))?;
    assert_eq!(driver.read("out", text, text)?, [Record::new(String::new(), "aa".to_owned(), 0)]);
    Ok(())
}

/// Fails to write its batch.
#[derive(Default)]
struct Unflushable(Option<String>);

impl Processor<String, String> for Unflushable {
    type Key = String;
    type Value = String;

    fn process(
        &mut self,
        record: Record<String, String>,
        _: &mut ProcessorContext<'_, String, String>,
    ) -> Result<(), BoxError> {
        self.0 = record.value;
        Ok(())
    }

    fn flush(&mut self, _: &mut ProcessorContext<'_, String, String>) -> Result<(), BoxError> {
        let Some(value) = self.0.take() else { return Ok(()) };
        assert!(value != "panic", "lost by a panic");
        Err("lost by an error".into())
    }
}

#[test]
fn no_handler_skips_a_failed_flush() -> Result<(), Error> {
    for value in ["error", "panic"] {
        let (builder, text) = (StreamsBuilder::new(), &serdes::StringSerde);
        let stream: Stream = builder.stream("in", Consumed::default());
        stream.process(Unflushable::default, &[]).to("out", Produced::default());
        let processing_handler = std::sync::Arc::new(ErrorResponse::Continue);
        let config = TaskConfig { processing_handler, ..TaskConfig::default() };
        let mut driver = TopologyTestDriver::with_config(&builder.build()?, "app", config, 0)?;
        let result = driver.pipe("in", text, text, Record::new(String::new(), value.to_owned(), 0));
        assert!(result.is_err_and(|error| error.to_string().contains("lost by")));
        assert!(driver.take_skipped().is_empty());
    }
    Ok(())
}
