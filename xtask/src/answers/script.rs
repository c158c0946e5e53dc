//! Reads `interop/answers/requests.txt`: what is sent before it is varied.

use serde_json::Value as Json;

use super::value::{Names, Value, bytes};
use crate::codegen::model::Api;

/// A request, and what its answer gives names to.
pub(super) struct Step<'a> {
    pub(super) api: &'a Api,
    pub(super) version: i16,
    pub(super) request: Value,
    /// A name that begins with `$`, and the field of the answer that it stands for.
    pub(super) names: Vec<(String, String)>,
}

/// A request that is sent with every borderline value, and in every version unless one is named.
pub(super) struct Case<'a> {
    pub(super) api: &'a Api,
    /// What it is called in reports.
    pub(super) title: String,
    /// The first and the last version in which it is sent.
    pub(super) versions: (i16, i16),
    pub(super) request: Value,
    /// What is sent before it, each time anew.
    pub(super) before: Vec<Step<'a>>,
}

/// One part of the file, for nodes of its own.
#[derive(Default)]
pub(super) struct Part<'a> {
    pub(super) name: String,
    /// Names for bytes.
    pub(super) names: Names,
    pub(super) once: Vec<Step<'a>>,
    pub(super) cases: Vec<Case<'a>>,
    /// Fields whose numbers are each broker's own, with their API or `*`.
    pub(super) masks: Vec<(String, String)>,
}

/// All parts of the file.
pub(super) fn parse<'a>(text: &str, apis: &'a [Api]) -> Result<Vec<Part<'a>>, String> {
    let mut parts: Vec<Part<'a>> = Vec::new();
    let mut before = Vec::new();
    for (number, item) in items(text) {
        let fail = |error: String| format!("line {number}: {error}");
        let (word, rest) = item.split_once(' ').ok_or_else(|| fail(format!("{item} alone")))?;
        if word == "part" {
            parts.push(Part { name: rest.to_owned(), ..Part::default() });
            continue;
        }
        let part = parts.last_mut().ok_or_else(|| fail("want a part first".to_owned()))?;
        match word {
            "name" => {
                let (name, value) =
                    rest.split_once(' ').ok_or_else(|| fail("want bytes".to_owned()))?;
                let value = bytes(value).ok_or_else(|| fail("bad bytes".to_owned()))?;
                part.names.insert(name.to_owned(), Value::Bytes(value));
            }
            "once" => part.once.push(step(rest, apis).map_err(fail)?),
            "before" => before.push(step(rest, apis).map_err(fail)?),
            "case" => {
                let (name, json) = rest.split_once(' ').unwrap_or((rest, "{}"));
                let api = find(apis, name).map_err(fail)?;
                let only =
                    json.split_once(' ').and_then(|(word, rest)| Some((word.parse().ok()?, rest)));
                let all = (api.request.versions.min, api.request.versions.max);
                let (versions, json) =
                    only.map_or((all, json), |(only, rest)| ((only, only), rest));
                let request = request(api, json).map_err(fail)?;
                let before = std::mem::take(&mut before);
                let earlier = part.cases.iter().filter(|case| case.api.name == api.name).count();
                let title =
                    if earlier == 0 { name.to_owned() } else { format!("{name}/{}", earlier + 1) };
                part.cases.push(Case { api, title, versions, request, before });
            }
            "mask" => {
                let (api, field) =
                    rest.split_once(' ').ok_or_else(|| fail("want a field".to_owned()))?;
                part.masks.push((api.to_owned(), field.to_owned()));
            }
            other => return Err(fail(format!("{other} is not known"))),
        }
    }
    Ok(parts)
}

/// Lines with those that are further in behind them, and the number of the first.
fn items(text: &str) -> Vec<(usize, String)> {
    let mut items: Vec<(usize, String)> = Vec::new();
    for (at, line) in text.lines().enumerate() {
        match items.last_mut() {
            _ if line.trim().is_empty() || line.starts_with('#') => {}
            Some((_, item)) if line.starts_with(' ') => {
                item.push(' ');
                item.push_str(line.trim());
            }
            _ => items.push((at + 1, line.trim().to_owned())),
        }
    }
    items
}

fn find<'a>(apis: &'a [Api], name: &str) -> Result<&'a Api, String> {
    apis.iter().find(|api| api.name == name).ok_or_else(|| format!("no API {name}"))
}

fn request(api: &Api, json: &str) -> Result<Value, String> {
    let json: Json = serde_json::from_str(json).map_err(|error| error.to_string())?;
    Value::message(&api.request, &json)
}

/// `Api VERSION {...} -> $name=Field.Field`
fn step<'a>(text: &str, apis: &'a [Api]) -> Result<Step<'a>, String> {
    let (text, names) = text.split_once(" -> ").unwrap_or((text, ""));
    let mut words = text.splitn(3, ' ');
    let (name, version, json) = (words.next(), words.next(), words.next());
    let api = find(apis, name.unwrap_or_default())?;
    let version = version.and_then(|text| text.parse().ok()).ok_or("expected a version")?;
    let name = |word: &str| {
        let (name, path) = word.split_once('=').ok_or_else(|| format!("{word} names nothing"))?;
        Ok((name.to_owned(), path.to_owned()))
    };
    let names = names.split_whitespace().map(name).collect::<Result<_, String>>()?;
    Ok(Step { api, version, request: request(api, json.unwrap_or("{}"))?, names })
}
