//! Turns the result of a pass into a status with conditions.

use serde_json::{Map, Value, json};

use crate::json::{self, items};
use crate::{Failure, Object};

/// Warnings beyond this number are only counted.
const WARNINGS_MAX: usize = 50;
/// Characters of a condition's message.
const MESSAGE_MAX: usize = 4_000;

/// What a controller has said about its resource.
#[derive(Default)]
pub(crate) struct Report {
    pub(crate) fields: Map<String, Value>,
    pub(crate) warnings: Vec<Failure>,
    /// The type and message of the condition that stands for Ready.
    pub(crate) state: Option<Failure>,
}

impl Report {
    /// Returns the whole status.
    pub(crate) fn status(self, object: &Object, failure: Option<&Failure>, now_ms: i64) -> Value {
        let condition = |kind: &str, status: &str, reason: &str, message: &str| {
            let mut old = items(&object.status()["conditions"]).iter();
            let old = old.find(|old| old["type"] == kind && old["status"] == status);
            let since = old.and_then(|old| old["lastTransitionTime"].as_str());
            let message: String = message.chars().take(MESSAGE_MAX).collect();
            json!({
                "type": kind,
                "status": status,
                "reason": (!reason.is_empty()).then_some(reason),
                "message": (!message.is_empty()).then_some(message),
                "lastTransitionTime": since.map_or_else(|| timestamp(now_ms), str::to_owned),
            })
        };
        // Strimzi reports a failure in one of two ways, depending on the kind.
        let mut conditions = match (failure, &self.state) {
            (Some(Failure { reason, message }), _) => vec![
                condition("Ready", "False", reason, message),
                condition("NotReady", "True", reason, message),
            ],
            (None, Some(state)) => vec![condition(&state.reason, "True", "", &state.message)],
            (None, None) => vec![condition("Ready", "True", "", "")],
        };
        for warning in self.warnings.iter().take(WARNINGS_MAX) {
            let warning = condition("Warning", "True", &warning.reason, &warning.message);
            if !conditions.contains(&warning) {
                conditions.push(warning);
            }
        }
        if let more @ 1.. = self.warnings.len().saturating_sub(WARNINGS_MAX) {
            let message = format!("{more} more warnings are not shown");
            conditions.push(condition("Warning", "True", "TooManyWarnings", &message));
        }
        let mut status = object.status().as_object().cloned().unwrap_or_default();
        status.extend(self.fields);
        status.insert("conditions".to_owned(), conditions.into());
        status.insert("observedGeneration".to_owned(), object.generation().into());
        let mut status = Value::Object(status);
        json::prune(&mut status);
        status
    }
}

/// Formats milliseconds since the epoch as Kubernetes does: RFC 3339, in UTC, in whole seconds.
pub fn timestamp(time_ms: i64) -> String {
    let (days, second) = (time_ms.div_euclid(86_400_000), time_ms.rem_euclid(86_400_000) / 1_000);
    let (year, month, day) = calendar::date(days);
    let (hour, minute, second) = (second / 3_600, second / 60 % 60, second % 60);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
}
