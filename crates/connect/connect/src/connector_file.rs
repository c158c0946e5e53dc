//! Files with a connector: JSON as for the REST interface, a plain object of settings, or
//! properties.

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::Properties;
use crate::json_config::JsonConfig;

/// A connector as a file has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectorFile {
    pub name: String,
    pub settings: Properties,
    /// `RUNNING`, `PAUSED` or `STOPPED`.
    pub initial_state: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    name: Option<String>,
    config: JsonConfig,
    initial_state: Option<String>,
    /// The response to `GET /connectors/NAME` has these two as well.
    #[serde(rename = "tasks")]
    _tasks: Option<IgnoredAny>,
    #[serde(rename = "type")]
    _type: Option<IgnoredAny>,
}

impl ConnectorFile {
    /// Reads a file's content.
    ///
    /// # Errors
    /// It has none of the forms, or no name.
    pub fn read(content: &[u8]) -> Result<Self, String> {
        if content.starts_with(b"\xff\xfe") || content.starts_with(b"\xfe\xff") {
            return Err("the file is in UTF-16; save it as UTF-8".to_owned());
        }
        let content = content.strip_prefix(b"\xef\xbb\xbf").unwrap_or(content);
        let (name, settings, initial_state) = if is_json(content) {
            read_json(content)?
        } else {
            let properties =
                config::properties::parse(content).map_err(|error| error.to_string())?;
            (None, properties.into_iter().map(|it| (it.name, it.value)).collect(), None)
        };
        let name = name.or_else(|| settings.get("name").cloned());
        Ok(ConnectorFile {
            name: name.ok_or("the connector has no name")?,
            settings,
            initial_state,
        })
    }
}

/// Comments are skipped here, so that one in a JSON file is reported as the syntax error it is.
fn is_json(content: &[u8]) -> bool {
    let mut lines = content.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with(b"#"));
    first.is_some_and(|line| [&b"{"[..], b"//", b"/*"].iter().any(|start| line.starts_with(start)))
}

fn read_json(content: &[u8]) -> Result<(Option<String>, Properties, Option<String>), String> {
    // Syntax first: otherwise the wrong form fails earlier, at a line that is correct.
    let json: serde_json::Value = serde_json::from_slice(content).map_err(|error| {
        let line = content.split(|byte| *byte == b'\n').nth(error.line().saturating_sub(1));
        let at = line.and_then(|line| line.get(error.column().saturating_sub(1)));
        let hint = if matches!(at, Some(b'/' | b'#')) { "; JSON has no comments" } else { "" };
        format!("invalid JSON: {error}{hint}")
    })?;
    let invalid = |error| format!("invalid connector config: {error}");
    if !json["config"].is_object() {
        let JsonConfig(settings) = serde_json::from_slice(content).map_err(invalid)?;
        return Ok((None, settings, None));
    }
    let Request { name, config, initial_state, .. } =
        serde_json::from_slice(content).map_err(invalid)?;
    Ok((name, config.0, initial_state))
}

#[cfg(test)]
mod tests {
    use super::ConnectorFile;

    #[test]
    fn a_syntax_error_is_reported_at_its_own_line() {
        let text = "{\n\"name\": \"a\",\n\"config\": {\n\"x\": \"1\"\n\"y\": \"2\"\n}}";
        let error = ConnectorFile::read(text.as_bytes()).expect_err("a comma is missing");
        assert!(error.starts_with("invalid JSON") && error.contains("line 5"), "{error}");
    }

    #[test]
    fn numbers_and_booleans_keep_their_text_and_comments_are_named() {
        let file = ConnectorFile::read(br#"{"name": "a", "x": 1.50, "y": true}"#).expect("valid");
        assert_eq!([&file.settings["x"], &file.settings["y"]], ["1.50", "true"]);
        for text in ["// orders\n{\"name\": \"a\"}", "# orders\n{\"name\": \"a\"}"] {
            let error = ConnectorFile::read(text.as_bytes()).expect_err(text);
            assert!(error.ends_with("line 1 column 1; JSON has no comments"), "{error}");
        }
    }

    #[test]
    fn all_forms_say_the_same() {
        let forms = [
            r#" {"name": "a", "config": {"name": "a", "x": "1"}}"#,
            r#"{"name": "a", "x": "1"}"#,
            "name=a\nx=1\n",
            "\u{feff}{\"name\": \"a\", \"x\": 1}",
            r#"{"config": {"name": "a", "x": 1}, "tasks": [], "type": "sink"}"#,
        ];
        let read = forms.map(|text| ConnectorFile::read(text.as_bytes()).expect(text));
        assert!(read.iter().all(|file| *file == read[0]));
        for wrong in ["", "x=1", "{}", r#"{"name": "a", "config": {"x": {}}}"#, "{"] {
            assert!(ConnectorFile::read(wrong.as_bytes()).is_err(), "{wrong}");
        }
    }
}
