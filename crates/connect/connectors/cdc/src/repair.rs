//! Reads a table again after changes that its events do not show, such as those of a cascade.
//!
//! Such changes can come with every transaction, and each repair reads the whole table. So
//! repairs are collected, and take at most a tenth of the time. A repair that is due is an assumption
//! in the job's record, so it outlasts a restart and a dismissal. The snapshot's deletes end it.

use std::collections::BTreeSet;
use std::time::Duration;

use connector::converge::{Converge as _, Reread};
use connector::distortion::{ACCEPTED, Unaccepted};
use connector::{Distortion, TablePhase};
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
/// Precedes the table in the key of an assumption. Its value is a distortion's name, one of the next
/// two, or empty.
const DUE: &str = "repair ";
const ROWS: &str = "rows";
const DELETES: &str = "deletes";
/// The stream runs so many times as long as the last repairs took, before the next ones.
const PAUSE_FACTOR: u32 = 9;
const PAUSE_MIN: Duration = Duration::from_secs(2);

/// The tables that wait for a repair.
#[derive(Debug, Default)]
pub(crate) struct Repairs {
    state: Mutex<State>,
}

/// What the next read of a table has to achieve. If it cannot, the task stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    /// Its rows have changed, so they have to be written again.
    Rows,
    /// Rows are gone, so their keys also have to be deleted.
    Deletes,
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
    writes_deletes(options) && reads_again(options, table) && !options.log.accepts(distortion)
}

/// Notes what a queued read is for. A copy parks a table that it cannot read, so it needs no note.
pub(crate) fn note_need(options: &Options, table: &str, need: Need) {
    if !options.is_copy && self::need(options, table) < Some(need) {
        let value = if need == Need::Rows { ROWS } else { DELETES };
        options.log.status().assume(&format!("{DUE}{table}"), value);
    }
}

/// `None` if the table is only read on request.
pub(crate) fn need(options: &Options, table: &str) -> Option<Need> {
    match options.log.status().assumed(&format!("{DUE}{table}"))?.as_str() {
        "" => None,
        ROWS => Some(Need::Rows),
        _ => Some(Need::Deletes),
    }
}

/// Queues the repair of a table. Returns false if the settings allow none.
pub(crate) fn queue(options: &Options, distortion: Distortion, table: &str, cause: &str) -> bool {
    if !repairs(options, distortion, table) {
        return false;
    }
    let warning =
        format!("the topic of {table} may differ from the table until it is read again: {cause}");
    options.log.count(distortion, table, warning);
    options.log.status().assume(&format!("{DUE}{table}"), distortion.rule().name);
    options.repairs.state.lock().waiting.insert(table.to_owned());
    true
}

/// Handles a change after which the topic of a table may differ from it: queues its repair if the
/// settings allow one, and otherwise applies the policy.
pub(crate) fn report(
    options: &Options,
    distortion: Distortion,
    table: &str,
    cause: &str,
) -> Result<(), Unaccepted> {
    if queue(options, distortion, table, cause) {
        return Ok(());
    }
    let remedy = if options.log.accepts(distortion) {
        format!("the table is read again if {} lacks {}", ACCEPTED.name, distortion.rule().name)
    } else {
        "converge.enabled=true reads such a table again".to_owned()
    };
    let warning = format!("the topic of {table} may differ from the table: {cause}; {remedy}");
    // Debezium misses these changes too. A delete with a wrong key is worse: it removes a live row.
    let is_missed = matches!(distortion, Distortion::Cascade | Distortion::LoggedStatement);
    if is_missed && options.converge.is_turned_off() {
        options.log.count(distortion, table, warning);
        return Ok(());
    }
    options.log.distort(distortion, table, warning)
}

/// Ends the repair and the warnings of a table whose topic is known to equal it.
pub(crate) fn finish(options: &Options, table: &str) {
    // The stream goes on during a load, so a change may have hit rows that were read already.
    if options.repairs.state.lock().waiting.contains(table) {
        return;
    }
    let status = options.log.status();
    status.unassume(&format!("{DUE}{table}"));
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

    #[test]
    fn a_cascade_without_a_repair_stops_unless_the_config_asks_for_the_loss() {
        let no_data = ("snapshot.mode", "no_data");
        let cases: [(&[(&str, &str)], bool); 5] = [
            (&[], false),
            (&[no_data], true),
            (&[no_data, (ACCEPTED.name, "legacy")], true),
            (&[no_data, (ACCEPTED.name, "cascade")], false),
            (&[("converge.enabled", "false")], false),
        ];
        for (given, stops) in cases {
            let settings =
                Settings::from_iter([("topic.prefix", "p")].iter().chain(given).copied());
            let options = Options::read(&Env::sim(1), &settings, "mysql").unwrap();
            let reported = report(&options, Distortion::Cascade, "d.t", "a cause");
            assert_eq!(reported.is_err(), stops, "{given:?}");
            assert_eq!(options.log.status().entries().contains_key("cascade d.t"), !stops);
        }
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
            for (accepted, expected) in [("", Some("d.t")), ("cascade", None)] {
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
