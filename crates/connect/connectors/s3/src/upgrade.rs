//! Keeps the directories and column types of a sink that Ottla 0.3.0 or Kafka Connect has run.

use connector::Settings;

/// The defaults with which it has written its objects.
const FORMER_DEFAULTS: [(&str, &str); 3] = [
    ("timestamp.extractor", "Wallclock"),
    ("file.name.timestamp.source", "WALLCLOCK"),
    ("logical.types", "false"),
];

pub(crate) fn keep_layout(settings: &Settings) -> Settings {
    let mut values = settings.values().clone();
    for (name, former) in FORMER_DEFAULTS {
        values.entry(name.to_owned()).or_insert_with(|| former.to_owned());
    }
    Settings::from(values)
}
