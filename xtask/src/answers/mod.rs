//! `answers --apache HOST:PORT --ottla HOST:PORT [--part NAME] [--only API,API]`: sends every API
//! its borderline values in every version to both brokers and shows where the answers differ.
//!
//! `cargo xtask interop broker/test_answers.py` starts the brokers for it. What is sent stands in
//! `interop/answers/requests.txt`, what may differ in `interop/answers/deliberate.txt`.

mod codec;
mod compare;
mod reasons;
mod script;
mod side;
mod value;
mod vary;

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use codec::encode;
use compare::{Difference, Reply, View};
use script::{Case, Part};
use side::Side;
use value::Value;

use crate::codegen::model::Api;
use crate::{Outcome, codegen, workspace};

/// A run ends after this time, whatever is left.
const TIME_MAX: Duration = Duration::from_secs(1200);
/// How long an answer may take at the first look and at the others: a difference counts when it
/// shows each time, since a broker may be slow for once.
const RESPONSE_TIMEOUTS: [Duration; 2] = [Duration::from_millis(1200), Duration::from_secs(6)];
/// The same for what is sent before.
const BEFORE: Duration = Duration::from_secs(20);
/// How often a difference is looked at that is nothing but time.
const TIMES: usize = 5;

/// Where answers differ, and by which requests that shows.
type Found = BTreeMap<(String, Vec<Difference>), BTreeMap<String, Vec<i16>>>;

struct Run<'a> {
    /// Apache Kafka, then Ottla.
    sides: [Side; 2],
    part: &'a Part<'a>,
    rules: Vec<reasons::Rule>,
    found: Found,
    requests: usize,
    deliberate: usize,
    until: Instant,
}

/// Runs one part of the requests.
pub(crate) fn run(arguments: &[String]) -> Outcome {
    let argument = |name: &str| {
        let at = arguments.iter().position(|argument| argument == name)?;
        arguments.get(at + 1).map(String::as_str)
    };
    let address = |name| argument(name).ok_or_else(|| format!("missing argument {name} HOST:PORT"));
    let sides = [address("--apache")?.parse()?, address("--ottla")?.parse()?].map(Side::new);
    let folder = workspace::root().join("interop/answers");
    let apis = codegen::apis()?;
    let parts = script::parse(&fs::read_to_string(folder.join("requests.txt"))?, &apis)?;
    every_api_has_a_case(&apis, &parts)?;
    let rules = reasons::parse(&fs::read_to_string(folder.join("deliberate.txt"))?)?;
    let name = argument("--part").unwrap_or("broker");
    let part = parts.iter().find(|part| part.name == name).ok_or_else(|| format!("no {name}"))?;
    let only: Option<Vec<&str>> = argument("--only").map(|names| names.split(',').collect());
    let until = Instant::now() + TIME_MAX;
    let found = Found::new();
    let mut run = Run { sides, part, rules, found, requests: 0, deliberate: 0, until };
    for side in &mut run.sides {
        side.names.clone_from(&part.names);
    }
    for step in &part.once {
        run.sides.iter_mut().try_for_each(|side| side.take(step))?;
    }
    let is_wanted =
        |case: &&Case<'_>| only.as_ref().is_none_or(|only| only.contains(&case.api.name.as_str()));
    for case in part.cases.iter().filter(is_wanted) {
        let (started, before) = (Instant::now(), run.requests);
        run.case(case)?;
        let (requests, seconds) = (run.requests - before, started.elapsed().as_secs_f64());
        println!("{}: {requests} requests in {seconds:.1} s", case.title);
        run.show(&case.title);
    }
    run.report(only.is_none())
}

/// Fails if an API is left out.
fn every_api_has_a_case(apis: &[Api], parts: &[Part<'_>]) -> Result<(), String> {
    let has_case = |api: &Api| {
        parts.iter().any(|part| part.cases.iter().any(|case| case.api.name == api.name))
    };
    let without: Vec<&str> =
        apis.iter().filter(|api| !has_case(api)).map(|api| api.name.as_str()).collect();
    if without.is_empty() { Ok(()) } else { Err(format!("no case for {}", without.join(", "))) }
}

impl Run<'_> {
    /// Sends the requests of a case in every version, and in one below and one above.
    fn case(&mut self, case: &Case<'_>) -> Result<(), String> {
        let (min, max) = case.versions;
        for version in min..=max {
            for variant in vary::variants(&case.api.request, version, &case.request) {
                self.look(case, (version, version), &variant.label, &variant.value, |body| body)?;
            }
            let shorter = |mut body: Vec<u8>| {
                body.pop();
                body
            };
            let longer = |mut body: Vec<u8>| {
                body.push(0);
                body
            };
            let same = (version, version);
            self.look(case, same, "(a byte too few)", &case.request, shorter)?;
            self.look(case, same, "(a byte too many)", &case.request, longer)?;
        }
        if min == max && case.api.request.versions.min != case.api.request.versions.max {
            return Ok(());
        }
        let (below, above) = ((min, min - 1), (max, max + 1));
        self.look(case, below, "(version too low)", &case.request, |body| body)?;
        self.look(case, above, "(version too high)", &case.request, |body| body)
    }

    /// Compares the answers to one request, again if they differ, and notes what differs still.
    /// Of the versions the first is that of the body, the second what the header says.
    fn look(
        &mut self,
        case: &Case<'_>,
        (version, said): (i16, i16),
        label: &str,
        request: &Value,
        cut: fn(Vec<u8>) -> Vec<u8>,
    ) -> Result<(), String> {
        if Instant::now() > self.until {
            return Err(format!("{} requests did not end in time", self.requests));
        }
        let masks = &self.part.masks;
        let view = View { api: case.api, version, masks };
        let mut differences = Vec::new();
        for look in 0..TIMES {
            let is_time = |found: &Difference| found.path == "(time)";
            if look >= RESPONSE_TIMEOUTS.len() && !differences.iter().all(is_time) {
                break;
            }
            self.requests += 1;
            let new = Value::Text(format!("new-{}", self.requests));
            for side in &mut self.sides {
                side.patience = BEFORE;
                side.names.insert("$new".to_owned(), new.clone());
                case.before.iter().try_for_each(|step| side.take(step))?;
            }
            let replies = both(&mut self.sides, |side| {
                side.patience = RESPONSE_TIMEOUTS[look.min(RESPONSE_TIMEOUTS.len() - 1)];
                let body = cut(encode(&case.api.request, version, &request.resolved(&side.names)));
                side.ask(case.api, said, &body)
            });
            let [apache, ottla] = &replies;
            differences = view.differences([apache, ottla], [&self.sides[0], &self.sides[1]]);
            if differences.is_empty() {
                return Ok(());
            }
            differences.retain(|difference| {
                let rule = self
                    .rules
                    .iter_mut()
                    .find(|rule| rule.covers(&case.api.name, label, difference));
                rule.map(|rule| rule.seen += 1).is_none()
            });
            if differences.is_empty() {
                self.deliberate += 1;
                return Ok(());
            }
        }
        let requests = self.found.entry((case.title.clone(), differences)).or_default();
        requests.entry(label.to_owned()).or_default().push(said);
        Ok(())
    }

    /// Prints what differs in one case.
    fn show(&self, title: &str) {
        for ((_, differences), requests) in self.found.iter().filter(|((case, _), _)| case == title)
        {
            for (label, versions) in requests {
                let label = if label.is_empty() { "as it is" } else { label };
                println!("  {label}   {}", ranges(versions));
            }
            for Difference { path, apache, ottla } in differences {
                println!("      {path}: {apache} | {ottla}");
            }
        }
    }

    fn report(&self, is_whole: bool) -> Outcome {
        if is_whole {
            for rule in self.rules.iter().filter(|rule| rule.seen == 0) {
                println!("not seen in this part: deliberate.txt {}", rule.name());
            }
        }
        let open: usize = self.found.values().flat_map(BTreeMap::values).map(Vec::len).sum();
        let (requests, deliberate) = (self.requests, self.deliberate);
        println!(
            "{}: {requests} requests to both; {open} responses differ, and {deliberate} more deliberately",
            self.part.name
        );
        if open == 0 { Ok(()) } else { Err("responses differ".into()) }
    }
}

/// Does the same with both brokers at the same time.
fn both(sides: &mut [Side; 2], ask: impl Fn(&mut Side) -> Reply + Sync) -> [Reply; 2] {
    let [apache, ottla] = sides;
    std::thread::scope(|scope| {
        let other = scope.spawn(|| ask(apache));
        let reply = ask(ottla);
        let failed = |_| (side::Answer::Closed, Duration::ZERO);
        [other.join().unwrap_or_else(failed), reply]
    })
}

/// `v4-7 v9` for 4, 5, 6, 7 and 9.
fn ranges(versions: &[i16]) -> String {
    let mut ranges: Vec<(i16, i16)> = Vec::new();
    for version in versions {
        match ranges.last_mut() {
            Some((_, last)) if *last + 1 == *version => *last = *version,
            _ => ranges.push((*version, *version)),
        }
    }
    let text = |(first, last): &(i16, i16)| {
        if first == last { format!("v{first}") } else { format!("v{first}-{last}") }
    };
    ranges.iter().map(text).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_requests_and_reasons_can_be_read() {
        let folder = workspace::root().join("interop/answers");
        let apis = codegen::apis().unwrap();
        let text = fs::read_to_string(folder.join("requests.txt")).unwrap();
        let parts = script::parse(&text, &apis).unwrap();
        every_api_has_a_case(&apis, &parts).unwrap();
        reasons::parse(&fs::read_to_string(folder.join("deliberate.txt")).unwrap()).unwrap();
    }

    #[test]
    fn what_is_written_can_be_read() {
        for api in codegen::apis().unwrap() {
            let message = &api.request;
            let blank = Value::message(message, &serde_json::json!({})).unwrap();
            for version in message.versions.min..=message.versions.max {
                let bytes = encode(message, version, &blank);
                let read = codec::decode(message, version, &bytes);
                assert!(read.is_ok(), "{} {version}: {read:?}", api.name);
                let Value::Struct(fields) = read.unwrap() else { panic!() };
                assert!(fields.iter().all(|(name, _)| {
                    message.structs[0]
                        .fields
                        .iter()
                        .any(|f| f.name == *name && codec::has(f.versions, version))
                }));
            }
        }
    }
}
