//! Generates the table of APIs in COMPAT.md from the message definitions and the dispatch tables of
//! broker and controller.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

/// The files that list the APIs with a handler.
const DISPATCHERS: &[&str] =
    &["crates/kafka/broker/src/dispatch.rs", "crates/kafka/controller/src/dispatch.rs"];

struct Api {
    key: u16,
    name: String,
    versions: String,
    listeners: String,
    /// True if Kafka does not advertise the highest version.
    unstable: bool,
}

pub(super) fn table(root: &Path) -> Result<String, Box<dyn Error>> {
    let mut apis = Vec::new();
    for entry in fs::read_dir(root.join("crates/base/wire/messages/api"))? {
        let path = entry?.path();
        let name = path.display().to_string();
        let text = fs::read_to_string(path)?;
        apis.push(read_api(&text).ok_or_else(|| format!("{name} begins in an unknown way"))?);
    }
    apis.sort_by_key(|api| api.key);
    let served = served(root)?;
    let mut text =
        "| key | API | versions | listeners | status |\n|---|---|---|---|---|\n".to_owned();
    for Api { key, name, versions, listeners, unstable } in &apis {
        let star = if *unstable { "*" } else { "" };
        let status = if served.contains(name) { "✓" } else { "not yet" };
        let _ = writeln!(text, "| {key} | {name} | {versions}{star} | {listeners} | {status} |");
    }
    Ok(text)
}

/// Reads `api 0 Produce broker` and `request 3-13 flexible 9+`.
fn read_api(text: &str) -> Option<Api> {
    let mut lines = text.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
    let mut head = lines.next()?.split(' ');
    if head.next() != Some("api") {
        return None;
    }
    let (key, name) = (head.next()?.parse().ok()?, head.next()?.to_owned());
    let words: Vec<&str> = head.collect();
    let unstable = words.contains(&"unstable");
    let is_listener = |word: &&&str| matches!(**word, "broker" | "controller");
    let listeners: Vec<&str> = words.iter().filter(is_listener).copied().collect();
    let mut request = lines.next()?.split(' ');
    let versions = (request.next()? == "request").then(|| request.next())??.replace('-', "–");
    Some(Api { key, name, versions, listeners: listeners.join(", "), unstable })
}

/// The names in the `served!` tables: each stands at the beginning of a line of its own.
fn served(root: &Path) -> Result<BTreeSet<String>, Box<dyn Error>> {
    let mut served = BTreeSet::new();
    for path in DISPATCHERS.iter().map(|path| root.join(path)).filter(|path| path.exists()) {
        let text = fs::read_to_string(path)?;
        let table = text.split_once("\nserved! {\n").map_or("", |(_, rest)| rest);
        let table = table.split_once("\n}\n").map_or(table, |(inside, _)| inside);
        let names = table.lines().filter_map(|line| {
            let name = line.trim().trim_end_matches(',').split(" =>").next()?;
            let is_name = name.starts_with(char::is_uppercase);
            is_name.then(|| name.to_owned())
        });
        served.extend(names);
    }
    Ok(served)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_api_is_read_from_its_first_two_lines() {
        let api = read_api("api 22 InitProducerId broker unstable\nrequest 0-6 flexible 2+\n");
        let api = api.unwrap();
        assert_eq!((api.key, api.versions.as_str(), api.unstable), (22, "0–6", true));
        assert_eq!(api.listeners, "broker");
        assert!(read_api("stored x").is_none());
    }
}
