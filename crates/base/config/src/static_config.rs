//! The static configuration of a server: settings by name, with their origins.

use std::collections::BTreeMap;
use std::fmt;

use crate::endpoint::{HostPort, parse_host_port};
use crate::environment::{self, Mapping};
use crate::error::Error;
use crate::node_keys::NodeKeys;
use crate::properties;

/// The origin of a static setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Ottla's defaults for a start without a file, see [`StaticConfig::without_file`].
    BuiltIn,
    /// A properties file, with its path and the line.
    File(String, usize),
    /// A variable of the environment.
    Environment(String),
    /// The command line.
    CommandLine,
    /// The settings that the cluster stores for all its nodes, see [`crate::cluster`].
    Cluster,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::BuiltIn => f.write_str("built-in default"),
            Origin::File(path, line) => write!(f, "{path} line {line}"),
            Origin::Environment(variable) => write!(f, "environment variable {variable}"),
            Origin::CommandLine => f.write_str("command line"),
            Origin::Cluster => f.write_str("cluster setting"),
        }
    }
}

/// The static configuration of a server. It has several layers; the last one counts.
///
/// It keeps names that are not in the table, because plugins, listeners and authorizers have
/// settings of their own (kafka-configs, preface).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StaticConfig {
    entries: BTreeMap<String, Entry>,
    node_keys: Option<NodeKeys>,
}

#[derive(Clone, PartialEq, Eq)]
struct Entry {
    value: String,
    origin: Origin,
    /// Whether a config provider supplied the value, or a part of it.
    is_provided: bool,
}

impl fmt::Debug for Entry {
    /// Leaves out the value: it can be a password, and a configuration can get into a log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entry").field("origin", &self.origin).finish_non_exhaustive()
    }
}

/// Settings that make one node a cluster of its own, reachable from this machine only. The log
/// directory comes on top. A group that has been empty does not wait for more members, since whoever
/// starts like this is trying things out.
const WITHOUT_FILE: &[(&str, &str)] = &[
    ("process.roles", "broker,controller"),
    ("node.id", "1"),
    ("listeners", "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093"),
    ("controller.listener.names", "CONTROLLER"),
    ("controller.quorum.voters", "1@127.0.0.1:9093"),
    ("group.initial.rebalance.delay.ms", "0"),
];

/// What replaces some of them for a node that others than this machine may reach: TLS everywhere,
/// and nobody may do anything who has not logged in. Nodes log in to each other with a password
/// that all of them know, since the metadata has none before it is read.
const SECURE: &[(&str, &str)] = &[
    ("controller.listener.names", "CONTROLLER"),
    ("listener.security.protocol.map", "SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL"),
    ("inter.broker.listener.name", "SASL_SSL"),
    ("sasl.enabled.mechanisms", "SCRAM-SHA-512,SCRAM-SHA-256,PLAIN"),
    ("listener.name.controller.sasl.enabled.mechanisms", "PLAIN"),
    ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
    ("sasl.mechanism.controller.protocol", "PLAIN"),
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:admin;User:node"),
    ("audit.log.topic", system_topics::AUDIT),
];

/// The addresses of a secure node, unless its file names a quorum.
const SECURE_ADDRESSES: &[(&str, &str)] = &[
    ("listeners", "SASL_SSL://:9093,CONTROLLER://:9094"),
    ("controller.quorum.voters", "1@127.0.0.1:9094"),
];

/// The sources of a configuration. Later ones replace values of earlier ones.
#[derive(Clone, Debug, Default)]
pub struct Sources<'a> {
    /// The default log directory. With a properties file, only `secure` and `file_adds` use it.
    pub log_dir: &'a str,
    /// The path and the content of a properties file.
    pub file: Option<(&'a str, &'a [u8])>,
    /// Whether the file adds to the single-node defaults, instead of replacing them.
    pub file_adds: bool,
    /// Whether the defaults are those of `--secure`.
    pub secure: bool,
    /// The variables of the environment.
    pub environment: Vec<(String, String)>,
    /// The meaning of underscores in their names.
    pub mapping: Mapping,
    /// The address of `--listen`.
    pub listen: Option<&'a str>,
    /// The values of `--override`.
    pub overrides: Vec<&'a str>,
}

impl StaticConfig {
    /// Combines all sources. Without a file, it starts from [`StaticConfig::without_file`]. But if
    /// the environment sets `process.roles`, it has the whole configuration, as for Apache Kafka's
    /// container image.
    ///
    /// # Errors
    /// [`Error::Syntax`] for the first source that cannot be read.
    pub fn from_sources(sources: Sources<'_>) -> Result<Self, Error> {
        Self::from_sources_with(sources, &|_| Ok(()))
    }

    /// The same, with a step that [provides](Self::provide) values before others follow from them.
    ///
    /// # Errors
    /// Also those of `resolve`.
    pub fn from_sources_with(
        sources: Sources<'_>,
        resolve: &dyn Fn(&mut Self) -> Result<(), Error>,
    ) -> Result<Self, Error> {
        let mut of_environment = Self::new();
        of_environment.set_environment(sources.environment, sources.mapping);
        let mut config = match sources.file {
            Some((path, content)) => {
                let mut config = Self::new();
                config.set_file(path, content)?;
                if sources.secure {
                    config.over_secure(sources.log_dir)
                } else if sources.file_adds {
                    config.over(Self::without_file(sources.log_dir))
                } else {
                    config
                }
            }
            None if of_environment.get("process.roles").is_some() => Self::new(),
            None if sources.secure => Self::secure(sources.log_dir),
            None => Self::without_file(sources.log_dir),
        };
        config.entries.append(&mut of_environment.entries);
        if let Some(address) = sources.listen {
            config.listen_on(address)?;
        }
        for argument in sources.overrides {
            config.set_argument(argument)?;
        }
        resolve(&mut config)?;
        config.follow_voters();
        Ok(config)
    }

    /// An empty configuration.
    pub fn new() -> Self {
        Self::default()
    }

    /// The configuration of a server without a properties file, which `docs/reference/config.md`
    /// lists. The environment and the command line can change it.
    pub fn without_file(log_dir: &str) -> Self {
        let mut config = Self::new();
        for (name, value) in built_in() {
            config.set(name, value, Origin::BuiltIn);
        }
        config.set("log.dirs", log_dir, Origin::BuiltIn);
        config
    }

    /// The same with TLS and logins. Keys and passwords come on top.
    pub fn secure(log_dir: &str) -> Self {
        let mut config = Self::without_file(log_dir);
        for (name, value) in SECURE.iter().chain(SECURE_ADDRESSES) {
            config.set(*name, *value, Origin::BuiltIn);
        }
        config
    }

    /// Whether the user has named the controllers, instead of leaving that to `--join`.
    pub fn names_quorum(&self) -> bool {
        let names = ["controller.quorum.voters", "controller.quorum.bootstrap.servers"];
        names.iter().filter_map(|name| self.origin(name)).any(|it| *it != Origin::BuiltIn)
    }

    /// Completes the settings of a file with the defaults of `--secure`.
    fn over_secure(mut self, log_dir: &str) -> Self {
        if self.names_quorum() {
            for (name, value) in SECURE {
                self.set_default(name, value);
            }
            return self;
        }
        self.over(Self::secure(log_dir))
    }

    fn over(mut self, mut defaults: Self) -> Self {
        for (given, synonym) in [("log.dir", "log.dirs"), ("broker.id", "node.id")] {
            if self.get(given).is_some() {
                defaults.entries.remove(synonym);
            }
        }
        defaults.entries.append(&mut self.entries);
        defaults
    }

    fn has_secure_defaults(&self) -> bool {
        self.origin("listener.security.protocol.map") == Some(&Origin::BuiltIn)
    }

    /// The generated keys of a `--secure` node. The settings have only those of its start.
    pub fn node_keys(&self) -> Option<&NodeKeys> {
        self.node_keys.as_ref()
    }

    pub fn set_node_keys(&mut self, keys: NodeKeys) {
        self.node_keys = Some(keys);
    }

    /// The keys whose passwords replace that of a JAAS setting, unless somebody has set it.
    pub fn keys_of_login(&self, setting: &str) -> Option<&NodeKeys> {
        self.node_keys().filter(|_| self.origin(setting) == Some(&Origin::BuiltIn))
    }

    /// Sets a value, and replaces an earlier one.
    pub fn set(&mut self, name: impl Into<String>, value: impl Into<String>, origin: Origin) {
        self.entries.insert(name.into(), Entry { value: value.into(), origin, is_provided: false });
    }

    /// Replaces the value of a setting by what config providers made of it. From then on
    /// `DescribeConfigs` and errors treat it as a secret.
    pub fn provide(&mut self, name: &str, value: String) {
        if let Some(entry) = self.entries.get_mut(name) {
            (entry.value, entry.is_provided) = (value, true);
        }
    }

    /// Whether the value that counts for `name` came from a config provider.
    pub(crate) fn is_provided(&self, name: &str) -> bool {
        self.entry_or_synonym(name).is_some_and(|entry| entry.is_provided)
    }

    /// Removes the values of config providers from an error.
    pub(crate) fn conceal(&self, error: Error) -> Error {
        const HIDDEN: &str = "[hidden]";
        // Shorter ones would match parts of ordinary words and numbers.
        const BYTES_MIN: usize = 4;
        let conceal = |text: String| {
            let provided = self.entries.values().filter(|entry| entry.is_provided);
            let parts = provided.flat_map(|entry| entry.value.split(',')).map(str::trim);
            parts
                .filter(|part| part.len() >= BYTES_MIN)
                .fold(text, |text, part| text.replace(part, HIDDEN))
        };
        match error {
            Error::Invalid { name, value, reason } => {
                let value = if self.is_provided(&name) { HIDDEN.to_owned() } else { value };
                Error::Invalid { name, value, reason: conceal(reason) }
            }
            Error::Rejected(text) => Error::Rejected(conceal(text)),
            other => other,
        }
    }

    /// Sets the values of a properties file. If it has a name twice, the last value counts.
    ///
    /// # Errors
    /// [`Error::Syntax`] if it has a malformed escape.
    pub fn set_file(&mut self, path: &str, content: &[u8]) -> Result<(), Error> {
        let properties = properties::parse(content).map_err(|error| Error::Syntax {
            origin: path.to_owned(),
            reason: error.to_string(),
        })?;
        for property in properties {
            let origin = Origin::File(path.to_owned(), property.line);
            self.set(property.name, property.value, origin);
        }
        Ok(())
    }

    /// Sets the values of the environment, by the conventions of container images for Kafka.
    pub fn set_environment(
        &mut self,
        variables: impl IntoIterator<Item = (String, String)>,
        mapping: Mapping,
    ) {
        let variables = Vec::from_iter(variables);
        for (variable, value) in &variables {
            if let Some(name) = environment::setting_name(variable, mapping, &variables) {
                self.set(name, value, Origin::Environment(variable.clone()));
            }
        }
    }

    /// Sets the value of a `--override key=value` argument.
    ///
    /// # Errors
    /// [`Error::Syntax`] if it is not of that form.
    pub fn set_argument(&mut self, argument: &str) -> Result<(), Error> {
        match argument.split_once('=') {
            Some((name, value)) if !name.trim().is_empty() => {
                self.set(name.trim(), value, Origin::CommandLine);
                Ok(())
            }
            _ => Err(Error::Syntax {
                origin: format!("--override {argument}"),
                reason: "expected key=value".to_owned(),
            }),
        }
    }

    /// Moves the client listener to `address`: a host, a port, or `host:port`. Without a file the
    /// controller moves along, to the port after it, so that other nodes can join.
    ///
    /// # Errors
    /// [`Error::Syntax`] if it is not an address.
    pub fn listen_on(&mut self, address: &str) -> Result<(), Error> {
        let syntax = || Error::Syntax {
            origin: format!("--listen {address}"),
            reason: "expected a host, a port (0 to 65535), or host:port".to_owned(),
        };
        let is_secure = self.has_secure_defaults();
        let (name, port) = if is_secure { ("SASL_SSL", 9093) } else { ("PLAINTEXT", 9092) };
        let full = match address {
            port if port.parse::<u16>().is_ok() => format!("127.0.0.1:{port}"),
            number if number.parse::<f64>().is_ok() => return Err(syntax()),
            bare if bare.starts_with('[') && bare.ends_with(']') => format!("{bare}:{port}"),
            bare if bare.matches(':').count() > 1 && !bare.starts_with('[') => {
                format!("[{bare}]:{port}")
            }
            bare if !bare.contains(':') => format!("{bare}:{port}"),
            full => full.to_owned(),
        };
        let mut address = parse_host_port(&full).ok_or_else(syntax)?;
        // For a listener on every interface, clients get the name of the machine.
        if matches!(address.host.as_str(), "0.0.0.0" | "::") {
            address.host.clear();
        }
        if self.origin("listeners") == Some(&Origin::BuiltIn) {
            let port = match address.port {
                0 => 0,
                u16::MAX => u16::MAX - 1,
                port => port + 1,
            };
            let controller = HostPort { host: address.host.clone(), port };
            let listeners = format!("{name}://{address},CONTROLLER://{controller}");
            self.set("listeners", listeners, Origin::CommandLine);
            if port > 0 && self.origin("controller.quorum.voters") == Some(&Origin::BuiltIn) {
                let host = if address.host.is_empty() { "127.0.0.1" } else { &address.host };
                let controller = HostPort { host: host.to_owned(), port };
                let voter = format!("1@{controller}");
                self.set("controller.quorum.voters", voter, Origin::BuiltIn);
            }
            return Ok(());
        }
        let controller = self.get("listeners").into_iter().flat_map(|text| text.split(','));
        let controller = controller.map(str::trim).find(|text| text.starts_with("CONTROLLER://"));
        let controller = controller.map(|text| format!(",{text}")).unwrap_or_default();
        let listeners = format!("{name}://{address}{controller}");
        self.set("listeners", listeners, Origin::CommandLine);
        Ok(())
    }

    /// Makes this the configuration of a new node of a cluster whose controllers listen there, as
    /// host:port.
    pub fn join(&mut self, node_id: i32, controllers: &[String]) {
        self.set("node.id", node_id.to_string(), Origin::BuiltIn);
        self.entries.remove("controller.quorum.voters");
        self.set("controller.quorum.bootstrap.servers", controllers.join(","), Origin::BuiltIn);
    }

    /// Fills in what follows from the list of voters where `process.roles` is not set: Apache Kafka
    /// refuses such a configuration.
    fn follow_voters(&mut self) {
        let Some(voters) = self.get("controller.quorum.voters").map(str::to_owned) else { return };
        let own_id = self.value_or_synonym("node.id").map(|id| id.trim().to_owned());
        let (None, Some(own_id)) = (self.get("process.roles"), own_id) else { return };
        let own = voters.split(',').filter_map(|voter| voter.trim().split_once('@'));
        let own = own.filter(|(id, _)| *id == own_id).map(|(_, address)| address).next();
        let port = own.map(|address| address.rsplit_once(':').map_or("9093", |(_, port)| port));
        let of_clients = match (self.has_secure_defaults(), port) {
            (false, _) => "PLAINTEXT://:9092",
            (true, Some("9093")) => "SASL_SSL://:9092",
            (true, _) => "SASL_SSL://:9093",
        };
        self.set_default("listeners", of_clients);
        self.set_default("controller.listener.names", "CONTROLLER");
        let Some(port) = port else { return self.set_default("process.roles", "broker") };
        self.set_default("process.roles", "broker,controller");
        let name = self.get("controller.listener.names").unwrap_or_default();
        let name = name.split(',').next().unwrap_or_default().trim().to_owned();
        let listeners = self.get("listeners").unwrap_or_default().to_owned();
        let prefix = format!("{name}://");
        if !listeners.split(',').any(|listener| listener.trim().starts_with(&prefix)) {
            // Who lets only this machine in means the controller, too.
            let first = listeners.split(',').next().and_then(|first| first.split_once("://"));
            let host = first.and_then(|(_, address)| address.rsplit_once(':'));
            let host = host.map_or("", |(host, _)| host);
            self.set("listeners", format!("{listeners},{prefix}{host}:{port}"), Origin::BuiltIn);
        }
    }

    /// Applies `--tiered-storage`. A cluster that is started this way has no Apache Kafka brokers, so
    /// it also gets what they lack or have turned off.
    pub fn tier_to(&mut self, url: &str) {
        self.set("remote.log.storage.url", url, Origin::CommandLine);
        if url.trim().is_empty() {
            return;
        }
        self.set_default("remote.log.storage.system.enable", "true");
        self.set_default("remote.log.compaction.enable", "true");
        self.set_default("follower.fetch.last.tiered.offset.enable", "true");
    }

    /// Removes `name`, and returns its value and origin.
    pub fn remove(&mut self, name: &str) -> Option<(String, Origin)> {
        self.entries.remove(name).map(|entry| (entry.value, entry.origin))
    }

    fn set_default(&mut self, name: &str, value: &str) {
        if self.get(name).is_none() {
            self.set(name, value, Origin::BuiltIn);
        }
    }

    /// Returns the value that is set for `name`.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.entries.get(name).map(|entry| entry.value.as_str())
    }

    /// Returns the origin of the value of `name`.
    pub fn origin(&self, name: &str) -> Option<&Origin> {
        self.entries.get(name).map(|entry| &entry.origin)
    }

    /// Returns names and values, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.entries.iter().map(|(name, entry)| (name.as_str(), entry.value.as_str()))
    }

    /// Returns the value of `name`. `broker.id` and `node.id` stand for each other.
    pub(crate) fn value_or_synonym(&self, name: &str) -> Option<&str> {
        self.entry_or_synonym(name).map(|entry| entry.value.as_str())
    }

    fn entry_or_synonym(&self, name: &str) -> Option<&Entry> {
        let synonym = match name {
            "node.id" => "broker.id",
            "broker.id" => "node.id",
            other => return self.entries.get(other),
        };
        self.entries.get(name).or_else(|| self.entries.get(synonym))
    }
}

/// Returns the settings of [`StaticConfig::without_file`] except for the log directory.
pub fn built_in() -> impl Iterator<Item = (&'static str, &'static str)> {
    WITHOUT_FILE.iter().copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ServerConfig;

    #[test]
    fn a_node_starts_without_any_configuration() {
        let config = ServerConfig::new(StaticConfig::without_file("/data")).unwrap();
        assert_eq!(config.log_manager.dirs(), ["/data"]);
        assert!(config.listeners.bound.iter().all(|e| e.host.as_deref() == Some("127.0.0.1")));
    }

    #[test]
    fn later_layers_win_and_say_where_they_come_from() {
        let mut config = StaticConfig::new();
        config.set_file("server.properties", b"# comment\nnum.partitions=2\nnode.id=7\n").unwrap();
        let variable = ("KAFKA_NUM_PARTITIONS".to_owned(), "3".to_owned());
        config
            .set_environment([variable, ("HOME".to_owned(), "/root".to_owned())], Mapping::Apache);
        assert_eq!(config.get("num.partitions"), Some("3"));
        config.set_argument("num.partitions=4=5").unwrap();
        assert_eq!(config.get("num.partitions"), Some("4=5"));
        let origin = |name| config.origin(name).unwrap().to_string();
        assert_eq!(origin("node.id"), "server.properties line 3");
        assert_eq!(origin("num.partitions"), "command line");
        assert!(config.clone().set_argument("num.partitions").is_err());
    }

    #[test]
    fn sources_lie_over_each_other() {
        let variable = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let partitions = |sources| {
            let config = StaticConfig::from_sources(sources).unwrap();
            config.get("num.partitions").map(str::to_owned)
        };
        let mut sources = Sources { log_dir: "/data", ..Sources::default() };
        assert_eq!(partitions(sources.clone()), None);
        sources.file = Some(("server.properties", b"num.partitions=2"));
        assert_eq!(partitions(sources.clone()).as_deref(), Some("2"));
        sources.environment = vec![variable("KAFKA_NUM_PARTITIONS", "3")];
        assert_eq!(partitions(sources.clone()).as_deref(), Some("3"));
        sources.overrides = vec!["num.partitions=4"];
        assert_eq!(partitions(sources).as_deref(), Some("4"));
    }

    #[test]
    fn a_node_told_its_roles_by_the_environment_gets_no_built_in_settings() {
        let roles = ("KAFKA_PROCESS_ROLES".to_owned(), "broker".to_owned());
        let other = ("KAFKA_HOME".to_owned(), "/opt/kafka".to_owned());
        let sources = |environment| Sources { environment, ..Sources::default() };
        let config = StaticConfig::from_sources(sources(vec![other])).unwrap();
        assert_eq!(config.get("process.roles"), Some("broker,controller"));
        let config = StaticConfig::from_sources(sources(vec![roles])).unwrap();
        assert_eq!(config.iter().collect::<Vec<_>>(), [("process.roles", "broker")]);
    }

    #[test]
    fn a_short_file_with_voters_is_enough() {
        let roles = |file: &str| {
            let file = Some(("f", file.as_bytes()));
            let config =
                StaticConfig::from_sources(Sources { file, ..Sources::default() }).unwrap();
            let listeners = config.get("listeners").unwrap().to_owned();
            (ServerConfig::new(config).unwrap().node.process_roles, listeners)
        };
        let voters = "log.dirs=/d\ncontroller.quorum.voters=1@a:9093,2@b:9094,3@c:9093\n";
        let (of_voter, listeners) = roles(&format!("{voters}broker.id=2\n"));
        assert!(of_voter.broker && of_voter.controller);
        assert_eq!(listeners, "PLAINTEXT://:9092,CONTROLLER://:9094");
        let (of_other, listeners) = roles(&format!("{voters}node.id=4\nlisteners=PLAINTEXT://d:1"));
        assert!(of_other.broker && !of_other.controller);
        assert_eq!(listeners, "PLAINTEXT://d:1");
    }

    #[test]
    fn unknown_names_are_kept() {
        let mut config = StaticConfig::without_file("/data");
        config.set("my.plugin.key", "x", Origin::CommandLine);
        let config = ServerConfig::new(config).unwrap();
        assert_eq!(config.static_config().get("my.plugin.key"), Some("x"));
    }

    #[test]
    fn listen_moves_clients_and_controller() {
        #[track_caller]
        fn check(address: &str, client: &str, controller: &str) {
            let mut config = StaticConfig::without_file("/data");
            config.listen_on(address).unwrap();
            let listeners = format!("PLAINTEXT://{client},CONTROLLER://{controller}");
            assert_eq!(config.get("listeners"), Some(listeners.as_str()), "{address}");
            ServerConfig::new(config).unwrap();
        }
        check("0.0.0.0", ":9092", ":9093");
        check("0.0.0.0:19092", ":19092", ":19093");
        check("19092", "127.0.0.1:19092", "127.0.0.1:19093");
        check("kafka.example:19092", "kafka.example:19092", "kafka.example:19093");
        check("::1", "[::1]:9092", "[::1]:9093");
        check("[::1]:19092", "[::1]:19092", "[::1]:19093");
        check("127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0");
        check("65535", "127.0.0.1:65535", "127.0.0.1:65534");
        let mut config = StaticConfig::new();
        config.set_file("f", b"listeners=PLAINTEXT://:9092,CONTROLLER://:9093").unwrap();
        config.listen_on("a:1").unwrap();
        assert_eq!(config.get("listeners"), Some("PLAINTEXT://a:1,CONTROLLER://:9093"));
        for bad in ["a b", "a:b", "99999", "-1", "9092.5", "kafka.example:99999", ":-1"] {
            let error = StaticConfig::new().listen_on(bad).unwrap_err().to_string();
            assert!(error.starts_with(&format!("--listen {bad}: ")), "{error}");
        }
    }
}
