//! The connector: its settings and its test.

use std::time::Duration;

use ::connector::{
    Connector, Description, Effects, Error, Report, SettingError, Settings, Source, SourceOffsets,
    SourceTask,
};
use async_trait::async_trait;
use env::Env;

use crate::settings::{ALL, COMPAT, Config, Transport};
use crate::task::Task;

/// How long a test waits for messages to show.
const SAMPLES_TIME: Duration = Duration::from_secs(3);
const SAMPLES: usize = 3;

const DESCRIPTION: Description = Description {
    class: "io.confluent.connect.syslog.SyslogSourceConnector",
    title: "Syslog",
    summary: "Receives syslog messages (RFC 5424, RFC 3164, CEF) over UDP, TCP or TLS.",
    example: &[("syslog.port", "5140"), ("syslog.listener", "UDP"), ("topic", "syslog")],
    tested_with: "logger from util-linux 2.38, and rsyslog 8",
    settings: ALL,
    compat: COMPAT,
    effects: Effects { dropping: &[("syslog.listener", &["TCP", "TCPSSL"])], ..Effects::on(&[]) },
    ..Description::DEFAULT
};

pub(crate) struct Syslog {
    pub(crate) env: Env,
}

#[async_trait]
impl Connector for Syslog {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        Config::read(settings).err().into_iter().collect()
    }

    /// A port has one listener.
    fn tasks(&self, settings: &Settings, _: usize) -> Result<Vec<Settings>, SettingError> {
        Ok(vec![settings.clone()])
    }

    async fn test(&self, settings: &Settings) -> Report {
        let mut report = Report::default();
        let config = match Config::read(settings) {
            Ok(config) => Config { batch: SAMPLES, ..config },
            Err(error) => return Report::invalid_settings(&error),
        };
        let (address, transport) = (config.address, config.transport);
        let mut task = match Task::new(&self.env, config) {
            Ok(task) => task,
            Err(error) => {
                report.bad("port", error.to_string());
                return report;
            }
        };
        report.good("port", format!("{address} is available"));
        // Whoever sends over TCP keeps its messages until somebody listens; a test must not take
        // them away.
        if transport == Transport::Udp {
            let until = self.env.now() + SAMPLES_TIME;
            while report.samples.len() < SAMPLES
                && let Ok(Ok(records)) = tokio::time::timeout_at(until, task.poll()).await
            {
                let wanted = SAMPLES - report.samples.len();
                report.samples.extend(records.into_iter().take(wanted).map(|it| it.record));
            }
            match report.samples.len() {
                0 => report.warning("messages", "no message arrived within three seconds"),
                count => report.good("messages", format!("received {count} messages")),
            }
        }
        task.stop().await;
        report
    }
}

#[async_trait]
impl Source for Syslog {
    fn can_replay(&self) -> bool {
        false
    }

    async fn start(
        &self,
        settings: Settings,
        _: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        Ok(Box::new(Task::new(&self.env, Config::read(&settings)?)?))
    }
}
