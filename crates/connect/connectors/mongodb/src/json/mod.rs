//! Extended JSON as MongoDB's Java driver reads and writes it.

mod read;
mod write;

use bson::{Bson, Document};
use connector::{Setting, SettingError, Settings};
pub(crate) use read::{DEPTH_MAX, parse};
pub(crate) use write::{Mode, Writer};

pub(crate) fn parse_document(text: &str) -> Result<Document, String> {
    match parse(text)? {
        Bson::Document(document) => Ok(document),
        _ => Err("is not a JSON object".to_owned()),
    }
}

/// Reads a setting that is empty or an object.
pub(crate) fn document_setting(
    settings: &Settings,
    setting: &Setting,
) -> Result<Option<Document>, SettingError> {
    let text = Some(settings.required(setting)?.trim()).filter(|text| !text.is_empty());
    text.map(parse_document).transpose().map_err(|reason| SettingError::new(setting.name, reason))
}

/// Reads a setting that is empty or an array of objects, such as a pipeline.
pub(crate) fn array_setting(
    settings: &Settings,
    setting: &Setting,
) -> Result<Vec<Document>, SettingError> {
    let text = settings.required(setting)?.trim();
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let value = parse(text).map_err(|reason| SettingError::new(setting.name, reason))?;
    let documents = value
        .as_array()
        .and_then(|values| values.iter().map(|value| value.as_document().cloned()).collect());
    documents.ok_or_else(|| SettingError::new(setting.name, "must be a JSON array of objects"))
}

#[cfg(test)]
mod tests;
