//! The commands that a release has run, with their recorded output.
//!
//! | A line with | Is |
//! |---|---|
//! | `## ` | The title of a product's section |
//! | `$ ` | A command that only reads. It is repeated until it prints the recorded output. |
//! | `! ` | A command that runs once. It must succeed, and print the recorded output if there is any. |
//! | Anything else | An item of the output: a line, or an element of a JSON array |
//!
//! Items may come in any order, and an object may have more members than were recorded.

use std::fs;
use std::time::{Duration, Instant};

use env::Env;
use serde_json::Value;

use super::site::{Site, fixture};

const TIMEOUT: Duration = Duration::from_secs(120);
/// Pauses double, since each attempt starts a process that takes CPU time from the node.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Recorded text, and how the same stored fact is reported now. Each has an upgrade step in the
/// changelog.
const RESPELLED: [(&str, &str); 1] = [
    // An AMQP queue's `arguments` are the declared ones, or Terraform would replace the queue.
    (
        r#"{"arguments": {"x-max-length": 100, "x-queue-type": "classic"}, "#,
        r#"{"arguments": {"x-max-length": 100}, "type": "classic", "#,
    ),
];

pub(super) struct Section {
    title: String,
    steps: Vec<Step>,
}

struct Step {
    command: String,
    is_read: bool,
    recorded: Vec<Value>,
}

pub(super) fn read(release: &str) -> Vec<Section> {
    let text = fs::read_to_string(fixture(release).join("transcript.txt")).expect("a transcript");
    let text = RESPELLED.iter().fold(text, |text, (recorded, now)| text.replace(recorded, now));
    let sections: Vec<_> = text.split("\n## ").skip(1).map(Section::parse).collect();
    assert!(!sections.is_empty(), "the transcript of {release} is empty");
    sections
}

impl Section {
    fn parse(text: &str) -> Self {
        let (title, lines) = text.split_once('\n').expect("a title");
        let mut steps = Vec::new();
        for line in lines.lines().filter(|line| !line.is_empty()) {
            if let Some((mark @ ("$" | "!"), command)) = line.split_once(' ') {
                let command = command.to_owned();
                steps.push(Step { command, is_read: mark == "$", recorded: Vec::new() });
            } else {
                steps.last_mut().expect("a command before its output").recorded.push(item(line));
            }
        }
        Self { title: title.to_owned(), steps }
    }

    pub(super) fn is_in_backups(&self) -> bool {
        !self.title.ends_with("(not in backups)")
    }

    /// Stops at the first step that differs, and describes it.
    pub(super) fn replay(&self, env: &Env, site: &Site) -> Option<String> {
        self.steps.iter().find_map(|step| {
            let found = step.difference(env, site)?;
            let recorded: Vec<_> = step.recorded.iter().map(Value::to_string).collect();
            let recorded = recorded.join("\n");
            Some(format!("{}: {}\nrecorded:\n{recorded}\nnow:\n{found}", self.title, step.command))
        })
    }
}

impl Step {
    /// Returns the command's last output or error, unless it is as recorded.
    fn difference(&self, env: &Env, site: &Site) -> Option<String> {
        let deadline = Instant::now() + TIMEOUT;
        let mut pause = FIRST_PAUSE;
        loop {
            let found = match site.run(&self.command) {
                Ok(_) if !self.is_read && self.recorded.is_empty() => return None,
                Ok(output) if match_in_any_order(&self.recorded, &items(&output)) => return None,
                Ok(output) => output,
                Err(error) => error.to_string(),
            };
            if !self.is_read || Instant::now() > deadline {
                return Some(found);
            }
            env.block_on(async { env.sleep(pause).await });
            pause = PAUSE_MAX.min(pause * 2);
        }
    }
}

fn items(output: &str) -> Vec<Value> {
    match serde_json::from_str(output) {
        Ok(Value::Array(elements)) => elements,
        Ok(value) => vec![value],
        Err(_) => output.lines().filter(|line| !line.trim().is_empty()).map(item).collect(),
    }
}

/// Reads a line as JSON, or else as text whose columns may have any width.
fn item(line: &str) -> Value {
    let words = || line.split_whitespace().collect::<Vec<_>>().join(" ");
    serde_json::from_str(line).unwrap_or_else(|_| Value::String(words()))
}

fn matches(recorded: &Value, found: &Value) -> bool {
    match (recorded, found) {
        (Value::Object(recorded), Value::Object(found)) => recorded
            .iter()
            .all(|(name, member)| found.get(name).is_some_and(|it| matches(member, it))),
        (Value::Array(recorded), Value::Array(found)) => match_in_any_order(recorded, found),
        _ => recorded == found,
    }
}

fn match_in_any_order(recorded: &[Value], found: &[Value]) -> bool {
    let mut unmatched: Vec<&Value> = found.iter().collect();
    for item in recorded {
        let Some(index) = unmatched.iter().position(|it| matches(item, it)) else { return false };
        unmatched.swap_remove(index);
    }
    unmatched.is_empty()
}
