//! What a program says of itself.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use connector::{Description, Plugin, Report, Setting, SettingError, SettingType, Settings};
use env::Env;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::process::Process;
use crate::sink::ProgramSink;
use crate::source::ProgramSource;
use crate::supervised::beginning;

/// How long a program may take to describe itself.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an answer of a sink may take.
pub(crate) const RESPONSE_TIMEOUT: Setting = Setting::int(
    "program.answer.timeout.ms",
    "How long to wait for a response from the external connector before restarting it, in \
     milliseconds.",
)
.default("60000")
.between(1, 86_400_000);

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum Role {
    Source,
    Sink,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Described {
    r#type: Role,
    title: String,
    #[serde(default)]
    summary: String,
    #[serde(default)]
    version: String,
    #[serde(default)]
    settings: Vec<DescribedSetting>,
    #[serde(default)]
    example: BTreeMap<String, String>,
    #[serde(default)]
    schemas: bool,
    #[serde(default)]
    committed: bool,
    /// Seconds until a source that has ended well is started again.
    every: Option<u32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DescribedSetting {
    name: String,
    #[serde(default)]
    about: String,
    #[serde(default)]
    r#type: String,
    default: Option<Value>,
    #[serde(default)]
    optional: bool,
}

/// A program that has described itself. What a catalogue shows lives as long as this process.
pub(crate) struct Program {
    pub(crate) env: Env,
    pub(crate) path: PathBuf,
    pub(crate) description: Description,
    /// Whether keys and values stand in envelopes with their schemas.
    pub(crate) has_schemas: bool,
    /// Whether the program reads after it was started: a sink, or a source that wants to hear which
    /// offsets are safe.
    pub(crate) listens: bool,
    pub(crate) every: Duration,
    role: Role,
}

fn kept(text: String) -> &'static str {
    Box::leak(text.into_boxed_str())
}

impl DescribedSetting {
    fn setting(self) -> Result<Setting, String> {
        let make = match self.r#type.as_str() {
            "" | "string" => Setting::string,
            "boolean" => Setting::boolean,
            "int" => Setting::int,
            "long" => Setting::long,
            "double" => Setting::double,
            "list" => Setting::list,
            "password" => Setting::password,
            other => {
                return Err(format!(
                    "its setting {} has the unknown type {other:?}; valid types are string, \
                     boolean, int, long, double, list and password",
                    self.name
                ));
            }
        };
        let setting = make(kept(self.name), kept(self.about));
        Ok(match self.default {
            Some(Value::String(text)) => setting.default(kept(text)),
            Some(value) => setting.default(kept(value.to_string())),
            None if self.optional => setting.or_nothing(),
            None => setting,
        })
    }
}

/// Runs a program to learn what it is.
async fn described(env: &Env, path: &Path) -> Result<Described, String> {
    let mut process = Process::start(env, path).map_err(|error| error.to_string())?;
    process.tell(&json!({"do": "describe"}));
    let response = async {
        match process.lines().await.map_err(|reason| format!("the process {reason}"))? {
            None => Err(format!("the process {}", process.end().await.reason)),
            Some(line) => serde_json::from_slice(&line).map_err(|error| {
                format!(
                    "the process did not print a valid description: {error}: {}",
                    beginning(&line)
                )
            }),
        }
    };
    let late = |_| format!("the process printed nothing within {} s", DESCRIBE_TIMEOUT.as_secs());
    tokio::time::timeout(DESCRIBE_TIMEOUT, response).await.map_err(late)?
}

impl Program {
    pub(crate) async fn describe(env: &Env, path: &Path) -> Result<Self, String> {
        let described = described(env, path).await?;
        let class = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let settings = described.settings.into_iter().map(DescribedSetting::setting);
        let mut settings = settings.collect::<Result<Vec<_>, _>>()?;
        if described.r#type == Role::Sink {
            settings.push(RESPONSE_TIMEOUT);
        }
        let example = described.example.into_iter().map(|(name, value)| (kept(name), kept(value)));
        let example: Box<[(&'static str, &'static str)]> = example.collect();
        let description = Description {
            class: kept(class),
            version: kept(described.version),
            title: kept(described.title),
            summary: kept(described.summary),
            example: Box::leak(example),
            settings: settings.leak(),
            ..Description::DEFAULT
        };
        Ok(Program {
            env: env.clone(),
            path: path.to_owned(),
            description,
            has_schemas: described.schemas,
            listens: described.committed || described.r#type == Role::Sink,
            every: Duration::from_secs(described.every.unwrap_or(60).into()),
            role: described.r#type,
        })
    }

    pub(crate) fn class(&self) -> &'static str {
        self.description.class
    }

    pub(crate) fn plugin(self: &Arc<Self>) -> Plugin {
        match self.role {
            Role::Source => Plugin::Source(Box::new(ProgramSource(Arc::clone(self)))),
            Role::Sink => Plugin::Sink(Box::new(ProgramSink(Arc::clone(self)))),
        }
    }

    /// The values of its settings for the program, in the types that it gave them.
    pub(crate) fn values(&self, settings: &Settings) -> Result<Value, SettingError> {
        let mut values = serde_json::Map::new();
        for setting in self.description.settings {
            let value = match settings.text(setting)? {
                None => Value::Null,
                Some(text) => match setting.setting_type {
                    SettingType::Boolean => settings.boolean(setting)?.into(),
                    SettingType::Int | SettingType::Long => settings.integer(setting)?.into(),
                    SettingType::Double => settings.double(setting)?.into(),
                    SettingType::List => settings.list(setting)?.into(),
                    _ => text.into(),
                },
            };
            values.insert(setting.name.to_owned(), value);
        }
        Ok(Value::Object(values))
    }

    /// The passwords that were given.
    pub(crate) fn secrets(&self, settings: &Settings) -> Vec<String> {
        let secret = |setting: &&Setting| setting.setting_type == SettingType::Password;
        let given = self
            .description
            .settings
            .iter()
            .filter(secret)
            .filter_map(|at| settings.given(at.name));
        given.filter(|given| !given.is_empty()).map(str::to_owned).collect()
    }

    pub(crate) async fn test(&self, settings: &Settings) -> Report {
        let mut report = Report::default();
        match described(&self.env, &self.path).await {
            Ok(_) => report.good("program", format!("{} starts", self.path.display())),
            Err(error) => report.bad("program", format!("{}: {error}", self.path.display())),
        }
        match self.values(settings) {
            Ok(_) => report.good("settings", "all required settings are present"),
            Err(error) => report.bad("settings", error.to_string()),
        }
        report
    }
}
