//! URL templates, whose path may depend on the record.

use connector::{Data, Refused, Setting, SettingError, SinkRecord};
use connector_io::{Endpoint, encode};
use convert::java_text;

/// A URL whose path may have placeholders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UrlTemplate {
    pub(crate) endpoint: Endpoint,
    /// The path and what follows the question mark.
    target: Vec<Segment>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Segment {
    Text(String),
    Topic,
    Key,
    Field(String),
}

/// Characters that have a meaning in a path or a query, and stay as they are.
const KEPT: &[u8] = b"/?&=%+:;,@!$'()*";

impl UrlTemplate {
    /// Reads an address; user and password in it are returned beside it.
    ///
    /// # Errors
    /// It is none.
    pub(crate) fn read(
        setting: &Setting,
        text: &str,
        has_placeholders: bool,
    ) -> Result<(Self, Option<(String, String)>), SettingError> {
        let wrong = |reason: String| SettingError::new(setting.name, reason);
        let (endpoint, credentials) = Endpoint::parse(setting, text)?;
        let target = if has_placeholders {
            segments(&endpoint.target).map_err(wrong)?
        } else {
            vec![Segment::Text(encode(&endpoint.target, KEPT))]
        };
        Ok((UrlTemplate { endpoint, target }, credentials))
    }

    /// Returns whether records of one topic can have different paths.
    pub(crate) fn depends_on_record(&self) -> bool {
        self.target.iter().any(|segment| matches!(segment, Segment::Key | Segment::Field(_)))
    }

    /// Returns whether the key names a resource, so that a tombstone has the path of its records.
    pub(crate) fn is_keyed(&self) -> bool {
        self.target.contains(&Segment::Key)
            && !self.target.iter().any(|segment| matches!(segment, Segment::Field(_)))
    }

    /// Returns the path for a record.
    ///
    /// # Errors
    /// The record does not have what a placeholder asks for.
    pub(crate) fn target(&self, record: &SinkRecord) -> Result<String, Refused> {
        let mut target = String::new();
        let mut starts = Vec::new();
        for piece in &self.target {
            let value = match piece {
                Segment::Text(text) => {
                    target.push_str(text);
                    continue;
                }
                Segment::Topic => record.record.topic.to_string(),
                Segment::Key => text(&record.record.key).ok_or_else(|| {
                    Refused("the URL contains ${key}, but the record key is null".to_owned())
                })?,
                Segment::Field(name) => {
                    let found = record.record.value.field(name);
                    let found = found.map(|(value, schema)| Data {
                        schema: schema.cloned(),
                        value: value.clone(),
                    });
                    found.as_ref().and_then(text).ok_or_else(|| {
                        Refused(format!(
                            "the URL needs field {name}, which is missing or null in the record \
                             value"
                        ))
                    })?
                }
            };
            if value.is_empty() && record.record.value.value.is_null() {
                return Err(Refused(
                    "an empty value cannot name the resource to delete".to_owned(),
                ));
            }
            starts.push(target.len());
            target.push_str(&encode(&value, b""));
        }
        let path = target.split('?').next().unwrap_or_default();
        for (before, _) in starts.into_iter().filter_map(|at| path.split_at_checked(at)) {
            let start = before.rfind('/').map_or(0, |slash| slash + 1);
            let segment = path[start..].split('/').next().unwrap_or_default();
            // Servers resolve these, even when they are encoded, to another resource.
            if ["", ".", ".."].contains(&segment) {
                return Err(Refused(format!("{segment:?} cannot be a segment of the URL's path")));
            }
        }
        Ok(target)
    }
}

fn text(data: &Data) -> Option<String> {
    (!data.value.is_null()).then(|| java_text(data))
}

/// Splits `/${topic}/${key}` at its placeholders.
fn segments(mut text: &str) -> Result<Vec<Segment>, String> {
    let mut segments = Vec::new();
    while let Some((before, rest)) = text.split_once("${") {
        let (name, after) = rest.split_once('}').ok_or("contains ${ without a closing brace")?;
        segments.push(Segment::Text(encode(before, KEPT)));
        segments.push(match name {
            "topic" => Segment::Topic,
            "key" => Segment::Key,
            field => Segment::Field(field.to_owned()),
        });
        text = after;
    }
    segments.push(Segment::Text(encode(text, KEPT)));
    Ok(segments)
}

#[cfg(test)]
mod tests {
    use connector::Value;

    use super::*;
    use connector_testkit::record;

    const URL: Setting = Setting::string("url", "");

    #[test]
    fn placeholders_are_filled_and_what_users_wrote_stays_text() {
        let text = "https://me:p%40ss@api.example/v1/${topic}/${key}?by=${who}&x=a b";
        let (address, auth) = UrlTemplate::read(&URL, text, true).expect("an IP address");
        assert_eq!(
            (address.endpoint.host.as_str(), address.endpoint.port, address.endpoint.secure),
            ("api.example", 443, true)
        );
        assert_eq!(auth, Some(("me".to_owned(), "p@ss".to_owned())));
        let mut record = record("a/b", 0, r#"{"who": "x&y"}"#);
        record.record.key = Data::plain(Value::text("../k?"));
        let target = address.target(&record).expect("a path");
        assert_eq!(target, "/v1/a%2Fb/..%2Fk%3F?by=x%26y&x=a%20b");
        record.record.key = Data::NULL;
        assert_eq!(
            address.target(&record).expect_err("no key").0,
            "the URL contains ${key}, but the record key is null"
        );
    }

    #[test]
    fn what_is_no_address_says_why() {
        for (text, reason) in [
            ("localhost:80/x", "has no scheme, such as http://"),
            ("ftp://a/", "must start with http:// or https://"),
            ("http://a/${key", "contains ${ without a closing brace"),
        ] {
            let error = UrlTemplate::read(&URL, text, true).expect_err(text);
            assert_eq!(error.reason, reason);
        }
    }

    #[test]
    fn a_value_never_names_another_resource() {
        let target = |url: &str, key: &str| {
            let mut record = connector_testkit::record("t", 0, "{}");
            record.record.key = Data::plain(connector::Value::text(key));
            UrlTemplate::read(&Setting::string("url", ""), url, true)
                .unwrap()
                .0
                .target(&record)
                .ok()
        };
        for (url, key) in
            [("http://h/u/${key}", ""), ("http://h/${key}/x?a", ""), ("http://h/u/.${key}", ".")]
        {
            assert_eq!(target(url, key), None, "{url}");
        }
        assert_eq!(target("http://h/u?q=${key}", "").unwrap(), "/u?q=");
    }
}
