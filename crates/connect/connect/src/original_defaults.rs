//! The defaults of the original connectors that differ from ours, and change which data goes where.
//!
//! A connector that moves here gets them in its config. A default that replaces NULL is not among them,
//! since it writes a value that the source does not have.
//!
//! `interop/connect/test_defaults.py` compares all defaults, and lists those that only tune.

use connector::{Plugin, Settings};

use crate::Properties;

struct Difference {
    class: &'static str,
    name: &'static str,
    original: &'static str,
    /// Whether the setting has an effect in a config.
    applies: fn(&Settings) -> bool,
}

const HTTP: &str = "io.confluent.connect.http.HttpSinkConnector";
const S3: &str = "io.confluent.connect.s3.S3SinkConnector";
const SYSLOG: &str = "io.confluent.connect.syslog.SyslogSourceConnector";

const DIFFERENCES: &[Difference] = &[
    Difference {
        class: HTTP,
        name: "batch.json.as.array",
        original: "true",
        applies: |it| is(it, "request.body.format", "json") && it.given("batch.prefix").is_none(),
    },
    Difference {
        class: HTTP,
        name: "oauth2.client.scope",
        original: "any",
        applies: |it| is(it, "auth.type", "oauth2"),
    },
    Difference { class: S3, name: "s3.region", original: "us-west-2", applies: |_| true },
    Difference {
        class: S3,
        name: "json.decimal.format",
        original: "BASE64",
        applies: |it| it.given("format.class").is_some_and(|class| class.contains("JsonFormat")),
    },
    Difference { class: SYSLOG, name: "syslog.time.zone", original: "UTC", applies: |_| true },
];

fn is(settings: &Settings, name: &str, value: &str) -> bool {
    settings.given(name).is_some_and(|given| given.trim().eq_ignore_ascii_case(value))
}

/// Returns what a config has to set to mean here what it means to the original connector.
pub(crate) fn unset(plugin: &Plugin, settings: &Settings) -> Properties {
    let own = DIFFERENCES.iter().filter(|it| it.class == plugin.connector().description().class);
    let unset = own.filter(|it| settings.given(it.name).is_none() && (it.applies)(settings));
    unset.map(|it| (it.name.to_owned(), it.original.to_owned())).collect()
}
