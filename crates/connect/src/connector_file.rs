//! Files with a connector: JSON as for the REST interface, a plain object of settings, or
//! properties.

use serde::Deserialize;

use crate::Properties;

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
    name: String,
    config: Properties,
    #[serde(default)]
    initial_state: Option<String>,
}

impl ConnectorFile {
    /// Reads a file's content.
    ///
    /// # Errors
    /// It has none of the forms, or no name.
    pub fn read(content: &[u8]) -> Result<Self, String> {
        let is_json = content.trim_ascii_start().starts_with(b"{");
        if is_json {
            // Syntax first: otherwise the wrong form fails earlier, at a line that is correct.
            let json: serde_json::Value = serde_json::from_slice(content)
                .map_err(|error| format!("invalid JSON: {error}"))?;
            if json["config"].is_object() {
                let Request { name, config, initial_state } = serde_json::from_slice(content)
                    .map_err(|error| format!("invalid connector config: {error}"))?;
                return Ok(ConnectorFile { name, settings: config, initial_state });
            }
        }
        let settings: Properties = if is_json {
            serde_json::from_slice(content).map_err(|error| {
                format!(
                    "expected {{\"name\": …, \"config\": {{…}}}} or a JSON object of strings: \
                     {error}"
                )
            })?
        } else {
            let properties =
                config::properties::parse(content).map_err(|error| error.to_string())?;
            properties.into_iter().map(|property| (property.name, property.value)).collect()
        };
        let name = settings.get("name").cloned().ok_or("the connector has no name")?;
        Ok(ConnectorFile { name, settings, initial_state: None })
    }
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
    fn all_forms_say_the_same() {
        let forms = [
            r#" {"name": "a", "config": {"name": "a", "x": "1"}}"#,
            r#"{"name": "a", "x": "1"}"#,
            "name=a\nx=1\n",
        ];
        let read = forms.map(|text| ConnectorFile::read(text.as_bytes()).expect(text));
        assert!(read.iter().all(|file| *file == read[0]));
        for wrong in ["", "x=1", "{}", r#"{"name": "a", "config": {"x": {}}}"#, "{"] {
            assert!(ConnectorFile::read(wrong.as_bytes()).is_err(), "{wrong}");
        }
    }
}
