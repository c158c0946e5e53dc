//! Reads a table again after changes that its events do not show, such as those of a cascade.
//!
//! Such changes can come with every transaction, and each repair reads the whole table. So
//! repairs are collected, and take at most a tenth of the time. A repair that is due is an assumption
//! in the job's record, so it outlasts a restart and a dismissal. The snapshot's deletes end it.

use std::collections::BTreeSet;
use std::time::Duration;

use connector::converge::{Converge as _, Reread};
use connector::distortion::{ACCEPTED, Unaccepted};
use connector::{Distortion, SettingError, Settings, TablePhase};
use env::Instant;
use parking_lot::Mutex;

use crate::converge::{reads_again, writes_deletes};
use crate::options::Options;

/// The distortions that a snapshot with deletes repairs.
const REPAIRED: [Distortion; 4] = [
    Distortion::Cascade,
    Distortion::DeferrableKey,
    Distortion::UnloggedKey,
    Distortion::LoggedStatement,
];
/// Precedes the table in the key of an assumption, whose value is the distortion's name or empty.
const DUE: &str = "repair ";
/// The stream runs so many times as long as the last repairs took, before the next ones.
const PAUSE_FACTOR: u32 = 9;
const PAUSE_MIN: Duration = Duration::from_secs(2);

/// The tables that wait for a repair.
#[derive(Debug)]
pub(crate) struct Repairs {
    /// The distortions that the config accepts by name. `legacy` only keeps a task from stopping.
    unwanted: Vec<Distortion>,
    state: Mutex<State>,
}

impl Repairs {
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let names = settings.list(&ACCEPTED)?;
        let is_named =
            |it: &Distortion| names.iter().any(|name| name.eq_ignore_ascii_case(it.rule().name));
        Ok(Self {
            unwanted: REPAIRED.into_iter().filter(is_named).collect(),
            state: Mutex::default(),
        })
    }
}

#[derive(Debug, Default)]
struct State {
    has_restored: bool,
    waiting: BTreeSet<String>,
    requested: BTreeSet<String>,
    /// When the repairs that are running were requested.
    began: Option<Instant>,
    not_before: Option<Instant>,
}

fn repairs(options: &Options, distortion: Distortion, table: &str) -> bool {
    writes_deletes(options)
        && reads_again(options, table)
        && !options.repairs.unwanted.contains(&distortion)
}

/// Handles a change after which the topic of a table may differ from it: queues its repair if the
/// settings allow one, and otherwise applies the policy.
pub(crate) fn report(
    options: &Options,
    distortion: Distortion,
    table: &str,
    cause: &str,
) -> Result<(), Unaccepted> {
    let warning = format!("the topic of {table} may differ from the table");
    if repairs(options, distortion, table) {
        options.log.count(distortion, table, format!("{warning} until it is read again: {cause}"));
        options.log.status().assume(&format!("{DUE}{table}"), distortion.rule().name);
        options.repairs.state.lock().waiting.insert(table.to_owned());
        return Ok(());
    }
    let remedy =
        if options.log.accepts(distortion) && options.repairs.unwanted.contains(&distortion) {
            format!("the table is read again if {} lacks {}", ACCEPTED.name, distortion.rule().name)
        } else {
            "converge.enabled=true reads such a table again".to_owned()
        };
    let warning = format!("{warning}: {cause}; {remedy}");
    options.log.distort(distortion, table, warning)
}

/// Ends the repair and the warnings of a table whose topic is known to equal it.
pub(crate) fn finish(options: &Options, table: &str) {
    // The stream goes on during a load, so a change may have hit rows that were read already.
    if options.repairs.state.lock().waiting.contains(table) {
        return;
    }
    let (status, key) = (options.log.status(), format!("{DUE}{table}"));
    if status.assumed(&key).is_some() {
        status.assume(&key, "");
    }
    for distortion in REPAIRED {
        status.clear(&distortion.key(table));
    }
}

/// Requests the repairs and the reads of parked tables that are due, and returns when the next ones
/// will be. For a stream between two transactions that has no table to read.
pub(crate) fn request_due(options: &Options, now: Instant) -> Option<Instant> {
    let repairs = request_repairs(options, now);
    repairs.into_iter().chain(crate::parking::request_due(options, now)).min()
}

fn request_repairs(options: &Options, now: Instant) -> Option<Instant> {
    let state = &mut *options.repairs.state.lock();
    if !std::mem::replace(&mut state.has_restored, true) {
        for (key, name) in options.log.status().record().assumptions {
            let Some(table) = key.strip_prefix(DUE) else { continue };
            if REPAIRED.iter().any(|it| it.rule().name == name && repairs(options, *it, table)) {
                state.waiting.insert(table.to_owned());
            }
        }
    }
    if state.began.is_none() && state.waiting.is_empty() {
        return None;
    }
    let loading = options.log.status().tables().in_phase(TablePhase::Loading);
    let is_loading = |table: &String| loading.iter().any(|(_, it)| it.table == *table);
    if state.began.is_some()
        && (options.converge.has_requests() || state.requested.iter().any(is_loading))
    {
        return None;
    }
    if let Some(began) = state.began.take() {
        state.not_before = Some(now + PAUSE_MIN.max((now - began) * PAUSE_FACTOR));
    }
    if state.waiting.is_empty() {
        return None;
    }
    if state.not_before.is_some_and(|due| now < due) {
        return state.not_before;
    }
    // A table waits for the next time if the queue has no room, or if its load would never end.
    let request = |table: &String| {
        !is_loading(table)
            && options.converge.reread(Reread { table: table.clone(), keys: None }).is_ok()
    };
    state.requested = state.waiting.extract_if(.., request).collect();
    if state.requested.is_empty() {
        state.not_before = Some(now + PAUSE_MIN);
        return state.not_before;
    }
    state.began = Some(now);
    None
}

#[cfg(test)]
mod tests {
    use connector::Settings;
    use env::Env;

    use super::*;

    fn options(env: &Env, accepted: &str) -> Options {
        let settings =
            Settings::from_iter([("topic.prefix", "p"), ("errors.accepted.distortions", accepted)]);
        Options::read(env, &settings, "mysql").unwrap()
    }

    fn requested(options: &Options, now: Instant) -> Option<String> {
        request_due(options, now);
        options.converge.take_request().map(|request| request.table)
    }

    #[test]
    fn repairs_take_a_tenth_of_the_time_and_outlast_a_restart() {
        let env = Env::sim(1);
        env.block_on(async {
            let (first, start) = (options(&env, ""), env.now());
            let at = |seconds| start + Duration::from_secs(seconds);
            let cascade = || report(&first, Distortion::Cascade, "d.t", "a cause").unwrap();
            cascade();
            assert_eq!(requested(&first, at(0)).as_deref(), Some("d.t"));
            cascade();
            assert_eq!(request_due(&first, at(10)), Some(at(100)));
            assert_eq!(requested(&first, at(99)), None);
            assert_eq!(requested(&first, at(100)).as_deref(), Some("d.t"));
            first.log.status().dismiss();
            for (accepted, expected) in
                [("", Some("d.t")), ("cascade", None), ("legacy", Some("d.t"))]
            {
                let restarted = options(&env, accepted);
                restarted.log.status().restore_record(&first.log.status().record());
                assert_eq!(requested(&restarted, at(0)).as_deref(), expected);
            }
            finish(&first, "d.t");
            let restarted = options(&env, "");
            restarted.log.status().restore_record(&first.log.status().record());
            assert_eq!(requested(&restarted, at(0)), None);
        });
    }
}
