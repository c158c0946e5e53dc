//! The settings of all sources for folders, and what they mean.

use std::path::PathBuf;
use std::sync::Arc;

use connector::{Data, Importance, Schema, Setting, SettingError, Settings, Value};
use convert::{DateFormat, Pattern};
use encoding_rs::Encoding;

use crate::csv::Signs;
use crate::shape::{Times, schema};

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
pub(crate) enum Stamp {
    Process,
    File,
    Field(String),
}

#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) format: Format,
    pub(crate) topic: Arc<str>,
    pub(crate) input: PathBuf,
    pub(crate) finished: Option<PathBuf>,
    pub(crate) errors: Option<PathBuf>,
    pub(crate) pattern: Pattern,
    pub(crate) cleanup: Cleanup,
    pub(crate) halts: bool,
    pub(crate) age_ms: i64,
    pub(crate) pause_ms: u64,
    pub(crate) batch: usize,
    pub(crate) stamp: Stamp,
    pub(crate) has_headers: bool,
    pub(crate) charset: Option<&'static Encoding>,
    pub(crate) schema: Option<Arc<Schema>>,
    pub(crate) value_name: String,
    pub(crate) key_fields: Vec<String>,
    pub(crate) key_name: String,
    pub(crate) times: Times,
    pub(crate) signs: Signs,
    /// The name of the elements that are records.
    pub(crate) element: Option<String>,
    /// Which of how many tasks this is: each has files of its own.
    pub(crate) share: (usize, usize),
}

const TOPIC: Setting = Setting::string("topic", "The topic that gets the records.")
    .not_empty()
    .importance(Importance::High);
pub(crate) const INPUT: Setting = Setting::string("input.path", "The folder with the files.")
    .not_empty()
    .importance(Importance::High)
    .group("Files");
const PATTERN: Setting =
    Setting::string("input.file.pattern", "A regular expression for the whole names of the files.")
        .default(".*")
        .importance(Importance::High)
        .group("Files");
const CLEANUP: Setting =
    Setting::string("cleanup.policy", "What happens to a file once all of its records are safe.")
        .default("MOVE")
        .one_of(&["MOVE", "MOVEBYDATE", "DELETE", "NONE"])
        .group("Files");
const FINISHED: Setting =
    Setting::string("finished.path", "The folder to which files are moved that were read.")
        .or_nothing()
        .importance(Importance::High)
        .group("Files");
const ERRORS: Setting = Setting::string(
    "error.path",
    "The folder to which files are moved that cannot be read to their end.",
)
.or_nothing()
.importance(Importance::High)
.group("Files");
const HALTS: Setting = Setting::boolean(
    "halt.on.error",
    "Whether the task stops at such a file, or goes on with the next one.",
)
.default("true")
.group("Files");
const AGE: Setting = Setting::long(
    "file.minimum.age.ms",
    "How long a file must not have changed, so that it is complete.",
)
.default("0")
.between(0, i64::MAX)
.group("Files");
const PAUSE: Setting = Setting::long("empty.poll.wait.ms", "How often new files are looked for.")
    .default("500")
    .between(1, i32::MAX as i64)
    .importance(Importance::Low)
    .group("Files");
const BATCH: Setting = Setting::int("batch.size", "The most records that are read at once.")
    .default("1000")
    .between(1, 100_000)
    .importance(Importance::Low)
    .group("Records");
const METADATA: Setting = Setting::string(
    "metadata.location",
    "HEADERS: records have the name, the path, the length and the time of their file in headers.",
)
.default("HEADERS")
.one_of(&["HEADERS", "NONE"])
.group("Records");
const STAMP: Setting = Setting::string(
    "timestamp.mode",
    "The time of a record is that of its reading, of its file, or in a field.",
)
.default("PROCESS_TIME")
.one_of(&["PROCESS_TIME", "FILE_TIME", "FIELD"])
.group("Records");
const STAMP_FIELD: Setting =
    Setting::string("timestamp.field", "The field with the time, for timestamp.mode=FIELD.")
        .or_nothing()
        .group("Records");
const FORMATS: Setting = Setting::list(
    "parser.timestamp.date.formats",
    "Forms of dates and times, as for Java's SimpleDateFormat; the first that fits counts. In UTC.",
)
.default("yyyy-MM-dd'T'HH:mm:ss,yyyy-MM-dd HH:mm:ss,yyyy-MM-dd")
.group("Records");
const SCHEMA: Setting = Setting::string(
    "value.schema",
    "The schema of values, in JSON. Without one, the fields of tables are texts.",
)
.or_nothing()
.group("Records");
const KEY_SCHEMA: Setting = Setting::string(
    "key.schema",
    "The schema of keys, in JSON; it has some of the value's fields.",
)
.or_nothing()
.group("Records");
const KEY_FIELDS: Setting =
    Setting::list("schema.generation.key.fields", "The value's fields that are the key, too.")
        .or_nothing()
        .group("Records");
const KEY_NAME: Setting =
    Setting::string("schema.generation.key.name", "The name of a key's schema.")
        .default("com.github.jcustenborder.kafka.connect.model.Key")
        .importance(Importance::Low)
        .group("Records");
const VALUE_NAME: Setting =
    Setting::string("schema.generation.value.name", "The name of a value's schema.")
        .default("com.github.jcustenborder.kafka.connect.model.Value")
        .importance(Importance::Low)
        .group("Records");
const CHARSET: Setting = Setting::string(
    "file.charset",
    "The encoding of the files, such as UTF-8 or windows-1252. Without it, it is found out.",
)
.or_nothing()
.group("Files");
const CSV_CHARSET: Setting = Setting::string(
    "csv.file.charset",
    "The encoding of the files, such as UTF-8 or windows-1252. Without it, it is found out.",
)
.or_nothing()
.group("Table");
const HEADER: Setting = Setting::boolean(
    "csv.first.row.as.header",
    "Whether the first row has the names of the fields.",
)
.default("false")
.importance(Importance::High)
.group("Table");
const SEPARATOR: Setting = Setting::int(
    "csv.separator.char",
    "The number of the sign between fields: 44 is a comma, 59 a semicolon, 9 a tab. Without it, it is \
     found out.",
)
.or_nothing()
.between(1, 127)
.group("Table");
const QUOTE: Setting = Setting::int("csv.quote.char", "The number of the sign around texts.")
    .default("34")
    .between(0, 127)
    .group("Table");
const ESCAPE: Setting = Setting::int(
    "csv.escape.char",
    "The number of the sign before a quote within a text. Without it quotes are doubled.",
)
.or_nothing()
.between(1, 127)
.group("Table");
const SKIP: Setting = Setting::int(
    "csv.skip.lines",
    "How many rows stand above the header or the first record. Without it, titles are recognized.",
)
.or_nothing()
.between(0, 1_000_000)
.group("Table");
const EXACT: Setting = Setting::boolean(
    "csv.case.sensitive.field.names",
    "Whether names in the header have the same case as those of the schema.",
)
.default("false")
.importance(Importance::Low)
.group("Table");
const ELEMENT: Setting = Setting::string(
    "xml.record.element",
    "The name of the elements that are records. Without it, these are the children of the outermost.",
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
            TOPIC, INPUT, PATTERN, CLEANUP, FINISHED, ERRORS, HALTS, AGE, PAUSE, BATCH, METADATA, STAMP,
            $($own),*
        ]
    };
}

impl Format {
    pub(crate) fn settings(self) -> &'static [Setting] {
        const CSV: &[Setting] = with_common![
            HEADER,
            SEPARATOR,
            QUOTE,
            ESCAPE,
            SKIP,
            EXACT,
            CSV_CHARSET,
            SCHEMA,
            KEY_SCHEMA,
            KEY_FIELDS,
            KEY_NAME,
            VALUE_NAME,
            STAMP_FIELD,
            FORMATS
        ];
        const JSON: &[Setting] =
            with_common![CHARSET, SCHEMA, KEY_SCHEMA, KEY_FIELDS, KEY_NAME, STAMP_FIELD, FORMATS];
        const XML: &[Setting] = with_common![
            ELEMENT,
            CHARSET,
            SCHEMA,
            KEY_SCHEMA,
            KEY_FIELDS,
            KEY_NAME,
            STAMP_FIELD,
            FORMATS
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

impl Plan {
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
        let pattern = Pattern::new(settings.required(&PATTERN)?);
        let key = shape(settings, &KEY_SCHEMA)?;
        let owned = |names: Vec<&str>| names.into_iter().map(str::to_owned).collect::<Vec<_>>();
        let plan = Plan {
            format,
            topic: settings.required(&TOPIC)?.into(),
            input: settings.required(&INPUT)?.into(),
            finished: path(&FINISHED)?,
            errors: path(&ERRORS)?,
            pattern: pattern.map_err(|reason| SettingError::new(PATTERN.name, reason))?,
            cleanup: cleanup(settings)?,
            halts: settings.boolean(&HALTS)?,
            age_ms: settings.integer(&AGE)?,
            pause_ms: number(&PAUSE)?,
            batch: size(&BATCH)?,
            stamp: stamp(settings)?,
            has_headers: settings.required(&METADATA)?.eq_ignore_ascii_case("HEADERS"),
            charset: charset(
                settings,
                if format == Format::Csv { &CSV_CHARSET } else { &CHARSET },
            )?,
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
            signs: signs(settings)?,
            element: settings.text(&ELEMENT)?.map(str::to_owned),
            share: (size(&TASK)?, size(&TASKS)?),
        };
        if matches!(plan.cleanup, Cleanup::Move | Cleanup::MoveByDate) && plan.finished.is_none() {
            let reason = "is missing; with cleanup.policy=DELETE or NONE it is not needed";
            return Err(SettingError::new(FINISHED.name, reason));
        }
        Ok(plan)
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

fn stamp(settings: &Settings) -> Result<Stamp, SettingError> {
    Ok(match settings.required(&STAMP)?.to_ascii_uppercase().as_str() {
        "FILE_TIME" => Stamp::File,
        "FIELD" => Stamp::Field(settings.required(&STAMP_FIELD)?.to_owned()),
        _ => Stamp::Process,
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
    let unknown = || SettingError::new(setting.name, format!("is {name:?}, an unknown encoding"));
    known.map(Some).ok_or_else(unknown)
}

fn shape(settings: &Settings, setting: &Setting) -> Result<Option<Schema>, SettingError> {
    let Some(text) = settings.text(setting)?.filter(|text| !text.is_empty()) else {
        return Ok(None);
    };
    let wrong = |reason: String| SettingError::new(setting.name, reason);
    let json = serde_json::from_str(text).map_err(|error| wrong(error.to_string()))?;
    let schema = schema(&json).map_err(wrong)?;
    match schema.fields().is_empty() {
        true => Err(wrong("is no STRUCT with fields".to_owned())),
        false => Ok(Some(schema)),
    }
}

fn times(settings: &Settings) -> Result<Times, SettingError> {
    let formats = settings.list(&FORMATS)?.into_iter().map(|text| {
        let format = DateFormat::new(text);
        format.map(Arc::new).map_err(|error| SettingError::new(FORMATS.name, error.to_string()))
    });
    Ok(Times { formats: formats.collect::<Result<_, _>>()? })
}

fn signs(settings: &Settings) -> Result<Signs, SettingError> {
    let optional = |setting: &Setting| -> Result<Option<i64>, SettingError> {
        settings.text(setting)?.map(|_| settings.integer(setting)).transpose()
    };
    let sign = |number: i64| u8::try_from(number).ok();
    let quote = settings.integer(&QUOTE)?;
    Ok(Signs {
        separator: optional(&SEPARATOR)?.and_then(sign),
        quote: sign(quote).unwrap_or(b'"'),
        escape: optional(&ESCAPE)?.and_then(sign),
        has_header: settings.boolean(&HEADER)?,
        skip: optional(&SKIP)?.and_then(|count| usize::try_from(count).ok()),
        exact_names: settings.boolean(&EXACT)?,
    })
}
