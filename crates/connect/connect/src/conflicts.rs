//! Settings that two CDC connectors on one database server must not share.

use connector::{Plugin, SettingError, Settings};

use crate::worker::Worker;

/// Each with what sharing it would do.
const EXCLUSIVE: [(&str, &str); 2] = [
    ("slot.name", "each would consume changes that the other has not read"),
    ("database.server.id", "the server would disconnect one of them"),
];

/// Finds a stored connector, other than `name`, that uses the same replication slot or server ID.
pub(crate) fn conflict(
    worker: &Worker,
    name: &str,
    (plugin, settings): (&Plugin, &Settings),
) -> Option<SettingError> {
    let (setting, harm, own) = claim(plugin, settings)?;
    let state = worker.configs().state();
    let mut others = state.connectors().filter(|(other, ..)| *other != name);
    let (other, ..) = others.find(|(_, stored, _)| {
        let class = stored.get("connector.class").map_or("", |class| class.trim());
        worker.catalogue().connector(class).is_some_and(|plugin| {
            let resolved = worker.resolve(stored, plugin).ok();
            resolved.and_then(|it| claim(plugin, &it)).is_some_and(|(_, _, theirs)| theirs == own)
        })
    })?;
    let reason = format!("is already used by connector {other} on this server, and {harm}");
    Some(SettingError::new(setting, reason))
}

/// The exclusive setting of a connector, its harm, and the host, port and value that it claims.
fn claim(
    plugin: &Plugin,
    settings: &Settings,
) -> Option<(&'static str, &'static str, [String; 3])> {
    let value = |name: &str| {
        let setting = plugin.connector().settings().iter().find(|setting| setting.name == name)?;
        Some(settings.text(setting).ok()??.trim().to_lowercase())
    };
    EXCLUSIVE.into_iter().find_map(|(name, harm)| {
        Some((
            name,
            harm,
            [canonical(value("database.hostname")?), value("database.port")?, value(name)?],
        ))
    })
}

/// Gives the spellings of one host one form.
fn canonical(host: String) -> String {
    match host.trim_matches(['[', ']']).trim_end_matches('.') {
        "127.0.0.1" | "::1" => "localhost".to_owned(),
        other => other.to_owned(),
    }
}
