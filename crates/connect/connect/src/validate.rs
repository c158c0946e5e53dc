//! Checks the settings of a connector, and describes them so that a form can be built.

use connector::{
    Allowed, Default, Importance, Plugin, Setting, SettingError, SettingType, Settings, Width,
};
use serde::Serialize;

use crate::Properties;
use crate::catalogue::Catalogue;
use crate::connector_settings::{
    CLASS, OF_ALL, OF_SINKS, OF_SOURCES, OFFSETS_TOPIC, PREDICATES, TOPICS, TOPICS_REGEX,
    TRANSFORMS,
};
use crate::error::ApiError;
use crate::original_defaults;
use crate::review::review;
use crate::task::{NewTopics, Pipeline, check_guarantee, topics_regex};
use crate::worker::Worker;

/// A little more than a connector may take, so that its own message comes first.
const CONNECT_MAX: std::time::Duration = std::time::Duration::from_secs(15);
const SIMPLE_HEADERS: &str = "org.apache.kafka.connect.storage.SimpleHeaderConverter";

/// What a check found, as the REST interface shows it.
#[derive(Debug, Serialize)]
pub(crate) struct Validation {
    pub(crate) name: String,
    pub(crate) error_count: usize,
    pub(crate) groups: Vec<String>,
    pub(crate) configs: Vec<Checked>,
    /// Kafka Connect has no such field, so it is left out if empty.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
    /// The original connector's defaults for the unset settings in which this worker differs.
    #[serde(skip_serializing_if = "Properties::is_empty")]
    original_defaults: Properties,
}

/// A setting, its value, and what is wrong with it.
#[derive(Debug, Serialize)]
pub(crate) struct Checked {
    pub(crate) definition: Definition,
    pub(crate) value: CheckedValue,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Definition {
    pub(crate) name: String,
    #[serde(rename = "type")]
    setting_type: &'static str,
    required: bool,
    default_value: Option<String>,
    importance: &'static str,
    documentation: String,
    group: Option<String>,
    width: &'static str,
    display_name: String,
    dependents: Vec<String>,
    order_in_group: i32,
}

#[derive(Debug, Serialize)]
pub(crate) struct CheckedValue {
    name: String,
    value: Option<String>,
    recommended_values: Vec<String>,
    errors: Vec<String>,
    visible: bool,
}

/// Whether a validation may connect to the other system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Depth {
    Offline,
    Connect,
    /// As `Connect`, for a config that an undo brings back. The rules for new connectors do not apply.
    Undo,
}

impl Validation {
    fn new(
        class: &str,
        configs: Vec<Checked>,
        unknown: &[SettingError],
        original_defaults: Properties,
    ) -> Self {
        let mut groups: Vec<String> = Vec::new();
        for group in configs.iter().filter_map(|checked| checked.definition.group.clone()) {
            if !groups.contains(&group) {
                groups.push(group);
            }
        }
        let error_count = configs.iter().map(|checked| checked.value.errors.len()).sum();
        let differences = original_defaults.iter().map(|(name, value)| {
format!("{name}: is not set, and the default differs from the original connector's ({value})")
});
        let warnings = unknown.iter().map(ToString::to_string).chain(differences).collect();
        Validation {
            name: class.to_owned(),
            error_count,
            groups,
            configs,
            warnings,
            original_defaults,
        }
    }

    /// Every error, with the name of its setting.
    pub(crate) fn errors(&self) -> impl Iterator<Item = String> {
        self.configs.iter().flat_map(|Checked { value, .. }| {
            value.errors.iter().map(|error| {
                if error.contains(&value.name) || value.name == CLASS.name {
                    error.clone()
                } else {
                    format!("{}: {error}", value.name)
                }
            })
        })
    }

    /// Adds an error to its setting. What belongs to no setting of the form stands with the class.
    fn add(&mut self, error: &SettingError) {
        let position = |name: &str| self.configs.iter().position(|it| it.definition.name == name);
        let (at, text) = match position(&error.name) {
            // Its definition has already found the value wrong.
            Some(at) if error.name != CLASS.name && !self.configs[at].value.errors.is_empty() => {
                return;
            }
            Some(at) => (Some(at), error.reason.clone()),
            None => (position(CLASS.name), error.to_string()),
        };
        if let Some(at) = at {
            self.configs[at].value.errors.push(text);
            self.error_count += 1;
        }
    }

    /// Turns errors into a refusal.
    pub(crate) fn into_result(self) -> Result<(), ApiError> {
        if self.error_count == 0 {
            return Ok(());
        }
        let errors: Vec<String> = self.errors().map(|error| format!("\n{error}")).collect();
        Err(ApiError::bad(format!(
            "Connector configuration is invalid and contains the following {} error(s):{}\nYou can \
             also find the above list of errors at the endpoint \
             `/connector-plugins/{{connectorType}}/config/validate`",
            self.error_count,
            errors.concat()
        )))
    }
}

/// Checks settings by their definitions, then by everything that they refer to.
///
/// # Errors
/// The class is missing or not known.
pub(crate) async fn validate(
    worker: &Worker,
    given: &Properties,
    depth: Depth,
) -> Result<Validation, ApiError> {
    let class = given.get(CLASS.name).map(|class| class.trim()).unwrap_or_default();
    if class.is_empty() {
        let text = format!(
            "Connector config {{{}}} contains no connector type",
            given.keys().map(String::as_str).collect::<Vec<_>>().join(", ")
        );
        return Err(ApiError::bad(text));
    }
    let plugin = worker.catalogue().connector(class).ok_or_else(|| unknown(worker, class))?;
    let resolved = match worker.resolve(given, plugin) {
        Ok(resolved) => resolved,
        Err(error) => return Err(ApiError::bad(error.to_string())),
    };
    let mut configs = Vec::new();
    for (prefix, group, settings) in sections(worker.catalogue(), plugin, &resolved) {
        for (order, setting) in (1..).zip(settings) {
            let name = format!("{prefix}{}", setting.name);
            let mut wrong: Vec<String> = Vec::new();
            let own = if prefix.is_empty() { resolved.clone() } else { resolved.below(&prefix) };
            if let Err(error) = own.check(&setting) {
                wrong.push(describe(&setting, &name, &own, &error));
            }
            let is_readable = wrong.is_empty();
            let recommended = match depth {
                Depth::Offline => Vec::new(),
                Depth::Connect | Depth::Undo => {
                    recommended(plugin, &setting, &prefix, &resolved).await
                }
            };
            let mut definition = definition(&setting, &name, group.as_deref(), order);
            let mut value = shown(&setting, given.get(&name)).filter(|_| is_readable);
            if let Some(default) = default_of_worker(worker, &name) {
                value = value.or_else(|| Some(default.clone()));
                definition.default_value = Some(default);
            }
            configs.push(Checked {
                definition,
                value: CheckedValue {
                    value,
                    name,
                    recommended_values: recommended,
                    errors: wrong,
                    visible: true,
                },
            });
        }
    }
    let review = review(worker.catalogue(), plugin, (&worker.settings().all, &resolved));
    let mut found = Validation::new(
        class,
        configs,
        &review.unknown,
        original_defaults::unset(plugin, &resolved),
    );
    problems(worker, plugin, &resolved).iter().chain(&review.rejected).for_each(|e| found.add(e));
    if found.error_count == 0 && depth != Depth::Offline {
        connection_errors(plugin, &resolved).await.iter().for_each(|error| found.add(error));
    }
    Ok(found)
}

async fn connection_errors(plugin: &Plugin, settings: &Settings) -> Vec<SettingError> {
    let connecting = plugin.connector().validate_connection(settings);
    tokio::time::timeout(CONNECT_MAX, connecting).await.unwrap_or_else(|_| {
        let reason = format!("the connection timed out after {} s", CONNECT_MAX.as_secs());
        vec![SettingError::new(CLASS.name, reason)]
    })
}

/// The default of a connector's setting, if it depends on the worker.
fn default_of_worker(worker: &Worker, name: &str) -> Option<String> {
    let given = worker.settings().all.given(name).map(str::to_owned);
    match name {
        "key.converter" | "value.converter" => given,
        "header.converter" => Some(given.unwrap_or_else(|| SIMPLE_HEADERS.to_owned())),
        _ => None,
    }
}

fn unknown(worker: &Worker, class: &str) -> ApiError {
    let catalogue = worker.catalogue();
    let known = catalogue.connectors().iter().map(|plugin| plugin.connector().description().class);
    let known: Vec<&str> = known.collect();
    ApiError::bad(format!(
        "Failed to find any class that implements Connector and which name matches {class}, \
         available connectors are: {}. {}. A new custom connector is found when the worker restarts",
        known.join(", "),
        crate::missing_class::next_step(worker.settings())
    ))
}

/// What no single definition can tell.
fn problems(worker: &Worker, plugin: &Plugin, settings: &Settings) -> Vec<SettingError> {
    let mut errors = plugin.connector().validate(settings);
    let unaccepted = connector::Policy::read(settings).err().filter(|it| !errors.contains(it));
    errors.extend(unaccepted);
    let pipeline = Pipeline::new(worker.catalogue(), (worker.settings(), settings), worker.env());
    let is_sink = matches!(plugin, Plugin::Sink(_));
    errors.extend(pipeline.and_then(|it| if is_sink { it.check_reads() } else { Ok(()) }).err());
    match plugin {
        Plugin::Source(source) => {
            errors.extend(NewTopics::new(settings).err());
            errors.extend(check_guarantee(worker.settings(), source.as_ref(), settings).err());
            if settings.text(&OFFSETS_TOPIC).ok().flatten().is_some() {
                let reason =
                    "Per-connector offsets topics are not supported here; remove this setting.";
                errors.push(SettingError::new(OFFSETS_TOPIC.name, reason));
            }
        }
        Plugin::Sink(_) => {
            let has = |setting: &Setting| {
                settings.given(setting.name).is_some_and(|text| !text.trim().is_empty())
            };
            let reason = match (has(&TOPICS), has(&TOPICS_REGEX)) {
                (true, true) => {
                    "topics and topics.regex are mutually exclusive options, but both are set."
                }
                (false, false) => "Must configure one of topics or topics.regex",
                (true, false) => return errors,
                (false, true) => {
                    errors.extend(topics_regex(settings).err());
                    return errors;
                }
            };
            errors.push(SettingError::new(TOPICS.name, reason));
            errors.push(SettingError::new(TOPICS_REGEX.name, reason));
        }
    }
    errors
}

/// A part of the form: the prefix of its names, its group if that is not the settings' own, and its
/// settings.
type Section = (String, Option<String>, Vec<Setting>);

/// All parts of a connector's form: what all have, what its kind has, its transforms and predicates,
/// and its own.
pub(crate) fn sections(
    catalogue: &Catalogue,
    plugin: &Plugin,
    settings: &Settings,
) -> Vec<Section> {
    let of_kind = match plugin {
        Plugin::Source(_) => OF_SOURCES,
        Plugin::Sink(_) => OF_SINKS,
    };
    let mut sections: Vec<Section> =
        vec![(String::new(), None, OF_ALL.to_vec()), (String::new(), None, of_kind.to_vec())];
    let kind = |name, documentation| {
        Setting::class(name, documentation).importance(Importance::High).width(Width::Long)
    };
    for alias in settings.list(&TRANSFORMS).unwrap_or_default() {
        let prefix = format!("transforms.{alias}.");
        let class = settings.given(&format!("{prefix}type")).unwrap_or_default();
        let mut own = vec![
            kind("type", "The class of the transform."),
            Setting::string("predicate", "The predicate that selects the records to transform.")
                .or_nothing()
                .width(Width::None),
            Setting::boolean("negate", "Whether the predicate is negated.")
                .default("false")
                .width(Width::None),
        ];
        if let Some((plugin, _)) = catalogue.transform(class.trim()) {
            own.extend(plugin.settings.iter().map(|it| it.width(Width::None)));
        }
        sections.push((prefix, Some(format!("Transforms: {alias}")), own));
    }
    for alias in settings.list(&PREDICATES).unwrap_or_default() {
        let prefix = format!("predicates.{alias}.");
        let class = settings.given(&format!("{prefix}type")).unwrap_or_default();
        let mut own = vec![kind("type", "The class of the predicate.")];
        if let Some(plugin) = catalogue.predicate(class.trim()) {
            own.extend(plugin.settings.iter().map(|it| it.width(Width::None)));
        }
        sections.push((prefix, Some(format!("Predicates: {alias}")), own));
    }
    sections.push((String::new(), None, plugin.connector().settings().to_vec()));
    sections
}

async fn recommended(
    plugin: &Plugin,
    setting: &Setting,
    prefix: &str,
    settings: &Settings,
) -> Vec<String> {
    if let Allowed::OneOf(words) = setting.allowed {
        return words.iter().map(|word| (*word).to_owned()).collect();
    }
    if !prefix.is_empty() {
        return Vec::new();
    }
    // A form without suggestions is still a form.
    plugin.connector().recommend(setting.name, settings).await.unwrap_or_default()
}

fn describe(setting: &Setting, name: &str, settings: &Settings, error: &SettingError) -> String {
    match settings.given(setting.name) {
        None => format!("Missing required configuration \"{name}\" which has no default value."),
        Some(_) => {
            let SettingError { reason, .. } = error;
            format!("Invalid value for configuration {name}: {reason}")
        }
    }
}

/// A password is never shown.
fn shown(setting: &Setting, given: Option<&String>) -> Option<String> {
    let default = match setting.default {
        Default::Value(value) => Some(value),
        Default::Required | Default::None => None,
    };
    match (given, setting.setting_type) {
        (Some(value), SettingType::Password) if !value.contains("${") => {
            Some("[hidden]".to_owned())
        }
        (Some(value), _) => Some(value.clone()),
        (None, _) => default.map(str::to_owned),
    }
}

/// Describes a setting under its full name.
pub(crate) fn definition(
    setting: &Setting,
    name: &str,
    group: Option<&str>,
    order: i32,
) -> Definition {
    let group = group.or_else(|| Some(setting.group).filter(|group| !group.is_empty()));
    let own = [setting.display_name, setting.name];
    let display_name = match (setting.name, group.and_then(|group| group.split_once(": "))) {
        ("type", Some(("Transforms", alias))) => format!("Transformation type for {alias}"),
        ("type", Some(("Predicates", alias))) => format!("Predicate type for {alias}"),
        _ => own.into_iter().find(|name| !name.is_empty()).unwrap_or_default().to_owned(),
    };
    Definition {
        name: name.to_owned(),
        setting_type: match setting.setting_type {
            SettingType::Boolean => "BOOLEAN",
            SettingType::String => "STRING",
            SettingType::Int => "INT",
            SettingType::Short => "SHORT",
            SettingType::Long => "LONG",
            SettingType::Double => "DOUBLE",
            SettingType::List => "LIST",
            SettingType::Class => "CLASS",
            SettingType::Password => "PASSWORD",
        },
        required: setting.default == Default::Required,
        default_value: match setting.default {
            Default::Value(value) => Some(value.to_owned()),
            Default::Required | Default::None => None,
        },
        importance: match setting.importance {
            Importance::High => "HIGH",
            Importance::Medium => "MEDIUM",
            Importance::Low => "LOW",
        },
        documentation: setting.documentation.to_owned(),
        group: group.map(str::to_owned),
        width: match setting.width {
            Width::None => "NONE",
            Width::Short => "SHORT",
            Width::Medium => "MEDIUM",
            Width::Long => "LONG",
        },
        display_name,
        dependents: setting.dependents.iter().map(|name| (*name).to_owned()).collect(),
        order_in_group: order,
    }
}

/// The settings of a plugin that is no connector, or of a connector without what all have.
pub(crate) fn definitions(settings: &[Setting]) -> Vec<Definition> {
    let settings = (1..).zip(settings);
    settings.map(|(order, setting)| definition(setting, setting.name, None, order)).collect()
}
