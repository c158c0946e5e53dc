//! What an exporter is told, and how far it came.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sorting::CollectMap as _;
use web::Credentials;
use web::client::Target;

use crate::error::Error;
use crate::stored::or_default;
use crate::subject::{DEFAULT_CONTEXT, Subject, context_name};

/// Stands in answers for what is secret. If it comes back, the secret stays as it was.
const HIDDEN: &str = "[hidden]";
const URL: &str = "schema.registry.url";
const USER: &str = "basic.auth.user.info";
/// The longest name, in characters.
const NAME_MAX: usize = 249;

/// An exporter as it is stored.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Exporter {
    pub(super) info: Info,
    pub(super) status: Status,
}

/// What a user says of an exporter.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Info {
    #[serde(deserialize_with = "or_default")]
    pub(super) name: String,
    pub(super) context_type: ContextType,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "String::is_empty")]
    pub(super) context: String,
    #[serde(deserialize_with = "or_default")]
    pub(super) subjects: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) subject_rename_format: String,
    #[serde(deserialize_with = "or_default")]
    pub(super) config: BTreeMap<String, String>,
}

/// In which context the copies are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(super) enum ContextType {
    /// One that is named after this cluster.
    #[default]
    Auto,
    Custom,
    /// That of the original.
    None,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(super) enum Phase {
    Starting,
    Running,
    Paused,
    /// The other registry refuses something; it has to be resumed.
    Error,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Status {
    pub(super) state: Phase,
    /// The offset in the topic of the schemas up to which all are copied.
    pub(super) offset: i64,
    /// When it came there, in seconds since 1970.
    pub(super) ts: i64,
    pub(super) trace: String,
}

impl Status {
    pub(super) const START: Status =
        Status { state: Phase::Starting, offset: -1, ts: 0, trace: String::new() };
}

/// Why a request about exporters is refused, with the codes of Confluent's registry.
pub(super) fn refused(code: u32, what: impl Into<String>) -> Error {
    Error::Exporter(code, what.into())
}

impl Info {
    /// Completes what was left out, and checks it.
    ///
    /// # Errors
    /// Name, settings or subjects are wrong.
    pub(super) fn checked(mut self) -> Result<Self, Error> {
        let is_plain = |text: &str| !text.chars().any(|c| c.is_control() || "/:".contains(c));
        let is_named = !self.name.trim().is_empty() && self.name.chars().count() <= NAME_MAX;
        if !is_named || !is_plain(&self.name) {
            return Err(refused(40950, "Missing or invalid exporter name"));
        }
        if self.subjects.is_empty() {
            self.subjects = vec!["*".to_owned()];
        }
        if self.subject_rename_format.is_empty() {
            "${subject}".clone_into(&mut self.subject_rename_format);
        }
        let is_one = self.subjects.len() == 1 && !self.subjects[0].ends_with('*');
        if !is_one && !self.subject_rename_format.contains("${subject}") {
            let what = "subjectRenameFormat must contain ${subject}, or several subjects get the same \
                 name";
            return Err(refused(40952, what));
        }
        self.target()?;
        self.credentials()?;
        if self.context_type == ContextType::Custom {
            let name = context_name(&self.context).filter(|name| name.len() > 1);
            self.context =
                name.ok_or_else(|| refused(40951, "contextType CUSTOM requires a context"))?;
        }
        Ok(self)
    }

    /// Where the other registry is.
    pub(super) fn target(&self) -> Result<Target, Error> {
        let url = self.config.get(URL).and_then(|urls| urls.split(',').next());
        url.and_then(Target::parse).ok_or_else(|| {
            let what = format!(
                "Missing or invalid exporter config: {URL} must be a URL such as http://host:port"
            );
            refused(40951, what)
        })
    }

    pub(super) fn credentials(&self) -> Result<Option<Credentials>, Error> {
        let user = self.config.get(USER).filter(|user| !user.is_empty());
        let what = || {
            refused(
                40951,
                format!("Invalid exporter config: {USER} must have the form user:password"),
            )
        };
        user.map(|user| Credentials::parse(user).ok_or_else(what)).transpose()
    }

    /// The settings as they are shown.
    pub(super) fn shown_config(&self) -> BTreeMap<String, String> {
        let shown = self.config.iter().map(|(name, value)| {
            let value = match (name.as_str(), value.split_once(':')) {
                (USER, Some((user, _))) => format!("{user}:{HIDDEN}"),
                _ if is_secret(name) => HIDDEN.to_owned(),
                _ => value.clone(),
            };
            (name.clone(), value)
        });
        shown.collect_map()
    }

    /// Takes settings over; those that were shown as hidden stay.
    pub(super) fn set_config(&mut self, config: BTreeMap<String, String>) {
        let before = std::mem::replace(&mut self.config, config);
        // A secret does not follow to another address.
        let is_same = before.get(URL) == self.config.get(URL);
        for (name, value) in &mut self.config {
            let old = before.get(name).filter(|_| is_same && value.ends_with(HIDDEN));
            if let Some(old) = old {
                value.clone_from(old);
            }
        }
    }

    /// Whether a subject is copied. `*` at the end stands for anything, `:*:` for all contexts.
    pub(super) fn takes(&self, subject: &str) -> bool {
        let found = Subject::read(subject);
        self.subjects.iter().any(|wanted| {
            let wanted = Subject::read(wanted);
            let in_context = wanted.context == "*" || wanted.context == found.context;
            in_context
                && match wanted.name.strip_suffix('*') {
                    Some(start) => found.name.starts_with(start),
                    None => found.name == wanted.name,
                }
        })
    }

    /// The name of a subject in the other registry. `own` names this cluster. Ids are counted in each
    /// context, so those of several contexts stay apart.
    pub(super) fn renamed(&self, subject: &str, own: &str) -> String {
        let Subject { context, name } = Subject::read(subject);
        let name = self.subject_rename_format.replace("${subject}", name);
        let around = match self.context_type {
            ContextType::None => return Subject { context, name: &name }.qualified(),
            ContextType::Custom => self.context.clone(),
            ContextType::Auto => format!(".{own}"),
        };
        let inside = if context == DEFAULT_CONTEXT { "" } else { context };
        Subject { context: &format!("{around}{inside}"), name: &name }.qualified()
    }
}

fn is_secret(name: &str) -> bool {
    ["password", "secret", "token", "key"].iter().any(|word| name.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(text: &str) -> Result<Info, Error> {
        serde_json::from_str::<Info>(text).expect("it is JSON").checked()
    }

    #[test]
    fn subjects_are_chosen_and_renamed() {
        let config = r#""config": {"schema.registry.url": "http://b:8081"}"#;
        let info =
            |text: &str| info(&format!("{{\"name\": \"e\", {text} {config}}}")).expect("good");
        let all = info("");
        assert!(all.takes("a") && !all.takes(":.c:a"));
        assert_eq!(all.renamed("a", "one"), ":.one:a");
        let some = info(
            r#""subjects": ["a*", ":*:b"], "contextType": "CUSTOM", "context": "x",
               "subjectRenameFormat": "dc_${subject}","#,
        );
        assert!(some.takes("ab") && some.takes(":.c:b") && !some.takes("c"));
        assert_eq!(some.renamed(":.c:b", "one"), ":.x.c:dc_b");
        assert_eq!(info(r#""contextType": "NONE","#).renamed(":.c:b", "one"), ":.c:b");
    }

    #[test]
    fn what_is_wrong_has_its_code() {
        for (text, code) in [
            ("{}", 40950),
            (r#"{"name": "a/b"}"#, 40950),
            (r#"{"name": "a"}"#, 40951),
            (r#"{"name": "a", "config": {"schema.registry.url": "b:8081"}}"#, 40951),
        ] {
            assert_eq!(info(text).expect_err(text).code(), code, "{text}");
        }
    }

    #[test]
    fn passwords_are_not_shown_and_stay() {
        let text = r#"{"name": "a", "config": {"schema.registry.url": "http://b", "basic.auth.user.info": "ann:x:y"}}"#;
        let mut info = info(text).expect("good");
        let shown = info.shown_config();
        assert_eq!(shown[USER], "ann:[hidden]");
        let before = info.clone();
        info.set_config(shown);
        assert_eq!(info, before);
    }
}
