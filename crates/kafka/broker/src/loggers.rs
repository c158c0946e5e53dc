//! Dynamic log levels for this process (the BROKER_LOGGER config resource).
//!
//! Logger names are module paths, separated by `::`. A logger without its own level inherits that
//! of its nearest ancestor, and ultimately that of [`ROOT`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use config::Operation;
use parking_lot::{Mutex, MutexGuard};
use sorting::CollectMap as _;
use wire::ErrorCode;

use crate::broker_settings::Refused;

/// The ancestor of all other loggers.
pub const ROOT: &str = "root";

/// The least severe level that a logger writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// Nothing. Requests cannot set this level, but a node may be started with it.
    Off,
    /// Nothing either: no log line is more severe than an error.
    Fatal,
    /// Failures that need an operator's attention.
    Error,
    /// Unexpected but recoverable conditions.
    Warn,
    /// Normal events that are rare.
    Info,
    /// Normal events that are frequent.
    Debug,
    /// Everything.
    Trace,
}

impl LogLevel {
    /// The levels that a request may set, in Apache Kafka's order.
    const SETTABLE: [Self; 6] =
        [Self::Debug, Self::Error, Self::Fatal, Self::Info, Self::Trace, Self::Warn];

    /// The level's name in Apache Kafka.
    pub fn name(self) -> &'static str {
        match self {
            Self::Off => "OFF",
            Self::Fatal => "FATAL",
            Self::Error => "ERROR",
            Self::Warn => "WARN",
            Self::Info => "INFO",
            Self::Debug => "DEBUG",
            Self::Trace => "TRACE",
        }
    }

    fn asked_for(name: &str) -> Option<Self> {
        Self::SETTABLE.into_iter().find(|level| level.name() == name)
    }

    /// The level with this name; [`Off`](Self::Off) if there is none.
    pub fn named(name: &str) -> Self {
        Self::asked_for(name).unwrap_or(Self::Off)
    }
}

/// The levels that are set on loggers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLevels {
    /// The level of [`ROOT`].
    pub root: LogLevel,
    /// The explicit levels of other loggers, by name.
    pub own: BTreeMap<String, LogLevel>,
}

/// The logging backend, which applies the levels.
pub trait LogOutput: Send + Sync + fmt::Debug {
    /// The names of all loggers except [`ROOT`].
    fn names(&self) -> BTreeSet<String>;

    /// The loggers that a name stands for: it may be an old one, or cover several.
    fn resolve(&self, name: &str) -> Vec<String> {
        vec![name.to_owned()]
    }

    /// The names that a logger had before it moved.
    fn old_names(&self, _name: &str) -> Vec<String> {
        Vec::new()
    }

    fn set_levels(&self, levels: &LogLevels);
}

#[derive(Debug)]
struct Nothing;

impl LogOutput for Nothing {
    fn names(&self) -> BTreeSet<String> {
        BTreeSet::new()
    }

    fn set_levels(&self, _: &LogLevels) {}
}

/// A requested change: logger name, operation, value.
pub(crate) type LevelChange<'a> = (&'a str, Option<Operation>, &'a str);

#[derive(Debug)]
pub struct Loggers {
    output: Arc<dyn LogOutput>,
    levels: Mutex<LogLevels>,
}

impl Loggers {
    /// The loggers of `output`, with the levels that it has now.
    pub fn new(output: Arc<dyn LogOutput>, levels: LogLevels) -> Arc<Self> {
        Arc::new(Self { output, levels: Mutex::new(levels) })
    }

    /// The loggers of a process that logs nothing: only the root logger.
    pub fn none() -> Arc<Self> {
        Self::new(Arc::new(Nothing), LogLevels { root: LogLevel::Off, own: BTreeMap::new() })
    }

    /// The levels that are set.
    pub fn in_force(&self) -> LogLevels {
        self.levels().clone()
    }

    /// Sets the level of a logger and its descendants, as Kafka Connect does. Returns their names,
    /// or none if the logger does not exist.
    pub fn set_below(&self, name: &str, level: LogLevel) -> BTreeSet<String> {
        let targets = self.output.resolve(name);
        let is_below = |other: &str| {
            let other = self.current_name(other);
            let mut below = targets.iter().filter_map(|target| other.strip_prefix(target));
            name == ROOT || below.any(|rest| rest.is_empty() || rest.starts_with("::"))
        };
        let mut levels = self.levels();
        let mut names = self.names(&levels);
        names.insert(ROOT.to_owned());
        names.retain(|other| is_below(other));
        if names.is_empty() {
            return names;
        }
        levels.own.retain(|other, _| !is_below(other));
        match name {
            ROOT => levels.root = level,
            _ => levels.own.extend(targets.into_iter().map(|target| (target, level))),
        }
        self.output.set_levels(&levels);
        drop(levels);
        tracing::warn!("set the log level of {name} and its child loggers to {}", level.name());
        names
    }

    /// All loggers and their effective levels.
    pub fn describe(&self) -> BTreeMap<String, LogLevel> {
        let levels = self.levels();
        let names = self.names(&levels).into_iter();
        let mut described: BTreeMap<String, LogLevel> = names
            .map(|name| {
                let level = levels.of(&self.current_name(&name));
                (name, level)
            })
            .collect_map();
        described.insert(ROOT.to_owned(), levels.root);
        described
    }

    /// Changes levels atomically. `validate_only` changes nothing, but returns the same errors.
    pub(crate) fn alter(
        &self,
        changes: &[LevelChange<'_>],
        validate_only: bool,
    ) -> Result<(), Refused> {
        let mut levels = self.levels();
        let altered = levels.altered(&*self.output, &self.names(&levels), changes)?;
        if !validate_only {
            self.output.set_levels(&altered);
            *levels = altered;
            drop(levels);
            for (name, operation, value) in changes {
                match operation {
                    Some(Operation::Set) => {
                        tracing::warn!("set the log level of {name} to {value}")
                    }
                    _ => tracing::warn!("unset the log level of {name}"),
                }
            }
        }
        Ok(())
    }

    /// All loggers except [`ROOT`], under their current and their old names.
    fn names(&self, levels: &LogLevels) -> BTreeSet<String> {
        let current = self.output.names().into_iter().chain(levels.own.keys().cloned());
        current.flat_map(|name| self.output.old_names(&name).into_iter().chain([name])).collect()
    }

    fn current_name(&self, name: &str) -> String {
        self.output.resolve(name).into_iter().next().unwrap_or_default()
    }

    fn levels(&self) -> MutexGuard<'_, LogLevels> {
        self.levels.lock()
    }
}

impl LogLevels {
    /// A logger's effective level.
    fn of(&self, name: &str) -> LogLevel {
        let mut name = name;
        loop {
            if let Some(level) = self.own.get(name) {
                return *level;
            }
            match name.rsplit_once("::") {
                Some((above, _)) => name = above,
                None => return self.root,
            }
        }
    }

    /// The levels after changes to the loggers `names` and [`ROOT`].
    fn altered(
        &self,
        output: &dyn LogOutput,
        names: &BTreeSet<String>,
        changes: &[LevelChange<'_>],
    ) -> Result<Self, Refused> {
        let mut altered = self.clone();
        let check_exists = |name: &str| {
            if name == ROOT || names.contains(name) {
                Ok(())
            } else {
                Err((ErrorCode::InvalidConfig, format!("Logger {name} does not exist!")))
            }
        };
        for &(name, operation, value) in changes {
            match operation {
                Some(Operation::Set) => {
                    check_exists(name)?;
                    let level =
                        LogLevel::asked_for(value).ok_or_else(|| not_a_level(name, value))?;
                    match name {
                        ROOT => altered.root = level,
                        _ => altered
                            .own
                            .extend(output.resolve(name).into_iter().map(|it| (it, level))),
                    }
                }
                Some(Operation::Delete) => {
                    check_exists(name)?;
                    if name == ROOT {
                        return Err(invalid_request(format!(
                            "Removing the log level of the {ROOT} logger is not allowed"
                        )));
                    }
                    let targets = output.resolve(name);
                    altered.own.retain(|logger, _| !targets.contains(logger));
                }
                Some(Operation::Append) => return Err(not_allowed("APPEND operation")),
                Some(Operation::Subtract) => return Err(not_allowed("SUBTRACT operation")),
                None => return Err(not_allowed("An unknown operation")),
            }
        }
        Ok(altered)
    }
}

fn not_a_level(name: &str, value: &str) -> Refused {
    let valid = LogLevel::SETTABLE.map(LogLevel::name).join(", ");
    let text = format!(
        "Cannot set the log level of {name} to {value} as it is not a supported log level. Valid \
         log levels are {valid}"
    );
    (ErrorCode::InvalidConfig, text)
}

fn not_allowed(operation: &str) -> Refused {
    invalid_request(format!("{operation} is not allowed for the BROKER_LOGGER resource"))
}

fn invalid_request(text: String) -> Refused {
    (ErrorCode::InvalidRequest, text)
}

/// Checks that the resource name is this node's ID, since log levels are per node.
pub(crate) fn check_node(node_id: i32, name: &str) -> Result<(), Refused> {
    match name.parse::<i32>() {
        Err(_) => Err(invalid_request(format!("Node id must be an integer, but it is: {name}"))),
        Ok(id) if id != node_id => Err(invalid_request(format!(
            "Unexpected node id. Expected {node_id}, but received {name}"
        ))),
        Ok(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Output(Mutex<Option<LogLevels>>);

    impl LogOutput for Output {
        fn names(&self) -> BTreeSet<String> {
            ["log", "log::roll", "net"].map(str::to_owned).into()
        }

        fn set_levels(&self, levels: &LogLevels) {
            *self.0.lock() = Some(levels.clone());
        }
    }

    fn loggers() -> (Arc<Output>, Arc<Loggers>) {
        let output = Arc::new(Output(Mutex::default()));
        let levels = LogLevels { root: LogLevel::Info, own: BTreeMap::new() };
        (output.clone(), Loggers::new(output, levels))
    }

    fn set<'a>(name: &'a str, value: &'a str) -> LevelChange<'a> {
        (name, Some(Operation::Set), value)
    }

    fn shown(loggers: &Loggers) -> String {
        let described = loggers.describe().into_iter();
        let lines = described.map(|(name, level)| format!("{name}={}", level.name()));
        lines.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_logger_has_the_level_of_the_nearest_one_above_it() {
        let (output, loggers) = loggers();
        assert_eq!(shown(&loggers), "log=INFO log::roll=INFO net=INFO root=INFO");
        loggers.alter(&[set("log", "TRACE"), set("root", "WARN")], false).unwrap();
        assert_eq!(shown(&loggers), "log=TRACE log::roll=TRACE net=WARN root=WARN");
        let own = [("log".to_owned(), LogLevel::Trace)].into();
        let in_force = output.0.lock().clone();
        assert_eq!(in_force, Some(LogLevels { root: LogLevel::Warn, own }));
        loggers
            .alter(&[("log", Some(Operation::Delete), ""), set("log::roll", "FATAL")], false)
            .unwrap();
        assert_eq!(shown(&loggers), "log=WARN log::roll=FATAL net=WARN root=WARN");
    }

    #[test]
    fn a_level_can_be_set_for_all_below() {
        let (_, loggers) = loggers();
        loggers.alter(&[set("log::roll", "TRACE")], false).unwrap();
        let names = loggers.set_below("log", LogLevel::Error);
        assert_eq!(names, ["log", "log::roll"].map(str::to_owned).into());
        assert_eq!(shown(&loggers), "log=ERROR log::roll=ERROR net=INFO root=INFO");
        assert!(loggers.set_below("lo", LogLevel::Trace).is_empty());
        assert_eq!(loggers.set_below(ROOT, LogLevel::Warn).len(), 4);
        assert_eq!(shown(&loggers), "log=WARN log::roll=WARN net=WARN root=WARN");
    }

    #[test]
    fn what_apache_kafka_refuses_is_refused_in_its_words() {
        let (output, loggers) = loggers();
        let refused = |change: LevelChange<'_>| loggers.alter(&[change], false).unwrap_err();
        let not_a_level = "Cannot set the log level of net to debug as it is not a supported log \
                           level. Valid log levels are DEBUG, ERROR, FATAL, INFO, TRACE, WARN";
        assert_eq!(refused(set("net", "debug")), (ErrorCode::InvalidConfig, not_a_level.into()));
        assert_eq!(refused(set("net", "OFF")).0, ErrorCode::InvalidConfig);
        let unknown = (ErrorCode::InvalidConfig, "Logger no.such does not exist!".to_owned());
        assert_eq!(refused(set("no.such", "INFO")), unknown);
        assert_eq!(refused(("no.such", Some(Operation::Delete), "")), unknown);
        let root = "Removing the log level of the root logger is not allowed";
        let remove_root = ("root", Some(Operation::Delete), "");
        assert_eq!(refused(remove_root), (ErrorCode::InvalidRequest, root.into()));
        let append = "APPEND operation is not allowed for the BROKER_LOGGER resource";
        let change = ("root", Some(Operation::Append), "INFO");
        assert_eq!(refused(change), (ErrorCode::InvalidRequest, append.into()));
        assert_eq!(refused(("root", None, "INFO")).0, ErrorCode::InvalidRequest);
        // One invalid change rejects them all.
        loggers.alter(&[set("net", "DEBUG"), set("no.such", "DEBUG")], false).unwrap_err();
        loggers.alter(&[set("net", "DEBUG")], true).unwrap();
        assert_eq!(shown(&loggers), "log=INFO log::roll=INFO net=INFO root=INFO");
        assert_eq!(*output.0.lock(), None);
    }

    /// `old` was renamed to `new`, and `part` was split from it.
    #[derive(Debug)]
    struct Renamed;

    impl LogOutput for Renamed {
        fn names(&self) -> BTreeSet<String> {
            ["new", "part"].map(str::to_owned).into()
        }

        fn resolve(&self, name: &str) -> Vec<String> {
            if name == "old" { vec!["new".into(), "part".into()] } else { vec![name.into()] }
        }

        fn old_names(&self, name: &str) -> Vec<String> {
            (name == "new").then(|| "old".into()).into_iter().collect()
        }

        fn set_levels(&self, _: &LogLevels) {}
    }

    #[test]
    fn an_old_name_reads_and_sets_the_current_loggers() {
        let levels = LogLevels { root: LogLevel::Info, own: BTreeMap::new() };
        let loggers = Loggers::new(Arc::new(Renamed), levels);
        loggers.alter(&[set("old", "DEBUG")], false).unwrap();
        assert_eq!(shown(&loggers), "new=DEBUG old=DEBUG part=DEBUG root=INFO");
        loggers.alter(&[set("new", "WARN")], false).unwrap();
        assert_eq!(shown(&loggers), "new=WARN old=WARN part=DEBUG root=INFO");
        loggers.alter(&[("old", Some(Operation::Delete), "")], false).unwrap();
        assert_eq!(shown(&loggers), "new=INFO old=INFO part=INFO root=INFO");
        assert_eq!(loggers.set_below("old", LogLevel::Trace).len(), 3);
        assert_eq!(shown(&loggers), "new=TRACE old=TRACE part=TRACE root=INFO");
    }

    #[test]
    fn loggers_are_those_of_one_node() {
        assert_eq!(check_node(1, "1"), Ok(()));
        let other = "Unexpected node id. Expected 1, but received 2".to_owned();
        assert_eq!(check_node(1, "2"), Err((ErrorCode::InvalidRequest, other)));
        let text = "Node id must be an integer, but it is: x".to_owned();
        assert_eq!(check_node(1, "x"), Err((ErrorCode::InvalidRequest, text)));
    }
}
