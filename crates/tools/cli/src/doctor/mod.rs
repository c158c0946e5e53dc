//! `ottla doctor`: finds problems in a configuration, on this machine and in a running node, and
//! names the remedies.

mod access;
mod bundle;
mod certificates;
mod disk;
mod flush;
mod limits;
mod neighbours;
mod node;
mod ports;
mod problems;
mod settings;
mod stores;
mod tiered;
mod upgrade;

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use client_core::{ClientConfig, Security};
use config::ServerConfig;
use config::endpoint::HostPort;
use env::{Env, OsOptions};
use kafka_tools::connect::client_config;
use kafka_tools::error::Error;
use kafka_tools::properties::Properties;
use kafka_tools::terminal::Terminal;

use self::problems::{Listing, Selection};
pub use self::stores::OpenStores;
use super::show::{Tint, is_coloured, painted, printable};
use super::{ClusterOptions, Context, Format, client_file, profile};

const CLIENT_ID: &str = "ottla-doctor";
/// The area of the findings about what may fail later.
const RISK: &str = "risk";

/// The options of `ottla doctor`.
#[derive(Clone, Debug, clap::Args)]
pub struct DoctorOptions {
    #[command(flatten)]
    to: ClusterOptions,
    /// Lists the problems of this type one by one, or those of `all` types. Otherwise more than five of
    /// one type are shown as one, except in JSON.
    #[arg(long, value_name = "TYPE", value_parser = Selection::parse)]
    problems: Option<Selection>,
    /// Lists only this page of them. A page has 100 problems of each type.
    #[arg(long, value_name = "NUMBER", requires = "problems")]
    page: Option<NonZeroUsize>,
    /// Instead of checking, writes a .tar.gz archive for a bug report: the settings, problems, jobs,
    /// history, metrics and recent logs of all nodes, without secrets and records. It needs an
    /// administrator.
    #[arg(long, value_name = "FILE", conflicts_with = "problems")]
    bundle: Option<PathBuf>,
    /// Set by the caller if no file and no override was given.
    #[arg(skip)]
    pub is_default_configuration: bool,
}

impl DoctorOptions {
    /// Applies the variables and `--profile`. Without a server this machine is checked, so neither
    /// OTTLA_CONFIG nor the current profile applies then.
    fn resolved(&self, env: &Env) -> Result<Self, Error> {
        let inherited = self.to.resolved();
        let mut to = self.to.clone();
        if to.profile.is_some()
            && let Some(name) = profile::selected(env, &inherited)?
        {
            to.config = Some(profile::path(env, &name)?);
            let properties = client_file::properties(env, to.config.as_deref())?;
            to.server = properties.get("bootstrap.servers").map(str::to_owned);
        } else if inherited.server.is_some() {
            to = inherited;
        }
        Ok(Self { to, ..self.clone() })
    }

    fn listing(&self) -> Listing {
        let default = (self.to.format == Format::Json).then_some(Selection::All);
        Listing { selection: self.problems.or(default), page: self.page }
    }
}

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Good,
    Warning,
    /// An error in the list of problems that does not change the exit code of `ottla doctor`.
    Error,
    Bad,
}

impl Level {
    const fn word(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Warning => "warning",
            Self::Error => "error",
            Self::Bad => "bad",
        }
    }

    const fn tint(self) -> Tint {
        match self {
            Self::Good => Tint::Good,
            Self::Warning => Tint::Warning,
            Self::Error | Self::Bad => Tint::Bad,
        }
    }
}

#[derive(Debug)]
struct Finding {
    level: Level,
    /// The area that was checked.
    area: &'static str,
    text: String,
    /// What the user can do about it.
    remedy: Option<String>,
}

impl Finding {
    /// Whether it makes `ottla status` fail. Unlike the doctor, which tells whether a node may be
    /// restarted, that command also answers for the jobs.
    fn is_unhealthy(&self) -> bool {
        self.level == Level::Bad || self.level == Level::Error && self.area != RISK
    }
}

/// The findings of one area.
struct Findings {
    area: &'static str,
    all: Vec<Finding>,
}

impl Findings {
    fn of(area: &'static str) -> Self {
        Self { area, all: Vec::new() }
    }

    fn add(&mut self, level: Level, text: impl Into<String>, remedy: Option<String>) {
        self.all.push(Finding { level, area: self.area, text: text.into(), remedy });
    }

    fn good(&mut self, text: impl Into<String>) {
        self.add(Level::Good, text, None);
    }

    fn warning(&mut self, text: impl Into<String>, remedy: impl Into<String>) {
        self.add(Level::Warning, text, Some(remedy.into()));
    }

    fn bad(&mut self, text: impl Into<String>, remedy: impl Into<String>) {
        self.add(Level::Bad, text, Some(remedy.into()));
    }

    /// Adds an error with the text that all commands use.
    fn failed(&mut self, error: &Error) {
        let text = super::advice::shown(error);
        let (text, remedy) = match text.split_once("\n  ") {
            Some((text, remedy)) => (text.to_owned(), Some(remedy.to_owned())),
            None => (text, None),
        };
        self.add(Level::Bad, text, remedy);
    }
}

/// Makes the second half of an error message a sentence.
fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().map(|letter| letter.to_ascii_uppercase());
    first.into_iter().chain(letters).chain(['.']).collect()
}

/// Runs all checks. `configuration` is the one that a start would use, or the reason why a start
/// would fail. `stops` are the reasons why a start would reject it although it is valid.
/// `cluster_id` is the cluster in the node's configuration, if it has one.
/// `login` is how that node connects to its inter-broker listener. `dropped` names the security
/// settings of its last start that the configuration lacks.
///
/// The exit code tells whether there is a serious problem.
pub fn run(
    options: &DoctorOptions,
    configuration: Result<ServerConfig, String>,
    stops: &[String],
    cluster_id: Option<&str>,
    login: Option<Security>,
    stores: OpenStores,
    dropped: Option<String>,
) -> ExitCode {
    let mut terminal = Terminal::process();
    let result = Env::os(&OsOptions::default()).map_err(Error::from).and_then(|env| {
        let options = &options.resolved(&env)?;
        let mut first = Findings::of("settings");
        if let Some(dropped) = dropped {
            first.warning(
                dropped,
                "The node does not start without them, and they were not checked.",
            );
        }
        let mut findings = first.all;
        findings.extend(env.block_on(look(
            &env,
            options,
            configuration,
            stops,
            cluster_id,
            login,
            stores,
        )));
        env.shutdown(Duration::ZERO);
        show(options.to.format, &findings, &mut terminal)?;
        terminal.flush()?;
        Ok(findings.iter().any(|finding| finding.level == Level::Bad))
    });
    match result {
        Ok(false) => ExitCode::SUCCESS,
        Ok(true) => ExitCode::FAILURE,
        Err(error) => {
            terminal.print_error(format!("ottla: {error}"));
            ExitCode::FAILURE
        }
    }
}

/// `ottla status`: checks only the cluster, which it finds as the other commands do.
pub(super) async fn status(context: &mut Context<'_>) -> Result<(), Error> {
    let config = context.admin.cluster().config().clone();
    let servers = config.bootstrap_servers.iter().cloned();
    let servers = Vec::from_iter(servers.map(|(host, port)| HostPort { host, port }.to_string()));
    let selection = (context.format == Format::Json).then_some(Selection::All);
    let listing = Listing { selection, page: None };
    let Context { env, properties, .. } = &*context;
    let findings = node::look(env, &servers.join(","), config, properties, None, listing).await;
    show(context.format, &findings, context.terminal)?;
    if findings.iter().any(Finding::is_unhealthy) { Err(Error::Ended(1)) } else { Ok(()) }
}

/// Checks only the cluster at `--server`, in `env`. Returns whether it has no serious problem.
pub async fn run_in(
    env: &Env,
    options: DoctorOptions,
    out: Box<dyn std::io::Write + Send>,
) -> bool {
    let options = DoctorOptions { is_default_configuration: true, ..options };
    let findings =
        look(env, &options, Err(String::new()), &[], None, None, |_, _| Vec::new()).await;
    let mut terminal = Terminal::new(out, Box::new(std::io::sink()));
    show(options.to.format, &findings, &mut terminal).is_ok()
        && terminal.flush().is_ok()
        && findings.iter().all(|finding| finding.level != Level::Bad)
}

async fn look(
    env: &Env,
    options: &DoctorOptions,
    configuration: Result<ServerConfig, String>,
    stops: &[String],
    cluster_id: Option<&str>,
    login: Option<Security>,
    stores: OpenStores,
) -> Vec<Finding> {
    if let Some(path) = &options.bundle {
        let local = configuration
            .ok()
            .filter(|_| options.to.server.is_none() && options.to.config.is_none());
        let configured = match local.filter(|it| disk::look(env, it, cluster_id).node.is_some()) {
            Some(local) => ports::for_clients(env, &local, login).await,
            None => None,
        };
        return Box::pin(bundle::write(env, path, client(env, options, configured))).await;
    }
    let disks = configuration.as_ref().ok().map(|it| disk::look(env, it, cluster_id));
    let runs_here = disks.as_ref().is_some_and(|it| it.node.is_some());
    // The default configuration says nothing about another machine's cluster.
    let is_remote = options.to.server.is_some() && options.is_default_configuration && !runs_here;
    let mut findings = Vec::new();
    if !is_remote {
        findings.extend(settings::look(&configuration, stops));
        findings.extend(limits::look(env));
    }
    let mut configured = None;
    let is_usable = configuration.is_ok();
    if let (Ok(configuration), Some(disks), false) = (&configuration, disks, is_remote) {
        findings.extend(disks.findings);
        findings.extend(certificates::look(env, configuration).await);
        findings.extend(stores::look(env, configuration, stores).await);
        findings.extend(ports::invalid_listeners(configuration));
        if !runs_here {
            findings.extend(ports::look(env, configuration).await);
        }
        // A client's properties fit the listener that they name.
        if runs_here && options.to.config.is_none() {
            configured = ports::for_clients(env, configuration, login).await;
        }
    }
    let mut about_node = Findings::of("node");
    match client(env, options, configured) {
        Ok(Some((server, config, properties))) => {
            let local = configuration.as_ref().ok();
            findings.extend(
                node::look(env, &server, config, &properties, local, options.listing()).await,
            );
        }
        Ok(None) if runs_here => {
            about_node
                .good("a node is running with this configuration; check its cluster with --server");
        }
        Ok(None) if is_usable => {
            about_node
                .good("no node is running with this configuration; start one with `ottla start`");
        }
        Ok(None) => {}
        Err(error) => about_node.failed(&error),
    }
    findings.extend(about_node.all);
    findings
}

/// Returns the broker to check and how to connect to it: as the options say, else `configured`.
fn client(
    env: &Env,
    options: &DoctorOptions,
    configured: Option<(String, Security)>,
) -> Result<Option<(String, ClientConfig, Properties)>, Error> {
    let properties = client_file::with_login(env, &options.to, options.to.config.as_deref())?;
    let given = options.to.server.as_deref().or_else(|| properties.get("bootstrap.servers"));
    Ok(match (given, configured) {
        (Some(server), _) => Some((
            server.to_owned(),
            client_config(server, CLIENT_ID, &properties)?,
            properties.clone(),
        )),
        (None, Some(_)) if options.to.login_user.is_some() => {
            return Err(Error::Refused("--user needs --server or --profile".to_owned()));
        }
        (None, Some((server, security))) => {
            let config = ClientConfig { security, ..ClientConfig::new(&server, CLIENT_ID)? };
            Some((server, config, properties))
        }
        (None, None) => None,
    })
}

fn show(format: Format, findings: &[Finding], terminal: &mut Terminal) -> Result<(), Error> {
    if format == Format::Json {
        let object = |finding: &Finding| {
            serde_json::json!({
                "level": finding.level.word(),
                "area": finding.area,
                "finding": finding.text,
                "remedy": finding.remedy,
            })
        };
        let list: serde_json::Value = findings.iter().map(object).collect();
        terminal.print(format!("{list:#}"))?;
        return Ok(());
    }
    let is_coloured = is_coloured();
    for Finding { level, area, text, remedy } in findings {
        let word = format!("{:7}", level.word());
        let word = if is_coloured { painted(level.tint(), &word) } else { word };
        terminal.print(format!("{word}  {area:8}  {}", printable(text)))?;
        if let Some(remedy) = remedy {
            terminal.print(format!("{:19}{}", "", printable(remedy)))?;
        }
    }
    Ok(())
}
