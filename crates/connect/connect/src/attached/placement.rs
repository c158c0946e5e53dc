//! Says where a connector runs, why, and which of its settings have no effect there.

use std::fmt;

use connector::{Distortion, Policy, Review, Settings};
use convert::{ConverterPlugin, names_class};
use serde_json::{Value, json};

use super::{Remote, text};
use crate::error::ApiError;
use crate::java::{JavaWorker, RUNTIME};
use crate::missing_class::Kind;
use crate::worker::Worker;

const BUILT_IN: &str = "built-in";
const CONVERTERS: [&str; 3] = ["key.converter", "value.converter", "header.converter"];

/// The settings that the built-in connectors add to the originals. A jar's own definitions cannot
/// tell, since Debezium reads settings that it does not define.
const BUILT_IN_ONLY: [BuiltInOnly; 6] = [
    BuiltInOnly {
        name: "converge.enabled",
        consequence: "the topics keep the rows that a TRUNCATE or a missed delete removes",
    },
    BuiltInOnly {
        name: connector::distortion::ACCEPTED.name,
        consequence: "no distortion is repaired or stops the task",
    },
    BuiltInOnly { name: "logical.types", consequence: "the jar chooses the types" },
    BuiltInOnly {
        name: "lsn.flush.delay.ms",
        consequence: "the slot keeps no changes for a standby cluster",
    },
    BuiltInOnly { name: connector::verify::INTERVAL.name, consequence: "no copy is verified" },
    BuiltInOnly { name: connector::verify::SINK.name, consequence: "no copy is verified" },
];

struct BuiltInOnly {
    name: &'static str,
    consequence: &'static str,
}

/// A class that a config names, or a converter that it inherits from the worker.
pub(super) struct Class<'a> {
    pub(super) setting: String,
    pub(super) name: &'a str,
    pub(super) kind: Kind,
    pub(super) is_built_in: bool,
}

impl Class<'_> {
    pub(super) fn is_in(&self, plugins: &[Value]) -> bool {
        plugins.iter().any(|it| names_class(text(&it["class"]), self.name))
    }
}

pub(super) fn classes<'a>(worker: &'a Worker, config: &'a Value) -> Vec<Class<'a>> {
    let catalogue = worker.catalogue();
    let mut found = Vec::new();
    let mut add = |setting: String, kind, inherited: Option<&'a str>| {
        let given = config[&setting].as_str().filter(|it| !it.trim().is_empty());
        let Some(name) = given.or(inherited).map(str::trim).filter(|it| !it.is_empty()) else {
            return;
        };
        let is_built_in = match kind {
            Kind::Connector => catalogue.connector(name).is_some(),
            Kind::Converter => catalogue.converter(name).is_some(),
            Kind::Transform | Kind::Predicate => {
                catalogue.transform(name).is_some() || catalogue.predicate(name).is_some()
            }
        };
        found.push(Class { setting, name, kind, is_built_in });
    };
    add("connector.class".to_owned(), Kind::Connector, None);
    for side in CONVERTERS {
        add(side.to_owned(), Kind::Converter, worker.settings().all.given(side));
    }
    for (list, kind) in [("transforms", Kind::Transform), ("predicates", Kind::Predicate)] {
        for alias in text(&config[list]).split(',') {
            add(format!("{list}.{}.type", alias.trim()), kind, None);
        }
    }
    found
}

/// Why a connector does not run in the native worker.
pub(super) enum Cause<'a> {
    Selected,
    Provider {
        setting: &'a str,
        provider: &'a str,
    },
    Class(Class<'a>),
    /// Its config no longer has a cause, but its offsets are there.
    Created,
}

impl<'a> Cause<'a> {
    /// The cause that allows no other cluster than the Java workers.
    pub(super) fn for_java(worker: &'a Worker, config: &'a Value) -> Option<Self> {
        if config[RUNTIME] == "java" {
            return Some(Self::Selected);
        }
        config.as_object()?.iter().find_map(|(setting, value)| {
            Some(Self::Provider { setting, provider: worker.providers().of_java(text(value))? })
        })
    }

    pub(super) fn of(worker: &'a Worker, config: &'a Value) -> Self {
        let foreign = || classes(worker, config).into_iter().find(|it| !it.is_built_in);
        let found = Self::for_java(worker, config).or_else(|| foreign().map(Self::Class));
        found.unwrap_or(Self::Created)
    }
}

impl fmt::Display for Cause<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Selected => write!(f, "{RUNTIME} is java"),
            Self::Provider { setting, provider } => {
                write!(f, "{setting} uses the config provider {provider}, which is not built in")
            }
            Self::Class(Class { setting, name, .. }) => {
                write!(f, "{setting} is {name}, which is not built in")
            }
            Self::Created => f.write_str("it was created there"),
        }
    }
}

pub(super) struct Placement {
    /// [`BUILT_IN`], `java`, or the URL of an attached cluster.
    runtime: String,
    /// It follows "because".
    reason: String,
    pub(super) warnings: Vec<String>,
}

impl Placement {
    /// `None` is the native worker, which reports its own warnings.
    pub(super) fn new(worker: &Worker, remote: Option<&Remote>, config: &Value) -> Self {
        let Some(remote) = remote else {
            let reason = "all its classes are built in".to_owned();
            return Self { runtime: BUILT_IN.to_owned(), reason, warnings: Vec::new() };
        };
        let cause = Cause::of(worker, config);
        let mut reason = cause.to_string();
        let class = text(&config["connector.class"]).trim();
        if !matches!(cause, Cause::Selected) && worker.catalogue().connector(class).is_some() {
            let simple = class.rsplit('.').next().unwrap_or(class);
            reason.push_str(&format!(". It does not use the built-in {simple}"));
        }
        let warnings = remote.worker().map(|it| ignored_settings(it, config)).unwrap_or_default();
        Self { runtime: remote.name().to_owned(), reason, warnings }
    }

    /// The step of a connection test.
    pub(super) fn step(&self) -> Value {
        let detail = format!("{}, because {}", self.runtime, self.reason);
        json!({"name": "runtime", "outcome": "good", "detail": detail})
    }

    /// Adds the fields of `expand=runtime`. All but the runtime quote the config.
    pub(super) fn add_to(self, body: &mut Value, sees_config: bool) {
        let Some(fields) = body.as_object_mut() else { return };
        fields.insert("runtime".to_owned(), self.runtime.into());
        if sees_config {
            fields.insert("runtime_reason".to_owned(), self.reason.into());
        }
        if sees_config && !self.warnings.is_empty() {
            fields.insert("warnings".to_owned(), self.warnings.into());
        }
    }
}

/// Debezium's jar hides columns by name only, and says nothing of a name that matches none.
///
/// # Errors
/// The config hides a column, and does not accept that.
pub(super) fn check_masks(config: &Value) -> Result<(), ApiError> {
    let settings = settings_of(config);
    let hides = |name: &str| {
        name == "column.exclude.list"
            || name.starts_with("column.mask.")
            || name.starts_with("column.truncate.")
    };
    let mut given = settings.values().iter().filter(|(_, value)| !value.trim().is_empty());
    let Some((name, _)) = given.find(|(name, _)| hides(name)) else { return Ok(()) };
    if !text(&config["connector.class"]).trim().starts_with("io.debezium.") {
        return Ok(());
    }
    let cause = format!(
        "{}: the Java worker publishes the column in clear text if this has a typo, or if the column is \
         renamed; use a connector that has only built-in classes",
        name.split(".with.salt.").next().unwrap_or(name)
    );
    let checked = Policy::read(&settings)?.check(Distortion::RenamedMaskedColumn, &cause);
    checked.map_err(|stop| ApiError::bad(stop.to_string()))
}

/// A warning for each setting of a Java connector that has no effect.
pub(super) fn ignored_settings(java: &JavaWorker, config: &Value) -> Vec<String> {
    let mut warnings = Vec::new();
    let mut warn = |name: &str, consequence: &str| {
        warnings.push(format!(
            "{name}: has no effect in the Java worker, so {consequence}. Remove it, or use a \
             connector that has only built-in classes"
        ));
    };
    let settings = settings_of(config);
    for BuiltInOnly { name, consequence } in BUILT_IN_ONLY {
        let value = settings.given(name).unwrap_or_default().trim().to_ascii_lowercase();
        if !["", "false", "0", Distortion::RenamedMaskedColumn.rule().name]
            .contains(&value.as_str())
        {
            warn(name, consequence);
        }
    }
    // A jar may have a setting of this name.
    let service = format!("services.{}.", text(&config["service"]));
    if !java.settings().all.below(&service).values().is_empty() {
        warn("service", "the named service fills no setting");
    }
    let Review { rejected, unknown } = review_converters(java, config);
    warnings.extend(rejected.iter().chain(&unknown).map(ToString::to_string));
    warnings
}

/// Reviews the settings of the built-in converters that a Java connector uses.
pub(super) fn review_converters(java: &JavaWorker, config: &Value) -> Review {
    let settings = settings_of(config);
    let mut all = Review::default();
    for side in CONVERTERS {
        let name = text(&config[side]).trim();
        let Some(plugin) = ConverterPlugin::find(name).filter(|_| java.borrows(name)) else {
            continue;
        };
        let prefix = format!("{side}.");
        let compat = [plugin.compat, crate::review::PLUGIN].concat();
        let found = Review::of(&settings.below(&prefix), plugin.settings, &compat);
        all.rejected.extend(found.rejected.into_iter().map(|it| it.below(&prefix)));
        all.unknown.extend(found.unknown.into_iter().map(|it| it.below(&prefix)));
    }
    all
}

/// A request may have numbers and booleans where the stored config has strings.
fn settings_of(config: &Value) -> Settings {
    let given = config.as_object().into_iter().flatten().filter(|it| !it.1.is_null());
    Settings::from_iter(given.map(|(name, value)| {
        (name, value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::WorkerSettings;

    #[test]
    fn a_mask_in_a_jar_has_to_be_accepted_by_name() {
        let mut config = json!({
            "connector.class": "io.debezium.connector.oracle.OracleConnector",
            "column.mask.hash.MD5.with.salt.secret": "s.t.email",
        });
        let message = check_masks(&config).unwrap_err().message;
        assert!(message.ends_with("=renamed-masked-column") && !message.contains("secret"));
        config["errors.accepted.distortions"] = "renamed-masked-column".into();
        check_masks(&config).unwrap();
    }

    #[test]
    fn a_setting_that_only_the_built_in_class_has_is_a_warning_if_it_asks_for_something() {
        let worker = [("services.main.url".to_owned(), "postgres://db".to_owned())];
        let worker = WorkerSettings::new(worker.into()).unwrap();
        let java = JavaWorker::new(&env::Env::sim(1), String::new(), worker, None);
        for (name, value, count) in [
            ("converge.enabled", json!(true), 1),
            ("converge.enabled", json!("False"), 0),
            ("verify.interval.ms", json!("0"), 0),
            ("topic.delimiter", json!("_"), 0),
            ("service", json!("main"), 1),
            ("service", json!("of-the-jar"), 0),
        ] {
            let warnings = ignored_settings(&java, &json!({name: value}));
            assert_eq!(warnings.len(), count, "{name}: {warnings:?}");
        }
    }
}
