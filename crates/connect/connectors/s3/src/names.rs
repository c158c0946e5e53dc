//! Names of objects. The same records always get the same names.

use std::borrow::Cow;
use std::sync::Arc;

use connector::{Refused, SinkRecord, Value, logical};
use connector_io::IsoTime;
use convert::DateFormat;

use crate::time::Zone;

/// How objects are named.
#[derive(Clone, Debug)]
pub(crate) enum Naming {
    /// `topics/orders/partition=0/orders+0+0000000000.json`
    Folders { top: String, delimiter: String, between: String, width: usize, by: Partitioner },
    /// `{{topic}}-{{partition}}-{{start_offset}}`
    Template(Template),
}

/// What the folder below a topic's tells.
#[derive(Clone, Debug)]
pub(crate) enum Partitioner {
    Partition,
    Fields(Vec<String>),
    Time { format: DateFormat, duration_ms: i64, zone: Zone, clock: Clock },
}

/// Which time counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Clock {
    /// When the record is written; then names differ after a restart.
    Wall,
    Record,
    Field(String),
}

/// A name with places to fill in.
#[derive(Clone, Debug)]
pub(crate) struct Template {
    segments: Vec<Segment>,
    zone: Zone,
    clock: Clock,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Segment {
    Text(String),
    Topic,
    Partition {
        padded: bool,
    },
    StartOffset {
        padded: bool,
    },
    Key,
    /// A part of the time, as a pattern of letters.
    Timestamp(String),
}

/// What tells the files that are open at the same time apart. Only the offset is still missing.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Group {
    name: Arc<str>,
    /// Whether its objects hold only the keys and headers of tombstones.
    pub(crate) has_tombstones: bool,
}

/// Stands where the offset comes; names cannot contain it.
const OFFSET: char = '\0';

impl Clock {
    /// Returns the time of a record in milliseconds since 1970.
    pub(crate) fn of(&self, record: &SinkRecord, now: i64) -> Result<i64, Refused> {
        match self {
            Clock::Wall => Ok(now),
            Clock::Record => {
                let missing = || Refused("the record has no timestamp".to_owned());
                record.record.timestamp.ok_or_else(missing)
            }
            Clock::Field(name) => {
                let (value, schema) = field(record, name)?;
                let time = match (&value, schema.as_deref().unwrap_or_default()) {
                    (Value::String(text), _) => {
                        IsoTime::parse(text).filter(|it| it.has_offset).map(IsoTime::millis)
                    }
                    (_, logical_type) => value.as_integer().map(|it| millis(it, logical_type)),
                };
                time.ok_or_else(|| Refused(format!("field {name} is not a timestamp")))
            }
        }
    }
}

/// The start of the year 10000; in microseconds, it is in 1978.
const MILLIS_END: i64 = 253_402_300_800_000;

/// Converts a point in time from the unit of its logical type. Without one, a number that is too
/// large for milliseconds is in microseconds or nanoseconds.
fn millis(number: i64, logical_type: &str) -> i64 {
    match logical_type {
        logical::DATE | "io.debezium.time.Date" => number.saturating_mul(86_400_000),
        "io.debezium.time.MicroTimestamp" => number.div_euclid(1_000),
        "io.debezium.time.NanoTimestamp" => number.div_euclid(1_000_000),
        logical::TIMESTAMP | "io.debezium.time.Timestamp" => number,
        _ if number >= MILLIS_END => millis(number / 1_000, logical_type),
        _ => number,
    }
}

/// Finds a field of the value; `a.b` is one within another.
fn field(record: &SinkRecord, path: &str) -> Result<(Value, Option<String>), Refused> {
    let mut data = Cow::Borrowed(&record.record.value);
    for name in path.split('.') {
        let (value, schema) = data.field(name).ok_or_else(|| {
            Refused(format!("the record value has no field {path}, which the partitioner needs"))
        })?;
        data = Cow::Owned(connector::Data { value: value.clone(), schema: schema.cloned() });
    }
    let name = data.schema.as_ref().and_then(|schema| schema.name.as_deref()).map(str::to_owned);
    Ok((data.into_owned().value, name))
}

fn written(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.to_string()),
        Value::Boolean(value) => Some(value.to_string()),
        Value::Null => Some("null".to_owned()),
        value => value.as_integer().map(|number| number.to_string()),
    }
}

impl Naming {
    /// Finds the group of a record. A directory for tombstones replaces the partitioner's.
    pub(crate) fn group(
        &self,
        record: &SinkRecord,
        now: i64,
        tombstones: Option<&str>,
    ) -> Result<Group, Refused> {
        let topic = &*record.record.topic;
        let name = match self {
            Naming::Folders { delimiter, between, by, .. } => {
                let folder = match tombstones {
                    Some(directory) => directory.to_owned(),
                    None => by.folder(record, now, delimiter)?,
                };
                let top = self.prefix();
                let partition = record.origin.partition;
                format!(
                    "{top}{topic}{delimiter}{folder}{delimiter}{topic}{between}{partition}{between}\
                     {OFFSET}"
                )
            }
            Naming::Template(template) => template.fill(record, now)?,
        };
        Ok(Group { name: name.into(), has_tombstones: tombstones.is_some() })
    }

    /// Whether all records of a partition that go to the same topic are in one group.
    pub(crate) fn is_by_partition(&self) -> bool {
        let varies = |it: &Segment| matches!(it, Segment::Key | Segment::Timestamp(_));
        match self {
            Naming::Folders { by, .. } => matches!(by, Partitioner::Partition),
            Naming::Template(template) => !template.segments.iter().any(varies),
        }
    }

    /// What all names begin with.
    pub(crate) fn prefix(&self) -> String {
        match self {
            Naming::Folders { top, .. } if top.is_empty() => String::new(),
            Naming::Folders { top, delimiter, .. } => format!("{top}{delimiter}"),
            Naming::Template(template) => match template.segments.first() {
                Some(Segment::Text(text)) => text.clone(),
                _ => String::new(),
            },
        }
    }

    /// A name with `x` for whatever comes from a record.
    pub(crate) fn sample(&self) -> String {
        match self {
            Naming::Folders { delimiter, by: Partitioner::Time { format, .. }, .. } => {
                format!("{}x{delimiter}{}{delimiter}x", self.prefix(), format.show(0))
            }
            Naming::Folders { delimiter, .. } => format!("{}x{delimiter}x", self.prefix()),
            Naming::Template(template) => {
                let parts = template.segments.iter().map(|segment| match segment {
                    Segment::Text(text) => text.as_str(),
                    _ => "x",
                });
                parts.collect()
            }
        }
    }

    /// The time by which objects rotate: the one in their names, or else the record's.
    pub(crate) fn time(&self, record: &SinkRecord, now: i64) -> i64 {
        let by_name = match self {
            Naming::Folders { by: Partitioner::Time { clock, .. }, .. }
                if *clock != Clock::Wall =>
            {
                clock.of(record, now).ok()
            }
            _ => None,
        };
        by_name.or(record.record.timestamp).unwrap_or(now)
    }

    /// Returns whether names of different records are the same on purpose, so that the last counts.
    pub(crate) fn keeps_last(&self) -> bool {
        let offsets = |piece: &Segment| matches!(piece, Segment::StartOffset { .. });
        matches!(self, Naming::Template(template) if !template.segments.iter().any(offsets))
    }

    /// Completes a name.
    pub(crate) fn name(&self, group: &Group, start: i64, extension: &str) -> String {
        self.name_with_suffix(group, start, "", extension)
    }

    /// Completes a name, with a suffix after its offset.
    pub(crate) fn name_with_suffix(
        &self,
        group: &Group,
        start: i64,
        suffix: &str,
        extension: &str,
    ) -> String {
        let offset = match self {
            Naming::Folders { width, .. } => format!("{start:0width$}"),
            Naming::Template(template) => {
                let padded = template.segments.contains(&Segment::StartOffset { padded: true });
                if padded { format!("{start:020}") } else { start.to_string() }
            }
        };
        format!("{}{extension}", group.name.replace(OFFSET, &(offset + suffix)))
    }
}

impl Partitioner {
    fn folder(&self, record: &SinkRecord, now: i64, delimiter: &str) -> Result<String, Refused> {
        match self {
            Partitioner::Partition => Ok(format!("partition={}", record.origin.partition)),
            Partitioner::Fields(names) => {
                let parts = names.iter().map(|name| {
                    let (value, _) = field(record, name)?;
                    let text = written(&value).ok_or_else(|| {
                        Refused(format!(
                            "partition field {name} must be a string, number or boolean"
                        ))
                    })?;
                    Ok(format!("{name}={}", text.replace(OFFSET, "")))
                });
                Ok(parts.collect::<Result<Vec<_>, Refused>>()?.join(delimiter))
            }
            Partitioner::Time { format, duration_ms, zone, clock } => {
                let local = zone.local(clock.of(record, now)?);
                let begun = local.div_euclid(*duration_ms) * duration_ms;
                Ok(format.show(begun))
            }
        }
    }
}

impl Template {
    /// Reads a template. `Err` says what is wrong.
    pub(crate) fn read(text: &str, zone: Zone, clock: Clock) -> Result<Self, String> {
        let mut pieces = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("{{") {
            let (inside, after) = after.split_once("}}").ok_or("contains {{ without }}")?;
            if !before.is_empty() {
                pieces.push(Segment::Text(before.to_owned()));
            }
            pieces.push(piece(inside.trim())?);
            rest = after;
        }
        if !rest.is_empty() {
            pieces.push(Segment::Text(rest.to_owned()));
        }
        let has = |wanted: fn(&Segment) -> bool| pieces.iter().any(wanted);
        let by_offset = has(|piece| matches!(piece, Segment::Topic))
            && has(|piece| matches!(piece, Segment::Partition { .. }))
            && has(|piece| matches!(piece, Segment::StartOffset { .. }));
        if !by_offset && !has(|piece| matches!(piece, Segment::Key)) {
            return Err(
                "must contain topic, partition and start_offset, or key; otherwise objects would \
                 overwrite each other"
                    .to_owned(),
            );
        }
        Ok(Template { segments: pieces, zone, clock })
    }

    fn fill(&self, record: &SinkRecord, now: i64) -> Result<String, Refused> {
        let mut name = String::new();
        for piece in &self.segments {
            match piece {
                Segment::Text(text) => name.push_str(text),
                Segment::Topic => name.push_str(&record.record.topic),
                Segment::Partition { padded: true } => {
                    name.push_str(&format!("{:010}", record.origin.partition));
                }
                Segment::Partition { padded: false } => {
                    name.push_str(&record.origin.partition.to_string());
                }
                Segment::StartOffset { .. } => name.push(OFFSET),
                Segment::Key => {
                    let text = written(&record.record.key.value);
                    let text = text.ok_or_else(|| {
                        Refused(
                            "the file name template requires a record key that is a string or a \
                             number"
                                .to_owned(),
                        )
                    })?;
                    name.push_str(&text.replace(OFFSET, ""));
                }
                Segment::Timestamp(letters) => {
                    let format = DateFormat::new(letters);
                    let format = format.map_err(|error| Refused(error.to_string()))?;
                    name.push_str(&format.show(self.zone.local(self.clock.of(record, now)?)));
                }
            }
        }
        Ok(name)
    }
}

fn piece(inside: &str) -> Result<Segment, String> {
    let (name, parameter) = match inside.split_once(':') {
        Some((name, parameter)) => (name.trim(), Some(parameter.trim())),
        None => (inside, None),
    };
    let padded = parameter == Some("padding=true");
    Ok(match (name, parameter) {
        ("topic", None) => Segment::Topic,
        ("key", None) => Segment::Key,
        ("partition", None | Some("padding=true" | "padding=false")) => {
            Segment::Partition { padded }
        }
        ("start_offset", None | Some("padding=true" | "padding=false")) => {
            Segment::StartOffset { padded }
        }
        ("timestamp", Some(unit)) => match unit.strip_prefix("unit=") {
            Some(letters @ ("yyyy" | "MM" | "dd" | "HH")) => Segment::Timestamp(letters.to_owned()),
            _ => return Err("has an invalid timestamp unit; use yyyy, MM, dd or HH".to_owned()),
        },
        _ => return Err(format!("contains the unknown placeholder {{{{{inside}}}}}")),
    })
}

#[cfg(test)]
mod tests {
    use connector::Setting;

    use super::*;

    fn utc() -> Zone {
        let setting = Setting::string("timezone", "").default("UTC");
        Zone::read(&connector::Settings::default(), &setting).expect("UTC")
    }

    fn name(naming: &Naming, extension: &str) -> String {
        let mut record = connector_testkit::record("orders", 42, "{\"city\":\"Köln\"}");
        (record.origin.partition, record.record.timestamp) = (3, Some(1_577_840_400_000));
        let group = naming.group(&record, 0, None).expect("a group");
        naming.name(&group, 42, extension)
    }

    #[test]
    fn folders_by_partition_field_and_time() {
        let folders = |by| Naming::Folders {
            top: "topics".to_owned(),
            delimiter: "/".to_owned(),
            between: "+".to_owned(),
            width: 10,
            by,
        };
        let expected = "topics/orders/partition=3/orders+3+0000000042.json.gz";
        assert_eq!(name(&folders(Partitioner::Partition), ".json.gz"), expected);
        let expected = "topics/orders/city=Köln/orders+3+0000000042.bin";
        let fields = Partitioner::Fields(vec!["city".to_owned()]);
        assert_eq!(name(&folders(fields), ".bin"), expected);
        let hourly = Partitioner::Time {
            format: DateFormat::new("'year'=yyyy/'month'=MM/'day'=dd/'hour'=HH").expect("a format"),
            duration_ms: 3_600_000,
            zone: utc(),
            clock: Clock::Record,
        };
        let expected = "topics/orders/year=2020/month=01/day=01/hour=01/orders+3+0000000042.json";
        assert_eq!(name(&folders(hourly), ".json"), expected);
    }

    #[test]
    fn templates_are_filled_or_refused() {
        let template =
            |text: &str| Template::read(text, utc(), Clock::Record).map(Naming::Template);
        let naming = template("a/{{topic}}/{{ partition:padding=true }}-{{start_offset}}.gz");
        let expected = "a/orders/0000000003-42.gz";
        assert_eq!(name(&naming.expect("a template"), ""), expected);
        for wrong in ["x", "{{topic}}-{{partition}}", "{{key", "{{topic}}{{start}}", "{{key:a=b}}"]
        {
            assert!(template(wrong).is_err(), "{wrong}");
        }
        let naming = template("{{timestamp:unit=yyyy}}/{{key}}").expect("a template");
        assert_eq!(name(&naming, ""), "2020/k");
        assert!(template("{{key}}").expect("a template").keeps_last());
    }

    #[test]
    fn a_timestamp_without_a_schema_may_have_a_finer_unit() {
        for digits in ["", "456", "456789"] {
            let value = format!(r#"{{"at": 1772600767123{digits}}}"#);
            let time =
                Clock::Field("at".to_owned()).of(&connector_testkit::record("t", 0, &value), 0);
            assert_eq!(time.expect("a timestamp"), 1_772_600_767_123);
        }
    }
}
