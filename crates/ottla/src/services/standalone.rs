//! Runs a service in a process of its own, without a broker.

use std::fmt::Write as _;
use std::io::Write as _;
use std::path::PathBuf;

use clap::Args;
use config::{Origin, StaticConfig};
use env::{Env, OsOptions};
use node::StartError;
use service::Running;

use crate::launch::logging;
use crate::launch::start::{LogFormat, environment, log_format_of, read};

/// How such a program is started by itself.
#[derive(Debug, Default, Args)]
pub struct ProductArguments {
    /// A properties file, as the Confluent server reads it.
    pub file: Option<PathBuf>,
    /// Bootstrap servers of the Kafka cluster, separated by commas.
    #[arg(long, value_name = "HOST:PORT")]
    pub bootstrap_server: Option<String>,
    /// The URLs to listen on: http://HOST:PORT,... or https://HOST:PORT,...
    #[arg(long, value_name = "URL")]
    pub listeners: Option<String>,
    /// Overrides a property of the file.
    #[arg(long = "override", value_name = "KEY=VALUE")]
    pub overrides: Vec<String>,
    /// The log filter, such as `debug` or `info,web::access=debug` (or RUST_LOG).
    #[arg(long, value_name = "FILTER")]
    pub log: Option<String>,
    /// The format of log lines (or OTTLA_LOG_FORMAT).
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
}

impl ProductArguments {
    /// Starts logging, and returns the environment's variables.
    pub(crate) fn begin(&self) -> Result<Vec<(String, String)>, StartError> {
        let variables = environment()?;
        let format = match self.log_format {
            Some(format) => format,
            None => log_format_of(&variables)?,
        };
        logging::start(self.log.as_deref(), format)?;
        Ok(variables)
    }

    /// What the file says, then the environment, then the command line. `bootstrap` is the
    /// name of a setting.
    pub(crate) fn settings(
        &self,
        listeners: &str,
        bootstrap: &'static str,
        set_environment: impl FnOnce(&mut StaticConfig),
    ) -> Result<StaticConfig, StartError> {
        let mut settings = StaticConfig::new();
        settings.set("listeners", listeners, Origin::BuiltIn);
        if let Some(path) = &self.file {
            settings.set_file(&path.to_string_lossy(), &read(path)?)?;
        }
        set_environment(&mut settings);
        for (name, value) in [(bootstrap, &self.bootstrap_server), ("listeners", &self.listeners)] {
            if let Some(value) = value {
                settings.set(name, value, Origin::CommandLine);
            }
        }
        self.overrides.iter().try_for_each(|text| settings.set_argument(text))?;
        Ok(settings)
    }
}

/// Takes the size of the memory pool out of a product's settings.
pub(crate) fn take_pool_size(settings: &mut StaticConfig) -> Option<String> {
    settings.remove(budget::SETTING).map(|(value, _)| value)
}

/// Runs `serve` until the program is asked to stop; it returns what listens.
pub(crate) fn run_alone<F>(serve: impl FnOnce(Env) -> F) -> Result<(), StartError>
where
    F: Future<Output = Result<Running, StartError>> + Send + 'static,
{
    let env = Env::os(&OsOptions::default()).map_err(StartError::Thread)?;
    let (serving, started) = (env.clone(), serve(env.clone()));
    env.block_on(async move {
        let running = started.await?;
        let mut line = "Server started, listening for requests...".to_owned();
        for url in &running.urls {
            let _ = write!(line, " {url}");
        }
        // A closed stdout is no reason not to serve.
        let _ = writeln!(std::io::stdout(), "{line}");
        tokio::select! {
            _ = serving.termination() => {
                running.stop().await;
                Ok(())
            }
            task = serving.task_panicked() => Err(StartError::Failed(format!(
                "task \"{task}\" panicked; this is a bug in Ottla"
            ))),
        }
    })
}

/// The settings `ssl.*` of a program by itself, for its clients.
pub(crate) fn tls_of(settings: &StaticConfig) -> tls::Settings {
    let client_auth = settings.get("ssl.client.authentication").map(str::to_lowercase);
    tls::Settings::new(|name| match name {
        "ssl.client.auth" => client_auth.clone(),
        name => settings.get(name).map(str::to_owned),
    })
}
