//! The settings of all sources for folders, and what they mean.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use connector::{Data, Importance, Schema, Setting, SettingError, Settings, Value};
use convert::DateFormat;
use encoding_rs::Encoding;
use java_compat::Regex;
use jiff::tz::TimeZone;

use crate::csv::CsvDialect;
use crate::shape::{TimeParser, schema};

/// What is in the files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Csv,
    Json,
    /// Each value stays the text that it is.
    JsonTexts,
    Lines,
    Xml,
}

/// What happens to a file whose records are safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cleanup {
    Move,
    MoveByDate,
    Delete,
    None,
}

/// Where the time of a record comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TimestampSource {
    Process,
    File,
    Field(String),
}

#[derive(Clone, Debug)]
pub(crate) struct Config {
    pub(crate) format: Format,
    pub(crate) topic: Arc<str>,
    pub(crate) input: PathBuf,
    pub(crate) finished: Option<PathBuf>,
    pub(crate) errors: Option<PathBuf>,
    pub(crate) pattern: Regex,
    pub(crate) pattern_text: String,
    pub(crate) marker_extension: String,
    pub(crate) cleanup: Cleanup,
    pub(crate) halts: bool,
    /// If `None`, it depends on what is known of the file's writer.
    pub(crate) minimum_age: Option<Duration>,
    pub(crate) pause_ms: u64,
    pub(crate) batch: usize,
    pub(crate) stamp: TimestampSource,
    pub(crate) has_headers: bool,
    pub(crate) charset: Option<&'static Encoding>,
    pub(crate) schema: Option<Arc<Schema>>,
    pub(crate) value_name: String,
    pub(crate) key_fields: Vec<String>,
    pub(crate) key_name: String,
    pub(crate) times: TimeParser,
    pub(crate) dialect: CsvDialect,
    /// The name of the elements that are records.
    pub(crate) element: Option<String>,
    /// Which of how many tasks this is: each has files of its own.
    pub(crate) share: (usize, usize),
}

const TOPIC: Setting =
    Setting::string("topic", "Topic to write to.").not_empty().importance(Importance::High);
pub(crate) const INPUT: Setting = Setting::string("input.path", "Directory to read files from.")
    .not_empty()
    .importance(Importance::High)
    .group("Files");
const PATTERN: Setting = Setting::string(
    "input.file.pattern",
    "Regular expression that must match the whole file name.",
)
.default(".*")
.importance(Importance::High)
.group("Files");
const CLEANUP: Setting = Setting::string(
    "cleanup.policy",
    "What to do with a file once all of its records are committed.",
)
.default("MOVE")
.one_of(&["MOVE", "MOVEBYDATE", "DELETE", "NONE"])
.group("Files");
const FINISHED: Setting =
    Setting::string("finished.path", "Directory that completed files are moved to.")
        .or_nothing()
        .importance(Importance::High)
        .group("Files");
const ERRORS: Setting =
    Setting::string("error.path", "Directory that files with errors are moved to.")
        .or_nothing()
        .importance(Importance::High)
        .group("Files");
const HALT_ON_ERROR: Setting = Setting::boolean(
    "halt.on.error",
    "Whether the task fails on a file with an error, instead of continuing with the next file.",
)
.default("true")
.group("Files");
const AGE: Setting = Setting::long(
    "file.minimum.age.ms",
    "How long a file must be unmodified before it is read, in milliseconds. If not set, up to a \
     minute, depending on how it arrived. A file that is open for writing is never read.",
)
.or_nothing()
.between(0, i64::MAX)
.group("Files");
const POLL_INTERVAL: Setting =
    Setting::long("empty.poll.wait.ms", "Interval between checks for new files, in milliseconds.")
        .default("500")
        .between(1, i32::MAX as i64)
        .importance(Importance::Low)
        .group("Files");
const BATCH: Setting = Setting::int("batch.size", "Maximum number of records in a batch.")
    .default("1000")
    .between(1, 100_000)
    .importance(Importance::Low)
    .group("Records");
const METADATA: Setting = Setting::string(
    "metadata.location",
    "With HEADERS, the file's name, path, length and modification time are added as record \
     headers.",
)
.default("HEADERS")
.one_of(&["HEADERS", "NONE"])
.group("Records");
const STAMP: Setting = Setting::string(
    "timestamp.mode",
    "Source of the record timestamp: the processing time, the file's modification time or a field.",
)
.default("PROCESS_TIME")
.one_of(&["PROCESS_TIME", "FILE_TIME", "FIELD"])
.group("Records");
const STAMP_FIELD: Setting =
    Setting::string("timestamp.field", "Field that holds the timestamp, for timestamp.mode=FIELD.")
        .or_nothing()
        .group("Records");
const FORMATS: Setting = Setting::list(
    "parser.timestamp.date.formats",
    "SimpleDateFormat patterns for parsing dates and times, which must match the whole value. \
     The first one that matches is used; ISO 8601 is always accepted.",
)
.default("yyyy-MM-dd'T'HH:mm:ss,yyyy-MM-dd HH:mm:ss,yyyy-MM-dd")
.group("Records");
const ZONE: Setting =
    Setting::string("parser.timestamp.timezone", "Time zone of timestamps that have no offset.")
        .default("UTC")
        .group("Records");
const PROCESSING: Setting = Setting::string(
    "processing.file.extension",
    "Files with this extension are markers of the original connector, and are not read.",
)
.default(".PROCESSING")
.not_empty()
.importance(Importance::Low)
.group("Files");
const SCHEMA: Setting = Setting::string(
    "value.schema",
    "Schema of record values, as JSON. Without it, all CSV fields are strings.",
)
.or_nothing()
.group("Records");
const KEY_SCHEMA: Setting = Setting::string(
    "key.schema",
    "Schema of record keys, as JSON. Its fields are taken from the value.",
)
.or_nothing()
.group("Records");
const KEY_FIELDS: Setting =
    Setting::list("schema.generation.key.fields", "Value fields that also form the record key.")
        .or_nothing()
        .group("Records");
const KEY_NAME: Setting =
    Setting::string("schema.generation.key.name", "Name of the generated key schema.")
        .default("com.github.jcustenborder.kafka.connect.model.Key")
        .importance(Importance::Low)
        .group("Records");
const VALUE_NAME: Setting =
    Setting::string("schema.generation.value.name", "Name of the generated value schema.")
        .default("com.github.jcustenborder.kafka.connect.model.Value")
        .importance(Importance::Low)
        .group("Records");
const CHARSET: Setting = Setting::string(
    "file.charset",
    "Character set of the files, such as windows-1252. If not set, a file must be UTF-8 or have a \
     byte order mark.",
)
.or_nothing()
.group("Files");
const CSV_CHARSET: Setting = Setting::string(
    "csv.file.charset",
    "Character set of the files, such as windows-1252. If not set, a file must be UTF-8 or have a \
     byte order mark.",
)
.or_nothing()
.group("Table");
const HEADER: Setting = Setting::boolean(
    "csv.first.row.as.header",
    "Whether the first row is a header with the field names.",
)
.importance(Importance::High)
.group("Table");
const SEPARATOR: Setting = Setting::int(
    "csv.separator.char",
    "Character code of the field separator: 44 (comma), 59 (semicolon) or 9 (tab), for example. \
     Detected if not set.",
)
.or_nothing()
.between(1, 127)
.group("Table");
const QUOTE: Setting = Setting::int("csv.quote.char", "Character code of the quote character.")
    .default("34")
    .between(0, 127)
    .group("Table");
const ESCAPE: Setting = Setting::int(
    "csv.escape.char",
    "Character code of the character that escapes a quote or itself. If not set, it is a backslash \
     in files that need that to be valid, and there is none in others. Doubled quotes always work.",
)
.or_nothing()
.between(0, 127)
.group("Table");
const RFC_4180: Setting =
    Setting::boolean("csv.rfc.4180.parser.enabled", "Whether there is never an escape character.")
        .default("false")
        .importance(Importance::Low)
        .group("Table");
const NULLS: Setting = Setting::string(
    "csv.null.field.indicator",
    "Which empty fields are null: those without quotes, those with quotes, both or neither.",
)
.default("EMPTY_SEPARATORS")
.one_of(&["EMPTY_SEPARATORS", "EMPTY_QUOTES", "BOTH", "NEITHER"])
.group("Table");
const SKIP: Setting = Setting::int(
    "csv.skip.lines",
    "Number of lines to skip before the header or first record. If not set, title lines are \
     detected.",
)
.or_nothing()
.between(0, 1_000_000)
.group("Table");
const EXACT: Setting = Setting::boolean(
    "csv.case.sensitive.field.names",
    "Whether header names must match the case of the schema's field names.",
)
.default("false")
.importance(Importance::Low)
.group("Table");
const ELEMENT: Setting = Setting::string(
    "xml.record.element",
    "Name of the XML elements that become records. Defaults to the children of the root element.",
)
.or_nothing()
.importance(Importance::High)
.group("Document");
/// Settings that a connector gives its tasks.
pub(crate) const TASK: Setting = Setting::int("task.index", "").default("0").between(0, 100_000);
pub(crate) const TASKS: Setting = Setting::int("task.count", "").default("1").between(1, 100_000);

macro_rules! with_common {
    ($($own:expr),*) => {
        &[
            TOPIC, INPUT, PATTERN, CLEANUP, FINISHED, ERRORS, HALT_ON_ERROR, AGE, POLL_INTERVAL,
            BATCH, METADATA, STAMP, PROCESSING,
            $($own),*
        ]
    };
}

impl Format {
    pub(crate) const fn charset_setting(self) -> &'static Setting {
        if matches!(self, Format::Csv) { &CSV_CHARSET } else { &CHARSET }
    }

    pub(crate) const fn settings(self) -> &'static [Setting] {
        const CSV: &[Setting] = with_common![
            HEADER,
            SEPARATOR,
            QUOTE,
            ESCAPE,
            RFC_4180,
            NULLS,
            SKIP,
            EXACT,
            CSV_CHARSET,
            SCHEMA,
            KEY_SCHEMA,
            KEY_FIELDS,
            KEY_NAME,
            VALUE_NAME,
            STAMP_FIELD,
            FORMATS,
            ZONE
        ];
        const JSON: &[Setting] = with_common![
            CHARSET,
            SCHEMA,
            KEY_SCHEMA,
            KEY_FIELDS,
            KEY_NAME,
            STAMP_FIELD,
            FORMATS,
            ZONE
        ];
        const XML: &[Setting] = with_common![
            ELEMENT,
            CHARSET,
            SCHEMA,
            KEY_SCHEMA,
            KEY_FIELDS,
            KEY_NAME,
            STAMP_FIELD,
            FORMATS,
            ZONE
        ];
        const TEXTS: &[Setting] = with_common![CHARSET];
        match self {
            Format::Csv => CSV,
            Format::Json => JSON,
            Format::Xml => XML,
            Format::JsonTexts | Format::Lines => TEXTS,
        }
    }
}

impl Config {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong, alone or beside others.
    pub(crate) fn read(format: Format, settings: &Settings) -> Result<Self, SettingError> {
        let path = |setting| -> Result<Option<PathBuf>, SettingError> {
            Ok(settings.text(setting)?.filter(|path| !path.is_empty()).map(PathBuf::from))
        };
        let number = |setting| settings.integer(setting).map(i64::unsigned_abs);
        let size = |setting| number(setting).map(|n| usize::try_from(n).unwrap_or(usize::MAX));
        let pattern = Regex::new(settings.required(&PATTERN)?);
        let key = shape(settings, &KEY_SCHEMA)?;
        let owned = |names: Vec<&str>| names.into_iter().map(str::to_owned).collect::<Vec<_>>();
        let config = Config {
            format,
            topic: settings.required(&TOPIC)?.into(),
            input: settings.required(&INPUT)?.into(),
            finished: path(&FINISHED)?,
            errors: path(&ERRORS)?,
            pattern: pattern.map_err(|e| SettingError::new(PATTERN.name, e.to_string()))?,
            pattern_text: settings.required(&PATTERN)?.to_owned(),
            marker_extension: settings.required(&PROCESSING)?.to_owned(),
            cleanup: cleanup(settings)?,
            halts: settings.boolean(&HALT_ON_ERROR)?,
            minimum_age: settings
                .text(&AGE)?
                .map(|_| number(&AGE).map(Duration::from_millis))
                .transpose()?,
            pause_ms: number(&POLL_INTERVAL)?,
            batch: size(&BATCH)?,
            stamp: stamp(settings)?,
            has_headers: settings.required(&METADATA)?.eq_ignore_ascii_case("HEADERS"),
            charset: charset(settings, format.charset_setting())?,
            schema: shape(settings, &SCHEMA)?.map(Arc::new),
            value_name: settings.required(&VALUE_NAME)?.to_owned(),
            key_name: match key.as_ref().and_then(|key| key.name.as_deref()) {
                Some(name) => name.to_owned(),
                None => settings.required(&KEY_NAME)?.to_owned(),
            },
            key_fields: match &key {
                Some(key) => key.fields().iter().map(|field| field.name.to_string()).collect(),
                None => owned(settings.list(&KEY_FIELDS)?),
            },
            times: times(settings)?,
            dialect: dialect(format, settings)?,
            element: settings.text(&ELEMENT)?.map(str::to_owned),
            share: (size(&TASK)?, size(&TASKS)?),
        };
        if matches!(config.cleanup, Cleanup::Move | Cleanup::MoveByDate)
            && config.finished.is_none()
        {
            let reason = "is required unless cleanup.policy is DELETE or NONE";
            return Err(SettingError::new(FINISHED.name, reason));
        }
        Ok(config)
    }

    /// Makes a value fit the schema of the settings, if there is one.
    pub(crate) fn fit(&self, value: Value) -> Result<Data, String> {
        match &self.schema {
            None => Ok(Data::plain(value)),
            Some(schema) => Ok(Data::new(Arc::clone(schema), self.times.fit(value, schema)?)),
        }
    }
}

fn cleanup(settings: &Settings) -> Result<Cleanup, SettingError> {
    Ok(match settings.required(&CLEANUP)?.to_ascii_uppercase().as_str() {
        "DELETE" => Cleanup::Delete,
        "NONE" => Cleanup::None,
        "MOVEBYDATE" => Cleanup::MoveByDate,
        _ => Cleanup::Move,
    })
}

fn stamp(settings: &Settings) -> Result<TimestampSource, SettingError> {
    Ok(match settings.required(&STAMP)?.to_ascii_uppercase().as_str() {
        "FILE_TIME" => TimestampSource::File,
        "FIELD" => TimestampSource::Field(settings.required(&STAMP_FIELD)?.to_owned()),
        _ => TimestampSource::Process,
    })
}

fn charset(
    settings: &Settings,
    setting: &Setting,
) -> Result<Option<&'static Encoding>, SettingError> {
    let Some(name) = settings.text(setting)?.filter(|name| !name.is_empty()) else {
        return Ok(None);
    };
    let known = Encoding::for_label(name.trim().as_bytes());
    let unknown =
        || SettingError::new(setting.name, format!("has the unknown character set {name:?}"));
    known.map(Some).ok_or_else(unknown)
}

fn shape(settings: &Settings, setting: &Setting) -> Result<Option<Schema>, SettingError> {
    let Some(text) = settings.text(setting)?.filter(|text| !text.is_empty()) else {
        return Ok(None);
    };
    let wrong = |reason: String| SettingError::new(setting.name, reason);
    let json = serde_json::from_str(text).map_err(|error| wrong(error.to_string()))?;
    let schema = schema(&json).map_err(wrong)?;
    if schema.fields().is_empty() {
        Err(wrong("must be a STRUCT with at least one field".to_owned()))
    } else {
        Ok(Some(schema))
    }
}

fn times(settings: &Settings) -> Result<TimeParser, SettingError> {
    let formats = settings.list(&FORMATS)?.into_iter().map(|text| {
        let format = DateFormat::new(text);
        format.map(Arc::new).map_err(|error| SettingError::new(FORMATS.name, error.to_string()))
    });
    let name = settings.required(&ZONE)?.trim();
    let unknown = || SettingError::new(ZONE.name, format!("{name:?} is not a known time zone"));
    let zone = match name {
        "UTC" | "GMT" | "Z" => TimeZone::UTC,
        name => TimeZone::get(name).map_err(|_| unknown())?,
    };
    Ok(TimeParser { formats: formats.collect::<Result<_, _>>()?, zone })
}

fn has_header(settings: &Settings) -> Result<bool, SettingError> {
    if settings.given(HEADER.name).is_none() {
        let reason =
            "is required: true if the first row has the field names, false if it is a record";
        return Err(SettingError::new(HEADER.name, reason));
    }
    settings.boolean(&HEADER)
}

fn dialect(format: Format, settings: &Settings) -> Result<CsvDialect, SettingError> {
    let optional = |setting: &Setting| -> Result<Option<i64>, SettingError> {
        settings.text(setting)?.map(|_| settings.integer(setting)).transpose()
    };
    let sign = |number: i64| u8::try_from(number).ok();
    let quote = settings.integer(&QUOTE)?;
    let is_rfc_4180 = settings.boolean(&RFC_4180)?;
    Ok(CsvDialect {
        separator: optional(&SEPARATOR)?.and_then(sign),
        quote: sign(quote).unwrap_or(b'"'),
        escape: optional(&ESCAPE)?.and_then(sign).filter(|_| !is_rfc_4180),
        is_rfc_4180,
        nulls: match settings.required(&NULLS)?.to_ascii_uppercase().as_str() {
            "EMPTY_SEPARATORS" => (true, false),
            "EMPTY_QUOTES" => (false, true),
            "NEITHER" => (false, false),
            _ => (true, true),
        },
        has_header: format == Format::Csv && has_header(settings)?,
        skip: optional(&SKIP)?.map(i64::unsigned_abs),
        exact_names: settings.boolean(&EXACT)?,
    })
}
