//! A program that is started again when it ends.

use std::sync::Arc;

use connector::{Error, Settings};
use serde_json::{Value, json};

use crate::description::Program;
use crate::process::{End, Process};

/// So many times in a row a program may end without having done anything. With the pauses of the
/// runtime these are about three minutes, in which a server that it needs may come back.
const FAILED_STARTS_MAX: u32 = 10;

pub(crate) struct Supervised {
    program: Arc<Program>,
    settings: Value,
    /// Passwords among the settings, which no status may show.
    secrets: Vec<String>,
    process: Option<Process>,
    /// Starts since the program has done something.
    fruitless: u32,
}

impl Supervised {
    pub(crate) fn new(program: &Arc<Program>, settings: &Settings) -> Result<Self, Error> {
        Ok(Supervised {
            program: Arc::clone(program),
            settings: program.values(settings)?,
            secrets: program.secrets(settings),
            process: None,
            fruitless: 0,
        })
    }

    pub(crate) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Returns the running program. If there is none, it is started, and told its settings and what
    /// else there is.
    pub(crate) fn running(&mut self, more: impl FnOnce() -> Value) -> Result<&mut Process, Error> {
        let process = match self.process.take() {
            Some(process) => process,
            None => {
                let Program { env, path, .. } = &*self.program;
                let started = Process::start(env, path);
                let mut process = started
                    .map_err(|error| Error::Failed(format!("{}: {error}", path.display())))?;
                let mut message = json!({"do": "start", "settings": self.settings});
                if let (Value::Object(message), Value::Object(more)) = (&mut message, more()) {
                    message.extend(more);
                }
                process.tell(&message);
                self.fruitless += 1;
                process
            }
        };
        Ok(self.process.insert(process))
    }

    /// Notes that the program does its work.
    pub(crate) fn works(&mut self) {
        self.fruitless = 0;
    }

    /// Hears how the program has ended, whose output is closed. `None`: it says that all is good.
    pub(crate) async fn ended(&mut self) -> Option<Error> {
        let End { is_good, reason } = self.process.take()?.end().await;
        if is_good { None } else { Some(self.error(&reason)) }
    }

    /// Kills the program, which does not do what it should, and tells what comes next.
    pub(crate) fn error(&mut self, reason: &str) -> Error {
        self.process = None;
        let reason = self.tell(reason);
        match self.fruitless {
            FAILED_STARTS_MAX.. => Error::Failed(reason),
            _ => Error::Retry(reason),
        }
    }

    /// Kills the program, since it breaks the rules and would do so again.
    pub(crate) fn fault(&mut self, reason: &str) -> Error {
        self.process = None;
        Error::Failed(self.tell(reason))
    }

    /// A text for people, with the program's name and without passwords.
    fn tell(&self, reason: &str) -> String {
        let name = self.program.path.file_name().unwrap_or_default().to_string_lossy();
        let hide = |text: String, secret: &String| text.replace(secret, "[hidden]");
        self.secrets.iter().fold(format!("{name} {reason}"), hide)
    }

    /// Ends the program without letting it write what it has.
    pub(crate) fn kill(&mut self) {
        self.process = None;
    }

    pub(crate) async fn stop(&mut self) {
        if let Some(process) = self.process.take() {
            process.stop(self.program.listens).await;
        }
    }
}

/// The beginning of a line, for people.
pub(crate) fn beginning(line: &[u8]) -> String {
    String::from_utf8_lossy(line).trim_end().chars().take(100).collect()
}
