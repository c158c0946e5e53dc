//! `kafka-console-share-consumer`: shows the records that a member of a share group gets.

mod options;

use std::time::Duration;

use client_core::{AcknowledgeType, ShareConsumer};
use env::Env;

use crate::clients::consumer_config;
use crate::connect::{client_config, connect};
use crate::console_consumer::Formatter;
use crate::error::{Error, exit_code_after};
use crate::options::Given;
use crate::terminal::Terminal;
use options::Settings;

pub(crate) use options::OPTIONS;

/// The timeout of a poll if the user sets no limit. Its length does not matter.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs the tool.
///
/// # Errors
/// As with Apache Kafka's tool, a timeout that ends the run and errors of the consumer are not
/// failures.
pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    let settings = options::settings(env.files(), given, terminal)?;
    let formatter = Formatter::new(settings.formatter_class.as_deref(), &settings.formatter)?;
    let config = consumer_config(&settings.properties)?;
    let client = client_config(&settings.servers, "console-share-consumer", &settings.properties)?;
    // From here on, Ctrl-C ends the run in an orderly way.
    let asked_to_end = env.termination();
    let cluster = connect(env, client, terminal).await?;
    let mut consumer = ShareConsumer::new(&cluster, config, false)?;
    consumer.subscribe(std::slice::from_ref(&settings.topic));
    let mut run = Run { env, consumer, formatter, settings: &settings, terminal, shown: 0 };
    let result = tokio::select! {
        biased;
        asked = asked_to_end => Err(Error::Ended(exit_code_after(asked?))),
        result = Box::pin(run.show_all()) => result,
    };
    let Run { mut consumer, shown, .. } = run;
    terminal.flush()?;
    if let Err(error) = Box::pin(consumer.close()).await {
        tracing::debug!("could not leave the group: {error}");
    }
    terminal.print_error(format!("Processed a total of {shown} messages"));
    if settings.tells_events {
        terminal.print("shutdown_complete")?;
    }
    result
}

struct Run<'a> {
    env: &'a Env,
    consumer: ShareConsumer,
    formatter: Formatter,
    settings: &'a Settings,
    terminal: &'a mut Terminal,
    shown: u64,
}

impl Run<'_> {
    fn is_done(&self) -> bool {
        self.settings.messages_max.is_some_and(|max| self.shown >= max)
    }

    async fn show_all(&mut self) -> Result<(), Error> {
        let timeout = self.settings.timeout.unwrap_or(TIMEOUT);
        let mut deadline = self.env.now() + timeout;
        while !self.is_done() {
            let left = deadline.saturating_duration_since(self.env.now());
            let records = match self.consumer.poll(left).await {
                Ok(records) => records,
                Err(error) => {
                    self.terminate(&error.to_string());
                    return Ok(());
                }
            };
            self.consumer.take_acknowledged();
            let is_over = self.env.now() >= deadline;
            if records.is_empty() && is_over && self.settings.timeout.is_some() {
                let waited = timeout.as_millis();
                self.terminate(&format!("no record received within {waited} ms (--timeout-ms)"));
                return Ok(());
            }
            if !records.is_empty() || is_over {
                deadline = self.env.now() + timeout;
            }
            for record in &records {
                if self.is_done() {
                    break;
                }
                self.show(record)?;
            }
            self.terminal.flush()?;
        }
        Ok(())
    }

    fn terminate(&mut self, reason: &str) {
        self.terminal.print_error(format!(
            "ERROR Error processing message, terminating consumer process: {reason}"
        ));
    }

    fn show(&mut self, record: &client_core::ConsumedRecord) -> Result<(), Error> {
        self.shown += 1;
        let mut text = Vec::new();
        match self.formatter.show(record, &mut text) {
            Ok(()) => {
                self.terminal.out().write_all(&text)?;
                self.consumer.acknowledge(record, self.settings.outcome);
                Ok(())
            }
            Err(error) if self.settings.rejects_errors => {
                self.terminal.print_error(format!(
                    "ERROR Error processing message, rejecting this message: {error}"
                ));
                self.consumer.acknowledge(record, AcknowledgeType::Reject);
                Ok(())
            }
            Err(error) => Err(error),
        }
    }
}
