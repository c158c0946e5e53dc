//! What a task does, whichever vendor's settings describe it.

pub(crate) mod aiven;
pub(crate) mod azure;
pub(crate) mod confluent;
pub(crate) mod endpoint;
pub(crate) mod gcs;
pub(crate) mod s3;

use connector::{Setting, SettingError, Settings};
use object_storage::cloud::Location;

use crate::conditions::Conditions;
use crate::evolution::Compatibility;
use crate::format::{Compression, Format};
use crate::names::Naming;
use crate::view::View;

const LOGICAL_TYPES: Setting = Setting::boolean(
    "logical.types",
    "Whether Debezium's and Avro's dates, timestamps and decimals keep their meaning in Parquet files, \
     instead of becoming integers, text and structs.",
)
.default("true")
.group("Objects");

/// When objects end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rotation {
    /// After so many records of a partition.
    pub(crate) records: Option<u64>,
    /// When a record is so much younger than the first, in milliseconds.
    pub(crate) interval: Option<i64>,
    /// With an interval, also when a record belongs in another directory than the one before.
    pub(crate) on_directory_change: bool,
    /// When so many milliseconds have passed since the first record was taken.
    pub(crate) schedule: Option<i64>,
    /// Before a partition would write to more directories than this.
    pub(crate) open_max: Option<usize>,
    /// Whenever offsets are committed.
    pub(crate) at_flush: bool,
}

/// What becomes of records without a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Nulls {
    Refuse,
    Ignore,
    Write,
    /// Their keys and headers are written to this directory below the topic's.
    Separate(String),
}

/// A kind of object that records are written to.
#[derive(Clone, Debug)]
pub(crate) struct Output {
    pub(crate) view: View,
    pub(crate) format: Format,
    pub(crate) extension: String,
}

#[derive(Clone)]
pub(crate) struct Config {
    pub(crate) location: Location,
    pub(crate) naming: Naming,
    pub(crate) outputs: Vec<Output>,
    pub(crate) compatibility: Compatibility,
    pub(crate) rotation: Rotation,
    pub(crate) nulls: Nulls,
    pub(crate) part_bytes: usize,
    pub(crate) conditions: Conditions,
    pub(crate) content_encoding: Option<String>,
}

/// Returns a value without surrounding blanks, unless that leaves nothing.
fn optional<'a>(
    settings: &'a Settings,
    setting: &Setting,
) -> Result<Option<&'a str>, SettingError> {
    Ok(settings.text(setting)?.map(str::trim).filter(|text| !text.is_empty()))
}

/// Returns one of the allowed words, in lower case.
fn word(settings: &Settings, setting: &Setting) -> Result<String, SettingError> {
    settings.required(setting).map(str::to_ascii_lowercase)
}

fn size(settings: &Settings, setting: &Setting) -> Result<usize, SettingError> {
    Ok(usize::try_from(settings.integer(setting)?).unwrap_or(usize::MAX))
}

/// Reads a compression type. A negative level is the default.
fn compression(
    settings: &Settings,
    setting: &Setting,
    level: i64,
) -> Result<Compression, SettingError> {
    Ok(match word(settings, setting)?.as_str() {
        "gzip" => Compression::Gzip(u32::try_from(level).unwrap_or(6)),
        "zstd" => Compression::Zstd,
        "snappy" => Compression::Snappy,
        _ => Compression::None,
    })
}

/// Rejects settings that would make the name of every object invalid.
fn check_names(
    location: &Location,
    naming: &Naming,
    setting: &Setting,
) -> Result<(), SettingError> {
    let path = location.path(&naming.sample());
    path.map(drop).map_err(|why| SettingError::new(setting.name, format!("is not usable: {why}")))
}
