//! Runs the transcripts in `transcripts/`. `UPDATE_TRANSCRIPTS=1` rewrites their output.
//!
//! A command begins with `> ` and continues on indented lines. `#` begins a comment, and all other
//! lines are output. A name is `NAME` in the namespace `ns`, or `NAMESPACE/NAME`.
//!
//! | Command | Effect |
//! |---|---|
//! | `put KIND NAME JSON` | Creates or replaces an object. A Secret may have `stringData`. |
//! | `patch KIND NAME JSON` | Merges into an object, also into its status. |
//! | `delete KIND NAME` | Deletes an object, or marks it if it has finalizers. |
//! | `cluster NAME [JSON]` | Puts a running Kafka with its CAs; JSON is merged into it. |
//! | `reply CALL [PATTERN =>] JSON` | Answers from now on the calls that contain the pattern. |
//! | `fail CALL [PATTERN =>] "MESSAGE"` | Fails them; also `dry-run`, and `write` by `{"name":..}`. |
//! | `advance SECONDS` | Moves the clock. |
//! | `strimzi` | Installs Strimzi. |
//! | `openshift` | Makes it OpenShift. |
//! | `ready` | Makes all pods ready. |
//! | `reconcile KIND NAME` | Runs a pass, and prints its effects and changes of the status. |
//! | `quietly KIND NAME` | The same, and prints only the changed conditions. |
//! | `show KIND NAME [POINTER]` | Prints a part of an object; Secrets are decoded. |

mod entities;
mod pki;
mod tests;
mod world;

use serde_json::Value;
pub(crate) use world::World;

fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// Collects the JSON pointers to a value and to all its parts.
pub(crate) fn pointers(value: &Value, path: &str, found: &mut Vec<String>) {
    found.push(path.to_owned());
    for (name, value) in value.as_object().into_iter().flatten() {
        pointers(value, &format!("{path}/{name}"), found);
    }
    for (index, value) in crate::json::items(value).iter().enumerate() {
        pointers(value, &format!("{path}/{index}"), found);
    }
}
